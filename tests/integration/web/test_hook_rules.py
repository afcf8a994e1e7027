"""Hook logic without a host: choice of notifier, delivery queue, templates and state file."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path

import pytest

from supvisors.api.control_socket import ClusterSummary
from supvisors.api.results import WarningBody
from supvisors.config.hooks import HookSettings, parse_hook
from supvisors.daemon.log import Log
from supvisors.domain.model import (
    AddressState,
    AddressStatus,
    HealthState,
    HealthStatus,
    ProcessState,
    ProcessStatus,
)
from supvisors.web.feed.messages import Subject
from supvisors.web.hooks.cluster_watch import ClusterWatch
from supvisors.web.hooks.notification import Notification, matches_hook, render
from supvisors.web.hooks.queue import HookBacklog, HookQueue
from supvisors.web.hooks.rejection import DeliveryFailure
from supvisors.web.hooks.store import HookStore
from supvisors.web.routes.streaming import race
from supvisors.wire.sync.cluster import Cluster


class Watcher:
    """The hook watcher of one of four hosts. `a` is the first master. Times are in seconds."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.cluster = Cluster()
        self.watch = ClusterWatch(
            self.cluster, {settings(on="address, process, health, warnings"): {}}, {}
        )
        self.sent: list[Notification] = []
        for each in "abcd":
            self.address(5, each, "RUNNING")
        self.summary(5, "a")

    def address(self, now: int, name: str, state: str) -> None:
        heartbeat_ms = (now - 5) * 1000
        status = AddressStatus(name, AddressState[state], heartbeat_ms, heartbeat_ms)
        self.cluster.apply(status)
        self.sent += self.watch.handle_status(now * 1000, status)

    def summary(self, now: int, master: str, *warnings: str, agent: bool = True) -> None:
        """Send a summary in which the first word of each warning is its ID."""
        details = [WarningBody(id=each.split()[0], code="late", subject="") for each in warnings]
        summary = ClusterSummary(
            self.name, agent, master, bool(master), warnings=warnings, warning_details=details
        )
        self.sent += self.watch.handle_summary(now * 1000, summary)

    @property
    def texts(self) -> list[str]:
        return [each.text for each in self.sent]


def test_a_new_master_repeats_recent_notifications_with_the_same_id() -> None:
    a, b, c = watchers = [Watcher(name) for name in "abc"]
    for watcher in watchers:
        for now, state in ((20, "SILENT"), (29, "CHECKING"), (30, "RUNNING"), (99, "SILENT")):
            watcher.address(now, "d", state)
    for watcher in (b, c):
        watcher.address(105, "a", "SILENT")
        watcher.summary(105, "")
        watcher.summary(106, "b")
    assert a.texts == ["d is SILENT", "d is RUNNING", "d is SILENT"]
    assert (b.texts, c.texts) == (["d is SILENT", "a is SILENT"], [])
    assert b.sent[0].id == a.sent[2].id != a.sent[0].id


def test_cluster_without_a_quorum_still_has_one_host_that_sends_notifications() -> None:
    for name, expected in (("c", ["a is SILENT", "b is SILENT"]), ("d", [])):
        watcher = Watcher(name)
        watcher.summary(49, "a")
        watcher.address(50, "a", "SILENT")
        watcher.address(50, "b", "SILENT")
        watcher.summary(51, "")
        assert watcher.texts == []
        watcher.summary(60, "")
        assert watcher.texts == expected


def test_after_an_agent_restart_only_states_that_differ_from_before_are_notified() -> None:
    watcher = Watcher("a")
    watcher.summary(10, "a", agent=False)
    watcher.summary(11, "", "no master")
    for name, state in (("b", "SILENT"), ("b", "RUNNING"), ("c", "SILENT")):
        watcher.address(12, name, state)
    watcher.summary(13, "a")
    assert watcher.texts == ["c is SILENT"]


def test_a_warning_is_not_repeated_when_its_text_changes_or_it_briefly_clears() -> None:
    watcher = Watcher("a")
    watcher.summary(5, "a", "web-1 is 2 s late", "an agent is just back")
    watcher.summary(10, "a", "web-1 is 3 s late")
    watcher.summary(11, "a")
    for now in (14, 20):
        watcher.summary(now, "a", "web-1 lags by 4 s")
    for now in (30, 35, 40):
        watcher.summary(now, "a", "web-2 is 4 s late")
    assert watcher.texts == [
        "web-1 is 3 s late",
        "web-2 is 4 s late",
        "resolved after 25 s: web-1 is 3 s late",
    ]


def test_paused_application_is_reported_only_for_what_is_still_wrong_after_the_pause() -> None:
    watcher = Watcher("a")

    def change(now: int, group: str, name: str, state: ProcessState) -> None:
        status = ProcessStatus(group, name, state, True, now)
        watcher.cluster.apply(status)
        watcher.sent += watcher.watch.handle_status(now * 1000, status)

    def warn(now: int, *details: WarningBody) -> None:
        texts = tuple(each["id"] for each in details)
        summary = ClusterSummary("a", True, "a", warnings=texts, warning_details=list(details))
        watcher.sent += watcher.watch.handle_summary(now * 1000, summary)

    change(6, "shop", "web", ProcessState.RUNNING)
    change(6, "shop", "db", ProcessState.RUNNING)
    watcher.sent.clear()

    paused = WarningBody(id="paused", code="application_paused", subject="application:shop")
    down = WarningBody(id="db is down", code="down", subject="process:shop:db")
    warn(10, paused)
    change(11, "shop", "web", ProcessState.EXITED)
    change(12, "shop", "web", ProcessState.RUNNING)
    change(13, "shop", "db", ProcessState.FATAL)
    change(14, "blog", "web", ProcessState.FATAL)
    for now in (15, 20):
        warn(now, paused, down)
    assert watcher.texts == ["blog:web is FATAL"]

    for now in (30, 35):
        warn(now, down)
    assert watcher.texts[1:] == ["shop:db is FATAL", "db is down"]


