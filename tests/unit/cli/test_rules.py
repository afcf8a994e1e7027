"""The output of `supvisors rules show` and `supvisors rules apply`."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from supvisors.cli.commands.rules import show
from supvisors.cli.commands.rules_apply import apply_rules
from supvisors.client.errors import CommandError
from tests.support.cli.stub import Stub, refused, serving

WEB: dict[str, Any] = {
    "application_name": "web",
    "managed": True,
    "source": "",
    "start_sequence": 1,
    "stop_sequence": 7,
    "starting_strategy": "CONFIG",
    "starting_failure_strategy": "ABORT",
    "running_failure_strategy": "CONTINUE",
    "restart_limit": -1,
    "distribution": "ALL_INSTANCES",
    "addresses": ["*"],
    "operational_status": "",
    "failover": "",
    "move_after": 0,
    "requires": [],
}
CRON = {**WEB, "application_name": "cron", "managed": False}
DB: dict[str, Any] = {
    "application_name": "web",
    "process_name": "db",
    "managed": True,
    "addresses": ["#"],
    "instances": "each",
    "required": True,
    "start_sequence": 2,
    "stop_sequence": 2,
    "wait_exit": True,
    "expected_loading": 0,
    "extra_args": "all",
    "restart_limit": -1,
    "self_fence": 0,
    "readiness": {},
    "liveness": {},
    "memory_limit": "",
    "apart": "",
    "schedule": "",
    "timezone": "UTC",
    "requires": [],
    "starting_failure_strategy": "ABORT",
    "running_failure_strategy": "CONTINUE",
}
JOB = {**DB, "application_name": "cron", "process_name": "job", "managed": False}

STRATEGIES: dict[str, Any] = {
    "auto_fence": False,
    "starting_strategy": "LESS_LOADED",
    "conciliation_strategy": "USER",
    "conciliation_strategy_is_set": False,
    "starting_strategies": [],
    "conciliation_strategies": [],
}
OF_OPTIONS = [
    "OPTION VALUE",
    "starting_strategy LESS_LOADED",
    "conciliation_strategy not set",
    "auto_fence false",
]

STUB = {
    "get_all_applications_info": [{"application_name": "cron"}, {"application_name": "web"}],
    "get_application_rules": lambda name: WEB if name == "web" else CRON,
    "get_strategies": STRATEGIES,
    "get_process_rules": lambda name: [JOB] if name.startswith("cron") else [DB],
}
HEAD = "APPLICATION START STOP STRATEGY ON START FAILURE ON RUN FAILURE"
OF_PROCESS = [
    "PROCESS START STOP RULE",
    "web:db 2 2 addresses #, instances each, required, wait_exit",
]


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("", [HEAD, "web 1 7 CONFIG ABORT CONTINUE", "", *OF_OPTIONS]),
        ("web", [HEAD, "web 1 7 CONFIG ABORT CONTINUE", "", *OF_PROCESS]),
        ("web:db", OF_PROCESS),
        (
            "cron",
            [HEAD, "cron not managed", "", "PROCESS START STOP RULE", "cron:job 2 2 not managed"],
        ),
    ],
)
def test_show_prints_the_active_rules(
    name: str, expected: list[str], tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with serving(Stub(**STUB), tmp_path) as conf:
        show(name, conf=conf)
    assert [" ".join(line.split()) for line in capsys.readouterr().out.splitlines()] == expected


def test_show_prints_checks_dependencies_and_the_formula(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COLUMNS", "200")
    web = {**WEB, "distribution": "SINGLE_NODE", "operational_status": "'db'"}
    web["move_after"] = -1
    db = {**DB, "readiness": {"log": "Up", "within": 9}, "memory_limit": "2GB", "requires": [":a"]}
    db["restart_limit"] = 0
    db["apart"] = "pair"
    with serving(
        Stub(**{**STUB, "get_application_rules": web, "get_process_rules": [db]}), tmp_path
    ) as conf:
        show("web", conf=conf)
    text = " ".join(capsys.readouterr().out.split())
    assert "web distribution SINGLE_NODE, operational_status 'db', move_after never PROCESS" in text
    assert "restart_limit 0" in text
    assert text.endswith('readiness log="Up" within=9, memory_limit 2GB, apart pair, requires :a')


def test_show_prints_a_message_when_no_application_is_managed(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with serving(Stub(get_all_applications_info=[]), tmp_path) as conf:
        show("", conf=conf)
    assert capsys.readouterr().out.startswith("no application is managed: ")


def test_show_supports_json_output(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with serving(Stub(**STUB), tmp_path) as conf:
        show("web", as_json=True, conf=conf)
    assert json.loads(capsys.readouterr().out) == {
        "strategies": STRATEGIES,
        "applications": [WEB],
        "processes": [DB],
    }


def test_apply_fails_with_the_location_of_an_invalid_rule(tmp_path: Path) -> None:
    stub = Stub(apply_rules=refused("FAILED", "beta: rules.xml:4: not a whole number"))
    with serving(stub, tmp_path) as conf, pytest.raises(CommandError, match=r"rules\.xml:4"):
        apply_rules(conf=conf)


def test_apply_prints_each_change_on_its_own_line(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    body = {"source": "r.xml", "digest": "b", "previous_digest": "a", "moves": ["three"]}
    stub = Stub(apply_rules={**body, "changes": ["one", "two\nlines"], "warnings": []})
    with serving(stub, tmp_path) as conf:
        apply_rules(dry_run=True, conf=conf)
    assert capsys.readouterr().out.splitlines()[1:] == ["one", "two␊lines", "three"]
