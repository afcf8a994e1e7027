"""`move`: sends programs that run once to another host."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from supvisors.core.explain import host_texts
from supvisors.core.operators.command import Records, StartingCommand
from supvisors.core.operators.components import Components
from supvisors.core.operators.program_wait import ProgramWait
from supvisors.core.operators.waiting import Wait
from supvisors.core.protocol.limits import NameOrEmpty, Names
from supvisors.core.protocol.records import Cause, CauseKind, DesiredState, Key, slot_key
from supvisors.core.reconciler.model import (
    IN_PROGRESS,
    MOVABLE_WHILE_DOWN,
    Reason,
    Slot,
    SlotOutcome,
)
from supvisors.core.reconciler.moves import may_recover_by_move
from supvisors.core.rejections import RequestRejectedError
from supvisors.domain.model import application_of


class Move(StartingCommand, frozen=True, tag="move"):
    """Stops processes, and starts them on the host `address`."""

    names: Names
    address: NameOrEmpty = ""

    kind = CauseKind.MOVE

    def why_invalid(self) -> str:
        return super().why_invalid() if self.address else "move without a host"

    def cause(self, timestamp: int) -> Cause:
        return replace(super().cause(timestamp), address=self.address)

    def records(self, core: Components, cause: Cause) -> Records:
        _check_agents(core, self.names, cause.address)
        left_out = core.checks.left_out_at(self.names, cause.address)
        for process in map(core.checks.find, self.names):
            name = process.namespec
            if name in left_out:
                continue

            if not (process.managed and process.rule.single):
                why = "each host runs its own copy" if process.managed else "it has no rule"
                text = (
                    f"{name} cannot be moved, because {why}. Hint: run 'supvisors stop {name} "
                    f"--host HOST' and 'supvisors start {name} --host HOST'"
                )
                raise RequestRejectedError("FAILED", text)

            if process.rule.wait_exit or process.rule.schedule:
                kind = "scheduled" if process.rule.schedule else "wait_exit"
                text = (
                    f"{name} cannot be moved, because it is a {kind} job. Hint: when it has "
                    f"ended, run 'supvisors start {name} --host {cause.address}'"
                )
                raise RequestRejectedError("FAILED", text)

            outcome = core.control_loop.get(slot_key(name))
            is_coming_back = outcome is not None and outcome.status.reason in MOVABLE_WHILE_DOWN
            if not process.awake and not is_coming_back:
                text = (
                    f"{name} is not running, so there is nothing to move. Hint: run 'supvisors "
                    f"start {name} --host {cause.address}'"
                )
                raise RequestRejectedError("NOT_RUNNING", text)

            is_there = cause.address in core.checks.active_hosts(process)
            if not is_there:
                core.checks.enabled([name])
            core.checks.check_host(process, cause.address, starts=not is_there)
            yield DesiredState(name, move=cause)

        # A colocated application takes its failing database along, and whatever is down because of
        # that. The command starts these afresh, so that the others need not await their back-off.
        for application in sorted({application_of(name) for name in self.names}):
            if not core.slots.application_rule(application).is_colocated:
                continue
            outcomes = list(core.control_loop.of_application(application))
            services = {each.slot.namespec for each in outcomes if each.slot.rule.is_service}
            for name in sorted((may_recover_by_move(outcomes) & services) - set(self.names)):
                yield DesiredState(name, move=cause)

    def wait(self, core: Components) -> Wait:
        return _NamedMoveWait(core, self, self.address)


def _check_agents(core: Components, names: Names, target: str) -> None:
    """Reject a move whose stops would arrive only when an agent is back, perhaps hours later."""
    for application in sorted({application_of(name) for name in names}):
        is_colocated = core.slots.application_rule(application).is_colocated
        for outcome in core.control_loop.of_application(application):
            name = outcome.slot.namespec
            run = outcome.slot.active_run
            if run is None or run.address == target or not (is_colocated or name in names):
                continue
            if core.cluster.host(run.address).lacks_agent:
                text = (
                    f"{name} cannot be stopped for the move, because the agent of {run.address} "
                    f"does not respond. Hint: run 'supervisorctl start supvisors' on "
                    f"{run.address}, and try again"
                )
                raise RequestRejectedError("FAILED", text)


class MoveWait(ProgramWait):
    """Waits until each program has a single copy on its new host, or cannot have one."""

    replaces_in_turn = True

    def last_written(self, desired: DesiredState) -> Cause:
        return desired.move

    def is_final(self, outcome: SlotOutcome) -> bool:
        runs = outcome.slot.live_runs
        if not all(run.is_active for run in runs):
            return outcome.status.reason is Reason.STOP_OVERDUE
        if len(runs) > 1:
            return not all(map(self.core.is_reachable, runs))
        return outcome.status.state not in IN_PROGRESS and not self.is_trying_next_host(outcome)

    def missed_host(self, slot: Slot) -> str:
        # Unlike for a start, a duplicate on another host is a problem too.
        host = self.host or slot.desired.move.address
        hosts = [run.address for run in slot.live_runs]
        return "" if slot.replica or hosts in ([], [host]) else host

    def worth_naming(self, outcomes: Sequence[SlotOutcome]) -> set[Key]:
        # The rest of a colocated application has only followed the programs that did not start.
        failed = [each for each in outcomes if self.host in host_texts.failed_hosts_of(each)]
        is_colocated = all(each.slot.home for each in outcomes)
        return super().worth_naming(failed if failed and is_colocated else outcomes)


class _NamedMoveWait(MoveWait):
    def is_requested(self, slot: Slot) -> bool:
        # A move leaves out the programs that a smaller standby does not have.
        return slot.desired.move.timestamp >= self.timestamp
