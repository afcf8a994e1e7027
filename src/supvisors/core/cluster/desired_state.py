"""Tracks the desired state: the stored commands of operators, such as "keep this stopped".

It is merged from the assignment table, from peers and from commands entered on this host.

Records merge by maximum, so the order and the number of deliveries do not matter. A record is
*unstored* until this agent's copy of the table has it. Only those records need a file of their own
and a place in snapshots. A member has no table, so all its records are unstored.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from supvisors.core.protocol.messages import Location
from supvisors.core.protocol.outputs import AppendRecord, PersistDesiredState
from supvisors.core.protocol.records import (
    NO_CAUSE,
    RULES,
    Cause,
    CauseKind,
    ClusterRecord,
    DesiredState,
    Key,
    pattern_scope,
)
from supvisors.core.replication.table import Table
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.process_table import ChangeFeed
from supvisors.domain.immutable import replace
from supvisors.domain.patterns import compile_pattern
from supvisors.domain.rules import ExtraArgs


class DesiredStates:
    """Stores the operators' commands that keep applying, such as "keep this program stopped".

    It also issues the timestamps that order new commands.

    Args:
        extra_args: the `extra_args` option, which applies to programs whose rules do not set it.

    Attributes:
        timestamp: the highest known timestamp. No timestamp in the table's assignments exceeds it.
        version: increases whenever members must fetch their records and locations again.
        locations: the host to which the master has assigned each single-instance program.
        removed_groups: for each group that this host has although a deployment has removed it from
            the others, the timestamp of that removal.
        counts: the latest `scale` of each program, by `GROUP:PROGRAM`.
        affected: the applications and programs whose desired state or location has changed, so
            that the plugin in the local supervisord may need an update.
    """

    def __init__(self, shared: Shared, table: Table, extra_args: ExtraArgs) -> None:
        self._local = shared.addresses.local.name
        self._processes = shared.processes
        self._local_address = shared.addresses.local
        self._outbox = shared.outbox
        self._clock = shared.clock
        self._table = table
        self._extra_args = extra_args

        self.timestamp = RULES.timestamp
        self.version = 0
        self.locations: dict[str, Location] = {}
        self.removed_groups: dict[str, int] = {}
        self.counts: dict[str, Cause] = {}
        self.affected = ChangeFeed()

        self._records: dict[Key, DesiredState] = {}
        self._replicas: dict[str, list[str]] = {}
        self._changed: dict[Key, None] = {}
        self._news: list[tuple[DesiredState, DesiredState]] = []
        self._written: list[DesiredState] = []

        self._unstored: dict[Key, None] = {}
        #: The unstored records that this agent has not written to the table as its master.
        self._uncopied: dict[Key, None] = {}
        #: The unstored records, and those with argument texts that the table does not get.
        self._in_file: dict[Key, DesiredState] = {}
        self._is_file_outdated = False

    # --- reading ---------------------------------------------------------------------------

    def __iter__(self) -> Iterator[DesiredState]:
        """Yield every stored operator command as a `DesiredState`, sorted by name and host."""
        return (self._records[key] for key in sorted(self._records))

    def get(self, name: str, address: str = "") -> DesiredState:
        """Return the desired state stored for an application or program, or an empty record.

        With `address`, return the record that applies only to that host.
        """
        return self._records.get(("desired", name, address)) or DesiredState(name, address)

    def drain(self, host: str) -> Cause | None:
        """Return the operator command that moved all programs off a host (a drain), or None."""
        record = self._records.get(("desired", "", host))
        return record.stop if record is not None and record.is_stopped else None

    def has_commands(self, namespec: str, replica: str) -> bool:
        """Return whether any operator command applies to a replica. Much cheaper than `of_slot`."""
        return (
            ("desired", namespec, replica) in self._records
            or ("desired", namespec, "") in self._records
            or ("desired", namespec.partition(":")[0], "") in self._records
        )

    def of_slot(
        self, namespec: str, replica: str = "", extra: Sequence[DesiredState] = ()
    ) -> DesiredState:
        """Return the operator commands that apply to a program, merged into one record.

        `replica` is a host name if the program runs one copy per host, otherwise ''.

        It merges the records of the application, the program and the replica.

        Args:
            extra: records that count as if they had been written.
        """
        group = namespec.partition(":")[0]
        rule = self._processes.program_rule(namespec)
        is_started = rule.start_sequence > 0 or bool(rule.schedule)
        is_automatic = is_started and self._processes.rule_of(group).start_sequence > 0
        records = self._of_scope(namespec, "", extra)
        if replica:
            records += self._of_scope(namespec, replica, extra)
        for application in self._of_scope(group, "", extra):
            records.append(application if is_started else replace(application, start=NO_CAUSE))
        desired = DesiredState(namespec, replica, start=RULES if is_automatic else NO_CAUSE)
        desired = desired.merge(*records) if records else desired
        if desired.scale.timestamp and not self._processes.rules.is_managed(group):
            return replace(desired, scale=NO_CAUSE, surplus=NO_CAUSE)
        return desired

    def _of_scope(
        self, name: str, address: str, extra: Sequence[DesiredState]
    ) -> list[DesiredState]:
        record = self._records.get(("desired", name, address))
        found = [] if record is None else [record]
        if extra:
            found += (each for each in extra if each.name == name and each.address == address)
        return found

    def replicas(self, namespec: str) -> Iterable[str]:
        """Return the hosts on which an operator command applies to just that copy of a program."""
        return self._replicas.get(namespec, ())

    def scheduled_until_s(self, namespec: str) -> int:
        """Return the time up to which a job's due times were handled without a master, or 0.

        `core/orchestration/pair_jobs.py` writes these records.
        """
        starts = (self.get(namespec, host).start for host in self.replicas(namespec))
        return max((each.count for each in starts if each.kind is CauseKind.SCHEDULE), default=0)

    def new_timestamp(self) -> int:
        """Return a timestamp in POSIX ns for a new operator command, later than all known ones."""
        return max(self.timestamp + 1, self._clock.wall_ns)

    @property
    def has_changes(self) -> bool:
        """Whether any stored operator command has changed since the last `take_changes`."""
        return bool(self._changed)

    def take_changes(self) -> list[DesiredState]:
        """Return the records of operator commands that have changed since the last call."""
        changed = [self.get(name, address) for _, name, address in self._changed]
        self._changed.clear()
        return changed

    # --- extra arguments -------------------------------------------------------------------

    def limit_arguments(self, extra_args: ExtraArgs) -> None:
        """Set which hosts may add command line arguments to programs (option `extra_args`).

        The option's default changes with the size of the cluster.
        """
        self._extra_args = extra_args
        for record in self._records.values():
            if record.arguments.arguments:
                self.affected.add(record.name)

    def allowed(self, namespec: str) -> ExtraArgs:
        """Return from which hosts a program accepts extra arguments: all, only its own, or none."""
        return self._processes.program_rule(namespec).extra_args or self._extra_args

    def arguments(self, namespec: str, host: str) -> str:
        """Return the extra arguments that this agent adds to a start of a program on a host."""
        allowed = self.allowed(namespec)
        if allowed is ExtraArgs.NONE or (allowed is ExtraArgs.LOCAL and host != self._local):
            return ""
        desired = self.of_slot(namespec, self._processes.replica_at(namespec, host))
        is_valid = desired.arguments.timestamp > desired.stop.timestamp
        return desired.arguments.arguments if is_valid else ""

    def _shareable(self, record: DesiredState) -> DesiredState:
        """Return a record to send to peers, without command line arguments that must stay local."""
        if record.arguments.arguments and self.allowed(record.name) is not ExtraArgs.ALL:
            return _without_text(record)
        return record

    # --- changing --------------------------------------------------------------------------

    def load(self, saved: Iterable[DesiredState]) -> None:
        """Restore the operator commands that were saved to a local file before a restart."""
        for record in saved:
            self._merge(record)
        self._is_file_outdated = False

    def write(self, records: Iterable[DesiredState]) -> None:
        """Merge an operator's command, save it, and send it to the peers.

        Args:
            records: with only the fields that the command sets.
        """
        written = []
        for record in records:
            self._merge(record)
            written.append(self._shareable(record))
        self.save()
        self._written += written
        for record in written:
            self._outbox.emit(AppendRecord(record))

    def merge(self, records: Iterable[DesiredState]) -> None:
        """Merge operator commands received from another host or from the replicated table."""
        for record in records:
            self._merge(self._shareable(record))

    def delete(self, key: Key) -> None:
        """Drop a record, usually because its program or application no longer exists."""
        _, name, address = key
        program = self._records.pop(key).scale.subject
        if program and all(each.scale.subject != program for each in self._records.values()):
            del self.counts[program]
        if name and address:
            self._replicas[name].remove(address)
            if not self._replicas[name]:
                del self._replicas[name]
        self._unstored.pop(key, None)
        self._uncopied.pop(key, None)
        self._is_file_outdated |= self._in_file.pop(key, None) is not None
        self._changed[key] = None
        self.affected.add(name)

    def discard_undelivered(self, confirmed: Iterable[DesiredState]) -> list[Cause]:
        """As a member, drop and return the commands that this host accepted and the master lacks.

        A demoted director can hand over only its stops, and only once. It must not go on enforcing
        any other command alone.

        Args:
            confirmed: the master's records for this host; see `for_member`.
        """
        known = {record.key: record for record in confirmed}
        discarded: list[Cause] = []
        for key in filter(self._records.__contains__, self._keys_for(self._local_address)):
            own = self._records[key]
            stored = known.get(key) or DesiredState(own.name, own.address)

            causes = [
                its if mine.accepted_by == self._local and mine.timestamp > its.timestamp else mine
                for mine, its in zip(own.causes, stored.causes, strict=True)
            ]
            # The master never gets the arguments that must stay on this host.
            record = replace(DesiredState(own.name, own.address, *causes), arguments=own.arguments)

            if record != own:
                discarded += (cause for cause in own.causes if cause not in record.causes)
                self.delete(key)
                self._merge(record)
        return list(dict.fromkeys(discarded))

    def apply_pattern_stops(self, applications: Iterable[str]) -> None:
        """As the master, extend a `stop --all` to the applications whose names it did not know.

        The stop keeps its timestamp, so it does not override a later start of an application.
        """
        rules = self._processes.rules
        records = ((each, self.get(pattern_scope(each))) for each in rules.patterns)
        stops = [(compile_pattern(text), each.stop) for text, each in records if each.is_stopped]
        if not stops:
            return

        for name in filter(rules.is_managed, applications):
            self.merge(DesiredState(name, stop=stop) for each, stop in stops if each.matches(name))

    def raise_timestamp(self, timestamp: int) -> None:
        """Record a timestamp that later commands must exceed."""
        self.timestamp = max(self.timestamp, timestamp)

    def set_location(self, namespec: str, location: Location | None) -> None:
        """Record the host to which the master has assigned a program; None if there is none."""
        if location == self.locations.get(namespec):
            return
        process = self._processes.find(namespec)
        if process is not None and self._local_address in process.infos:
            self.affected.add(namespec)
        if location is None:
            del self.locations[namespec]
        else:
            self.locations[namespec] = location

    def set_removed_groups(self, groups: dict[str, int]) -> None:
        """Replace `removed_groups`."""
        for group, _ in groups.items() ^ self.removed_groups.items():
            for process in self._processes.members(group):
                self.affected.add(process.namespec)
        self.removed_groups = groups

    def _merge(self, record: DesiredState) -> None:
        before = self.get(record.name, record.address)
        after = before.merge(record)
        if after == before:
            return

        key = after.key
        if key not in self._records and after.name and after.address:
            self._replicas.setdefault(after.name, []).append(after.address)
        self._records[key] = after
        if program := after.scale.subject:
            self.counts[program] = max(after.scale, self.counts.get(program, NO_CAUSE))

        self._changed[key] = None
        self.version += 1
        self.raise_timestamp(after.timestamp)
        if after.name and after.address in ("", self._local):
            self.affected.add(after.name)
        self.compare_with_table(key)

        is_new = (after.is_stopped, after.is_disabled) != (before.is_stopped, before.is_disabled)
        is_new |= after.is_paused != before.is_paused or confirms_off(before, after)
        if is_new or overridden(before, after) is not None:
            self._news.append((before, after))

    def take_news(self) -> list[tuple[DesiredState, DesiredState]]:
        """Return and clear the changes of desired state that operators see in the history.

        Each is an (old, new) pair of records. Either the stopped, disabled or paused flag has
        changed, a host was confirmed to be off, or a command arrived after a later command had
        already overridden it.
        """
        news = self._news
        self._news = []
        return news

    # --- storing and sharing ---------------------------------------------------------------

    def follow_table(self, key: Key) -> None:
        """Apply the table's change or deletion of an operator command."""
        stored = self._table.stored.get(key)
        cluster = self._table.stored.get(ClusterRecord().key)
        deleted_at = cluster.deleted_at if isinstance(cluster, ClusterRecord) else 0
        own = self._records.get(key)
        if isinstance(stored, DesiredState):
            self.merge([stored])
        elif own and own.name and key not in self._unstored and own.timestamp <= deleted_at:
            self.delete(key)
        self.compare_with_table(key)

    def compare_with_table(self, key: Key) -> None:
        """Note whether an operator command still has to be written to the replicated table.

        `key` identifies the command's record. Call this after the record or the table has changed.
        """
        record = self._records.get(key)
        if record is None:
            return
        if self.is_stored(record):
            self._unstored.pop(key, None)
            self._uncopied.pop(key, None)
        else:
            self._unstored[key] = None
            self._uncopied[key] = None
        if _includes(self._table.stored.get(key), record):
            self._is_file_outdated |= self._in_file.pop(key, None) is not None
        elif self._in_file.get(key) != record:
            self._in_file[key] = record
            self._is_file_outdated = True

    def is_stored(self, record: DesiredState) -> bool:
        """Return whether the master has already stored this record's commands, or newer ones."""
        # The master may drop a text that this agent allows; sending it again would not help.
        return _includes(self._table.stored.get(record.key), _without_text(record))

    def copy_to_table(self) -> None:
        """As the master, write the operator commands that are not yet in the replicated table."""
        for key in self._uncopied:
            record = self._shareable(self._records[key])
            latest = self._table.get(key)
            merged = latest.merge(record) if isinstance(latest, DesiredState) else record
            if merged != latest:
                self._table.write(merged)
        self._uncopied.clear()

    def save(self) -> None:
        """Save the operator commands that are not yet in the replicated table to a local file.

        The file is written only if its content has changed.
        """
        if self._is_file_outdated:
            self._is_file_outdated = False
            self._outbox.emit(PersistDesiredState(tuple(self._in_file.values())))

    def unstored(self) -> Iterator[DesiredState]:
        """Yield the operator commands that the master has not stored yet, for sending to peers.

        Command line arguments that must stay on this host are removed.
        """
        return (self._shareable(self._records[key]) for key in self._unstored)

    def take_written(self) -> list[DesiredState]:
        """Return the records of the commands entered on this host since the last call.

        Extra arguments that must stay on this host are removed.
        """
        written = self._written
        self._written = []
        return written

    def for_member(self, member: Address) -> tuple[tuple[DesiredState, ...], tuple[Location, ...]]:
        """Return the desired state to send to a member.

        Returns:
            the records for the member and its programs, and the locations of those programs that
            are assigned to other hosts.
        """
        records = (self._records[key] for key in self._keys_for(member) if key in self._records)
        known = (self.locations.get(each.namespec) for each in self._processes.known_to(member))
        elsewhere = (each for each in known if each is not None and each.address != member.name)
        return tuple(map(self._shareable, records)), tuple(elsewhere)

    def _keys_for(self, member: Address) -> Iterable[Key]:
        """Return the keys of all records that can apply to a host or to its programs."""
        keys: dict[Key, None] = {("desired", "", member.name): None}
        for process in self._processes.known_to(member):
            keys["desired", process.group, ""] = None
            keys["desired", process.namespec, ""] = None
            keys["desired", process.namespec, member.name] = None
        return keys


