"""The commands of Supvisors in a real supervisorctl, with the real agent behind them."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest
from supervisor.supervisorctl import LSBInitExitStatuses

from supvisors.domain.runs import BY_AUTOSTART
from tests.support.live.harness import BASE, LiveHost, wait_for
from tests.support.live.supervisorctl import PLUGIN, ctl

PROGRAMS = """
    [program:camera]
    command = sh -c "echo seen; exec sleep 1000"
    startsecs = 0
    [program:radio]
    command = sleep 1000
    startsecs = 0
    autostart = false
"""


@pytest.fixture
def serving(host: LiveHost) -> LiveHost:
    """A host with a program that runs and one that does not."""
    host.write(PROGRAMS, base=BASE + PLUGIN)
    host.start()
    wait_for(lambda: "camera:camera  RUNNING  alpha" in ctl(host, "sprocesses", "camera"))
    return host


def test_supervisorctl_queries_print_the_cluster_state(serving: LiveHost) -> None:
    assert ctl(serving, "sversion")[0].isdigit()
    assert ctl(serving, "sstate") == "OPERATION\n"
    assert ctl(serving, "smaster") == "alpha\n"
    assert ctl(serving, "saddresses").startswith("alpha  RUNNING")
    assert "camera     RUNNING" in ctl(serving, "sapplications")
    assert ctl(serving, "sapplications", "radio") == "radio  STOPPED\n"
    processes = ctl(serving, "sprocesses")
    assert "camera:camera        RUNNING  alpha" in processes
    status = ctl(serving, "sstatus")
    assert status.startswith("OPERATION, master alpha")
    assert processes in status
    assert "starting_strategy: CONFIG" in ctl(serving, "sstrategies")
    assert "application_name: camera" in ctl(serving, "sapplication_rules", "camera")
    assert "process_name: camera" in ctl(serving, "sprocess_rules", "camera")
    assert ctl(serving, "sconflicts") == "none\n"
    assert f"why: {BY_AUTOSTART.text}" in ctl(serving, "swhy", "camera")
    serving.wait_output("camera", "seen")
    assert ctl(serving, "stail", "--bytes=5", "camera") == "seen\n"
    assert "supvisors commands" in ctl(serving, "help")


def test_supervisorctl_commands_stop_start_disable_and_enable_programs(serving: LiveHost) -> None:
    serving.wait_executed()
    assert ctl(serving, "sstop_process", "camera") == "camera: stopped\n"
    assert serving.info("camera")["statename"] == "STOPPED"
    assert ctl(serving, "sstart_args", "radio") == "radio: started\n"
    assert serving.info("radio")["statename"] == "RUNNING"
    assert ctl(serving, "sdisable", "camera") == "camera: disabled\n"
    assert ctl(serving, "senable", "camera") == "camera: enabled\n"


def test_supervisorctl_errors_set_the_matching_exit_status(serving: LiveHost) -> None:
    unknown = ctl(serving, "sstop_process", "nobody", status=LSBInitExitStatuses.GENERIC)
    assert unknown.startswith("nobody: ERROR (BAD_NAME: ")
    assert "'nobody'" in unknown
    stopped = ctl(serving, "sstop_process", "radio", status=LSBInitExitStatuses.NOT_RUNNING)
    assert "NOT_RUNNING" in stopped
    words = ctl(serving, "senable", status=LSBInitExitStatuses.INVALID_ARGS)
    assert "<namespec> is missing" in words


def test_supvisorsctl_prints_the_classic_columns_without_a_configuration(serving: LiveHost) -> None:
    def sstatus(*names: str) -> tuple[int, list[list[str]]]:
        url = f"unix://{serving.directory}/supervisor.sock"
        command = [
            str(Path(sys.executable).with_name("supvisorsctl")),
            "-s",
            url,
            "sstatus",
            *names,
        ]
        done = subprocess.run(command, cwd="/", capture_output=True, text=True, check=False)
        return done.returncode, [line.split() for line in done.stdout.splitlines()]

    titles = ["Application", "Process", "State", "Expected", "Supervisor"]
    camera = ["camera", "camera", "RUNNING", "n/a", "['alpha']"]
    radio = ["radio", "radio", "STOPPED", "n/a", "[]"]
    assert sstatus("camera", "radio:*") == (0, [titles, camera, radio])
    assert camera in sstatus("all")[1]
    status, (error,) = sstatus("missing")
    assert (status, error[:2]) == (LSBInitExitStatuses.GENERIC, ["missing:", "ERROR"])
