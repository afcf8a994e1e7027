"""The HTTP server as a supervised process: kills, freezes, updates and a stopped agent."""

from __future__ import annotations

import os
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from xmlrpc.client import Fault

import psutil
import pytest

from tests.support.cli.harness import run, run_in_new_interpreter
from tests.support.live.harness import wait_for
from tests.support.web.harness import HTTP_PROGRAM, PROGRAMS, Host, until

SECTIONS = "[program:slow]\ncommand = sleep 1000\nstartsecs = 900\nautostart = false"


def test_the_server_runs_only_after_http_port_is_set_and_applied(fresh: Host) -> None:
    supervisord = fresh.supervisord
    supervisord.write(PROGRAMS)
    supervisord.start()
    agent = psutil.Process(supervisord.agent_pid())
    camera = fresh.pid("camera")
    assert sorted(supervisord.children()) == sorted([agent.pid, camera])
    assert not any(each.laddr for each in agent.net_connections("unix"))
    assert "psutil" not in Path(f"/proc/{agent.pid}/maps").read_text()
    with pytest.raises(Fault, match="set http_port"):
        supervisord.rpc().supvisors.open_session()
    fresh.write()
    supervisord.ctl("update")
    fresh.anonymous.wait_ready()
    ports = psutil.Process(fresh.pid()).net_connections()
    assert [tuple(c.laddr) for c in ports if c.status == "LISTEN"] == [("127.0.0.1", fresh.port)]
    assert supervisord.rpc().supervisor.reloadConfig() == [[[], [], []]]
    assert fresh.pid("camera") == camera
    assert "http_port" not in run("check", supervisord.conf).stdout


def test_an_invalid_http_option_stops_only_the_server_and_is_reported_everywhere(
    fresh: Host,
) -> None:
    supervisord = fresh.supervisord
    words = "http_host = '0.0.0.0': listening on this address without TLS"
    fresh.write(options="http_host = 0.0.0.0")
    supervisord.start()
    error = supervisord.wait_state(HTTP_PROGRAM, "FATAL")["spawnerr"]
    agent = supervisord.agent_pid()
    for reported in (error, supervisord.log(), fresh.log(), run("check", supervisord.conf).stdout):
        assert words in reported
    fresh.cause_events()
    fresh.write()
    supervisord.ctl("update")
    fresh.anonymous.wait_ready()
    assert supervisord.agent_pid() == agent


def test_without_the_http_extra_the_install_command_is_suggested(fresh: Host) -> None:
    hidden = "import sys\nsys.modules.update(starlette=None, uvicorn=None)"
    fresh.supervisord.module_path("sitecustomize.py").write_text(hidden)
    fresh.write()
    fresh.supervisord.start()
    hint = f"{sys.executable} -m pip install 'h11"
    assert hint in fresh.supervisord.wait_state(HTTP_PROGRAM, "FATAL")["spawnerr"]
    path = fresh.supervisord.environment["PYTHONPATH"]
    assert hint in run_in_new_interpreter("check", fresh.supervisord.conf, PYTHONPATH=path).stdout
    assert "alpha" in run("stats", "-c", fresh.supervisord.conf).stdout


def test_a_killed_or_frozen_server_does_not_affect_other_programs(host: Host) -> None:
    before = host.pid("supvisors"), host.pid("camera")
    for _ in range(4):  # Supervisor alone would give up
        os.kill(pid := host.pid(), signal.SIGKILL)
        wait_for(lambda: host.pid() != pid)
    host.anonymous.wait_ready()
    assert Path(f"/proc/{host.pid()}/oom_score_adj").read_text() == "1000\n"
    with host.alice.stream() as messages:
        next(messages)
        os.kill(host.pid(), signal.SIGSTOP)
        host.cause_events()
        os.kill(host.pid(), signal.SIGCONT)
        until(messages, "event", name="radio", state=0)
    assert (host.pid("supvisors"), host.pid("camera")) == before


@pytest.mark.timers({"agent.serving.http_watch.PROBE_PERIOD_S": 1})
@pytest.mark.slow
def test_status_reports_a_frozen_server_until_it_answers_again(fresh: Host) -> None:
    fresh.write()
    fresh.start()
    rpc = fresh.supervisord.rpc().supvisors
    os.kill(fresh.pid(), signal.SIGSTOP)
    try:
        wait_for(lambda: "HTTP server does not answer" in str(rpc.get_warnings()), every_s=0.5)
        assert "Degraded" in run("status", "--all", "-c", fresh.supervisord.conf).stdout
    finally:
        os.kill(fresh.pid(), signal.SIGCONT)
    wait_for(lambda: fresh.alice.get("status").json["cluster_health"] == "Healthy")


def test_the_server_returns_no_stale_data_while_the_agent_is_down(host: Host) -> None:
    supervisor = host.supervisord.rpc().supervisor
    with host.alice.stream("events?application=radio") as messages:
        next(messages)
        supervisor.stopProcess("supvisors")
        for kind, fields in (("summary", {"agent": False}), ("stale", {})):
            until(messages, kind, **fields)
            for path in ("status", "events", "history", "/readyz"):
                answer = host.alice.get(path)
                answer.assert_error(503, "agent")
                assert answer.headers["retry-after"] == "1"
        browser = host.anonymous.get("events", Accept="text/event-stream")
        assert (browser.status, b'"why":"agent"' in browser.body) == (200, True)
        assert host.alice.get("/healthz").status == 200
        assert host.anonymous.call("OPTIONS", "/readyz").status == 503
        assert (host.alice.metric("agent_up"), host.alice.metric("is_master")) == (0, None)
        host.alice.post("processes/radio/stop", Idempotency_Key="k").assert_error(503)
        supervisor.startProcess("radio")
        supervisor.startProcess("supvisors", False)
        until(messages, "event", state=20)
    host.anonymous.wait_ready()
    assert host.alice.post("processes/radio/stop", Idempotency_Key="k").json["done"]


def test_a_command_interrupted_by_an_agent_crash_has_an_unknown_outcome(host: Host) -> None:
    os.kill(host.pid("supvisors"), signal.SIGSTOP)
    with ThreadPoolExecutor() as pool:
        order = pool.submit(host.alice.post, "processes/camera/stop")
        wait_for(lambda: host.alice.status_of("/readyz") == 503, every_s=0.2)
        with host.alice.stream("events?snapshot=no&header=event") as messages:
            assert next(messages)["data"].get("agent") is False
        host.kill("supvisors")
        order.result().assert_error(503, "unknown")
    assert host.supervisord.info("camera")["statename"] == "RUNNING"


def test_stop_all_spares_the_server_and_its_shutdown_is_sent_to_streams(host: Host) -> None:
    with host.alice.stream() as messages:
        next(messages)
        host.supervisord.rpc().supervisor.stopAllProcesses()
        until(messages, "event", name="camera", state=0)
        with ThreadPoolExecutor() as pool:
            order = pool.submit(host.alice.post, "processes/slow/start")
            until(messages, "event", name="slow")
            host.supervisord.rpc().supervisor.stopProcess(HTTP_PROGRAM)
            order.result().assert_error(503, "unknown")
        until(messages, "end", why="shutdown")


def test_the_server_exits_when_supervisord_dies(fresh: Host) -> None:
    fresh.write("")
    fresh.start()
    fresh.supervisord.kill()
    wait_for(lambda: not fresh.supervisord.processes())
