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

from tests.live.harness import Site, alive, wait_for
from tests.live.probe import Probe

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


class Host:
    """A supervisord whose plugin the test drives directly."""

    def __init__(self, site: Site, probe: Probe, more: str = "") -> None:
        self.site = site
        self.probe = probe
        self.state_dir = site.directory / "supervisord.state"
        self.state_dir.mkdir()
        saved = {"v": 1, "instructions": [{"programs": [MANAGED]}]}
        (self.state_dir / "instructions.json").write_text(json.dumps(saved))
        site.write(textwrap.dedent(PROGRAMS) + more)
        self.start()
        self.wait("web", phase="running")

    def start(self) -> None:
        count = len(self.probe.told.lines("ProcessListLoaded"))
        self.site.start()
        self.boot = self.probe.told.wait("ProcessListLoaded", count + 1)["boot"]

    def instruct(self, *programs: dict[str, Any], **fields: Any) -> None:
        self.probe.say({"instructions": {"programs": [MANAGED, *programs], **fields}})
        self.probe.do("progress")  # the plugin handles the lines in order

    def command(self, verb: str, name: str, run_id: int, **fields: Any) -> str:
        run = {"incarnation": self.boot, "run_id": run_id, "generation": 10, **fields}
        return self.probe.do(verb, namespec=f"g:{name}", run=run)[0]

    def report(self, name: str, group: str = "g") -> dict[str, Any]:
        """Return the latest report of this incarnation, with the fields of its run."""
        found: dict[str, Any] = {}
        seq = 0
        for line in self.probe.told.lines():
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
            lambda: f"{name} {fields}: {self.report(name, group)}\n{self.site.log()[-2000:]}",
            timeout_s=20,
        )
        return self.report(name, group)

    def state(self, name: str) -> str:
        return str(self.site.info(f"g:{name}")["statename"])

    def start_wrapper(self, run_id: int) -> int:
        """Start the wrapper; return the PID of its child, which ignores SIGTERM."""
        rpc = self.site.rpc().supervisor
        assert self.command("start", "wrapper", run_id) == ""
        # Each run adds one line to the log.
        pids = wait_for(lambda: rpc.readProcessStdoutLog("g:wrapper", 0, 0).split()[run_id - 1 :])
        return int(pids[0])


def test_commands_and_manual_actions_in_one_incarnation(site: Site, probe: Probe) -> None:
    host = Host(site, probe)
    check_admission(host)
    check_manual_starts(host)
    check_crashes(host)
    check_process_groups(host)
    check_update_and_reload(host)
    assert "internal error" not in site.log()


def check_admission(host: Host) -> None:
    assert host.command("cancel", "standby", 1) == ""
    host.wait("standby", highest_run_id=1, run=None)
    assert host.command("start", "standby", 1) != ""
    assert host.command("start", "standby", 2, incarnation="earlier") != ""
    assert host.state("standby") == "STOPPED"
    assert host.command("start", "standby", 2) == ""
    host.wait("standby", run_id=2, origin="master", phase="running")
    host.site.wait_executed()
    assert host.command("stop", "standby", 1) == ""
    assert host.state("standby") == "RUNNING"
    assert host.command("stop", "standby", 2) == ""
    host.wait("standby", phase="stopped_by_command", is_alive=False)
    host.command("start", "standby", 2)
    assert host.state("standby") == "STOPPED"
    assert host.command("start", "missing", 1) == "NO_FILE"
    assert "/no/such" in host.wait("missing", phase="start_failed", is_alive=False)["error"]
    assert host.command("start", "unknown", 4) == "BAD_NAME"
    host.wait("unknown", highest_run_id=4, run=None)


def check_manual_starts(host: Host) -> None:
    rpc = host.site.rpc().supervisor
    stop = {"namespec": "g:standby", "stopped_at": 2**61, "assigned_to": "beta"}
    elsewhere = {"namespec": "g:wrapper", "assigned_to": "beta"}
    host.instruct(stop, may_override_stops=False)
    with pytest.raises(Fault, match="stopped in the whole cluster"):
        rpc.startProcess("g:standby")
    host.instruct(stop, elsewhere)
    assert {each["name"] for each in rpc.startAllProcesses(False)} == {"job", "missing"}
    rpc.startProcess("g:standby")
    assert host.wait("standby", run_id=4, origin="manual")["generation"] > 2**61


