"""The one connection to a server of the hub: made in the background, and again for ever.

Must not touch: what is said.
Invariants: nothing waits for a server. What is sent without one is lost, not kept: old news would
come first. A connection that is silent is ended within 0.7 of the inactivity limit. An agent speaks
only while no older one uses its name, and while the server lets it hear all that it has to.
Tests: tests/contract/test_hub.py, tests/live/test_hub.py.

The library's own reconnection is not used. It ends for good at a refused credential, keeps what was
sent meanwhile, and notices a dead line only after minutes.
"""

from __future__ import annotations

import asyncio
import random
import socket
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

import msgspec
from nats import errors

from supvisors.bus.nats.client import CLOSE_TIMEOUT_S, HubClient, HubMessage, Take, proof
from supvisors.bus.nats.refusals import HubTroubles, why_deaf, why_no_connection
from supvisors.core.inputs import HubLink
from supvisors.system.log import Log
from supvisors.system.tasks import start_task

#: The connection is looked at so often in one inactivity limit.
LOOKS: Final = 10
#: After so many looks without a message it is probed, and after as many more it is ended.
QUIET_LOOKS: Final = 3
CONNECT_TIMEOUT_S: Final = 2
#: Longest pause between two tries; each is drawn at random, so that hosts do not come together.
RETRY_S: Final = 0.5
#: The same once every server has failed.
ROUND_S: Final = 1.5
#: How long a new agent listens for an older one under its name, before it speaks.
HUSH_S: Final = 0.2
CLAIM_PERIOD_S: Final = 10.0
#: A refused agent asks so often whether the other one is still there, and gives it so long.
RIVAL_PERIOD_S: Final = 1.0
RIVAL_GONE_S: Final = 3.0
#: What may wait for a slow server, in bytes.
PENDING_BYTES_MAX: Final = 48 * 1024 * 1024
#: What a server takes unless it is told otherwise.
USUAL_BYTES_MAX: Final = 1024 * 1024

_CLOSED: Final = "the agent is exiting"


@dataclass(frozen=True, slots=True)
class HubOptions:
    """The servers, and how this agent proves who it is.

    Attributes:
        servers: as `nats://host:port` or `tls://host:port`.
        site: the option `cluster_name`.
        credentials: path of an nkey seed or of a `.creds` file; it is read at each connection.
        cert, key, ca: paths of our certificate, of its key, and of the authority of the servers.
        inactivity_s: after this silence the core judges a peer.
    """

    servers: Sequence[str]
    site: str
    credentials: str | None = None
    cert: str | None = None
    key: str | None = None
    ca: str | None = None
    inactivity_s: float = 5.0


class _Claim(msgspec.Struct, frozen=True):
    """An agent uses a name. Its own claim comes back to it, which shows that the line works."""

    boot: str
    host: str
    age_ms: int


@dataclass(frozen=True, slots=True)
class HubIdentity:
    """The agent on the hub.

    Attributes:
        claim, inbox: its subjects for its name and for the answers of JetStream.
    """

    name: str
    boot: str
    claim: str
    inbox: str


