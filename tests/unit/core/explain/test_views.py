"""The reconciler's result as shown in the statuses, `why`, `plans` and the history."""

from __future__ import annotations

import cProfile
from dataclasses import replace
from itertools import groupby

from supvisors.agent.dump import Dump, write_dump
from supvisors.core.protocol.outputs import LogEntry
from supvisors.core.protocol.records import Cause, CauseKind, DesiredState
from supvisors.core.reconciler.model import State
from supvisors.core.view import PlanStatus
from supvisors.domain.model import ApplicationStatus, ExitFacts, ProcessStatus
from supvisors.domain.model import ProcessState as S
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import ApplicationRule, ProcessRule, RunningFailureStrategy
from supvisors.domain.runs import BY_COMMAND
from tests.support.core.dump import read_dump
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.stage import LOCAL, of
from tests.support.core.taps import Tap, bodies
from tests.support.messages import assert_mentions

JOB = "shop:job"
DB = "shop:db"
WEB = "shop:web"
ON_REQUEST = {"shop": ApplicationRule(0)}


def published(cluster: ManagedCluster) -> list[str]:
    """Return the published states of the application, with "!" for a failure, and forget them."""
    found = [
        body.state.name + "!" * (body.major_failure or body.minor_failure)
        for body in bodies(cluster.outputs)
        if isinstance(body, ApplicationStatus)
    ]
    cluster.forget()
    return found


def states_of_db(cluster: ManagedCluster) -> list[S]:
    statuses = [body for body in bodies(cluster.outputs) if isinstance(body, ProcessStatus)]
    return [state for state, _ in groupby(s.state for s in statuses if s.process_name == "db")]


def plan_notes(cluster: ManagedCluster) -> list[tuple[str, ...]]:
    notes = [note for note in of(LogEntry, cluster.outputs) if note.code.startswith("plan_")]
    return [(note.code, *(fact for _, fact in note.facts if fact)) for note in notes]


def with_job() -> ManagedCluster:
    rules = ranks(job=1, db=2, web=3)
    rules[JOB] = replace(rules[JOB], wait_exit=True, addresses=("beta",))
    cluster = ManagedCluster(rules, ON_REQUEST)
    cluster.answers[JOB] = (S.STARTING, S.RUNNING, S.EXITED)
    cluster.forget()
    cluster.ask_master("start_application", "shop")
    cluster.execute_all()
    return cluster


def test_application_does_not_flap_between_sequences() -> None:
    cluster = with_job()
    assert published(cluster) == ["STARTING", "RUNNING"]
    cluster.ask_master("restart_application", "shop")
    cluster.execute_all()
    assert published(cluster) == ["STOPPING", "STARTING", "RUNNING"]
    cluster.ask_master("stop_application", "shop")
    cluster.execute_all()
    assert published(cluster) == ["STOPPING", "STOPPED"]


def test_completed_job_is_no_failure_after_its_host_reboots() -> None:
    cluster = with_job()
    cluster.forget()
    beta = cluster.peers["beta"]
    known = {key: ProcessInfo(*key, S.STOPPED) for key in beta.tap.known}
    beta.tap = cluster.taps["beta"] = Tap("beta", boot="b2", known=known)
    beta.boot = "2"
    cluster.seconds(1)
    cluster.handle_input(beta.fetched())
    cluster.run_for(2)
    assert cluster.status(JOB).state is S.STOPPED
    assert published(cluster) == []
    assert cluster.core.view().warnings == ()


