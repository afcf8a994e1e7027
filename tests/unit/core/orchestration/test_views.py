"""The reconciler's result as shown in the statuses, `why`, `plans` and the history."""

from __future__ import annotations

import cProfile
from dataclasses import replace
from itertools import groupby

from supvisors.agent.dump import Dump, read_dump, write_dump
from supvisors.core.protocol.outputs import LogEntry
from supvisors.core.protocol.records import Cause, CauseKind, DesiredState
from supvisors.core.reconciler.model import State
from supvisors.core.view import PlanStatus
from supvisors.domain.model import (
    ApplicationRule,
    ApplicationStatus,
    ExitFacts,
    ProcessInfo,
    ProcessRule,
    ProcessStatus,
    RunningFailureStrategy,
)
from supvisors.domain.model import ProcessState as S
from supvisors.domain.runs import BY_COMMAND
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.stage import LOCAL, of
from tests.support.core.taps import Tap, bodies

JOB = "shop:job"
DB = "shop:db"
WEB = "shop:web"
ON_REQUEST = {"shop": ApplicationRule(0)}


def published(it: ManagedCluster) -> list[str]:
    """Return the published states of the application, with "!" for a failure, and forget them."""
    found = [
        body.state.name + "!" * (body.major_failure or body.minor_failure)
        for body in bodies(it.outputs)
        if isinstance(body, ApplicationStatus)
    ]
    it.forget()
    return found


def states_of_db(it: ManagedCluster) -> list[S]:
    statuses = [body for body in bodies(it.outputs) if isinstance(body, ProcessStatus)]
    return [state for state, _ in groupby(s.state for s in statuses if s.process_name == "db")]


def plan_notes(it: ManagedCluster) -> list[tuple[str, ...]]:
    notes = [note for note in of(LogEntry, it.outputs) if note.code.startswith("plan_")]
    return [(note.code, *(fact for _, fact in note.facts if fact)) for note in notes]


def with_job() -> ManagedCluster:
    rules = ranks(job=1, db=2, web=3)
    rules[JOB] = replace(rules[JOB], wait_exit=True, addresses=("beta",))
    it = ManagedCluster(rules, ON_REQUEST)
    it.answers[JOB] = (S.STARTING, S.RUNNING, S.EXITED)
    it.forget()
    it.ask_master("start_application", "shop")
    it.execute_all()
    return it


def test_application_does_not_flap_between_sequences() -> None:
    it = with_job()
    assert published(it) == ["STARTING", "RUNNING"]
    it.ask_master("restart_application", "shop")
    it.execute_all()
    assert published(it) == ["STOPPING", "STARTING", "RUNNING"]
    it.ask_master("stop_application", "shop")
    it.execute_all()
    assert published(it) == ["STOPPING", "STOPPED"]


def test_completed_job_is_no_failure_after_its_host_reboots() -> None:
    it = with_job()
    it.forget()
    beta = it.peers["beta"]
    known = {key: ProcessInfo(*key, S.STOPPED) for key in beta.tap.known}
    beta.tap = it.taps["beta"] = Tap("beta", boot="b2", known=known)
    beta.boot = "2"
    it.seconds(1)
    it.handle_input(beta.fetched())
    it.run_for(2)
    assert it.status(JOB).state is S.STOPPED
    assert published(it) == []
    assert it.core.view().warnings == ()


