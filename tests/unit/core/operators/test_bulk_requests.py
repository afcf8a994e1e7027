"""The requests that name no program: `start --all`, `stop --all` and `start --any`."""

from __future__ import annotations

import pytest

from supvisors.core.operators.command import Command
from supvisors.core.protocol.inputs import MasterRequest
from supvisors.core.protocol.outputs import CompleteRequest
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import ApplicationRule, ProcessRule
from tests.support.core.commands import command_for, preview
from tests.support.core.fixed_rules import FixedRules
from tests.support.core.managed import ManagedCluster, S
from tests.support.messages import assert_mentions

ON_BETA = ProcessRule(start_sequence=1, required=True, addresses=("beta",))


def three_tiers() -> ManagedCluster:
    """Return a running cluster whose sequences follow neither each other nor the names."""
    cluster = ManagedCluster(
        dict.fromkeys(("web:a", "db:a", "mail:a", "manual:a"), ON_BETA),
        {
            "web": ApplicationRule(start_sequence=1, stop_sequence=2),
            "db": ApplicationRule(start_sequence=2, stop_sequence=1),
            "mail": ApplicationRule(start_sequence=3, stop_sequence=3),
            "manual": ApplicationRule(),
        },
        plain=("tool:plain",),
    )
    cluster.run_for(2)
    return cluster


def one_at_a_time(cluster: ManagedCluster, action: str) -> list[str]:
    """Return the processes in the order of their commands, which a dry run must have predicted."""
    predicted = preview(cluster.core, command_for(action)).commands
    request = cluster.ask_master(action)
    for step, command in enumerate(predicted, 1):
        assert command.step == step
        assert cluster.response(request) is None
        assert cluster.pending() == [f"{command.action} {command.namespec} at beta"]
        cluster.execute_first()
    assert cluster.response(request) == CompleteRequest(request)
    assert cluster.run_for(2) == []
    return [command.namespec for command in predicted]


def test_all_applications_stop_and_start_in_their_sequences() -> None:
    cluster = three_tiers()
    cluster.ask_master("start_application", "manual")
    cluster.ask_master("start_process", "tool:plain")
    cluster.execute_all()
    stopped = one_at_a_time(cluster, "stop_all_applications")
    assert stopped == ["mail:a", "web:a", "db:a", "manual:a"]
    assert one_at_a_time(cluster, "restart_sequence") == ["web:a", "db:a", "mail:a"]
    assert one_at_a_time(cluster, "restart_sequence") == []


def test_start_all_continues_after_a_failed_application_and_reports_it() -> None:
    cluster = three_tiers()
    one_at_a_time(cluster, "stop_all_applications")
    cluster.answers["web:a"] = (S.STARTING, S.BACKOFF, S.FATAL)
    request = cluster.ask_master("restart_sequence")
    cluster.run_for(2)
    response = cluster.response(request)
    assert response is not None
    assert response.fault == "ABNORMAL_TERMINATION"
    assert response.text.startswith("web:a")
    assert cluster.where("mail:a") == ("beta",)


def test_the_stop_of_one_application_does_not_wait_for_stop_all() -> None:
    cluster = three_tiers()
    cluster.ask_master("stop_all_applications")
    cluster.ask_master("stop_application", "db")
    assert cluster.pending() == ["stop mail:a at beta", "stop db:a at beta"]


def late_application(*, has_patterns: bool) -> ManagedCluster:
    """Return a cluster with rules for `late`, an application that no host has yet."""
    cluster = ManagedCluster({"shop:a": ON_BETA})
    applications = dict.fromkeys(("shop", "late"), ApplicationRule(start_sequence=1))
    rules = dict.fromkeys(("shop:a", "late:a"), ON_BETA)
    cluster.apply_rules(FixedRules(rules, applications, has_patterns=has_patterns))
    cluster.run_for(2)
    return cluster


def add_late_application(cluster: ManagedCluster) -> list[str]:
    """Add the group `late` on beta, and return the commands that follow."""
    cluster.deliver("beta", cluster.taps["beta"].add("late", [ProcessInfo("late", "a", S.STOPPED)]))
    return cluster.run_for(2)


@pytest.mark.parametrize("has_patterns", [False, True])
@pytest.mark.parametrize(
    "stop_all",
    [
        command_for("stop_all_applications"),
        command_for("stop_process", ("shop:a",), is_for_all=True),
    ],
    ids=["in sequence", "as without a master"],
)
def test_stop_all_also_holds_for_an_application_that_is_reported_later(
    stop_all: Command, has_patterns: bool
) -> None:
    cluster = late_application(has_patterns=has_patterns)
    cluster.handle_input(MasterRequest(100, stop_all))
    assert cluster.run_for(2) == ["stop shop:a at beta"]
    assert add_late_application(cluster) == []
    cluster.ask_master("start_application", "late")
    assert cluster.run_for(2) == ["start late:a at beta"]


