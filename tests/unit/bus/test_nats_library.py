"""Shows, with the unmodified nats-py, each problem that `bus/nats/overrides.py` works around.

If a test fails with a new release of the library, the problem is fixed and its workaround can go.
"""

from __future__ import annotations

import ast
import asyncio
import inspect
import logging
import secrets
import signal
import socket
import ssl
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

import pytest
from nats.aio.client import Client
from nats.aio.msg import Msg

from supvisors.bus.nats import overrides
from supvisors.bus.nats.client import NatsClient, NatsOptions
from supvisors.bus.nats.overrides import NatsMessage
from supvisors.bus.nats.server_errors import NatsWarnings
from supvisors.cli.demo.servers import NatsServers
from tests.support.bus.raw_user import TIMEOUT_S, RawUser
from tests.support.journal.harness import RecordingLog
from tests.support.live.nats_admin import use_tls
from tests.support.live.nats_setup import servers

pytestmark = pytest.mark.slow  # each test uses a server


@pytest.fixture
def nats_servers(tmp_path: Path) -> Iterator[NatsServers]:
    """Return a server whose only user may publish nothing that begins with `Secret`."""
    with servers(tmp_path, 1, started=False) as made:
        user = '{user: u, password: p, permissions: {publish: {deny: "Secret.>"}}}'
        made.configure(f"authorization {{users: [{user}]}}\nno_auth_user: u", has_jetstream=False)
        made.start()
        RawUser(made.urls[0]).close()
        yield made


async def until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(TIMEOUT_S):
        while not condition():
            await asyncio.sleep(0.005)


async def library_client(url: str, errors: list[Exception] | None = None) -> Client:
    async def take_error(error: Exception) -> None:
        if errors is not None:
            errors.append(error)

    client = Client()
    await client.connect(url, allow_reconnect=False, error_cb=take_error, pending_size=1 << 30)
    return client


async def our_client(
    url: str, received: list[NatsMessage], log: RecordingLog | None = None
) -> NatsClient:
    client = NatsClient(received.append, lambda: None, NatsWarnings(log or RecordingLog()))
    await client.open(url, NatsOptions([url], "test"), "test")
    assert not client.ending
    return client


async def settle(client: Client) -> None:
    await asyncio.sleep(0)
    await client.flush()


def private(client: Client, name: str) -> Any:
    return getattr(client, name)


@pytest.mark.parametrize(
    "poison",
    [{"subject": "\xff"}, {"reply": "\xff"}, {"reply": "a\fb"}, {"headers": b"NATS/1.0"}],
    ids=["subject is not UTF-8", "reply is not UTF-8", "form feed in reply", "truncated header"],
)
def test_malformed_message_stops_the_nats_library_from_reading_but_not_our_client(
    nats_url: str, poison: dict[str, Any]
) -> None:
    async def run() -> None:
        prefix = secrets.token_hex()
        received: list[NatsMessage] = []
        theirs = await library_client(nats_url)
        ours = await our_client(nats_url, received)
        subscription = await theirs.subscribe(f"{prefix}.*")
        await ours.subscribe_only([f"{prefix}.*"])
        await settle(theirs)
        await settle(ours.nats)
        with closing(RawUser(nats_url)) as sender:
            subject = f"{prefix}.{poison.get('subject', 'a')}"
            sender.publish(subject, b"x", poison.get("reply", ""), poison.get("headers"))
            sender.publish(f"{prefix}.a", b"next")
            sender.settle()
        await until(lambda: len(received) == 2)
        await until(lambda: private(theirs, "_reading_task").done() or subscription.pending_msgs)
        assert subscription.pending_msgs == 0
        await theirs.close()
        await ours.abort()

    asyncio.run(run())


def test_a_form_feed_makes_the_library_deliver_to_another_subscription(nats_url: str) -> None:
    async def run() -> Msg:
        prefix = secrets.token_hex()
        client = await library_client(nats_url)
        trusted = await client.subscribe(f"{prefix}.trusted.*")
        await client.subscribe(f"{prefix}.other.*")
        await settle(client)
        with closing(RawUser(nats_url)) as sender:
            sender.publish(f"{prefix}.other.a\f1", b"forged")
            sender.settle()
        try:
            return await trusted.next_msg(10)
        finally:
            await client.close()

    assert asyncio.run(run()).data == b"forged"


