"""CURVE authentication between agents: accepted keys, sender identity and logged rejections."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from typing import Any

import pytest
import zmq

from supvisors.bus.zmq.curve import EVENTS_DOMAIN, ZAP_ENDPOINT, CurveSecurity
from supvisors.bus.zmq.handshakes import HandshakeLog
from supvisors.bus.zmq.sockets import SocketSecurity as SecurityContract
from supvisors.daemon.log import line
from supvisors.keys import Keys
from tests.support.messages import assert_mentions
from tests.support.warning_log import WarningLog

pytestmark = pytest.mark.slow  # handshakes take their time

#: Until when something must have happened, far above what is needed.
TIMEOUT_S = 120.0
#: How long nothing must happen, where only waiting can show it.
QUIET_S = 0.3

Socket = zmq.Socket[Any]


def pair() -> tuple[str, str]:
    public, secret = zmq.curve_keypair()
    return public.decode(), secret.decode()


class Host:
    """The keys, sockets and log of one host."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.keys = Keys(*pair(), peers={}, clients={})
        self.log = WarningLog()
        self.context: zmq.Context[Any] = zmq.Context()
        self.sockets: list[Socket] = []
        self._security: CurveSecurity | None = None

    @property
    def security(self) -> CurveSecurity:
        if self._security is None:
            self._security = CurveSecurity(self.context, self.keys, self.name, self.log)
        return self._security

    def knows(self, *others: Host) -> None:
        """Trust the keys of exactly these hosts."""
        self.keys = replace(self.keys, peers={other.name: other.keys.public for other in others})
        if self._security is not None:
            self._security.reload(self.keys)

    def bound(self, kind: int = zmq.ROUTER) -> tuple[Socket, int]:
        """Return a bound CURVE server socket and its port."""
        socket = self.socket(kind)
        self.security.server(socket)
        return socket, socket.bind_to_random_port("tcp://127.0.0.1")

    def connected(self, peer: str, port: int, kind: int = zmq.DEALER) -> Socket:
        """Return a CURVE client socket that connects to the peer."""
        socket = self.socket(kind)
        self.security.client(socket, peer)
        socket.connect(f"tcp://127.0.0.1:{port}")
        return socket

    def socket(self, kind: int) -> Socket:
        socket: Socket = self.context.socket(kind)
        socket.setsockopt(zmq.LINGER, 0)
        socket.setsockopt(zmq.RECONNECT_IVL, 20)
        if kind == zmq.SUB:
            socket.subscribe(b"")
        self.sockets.append(socket)
        return socket

    def has_logged(self, *words: str) -> bool:
        return any(all(word in logged for word in words) for logged in self.log.lines)

    def close(self) -> None:
        for socket in self.sockets:
            socket.close()
        if self._security is not None:
            self._security.close()
        self.context.term()


@asynccontextmanager
async def hosts() -> AsyncIterator[tuple[Host, Host]]:
    """Two hosts that know each other's keys."""
    alpha = Host("alpha")
    beta = Host("beta")
    alpha.knows(beta)
    beta.knows(alpha)
    try:
        yield alpha, beta
    finally:
        alpha.close()
        beta.close()


async def until(condition: Callable[[], object], what: str = "") -> None:
    async with asyncio.timeout(TIMEOUT_S):
        while not condition():
            await asyncio.sleep(0.005)  # the event loop keeps running


def bound_again(socket: Socket, port: int) -> bool:
    """Bind to a port that another socket may still let go of."""
    try:
        socket.bind(f"tcp://127.0.0.1:{port}")
    except zmq.ZMQError:
        return False
    return True


async def received(socket: Socket) -> list[zmq.Frame]:
    await until(lambda: socket.poll(0), "a message")
    return socket.recv_multipart(copy=False)


async def is_quiet(socket: Socket) -> bool:
    await asyncio.sleep(QUIET_S)
    return not socket.poll(0)


