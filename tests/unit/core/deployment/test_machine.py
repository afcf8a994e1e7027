"""The state machine of a deployment: the order of the hosts, its failures and its timeouts."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from supvisors.core.deployment.machine import DeploymentRecords, Observation, action_for, advance
from supvisors.core.deployment.submission import continued, relation_to
from supvisors.core.protocol.records import DefinitionChange, Deployment, HostStep
from supvisors.domain.deployments import (
    DeploymentState,
    Relation,
    StepAction,
    StepReport,
    StepState,
)

S = StepState
D = DeploymentState
CHANGES = (DefinitionChange("shop", "old", "new"),)

IDLE = StepReport(S.PENDING)
SERVING = StepReport(S.PENDING, restarts=("shop:web",), is_active=True)
PASSED = StepReport(S.PASSED)
CRASHED = StepReport(S.REVERTING, failure="shop:web crashed")
LATE_S = 1000.0


def deployment(states: dict[str, StepState], **fields: Any) -> DeploymentRecords:
    steps = {host: HostStep(1, host, "f", CHANGES, state=each) for host, each in states.items()}
    return DeploymentRecords(Deployment(1, 1, ("shop",), **fields), steps)


def states_of(progress: DeploymentRecords) -> dict[str, StepState]:
    return {host: step.state for host, step in progress.steps.items()}


def batches(reports: dict[str, StepReport], at_a_time: int = 1, **seen: Any) -> list[list[str]]:
    """Return the order in which hosts load a release that passes everywhere."""
    progress = deployment(dict.fromkeys(reports, S.PENDING), at_a_time=at_a_time)
    order = []
    while progress.in_state(S.PENDING):
        progress = advance(progress, Observation(reports, **seen))
        order.append([step.host for step in progress.in_state(S.LOADING)])
        reports = reports | dict.fromkeys(order[-1], PASSED)
    return order


def test_init_jobs_and_broken_hosts_come_first_and_the_standbys_last_and_together() -> None:
    broken = replace(SERVING, failing=SERVING.restarts)
    reports = {
        "standby": IDLE,
        "unaffected": replace(IDLE, is_active=True),
        "a": SERVING,
        "b": SERVING,
        "broken": broken,
        "broken too": broken,
        "job": replace(SERVING, has_init_jobs=True),
        "standby too": IDLE,
    }
    assert batches(reports) == [
        ["job"],
        ["broken", "broken too"],
        ["a"],
        ["b"],
        ["unaffected"],
        ["standby", "standby too"],
    ]


def test_the_host_of_a_store_comes_before_that_of_its_client() -> None:
    reports = {"client": SERVING, "standby": IDLE, "store": SERVING}
    assert batches(reports, dependent={"client"}) == [["store"], ["client"], ["standby"]]


def test_the_host_of_a_store_comes_before_a_migration_that_requires_it() -> None:
    reports = {"web": SERVING, "job": replace(SERVING, has_init_jobs=True), "store": SERVING}
    assert batches(reports, dependent={"web", "job"}) == [["store"], ["job"], ["web"]]


def test_hosts_that_start_a_new_replica_are_no_standbys() -> None:
    reports = dict.fromkeys("abc", IDLE)
    assert batches(reports, 2, replicating=set("abc")) == [["a", "b"], ["c"]]


@pytest.mark.parametrize(
    "seen",
    [
        Observation({"a": StepReport(S.TESTING), "b": IDLE}),
        Observation({"b": IDLE}),
        Observation({"a": PASSED}),
        Observation({"a": PASSED, "b": IDLE}, pending_start="shop:web to start"),
        Observation({"a": PASSED, "b": IDLE}, lacking_rules={"b"}),
    ],
    ids=["tested again", "silent", "next is silent", "start pending", "old rules"],
)
def test_the_next_host_waits_and_the_timeout_reverts(seen: Observation) -> None:
    progress = deployment({"a": S.PASSED, "b": S.PENDING})
    assert advance(progress, seen).steps["b"].state is S.PENDING

    late = advance(progress, replace(seen, unchanged_s=LATE_S)).deployment
    assert late.state is D.REVERTING
    assert late.reason.startswith("the timeout expired while waiting for ")


def test_a_repair_does_not_wait_for_the_start_that_hangs() -> None:
    seen = Observation({"a": SERVING}, pending_start="shop:web to start")
    assert states_of(advance(deployment({"a": S.PENDING}), seen)) == {"a": S.LOADING}


def test_a_timeout_interrupts_neither_an_init_job_nor_a_stop() -> None:
    slow = Observation({"a": StepReport(S.LOADING, is_slow=True)}, unchanged_s=LATE_S)
    progress = advance(deployment({"a": S.LOADING}), slow)
    assert (progress.deployment.state, progress.deployment.is_overdue) == (D.RUNNING, True)

    progress = advance(progress, Observation({"a": StepReport(S.STARTING)}, unchanged_s=LATE_S))
    assert (progress.deployment.state, progress.deployment.is_overdue) == (D.RUNNING, False)


def test_a_standby_to_which_the_application_has_moved_gets_a_turn_of_its_own() -> None:
    progress = advance(deployment({"a": S.PENDING}), Observation({"a": IDLE}))
    assert action_for(progress.deployment, progress.steps["a"]) is StepAction.LOAD_IF_IDLE

    progress = advance(progress, Observation({"a": SERVING}))
    assert action_for(progress.deployment, progress.steps["a"]) is StepAction.LOAD


def test_a_lost_host_is_skipped_and_takes_part_again_when_it_returns() -> None:
    progress = deployment({"a": S.PASSED, "b": S.PENDING})
    failover = Observation({"b": IDLE}, {"a": "it is down"}, pending_start="shop:web to start")
    progress = advance(progress, failover)
    assert states_of(progress) == {"a": S.SKIPPED, "b": S.PENDING}

    progress = advance(progress, Observation({"a": IDLE, "b": SERVING}))
    assert states_of(progress) == {"a": S.PENDING, "b": S.LOADING}


def test_a_deployment_that_has_lost_all_its_hosts_does_not_succeed() -> None:
    seen = Observation(away={"a": "it is down"})
    progress = advance(advance(deployment({"a": S.PASSED}), seen), seen)
    assert progress.deployment.state is D.REVERTING


@pytest.mark.parametrize("state", [S.LOADING, S.STARTING, S.TESTING])
def test_the_loss_of_the_host_under_test_fails_the_release(state: StepState) -> None:
    seen = Observation({"b": IDLE}, {"a": "it is down"})
    progress = advance(deployment({"a": state, "b": S.PENDING}), seen)

    assert (progress.deployment.state, progress.deployment.failed_on) == (D.REVERTING, "a")
    assert states_of(progress) == {"a": S.SKIPPED, "b": S.PENDING}


@pytest.mark.parametrize(
    ("waiting_for", "result"), [("", D.RUNNING), ("shop:web to become ready", D.REVERTING)]
)
def test_the_loss_of_a_standby_fails_the_release_only_if_a_program_has_started_there(
    waiting_for: str, result: DeploymentState
) -> None:
    progress = advance(
        deployment({"a": S.PENDING, "b": S.PENDING}), Observation({"a": IDLE, "b": IDLE})
    )
    starting = {"a": StepReport(S.STARTING, waiting_for), "b": StepReport(S.STARTING)}
    progress = advance(progress, Observation(starting))

    progress = advance(progress, Observation({"b": starting["b"]}, {"a": "it is down"}))
    assert progress.deployment.state is result


@pytest.mark.parametrize("state", [D.RUNNING, D.CONFIRMING])
def test_a_late_failure_reverts_the_failed_host_first_and_the_replicas_in_turn(state: D) -> None:
    progress = deployment({"a": S.PASSED, "b": S.PASSED, "c": S.PASSED}, state=state)
    progress = advance(progress, Observation({"a": PASSED, "b": CRASHED, "c": PASSED}))
    assert (progress.deployment.failed_on, progress.deployment.reason) == ("b", CRASHED.failure)

    order: list[str] = []
    while not progress.deployment.state.has_ended:
        progress = advance(progress, Observation(dict.fromkeys(order[-1:], StepReport(S.REVERTED))))
        reverting = [step.host for step in progress.in_state(S.REVERTING)]
        assert len(reverting) <= 1
        order += reverting
    assert (order, progress.deployment.state) == (["b", "a", "c"], D.REVERTED)


def test_a_host_that_has_loaded_the_files_by_itself_is_not_called_reverted() -> None:
    seen = Observation({"a": StepReport(S.REVERTED)}, with_release={"a"})
    progress = advance(deployment({"a": S.REVERTING}, state=D.REVERTING), seen)
    assert (progress.deployment.state, progress.steps["a"].state) == (D.REVERTED, S.IRREVERSIBLE)


def test_success_needs_the_confirmation_of_every_host_and_names_what_was_not_tested() -> None:
    progress = deployment({"a": S.PASSED, "b": S.PASSED})
    progress = advance(progress, Observation({"a": PASSED, "b": PASSED}))
    active = StepReport(S.CONFIRMED, tested=("shop:web",), untested=("shop:job",))
    standby = StepReport(S.CONFIRMED, untested=("shop:web", "shop:job"))

    progress = advance(progress, Observation({"a": active, "b": PASSED}))
    assert progress.deployment.state is D.CONFIRMING

    result = advance(progress, Observation({"a": active, "b": standby})).deployment
    assert (result.state, result.untested) == (D.SUCCEEDED, ("shop:job",))


def test_the_result_names_an_excused_program_whose_host_is_lost_before_it_confirms() -> None:
    excusing = replace(PASSED, still_failing=("shop:dashboard",))
    progress = deployment({"a": S.PASSED, "b": S.PASSED})
    progress = advance(progress, Observation({"a": excusing, "b": PASSED}))

    seen = Observation({"b": StepReport(S.CONFIRMED)}, away={"a": "it is down"})
    result = advance(progress, seen).deployment

    assert (result.state, result.still_failing) == (D.SUCCEEDED, ("shop:dashboard",))


def test_a_program_that_stays_down_after_the_last_host_reverts_the_release() -> None:
    progress = deployment({"a": S.PASSED})
    seen = Observation({"a": PASSED}, down="it has left shop:db down", unchanged_s=10)
    assert advance(progress, seen).deployment.state is D.RUNNING
    assert advance(progress, replace(seen, unchanged_s=40)).deployment.reason == seen.down


@pytest.mark.parametrize(
    ("state", "expected"), [(S.TESTING, D.FAILED), (S.PENDING, D.REVERTING)], ids=str
)
def test_no_revert_keeps_the_rules_only_if_a_host_has_begun(state: S, expected: D) -> None:
    report = StepReport(state, failure="it has failed")
    progress = advance(deployment({"a": state}, reverts=False), Observation({"a": report}))
    assert progress.deployment.state is expected


@pytest.mark.parametrize(
    ("has_other_files", "with_release", "is_closed"),
    [(True, set(), False), (False, {"a"}, False), (False, set(), True)],
)
def test_a_step_stays_open_while_its_host_has_anything_left_of_a_failed_release(
    has_other_files: bool, with_release: set[str], is_closed: bool
) -> None:
    progress = deployment({"a": S.SKIPPED}, state=D.REVERTED)
    assert action_for(progress.deployment, progress.steps["a"]) is StepAction.REVERT

    report = StepReport(S.REVERTED, has_other_files=has_other_files)
    progress = advance(progress, Observation({"a": report}, with_release=with_release))
    assert progress.steps["a"].is_closed is is_closed


@pytest.mark.parametrize(
    ("state", "step", "files", "expected"),
    [
        (D.RUNNING, S.STARTING, "f", Relation.ATTACHES),
        (D.RUNNING, S.STARTING, "other", Relation.REPLACES),
        (D.REVERTING, S.REVERTING, "other", Relation.REPLACES),
        (D.RUNNING, S.TESTING, "other", Relation.CONFLICTS),
        (D.REVERTED, S.REVERTED, "f", Relation.FOLLOWS),
    ],
)
def test_the_relation_of_a_second_command(
    state: D, step: S, files: str, expected: Relation
) -> None:
    submitted = [HostStep(0, "a", files, CHANGES)]
    assert relation_to(deployment({"a": step}, state=state), submitted) is expected


def test_a_release_that_was_kept_is_tested_again_without_the_excuse_of_its_own_failure() -> None:
    submitted = HostStep(0, "a", "f", were_failing=("shop:web",))
    earlier = HostStep(1, "a", "f", CHANGES)

    kept = continued(submitted, earlier, {"shop": "new"}, is_replacement=False)
    assert (kept.changes, kept.were_failing) == (CHANGES, ())
    assert continued(submitted, earlier, {"shop": "old"}, is_replacement=False) == submitted


@pytest.mark.parametrize(
    "text", ["[]", '{"state": "done"}', '{"state": "passed", "failure": 1}', "[" * 100_000]
)
def test_an_invalid_report_of_a_member_is_rejected(text: str) -> None:
    with pytest.raises(ValueError, match=r"."):
        StepReport.decode(text)


# --- scheduled jobs ----------------------------------------------------------------------------

BILLING = replace(IDLE, running_jobs=("shop:billing",), is_active=True)


def test_no_host_begins_while_an_earlier_run_of_a_job_continues_on_another() -> None:
    reports = {"web": SERVING, "jobs": replace(BILLING, has_earlier_run=True)}
    progress = deployment(dict.fromkeys(reports, S.PENDING))

    waiting = advance(progress, Observation(reports, unchanged_s=2))
    assert states_of(waiting) == {"web": S.PENDING, "jobs": S.PENDING}
    assert "shop:billing" in waiting.deployment.waiting_for

    late = advance(waiting, Observation(reports, unchanged_s=LATE_S))
    assert late.deployment.state is D.REVERTING
    assert "shop:billing" in late.deployment.reason
    assert states_of(late) == {"web": S.PENDING, "jobs": S.PENDING}


def test_a_later_run_of_a_job_delays_only_its_own_host() -> None:
    reports = {"web": SERVING, "jobs": BILLING}
    progress = advance(deployment(dict.fromkeys(reports, S.PENDING)), Observation(reports))
    assert states_of(progress) == {"web": S.LOADING, "jobs": S.PENDING}

    progress = advance(progress, Observation(reports | {"web": PASSED}))
    assert states_of(progress) == {"web": S.PASSED, "jobs": S.PENDING}

    progress = advance(progress, Observation({"web": PASSED, "jobs": IDLE}))
    assert states_of(progress) == {"web": S.PASSED, "jobs": S.LOADING}
