"""The examples in the HTTP documentation work with real nginx, Caddy and Prometheus."""

from __future__ import annotations

import email
import json
import os
import re
import shutil
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pytest

from supvisors.config.hooks import HOOK_VARIABLES
from supvisors.web.routes.metrics import METRICS
from tests.support.cli.harness import BASE, run, write
from tests.support.docs.pages import BLOCK, HTTP_GUIDES
from tests.support.live.harness import TIMEOUT_S, wait_for
from tests.support.ports import free_port
from tests.support.tree import ROOT
from tests.support.web.connections import opened
from tests.support.web.harness import (
    PROGRAMS,
    Caller,
    Host,
    hosted,
    make_certificate,
    receiving,
    running,
    succeed,
    tool,
    until,
)

EXAMPLES = ROOT / "examples" / "http"
SHOP = (
    "[group:shop]\nprograms = web, report\nfailover = together\n"
    "[program:web]\ncommand = sleep 1000\n"
    "[program:report]\ncommand = true\nstartsecs = 0\nschedule = 30 2 29 2 *\n"
)
CADDY = "{\nadmin off\nauto_https off\ndefault_bind 127.0.0.1\ndefault_sni ops.example.org\n}\n"
NGINX = "daemon off; master_process off; pid nginx.pid; events {} http { access_log off; %s }"

PAGERDUTY_KEY = "0123456789$bcd%f" * 2


def blocks(page: str, language: str) -> list[str]:
    return [match[2] for match in BLOCK.finditer(HTTP_GUIDES[page]) if match[1] == language]


