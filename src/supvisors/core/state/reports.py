"""Stores each host's latest report on how its programs were started and how they ended.

A report is never replaced by an older one. A process snapshot carries the current reports, although
its process states may be older so that missed events can be replayed. `StreamPosition.reports_seq`
therefore holds the last record that the reports include, and earlier records do not change them.

A host's reports stay when it is lost, until it reports again or is removed from the cluster.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from types import MappingProxyType
from typing import Final

from supvisors.core.protocol.inputs import (
    GroupRemoved,
    GroupsReset,
    PeerSnapshot,
    ProcessChanged,
    ProcessListLoaded,
    ReportsChanged,
    SupervisordLeaving,
    TapRecord,
)
from supvisors.core.state.address import Address
from supvisors.domain.runs import Phase, ProgramReport

_NONE: Final[Mapping[str, ProgramReport]] = MappingProxyType({})


class Reports:
    """Stores each host's latest report on who started each program and how that run ended.

    Reports are indexed by program and by host.

    Returned mappings are live views.
    """

    def __init__(self) -> None:
        self._by_program: dict[str, dict[str, ProgramReport]] = {}
        self._by_host: dict[str, dict[str, ProgramReport]] = {}
        self._changes: dict[tuple[str, str], None] = {}

    def of(self, namespec: str) -> Mapping[str, ProgramReport]:
        """Return each host's report on how a program was last started and ended, by host name."""
        return self._by_program.get(namespec, _NONE)

    def of_host(self, name: str) -> Mapping[str, ProgramReport]:
        """Return a host's reports on how each program was last started and ended, by namespec."""
        return self._by_host.get(name, _NONE)

    @property
    def has_changes(self) -> bool:
        return bool(self._changes)

    def take_changes(self) -> dict[tuple[str, str], None]:
        """Return and clear the (program, host) pairs whose report was added, changed or removed."""
        changes = self._changes
        self._changes = {}
        return changes

    def load(
        self, host: Address, listed: ProcessListLoaded | PeerSnapshot, *, is_same_incarnation: bool
    ) -> None:
        """Replace a host's program reports with those in its process snapshot, unless older."""
        seq = listed.seq if isinstance(listed, ProcessListLoaded) else listed.tap_seq
        seq = max(seq, listed.reports_seq)
        if is_same_incarnation and seq < host.stream.reports_seq:
            return
        host.stream.reports_seq = seq
        host.stream.leaving = listed.leaving
        self._replace(host.name, listed.reports)

    def apply(self, host: Address, record: TapRecord) -> None:
        """Update a host's reports on its programs from its next update, unless already applied."""
        stream = host.stream
        if record.seq <= stream.reports_seq:
            return
        stream.reports_seq = record.seq

        match record:
            case ProcessChanged(report=report) if report is not None:
                self._update(host.name, report)
            case ReportsChanged() | GroupRemoved():
                for each in record.reports:
                    self._update(host.name, each)
            case GroupsReset():
                stream.reports_seq = max(record.seq, record.reports_seq)
                stream.leaving = record.leaving
                self._replace(host.name, record.reports)
            case SupervisordLeaving():
                stream.leaving = record.mode

    def end(self, host: Address, report: ProgramReport) -> bool:
        """Store the end of a run that is ahead of the host's records; return whether it is new."""
        known = self.of_host(host.name).get(report.namespec, ProgramReport(report.namespec))
        run = report.run
        if run is None or run.is_alive:
            return False
        if known.run is not None and known.run.is_same(run):
            # `supervisorctl start` or `update` has withdrawn an operator's stop.
            was_stopped = known.run.phase is Phase.STOPPED_LOCALLY
            is_new = known.run.is_alive or (was_stopped and run.phase is Phase.STOPPED_BY_UPDATE)
        else:
            is_current = host.stream.boot in (None, run.incarnation)
            is_new = is_current and run.run_id > known.highest_run_id
        if is_new:
            highest_run_id = max(known.highest_run_id, report.highest_run_id)
            ended = ProgramReport(report.namespec, highest_run_id, run, is_paused=known.is_paused)
            self._put(host.name, ended)
        return is_new

    def _update(self, host: str, report: ProgramReport) -> None:
        """Store the report in a record, unless `end` has overtaken that record."""
        known = self.of_host(host).get(report.namespec, report).run
        run = report.run
        if not (known and run and run.is_alive and not known.is_alive and run.is_same(known)):
            self._put(host, report)

    def forget(self, name: str) -> None:
        """Drop the reports of a host that was removed from the cluster."""
        self._replace(name, ())
        self._by_host.pop(name, None)

    def _replace(self, host: str, reports: Iterable[ProgramReport]) -> None:
        latest = {report.namespec: report for report in reports}
        for namespec in [each for each in self.of_host(host) if each not in latest]:
            self._put(host, ProgramReport(namespec))
        for report in latest.values():
            self._put(host, report)

    def _put(self, host: str, report: ProgramReport) -> None:
        """Store a report. An empty one means that the host has forgotten the program."""
        namespec = report.namespec
        empty = ProgramReport(namespec)
        known = self._by_host.setdefault(host, {})
        if known.get(namespec, empty) == report:
            return
        self._changes[namespec, host] = None
        if report != empty:
            known[namespec] = report
            self._by_program.setdefault(namespec, {})[host] = report
            return
        del known[namespec], self._by_program[namespec][host]
        if not self._by_program[namespec]:
            del self._by_program[namespec]
