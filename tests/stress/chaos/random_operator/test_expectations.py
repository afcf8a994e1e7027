"""The random operator's checks reject what must not happen, and accept what may."""

from __future__ import annotations

import random

import pytest

from tests.stress.chaos.random_operator.actions import COMMANDS, LOADS, OTHERS
from tests.stress.chaos.random_operator.cluster import HOSTS
from tests.stress.chaos.random_operator.expectations import BrokenPromiseError, Expectations
from tests.stress.chaos.random_operator.observer import Copy, are_forbidden_together
from tests.stress.chaos.random_operator.releases import (
    ADDRESSES,
    EVERY_MINUTE,
    UNMANAGED,
    Quality,
    edited,
    first_release,
)
from tests.stress.chaos.random_operator.session import planned_rounds

DAY_S = 86_400.0
#: The first due time of the example's report, in a session that begins at `DAY_S`.
DUE_S = DAY_S + 2.5 * 3600
WEB = Copy("shop:web", "0", "alpha", 1)
HEALTHY = {
    *(
        Copy(p.namespec, p.version, "alpha", 1)
        for p in first_release().programs()
        if not p.schedule
    ),
    *(Copy(UNMANAGED, "0", host, 1) for host in HOSTS),
}


@pytest.fixture
def expected() -> Expectations:
    return Expectations(first_release(), DAY_S)


@pytest.mark.parametrize(
    ("webs", "differences"),
    [
        ([WEB], []),
        ([], ["shop:web runs on no host"]),
        ([WEB, WEB._replace(host="beta")], ["shop:web runs on alpha, beta"]),
        (
            [WEB._replace(version="7")],
            ["shop:web (version 7) on alpha is not of the last successful release"],
        ),
    ],
)
def test_service_must_run_once_with_the_last_successful_release(
    expected: Expectations, webs: list[Copy], differences: list[str]
) -> None:
    assert list(expected.differences([*HEALTHY - {WEB}, *webs])) == differences


def test_stopped_program_must_neither_run_nor_start_until_a_command(expected: Expectations) -> None:
    expected.has_stopped(["shop:web"], DAY_S + 5)
    assert list(expected.differences(HEALTHY)) == [f"{WEB} should be stopped"]
    expected.check_stops([("shop:web", DAY_S + 4)])
    with pytest.raises(BrokenPromiseError, match="stays stopped"):
        expected.check_stops([("shop:web", DAY_S + 6)])

    expected.may_start(["shop:web"])
    assert not [*expected.differences(HEALTHY), *expected.differences(HEALTHY - {WEB})]
    expected.has_started(["shop:web"])
    assert list(expected.differences(HEALTHY - {WEB})) == ["shop:web runs on no host"]


@pytest.mark.parametrize(
    "runs_s",
    [[DUE_S - 60], [DUE_S + 1, DUE_S + 30], [DUE_S + DAY_S + 60, DUE_S + DAY_S + 70]],
    ids=["early", "twice", "two missed runs"],
)
def test_extra_run_of_a_job_needs_a_request(expected: Expectations, runs_s: list[float]) -> None:
    runs = [("shop:report", each) for each in runs_s]
    with pytest.raises(BrokenPromiseError, match="due or requested"):
        expected.check_jobs(runs)

    expected.requests_s["shop:report"].append(runs_s[-1] - 1)
    expected.check_jobs(runs)


def test_unused_request_does_not_excuse_a_run_after_the_next_inspection(
    expected: Expectations,
) -> None:
    runs = [("shop:report", DAY_S + 11)]
    expected.requests_s["shop:report"] += [DAY_S + 10, DAY_S + 20]

    expected.drop_unused_requests(runs)

    expected.check_jobs(runs)
    with pytest.raises(BrokenPromiseError, match="due or requested"):
        expected.check_jobs([*runs, ("shop:report", DAY_S + 900)])


def deploy_schedule(expected: Expectations, schedule: str, at_s: float) -> None:
    release = first_release()
    release.sections["program:report"]["schedule"] = schedule
    expected.add_release(release, at_s)
    expected.correct = release
    expected.has_deployed(release, at_s)


