"""Checks a history against the promises of the orchestration (docs/internals/checker.md).

The checker is independent of what it checks. It imports nothing from `supvisors.core`, and it
never sees the state of an agent, a log line or the text of a message.
"""

from __future__ import annotations

from tests.support.checker.availability import check_availability
from tests.support.checker.causes import Causes
from tests.support.checker.commands import check_command_results, check_commands_finish
from tests.support.checker.convergence import check_convergence
from tests.support.checker.deployments import check_deployments, check_deployments_proceed
from tests.support.checker.health import check_health
from tests.support.checker.history import History
from tests.support.checker.move_after import check_move_after
from tests.support.checker.no_harm import check_no_harm
from tests.support.checker.ordering import (
    check_application_order,
    check_rolling_restarts,
    check_start_order,
    check_stop_order,
)
from tests.support.checker.pauses import check_pauses
from tests.support.checker.placement import check_placement
from tests.support.checker.report import Report
from tests.support.checker.safety import check_causes, check_one_copy, check_stops_hold
from tests.support.checker.slots import HistoryView


def check(history: History, now_s: float) -> Report:
    """Return the violations of a history that is complete up to `now_s`.

    Call this after all faults have ended, apart from hosts that stay down or sick, and again later
    for as long as a violation is open.
    """
    cluster = HistoryView(history, now_s)
    causes = Causes(cluster)
    report = Report()
    _check_what_always_holds(cluster, causes, report)

    outside_storms = Report(ignored=history.storms)
    _check_order_causes_and_timing(cluster, causes, outside_storms)
    report.violations += outside_storms.violations
    report.exemptions += outside_storms.exemptions

    report.violations.sort(key=lambda violation: violation.at_s)
    return report


def _check_what_always_holds(cluster: HistoryView, causes: Causes, report: Report) -> None:
    check_one_copy(cluster, report)
    check_stops_hold(cluster, report)
    check_pauses(cluster, report)

    # Once the faults have ended, the cluster converges.
    check_convergence(cluster, causes, report)
    check_availability(cluster, causes, report)
    check_commands_finish(cluster, causes, report)
    check_deployments(cluster, report)


def _check_order_causes_and_timing(cluster: HistoryView, causes: Causes, report: Report) -> None:
    """Check the properties that depend on what the master knew, which a storm leaves open."""
    check_causes(cluster, causes, report)
    check_start_order(cluster, causes, report)
    check_stop_order(cluster, causes, report)
    check_application_order(cluster, causes, report)
    check_rolling_restarts(cluster, causes, report)
    check_placement(cluster, causes, report)
    check_health(cluster, causes, report)
    check_command_results(cluster, report)
    check_no_harm(cluster, causes, report)
    check_move_after(cluster, report)
    check_deployments_proceed(cluster, report)
