"""Each alarm and warning has one beginning and one end, whichever host sends them."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from supvisors.daemon.log import Log
from supvisors.domain.model import ProcessState, ProcessStatus
from supvisors.domain.notice import Notice, by_id
from supvisors.web.hooks.notification import Notification
from supvisors.web.hooks.queue import HookBacklog, HookQueue
from supvisors.web.hooks.store import HookState
from supvisors.web.routes.streaming import race
from tests.support.web.alert_hosts import Hosts, problem, until_empty
from tests.support.web.hooks import Receiver

LOOP = Notice("crash_loop", "web crashes", item="a", subject="process:shop:web")
PAUSE = Notice("application_paused", "paused", subject="application:shop")
WEB = {"namespec": "shop:web", "has_moved": False, "address": "a", "reason": "it has no host"}
CRASH = problem(LOOP, "shop:web", code="process_failed", title="web is down")


@pytest.mark.parametrize("is_restarted", [False, True])
def test_a_host_that_was_cut_off_ends_its_own_alerts(is_restarted: bool) -> None:
    hosts = Hosts()
    hosts.run(20, "c", "DEGRADED", [Notice("no_quorum", "no quorum")])
    if is_restarted:
        hosts.restart("c")
    hosts.run(60)
    assert hosts.states == "RAISED DEGRADED CLEARED HEALTHY"


@pytest.mark.parametrize("side", ["bc", "bca"])
def test_only_the_new_master_ends_the_alerts_of_its_predecessor(side: str) -> None:
    hosts = Hosts()
    hosts.run(20, "abc", "DOWN", [LOOP])
    hosts.run(20, side, "DOWN", [LOOP])
    hosts.run(60, side)
    assert hosts.states == "DOWN RAISED HEALTHY CLEARED"


def test_a_host_without_a_master_ends_nothing() -> None:
    hosts = Hosts()
    hosts.run(20, "abc", "DOWN", [LOOP])
    hosts.run(60, "c")
    assert hosts.states == "DOWN RAISED"


@pytest.mark.parametrize("alarm", ["HEALTHY", "DOWN"])
def test_a_new_master_repeats_a_last_minute_end_only_if_it_is_still_true(alarm: str) -> None:
    hosts = Hosts()
    hosts.run(20, "abc", "DOWN")
    hosts.run(1)
    hosts.run(20, "bc", alarm)
    assert hosts.states == f"DOWN HEALTHY {alarm}"


def test_a_restarted_notifier_reports_what_it_has_missed_under_a_new_master() -> None:
    hosts = Hosts()
    hosts.restart("c", was_notifier=True)
    hosts.run(20, "ab", "DOWN")
    hosts.sent.clear()
    hosts.run(20, "abc", "DOWN")
    assert hosts.states == "DOWN"


def test_a_failing_process_has_one_alert_through_all_phases_and_hosts() -> None:
    hosts = Hosts()
    for code, host in ("crash_loop", "a"), ("crash_loop", "b"), ("keeps_failing", ""):
        notice = Notice(code, code, item=host, subject=LOOP.subject)
        assert by_id([notice]).keys() == by_id([LOOP]).keys()
        hosts.run(20, notices=[notice])
        hosts.run(20, problems=[CRASH])
    hosts.run(20)
    assert hosts.states == "RAISED CLEARED"
    assert len({each.alert for each in hosts.sent}) == 1


def test_an_alarm_that_keeps_returning_stays_open_but_hides_no_later_outage() -> None:
    hosts = Hosts()
    for _ in range(20):
        hosts.run(3, alarm="DOWN", problems=[CRASH])
        hosts.run(30)
    assert hosts.states == "DOWN HEALTHY " * 4 + "DOWN"
    hosts.run(40)
    hosts.run(1, alarm="DOWN")
    hosts.run(1)
    assert hosts.states.split() == ["DOWN", "HEALTHY"] * 6


def test_a_paused_application_alerts_only_after_its_pause() -> None:
    hosts = Hosts()
    hosts.run(20, "abc", "DOWN", [PAUSE, LOOP])
    assert hosts.states == ""
    hosts.run(20, "abc", "DOWN", [LOOP])
    assert hosts.states == "DOWN RAISED"


@pytest.mark.parametrize(
    ("process", "outlook"),
    [
        ({"is_moving": True, "address": "b"}, "moving to b"),
        ({"is_moving": True}, "moving to another host"),
        ({"is_moving": False}, "shop:web: it has no host"),
    ],
)
def test_an_alarm_names_the_lost_host_and_what_follows(
    process: dict[str, Any], outlook: str
) -> None:
    hosts = Hosts()
    silent = Notice("host_silent", "a is SILENT", subject="host:a")
    lost = problem(silent, "shop:web", processes=[WEB | process])
    hosts.run(1, "bc", "DOWN", problems=[lost, CRASH])
    assert hosts.sent[0].text == f"shop is down: a stopped responding; {outlook}"


@pytest.mark.parametrize(
    ("command", "ending"), [("move_process", ". Hint: move or pause it"), ("start_programs", "")]
)
def test_an_alarm_has_the_hint_while_its_application_waits_to_move(
    command: str, ending: str
) -> None:
    hosts = Hosts()
    waiting = CRASH | {"hint": "move or pause it", "actions": [{"command": command}]}
    hosts.run(5, alarm="DOWN", problems=[waiting])
    assert hosts.sent[0].text == f"shop is down: web is down. It exited{ending}"


def test_the_loss_of_a_host_does_not_resolve_the_warning_that_it_has_reported() -> None:
    hosts = Hosts()
    hosts.run(20, notices=[Notice("file_not_written", "the disk is full").reported_by("c")])
    hosts.run(20, "ab", notices=[Notice("host_silent", "c is SILENT", subject="host:c")])
    assert hosts.states == "RAISED RAISED"
    hosts.run(20)
    assert hosts.states == "RAISED RAISED CLEARED CLEARED"


def test_a_failed_update_is_reported_once_despite_a_change_of_master() -> None:
    hosts = Hosts()
    for side in "abc", "bca":
        hosts.run(20, side, notices=[Notice("update_failed", "update 7 failed", item="7")])
    hosts.run(20, "bca")
    assert hosts.states == "RAISED CLEARED"


@pytest.mark.parametrize(
    ("is_following", "expected"), [(True, "CLEARED"), (False, "RAISED DOWN CLEARED HEALTHY")]
)
def test_undelivered_alerts_of_a_cut_off_host_are_withdrawn_if_another_is_the_master(
    is_following: bool, expected: str
) -> None:
    hosts = Hosts()
    down = Notice("process_down", "web has no master", subject=LOOP.subject)
    hosts.run(20, "c", "DOWN", [Notice("no_quorum", "no quorum"), down])
    hosts.run(20)
    delivered = []

    async def deliver(notification: Notification, _: int) -> None:
        delivered.append(notification.subject.state)

    queue = HookQueue(Receiver().hook, HookBacklog(), deliver, lambda: None, Log())
    for notification in hosts.sent:
        queue.set_role(is_following=is_following and notification.is_last)
        queue.add(notification)
    asyncio.run(race(queue.run(), until_empty(queue)))
    assert delivered == expected.split()


def test_alerts_are_withdrawn_if_the_receiver_is_back_just_before_the_master() -> None:
    hosts = Hosts()
    hosts.run(20, "c", "DOWN", [Notice("no_quorum", "no quorum")])
    delivered = []

    async def deliver(notification: Notification, _: int) -> None:
        await asyncio.sleep(0.05)
        delivered.append(notification.subject.state)
        asyncio.get_running_loop().call_later(0.01, lambda: queue.set_role(is_following=True))

    queue = HookQueue(Receiver().hook, HookBacklog(hosts.sent), deliver, lambda: None, Log())
    asyncio.run(race(queue.run(), until_empty(queue)))
    assert delivered == ["RAISED"]


def test_alarms_during_a_rolling_reboot_name_the_host_and_end_at_once() -> None:
    hosts = Hosts()
    off = problem(Notice("host_shut_down", "c is SILENT", subject="host:c"))
    hosts.run(3, alarm="DOWN", problems=[CRASH, off])
    hosts.run(5)
    assert "shut down" not in hosts.sent[0].text, "shop did not run on c"

    hosts.sent.clear()
    for _ in range(6):
        hosts.run(3, alarm="DOWN", problems=[off, {**CRASH, "caused_by": off["id"]}])
        hosts.run(5)
    assert hosts.states.split() == ["DOWN", "HEALTHY"] * 6
    assert hosts.sent[0].text.startswith("shop is down: c was shut down; ")


def test_an_alert_that_may_have_been_withdrawn_is_repeated_if_its_problem_lasts() -> None:
    hosts = Hosts()
    hosts.run(20, "c", "DOWN")
    hosts.run(60, "abc", "DOWN")
    assert [each.is_provisional for each in hosts.sent] == [True, False, False]
    hosts.run(60)
    assert hosts.states == "DOWN DOWN DOWN HEALTHY"


@pytest.mark.parametrize(("before", "after"), [("HEALTHY", "DOWN"), ("DOWN", "HEALTHY")])
def test_a_new_master_sends_what_its_predecessor_could_not_deliver(before: str, after: str) -> None:
    hosts = Hosts()
    hosts.run(60, "abc", before)
    hosts.run(60, "abc", after, [Notice("hook_failing", "no delivery").reported_by("a")])
    hosts.sent.clear()
    hosts.run(60, "bc", after)
    assert [each.subject.state for each in hosts.sent if each.alert == "alarm:shop"] == [after]


def test_a_pause_holds_the_end_of_a_warning_but_not_that_of_a_false_alarm() -> None:
    hosts = Hosts()
    hosts.run(20, notices=[LOOP])
    hosts.run(20, "c", "DOWN")
    hosts.run(60, notices=[PAUSE])
    assert hosts.states == "RAISED DOWN HEALTHY"


@pytest.mark.parametrize("away", ["a", "c"])
@pytest.mark.parametrize(("servers", "ends"), [("abc", 1), ("ac", 2)])
def test_a_returning_host_repeats_an_end_only_if_another_may_have_missed_the_alert(
    away: str, servers: str, ends: int
) -> None:
    hosts = Hosts()
    name = "supvisors_http"
    for cluster in hosts.clusters.values():
        cluster.apply(ProcessStatus(name, name, ProcessState.RUNNING, True, 0, tuple(servers)))

    others = "abc".replace(away, "")
    hosts.run(20, "abc", "DOWN")
    hosts.run(20, away, "DOWN")
    hosts.run(20, others)
    hosts.run(60, others + away)
    assert hosts.states.split() == ["DOWN", *["HEALTHY"] * ends]


def test_alarm_names_its_cause_if_the_problem_ends_just_before_the_message() -> None:
    hosts = Hosts()
    hosts.run(1, problems=[CRASH])
    hosts.run(1, alarm="DOWN")
    assert [each.text for each in hosts.sent] == ["shop is down: web is down. It exited"]


@pytest.mark.parametrize("is_open", [False, True])
def test_alarm_that_outlasts_its_cause_is_not_left_to_a_master_without_it(is_open: bool) -> None:
    hosts = Hosts()
    hosts.run(5, "ba", "DOWN")
    if not is_open:
        hosts.run(1, "ba")

    # Both hosts reload. Only b's agent has the alarm, which lasts until the start is complete.
    hosts.saved["a"] = HookState()
    hosts.restart("a")
    hosts.restart("b")
    hosts.run(20, "ab", "DOWN", only_on="b", application_health={"shop": "Progressing"})
    hosts.run(60, "ab")
    assert hosts.states == "DOWN HEALTHY"


def test_alarm_that_ends_just_after_an_election_is_not_left_to_a_master_without_it() -> None:
    hosts = Hosts()
    hosts.run(20, "b", "DOWN")
    hosts.restart("b")
    hosts.run(10, "b", "DOWN")
    hosts.run(1, "ab", "DOWN", only_on="b")
    hosts.run(60, "ab")
    assert hosts.states == "DOWN HEALTHY"
