"""The grouping of entries into incidents, and what a summary may claim. Times are in seconds."""

from __future__ import annotations

import cProfile
import math
from collections.abc import Callable
from dataclasses import replace
from itertools import chain
from typing import Any

import pytest

from supvisors.domain.model import ProcessEvent, ProcessState
from supvisors.journal.incidents import Entry, find_incidents
from supvisors.journal.records import HistoryEntry
from supvisors.wire.dialect2 import RecordMessage


def entry(at_s: float, kind: str, who: str, **fields: Any) -> Entry:
    return Entry(round(1000 * at_s), kind, who, **fields)


def host(at_s: float, name: str, state: str = "SILENT", cause: str = "inactive") -> Entry:
    change = entry(at_s, "address", name, code="host_state_changed", state=state, cause=cause)
    return replace(change, first_ms=change.date_ms - 3000)


def lost(at_s: float, name: str = "shop:db", address: str = "beta") -> Entry:
    code = "process_presumed_ended"
    return entry(at_s, "process", name, code=code, cause="host_lost", address=address)


def event(at_s: float, state: str, on: str, cause: str, left: str = "", **fields: Any) -> Entry:
    who = fields.pop("who", "shop:db")
    return entry(at_s, "event", who, state=state, host=on, cause=cause, address=left, **fields)


def outage(began_s: int, ended_s: float) -> Entry:
    return entry(ended_s, "outage", "shop", code="outage_ended", first_ms=1000 * began_s)


def intent(at_s: float, name: str, state: str) -> Entry:
    why = f"an operator {state} {name}"
    fields = {"state": state, "why": why, "command": f"{state} {name}", "targets": (name,)}
    return entry(at_s, "operator", name, code="intent_received", **fields)


def plan(began_s: float, ended_s: float, command: str, name: str, why: str = "") -> list[Entry]:
    fields = {"cause": "operator", "why": why or command, "command": command, "targets": (name,)}
    return [
        entry(began_s, "plan", name, code="plan_began", **fields),
        entry(ended_s, "plan", name, code="plan_ended", **fields),
    ]


def crashes(first_s: int, last_s: int, count: int) -> Entry:
    loop = entry(last_s, "crash", "shop:db", what="crashed", address="beta")
    return replace(loop, count=count, first_ms=1000 * first_s)


def crash_and_restart(at_s: int) -> list[Entry]:
    return [
        event(at_s, "EXITED", "beta", "crash"),
        event(at_s, "STARTING", "beta", "recovery"),
        event(at_s + 1, "RUNNING", "beta", "recovery"),
        outage(at_s, at_s + 1),
    ]


def story(*entries: Entry, is_down: bool = False, complete_ms: float = 0) -> list[str]:
    down_now = ["shop"] if is_down else []
    found = find_incidents(entries, local_host="alpha", down_now=down_now, complete_ms=complete_ms)

    owned = [each for summary in found for each in summary.entries]
    assert len(owned) == len(set(owned))
    return [f"{each.who} {each.what} ({each.why})".lstrip().removesuffix(" ()") for each in found]


LOSS = host(10, "beta"), lost(10)
MOVE = event(11, "RUNNING", "gamma", "host_lost", "beta")
MOVED = "beta stopped responding; shop moved to gamma"
BACK = host(20, "beta", "RUNNING", "checked")


def test_an_outage_is_counted_from_the_last_heartbeat_and_rounded_up() -> None:
    assert story(*LOSS, MOVE, outage(10, 11.1)) == [f"{MOVED}; down for up to 5 s"]


def test_an_application_that_replicas_kept_up_has_no_downtime() -> None:
    assert story(*LOSS, MOVE) == [MOVED]


def test_an_open_incident_has_no_duration_and_a_starting_process_has_not_moved() -> None:
    assert story(*LOSS, replace(MOVE, state="STARTING"), is_down=True) == [
        "beta stopped responding; shop is down now"
    ]


def test_processes_are_named_if_only_a_part_of_an_application_has_moved() -> None:
    assert story(*LOSS, lost(10, "shop:web"), MOVE) == [
        "beta stopped responding; shop:db moved to gamma (not moved: shop:web)"
    ]


