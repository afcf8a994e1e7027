"""A real supervisord on loopback produces the history that the checker needs."""

from __future__ import annotations

import signal
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from supvisors.domain.rules import RunningFailureStrategy
from tests.stress.chaos.commands import PlannedCommand, RpcAction
from tests.stress.chaos.faults import Kind, LastingFault
from tests.stress.chaos.host import send
from tests.stress.chaos.processes import Exit, ProcessMonitor
from tests.stress.chaos.testbed import OPTIONS, Layout, Testbed
from tests.stress.chaos.workload import DEADLINES
from tests.support.checker.check import check
from tests.support.checker.history import NEVER, Ending, FaultKind, Origin, Result, Run
from tests.support.checker.report import Property
from tests.support.live.cluster import cluster, now, pause
from tests.support.live.harness import wait_for

pytestmark = pytest.mark.slow

#: A service and a job that only a command starts.
SERVICE = "batch:console"
JOB = "batch:export"
#: The programs that the rules start first and last.
FIRST = "batch:idle"
LAST = "web:proxy"


@pytest.fixture
def testbed(tmp_path: Path) -> Iterator[Testbed]:
    layout = Layout(("alpha",))
    with (
        ProcessMonitor({"alpha": tmp_path / "alpha"}) as monitor,
        cluster(tmp_path, names=layout.hosts, options=OPTIONS, programs="") as hosts,
    ):
        made = Testbed(hosts, layout, monitor)
        try:
            made.boot()
            yield made
        finally:
            hosts.kill_host("alpha")


def wait_for_run(testbed: Testbed, program: str, count: int, *, is_over: bool = False) -> Run:
    """Wait until the run with this number has reached RUNNING or has ended, and return it."""

    def find() -> Run | None:
        runs = [run for run in testbed.history().runs if run.program == program][count - 1 :]
        return next((r for r in runs[:1] if (r.end_s if is_over else r.running_s) < NEVER), None)

    run = wait_for(find, lambda: f"run {count} of {program}: {testbed.history()}", every_s=0.1)
    assert run is not None
    return run


def issue(testbed: Testbed, action: RpcAction, target: str) -> None:
    testbed.operators.begin([PlannedCommand(action, "alpha", target)])
    wait_for(lambda: not testbed.operators.is_busy, f"{action} returns")


def kill(testbed: Testbed, program: str) -> None:
    def pids() -> list[int]:
        return [each.pid for each in testbed.monitor.alive() if each.program == program]

    send(wait_for(pids, f"{program} has a process"), signal.SIGKILL)


def test_the_checker_rejects_an_agent_start_of_a_stopped_program(testbed: Testbed) -> None:
    def violations() -> set[tuple[Property, str]]:
        history = testbed.history()
        deadlines = replace(DEADLINES, recovery_s=0.0)  # a single host has nothing to recover
        history.configuration = replace(history.configuration, deadlines=deadlines)
        return {(each.property, each.kind) for each in check(history, now()).violations}

    wait_for_run(testbed, LAST, 1)
    issue(testbed, RpcAction.STOP_PROCESS, FIRST)
    assert [command.result for command in testbed.history().commands] == [Result.SUCCEEDED]
    pause(DEADLINES.message_s)
    assert violations() == set()

    # The history lacks this command, so the agent appears to start the program by itself.
    testbed.hosts["alpha"].supervisord.rpc().supvisors.start_process("", FIRST)
    assert (Property.STOP_HOLDS, "started") in violations()


def test_recorder_captures_who_started_each_process_and_how_it_ended(testbed: Testbed) -> None:
    host = testbed.hosts["alpha"]

    def last(program: str, count: int) -> tuple[Origin, Ending | None]:
        run = wait_for_run(testbed, program, count, is_over=True)
        return run.origin, run.ending

    wait_for_run(testbed, LAST, 1)
    issue(testbed, RpcAction.SUPERVISORCTL_START, SERVICE)
    issue(testbed, RpcAction.STOP_PROCESS, SERVICE)
    assert last(SERVICE, 1) == (Origin.SUPERVISORCTL, Ending.STOPPED_BY_AGENT)
    issue(testbed, RpcAction.START_PROCESS, SERVICE)
    issue(testbed, RpcAction.SUPERVISORCTL_STOP, SERVICE)
    assert last(SERVICE, 2) == (Origin.AGENT, Ending.STOPPED_BY_SUPERVISORCTL)
    assert last("batch:report", 1) == (Origin.AGENT, Ending.COMPLETED)

    kill(testbed, "billing:mailer")
    assert last("billing:mailer", 1) == (Origin.AGENT, Ending.CRASHED)
    kill(testbed, "web:proxy")
    wait_for(
        lambda: sum(each.program == "web:proxy" for each in testbed.monitor.processes()) == 2,
        "supervisord restarts the program",
    )
    assert wait_for_run(testbed, "web:proxy", 1).ending is None, "autorestart continues a run"

    host.update()
    assert last(FIRST, 1) == (Origin.AGENT, Ending.UPDATED)
    for count, inject, ending in [
        (2, host.reload, Ending.UPDATED),
        (3, lambda: host.reboot(0), Ending.SHUT_DOWN),
        (4, lambda: host.cut_power(0), Ending.POWER_LOST),
    ]:
        wait_for_run(testbed, FIRST, count)
        inject()
        assert last(FIRST, count) == (Origin.AGENT, ending)