@pytest.mark.parametrize("run_s", [DAY_S + 100, DAY_S + 301], ids=["before", "after"])
def test_schedule_excuses_no_due_time_outside_its_release(
    expected: Expectations, run_s: float
) -> None:
    deploy_schedule(expected, EVERY_MINUTE, DAY_S + 90)
    deploy_schedule(expected, "30 2 * * *", DAY_S + 210)

    # The second run was due before the change, and has waited for Redis.
    runs = [("shop:report", DAY_S + 121), ("shop:report", DAY_S + 255)]
    expected.check_jobs(runs)
    with pytest.raises(BrokenPromiseError, match="due or requested"):
        expected.check_jobs(sorted([*runs, ("shop:report", run_s)]))


def test_due_time_before_a_deployment_does_not_excuse_a_run_after_the_next(
    expected: Expectations,
) -> None:
    # The file was written at 110 s, but was not yet loaded when the job was first due, at 120 s.
    deploy_schedule(expected, EVERY_MINUTE, DAY_S + 110)
    deploy_schedule(expected, "30 2 * * *", DAY_S + 270)

    runs = [("shop:report", DAY_S + 181), ("shop:report", DAY_S + 241)]
    expected.check_jobs(runs)
    with pytest.raises(BrokenPromiseError, match="due or requested"):
        expected.check_jobs([*runs, ("shop:report", DAY_S + 301)])


def test_deployed_schedule_must_be_followed_until_a_stop(expected: Expectations) -> None:
    assert expected.must_run_every_minute() == set()

    deploy_schedule(expected, EVERY_MINUTE, DAY_S + 90)
    assert expected.must_run_every_minute() == {"shop:report"}

    expected.may_stop(["shop:redis"])
    assert expected.must_run_every_minute() == set()


def test_removed_program_does_not_disable_the_checks_of_an_intact_shop(
    expected: Expectations,
) -> None:
    expected.correct.remove("worker")
    expected.is_calm = True

    expected.may_stop(["shop:worker", "shop:web"])
    assert not expected.is_shop_intact()

    expected.has_started(["shop:worker", "shop:web"])
    assert expected.is_shop_intact()


def test_deployed_liveness_check_must_replace_the_old_one(expected: Expectations) -> None:
    release = first_release()
    release.sections["program:web"]["liveness"] = "http=http://127.0.0.1:8000/health?1 period=2"
    assert expected.allows_last_health_request("/health")

    expected.has_deployed(release, DAY_S)

    assert expected.allows_last_health_request("/health?1")
    assert not expected.allows_last_health_request("/health")


def test_only_the_shop_and_its_address_must_never_overlap() -> None:
    address = Copy("shop:floating_address", ADDRESSES[0], "alpha", 1)
    renamed = address._replace(namespec="shop2:floating_address", host="beta")
    unfenced = Copy("pool:pool_0", "0", "alpha", 1)
    assert are_forbidden_together(WEB, WEB._replace(host="beta"))
    assert are_forbidden_together(WEB, WEB._replace(process_group=2))
    assert are_forbidden_together(address, renamed)
    assert not are_forbidden_together(address, renamed._replace(host="alpha"))
    assert not are_forbidden_together(unfenced, unfenced._replace(host="beta"))


def test_seed_determines_its_rounds_and_a_shorter_run_repeats_their_beginning() -> None:
    rounds = list(planned_rounds(1, 600))
    shorter = list(planned_rounds(1, 20))
    assert rounds[: len(shorter)] == shorter
    assert {action for each in rounds for action in each.actions} == {*LOADS, *COMMANDS, *OTHERS}


def test_any_series_of_edits_keeps_the_programs_that_the_actions_name() -> None:
    rng = random.Random(1)
    correct = first_release()
    for number in range(1, 300):
        release = edited(correct, number, rng)
        namespecs = {each.namespec for each in release.programs()}
        assert {f"{release.shop}:web", f"{release.pool}:{release.pool}_0"} <= namespecs
        if release.quality is Quality.GOOD:
            correct = release