def stops_of(host: str, records: Iterable[DesiredState]) -> tuple[DesiredState, ...]:
    """Return the stops, drains and disables that a host has accepted and that still apply."""
    stops = []
    for each in records:
        if each.is_stopped and each.stop.accepted_by == host:
            stops.append(DesiredState(each.name, each.address, stop=each.stop))
        if each.is_disabled and each.disable.accepted_by == host:
            stops.append(DesiredState(each.name, each.address, disable=each.disable))
    return tuple(stops)


def overridden(before: DesiredState, after: DesiredState) -> Cause | None:
    """Return the start or stop command that a merge added, if it was already obsolete.

    A command is obsolete if the record `before` the merge had a newer, opposite command. Otherwise
    return None.
    """
    winner = max(after.start, after.stop)
    loser = min(after.start, after.stop)
    known = before.start, before.stop
    return loser if winner in known and loser not in known else None


def confirms_off(before: DesiredState, after: DesiredState) -> bool:
    """Return whether a merge added a `resume` that confirms that a host is off.

    The pause has usually ended before, with the `resume` that asked for this confirmation.
    """
    return bool(after.resume.address) and after.resume != before.resume


def _includes(stored: object, record: DesiredState) -> bool:
    return isinstance(stored, DesiredState) and stored.merge(record) == stored


def _without_text(record: DesiredState) -> DesiredState:
    if not record.arguments.arguments:
        return record
    return replace(record, arguments=replace(record.arguments, arguments=""))
