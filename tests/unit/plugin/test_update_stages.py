"""The promises that a host's table of stages keeps for every order of events."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.plugin.update.stages import REVERSAL, TRIAL, Event, Progress, Stage


def reachable(stage: Stage, *, without: Event | None = None) -> list[Progress]:
    found = [Progress(stage, is_pinned=False)]
    for progress in found:
        for event in Event:
            if event is without or not progress.accepts(event):
                continue
            following = replace(progress)
            following.transition(event)
            if following not in found:
                found.append(following)
    return found


def test_every_stage_can_be_reached() -> None:
    assert {each.stage for each in reachable(Stage.PREPARED)} == set(Stage)


@pytest.mark.parametrize("stage", [*REVERSAL, Stage.REVERTED, Stage.KEPT])
def test_release_is_never_loaded_after_a_reversal_or_the_end(stage: Stage) -> None:
    assert {each.stage for each in reachable(stage)}.isdisjoint({*TRIAL, Stage.CONFIRMED})


def test_release_is_confirmed_only_after_the_master_has_started_it() -> None:
    unsettled = reachable(Stage.PREPARED, without=Event.SETTLE)
    assert Stage.CONFIRMED not in {each.stage for each in unsettled}


def test_programs_are_pinned_exactly_until_their_definitions_are_proven() -> None:
    for progress in reachable(Stage.PREPARED, without=Event.UNPIN):
        if progress.stage is not Stage.KEPT:
            assert progress.is_pinned == (progress.stage in (*TRIAL, *REVERSAL)), progress
