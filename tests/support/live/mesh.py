"""Runs one real host among hundreds of simulated peers with real cores and CURVE sockets.

Each peer has the whole address list, but connects only to the real host. That host therefore has
the full load of a mesh member, whereas a complete mesh would need one processor per twenty hosts.
It is the only director, because no peer could reach a majority of the others.
"""

from __future__ import annotations

import asyncio
import json
import secrets
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any, Final

import zmq

from supvisors import __version__
from supvisors.bus import LocalAgent
from supvisors.bus.endpoint import Endpoint
from supvisors.bus.zmq.curve import CurveSecurity
from supvisors.bus.zmq.peer_link import LocalLinkConfig
from supvisors.bus.zmq.transport import ZmqTransport
from supvisors.cli.setup.section import settings_of
from supvisors.cli.setup.supervisor_conf import read
from supvisors.config import Settings, digests
from supvisors.core import Core, CoreOptions
from supvisors.core.protocol.inputs import Input, LocalTick, ProcessListLoaded, Started, Wake
from supvisors.core.protocol.messages import Digests
from supvisors.core.protocol.outputs import FetchStream, SendHeartbeat, SendTableMessage
from supvisors.daemon.file_limit import raise_limit
from supvisors.daemon.log import Log
from supvisors.domain.model import ProcessState
from supvisors.domain.process_info import ProcessInfo
from supvisors.keys import Keys, KeyStore
from tests.support.live.harness import LiveHost
from tests.support.ports import free_port
from tests.support.tree import ROOT

LOCAL: Final = "alpha"
PROCESSES: Final = 30
PEER_PROCESSES: Final = 2


def write_mesh(host: LiveHost, size: int, files: int) -> None:
    """Configure a host with keys, `size` addresses and a hard limit of `files` open files."""
    store = KeyStore(str(host.directory / "state"))
    store.init()
    pairs = {f"peer{n:03}": [key.decode() for key in zmq.curve_keypair()] for n in range(1, size)}
    (name, (public, _)), *others = pairs.items()
    store.add(name, public)
    (file,) = Path(store.directory).rglob(f"{name}.pub")
    for name, (public, _) in others:  # `add` would read all keys for each, and wait for the disk
        file.with_stem(name).write_text(f"{public}\n")
        file.with_stem(name).chmod(file.stat().st_mode)
    (host.directory / "pairs.json").write_text(json.dumps(pairs))
    entries = ", ".join(f"<{name}>127.0.0.1:{free_port(5)}" for name in (LOCAL, *pairs))
    host.write(
        supvisors=f"address_list = {entries}\nevent_port = {host.event_port}\n"
        f"state_dir = %(here)s/state\ndirectors = {LOCAL}\n"
    )
    host.prefix = ("prlimit", f"--nofile=1024:{files}")


@contextmanager
def peers_of(host: LiveHost) -> Iterator[None]:
    """Run all peers of a host that `write_mesh` has configured."""
    with ExitStack() as stack:
        processes = []
        for part in range(PEER_PROCESSES):
            command = [sys.executable, "-m", "tests.support.live.mesh", str(host.conf), str(part)]
            process = subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE)
            stack.enter_context(process)
            stack.callback(process.kill)
            processes.append(process)
        for process in processes:
            assert process.stdout is not None
            assert process.stdout.readline() == b"ready\n"
        yield


def running(host: LiveHost) -> int:
    """Return how many addresses a host shows as RUNNING."""
    addresses = host.rpc().supvisors.get_all_addresses_info()
    return sum(address["statename"] == "RUNNING" for address in addresses)


class Peer:
    """A core on its own transport."""

    def __init__(self, name: str, settings: Settings, keys: Keys) -> None:
        self._name = name
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None
        incarnation = secrets.token_hex(8)
        context = zmq.Context()
        log = Log()
        log.set_level("error")
        self._core = Core(
            [entry.name for entry in settings.addresses],
            name,
            CoreOptions(quorum=None, directors=settings.directors, is_batched=True),
            incarnation=incarnation,
            digests=Digests(*digests(settings), version=__version__),
        )
        ends = {e.name: Endpoint(e.name, e.host, e.port or 0) for e in settings.addresses}
        self._bus = ZmqTransport(
            LocalLinkConfig(context, ends[name], CurveSecurity(context, keys, name, log)),
            [ends[LOCAL]],
            LocalAgent(incarnation, self._core.peer_list, self._step),
            log,
        )
        infos = tuple(
            ProcessInfo(f"app{n % 5}", f"{name}-{n}", ProcessState.RUNNING, pid=n + 1)
            for n in range(PROCESSES)
        )
        self._step(Started())
        self._step(ProcessListLoaded(name, incarnation, 0, infos))
        self._loop.call_later(secrets.randbelow(1000) / 1000, self._tick)

    def _tick(self) -> None:
        ms = time.time_ns() // 1_000_000
        self._step(LocalTick(self._name, ms, ms))
        self._loop.call_later(1.0, self._tick)

    def _step(self, input_: Input) -> None:
        for output in self._core.handle(self._loop.time(), input_):
            match output:
                case SendHeartbeat(heartbeat):
                    self._bus.send_heartbeat(heartbeat)
                case FetchStream(address, incarnation, whole, None, had):
                    self._bus.fetch(address, incarnation, whole, None, had)
                case SendTableMessage(address, message):
                    self._bus.send_table(address, message)
        if self._timer is not None:
            self._timer.cancel()
        if (due_s := self._core.deadline()) is not None:
            self._timer = self._loop.call_at(due_s, partial(self._step, Wake()))


async def _run(conf: Path, part: int) -> None:
    settings, _ = settings_of(read(str(conf)))
    public = KeyStore(str(conf.parent / "state")).public()
    pairs: dict[str, Any] = json.loads((conf.parent / "pairs.json").read_text())
    for name in list(pairs)[part::PEER_PROCESSES]:
        Peer(name, settings, Keys(pairs[name][0], pairs[name][1], {LOCAL: public}, {}))
    print("ready", flush=True)
    await asyncio.Event().wait()


if __name__ == "__main__":
    raise_limit()
    asyncio.run(_run(Path(sys.argv[1]), int(sys.argv[2])))
