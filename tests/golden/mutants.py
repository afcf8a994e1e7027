"""One deliberate fault for each rule of `reconcile()`, as a replacement in its source text."""

from __future__ import annotations

import sys
from functools import cache
from pathlib import Path
from types import CodeType, ModuleType
from typing import NamedTuple

import pytest

from supvisors.core import reconciler
from tests.golden.steps import Reconcile

#: Each module imports only earlier ones.
MODULES = ("placement", "observe", "status", "apart", "homes", "cluster_end", "rounds", "reconcile")


class StaleMutantError(Exception):
    """The source text that a mutant replaces has changed."""


class Mutant(NamedTuple):
    """A fault. `case` names a golden file that shows the rule, which the test tries first."""

    module: str
    case: str
    old: str
    new: str


def _source(module: str) -> str:
    return (Path(reconciler.__file__).parent / f"{module}.py").read_text(encoding="utf-8")


@cache
def _compile(source: str, module: str) -> CodeType:
    return compile(source, f"<mutant of {module}.py>", "exec")


def load(mutant: Mutant) -> Reconcile:
    """Return `reconcile()` with a fault. The imported modules remain unchanged."""
    if (count := _source(mutant.module).count(mutant.old)) != 1:
        raise StaleMutantError(
            f"{mutant.old!r} occurs {count} times in {mutant.module}.py instead of once. "
            "Hint: adapt this entry in tests/golden/mutants.py, or remove it with its rule"
        )
    with pytest.MonkeyPatch.context() as patch:
        for name in MODULES[MODULES.index(mutant.module) :]:
            source = _source(name)
            if name == mutant.module:
                source = source.replace(mutant.old, mutant.new)
            module = ModuleType(f"{reconciler.__name__}.{name}")
            patch.setitem(sys.modules, module.__name__, module)
            patch.setattr(reconciler, name, module)
            exec(_compile(source, name), vars(module))
    function: Reconcile = module.reconcile
    return function