def test_nothing_is_concluded_from_missing_entries() -> None:
    gap = entry(11, "address", "gamma", code="events_lost")
    assert story(*LOSS, gap) == ["beta stopped responding", "some events of gamma are missing"]
    assert story(*LOSS, complete_ms=math.inf) == ["beta stopped responding"]

    rest = lost(10), MOVE, outage(10, 12)
    assert story(*rest) == ["shop:db started on gamma", "shop is no longer down"]
    assert story(entry(10, "loss", "beta", code="host_lost"), *rest) == [
        "beta was declared lost; shop moved to gamma"
    ]


def test_copy_that_survives_during_its_failover_does_not_hide_the_move() -> None:
    body = ProcessEvent("shop", "db", ProcessState.RUNNING, True, 10, 42, "beta")
    survival = Entry.of_events([RecordMessage(2, 10_500, ("beta/lost", "17", 2), None, body)])
    (text,) = story(host(10, "beta"), lost(10), *survival, MOVE)
    assert "moved to gamma" in text


def test_overlapping_losses_keep_their_own_moves_and_share_the_whole_outage() -> None:
    second = (
        host(10.5, "delta"),
        lost(10.5, "shop:web", "delta"),
        event(12, "RUNNING", "alpha", "host_lost", "delta", who="shop:web"),
    )
    assert story(*LOSS, MOVE, *second, outage(10, 12)) == [
        f"{MOVED}; down for up to 5 s",
        "delta stopped responding; shop moved to alpha; down for up to 5 s",
    ]


def test_an_operators_stop_is_neither_a_recovery_nor_a_part_of_an_earlier_incident() -> None:
    assert story(*LOSS, intent(20, "shop:db", "stopped"), outage(10, 20)) == [
        "beta stopped responding (not moved: shop:db)",
        "an operator stopped shop:db",
    ]

    stopped = *LOSS, MOVE, event(30, "STOPPING", "gamma", "operator")
    assert story(*stopped, is_down=True) == [MOVED]
    assert story(*stopped, outage(30, 40)) == [MOVED, "shop is no longer down"]


def test_a_command_is_one_incident_with_its_request_plan_and_events() -> None:
    why = "an operator stopped shop:db"
    assert story(
        entry(10, "operator", "eve", code="command_received", why="request #7"),
        intent(10, "shop:db", "stopped"),
        plan(10, 11, "stopped shop:db", "shop:db", why)[0],
        event(11, "STOPPED", "beta", "operator", why=why),
        intent(11.5, "shop:*", "paused"),
        is_down=True,
    ) == [f"{why}; shop is down now", "an operator paused shop:*"]


def members(*entries: Entry) -> list[list[Entry]]:
    found = find_incidents(entries, local_host="alpha", down_now=[], complete_ms=0)
    return [list(each.entries) for each in found]


def test_the_wording_of_its_entries_does_not_split_a_command() -> None:
    stop = [
        intent(10, "shop:db", "stopped"),
        *plan(10, 10.2, "stopped shop:db", "shop:db", "in other words"),
    ]
    stopped = event(10.1, "STOPPED", "beta", "operator", why="as another version says")
    assert members(*stop, stopped) == [[*stop[:2], stopped, stop[2]]]


def test_commands_with_the_same_wording_stay_apart() -> None:
    first = plan(10, 10.2, "restart alpha#1", "shop:db", "an operator restarted shop:db")
    second = plan(10.4, 10.6, "restart alpha#2", "shop:db", "an operator restarted shop:db")
    early, late = (event(at_s, "RUNNING", "beta", "operator") for at_s in (10.1, 10.5))
    assert members(*first, *second, early, late) == [
        [first[0], early, first[1]],
        [second[0], late, second[1]],
    ]


