"""Tests what the core publishes and when (semantics, section 2), mostly on a single host."""

from __future__ import annotations

from typing import Literal

import pytest

from supvisors.core import Core
from supvisors.core.protocol.inputs import AgentLeaving, Input, ProcessChanged, Started, Wake
from supvisors.core.protocol.outputs import LogEntry, Publish, PublishRemoval
from supvisors.core.state.process import ProcessOnAddress
from supvisors.domain.model import (
    AddressState,
    AddressStatus,
    ApplicationState,
    ApplicationStatus,
    ExitFacts,
    ProcessEvent,
    ProcessState,
    ProcessStatus,
    SupvisorsState,
    SupvisorsStatus,
)
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import ProcessRule
from supvisors.domain.runs import CauseCode, ProcessCause
from tests.support.core.taps import Tap, as_received, bodies, notes, started, tap
from tests.support.messages import assert_mentions

S = ProcessState
AT_NS = 1_700_000_000_999_999_999
AT_S = 1_700_000_000


# --- the way to OPERATION --------------------------------------------------------------------


def test_startup_publishes_the_initialization_state_and_then_each_host_status() -> None:
    core = Core(["alpha", "beta"], "alpha")
    assert bodies(core.handle(0.0, Started())) == [
        SupvisorsStatus(SupvisorsState.INITIALIZATION),
        AddressStatus("alpha", AddressState.UNKNOWN),
        AddressStatus("beta", AddressState.UNKNOWN),
    ]


def test_single_host_reaches_operation_after_a_tick_and_then_its_snapshot() -> None:
    source = tap(web="RUNNING")
    core = Core(["alpha"], "alpha")
    core.handle(0.0, Started())

    assert bodies(core.handle(0.1, source.heartbeat(1_000))) == [
        AddressStatus("alpha", AddressState.CHECKING, 1_000, 1_001)
    ]
    assert bodies(core.handle(0.2, source.loaded())) == [
        ProcessStatus("shop", "web", S.RUNNING, True, 0, ("alpha",)),
        ApplicationStatus("shop", ApplicationState.RUNNING),
        AddressStatus("alpha", AddressState.RUNNING, 1_000, 1_001),
        SupvisorsStatus(SupvisorsState.DEPLOYMENT),
        SupvisorsStatus(SupvisorsState.OPERATION),
    ]
    assert core.view().master == "alpha"


def test_single_host_reaches_operation_after_its_snapshot_and_then_a_tick() -> None:
    source = tap()
    core = Core(["alpha"], "alpha")
    core.handle(0.0, Started())

    assert bodies(core.handle(0.1, source.loaded())) == []
    assert bodies(core.handle(0.2, source.heartbeat(1_000))) == [
        AddressStatus("alpha", AddressState.CHECKING, 1_000, 1_001),
        AddressStatus("alpha", AddressState.RUNNING, 1_000, 1_001),
        SupvisorsStatus(SupvisorsState.DEPLOYMENT),
        SupvisorsStatus(SupvisorsState.OPERATION),
    ]


def test_several_addresses_have_no_master_without_an_election() -> None:
    core = started(tap("alpha"), tap("beta"))
    assert core.view().master is None
    assert core.view().supvisors.state is SupvisorsState.INITIALIZATION
    assert [status.state.name for status in core.view().addresses] == ["RUNNING", "RUNNING"]


def test_every_state_transition_is_logged_with_a_reason() -> None:
    source = tap()
    core = Core(["alpha"], "alpha")
    core.handle(0.0, Started())
    core.handle(0.0, source.loaded())
    entries = notes(core.handle(0.0, source.heartbeat()))
    assert {entry.level for entry in entries} == {"info"}
    logged = [(entry.code, dict(entry.facts)) for entry in entries]
    causes = [facts.pop("because") for code, facts in logged if code != "master_changed"]
    assert logged == [
        ("host_state_changed", {"address": "alpha", "from": "UNKNOWN", "to": "CHECKING"}),
        ("host_state_changed", {"address": "alpha", "from": "CHECKING", "to": "RUNNING"}),
        ("master_changed", {"master": "alpha", "epoch": 1}),
        ("cluster_state_changed", {"from": "INITIALIZATION", "to": "DEPLOYMENT"}),
        ("cluster_state_changed", {"from": "DEPLOYMENT", "to": "OPERATION"}),
    ]
    assert_mentions(causes, "heartbeat", "process list", "master", "automatic starts")


