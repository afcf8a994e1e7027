"""Which messages a hook retries, lets pass and drops, without the option `retries`."""

from __future__ import annotations

import asyncio
import json
import textwrap
from collections.abc import Callable

import pytest

from supvisors.config.hooks import HookSettings, parse_hook
from supvisors.daemon.log import Log
from supvisors.web.feed.messages import Subject
from supvisors.web.hooks import queue as queue_module
from supvisors.web.hooks.notification import Notification, render
from supvisors.web.hooks.queue import WAITING_MAX, HookBacklog, HookQueue
from supvisors.web.hooks.rejection import DeliveryFailure, describe_rejection
from supvisors.web.routes.streaming import race
from tests.support.cli.harness import run
from tests.support.live.harness import wait_for
from tests.support.web.harness import PROGRAMS, Host


@pytest.fixture(autouse=True)
def without_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(queue_module, "PAUSE_MAX_S", 0)


def hook(**options: str) -> HookSettings:
    options = {"url": "http://a/", "rate": "9999/s", **options}
    return parse_hook("supvisors_hook:h", options, {}, lambda _: ("", None))


def attempts(texts: list[str], status_of: Callable[[str, int], int], **options: str) -> list[str]:
    """Return the text of each attempt until the queue is empty. `a:1` belongs to the alert `a`.

    Args:
        status_of: returns the receiver's status for a text, given the number of earlier attempts.
    """
    tried: list[str] = []

    async def deliver(notification: Notification, _dropped: int) -> DeliveryFailure | None:
        status = status_of(notification.text, len(tried))
        tried.append(notification.text)
        return None if status == 200 else describe_rejection(queue.hook, status, "", "", "")

    async def until_empty() -> None:
        while queue.backlog.waiting:
            await asyncio.sleep(0.01)

    queue = HookQueue(hook(**options), HookBacklog(), deliver, lambda: None, Log())
    for text in texts:
        queue.add(Notification(text, 0, Subject("event"), text, alert=text.rpartition(":")[0]))
    asyncio.run(race(queue.run(), until_empty()))
    return tried


def test_messages_wait_in_order_for_a_receiver_that_is_away() -> None:
    tried = attempts(["event", "a:1"], lambda _, count: 503 if count < 50 else 200)
    assert tried == ["event"] * 51 + ["a:1"]


@pytest.mark.parametrize("options", [{}, {"retries": "100"}])
def test_a_rejected_message_is_tried_once(options: dict[str, str]) -> None:
    tried = attempts(["a:1", "b:1"], lambda text, _: 400 if text == "a:1" else 200, **options)
    assert tried == ["a:1", "b:1"]


@pytest.mark.parametrize("status", [404, 500])
def test_an_alert_that_keeps_failing_gives_way_and_arrives_later(status: int) -> None:
    def status_of(text: str, count: int) -> int:
        return status if text == "a:1" and count < 20 else 200

    assert attempts(["a:1", "a:2", "b:1"], status_of) == ["a:1"] * 6 + ["b:1"] + ["a:1"] * 14 + [
        "a:2"
    ]


def test_an_event_that_keeps_failing_is_dropped() -> None:
    tried = attempts(["bad", "good"], lambda text, _: 500 if text == "bad" else 200)
    assert tried == ["bad"] * 6 + ["good"]


def test_a_full_queue_keeps_the_latest_state_of_each_alert() -> None:
    texts = ["first", "a:1", "b:1", "a:2", *map(str, range(WAITING_MAX))]
    assert attempts(texts, lambda *_: 200)[:4] == ["first", "b:1", "a:2", "3"]


def test_text_and_alert_fit_the_receivers_of_the_guide() -> None:
    text = f"gamma is lost: {'wörker, ' * 400}. Hint: check it"
    messages = [Notification("1", 0, Subject("warnings"), text, alert="x" * 300 + n) for n in "12"]
    pager = hook(template='{"summary": "$text", "key": "production/$alert"}')
    first, second = (json.loads(render(pager, each, 0)[0]) for each in messages)

    assert len(first["summary"].encode()) < 998 - len("2027-01-09T02:30:00+00:00 ")
    assert (first["summary"][:13], first["summary"][-14:]) == ("gamma is lost", "Hint: check it")
    assert len(first["key"]) <= 255
    assert first["key"] != second["key"]
    assert json.loads(render(hook(), messages[0], 0)[0])["text"] == text


@pytest.mark.slow
def test_filters_that_match_nothing_are_reported_with_the_likely_name(fresh: Host) -> None:
    filters = {"spaced": "radio camera", "quoted": '"radio"', "typo": "raido", "later": "radio, tv"}
    section = "[supvisors_hook:{}]\ncommand = true\napplication = {}\n"
    fresh.write(
        textwrap.dedent(PROGRAMS) + "".join(section.format(*each) for each in filters.items())
    )
    fresh.start()

    def warnings() -> list[str]:
        found = fresh.supervisord.rpc().supvisors.get_status()["warnings"]
        return sorted(each for each in found if "may miss" in each)

    wait_for(lambda: len(warnings()) >= 3, lambda: str(warnings()), every_s=0.2)
    quoted, spaced, typo = warnings()
    assert "mean 'radio' and 'camera'?" in spaced
    assert ("mean 'radio'?" in quoted, "mean 'radio'?" in typo) == (True, True)

    done = run("events", "-c", fresh.supervisord.conf, "--application", "Radio", "--seconds", "0.1")
    assert (done.returncode, "mean 'radio'?" in done.stderr) == (0, True)