@pytest.mark.parametrize(
    "stop",
    [
        command_for("stop_application", ("shop",)),
        command_for("stop_process", ("shop:a",), is_for_application=True),
    ],
    ids=["in sequence", "as without a master"],
)
def test_stop_of_an_application_also_holds_for_a_program_that_is_reported_later(
    stop: Command,
) -> None:
    cluster = ManagedCluster(dict.fromkeys(("shop:a", "shop:b"), ON_BETA), only={"shop:b": ()})
    cluster.run_for(2)
    cluster.handle_input(MasterRequest(100, stop))
    assert cluster.run_for(2) == ["stop shop:a at beta"]
    assert cluster.response(100) == CompleteRequest(100)

    infos = [ProcessInfo("shop", name, S.STOPPED) for name in "ab"]
    cluster.deliver("beta", cluster.taps["beta"].add("shop", infos))
    assert cluster.run_for(2) == []

    cluster.ask_master("start_application", "shop")
    assert cluster.run_for(2) == ["start shop:a at beta", "start shop:b at beta"]


def test_start_all_reports_an_application_that_no_host_has_and_starts_it_later() -> None:
    cluster = late_application(has_patterns=False)
    one_at_a_time(cluster, "stop_all_applications")
    request = cluster.ask_master("restart_sequence")
    assert cluster.run_for(2) == ["start shop:a at beta"]
    response = cluster.response(request)
    assert response is not None
    assert response.fault == "ABNORMAL_TERMINATION"
    assert_mentions(response.text, "late ", "no host", "reported")
    assert add_late_application(cluster) == ["start late:a at beta"]


def test_start_all_ends_the_stop_of_applications_that_a_pattern_will_match() -> None:
    cluster = late_application(has_patterns=True)
    one_at_a_time(cluster, "stop_all_applications")
    one_at_a_time(cluster, "restart_sequence")
    assert add_late_application(cluster) == ["start late:a at beta"]


def test_start_all_ends_the_stop_of_a_matched_application_that_is_no_longer_reported() -> None:
    cluster = late_application(has_patterns=True)
    one_at_a_time(cluster, "stop_all_applications")
    add_late_application(cluster)
    cluster.remove_group("beta", "late")
    cluster.run_for(2)
    one_at_a_time(cluster, "restart_sequence")
    assert add_late_application(cluster) == ["start late:a at beta"]


def pool() -> ManagedCluster:
    """Return a cluster in which only `pool:w3` and `pool:w4` are down and can start."""
    rules = {f"pool:w{number}": ProcessRule(addresses=("beta",)) for number in (4, 3, 1)}
    rules["pool:w0"] = ProcessRule(addresses=("beta",), start_sequence=1, expected_loading=10)
    rules["pool:w2"] = ProcessRule(addresses=("beta",), expected_loading=100)
    cluster = ManagedCluster(rules, plain=("supvisors_http:supvisors_http", "tool:plain"))
    cluster.run_for(2)
    cluster.set_intent("disabled", "pool:w1")
    return cluster


def start_any(cluster: ManagedCluster, number: int, pattern: str, *, wait: bool = True) -> None:
    request = command_for("start_any_process", pattern=pattern)
    cluster.handle_input(MasterRequest(number, request, wait))


@pytest.mark.parametrize(("wait", "pattern"), [(True, "ol:w"), (False, r"\d$")])
def test_simultaneous_starts_of_any_process_choose_different_ones(wait: bool, pattern: str) -> None:
    cluster = pool()
    for number in (101, 102, 103):
        start_any(cluster, number, pattern, wait=wait)
    assert (cluster.response(101) is None) == wait
    assert cluster.run_for(2) == ["start pool:w3 at beta", "start pool:w4 at beta"]
    assert cluster.response(101) == CompleteRequest(101, result="pool:w3")
    assert cluster.response(102) == CompleteRequest(102, result="pool:w4")
    response = cluster.response(103)
    assert response is not None
    assert response.fault == "FAILED"


def test_any_process_may_be_one_without_rules() -> None:
    cluster = pool()
    start_any(cluster, 101, "plain")
    start_any(cluster, 102, "plain")
    assert cluster.run_for(2) == ["start tool:plain at alpha"]
    assert cluster.response(101) == CompleteRequest(101, result="tool:plain")


@pytest.mark.parametrize(
    ("pattern", "fault", "text"),
    [
        ("supvisors", "FAILED", "no process matches"),
        ("w0", "FAILED", "running"),
        ("w1", "FAILED", "disabled"),
        ("w2", "FAILED", "no host can run it"),
        ("(w+)+", "BAD_ARGUMENTS", "too slow"),
    ],
)
def test_the_start_of_any_process_explains_why_none_started(
    pattern: str, fault: str, text: str
) -> None:
    cluster = pool()
    start_any(cluster, 101, pattern)
    response = cluster.response(101)
    assert response is not None
    assert response.fault == fault
    assert text in response.text
    assert cluster.run_for(2) == []


def test_view_of_one_application_has_its_part_of_the_whole_view() -> None:
    rules = dict.fromkeys(("mail:smtp", "shop:db", "shop:web"), ProcessRule(start_sequence=1))
    cluster = ManagedCluster(rules)
    cluster.set_intent("disabled", "mail:smtp", "shop:web")
    whole = cluster.core.view()
    own = cluster.core.application_view("shop")

    assert own.processes == whole.processes
    assert own.intents == tuple(each for each in whole.intents if each.name.startswith("shop:"))
    assert own.plans == tuple(each for each in whole.plans if each.application == "shop")
    assert own.infos == tuple(each for each in whole.infos if each.info.group == "shop")
    assert all((own.intents, own.plans, own.infos))
