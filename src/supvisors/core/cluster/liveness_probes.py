"""Decides which supervisords to probe, and records their responses.

An agent can be stopped, killed or unable to start while its supervisord and all programs keep
running. If heartbeats stop, supervisord itself is therefore probed before the host is declared
lost. A response from before the last heartbeat is ignored. A message of another bus version counts
as a response, because the port or the secret of that version's probe may be unknown here.

Only the master, the next host in the list and agents without a master send probes, so the cost does
not grow with the square of the cluster size. Times are in seconds.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from typing import Final

from supvisors.core.protocol.inputs import ProbeReport
from supvisors.core.protocol.outputs import MonitorProbes, ProbeTarget
from supvisors.core.protocol.records import Machine
from supvisors.core.shared import Shared
from supvisors.core.state.address import NEVER, Address
from supvisors.core.state.address_set import NO_ADDRESSES, AddressSet
from supvisors.domain.model import AddressState
from supvisors.domain.runs import ProgramReport

#: The ticks without a heartbeat before probing starts, and the ticks allowed for the first
#: response.
PROBE_TICKS: Final = 2

_PROBED_STATES: Final = frozenset(
    {AddressState.CHECKING, AddressState.RUNNING, AddressState.SILENT}
)


@dataclass(slots=True)
class _ProbeState:
    """The probe results for one supervisord.

    Attributes:
        asked_s: when the current series of probes began, or None if it is not being probed.
        alive_s: when it last responded.
        gone_s: when its port refused a connection, if that was after its last response.
        other_version_s: when its agent last sent a message of another bus version.
        last: its last response, which describes the state of its agent.
    """

    asked_s: float | None = None
    alive_s: float = NEVER
    gone_s: float = NEVER
    other_version_s: float = NEVER
    last: ProbeReport | None = None


class LivenessProbes:
    """Tracks direct checks (probes) of whether a host's supervisord is alive without its agent.

    Args:
        tick_s: the time between two heartbeats.
        inactivity_s: how long a response counts as a sign of life.
        machine_of: returns where the supervisord of a peer runs, if that is known.

    Attributes:
        responding: the peers whose supervisord may have responded since their last heartbeat.
    """

    def __init__(
        self,
        shared: Shared,
        tick_s: float,
        inactivity_s: float,
        machine_of: Callable[[Address], Machine | None],
    ) -> None:
        self._addresses = shared.addresses
        self._clock = shared.clock
        self._outbox = shared.outbox
        self._tick_s = tick_s
        self._machine_of = machine_of
        self._inactivity_s = inactivity_s
        self._known: dict[str, _ProbeState] = {}
        self._targets: dict[int, ProbeTarget] = {}
        self._is_due = False
        self.responding = NO_ADDRESSES

    def outdated_targets(self, changed: AddressSet) -> AddressSet:
        """Return those of these peers whose liveness probe must be started, changed or stopped.

        A peer that becomes late afterwards is reported as changed again at that time.
        """
        if not self._is_due:
            return NO_ADDRESSES
        peers = self._addresses.of(changed)
        return AddressSet.of(
            peer for peer in peers if self._target_for(peer) != self._targets.get(peer.index)
        )

    def update_targets(self, changed: AddressSet, *, is_due: bool) -> None:
        """Update the list of supervisords to probe. It is empty unless this agent must probe.

        Args:
            changed: the peers that may have changed since the last call.
            is_due: whether this agent is responsible for probing.
        """
        if is_due != self._is_due:
            self._is_due = is_due
            changed = changed | self._addresses.others
        updated = [peer for peer in self._addresses.of(changed) if self._update_target(peer)]
        if updated:
            self._outbox.emit(
                MonitorProbes(tuple(map(self._targets.__getitem__, sorted(self._targets))))
            )
        for peer in self._addresses.of(self.responding):
            if self.latest_response(peer) is None:
                self.responding -= peer.as_set

    def _target_for(self, peer: Address) -> ProbeTarget | None:
        if self._is_due and peer.secret and peer.state in _PROBED_STATES and not peer.has_left:
            machine = self._machine_of(peer)
            ip, port = (machine.ip, machine.port) if machine is not None else ("", 0)
            return ProbeTarget(peer.name, peer.secret, self._is_late(peer), ip, port)
        return None

    def _update_target(self, peer: Address) -> bool:
        """Start, change or stop the liveness probe of a peer. Return whether anything changed."""
        target = self._target_for(peer)
        if target == self._targets.get(peer.index):
            return False
        if target is None:
            del self._targets[peer.index]
        else:
            self._targets[peer.index] = target
        probe = self._known.setdefault(peer.name, _ProbeState())
        if target is None or not target.ask:
            probe.asked_s = None
        elif probe.asked_s is None:
            probe.asked_s = self._clock.now
        return True

    def forget(self, peer: Address) -> None:
        """Discard the probe results of a host that was removed."""
        self._known.pop(peer.name, None)

    def handle_report(self, report: ProbeReport) -> None:
        """Record the result of a probe."""
        probe = self._known.setdefault(report.address, _ProbeState())
        before = probe.last
        was_gone = probe.gone_s > NEVER

        match report.answer:
            case "lives":
                probe.alive_s = self._clock.now
                probe.gone_s = NEVER
                probe.last = report
                self.responding |= self._addresses.set_of([report.address])
            case "gone":
                probe.gone_s = self._clock.now
            case "silent":
                return

        if was_gone != (report.answer == "gone") or (report.answer == "lives" and before != report):
            self._outbox.note(
                "liveness probe of a host's supervisord returned a new result",
                ("address", report.address),
                ("result", "alive" if report.answer == "lives" else report.answer),
                ("agent", report.agent or None),
                ("why", report.why or None),
            )

    def note_other_version(self, peer: Address) -> None:
        """Record that a peer's agent has just sent a message of another bus version."""
        self._known.setdefault(peer.name, _ProbeState()).other_version_s = self._clock.now
        self.responding |= peer.as_set

    def uses_other_version(self, peer: Address) -> bool:
        """Return whether a peer sends messages of another bus version instead of heartbeats."""
        probe = self._known.get(peer.name)
        return probe is not None and self._is_fresh(peer, probe.other_version_s)

    def _is_fresh(self, peer: Address, sign_s: float) -> bool:
        return peer.liveness.received_s < sign_s and self._clock.now < sign_s + self._inactivity_s

    def latest_response(self, peer: Address) -> ProbeReport | None:
        """Return a supervisord's reply to a liveness probe, or None if there is no recent one.

        A reply from before the host's last heartbeat is ignored.
        """
        probe = self._known.get(peer.name)
        if probe is None:
            return None

        is_valid = not peer.has_left and probe.gone_s == NEVER
        response = probe.last if is_valid and self._is_fresh(peer, probe.alive_s) else None
        if self.uses_other_version(peer):
            return replace(response or ProbeReport(peer.name, "lives"), agent="incompatible")
        return response

    def ended_runs(self) -> Iterator[tuple[str, ProgramReport]]:
        """Yield the ended runs that the supervisords of silent hosts list, each with its host."""
        for peer in self._addresses.of(self.responding):
            response = self.latest_response(peer)
            if response is None:
                continue

            # A host stays RUNNING while its agent may be restarting, but its permit can expire.
            for report in response.ended:
                if peer.state is AddressState.SILENT or (report.run and report.run.self_fence_s):
                    yield peer.name, report

    def last_sign_s(self, peer: Address) -> float:
        """Return when a host last showed a sign of life, or when the wait for it began."""
        probe = self._known.get(peer.name, _ProbeState())
        return max(
            probe.alive_s, probe.other_version_s, peer.liveness.received_s, peer.liveness.unknown_s
        )

    def is_dead(self, peer: Address) -> bool:
        """Return whether a host's supervisord has refused a probe since the last heartbeat.

        A refused connection shows that the machine is up but supervisord is not.
        """
        probe = self._known.get(peer.name)
        return probe is not None and probe.gone_s > peer.liveness.received_s

    def may_be_alive(self, peer: Address) -> bool:
        """Return whether a supervisord has responded recently, or still has time to respond."""
        if not peer.secret or peer.has_left or self.is_dead(peer):
            return False
        if self.latest_response(peer) is not None:
            return True
        probe = self._known.get(peer.name)
        if probe is None or probe.asked_s is None:
            return True  # probing starts at the next tick
        return self._clock.now < probe.asked_s + PROBE_TICKS * self._tick_s

    def _is_late(self, peer: Address) -> bool:
        return self._clock.now >= peer.liveness.received_s + PROBE_TICKS * self._tick_s
