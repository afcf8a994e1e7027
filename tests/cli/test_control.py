"""`start`, `stop` and `restart`: the RPC calls that they make and the results that they print."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import typer

from supvisors.cli.commands.control import restart, start, stop
from supvisors.client.errors import CommandError
from tests.cli.harness import check_one_line, run
from tests.cli.stub import Stub, refused, serving


@pytest.mark.parametrize(
    ("command", "options", "asked", "message"),
    [
        (start, {"name": "web"}, ("start_application", "", "web", True), "web is started"),
        (
            start,
            {"name": "web:db", "strategy": "1", "extra_args": "-v"},
            ("start_process", "1", "web:db", "-v", True),
            "web:db is started",
        ),
        (
            start,
            {"name": "web:*", "no_wait": True},
            ("start_process", "", "web:*", "", False),
            "the start of web:* was requested; 'supvisors status --plans' shows the progress",
        ),
        (
            start,
            {"name": "web:db", "here": True, "extra_args": "-v"},
            ("start_args", "web:db", "-v", True),
            "web:db is started here",
        ),
        (
            start,
            {"name": "web", "here": True},
            ("start_application", "LOCAL", "web", True),
            "web is started",
        ),
        (stop, {"name": "web"}, ("stop_application", "web", True), "web is stopped"),
        (
            stop,
            {"name": "web:db", "no_wait": True},
            ("stop_process", "web:db", False),
            "the stop of web:db was requested; 'supvisors status' shows the progress",
        ),
        (restart, {"name": "web"}, ("restart_application", "", "web", True), "web is restarted"),
        (
            restart,
            {"name": "web:db", "strategy": "CONFIG"},
            ("restart_process", "CONFIG", "web:db", "", True),
            "web:db is restarted",
        ),
        (
            restart,
            {"name": "web", "rolling": 2},
            ("rolling_restart", "web:*", 2, True),
            "web is restarted",
        ),
        (
            restart,
            {"name": "web:db", "rolling": 1, "no_wait": True},
            ("rolling_restart", "web:db", 1, False),
            "the restart of web:db was requested; 'supvisors status --plans' shows the progress",
        ),
    ],
)
def test_each_command_makes_one_rpc_call_and_prints_the_result(
    command: Callable[..., None],
    options: dict[str, Any],
    asked: tuple[object, ...],
    message: str,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    stub = Stub()
    with serving(stub, tmp_path) as conf:
        command(**options, conf=conf)
        assert stub.requests == [asked]
        assert capsys.readouterr().out == f"{message}\n"
        command(**options, conf=conf, as_json=True)
    assert json.loads(capsys.readouterr().out) == {"command": asked[0], "result": True}


@pytest.mark.parametrize(
    ("command", "options", "words"),
    [
        (start, {"name": "web", "extra_args": "-v"}, "--args applies to processes.*'web:\\*'"),
        (start, {"name": "web", "here": True, "extra_args": "-v"}, "--args applies to processes"),
        (start, {}, "NAME is missing"),
        (stop, {}, "NAME is missing"),
        (start, {"name": "web", "is_all": True}, "--all cannot be combined with NAME"),
        (stop, {"name": "web", "is_all": True}, "--all cannot be combined with NAME"),
        (start, {"pattern": "", "is_all": True}, "--any cannot be combined with --all"),
        (start, {"is_all": True, "here": True}, "--all cannot be combined"),
        (start, {"is_all": True, "extra_args": "-v"}, "--all cannot be combined"),
        (start, {"pattern": "w", "address": "beta"}, "--any cannot be combined"),
        (stop, {"is_all": True, "address": "beta"}, "--all cannot be combined"),
        (stop, {"is_all": True}, "cannot ask for confirmation"),
        (stop, {"name": "web", "address": "beta"}, "--address applies to processes"),
        (start, {"name": "web:db", "address": "beta", "here": True}, "--address cannot be"),
        (restart, {"name": "web:db", "address": "beta", "rolling": 1}, "--address cannot be"),
        (start, {"name": "web:db", "here": True, "strategy": "0"}, "--here cannot be combined"),
        (
            restart,
            {"name": "web:db", "rolling": 1, "extra_args": "-v"},
            "--rolling cannot be combined",
        ),
        (
            restart,
            {"name": "web:db", "rolling": 1, "strategy": "0"},
            "--rolling cannot be combined",
        ),
    ],
)
def test_incompatible_options_are_rejected_before_any_request(
    command: Callable[..., None], options: dict[str, Any], words: str, tmp_path: Path
) -> None:
    stub = Stub()
    with serving(stub, tmp_path) as conf, pytest.raises(typer.BadParameter, match=words):
        command(**options, conf=conf)
    assert stub.requests == []


@pytest.mark.parametrize("as_json", [False, True])
@pytest.mark.parametrize("no_wait", [False, True])
def test_a_rejected_command_shows_the_error_text_of_the_agent(
    no_wait: bool, as_json: bool, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    stub = Stub(start_process=refused("FAILED", "no quorum: 1 of 3"))
    with serving(stub, tmp_path) as conf, pytest.raises(CommandError) as error:
        start("web:db", no_wait=no_wait, as_json=as_json, conf=conf)
    assert str(error.value) == "no quorum: 1 of 3"
    assert capsys.readouterr().out == ""


def test_a_command_during_shutdown_shows_the_error_text_of_the_agent(tmp_path: Path) -> None:
    stub = Stub(start_process=refused("SHUTDOWN_STATE", "Supvisors is SHUTTING_DOWN"))
    with serving(stub, tmp_path) as conf, pytest.raises(CommandError) as error:
        start("web:db", conf=conf)
    assert str(error.value) == "Supvisors is SHUTTING_DOWN"


@pytest.mark.slow
def test_exit_status_distinguishes_success_failure_and_usage_errors(tmp_path: Path) -> None:
    stub = Stub(stop_process=refused("FAILED", "web:db runs nowhere"))
    with serving(stub, tmp_path) as conf:
        done = run("start", "web:db", "-c", conf)
        assert (done.returncode, done.stdout, done.stderr) == (0, "web:db is started\n", "")
        check_one_line(run("stop", "web:db", "-c", conf), 1, "web:db runs nowhere")
        check_one_line(run("start", "web", "--args", "-v", "-c", conf), 2, "--args applies to")
        check_one_line(run("restart", "web", "--rolling", "0", "-c", conf), 2, "--rolling")
        check_one_line(run("start", "-c", conf), 2, "NAME", "See 'supvisors start --help'")


def facts(*states: str) -> Callable[[str], list[dict[str, Any]]]:
    """Return an answer that shows web:db in each of the states in turn, and stays in the last."""
    remaining = list(states)
    body: dict[str, Any] = {"application_name": "web", "process_name": "db", "address": "beta"}
    body |= {"expected": True, "event_time_ms": 1}
    return lambda _: [{**body, "statename": remaining.pop(0) if remaining[1:] else remaining[0]}]


def test_start_waits_for_a_process_in_backoff(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    stub = Stub(
        start_process=refused("ALREADY_STARTED", "any text"),
        get_process_facts=facts("BACKOFF", "STARTING", "RUNNING"),
    )
    with serving(stub, tmp_path) as conf:
        start("web:db", conf=conf)
    assert capsys.readouterr().out == "web:db is already running on beta\n"


@pytest.mark.slow
def test_stop_fails_if_the_agent_returns_not_running_but_the_process_still_runs(
    tmp_path: Path,
) -> None:
    stub = Stub(stop_process=refused("NOT_RUNNING", "any text"), get_process_facts=facts("RUNNING"))
    with serving(stub, tmp_path) as conf, pytest.raises(CommandError, match="RUNNING on beta"):
        stop("web:*", conf=conf)


@pytest.mark.parametrize(
    ("command", "fault", "host", "text"),
    [
        (start, "ALREADY_STARTED", "beta", "web:db is already running on beta"),
        (
            stop,
            "NOT_RUNNING",
            "gamma",
            "web:db is already stopped on gamma; it keeps running on beta",
        ),
    ],
)
def test_command_for_one_host_succeeds_when_there_is_nothing_to_do(
    command: Callable[..., None],
    fault: str,
    host: str,
    text: str,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    rejection = refused(fault, "any text")
    stub = Stub(start_on_host=rejection, stop_on_host=rejection, get_process_facts=facts("RUNNING"))
    with serving(stub, tmp_path) as conf:
        command("web:db", address=host, conf=conf)
    assert capsys.readouterr().out == f"{text}\n"
