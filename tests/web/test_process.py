"""The door as a program, and what meets it: kills, freezes, updates, an agent that is away."""

from __future__ import annotations

import os
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from xmlrpc.client import Fault

import psutil
import pytest

from tests.cli.harness import run, run_in_new_interpreter
from tests.live.harness import wait_for
from tests.web.harness import DOOR, PROGRAMS, Host, succeed, until

SECTIONS = "[program:slow]\ncommand = sleep 1000\nstartsecs = 900\nautostart = false"


def test_nothing_runs_without_the_option_and_an_update_opens_the_door(fresh: Host) -> None:
    site = fresh.site
    site.write(PROGRAMS)
    site.start()
    agent = psutil.Process(site.agent_pid())
    camera = fresh.pid("camera")
    assert sorted(site.children()) == sorted([agent.pid, camera])
    assert not any(each.laddr for each in agent.net_connections("unix"))
    assert "psutil" not in Path(f"/proc/{agent.pid}/maps").read_text()
    with pytest.raises(Fault, match="set http_port"):
        site.rpc().supvisors.open_session()
    fresh.write()
    site.ctl("update")
    fresh.anonymous.wait_ready()
    ports = psutil.Process(fresh.pid()).net_connections()
    assert [tuple(c.laddr) for c in ports if c.status == "LISTEN"] == [("127.0.0.1", fresh.port)]
    assert site.rpc().supervisor.reloadConfig() == [[[], [], []]]
    assert fresh.pid("camera") == camera
    assert "http_port" not in run("check", site.conf).stdout


def test_a_mistake_costs_the_door_alone_and_is_told_everywhere(fresh: Host) -> None:
    site = fresh.site
    words = "http_host = '0.0.0.0': listening on this address without TLS"
    fresh.write(options="http_host = 0.0.0.0")
    site.start()
    error = site.wait_state(DOOR, "FATAL")["spawnerr"]
    agent = site.agent_pid()
    for told in (error, site.log(), fresh.log(), run("check", site.conf).stdout):
        assert words in told
    fresh.poke()
    fresh.write()
    site.ctl("update")
    fresh.anonymous.wait_ready()
    assert site.agent_pid() == agent


def test_without_the_extra_the_cure_is_named(fresh: Host) -> None:
    hidden = "import sys\nsys.modules.update(starlette=None, uvicorn=None, psutil=None)"
    fresh.site.module_path("sitecustomize.py").write_text(hidden)
    fresh.write()
    fresh.site.start()
    hint = f"{sys.executable} -m pip install 'h11"
    assert hint in fresh.site.wait_state(DOOR, "FATAL")["spawnerr"]
    path = fresh.site.environment["PYTHONPATH"]
    assert hint in run_in_new_interpreter("check", fresh.site.conf, PYTHONPATH=path).stdout
    assert hint in run("stats", "-c", fresh.site.conf).stderr


def test_a_killed_or_frozen_door_changes_nothing(host: Host) -> None:
    before = host.pid("supvisors"), host.pid("camera")
    for _ in range(4):  # Supervisor alone would give up
        os.kill(pid := host.pid(), signal.SIGKILL)
        wait_for(lambda: host.pid() != pid)
    host.anonymous.wait_ready()
    assert Path(f"/proc/{host.pid()}/oom_score_adj").read_text() == "1000\n"
    with host.alice.stream() as messages:
        next(messages)
        os.kill(host.pid(), signal.SIGSTOP)
        host.poke()
        os.kill(host.pid(), signal.SIGCONT)
        until(messages, "event", name="radio", state=0)
    assert (host.pid("supvisors"), host.pid("camera")) == before


def test_without_its_agent_the_door_shows_nothing_stale(host: Host) -> None:
    supervisor = host.site.rpc().supervisor
    with host.alice.stream("events?application=radio") as messages:
        next(messages)
        supervisor.stopProcess("supvisors")
        until(messages, "board", agent=False)
        for path in ("status", "events", "history", "/readyz"):
            answer = host.alice.get(path)
            answer.refuses(503, "agent")
            assert answer.headers["retry-after"] == "1"
        assert host.alice.get("/healthz").status == 200
        assert host.anonymous.call("OPTIONS", "/readyz").status == 503
        assert (host.alice.metric("agent_up"), host.alice.metric("is_master")) == (0, None)
        host.alice.post("processes/radio/stop", Idempotency_Key="k").refuses(503)
        supervisor.startProcess("radio")
        supervisor.startProcess("supvisors", False)
        until(messages, "event", state=20)
    host.anonymous.wait_ready()
    assert host.alice.post("processes/radio/stop", Idempotency_Key="k").json["done"]


def test_an_order_that_dies_with_the_agent_is_called_unknown(host: Host) -> None:
    os.kill(host.pid("supvisors"), signal.SIGSTOP)
    with ThreadPoolExecutor() as pool:
        order = pool.submit(host.alice.post, "processes/camera/stop")
        wait_for(lambda: host.alice.status_of("/readyz") == 503, every_s=0.2)
        with host.alice.stream("events?snapshot=no&header=event") as messages:
            assert next(messages)["data"].get("agent") is False
        host.kill("supvisors")
        order.result().refuses(503, "unknown")
    assert host.site.info("camera")["statename"] == "RUNNING"


def test_stop_all_spares_the_door_and_its_own_stop_is_told(host: Host) -> None:
    with host.alice.stream() as messages:
        next(messages)
        host.site.rpc().supervisor.stopAllProcesses()
        until(messages, "event", name="camera", state=0)
        with ThreadPoolExecutor() as pool:
            order = pool.submit(host.alice.post, "processes/slow/start")
            until(messages, "event", name="slow")
            host.site.rpc().supervisor.stopProcess(DOOR)
            order.result().refuses(503, "unknown")
        until(messages, "end", why="shutdown")


def test_the_door_frees_its_port_when_supervisord_dies(fresh: Host) -> None:
    fresh.write("")
    fresh.start()
    fresh.site.kill()
    wait_for(lambda: not fresh.site.processes())


def test_the_door_loads_neither_the_core_nor_the_command_line() -> None:
    loaded = succeed(sys.executable, "-c", "import sys, supvisors.web.server; print(*sys.modules)")
    assert {"supvisors.core", "supervisor", "rich", "lxml", "psutil"}.isdisjoint(loaded.split())
