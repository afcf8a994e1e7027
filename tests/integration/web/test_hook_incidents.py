"""Which alerts a hook gets: its filters, one incident for each cause, and their recoveries."""

from __future__ import annotations

import asyncio
import json
from typing import Any

import pytest

from supvisors.daemon.log import Log
from supvisors.domain.model import ApplicationState, ApplicationStatus
from supvisors.domain.notice import Notice
from supvisors.web.hooks.notification import Notification, render
from supvisors.web.hooks.queue import RECHECK_S, HookBacklog, HookQueue
from tests.support.web.alert_hosts import Hosts, problem, until_empty

SILENT = Notice("host_silent", "c is SILENT", "check its network", subject="host:c")
NO_QUORUM = Notice("no_quorum", "no quorum")
LOOP = Notice("crash_loop", "web crashes", subject="process:shop:web")
PAUSE = Notice("application_paused", "paused", subject="application:shop")
HOST_ALERT = "warnings:unavailable:host:c"
TOOLS = [f"tool{number:02}" for number in range(30)]


def alerts(hosts: Hosts) -> list[str]:
    return [each.alert.removeprefix("warnings:") for each in hosts.sent]


def open_alerts(messages: list[Notification]) -> set[str]:
    return {alert for alert, last in {e.alert: e for e in messages}.items() if not last.is_last}


# --- filters -------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("option", "expected"),
    [
        ({"application": "shop"}, ["web crashes", "update 7 failed", "rules differ"]),
        ({"application": "blog"}, ["db crashes", "rules differ"]),
        ({"process": "shop:db"}, ["update 7 failed", "rules differ"]),
        ({"process": "shop:*"}, ["web crashes", "update 7 failed", "rules differ"]),
        ({"process": "shop"}, ["web crashes", "update 7 failed", "rules differ"]),
        ({"process": "db"}, ["db crashes", "rules differ"]),
        ({"address": "a"}, ["web crashes", "update 7 failed", "rules differ"]),
        ({"address": "c"}, ["update 7 failed", "rules differ", "disk full"]),
    ],
)
def test_a_filter_passes_its_own_warnings_and_those_about_the_whole_cluster(
    option: dict[str, str], expected: list[str]
) -> None:
    hosts = Hosts(**option)
    db = Notice("crash_loop", "db crashes", subject="process:blog:db")
    notices = [
        LOOP,
        db,
        Notice("update_failed", "update 7 failed", item="7"),
        Notice("label_unknown", "rules differ"),
        Notice("file_not_written", "disk full").reported_by("c"),
    ]
    problems = [problem(LOOP, "shop:web"), problem(db, "blog:db", address="b")]
    deployments = [{"number": 6, "groups": ["blog"]}, {"number": 7, "groups": ["shop"]}]
    hosts.run(20, notices=notices, problems=problems, deployments=deployments)
    assert [each.text for each in hosts.sent] == expected

    hosts.run(20)
    assert open_alerts(hosts.sent) == set()


def test_a_crash_loop_that_moves_to_the_selected_host_alerts_until_it_is_over() -> None:
    hosts = Hosts(address="b")
    for host, states in ("a", ""), ("b", "RAISED"), ("c", "RAISED"):
        hosts.run(20, notices=[LOOP], problems=[problem(LOOP, "shop:web", address=host)])
        assert hosts.states == states
    hosts.run(20)
    assert hosts.states == "RAISED CLEARED"


# --- one incident for each cause -----------------------------------------------------------


def cut_power(hosts: Hosts, shop: str = "DEGRADED", *others: dict[str, Any]) -> None:
    """Lose c, with shop:web, the only copy of the first tool, and one copy of each other."""
    plain = dict.fromkeys(TOOLS, "DEGRADED") | {TOOLS[0]: "DOWN"}
    down = [Notice("process_down", "", subject=f"process:{e}") for e in ("shop:web", "tool00:x")]
    lost = problem(SILENT, "shop:web", "tool00:x", address="c", applications=["shop", *TOOLS])
    health = {name: state.title() for name, state in (plain | {"shop": shop}).items()}
    problems = [lost, *others]
    hosts.run(
        20, "ab", shop, [SILENT, *down], plain=plain, problems=problems, application_health=health
    )


