"""Runs in a real supervisord: the admission check, the phases, and what survives a restart."""

from __future__ import annotations

import json
import os
import shutil
import signal
import textwrap
from typing import Any
from xmlrpc.client import Fault

import pytest

from tests.support.live.harness import LiveHost, alive, wait_for
from tests.support.live.probe import Probe
from tests.support.messages import internal_errors

PROGRAMS = """
    [group:g]
    programs = web, standby, job, missing, wrapper
    [program:web]
    command = sleep 1000
    startsecs = 0
    [program:standby]
    command = sleep 1000
    startsecs = 0
    autostart = false
    [program:job]
    command = true
    startsecs = 0
    autostart = false
    [program:missing]
    command = /no/such/program
    autostart = false
    [program:wrapper]
    command = sh -c "sh -c 'trap : TERM; echo $$; while :; do sleep 0.1; done'; true"
    startsecs = 0
    autostart = false
    autorestart = false
    stopasgroup = true
    stopwaitsecs = 1
"""
MANAGED = {"namespec": "g:*", "is_managed": True}


class PluginDriver:
    """A supervisord whose plugin the test drives directly."""

    def __init__(self, host: LiveHost, probe: Probe, more: str = "") -> None:
        self.host = host
        self.probe = probe
        self.state_dir = host.directory / "supervisord.state"
        self.state_dir.mkdir()
        saved = {"v": 1, "instructions": [{"programs": [MANAGED]}]}
        (self.state_dir / "instructions.json").write_text(json.dumps(saved))
        host.write(textwrap.dedent(PROGRAMS) + more)
        self.start()
        self.wait("web", phase="running")

    def start(self) -> None:
        count = len(self.probe.inputs.lines("ProcessListLoaded"))
        self.host.start()
        self.boot = self.probe.inputs.wait("ProcessListLoaded", count + 1)["boot"]

    def instruct(self, *programs: dict[str, Any], **fields: Any) -> None:
        self.probe.send({"instructions": {"programs": [MANAGED, *programs], **fields}})
        self.probe.do("failure_output")  # the plugin handles the lines in order

    def command(self, action: str, name: str, run_id: int, **fields: Any) -> str:
        run = {"incarnation": self.boot, "run_id": run_id, "generation": 10, **fields}
        return self.probe.do(action, namespec=f"g:{name}", run=run)[0]

    def report(self, name: str, group: str = "g") -> dict[str, Any]:
        """Return the latest report of this incarnation, with the fields of its run."""
        found: dict[str, Any] = {}
        seq = 0
        for line in self.probe.inputs.lines():
            if line.get("boot") != self.boot or line.get("seq", -1) < seq:
                continue
            seq = max(line["seq"], line.get("reports_seq", 0)) + 1
            for each in (*line.get("reports", ()), line.get("report")):
                if each and each["namespec"] == f"{group}:{name}":
                    found = {**each, **(each["run"] or {})}
        return found

    def wait(self, name: str, group: str = "g", **fields: Any) -> dict[str, Any]:
        wait_for(
            lambda: fields.items() <= self.report(name, group).items(),
            lambda: f"{name} {fields}: {self.report(name, group)}\n{self.host.log()[-2000:]}",
            timeout_s=20,
        )
        return self.report(name, group)

    def state(self, name: str) -> str:
        return str(self.host.info(f"g:{name}")["statename"])

    def start_wrapper(self, run_id: int) -> int:
        """Start the wrapper; return the PID of its child, which ignores SIGTERM."""
        rpc = self.host.rpc().supervisor
        assert self.command("start", "wrapper", run_id) == ""
        # Each run adds one line to the log.
        pids = wait_for(lambda: rpc.readProcessStdoutLog("g:wrapper", 0, 0).split()[run_id - 1 :])
        return int(pids[0])


def test_run_phases_follow_commands_manual_actions_crashes_and_updates(
    host: LiveHost, probe: Probe
) -> None:
    driver = PluginDriver(host, probe)
    check_admission(driver)
    check_manual_starts(driver)
    check_crashes(driver)
    check_process_groups(driver)
    check_update_and_reload(driver)
    assert not internal_errors(host.log())