def test_an_exit_during_a_shutdown_is_not_recorded_as_a_completion(testbed: Testbed) -> None:
    wait_for_run(testbed, LAST, 1)
    testbed.begin(LastingFault(Kind.STAYS_SHUT_DOWN, "alpha"))
    assert wait_for_run(testbed, FIRST, 1, is_over=True).ending is Ending.SHUT_DOWN
    assert testbed.live_hosts == []
    last = testbed.history().faults[-1]
    assert (last.kind, last.end_s) == (FaultKind.HOST_DOWN, NEVER)

    testbed.repair()
    wait_for_run(testbed, FIRST, 2)
    kill(testbed, FIRST)
    assert wait_for_run(testbed, FIRST, 2, is_over=True).ending is Ending.CRASHED


@pytest.mark.parametrize(
    ("fails_after_s", "ending"), [(0.0, Ending.START_FAILED), (2.0, Ending.CRASHED)]
)
def test_a_service_fails_on_a_sick_host_until_the_repair(
    testbed: Testbed, fails_after_s: float, ending: Ending
) -> None:
    def violations() -> list[str]:
        report = check(testbed.history(), now())
        return [each.kind for each in report.violations if each.property is Property.AVAILABILITY]

    wait_for_run(testbed, LAST, 1)
    testbed.begin(LastingFault(Kind.SICK_HOST, program=FIRST, fails_after_s=fails_after_s))
    assert wait_for_run(testbed, FIRST, 2, is_over=True).ending is ending
    assert Exit.FAILED in {each.exit for each in testbed.monitor.processes()}
    (breakdown,) = testbed.history().breakdowns
    assert (breakdown.program, breakdown.hosts, breakdown.end_s) == (FIRST, ("alpha",), NEVER)

    testbed.repair()
    assert testbed.history().breakdowns[0].end_s < NEVER
    wait_for(lambda: not violations(), "the service works again", every_s=0.2)
    assert FIRST in {each.program for each in testbed.monitor.alive()}


def test_a_change_of_the_rules_is_applied_recorded_and_undone(testbed: Testbed) -> None:
    program = "billing:mailer"
    strategy = RunningFailureStrategy.RESTART_PROCESS
    wait_for_run(testbed, "billing:ledger", 1)
    testbed.begin(LastingFault(Kind.RULES_APPLIED, program=program, strategy=strategy))
    restarted = wait_for_run(testbed, program, 2)
    testbed.repair()

    changes = testbed.history().rules_changes
    strategies = [change.programs[program].running_failure_strategy for change in changes]
    assert strategies == [strategy, RunningFailureStrategy.CONTINUE]
    assert changes[0].at_s < restarted.start_s < changes[1].at_s


def test_runs_continue_while_supervisord_is_dead(testbed: Testbed) -> None:
    host = testbed.hosts["alpha"]
    wait_for_run(testbed, "billing:ledger", 1)
    issue(testbed, RpcAction.SUPERVISORCTL_START, JOB)
    wait_for(lambda: any(each.program == JOB for each in testbed.monitor.processes()), JOB)
    host.kill_supervisord(3.0)

    assert wait_for_run(testbed, JOB, 1, is_over=True).ending is Ending.COMPLETED
    assert wait_for_run(testbed, "billing:mailer", 1).ending is None
    assert FaultKind.ORPHANED in {fault.kind for fault in testbed.history().faults}
    issue(testbed, RpcAction.SUPERVISORCTL_STOP, "billing:mailer")
    adopted = wait_for_run(testbed, "billing:mailer", 1, is_over=True)
    assert adopted.ending is Ending.STOPPED_BY_SUPERVISORCTL


def test_a_clock_step_reaches_supervisord_and_the_agent(testbed: Testbed) -> None:
    host = testbed.hosts["alpha"]
    for ahead_s in (300, -300):
        host.clock.set(ahead_s)
        before_s = now()
        earliest_s = time.time() + ahead_s
        issue(testbed, RpcAction.APPLY_RULES, "")
        assert int(earliest_s) <= host.supervisord.info(JOB)["now"] <= time.time() + ahead_s
        entries = host.supervisord.rpc().supvisors.get_history(3600)
        dates_s = [entry["date_ms"] / 1000 for entry in entries]
        agent_s = max(dates_s) if ahead_s > 0 else min(dates_s)
        assert int(earliest_s) <= agent_s <= time.time() + ahead_s
        assert before_s - 0.1 <= host.clock.to_monotonic_s(agent_s, before_s - 1) <= now() + 0.1
