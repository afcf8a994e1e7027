"""Which self-fenced programs a host may start by itself during a pause."""

from __future__ import annotations

from dataclasses import replace

from supvisors.domain.runs import Instruction, Instructions, RunCommand
from supvisors.supervision.runs.tracker import RunTracker

WEB = Instruction("shop:web", is_managed=True, self_fence_s=10, shares_host=True, is_sequenced=True)
MIGRATE = replace(WEB, namespec="shop:migrate", is_one_shot=True)
WORKER = replace(WEB, namespec="shop:worker")
PROGRAMS = (WEB, MIGRATE, WORKER)
PAUSED = Instructions(programs=tuple(replace(each, is_paused=True) for each in PROGRAMS))


def startable(runs: RunTracker) -> list[Instruction]:
    return [each for each in PROGRAMS if not runs.failover.needs_permit(each.namespec)]


def with_unfenced_web() -> RunTracker:
    runs = RunTracker("first", lambda: 5)
    runs.instruct(PAUSED)
    assert startable(runs) == []

    assert runs.start_by_command(WEB.namespec, RunCommand("first", 1)) is None
    runs.spawned(WEB.namespec)
    return runs


def test_unfenced_service_and_its_jobs_need_no_permit_while_the_host_reports_a_pause() -> None:
    runs = with_unfenced_web()
    assert startable(runs) == [WEB, MIGRATE]
    assert [each.is_paused for each in runs.programs.take_changes()] == [True]

    runs.instruct(Instructions(programs=PROGRAMS))
    assert startable(runs) == []
    assert [each.is_paused for each in runs.programs.take_changes()] == [False]


def test_rebooted_host_needs_a_permit_because_it_may_have_been_confirmed_off() -> None:
    before = with_unfenced_web()
    before.leave("shutdown")
    before.exited(WEB.namespec, is_expected=True, autorestarts=True)

    runs = RunTracker("second", lambda: 6)
    runs.instruct(PAUSED)
    runs.restore(before.ended_runs())
    assert runs.run(WEB.namespec) is not None
    assert startable(runs) == []


def test_run_that_ended_before_the_pause_does_not_replace_a_permit() -> None:
    """The master holds a program only on a host where it has run during the present pause."""
    runs = with_unfenced_web()
    runs.stop_locally(WEB.namespec)
    runs.gone(WEB.namespec)
    assert startable(runs) == [WEB, MIGRATE]

    runs.instruct(Instructions(programs=PROGRAMS))
    runs.instruct(PAUSED)
    assert startable(runs) == []


def with_web_paused_before_it_has_self_fence() -> RunTracker:
    runs = RunTracker("first", lambda: 5)
    runs.instruct(Instructions(programs=(replace(WEB, self_fence_s=0, is_paused=True),)))
    assert runs.start_by_command(WEB.namespec, RunCommand("first", 1)) is None
    runs.spawned(WEB.namespec)
    return runs


def test_run_that_ended_before_self_fence_was_added_does_not_replace_a_permit() -> None:
    """The master holds a program only if it had `self_fence` while the unfenced run was alive."""
    runs = with_web_paused_before_it_has_self_fence()
    runs.stop_locally(WEB.namespec)
    runs.gone(WEB.namespec)

    runs.instruct(PAUSED)
    assert startable(runs) == []


def test_run_that_gets_self_fence_during_the_pause_can_be_restarted_without_a_permit() -> None:
    runs = with_web_paused_before_it_has_self_fence()
    runs.instruct(PAUSED)

    runs.stop_locally(WEB.namespec)
    runs.gone(WEB.namespec)
    assert startable(runs) == [WEB, MIGRATE]