def check_admission(driver: PluginDriver) -> None:
    assert driver.command("cancel", "standby", 1) == ""
    driver.wait("standby", highest_run_id=1, run=None)
    assert driver.command("start", "standby", 1) != ""
    assert driver.command("start", "standby", 2, incarnation="earlier") != ""
    assert driver.state("standby") == "STOPPED"
    assert driver.command("start", "standby", 2) == ""
    driver.wait("standby", run_id=2, origin="master", phase="running")
    driver.host.wait_executed()
    assert driver.command("stop", "standby", 1) == ""
    assert driver.state("standby") == "RUNNING"
    assert driver.command("stop", "standby", 2) == ""
    driver.wait("standby", phase="stopped_by_command", is_alive=False)
    driver.command("start", "standby", 2)
    assert driver.state("standby") == "STOPPED"
    assert driver.command("start", "missing", 1) == "NO_FILE"
    assert "/no/such" in driver.wait("missing", phase="start_failed", is_alive=False)["error"]
    assert driver.command("start", "unknown", 4) == "BAD_NAME"
    driver.wait("unknown", highest_run_id=4, run=None)


def check_manual_starts(driver: PluginDriver) -> None:
    rpc = driver.host.rpc().supervisor
    stop = {"namespec": "g:standby", "stopped_at": 2**61, "assigned_to": "beta"}
    elsewhere = {"namespec": "g:wrapper", "assigned_to": "beta"}
    driver.instruct(stop, may_override_stops=False)
    with pytest.raises(Fault, match="stopped in the whole cluster"):
        rpc.startProcess("g:standby")
    driver.instruct(stop, elsewhere)
    assert {each["name"] for each in rpc.startAllProcesses(False)} == {"job", "missing"}
    rpc.startProcess("g:standby")
    assert driver.wait("standby", run_id=4, origin="manual")["generation"] > 2**61


def check_crashes(driver: PluginDriver) -> None:
    pid = driver.host.info("g:web")["pid"]
    os.kill(pid, signal.SIGKILL)
    wait_for(lambda: driver.host.info("g:web")["pid"] not in (0, pid))
    pid = driver.host.wait_state("g:web", "RUNNING")["pid"]
    driver.wait("web", run_id=2, phase="running")
    driver.instruct({"namespec": "g:web", "reports_crashes": True})
    os.kill(pid, signal.SIGKILL)
    driver.wait("web", run_id=2, phase="crashed", is_alive=False)
    assert driver.state("web") == "EXITED"


def check_process_groups(driver: PluginDriver) -> None:
    child = driver.start_wrapper(1)
    driver.command("stop", "wrapper", 1)
    driver.wait("wrapper", phase="stopped_by_command", is_alive=False)
    assert not alive(child)
    child = driver.start_wrapper(2)
    os.kill(driver.host.wait_state("g:wrapper", "RUNNING")["pid"], signal.SIGKILL)
    driver.wait("wrapper", phase="crashed", is_alive=False)
    assert not alive(child)


def check_update_and_reload(driver: PluginDriver) -> None:
    host = driver.host
    driver.instruct()
    host.conf.write_text(host.conf.read_text().replace("sleep 1000", "sleep 1001"))
    host.ctl("update")
    removed = driver.probe.inputs.wait("GroupRemoved")["reports"]
    assert {each["namespec"]: each["run"]["phase"] for each in removed} == {
        f"g:{name}": "stopped_by_update" for name in ("web", "standby", "missing", "wrapper")
    }
    driver.wait("web", run_id=4, origin="autostart", phase="running")
    host.wait_executed()
    host.ctl("stop", "g:web")
    host.rpc().supervisor.restart()
    driver.probe.inputs.wait("GroupsReset")
    wait_for(lambda: "autostart of g:web is skipped" in host.log())
    driver.wait("web", highest_run_id=4, phase="stopped_locally")
    driver.wait("job", phase="completed")


