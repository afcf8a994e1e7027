"""Sends liveness probes, which ask the supervisord of another host whether it is running.

A supervisord is reported as alive only after a correctly signed response. It is reported as gone
only if its port has responded before and now refuses several connections in a row, because a
firewall can also refuse connections.

`supervision/liveness_probe.py` has the server, and describes the protocol.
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

from supvisors.agent.supervisord.tap_frames import DoneFrame
from supvisors.agent.supervisord.tap_link import TapError
from supvisors.bus.endpoint import Endpoint, Resolver
from supvisors.bus.validation import InvalidValueError, check_ended_runs
from supvisors.config import PROBE_PORT_OFFSET, AddressEntry, Settings
from supvisors.core.protocol.inputs import HolderResponded, ProbeReport
from supvisors.core.protocol.messages import RosterEntry
from supvisors.core.protocol.outputs import MonitorProbes, ProbeTarget
from supvisors.daemon.log import Log
from supvisors.domain.notice import Notice
from supvisors.domain.runs import ProgramReport
from supvisors.supervision.liveness_probe import ProbeEndpoint, proof, request_proof

CONNECT_TIMEOUT_S: Final = 3.0
#: After this time without a response, the probe is repeated on a new connection. After a network
#: outage, TCP may wait a minute before it retransmits on the old one.
RESPONSE_TIMEOUT_S: Final = 5.0
#: A supervisord is gone if its port refuses this many connections in a row, at this interval.
REFUSALS: Final = 3
REFUSED_RETRY_S: Final = 0.1
#: How long an agent may need to take over the probe port after its supervisord has died.
TAKEOVER_S: Final = 1.0
#: How long a reloading supervisord may refuse connections while it reads its configuration.
RELOAD_S: Final = 15.0
LINE_BYTES_MAX: Final = 32 * 1024
SECRET_BYTES: Final = 32
#: How often the probe settings are sent to the local supervisord again, in case it lost its port.
CONFIGURE_PERIOD_S: Final = 10.0
#: How long the probe port of a host whose heartbeats arrive may be unreachable without a warning.
UNREACHED_S: Final = 15.0
WARNINGS_MAX: Final = 10
#: The longest pause, in ticks, between attempts on a port that has never responded. The pause
#: applies only while the host's heartbeats arrive.
PAUSE_TICKS_MAX: Final = 15


AgentState = Literal["runs", "stopped", "refused", "dies", "orphaned"]
#: The agent states in a probe response. An unknown state from a later version is treated as "runs".
_AGENT_STATES: Final[dict[str, AgentState]] = {
    "runs": "runs",
    "stopped": "stopped",
    "refused": "refused",
    "dies": "dies",
    "orphaned": "orphaned",
}


class ProbeResponse(msgspec.Struct):
    """The response to a liveness probe.

    Attributes:
        boot: the boot ID of the supervisord.
        agent: the state of its agent, normally an `AgentState`.
        why: the reason for that state.
        reloads: supervisord is about to reload, and will refuse connections for a while.
        ended: see `ProbeReport`.
    """

    boot: str
    agent: str
    why: str = ""
    reloads: bool = False
    ended: tuple[ProgramReport, ...] = ()


class ProbeTap(Protocol):
    """The interface through which the liveness monitor sends actions to the local supervisord."""

    async def do(self, action: str, **arguments: object) -> DoneFrame: ...


class ProbeConnection(asyncio.Protocol):
    """A connection to a probe port, with at most one probe in progress.

    Args:
        on_response: receives each response that is correctly signed.
        lost: called once, when the connection has closed.

    Attributes:
        requested_s: when the last probe was sent, on the clock of the event loop.
        is_waiting: the last probe has no response yet.
        is_lost: the connection has closed.
    """

    def __init__(
        self,
        secret: str,
        on_response: Callable[[ProbeResponse], None],
        lost: Callable[[ProbeConnection], None],
    ) -> None:
        self._secret = secret
        self._on_response = on_response
        self._lost = lost
        self._nonce = ""
        self._challenge = ""
        self._sequence = 0
        self._rest = b""
        self._transport: asyncio.Transport | None = None
        self.requested_s = 0.0
        self.is_waiting = False
        self.is_lost = False

    def send_probe(self) -> None:
        self._nonce = secrets.token_hex(16)
        self.is_waiting = True
        self.requested_s = asyncio.get_running_loop().time()
        mac = request_proof(self._secret, self._nonce, self._challenge, self._sequence)
        self._sequence += 1
        assert self._transport is not None
        self._transport.write(f"{self._nonce} {mac}\n".encode())

    def abort(self) -> None:
        assert self._transport is not None
        self._transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport
        self.send_probe()

    def data_received(self, data: bytes) -> None:
        *lines, self._rest = (self._rest + data).split(b"\n")
        for raw in lines:
            given, _, payload = raw.partition(b" ")
            text = payload.decode(errors="replace")
            purpose = "witness" if self._challenge else "challenge"
            expected = proof(self._secret, purpose, self._nonce, text)
            if not hmac.compare_digest(given, expected.encode()):
                self.abort()
                return

            if not self._challenge:
                self._challenge = text
                self.send_probe()
                continue

            try:
                response = msgspec.json.decode(payload, type=ProbeResponse)
                check_ended_runs(response.ended)
            except (msgspec.MsgspecError, InvalidValueError):  # the peer uses another format
                self.abort()
                return
            self.is_waiting = False
            self._on_response(response)

        if len(self._rest) > LINE_BYTES_MAX:
            self.abort()

    def connection_lost(self, _error: Exception | None) -> None:
        self.is_lost = True
        self._lost(self)


class PeerProber:
    """Keeps a connection to the probe port of one host, and sends probes when the core asks.

    Args:
        report: passes the result of a probe to the core.
    """

    def __init__(
        self, entry: AddressEntry, resolver: Resolver, report: Callable[[ProbeReport], None]
    ) -> None:
        assert entry.port is not None, f"settings leave {entry} without a port"
        self._address = entry.name
        self._host = entry.host
        self._port = entry.port + PROBE_PORT_OFFSET
        self._resolver = resolver
        self._report = report
        self._loop = asyncio.get_running_loop()
        self._target = ProbeTarget(entry.name, "", False)
        self._connection: ProbeConnection | None = None
        self._connecting: asyncio.Task[None] | None = None
        self._retry: asyncio.TimerHandle | None = None
        self._proven_ip = ""
        #: another process listens at the reported IP address, so the next attempt uses the name
        self._skips_reported_ip = False
        self._lookup_error = ""
        self._refused_count = 0
        self._tries = 0
        self._pause_ticks = 0
        self._is_reported_gone = False
        self._has_agent = False
        self._reloads_until_s = 0.0
        self._takeover_until_s = 0.0
        self._unreached_since_s = self._loop.time()

    @property
    def entry(self) -> AddressEntry:
        """The peer's host and port, according to the cluster's host list."""
        return AddressEntry(self._address, self._host, self._port - PROBE_PORT_OFFSET)

    def move(self, entry: AddressEntry) -> None:
        """Use the host and port of `entry` from now on, reconnecting if they have changed."""
        assert entry.port is not None, f"the roster leaves {entry} without a port"
        place = entry.host, entry.port + PROBE_PORT_OFFSET
        if place != (self._host, self._port):
            self.close()
            self._host, self._port = place
            self._proven_ip = ""

    def set_target(self, target: ProbeTarget) -> None:
        """Update the peer's secret and address, and probe it while `target.ask` is set."""
        if replace(target, ask=self._target.ask) != self._target:  # restarted, or moved
            self._skips_reported_ip = False
            self.close()
            self._proven_ip = ""
            self._is_reported_gone = False
            self._reloads_until_s = 0.0
            self._unreached_since_s = self._loop.time()
            self._tries = 0
            self._pause_ticks = 0

        # Its heartbeats have resumed. The attempts during the outage are no sign of a firewall.
        if self._target.ask and not target.ask:
            self._has_agent = True
            self._unreached_since_s = max(self._unreached_since_s, self._loop.time())
            self._tries = 0
            self._pause_ticks = 0
        self._target = target
        self.poll()

    def poll(self) -> None:
        """Connect, send a probe or handle its timeout. Call it at every tick."""
        if self._connection is None and self._pause_ticks and not self._target.ask:
            self._pause_ticks -= 1
        elif self._connection is None:
            self._connect()
        elif self._connection.is_waiting:
            self._report_silent()
            if self._loop.time() > self._connection.requested_s + RESPONSE_TIMEOUT_S:
                self._connection.abort()
        elif self._target.ask:
            self._connection.send_probe()

    def close(self) -> None:
        """Close the connection, and cancel any attempt to connect."""
        connection = self._connection
        self._connection = None
        if connection is not None:
            connection.abort()
        if self._connecting is not None:
            self._connecting.cancel()
            self._connecting = None
        if self._retry is not None:
            self._retry.cancel()

    def warning(self) -> Notice | None:
        """Return a warning if the probe port has been unreachable for too long."""
        if self._target.ask or self._loop.time() < self._unreached_since_s + UNREACHED_S:
            return None  # the core itself warns about a host whose heartbeats are missing

        if self._lookup_error and not self._target.ip:
            return Notice(
                "probe_name_unresolved",
                f"cannot probe whether {self._address} is alive (retrying automatically): its host "
                f"name {self._host} does not resolve ({self._lookup_error})",
                "add the name to DNS or /etc/hosts",
                self._address,
            )
        return Notice(
            "probe_port_unreachable",
            f"cannot reach port {self._probe_port} of {self._address} (liveness probe)",
            "open the port in that host's firewall. Otherwise, if only its agent stops, the whole "
            "host is mistaken for a lost host",
            self._address,
        )

    # --- the connection --------------------------------------------------------------------

    def _connect(self) -> None:
        if self._connecting is None:
            self._connecting = self._loop.create_task(self._open())

    async def _open(self) -> None:
        try:
            if await (self._try_connect(self._proven_ip) if self._proven_ip else self._search()):
                return
            self._proven_ip = ""
            self._tries += 1
            self._pause_ticks = min(PAUSE_TICKS_MAX, (self._tries - 1) ** 2)
            self._report_silent()
        except ConnectionRefusedError:
            self._on_refused()
        finally:
            if self._connecting is asyncio.current_task():  # else it was closed meanwhile
                self._connecting = None

    async def _search(self) -> bool:
        """Connect to the IP address that the peer has reported, or else to its host name.

        The name may not resolve, or may resolve to a clone. The IP address may be behind NAT.
        """
        reported = "" if self._skips_reported_ip else self._target.ip
        self._skips_reported_ip = bool(reported) and await self._try_connect(reported)
        if self._skips_reported_ip:
            self._lookup_error = ""
            return True
        for ip in await self._look_up():
            if ip != reported and await self._try_connect(ip):
                return True
        return False

    async def _look_up(self) -> Sequence[str]:
        found: asyncio.Future[Sequence[str] | OSError] = self._loop.create_future()

        def on_resolved(ips: Sequence[str] | OSError) -> None:
            if not found.done():  # otherwise the lookup was cancelled
                found.set_result(ips)

        self._resolver.find(self._host, on_resolved)
        ips = await found
        self._lookup_error = (ips.strerror or str(ips)) if isinstance(ips, OSError) else ""
        return [] if isinstance(ips, OSError) else ips

    async def _try_connect(self, ip: str) -> bool:
        """Connect to the probe port at `ip`, and return whether that succeeded.

        Raises:
            ConnectionRefusedError: a port that has responded before refused the connection.
        """
        connection = ProbeConnection(
            self._target.secret, lambda response: self._on_response(response, ip), self._lost
        )

        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                await self._loop.create_connection(lambda: connection, ip, self._probe_port)
        except ConnectionRefusedError:
            if self._proven_ip:
                raise
            return False
        except ConnectionResetError:
            # A dying supervisord resets the connections that it has not accepted yet. Its host was
            # reachable, so the refusals that follow must still count.
            connection.is_lost = True
        except OSError:
            return False

        if connection.is_lost:
            self._report_silent()
        else:
            self._connection = connection
        return True

    @property
    def _probe_port(self) -> int:
        return self._target.port + PROBE_PORT_OFFSET if self._target.port else self._port

    def _on_refused(self) -> None:
        self._refused_count += 1
        if self._refused_count < REFUSALS or self._loop.time() < self._takeover_until_s:
            if self._retry is not None:  # a tick has tried meanwhile
                self._retry.cancel()
            self._retry = self._loop.call_later(REFUSED_RETRY_S, self._connect_again)
        elif self._loop.time() < self._reloads_until_s:
            self._report_silent()
        else:
            self._is_reported_gone = True
            self._report(ProbeReport(self._address, "gone"))

    def _connect_again(self) -> None:
        if self._connection is None and self._proven_ip:
            self._connect()

    def _report_silent(self) -> None:
        if self._target.ask:
            self._report(ProbeReport(self._address, "silent"))

    def _on_response(self, response: ProbeResponse, ip: str) -> None:
        self._proven_ip = ip
        self._refused_count = 0
        self._tries = 0
        self._pause_ticks = 0
        self._skips_reported_ip = False
        self._unreached_since_s = math.inf
        self._reloads_until_s = self._loop.time() + RELOAD_S if response.reloads else 0.0

        agent = _AGENT_STATES.get(response.agent, "runs")
        why = " ".join(response.why.split())
        self._has_agent = agent == "runs"
        if self._target.ask or self._is_reported_gone:
            self._is_reported_gone = False
            self._report(
                ProbeReport(self._address, "lives", response.boot, agent, why, response.ended)
            )

    def _lost(self, connection: ProbeConnection) -> None:
        if connection is not self._connection:  # it was closed, or is not in use yet
            return
        self._connection = None
        if self._unreached_since_s == math.inf:
            self._unreached_since_s = self._loop.time()
            self._takeover_until_s = self._loop.time() + (TAKEOVER_S if self._has_agent else 0.0)
            self._connect_again()  # a closed connection is the first sign that supervisord has died
        else:
            self._report_silent()