def test_a_hook_for_one_host_gets_the_status_of_a_process_that_was_lost_there() -> None:
    watch = Watcher("a").watch
    running = ProcessStatus("shop", "web", ProcessState.RUNNING, True, 6, ("b",))
    watch.handle_status(6000, running)
    (lost,) = watch.handle_status(7000, ProcessStatus("shop", "web", ProcessState.FATAL, False, 7))
    assert matches_hook(settings(on="process", address="b"), lost)
    assert not matches_hook(settings(on="process", address="c"), lost)


def test_notifications_within_one_second_have_distinct_ids() -> None:
    watch = Watcher("a").watch
    bodies = [ProcessStatus("g", "p", ProcessState(code), True, 7) for code in (20, 0, 20)]
    assert len({sent.id for body in bodies for sent in watch.handle_status(7000, body)}) == 3


@pytest.mark.parametrize("was_notifier", [True, False])
def test_a_restarted_server_notifies_about_changes_only_if_it_was_the_notifier(
    was_notifier: bool,
) -> None:
    restarted = Watcher("a")
    restarted.watch = ClusterWatch(
        restarted.cluster,
        {settings(on="address"): {}},
        restarted.watch.known,
        was_notifier=was_notifier,
    )
    restarted.address(20, "d", "SILENT")
    restarted.summary(60, "b")
    restarted.address(70, "c", "SILENT")
    assert restarted.texts == ["d is SILENT"] * was_notifier


def settings(**options: str) -> HookSettings:
    return parse_hook("supvisors_hook:h", {"command": "true", **options}, {}, lambda _: ("", None))


def tried(
    hook: HookSettings, count: int, fails: str = "", alerts: str = ""
) -> list[tuple[str, int, int]]:
    """Return (text, count, dropped) for each delivery attempt until the queue is empty."""
    tries: list[tuple[str, int, int]] = []

    async def deliver(notification: Notification, dropped: int) -> DeliveryFailure | None:
        tries.append((notification.text, notification.count, dropped))
        return DeliveryFailure("no") if notification.text == fails else None

    async def until_empty() -> None:
        while queue.backlog.waiting:
            await asyncio.sleep(0.01)

    queue = HookQueue(hook, HookBacklog(), deliver, lambda: None, Log())
    for number in range(count):
        alert = alerts[number : number + 1]
        queue.add(Notification(str(number), 0, Subject("event"), str(number), alert=alert))
    asyncio.run(race(queue.run(), until_empty()))
    return tries


def test_notifications_above_the_rate_limit_are_merged_into_one_summary() -> None:
    assert [count for _, count, _ in tried(settings(rate="2/s"), 30)] == [1, 1, 28]


def test_the_rate_limit_keeps_the_latest_message_of_each_alert() -> None:
    *_, last_of_a, summary = tried(settings(rate="2/s"), 6, alerts="aaaa")
    assert (last_of_a, summary[1]) == (("3", 2, 0), 2)


def test_the_rate_limit_sends_a_pager_no_summary_of_alerts() -> None:
    assert tried(settings(rate="2/s"), 6, alerts="ababab")[2:] == [("4", 2, 0), ("5", 2, 0)]


def test_dropped_notifications_are_counted_in_the_next_message() -> None:
    assert tried(settings(retries="1"), 3, "0") == [("0", 1, 0)] * 2 + [("1", 1, 1), ("2", 1, 0)]
    assert tried(settings(rate="9999/s"), 1005)[:2] == [("0", 1, 5), ("6", 1, 0)]


def test_values_cannot_inject_content_into_a_template() -> None:
    notification = Notification("1", 0, Subject("event"), '","to":"$id\\\nBcc: x')
    body, _ = render(settings(template='{"text":"$text"}'), notification, 2)
    assert list(json.loads(body)) == ["text"]
    assert b"2 earlier notification(s) were dropped" in body
    assert (
        b"\nBcc"
        not in render(settings(template="$text", content_type="text/plain"), notification, 0)[0]
    )


@pytest.mark.parametrize("text", ["", '{"after":["0",0,"a|b",-1]}', '{"backlogs":7}'])
def test_damaged_hook_state_file_resets_the_cursor_to_report_an_event_gap(
    tmp_path: Path, text: str
) -> None:
    (tmp_path / "hooks.json").write_text(text)
    assert str(HookStore(str(tmp_path), Log()).state.after) == "lost-0~lost-0"
    assert (tmp_path / "hooks.json.damaged").read_text() == text


def test_health_is_notified_for_each_host_when_its_state_changes() -> None:
    watcher = Watcher("a")
    for host, state, reason in [
        ("b", "LATE", "refused"),
        ("b", "LATE", "timed out"),
        ("c", "LATE", ""),
        ("b", "LATE", "refused"),
        ("b", "READY", ""),
    ]:
        status = HealthStatus("shop", "db", host, HealthState[state], reason)
        watcher.sent += watcher.watch.handle_status(9000, status)
    assert watcher.texts == [
        "shop:db is LATE on b (refused)",
        "shop:db is LATE on c",
        "shop:db is READY on b",
    ]