async def send_until_received(server: Socket, client: Socket) -> zmq.Frame:
    """Send until a message arrives, and return the frame that the server received.

    A message sent during a reconnection is lost with the old connection.
    """
    async with asyncio.timeout(TIMEOUT_S):
        while True:
            await until(lambda: client.poll(0, zmq.POLLOUT), "a connected peer")
            with suppress(TimeoutError, zmq.Again):  # the peer does not reconnect
                client.send(b"hello", zmq.NOBLOCK)
                async with asyncio.timeout(QUIET_S):
                    return (await received(server))[-1]


def run(test: Callable[[], Any]) -> None:
    asyncio.run(test())


def test_curve_security_implements_the_socket_security_protocol() -> None:
    contract: type[SecurityContract] = CurveSecurity
    assert contract is CurveSecurity


def test_known_key_is_accepted_and_identifies_the_sender() -> None:
    async def test() -> None:
        async with hosts() as (alpha, beta):
            router, port = alpha.bound()
            dealer = beta.connected("alpha", port)
            assert alpha.security.sender(await send_until_received(router, dealer)) == "beta"
            assert (alpha.log.lines, beta.log.lines) == ([], [])
            assert alpha.security.refused == 0

    run(test)


def test_routing_id_cannot_forge_the_sender() -> None:
    async def test() -> None:
        async with hosts() as (alpha, beta):
            router, port = alpha.bound()
            dealer = beta.socket(zmq.DEALER)
            dealer.setsockopt(zmq.ROUTING_ID, b"gamma")
            beta.security.client(dealer, "alpha")
            dealer.connect(f"tcp://127.0.0.1:{port}")
            dealer.send(b"I am gamma")
            routing_id, data = await received(router)
            assert routing_id.bytes == b"gamma"
            assert alpha.security.sender(data) == "beta"

    run(test)


def test_unauthenticated_message_has_no_sender() -> None:
    async def test() -> None:
        async with hosts() as (alpha, _):
            one = alpha.socket(zmq.PAIR)
            other = alpha.socket(zmq.PAIR)
            port = one.bind_to_random_port("tcp://127.0.0.1")
            other.connect(f"tcp://127.0.0.1:{port}")
            other.send(b"hello")
            assert alpha.security.sender((await received(one))[0]) is None

    run(test)


def test_authenticated_subscriber_receives_broadcasts() -> None:
    async def test() -> None:
        async with hosts() as (alpha, beta):
            publisher, port = alpha.bound(zmq.PUB)
            subscriber = beta.connected("alpha", port, zmq.SUB)

            def arrives() -> bool:
                publisher.send(b"beat")
                return bool(subscriber.poll(0))

            await until(arrives)

    run(test)


def test_unknown_key_is_rejected_and_logged_on_both_hosts() -> None:
    async def test() -> None:
        async with hosts() as (alpha, beta):
            alpha.knows()
            router, port = alpha.bound()
            dealer = beta.connected("alpha", port)
            dealer.send(b"hello")
            await until(lambda: alpha.log.lines and beta.log.lines)
            (logged,) = alpha.log.lines
            facts = [("key", beta.keys.public), ("from", "127.0.0.1"), ("port", "bus")]
            assert_mentions(
                logged,
                line("unknown key", facts),
                f"supvisors keys add ADDRESS '{beta.keys.public}'",
                "supvisors keys rotate",
            )
            assert beta.has_logged(
                "another host rejected this host's key address=alpha",
                f"on that host: supvisors keys add beta '{beta.keys.public}'",
            )
            assert alpha.security.refused == 1
            assert await is_quiet(router)

    run(test)


def test_rejected_client_connects_after_the_server_adds_its_key() -> None:
    """libzmq alone would never try again."""

    async def test() -> None:
        async with hosts() as (alpha, beta):
            alpha.knows()
            router, port = alpha.bound()
            dealer = beta.connected("alpha", port)
            await until(lambda: alpha.security.refused)
            alpha.knows(beta)
            assert alpha.security.sender(await send_until_received(router, dealer)) == "beta"

    run(test)