def test_missing_replica_is_a_failure_unless_its_host_is_drained() -> None:
    it = ManagedCluster({WEB: ProcessRule(required=True, start_sequence=1, single=False)})
    it.execute_all()
    it.forget()
    it.report_states(WEB, "beta", S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    assert published(it) == ["RUNNING!"]
    states = {slot.replica: slot.state for slot in it.why(WEB).slots}
    assert states == {LOCAL: State.READY, "beta": State.STOPPED_BY_OPERATOR, "gamma": State.READY}
    assert [(i.name, i.address, i.wanted) for i in it.core.view().intents] == [
        (WEB, "beta", "stopped")
    ]
    it.set_intent("drained", "beta")
    it.seconds(1)
    assert published(it) == ["RUNNING"]


def calls_to_publish_one_outcome(programs: int) -> int:
    it = ManagedCluster(ranks(db=1, **{f"p{number}": 2 for number in range(programs)}), peers=())
    orchestrator = it.core._orchestrator
    (outcome,) = orchestrator.reconciler.of_program(DB).values()
    profile = cProfile.Profile()
    profile.runcall(orchestrator.views.update, [outcome])
    return sum(entry.callcount for entry in profile.getstats())


def test_cost_of_publishing_one_process_result_does_not_grow_with_its_application() -> None:
    assert calls_to_publish_one_outcome(200) <= calls_to_publish_one_outcome(5) + 10


def unschedulable() -> ManagedCluster:
    rules = ranks(db=1, web=2)
    rules[DB] = replace(rules[DB], addresses=("beta",))
    it = ManagedCluster(rules, ON_REQUEST)
    it.set_intent("drained", "beta")
    it.forget()
    it.ask_master("start_application", "shop")
    return it


def test_unschedulable_program_is_fatal_until_it_starts() -> None:
    it = unschedulable()
    assert it.status(DB).state is S.FATAL
    assert "beta is drained" in it.why(DB).decided
    assert it.why(WEB).decided == (
        "it waits for shop:db, which is FATAL. Not started because that program is required"
    )
    assert it.why(WEB).slots[0].details == "starting_failure_strategy is ABORT (the default)"
    it.forget()
    it.set_intent("auto", "beta")
    it.execute_all()
    assert states_of_db(it) == [S.STARTING, S.RUNNING]


def test_fatal_state_of_an_unschedulable_program_does_not_hide_newer_states() -> None:
    it = unschedulable()
    it.forget()
    it.report_states(DB, "beta", S.STARTING, S.RUNNING, S.EXITED, cause=BY_COMMAND)
    it.seconds(1)
    assert states_of_db(it) == [S.STARTING, S.RUNNING, S.EXITED]


def test_program_at_the_restart_limit_is_fatal() -> None:
    strategy = RunningFailureStrategy.RESTART_PROCESS
    rule = ProcessRule(start_sequence=1, running_failure_strategy=strategy, restart_limit=2)
    it = ManagedCluster({WEB: rule})
    for _ in range(3):
        it.run_for(9)
        it.report_states(WEB, LOCAL, S.EXITED, expected=False)
    assert it.status(WEB).state is S.FATAL
    assert "its restart_limit is 2" in it.why(WEB).decided


def test_nothing_is_starting_or_unschedulable_without_a_master() -> None:
    it = ManagedCluster(ranks(db=1, web=2))
    assert it.application("shop").state.name == "STARTING"
    it.peers["gamma"].heartbeats = False
    it.lose("beta")
    view = it.core.view()
    assert view.master is None
    assert view.plans == ()
    assert it.application("shop").state.name == "STOPPED"
    assert it.status(WEB).state is S.STOPPED
    assert [slot.reason for slot in it.why(WEB).slots] == ["no_master"]


def test_plan_has_the_id_of_its_request_and_is_logged_once() -> None:
    it = ManagedCluster(ranks(db=1, web=2), ON_REQUEST)
    it.ask_master("start_application", "shop")
    why = "an operator started shop"
    assert it.core.view().plans == (
        PlanStatus("alpha#1", "start", "shop", (WEB,), (DB,), why, "start_application"),
    )
    it.execute_all()
    assert it.core.view().plans == ()
    logged = why, "start_application request alpha#1"
    assert plan_notes(it) == [
        ("plan_began", "shop", "start", *logged),
        ("plan_ended", "shop", "start", *logged),
    ]


def test_failed_plan_is_logged_with_the_reason() -> None:
    it = ManagedCluster(ranks(db=1, web=2))
    it.answers[DB] = (S.STARTING, S.BACKOFF, S.FATAL)
    it.execute_all()
    reason, *_, text = plan_notes(it)[-1]
    assert reason == "plan_failed"
    assert text.startswith("shop:db: it does not start on alpha")


def test_overridden_plan_is_logged_with_the_later_command() -> None:
    it = ManagedCluster(ranks(db=1, web=2), ON_REQUEST)
    it.ask_master("start_application", "shop")
    it.ask_master("stop_application", "shop")
    assert plan_notes(it)[1] == (
        "plan_overridden",
        "shop",
        "start",
        "an operator started shop",
        "start_application request alpha#1",
        "an operator stopped shop",
    )


def test_stop_that_arrives_after_a_later_start_is_logged() -> None:
    it = ManagedCluster(ranks(web=1), ON_REQUEST)
    it.ask_master("start_application", "shop")
    stop = Cause(5, CauseKind.STOP_APPLICATION, "beta#9", subject="shop")
    it.handle_input(it.peers["beta"].got(DesiredState("shop", stop=stop)))
    (note,) = (each for each in of(LogEntry, it.outputs) if each.code == "command_overridden")
    assert dict(note.facts)["command"] == "an operator stopped shop"


def test_dump_of_a_running_cluster_is_readable_and_has_no_secrets() -> None:
    it = ManagedCluster(ranks(db=1, web=2), ON_REQUEST)
    it.ask_master("start_process", DB, argument="--password=hunter2")
    it.execute_all()
    it.report_states(
        WEB, "beta", S.STARTING, S.FATAL, exit_facts=ExitFacts(spawn_error="bad: hunter2")
    )
    cluster, applications = it.core.snapshot()
    assert repr(applications).count("hunter2") == 2
    text = write_dump(Dump(cluster, tuple(applications)))
    assert "hunter2" not in text
    (shop,) = read_dump(text).applications
    assert [slot.assignment for slot in shop.slots] == [s.assignment for s in applications[0].slots]


def test_why_command_reports_a_conflict_and_the_default_conciliation_strategy() -> None:
    it = ManagedCluster(ranks(db=1))
    it.execute_all()
    it.report_states(DB, "beta", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    (slot,) = it.why(DB).slots
    assert "also runs on beta" in slot.text
    assert "conciliation_strategy is not set" in slot.text
    assert "conciliate --keep" in slot.hint


def test_why_command_warns_that_the_state_of_an_unreachable_host_may_be_outdated() -> None:
    it = ManagedCluster({DB: ProcessRule(start_sequence=1, addresses=("beta",))})
    it.execute_all()
    for peer in it.peers.values():
        peer.heartbeats = False
    it.seconds(10)
    assert "last known state" in it.why(DB).slots[0].text


def test_why_command_reports_that_an_unmanaged_program_has_exited() -> None:
    it = ManagedCluster({}, plain=("tool:tool",))
    it.ask_master("start_process", "tool:tool", address="beta")
    it.execute_all()
    it.report_states("tool:tool", "beta", S.EXITED, expected=False)
    (slot,) = it.why("tool:tool").slots
    assert "exited or was stopped on beta" in slot.text


def test_why_command_suggests_enable_for_a_stopped_and_disabled_program() -> None:
    it = ManagedCluster(ranks(db=1))
    it.execute_all()
    it.set_intent("stopped", DB)
    it.set_intent("disabled", DB)
    it.execute_all()
    assert f"supvisors enable {DB}" in it.why(DB).slots[0].hint