class LivenessMonitor:
    """Probes the other hosts, and configures the probe port of the local supervisord.

    Args:
        secret: the secret with which the local supervisord signs its responses, from its hello
            frame. It is '' if no agent has set one yet.
        tap: the open connection to the local supervisord.
        report: passes the result of a probe to the core.

    Attributes:
        secret: the given secret, or a new one if that was empty.
    """

    def __init__(
        self,
        settings: Settings,
        secret: str,
        tap: ProbeTap,
        report: Callable[[ProbeReport | HolderResponded], None],
        log: Log,
    ) -> None:
        self.secret = secret or secrets.token_hex(SECRET_BYTES)
        self._local = settings.local
        self._tap = tap
        self._report = report
        self._log = log
        self._tick_s = settings.tick_period_s
        self._problem = ""
        self._resolver = Resolver()

        self._peers = {
            entry.name: PeerProber(entry, self._resolver, report)
            for entry in settings.known
            if entry.name != settings.local.name
        }
        self._active: list[PeerProber] = []
        self._holders: dict[str, PeerProber] = {}
        #: A host without peers is never probed, so it needs no probe port.
        self._is_probed = bool(self._peers or settings.servers)

        loop = asyncio.get_running_loop()
        self._tasks = [loop.create_task(self._poll_periodically())]
        self._configure_task: asyncio.Task[None] | None = None
        if self._is_probed or secret:
            self._configure_task = loop.create_task(self._configure_local_probe())

    def update_hosts(self, entries: Sequence[RosterEntry]) -> None:
        """Record the addresses of new or changed hosts, without probing them yet."""
        for entry in entries:
            if entry.name != self._local.name and not entry.removed:
                where = AddressEntry(entry.name, entry.host, entry.port)
                if entry.name in self._peers:
                    self._peers[entry.name].move(where)
                else:
                    self._peers[entry.name] = PeerProber(where, self._resolver, self._report)
        if self._peers and not self._is_probed:
            self._is_probed = True
            if self._configure_task is not None:
                self._configure_task.cancel()
            self._configure_task = asyncio.get_running_loop().create_task(
                self._configure_local_probe()
            )

    def monitor(self, output: MonitorProbes) -> None:
        """Keep liveness probe connections to the hosts in `output`, and close all others."""
        named = {target.address for target in output.targets}
        for name, prober in self._peers.items():
            if name not in named:
                prober.close()
        self._active = [self._peers[target.address] for target in output.targets]
        for prober, target in zip(self._active, output.targets, strict=True):
            prober.set_target(target)

    def probe_holders(self, holders: Sequence[ProbeTarget]) -> None:
        """Check whether machines are still alive before another machine takes over their name.

        `holders` replaces the previous list, and may include a machine with this host's name.
        """
        for name in self._holders.keys() - {holder.address for holder in holders}:
            self._holders.pop(name).close()
        for holder in holders:
            name = holder.address
            if name not in self._holders:
                entry = self._peers[name].entry if name in self._peers else self._local
                self._holders[name] = PeerProber(entry, self._resolver, self._on_holder_report)
            self._holders[name].set_target(holder)

    def _on_holder_report(self, result: ProbeReport) -> None:
        if result.answer == "lives":
            self._report(HolderResponded(result.address))

    def warnings(self) -> list[Notice]:
        """Return the warnings about the local probe port and about unreachable ones."""
        found = [each for prober in self._active if (each := prober.warning())]
        if len(found) > WARNINGS_MAX:
            found[WARNINGS_MAX:] = [
                Notice(
                    "probe_more",
                    f"liveness probes also fail for {len(found) - WARNINGS_MAX} more hosts",
                )
            ]
        own = Notice("probe_not_listening", self._problem, "check the port with 'ss -ltnp'")
        return [own, *found] if self._problem else found

    def close(self) -> None:
        """Stop probing. The local supervisord continues to respond to probes."""
        for task in filter(None, (*self._tasks, self._configure_task)):
            task.cancel()
        for prober in (*self._peers.values(), *self._holders.values()):
            prober.close()

    async def _poll_periodically(self) -> None:
        while True:
            await asyncio.sleep(self._tick_s)
            for prober in (*self._active, *self._holders.values()):
                prober.poll()

    def endpoint(self) -> ProbeEndpoint:
        """Return the local probe secret, IP address and port. An empty secret disables probes."""
        assert self._local.port is not None, f"settings leave {self._local} without a port"
        host = Endpoint(self._local.name, self._local.host, self._local.port).bind_host
        return self.secret if self._is_probed else "", host, self._local.port + PROBE_PORT_OFFSET

    async def _configure_local_probe(self) -> None:
        while True:
            secret, host, port = self.endpoint()
            try:
                done = await self._tap.do("answer_probes", secret=secret, host=host, port=port)
            except TapError:
                pass  # supervisord is reloading or has died, which the tap link handles
            else:
                self._set_problem(done.text if done.fault else "")
            await asyncio.sleep(CONFIGURE_PERIOD_S)

    def _set_problem(self, problem: str) -> None:
        if problem and problem != self._problem:
            self._log.write(
                "warn",
                "supervisord cannot respond to liveness probes from other hosts",
                [("why", problem)],
            )
        self._problem = problem