def test_the_library_reports_a_denied_subject_in_lower_case(nats_servers: NatsServers) -> None:
    async def run() -> None:
        errors: list[Exception] = []
        log = RecordingLog()
        theirs = await library_client(nats_servers.urls[0], errors)
        ours = await our_client(nats_servers.urls[0], [], log)
        for client in (theirs, ours.nats):
            await client.publish("Secret.Host")
            await settle(client)
        assert '"secret.host"' in str(errors[0])
        assert "publish on Secret.Host" in log.lines[0]
        await theirs.close()
        await ours.abort()

    asyncio.run(run())


def test_the_library_cannot_close_a_connection_to_a_frozen_server(
    nats_servers: NatsServers,
) -> None:
    async def run() -> None:
        theirs = await library_client(nats_servers.urls[0])
        ours = await our_client(nats_servers.urls[0], [])
        their_socket = private(theirs, "_transport")._io_writer.get_extra_info("socket")
        assert ours.nats.socket is not None
        our_socket = ours.nats.socket.get_extra_info("socket")
        nats_servers.processes[0].send_signal(signal.SIGSTOP)
        for client, sock in ((theirs, their_socket), (ours.nats, our_socket)):
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4096)
            for _ in range(8):
                await client.publish("a", bytes(1_000_000))
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(theirs.close(), 0.3)
        await ours.abort()
        await until(lambda: our_socket.fileno() < 0)
        assert their_socket.fileno() >= 0
        nats_servers.kill()
        await until(lambda: their_socket.fileno() < 0)

    asyncio.run(run())


@pytest.mark.parametrize("is_patched", [False, True])
def test_the_library_raises_in_a_background_task_after_a_reset(
    nats_servers: NatsServers, is_patched: bool
) -> None:
    async def run() -> BaseException | None:
        url = nats_servers.urls[0]
        client = (await our_client(url, [])).nats if is_patched else await library_client(url)
        nats_servers.processes[0].send_signal(signal.SIGSTOP)
        for _ in range(8):
            await client.publish("a", bytes(1_000_000))
        await until(lambda: client.pending_data_size == 0)  # the flusher now waits for the server
        await client.publish("a", b"pending")
        nats_servers.kill()
        tasks = [private(client, name) for name in ("_reading_task", "_flusher_task")]
        results = await asyncio.gather(*tasks, return_exceptions=True)
        with suppress(OSError):
            await client.close()
        return next((each for each in results if isinstance(each, OSError)), None)

    assert (asyncio.run(run()) is None) == is_patched


def test_only_the_overrides_module_uses_private_attributes_of_the_nats_library() -> None:
    names = {name for name in dir(Client()) if name.startswith("_") and not name.endswith("__")}
    path = Path(inspect.getfile(overrides))
    used = {
        (module.name, node.attr)
        for module in path.parent.glob("*.py")
        for node in ast.walk(ast.parse(module.read_text()))
        if isinstance(node, ast.Attribute)
        and node.attr in names
        and (module == path or ast.unparse(node.value) != "self")
    }
    assert used == {(path.name, name) for name in ("_ps", "_close", "_transport")}


@pytest.mark.needs("openssl")
@pytest.mark.parametrize("is_filtered", [False, True])
def test_the_end_of_a_tls_connection_logs_a_warning_unless_it_is_filtered(
    is_filtered: bool,
    tmp_path: Path,
    caplog: pytest.LogCaptureFixture,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    if not is_filtered:
        monkeypatch.setattr(logging.getLogger("asyncio"), "filters", [])

    async def lose_connection(nats_servers: NatsServers, ca: str) -> None:
        closed = asyncio.Event()

        async def on_close() -> None:
            closed.set()

        client = Client()
        context = ssl.create_default_context(cafile=ca)
        await client.connect(
            nats_servers.urls, tls=context, allow_reconnect=False, closed_cb=on_close
        )
        nats_servers.processes[0].terminate()
        await closed.wait()

    with servers(tmp_path, 1, started=False) as nats_servers:
        authority = use_tls(nats_servers)
        nats_servers.start()
        RawUser(nats_servers.urls[0]).close()
        asyncio.run(lose_connection(nats_servers, authority.ca))
    assert ("eof_received" in caplog.text) != is_filtered