def recover(hosts: Hosts) -> None:
    hosts.run(20, plain=dict.fromkeys(TOOLS, "HEALTHY"))


def test_a_lost_host_is_one_incident_however_many_programs_it_ran() -> None:
    hosts = Hosts()
    cut_power(hosts)

    # The programs need longer to start than the warning about their host lasts.
    starting = dict.fromkeys(TOOLS, "Progressing")
    hosts.run(30, application_health=starting)
    recover(hosts)

    degraded = ", ".join(["shop", *TOOLS[1:20]])
    assert [each.text for each in hosts.sent] == [
        f"c is SILENT. Down as a result: tool00. Degraded as a result: {degraded} and 10 more. "
        "Hint: check its network",
        "c is back after 20 s",
    ]


@pytest.mark.parametrize(
    ("on", "own"), [("alarm, warnings", "alarm:shop"), ("warnings", "failing:process:shop:web")]
)
def test_a_managed_application_that_is_down_keeps_its_own_alert(on: str, own: str) -> None:
    hosts = Hosts(on=on)
    cut_power(hosts, "DOWN")
    assert set(alerts(hosts)) == {own, "unavailable:host:c"}
    assert "shop" not in next(each.text for each in hosts.sent if each.alert == HOST_ALERT)


def test_an_application_with_a_second_problem_keeps_its_own_alert() -> None:
    hosts = Hosts()
    crash = Notice("crash_loop", "x crashes", subject="process:tool07:x")
    cut_power(hosts, "DEGRADED", problem(crash, "tool07:x"))
    assert alerts(hosts) == ["alarm:tool07", "unavailable:host:c"]


def test_an_application_that_is_still_affected_after_the_warning_gets_its_own_alert() -> None:
    hosts = Hosts()
    cut_power(hosts)
    crash = problem(LOOP, "shop:web")
    hosts.run(20, alarm="DEGRADED", plain=dict.fromkeys(TOOLS, "HEALTHY"), problems=[crash])
    assert open_alerts(hosts.sent) == {"alarm:shop"}


@pytest.mark.parametrize(
    ("option", "count"),
    [({"on": "alarm"}, 31), ({"state": "DEGRADED, DOWN"}, 31), ({"application": "tool07"}, 1)],
)
def test_a_hook_that_does_not_get_the_hosts_warning_keeps_each_alarm(
    option: dict[str, str], count: int
) -> None:
    hosts = Hosts(**option)
    cut_power(hosts)
    assert sum(each.startswith("alarm:") for each in alerts(hosts)) == count


# --- maintenance and cold starts -----------------------------------------------------------


def test_a_short_partition_during_a_pause_of_all_applications_sends_nothing() -> None:
    hosts = Hosts()
    hosts.run(5, notices=[PAUSE])
    for side in "abc":
        others = [Notice("host_silent", "", subject=f"host:{e}") for e in "abc" if e != side]
        hosts.run(60, side, notices=[PAUSE, NO_QUORUM, *others])
    hosts.run(60, notices=[PAUSE])
    hosts.run(60)
    assert hosts.states == ""


@pytest.mark.parametrize(("seconds", "notices"), [(15 * 60 - 50, [PAUSE, SILENT]), (1, [SILENT])])
def test_a_pause_holds_an_alert_back_for_15_minutes_or_until_resume(
    seconds: int, notices: list[Notice]
) -> None:
    hosts = Hosts()
    hosts.run(60, "ab", notices=[PAUSE, SILENT])
    assert hosts.states == ""
    hosts.run(seconds, "ab", notices=notices)
    assert hosts.states == "RAISED"


def test_a_pause_of_one_application_among_several_holds_back_no_host_alert() -> None:
    hosts = Hosts()
    hosts.run(5, "ab", notices=[PAUSE, SILENT], managed=("shop", "blog"))
    assert hosts.states == "RAISED"


