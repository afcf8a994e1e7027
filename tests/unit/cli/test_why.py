"""The output of `supvisors why --verbose`."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from supvisors.cli.commands.why import why
from tests.support.cli.stub import Stub, serving

NOW_MS = 1_769_860_800_000
WHY: dict[str, Any] = {
    "namespec": "web:db",
    "statecode": 200,
    "statename": "FATAL",
    "expected_exit": True,
    "addresses": [],
    "managed": True,
    "rule": {
        "addresses": ["alpha", "beta"],
        "instances": "one",
        "required": True,
        "start_sequence": 1,
        "stop_sequence": 3,
        "wait_exit": False,
        "expected_loading": 40,
        "starting_failure_strategy": "ABORT",
        "running_failure_strategy": "RESTART_PROCESS",
        "extra_args": "all",
        "restart_limit": -1,
        "self_fence": 30,
        "readiness": {},
        "liveness": {},
        "memory_limit": "",
        "apart": "",
        "schedule": "",
        "timezone": "UTC",
        "requires": [],
    },
    "arguments": "",
    "wanted": "auto",
    "wanted_by": "",
    "wanted_why": "",
    "decided": "no address fits",
    "slots": [],
    "places": [
        {"address": "alpha", "refused": "is drained"},
        {"address": "beta", "refused": ""},
    ],
    "restarts": 2,
    "transitions": [
        {
            "date_ms": float(NOW_MS),
            "address": "alpha",
            "from": "",
            "to": "STOPPED",
            "why": "",
            "details": "",
        },
        {
            "date_ms": float(NOW_MS + 7),
            "address": "alpha",
            "from": "STOPPED",
            "to": "STARTING",
            "why": "rule of web, rank 1",
            "details": "",
        },
    ],
}
FACTS: list[dict[str, Any]] = [
    {
        "application_name": "web",
        "process_name": "db",
        "address": "alpha",
        "statecode": 100,
        "statename": "EXITED",
        "expected": False,
        "pid": 0,
        "event_time_ms": float(NOW_MS),
        "exit_code": 3,
        "signal": "",
        "run_time_ms": 1200,
        "spawn_error": "",
        "restarts": 4,
        "decided": "",
        "wanted": "auto",
        "health": "NONE",
        "health_reason": "",
        "cause": "rule of web",
    },
    {
        "application_name": "web",
        "process_name": "db",
        "address": "beta",
        "statecode": 20,
        "statename": "RUNNING",
        "expected": True,
        "pid": 77,
        "event_time_ms": 0,
        "exit_code": "",
        "signal": "",
        "run_time_ms": "",
        "spawn_error": "",
        "restarts": 0,
        "decided": "",
        "wanted": "auto",
        "health": "NONE",
        "health_reason": "",
        "cause": "",
    },
]


@pytest.fixture(autouse=True)
def _in_greenwich(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setenv("TZ", "UTC")
    time.tzset()
    yield
    monkeypatch.undo()
    time.tzset()


def lines(text: str) -> list[str]:
    return [" ".join(line.split()) for line in text.splitlines()]


def test_why_shows_rule_placement_and_transitions(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with serving(Stub(why=WHY), tmp_path) as conf:
        why("web:db", conf=conf, verbose=True)
    assert lines(capsys.readouterr().out) == [
        "web:db FATAL",
        "wanted as the rules specify",
        "decided no address fits",
        "restarts 2",
        "rule start_sequence 1, stop_sequence 3, addresses alpha beta, required, "
        "expected_loading 40, running_failure_strategy RESTART_PROCESS, self_fence 30",
        "",
        "HOST CAN IT START THERE?",
        "alpha no: alpha is drained",
        "beta yes",
        "",
        "WHEN HOST FROM TO WHY",
        "2026-01-31 12:00:00.000+00:00 alpha STOPPED",
        "2026-01-31 12:00:00.007+00:00 alpha STOPPED STARTING rule of web, rank 1",
    ]


def test_why_shows_the_state_and_hint_of_each_replica(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    slots = [
        {
            "replica": "alpha",
            "state": "stopped_by_operator",
            "reason": "",
            "why": "by hand",
            "details": "",
            "unmet": [],
            "hint": "start it",
        },
        {
            "replica": "beta",
            "state": "unschedulable",
            "reason": "no_host_fits",
            "why": "no address fits",
            "details": "",
            "unmet": [],
            "hint": "",
        },
    ]
    with serving(Stub(why={**WHY, "slots": slots}), tmp_path) as conf:
        why("web:db", conf=conf, verbose=True)
    assert lines(capsys.readouterr().out)[2:6] == [
        "state alpha: stopped by operator: by hand",
        "hint start it",
        "state beta: unschedulable: no address fits",
        "restarts 2",
    ]


def test_why_shows_an_operator_stop_of_an_unmanaged_process(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    result = {
        **WHY,
        "addresses": ["alpha", "beta"],
        "managed": False,
        "wanted": "stopped",
        "wanted_by": "beta",
        "wanted_why": "request 3",
        "decided": "",
        "transitions": [],
    }
    with serving(Stub(why=result), tmp_path) as conf:
        why("web:db", conf=conf, verbose=True)
    assert lines(capsys.readouterr().out)[:4] == [
        "web:db FATAL on alpha, beta",
        "wanted stopped, until an operator starts it (by beta: request 3)",
        "restarts 2",
        "rule none: its group does not have the option failover",
    ]


def test_why_omits_the_desired_state_without_a_rule_or_an_intent(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with serving(Stub(why={**WHY, "managed": False}), tmp_path) as conf:
        why("web:db", conf=conf, verbose=True)
    assert "wanted" not in capsys.readouterr().out


def test_why_shows_a_disabled_process_and_its_extra_arguments(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with serving(Stub(why={**WHY, "wanted": "disabled", "arguments": "-v"}), tmp_path) as conf:
        why("web:db", conf=conf, verbose=True)
    result = lines(capsys.readouterr().out)
    assert result[1:3] == ["wanted disabled, and cannot be started", "args -v"]
    assert "beta yes, once it is enabled" in result


def test_why_shows_that_a_surplus_process_must_be_scaled_up(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with serving(Stub(why={**WHY, "wanted": "surplus"}), tmp_path) as conf:
        why("web:db", conf=conf, verbose=True)
    assert "beta yes, once it is scaled up" in lines(capsys.readouterr().out)


def test_why_prints_one_row_per_host(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with serving(Stub(why=WHY, get_process_facts=FACTS), tmp_path) as conf:
        why("web:db", conf=conf, verbose=True)
    assert lines(capsys.readouterr().out)[6:9] == [
        "HOST STATE PID LAST EXIT RAN FOR RESTARTS SINCE WHY",
        "alpha EXITED code 3 1.200 s 4 2026-01-31 12:00:00.000+00:00 rule of web",
        "beta RUNNING 77 0",
    ]


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"exit_code": "", "signal": 9}, "signal 9 1.200 s"),
        ({"exit_code": 0}, "code 0 1.200 s"),
        ({"exit_code": "", "spawn_error": "can't find command"}, "can't find command"),
    ],
)
def test_why_shows_how_the_last_run_exited(
    changes: dict[str, Any], words: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with serving(Stub(why=WHY, get_process_facts=[{**FACTS[0], **changes}]), tmp_path) as conf:
        why("web:db", conf=conf, verbose=True)
    assert words in lines(capsys.readouterr().out)[7]


def test_why_as_json_includes_the_facts_of_each_host(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with serving(Stub(why=WHY, get_process_facts=FACTS), tmp_path) as conf:
        why("web:db", conf=conf, as_json=True)
    exited = FACTS[0] | {"signal": None}
    running = FACTS[1] | {"signal": None, "exit_code": None, "run_time_ms": None}
    assert json.loads(capsys.readouterr().out) == {**WHY, "facts": [exited, running]}


def test_why_explains_a_program_that_supvisors_has_never_started(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with serving(Stub(why={**WHY, "managed": False, "decided": ""}), tmp_path) as conf:
        why("web:db", conf=conf, verbose=True)
    assert "autostart" in lines(capsys.readouterr().out)[1]
