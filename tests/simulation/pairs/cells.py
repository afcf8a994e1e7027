"""Runs one cell of the table, and judges it by three expectations alone.

They use only what the processes did and what a subscriber received. Unlike the checker of the
random simulations, they know none of the product's rules.
"""

from __future__ import annotations

import gc
import itertools
import os
import pickle
import traceback
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Final, NamedTuple

from supvisors.agent.handlers import CommandRejectedError
from supvisors.domain.model import ProcessState
from tests.simulation.pairs.cluster import Change, Cluster
from tests.simulation.pairs.exceptions import Expectation, Violation
from tests.simulation.pairs.files import JOB, SHOP, Release
from tests.simulation.pairs.hosts import key_of
from tests.simulation.pairs.operators import CommandHangsError, Operator
from tests.simulation.pairs.table import (
    COMMANDS,
    CONDITIONS,
    FAILOVERS,
    Command,
    Condition,
    Stage,
    is_tested,
    with_addresses,
)

#: The cluster has settled when no healthy process has changed for this long. An alarm takes 2 s.
QUIET_S: Final = 3.0
#: The programs must work this long after the command has ended, which is well before `move_after`.
RECOVERY_S: Final = 45.0


class Cell(NamedTuple):
    failover: str
    condition: str
    command: str

    def __str__(self) -> str:
        return "/".join(self)


ALL_CELLS: Final = tuple(Cell(*each) for each in itertools.product(FAILOVERS, CONDITIONS, COMMANDS))
CELLS: Final = tuple(each for each in ALL_CELLS if is_tested(*each))


@dataclass(frozen=True)
class Outcome:
    """The result of a cell.

    Attributes:
        error: why the command was refused or has failed, or ''.
    """

    error: str
    violations: list[Violation]
    timeline: list[str]


def run_cells(cells: Iterable[Cell]) -> Iterator[tuple[Cell, Outcome]]:
    """Run cells. Those of one row share the simulation of their condition, to save time.

    Each command runs in a forked copy of that cluster, so a cell has the same result when it runs
    alone.
    """
    for (failover, name), row in itertools.groupby(cells, key=lambda cell: cell[:2]):
        stage = _prepare(failover, CONDITIONS[name])
        for cell in row:
            yield cell, _in_child(partial(_give_command, stage, cell))


def _in_child(work: Callable[[], Outcome]) -> Outcome:
    """Return the result of a function that runs in a forked process."""
    reader, writer = os.pipe()
    if not (pid := os.fork()):
        gc.disable()  # a collection would copy every page of the parent
        try:
            with open(writer, "wb") as pipe:
                pickle.dump(_result_or_traceback(work), pipe)
        finally:
            os._exit(0)

    os.close(writer)
    with open(reader, "rb") as pipe:
        outcome = pickle.load(pipe)
    os.waitpid(pid, 0)
    assert isinstance(outcome, Outcome), outcome
    return outcome


def _result_or_traceback(work: Callable[[], Outcome]) -> Outcome | str:
    try:
        return work()
    except Exception:  # noqa: BLE001  # the parent raises it again
        return traceback.format_exc()


def _give_command(stage: Stage, cell: Cell) -> Outcome:
    """Run the command of a cell, let the cluster settle, and apply the expectations."""
    cluster = stage.cluster
    command = COMMANDS[cell.command](stage)
    observation = _Observation(cluster, command)
    cluster.timeline.clear()
    for name, host in cluster.hosts.items():
        cluster.note(f"{name} runs {', '.join(host.working()) or 'nothing'}")
    CONDITIONS[cell.condition].meanwhile(stage)

    error = ""
    try:
        command.run()
    except CommandRejectedError as rejection:
        error = rejection.text
    except CommandHangsError:
        raise AssertionError("\n".join([f"{cell} hangs", *cluster.timeline])) from None
    cluster.note(f"the command has failed: {error}" if error else "the command has succeeded")

    cluster.busy_until_s = max(cluster.busy_until_s, cluster.now_s)
    cluster.wait(observation.has_settled, RECOVERY_S)
    cluster.note("the end")

    violations = [*observation.lost_programs(), *observation.disturbed_programs()]
    if not error:
        violations += observation.false_alerts()
    return Outcome(error, violations, cluster.timeline)