def test_overlapping_commands_in_one_application_keep_their_own_events() -> None:
    assert story(
        *plan(10, 14, "moved db", "shop:db"),
        *plan(11, 15, "moved web", "shop:web"),
        intent(12, "shop", "paused"),
        event(13, "RUNNING", "gamma", "operator", "beta"),
        event(14, "RUNNING", "delta", "operator", "beta", who="shop:web"),
    ) == [
        "moved db; shop:db moved to gamma",
        "moved web; shop:web moved to delta",
        "an operator paused shop",
    ]


def test_an_event_that_overtakes_its_command_does_not_go_to_the_previous_one() -> None:
    assert story(
        *plan(7, 8, "restarted db", "shop:db"),
        event(9.9, "RUNNING", "gamma", "operator", "beta"),
        *plan(10, 10.1, "moved db", "shop:db"),
    ) == ["restarted db", "moved db; shop:db moved to gamma"]


def test_a_command_does_not_explain_the_stop_of_another_process() -> None:
    other = event(11, "STOPPED", "beta", "operator", who="shop:web")
    assert story(*plan(10, 12, "stopped db", "shop:db"), other) == [
        "stopped db",
        "shop:web stopped on beta",
    ]


def stored_by_b3(at_s: int, kind: str, what: str, why: str) -> Entry:
    return Entry.of_history(HistoryEntry.from_row(1000 * at_s, kind, "shop:db", what, why))


def test_the_commands_that_3_0_0b3_has_stored_are_still_told_apart() -> None:
    moved, restarted = "an operator moved shop:db", "an operator restarted shop:db"
    assert story(
        stored_by_b3(10, "plan/plan_began//operator/0/", "stop began", moved),
        event(11, "RUNNING", "gamma", "operator", "beta"),
        stored_by_b3(11, "plan/plan_ended//operator/0/", "start finished", moved),
        stored_by_b3(12, "plan/plan_began//operator/0/", "stop began", restarted),
        stored_by_b3(13, "plan/plan_began//operator/0/", "stop began", moved),
    ) == [f"{moved}; shop:db moved to gamma", restarted, moved]


def test_an_intent_that_3_0_0b3_has_stored_is_one_incident_with_its_plan() -> None:
    why = "an operator (eve, reported by bob) stopped shop:db"
    kind = "operator/intent_received/stopped//0/"
    stop = stored_by_b3(10, kind, "stopped", f"{why}, reported by beta")
    assert story(stop, stored_by_b3(10, "plan/plan_began//operator/0/", "stop began", why)) == [why]
    assert stop.what == "stopped, reported by beta"


def test_the_return_of_a_host_ends_its_incident() -> None:
    restart = event(21, "RUNNING", "beta", "automatic")
    assert story(*LOSS, BACK, restart, outage(10, 21), host(30, "beta")) == [
        "beta stopped responding; shop was down for up to 14 s (not moved: shop:db)",
        "beta is back (started: shop:db)",
        "beta stopped responding",
    ]


def drained(at_s: int, who: str) -> list[Entry]:
    return [
        event(at_s, "STOPPED", "beta", "operator", who=who),
        event(at_s + 1, "RUNNING", "gamma", "operator", "beta", who=who),
        outage(at_s, at_s + 1),
    ]


def test_a_drain_and_a_shutdown_are_not_losses() -> None:
    shutdown = host(20, "beta", cause="left")
    assert story(intent(10, "beta", "drained"), *drained(10, "shop:db"), shutdown) == [
        "an operator drained beta; shop moved to gamma; down for about 1 s",
        "beta was shut down",
    ]


def test_the_time_between_the_outages_of_a_drain_is_not_downtime() -> None:
    moves = *drained(10, "shop:db"), *drained(70, "shop:web")
    assert story(intent(10, "beta", "drained"), *moves) == [
        "an operator drained beta; shop moved to gamma; down several times"
    ]


def crash_loop(count: int) -> list[Entry]:
    cycles = (crash_and_restart(10 * number) for number in range(1, count + 1))
    return [crashes(10, 10 * count, count), *(each for cycle in cycles for each in cycle)]


