"""Changes a snapshot as a deployment would, so that a dry run shows what starts again."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence, Set
from dataclasses import dataclass

from supvisors.core.explain.host_texts import is_allowed
from supvisors.core.reconciler.model import Application, Cluster, Slot, Unmet
from supvisors.core.reconciler.requires import entries_of
from supvisors.core.reconciler.returns import has_returned
from supvisors.core.rulebook import RuleBook, rule_of
from supvisors.domain.immutable import replace
from supvisors.domain.model import application_of
from supvisors.domain.runs import Phase, UpdateStage


@dataclass(frozen=True, slots=True)
class PlannedUpdate:
    """What a deployment would do to the processes.

    Attributes:
        stopped, dropped, added: the namespec and the host of each process that it would stop, whose
            definition it would remove, and that it would add.
        working: the namespecs of the stopped programs that work now, and are meant to start again.
        running: the namespecs of all processes that run now, including those without rules.
        rules: the new rules, of which only `requires` can keep a program from starting again.
    """

    stopped: Set[tuple[str, str]]
    dropped: Set[tuple[str, str]]
    added: Set[tuple[str, str]]
    working: Set[str]
    running: Set[str]
    rules: RuleBook


class UpdatedSlots:
    """Builds the slots as they would be if all hosts had just loaded the release."""

    def __init__(
        self, cluster: Cluster, applications: Sequence[Application], update: PlannedUpdate
    ) -> None:
        self._cluster = cluster
        self._update = update
        self._groups = {application_of(name) for name, _ in (*update.stopped, *update.added)}

        self._adding_hosts: defaultdict[str, list[str]] = defaultdict(list)
        for namespec, host in sorted(update.added):
            self._adding_hosts[namespec].append(host)

        # The simulation follows only the programs that have rules today. Of the others, those that
        # run now or that the update starts count as ready.
        managed = [each for each in applications if each.is_managed]
        self._followed = {each.record.name for each in managed}
        self._followed.update(slot.namespec for each in managed for slot in each.slots)
        started = {name for name, _ in (*update.added, *(update.stopped - update.dropped))}
        self._ready = started.union(update.running)
        self._ready.update([application_of(name) for name in self._ready])

    def application(self, application: Application) -> Application:
        """Return an application of the snapshot, after the update."""
        if application.record.name not in self._groups or not application.is_managed:
            return application
        slots = (self._with_requires(self._stopped(slot)) for slot in application.slots)
        return replace(application, slots=tuple(slots))

    def _stopped(self, slot: Slot) -> Slot:
        name = slot.namespec
        update = self._update

        candidates = [host for host in slot.candidates if (name, host) not in update.dropped]
        if not slot.replica:
            adding = self._adding_hosts.get(name, ())
            candidates += (host for host in adding if is_allowed(self._cluster, slot, host))

        reports = dict(slot.reports)
        for host, report in slot.reports.items():
            if report.run is not None and (name, host) in update.stopped:
                run = replace(report.run, phase=Phase.STOPPED_BY_UPDATE, is_alive=False)
                reports[host] = replace(report, run=run)
        slot = replace(slot, candidates=tuple(candidates), reports=reports)

        # The release is tested where the program runs, unless a drain is moving it away.
        if slot.run is None or slot.run.address not in candidates:
            return slot
        last_host = self._cluster.host(slot.run.address)
        if last_host.drain is not None and not has_returned(slot, last_host):
            return slot
        is_stopped = (name, slot.run.address) in update.stopped
        return replace(slot, update=UpdateStage.TRIAL) if is_stopped else slot

    def _with_requires(self, slot: Slot) -> Slot:
        """Apply the new `requires`. The simulation evaluates the entries that it follows."""
        entries = entries_of(slot.namespec, rule_of(self._update.rules, slot.namespec))

        is_known = self._followed.__contains__
        entries_left = tuple(each for each in entries if is_known(each) or each not in self._ready)
        unmet = tuple(Unmet(each) for each in entries_left if not is_known(each))
        rule = replace(slot.rule, requires=entries_left)
        return replace(slot, rule=rule, unmet=unmet, other_rules={})
