"""The table of all processes on all addresses.

The table also maintains the loading of each address, which is the sum over the processes present
there, and the set of conflicts. Both depend only on the current infos and rules.

The health of a process on a host is that of the run in the host's report, as long as the process is
alive there. It is NONE otherwise, for example after the host was lost or the program was removed.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Set
from dataclasses import replace
from functools import lru_cache
from itertools import chain
from operator import attrgetter

from supvisors.core.clock import Clock
from supvisors.core.protocol.inputs import (
    GroupAdded,
    GroupRemoved,
    ProcessChanged,
    ReportsChanged,
    TapRecord,
)
from supvisors.core.rulebook import RuleBook
from supvisors.core.state import crash_loop
from supvisors.core.state.address import Address
from supvisors.core.state.address_table import AddressTable
from supvisors.core.state.crash_loop import NO_CRASHES, Crashes
from supvisors.core.state.process import (
    SPAWNED_STATES,
    LostHostState,
    Override,
    Process,
    ProcessOnAddress,
    info_after,
)
from supvisors.core.state.reports import Reports
from supvisors.domain.model import HealthState, HealthStatus, ProcessState, ProcessStatus
from supvisors.domain.process_info import ProcessInfo, Timing
from supvisors.domain.rules import ApplicationRule, ProcessRule
from supvisors.domain.runs import (
    PROGRAMS_MAX,
    REPORTS_MAX,
    CauseCode,
    LoadedRules,
    ProcessCause,
    ProgramReport,
    Run,
    StartMode,
)


class ChangeFeed:
    """Collects the names (`group:process`) of changed processes until a consumer takes them."""

    def __init__(self) -> None:
        self._names: set[str] = set()

    def add(self, namespec: str) -> None:
        """Record that a process has changed or was removed."""
        self._names.add(namespec)

    def take(self) -> set[str]:
        """Return and clear the names (`group:process`) of the processes that have changed."""
        names = self._names
        self._names = set()
        return names


class ProcessTable:
    """Holds every process of the cluster, with its state on each host and each host's load.

    Attributes:
        conflicts: the processes that run on more hosts than their rule allows.
        reports: the hosts' reports. A change must be applied to them before it is applied to the
            table.
        default_fence_s: see `ProcessRule.without_suspension`.
    """

    def __init__(
        self, addresses: AddressTable, rules: RuleBook, clock: Clock | None = None
    ) -> None:
        self._clock = clock or Clock()
        self._addresses = addresses
        self._rules = rules

        self._groups: dict[str, dict[str, Process]] = {}
        self._by_namespec: dict[str, Process] = {}
        self._loadings: defaultdict[Address, int] = defaultdict(int)
        self._managed_runs: defaultdict[Address, int] = defaultdict(int)
        #: The inner dicts are used as sets, because a set would take three times the memory.
        self._known: defaultdict[Address, dict[Process, None]] = defaultdict(dict)

        self._feeds: list[ChangeFeed] = []
        self._listed: dict[tuple[Address, str], None] = {}
        self._health_changes: dict[Process, dict[Address, None]] = {}
        self._rule_changes: set[Process] = set()
        self._failed_releases: dict[str, Set[tuple[str, str]]] = {}
        self.reports = Reports()
        self.default_fence_s: int | None = 0
        self.conflicts: set[Process] = set()

        #: Only processes that have crashed recently have an entry.
        self.crashes: dict[tuple[Process, Address], Crashes] = {}
        #: When the state was received, in monotonic time, if a warning can depend on its age.
        self.received_s: dict[tuple[Process, Address], float] = {}

    def __iter__(self) -> Iterator[Process]:
        """Yield every process, by application and name."""
        for _, group in sorted(self._groups.items()):
            for _, process in sorted(group.items()):
                yield process

    def unsorted(self) -> Iterator[Process]:
        """Yield every process, in no particular order."""
        return chain.from_iterable(group.values() for group in self._groups.values())

    def follow(self) -> ChangeFeed:
        """Return a new `ChangeFeed` that collects the managed processes that change from now on."""
        self._feeds.append(ChangeFeed())
        return self._feeds[-1]

    def _touch(self, process: Process) -> None:
        """Notify all consumers of changes that a managed process or its rule has changed."""
        if process.managed:
            name = process.namespec
            for feed in self._feeds:
                feed.add(name)

    def known_to(self, address: Address) -> list[Process]:
        """Return the processes that are configured on a host, sorted by application and name."""
        return in_order(self._known[address])

    def find(self, named: str) -> Process | None:
        """Return the process with this namespec, or None if no host has it."""
        return self._by_namespec.get(named)

    def info_at(self, namespec: str, host: str) -> ProcessInfo | None:
        """Return the last state of a process that a host has reported, or None if there is none."""
        process = self.find(namespec)
        address = self._addresses.get(host)
        return process.infos.get(address) if process and address is not None else None

    def find_all(self, names: Iterable[str]) -> list[Process]:
        """Return the known processes with these namespecs, sorted by application and name."""
        return in_order(filter(None, map(self.find, names)))

    def loading(self, address: Address) -> int:
        """Return the declared load of the processes that run on a host, in percent, at most 100."""
        return min(100, self._loadings[address])

    def override(self, namespec: str, why: str, cause: CauseCode = CauseCode.CRASH) -> None:
        """Show a process as FATAL until its next event. An empty `why` removes the override."""
        process = self.find(namespec)
        if process is not None:
            process.decided = Override(why, process.newest_ns, cause) if why else None

    def reread(self, rules: RuleBook) -> None:
        """Apply new placement rules to all processes, and recompute host loads and conflicts.

        Callers that keep counters must recount.
        """
        self._rules = rules
        self._loadings.clear()
        self._managed_runs.clear()
        self.conflicts.clear()
        for process in self:
            self._touch(process)  # it may be managed no longer
            process.rule = self._current_rule(process)
            process.managed = rules.is_managed(process.group)
            self._touch(process)
            for address in process.present:
                self._loadings[address] += process.rule.expected_loading
                self._managed_runs[address] += process.managed
            self._update_conflict(process)

    def set_default_fence(self, fence_s: int | None) -> list[str]:
        """Change `default_fence_s`, and return the namespecs of the processes with a new rule."""
        if fence_s == self.default_fence_s:
            return []
        self.default_fence_s = fence_s
        return self._refresh_rules(self)

    def set_failed_release(self, group: str, definitions: Set[tuple[str, str]]) -> list[str]:
        """Name the definitions of a group that were reverted, each by its host and its digest.

        Returns:
            the namespecs of the processes with a new rule.
        """
        before = self._failed_releases.pop(group, None)
        if definitions:
            self._failed_releases[group] = definitions
        return self._refresh_rules(self.members(group)) if before or definitions else []

    def _refresh_rules(self, processes: Iterable[Process]) -> list[str]:
        changed = []
        for process in processes:
            if process.managed and (rule := self._current_rule(process)) != process.rule:
                process.rule = rule
                self._touch(process)
                changed.append(process.namespec)
        return changed

    def health(self) -> tuple[HealthStatus, ...]:
        """Return the published health that is not NONE, by process and in address list order."""
        checked = in_order(process for process in self.unsorted() if process.health)
        return tuple(status for process in checked for _, status in sorted(process.health.items()))

    def load_of(self, address: Address) -> tuple[int, int]:
        """Return a host's uncapped loading in percent, and how many managed processes run there."""
        return self._loadings[address], self._managed_runs[address]

    @property
    def rules(self) -> RuleBook:
        """The active placement rules, which also cover programs that no host has configured."""
        return self._rules

    def rule_of(self, application: str) -> ApplicationRule:
        """Return an application's settings from the rules file, or the defaults if it has none."""
        return self._rules.application(application)

    def program_rule(self, namespec: str) -> ProcessRule:
        """Return a program's settings from the rules file, even if no host has the program."""
        if (process := self.find(namespec)) is not None:
            return process.rule
        application, _, name = namespec.partition(":")
        return self._rules.process(application, name)

    def replica_at(self, namespec: str, host: str) -> str:
        """Return the key for a program's copy on a host: the host's name, or '' if it runs once.

        A program runs once if the rules allow only one copy in the whole cluster.
        """
        is_managed = self._rules.is_managed(namespec.partition(":")[0])
        return "" if is_managed and self.program_rule(namespec).single else host

    def members(self, application: str) -> list[Process]:
        """Return the processes of an application, by name."""
        return [process for _, process in sorted(self._groups.get(application, {}).items())]

    @property
    def applications(self) -> list[str]:
        """The names of all known applications, sorted."""
        return sorted(self._groups)

    def has_room_for(self, address: Address, record: TapRecord) -> bool:
        """Return whether a host would stay within its limits on processes and reports.

        A record that replaces the whole list always fits, because the bus limits its length.
        """
        listed: Iterable[ProcessInfo | ProcessChanged] = ()
        reports: Iterable[ProgramReport] = ()
        match record:
            case ProcessChanged(report=report):
                listed = (record,)
                reports = (report,) if report else ()
            case GroupAdded():
                listed = record.processes
            case ReportsChanged() | GroupRemoved():
                reports = record.reports

        known = self._known[address]
        reported = self.reports.of_host(address.name)
        added = sum(self._groups.get(each.group, {}).get(each.name) not in known for each in listed)
        new = sum(each.namespec not in reported for each in reports)
        return len(known) + added <= PROGRAMS_MAX and len(reported) + new <= REPORTS_MAX

    def change(
        self, address: Address, change: ProcessChanged
    ) -> tuple[Process, ProcessInfo | None, ProcessInfo]:
        """Apply a state change on an address.

        Returns:
            the process, its previous info on that address or None, and the info after the change.
        """
        process = self._find_or_create(change.group, change.name)
        before = process.infos.get(address)
        info = info_after(change, before)
        self._put_unless_replaced(address, process, info)
        source = self._addresses.get(crash_loop.continued_host(before, info, address.name))
        crashes = self.crashes.pop((process, source), NO_CRASHES) if source else NO_CRASHES
        self._set_crashes(address, process, crash_loop.after_change(crashes, info, address.name))
        return process, before, info

    def _put_unless_replaced(self, address: Address, process: Process, info: ProcessInfo) -> None:
        """Store a state, but do not show a copy as alive again that has ended before its failover.

        A host that returns sends the changes that the cluster has missed, such as the STOPPING of a
        program that it fenced minutes ago. So does a supervisord that resumes after a stall.
        """
        presumed = process.forced.get(address)
        self._put(address, process, info)
        if presumed is None or not process.is_alive_at(address) or not process.rule.single:
            return

        # Without self-fencing, the two copies may really have run at the same time.
        run = self._run_at(address, process)
        has_ceased = run is not None and (run.self_fence_s or run.suspended_ns or not run.is_alive)
        if has_ceased and len(process.alive) > 1:
            self.presume_ended(address, process, presumed)

    def _run_at(self, address: Address, process: Process) -> Run | None:
        report = self.reports.of_host(address.name).get(process.namespec)
        return report.run if report is not None else None

    def replace(
        self, address: Address, infos: Iterable[ProcessInfo], group: str | None = None
    ) -> list[Process]:
        """Replace the states of all processes on a host, or only of those in one group.

        Returns:
            the processes whose info or health changed, in the order of `infos`, followed by those
            that the address no longer has, sorted by application and name.
        """
        touched = []
        kept = set()
        for info in map(_normalised, infos):
            process = self._find_or_create(info.group, info.name)
            if address in process.forced or process.infos.get(address) != info:
                # A snapshot is current, so a second copy that still works is a conflict.
                run = self._run_at(address, process)
                if info.state is ProcessState.STOPPING or (run is not None and run.suspended_ns):
                    self._put_unless_replaced(address, process, info)
                else:
                    self._put(address, process, info)
                crashes = self.crashes.get((process, address), NO_CRASHES)
                crashes = crash_loop.after_snapshot(crashes, info, address.name)
                self._set_crashes(address, process, crashes)
                touched.append(process)
            elif self.check_health(address, process):
                touched.append(process)
            kept.add(process)

        for process in in_order(self._known[address].keys() - kept):
            if group in (None, process.group):
                self._put(address, process, None)
                self.crashes.pop((process, address), None)
                touched.append(process)

        self._listed.update({(address, process.namespec): None for process in touched})
        return touched

    def take_listed(self) -> Iterable[tuple[Address, str]]:
        """Return the host and namespec of each process changed in bulk since the last call.

        Bulk changes come from snapshots and group updates, which go through `replace`.
        """
        listed = self._listed
        self._listed = {}
        return listed

    def infos_of(self, address: Address) -> tuple[ProcessInfo, ...]:
        """Return the last known state of each process on a host, by application and name."""
        return tuple(process.last_known(address) for process in self.known_to(address))

    def lose(self, address: Address, at_ns: int, left: bool = False) -> list[Process]:
        """Set the assumed state of every process that was alive on a lost host.

        Such a process becomes FATAL, or STOPPED if it was stopping (semantics, section 5). Other
        processes keep their last state.

        Args:
            at_ns: the time of the loss in POSIX ns. The loss counts as later than every event of
                that host, even if the clocks differ.
            left: its supervisord was shut down, so all its processes become STOPPED.

        Returns:
            the processes that were alive on the host.
        """
        touched = []
        name = address.name
        lost = f"host {name} stopped responding"
        why = f"the supervisord of {name} was shut down" if left else lost
        cause = CauseCode.SHUTDOWN if left else CauseCode.HOST_LOST

        for process in self.known_to(address):
            if not process.is_alive_at(address):
                continue
            stopping = left or process.infos[address].state is ProcessState.STOPPING
            state = ProcessState.STOPPED if stopping else ProcessState.FATAL
            self.presume_ended(
                address, process, LostHostState(state, at_ns, at_ns, why, cause=cause)
            )
            touched.append(process)
        return touched

    def presume_ended(self, address: Address, process: Process, lost: LostHostState) -> None:
        """Show a process on a host as ended, until that host reports again."""
        info = process.infos[address]
        self._put(address, process, replace(info, state=ProcessState.UNKNOWN, pid=0, again=False))
        process.put_lost(address, replace(lost, at_ns=max(lost.at_ns, info.event_ns)))

    def refresh(self, process: Process) -> ProcessStatus:
        """Update and return the status to publish for a process.

        A process that no address has any more is removed from the table.
        """
        process.status = process.body()
        if not process.infos:
            members = self._groups[process.group]
            del members[process.name], self._by_namespec[process.namespec]
            if not members:
                del self._groups[process.group]
        return process.status

    def check_health(self, address: Address, process: Process) -> bool:
        """Return whether a process's health on a host differs from the published one.

        If it does, the next `refresh_health` returns the new health.
        """
        if self._health_at(address, process) == process.health.get(address):
            return False
        self._health_changes.setdefault(process, {})[address] = None
        return True

    def refresh_health(self, process: Process) -> list[HealthStatus]:
        """Update the health of a process, and return a status for each host where it changed."""
        changed = []
        for address in self._health_changes.pop(process, ()):
            health = self._health_at(address, process)
            if health != process.health.get(address):
                process.put_health(address, health)
                changed.append(
                    health
                    or HealthStatus(process.group, process.name, address.name, HealthState.NONE)
                )
        return changed

    def _health_at(self, address: Address, process: Process) -> HealthStatus | None:
        """Return the current health of a process on a host, or None if it is NONE."""
        report = self.reports.of_host(address.name).get(process.namespec)
        run = report.run if report is not None else None
        if run is None or not run.known_health or not process.is_alive_at(address):
            return None
        return HealthStatus(
            process.group, process.name, address.name, run.health, run.health_reason
        )

    def _find_or_create(self, group: str, name: str) -> Process:
        members = self._groups.get(group)
        if members is None:
            members = {}
            self._groups[group] = members
        process = members.get(name)
        if process is None:
            rule = self._rules.process(group, name)
            managed = self._rules.is_managed(group)
            process = Process(group, name, rule, managed)
            members[name] = process
            self._by_namespec[process.namespec] = process
        return process

    def _put(self, address: Address, process: Process, info: ProcessInfo | None) -> None:
        """Store or remove a process's state on a host, and update the host's load and conflicts."""
        before = process.infos.get(address)
        change = process.put(address, info)
        has_other_mode = (before and before.start_mode) is not (info and info.start_mode)
        has_other_command = (before and before.can_suspend) is not (info and info.can_suspend)
        if process.managed and (has_other_mode or has_other_command):
            self._follow_sections(process)

        self._loadings[address] += change * process.rule.expected_loading
        self._managed_runs[address] += change * process.managed

        if info is None:
            self._known[address].pop(process, None)
        else:
            self._known[address][process] = None

        self.received_s.pop((process, address), None)
        is_timed = process.rule.readiness or (process, address) in self.crashes
        if info and info.state is ProcessState.RUNNING and (info.exit or is_timed):
            self.received_s[process, address] = self._clock.now
        elif info and info.state is ProcessState.STOPPED and process.rule.readiness:
            self.received_s[process, address] = self._clock.now

        self.check_health(address, process)
        if process.managed:
            self._update_conflict(process)
            self._touch(process)

    def _current_rule(self, process: Process) -> ProcessRule:
        rule = self._rules.process(process.group, process.name)
        infos = process.infos.values()
        return self._with_start_mode(process, rule).for_commands(infos, self.default_fence_s)

    def _with_start_mode(self, process: Process, rule: ProcessRule) -> ProcessRule:
        """Apply the hosts' `autostart`, so that a failed release switches no program on."""
        if process.group not in self._failed_releases:
            return rule.for_sections(process.infos.values())

        if sound := self._sound_infos(process):
            return rule.for_sections(sound)

        # Only the failed release has this program, which would start beside the previous one. In a
        # colocated application it starts only if its host takes over, and may be needed then.
        is_beside = not self._rules.application(process.group).is_colocated
        if is_beside and any(map(self._sound_infos, self.members(process.group))):
            return rule.for_start_mode(StartMode.BY_COMMAND)

        # All hosts have that release, as after a reboot of the whole cluster.
        return rule.for_sections(process.infos.values())

    def _sound_infos(self, process: Process) -> list[ProcessInfo]:
        """Return a process's reports from the hosts that have not loaded a failed release."""
        failed = self._failed_releases[process.group]
        return [
            each for host, each in process.infos.items() if (host.name, each.digest) not in failed
        ]

    def _follow_sections(self, process: Process) -> None:
        """Update a process's rule after a host has added, changed or removed its section."""
        rule = self._current_rule(process)
        if rule != process.rule:
            process.rule = rule
            self._rule_changes.add(process)

    def take_rule_change(self, process: Process) -> bool:
        """Return whether a section has changed a process's rule since the last call."""
        has_changed = process in self._rule_changes
        self._rule_changes.discard(process)
        return has_changed

    def _set_crashes(self, address: Address, process: Process, crashes: Crashes) -> None:
        self.crashes.pop((process, address), None)
        if crashes.runs_s:
            self.crashes[process, address] = crashes

    def _update_conflict(self, process: Process) -> None:
        # A host that returns has its suspended copy until the master has stopped it.
        runs = (
            [self._run_at(each, process) for each in process.awake] if process.in_conflict else []
        )
        if sum(not (run and run.suspended_ns) for run in runs) > 1:
            self.conflicts.add(process)
        else:
            self.conflicts.discard(process)