class HubConnection:
    """The connection of one agent. Made inside the running loop.

    Args:
        subscriptions: by subject, the taker of its messages.
        changed: is told when the connection is made and when it ends.
        dropped: is told the reason for each message of nobody that is dropped.

    Attributes:
        server: the one that is connected, '' while none is.
        troubles: what an operator should look at.
    """

    def __init__(
        self,
        options: HubOptions,
        identity: HubIdentity,
        subscriptions: Mapping[str, Take],
        changed: Callable[[HubLink], None],
        dropped: Callable[[str], None],
        log: Log,
    ) -> None:
        self._options, self._identity, self._changed, self._log = options, identity, changed, log
        self._dropped = dropped
        self._subscriptions = {**subscriptions, identity.claim: self._hear_claim}
        self._loop = asyncio.get_running_loop()
        self._began_s = self._down_s = self._loop.time()
        self._servers = deque(random.sample(list(options.servers), len(options.servers)))
        self._client: HubClient | None = None
        self._outbox: deque[tuple[str, bytes, dict[str, str] | None]] = deque()
        self._work = asyncio.Event()
        #: why the present connection is to be ended, '' while it is not
        self._ending = ""
        #: the errors while it is made: the library raises one that says less than the first
        self._causes: list[Exception] = []
        self._quiet_looks = 0
        self._claimed_s = self._rival_s = -CLAIM_PERIOD_S
        self._rival = ""
        self._has_echo = self._has_spoken = self._is_closed = self._owes_claim = False
        self._connected_s = 0.0
        self._failures: dict[str, str] = {}
        self.server = ""
        self.troubles = HubTroubles(log)
        self._task = start_task(self._run())
        self._looking = self._loop.call_later(options.inactivity_s / LOOKS, self._look)

    @property
    def bytes_max(self) -> int:
        """The `max_payload` of the server."""
        return self._client.max_payload if self._client is not None else USUAL_BYTES_MAX

    @property
    def version(self) -> tuple[int, int]:
        """The first two numbers of the release of the server; zeros without one."""
        if self._client is None:
            return 0, 0
        version = self._client.connected_server_version
        return version.major or 0, version.minor or 0

    @property
    def is_encrypted(self) -> bool:
        """Whether the connection has TLS, be it because the server wants that."""
        return self._client is not None and self._client.is_encrypted

    @property
    def server_count(self) -> int:
        """How many servers the option names, or the server has named."""
        return max(len(self._servers), len(self._client.servers) if self._client else 0)

    @property
    def outage(self) -> str:
        """Since when and why this agent is not on the hub; '' while it is."""
        if self.server:
            return ""
        since = f"for {self._loop.time() - self._down_s:.0f} s"
        if self._rival:
            return (
                f"an agent on {self._rival} already uses the name {self._identity.name}, so the "
                f"agent on {socket.gethostname()} has been disconnected from NATS {since}. Hint: "
                "give one of the two hosts a different identifier"
            )
        whys = dict.fromkeys(self._failures.values())
        servers = ",".join(self._options.servers)
        return (
            f"no NATS server ({servers}) has responded {since} ({'; '.join(whys) or 'connecting'})"
        )

    def publish(self, subject: str, data: bytes, headers: dict[str, str] | None = None) -> bool:
        """Send a message, or lose it without a server; return False when that is too slow."""
        if not self.server or self._client is None or self._is_closed:
            return True
        if self._client.pending_data_size > PENDING_BYTES_MAX:
            return False
        self._outbox.append((subject, data, headers))
        self._work.set()
        return True

    async def request(
        self, subject: str, data: bytes, timeout_s: float, headers: dict[str, str] | None = None
    ) -> bytes:
        """Return the answer of JetStream.

        Raises:
            errors.Error: no server, nobody who answers, or no answer in time.
        """
        if not self.server or self._client is None:
            raise errors.ConnectionClosedError
        try:
            return (await self._client.request(subject, data, timeout_s, headers=headers)).data
        finally:
            if (task := asyncio.current_task()) is not None and task.cancelling():
                raise asyncio.CancelledError  # the library swallows one that meets the answer

    def turn_away(self, why: str) -> None:
        """End the connection, and try the next server."""
        self._ending = self._ending or why
        self._work.set()

    def close(self) -> None:
        """Send what waits, and end."""
        self._is_closed = True
        self._looking.cancel()
        if self.server:
            self.turn_away(_CLOSED)
        else:
            self._task.cancel()

    async def closed(self) -> None:
        """Return when that is done, or takes too long."""
        await asyncio.wait([self._task], timeout=CLOSE_TIMEOUT_S)
        self._task.cancel()

    # --- one connection after the other ----------------------------------------------------

    async def _run(self) -> None:
        while not self._is_closed:
            self._servers.rotate()
            url, client = self._servers[0], HubClient(partial(self._dropped, "unreadable"))
            try:
                why = await self._connect(client, url) or await self._serve(client)
            except (OSError, errors.Error) as error:
                why = why_no_connection(client.last_error or error)
            finally:
                self._client = None
                await client.abort()
            self._note_end(url, why)
            pause_s = ROUND_S if len(self._failures) == len(self._servers) else RETRY_S
            await asyncio.sleep((not self._is_closed) * random.uniform(0, pause_s))

    async def _connect(self, client: HubClient, url: str) -> str:
        """Connect and subscribe; return why that has failed, else ''."""
        options = self._options
        self._causes.clear()
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                await client.connect(
                    url,
                    name=self._identity.name,
                    error_cb=self._error,
                    closed_cb=partial(self._lost, client),
                    allow_reconnect=False,
                    max_reconnect_attempts=1,
                    reconnect_time_wait=0,
                    connect_timeout=2 * CONNECT_TIMEOUT_S,
                    inbox_prefix=self._identity.inbox,
                    pending_size=2 * PENDING_BYTES_MAX,
                    **proof(options.credentials, options.cert, options.key, options.ca),
                )
                for subject, take in self._subscriptions.items():
                    await client.listen(subject, partial(self._take, take))
        except Exception as error:  # noqa: BLE001 - the library trusts any greeting and any seed
            return why_no_connection([*self._causes, error][0])
        return _CLOSED * self._is_closed  # the library swallows a cancellation in places

    async def _serve(self, client: HubClient) -> str:
        """Send what is queued until the connection is to be ended; return why it is."""
        self._client, self._quiet_looks, self._has_echo = client, 0, False
        self._ending = next(filter(None, map(why_deaf, self._causes)), "")
        self._connected_s = self._loop.time()
        self._outbox.clear()
        self._claim()
        while True:
            self._work.clear()
            while self._outbox:
                subject, data, headers = self._outbox.popleft()
                await client.publish(subject, data, headers=headers)
            if self._ending:
                break
            await self._work.wait()
        if self._ending == _CLOSED:
            await asyncio.sleep(0)  # else the ping of `flush` overtakes what was published
            await client.flush()
        return self._ending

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
            self.server, self._down_s = "", self._loop.time()
            if not self._is_closed:
                self._changed(HubLink(False, why))

    def _come_up(self) -> None:
        """Speak, once our own claim has come back and no older agent has answered it."""
        if self.server or self._rival or self._ending or not self._has_echo or not self._client:
            return
        wait_s = 0 if self._has_spoken else self._connected_s + HUSH_S - self._loop.time()
        if wait_s > 0:
            self._loop.call_later(wait_s, self._come_up)
            return
        self.server, self._has_spoken = self._servers[0], True
        self._failures.clear()
        self._log.write("info", "connected to a NATS server", [("server", self.server)])
        self._changed(HubLink(True, self.server))

    def _take(self, take: Take, message: HubMessage) -> None:
        self._quiet_looks = 0
        take(message)

    async def _error(self, error: Exception) -> None:
        if self._client is None:
            self._causes.append(error)
        elif why := why_deaf(error):  # the server forgets it, so only a new connection can hear
            self.turn_away(why)
        elif isinstance(error, errors.UnexpectedEOF | OSError):
            self.turn_away(why_no_connection(self._client.last_error or error))
        elif isinstance(error, errors.Error):
            self.troubles.take(error)
            if isinstance(error, errors.SlowConsumerError):
                self._dropped("they arrived faster than this agent could process them")
        else:
            self._loop.call_exception_handler(
                {"message": "error in the NATS client", "exception": error}
            )

    async def _lost(self, client: HubClient) -> None:
        if client is self._client:
            self.turn_away(why_no_connection(client.last_error or errors.UnexpectedEOF()))

    def _look(self) -> None:
        """Looks are counted, not timed: an agent that was frozen has not read its socket yet."""
        self._looking = self._loop.call_later(self._options.inactivity_s / LOOKS, self._look)
        client, now = self._client, self._loop.time()
        if client is None:
            return
        self._quiet_looks += 1
        if not client.is_connected:
            self.turn_away(why_no_connection(client.last_error or errors.UnexpectedEOF()))
        elif self._quiet_looks > 2 * QUIET_LOOKS:
            self.turn_away(self.troubles.denied or "the server stopped responding")
        elif self._quiet_looks == QUIET_LOOKS or now >= self._claimed_s + self._claim_period_s:
            self._claim()
        if self._rival and now > self._rival_s + RIVAL_GONE_S:
            self._rival = ""
            self._come_up()

    # --- one agent for each name -----------------------------------------------------------

    @property
    def _claim_period_s(self) -> float:
        return RIVAL_PERIOD_S if self._rival else CLAIM_PERIOD_S

    def _claim(self) -> None:
        self._claimed_s, self._owes_claim = self._loop.time(), False
        claim = _Claim(self._identity.boot, socket.gethostname(), self._age_ms)
        self._outbox.append((self._identity.claim, msgspec.json.encode(claim), None))
        self._work.set()

    @property
    def _age_ms(self) -> int:
        return round((self._loop.time() - self._began_s) * 1000)

    def _hear_claim(self, message: HubMessage) -> None:
        try:
            claim = msgspec.json.decode(message.data, type=_Claim)
        except (msgspec.MsgspecError, UnicodeError, RecursionError):
            self._dropped("cannot decode the message in which an agent announces its host name")
            return
        name, host = self._identity.name, " ".join(claim.host.split())[:100] or "another host"
        if claim.boot == self._identity.boot:
            self._has_echo = True
            self._come_up()
        elif (claim.age_ms, claim.boot) > (self._age_ms, self._identity.boot):
            is_new, self._rival, self._rival_s = not self._rival, host, self._loop.time()
            self._go_down("another agent already uses this host's name")
            if is_new:
                self._log.write(
                    "warn", "this host's name is already in use", [("why", self.outage)]
                )
        else:
            self.troubles.say(
                "rival",
                f"an agent on {host} also tried to use the name {name} and was rejected; the agent "
                f"on {socket.gethostname()} keeps running. Hint: give one of the two hosts a "
                "different identifier",
            )
            if not self._owes_claim:  # a flood of claims is answered now and then
                self._owes_claim = True
                self._loop.call_at(self._claimed_s + HUSH_S / 4, self._claim)