def _prepare(failover: str, condition: Condition) -> Stage:
    """Boot a cluster until all programs work, and bring about a condition."""
    is_together = failover == "together"
    release = Release().with_option("group:shop", "failover", failover)
    if condition.option is not None:
        release = release.with_option(*condition.option)
    if condition.is_tied:
        release = with_addresses(release, ["alpha"], is_together=is_together)

    cluster = Cluster(release, condition.worker_stop_s)
    cluster.pass_time(1.0)
    assert cluster.wait(lambda: cluster.console.view.is_current, 30.0)

    operator = Operator(cluster)
    operator.adopt_rules()
    services = {*SHOP, "blog:blog"} - {JOB}
    assert cluster.wait(lambda: cluster.working().keys() == services, 30.0), cluster.timeline

    stage = Stage(cluster, operator, is_together)
    cluster.console_host = cluster.hosts[stage.standbys[-1]]
    condition.prepare(stage)

    # An alarm that the condition raises must precede the command.
    cluster.watch_alarms()
    cluster.pass_time(QUIET_S)
    return stage


class _Observation:
    """Compares the cluster with its state just before a command."""

    def __init__(self, cluster: Cluster, command: Command) -> None:
        self._cluster = cluster
        self._command = command
        self._began_s = cluster.now_s
        self._worked = cluster.working()
        self._first_change = len(cluster.changes)

    @property
    def _changes(self) -> list[Change]:
        return self._cluster.changes[self._first_change :]

    def has_settled(self) -> bool:
        cluster = self._cluster
        changes_s = (each.at_s for each in self._changes if not each.is_failure)
        if cluster.now_s < max([cluster.busy_until_s, *changes_s]) + QUIET_S:
            return False

        latest = {(each.host, each.namespec): each.state for each in self._changes}
        return ProcessState.STOPPING not in latest.values() and not any(self.lost_programs())

    def lost_programs(self) -> Iterator[Violation]:
        """Check that what worked before, and was not told to stop, works afterwards."""
        working = set(self._cluster.working()) - {JOB}
        if self._has_job_completed():
            working.add(JOB)

        for name in sorted(self._worked.keys() - working - {*self._command.stops}):
            text = "has not completed its run" if name == JOB else "does not work any more"
            yield Violation(Expectation.STILL_WORKS, name, f"{name} {text}")

    def disturbed_programs(self) -> Iterator[Violation]:
        """Check that a program which the command does not concern keeps its process."""
        for name, copies in sorted(self._worked.items()):
            if name in self._command.concerns:
                continue

            hosts = {host for host, _ in copies}
            changes = (each for each in self._changes if each.namespec == name)
            first = next((each for each in changes if each.host in hosts), None)

            # Neither a reboot nor the end of the job is the command's doing.
            if first is None or first.is_failure or first.state is ProcessState.EXITED:
                continue
            text = f"{name} was stopped on {first.host} at {first.at_s:.2f} s"
            yield Violation(Expectation.UNDISTURBED, name, text)

    def false_alerts(self) -> Iterator[Violation]:
        """Check that no failure is published for an application in which nothing has failed."""
        failed = {key_of(each.namespec)[0] for each in self._cluster.changes if each.is_failure}
        for alert in self._cluster.alerts:
            if alert.at_s >= self._began_s and alert.application not in failed:
                text = f"{alert.text} was published at {alert.at_s:.2f} s"
                yield Violation(Expectation.NO_FALSE_ALERT, alert.text, text)

    def _has_job_completed(self) -> bool:
        ends = (each for each in self._changes if each.state is ProcessState.EXITED)
        return any(each.namespec == JOB for each in ends)