def run_shell(host: Host, page: str) -> str:
    script = "".join(blocks(page, "sh")).replace("65080", str(host.port))
    variables = {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    return succeed("bash", "-euxc", script, cwd=host.supervisord.directory, env=variables)


def test_every_code_block_is_tested_and_every_name_is_documented() -> None:
    assert {page: {m[1] for m in BLOCK.finditer(text)} for page, text in HTTP_GUIDES.items()} == {
        "server": {"sh", "ini", "nginx", "caddyfile"},
        "api": {"sh", "text"},
        "prometheus": {"sh", "yaml"},
        "hooks": {"sh", "ini"},
    }
    names = {
        "hooks": [f"${name}" for name in HOOK_VARIABLES],
        "prometheus": [f"supvisors_{name}" for name in METRICS],
    }
    assert [n for page in names for n in names[page] if f"`{n}`" not in HTTP_GUIDES[page]] == []


@pytest.mark.needs("openssl")
def test_documented_options_pass_the_configuration_check(tmp_path: Path) -> None:
    make_certificate(tmp_path)
    for text in blocks("server", "ini"):
        done = run("check", write(tmp_path, BASE + text.replace("65080", str(free_port()))))
        assert done.returncode == 0, done.stdout


@pytest.mark.needs("curl")
def test_documented_shell_commands_work(host: Host) -> None:
    assert '{"name":"deploy","role":"operate"}' in run_shell(host, "server")
    assert "(script by http) stopped camera:camera" in run_shell(host, "api")


@pytest.mark.needs("curl")
def test_documented_hooks_deliver(fresh: Host, tmp_path: Path) -> None:
    mails = tmp_path / "mails"
    write(tmp_path, f"#!/bin/sh\ncat >> {mails}\n", "sendmail").chmod(0o755)
    fresh.supervisord.environment["PATH"] = f"{tmp_path}:{os.environ['PATH']}"
    write(tmp_path, f"PAGERDUTY_KEY={PAGERDUTY_KEY}\n", "pager.env")
    with receiving() as chat:
        hooks = "".join(blocks("hooks", "ini")).replace("/etc/supervisor", str(tmp_path))
        hooks = re.sub(r"https://(chat.example.org|events.pagerduty.com)", chat.url, hooks)
        fresh.write(PROGRAMS + hooks)
        fresh.start()
        run_shell(fresh, "hooks")
        mail = email.message_from_string(mails.read_text())
        assert mail["subject"].startswith("Supvisors")
        assert "test message from hook mail" in str(mail.get_payload())
        os.kill(fresh.pid("camera"), 9)
        assert chat.wait("/hooks/1", 2)[1] == {
            "text": "camera:camera is EXITED on alpha (signal 9)"
        }
        fresh.alice.post("processes/crash/start")
        wait_for(lambda: "crash is down: crash:crash " in str(chat.bodies("/hooks/alarms")))
        wait_for(lambda: "Subject: Supvisors: RAISED\n\n" in mails.read_text())

        fresh.supervisord.ctl("remove", "crash")
        wait_for(lambda: pagerduty_actions(chat.bodies("/v2/enqueue"), "alarm:crash")[1:])
        actions = pagerduty_actions(chat.bodies("/v2/enqueue"), "alarm:crash")
        assert actions == [("trigger", "critical"), ("resolve", "info")]


def pagerduty_actions(events: list[Any], alert: str) -> list[tuple[str, str]]:
    """Check events against the limits of the Events API v2, and return those of one alert."""
    for event in events:
        payload = event["payload"]
        assert event["routing_key"] == PAGERDUTY_KEY
        assert event["event_action"] in ("trigger", "resolve")
        assert 0 < len(event["dedup_key"]) <= 255
        assert 0 < len(payload["summary"]) <= 1024
        assert payload["severity"] in ("critical", "error", "warning", "info")
        assert payload["source"]

    own = (each for each in events if each["dedup_key"] == f"production/{alert}")
    return [(each["event_action"], each["payload"]["severity"]) for each in own]


@pytest.fixture(scope="module")
def proxied(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Host]:
    with hosted(tmp_path_factory.mktemp("proxied")) as host:
        host.write(options=blocks("server", "ini")[-1].partition("65080")[2])
        host.start()
        yield host


@pytest.mark.parametrize(
    "language",
    [
        pytest.param("nginx", marks=pytest.mark.needs("nginx")),
        pytest.param("caddyfile", marks=pytest.mark.needs("caddy")),
    ],
)
@pytest.mark.needs("openssl")
def test_documented_reverse_proxy_configurations_work(
    proxied: Host, tmp_path: Path, language: str
) -> None:
    caller = replace(proxied.alice, port=free_port(), tls=make_certificate(tmp_path))
    ours = {
        "65080": proxied.port,
        "/etc/ssl": tmp_path,
        "443": caller.port,
        "listen ": "listen 127.0.0.1:",
    }
    text = re.sub("|".join(ours), lambda match: str(ours[match[0]]), blocks("server", language)[0])
    if language == "nginx":
        text += "".join(f"{k}_temp_path t;" for k in "client_body proxy fastcgi uwsgi scgi".split())
        argv = [
            tool("nginx"),
            "-e",
            "stderr",
            "-p",
            str(tmp_path),
            "-c",
            str(write(tmp_path, NGINX % text)),
        ]
    else:
        argv = [tool("caddy"), "run", "--config", str(write(tmp_path, CADDY + text, "Caddyfile"))]
        argv += ["--adapter", "caddyfile"]
    name = f"ops.example.org:{caller.port}"
    page = {"Host": name, "Origin": f"https://{name}"}
    with running(argv, tmp_path / "out", HOME=str(tmp_path)):
        wait_for(lambda: caller.status_of("/healthz"), (tmp_path / "out.err").read_text)
        replace(caller, token=None).get("me", **page).assert_error(401)
        proxied.anonymous.get("me").assert_error(401)
        with caller.stream(**page) as messages:
            next(messages)
            far = replace(caller, source="127.0.0.9")
            assert far.post("processes/camera/restart", X_Forwarded_For="forged", **page).json[
                "done"
            ]
            until(messages, "event", name="camera")
        wait_for(lambda: "from=127.0.0.9" in proxied.log())
        assert "forged" not in proxied.log()
        with opened(
            caller, f"wss://{name}", sock=caller.connect(), origin=page["Origin"]
        ) as socket:
            socket.send(json.dumps({"auth": caller.token}))
            assert "hello" in socket.recv(TIMEOUT_S)


@pytest.mark.needs("curl", "prometheus")
def test_prometheus_scrapes_metrics_raises_alerts_and_runs_the_dashboard_queries(
    fresh: Host,
) -> None:
    host = fresh
    host.write(PROGRAMS + SHOP)
    host.start()
    directory = host.supervisord.directory
    server = Caller(free_port())
    run_shell(host, "prometheus")
    shutil.copy(EXAMPLES / "alerts.yml", directory)
    text = "".join(blocks("prometheus", "yaml")).replace("65080", str(host.port))
    conf = write(
        directory, f"{text}global: {{scrape_interval: 2s, evaluation_interval: 1s}}", "p.yml"
    )
    flags = {
        "config.file": conf,
        "storage.tsdb.path": directory / "tsdb",
        "web.listen-address": f"127.0.0.1:{server.port}",
    }
    panels = json.loads((EXAMPLES / "grafana.json").read_text())["panels"]
    queries = [target["expr"] for panel in panels for target in panel["targets"]]
    queries = [each.replace("$job", "supvisors") for each in queries]
    queries += re.findall(r"supvisors_\w+(?:{.*?})?", (EXAMPLES / "alerts.yml").read_text())
    queries.remove("supvisors_application_unready_host")  # it needs a second host

    def found(query: str) -> Any:
        return server.get(f"query?query={quote(query)}").json["data"]["result"]

    host.alice.post("processes/crash/start")
    with running(
        [tool("prometheus"), *(f"--{k}={v}" for k, v in flags.items())], directory / "out"
    ):
        wait_for(lambda: server.status_of("/-/ready") == 200, (directory / "out.err").read_text)
        for query in (
            *queries,
            'ALERTS{alertname="SupvisorsApplicationFailed",application="crash"}',
        ):
            wait_for(lambda: found(query), query, every_s=0.3)  # noqa: B023
