"""`supvisors status`, `fence` and `unfence` against a real agent and a real supervisord.

On failure, they print one line with a hint.
"""

from __future__ import annotations

import json
import os
import re
import signal
import time
from functools import partial
from pathlib import Path

import pytest

from tests.support.cli.harness import check_one_line, run, start
from tests.support.live.cluster import cluster
from tests.support.live.harness import BASE, LiveHost, wait_for
from tests.support.messages import assert_mentions
from tests.support.ports import free_port

PROGRAM = "[program:camera]\ncommand = sleep 1000\nstartsecs = 0\n"


@pytest.fixture
def serving(host: LiveHost) -> LiveHost:
    """A running host for a test that stops, kills or freezes the agent."""
    return _serve(host)


@pytest.fixture(scope="module")
def shared(module_host: LiveHost) -> LiveHost:
    """A running host for all tests that change nothing."""
    return _serve(module_host)


def _serve(host: LiveHost) -> LiveHost:
    host.write(PROGRAM)
    host.start()
    for name in ("camera", "supvisors"):  # nothing changes any more
        wait_for(partial(_runs, host, name))
    return host


def _runs(host: LiveHost, name: str) -> bool:
    (process,) = host.rpc().supvisors.get_process_info(name)
    return bool(process["statename"] == "RUNNING")


def test_json_status_matches_the_agents_responses(shared: LiveHost) -> None:
    done = run("status", "--json", "-c", shared.conf)
    assert (done.returncode, done.stderr) == (0, "")
    status = json.loads(done.stdout)
    assert set(status) == {
        "supvisors",
        "master",
        "addresses",
        "applications",
        "processes",
        "health",
        "plans",
        "intents",
        "jobs",
        "absent",
        "rules",
        "notes",
        "warnings",
        "cluster_health",
        "application_health",
        "problems",
        "warning_details",
        "copies",
        "application_copies",
        "now_ms",
    }
    assert status["supvisors"] == {"statecode": 2, "statename": "OPERATION"}
    assert status["master"] == "alpha"
    assert [(a["address_name"], a["statename"]) for a in status["addresses"]] == [
        ("alpha", "RUNNING")
    ]
    for key in ("remote_time", "local_time"):
        assert isinstance(status["addresses"][0][key], int), "a date in ms is an integer"
    assert status["applications"] == shared.rpc().supvisors.get_all_applications_info()
    assert status["processes"] == shared.rpc().supvisors.get_all_process_info()
    assert status["warnings"] == []


def test_text_status_shows_hosts_applications_and_processes(shared: LiveHost) -> None:
    done = run("status", "-c", shared.conf)
    assert (done.returncode, done.stderr) == (0, "")
    lines = [" ".join(line.split()) for line in done.stdout.splitlines()]
    assert lines[0] == "No problems."
    address = next(line for line in lines if line.startswith("alpha "))
    assert re.fullmatch(r"alpha RUNNING [\d.]+ s ago master", address)
    assert "camera Healthy 1" in lines
    assert lines[-1].startswith(f"camera:camera RUNNING 1 alpha {shared.info('camera')['pid']} 0:")
    for words in ("--all", "supvisors"):
        assert "supvisors:supvisors" in run("status", words, "-c", shared.conf).stdout


def test_availability_lists_our_own_programs_only_by_name(shared: LiveHost) -> None:
    def listed(*names: str) -> list[str]:
        done = run("status", "--availability", *names, "-c", shared.conf)
        return [line.split()[0] for line in done.stdout.splitlines()[1:]]

    assert listed() == ["camera"]
    assert listed("supvisors") == ["supvisors"]


def test_status_without_a_config_option_finds_the_file_like_supervisorctl(shared: LiveHost) -> None:
    done = run("status", cwd=shared.directory)
    assert done.stdout.startswith("No problems.\n"), done.stderr


@pytest.mark.parametrize(
    ("command", "words"),
    [
        (["fence", "alpha"], ["alpha is this host", "'supvisors fence alpha'"]),
        (["unfence", "alpha"], ["alpha is this host", "'supvisors unfence alpha'"]),
        (["fence", "nobody"], ["no host is named 'nobody'", "known: alpha"]),
    ],
)
def test_rejected_command_prints_the_agents_message_without_the_fault_name(
    shared: LiveHost, command: list[str], words: list[str]
) -> None:
    done = run(*command, "-c", shared.conf)
    check_one_line(done, 1, *words)
    assert "BAD_NAME" not in done.stderr, "the name of a fault is for programs"


def test_status_reports_a_stopped_agent_with_a_hint(serving: LiveHost) -> None:
    serving.rpc().supervisor.stopProcess("supvisors")
    done = run("status", "-c", serving.conf)
    check_one_line(done, 1, "the agent does not answer", "'supervisorctl start supvisors'")


def test_status_reports_the_agents_configuration_error(host: LiveHost) -> None:
    host.write(PROGRAM, supvisors="address_list = alpha\nevent_port = none\n")
    host.start(ready=False)
    host.wait_state("supvisors", "FATAL")
    check_one_line(run("status", "-c", host.conf), 1, "event_port = 'none'", "supervisord.conf")


