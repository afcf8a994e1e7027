"""The witnesses: whether the supervisord of a peer lives, by its own word.

Invariants: only a right proof says that a supervisord lives. Only a port that has answered here,
and refuses again and again, says that it is gone: a firewall refuses too.

The other side is `shared/liveness_probe.py`, which also describes the protocol.
"""

from __future__ import annotations

import asyncio
import hmac
import math
import secrets
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final, Literal, Protocol

import msgspec

from supvisors.agent.tap_frames import DoneFrame
from supvisors.agent.tap_link import TapError
from supvisors.bus.endpoint import Endpoint, Resolver
from supvisors.config import PROBE_PORT_OFFSET, AddressEntry, Settings
from supvisors.core.inputs import HolderResponded, ProbeReport
from supvisors.core.messages import RosterEntry
from supvisors.core.outputs import MonitorProbes, ProbeTarget
from supvisors.shared.liveness_probe import ProbeEndpoint, proof, request_proof
from supvisors.system.log import Log

CONNECT_TIMEOUT_S: Final = 3.0
#: After this time a question is asked on another connection: after an outage of the network, TCP
#: may wait a minute before it tries again.
ANSWER_TIMEOUT_S: Final = 5.0
#: A supervisord is gone when its port refused this often in a row, this far apart.
REFUSALS: Final = 3
REFUSAL_DELAY_S: Final = 0.1
#: How long an agent may take to answer in the place of its supervisord, which has died.
STAND_IN_S: Final = 1.0
#: How long a supervisord that reloads may refuse: it reads its files meanwhile.
RELOAD_S: Final = 15.0
LINE_BYTES_MAX: Final = 16 * 1024
SECRET_BYTES: Final = 32
#: Our own supervisord is told again this often, as it can forget nothing but its port.
HAND_OVER_PERIOD_S: Final = 10.0
#: How long a witness may be out of reach, while its agent is heard, until an operator is told.
UNREACHED_S: Final = 15.0
WARNINGS_MAX: Final = 10
#: A port that has never answered is tried ever more rarely, while its agent is heard; in ticks.
PAUSE_TICKS_MAX: Final = 15


Fate = Literal["runs", "stopped", "refused", "dies", "orphaned"]
#: What may have become of an agent; a word that a later version knows counts as the first.
_FATES: Final[dict[str, Fate]] = {
    "runs": "runs",
    "stopped": "stopped",
    "refused": "refused",
    "dies": "dies",
    "orphaned": "orphaned",
}


class ProbeResponse(msgspec.Struct):
    """The answer of a witness."""

    boot: str
    agent: str
    why: str = ""
    reloads: bool = False


class ProbeTap(Protocol):
    """The way to our own supervisord."""

    async def do(self, verb: str, **arguments: object) -> DoneFrame: ...


class ProbeConnection(asyncio.Protocol):
    """A connection to a witness, on which one question is under way at a time.

    Args:
        heard: gets each answer that has the right proof.
        lost: called once, when the connection has ended.

    Attributes:
        asked_s: when it was asked last, on the clock of the loop.
        waits: a question is not answered yet.
        is_lost: it has ended.
    """

    def __init__(
        self,
        secret: str,
        heard: Callable[[ProbeResponse], None],
        lost: Callable[[ProbeConnection], None],
    ) -> None:
        self._secret = secret
        self._heard = heard
        self._lost = lost
        self._nonce = ""
        self._challenge = ""
        self._sequence = 0
        self._rest = b""
        self.asked_s = 0.0
        self.waits = False
        self.is_lost = False

    def ask(self) -> None:
        self._nonce = secrets.token_hex(16)
        self.waits = True
        self.asked_s = asyncio.get_running_loop().time()
        mac = request_proof(self._secret, self._nonce, self._challenge, self._sequence)
        self._sequence += 1
        self._transport.write(f"{self._nonce} {mac}\n".encode())

    def abort(self) -> None:
        self._transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport
        self.ask()

    def data_received(self, data: bytes) -> None:
        *lines, self._rest = (self._rest + data).split(b"\n")
        for line in lines:
            given, _, words = line.partition(b" ")
            text = words.decode(errors="replace")
            speaker = "witness" if self._challenge else "challenge"
            right = proof(self._secret, speaker, self._nonce, text)
            if not hmac.compare_digest(given, right.encode()):
                self.abort()
                return
            if not self._challenge:
                self._challenge = text
                self.ask()
                continue
            try:
                answer = msgspec.json.decode(words, type=ProbeResponse)
            except msgspec.MsgspecError:  # of a version that says it in another way
                self.abort()
                return
            self.waits = False
            self._heard(answer)
        if len(self._rest) > LINE_BYTES_MAX:
            self.abort()

    def connection_lost(self, _error: Exception | None) -> None:
        self.is_lost = True
        self._lost(self)