def test_a_crash_loop_is_one_incident_which_does_not_report_a_restart_as_its_end() -> None:
    assert story(*crash_loop(1)) == ["shop:db crashed; restarted; shop was down for about 1 s"]
    assert story(*crash_loop(3)) == ["shop:db crashed in 20 s"]


def test_a_crash_that_moves_its_application_says_so() -> None:
    assert story(
        crashes(10, 10, 1),
        event(10, "EXITED", "beta", "crash"),
        event(10, "STOPPED", "beta", "recovery", who="shop:web"),
        event(11, "STARTING", "gamma", "recovery", "beta"),
        event(12, "RUNNING", "gamma", "recovery", "beta"),
        event(13, "RUNNING", "gamma", "recovery", "beta", who="shop:web"),
    ) == ["shop:db crashed; shop moved to gamma"]


def test_a_later_move_of_a_process_that_survived_a_partition_is_not_its_result() -> None:
    assert story(*LOSS, BACK, event(3600, "RUNNING", "gamma", "operator", "beta")) == [
        "beta stopped responding (not moved: shop:db)",
        "beta is back",
        "shop:db started on gamma",
    ]
    assert story(*LOSS, BACK, replace(MOVE, date_ms=30_000)) == [MOVED, "beta is back"]


def test_the_late_report_of_a_self_fence_belongs_to_the_failover() -> None:
    fenced = event(20, "STOPPED", "beta", "self_fence")
    assert story(*LOSS, MOVE, fenced, BACK) == [MOVED, "beta is back"]


def test_the_last_of_three_hosts_explains_why_it_stopped_its_programs() -> None:
    assert story(
        host(10, "beta"),
        host(10, "gamma"),
        entry(10, "master", "", code="master_changed", is_failure=True),
        event(15, "STOPPED", "alpha", "self_fence"),
        event(45, "RUNNING", "alpha", "automatic"),
    ) == [
        "beta stopped responding",
        "gamma stopped responding (this host then had no master, which a failover needs)",
        "alpha lost contact with too many hosts, and stopped shop to prevent a second copy; "
        "shop started again after 30 s",
    ]


def test_a_reverted_update_is_one_incident_with_its_reason_apart() -> None:
    result = "Update 1 failed on beta (it crashed) and was reverted"
    assert story(
        entry(10, "update", "", code="update_began", what="Update 1 began"),
        event(11, "STOPPED", "beta", "update"),
        entry(11, "address", "beta", code="group_changed"),
        event(18, "RUNNING", "beta", "revert"),
        outage(11, 18),
        entry(19, "update", "", code="update_failed", what=result, why="it crashed"),
    ) == ["Update 1 failed on beta and was reverted; shop was down for about 7 s (it crashed)"]


def test_parentheses_in_an_updates_title_are_not_taken_for_its_reason() -> None:
    result = "Update 1 of shop (eu) failed (exit code 1 (twice)) and was reverted"
    failed = entry(19, "update", "", code="update_failed", what=result, why="exit code 1 (twice)")
    assert story(failed) == ["Update 1 of shop (eu) failed and was reverted (exit code 1 (twice))"]


def test_an_operators_name_cannot_truncate_the_title_of_a_command() -> None:
    why = "an operator (eve, reported by bob) stopped shop"
    assert story(replace(intent(10, "shop", "stopped"), why=why)) == [why]


def test_the_start_of_an_application_during_its_update_belongs_to_the_update() -> None:
    def started(at_s: int) -> Entry:
        return entry(at_s, "plan", "shop", code="plan_ended", cause="automatic")

    assert story(
        started(5),
        entry(10, "update", "", code="update_began", what="Update 1 began"),
        started(13),
        entry(19, "update", "", code="update_succeeded", what="Update 1 succeeded"),
    ) == ["shop was started automatically", "Update 1 succeeded"]


def test_routine_entries_are_omitted_and_repeats_are_counted() -> None:
    assert story(
        host(5, "alpha", "CHECKING", "heartbeat"),
        host(5, "alpha", "RUNNING", "checked"),
        entry(6, "supvisors", "", code="cluster_state_changed"),
        entry(7, "operator", "eve", code="command_received", what="requested x", why="request #7"),
        event(10, "STOPPING", "beta", "unhealthy"),
        event(30, "STOPPING", "beta", "unhealthy"),
    ) == [
        "Supvisors started on alpha",
        "eve requested x",
        "shop:db became unhealthy on beta, 2 times",
    ]