def test_wrong_server_key_is_logged_on_both_hosts() -> None:
    async def test() -> None:
        async with hosts() as (alpha, beta):
            beta.keys = replace(beta.keys, peers={"alpha": pair()[0]})
            router, port = alpha.bound()
            dealer = beta.connected("alpha", port)
            dealer.send(b"hello")
            await until(lambda: alpha.log.lines and beta.log.lines)
            assert alpha.has_logged("wrong key", f"supvisors keys add alpha '{alpha.keys.public}'")
            assert beta.has_logged("aborted", "address=alpha", "supvisors keys add alpha KEY")
            assert await is_quiet(router)
            beta.knows(alpha)
            assert alpha.security.sender(await send_until_received(router, dealer)) == "beta"

    run(test)


def test_client_connects_with_the_old_or_new_server_key_during_a_rotation() -> None:
    """The rotation is reported only after a connection with the new key has succeeded."""

    async def test() -> None:
        async with hosts() as (alpha, beta):
            old = alpha.keys
            new = pair()
            beta.keys = replace(beta.keys, pending={"alpha": new[0]})
            beta.security.reload(beta.keys)
            router, port = alpha.bound()
            dealers: list[Socket] = []

            def connect() -> None:
                """As the mesh does: with the same key a socket is never reconnected."""
                for dealer in dealers:
                    dealer.close()
                dealer = beta.socket(zmq.DEALER)
                beta.security.client(dealer, "alpha", connect)
                dealer.connect(f"tcp://127.0.0.1:{port}")
                dealers[:] = [dealer]

            connect()
            await until(lambda: dealers[0].poll(0, zmq.POLLOUT))
            assert beta.security.pop_rotated_keys() == {}

            router.close()
            alpha.keys = replace(old, public=new[0], secret=new[1])
            alpha.security.reload(alpha.keys)
            router = alpha.socket(zmq.ROUTER)
            alpha.security.server(router)
            await until(lambda: bound_again(router, port))
            await until(lambda: beta.security.pop_rotated_keys() == {"alpha": new[0]})
            assert alpha.security.sender(await send_until_received(router, dealers[0])) == "beta"
            assert (alpha.log.lines, beta.log.lines) == ([], [])

    run(test)


def test_server_accepts_the_old_and_new_client_key_during_a_rotation() -> None:
    async def test() -> None:
        async with hosts() as (alpha, beta):
            new = pair()
            alpha.keys = replace(alpha.keys, pending={"beta": new[0]})
            router, port = alpha.bound()
            for keys in (beta.keys, replace(beta.keys, public=new[0], secret=new[1])):
                beta.security.reload(keys)
                dealer = beta.connected("alpha", port)
                assert alpha.security.sender(await send_until_received(router, dealer)) == "beta"
                dealer.close()

    run(test)


def test_client_without_the_server_key_sends_no_plaintext() -> None:
    async def test() -> None:
        async with hosts() as (alpha, beta):
            beta.knows()
            clear = alpha.socket(zmq.ROUTER)
            port = clear.bind_to_random_port("tcp://127.0.0.1")
            dealer = beta.connected("alpha", port)
            dealer.send(b"secret")
            await until(
                lambda: beta.has_logged(
                    "cannot connect to a host because its public key is missing on this host",
                    "address=alpha",
                )
            )
            assert await is_quiet(clear)
            assert len(beta.log.lines) == 1

    run(test)


def test_client_connects_after_it_gets_the_server_key() -> None:
    async def test() -> None:
        async with hosts() as (alpha, beta):
            beta.knows()
            router, port = alpha.bound()
            dealer = beta.connected("alpha", port)
            beta.knows(alpha)
            assert alpha.security.sender(await send_until_received(router, dealer)) == "beta"

    run(test)


