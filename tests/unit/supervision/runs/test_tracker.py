"""The rules for runs that are hard to provoke in a real supervisord."""

from __future__ import annotations

from typing import Any

import pytest

from supvisors.domain.runs import (
    PROGRAMS_MAX,
    Instruction,
    Instructions,
    Phase,
    ProgramReport,
    Run,
    RunCommand,
    UpdateStage,
)
from supvisors.supervision.runs.conditions import Rejection
from supvisors.supervision.runs.tracker import RunTracker

WEB = "shop:web"


def tracker(*, is_connected: bool = True, **fields: Any) -> RunTracker:
    runs = RunTracker("now", lambda: 5, lambda: is_connected)
    runs.instruct(Instructions(programs=(Instruction("shop:*", **fields),)))
    return runs


def last(runs: RunTracker) -> Run:
    run = runs.run(WEB)
    assert run is not None
    return run


def restarting() -> RunTracker:
    runs = tracker()
    assert runs.autostart(WEB) is None
    assert runs.exited(WEB, is_expected=False, autorestarts=True)
    runs.gone(WEB)
    assert last(runs).is_alive
    return runs


@pytest.mark.parametrize(
    ("fields", "rejection"),
    [({"stopped_at": 10}, Rejection.STOPPED), ({"is_disabled": True}, Rejection.DISABLED)],
)
def test_run_id_of_a_rejected_start_cannot_be_reused(
    fields: dict[str, Any], rejection: Rejection
) -> None:
    runs = tracker(**fields)
    assert runs.start_by_command(WEB, RunCommand("now", 1, 10)) is rejection
    runs.instruct(Instructions())
    assert runs.start_by_command(WEB, RunCommand("now", 1, 10)) is Rejection.STALE


def test_timestamps_exceed_all_known_ones_when_the_clock_is_behind() -> None:
    runs = tracker()
    runs.start_by_command(WEB, RunCommand("now", 1, 100))
    runs.stop_locally(WEB)
    assert last(runs).stopped_at == 101
    runs.gone(WEB)
    runs.start_manually(WEB)
    assert last(runs).generation == 102


def test_untrusted_manual_start_has_generation_0_and_cannot_override_a_stop() -> None:
    assert tracker(stopped_at=1).start_manually(WEB, is_trusted=False) is Rejection.STOPPED
    runs = tracker()
    assert runs.start_manually(WEB, is_trusted=False) is None
    assert last(runs).generation == 0


def test_a_pending_autorestart_ends_with_a_stop_a_shutdown_or_a_disable() -> None:
    stopped, left, disabled, failed = (restarting() for _ in range(4))
    assert stopped.stop_by_command(WEB)
    assert left.leave("shutdown") == [WEB]
    disabled.instruct(Instructions(programs=(Instruction(WEB, is_disabled=True),)))
    assert failed.respawn(WEB)
    failed.gave_up(WEB)
    for runs, phase in (
        (stopped, Phase.STOPPED_BY_COMMAND),
        (left, Phase.SUPERVISORD_EXITED),
        (disabled, Phase.CRASHED),
        (failed, Phase.CRASHED),
    ):
        assert not runs.respawn(WEB)
        assert last(runs).phase is phase


@pytest.mark.parametrize("is_connected", [False, True])
def test_crash_skips_autorestart_only_while_connected_to_the_cluster(is_connected: bool) -> None:
    runs = tracker(is_connected=is_connected, reports_crashes=True)
    runs.autostart(WEB)
    assert runs.exited(WEB, is_expected=False, autorestarts=True) is not is_connected


def test_skipped_autostart_does_not_happen_later_when_the_stop_is_lifted() -> None:
    runs = tracker(is_stopped_elsewhere=True)
    assert runs.autostart(WEB) is Rejection.STOPPED
    runs.instruct(Instructions())
    assert runs.autostart(WEB) is Rejection.STALE


def test_a_member_autostarts_only_the_managed_programs_that_it_had_before() -> None:
    runs = tracker()
    groups = ("store",)
    known = Instruction("store:known", is_managed=True)
    runs.instruct(Instructions(programs=(known,), unchecked_groups=groups))
    assert runs.autostart("store:new") is Rejection.UNCHECKED
    listed = Instruction("store:listed", is_managed=True)
    runs.instruct(Instructions(programs=(known, listed), unchecked_groups=groups))
    assert runs.autostart("store:listed") is not None
    assert runs.autostart("store:known") is None
    assert runs.autostart("unmanaged:new") is None


def test_untrusted_stop_is_forgotten_when_its_group_is_removed() -> None:
    runs = tracker(is_managed=True)
    runs.autostart(WEB)
    runs.stop_locally(WEB, caller=1, is_trusted=False)
    runs.gone(WEB)
    runs.remove([WEB], caller=2)
    assert last(runs).phase is Phase.STOPPED_UNTRUSTED
    assert runs.autostart(WEB) is None


@pytest.mark.parametrize("is_managed", [False, True])
def test_stop_is_remembered_when_another_caller_later_removes_the_group(is_managed: bool) -> None:
    runs = tracker(is_managed=is_managed)
    runs.autostart(WEB)
    runs.stop_locally(WEB, caller=1)
    runs.gone(WEB)
    runs.remove([WEB], caller=2)
    assert last(runs).phase is Phase.STOPPED_LOCALLY
    assert runs.autostart(WEB) is (Rejection.STOPPED if is_managed else None)


def test_a_member_does_not_autostart_a_new_group_that_a_pattern_manages() -> None:
    runs = tracker()
    runs.instruct(Instructions(unchecked_patterns=("^s",)))
    assert runs.autostart("store_2:new") is Rejection.UNCHECKED
    assert runs.autostart("unmanaged:new") is None
    assert runs.autostart("supvisors_http:supvisors_http") is None


@pytest.mark.slow
def test_only_the_oldest_removed_programs_are_forgotten_and_their_run_ids_are_not_reused() -> None:
    runs = tracker()
    names = [f"shop:p{number}" for number in range(PROGRAMS_MAX + 1)]
    for name in (*names[:2], WEB, *names[2:]):
        runs.start_manually(name)
        if name != names[1]:
            runs.stop_locally(name)
            runs.gone(name)
    old_id = last(runs).run_id
    runs.programs.take_changes()
    runs.programs.drop_oldest(exists=lambda name: name == names[0])
    assert runs.programs.take_changes() == (ProgramReport(WEB), ProgramReport(names[2]))
    assert len(runs.programs.reports()) == PROGRAMS_MAX
    assert runs.start_manually(WEB) is None
    assert last(runs).run_id > old_id


def test_scheduled_job_does_not_start_while_an_update_replaces_it() -> None:
    job = "shop:report"
    runs = RunTracker("boot", int)
    runs.instruct(Instructions(programs=(Instruction(job, is_scheduled=True),)))
    runs.programs.set_stages({job: UpdateStage.REPLACEMENT})
    assert runs.start_by_command(job, RunCommand("boot", 1)) is Rejection.REPLACED

    runs.programs.set_stages({job: UpdateStage.TRIAL})
    assert runs.start_by_command(job, RunCommand("boot", 2)) is None
