"""Records, on the master, which hosts lack the release that a deployment has given the others.

It also records which missing files an init job creates, because these make no host unfit, and which
paths name a release, because a host without them is unfit.

Templates make the definitions of a group differ between hosts, so unequal digests prove nothing.
Only equal ones do: a host with another's new digest has the release, and a host with another's old
digest has not received the file. `core/control_loop/marks.py` reads the records.

Terms:

    examined   The deployment has read the host's files, and found nothing to change in a group.
    missed     The deployment has neither changed nor examined the host.
    catch-up   A change on a host that was outdated. It is no new release for the other hosts.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.control_loop.slots import Slots
from supvisors.core.protocol.records import Deletion, MarkReason, ReleaseMark, Rotation
from supvisors.core.replication.table import Table
from supvisors.core.shared import Shared
from supvisors.domain.digests import files_part, options_part
from supvisors.domain.model import AddressState, application_of
from supvisors.domain.runs import Defect

#: A mark has at most this many digests of other hosts, so that its size is constant.
SAMPLES_MAX: Final = 3
#: The path of an earlier release does no harm, because no command names it any more.
RELEASE_PATHS_MAX: Final = 20


class _Change(NamedTuple):
    """The digests of one host's group before and after a deployment; '' if the group is absent."""

    old: str
    new: str