def test_status_reports_a_missing_plugin_with_a_hint(host: LiveHost) -> None:
    without = BASE.replace("[rpcinterface:supvisors]", "[nothing]")
    host.write(PROGRAM, base=without)
    host.start(ready=False)
    done = run("status", "-c", host.conf)
    check_one_line(done, 1, "does not provide supvisors.get_status", "'supvisors check -c ")


@pytest.fixture
def guarded(host: LiveHost) -> LiveHost:
    """A supervisord whose HTTP server wants a password; `[supervisorctl]` has it."""
    login = "username = me\npassword = %%secret\n"
    server = BASE.replace("supervisor.sock\n\n", f"supervisor.sock\n{login}\n", 1)
    port = free_port()
    host.write(f"[inet_http_server]\nport = 127.0.0.1:{port}\n{login}\n{PROGRAM}", base=server)
    text = host.conf.read_text()
    host.conf.write_text(
        text.replace("unix://%(here)s/supervisor.sock", f"http://127.0.0.1:{port}")
    )
    host.launch()
    wait_for(lambda: "rejected the username" in run("status", "-c", host.conf).stderr, host.log)
    return host


def _log_in(conf: Path, password: str) -> None:
    text = conf.read_text()
    conf.write_text(
        text.replace(
            "[supervisorctl]\n", f"[supervisorctl]\nusername = me\npassword = {password}\n"
        )
    )


def test_status_uses_the_configured_password_and_reports_a_wrong_one(guarded: LiveHost) -> None:
    check_one_line(run("status", "-c", guarded.conf), 1, "rejected the username", "[supervisorctl]")
    right = guarded.conf.read_text()
    _log_in(guarded.conf, "wrong")
    done = run("status", "-c", guarded.conf)
    check_one_line(done, 1, "rejected the username and password", str(guarded.conf))
    assert "wrong" not in done.stderr, "it shows a password"

    guarded.conf.write_text(right)
    _log_in(guarded.conf, "%%secret")
    wait_for(lambda: run("status", "-c", guarded.conf).returncode == 0, guarded.log)


def test_status_succeeds_if_its_output_pipe_is_closed(shared: LiveHost) -> None:
    read_end, write_end = os.pipe()
    os.close(read_end)
    try:
        process = start("status", "--json", "-c", shared.conf, stdout=write_end)
    finally:
        os.close(write_end)
    _, stderr = process.communicate(timeout=120)
    assert (process.returncode, stderr) == (0, "")


def test_status_reports_a_frozen_agent(serving: LiveHost) -> None:
    pid = serving.agent_pid()
    os.kill(pid, signal.SIGSTOP)
    try:
        done = run("status", "-c", serving.conf)
        check_one_line(done, 1, "the agent does not answer")
    finally:
        os.kill(pid, signal.SIGCONT)


def test_fence_isolates_a_host_and_unfence_lets_it_rejoin(tmp_path: Path) -> None:
    with cluster(tmp_path) as hosts:
        hosts.start()
        conf = hosts.by_name["alpha"].conf
        hosts.wait_address("beta", "RUNNING")

        done = run("fence", "beta", "-c", conf)
        assert (done.returncode, done.stderr) == (0, "")
        assert done.stdout == "beta is fenced, until 'supvisors unfence beta'\n"
        hosts.wait_address("beta", "ISOLATED", "alpha", "gamma")
        done = run("status", "-c", conf)
        assert (done.returncode, done.stderr) == (0, "")
        assert re.search(r"^beta +ISOLATED ", done.stdout, re.M), done.stdout
        check_one_line(run("fence", "beta", "-c", conf), 1, "already fenced", "'supvisors unfence")

        since = time.monotonic()
        done = run("unfence", "beta", "-c", conf)
        assert (done.returncode, done.stderr) == (0, "")
        (confirmation,) = done.stdout.splitlines()
        assert_mentions(confirmation, "beta", "no longer fenced")
        hosts.wait_address("beta", "RUNNING", "alpha", "gamma", since=since)
        check_one_line(run("unfence", "beta", "-c", conf), 1, "beta is not fenced", "RUNNING")


def test_status_shows_a_warning_and_still_exits_with_zero(tmp_path: Path) -> None:
    with cluster(tmp_path) as hosts:
        hosts.start()
        conf = hosts.by_name["alpha"].conf
        hosts.kill_host("beta")
        hosts.kill_host("gamma")
        hosts.wait_address("beta", "SILENT", "alpha")
        hosts.wait_address("gamma", "SILENT", "alpha")
        done = run("status", "-c", conf)
        assert (done.returncode, done.stderr) == (0, "")
        assert "\nwarning: " in done.stdout, done.stdout
        assert "quorum" in done.stdout
        warnings = json.loads(run("status", "--json", "-c", conf).stdout)["warnings"]
        assert any("quorum" in warning for warning in warnings)