class PeerProber:
    """Attends the witness of one peer.

    Args:
        take: gets what the core is to know.
    """

    def __init__(
        self, entry: AddressEntry, resolver: Resolver, take: Callable[[ProbeReport], None]
    ) -> None:
        assert entry.port is not None, f"settings leave {entry} without a port"
        self._address = entry.name
        self._host = entry.host
        self._port = entry.port + PROBE_PORT_OFFSET
        self._resolver = resolver
        self._take = take
        self._loop = asyncio.get_running_loop()
        self._attended = ProbeTarget(entry.name, "", False)
        self._line: ProbeConnection | None = None
        self._connecting: asyncio.Task[None] | None = None
        self._retry: asyncio.TimerHandle | None = None
        self._proven_ip = ""
        #: another process listens at the reported IP address, so the next attempt uses the name
        self._skips_reported_ip = False
        self._lookup_error = ""
        self._refusals = 0
        self._tries = 0
        self._pause_ticks = 0
        self._is_told_gone = False
        self._has_agent = False
        self._reloads_until_s = 0.0
        self._stand_in_until_s = 0.0
        self._unreached_since_s = self._loop.time()

    @property
    def entry(self) -> AddressEntry:
        """Where the roster says that the peer is."""
        return AddressEntry(self._address, self._host, self._port - PROBE_PORT_OFFSET)

    def move(self, entry: AddressEntry) -> None:
        """Ask at another host or port from now on, if the entry says so."""
        assert entry.port is not None, f"the roster leaves {entry} without a port"
        place = entry.host, entry.port + PROBE_PORT_OFFSET
        if place != (self._host, self._port):
            self.close()
            (self._host, self._port), self._proven_ip = place, ""

    def attend(self, attended: ProbeTarget) -> None:
        """Hold a connection, and ask on it if the core wants to know."""
        if replace(attended, ask=self._attended.ask) != self._attended:  # restarted, or moved
            self._skips_reported_ip = False
            self.close()
            self._proven_ip = ""
            self._is_told_gone = False
            self._reloads_until_s = 0.0
            self._unreached_since_s = self._loop.time()
            self._tries = 0
            self._pause_ticks = 0
        self._has_agent |= self._attended.ask and not attended.ask  # its beats come again
        self._attended = attended
        self.look()

    def look(self) -> None:
        """Do what is due. Called at every tick, and when the core wants something else."""
        if self._line is None and self._pause_ticks and not self._attended.ask:
            self._pause_ticks -= 1
        elif self._line is None:
            self._connect()
        elif self._line.waits:
            self._silent()
            if self._loop.time() > self._line.asked_s + ANSWER_TIMEOUT_S:
                self._line.abort()
        elif self._attended.ask:
            self._line.ask()

    def close(self) -> None:
        """Let go of the connection."""
        line = self._line
        self._line = None
        if line is not None:
            line.abort()
        if self._connecting is not None:
            self._connecting.cancel()
            self._connecting = None
        if self._retry is not None:
            self._retry.cancel()

    def warning(self) -> str:
        """Return what an operator should look at, '' when nothing is wrong."""
        if self._attended.ask or self._loop.time() < self._unreached_since_s + UNREACHED_S:
            return ""  # the core tells of a host that is not heard
        if self._lookup_error and not self._attended.ip:
            return (
                f"cannot probe whether {self._address} is alive (retrying automatically): its host "
                f"name {self._host} does not resolve ({self._lookup_error}). Hint: add the name to "
                "DNS or /etc/hosts"
            )
        return (
            f"cannot reach port {self._probe_port} of {self._address} (liveness probe). Hint: open "
            "the port in that host's firewall. Otherwise, if only its agent stops, the whole host "
            "is mistaken for a lost host"
        )

    # --- the connection --------------------------------------------------------------------

    def _connect(self) -> None:
        if self._connecting is None:
            self._connecting = self._loop.create_task(self._open())

    async def _open(self) -> None:
        try:
            if await (self._opened(self._proven_ip) if self._proven_ip else self._search()):
                return
            self._proven_ip = ""
            self._tries = self._tries + 1
            self._pause_ticks = min(PAUSE_TICKS_MAX, (self._tries - 1) ** 2)
            self._silent()
        except ConnectionRefusedError:
            self._refused()
        finally:
            if self._connecting is asyncio.current_task():  # else it was closed meanwhile
                self._connecting = None

    async def _search(self) -> bool:
        """Connect to the IP address that the peer has reported, or else to its host name.

        The name may not resolve, or may resolve to a clone. The IP address may be behind NAT.
        """
        reported = "" if self._skips_reported_ip else self._attended.ip
        self._skips_reported_ip = bool(reported) and await self._opened(reported)
        if self._skips_reported_ip:
            self._lookup_error = ""
            return True
        for ip in await self._look_up():
            if ip != reported and await self._opened(ip):
                return True
        return False

    async def _look_up(self) -> Sequence[str]:
        found: asyncio.Future[Sequence[str] | OSError] = self._loop.create_future()

        def tell(ips: Sequence[str] | OSError) -> None:
            if not found.done():  # else nobody waits any more
                found.set_result(ips)

        self._resolver.find(self._host, tell)
        ips = await found
        self._lookup_error = (ips.strerror or str(ips)) if isinstance(ips, OSError) else ""
        return [] if isinstance(ips, OSError) else ips

    async def _opened(self, ip: str) -> bool:
        """Tell whether a connection was made.

        Raises:
            ConnectionRefusedError: by a port that has answered before.
        """
        line = ProbeConnection(
            self._attended.secret, lambda answer: self._heard(answer, ip), self._lost
        )
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                await self._loop.create_connection(lambda: line, ip, self._probe_port)
        except ConnectionRefusedError:
            if self._proven_ip:
                raise
            return False
        except OSError:
            return False
        if line.is_lost:
            self._silent()
        else:
            self._line = line
        return True

    @property
    def _probe_port(self) -> int:
        return self._attended.port + PROBE_PORT_OFFSET if self._attended.port else self._port

    def _refused(self) -> None:
        self._refusals += 1
        if self._refusals < REFUSALS or self._loop.time() < self._stand_in_until_s:
            if self._retry is not None:  # a tick has tried meanwhile
                self._retry.cancel()
            self._retry = self._loop.call_later(REFUSAL_DELAY_S, self._connect_again)
        elif self._loop.time() < self._reloads_until_s:
            self._silent()
        else:
            self._is_told_gone = True
            self._take(ProbeReport(self._address, "gone"))

    def _connect_again(self) -> None:
        if self._line is None and self._proven_ip:
            self._connect()

    def _silent(self) -> None:
        if self._attended.ask:
            self._take(ProbeReport(self._address, "silent"))

    def _heard(self, answer: ProbeResponse, ip: str) -> None:
        self._proven_ip = ip
        self._refusals = 0
        self._tries = 0
        self._pause_ticks = 0
        self._skips_reported_ip = False
        self._unreached_since_s = math.inf
        self._reloads_until_s = self._loop.time() + RELOAD_S if answer.reloads else 0.0
        agent = _FATES.get(answer.agent, "runs")
        why = " ".join(answer.why.split())
        self._has_agent = agent == "runs"
        if self._attended.ask or self._is_told_gone:
            self._is_told_gone = False
            self._take(ProbeReport(self._address, "lives", answer.boot, agent, why))

    def _lost(self, line: ProbeConnection) -> None:
        if line is not self._line:  # it was closed, or is not in use yet
            return
        self._line = None
        if self._unreached_since_s == math.inf:
            self._unreached_since_s = self._loop.time()
            self._stand_in_until_s = self._loop.time() + STAND_IN_S * self._has_agent
            self._connect_again()  # the end of a supervisord shows here first
        else:
            self._silent()


