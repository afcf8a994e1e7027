"""`conflicts` and `conciliate`."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import click
import pytest

from supvisors.cli.commands.conflicts import STRATEGIES, conciliate
from supvisors.cli.commands.status import status
from supvisors.client.errors import CommandError
from tests.support.cli.stub import Stub, refused, serving

CONFLICT: dict[str, Any] = {
    "application_name": "web",
    "process_name": "db",
    "statecode": 20,
    "statename": "RUNNING",
    "expected_exit": True,
    "last_event_time": 7,
    "addresses": ["alpha", "beta"],
}


def test_conflicts_lists_the_processes_and_the_available_strategies(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with serving(Stub(get_conflicts=[CONFLICT]), tmp_path) as conf:
        status(conflicts=True, conf=conf)
        table, choices = capsys.readouterr().out.split("\n\n")
        assert all(f"  {name} " in choices for name in STRATEGIES if name != "USER")
        assert [line.split() for line in table.splitlines()] == [
            ["PROCESS", "STATE", "HOSTS"],
            ["web:db", "RUNNING", "alpha,", "beta"],
        ]
        status(conflicts=True, conf=conf, as_json=True)
    assert json.loads(capsys.readouterr().out) == [CONFLICT]


def test_conflicts_prints_a_message_when_there_are_none(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with serving(Stub(get_conflicts=[]), tmp_path) as conf:
        status(conflicts=True, conf=conf)
    assert capsys.readouterr().out == "no program is in conflict\n"


def test_conciliate_sends_the_strategy_and_reports_the_result(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    stub = Stub()
    with serving(stub, tmp_path) as conf:
        conciliate("SENICIDE", conf=conf)
        assert capsys.readouterr().out.startswith("conflicts are being resolved: ")
        conciliate(conf=conf, as_json=True)
        assert json.loads(capsys.readouterr().out) == {"command": "conciliate", "result": True}
        stub.answers["conciliate"] = refused("FAILED", "there is nothing to do")
        with pytest.raises(CommandError, match="there is nothing to do"):
            conciliate(conf=conf)
    assert stub.asked == [("conciliate", "SENICIDE"), ("conciliate", ""), ("conciliate", "")]


def test_conciliate_with_a_process_but_without_keep_suggests_keep() -> None:
    with pytest.raises(click.BadParameter, match="--keep HOST shop:db"):
        conciliate("shop:db")
