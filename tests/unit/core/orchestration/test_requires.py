"""The rule `requires`, across hosts and applications."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.explain.dry_run import try_loss
from supvisors.core.reconciler.model import State
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import (
    ApplicationRule,
    Check,
    CheckKind,
    ProcessRule,
    RunningFailureStrategy,
)
from tests.support.core.commands import command_for, preview
from tests.support.core.executing import ExecutingCluster
from tests.support.core.fixed_rules import FixedRules
from tests.support.core.managed import ManagedCluster
from tests.support.core.notices import warned
from tests.support.messages import assert_mentions


def service(*requires: str, sequence: int = 1) -> ProcessRule:
    return ProcessRule(
        start_sequence=sequence,
        addresses=("beta", "gamma"),
        running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
        requires=requires,
    )


def state_of(cluster: ManagedCluster, name: str) -> State:
    return cluster.why(name).slots[0].state


def shop_and_store() -> ManagedCluster:
    """Return a running cluster in which the dependent application is evaluated first."""
    cluster = ManagedCluster({"shop:web": service("store"), "store:db": service()})
    assert cluster.execute_all() == ["start store:db at beta", "start shop:web at beta"]
    return cluster


def test_failover_waits_for_an_entry_that_was_lost_with_the_same_host() -> None:
    cluster = shop_and_store()
    cluster.answers["store:db"] = (S.STARTING,)
    cluster.lose("beta")
    assert cluster.run_for(5) == ["start store:db at gamma"]
    assert state_of(cluster, "shop:web") is State.WAITING
    assert any("shop:web requires store" in plan.why for plan in cluster.core.view().plans)
    cluster.report_states("store:db", "gamma", S.RUNNING)
    assert cluster.execute_all() == ["start shop:web at gamma"]


def test_plan_lists_a_waiting_program_whose_start_with_supervisorctl_is_repeated() -> None:
    cluster = ManagedCluster({"shop:db": service(), "shop:web": service(sequence=2)})
    cluster.execute_all()
    cluster.set_intent("stopped", "shop:web")
    cluster.run_for(2)
    assert cluster.taps["beta"].runs.start_manually("shop:web") is None
    cluster.report_states("shop:web", "beta", S.STARTING)
    cluster.run_for(2)

    cluster.answers["shop:db"] = (S.STARTING,)
    cluster.lose("beta")
    assert cluster.run_for(5) == ["start shop:db at gamma"]
    assert state_of(cluster, "shop:web") is State.WAITING
    assert any("shop:web" in plan.waiting for plan in cluster.core.view().plans)


def test_application_explanation_names_what_each_process_waits_for_now() -> None:
    rules = {f"shop:{name}": service(sequence=n) for n, name in enumerate("abc", 1)}
    cluster = ManagedCluster(rules | {"shop:d": service("yard", sequence=3)}, plain=["yard:gate"])
    for name in rules:
        cluster.answers[name] = (S.STARTING,)

    def subjects() -> dict[str, str]:
        cluster.run_for(1)
        found = cluster.core.why_application("shop")
        return {name: each.subject for name, each in found.items() if each and each.subject}

    assert subjects()["shop:c"] == "shop:a"
    cluster.report_states("shop:a", "beta", S.RUNNING)
    assert subjects()["shop:c"] == "shop:b"
    cluster.report_states("shop:b", "beta", S.RUNNING)
    assert subjects()["shop:d"] == "yard"
    assert list(cluster.core.why_application("yard")) == ["yard:gate"]
    assert not cluster.core.why_application("unknown")


def test_failover_waits_for_an_init_job_of_the_same_sequence_to_run_again() -> None:
    job = replace(service(), wait_exit=True)
    cluster = ManagedCluster({"shop:app": service(":init"), "shop:init": job})
    cluster.execute_all()
    cluster.report_states("shop:init", "beta", S.EXITED)
    assert cluster.execute_all() == ["start shop:app at beta"]
    cluster.lose("beta")
    assert cluster.run_for(5) == ["start shop:init at gamma"]


def test_recovery_waits_while_supervisor_restarts_the_entry() -> None:
    cluster = shop_and_store()
    cluster.report_states("store:db", "beta", S.EXITED, expected=False, again=True)
    cluster.report_states("store:db", "beta", S.STARTING)
    cluster.report_states("shop:web", "beta", S.EXITED, expected=False)
    assert cluster.run_for(3) == []
    cluster.report_states("store:db", "beta", S.RUNNING)
    assert cluster.execute_all() == ["start shop:web at beta"]


@pytest.mark.parametrize("entry", ["yard", "yard:gate"])
def test_unmanaged_entry_blocks_its_dependent_and_no_other_application(entry: str) -> None:
    rules = {"shop:web": service(entry), "mail:queue": service()}
    cluster = ManagedCluster(rules, {"mail": ApplicationRule(2)}, plain=["yard:gate"])
    assert cluster.run_for(2) == ["start mail:queue at beta"]
    assert cluster.supvisors == "OPERATION"
    assert state_of(cluster, "shop:web") is State.BLOCKED
    assert any(f"requires {entry}," in w.title for w in warned(cluster.core.view(), "process_down"))
    cluster.report_states("yard:gate", "gamma", S.STARTING)
    assert state_of(cluster, "shop:web") is State.WAITING
    cluster.report_states("yard:gate", "gamma", S.RUNNING)
    assert cluster.execute_all() == ["start shop:web at beta"]


@pytest.mark.parametrize(
    ("action", "name", "address"),
    [
        ("restart_application", "shop", ""),
        ("restart_process", "shop:web", ""),
        ("rolling_restart", "shop:web", ""),
        ("move", "shop:web", "gamma"),
    ],
)
def test_rejects_a_restart_whose_entry_is_stopped(action: str, name: str, address: str) -> None:
    cluster = shop_and_store()
    cluster.ask_master("stop_application", "store")
    assert cluster.run_for(1) == ["stop store:db at beta"]
    intents = cluster.core.view().intents
    response = cluster.response(cluster.ask_master(action, name, address=address))
    assert response is not None
    assert response.fault == "FAILED"
    for fact in ("shop:web", "requires store", "store:db is STOPPED", "supvisors start store"):
        assert fact in response.text
    assert cluster.run_for(2) == []
    assert cluster.core.view().intents == intents


@pytest.mark.parametrize("action", ["stop_all_applications", "shutdown"])
@pytest.mark.parametrize("dependent", ["shop:web", "yard:web"])
def test_dependent_application_stops_first_if_the_stop_sequences_are_equal(
    action: str, dependent: str
) -> None:
    cluster = ManagedCluster({dependent: service("store:db"), "store:db": service()})
    cluster.run_for(2)
    request = command_for("stop_all_applications")
    planned = preview(cluster.core, request).commands
    assert [(each.step, each.namespec) for each in planned] == [(1, dependent), (2, "store:db")]
    cluster.ask_master(action)
    assert cluster.pending() == [f"stop {dependent} at beta"]
    cluster.execute_first()
    assert cluster.pending() == ["stop store:db at beta"]


def test_start_all_starts_the_other_applications_and_reports_the_blocked_program() -> None:
    rules = {"shop:web": service("store"), "store:db": service(), "mail:queue": service()}
    cluster = ManagedCluster(rules, {"mail": ApplicationRule(2)})
    cluster.run_for(2)
    cluster.ask_master("stop_all_applications")
    cluster.set_intent("disabled", "store:db")
    cluster.run_for(2)
    request = cluster.ask_master("restart_sequence")
    assert cluster.run_for(2) == ["start mail:queue at beta"]
    response = cluster.response(request)
    assert response is not None
    assert response.fault == "ABNORMAL_TERMINATION"
    assert_mentions(response.text, "requires store", "store:db", "STOPPED", "disabled")


def test_accepts_a_start_that_also_starts_the_entry() -> None:
    rules = {"shop:app": service(":db"), "shop:db": service(), "shop:log": service(sequence=2)}
    cluster = ManagedCluster(rules, {"shop": ApplicationRule(0)})
    rejected = cluster.response(cluster.ask_master("start_process", "shop:app"))
    assert rejected is not None
    assert rejected.fault == "FAILED"
    order = ["shop:db", "shop:app", "shop:log"]
    request = command_for("start_application", ("shop",))
    planned = preview(cluster.core, request).commands
    assert [each.namespec for each in planned] == order
    accepted = cluster.ask_master("start_application", "shop")
    assert cluster.run_for(1) == [f"start {name} at beta" for name in order]
    response = cluster.response(accepted)
    assert response is not None
    assert response.fault == ""


def test_accepts_a_start_that_cancels_the_pending_stop_of_the_entry() -> None:
    cluster = ManagedCluster({"shop:db": service(), "shop:web": service(":db", sequence=2)})
    cluster.run_for(2)
    cluster.ask_master("stop_application", "shop")
    assert cluster.pending() == ["stop shop:web at beta"]

    request = cluster.ask_master("start_application", "shop")
    assert cluster.run_for(2) == ["stop shop:web at beta", "start shop:web at beta"]
    response = cluster.response(request)
    assert response is not None
    assert response.fault == ""


def test_entry_behind_its_dependent_in_another_application_causes_no_deadlock() -> None:
    rules = {
        "shop:web": service("lab:probe"),
        "lab:probe": service("mail:queue"),
        "mail:queue": service(),
    }
    cluster = ManagedCluster(rules, {"lab": ApplicationRule(1), "mail": ApplicationRule(2)})
    order = ["mail:queue", "lab:probe", "shop:web"]
    assert cluster.run_for(1) == [f"start {name} at beta" for name in order]


def test_programs_that_require_each_other_are_blocked() -> None:
    cluster = ManagedCluster({"shop:web": service("store"), "store:db": service("shop")})
    assert cluster.run_for(2) == []
    assert cluster.supvisors == "OPERATION"


def test_reload_that_changes_the_entry_starts_a_blocked_program() -> None:
    rules = {"shop:web": service("nowhere"), "store:db": service()}
    cluster = ManagedCluster(rules)
    assert cluster.run_for(1) == ["start store:db at beta"]
    assert "not configured" in cluster.why("shop:web").slots[0].text
    applications = dict.fromkeys(("shop", "store"), ApplicationRule(1))
    cluster.apply_rules(FixedRules({**rules, "shop:web": service("store")}, applications))
    assert cluster.run_for(1) == ["start shop:web at beta"]


def test_dry_run_of_a_loss_shows_a_dependent_of_an_unmanaged_program_as_down() -> None:
    cluster = ManagedCluster({"shop:web": service("yard:gate")}, plain=["yard:gate"])
    cluster.report_states("yard:gate", "beta", S.STARTING, S.RUNNING)
    cluster.run_for(1)
    outcome = try_loss(cluster.core.view(), cluster.core.snapshot, "beta")
    assert outcome.commands == ()
    assert "shop:web" in outcome.down
    assert any("requires yard:gate" in problem for problem in outcome.problems)


@pytest.mark.parametrize("host", ["alpha", "member"])
def test_every_host_knows_whether_the_entries_of_its_programs_are_met(host: str) -> None:
    liveness = Check(CheckKind.TCP, "127.0.0.1:80")
    rules = {
        "shop:db": ProcessRule(start_sequence=1, addresses=("alpha",)),
        "shop:web": ProcessRule(
            start_sequence=2, addresses=(host,), liveness=liveness, requires=(":db",)
        ),
    }
    cluster = ExecutingCluster("alpha", "member", directors=["alpha"], is_star=True, rules=rules)
    core = cluster.nodes[host].core
    cluster.seconds(3)
    assert not core.has_unmet_requires("shop:web")
    cluster.report_states("shop:db", "alpha", S.EXITED, expected=False, again=True)
    cluster.seconds(2)
    assert core.has_unmet_requires("shop:web")
    cluster.report_states("shop:db", "alpha", S.STARTING, S.RUNNING)
    cluster.seconds(2)
    assert not core.has_unmet_requires("shop:web")
