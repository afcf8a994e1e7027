"""Drives a `RunTracker` with a simulated clock."""

from __future__ import annotations

from supvisors.domain.runs import (
    CheckOutcome,
    ExecutionId,
    Instruction,
    Instructions,
    Run,
)
from supvisors.supervision.runs.tracker import RunTracker

DB = "store:db"
CHECKED = Instruction(DB, is_managed=True, has_checks=True, readiness="tcp 127.0.0.1:5432")


class Host:
    """A tracker with a clock and one program, which has been spawned."""

    def __init__(self, instruction: Instruction | None = CHECKED) -> None:
        self.now_s = 1000.0
        self.runs = RunTracker("now", lambda: 5, monotonic_s=lambda: self.now_s)
        if instruction is not None:
            self.instruct(instruction)
        assert self.runs.autostart(DB) is None
        self.runs.spawned(DB)

    @property
    def run(self) -> Run:
        run = self.runs.run(DB)
        assert run is not None
        return run

    def instruct(self, instruction: Instruction, digest: str = "first") -> None:
        self.runs.instruct(Instructions(programs=(instruction,), rules_digest=digest))

    def record(self, outcome: CheckOutcome, execution: ExecutionId | None = None) -> str:
        self.runs.health.record_check(DB, execution or self.run.execution_id, outcome, "a reason")
        return self.run.health.name

    def fail(self) -> float | None:
        """Let the process become READY and then UNHEALTHY; return the delay of its restart."""
        self.runs.running(DB)
        self.record(CheckOutcome.PASSED)
        assert self.record(CheckOutcome.FAILED) == "UNHEALTHY"
        return self.runs.health.restart_delay_s(DB, self.run.execution_id)

    def restart(self) -> bool:
        return self.runs.health.restart_unhealthy(DB, self.run.execution_id)