class LivenessMonitor:
    """All witnesses that one agent has to do with: those of its peers, and its own.

    Args:
        secret: what our own supervisord proves that it lives with, as its `hello` said it; '' when
            no agent was there before.
        tap: the way to our own supervisord, which is open.
        take: gets what the core is to know.

    Attributes:
        secret: the same, or a new one.
    """

    def __init__(
        self,
        settings: Settings,
        secret: str,
        tap: ProbeTap,
        take: Callable[[ProbeReport | HolderResponded], None],
        log: Log,
    ) -> None:
        self.secret = secret or secrets.token_hex(SECRET_BYTES)
        self._local = settings.local
        self._tap = tap
        self._take = take
        self._log = log
        self._tick_s = settings.tick_period_s
        self._problem = ""
        self._resolver = Resolver()
        self._peers = {
            entry.name: PeerProber(entry, self._resolver, take)
            for entry in settings.known
            if entry.name != settings.local.name
        }
        self._attended: list[PeerProber] = []
        self._holders: dict[str, PeerProber] = {}
        #: a host without peers needs no port: nobody asks
        self._is_asked = bool(self._peers or settings.servers)
        loop = asyncio.get_running_loop()
        self._tasks = [loop.create_task(self._look())]
        self._handing: asyncio.Task[None] | None = None
        if self._is_asked or secret:
            self._handing = loop.create_task(self._hand_over())

    def change(self, entries: Sequence[RosterEntry]) -> None:
        """Know where the witnesses of new addresses are; the core attends them when it is time."""
        for entry in entries:
            if entry.name != self._local.name and not entry.removed:
                where = AddressEntry(entry.name, entry.host, entry.port)
                if entry.name in self._peers:
                    self._peers[entry.name].move(where)
                else:
                    self._peers[entry.name] = PeerProber(where, self._resolver, self._take)
        if self._peers and not self._is_asked:
            self._is_asked = True
            if self._handing is not None:
                self._handing.cancel()
            self._handing = asyncio.get_running_loop().create_task(self._hand_over())

    def attend(self, output: MonitorProbes) -> None:
        """Attend these witnesses and no others."""
        named = {attended.address for attended in output.held}
        for name, attendant in self._peers.items():
            if name not in named:
                attendant.close()
        self._attended = [self._peers[attended.address] for attended in output.held]
        for attendant, attended in zip(self._attended, output.held, strict=True):
            attendant.attend(attended)

    def probe_holders(self, holders: Sequence[ProbeTarget]) -> None:
        """Probe these holders of names and no others. One of them may hold our own name."""
        for name in self._holders.keys() - {holder.address for holder in holders}:
            self._holders.pop(name).close()
        for holder in holders:
            name = holder.address
            if name not in self._holders:
                entry = self._peers[name].entry if name in self._peers else self._local
                self._holders[name] = PeerProber(entry, self._resolver, self._take_holder)
            self._holders[name].attend(holder)

    def _take_holder(self, report: ProbeReport) -> None:
        if report.answer == "lives":
            self._take(HolderResponded(report.address))

    def warnings(self) -> list[str]:
        """Return what an operator should look at."""
        found = [line for attendant in self._attended if (line := attendant.warning())]
        if len(found) > WARNINGS_MAX:
            found[WARNINGS_MAX:] = [
                f"liveness probes also fail for {len(found) - WARNINGS_MAX} more hosts"
            ]
        return [self._problem] * bool(self._problem) + found

    def close(self) -> None:
        """Let go of everything; our supervisord goes on answering."""
        for task in filter(None, (*self._tasks, self._handing)):
            task.cancel()
        for attendant in (*self._peers.values(), *self._holders.values()):
            attendant.close()

    async def _look(self) -> None:
        while True:
            await asyncio.sleep(self._tick_s)
            for attendant in (*self._attended, *self._holders.values()):
                attendant.look()

    def place(self) -> ProbeEndpoint:
        """Return the secret of our own witness, '' where nobody asks; its IP address and port."""
        assert self._local.port is not None, f"settings leave {self._local} without a port"
        host = Endpoint(self._local.name, self._local.host, self._local.port).bind_host
        return self.secret if self._is_asked else "", host, self._local.port + PROBE_PORT_OFFSET

    async def _hand_over(self) -> None:
        while True:
            secret, host, port = self.place()
            try:
                done = await self._tap.do("witness", secret=secret, host=host, port=port)
            except TapError:
                pass  # it reloads, or is gone; the link says which
            else:
                self._tell(done.text if done.fault else "")
            await asyncio.sleep(HAND_OVER_PERIOD_S)

    def _tell(self, problem: str) -> None:
        if problem and problem != self._problem:
            self._log.write(
                "warn",
                "supervisord cannot respond to liveness probes from other hosts",
                [("why", problem)],
            )
        self._problem = problem