# --- one change of a process -----------------------------------------------------------------


def test_change_publishes_event_process_application_and_address_in_order() -> None:
    source = tap(web="STOPPED")
    core = started(source, rules={"shop:web": ProcessRule(expected_loading=20)})
    change = source.change("shop", "web", S.STARTING, wall_ns=AT_NS, pid=12)
    assert bodies(core.handle(1.0, change)) == [
        ProcessEvent("shop", "web", S.STARTING, True, AT_S, 0, "alpha"),
        ProcessStatus("shop", "web", S.STARTING, True, AT_S, ("alpha",)),
        ApplicationStatus("shop", ApplicationState.STARTING),
        AddressStatus("alpha", AddressState.RUNNING, 1_000, 1_001, 20),
    ]


@pytest.mark.parametrize("state", list(ProcessState))
def test_the_event_has_a_pid_only_while_running_or_stopping(state: ProcessState) -> None:
    source = tap(web="STOPPED")
    core = started(source)
    event = bodies(core.handle(1.0, source.change("shop", "web", state, pid=12)))[0]
    assert isinstance(event, ProcessEvent)
    assert event.pid == (12 if state in (S.RUNNING, S.STOPPING) else 0)


def test_unexpected_exit_is_published_and_logged_with_its_details() -> None:
    source = tap(web="RUNNING")
    core = started(source)
    crash = ExitFacts(code=3, run_time_ms=250)
    outputs = core.handle(
        1.0, source.change("shop", "web", S.EXITED, expected=False, pid=12, exit_facts=crash)
    )
    assert bodies(outputs) == [
        ProcessEvent("shop", "web", S.EXITED, False, 0, 0, "alpha"),
        ProcessStatus("shop", "web", S.EXITED, False, 0, ()),
        ApplicationStatus("shop", ApplicationState.STOPPED),
    ]
    assert notes(outputs, "debug") == [
        LogEntry(
            "process changed state",
            (
                ("address", "alpha"),
                ("process", "shop:web"),
                ("from", "RUNNING"),
                ("to", "EXITED"),
                ("seq", 1),
                ("code", 3),
                ("run_time_ms", 250),
            ),
            "debug",
        )
    ]
    assert core.view().infos == (
        ProcessOnAddress(
            "alpha",
            ProcessInfo("shop", "web", S.EXITED, False, 0, 0, crash),
            cause=ProcessCause(CauseCode.CRASH, "it exited with exit code 3"),
        ),
    )


def test_event_numbers_have_no_gaps_across_group_changes() -> None:
    """Clients use the numbers to detect missing events."""
    local = tap("alpha")
    peer = tap("beta")
    core = started(local, peer)
    numbers: dict[str, list[int]] = {"alpha": [], "beta": []}
    for source in (local, peer, local, peer):
        for record in (
            source.add("office", [ProcessInfo("office", "desk", S.STOPPED)]),
            source.change("office", "desk", S.STARTING),
            source.remove("office"),
            source.change("shop", "web", S.STOPPED),
        ):
            outputs = core.handle(1.0, as_received("alpha", record))
            ids = [o.source for o in outputs if isinstance(o, Publish) and o.source]
            numbers[source.address] += [number for _, _, number in ids]
    assert numbers == {"alpha": [1, 2, 3, 4], "beta": [1, 2, 3, 4]}


def test_an_event_that_changes_no_status_is_published_alone() -> None:
    source = tap(web="RUNNING")
    core = started(source)
    outputs = core.handle(1.0, source.change("shop", "web", S.RUNNING, wall_ns=5))
    assert bodies(outputs) == [ProcessEvent("shop", "web", S.RUNNING, True, 0, 0, "alpha")]