def test_missing_replica_is_a_failure_unless_its_host_is_drained() -> None:
    cluster = ManagedCluster({WEB: ProcessRule(required=True, start_sequence=1, single=False)})
    cluster.execute_all()
    cluster.forget()
    cluster.report_states(WEB, "beta", S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    assert published(cluster) == ["RUNNING!"]
    states = {slot.replica: slot.state for slot in cluster.why(WEB).slots}
    assert states == {LOCAL: State.READY, "beta": State.STOPPED_BY_OPERATOR, "gamma": State.READY}
    assert [(i.name, i.address, i.wanted) for i in cluster.core.view().intents] == [
        (WEB, "beta", "stopped")
    ]
    cluster.set_intent("drained", "beta")
    cluster.seconds(1)
    assert published(cluster) == ["RUNNING"]


def calls_to_publish_one_outcome(programs: int) -> int:
    cluster = ManagedCluster(
        ranks(db=1, **{f"p{number}": 2 for number in range(programs)}), peers=()
    )
    orchestrator = cluster.core._orchestrator
    (outcome,) = orchestrator.control_loop.of_program(DB).values()
    profile = cProfile.Profile()
    profile.runcall(orchestrator.views.update, [outcome])
    return sum(entry.callcount for entry in profile.getstats())


def test_cost_of_publishing_one_process_result_does_not_grow_with_its_application() -> None:
    assert calls_to_publish_one_outcome(200) <= calls_to_publish_one_outcome(5) + 10


def unschedulable() -> ManagedCluster:
    rules = ranks(db=1, web=2)
    rules[DB] = replace(rules[DB], addresses=("beta",))
    cluster = ManagedCluster(rules, ON_REQUEST)
    cluster.set_intent("drained", "beta")
    cluster.forget()
    cluster.ask_master("start_application", "shop")
    return cluster


def test_unschedulable_program_is_fatal_until_it_starts() -> None:
    cluster = unschedulable()
    assert cluster.status(DB).state is S.FATAL
    assert "beta is drained" in cluster.why(DB).decided
    (slot,) = cluster.why(WEB).slots
    assert (slot.reason, slot.subject) == ("earlier_program", DB)
    assert_mentions(cluster.why(WEB).decided, DB, "FATAL", "required")
    assert slot.details == "starting_failure_strategy is ABORT (the default)"
    cluster.forget()
    cluster.set_intent("auto", "beta")
    cluster.execute_all()
    assert states_of_db(cluster) == [S.STARTING, S.RUNNING]


def test_fatal_state_of_an_unschedulable_program_does_not_hide_newer_states() -> None:
    cluster = unschedulable()
    cluster.forget()
    cluster.report_states(DB, "beta", S.STARTING, S.RUNNING, S.EXITED, cause=BY_COMMAND)
    cluster.seconds(1)
    assert states_of_db(cluster) == [S.STARTING, S.RUNNING, S.EXITED]


def test_program_at_the_restart_limit_is_fatal() -> None:
    strategy = RunningFailureStrategy.RESTART_PROCESS
    rule = ProcessRule(start_sequence=1, running_failure_strategy=strategy, restart_limit=2)
    cluster = ManagedCluster({WEB: rule})
    for _ in range(3):
        cluster.run_for(9)
        cluster.report_states(WEB, LOCAL, S.EXITED, expected=False)
    assert cluster.status(WEB).state is S.FATAL
    assert "its restart_limit is 2" in cluster.why(WEB).decided


def test_nothing_is_starting_or_unschedulable_without_a_master() -> None:
    cluster = ManagedCluster(ranks(db=1, web=2))
    assert cluster.application("shop").state.name == "STARTING"
    cluster.peers["gamma"].heartbeats = False
    cluster.lose("beta")
    view = cluster.core.view()
    assert view.master is None
    assert view.plans == ()
    assert cluster.application("shop").state.name == "STOPPED"
    assert cluster.status(WEB).state is S.STOPPED
    assert [slot.reason for slot in cluster.why(WEB).slots] == ["no_master"]


def test_plan_has_the_id_of_its_request_and_is_logged_once() -> None:
    cluster = ManagedCluster(ranks(db=1, web=2), ON_REQUEST)
    cluster.ask_master("start_application", "shop")
    why = "an operator started shop"
    assert cluster.core.view().plans == (
        PlanStatus("alpha#1", "start", "shop", (WEB,), (DB,), why, "start_application"),
    )
    cluster.execute_all()
    assert cluster.core.view().plans == ()
    logged = why, "start_application request alpha#1"
    assert plan_notes(cluster) == [
        ("plan_began", "shop", "start", *logged),
        ("plan_ended", "shop", "start", *logged),
    ]


def test_failed_plan_is_logged_with_the_reason() -> None:
    cluster = ManagedCluster(ranks(db=1, web=2))
    cluster.answers[DB] = (S.STARTING, S.BACKOFF, S.FATAL)
    cluster.execute_all()
    reason, *_, text = plan_notes(cluster)[-1]
    assert reason == "plan_failed"
    assert text.startswith("shop:db: it does not start on alpha")


def test_failed_plan_of_several_processes_names_only_the_one_that_has_failed() -> None:
    cluster = ManagedCluster(ranks(db=1, web=1), ON_REQUEST)
    cluster.answers[WEB] = (S.STARTING, S.BACKOFF, S.FATAL)
    cluster.ask_master("start_process", DB, WEB)
    cluster.execute_all()
    assert [note[:2] for note in plan_notes(cluster)] == [
        ("plan_began", f"{DB}, {WEB}"),
        ("plan_failed", WEB),
    ]


def test_overridden_plan_is_logged_with_the_later_command() -> None:
    cluster = ManagedCluster(ranks(db=1, web=2), ON_REQUEST)
    cluster.ask_master("start_application", "shop")
    cluster.ask_master("stop_application", "shop")
    assert plan_notes(cluster)[1] == (
        "plan_overridden",
        "shop",
        "start",
        "an operator started shop",
        "start_application request alpha#1",
        "an operator stopped shop",
    )


def test_stop_that_arrives_after_a_later_start_is_logged() -> None:
    cluster = ManagedCluster(ranks(web=1), ON_REQUEST)
    cluster.ask_master("start_application", "shop")
    stop = Cause(5, CauseKind.STOP_APPLICATION, "beta#9", subject="shop")
    cluster.handle_input(cluster.peers["beta"].got(DesiredState("shop", stop=stop)))
    (note,) = (each for each in of(LogEntry, cluster.outputs) if each.code == "command_overridden")
    assert dict(note.facts)["command"] == "an operator stopped shop"


def test_dump_of_a_running_cluster_is_readable_and_has_no_secrets() -> None:
    cluster = ManagedCluster(ranks(db=1, web=2), ON_REQUEST)
    cluster.ask_master("start_process", DB, argument="--password=hunter2")
    cluster.execute_all()
    cluster.report_states(
        WEB, "beta", S.STARTING, S.FATAL, exit_facts=ExitFacts(spawn_error="bad: hunter2")
    )
    snapshot, applications = cluster.core.snapshot()
    assert repr(applications).count("hunter2") == 2
    text = write_dump(Dump(snapshot, tuple(applications)))
    assert "hunter2" not in text
    (shop,) = read_dump(text).applications
    assert [slot.assignment for slot in shop.slots] == [s.assignment for s in applications[0].slots]


def test_why_command_reports_a_conflict_and_the_default_conciliation_strategy() -> None:
    cluster = ManagedCluster(ranks(db=1))
    cluster.execute_all()
    cluster.report_states(DB, "beta", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    (slot,) = cluster.why(DB).slots
    assert "also runs on beta" in slot.text
    assert "conciliation_strategy is not set" in slot.text
    assert "conciliate --keep" in slot.hint


def test_why_command_warns_that_the_state_of_an_unreachable_host_may_be_outdated() -> None:
    cluster = ManagedCluster({DB: ProcessRule(start_sequence=1, addresses=("beta",))})
    cluster.execute_all()
    for peer in cluster.peers.values():
        peer.heartbeats = False
    cluster.seconds(10)
    assert "last known state" in cluster.why(DB).slots[0].text


def test_why_command_reports_that_an_unmanaged_program_has_exited() -> None:
    cluster = ManagedCluster({}, plain=("tool:tool",))
    cluster.ask_master("start_process", "tool:tool", address="beta")
    cluster.execute_all()
    cluster.report_states("tool:tool", "beta", S.EXITED, expected=False)
    (slot,) = cluster.why("tool:tool").slots
    assert "exited or was stopped on beta" in slot.text


def test_why_command_suggests_enable_for_a_stopped_and_disabled_program() -> None:
    cluster = ManagedCluster(ranks(db=1))
    cluster.execute_all()
    cluster.set_intent("stopped", DB)
    cluster.set_intent("disabled", DB)
    cluster.execute_all()
    assert f"supvisors enable {DB}" in cluster.why(DB).slots[0].hint
