"""`drain`, `undrain`, and the cluster-wide restart and shutdown, which need confirmation."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import click
import pytest

from supvisors.cli.commands.drain import drain, undrain
from supvisors.cli.commands.shutdown import restart, shutdown
from supvisors.client.errors import CommandError
from tests.support.cli.harness import check_one_line, run
from tests.support.cli.stub import Stub, refused, serving
from tests.support.messages import assert_mentions

ADDRESSES = [{"address_name": "alpha"}, {"address_name": "beta"}]


@pytest.mark.parametrize(
    ("wait", "message"),
    [
        (True, "still running on beta: ntp:ntp\nbeta is drained, until 'supvisors undrain beta'\n"),
        (False, "the drain of beta was requested; 'supvisors status --plans' shows the progress\n"),
    ],
)
def test_drain_calls_the_agent_and_prints_the_result(
    wait: bool, message: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    clock = {"application_name": "ntp", "process_name": "ntp", "addresses": ["alpha", "beta"]}
    stub = Stub(get_all_process_info=[clock])
    with serving(stub, tmp_path) as conf:
        drain(("beta",), no_wait=not wait, conf=conf)
        assert capsys.readouterr().out == message
        drain(("beta",), no_wait=not wait, conf=conf, as_json=True)
    assert json.loads(capsys.readouterr().out) == {"command": "drain", "result": True}
    calls = [("check_configuration", "beta"), ("plan_drain", "beta"), ("drain", "beta", wait)]
    staying = [("get_all_process_info",)] if wait else []
    assert stub.asked == [*calls, *staying, *calls]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("is_terminal", "yes", "answer", "is_drained"),
    [
        (False, False, True, False),
        (False, True, False, True),
        (True, False, False, False),
        (True, False, True, True),
    ],
)
def test_drain_to_an_outdated_host_needs_confirmation(
    is_terminal: bool, yes: bool, answer: bool, is_drained: bool, tmp_path: Path
) -> None:
    step = {"step": 2, "verb": "start", "namespec": "shop:web", "address": "gamma"}
    plan = {"steps": [step], "down": [], "problems": [], "notes": [], "risks": ["it is outdated"]}
    stub = Stub(plan_drain=plan, examine_host=refused("FAILED", "it does not respond"))
    stub.answers["get_all_process_info"] = []
    with serving(stub, tmp_path) as conf, pytest.MonkeyPatch.context() as patch:
        patch.setattr(sys.stdin, "isatty", lambda: is_terminal)
        patch.setattr(click, "confirm", lambda _question: answer)
        with suppress(CommandError):
            drain(("beta",), yes=yes, conf=conf)
    assert ("examine_host", "gamma") in stub.asked
    assert (("drain", "beta", True) in stub.asked) is is_drained


def test_undrain_prints_the_result_or_the_error(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    stub = Stub()
    with serving(stub, tmp_path) as conf:
        undrain(("beta",), conf=conf)
        stub.answers["undrain"] = refused("FAILED", "beta is not drained")
        with pytest.raises(CommandError, match="beta is not drained"):
            undrain(("beta",), conf=conf)
    assert capsys.readouterr().out == "beta is no longer drained\n"
    assert stub.asked == [("undrain", "beta")] * 2


@pytest.mark.parametrize(
    ("command", "name", "message"),
    [
        (restart, "restart", "all hosts are being restarted. Hint: see 'supvisors status'\n"),
        (shutdown, "shutdown", "all hosts are being shut down. Hint: see 'supvisors status'\n"),
    ],
)
def test_restart_and_shutdown_run_without_a_prompt_with_yes(
    command: Callable[..., None],
    name: str,
    message: str,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    stub = Stub()
    with serving(stub, tmp_path) as conf:
        command(yes=True, conf=conf)
    assert capsys.readouterr().out == message
    assert stub.asked == [(name,)]


@pytest.mark.parametrize("answer", [True, False])
def test_cluster_restart_asks_for_confirmation_on_a_terminal(
    answer: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    questions: list[str] = []

    def confirm(question: str) -> bool:
        questions.append(question)
        return answer

    monkeypatch.setattr(sys.stdin, "isatty", lambda: True, raising=False)
    monkeypatch.setattr(click, "confirm", confirm)
    stub = Stub(get_all_addresses_info=ADDRESSES)
    with serving(stub, tmp_path) as conf:
        if answer:
            restart(conf=conf)
        else:
            with pytest.raises(CommandError, match="nothing was changed"):
                restart(conf=conf)
    (question,) = questions
    assert_mentions(question, "stopped", "restarted", "on alpha, beta.")
    assert (("restart",) in stub.asked) is answer


@pytest.mark.slow
def test_cluster_shutdown_requires_yes_without_a_terminal(tmp_path: Path) -> None:
    stub = Stub(get_all_addresses_info=ADDRESSES)
    with serving(stub, tmp_path) as conf:
        check_one_line(run("cluster", "shutdown", "-c", conf), 2, "pass --yes")
        assert ("shutdown",) not in stub.asked
        assert run("cluster", "shutdown", "--yes", "-c", conf).returncode == 0
    assert ("shutdown",) in stub.asked


@pytest.mark.slow
def test_stop_all_requires_yes_without_a_terminal(tmp_path: Path) -> None:
    stub = Stub(get_all_addresses_info=ADDRESSES)
    with serving(stub, tmp_path) as conf:
        check_one_line(run("stop", "--all", "-c", conf), 2, "pass --yes")
    assert "stop_all_applications" not in str(stub.asked)
