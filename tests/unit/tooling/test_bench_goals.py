"""A benchmark lists its missed goals at the end and returns a non-zero exit status."""

from __future__ import annotations

import math

import pytest

from bench import run, scale
from bench.goals import Goal, Scorecard

MAXIMUM = Goal("latency, ms", 5)
MINIMUM = Goal("ratio", 0.5, is_minimum=True)


def listed_misses(capsys: pytest.CaptureFixture[str]) -> list[str]:
    """Return the items of the list that ends the output."""
    return capsys.readouterr().out.rpartition("\n\n")[2].splitlines()[1:]


@pytest.mark.parametrize(
    ("goal", "values", "status"),
    [
        (MAXIMUM, [4, 5], 0),
        (MAXIMUM, [4, 5.01, 4], 1),
        (MAXIMUM, [math.nan], 1),
        (MAXIMUM, [], 1),
        (MINIMUM, [0.5, 0.6], 0),
        (MINIMUM, [0.6, 0.49], 1),
    ],
)
def test_a_goal_is_met_only_if_every_value_is_within_the_limit(
    goal: Goal, values: list[float], status: int
) -> None:
    score = Scorecard()
    assert score.check(goal, *values) == (status == 0)
    assert score.finish() == status


def test_the_summary_lists_only_missed_goals_with_value_and_limit(
    capsys: pytest.CaptureFixture[str],
) -> None:
    score = Scorecard()
    score.check(MAXIMUM, 7.25)
    score.check(MINIMUM, 1)
    assert score.finish() == 1
    _, miss = capsys.readouterr().out.strip().splitlines()
    assert {"latency,", "7.25;", "5"} <= set(miss.split())


@pytest.mark.slow
@pytest.mark.parametrize(("limit_bytes", "status"), [(10_000, 0), (1, 1)])
def test_bench_fails_only_if_a_goal_is_missed(
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    limit_bytes: int,
    status: int,
) -> None:
    # The size of a heartbeat, unlike a duration, does not depend on the load of the machine.
    monkeypatch.setattr(scale, "SIZES", (10,))
    monkeypatch.setattr(scale, "GOAL_SIZE", 10)
    monkeypatch.setattr(scale, "LIMITS", {scale.HEARTBEAT_BYTES: limit_bytes})
    assert run.main(["scale"]) == status
    # The benchmark measures two variants of each size.
    assert [scale.HEARTBEAT_BYTES in miss for miss in listed_misses(capsys)] == [
        True,
        True,
    ] * status


def test_bench_rejects_an_unknown_measurement() -> None:
    with pytest.raises(SystemExit) as raised:
        run.main(["sclae"])
    assert raised.value.code == 2
