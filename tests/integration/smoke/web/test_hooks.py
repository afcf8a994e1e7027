"""Hooks of a real host, with receivers that fail in every way."""

from __future__ import annotations

import hmac
import json
import os
import re
import signal
from typing import Any

from tests.support.cli.harness import check_one_line, run
from tests.support.live.harness import wait_for
from tests.support.ports import free_port
from tests.support.web.harness import PROGRAMS, Host, receiving, until
from tests.support.web.hooks import hook


def counts(host: Host, name: str) -> Any:
    return next(each for each in host.alice.get("hooks").json if each["name"] == name)


def test_a_crash_sends_one_signed_message_despite_another_invalid_hook(fresh: Host) -> None:
    directory = fresh.supervisord.directory
    conf = fresh.supervisord.conf
    (directory / "secret").write_text("sesame\n")
    (directory / "secret").chmod(0o600)
    script = "sh -c 'cat > body; echo $SUPVISORS_STATE $SUPVISORS_CONTROL_SOCKET > state.txt'"
    with receiving() as server:
        url = server.url.replace("//", "//ann:pw@")
        fresh.write(
            PROGRAMS
            + hook("chat", url, "state = FATAL", "secret_file = %(here)s/secret", "timeout = 100")
            + "headers = X-Key: 100%%\n  user-agent: ours\n"
            + hook("typo", url, "stat = FATAL")
            + hook("scheme", "htps://a/SECRET")
            + f"[supvisors_hook:run]\ncommand = {script}\ntemplate = $process\nstate = FATAL"
        )
        fresh.start()
        fresh.cause_events()
        fresh.alice.post("processes/crash/start")
        (notification,) = server.wait("/chat")
        assert notification["text"].startswith("crash:crash is FATAL on alpha (exit code 3")
        ((_, headers, body),) = server.posts
        assert (
            headers["supvisors-signature"]
            == f"sha256={hmac.digest(b'sesame', body, 'sha256').hex()}"
        )
        assert (headers["supvisors-id"], headers["authorization"]) == (
            notification["id"],
            "Basic YW5uOnB3",
        )
        assert (headers["x-key"], headers.get_all("user-agent")) == ("100%", ["ours"])
        assert run("hooks", "test", "chat", "-c", conf).returncode == 0
        assert [each["on"] for each in server.bodies("/chat")] == ["event", "test"]
    check_one_line(run("hooks", "test", "chat", "-c", conf), 1, "refused")
    wait_for(lambda: fresh.alice.metric("hook_sent_total", hook="run") == 1)
    assert [(directory / n).read_text() for n in ("body", "state.txt")] == [
        "crash:crash\n",
        "FATAL\n",
    ]
    assert "SECRET" not in fresh.log()
    listed = run("hooks", "list", "-c", conf).stdout
    for output in (listed, fresh.log(), run("check", conf).stdout):
        assert "If you meant state" in output
        assert "ann:pw" not in output
    wait_for(lambda: "hook typo is disabled" in str(fresh.alice.get("warnings").json))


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
