"""The bodies that hooks send, and their handling of rejections by a real HTTP server."""

from __future__ import annotations

import asyncio
import fcntl
import json
import signal
import time
from email.utils import formatdate
from pathlib import Path
from urllib.parse import parse_qsl
from xml.dom.minidom import parseString

import pytest

from supvisors.config.hooks import FORM_TYPE, HookSettings, parse_hook
from supvisors.daemon.log import Log
from supvisors.web.feed.messages import Subject
from supvisors.web.hooks.delivery import deliver
from supvisors.web.hooks.notification import Notification, render
from supvisors.web.hooks.queue import HookBacklog, HookQueue
from supvisors.web.hooks.rejection import DeliveryFailure, describe_rejection
from supvisors.web.routes.streaming import race
from tests.support.web.harness import receiving

TEXT = 'a&to=b+c 100% "<\N{EURO SIGN}>"'
MESSAGE = Notification("1", 0, Subject("event"), TEXT)
DATE = "Sun, 06 Nov 1994 08:49:00 GMT"


def hook(url: str = "http://a/", **options: str) -> HookSettings:
    options = {"url": url, "timeout": "100", **options}
    return parse_hook("supvisors_hook:h", options, {}, lambda _: ("", None))


def body_of(content_type: str, template: str) -> str:
    return render(hook(content_type=content_type, template=template), MESSAGE, 0)[0].decode()


def test_values_in_a_form_are_percent_encoded() -> None:
    body = body_of(f"{FORM_TYPE}; charset=utf-8", "to=ops&text=$text")
    assert parse_qsl(body) == [("to", "ops"), ("text", TEXT)]


def test_a_form_without_a_template_has_a_field_for_each_variable() -> None:
    assert dict(parse_qsl(body_of(FORM_TYPE, "")))["text"] == TEXT


def test_json_in_a_form_field_is_escaped_for_both_formats() -> None:
    ((_, payload),) = parse_qsl(body_of(FORM_TYPE, 'payload={"text": "$text"}'))
    assert json.loads(payload) == {"text": TEXT}


def test_values_in_xml_are_escaped() -> None:
    (element,) = parseString(body_of("text/xml", '<a b="$text"/>')).getElementsByTagName("a")
    assert element.getAttribute("b") == TEXT


@pytest.mark.parametrize(
    ("retry_after", "delay_s"),
    [
        ("45", 45),
        ("1.5 ", 1.5),
        ("9" * 100, 3600),
        ("Sun, 06 Nov 1994 08:49:37 GMT", 37),
        ("Sunday, 06-Nov-94 08:49:37 GMT", 37),
        ("Sun Nov  6 08:49:37 1994", 37),
        ("Sun, 06 Nov 1994 08:00:00 GMT", 0),
        ("Sun, 06 Nov 99999999999999999999 08:00:00 GMT", 0),
        ("-5", 0),
        ("nan", 0),
        ("", 0),
    ],
)
def test_retry_after_is_read_as_seconds_or_as_a_date(retry_after: str, delay_s: float) -> None:
    assert describe_rejection(hook(), 503, retry_after, DATE, "").retry_after_s == delay_s


def test_a_retry_date_uses_our_clock_if_the_response_has_no_date() -> None:
    until = formatdate(time.time() + 3000, usegmt=True)
    assert 2000 < describe_rejection(hook(), 429, until, "", "").retry_after_s <= 3000


def test_retry_after_delays_the_retry_and_the_next_message() -> None:
    starts_s: list[float] = []

    async def timed(message: Notification, dropped: int) -> DeliveryFailure | None:
        starts_s.append(time.monotonic())
        return await deliver(queue.hook, b"", message, dropped)

    async def until_empty() -> None:
        while queue.backlog.waiting:
            await asyncio.sleep(0.05)

    with receiving() as server:
        server.responses = [b"HTTP/1.1 429 No\r\nRetry-After: 2\r\nContent-Length: 0\r\n\r\n"] * 2
        backlog = HookBacklog([MESSAGE, MESSAGE])
        queue = HookQueue(hook(server.url, retries="1"), backlog, timed, lambda: None, Log())
        asyncio.run(race(queue.run(), until_empty()))
    first_s, retry_s, next_s = starts_s
    assert min(retry_s - first_s, next_s - retry_s) >= 2
    assert queue.counts == {"failed": 2, "dropped": 1, "sent": 1}


@pytest.mark.parametrize(
    ("response", "reason"),
    [
        (
            b"HTTP/1.1 404 No\r\nContent-Length: 12\r\n\r\nno\r\nchannel\x1b",
            "404: no channel\u241b",
        ),
        (b"HTTP/1.1 400 No\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nno\r\n?\r\n", "400: no"),
        (b"HTTP/1.1 500 No\r\n\r\n" + b"x" * 100_000, f"500: {'x' * 200}"),
        (b"POST /sesame HTTP/1.1\r\n", "POST *** HTTP/1.1"),
    ],
    ids=["control characters", "broken body", "endless body", "echo server"],
)
def test_failed_hook_reports_the_start_of_the_response(response: bytes, reason: str) -> None:
    with receiving() as server:
        server.responses = [response]
        failure = asyncio.run(deliver(hook(f"{server.url}/sesame"), b"", MESSAGE, 0))
    assert failure is not None
    assert failure.reason.removeprefix("HTTP status ") == reason


@pytest.mark.parametrize(
    "echo",
    [
        "/chat/path-secret",
        r"\/chat\/path-secret",
        "path-secret",
        "key=q",
        "p@ss",
        "YTpwQHNz",
        "a/b",
    ],
)
def test_failed_hook_does_not_report_secrets_echoed_by_the_receiver(echo: str) -> None:
    settings = hook("http://a:p%40ss@b/chat/path-secret?key=q", headers="X-Key: Token a/b")
    failure = describe_rejection(settings, 401, "", "", f"chat rejects {echo}.")
    assert failure.reason == "HTTP status 401: chat rejects ***."


def failure_of(command: str, timeout_s: int = 100) -> str:
    options = {"command": command, "timeout": str(timeout_s)}
    settings = parse_hook("supvisors_hook:h", options, {}, lambda _: ("", None))
    failure = asyncio.run(deliver(settings, b"", MESSAGE, 0))
    return failure.reason if failure else ""


@pytest.mark.slow
def test_a_command_whose_file_cannot_be_opened_yet_times_out(tmp_path: Path) -> None:
    script = tmp_path / "notify"
    script.write_text("#!/bin/sh\n")
    script.chmod(0o755)
    with script.open() as held:
        fcntl.fcntl(held, fcntl.F_SETSIG, signal.SIGURG)  # SIGIO would kill this process
        fcntl.fcntl(held, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        began_s = time.monotonic()
        assert "timed out" in failure_of(str(script), timeout_s=1)
        assert time.monotonic() - began_s < 30, "the kernel ends a lease after 45 s"


def test_a_command_that_has_been_removed_is_reported() -> None:
    assert "cannot start the command" in failure_of("/missing/notify")


def test_a_command_gets_the_default_action_for_sigpipe() -> None:
    assert failure_of("sh -c 'kill -PIPE $$'") == "exit status -13"
