"""Explores the states of a small cluster; see `world.py` for the properties."""

from __future__ import annotations

import pytest

from tests.golden.explorer import APPLICATIONS, EVENTS, Search, explore
from tests.golden.mutants import Mutant, load
from tests.golden.world import ViolationError

COMMANDS = ("lose commands", "repeat commands", "alpha reboots", "stop db", "start db", "move db")
HOSTS = ("alpha loses power", "alpha loses its agent", "alpha is updated", "db crashes", "restart")
PARTITIONS = ("alpha is disconnected", "hosts return", "db is stopped locally", "roll db")
REPLICAS = ("roll db", "lose commands", "alpha reboots", "db is stopped locally", "db crashes")


def all_events(application: str) -> tuple[str, ...]:
    return tuple(name for name in EVENTS if (application, name) != ("replicas", "move db"))


@pytest.mark.parametrize("application", APPLICATIONS)
def test_no_single_event_during_the_first_start_violates_a_property(application: str) -> None:
    assert explore(Search(application, 1, all_events(application), is_settled_first=False)) > 400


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


@pytest.mark.parametrize(
    ("violated", "event", "mutant"),
    [
        (
            "at most one copy",
            "drain alpha",
            Mutant("status", "", "if run is not None and slot.live_runs:", "if False:"),
        ),
        (
            "stopped stays stopped",
            "db is stopped locally",
            Mutant("status", "", "and is_stopped_by_operator(slot, run)", "and False"),
        ),
        (
            "order",
            "restart",
            Mutant("reconcile", "", "_start_order(others.in_progress) < order", "False"),
        ),
        (
            "order",
            "stop",
            Mutant("reconcile", "", "and outcome.slot.stop_order == highest", ""),
        ),
        (
            "job once",
            "start",
            Mutant("status", "", "is_repeatable and not is_final", "not is_final"),
        ),
        (
            "convergence",
            "db crashes",
            Mutant("status", "", "return failed in _REPAIRED and", "return False and"),
        ),
    ],
)
def test_exploration_detects_a_violation_of_each_property_in_broken_code(
    violated: str, event: str, mutant: Mutant
) -> None:
    with pytest.raises(ViolationError, match=f"^{violated}:"):
        explore(Search("spread", 1, (event,)), load(mutant))
