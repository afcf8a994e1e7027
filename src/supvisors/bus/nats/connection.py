"""An agent's connection to the NATS servers, which is made in the background and retried forever.

Nothing waits for a server. A message that is sent without a connection is lost, because it would be
out of date later. A silent connection is closed within 0.7 of the inactivity timeout. An agent
sends only while no older agent uses its name, and while the server allows all its subscriptions.

A director has a second connection to the same server; see `member_connection.py`.
"""

from __future__ import annotations

import asyncio
import random
import socket
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

import msgspec
from nats import errors

from supvisors.bus.nats.client import (
    CHECKS_PER_TIMEOUT,
    CLOSE_TIMEOUT_S,
    IDLE_CHECKS,
    NO_RESPONSE,
    PENDING_BYTES_MAX,
    NatsClient,
    NatsOptions,
)
from supvisors.bus.nats.member_connection import MemberConnection, Subscriber
from supvisors.bus.nats.overrides import NatsMessage
from supvisors.bus.nats.server_errors import NatsWarnings
from supvisors.bus.nats.server_pool import ServerPool
from supvisors.core.protocol.inputs import NatsLink
from supvisors.daemon.log import Log
from supvisors.daemon.tasks import start_task
from supvisors.domain.notice import Notice

#: The longest pause between attempts. It is random, so that hosts do not all reconnect at once.
RETRY_S: Final = 0.5
#: The longest pause after every server has failed.
ROUND_S: Final = 1.5
#: How long a new agent waits for a claim from an older agent with its name before it starts
#: sending.
CLAIM_WAIT_S: Final = 0.2
CLAIM_PERIOD_S: Final = 10.0
#: How often an agent whose name is taken repeats its claim, and how long the other agent must be
#: silent before the name is considered free.
RIVAL_PERIOD_S: Final = 1.0
RIVAL_GONE_S: Final = 3.0
#: Agents leave a server in lame-duck mode at a random time within this period, and retry as often.
LAME_DUCK_S: Final = 2.0
#: The default `max_payload` of a NATS server.
DEFAULT_PAYLOAD_BYTES_MAX: Final = 1024 * 1024

_CLOSED: Final = "the agent is exiting"
_LAME_DUCK: Final = "the server is shutting down (lame-duck mode)"

__all__ = ["NatsConnection", "NatsIdentity", "NatsOptions"]


class _Claim(msgspec.Struct, frozen=True):
    """A message by which an agent announces its host name, so that duplicates are detected.

    The agent also receives its own message, which shows that the connection works.
    """

    boot: str
    host: str
    age_ms: int
    place: str = ""


@dataclass(frozen=True, slots=True)
class NatsIdentity:
    """Identifies this agent on the NATS servers.

    Attributes:
        claim, inbox: the subjects on which it announces its name and gets JetStream's responses.
        place: returns its IP address, port and MAC address. The connection handles a duplicate
            name only if both agents have the same values; the core handles all other duplicates.
    """

    name: str
    boot: str
    claim: str
    inbox: str
    place: Callable[[], str] = str


