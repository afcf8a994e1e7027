"""Progress output while a command waits. It never affects the command's result."""

from __future__ import annotations

import io
import json
import os
import signal
import threading
from contextlib import redirect_stderr
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest
from rich.console import Console

from supvisors.cli.commands import directors, drain, roster, shutdown
from supvisors.cli.remote.invoke import with_progress
from supvisors.cli.remote.server import connect
from supvisors.cli.show import progress
from supvisors.client.errors import CommandError
from tests.support.cli.harness import TIMEOUT_S, start
from tests.support.cli.stub import Stub, refused, serving
from tests.support.live.harness import wait_for

GENERAL = "waiting for the start of web\n"


def plan(active: str, *waiting: str) -> dict[str, Any]:
    return {
        "plan_id": "p1",
        "verb": "start",
        "application_name": "web",
        "active": [active],
        "waiting": list(waiting),
        "why": "",
        "waits": [],
    }


class Slow(Stub):
    """A stub that responds to a command only after its plans have been polled several times."""

    def __init__(self, *looks: Any, outcome: Any = True) -> None:
        self.seen = threading.Event()
        self.looks = list(looks)
        self.outcome = outcome
        super().__init__(start_programs=self.started, get_plans=self.plans)

    def started(self, *_params: object) -> Any:
        assert self.seen.wait(TIMEOUT_S)
        if isinstance(self.outcome, Exception):
            raise self.outcome
        return self.outcome

    def plans(self) -> Any:
        look = self.looks.pop(0) if self.looks else []
        if not self.looks:
            self.seen.set()
        if isinstance(look, Exception):
            raise look
        return look


def shown(stub: Stub, directory: Path, concerns: Any = lambda _plan: True, **console: Any) -> str:
    """Return the progress on standard error, without the initial delay."""
    out = io.StringIO()
    with serving(stub, directory) as conf:
        agent = connect(conf)
        with (
            patch.object(progress, "QUIET_S", 0),
            patch.object(progress, "EventConsole", lambda stderr: Console(file=out, **console)),
        ):
            assert with_progress(
                agent, lambda: agent.start_programs("web"), "start of web", concerns
            )
    return out.getvalue()


@pytest.mark.slow
def test_progress_prints_one_line_per_change(tmp_path: Path) -> None:
    first = [plan("web:db", "web:app", "web:front")]
    text = shown(Slow(first, first, *[[plan("web:app", "web:front")]] * 3), tmp_path)
    assert text.removesuffix(GENERAL) == GENERAL + "starting web:db\nstarting web:app\n"


@pytest.mark.slow
def test_progress_names_the_check_that_a_start_waits_for(tmp_path: Path) -> None:
    check = "beta: waiting for web:db to become ready"
    waiting = [plan("web:db") | {"why": f"an operator started web; {check}", "waits": [check]}]
    assert f"starting web:db\n{check}\n" in shown(Slow(*[waiting] * 3), tmp_path)


@pytest.mark.slow
def test_progress_of_a_drain_names_only_the_job_that_it_waits_for(tmp_path: Path) -> None:
    job = "the scheduled job web:backup is still running on beta"
    waiting = [plan("", "web:db") | {"active": [], "cause": "drain", "waits": [job]}]
    assert shown(Slow(*[waiting] * 3), tmp_path).splitlines()[-1] == job


def test_other_plans_are_not_shown(tmp_path: Path) -> None:
    assert shown(Slow([plan("web:db")]), tmp_path, lambda _plan: False) == GENERAL


@pytest.mark.slow
def test_progress_on_a_terminal_is_one_line_that_is_erased_afterwards(tmp_path: Path) -> None:
    looks = [[plan("web:db")]] * 3
    text = shown(Slow(*looks, []), tmp_path, force_terminal=True, width=80)
    assert "starting web:db" in text
    assert text.endswith(("\x1b[2K", "\x1b[?25h"))


@pytest.mark.slow
def test_a_failed_progress_query_is_ignored(tmp_path: Path) -> None:
    stub = Slow(refused("FAILED", "no agent answers"), *[[plan("web:db")]] * 3)
    assert shown(stub, tmp_path).removesuffix(GENERAL) == GENERAL + "starting web:db\n"


def test_the_error_of_the_command_is_raised_despite_progress_output(tmp_path: Path) -> None:
    stub = Slow([plan("web:db")], outcome=refused("ABNORMAL_TERMINATION", "web:db is FATAL"))
    with pytest.raises(CommandError, match=r"^web:db is FATAL$"):
        shown(stub, tmp_path)


@pytest.mark.slow
def test_ctrl_c_stops_waiting_but_does_not_cancel_the_operation(tmp_path: Path) -> None:
    stub = Slow(*[[plan("web:db")]] * 10_000)
    with serving(stub, tmp_path) as conf:
        process = start("start", "web", "-c", conf)
        try:
            assert process.stderr is not None
            assert process.stderr.readline() == "starting web:db\n"
            os.kill(process.pid, signal.SIGINT)
            output, message = process.communicate(timeout=TIMEOUT_S)
        except BaseException:
            process.kill()
            raise
        finally:
            stub.seen.set()
            process.wait()
    assert (process.returncode, output) == (1, "")
    assert message.startswith("supvisors: stopped waiting, but the operation continues. ")
    assert message.count("\n") == 1


@pytest.mark.parametrize(
    ("command", "method", "what"),
    [
        (partial(directors.promote, "beta"), "promote", "beta to become a director"),
        (partial(drain.drain, ("beta",)), "drain", "the drain of beta"),
        (partial(shutdown.shutdown, yes=True), "shutdown", "the cluster to accept the command"),
        (partial(roster.replace, "beta"), "replace_address", "the cluster to store the change"),
    ],
)
def test_a_slow_command_names_its_wait_on_stderr_and_keeps_its_json_intact(
    command: Any, method: str, what: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    errors = io.StringIO()

    def respond(*_params: object) -> bool:
        wait_for(lambda: what in errors.getvalue())
        return True

    with (
        serving(Stub(**{method: respond, "get_plans": []}), tmp_path) as conf,
        patch.object(progress, "QUIET_S", 0),
        redirect_stderr(errors),
    ):
        command(as_json=True, conf=conf)
    before_drain = "waiting for beta to check its files\n"
    assert errors.getvalue().removeprefix(before_drain) == f"waiting for {what}\n"
    assert json.loads(capsys.readouterr().out)["result"] is True