def shared_outage(count: int) -> list[Entry]:
    names = [f"host{number}" for number in range(count)]
    losses = (each for name in names for each in (host(10, name), lost(10, address=name)))
    return [*losses, outage(10, 12)]


def script(count: int) -> list[Entry]:
    plans = (plan(at / 10, at / 10, f"restart {at}", "shop:db") for at in range(count))
    events = (event(at / 10, "RUNNING", "beta", "operator") for at in range(count))
    return [*chain.from_iterable(plans), *events]


@pytest.mark.parametrize("make", [shared_outage, crash_loop, script])
def test_the_work_grows_linearly_with_the_entries(make: Callable[[int], list[Entry]]) -> None:
    def calls(count: int) -> int:
        entries = make(count)
        with cProfile.Profile() as profile:
            story(*entries)
        return sum(each.callcount for each in profile.getstats())

    assert calls(400) < 5 * calls(100)


def test_an_operators_stop_has_the_downtime_until_the_next_start() -> None:
    assert story(
        intent(10, "shop:db", "stopped"),
        event(10, "STOPPED", "beta", "operator"),
        intent(99, "shop:db", "started"),
        event(100, "RUNNING", "beta", "operator"),
        outage(10, 100),
    ) == [
        "an operator stopped shop:db; shop was down for about 90 s",
        "an operator started shop:db",
    ]


def test_a_restarted_process_does_not_count_as_moved_when_its_application_moves_later() -> None:
    move = [
        event(100, "STOPPING", "beta", "recovery"),
        event(100, "STOPPED", "beta", "recovery"),
        event(101, "STARTING", "gamma", "recovery", "beta"),
        event(102, "RUNNING", "gamma", "recovery", "beta"),
    ]
    first, *_ = story(crashes(10, 10, 1), *crash_and_restart(10), *move)
    assert first.startswith("shop:db crashed; restarted")


def test_a_move_is_listed_although_its_crash_has_not_been_reported() -> None:
    began = entry(10, "plan", "shop", code="plan_began", cause="recovery", why="it leaves beta")
    assert story(began) == ["shop was affected by a failure (it leaves beta)"]


def test_a_drain_whose_first_target_fails_has_its_last_host_and_its_whole_outage() -> None:
    assert (
        story(
            intent(10, "beta", "drained"),
            event(10, "STOPPED", "beta", "operator"),
            event(10, "STOPPED", "beta", "operator", who="shop:web"),
            event(11, "RUNNING", "gamma", "operator", "beta"),
            event(20, "STOPPED", "gamma", "recovery"),
            outage(20, 22),
            event(27, "RUNNING", "delta", "recovery", "gamma"),
            event(28, "RUNNING", "delta", "operator", "beta", who="shop:web"),
        )[0]
        == "an operator drained beta; shop moved to delta; down for up to 18 s"
    )


def test_the_exit_of_an_agent_whose_supervisord_has_died_is_no_shutdown() -> None:
    assert story(
        host(10, "beta", cause="orphaned"),
        event(12, "STOPPED", "beta", "host_lost"),
        entry(13, "loss", "beta", code="host_shut_down"),
        event(14, "RUNNING", "gamma", "shutdown", "beta"),
        outage(12, 14),
    ) == ["beta lost its supervisord; shop moved to gamma; down for about 2 s"]


def test_a_crash_that_moves_one_process_soon_after_a_drain_does_not_change_its_result() -> None:
    moves = *drained(10, "shop:db")[:2], *drained(10, "shop:web")[:2]
    later = event(30, "RUNNING", "delta", "recovery", "gamma", who="shop:web")
    assert story(intent(10, "beta", "drained"), *moves, later) == [
        "an operator drained beta; shop moved to gamma",
        "shop:web started on delta",
    ]