MUTANTS = (
    Mutant("observe", "readiness_start_sequence", "awaits_readiness=run.awaits_readiness,", ""),
    Mutant(
        "observe",
        "readiness_start_sequence",
        "return run.awaits_readiness or not run.has_started",
        "return not run.has_started",
    ),
    Mutant("observe", "readiness_late", "was_late=True", "was_late=False"),
    Mutant(
        "observe",
        "readiness_restart_within_run",
        " and _is_unproven(run) and _is_unproven(record)",
        "",
    ),
    Mutant("status", "readiness_never_concluded", " and not run.awaits_readiness", ""),
    Mutant(
        "status", "readiness_never_concluded", "deadline_s += slot.rule.readiness.within_s", "pass"
    ),
    Mutant(
        "status",
        "readiness_never_concluded",
        "if run.awaits_readiness and is_reported",
        "if False and is_reported",
    ),
    Mutant(
        "status", "readiness_drain_late", "if status.reason is not Reason.NOT_READY:", "if True:"
    ),
    Mutant(
        "status",
        "readiness_late",
        "replacement if replacement.state is State.OUTDATED else status",
        "replacement",
    ),
    Mutant("status", "readiness_rolling_restart_crash", "and is_restarted_alone", "and False"),
    Mutant("status", "requires_drain", "(unmet := slot.first_unmet) is not None", "False"),
    Mutant(
        "rounds",
        "readiness_late_stop",
        "status.reason in OWN_FAILURES",
        "status.reason in OWN_FAILURES - {Reason.NOT_READY}",
    ),
    Mutant(
        "rounds",
        "readiness_late_stop_then_start",
        "if is_over and run.is_active",
        "if False and run.is_active",
    ),
    Mutant(
        "rounds",
        "readiness_crash_stop_application",
        "(stops and run.awaits",
        "(False and run.awaits",
    ),
    Mutant("status", "readiness_rolling_restart_late", "and run.skipped_for", "and False"),
    Mutant("reconcile", "rolling_restart_fails", "return has_failed or", "return"),
    Mutant(
        "reconcile",
        "readiness_rolling_restart_repeated",
        "not _is_outdated_and_late(outcomes[each])",
        "0",
    ),
    Mutant("reconcile", "readiness_rolling_restart_overridden", " or run.was_late", ""),
    Mutant("reconcile", "readiness_drain_late", " or _is_outdated_and_late(outcome)", ""),
    Mutant("reconcile", "requires_waits", " or _awaiting_requirement(outcome)", ""),
    Mutant("reconcile", "requires_blocked", "if unmet.is_expected else State.BLOCKED", ""),
    Mutant(
        "reconcile",
        "requires_rolling_restart",
        "and outcome.status.reason is not Reason.REQUIREMENT",
        "",
    ),
    Mutant("reconcile", "requires_cancels_pending_start", "and not slot.unmet", ""),
    Mutant(
        "observe", "self_fence_host_lost", "if record.self_fence_s and host", "if False and host"
    ),
    Mutant(
        "observe",
        "self_fence_host_lost",
        "host.renewed_s, cluster.elected_s",
        "0, cluster.elected_s",
    ),
    Mutant(
        "observe", "self_fence_new_master", "host.renewed_s, cluster.elected_s", "host.renewed_s, 0"
    ),
    Mutant("observe", "self_fence_host_lost", " + run.stop_wait_s)", ")"),
    Mutant("observe", "self_fence_host_lost", ") * FENCE_MARGIN", ")"),
    Mutant(
        "observe",
        "self_fence_follower",
        "deadline_s is None or cluster",
        "deadline_s is not None and cluster",
    ),
    Mutant(
        "observe",
        "self_fence_agent_down",
        "is_alive and host.state is not HostState.REPORTING",
        "is_alive and host.state is HostState.LOST",
    ),
    Mutant(
        "observe",
        "self_fence_shut_down",
        "if host.state is HostState.SHUT_DOWN else",
        "if False else",
    ),
    Mutant(
        "observe",
        "self_fence_agent_down",
        "FENCED\n        return replace(_end(cluster, record, phase), is_presumed=True)",
        "FENCED\n        return _end(cluster, record, phase)",
    ),
    Mutant("observe", "self_fence_table_lost", "record, run.self_fence_s)", "record, 0)"),
    Mutant("status", "self_fence_host_lost", "if run.self_fence_s and", "if False and"),
    Mutant("status", "cold_start_self_fence", "COLD_START if is_cold_start", "COLD_START if False"),
    Mutant("status", "cold_start_late_host", "if is_cold_start and state", "if False and state"),
    Mutant("status", "self_fence_late_host", "if is_cold_start and state", "if state"),
    Mutant("rounds", "cold_start_self_fence", "== {State.WAITING}:", "is None:"),
    Mutant(
        "rounds",
        "cold_start_late_host_running_application",
        "== {State.WAITING}:",
        ">= {State.WAITING}:",
    ),
    Mutant(
        "reconcile",
        "cold_start_late_host",
        "if others.stopping.status.reason is Reason.HOST_UNREACHABLE:",
        "if False:",
    ),
    Mutant("status", "self_fence_agent_down", " and not run.self_fence_s", ""),
    Mutant("status", "self_fence_reported", "if run.phase is Phase.FENCED:", "if False:"),
    Mutant(
        "reconcile",
        "self_fence_ordered_failover",
        " or (state is State.WAITING and bool(outcome.slot.live_runs))",
        "",
    ),
    Mutant("reconcile", "self_fence_host_lost", "slot.rule.self_fence)", "0)"),
    Mutant("reconcile", "self_fence_late_host", "if at_s is not None and", "if False and"),
    Mutant(
        "observe",
        "host_unreachable",
        "if is_gone and record.is_alive:",
        "if host.state is not HostState.REPORTING and record.is_alive:",
    ),
    Mutant(
        "observe",
        "job_completes_then_shutdown_without_master",
        "record = _with_status(cluster, record, last)",
        "pass",
    ),
    Mutant(
        "observe",
        "host_shut_down",
        "Phase.LOST if host.state is HostState.LOST else Phase.SUPERVISORD_EXITED",
        "Phase.LOST",
    ),
    Mutant(
        "observe",
        "start_interrupted_by_host_loss",
        "EXITED\n        return replace(_end(cluster, record, phase), is_presumed=True)",
        "EXITED\n        return _end(cluster, record, phase)",
    ),
    Mutant(
        "observe",
        "host_reboots_whole_application",
        "host.incarnation == record.incarnation and highest",
        "highest",
    ),
    Mutant(
        "observe",
        "start_rejected",
        "highest_run_id < record.run_id",
        "highest_run_id <= record.run_id",
    ),
    Mutant(
        "observe",
        "stop_pending_run",
        "Phase.CANCELLED if record.phase is Phase.PENDING else phase",
        "phase",
    ),
    Mutant(
        "observe",
        "host_returns_still_running",
        "reported <= known and not record.is_presumed and",
        "reported <= known and",
    ),
    Mutant(
        "observe", "start_arrives_after_host_loss", " and record.phase is not Phase.CANCELLED", ""
    ),
    Mutant("observe", "report_older_than_table", "reported <= known and", "False and"),
    Mutant(
        "observe",
        "update_crashed_program",
        "Phase.STOPPED_BY_UPDATE: 4",
        "Phase.STOPPED_BY_UPDATE: 3",
    ),
    Mutant(
        "observe",
        "init_job_stopped_by_operator",
        "min(run.stopped_at, cluster.timestamp)",
        "run.stopped_at",
    ),
    Mutant(
        "observe",
        "stop_locally_before_start",
        "min(run.stopped_at, cluster.timestamp)",
        "cluster.timestamp",
    ),
    Mutant(
        "observe", "host_reconnects_after_failover", "before.is_presumed and run.is_active", "False"
    ),
    Mutant(
        "observe",
        "host_reconnects_after_stop_application",
        " or record.cause.kind not in _FAILOVERS",
        "",
    ),
    Mutant("observe", "crash_count_ignores_moves", "slot.changed_s + STABLE_S", "slot.changed_s"),
    Mutant("observe", "crash_after_ten_minutes", "if was_running and", "if False and"),
    Mutant(
        "observe",
        "unmanaged_restart",
        "return run.generation < slot.desired.restart.timestamp or",
        "return",
    ),
    Mutant(
        "observe",
        "cluster_shutdown_waits_for_other_application",
        " or run.round < application.record.round",
        "",
    ),
    Mutant(
        "observe", "start_only_missing", " and run.ended_at >= slot.desired.start.timestamp", ""
    ),
    Mutant(
        "observe",
        "replica_stopped_locally",
        "run.phase is Phase.STOPPED_LOCALLY or is_conciliated",
        "is_conciliated",
    ),
    Mutant("observe", "conflict_stop", " or is_conciliated", ""),
    Mutant("observe", "conflict_keep_chosen_copy", " and run.address != move.address", ""),
    Mutant(
        "observe",
        "unmanaged_restart",
        "found = _unassigned_runs(cluster, application, slot, updated)",
        "found = _unassigned_runs(cluster, application, slot, updated) if previous else []",
    ),
    Mutant(
        "observe",
        "conflict_cancels_pending_start",
        "if run.is_alive or not known:",
        "if not known:",
    ),
    Mutant(
        "observe",
        "adopt_ended_autostart",
        "run.incarnation in (known[0].incarnation, host.incarnation)",
        "False",
    ),
    Mutant(
        "observe",
        "adopt_ended_manual_start",
        " or min(run.generation, slot.desired.generation) > known[0].generation",
        "",
    ),
    Mutant(
        "observe",
        "unmanaged_restart",
        "application.is_managed or slot.assignment is not None",
        "True",
    ),
    Mutant(
        "observe",
        "stop_locally_autostart_elsewhere",
        "if run.cause.kind is CauseKind.MANUAL_START]",
        "]",
    ),
    Mutant(
        "observe",
        "conflict_keep_chosen_copy",
        "if is_moved and run.address == move.address",
        "if False",
    ),
    Mutant(
        "observe", "init_job_old_copy_returns", "run in found or not slot.rule.wait_exit", "True"
    ),
    Mutant(
        "observe",
        "stop_locally_on_disconnected_host",
        "if _is_replaced_by_local_stop(slot, assignment, run)",
        "if False",
    ),
    Mutant(
        "observe",
        "stop_locally_after_replacement_restarted",
        "replace(run, generation=slot.desired.generation)",
        "run",
    ),
    Mutant(
        "observe",
        "disabled_keeps_running",
        "is_outdated and not desired.is_disabled",
        "is_outdated",
    ),
    Mutant(
        "observe",
        "stop_overridden_by_start",
        "if not run.is_active or desired.is_stopped:",
        "if True:",
    ),
    Mutant(
        "status", "init_job_stopped_by_command", "    if slot.desired.is_stopped:", "    if False:"
    ),
    Mutant("status", "cluster_shutdown", "if cluster.ending is not None:", "if False:"),
    Mutant(
        "status",
        "start_application_sequence_0",
        "run is None and not slot.desired.start.timestamp",
        "False",
    ),
    Mutant("status", "stop_overdue_restart", "if run is not None and slot.live_runs:", "if False:"),
    Mutant(
        "status",
        "stop_overdue_restart",
        "State.STOPPING if is_ordered else State.RELOCATING",
        "State.RELOCATING",
    ),
    Mutant(
        "status", "stop_overdue_restart", "slot.stop_wait_s + STOP_MARGIN_S", "slot.stop_wait_s"
    ),
    Mutant(
        "status",
        "rolling_restart_two_at_a_time",
        "    if restart is not None and not restart.at_a_time:",
        "    if restart is not None:",
    ),
    Mutant("status", "unmanaged_restart", "    if slot.is_ready(run):", "    if True:"),
    Mutant("status", "drain_nothing_fits", "if host is None or (cause", "if (cause"),
    Mutant(
        "status",
        "move_target_unavailable",
        "cause.kind is CauseKind.MOVE and host != cause.address",
        "False",
    ),
    Mutant(
        "status",
        "start_overdue_init_job",
        "if slot.rule.wait_exit or is_concluded",
        "if is_concluded",
    ),
    Mutant(
        "status",
        "drain_cancels_pending_start",
        "is_reported and run.phase is not Phase.PENDING",
        "True",
    ),
    Mutant(
        "status",
        "drain_disabled",
        "if slot.replica or slot.desired.is_disabled or",
        "if slot.replica or",
    ),
    Mutant("status", "move_target_unavailable", "if is_moved_away(slot, run):", "if False:"),
    Mutant(
        "status",
        "drain_nothing_fits",
        "if (drain := drain_of(cluster, run)) is not None:",
        "if False:",
    ),
    Mutant(
        "status",
        "drain_keeps_later_manual_start",
        "is_manual and run.cause.timestamp > drain.timestamp",
        "False",
    ),
    Mutant("status", "host_supervisord_killed", " and slot.rule.is_restarted:", ":"),
    Mutant("status", "host_supervisord_killed", "if host.is_abandoned and", "if False and"),
    Mutant(
        "status", "job_not_repeated_after_reboot", "if slot.rule.start_sequence <= 0:", "if False:"
    ),
    Mutant(
        "status",
        "start_only_missing",
        "is_repeatable and not is_final(slot, run)",
        "not is_final(slot, run)",
    ),
    Mutant(
        "status",
        "unreported_manual_start_of_completed_job",
        " or unreported_start(slot) is not None",
        "",
    ),
    Mutant(
        "status",
        "start_completed_program",
        "not is_requested and not is_superseded",
        "not is_superseded",
    ),
    Mutant(
        "status",
        "host_reboots_whole_application",
        " and not is_superseded(application, slot, run)",
        "",
    ),
    Mutant(
        "status",
        "start_crashed_program",
        "run is None or not is_final(slot, run):\n        return None",
        "run is None:\n        return None",
    ),
    Mutant(
        "status",
        "rolling_restart_ignores_earlier_failure",
        "if run.generation < slot.desired.restart.timestamp:",
        "if False:",
    ),
    Mutant("status", "cold_start", "if run.round < application.record.retry_round:", "if False:"),
    Mutant("status", "start_interrupted_by_host_loss", " or not slot.is_ready(run) or", " or"),
    Mutant("status", "replica_lost_stop_application", " or slot.replica:", ":"),
    Mutant(
        "status",
        "cold_start_late_host",
        "accepts_starts:\n        return None",
        "accepts_starts:\n        pass",
    ),
    Mutant(
        "status",
        "conflict_running_failure_continue",
        "run.stop_requested.strategy == ConciliationStrategy.RUNNING_FAILURE",
        "False",
    ),
    Mutant(
        "status",
        "unmanaged_start",
        "if run is not None and not application.is_managed:",
        "if False:",
    ),
    Mutant("status", "scale_down", "if slot.desired.is_surplus:", "if False:"),
    Mutant("status", "scale_up", "if _is_scaled_up(slot):", "if False:"),
    Mutant("reconcile", "scale_up_blocked", " or status.cause.kind is CauseKind.SCALE", ""),
    Mutant("homes", "scale_colocated", " and not slot.desired.is_surplus", ""),
    Mutant("status", "disabled_required", "    if slot.desired.is_disabled:", "    if False:"),
    Mutant("status", "host_lost_restart_application", "and can_restart and", "and False and"),
    Mutant("status", "init_job_fails_for_operator", "cause.kind in _BY_OPERATOR or ", ""),
    Mutant("status", "untrusted_stop", "failed in _REPAIRED and ", ""),
    Mutant(
        "status",
        "untrusted_stop",
        " if _is_rebooted(cluster, run) else Reason.STOPPED_UNTRUSTED",
        "",
    ),
    Mutant("status", "untrusted_stop_and_reboot", "None if _is_rebooted(cluster, run) else ", ""),
    Mutant("rounds", "cluster_end_awaits_job", "and not run.is_alive", ""),
    Mutant("rounds", "cluster_end_awaits_job", "_is_stopped_with_cluster(run) or ", ""),
    Mutant(
        "status",
        "host_returns_crash_stays",
        " and (slot.rule.is_service or is_retried(slot, run.cause))",
        "",
    ),
    Mutant("status", "host_returns_late_report", "not in (HostState.LATE, ", "not in (None, "),
    Mutant(
        "status",
        "host_returns_without_agent",
        "(HostState.LATE, HostState.UNREACHABLE)",
        "(HostState.LATE,)",
    ),
    Mutant(
        "status",
        "update_reload",
        "if not host.accepts_starts and not host.is_abandoned:",
        "if False:",
    ),
    Mutant("status", "update_removes_last_group", "else UPDATE_WAIT_S", "else 0.0"),
    Mutant("status", "start_interrupted_by_reboot", "pause_s = REJECTION_PAUSE_S", "pause_s = 0.0"),
    Mutant(
        "status", "crash_fifth_restart", "restart_attempts > limit", "restart_attempts >= limit"
    ),
    Mutant("status", "crash_back_off", "len(BACK_OFF_S)) - 1]", "len(BACK_OFF_S) - 1)]"),
    Mutant(
        "status",
        "placement_waits_for_late_host",
        "if Obstacle.LATE in obstacles and",
        "if False and",
    ),
    Mutant("status", "update_removes_last_group", "if is_removed and", "if False and"),
    Mutant(
        "status", "init_job_removed_from_its_host", " and not slot.is_only_on_excluded_hosts", ""
    ),
    Mutant(
        "observe",
        "manual_start_then_shutdown_without_master",
        "return is_gone and",
        "return False and",
    ),
    Mutant(
        "observe",
        "manual_start_then_loss_without_master",
        "return _update(cluster, slot, record)",
        "return record",
    ),
    Mutant("status", "replica_lost", "if slot.replica and (not", "if False and (not"),
    Mutant(
        "status",
        "replica_not_placed_on_drained_host",
        "if slot.replica and Obstacle.DRAINED",
        "if False and Obstacle.DRAINED",
    ),
    Mutant(
        "status",
        "crash_restart_limit_then_start",
        "        or run.generation < slot.desired.generation\n        or run.phase",
        "        or run.phase",
    ),
    Mutant(
        "status",
        "start_interrupted_by_reboot",
        "restart_attempts + is_counted",
        "restart_attempts + 1",
    ),
    Mutant(
        "status",
        "rolling_restart_tries_no_other_host",
        "bool(failed_hosts and cause.at_a_time)",
        "False",
    ),
    Mutant("status", "retry_failed_starts", "not is_late and is_retried(slot, cause)", "False"),
    Mutant(
        "status",
        "start_failure_abort",
        "in assignment.failed_hosts if name != run.address",
        "in ()",
    ),
    Mutant(
        "status",
        "restart_application_overridden_by_rolling",
        "run.stop_requested.kind is CauseKind.RESTART_APPLICATION",
        "False",
    ),
    Mutant(
        "status",
        "drain_whole_application_returns_after_failure",
        "cause.kind is CauseKind.DRAIN or not run.has_started",
        "not run.has_started",
    ),
    Mutant(
        "placement",
        "placement_waits_for_late_host",
        "if not host.accepts_starts and host.state is not HostState.LATE:",
        "if not host.accepts_starts:",
    ),
    Mutant("placement", "start_by_name_is_not_blocked", "if name in failed_hosts:", "if False:"),
    Mutant("placement", "replica_drained_adopted", "= run.is_alive or ", "= "),
    Mutant(
        "placement", "replica_drained_adopted", " or run.stop_requested == slot.desired.restart", ""
    ),
    Mutant("status", "update_interrupts_start", "if not slot.is_ready(run):", "if False:"),
    Mutant(
        "status",
        "update_interrupts_start",
        "or run.phase is Phase.STOPPED_BY_UPDATE  # the new",
        "# the new",
    ),
    Mutant(
        "rounds", "host_lost_while_crashed_program_waits", "return is_repaired and", "return 0 and"
    ),
    Mutant(
        "rounds",
        "host_lost_with_crashed_program",
        "is_repaired and is_available and",
        "is_repaired and",
    ),
    Mutant(
        "placement",
        "replica_drained",
        "host.drain is not None and not _stays_when_drained(cluster, slot)",
        "host.drain is not None",
    ),
    Mutant(
        "placement",
        "replica_not_placed_on_drained_host",
        "if host.drain is not None and",
        "if False and",
    ),
    Mutant("placement", "rolling_restart_full_host", "if not is_counted or", "if True or"),
    Mutant(
        "placement", "placement_most_loaded", "_loading > LOADING_MAX", "_loading >= LOADING_MAX"
    ),
    Mutant("placement", "move", "preferred.append(move.address)", "pass"),
    Mutant("placement", "placement_previous_host", "preferred.append(run.address)", "pass"),
    Mutant("placement", "placement_most_loaded", "application.rule.starting_strategy or ", ""),
    Mutant(
        "placement",
        "placement_requested_strategy",
        "if cause.strategy in StartingStrategy.__members__:",
        "if False:",
    ),
    Mutant("placement", "placement_less_loaded", "(loading, runs) if", "(-loading, runs) if"),
    Mutant("placement", "placement_fewest_runs", "(loading, runs) if", "(loading, 0) if"),
    Mutant("placement", "placement_fewest_runs", "(loading, runs) if", "(runs, loading) if"),
    Mutant(
        "placement",
        "placement_fewest_runs_node",
        "runs += host.runs",
        "runs = max(runs, host.runs)",
    ),
    Mutant("placement", "placement_less_loaded_node", "if strategy in _BY_NODE:", "if False:"),
    Mutant("placement", "placement_most_loaded_node", "(-loading, 0)", "(loading, 0)"),
    Mutant(
        "placement", "apart_nodes", "slot.partner_on(cluster.node(name))", "slot.partner_on(name)"
    ),
    Mutant("apart", "conflict_apart_one_doubled", "in taken)", "in ())"),
    Mutant("apart", "conflict_apart_both_doubled", "len(active) == 1", "active"),
    Mutant("homes", "conflict_colocated_no_complete_host", "in KEEPS_ONE_COPY", "in ()"),
    Mutant("homes", "conflict_colocated_disabled_stays", " and not is_held", ""),
    Mutant("homes", "conflict_colocated_no_room", "in outside] if fits else []", "in outside]"),
    Mutant("homes", "colocated_layout_avoids_failed_host", " if n not in failed]", "]"),
    Mutant("status", "retry_without_host", " or due.state is State.UNSCHEDULABLE", ""),
    Mutant("reconcile", "apart_nodes", "occupancy.add(slot, attempt.host)", "pass"),
    Mutant("reconcile", "apart_fewest_hosts_first", "_placement_order(each[1].slot)", "0"),
    Mutant(
        "apart",
        "apart_unreachable_or_stopping",
        "in slot.live_runs if",
        "in [r for r in slot.live_runs if r.is_active] if",
    ),
    Mutant("apart", "apart_restart_keeps_node", "host == run.address", "False"),
    Mutant("apart", "apart_restart_keeps_node", "-each[1].ended_at", "0"),
    Mutant("reconcile", "apart_restart_yields_to_required", "each.slot.namespec in held", "False"),
    Mutant("status", "apart_lost_without_host", " or slot.rule.apart", ""),
    Mutant("rounds", "apart_drain_one_free_node", "occupancy.add(slot, name)", "pass"),
    Mutant("reconcile", "apart_pending_cancelled", "not partner or", "True or"),
    Mutant("placement", "local_requested", "if cause.kind in START_REQUESTS:", "if False:"),
    Mutant("placement", "local_recovery", "if cause.kind in _RECOVERIES else", "if False else"),
    Mutant("placement", "colocated_local_job_outside_home", "and is_outside and", "and False and"),
    Mutant("placement", "colocated_home_full", "if slot.home is not None and", "if False and"),
    Mutant("placement", "colocated_node", "name == slot.reserved_on or ", ""),
    Mutant(
        "homes", "colocated_start", "or _is_sequenced(slot)]", "and slot.rule.start_sequence < 2]"
    ),
    Mutant("homes", "colocated_start", "if has_begun and is_waiting", "if False and is_waiting"),
    Mutant(
        "homes",
        "colocated_waits_for_earlier_application",
        "if has_begun and is_waiting",
        "if is_waiting",
    ),
    Mutant("homes", "colocated_late_host", "in (ready, places)", "in (ready,)"),
    Mutant("homes", "colocated_start_failed", "r.phase is Phase.START_FAILED and", "False and"),
    Mutant("homes", "colocated_new_start", "and run.generation >= latest", ""),
    Mutant(
        "homes", "colocated_job_repeats", '"" if layout is None else record.home', "record.home"
    ),
    Mutant(
        "homes", "colocated_job_repeats", "job.address) not in places", "job.address) in places"
    ),
    Mutant("homes", "colocated_restart", "preferred.append(application.record.home)", "pass"),
    Mutant(
        "homes",
        "colocated_split",
        "(*_addresses(slots), *sorted(hosts))",
        "sorted(hosts, reverse=True)",
    ),
    Mutant("homes", "colocated_node", ", (by_size, StartingStrategy.CONFIG))", ",)"),
    Mutant("homes", "colocated_node_less_loaded", "_BY_NODE.get(strategy, strategy)", "strategy"),
    Mutant("homes", "colocated_drain", "if live and all(", "if False and all("),
    Mutant("homes", "colocated_drain_waits", " or application.moving_application", ""),
    Mutant("homes", "colocated_drain_disabled", "if slot.desired.is_disabled:", "if False:"),
    Mutant("homes", "colocated_move", "[move.address for move in moves]", "[]"),
    Mutant("cluster_end", "crash_ends_cluster", "or not is_recorded", "or True"),
    Mutant("cluster_end", "crash_does_not_end_cluster", "and run.address in slot.candidates", ""),
    Mutant("cluster_end", "crash_does_not_end_cluster", "and not slot.rule.wait_exit", ""),
    Mutant("cluster_end", "crash_does_not_end_cluster", "is Reason.CRASHED", "is not Reason.NONE"),
    Mutant(
        "cluster_end",
        "crash_does_not_end_cluster",
        "if run.incarnation != cluster",
        "if False and cluster",
    ),
    Mutant(
        "placement",
        "unreported_manual_start_on_full_host",
        "PARTNER, Obstacle.OVERLOADED,",
        "PARTNER,",
    ),
    Mutant(
        "placement",
        "drain_whole_application_returns_after_failure",
        " or _drained_origin(cluster, slot, cause, failed_hosts)",
        "",
    ),
    Mutant(
        "rounds",
        "start_failure_stop_then_program_runs",
        "assignment.halted_at < slot.desired.generation",
        "False",
    ),
    Mutant(
        "rounds",
        "cold_start_ends_stop_application",
        "run.round < application.record.retry_round",
        "False",
    ),
    Mutant("rounds", "update_ends_starting_failure", "or run.phase is Phase.STOPPED_BY_UPDATE", ""),
    Mutant(
        "rounds",
        "host_returns_after_stop_application",
        "slot.is_ready(run) and failure(cluster, application, slot) is None",
        "False",
    ),
    Mutant(
        "rounds",
        "host_lost_stop_application",
        "is RunningFailureStrategy.STOP_APPLICATION\n        )",
        "is None)",
    ),
    Mutant("status", "start_failure_stop_by_name", " and cause.kind in APPLICATION_STARTS", ""),
    Mutant("status", "start_failure_stop_optional", "is_stop and slot.rule.required", "is_stop"),
    Mutant("status", "start_failure_stop", "is StartingFailureStrategy.STOP", "is None"),
    Mutant(
        "reconcile",
        "host_returns_start_fails",
        "kind in APPLICATION_STARTS",
        "kind in APPLICATION_STARTS - {CauseKind.FAILURE_STOPS_APPLICATION}",
    ),
    Mutant(
        "rounds",
        "cluster_shutdown_waits_for_other_application",
        "yield cluster.ending, True",
        "pass",
    ),
    Mutant(
        "rounds", "cold_start_running_application", "is_cold_start and is_down", "is_cold_start"
    ),
    Mutant("rounds", "cold_start", "if is_cold_start and", "if False and"),
    Mutant(
        "rounds",
        "job_of_manual_application_not_repeated",
        "has_run and _may_repeat(application, runs)",
        "has_run",
    ),
    Mutant("rounds", "host_reboots_autostart", " and not is_autostarted(before, outcome.slot)", ""),
    Mutant(
        "rounds",
        "host_lost_stop_application",
        "if c.kind is CauseKind.FAILURE_STOPS_APPLICATION",
        "if False",
    ),
    Mutant(
        "rounds",
        "host_lost_stop_application",
        "if c.kind is CauseKind.FAILURE_STOPS_APPLICATION)",
        "if False)",
    ),
    Mutant("rounds", "host_lost_restart_application", "is Reason.APPLICATION_RESTARTS", "is None"),
    Mutant("rounds", "host_returns_continue", "halt is None and is_down and", "halt is None and"),
    Mutant(
        "rounds",
        "update_manually_started_program",
        "if run.phase is Phase.STOPPED_BY_UPDATE and",
        "if False and",
    ),
    Mutant(
        "rounds",
        "update_of_stopped_program",
        " and should_run:",
        ":",
    ),
    Mutant("rounds", "host_lost_continue", "is_ended_by_host and is_restarted", "is_ended_by_host"),
    Mutant("rounds", "start_interrupted_by_host_loss", "if is_ended_by_host and", "if False and"),
    Mutant("rounds", "drain_whole_application", "yield cause, False", "pass"),
    Mutant("rounds", "drain_whole_application", "yield cause, False", "yield cause, True"),
    Mutant("rounds", "host_supervisord_killed", "or not all(each.state", "or not any(each.state"),
    Mutant(
        "rounds",
        "crash_restart_application_after_halt",
        "halt is not None and outcome.slot.desired.generation <= halt.timestamp",
        "halt is not None",
    ),
    Mutant(
        "rounds", "drain_full_target", "hosts[name] = hosts[name].with_runs(slot.rule, 1)", "pass"
    ),
    Mutant("reconcile", "no_master", "    if not cluster.may_act:", "    if False:"),
    Mutant(
        "reconcile", "no_master_no_round", "if cluster.may_act and application", "if application"
    ),
    Mutant(
        "reconcile",
        "host_lost_stop_application",
        "_apply_halt(cluster, outcomes)",
        "outcomes",
    ),
    Mutant(
        "reconcile",
        "rolling_restart_supervisord_killed",
        "outcomes = _apply_rolling_failure(outcomes)",
        "pass",
    ),
    Mutant(
        "reconcile",
        "crash_stop_application_then_start_one",
        "outcome.slot.desired.generation <= cause.timestamp",
        "True",
    ),
    Mutant(
        "reconcile",
        "host_reboots_autostart",
        "and rounds.is_autostarted(before, slot)",
        "and False",
    ),
    Mutant(
        "reconcile", "restart_application", "sequence if sequence > 0 else math.inf", "sequence"
    ),
    Mutant("reconcile", "replica_late_host", "if _is_late_replica(outcome) and", "if False and"),
    Mutant(
        "reconcile",
        "replica_init_job_on_request",
        " and slot.rule.wait_exit and not is_named",
        " and slot.rule.wait_exit",
    ),
    Mutant("reconcile", "disabled_required", "others.failed if is_first", "None if is_first"),
    Mutant(
        "reconcile",
        "host_lost_failover_init_job_fails",
        "others.failed_job if is_failover",
        "None if is_failover",
    ),
    Mutant(
        "reconcile",
        "host_lost_failover_skips_continue",
        "others.failed_job if is_failover",
        "others.failed if is_failover",
    ),
    Mutant(
        "reconcile",
        "start_by_name_is_not_blocked",
        "is_failover else None",
        "is_failover else others.failed",
    ),
    Mutant(
        "reconcile",
        "host_reboots_during_repair",
        "and run.round < application.record.round",
        "and False",
    ),
    Mutant(
        "reconcile", "init_job_stopped_by_command", "if others.stopping is not None:", "if False:"
    ),
    Mutant(
        "reconcile", "start_overdue_init_job", "_start_order(others.in_progress) < order", "False"
    ),
    Mutant(
        "reconcile", "start_throttled_on_host", "_start_order(others.in_progress) < order", "True"
    ),
    Mutant(
        "reconcile",
        "start_waits_for_earlier_application",
        "if application.earlier_application and status",
        "if False and status",
    ),
    Mutant(
        "reconcile",
        "start_command_ignores_earlier_application",
        " and status.cause.kind in AUTOMATIC_STARTS",
        "",
    ),
    Mutant("reconcile", "start_overdue", "not rule.required or ", ""),
    Mutant(
        "reconcile",
        "start_failure_continue",
        " or rule.starting_failure_strategy is StartingFailureStrategy.CONTINUE",
        "",
    ),
    Mutant(
        "reconcile",
        "init_job_stopped_by_command",
        "return rule.wait_exit and is_stopped",
        "return False and is_stopped",
    ),
    Mutant(
        "reconcile",
        "start_skips_stopped_program",
        "return rule.wait_exit and is_stopped",
        "return is_stopped",
    ),
    Mutant(
        "reconcile",
        "init_job_stopped_after_completion",
        "is_stopped and not _is_switched_off_job(outcome)",
        "is_stopped",
    ),
    Mutant(
        "reconcile",
        "rolling_restart_ignores_earlier_failure",
        " or status.cause not in (run.stop_requested, run.cause)",
        "",
    ),
    Mutant(
        "reconcile",
        "rolling_restart_supervisord_killed",
        "run is None or status.cause not in (run.stop_requested, run.cause)",
        "run is None or status.cause != run.cause",
    ),
    Mutant("reconcile", "rolling_restart_supervisord_killed", " or is_without_host", ""),
    Mutant("reconcile", "conflict_keep_chosen_copy", "if is_moved_away(slot, run):", "if False:"),
    Mutant(
        "reconcile",
        "conflict_superseded_copy",
        "if is_superseded(application, slot, run):",
        "if False:",
    ),
    Mutant("reconcile", "conflict_user", " or strategy is ConciliationStrategy.USER", ""),
    Mutant(
        "reconcile",
        "conflict_disabled",
        "if slot.desired.is_disabled and strategy",
        "if False and strategy",
    ),
    Mutant(
        "reconcile", "conflict_oldest_copy_is_duplicate", "slot.started_ms.get(run.address, 0)", "0"
    ),
    Mutant("homes", "conflict_colocated_partial_copy", "sign * len(started_ms)", "0"),
    Mutant("homes", "conflict_colocated_mixed_ages", "min(filter(None, st", "max(filter(None, st"),
    Mutant("homes", "colocated_waits_for_self_fence", " or s.reason is Reason.FENCING", ""),
    Mutant("observe", "replaced_autostart_with_failover", "slot.rule.has_failover", "False"),
    Mutant("reconcile", "replaced_autostart_with_failover", "replaced if has_moved else ", ""),
    Mutant("reconcile", "conflict_senicide", "copies[::-1] if", "copies if"),
    Mutant(
        "reconcile",
        "conflict_infanticide",
        "ConciliationStrategy.SENICIDE else copies\n",
        "strategy else copies\n",
    ),
    Mutant(
        "reconcile",
        "cluster_shutdown_waits_for_other_application",
        "cluster.ending is not None and application.earlier_application",
        "False",
    ),
    Mutant("reconcile", "stop_overdue", " and outcome.slot.stop_order == highest", ""),
    Mutant(
        "reconcile",
        "stop_all_waits_for_other_application",
        "and outcome.status.cause.kind not in waiting_kinds",
        "",
    ),
    Mutant("reconcile", "start_all_waits_for_earlier_application", "CauseKind.START_ALL,", ""),
    Mutant("reconcile", "rolling_restart_two_at_a_time", "max(1, cause.at_a_time)", "1"),
    Mutant("reconcile", "rolling_restart_repeated", "in_progress += 1", "pass"),
    Mutant(
        "reconcile",
        "drain_unreachable_host",
        "and outcome.status.reason is not Reason.HOST_UNREACHABLE",
        "",
    ),
    Mutant(
        "reconcile",
        "drain_waits_for_other_application",
        "cause.kind in rounds.EVACUATIONS and application.moving_application",
        "False",
    ),
    Mutant("reconcile", "start_throttled_in_cluster", " or pending >= PENDING_MAX + reserve", ""),
    Mutant("reconcile", "start_throttled_on_host", "if busy or ", "if "),
    Mutant("reconcile", "start_throttled_except_failover", "PENDING_MAX + reserve", "PENDING_MAX"),
    Mutant("placement", "sick_host_avoided_by_failover", "if name not in left]", "]"),
    Mutant(
        "homes", "sick_home_avoided_by_failover", "without_unhealthy(slots, cause, names)", "names"
    ),
    Mutant("status", "unmanaged_stop_overtakes_start", " or _has_overtaken_start(slot)", ""),
    Mutant("status", "unmanaged_stop_spares_local_start", ".is_stopped and is_ours", ".is_stopped"),
    Mutant(
        "reconcile",
        "stop_repeated_after_adoption",
        "reported.phase in ACTIVE_PHASES:",
        "False:",
    ),
    Mutant(
        "reconcile", "placement_less_loaded", "0 if slot.reserved_on == attempt.host else 1", "0"
    ),
    Mutant(
        "reconcile", "unmanaged_restart", "report.highest_run_id if report is not None else 0", "0"
    ),
    Mutant("reconcile", "start_interrupted_by_host_loss", "if each.is_presumed)", "if False)"),
    Mutant(
        "reconcile",
        "start_failure_stop_other_host_joins",
        "halted_at=previous.halted_at if previous is not None else 0,",
        "",
    ),
    Mutant(
        "reconcile",
        "host_unreachable_after_repair",
        "if host.state is not HostState.REPORTING:",
        "if False:",
    ),
    Mutant("reconcile", "conflict_cancels_pending_start", "and runs == [slot.run]", ""),
    Mutant("reconcile", "disabled_before_start_arrives", "and not slot.desired.is_disabled", ""),
    Mutant(
        "reconcile",
        "conflict_stop_blocks_later_programs",
        "status.cause.kind is CauseKind.CONFLICT",
        "False",
    ),
    Mutant(
        "reconcile",
        "drain_stops_duplicate",
        "return drain_of(cluster, run)",
        "return None",
    ),
    Mutant(
        "reconcile", "drain_cancels_pending_start", "host.drain is None or bool", "True or bool"
    ),
    Mutant("homes", "colocated_reserves_in_start_order", "_start_order(slots[each])", "each"),
    Mutant(
        "homes", "colocated_leaves_room_for_requirement", "(may_add or slot.reserved_on)", "True"
    ),
    Mutant(
        "homes", "colocated_reserves_behind_requirement", "and slot.run != before.run", "and False"
    ),
    Mutant(
        "status",
        "rolling_restart_survives_start",
        "if run.stop_requested == desired.restart:",
        "if False:",
    ),
    Mutant(
        "status",
        "rolling_restart_keeps_blocked_replica",
        "if run is None or not is_final(slot, run):\n            return max",
        "if run is None or not is_final(slot, run):\n            return desired.restart or max",
    ),
    Mutant(
        "reconcile",
        "readiness_late_stop_then_crash",
        " is not None and not is_waiting",
        " is not None",
    ),
    # An orderly shutdown fails over.
    Mutant(
        "status",
        "shutdown_reported_end",
        "Reason.HOST_LOST, Reason.HOST_SHUT_DOWN)",
        "Reason.HOST_LOST)",
    ),
    Mutant(
        "status",
        "shutdown_waits_for_host",
        "if attempt.cause.kind is CauseKind.HOST_SHUT_DOWN:",
        "if False:",
    ),
    Mutant(
        "status",
        "shutdown_then_drain",
        " or drain_of(cluster, run) is not None\n    return None if is_sent",
        "\n    return None if is_sent",
    ),
    Mutant(
        "status",
        "shutdown_then_move",
        "is_sent_away = is_moved_away(slot, run) or",
        "is_sent_away =",
    ),
    Mutant(
        "reconcile", "shutdown_waits_for_whole_application", "=_last_to_stop(outcomes)", "=None"
    ),
    # An exit is judged by its circumstances. The other parts of this rule are in the run tracker.
    Mutant("status", "exit_of_server_then_reboot", "if is_left and", "if False and"),
    # Retries do not end.
    Mutant("status", "crash_sixth_restart", "limit = slot.rule.restart_limit", "limit = 5"),
    Mutant("status", "crash_restart_limit", "limit = slot.rule.restart_limit", "limit = None"),
    Mutant("status", "retry_longest_back_off", "16.0, 30.0)", "16.0, 30.0, 60.0)"),
    Mutant(
        "status",
        "retry_slows_down_for_application",
        "if attempts > SLOW_AFTER_ATTEMPTS and",
        "if False and",
    ),
    Mutant(
        "status",
        "retry_delays_no_later_program",
        "State.STARTING and run.is_retry",
        "State.STARTING and False",
    ),
    Mutant(
        "status",
        "retry_not_with_starting_stop",
        " and not is_stopped_by_failed_start(slot, cause)",
        "",
    ),
    Mutant("status", "retry_failed_starts", "shortest_s = BACK_OFF_S[1]", "shortest_s = 0.0"),
    Mutant("status", "init_job_fails", " or is_retried(slot, run.cause))", ")"),
    Mutant(
        "observe",
        "retry_taken_over_by_start",
        "is_reset = run.is_retry and",
        "is_reset = False and",
    ),
    # A service leaves a sick host.
    Mutant("status", "sick_host_third_failure", "or run.failures >= HOST_FAILURES_MAX", "or False"),
    Mutant("status", "sick_host_second_failure", "or run.failures >= HOST_FAILURES_MAX", "or True"),
    Mutant("status", "sick_host_unhealthy", " and not run.was_unhealthy", ""),
    Mutant("status", "sick_host_unhealthy_everywhere", "if is_unhealthy_there:", "if False:"),
    Mutant(
        "observe",
        "sick_host_unhealthy_for_ten_minutes",
        " and run.failures <= HOST_FAILURES_MAX",
        "",
    ),
    Mutant(
        "rounds", "sick_home", "if halt is None and application.rule.is_colocated:", "if False:"
    ),
    Mutant("homes", "sick_home_optional_program", " and slot.rule.required):", "):"),
    Mutant("homes", "sick_home_only_place", "starts, excluded=home)", "starts)"),
    Mutant(
        "homes", "sick_home_disabled_program", "any(slot.desired.is_disabled or _has", "any(_has"
    ),
    Mutant(
        "homes",
        "sick_home",
        "preferred += _places_after_failure(cluster, application, slots)",
        "pass",
    ),
    Mutant("reconcile", "sick_home_after_back_off", " or is_retried_after_move", ""),
    Mutant(
        "reconcile",
        "sick_home_after_failed_restart",
        "any(status.cause.kind is CauseKind.HOME_FAILED",
        "all(status.cause.kind is CauseKind.HOME_FAILED",
    ),
    Mutant("homes", "home_drained_during_back_off", "for o in retries}", "for o in ()}"),
    Mutant(
        "homes",
        "home_kept_despite_optional_retry",
        "_due_starts(outcomes) or {",
        "_due_starts(outcomes) | {",
    ),
    Mutant(
        "homes", "home_full_after_failed_start", "has_failed and not any(", "has_failed or any("
    ),
    Mutant("reconcile", "retry_long_after_move", " if each.status.state is not State.READY)", ")"),
    Mutant("homes", "home_full_during_back_off", "anywhere.status.deadline_s", "None"),
    # A replaced copy is stopped when its host returns.
    Mutant("reconcile", "replaced_copy_returns", "if works or", "if False and"),
    Mutant(
        "reconcile",
        "replaced_copy_until_ready",
        "run in copies and run.has_started and not run.awaits_readiness",
        "run in copies",
    ),
    Mutant("reconcile", "replaced_copy_kept_if_unhealthy", "(is_unhealthy or ", "("),
    Mutant(
        "reconcile",
        "replaced_copy_kept_if_retrying",
        " or outcome.own_status.state is State.FAILED)",
        ")",
    ),
    Mutant(
        "reconcile",
        "replaced_copy_with_user",
        "if strategy is None:",
        "if strategy in (None, ConciliationStrategy.USER):",
    ),
    Mutant(
        "reconcile",
        "conflict_manual_start",
        "in copies if each.is_replaced]",
        "in copies if each is not run]",
    ),
    Mutant(
        "observe",
        "replaced_copy_stopped_after_failover",
        "return not (reported and",
        "return not (False and",
    ),
    Mutant(
        "observe",
        "replaced_copy_stopped_before_failover",
        "0 < old.replaced_after_ms < reported.silent_ms",
        "True",
    ),
    Mutant(
        "observe",
        "replaced_copy_of_other_master",
        "not generation < run.generation < cluster.rules_at",
        "False",
    ),
    Mutant(
        "observe",
        "replaced_colocated_application",
        "return run  # the application has moved",
        "pass  # the application has moved",
    ),
    Mutant("reconcile", "replaced_colocated_while_starting", "if may_split and", "if False and"),
    Mutant("observe", "replaced_copy_replaces_lost_copy", "if is_restored and", "if False and"),
    Mutant("observe", "replaced_manual_start", " and run.generation < cause.timestamp", ""),
    Mutant("status", "readiness_extended", "reported.execution == 1", "False"),
    Mutant("status", "requires_autorestart", " or run.phase is Phase.RESTART_DUE", ""),
    Mutant("placement", "requires_autorestart_host_lost", "is_local |= ", "is_local &= "),
    Mutant("placement", "requires_autorestart_overloaded", "if is_ignored and", "if False and"),
    # New rules do not act on old failures.
    Mutant("status", "new_rules_restart_application", " and not cluster.predates_rules(run)", ""),
    Mutant("rounds", "new_rules_stop_application", " and not cluster.predates_rules(run)", ""),
    Mutant("homes", "new_rules_keep_home", "cluster.predates_rules(run)", "False"),
)