def test_unchanged_application_status_is_not_published_again() -> None:
    source = tap(web="RUNNING", db="RUNNING")
    core = started(source)
    outputs = core.handle(1.0, source.change("shop", "db", S.STOPPED))
    assert [type(body).__name__ for body in bodies(outputs)] == ["ProcessEvent", "ProcessStatus"]


def test_event_of_an_unknown_process_adds_the_process_with_a_warning() -> None:
    source = tap(web="RUNNING")
    core = started(source)
    outputs = core.handle(1.0, source.change("shop", "db", S.FATAL))
    assert [(entry.level, entry.code, dict(entry.facts)) for entry in notes(outputs)] == [
        ("warn", "", {"address": "alpha", "process": "shop:db"}),
        ("warn", "", {"process": "shop:db", "state": "FATAL"}),
    ]
    assert bodies(outputs)[1:] == [
        ProcessStatus("shop", "db", S.FATAL),
        ApplicationStatus("shop", ApplicationState.RUNNING, minor_failure=True),
    ]


# --- lists and groups ------------------------------------------------------------------------


def test_new_snapshot_publishes_only_the_changed_statuses() -> None:
    source = tap(web="RUNNING", db="STOPPED", log="EXITED")
    core = started(source)
    source.change("shop", "db", S.STARTING)
    source.change("shop", "db", S.RUNNING, wall_ns=2_000_000_000)
    del source.known["shop", "log"]

    outputs = core.handle(1.0, source.loaded(lost=(1, 2)))
    assert bodies(outputs) == [
        ProcessStatus("shop", "db", S.RUNNING, True, 2, ("alpha",)),
        ProcessStatus("shop", "log", S.UNKNOWN),
    ]
    assert [(entry.level, entry.code, dict(entry.facts)) for entry in notes(outputs)] == [
        ("warn", "events_lost", {"address": "alpha", "first": 1, "last": 2}),
        ("info", "", {"address": "alpha", "boot": "b1", "seq": 2, "processes": 2, "changed": 2}),
    ]


def test_snapshot_does_not_publish_intermediate_application_states() -> None:
    source = tap(web="STARTING", db="FATAL")
    core = started(source)
    source.known["shop", "web"] = ProcessInfo("shop", "web", S.FATAL)
    source.known["shop", "db"] = ProcessInfo("shop", "db", S.STARTING)
    assert [type(body).__name__ for body in bodies(core.handle(1.0, source.loaded()))] == [
        "ProcessStatus",
        "ProcessStatus",
    ]


def test_snapshot_publishes_the_new_loading_of_its_host() -> None:
    source = tap(web="STOPPED")
    core = started(source, rules={"shop:web": ProcessRule(expected_loading=20)})
    source.known["shop", "web"] = ProcessInfo("shop", "web", S.RUNNING)
    last = bodies(core.handle(1.0, source.loaded()))[-1]
    assert last == AddressStatus("alpha", AddressState.RUNNING, 1_000, 1_001, 20)


def test_adding_and_removing_a_group_publishes_its_statuses() -> None:
    source = tap(web="STOPPED")
    core = started(source)
    added = core.handle(1.0, source.add("office", [ProcessInfo("office", "desk", S.RUNNING)]))
    assert bodies(added) == [
        ProcessStatus("office", "desk", S.RUNNING, True, 0, ("alpha",)),
        ApplicationStatus("office", ApplicationState.RUNNING),
    ]

    removed = core.handle(2.0, source.remove("office"))
    assert bodies(removed) == [
        ProcessStatus("office", "desk", S.UNKNOWN),
        ApplicationStatus("office", ApplicationState.STOPPED),
    ]
    assert [status.application_name for status in core.view().applications] == ["shop"]
    assert notes(added) + notes(removed) == [
        LogEntry(
            "group added",
            (("address", "alpha"), ("group", "office"), ("seq", 1), ("changed", 1)),
            code="group_added",
        ),
        LogEntry(
            "group removed",
            (("address", "alpha"), ("group", "office"), ("seq", 2), ("changed", 1)),
            code="group_removed",
        ),
    ]


