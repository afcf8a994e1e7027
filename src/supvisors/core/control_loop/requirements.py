"""Keeps the state of the entries of `requires` up to date, for the control loop.

Only the applications that an entry names are followed, so a cluster without `requires` pays
nothing. The terms are those of `core/reconciler/requires.py`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator

from supvisors.core.control_loop.slots import Slots
from supvisors.core.protocol.records import Key, slot_key
from supvisors.core.reconciler.model import IN_PROGRESS, Reason, SlotOutcome, State
from supvisors.core.reconciler.requires import (
    Requirements,
    Standing,
    entries_of,
    process_standing,
    slot_standing,
)
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.process import Process
from supvisors.domain.model import ProcessState, application_of
from supvisors.domain.notice import Notice, wait_exit_missing
from supvisors.domain.rules import ProcessRule
from supvisors.domain.runs import Phase


class RequirementTracker:
    """Derives the standings of required slots from their outcomes and from the process table.

    The process table is needed because unmanaged programs have no outcomes, and because a report
    does not show that Supervisor is restarting a process.

    Args:
        outcomes_of: returns the cached outcomes of an application.

    Attributes:
        index: the standings. It is replaced when the rules change.
        changed: the required slots whose standing must be computed again.
    """

    def __init__(
        self, shared: Shared, slots: Slots, outcomes_of: Callable[[str], Iterable[SlotOutcome]]
    ) -> None:
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._reports = shared.reports
        self._slots = slots
        self._outcomes_of = outcomes_of

        self._rules = self._processes.rules
        self.index = Requirements(self._processes.program_rule, self._processes.rule_of)
        self.changed: dict[Key, None] = {}
        self._followed: set[str] = set()
        self._has_new_dependents = False

        #: By entry, the slots whose status depends on it now. A running dependent is not listed.
        self._due: defaultdict[str, dict[Key, None]] = defaultdict(dict)
        #: The entries that a liveness check or a memory limit depends on.
        self._guarding: set[str] = set()
        self._has_liveness_news = False

    # --- changes ---------------------------------------------------------------------------

    def follow_rules(self) -> None:
        """Start again if the rules have changed. The caller then marks all slots."""
        if self._rules is not self._processes.rules:
            self._rules = self._processes.rules
            self.index = Requirements(self._processes.program_rule, self._processes.rule_of)
            self.changed = {}
            self._followed = set()
            self._guarding = set()
            for process in self._processes:
                self.add_program(process.namespec)

    def add_program(self, namespec: str) -> None:
        """Follow the entries of a program, if it has any."""
        rule = self._processes.program_rule(namespec)
        if not rule.requires or not self.index.add_dependent(namespec):
            return
        self._has_new_dependents = True
        entries = entries_of(namespec, rule)
        if _may_be_watched(rule):
            self._guarding.update(entries)
        for name in map(application_of, entries):
            if name not in self._followed:
                self._followed.add(name)
                self.changed.update(dict.fromkeys(self._keys_of(name)))

    def _keys_of(self, application: str) -> Iterator[Key]:
        yield from (outcome.slot.key for outcome in self._outcomes_of(application))
        for process in self._processes.members(application):
            yield from (self._slots.key_at(process.namespec, a.name) for a in process.infos)

    def take_outdated(self) -> list[Key]:
        """Return the slots for which a new dependent may have turned a wait into a deadlock."""
        is_outdated = self._has_new_dependents
        self._has_new_dependents = False
        return [key for keys in self._due.values() for key in keys] if is_outdated else []

    def take_liveness_news(self) -> bool:
        """Return whether `unmet_for_liveness` may have changed since the last call."""
        has_news = self._has_liveness_news
        self._has_liveness_news = False
        return has_news

    def track_dependent(
        self, key: Key, previous: SlotOutcome | None, outcome: SlotOutcome | None
    ) -> None:
        """Record whether the new outcome of a slot depends on its entries."""
        if previous is not None and previous.slot.rule.requires:
            for entry in entries_of(key[1], previous.slot.rule):
                self._due[entry].pop(key, None)
        if outcome is not None and outcome.slot.rule.requires and _is_due(outcome):
            for entry in entries_of(key[1], outcome.slot.rule):
                self._due[entry][key] = None

    def update(self, key: Key, outcome: SlotOutcome | None) -> list[Key] | None:
        """Compute the standing of a required slot again.

        Return the slots that must be evaluated again, or None if no entry has changed.
        """
        section = outcome.slot.program if outcome is not None else ""
        changes = self.index.put(key[1], key[2], self._standing(key, outcome), section)
        for entry, before in changes.items():
            if entry in self._guarding and Standing.MET in (before, self.index.of(entry)):
                self._has_liveness_news = True
        return [each for entry in changes for each in self._due[entry]] if changes else None

    def _standing(self, key: Key, outcome: SlotOutcome | None) -> Standing | None:
        _, namespec, replica = key
        process = self._processes.find(namespec)
        address = self._addresses.get(replica)

        processes = {}
        if replica:
            exists = process is not None and address in process.infos
        else:
            # An update that removes a store drops its rules first. Its stop is then reported for
            # the slot of its host, so the former single slot would stay met for ever.
            exists = process is not None and process.managed and process.rule.single
        if process is not None and exists:
            hosts = process.alive if address is None else [address]
            processes = {a.name: self._on_host(process, a) for a in hosts if _is_awake(process, a)}

        if outcome is None or not self._slots.is_managed(application_of(namespec)):
            is_queued = outcome is not None and outcome.status.state in IN_PROGRESS
            default = Standing.QUEUED if is_queued else Standing.DOWN
            return max(processes.values(), default=default) if exists else None

        if outcome.status.reason is Reason.PROGRAM_REMOVED:
            return None
        return slot_standing(self._slots.cluster(may_act=False), outcome, processes)

    def _on_host(self, process: Process, address: Address) -> Standing:
        host = self._slots.hosts.get(address.name)
        if host is None or not self._slots.accepts_reports(process.namespec, address.name):
            return Standing.DOWN
        is_running = process.infos[address].state is ProcessState.RUNNING
        report = self._reports.of(process.namespec).get(address.name)
        return process_standing(host.state, report.run if report else None, is_running=is_running)

    # --- queries ---------------------------------------------------------------------------

    def _applies_on(self, namespec: str, entry: str, host: str) -> bool:
        """Return False if a host has loaded a program's section without an entry of its rule."""
        info = self._processes.info_at(namespec, host)
        return info is None or info.rules is None or entry in info.rules.requires

    def is_unmet(self, namespec: str, host: str) -> bool:
        """Return whether any entry that a program has on a host is unmet."""
        entries = entries_of(namespec, self._processes.program_rule(namespec))
        own = (entry for entry in entries if self._applies_on(namespec, entry, host))
        return any(self.index.of(entry) is not Standing.MET for entry in own)

    def unmet_for_liveness(self, address: Address) -> tuple[str, ...]:
        """Return a host's programs that may have a liveness check, and have an unmet entry."""
        if not self._guarding:
            return ()

        return tuple(
            process.namespec
            for process in self._processes.known_to(address)
            if _may_be_watched(process.rule) and self.is_unmet(process.namespec, address.name)
        )

    def unknown_entry_warnings(self) -> Iterator[Notice]:
        """Yield a warning for each entry that no host has, even while its dependents run."""
        for entry, dependents in self.index.dependents.items():
            if self._processes.find(entry) or self._processes.members(entry):
                continue
            if name := min(
                (each for each in dependents if self._is_in_use(each, entry)), default=""
            ):
                sibling = self._processes.find(f"{application_of(name)}:{entry}")
                fix = f"write :{entry}" if sibling else "add it to a host, or correct its name"
                yield Notice(
                    "requirement_unknown",
                    f"{name} cannot start or fail over, because it requires {entry}, which no "
                    "known host has",
                    f"{fix} in 'requires'",
                    entry,
                    f"process:{name}",
                )

    def wait_exit_warnings(self) -> Iterator[Notice]:
        """Yield a warning for each required one-shot program that does not state `wait_exit`."""
        for process in filter(None, map(self._processes.find, self.index.dependents)):
            if any(process.rule.needs_wait_exit(info.kind) for info in process.infos.values()):
                yield wait_exit_missing(process.namespec)

    def _is_in_use(self, namespec: str, entry: str) -> bool:
        """Return whether any host has a program with an entry."""
        process = self._processes.find(namespec)
        hosts = process.infos if process is not None else ()
        return any(self._applies_on(namespec, entry, host.name) for host in hosts)

    def describe(self, entry: str) -> str:
        """Return a phrase for the state of an unmet entry, such as "is STOPPED"."""
        name = min(self.index.deciding(entry), default="")
        process = self._processes.find(name)
        if process is None or process.status is None:
            found = self._processes.find_all([entry]) or self._processes.members(entry)
            if any(self._slots.slot(slot_key(each.namespec)).desired.is_surplus for each in found):
                return "is scaled down"
            return "is not configured on any known host"

        state = process.status.state.name
        if not process.alive and self._slots.slot(slot_key(name)).desired.is_disabled:
            state += " and disabled"
        for address in process.alive[:1]:
            report = self._reports.of(name).get(address.name)
            host = self._slots.hosts.get(address.name)
            if report is not None and report.run is not None and report.run.health_reason:
                state += f" ({report.run.health.name}: {report.run.health_reason})"
            elif report is not None and report.run is not None and report.run.is_unchecked:
                state += f", but its readiness check is skipped on {address.name}"
            elif host is not None and not host.accepts_starts:
                state += f" according to the last report of {address.name}"

        return f"is {state}" if name == entry else f"is not ready: {name} is {state}"


def _is_awake(process: Process, address: Address) -> bool:
    is_stopping = process.infos[address].state is ProcessState.STOPPING
    return process.is_alive_at(address) and not is_stopping


def _is_due(outcome: SlotOutcome) -> bool:
    """Return whether a slot is about to start, or to stop in order to start again."""
    status = outcome.own_status
    run = outcome.slot.run
    return (
        status.state in (State.STARTABLE, State.OUTDATED)
        or status.reason in (Reason.REQUIREMENT, Reason.REQUIREMENT_MOVES, Reason.NOT_READY)
        or (run is not None and run.phase is Phase.PENDING)
    )


def _may_be_watched(rule: ProcessRule) -> bool:
    """Return whether a rule has a liveness check or memory limit, or a host may have its own."""
    return rule.liveness is not None or bool(rule.memory_limit_bytes) or rule.has_failover
