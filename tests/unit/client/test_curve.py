"""Clients with CURVE keys on the port for remote clients.

The tests use 127.0.0.1, which ZeroMQ treats like any other host.
"""

from __future__ import annotations

import asyncio
import logging
import os
from pathlib import Path
from typing import Any

import pytest
import zmq

from supvisors.client import Curve, connect
from supvisors.client.subscriber import SupvisorsEventInterface
from supvisors.core.protocol.outputs import Publish
from supvisors.daemon.log import Log
from supvisors.keys import KeyKind, KeyStore, make_pair_file
from supvisors.publisher import HOST, ClientAuth, CurvePort
from supvisors.publisher.service import EventService
from tests.support.client.harness import BODIES, TIMEOUT_S
from tests.support.intruder import NOBODY
from tests.support.ports import free_port


class Quiet(SupvisorsEventInterface):
    """Prints nothing."""

    def on_snapshot(self, cluster: object) -> None:
        pass


@pytest.mark.slow
def test_only_clients_with_an_authorized_key_can_connect(
    tmp_path: Path, context: zmq.Context[Any]
) -> None:
    state_dir = tmp_path / "state"
    file = tmp_path / "secret"
    store = KeyStore(str(state_dir))
    server_key = store.init()
    store.add("laptop", make_pair_file(str(file)), KeyKind.CLIENT)
    curve = Curve.load(server_key, str(file))
    unauthorized = Curve(server_key, zmq.curve_keypair()[1].decode())
    port = free_port()

    async def scenario() -> None:
        log = Log()
        auth = ClientAuth(str(state_dir), store.load(), "alpha", log)
        events = EventService([CurvePort(HOST, port, auth)], None, auth, log)
        try:
            events.publish(Publish(BODIES["supvisors"]))
            async with connect(port=port, curve=curve) as stream:
                assert stream.cluster.supvisors == BODIES["supvisors"]
            for keys in (unauthorized, None):
                with pytest.raises(TimeoutError):
                    async with asyncio.timeout(0.5), connect(port=port, curve=keys):
                        pass
            thread = Quiet(context, port, logging.Logger("test"), synchronised=True, curve=curve)
            thread.start()
            while thread.cluster.supvisors is None:
                await asyncio.sleep(0.01)
            await asyncio.to_thread(thread.stop)
        finally:
            events.close()

    asyncio.run(asyncio.wait_for(scenario(), TIMEOUT_S))


def test_a_missing_or_invalid_key_file_is_rejected(tmp_path: Path) -> None:
    file = tmp_path / "secret"
    with pytest.raises(FileNotFoundError):
        Curve.load(40 * "a", str(file))
    file.write_text("short\n")
    with pytest.raises(ValueError, match="40 characters"):
        Curve.load(40 * "a", str(file))


def test_a_key_file_accessible_to_other_users_is_rejected(tmp_path: Path) -> None:
    file = tmp_path / "secret"
    make_pair_file(str(file))
    Curve.load(40 * "a", str(file))
    for mode in (0o640, 0o604, 0o602):
        file.chmod(mode)
        with pytest.raises(PermissionError, match="other users"):
            Curve.load(40 * "a", str(file))


@pytest.mark.needs("root")
def test_a_key_file_owned_by_another_user_may_be_group_readable(tmp_path: Path) -> None:
    file = tmp_path / "secret"
    make_pair_file(str(file))
    os.chown(file, NOBODY.pw_uid, -1)
    file.chmod(0o440)
    Curve.load(40 * "a", str(file))
    file.chmod(0o444)
    with pytest.raises(PermissionError, match="other users"):
        Curve.load(40 * "a", str(file))
