"""Checks that the cluster leaves a paused application alone."""

from __future__ import annotations

from collections.abc import Iterator

from tests.support.checker.history import Ending, Pause, Run
from tests.support.checker.report import Property, Report, Violation
from tests.support.checker.slots import HistoryView, Slot


def check_pauses(cluster: HistoryView, report: Report) -> None:
    """Check each period from the success of `pause` until the first attempt to `resume`."""
    for pause in cluster.history.pauses:
        for slot in cluster.members(pause.application):
            for kind, at_s, what in _interventions(cluster, slot, pause):
                if pause.confirmed_s < at_s < pause.resuming_s:
                    detail = f"{what}, although it was paused at {pause.confirmed_s:.2f} s"
                    report.add(Violation(Property.PAUSE, kind, at_s, detail))


def is_kept_by_pause(cluster: HistoryView, slot: Slot, run: Run) -> bool:
    """Return whether a run began during a pause, on the host of the slot's previous run."""
    earlier = [each for each in slot.runs if each.start_s < run.start_s]
    if not earlier or earlier[-1].host != run.host:
        return False

    return any(
        pause.period.start_s <= run.start_s <= pause.period.end_s
        for pause in cluster.history.pauses
        if pause.application == slot.application
    )


def _interventions(
    cluster: HistoryView, slot: Slot, pause: Pause
) -> Iterator[tuple[str, float, str]]:
    """Yield the kind, the time and a description of each action that a pause would forbid."""
    alive = slot.alive(pause.confirmed_s)
    homes = {run.host for run in alive if run.stopping_s > pause.confirmed_s}

    for run in slot.runs:
        if cluster.is_manual(slot, run) and run.stopping_s > pause.confirmed_s:
            homes.add(run.host)
        if homes and alive and run.host not in homes:
            yield "moved", run.start_s, f"{run} has left {', '.join(sorted(homes))}"

        if run.ending is Ending.FENCED:
            yield "fenced", run.stopping_s, f"{run} was fenced"

        # This copy was replaced before the pause, which cannot reach its lost host.
        is_on_lost_host = cluster.timeline.is_partitioned(run.host, pause.confirmed_s)
        if is_on_lost_host and len(alive) > 1:
            continue

        for restart in run.health_restarts:
            yield "health-restart", restart.start_s, f"{run} was restarted as unhealthy"
