"""All processes that any address knows, as all addresses together see them.

Invariants: the loading of an address is the sum over what is present there; the conflicts are
those whose rule says so, whatever came before.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import lru_cache
from operator import attrgetter

from supvisors.core.inputs import ProcessChanged
from supvisors.core.rulebook import RuleBook
from supvisors.core.state import crash_loop
from supvisors.core.state.address import Address
from supvisors.core.state.address_table import AddressTable
from supvisors.core.state.process import (
    SPAWNED_STATES,
    LostHostState,
    Override,
    Process,
    ProcessOnAddress,
    info_after,
)
from supvisors.model import (
    ApplicationRule,
    ProcessInfo,
    ProcessRule,
    ProcessState,
    ProcessStatus,
    Timing,
)


class ChangeFeed:
    """The managed processes that have changed, for one reader."""

    def __init__(self) -> None:
        self._names: set[str] = set()

    def add(self, namespec: str) -> None:
        """Take note that a process has changed, or is gone."""
        self._names.add(namespec)

    def take(self) -> set[str]:
        """Return the namespecs since the last call."""
        names = self._names
        self._names = set()
        return names


class ProcessTable:
    """All processes that any address knows.

    Args:
        rules: what operators declare.

    Attributes:
        conflicts: those that run more often than their rule wants, in no order.
    """

    def __init__(self, addresses: AddressTable, rules: RuleBook) -> None:
        self._addresses = addresses
        self._rules = rules
        self._groups: dict[str, dict[str, Process]] = {}
        self._loadings: defaultdict[Address, int] = defaultdict(int)
        #: a set would take three times the memory
        self._known: defaultdict[Address, dict[Process, None]] = defaultdict(dict)
        self._feeds: list[ChangeFeed] = []
        self._listed: dict[tuple[Address, str], None] = {}
        self.conflicts: set[Process] = set()
        #: Only processes that have crashed recently have an entry.
        self.crashes: dict[tuple[Process, Address], crash_loop.Crashes] = {}

    def __iter__(self) -> Iterator[Process]:
        """Yield every process, by application and name."""
        for _, group in sorted(self._groups.items()):
            for _, process in sorted(group.items()):
                yield process

    def follow(self) -> ChangeFeed:
        """Return a feed of all changes from now on."""
        self._feeds.append(ChangeFeed())
        return self._feeds[-1]

    def _touch(self, process: Process) -> None:
        """Notify the feeds that a process or its rule has changed."""
        if process.managed:
            name = process.namespec
            for feed in self._feeds:
                feed.add(name)

    def known_to(self, address: Address) -> list[Process]:
        """Return the processes that an address has, by application and name."""
        return in_order(self._known[address])

    def find(self, named: str) -> Process | None:
        """Return a process by its namespec, None when nobody knows it."""
        group, _, name = named.partition(":")
        return self._groups.get(group, {}).get(name)

    def find_all(self, names: Iterable[str]) -> list[Process]:
        """Return the processes of those namespecs that anybody knows, by application and name."""
        return in_order(filter(None, map(self.find, names)))

    def loading(self, address: Address) -> int:
        """Return the sum of the expected loadings of what is present there, in [0;100] %."""
        return min(100, self._loadings[address])

    def override(self, namespec: str, why: str) -> None:
        """Show a process as FATAL until a newer event of it arrives, or with '' no longer."""
        process = self.find(namespec)
        if process is not None:
            process.decided = Override(why, process.newest_ns) if why else None

    def reread(self, rules: RuleBook) -> None:
        """Let other rules be in force. Callers that keep counters must recount."""
        self._rules = rules
        self._loadings.clear()
        self.conflicts.clear()
        for process in self:
            self._touch(process)  # it may be managed no longer
            process.rule = rules.process(process.group, process.name)
            process.managed = rules.is_managed(process.group)
            self._touch(process)
            for address in process.present:
                self._loadings[address] += process.rule.expected_loading
            self._judge_conflict(process)

    def load_of(self, address: Address) -> int:
        """Return the sum of the expected loadings of what is present there, in %, over 100 too."""
        return self._loadings[address]

    @property
    def rules(self) -> RuleBook:
        """The current rules, which also cover programs that no host has."""
        return self._rules

    def rule_of(self, application: str) -> ApplicationRule:
        """Return the rule of an application, the default when it is not managed."""
        return self._rules.application(application)

    def program_rule(self, namespec: str) -> ProcessRule:
        """Return the rule of a program, even if no host has the program."""
        if (process := self.find(namespec)) is not None:
            return process.rule
        application, _, name = namespec.partition(":")
        return self._rules.process(application, name)

    def replica_at(self, namespec: str, host: str) -> str:
        """Return the replica that a program's copy on a host is, or '' for a single instance."""
        is_managed = self._rules.is_managed(namespec.partition(":")[0])
        return "" if is_managed and self.program_rule(namespec).single else host

    def members(self, application: str) -> list[Process]:
        """Return the processes of an application, by name."""
        return [process for _, process in sorted(self._groups.get(application, {}).items())]

    @property
    def applications(self) -> list[str]:
        """The applications that anybody knows, by name."""
        return sorted(self._groups)

    def change(
        self, address: Address, change: ProcessChanged
    ) -> tuple[Process, ProcessInfo | None]:
        """Take note of a change on an address.

        Returns:
            the process, and what the address said of it before, None when it did not know it.
        """
        process = self._find_or_create(change.group, change.name)
        before = process.infos.get(address)
        info = info_after(change, before)
        self._put(address, process, info)
        self._track_crashes(address, process, crash_loop.after_change, info)
        return process, before

    def replace(
        self, address: Address, infos: Iterable[ProcessInfo], group: str | None = None
    ) -> list[Process]:
        """Replace all that an address says, or all that it says of one group.

        Returns:
            the processes of which it says something else now, those that it no longer knows
            included. They come in the order of `infos`, then by application and name.
        """
        touched = []
        kept = set()
        for info in map(_as_kept, infos):
            process = self._find_or_create(info.group, info.name)
            if address in process.forced or process.infos.get(address) != info:
                self._put(address, process, info)
                self._track_crashes(address, process, crash_loop.after_snapshot, info)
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
        """Return the host and namespec of all that `replace` has changed since the last call."""
        listed = self._listed
        self._listed = {}
        return listed

    def infos_of(self, address: Address) -> tuple[ProcessInfo, ...]:
        """Return what an address says of its processes, by application and name."""
        return tuple(process.infos[address] for process in self.known_to(address))

    def lose(self, address: Address, at_ns: int, left: bool = False) -> list[Process]:
        """Take note that a host is lost, with all that was alive there.

        What was not keeps its last state. A process that has no address left is FATAL
        when it was running, STOPPED when it was stopping (semantics, section 5).

        Args:
            at_ns: date of the loss in POSIX ns. No event of the lost host is later than that,
                whatever the clocks of the hosts say.
            left: its supervisord said good-bye: what ran there was stopped.

        Returns:
            the processes that were alive there.
        """
        touched = []
        name = address.name
        why = f"the supervisord of {name} was shut down" if left else f"lost with {name}"
        for process in self.known_to(address):
            if not process.is_alive_at(address):
                continue
            stopping = left or process.infos[address].state is ProcessState.STOPPING
            state = ProcessState.STOPPED if stopping else ProcessState.FATAL
            self.presume_ended(address, process, state, at_ns, why)
            touched.append(process)
        return touched

    def presume_ended(
        self, address: Address, process: Process, state: ProcessState, at_ns: int, why: str
    ) -> None:
        """Show a host's copy of a process in a final state, until that host reports again."""
        info = process.infos[address]
        self._put(address, process, replace(info, state=ProcessState.UNKNOWN, pid=0, again=False))
        lost = LostHostState(state, max(at_ns, info.event_ns), at_ns, why)
        process.forced = {**process.forced, address: lost}

    def refresh(self, process: Process) -> ProcessStatus:
        """Return the status of a process, which is known to clients from now on.

        A process that no address knows any more is forgotten.
        """
        process.status = process.body()
        if not process.infos:
            members = self._groups[process.group]
            del members[process.name]
            if not members:
                del self._groups[process.group]
        return process.status

    def _find_or_create(self, group: str, name: str) -> Process:
        members = self._groups.get(group)
        if members is None:
            members = self._groups[group] = {}
        process = members.get(name)
        if process is None:
            rule = self._rules.process(group, name)
            managed = self._rules.is_managed(group)
            process = members[name] = Process(group, name, rule, managed)
        return process

    def _put(self, address: Address, process: Process, info: ProcessInfo | None) -> None:
        """Set what an address says of a process, None for nothing; keep its loading right."""
        self._loadings[address] += process.put(address, info) * process.rule.expected_loading
        if info is None:
            self._known[address].pop(process, None)
        else:
            self._known[address][process] = None
        if process.managed:
            self._judge_conflict(process)
            self._touch(process)

    def _track_crashes(
        self,
        address: Address,
        process: Process,
        update: Callable[[crash_loop.Crashes, ProcessInfo], crash_loop.Crashes],
        info: ProcessInfo,
    ) -> None:
        if crashes := update(self.crashes.pop((process, address), ()), info):
            self.crashes[process, address] = crashes

    def _judge_conflict(self, process: Process) -> None:
        if process.in_conflict:
            self.conflicts.add(process)
        else:
            self.conflicts.discard(process)


def _as_kept(info: ProcessInfo) -> ProcessInfo:
    """Return an info of a list without the pid of what is gone, and with its usual parts shared."""
    group, cause, timing = _shared(info.group, info.cause, info.timing)
    pid = info.pid if info.state in SPAWNED_STATES else 0
    return replace(info, group=group, pid=pid, cause=cause, timing=timing)


@lru_cache(maxsize=256)
def _shared(group: str, cause: str, timing: Timing) -> tuple[str, str, Timing]:
    return group, cause, timing


def in_order(processes: Iterable[Process]) -> list[Process]:
    """Return processes by application and name."""
    return sorted(processes, key=attrgetter("group", "name"))


def reports_on(processes: Iterable[Process]) -> tuple[ProcessOnAddress, ...]:
    """Return what each address says of these processes."""
    return tuple(
        ProcessOnAddress(address.name, info, process.forced.get(address), process.decision)
        for process in processes
        for address, info in sorted(process.infos.items())
    )
