"""Two supervisords never share a `state_dir`, and the command line finds that of the agent."""

from __future__ import annotations

import json
import os
from dataclasses import replace
from pathlib import Path

import pytest

from supvisors.supervision.instance import configured, pid_namespace
from supvisors.supervision.pid_table import boot_id, start_time
from tests.support.cli.harness import run
from tests.support.live.harness import BASE, LiveHost, wait_for
from tests.support.ports import free_port

WEB = "[program:web]\ncommand = sleep 1000\nstartsecs = 0\nstopsignal = KILL\n"


@pytest.fixture(scope="module")
def staging(module_host: LiveHost) -> LiveHost:
    """A running host in which an operator has disabled `web`."""
    host = module_host
    host.environment["STATE"] = str(host.directory)
    host.write(WEB, f"event_port = {host.event_port}\nstate_dir = %(ENV_STATE)s/state")
    host.start()
    host.wait_state("web", "RUNNING")
    done = run("disable", "web:web", "-c", host.conf, STATE=str(host.directory))
    assert done.returncode == 0, done.stderr
    saved = host.directory / "state/instructions.json"
    wait_for(lambda: saved.exists() and "web:web" in saved.read_text())
    return host


def test_second_supervisord_rejects_a_state_dir_in_use_and_ignores_the_stops_saved_there(
    staging: LiveHost, host: LiveHost
) -> None:
    options = f"event_port = {host.event_port}\nhttp_port = {free_port()}"
    host.write(WEB, f"{options}\nstate_dir = {staging.directory}/state")
    host.start(ready=False)
    host.wait_state("web", "RUNNING")
    owner = f"this directory belongs to the supervisord of {staging.conf}"
    for program in ("supvisors", "supvisors_http"):
        assert owner in host.wait_state(program, "FATAL")["spawnerr"]
    checked = run("check", host.conf)
    assert checked.returncode == 1
    assert owner in checked.stdout


def test_command_line_uses_the_agents_directory_in_another_environment(
    staging: LiveHost, tmp_path: Path
) -> None:
    done = run("tokens", "add", "bot", "-c", staging.conf, cwd=tmp_path, STATE=str(tmp_path))
    assert done.returncode == 0, done.stderr
    assert list(tmp_path.iterdir()) == []
    assert list((staging.directory / "state/tokens").iterdir())


def test_disabled_program_stays_stopped_after_the_pid_file_and_the_socket_are_moved(
    host: LiveHost,
) -> None:
    host.write(WEB)
    host.start()
    host.wait_state("web", "RUNNING")
    done = run("disable", "web:web", "-c", host.conf)
    assert done.returncode == 0, done.stderr
    host.stop()
    # The harness needs the usual paths, so the record is given the old ones.
    record = host.directory / "supervisord.state/owner.json"
    moved = {"pidfile": ["/old/supervisord.pid"], "servers": ["/old/supervisor.sock"]}
    record.write_text(json.dumps(json.loads(record.read_text()) | moved))
    checked = run("check", host.conf)
    assert checked.returncode == 0, checked.stdout
    host.start()
    assert host.info("web")["description"] == "Not started"


def test_supervisords_with_the_same_config_and_pid_file_do_not_share_saved_stops(
    host: LiveHost,
) -> None:
    base = BASE.replace("file = %(here)s/supervisor.sock", "file = %(ENV_SOCKET)s")
    host.write(WEB, base=base)
    host.environment["SOCKET"] = str(host.directory / "supervisor.sock")
    # This process stands for a staging supervisord that runs the same file on another socket.
    staging = replace(
        configured(str(host.conf), f"{host.directory}/supervisord.pid", [{"file": "/staging"}]),
        pid=os.getpid(),
        started=start_time(os.getpid()) or 0,
        boot=boot_id(),
        pid_namespace=pid_namespace(),
    )
    state = host.directory / "supervisord.state"
    state.mkdir(0o700)
    (state / "owner.json").write_text(staging.to_json())
    saved = {"v": 1, "instructions": [{"programs": [{"namespec": "web:web", "stopped_at": 2}]}]}
    (state / "instructions.json").write_text(json.dumps(saved))
    host.start(ready=False)
    wait_for(lambda: "this directory belongs to the supervisord of" in host.log(), host.log)
    assert host.info("web")["pid"]
    host.wait_state("supvisors", "FATAL")