class Standbys:
    """Writes the master's records about standbys.

    All methods except `note_report` need a writable table.
    """

    def __init__(self, shared: Shared, table: Table, desired: DesiredStates, slots: Slots) -> None:
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._reports = shared.reports
        self._table = table
        self._desired = desired
        self._slots = slots
        self._marks = slots.marks
        #: The programs and defects that hosts have reported as removed by an init job.
        self._prepared: set[tuple[str, Defect]] = set()
        #: The groups and paths of the deployments that have succeeded since the last tick.
        self._release_paths: list[tuple[str, str]] = []

    def record_deployment(
        self,
        number: int,
        changes: Mapping[str, Sequence[tuple[str, str, str]]],
        examined: Collection[str],
        interrupted: Mapping[str, Mapping[str, str]] | None = None,
    ) -> None:
        """Mark the hosts that a successful deployment has left behind, and clear the others.

        Args:
            changes: for each host that has loaded the release, the name, the old digest and the new
                digest of each changed group. The digest of an absent group is ''.
            examined: the hosts whose files were read, and had nothing to change.
            interrupted: by group, the old digest of each host that was lost midway. Such a host may
                have reported the new one, and have reverted since.
        """
        reached = {*changes, *examined}
        by_group: defaultdict[str, dict[str, _Change]] = defaultdict(dict)
        added: set[str] = set()
        for host, groups in changes.items():
            for group, old, new in groups:
                by_group[group][host] = _Change(old, new)
                if not old:
                    added.add(group)

        for group, by_host in sorted(by_group.items()):
            template = ReleaseMark(
                group,
                address="",
                number=number,
                timestamp=self._desired.new_timestamp(),
                replaced=_sample(change.old for change in by_host.values()),
                released=_sample(change.new for change in by_host.values()),
            )
            if template.released:
                holders = self._other_holders(group, by_host)
                holders.update((interrupted or {}).get(group, {}))
                self._record_release(template, by_host, holders, reached)
            else:
                self._record_removal(template, by_host, reached, added)

        for mark in self._all_marks():
            if mark.reason is MarkReason.STALE:
                continue
            is_loaded = mark.address in by_group.get(mark.group, ())
            is_retested = mark.reason is MarkReason.REVERTED and mark.address in reached
            if is_loaded or is_retested:
                self._write(mark, is_deleted=True)
            elif mark.reason is MarkReason.REVERTED and mark.group in by_group:
                self._exempt_release(mark, {each.new for each in by_group[mark.group].values()})

    def record_rotations(
        self, number: int, rotations: Iterable[Rotation], reached: Collection[str]
    ) -> None:
        """Mark the hosts that have old environment files after a successful deployment."""
        for rotation in rotations:
            group = rotation.group
            has_failover = self._slots.application_rule(group).failover

            for host in (each.name for each in self._addresses):
                files = files_part(self._marks.digest_at(group, host) or "")
                mark = ReleaseMark(group, host, number, MarkReason.STALE, files)
                if has_failover and files and (host in rotation.stale_hosts or host not in reached):
                    self._write(replace(mark, timestamp=self._desired.new_timestamp()))
                elif host in reached and self._table.get(mark.key) is not None:
                    self._write(mark, is_deleted=True)

    def note_release_paths(self, paths: Iterable[tuple[str, str]]) -> None:
        """Note each group and path that a successful deployment has added to a command."""
        self._release_paths += paths

    def _exempt_release(self, mark: ReleaseMark, digests: Collection[str]) -> None:
        """Keep the mark about a failed release from naming one that has since succeeded."""
        if not mark.digest:
            own = mark.released[0]
            self._write(replace(mark, released=(own, *_sample(digests))))
        elif mark.digest in digests:  # the failure had another cause
            self._write(mark, is_deleted=True)

    def record_failed_release(self, number: int, host: str, digests: Mapping[str, str]) -> None:
        """Record that a host has loaded the definitions of a deployment that was reverted.

        The host counts as outdated whenever it reports one of them, as after a reboot with the same
        files. A later successful deployment that changes or examines the host deletes the marks.

        Args:
            digests: by group, that of the failed release. A group that it removed is ignored.
        """
        for group, digest in sorted(digests.items()):
            mark = ReleaseMark(group, host, number, MarkReason.REVERTED, digest)
            known = self._table.get(mark.key)
            is_known = isinstance(known, ReleaseMark) and known.number == number
            if digest and not is_known:
                self._write(mark)

    def record_reversal(
        self,
        number: int,
        changes: Iterable[tuple[str, str, str, str]],
        unchanged: Sequence[str],
        missed: Sequence[str],
    ) -> None:
        """Record the hosts that a reversal does not reach, and that may boot with its release.

        Args:
            changes: the host, the group, the old digest and the new digest of each change.
            unchanged: the hosts that had nothing to load. The operator had copied the files, and
                such a host may have rebooted before the command.
            missed: the hosts that were off or left out, and whose files are therefore unknown.
        """
        releases: defaultdict[str, list[_Change]] = defaultdict(list)
        for host, group, old, new in changes:
            if old and old != new and not self._is_catch_up(group, host, _Change(old, new)):
                releases[group].append(_Change(old, new))

        for group, found in sorted(releases.items()):
            failed = {change.new for change in found} - {""}
            loaded = {host: self._options_at(group, host) or "" for host in (*unchanged, *missed)}
            holders = [host for host in loaded if loaded[host] in failed]

            # The release is in service there, so the deployment has only failed to spread it.
            active = {host.name for each in self._processes.members(group) for host in each.awake}
            if not failed or not active.isdisjoint(holders):
                continue

            for host in holders:
                self.record_failed_release(number, host, {group: loaded[host]})
            for host in (each for each in missed if each not in holders):
                self._expect_failed_release(
                    ReleaseMark(group, host, number, MarkReason.REVERTED), found
                )

    def _expect_failed_release(self, mark: ReleaseMark, changes: Sequence[_Change]) -> None:
        """Write a mark that applies if a missed host loads the files of a failed release."""
        last = self._options_at(mark.group, mark.address)
        is_off = not self._is_running(mark.address)

        # It cannot have received files since the earlier failure, or it already has that release.
        known = self._table.get(mark.key)
        if isinstance(known, ReleaseMark) and (is_off or known.names(last)):
            return

        # A template gives the release another digest there, so any new definition counts.
        if is_off and last:
            self._write(replace(mark, released=(last, *_sample(each.old for each in changes))))
        else:
            ((digest, _),) = Counter(each.new for each in changes if each.new).most_common(1)
            self._write(replace(mark, digest=digest))

    def adopt(self, marks: Iterable[ReleaseMark], number: int, *, after_timestamp: int) -> None:
        """Store the marks that another master has written since this one's last deployment.

        Args:
            number: the number that the other master's deployment has in this table.
        """
        for mark in marks:
            known = self._table.get(mark.key)
            if isinstance(known, ReleaseMark) and known.timestamp >= mark.timestamp:
                continue
            if mark.timestamp > after_timestamp:
                self._write(replace(mark, number=number))

    def accept(self, host: str, group: str = "") -> bool:
        """Accept a host's definition of one group or of all; return whether any was outdated."""
        groups = [name for name in self._marks.of_host(host) if group in ("", name)]
        for name in groups:
            digest = self._marks.digest_at(name, host)
            for mark in self._marks.stored(name, host):
                # The record stays, so that a later update of this host counts as a catch-up.
                if mark.names(digest):
                    self._write(replace(mark, is_accepted=True))
        return bool(groups)

    def note_report(self, namespec: str, host: str) -> None:
        """Note a changed report, in case an init job has created a file of the program."""
        report = self._reports.of_host(host).get(namespec)
        if report is not None and report.prepared and self._slots.accepts_reports(namespec, host):
            self._prepared.add((namespec, report.prepared))

    def tick(self) -> list[str]:
        """Store what the hosts have reported; return the applications whose record has changed."""
        self._identify_returned_hosts()

        changed = []
        for namespec, defect in sorted(self._prepared):
            record = self._slots.record(application_of(namespec))
            kept = tuple(each for each in record.prepared if self._processes.find(each[0]))
            if (namespec, defect) not in kept and self._processes.find(namespec):
                self._table.write(replace(record, prepared=(*kept, (namespec, defect))))
                changed.append(record.name)
        self._prepared.clear()

        for group, path in self._release_paths:
            record = self._slots.record(group)
            if self._slots.application_rule(group).failover:
                paths = (*(each for each in record.release_paths if each != path), path)
                self._table.write(replace(record, release_paths=paths[-RELEASE_PATHS_MAX:]))
                changed.append(group)
        self._release_paths.clear()
        return changed

    def _identify_returned_hosts(self) -> None:
        """Complete the marks of the hosts whose definitions were unknown during a deployment."""
        for key in sorted(self._marks.unidentified):
            mark = self._table.get(key)
            if not isinstance(mark, ReleaseMark) or mark.digest:
                continue
            if not self._is_running(mark.address):
                continue

            digest = self._options_at(mark.group, mark.address)
            if not mark.names(digest):
                self._write(mark, is_deleted=True)
            elif digest:
                self._write(replace(mark, digest=digest))

    def forget_removed_hosts(self) -> None:
        """Delete the marks of the hosts that have left the cluster."""
        for mark in self._all_marks():
            if self._addresses.get(mark.address) is None:
                self._write(mark, is_deleted=True)

    # --- one group of a deployment ---------------------------------------------------------

    def _record_release(
        self,
        template: ReleaseMark,
        changes: Mapping[str, _Change],
        holders: Mapping[str, str],
        reached: Collection[str],
    ) -> None:
        """Update the marks for a group that some hosts have added or changed."""
        group = template.group
        new_digests = {change.new for change in changes.values()} - {""}

        # A host that adds the group becomes one more standby, which outdates no other host.
        old_digests = {
            change.old
            for host, change in changes.items()
            if change.old and change.new and not self._is_catch_up(group, host, change)
        }

        for host, digest in holders.items():
            mark = self._missed_mark(group, host, digest)

            # It has the release. That includes the old one, after an operator has tried another on
            # alpha alone, and has then returned alpha to the old one.
            is_taken_back = mark is not None and not new_digests.isdisjoint(mark.replaced)
            if digest in new_digests or is_taken_back:
                if mark is not None:
                    self._write(mark, is_deleted=True)
                continue

            # The group is back in the cluster, so this host may start it again.
            if mark is not None and mark.reason is MarkReason.REMOVED:
                mark = replace(mark, reason=MarkReason.MISSED)
                self._write(mark)

            has_missed = bool(old_digests) and host not in reached
            if has_missed or digest in old_digests:
                replaced = mark.replaced if mark is not None else template.replaced
                self._write(replace(template, address=host, digest=digest, replaced=replaced))

    def _record_removal(
        self,
        template: ReleaseMark,
        changes: Mapping[str, _Change],
        reached: Collection[str],
        added: Collection[str],
    ) -> None:
        """Update the marks for a group that some hosts have removed, and none has changed."""
        group = template.group
        holders = self._other_holders(group, changes)

        # An operator has taken the group from the standby gamma, and alpha and beta keep it.
        removers = [h for h, change in changes.items() if not self._is_catch_up(group, h, change)]
        if len(removers) <= sum(map(self._is_running, holders)):
            return

        # Or from all standbys. The host that runs the group must then still restart it.
        # A job is idle most of the time, so it stays if the files of some host still have it.
        is_job_kept = self._has_schedule(group) and any(host in reached for host in holders)
        is_kept = (self._is_active(group) or is_job_kept) and not self._is_renamed(group, added)
        for host, digest in holders.items():
            mark = replace(template, address=host, digest=digest)
            if not is_kept:
                self._write(replace(mark, reason=MarkReason.REMOVED))
            elif host not in reached:
                self._write(mark)

    def _other_holders(self, group: str, changed: Collection[str]) -> dict[str, str]:
        """Return the digest of each unchanged host that may have a group, or '' if unknown."""
        holders = {}
        for process in self._processes.members(group):
            holders.update({h.name: options_part(info.digest) for h, info in process.infos.items()})

        # A host that has been off since this agent started may have any group.
        for host in self._addresses:
            if host.name in holders or self._is_running(host.name):
                continue
            if not any(each.infos[host].digest for each in self._processes.known_to(host)):
                holders[host.name] = ""

        return {host: holders[host] for host in sorted(holders) if host not in changed}

    def _missed_mark(self, group: str, host: str, digest: str) -> ReleaseMark | None:
        """Return the mark of an earlier deployment that a host with this digest has missed."""
        for mark in self._marks.stored(group, host):
            if mark.reason in (MarkReason.MISSED, MarkReason.REMOVED) and mark.names(digest):
                return mark
        return None

    def _is_catch_up(self, group: str, host: str, change: _Change) -> bool:
        """Return whether a change only gives an outdated host what the others already have."""
        for mark in self._marks.stored(group, host):
            if not mark.names(change.old):
                continue
            if not change.new:
                return mark.reason is MarkReason.REMOVED

            # The hosts had identical files, and this one has not received that of the others.
            is_later_release = change.old in mark.replaced and change.new not in mark.released
            return not is_later_release
        return False

    def _options_at(self, group: str, host: str) -> str | None:
        """Return the part of `ReleaseMarks.digest_at` that hosts can have in common."""
        digest = self._marks.digest_at(group, host)
        return digest and options_part(digest)

    def _is_running(self, host: str) -> bool:
        address = self._addresses.get(host)
        return address is not None and address.state is AddressState.RUNNING

    def _is_active(self, group: str) -> bool:
        return any(process.awake for process in self._processes.members(group))

    def _has_schedule(self, group: str) -> bool:
        members = self._processes.members(group)
        return any(self._processes.program_rule(each.namespec).schedule for each in members)

    def _is_renamed(self, group: str, added: Iterable[str]) -> bool:
        """Return whether a group that the deployment has added shares a program with a group."""
        names = {process.name for process in self._processes.members(group)}
        return any(each.name in names for name in added for each in self._processes.members(name))

    # --- the table -------------------------------------------------------------------------

    def _all_marks(self) -> list[ReleaseMark]:
        return [record for record in self._table if isinstance(record, ReleaseMark)]

    def _write(self, mark: ReleaseMark, *, is_deleted: bool = False) -> None:
        self._table.write(Deletion(mark.key) if is_deleted else mark)
        self._marks.note_change(mark.group, mark.address)


def _sample(digests: Iterable[str]) -> tuple[str, ...]:
    return tuple(sorted(set(digests) - {""})[:SAMPLES_MAX])