def test_plaintext_client_is_rejected_and_logged() -> None:
    async def test() -> None:
        async with hosts() as (alpha, beta):
            router, port = alpha.bound()
            dealer = beta.socket(zmq.DEALER)
            dealer.connect(f"tcp://127.0.0.1:{port}")
            dealer.send(b"hello")
            await until(lambda: alpha.has_logged("supvisors keys init, then"))
            assert await is_quiet(router)

    run(test)


def test_client_reconnects_after_the_server_enables_keys() -> None:
    """An agent restarts when it gets its keys, while its peers keep running."""

    async def test() -> None:
        async with hosts() as (alpha, beta):
            clear = alpha.socket(zmq.ROUTER)
            port = clear.bind_to_random_port("tcp://127.0.0.1")
            dealer = beta.connected("alpha", port)
            await until(lambda: beta.has_logged("address=alpha", "supvisors keys init"))
            clear.close()
            router = alpha.socket(zmq.ROUTER)
            alpha.security.server(router)
            await until(lambda: is_bound(router, port))
            assert alpha.security.sender(await send_until_received(router, dealer)) == "beta"

    run(test)


def is_bound(socket: Socket, port: int) -> bool:
    try:
        socket.bind(f"tcp://127.0.0.1:{port}")
    except zmq.ZMQError as error:
        if error.errno != zmq.EADDRINUSE:
            raise
        return False
    return True


def test_removing_a_key_takes_effect_immediately() -> None:
    async def test() -> None:
        async with hosts() as (alpha, beta):
            router, port = alpha.bound()
            dealer = beta.connected("alpha", port)
            before = await send_until_received(router, dealer)
            assert alpha.security.sender(before) == "beta"
            assert alpha.security.reload(replace(alpha.keys, peers={})) == {"beta"}
            assert alpha.security.sender(before) is None
            assert alpha.security.sender(await send_until_received(router, dealer)) is None
            dealer.send(b"last")  # slow messages were sent more than once
            while (await received(router))[-1].bytes != b"last":
                pass
            again = beta.connected("alpha", port)
            again.send(b"hello")
            await until(lambda: alpha.security.refused)
            assert await is_quiet(router)

    run(test)


def test_connection_with_a_replaced_key_has_no_sender() -> None:
    async def test() -> None:
        async with hosts() as (alpha, beta):
            router, port = alpha.bound()
            dealer = beta.connected("alpha", port)
            await send_until_received(router, dealer)
            assert alpha.security.reload(replace(alpha.keys, peers={"beta": pair()[0]})) == {"beta"}
            assert alpha.security.sender(await send_until_received(router, dealer)) is None

    run(test)


def test_subscription_stops_while_the_key_of_the_peer_is_removed() -> None:
    async def test() -> None:
        async with hosts() as (alpha, beta):
            publisher, port = alpha.bound(zmq.PUB)
            subscriber = beta.connected("alpha", port, zmq.SUB)

            def arrives() -> bool:
                publisher.send(b"beat")
                return bool(subscriber.poll(0))

            await until(arrives)
            beta.knows()
            while subscriber.poll(0):
                subscriber.recv()
            for _ in range(20):
                publisher.send(b"beat")
                await asyncio.sleep(0.01)
            assert await is_quiet(subscriber)
            beta.knows(alpha)
            await until(arrives)

    run(test)


def test_reload_returns_the_peers_whose_key_was_removed_or_replaced() -> None:
    async def test() -> None:
        async with hosts() as (alpha, beta):
            peers = {"beta": beta.keys.public, "gamma": pair()[0], "delta": pair()[0]}
            assert alpha.security.reload(replace(alpha.keys, peers=peers)) == set()
            others = {"beta": beta.keys.public, "gamma": pair()[0], "new": pair()[0]}
            changed = alpha.security.reload(replace(alpha.keys, peers=others))
            assert changed == {"gamma", "delta"}

    run(test)


