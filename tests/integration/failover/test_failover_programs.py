"""One-shot commands, failing init jobs and shell wrappers under `failover`."""

from __future__ import annotations

import os
import signal

import pytest

from supvisors.domain.runs import HOST_FAILURES_MAX
from supvisors.supervision.pid_table import start_time
from tests.support.live.harness import LiveHost, wait_for

CHILD = "sleep 120 & echo $! >> lines"


def start(host: LiveHost, script: str, options: str = "", rule: str = "") -> None:
    (host.directory / "lines").touch()
    (host.directory / "rules.xml").write_text(
        '<root><application name="shop"><failover>together</failover>'
        f'<program name="shop">{rule}</program></application></root>'
    )
    host.write(
        f'[program:shop]\ncommand = sh -c "{script}"\ndirectory = %(here)s\n{options}\n',
        f"address_list = alpha\nevent_port = {host.event_port}\nrules_files = %(here)s/*.xml",
    )
    host.start()
    wait_for(lambda: lines(host), host.agent_log)


def lines(host: LiveHost) -> list[int]:
    return list(map(int, (host.directory / "lines").read_text().split()))


def why(host: LiveHost) -> dict[str, object]:
    return dict(host.rpc().supvisors.why_application("shop")[0])


def reason(host: LiveHost) -> object:
    return why(host)["reason"]


@pytest.mark.parametrize("options", ["startsecs = 0", "autorestart = false\nstartsecs = 30"])
def test_one_shot_completes_and_keeps_its_daemon(host: LiveHost, options: str) -> None:
    start(host, CHILD, options)
    wait_for(lambda: reason(host) == "completed" or len(lines(host)) > 1)
    (daemon,) = lines(host)
    assert host.info("shop")["statename"] == "EXITED"
    assert start_time(daemon) is not None
    os.kill(daemon, signal.SIGKILL)


def test_init_job_with_autorestart_is_left_to_the_masters_back_off(host: LiveHost) -> None:
    rule = "<wait_exit>true</wait_exit>"
    start(host, "echo 1 >> lines; exit 3", "startsecs = 0", rule)
    limit = 10 * HOST_FAILURES_MAX
    wait_for(lambda: reason(host) == "back_off" or len(lines(host)) > limit)
    assert HOST_FAILURES_MAX <= len(lines(host)) <= limit


def survivors(host: LiveHost) -> list[int]:
    """Kill the children that are still alive, and return their PIDs."""
    found = [pid for pid in lines(host) if start_time(pid) is not None]
    for pid in found:
        os.kill(pid, signal.SIGKILL)
    return found


def test_stop_and_crash_of_a_service_end_its_children_in_any_session(host: LiveHost) -> None:
    start(host, f"{CHILD}; setsid {CHILD}; wait", "stopwaitsecs = 600")
    wait_for(lambda: len(lines(host)) == 2)
    os.kill(host.wait_state("shop", "RUNNING")["pid"], signal.SIGKILL)
    wait_for(lambda: len(lines(host)) == 4)
    host.wait_state("shop", "RUNNING")
    host.ctl("stop", "shop")
    assert survivors(host) == []


def test_stop_of_a_service_ends_a_child_that_has_closed_its_streams(host: LiveHost) -> None:
    start(host, f"setsid </dev/null >/dev/null 2>&1 {CHILD}; wait", "stopwaitsecs = 600")
    host.wait_state("shop", "RUNNING")
    host.ctl("stop", "shop")
    assert survivors(host) == []


def test_stop_of_a_program_without_rules_leaves_its_children_as_supervisor_does(
    host: LiveHost,
) -> None:
    (host.directory / "lines").touch()
    host.write(
        f'[program:shop]\ncommand = sh -c "{CHILD}; setsid {CHILD}; wait"\ndirectory = %(here)s\n',
        f"address_list = alpha\nevent_port = {host.event_port}",
    )
    host.start()
    wait_for(lambda: len(lines(host)) == 2, host.agent_log)
    host.ctl("stop", "shop")
    assert survivors(host) == lines(host)


def test_program_that_never_starts_has_one_lasting_warning_with_its_error(host: LiveHost) -> None:
    start(host, "echo 1 >> lines; exit 3", "startsecs = 30\nstartretries = 0")
    wait_for(lambda: reason(host) == "back_off")
    attempts = len(lines(host))
    shown = set()

    def is_retried_twice() -> bool:
        warnings = host.rpc().supvisors.get_status()["warnings"]
        shown.add(tuple(each for each in warnings if "shop" in each))
        return len(lines(host)) >= attempts + 2

    wait_for(is_retried_twice)
    ((warning,),) = shown
    assert "code 3" in warning


def test_supervisorctl_stops_a_failing_program_between_two_attempts(host: LiveHost) -> None:
    start(host, "echo 1 >> lines; exit 3", "startsecs = 30\nstartretries = 0")
    wait_for(lambda: len(lines(host)) >= 3 and reason(host) == "back_off")
    assert len(host.rpc().supervisor.stopProcessGroup("shop")) == 1
    wait_for(lambda: why(host)["state"] == "stopped_by_operator")
    assert host.info("shop")["statename"] == "STOPPED"


def test_supervisorctl_stops_a_program_that_the_master_is_restarting(host: LiveHost) -> None:
    start(host, "trap '' TERM; echo $$ >> lines; exec sleep 120", "stopwaitsecs = 600")
    host.wait_state("shop", "RUNNING")
    host.rpc().supvisors.restart_programs("shop", "", "", "", 1, False, 0)
    host.wait_state("shop", "STOPPING")
    assert len(host.rpc().supervisor.stopProcessGroup("shop", False)) == 1
    os.kill(lines(host)[0], signal.SIGKILL)
    wait_for(lambda: why(host)["state"] == "stopped_by_operator")
    assert len(lines(host)) == 1
