"""Tests the health status and the grouped problems, on real cores.

Every check covers all live directors, and both the full view and the one for the cluster summary.
Actions are run through the real command handlers.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from supvisors.agent.handlers import Deferred, Immediate
from supvisors.agent.handlers.health import health_fields, with_member_warnings
from supvisors.api.table import SPECS
from supvisors.core.explain.health import PROBLEMS_MAX, PROCESSES_MAX
from supvisors.core.explain.processes import copies
from supvisors.core.protocol.inputs import ProbeReport, SetAbsence
from supvisors.domain.model import ProcessState as S
from supvisors.domain.notice import Notice
from supvisors.domain.runs import CheckOutcome
from tests.support.agent.contexts import context_for
from tests.support.command_requests import request_of
from tests.support.core.executing import ExecutingCluster
from tests.support.core.health import (
    ABSENT,
    CASES,
    CHECKED,
    DB,
    ELSEWHERE,
    HEALTHY,
    MOVING,
    OPTIONAL,
    REPLICATED,
    REQUIRED,
    WEB,
    Step,
    agreed,
    ask,
    check,
    counts_of,
    fields_of,
    levels,
    lose,
    report,
)
from tests.support.core.large import CoreWithManyPeers
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.readiness import checked, started
from tests.support.core.steps import crash


def press(cluster: ExecutingCluster, label: str) -> None:
    """Run the action with this label on the last live host, as a button of the web UI does."""
    (action,) = (
        each
        for problem in agreed(cluster)["problems"]
        for each in problem["actions"]
        if each["label"] == label
    )
    *_, host = (name for name, node in cluster.nodes.items() if node.is_up)
    spec = SPECS[action["command"]]
    params = [action["params"].get(each.name, each.default) for each in spec.parameters]
    context = context_for(cluster.view(host), cluster.nodes[host].core.rules)
    result = request_of(context, spec.name, params)
    assert isinstance(result, Deferred | Immediate)
    cluster.handle_input(
        host, result.make_input(1) if isinstance(result, Deferred) else result.input_
    )
    cluster.seconds(3)


@pytest.mark.slow
@pytest.mark.parametrize("name", CASES)
def test_all_directors_show_the_status_and_the_offered_actions_repair_it(name: str) -> None:
    case = CASES[name]
    cluster = started(db=case.db, web=case.web)
    for step in case.steps:
        step(cluster)
        cluster.seconds(3)
    found = agreed(cluster)
    assert (levels(found), tuple(p["title"] for p in found["problems"])) == case[2:4]
    for label in case.repair:
        press(cluster, label)
    if case.repair:
        found = agreed(cluster)
        assert (levels(found), found["problems"]) == (HEALTHY, [])


def test_lost_host_lists_the_processes_that_stayed_down_first_with_the_reason() -> None:
    cluster = started(db=MOVING, web=OPTIONAL)
    lose("gamma")(cluster)
    (problem,) = agreed(cluster)["problems"]
    assert (problem["id"], problem["subject"]) == ("host_down:gamma", "host:gamma")
    web, db = problem["processes"]
    assert (web["namespec"], web["has_moved"]) == (WEB, False)
    assert web["reason"].endswith("not moved because it has no failover rule")
    assert (db["namespec"], db["has_moved"], db["address"]) == (DB, True, "beta")


def test_cluster_without_a_quorum_is_down_and_offers_no_starts() -> None:
    cluster = started(db=ELSEWHERE, web=OPTIONAL)
    lose("beta", "gamma")(cluster)
    found = agreed(cluster)
    assert found["cluster_health"] == "Down"
    assert found["application_health"]["shop"] == "Degraded", "shop:web may be dead"
    assert found["problems"][-1]["title"] == "gamma is down: 1 process may still run"
    assert found["problems"][0]["cause"] == "no_master"
    assert {each["command"] for p in found["problems"] for each in p["actions"]} == {"absent"}


def test_failed_check_is_a_problem_that_a_restart_repairs() -> None:
    cluster = started(db=ELSEWHERE, web=CHECKED)
    check(CheckOutcome.LATE)(cluster)
    found = agreed(cluster)
    assert levels(found) == ("Degraded", "Degraded")
    assert [each["id"] for each in found["problems"]] == ["unhealthy:shop:web"]
    press(cluster, "Restart shop:web on gamma")
    check(CheckOutcome.PASSED)(cluster)
    assert levels(agreed(cluster)) == HEALTHY


def labels(fields: dict[str, Any]) -> list[str]:
    return [each["label"] for problem in fields["problems"] for each in problem["actions"]]


def test_application_on_a_switched_off_host_is_not_healthy_without_a_master() -> None:
    cluster = started(db=OPTIONAL, web=OPTIONAL)
    lose("beta", "gamma")(cluster)
    press(cluster, ABSENT)
    found = agreed(cluster)
    assert levels(found) == ("Down", "Degraded")
    assert "shop:web is unreachable on gamma" in [each["title"] for each in found["problems"]]


@pytest.mark.parametrize(
    "step", [ask("disable", WEB), ask("drain", "gamma"), ask("stop_process", DB)]
)
def test_restart_is_not_offered_if_the_master_would_reject_it(step: Step) -> None:
    web = replace(CHECKED, addresses=("gamma",), requires=(":db",))
    cluster = started(db=replace(ELSEWHERE, required=False), web=web)
    check(CheckOutcome.LATE)(cluster)
    step(cluster)
    cluster.seconds(3)
    found = agreed(cluster)
    assert ([each["id"] for each in found["problems"]], labels(found)) == (
        ["unhealthy:shop:web"],
        [],
    )


def test_copy_on_a_drained_host_is_not_offered_to_be_kept() -> None:
    cluster = started(db=ELSEWHERE, web=REQUIRED)
    ask("drain", "beta")(cluster)
    report("beta", S.STARTING, S.RUNNING)(cluster)
    cluster.seconds(3)
    assert labels(agreed(cluster)) == ["Keep the copy on gamma"]


@pytest.mark.slow
@pytest.mark.parametrize("kept", ["beta", "gamma"])
def test_either_copy_can_be_kept_while_a_requirement_is_down(kept: str) -> None:
    web = replace(REQUIRED, requires=(":db",))
    cluster = started(db=replace(ELSEWHERE, required=False), web=web)
    for step in (report("beta", S.STARTING, S.RUNNING), ask("stop_process", DB)):
        step(cluster)
        cluster.seconds(3)
    press(cluster, f"Keep the copy on {kept}")
    assert cluster.where(WEB) == [kept]


def test_no_start_is_offered_while_the_cluster_shuts_down() -> None:
    cluster = ManagedCluster({DB: ELSEWHERE, WEB: OPTIONAL})
    cluster.execute_all()
    cluster.report_states(WEB, "gamma", S.STARTING, S.BACKOFF, S.FATAL)
    cluster.ask_master("shutdown")
    found = fields_of(cluster.core)
    assert ([each["title"] for each in found["problems"]], labels(found)) == (
        ["shop:web is down"],
        [],
    )


def test_crash_loop_is_degraded_although_the_process_runs() -> None:
    cluster = ManagedCluster(ranks(web=1))
    cluster.execute_all()
    crash(cluster, WEB, "alpha", 2.5, times=3)
    found = fields_of(cluster.core)
    assert levels(found) == ("Degraded", "Degraded")
    assert [each["id"] for each in found["problems"]] == ["crash_loop:shop:web"]
    cluster.seconds(11)
    assert levels(fields_of(cluster.core)) == HEALTHY


@pytest.mark.parametrize(
    ("action", "name"),
    [
        ("rolling_restart", WEB),
        ("restart_process", DB),
        ("restart_application", "shop"),
        ("stop_application", "shop"),
        ("drain", "gamma"),
    ],
)
def test_requested_change_is_progressing_at_every_step(action: Any, name: str) -> None:
    cluster = ManagedCluster({DB: REQUIRED, WEB: replace(REPLICATED, start_sequence=2)})
    cluster.execute_all()
    cluster.ask_master(action, name)
    seen = set()
    while cluster.pending():
        found = fields_of(cluster.core)
        seen.add(levels(found))
        assert [each for each in found["problems"] if each["cause"] != "other"] == []
        cluster.execute_first()
    assert seen == {("Progressing", "Progressing")}
    assert levels(fields_of(cluster.core)) == HEALTHY


def test_required_process_is_down_until_its_failover_has_started_it() -> None:
    cluster = ManagedCluster({DB: MOVING, WEB: ELSEWHERE})
    cluster.execute_all()
    cluster.lose("gamma")
    found = fields_of(cluster.core)
    assert levels(found) == ("Down", "Down")
    assert [each["title"] for each in found["problems"]] == ["gamma is down: 1 process is moving"]


@pytest.mark.parametrize(("is_required", "level"), [(True, "Down"), (False, "Degraded")])
def test_outage_lasts_until_the_process_is_ready_on_its_new_host(
    is_required: bool, level: str
) -> None:
    web = replace(MOVING, readiness=CHECKED.readiness, required=is_required)
    cluster = started(db=ELSEWHERE, web=web)
    checked(cluster, WEB, "gamma", CheckOutcome.PASSED)
    lose("gamma")(cluster)
    assert levels(agreed(cluster)) == (level, level)
    checked(cluster, WEB, "beta", CheckOutcome.PASSED)
    cluster.seconds(1)
    assert levels(agreed(cluster)) == ("Degraded", "Healthy")


def test_programs_of_a_lost_host_stay_one_problem_while_it_joins_again() -> None:
    names = ["backup:backup", "camera:camera"]
    cluster = ManagedCluster({}, plain=names, only=dict.fromkeys(names, ("gamma",)))
    for name in names:
        cluster.report_states(name, "gamma", S.STARTING, S.RUNNING)
    cluster.lose("gamma")

    # Its heartbeats arrive before its process list.
    cluster.peers["gamma"].heartbeats = True
    cluster.seconds(1)

    problems = fields_of(cluster.core)["problems"]
    assert [(each["id"], each["applications"]) for each in problems] == [
        ("host_joining:gamma", ["backup", "camera"])
    ]


def test_host_that_the_masters_probe_finds_dead_is_down_until_marked_as_switched_off() -> None:
    """Only the master knows the result of the probe, and all hosts must show the same."""
    cluster = ManagedCluster({DB: MOVING})
    cluster.execute_all()
    peer = cluster.peers["gamma"]
    peer.heartbeat = replace(peer.heartbeat, probe_secret="secret")
    cluster.seconds(6)
    peer.heartbeats = False
    cluster.seconds(2)
    cluster.handle_input(ProbeReport("gamma", "gone"))
    cluster.run_for(2)
    (problem,) = fields_of(cluster.core)["problems"]
    assert problem["title"] == "gamma is down: 1 process moved"
    assert "Its supervisord died" in problem["reason"]
    assert [each["label"] for each in problem["actions"]] == [ABSENT]
    cluster.handle_input(SetAbsence("gamma"))
    found = fields_of(cluster.core)
    assert (levels(found), found["problems"]) == (HEALTHY, [])


@pytest.mark.slow
def test_problems_and_their_processes_are_bounded() -> None:
    names = [f"shop:p{number}" for number in range(PROBLEMS_MAX + 5)]
    cluster = ManagedCluster(dict.fromkeys(names, OPTIONAL))
    cluster.execute_all()
    cluster.lose("gamma")
    (problem,) = fields_of(cluster.core)["problems"]
    assert (len(problem["processes"]), problem["more"]) == (PROCESSES_MAX, 35)
    assert problem["applications"] == ["shop"]
    cluster = ManagedCluster({}, plain=names)
    for name in names:
        cluster.report_states(name, "alpha", S.STARTING, S.BACKOFF, S.FATAL)
    problems = fields_of(cluster.core)["problems"]
    assert (len(problems), problems[-1]["title"]) == (PROBLEMS_MAX, "6 more problems")


@pytest.mark.parametrize(
    ("name", "running", "expected"),
    [
        ("everything runs", 2, 2),
        ("application stopped", 0, 0),
        ("optional process stopped", 1, 1),
        ("job completed", 1, 1),
        ("required replica exited with an expected code", 2, 3),
        ("optional replica crashed and was stopped", 2, 2),
    ],
)
def test_application_counts_the_copies_that_run_and_should_run(
    name: str, running: int, expected: int
) -> None:
    case = CASES[name]
    cluster = started(db=case.db, web=case.web)
    for step in case.steps:
        step(cluster)
        cluster.seconds(3)
    assert counts_of(cluster.nodes["alpha"].core) == {"running": running, "expected": expected}


def test_summary_does_not_diagnose_processes_that_run(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = CoreWithManyPeers(5, lambda _name, step: step())
    monkeypatch.delattr(copies, "running")
    view = cluster.core.brief_view()
    assert (health_fields(view)["cluster_health"], view.processes) == ("Healthy", ())


def test_member_keeps_the_directors_status_and_adds_its_own_warnings() -> None:
    cluster = started(db=ELSEWHERE, web=OPTIONAL)
    lose("gamma")(cluster)
    relayed = {**agreed(cluster), "master": "alpha", "warnings": cluster.view("alpha").warnings}
    found = relayed | with_member_warnings(
        relayed, [Notice("disk", "the disk is full", "free some space")]
    )
    assert levels(found) == ("Degraded", "Degraded")
    assert [each["cause"] for each in found["problems"]] == ["host_down", "other"]


def test_rewording_the_warnings_changes_no_id_code_or_subject() -> None:
    cluster = started(db=ELSEWHERE, web=OPTIONAL)
    lose("gamma")(cluster)
    view = cluster.view("alpha")
    disks = [Notice("disk", f"/{n} is full", "free it", f"/{n}", "host:beta") for n in "12"]
    view = replace(view, notices=(*view.notices, *disks))
    title = "reworded. Hint: part of the title"
    reworded = replace(
        view,
        notices=tuple(replace(each, title=title) for each in view.notices),
        findings=tuple(
            each._replace(warning=each.warning and replace(each.warning, title=title))
            for each in view.findings
        ),
    )
    before, after = health_fields(view), health_fields(reworded)
    assert before["warning_details"] == after["warning_details"]
    assert [each["id"] for each in before["problems"]] == [each["id"] for each in after["problems"]]
    assert [(each["code"], each["subject"]) for each in after["problems"]] == [
        ("host_silent", "host:gamma"),
        ("disk", "host:beta"),
        ("disk", "host:beta"),
    ]
    assert (after["problems"][-1]["title"], after["problems"][-1]["hint"]) == (title, "free it")
    # The ID of a warning does not depend on others of its kind.
    alone = health_fields(replace(view, notices=(disks[1],)))
    assert alone["problems"][-1]["id"] == before["problems"][-1]["id"]