def test_event_client_key_is_rejected_on_the_bus() -> None:
    async def test() -> None:
        async with hosts() as (alpha, beta):
            alpha.keys = replace(alpha.keys, peers={}, clients={"viewer": beta.keys.public})
            router, port = alpha.bound()
            beta.connected("alpha", port).send(b"hello")
            await until(
                lambda: alpha.has_logged(
                    "rejected a key that is not authorised for this port", "viewer"
                )
            )
            assert await is_quiet(router)

    run(test)


@pytest.mark.parametrize(("domain", "opens"), [(b"events", True), (b"bus", False), (b"x", False)])
def test_event_client_key_is_accepted_only_on_sockets_of_the_events_zap_domain(
    domain: bytes, opens: bool
) -> None:
    async def test() -> None:
        async with hosts() as (alpha, beta):
            assert EVENTS_DOMAIN == b"events"
            alpha.keys = replace(alpha.keys, peers={}, clients={"viewer": beta.keys.public})
            router = alpha.socket(zmq.ROUTER)
            alpha.security.server(router)
            router.setsockopt(zmq.ZAP_DOMAIN, domain)
            port = router.bind_to_random_port("tcp://127.0.0.1")
            dealer = beta.connected("alpha", port)
            dealer.send(b"hello")
            if opens:
                assert (await received(router))[-1].get("User-Id") == "viewer"
                assert alpha.security.sender(await send_until_received(router, dealer)) is None
            else:
                assert await is_quiet(router)

    run(test)


def test_all_connections_are_rejected_without_the_zap_handler() -> None:
    async def test() -> None:
        async with hosts() as (alpha, beta):
            router, port = alpha.bound()
            alpha.security.close()
            alpha._security = None
            dealer = beta.connected("alpha", port)
            dealer.send(b"hello")
            assert await is_quiet(router)

    run(test)


def test_zap_handler_rejects_a_malformed_request_and_keeps_working() -> None:
    async def test() -> None:
        async with hosts() as (alpha, beta):
            router, port = alpha.bound()
            requester = alpha.socket(zmq.REQ)
            requester.connect(ZAP_ENDPOINT)
            requester.send_multipart([b"1.0", b"7", b"bus", b"\xff", b"", b"CURVE", b"short"])
            assert [frame.bytes for frame in await received(requester)][1:3] == [b"7", b"400"]
            dealer = beta.connected("alpha", port)
            assert alpha.security.sender(await send_until_received(router, dealer)) == "beta"

    run(test)


def test_closing_leaves_no_reader_in_the_loop() -> None:
    async def test() -> None:
        loop = asyncio.get_running_loop()
        async with hosts() as (alpha, beta):
            _, port = alpha.bound()
            dealer = beta.connected("alpha", port)
            (watched,) = beta.security._watched.values()
            assert watched.monitor._reader is not None
            file = int(watched.monitor._reader.socket.FD)
            dealer.close()  # before its handshake, after which the monitor would rest
            watched.monitor.pause()
            assert watched.monitor.listens, "ZeroMQ would block forever while reporting the close"
            await until(lambda: not watched.monitor.listens)
            assert not loop.remove_reader(file)

    run(test)


def test_logging_of_rejected_keys_is_rate_limited() -> None:
    log = WarningLog()
    now = 0.0
    complaints = HandshakeLog(log, lambda: now)
    for number in range(1000):
        complaints.refuse("bus", f"key {number}", "192.0.2.1", "")
        complaints.refuse("bus", "one key", "192.0.2.1", "")
    assert complaints.refused == 2000
    assert len(log.lines) == 20
    assert sum("one key" in logged for logged in log.lines) == 1
    now = 60.0
    complaints.refuse("bus", "one key", "192.0.2.1", "")
    summary, rejection = log.lines[20:]
    assert summary.endswith(" count=981 seconds=60")
    assert_mentions(
        rejection, 'key="one key" from=192.0.2.1 port=bus', "keys add ADDRESS 'one key'"
    )
