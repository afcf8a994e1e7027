"""`conciliate`: resolves the conflicts of programs that run on too many hosts."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace

from supvisors.core import rejections
from supvisors.core.explain.dry_run import DryRunOutcome, predict
from supvisors.core.operators.command import (
    DesiredCommand,
    Records,
    Snapshots,
    StartingCommand,
    Written,
)
from supvisors.core.operators.commands.move import MoveWait
from supvisors.core.operators.components import Components
from supvisors.core.operators.waiting import Wait
from supvisors.core.protocol.limits import Names
from supvisors.core.protocol.records import Cause, CauseKind, DesiredState, slot_key
from supvisors.core.reconciler.apart import Occupancy
from supvisors.core.reconciler.placement import Obstacle, obstacle
from supvisors.core.rejections import MasterNotReadyError, RequestRejectedError
from supvisors.core.view import ClusterView
from supvisors.domain.model import application_of
from supvisors.domain.rules import ConciliationStrategy


class Conciliate(DesiredCommand, frozen=True, kw_only=True, tag="conciliate"):
    """Resolves all conflicts with a strategy, which `reconcile()` applies once."""

    strategy: ConciliationStrategy

    kind = CauseKind.CONFLICT
    is_repeatable = False

    def records(self, core: Components, cause: Cause) -> Records:
        yield from ()

    def execute(self, core: Components) -> Written:
        conflicts = sorted(process.namespec for process in core.processes.conflicts)
        if not conflicts:
            raise RequestRejectedError("FAILED", rejections.NO_CONFLICT)
        if self.strategy is ConciliationStrategy.USER:
            raise RequestRejectedError("INCORRECT_PARAMETERS", rejections.USER_STRATEGY)
        if not core.control_loop.may_act:
            raise MasterNotReadyError

        for namespec in conflicts:
            core.control_loop.mark_program(namespec)
        core.reconcile(self.strategy)
        return []

    def wait(self, core: Components) -> None:
        return None

    def preview(self, view: ClusterView, snapshots: Snapshots) -> DryRunOutcome:
        cluster, applications = snapshots()
        cluster = replace(cluster, conciliation_strategy=self.strategy)
        return predict(cluster, applications, lambda status: status.cause.kind is self.kind)


class Keep(StartingCommand, frozen=True, tag="keep"):
    """Keeps the copies on the host `address`. Without one, it spreads them over their hosts."""

    names: Names
    address: str = ""

    kind = CauseKind.MOVE
    is_repeatable = False

    def cause(self, timestamp: int) -> Cause:
        return replace(super().cause(timestamp), address=self.address)

    def records(self, core: Components, cause: Cause) -> Records:
        cluster = core.cluster
        outcomes = core.control_loop.of_application(application_of(self.names[0]))
        settled = [each.slot for each in outcomes if len(each.slot.live_runs) == 1]
        occupancy = Occupancy(cluster, settled)
        kept = Counter(slot.live_runs[0].address for slot in settled)

        processes = map(core.checks.find, self.names)
        for process in sorted(processes, key=lambda each: (not each.rule.apart, len(each.awake))):
            name = process.namespec
            if not process.in_conflict:
                raise RequestRejectedError("FAILED", rejections.not_in_conflict(name))

            hosts = core.checks.active_hosts(process)
            slot = occupancy.apply(core.control_loop.slot(slot_key(name)))
            allowed = (each for each in hosts if each in slot.candidates)
            harmless = (None, Obstacle.OVERLOADED)  # the loading still includes the duplicates
            fitting = [each for each in allowed if obstacle(cluster, slot, each) in harmless]
            host = cause.address or min(fitting or hosts, key=kept.__getitem__, default="")

            if host not in hosts:
                text = (
                    f"{name} has no copy to keep on {cause.address}. Hint: choose one of "
                    f"{', '.join(hosts)}"
                )
                raise RequestRejectedError("NOT_RUNNING", text)

            core.checks.check_host(process, host, starts=False)
            if partner := slot.partner_on(cluster.node(host)):
                text = (
                    f"{name} cannot be kept on {host}, because it must stay apart from {partner}. "
                    "Hint: keep each of them on another machine, or stop one"
                )
                raise RequestRejectedError("FAILED", text)

            occupancy.add(slot, host)
            kept[host] += 1
            yield DesiredState(name, move=replace(cause, address=host))

    def check_arrivals(self, core: Components, names: Sequence[str], host: str) -> None:
        core.checks.check_fit_together(names, host)  # no pause holds a copy that runs there already

    def wait(self, core: Components) -> Wait:
        return MoveWait(core, self, self.address)
