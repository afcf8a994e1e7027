"""A host with a full or read-only disk warns, and catches up when the disk is repaired."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from pathlib import Path
from xmlrpc.client import Fault

import pytest

from supvisors.client.commands import Commands
from tests.support.cli.harness import run
from tests.support.disks import Disk, mounted_disk
from tests.support.live.cluster import cluster
from tests.support.live.harness import LiveHost, wait_for
from tests.support.web.harness import PROGRAMS, Host, hosted

pytestmark = pytest.mark.needs("mount")

CTL_PLUGIN = """
[ctlplugin:supvisors]
supervisor.ctl_factory = supvisors.supervisorctl:make_supvisors_controller_plugin
"""
OPTIONS = "logfile = %(here)s/state/agent.log\nrules_file = %(here)s/rules.xml"
RULES = """
<root><application name="camera"><start_sequence>1</start_sequence>
<program name="camera"><start_sequence>1</start_sequence></program></application></root>
"""
NOT_SAVED = "the command was applied, but not saved on alpha"


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[Disk]:
    with mounted_disk(tmp_path / "state") as mounted:
        yield mounted


@pytest.fixture
def host(disk: Disk) -> Iterator[Host]:
    with hosted(disk.path.parent) as made:
        (made.supervisord.directory / "rules.xml").write_text(RULES)
        made.write(PROGRAMS + CTL_PLUGIN, OPTIONS)
        yield made


def _warnings(live_host: LiveHost) -> str:
    return "\n".join(live_host.rpc().supvisors.get_warnings())


def _warns(live_host: LiveHost, text: str) -> bool:
    try:
        return text in _warnings(live_host)
    except Fault:  # the agent is still starting
        return False


async def _disable(name: str, target: str | Path, token: str | None = None) -> None:
    async with Commands(target, token=token) as commands:
        await commands.disable(name)


def test_commands_on_a_full_disk_warn_and_are_saved_when_there_is_space(
    host: Host, disk: Disk
) -> None:
    live_host = host.supervisord
    host.start()
    live_host.wait_state("camera", "RUNNING")
    # A command fails if the master cannot append it to the table. Without this reserve, that
    # would depend on the space that is left in the file's last block.
    disk.reserve("table.bin")
    disk.fill()

    stop = run("stop", "camera:camera", "-c", live_host.conf)
    assert (stop.returncode, stop.stdout.splitlines()[-1]) == (0, "camera:camera is stopped")
    assert NOT_SAVED in stop.stderr
    assert "No space left on device" in stop.stderr
    ctl = live_host.run_ctl("sdisable", "radio:radio")
    assert ctl.returncode == 0
    assert f"WARNING ({NOT_SAVED}" in ctl.stdout
    outcome = host.alice.post("processes/radio:radio/enable").json
    assert (outcome["done"], outcome["saved"]) == (True, False)
    assert NOT_SAVED in outcome["detail"]
    with pytest.warns(RuntimeWarning, match=NOT_SAVED):
        asyncio.run(_disable("radio:radio", live_host.conf))
    with pytest.warns(RuntimeWarning, match=NOT_SAVED):
        asyncio.run(_disable("crash:crash", f"http://127.0.0.1:{host.port}", host.alice.token))
    check = run("status", "--check", "-c", live_host.conf)
    assert check.returncode == 1
    assert "desired.json: cannot be written" in check.stdout

    disk.repair()
    wait_for(lambda: not _warnings(live_host), lambda: _warnings(live_host), every_s=0.1)
    assert run("enable", "radio:radio", "-c", live_host.conf).stderr == ""
    live_host.stop()
    live_host.start()
    assert live_host.info("camera")["statename"] == "STOPPED"


def test_a_command_that_no_host_has_saved_fails(tmp_path: Path) -> None:
    programs = "[program:radio]\ncommand = sleep 1000\nfailover = together\nself_fence = 0\n"
    with mounted_disk(tmp_path / "disk") as disk, cluster(tmp_path, programs=programs) as hosts:
        hosts.write("alpha", hosts.names, f"state_dir = {disk.path}/state")
        hosts.start()
        alpha = hosts.by_name["alpha"]
        alpha.wait_state("radio", "RUNNING")
        for name in ("beta", "gamma"):
            hosts.by_name[name].kill()
        wait_for(lambda: not hosts.status("alpha")["master"], hosts.logs)
        disk.fill()

        for command in ("stop radio", "stop radio", "disable radio"):
            outcome = run(*command.split(), "-c", alpha.conf)
            assert outcome.returncode == 1, outcome
            assert "a restart would undo it" in outcome.stderr
            assert "No space left on device" in outcome.stderr
        assert alpha.info("radio")["statename"] == "STOPPED"

        disk.repair()
        wait_for(lambda: "desired.json" not in _warnings(alpha), hosts.logs)
        assert run("stop", "radio", "-c", alpha.conf).returncode == 0


@pytest.mark.parametrize("fault", ["fill", "make_read_only"])
def test_an_agent_that_starts_on_a_bad_disk_opens_its_journal_and_log_later(
    host: Host, disk: Disk, fault: str
) -> None:
    live_host = host.supervisord
    getattr(disk, fault)()
    live_host.start(ready=False)
    # The only voter cannot store assignments, so the cluster does not reach OPERATION.
    wait_for(lambda: _warns(live_host, "the assignment table cannot be committed"), every_s=0.1)
    camera_pid = live_host.wait_state("camera", "RUNNING")["pid"]
    live_host.rpc().supervisor.startProcess("radio")
    check = run("status", "--check", "-c", live_host.conf)
    assert check.returncode == 1
    assert "journal cannot be opened" in check.stdout
    assert "agent.log cannot be written" in check.stdout

    disk.repair()
    wait_for(lambda: not _warnings(live_host), lambda: _warnings(live_host), every_s=0.1)
    live_host.wait_ready()
    host.anonymous.wait_ready()
    assert live_host.info("camera")["pid"] == camera_pid
    wait_for(
        lambda: b'"radio"' in host.alice.get("history?since=1h&header=event").body,
        "an event from the time of the fault is replayed",
        every_s=0.1,
    )
    assert "lost_lines=" in (disk.path / "agent.log").read_text()
    assert "Logging error" not in live_host.agent_log()


@pytest.mark.long("live-long")
def test_a_stop_through_any_host_warns_if_that_host_cannot_save_it(tmp_path: Path) -> None:
    rules = tmp_path / "rules.xml"
    rules.write_text(
        '<root><application name="station"><start_sequence>1</start_sequence>'
        '<program name="radio"><start_sequence>1</start_sequence></program></application></root>'
    )
    programs = "[group:station]\nprograms = radio\n[program:radio]\ncommand = sleep 1000\n"
    options = f"rules_file = {rules}\nstate_dir = %(here)s/state"
    with (
        mounted_disk(tmp_path / "disk") as disk,
        cluster(tmp_path, options=options, programs=f"{programs}autostart = false") as hosts,
    ):
        hosts.write("beta", hosts.names, f"rules_file = {rules}\nstate_dir = {disk.path}/state")
        hosts.start()
        assert hosts.status("beta")["master"] != "beta"
        wait_for(lambda: hosts.actual_processes()["station:radio"][1] >= {"RUNNING"}, hosts.logs)
        disk.fill()
        stop = run("stop", "station:radio", "--no-wait", "-c", hosts.by_name["beta"].conf)
        assert "applied, but not saved on beta" in stop.stderr
        wait_for(lambda: "at beta" in _warnings(hosts.by_name["alpha"]), hosts.logs)
        disk.repair()
        wait_for(lambda: not _warnings(hosts.by_name["alpha"]), hosts.logs)
        (saved,) = json.loads((disk.path / "state/instructions.json").read_text())["instructions"]
        assert [each["namespec"] for each in saved["programs"] if each["stopped_at"]] == [
            "station:radio"
        ]