def test_statuses_of_a_removed_group_are_published_again_when_it_is_readded() -> None:
    source = tap(web="STOPPED")
    core = started(source)
    core.handle(1.0, source.remove("shop"))
    outputs = core.handle(2.0, source.add("shop", [ProcessInfo("shop", "web", S.STOPPED)]))
    assert bodies(outputs) == [
        ProcessStatus("shop", "web", S.STOPPED),
        ApplicationStatus("shop", ApplicationState.STOPPED),
    ]


def test_reset_publishes_only_the_statuses_that_changed() -> None:
    source = tap(web="STOPPED", db="STOPPED")
    core = started(source)
    web = source.known["shop", "web"]
    outputs = core.handle(1.0, source.reset([web, ProcessInfo("office", "desk", S.STOPPED)]))
    assert bodies(outputs) == [
        ProcessStatus("office", "desk", S.STOPPED),
        ProcessStatus("shop", "db", S.UNKNOWN),
        ApplicationStatus("office", ApplicationState.STOPPED),
    ]


# --- time ------------------------------------------------------------------------------------


def test_address_status_is_republished_every_five_seconds_with_the_latest_timestamps() -> None:
    source = tap()
    core = started(source)
    assert core.deadline() == 5.0
    assert bodies(core.handle(3.0, source.heartbeat(4_000))) == []
    assert bodies(core.handle(4.0, source.heartbeat(5_000))) == []
    assert bodies(core.handle(4.9, Wake())) == []
    assert core.deadline() == 5.0

    refreshed = [AddressStatus("alpha", AddressState.RUNNING, 5_000, 5_001)]
    assert bodies(core.handle(5.5, Wake())) == refreshed
    assert core.deadline() == 10.5
    assert bodies(core.handle(10.5, Wake())) == refreshed


def test_first_periodic_status_refresh_is_due_five_seconds_after_startup() -> None:
    core = Core(["alpha"], "alpha")
    assert core.deadline() is None
    core.handle(2.0, Started())
    assert core.deadline() == 7.0


# --- shutdown --------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("mode", "state"),
    [("shutdown", SupvisorsState.SHUTTING_DOWN), ("reload", SupvisorsState.RESTARTING)],
)
def test_state_is_shutdown_after_supervisord_and_then_the_agent_leave(
    mode: Literal["shutdown", "reload"], state: SupvisorsState
) -> None:
    source = tap()
    core = started(source)
    assert bodies(core.handle(1.0, source.leaving(mode))) == [SupvisorsStatus(state)]
    assert bodies(core.handle(2.0, AgentLeaving())) == [SupvisorsStatus(SupvisorsState.SHUTDOWN)]
    assert core.deadline() is None


def test_state_is_unchanged_when_only_the_agent_exits() -> None:
    core = started(tap())
    outputs = core.handle(1.0, AgentLeaving())
    (entry,) = outputs
    assert isinstance(entry, LogEntry)
    assert (entry.level, entry.code, dict(entry.facts)) == ("info", "", {"state": "OPERATION"})


def test_state_returns_to_operation_when_supervisord_reloads_and_the_agent_stays_up() -> None:
    source = tap(web="STOPPED")
    core = started(source)
    core.handle(1.0, source.leaving("reload"))
    assert bodies(core.handle(2.0, source.reset(source.known.values()))) == [
        SupvisorsStatus(SupvisorsState.INITIALIZATION),
        SupvisorsStatus(SupvisorsState.DEPLOYMENT),
        SupvisorsStatus(SupvisorsState.OPERATION),
    ]


def test_shutdown_of_one_peer_does_not_change_the_cluster_state() -> None:
    alpha = tap("alpha")
    beta = tap("beta")
    core = started(alpha, beta)
    outputs = core.handle(1.0, as_received("alpha", beta.leaving("shutdown")))
    assert bodies(outputs) == []
    assert notes(outputs) == [
        LogEntry(
            "supervisord is shutting down or reloading",
            (("address", "beta"), ("mode", "shutdown")),
            code="supervisord_ending",
        )
    ]


