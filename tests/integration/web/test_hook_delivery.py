"""Hooks of a real host, with receivers that fail in every way."""

from __future__ import annotations

import json
import os
import re
import signal
from typing import Any

from tests.support.live.harness import wait_for
from tests.support.ports import free_port
from tests.support.web.harness import PROGRAMS, Host, receiving, until
from tests.support.web.hooks import hook


def counts(host: Host, name: str) -> Any:
    return next(each for each in host.alice.get("hooks").json if each["name"] == name)


def test_repeated_failures_of_a_service_are_suppressed_and_counted(fresh: Host) -> None:
    (fresh.supervisord.directory / "rules.xml").write_text(
        '<root><application name="crash"><start_sequence>1</start_sequence><program name="crash">'
        "<start_sequence>1</start_sequence>"
        "<running_failure_strategy>RESTART_PROCESS</running_failure_strategy>"
        "</program></application></root>"
    )

    def failures() -> int:
        return fresh.supervisord.log().count("gave up: crash")

    with receiving() as server:
        fresh.write(
            PROGRAMS + hook("chat", server.url, "process = crash:crash", "state = FATAL, RUNNING"),
            "rules_file = %(here)s/rules.xml",
        )
        fresh.start()
        for _ in range(10):  # each command waits for a failure, which is faster than the retries
            fresh.alice.post("processes/crash/start")
        wait_for(lambda: any("keeps failing" in each["text"] for each in server.bodies("/chat")))
        sent = len(server.bodies("/chat"))
        before = failures()
        wait_for(lambda: failures() >= before + 2, "the cluster retries by itself")
        fresh.alice.post("processes/crash/stop")
        saved = fresh.supervisord.directory / "state" / "hooks.json"
        wait_for(lambda: re.search('"suppressed":[1-9]', saved.read_text()))
        assert len(server.bodies("/chat")) == sent
        fresh.kill()  # a restarted server sends the count without waiting for a minute
        assert "were suppressed" in server.wait("/chat", sent + 1)[-1]["text"]


def test_failing_receivers_are_retried_without_delaying_other_hooks(fresh: Host) -> None:
    port = free_port()
    with receiving() as server:
        server.script = {"/error": [500, 302], "/hangs": [0], "/trickles": [1]}
        lines = ("state = FATAL", "timeout = 5", "retries = 20")
        hooks = [hook(path[1:], server.url, *lines) for path in server.script]
        fresh.write(PROGRAMS + "".join(hooks) + hook("down", f"http://127.0.0.1:{port}", *lines))
        fresh.start()
        with fresh.alice.stream() as messages:
            next(messages)
            fresh.alice.post("processes/crash/start")
            wait_for(lambda: "down cannot deliver" in str(fresh.alice.get("warnings").json))
            fresh.cause_events()
            until(messages, "event", name="radio", state=0)
        with receiving(port):
            wait_for(lambda: all(h["sent"] for h in fresh.alice.get("hooks").json), every_s=0.2)
        assert counts(fresh, "error")["failed"] >= 2
        assert all(counts(fresh, name)["failed"] for name in ("hangs", "trickles"))
        assert len({json.loads(body)["id"] for _, _, body in server.posts}) == 1
        assert fresh.supervisord.children(fresh.pid()) == []


def test_a_killed_server_delivers_pending_and_missed_notifications(fresh: Host) -> None:
    with receiving() as server:
        server.script = {"/chat": [0]}
        fresh.write(
            PROGRAMS
            + hook("chat", server.url, "state = FATAL", "timeout = 100")
            + hook("apps", server.url, "on = application", "application = radio", "state = RUNNING")
        )
        fresh.start()
        fresh.alice.post("processes/crash/start")
        (first,) = server.wait("/chat")
        saved = fresh.supervisord.directory / "state" / "hooks.json"
        wait_for(lambda: saved.exists() and first["id"] in saved.read_text())
        os.kill(fresh.pid(), signal.SIGSTOP)
        for name, state in (("crash", "FATAL"), ("radio", "RUNNING")):
            fresh.spawn(name)
            fresh.supervisord.wait_state(name, state)
        fresh.kill()
        _, again, missed = server.wait("/chat", 3)
        assert again == first
        assert missed["data"]["source"][2] > first["data"]["source"][2]
        assert server.wait("/apps")[0]["text"] == "radio is RUNNING"
    wait_for(lambda: "hooks.post" not in str(fresh.supervisord.processes()))
