"""`start`, `stop` and `restart`: usage errors, and errors from the agent.

`tests/unit/cli/top/test_same_outcome.py` covers their outcomes on a real cluster.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import click
import pytest

from supvisors.cli.commands.programs import start, stop
from supvisors.client.errors import CommandError
from tests.support.cli.harness import check_one_line, run
from tests.support.cli.stub import Stub, refused, serving


@pytest.mark.parametrize(
    ("command", "options", "words"),
    [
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
    ],
)
def test_incompatible_options_are_rejected_before_any_request(
    command: Callable[..., None], options: dict[str, Any], words: str, tmp_path: Path
) -> None:
    stub = Stub()
    with serving(stub, tmp_path) as conf, pytest.raises(click.BadParameter, match=words):
        command(**options, conf=conf)
    assert stub.requests == []


@pytest.mark.parametrize("as_json", [False, True])
@pytest.mark.parametrize("no_wait", [False, True])
def test_a_rejected_command_shows_the_error_text_of_the_agent(
    no_wait: bool, as_json: bool, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    stub = Stub(start_programs=refused("FAILED", "no quorum: 1 of 3"))
    with serving(stub, tmp_path) as conf, pytest.raises(CommandError) as error:
        start("web:db", no_wait=no_wait, as_json=as_json, conf=conf)
    assert str(error.value) == "no quorum: 1 of 3"
    assert capsys.readouterr().out == ""


def test_a_command_during_shutdown_shows_the_error_text_of_the_agent(tmp_path: Path) -> None:
    stub = Stub(start_programs=refused("SHUTDOWN_STATE", "Supvisors is SHUTTING_DOWN"))
    with serving(stub, tmp_path) as conf, pytest.raises(CommandError) as error:
        start("web:db", conf=conf)
    assert str(error.value) == "Supvisors is SHUTTING_DOWN"


@pytest.mark.slow
def test_exit_status_distinguishes_success_failure_and_usage_errors(tmp_path: Path) -> None:
    started = {"changed": True, "message": "web:db is started", "notes": []}
    stub = Stub(start_programs=started, stop_programs=refused("FAILED", "web:db runs nowhere"))
    with serving(stub, tmp_path) as conf:
        done = run("start", "web:db", "-c", conf)
        assert (done.returncode, done.stdout, done.stderr) == (0, "web:db is started\n", "")
        check_one_line(run("stop", "web:db", "-c", conf), 1, "web:db runs nowhere")
        check_one_line(run("stop", "web", "--address", "", "-c", conf), 2, "host is empty")
        check_one_line(run("restart", "web", "--rolling", "0", "-c", conf), 2, "--rolling")
        check_one_line(run("start", "-c", conf), 2, "NAME", "See 'supvisors start --help'")