class NatsConnection:
    """Keeps one agent connected to a NATS server. Requires a running event loop.

    Args:
        subscriber: receives the messages of the main connection.
        member_subscriber: receives those of a director's second connection; None on a member.
        changed: called when the connection is established and when it is lost.
        dropped: called with the reason for each dropped message that has no known sender.

    Attributes:
        server: the URL of the connected server, or '' if there is none.
        warnings: the current warnings about NATS.
    """

    def __init__(  # noqa: PLR0915 - one assignment for each attribute
        self,
        options: NatsOptions,
        identity: NatsIdentity,
        subscriber: Subscriber,
        member_subscriber: Subscriber | None,
        changed: Callable[[NatsLink], None],
        dropped: Callable[[str], None],
        log: Log,
    ) -> None:
        self._options = options
        self._identity = identity
        self._changed = changed
        self._log = log
        self._dropped = dropped
        self._subscriber = subscriber
        self._member_subscriber = member_subscriber
        self._members: MemberConnection | None = None
        self._needs_subscriptions = True
        self._is_reported_up = False
        self._loop = asyncio.get_running_loop()
        self._began_s = self._loop.time()
        self._down_s = self._began_s
        self._servers = ServerPool(options.servers)
        self._url = ""
        #: the server that has accepted a connection while ours is in lame-duck mode
        self._successor = ""
        self._client: NatsClient | None = None
        self._outbox: deque[tuple[str, bytes, dict[str, str] | None]] = deque()
        self._work = asyncio.Event()
        self._claimed_s = -CLAIM_PERIOD_S
        self._rival_s = -CLAIM_PERIOD_S
        self._rival = ""
        self._has_echo = False
        self._has_connected = False
        self._is_closed = False
        self._is_claim_scheduled = False
        self._connected_s = 0.0
        self._failures: dict[str, str] = {}
        self.server = ""
        self.warnings = NatsWarnings(log)
        self._task = start_task(self._run())
        self._check_timer = self._loop.call_later(
            options.inactivity_s / CHECKS_PER_TIMEOUT, self._check_connection
        )

    @property
    def bytes_max(self) -> int:
        """The `max_payload` of the server."""
        return (
            self._client.nats.max_payload if self._client is not None else DEFAULT_PAYLOAD_BYTES_MAX
        )

    @property
    def version(self) -> tuple[int, int]:
        """The major and minor version of the server, or zeros without a connection."""
        if self._client is None:
            return 0, 0
        version = self._client.nats.connected_server_version
        return version.major or 0, version.minor or 0

    @property
    def is_encrypted(self) -> bool:
        """Whether the connection uses TLS, which the server may require for any URL."""
        return self._client is not None and self._client.is_encrypted

    @property
    def server_count(self) -> int:
        """The number of configured or of announced servers, whichever is higher."""
        return max(
            len(self._options.servers), len(self._client.nats.servers) if self._client else 0
        )

    @property
    def outage(self) -> Notice | None:
        """For how long and why this agent has been disconnected, or None if it is connected."""
        if self.server:
            return None
        since = f"for {self._loop.time() - self._down_s:.0f} s"
        effect = (
            "this host keeps running on its own, and shows the last known state of the other hosts"
        )
        if self._rival:
            return Notice(
                "nats_name_in_use",
                f"an agent on {self._rival} already uses the name {self._identity.name}, so the "
                f"agent on {socket.gethostname()} has been disconnected from NATS {since}; "
                f"{effect}",
                "give one of the two hosts a different identifier",
            )
        reasons = "; ".join(dict.fromkeys(self._failures.values())) or "connecting"
        servers = ",".join(self._options.servers)
        return Notice(
            "nats_unreachable",
            f"no NATS server ({servers}) has responded {since} ({reasons}); {effect}",
            "check the NATS servers and the network",
        )

    def publish(self, subject: str, data: bytes, headers: dict[str, str] | None = None) -> bool:
        """Queue a message, or discard it without a connection.

        Returns:
            False if the message was dropped because the server reads too slowly.
        """
        if not self.server or self._client is None or self._is_closed:
            return True
        if self._client.nats.pending_data_size > PENDING_BYTES_MAX:
            return False
        self._outbox.append((subject, data, headers))
        self._work.set()
        return True

    async def request(
        self, subject: str, data: bytes, timeout_s: float, headers: dict[str, str] | None = None
    ) -> bytes:
        """Send a request to JetStream, and return the response.

        Raises:
            errors.Error: there is no connection, no responder, or no response in time.
        """
        if not self.server or self._client is None:
            raise errors.ConnectionClosedError
        return await self._client.request(subject, data, timeout_s, headers)

    def resubscribe(self) -> None:
        """Schedule an update of the NATS subscriptions, because the required subjects changed."""
        self._needs_subscriptions = True
        self._work.set()
        if self._members is not None:
            self._members.resubscribe()

    def discard_member_backlog(self) -> None:
        """Drop the messages from member hosts that are still queued on the server after a flood."""
        if self._members is not None:
            self._members.discard_backlog()

    def switch_server(self, why: str) -> None:
        """Close the connection, and try the next server."""
        if self._client is not None:
            self._client.end(why)

    def close(self) -> None:
        """Begin to send the queued messages and disconnect."""
        self._is_closed = True
        self._check_timer.cancel()
        if self.server:
            self.switch_server(_CLOSED)
        else:
            self._task.cancel()

    async def closed(self) -> None:
        """Wait until `close` has finished, for at most `CLOSE_TIMEOUT_S`."""
        await asyncio.wait([self._task], timeout=CLOSE_TIMEOUT_S)
        self._task.cancel()

    # Connecting and reconnecting

    async def _run(self) -> None:
        while True:
            self._url = self._servers.choose(self._successor)
            self._successor = ""
            client = NatsClient(self._handle, self._work.set, self.warnings)
            try:
                await client.open(
                    self._url, self._options, self._identity.name, self._identity.inbox
                )
                if not client.ending:
                    await self._serve(client)
            except (OSError, errors.Error) as error:
                client.fail(error)
            finally:
                await self._disconnect(client)
            self._note_end(self._url, client.ending)
            if self._is_closed:
                return
            if not self._successor:
                pause_s = ROUND_S if self._servers.is_exhausted else RETRY_S
                await asyncio.sleep(random.uniform(0, pause_s))

    async def _serve(self, client: NatsClient) -> None:
        """Send the queued messages until the connection must be closed."""
        if self._is_closed:  # the library swallows a cancellation in places
            return
        self._client = client
        self._has_echo = False
        self._needs_subscriptions = True
        self._connected_s = self._loop.time()
        self._members = self._connect_members()
        self._outbox.clear()
        self._claim()
        leaving: asyncio.Task[None] | None = None
        try:
            while True:
                self._work.clear()
                await self._send(client)
                if client.ending:
                    break
                if client.is_lame_duck and leaving is None:
                    leaving = start_task(self._leave_lame_duck(client))
                await self._work.wait()
        finally:
            if leaving is not None:
                leaving.cancel()
        if client.ending in (_CLOSED, _LAME_DUCK):
            await asyncio.sleep(0)  # else the ping of `flush` overtakes what was published
            await client.nats.flush(1)

    async def _send(self, client: NatsClient) -> None:
        if self._needs_subscriptions:
            self._needs_subscriptions = False
            await client.subscribe_only([*self._subscriber.subjects(), self._identity.claim])
        while self._outbox:
            subject, data, headers = self._outbox.popleft()
            await client.nats.publish(subject, data, headers=headers)

    def _connect_members(self) -> MemberConnection | None:
        if self._member_subscriber is None:
            return None
        return MemberConnection(
            url=self._url,
            options=self._options,
            name=self._identity.name,
            subscriber=self._member_subscriber,
            changed=self._members_changed,
            failed=self.switch_server,
            warnings=self.warnings,
        )

    def _members_changed(self, why_lost: str) -> None:
        """Report that the second connection, for the members' messages, was lost or established.

        Its loss is reported as a NATS outage, so that the core does not mark members as SILENT.
        """
        if not self.server:
            self._come_up()
        elif why_lost:
            facts = [("server", self.server), ("why", why_lost)]
            self._log.write("warn", "lost the NATS connection for the members' messages", facts)
            self._report(NatsLink(False, why_lost))
        else:
            self._report(NatsLink(True, self.server))

    def _report(self, link: NatsLink) -> None:
        """Notify the agent that NATS is connected or lost; a repeated loss is reported once."""
        was_up = self._is_reported_up
        self._is_reported_up = link.is_up
        if link.is_up or was_up:
            self._changed(link)

    async def _leave_lame_duck(self, client: NatsClient) -> None:
        """Leave a server that has announced its shutdown, as soon as another is available."""
        while not client.ending:
            await asyncio.sleep(random.uniform(0, LAME_DUCK_S))
            self._servers.announce(self._url, client.announced)
            for url in [each for each in self._servers if each != self._url]:
                probe = NatsClient(lambda _: None, lambda: None, self.warnings)
                try:
                    await probe.open(url, self._options, self._identity.name)
                    if not probe.ending and not client.ending:
                        self._successor = url
                        client.end(_LAME_DUCK)
                        return
                finally:
                    await probe.abort()

    async def _disconnect(self, client: NatsClient) -> None:
        members = self._members
        if self._client is not None:
            self._servers.announce(self._url, client.announced)
        self._client = None
        self._members = None
        await asyncio.gather(client.abort(), *([members.close()] if members else []))

    def _note_end(self, url: str, why: str) -> None:
        is_new = self._failures.get(url) != why
        self._failures[url] = why
        if is_new and not self._is_closed:
            self._log.write(
                "warn", "no connection to a NATS server", [("server", url), ("why", why)]
            )
        self._go_down(why)

    def _go_down(self, why: str) -> None:
        if self.server:
            self.server = ""
            self._down_s = self._loop.time()
            if not self._is_closed:
                self._report(NatsLink(False, why))

    @property
    def _is_usable(self) -> bool:
        is_open = self._client is not None and not self._client.ending
        return is_open and (self._members is None or self._members.is_up)

    def _come_up(self) -> None:
        """Mark the connection as ready for sending, unless an older agent uses this host's name.

        The agent must first have received its own announcement of the name back from the server.
        """
        if self.server or self._rival or not self._has_echo or not self._is_usable:
            return
        wait_s = 0 if self._has_connected else self._connected_s + CLAIM_WAIT_S - self._loop.time()
        if wait_s > 0:
            self._loop.call_later(wait_s, self._come_up)
            return
        self.server = self._url
        self._has_connected = True
        self._servers.connected(self._url)
        self._failures.clear()
        self._log.write("info", "connected to a NATS server", [("server", self.server)])
        self._report(NatsLink(True, self.server))

    def _handle(self, message: NatsMessage) -> None:
        if message.subject == self._identity.claim:
            self._handle_claim(message)
        else:
            self._subscriber.handler(message)

    def _check_connection(self) -> None:
        """Probe or close a silent connection.

        Silence is measured in checks and not in seconds, because an agent that was suspended has
        not read its socket yet.
        """
        self._check_timer = self._loop.call_later(
            self._options.inactivity_s / CHECKS_PER_TIMEOUT, self._check_connection
        )
        client = self._client
        now = self._loop.time()
        if client is None:
            return
        if self._members is not None:
            self._members.poll()
        client.idle_checks += 1
        if not client.nats.is_connected:
            client.fail(errors.UnexpectedEOF())
        elif client.idle_checks > 2 * IDLE_CHECKS:
            client.end(self.warnings.denied or NO_RESPONSE)
        elif client.idle_checks == IDLE_CHECKS or now >= self._claimed_s + self._claim_period_s:
            self._claim()
        if self._rival and now > self._rival_s + RIVAL_GONE_S:
            self._rival = ""
            self._come_up()

    # Detecting duplicate names

    @property
    def _claim_period_s(self) -> float:
        return RIVAL_PERIOD_S if self._rival else CLAIM_PERIOD_S

    def _claim(self) -> None:
        self._claimed_s = self._loop.time()
        self._is_claim_scheduled = False
        claim = _Claim(
            self._identity.boot, socket.gethostname(), self._age_ms, self._identity.place()
        )
        self._outbox.append((self._identity.claim, msgspec.json.encode(claim), None))
        self._work.set()

    @property
    def _age_ms(self) -> int:
        return round((self._loop.time() - self._began_s) * 1000)

    def _handle_claim(self, message: NatsMessage) -> None:
        try:
            claim = msgspec.json.decode(message.data, type=_Claim)
        except (msgspec.MsgspecError, UnicodeError, RecursionError):
            self._dropped("cannot decode the message in which an agent announces its host name")
            return
        name = self._identity.name
        host = " ".join(claim.host.split())[:100] or "another host"
        if claim.boot == self._identity.boot:
            self._has_echo = True
            self._come_up()
        elif claim.place != self._identity.place():
            return
        elif (claim.age_ms, claim.boot) > (self._age_ms, self._identity.boot):
            is_new = not self._rival
            self._rival = host
            self._rival_s = self._loop.time()
            self._go_down("another agent already uses this host's name")
            if is_new:
                self._log.write(
                    "warn", "this host's name is already in use", [("why", self.outage)]
                )
        else:
            self.warnings.set(
                Notice(
                    "nats_name_claimed",
                    f"an agent on {host} also tried to use the name {name} and was rejected; the "
                    f"agent on {socket.gethostname()} keeps running",
                    "give one of the two hosts a different identifier",
                ),
            )
            if not self._is_claim_scheduled:  # limits the responses to a flood of claims
                self._is_claim_scheduled = True
                self._loop.call_at(self._claimed_s + CLAIM_WAIT_S / 4, self._claim)