INIT_JOB = """
[program:init]
command = sh -c "sleep 1000 & echo $!"
startsecs = 0
autostart = false
stopasgroup = true
stopwaitsecs = 1
"""


def test_child_processes_survive_if_their_parent_exits_as_expected_or_is_unmanaged(
    host: LiveHost, probe: Probe
) -> None:
    driver = PluginDriver(host, probe, INIT_JOB)
    rpc = host.rpc().supervisor
    unmanaged = {"namespec": "g:wrapper"}
    init = {"namespec": "init:init", "is_managed": True}
    driver.instruct(unmanaged, init)
    rpc.startProcess("init", False)
    host.wait_state("init", "EXITED")
    children = [int(wait_for(lambda: rpc.readProcessStdoutLog("init", 0, 0)))]
    driver.wait("init", group="init", phase="completed", is_alive=False)

    children.append(driver.start_wrapper(1))
    rpc.stopProcess("g:wrapper")
    children.append(driver.start_wrapper(2))
    os.kill(host.wait_state("g:wrapper", "RUNNING")["pid"], signal.SIGKILL)
    driver.wait("wrapper", phase="crashed", is_alive=False)
    assert host.stop() == 0
    survivors = [pid for pid in children if alive(pid)]
    host.end_processes()
    assert survivors == children


DASHBOARD = """
from supervisor import events
from supervisor.rpcinterface import SupervisorNamespaceRPCInterface

def make(supervisord):
    rpc = SupervisorNamespaceRPCInterface(supervisord)
    steps = {
        "job": lambda: rpc.stopProcess("g:standby", False),
        "wrapper": lambda: (rpc.reloadConfig(), rpc.stopProcessGroup("g", False)()),
    }

    def on_start(event):
        if event.process.config.name in steps:
            tick, step = supervisord.tick, steps.pop(event.process.config.name)
            def once():
                supervisord.tick = tick if steps else remove_when_stopped(tick)
                step()
            supervisord.tick = once

    def remove_when_stopped(tick):
        def attempt():
            if supervisord.remove_process_group("g"):
                supervisord.tick = tick
            tick()
        return attempt

    events.subscribe(events.ProcessStateStartingEvent, on_start)
    return object()
"""


@pytest.mark.long("live-long")
def test_group_update_by_another_plugin_is_not_recorded_as_a_manual_stop(
    host: LiveHost, probe: Probe
) -> None:
    """The dashboard stops `standby` when `job` starts, and updates when `wrapper` starts."""
    host.module_path("dashboard.py").write_text(DASHBOARD)
    driver = PluginDriver(
        host, probe, "[rpcinterface:board]\nsupervisor.rpcinterface_factory = dashboard:make"
    )
    driver.command("start", "standby", 1)
    host.wait_executed()
    driver.command("start", "job", 1)
    driver.wait("standby", phase="stopped_locally", is_alive=False)
    driver.command("start", "wrapper", 1)
    probe.inputs.wait("GroupRemoved")
    driver.wait("web", phase="stopped_by_update")
    driver.wait("standby", phase="stopped_locally")


def test_finished_runs_survive_a_shutdown_unless_a_later_run_started(
    host: LiveHost, probe: Probe
) -> None:
    driver = PluginDriver(host, probe)
    driver.command("start", "job", 1)
    driver.command("start", "standby", 1)
    job = driver.wait("job", phase="completed", is_alive=False)
    host.wait_executed()
    host.ctl("stop", "supvisors", "g:web")
    assert host.stop() == 0
    driver.start()
    assert driver.wait("job", highest_run_id=0)["run"] == job["run"]
    driver.wait("standby", phase="supervisord_exited", is_alive=False)
    assert driver.wait("web", phase="stopped_locally")["stopped_at"] > 0
    assert driver.state("web") == "STOPPED"

    driver.command("start", "job", 1)
    host.kill()
    host.end_processes()
    for path in host.tmpdir.iterdir():  # a power cut also takes the runtime directory
        shutil.rmtree(path)
    driver.start()
    assert driver.report("job") == {}
    assert driver.state("web") == "STOPPED"
    assert not internal_errors(host.log())
