"""Explores the states of a small cluster; see `world.py` for the properties."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from supvisors.core.reconciler.model import Application, Cluster, Result, Slot
from supvisors.core.reconciler.reconcile import reconcile
from supvisors.domain.rules import RunningFailureStrategy
from supvisors.domain.runs import Phase
from tests.simulation.golden.explorer import APPLICATIONS, EVENTS, Search, explore
from tests.simulation.golden.world import ViolationError

COMMANDS = ("lose commands", "repeat commands", "alpha reboots", "stop db", "start db", "move db")
HOSTS = ("alpha loses power", "alpha loses its agent", "alpha is updated", "db crashes", "restart")
PARTITIONS = ("alpha is disconnected", "hosts return", "db is stopped locally", "roll db")
REPLICAS = ("roll db", "lose commands", "alpha reboots", "db is stopped locally", "db crashes")


def all_events(application: str) -> tuple[str, ...]:
    return tuple(name for name in EVENTS if (application, name) != ("replicas", "move db"))


@pytest.mark.slow
@pytest.mark.parametrize("application", APPLICATIONS)
def test_no_single_event_during_the_first_start_violates_a_property(application: str) -> None:
    assert explore(Search(application, 1, all_events(application), is_settled_first=False)) > 400


@pytest.mark.slow
@pytest.mark.parametrize(
    "search",
    [
        pytest.param(Search("spread", 2, COMMANDS), id="commands"),
        pytest.param(Search("together", 2, HOSTS), id="hosts"),
        pytest.param(Search("spread", 3, PARTITIONS), id="partitions"),
        pytest.param(Search("replicas", 2, REPLICAS), id="replicas"),
    ],
)
def test_related_events_in_a_running_cluster_violate_no_property(search: Search) -> None:
    assert explore(search) > 400


@pytest.mark.long("soak")
@pytest.mark.parametrize("application", APPLICATIONS)
def test_no_pair_of_events_violates_a_property(application: str) -> None:
    assert explore(Search(application, 2, all_events(application), is_settled_first=False)) > 10_000


@pytest.mark.long("soak")
@pytest.mark.parametrize("events", [COMMANDS, HOSTS], ids=["commands", "hosts"])
def test_three_related_events_violate_no_property(events: tuple[str, ...]) -> None:
    assert explore(Search("together", 3, events)) > 10_000


def _with_rule(**fields: Any) -> Callable[[Slot], Slot]:
    return lambda slot: replace(slot, rule=replace(slot.rule, **fields))


def _with_reported(phase: Phase, **fields: Any) -> Callable[[Slot], Slot]:
    def distort(slot: Slot) -> Slot:
        changed = {
            host: replace(report, run=replace(report.run, **fields))
            for host, report in slot.reports.items()
            if report.run is not None and report.run.phase is phase
        }
        return replace(slot, reports={**slot.reports, **changed})

    return distort


@pytest.mark.parametrize(
    ("violated", "event", "distort"),
    [
        (
            "at most one copy",
            "drain alpha",
            _with_reported(Phase.STOPPED_BY_COMMAND, is_alive=False),
        ),
        (
            "stopped stays stopped",
            "db is stopped locally",
            _with_reported(Phase.STOPPED_LOCALLY, stopped_at=0),
        ),
        ("order", "restart", _with_rule(start_sequence=1)),
        ("order", "stop", _with_rule(stop_sequence=1)),
        (
            "job once",
            "start",
            lambda slot: replace(slot, desired=replace(slot.desired, restart=slot.desired.start)),
        ),
        (
            "convergence",
            "db crashes",
            _with_rule(running_failure_strategy=RunningFailureStrategy.CONTINUE),
        ),
    ],
)
def test_exploration_detects_a_violation_of_each_property_if_the_input_is_distorted(
    violated: str, event: str, distort: Callable[[Slot], Slot]
) -> None:
    def misled(cluster: Cluster, application: Application) -> Result:
        slots = application.slots
        result = reconcile(cluster, replace(application, slots=tuple(map(distort, slots))))
        outcomes = (
            replace(outcome, slot=replace(outcome.slot, rule=slot.rule, reports=slot.reports))
            for slot, outcome in zip(slots, result.outcomes, strict=True)
        )
        return replace(result, outcomes=tuple(outcomes))

    with pytest.raises(ViolationError, match=f"^{violated}:"):
        explore(Search("spread", 1, (event,)), misled)