# --- invalid inputs --------------------------------------------------------------------------


def test_inputs_of_an_unlisted_address_are_dropped_and_counted() -> None:
    core = started(tap())
    unlisted_tap = Tap("omega")
    first = core.handle(1.0, as_received("alpha", unlisted_tap.change("shop", "web", S.RUNNING)))
    assert first == [
        LogEntry(
            "message dropped: the sender is not in address_list",
            (("address", "omega"),),
            "warn",
        )
    ]
    assert core.handle(1.0, as_received("alpha", unlisted_tap.loaded())) == []
    assert core.handle(1.0, as_received("alpha", Tap("delta").heartbeat())) != []
    assert core.view().dropped == (("delta", 1), ("omega", 2))
    assert core.view().processes == ()


@pytest.mark.parametrize("input_", [Wake(), tap().heartbeat(), tap().loaded(), AgentLeaving()])
def test_input_before_started_is_an_internal_error(input_: Input) -> None:
    with pytest.raises(AssertionError, match="came out of its turn"):
        Core(["alpha"], "alpha").handle(0.0, input_)


@pytest.mark.parametrize("input_", [Wake(), Started(), AgentLeaving()])
def test_input_after_the_agent_has_left_is_an_internal_error(input_: Input) -> None:
    core = started(tap())
    core.handle(1.0, AgentLeaving())
    with pytest.raises(AssertionError):
        core.handle(2.0, input_)


def test_second_started_input_is_an_internal_error() -> None:
    with pytest.raises(AssertionError, match="came out of its turn"):
        started(tap()).handle(1.0, Started())


def records() -> list[Input]:
    """Return one record of each kind, numbered 1."""
    return [
        tap().change("shop", "web", S.RUNNING),
        tap().add("shop", []),
        tap().remove("shop"),
        tap().reset([]),
        tap().leaving("shutdown"),
    ]


@pytest.mark.parametrize("record", records(), ids=lambda record: type(record).__name__)
def test_duplicate_record_of_any_kind_is_an_internal_error(record: Input) -> None:
    core = started(tap())
    core.handle(1.0, record)
    with pytest.raises(AssertionError, match="record 1 of alpha follows record 1"):
        core.handle(1.0, record)


def test_record_before_the_snapshot_is_an_internal_error() -> None:
    core = Core(["alpha"], "alpha")
    core.handle(0.0, Started())
    with pytest.raises(AssertionError, match="before its process list was loaded"):
        core.handle(0.0, ProcessChanged("alpha", "b1", 1, 0, "shop", "web", S.RUNNING))


def test_address_list_must_be_unique_and_include_the_local_host() -> None:
    with pytest.raises(AssertionError, match="listed twice"):
        Core(["alpha", "alpha"], "alpha")
    with pytest.raises(AssertionError, match="beta is not in the address list"):
        Core(["alpha"], "beta")


def test_the_view_shows_conflicts_and_each_address_in_list_order() -> None:
    alpha = tap("alpha", web="RUNNING")
    beta = tap("beta", web="STARTING")
    core = started(beta, alpha, rules={"shop:db": ProcessRule()}, addresses=("alpha", "beta"))
    assert core.view().conflicts == ("shop:web",)
    assert core.view().processes == (
        ProcessStatus("shop", "web", S.RUNNING, True, 0, ("alpha", "beta")),
    )
    assert [seen.address for seen in core.view().infos] == ["alpha", "beta"]


@pytest.mark.parametrize("state", ["RUNNING", "STOPPED", "UNKNOWN"])
def test_removal_is_published_even_if_the_last_status_is_unchanged(state: str) -> None:
    source = tap(web=state)
    outputs = started(source).handle(1.0, source.remove("shop"))
    gone = [
        o.body
        for o in outputs
        if isinstance(o, PublishRemoval) or (isinstance(o, Publish) and o.gone)
    ]
    assert [type(body) for body in gone] == [ProcessStatus, ApplicationStatus]