def test_a_cold_start_ends_the_alerts_of_the_last_host_although_that_stays_off() -> None:
    hosts = Hosts()
    for cluster in hosts.clusters.values():
        cluster.apply(ApplicationStatus("shop", ApplicationState.RUNNING))
    off = {name: Notice("host_shut_down", "", subject=f"host:{name}") for name in "ab"}
    hosts.run(20, "cb", notices=[off["a"], LOOP])
    hosts.run(20, "c", "DOWN", [NO_QUORUM, *off.values()])
    assert len(open_alerts(hosts.sent)) == 5

    hosts.restart("a")
    hosts.restart("b")
    hosts.run(30, "ab", notices=[SILENT])
    assert open_alerts(hosts.sent) == {HOST_ALERT}


def test_a_restart_ends_nothing_if_the_loss_of_the_missing_host_was_known() -> None:
    hosts = Hosts()
    hosts.run(20, "ab", notices=[SILENT])
    hosts.restart("a")
    hosts.run(20, "ab", notices=[SILENT])
    assert hosts.states == "RAISED"


# --- the messages --------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("notice", "side", "text"),
    [
        (SILENT, "abc", "c is back after 28 s"),
        (SILENT, "ab", "c is no longer expected, because it is marked as off or was removed"),
        (NO_QUORUM, "abc", "the cluster has a master again after 28 s"),
        (LOOP, "abc", "shop:web has stopped failing after 28 s"),
        (Notice("clock_skew", "c is late", "set it"), "abc", "resolved after 28 s: c is late"),
    ],
)
def test_a_recovery_reads_as_one(notice: Notice, side: str, text: str) -> None:
    hosts = Hosts()
    hosts.run(28, notices=[notice])
    hosts.run(20, side)
    assert hosts.sent[-1].text == text


def test_an_alarm_says_that_its_application_serves_again_despite_a_failed_job() -> None:
    hosts = Hosts()
    failed = Notice("job_failed", "report failed", subject="process:shop:report")
    job = problem(failed, "shop:report", hint="run it")
    hosts.run(5, alarm="DOWN", problems=[problem(LOOP, "shop:web"), job])
    hosts.run(20, alarm="DEGRADED", problems=[job])
    assert [each.text for each in hosts.sent] == [
        "shop is down: web crashes. It exited",
        "shop serves again, but is degraded: report failed. It exited",
    ]


def test_a_template_gets_the_action_the_severity_and_the_code() -> None:
    hosts = Hosts(template='["$action", "$severity", "$code", "$application", "$address"]')
    cut_power(hosts, "DOWN")
    recover(hosts)
    assert [json.loads(render(hosts.hook, each, 0)[0]) for each in hosts.sent] == [
        ["trigger", "critical", "host_silent", "shop", ""],
        ["trigger", "error", "host_silent", "", "c"],
        ["resolve", "info", "host_silent", "shop", ""],
        ["resolve", "info", "host_silent", "", "c"],
    ]


@pytest.mark.parametrize("is_restarted", [False, True])
def test_a_former_master_delivers_no_trigger_after_the_new_masters_resolve(
    is_restarted: bool,
) -> None:
    # The receiver is down, so a still has the trigger when b becomes the master.
    hosts = Hosts()
    hosts.watches["a"].alerts["chat"].has_backlog = True
    hosts.run(20, "abc", "DOWN")
    backlog = HookBacklog(hosts.sent.copy())
    hosts.run(30, "bca", "DOWN")
    if is_restarted:
        hosts.restart("a")
        hosts.watches["a"].alerts["chat"].has_backlog = True
    hosts.run(1, "bc" if is_restarted else "bca")
    assert hosts.states == "DOWN HEALTHY"
    hosts.sent.clear()
    delivered = []

    async def deliver(notification: Notification, _: int) -> None:
        delivered.append(notification.subject.state)

    async def receive() -> None:
        must_wait = hosts.watches["a"].alerts["chat"].may_be_outdated
        queue = HookQueue(hosts.hook, backlog, deliver, lambda: None, Log(), must_wait)
        queue.set_role(is_following=not is_restarted)
        running = asyncio.create_task(queue.run())
        await asyncio.sleep(RECHECK_S)

        hosts.run(20, "bca")
        queue.set_role(is_following=True)
        for notification in hosts.sent:
            queue.add(notification)
        await until_empty(queue)
        running.cancel()

    asyncio.run(receive())
    assert delivered == ["HEALTHY"]
