"""`enable`, `disable` and `tail`."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from supvisors.cli.commands.disable import disable, enable
from supvisors.cli.commands.tail import tail
from supvisors.client.errors import CommandError
from tests.support.cli.harness import check_one_line, run
from tests.support.cli.stub import Stub, refused, running_on_beta, serving


@pytest.mark.parametrize(
    ("command", "name", "message"),
    [
        (enable, "enable", "web:db is enabled and can be started again\n"),
        (
            disable,
            "disable",
            "web:db is disabled and cannot be started until 'supvisors enable web:db'\n",
        ),
    ],
)
def test_enable_and_disable_make_one_rpc_call(
    command: Callable[..., None],
    name: str,
    message: str,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    stub = Stub()
    with serving(stub, tmp_path) as conf:
        command("web:db", conf=conf)
        assert capsys.readouterr().out == message
        command("web:db", conf=conf, as_json=True)
        assert json.loads(capsys.readouterr().out) == {"command": name, "result": True}
        stub.answers[name] = refused("FAILED", "nothing to lift")
        with pytest.raises(CommandError, match="nothing to lift"):
            command("web:db", conf=conf)
    assert stub.asked == [(name, "web:db")] * 3


@pytest.mark.parametrize(
    ("text", "shown"), [("a\nb\n", "a\nb\n"), ("a\nb", "a\nb\n"), ("", ""), ("\x85", "\x85\n")]
)
def test_tail_prints_the_end_of_the_process_output(
    text: str, shown: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    stub = Stub(tail_process=text, get_process_facts=running_on_beta)
    with serving(stub, tmp_path) as conf:
        tail(["web:db"], of_stdout=True, conf=conf)
        printed = capsys.readouterr()
        assert printed.out == shown
        assert printed.err == ""
        tail(["web:db"], of_stderr=True, address="beta", length=7, conf=conf, as_json=True)
    assert json.loads(capsys.readouterr().out) == {
        "command": "tail_process",
        "result": text,
        "namespec": "web:db",
        "address": "beta",
        "channel": "stderr",
    }
    assert stub.requests == [
        ("tail_process", "web:db", "beta", "stdout", 1600),
        ("tail_process", "web:db", "beta", "stderr", 7),
    ]


@pytest.mark.slow
def test_tail_rejects_a_byte_count_above_the_limit() -> None:
    check_one_line(run("tail", "web:db", "--bytes", "65537"), 2, "--bytes", "65536")