def _normalised(info: ProcessInfo) -> ProcessInfo:
    """Return a process's state without a stale PID, sharing common values to save memory."""
    group, cause, timing, digest = _shared(info.group, info.why, info.timing, info.digest)
    program = info.name if info.program == info.name else info.program
    pid = info.pid if info.state in SPAWNED_STATES else 0
    return replace(
        info,
        group=group,
        pid=pid,
        why=cause,
        timing=timing,
        program=program,
        digest=digest,
        rules=_shared_rules(info.rules),
    )


@lru_cache(maxsize=256)
def _shared(
    group: str, cause: ProcessCause, timing: Timing, digest: str
) -> tuple[str, ProcessCause, Timing, str]:
    return group, cause, timing, digest


@lru_cache(maxsize=256)
def _shared_rules(rules: LoadedRules | None) -> LoadedRules | None:
    return rules


def in_order(processes: Iterable[Process]) -> list[Process]:
    """Return the processes sorted by application and name."""
    return sorted(processes, key=attrgetter("group", "name"))


def reports_on(processes: Iterable[Process]) -> tuple[ProcessOnAddress, ...]:
    """Return one entry per process and host, with the process's last state on that host."""
    return tuple(
        ProcessOnAddress(
            address.name,
            info,
            process.forced.get(address),
            process.decision,
            process.health.get(address),
            process.cause_at(address),
        )
        for process in processes
        for address, info in sorted(process.infos.items())
    )
