"""The output of `supvisors status --plans`."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from supvisors.cli.commands.plans import plan_line
from supvisors.cli.commands.status import status
from tests.support.cli.stub import Stub, serving

PLAN: Any = {
    "plan_id": "p1",
    "verb": "stop",
    "application_name": "web",
    "active": ["web:db", "web:app"],
    "waiting": ["web:front"],
    "why": "an operator",
}


def test_active_plans_are_shown_as_a_table_or_as_json(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with serving(Stub(get_plans=[PLAN]), tmp_path) as conf:
        status(plans=True, conf=conf)
        assert [line.split("  ")[0].strip() for line in capsys.readouterr().out.splitlines()] == [
            "PLAN",
            "stop",
        ]
        status(plans=True, conf=conf, as_json=True)
        assert json.loads(capsys.readouterr().out) == [PLAN]


def test_a_large_plan_is_wrapped_into_short_lines(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    names = [f"web:front_{number}" for number in range(200)]
    with serving(Stub(get_plans=[{**PLAN, "waiting": names}]), tmp_path) as conf:
        status(plans=True, conf=conf)
    text = capsys.readouterr().out
    assert max(map(len, text.splitlines())) < 120
    assert all(name in text for name in names)


def test_prints_a_message_when_no_plan_is_active(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with serving(Stub(), tmp_path) as conf:
        status(plans=True, conf=conf)
        assert capsys.readouterr().out == "no starts or stops are in progress\n"
        status(plans=True, conf=conf, as_json=True)
        assert json.loads(capsys.readouterr().out) == []


@pytest.mark.parametrize(
    ("changes", "line"),
    [
        ({}, "stopping web:db, web:app (1 waiting)"),
        ({"verb": "start", "waiting": []}, "starting web:db, web:app"),
        ({"active": [], "waiting": []}, "stopping web"),
        ({"active": ["\x1b"], "waiting": []}, "stopping \N{SYMBOL FOR ESCAPE}"),
    ],
)
def test_plan_line_summarises_a_plan_in_one_line(changes: dict[str, Any], line: str) -> None:
    assert plan_line(PLAN | changes) == line
