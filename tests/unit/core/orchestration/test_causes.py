"""Tests the cause code and the previous host in the facts of events and process statuses."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.protocol.messages import PublishedEvent
from supvisors.core.protocol.outputs import Publish
from supvisors.domain.model import ExitFacts, ProcessEvent, ProcessFacts, ProcessStatus
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import ProcessRule, RunningFailureStrategy
from supvisors.domain.runs import BY_COMMAND, CauseCode, ProcessCause
from tests.support.core.managed import ManagedCluster
from tests.support.core.stage import LOCAL

WEB = "shop:web"
F = RunningFailureStrategy
SERVICE = ProcessRule(
    start_sequence=1,
    addresses=("beta", "gamma", LOCAL),
    running_failure_strategy=F.RESTART_PROCESS,
)


def started(**rules: ProcessRule) -> ManagedCluster:
    cluster = ManagedCluster({f"shop:{name}": rule for name, rule in rules.items()})
    cluster.execute_all()
    return cluster


def events(cluster: ManagedCluster, name: str = "web") -> list[tuple[str, str, str, str]]:
    """Return the host, state, cause and previous host of each published event of a process."""
    return [
        (each.body.address, each.body.state.name, each.facts.cause, each.facts.previous_address)
        for each in cluster.outputs
        if isinstance(each, Publish) and isinstance(each.body, ProcessEvent)
        if each.facts and each.body.name == name
    ]


def status_facts(cluster: ManagedCluster) -> ProcessFacts:
    """Return the facts of the last published process status."""
    return [
        each.facts
        for each in cluster.outputs
        if isinstance(each, Publish) and isinstance(each.body, ProcessStatus) and each.facts
    ][-1]


def test_first_start_is_automatic_and_has_no_previous_host() -> None:
    assert events(started(web=SERVICE)) == [
        ("beta", "STARTING", "automatic", ""),
        ("beta", "RUNNING", "automatic", ""),
    ]


def test_start_after_the_loss_of_a_host_names_that_host() -> None:
    cluster = started(web=SERVICE)
    cluster.lose("beta")
    assert status_facts(cluster).cause == "host_lost"
    cluster.execute_all()
    assert events(cluster)[-1] == ("gamma", "RUNNING", "host_lost", "beta")
    assert (status_facts(cluster).cause, status_facts(cluster).previous_address) == (
        "host_lost",
        "beta",
    )


def test_failed_start_does_not_become_the_previous_host() -> None:
    cluster = started(web=SERVICE)
    cluster.answers[f"{WEB} at gamma"] = (S.STARTING, S.BACKOFF, S.FATAL)
    cluster.lose("beta")
    cluster.run_for(3)
    assert ("gamma", "FATAL", "crash", "") in events(cluster)
    assert events(cluster)[-1] == (LOCAL, "RUNNING", "host_lost", "beta")


def test_application_that_restarts_for_a_lost_host_has_that_cause() -> None:
    web = replace(SERVICE, running_failure_strategy=F.RESTART_APPLICATION)
    cluster = started(web=web, db=ProcessRule(start_sequence=1))
    cluster.lose("beta")
    cluster.run_for(3)
    assert events(cluster)[-1] == ("gamma", "RUNNING", "host_lost", "beta")
    assert events(cluster, "db")[-3:-1] == [
        (LOCAL, "STOPPED", "host_lost", ""),
        (LOCAL, "STARTING", "host_lost", ""),
    ]


def test_drain_sets_the_previous_host_only_on_the_start() -> None:
    cluster = started(web=SERVICE)
    cluster.set_intent("drained", "beta")
    cluster.run_for(2)
    assert events(cluster)[2:] == [
        ("beta", "STOPPING", "operator", ""),
        ("beta", "STOPPED", "operator", ""),
        ("gamma", "STARTING", "operator", "beta"),
        ("gamma", "RUNNING", "operator", "beta"),
    ]


def test_process_that_is_not_moved_from_its_lost_host_keeps_the_cause() -> None:
    cluster = started(web=replace(SERVICE, addresses=("beta",)))
    cluster.lose("beta")
    cluster.run_for(3)
    assert (cluster.status(WEB).state, status_facts(cluster).cause) == (S.FATAL, "host_lost")


@pytest.mark.parametrize(
    ("ended", "has_failover", "cause", "reason"),
    [
        (ExitFacts(signal=9), False, "crash", "it was killed by signal 9"),
        (ExitFacts(code=3), False, "crash", "it exited with exit code 3"),
        (ExitFacts(code=0), False, "completed", "it exited with exit code 0"),
        (ExitFacts(code=0), True, "crash", "it exited with exit code 0"),
    ],
)
def test_exit_has_its_own_cause(
    ended: ExitFacts, has_failover: bool, cause: str, reason: str
) -> None:
    cluster = started(web=replace(SERVICE, has_failover=has_failover))
    cluster.forget()
    expected = ended.code == 0
    cluster.report_states(
        WEB, "beta", S.EXITED, cause=BY_COMMAND, expected=expected, exit_facts=ended
    )
    event, status = [each.facts for each in cluster.outputs if isinstance(each, Publish)][:2]
    assert event == status
    assert event is not None
    assert (event.cause, event.reason) == (cause, reason)


def test_normal_exit_of_a_worker_that_supervisor_restarts_is_no_crash() -> None:
    cluster = started(web=replace(SERVICE, has_failover=True))
    cluster.report_states(WEB, "beta", S.EXITED, again=True, exit_facts=ExitFacts(code=0))
    assert events(cluster)[-1] == ("beta", "EXITED", "completed", "")


def test_restart_by_the_master_after_a_crash_is_a_recovery() -> None:
    cluster = started(web=SERVICE)
    cluster.report_states(WEB, "beta", S.EXITED, expected=False)
    cluster.run_for(3)
    assert events(cluster)[-1] == ("beta", "RUNNING", "recovery", "")


def test_running_status_does_not_have_the_cause_of_a_crash_on_another_host() -> None:
    cluster = ManagedCluster({}, plain=[WEB])
    moved = ProcessCause(CauseCode.OPERATOR, "moved", previous_address=LOCAL)
    cluster.report_states(WEB, "gamma", S.STARTING, S.RUNNING, cause=moved)
    cluster.report_states(WEB, "beta", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    cluster.report_states(WEB, "beta", S.EXITED, expected=False)
    assert (status_facts(cluster).cause, status_facts(cluster).previous_address) == (
        "operator",
        LOCAL,
    )


def test_recovered_event_keeps_its_cause_and_previous_host() -> None:
    facts = ProcessFacts(signal=9, reason="moved", cause="host_lost", previous_address="beta")
    event = ProcessEvent("shop", "web", S.RUNNING, True, 5, 7, "gamma")
    assert PublishedEvent.of(1, event, facts).facts == facts