def check_crashes(host: Host) -> None:
    pid = host.site.info("g:web")["pid"]
    os.kill(pid, signal.SIGKILL)
    wait_for(lambda: host.site.info("g:web")["pid"] not in (0, pid))
    pid = host.site.wait_state("g:web", "RUNNING")["pid"]
    host.wait("web", run_id=2, phase="running")
    host.instruct({"namespec": "g:web", "reports_crashes": True})
    os.kill(pid, signal.SIGKILL)
    host.wait("web", run_id=2, phase="crashed", is_alive=False)
    assert host.state("web") == "EXITED"


def check_process_groups(host: Host) -> None:
    child = host.start_wrapper(1)
    host.command("stop", "wrapper", 1)
    host.wait("wrapper", phase="stopped_by_command", is_alive=False)
    assert not alive(child)
    child = host.start_wrapper(2)
    os.kill(host.site.wait_state("g:wrapper", "RUNNING")["pid"], signal.SIGKILL)
    host.wait("wrapper", phase="crashed", is_alive=False)
    assert not alive(child)


def check_update_and_reload(host: Host) -> None:
    site = host.site
    host.instruct()
    site.conf.write_text(site.conf.read_text().replace("sleep 1000", "sleep 1001"))
    site.ctl("update")
    removed = host.probe.told.wait("GroupRemoved")["reports"]
    assert {each["namespec"]: each["run"]["phase"] for each in removed} == {
        f"g:{name}": "stopped_by_update" for name in ("web", "standby", "missing", "wrapper")
    }
    host.wait("web", run_id=4, origin="autostart", phase="running")
    site.wait_executed()
    site.ctl("stop", "g:web")
    site.rpc().supervisor.restart()
    host.probe.told.wait("GroupsReset")
    wait_for(lambda: "autostart of g:web is skipped" in site.log())
    host.wait("web", highest_run_id=4, phase="stopped_locally")
    host.wait("job", phase="completed")


INIT_JOB = """
[program:init]
command = sh -c "sleep 1000 & echo $!"
startsecs = 0
autostart = false
stopasgroup = true
stopwaitsecs = 1
"""


def test_children_survive_an_expected_exit_and_any_end_of_an_unmanaged_program(
    site: Site, probe: Probe
) -> None:
    host = Host(site, probe, INIT_JOB)
    rpc = site.rpc().supervisor
    unmanaged = {"namespec": "g:wrapper"}
    init = {"namespec": "init:init", "is_managed": True}
    host.instruct(unmanaged, init)
    rpc.startProcess("init", False)
    site.wait_state("init", "EXITED")
    children = [int(wait_for(lambda: rpc.readProcessStdoutLog("init", 0, 0)))]
    host.wait("init", group="init", phase="completed", is_alive=False)

    children.append(host.start_wrapper(1))
    rpc.stopProcess("g:wrapper")
    children.append(host.start_wrapper(2))
    os.kill(site.wait_state("g:wrapper", "RUNNING")["pid"], signal.SIGKILL)
    host.wait("wrapper", phase="crashed", is_alive=False)
    assert site.stop() == 0
    survivors = [pid for pid in children if alive(pid)]
    site.end_processes()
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
def test_an_update_by_another_plugin_is_no_local_stop(site: Site, probe: Probe) -> None:
    """The dashboard stops `standby` when `job` starts, and updates when `wrapper` starts."""
    site.module_path("dashboard.py").write_text(DASHBOARD)
    host = Host(
        site, probe, "[rpcinterface:board]\nsupervisor.rpcinterface_factory = dashboard:make"
    )
    host.command("start", "standby", 1)
    site.wait_executed()
    host.command("start", "job", 1)
    host.wait("standby", phase="stopped_locally", is_alive=False)
    host.command("start", "wrapper", 1)
    probe.told.wait("GroupRemoved")
    host.wait("web", phase="stopped_by_update")
    host.wait("standby", phase="stopped_locally")


def test_ended_runs_survive_a_shutdown_but_never_a_later_run(site: Site, probe: Probe) -> None:
    host = Host(site, probe)
    host.command("start", "job", 1)
    host.command("start", "standby", 1)
    job = host.wait("job", phase="completed", is_alive=False)
    site.wait_executed()
    site.ctl("stop", "supvisors", "g:web")
    assert site.stop() == 0
    host.start()
    assert host.wait("job", highest_run_id=0)["run"] == job["run"]
    host.wait("standby", phase="supervisord_exited", is_alive=False)
    assert host.wait("web", phase="stopped_locally")["stopped_at"] > 0
    assert host.state("web") == "STOPPED"

    host.command("start", "job", 1)
    site.kill()
    site.end_processes()
    for path in site.tmpdir.iterdir():  # a power cut also takes the runtime directory
        shutil.rmtree(path)
    host.start()
    assert host.report("job") == {}
    assert host.state("web") == "STOPPED"
    assert "internal error" not in site.log()
