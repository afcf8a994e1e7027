"""Decides which hosts are dead, and whether hosts can be removed without endangering programs."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass

from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.control_loop.hosts import Hosts
from supvisors.core.control_loop.loop import ControlLoop
from supvisors.core.protocol.records import Assignment
from supvisors.core.reconciler.model import HostState
from supvisors.core.rejections import RequestRejectedError
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.domain.model import AddressState
from supvisors.domain.runs import Phase

_Programs = defaultdict[str, set[str]]


@dataclass(frozen=True, slots=True)
class RemovalPreview:
    """The consequences of removing a host.

    Attributes:
        is_dead: it was lost or shut down, and neither its agent nor its supervisord responds.
        silent_s: for how long it has not responded, at least.
        unconfirmed: the managed programs that were running on it when it was lost.
        problem: why it cannot be removed, or ''.
    """

    name: str
    is_dead: bool
    silent_s: float
    unconfirmed: tuple[str, ...]
    problem: str


class HostRemovals:
    """Previews and executes the removal of hosts."""

    def __init__(
        self, shared: Shared, coordinator: Coordinator, hosts: Hosts, control_loop: ControlLoop
    ) -> None:
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._clock = shared.clock
        self._outbox = shared.outbox
        self._coordinator = coordinator
        self._hosts = hosts
        self._control_loop = control_loop

    def preview(self, names: Sequence[str]) -> list[RemovalPreview]:
        """Return for each host whether it can be removed, and which programs that affects.

        The hosts must belong to the cluster.
        """
        running, unconfirmed = self._programs()
        fences = self._coordinator.membership.fences.all()
        # Fencing by an operator makes a host lost, even if it is alive.
        fenced = {fence.address for fence in fences if fence.fenced and not fence.auto}
        return [
            RemovalPreview(
                address.name,
                self._is_gone(address) and address.name not in fenced,
                self._silent_s(address),
                tuple(sorted(unconfirmed[address.name])),
                self._why_not(address, running[address.name]),
            )
            for address in (self._addresses[name] for name in names)
        ]

    def remove(self, hosts: Sequence[str], *, must_be_dead: bool) -> None:
        """As the master, remove all these hosts or none; raises `RequestRejectedError`."""
        names = tuple(dict.fromkeys(hosts))
        for name in names:
            if self._addresses.get(name) is None:
                text = f"{name} is not a host of this cluster: 'supvisors status' lists the hosts"
                raise RequestRejectedError("FAILED", text)

        previews = self.preview(names)
        for each in previews:
            if must_be_dead and not each.is_dead:
                text = f"{each.name} is not known to be dead. Hint: check 'supvisors status'"
                raise RequestRejectedError("FAILED", text)
            if each.problem:
                raise RequestRejectedError("FAILED", each.problem)
        self._check_remaining_hosts(names)

        for each in previews:
            if each.unconfirmed:
                facts = ("address", each.name), ("processes", ", ".join(each.unconfirmed))
                reason = "removing a lost host on which programs may still be running"
                self._outbox.note(reason, *facts, level="warn")

        self._coordinator.enrolment.remove(names)

    def _check_remaining_hosts(self, names: Sequence[str]) -> None:
        remaining = self._coordinator.membership.present - self._addresses.set_of(names)
        quorum = self._coordinator.quorum

        # The host that remains of a pair is its own quorum.
        if quorum.is_pair and remaining.intersects(quorum.directors):
            return
        if not quorum.is_reached(remaining):
            raise RequestRejectedError(
                "FAILED",
                f"removing {', '.join(names)} would leave too few running hosts to elect a "
                "master. Hint: remove the dead hosts first, and then the others one at a time",
            )

    def _programs(self) -> tuple[_Programs, _Programs]:
        """Return by host the managed programs that are running, and those that were lost there."""
        running: _Programs = defaultdict(set)
        unconfirmed: _Programs = defaultdict(set)
        for record in self._coordinator.table:
            if not isinstance(record, Assignment) or self._control_loop.get(record.key) is None:
                continue
            if not self._processes.rules.is_managed(record.namespec.partition(":")[0]):
                continue
            for run in (record.run, *record.others):
                if run.is_alive:
                    running[run.address].add(record.namespec)
                elif run.is_presumed and run.phase is Phase.LOST:
                    unconfirmed[run.address].add(record.namespec)
        return running, unconfirmed

    def _is_gone(self, address: Address) -> bool:
        is_lost = self._hosts.get(address.name).state in (HostState.LOST, HostState.SHUT_DOWN)
        return is_lost and address.state in (AddressState.SILENT, AddressState.ISOLATED)

    def _silent_s(self, address: Address) -> float:
        if address is self._addresses.local:
            return 0.0
        silent_s = self._clock.now - self._coordinator.probes.last_sign_s(address)
        if address.local_time_ms:  # after a leave notice, only this timestamp is kept
            silent_s = min(silent_s, self._clock.wall_ns / 1e9 - address.local_time_ms / 1000)
        return max(0.0, silent_s)

    def _why_not(self, address: Address, assigned: set[str]) -> str:
        name = address.name
        why_not = self._coordinator.director_changes.why_busy(name)
        if why_not := why_not or self._coordinator.enrolment.why_not_remove(name):
            return why_not

        known = self._processes.known_to(address)
        running = assigned | {p.namespec for p in known if p.managed and p.is_alive_at(address)}
        if running:
            fix = f"run 'supvisors drain {name}' first, then stop any processes that remain there"
            if address.state is not AddressState.RUNNING:
                fix = "start its agent and drain it, or switch it off and wait until it is lost"
            return (
                f"{', '.join(sorted(running))} may still be running on {name}, and removing the "
                f"host could cause a second copy to start elsewhere. Hint: {fix}"
            )

        is_awaited = address.state in (AddressState.UNKNOWN, AddressState.CHECKING)
        is_unlisted = address in self._coordinator.losses.unlisted
        if is_awaited and is_unlisted and not self._coordinator.absences.is_absent(name):
            return f"the processes of {name} are not known yet. Hint: try again in a few seconds"
        return ""
