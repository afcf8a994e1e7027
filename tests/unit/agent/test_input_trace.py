"""Tests the input trace, which stores each core input as one line of JSON.

The last tap record must be found even if a killed agent or a full disk truncated the file.
"""

from __future__ import annotations

import json
import os
from pathlib import Path

import pytest

from supvisors.agent.input_trace import InputTrace
from supvisors.core.protocol.inputs import (
    AgentLeaving,
    GroupRemoved,
    Input,
    LocalTick,
    ProcessChanged,
    ProcessListLoaded,
    Started,
    SupervisordLeaving,
    Wake,
)
from supvisors.core.protocol.records import RulesRecord
from supvisors.domain.model import ExitFacts, ProcessState
from supvisors.domain.process_info import ProcessInfo

BOOT = "0123456789abcdef"


def change(seq: int, boot: str = BOOT) -> ProcessChanged:
    return ProcessChanged("alpha", boot, seq, 11, "g", "n", ProcessState.RUNNING, True, 7)


def many(count: int, seq: int) -> ProcessListLoaded:
    processes = (ProcessInfo("group", f"process_{n}", ProcessState.RUNNING) for n in range(count))
    return ProcessListLoaded("alpha", BOOT, seq, tuple(processes))


@pytest.fixture
def path(tmp_path: Path) -> str:
    return str(tmp_path / "trace")


def write(path: str, *inputs: Input) -> InputTrace:
    trace = InputTrace(path)
    for now, input_ in enumerate(inputs):
        trace.write(float(now), input_)
    return trace


def lines(path: str) -> list[dict[str, object]]:
    return [json.loads(line) for line in Path(path).read_text().splitlines()]


# --- what is written -----------------------------------------------------------------------


@pytest.mark.parametrize(
    ("input_", "fields"),
    [
        (
            Started(rules=RulesRecord(1, "x")),
            {
                "fences": [],
                "desired": [],
                "journal_incarnations": {},
                "absences": [],
                "roster": [],
                "table": None,
                "reports": [],
                "directors": None,
                "missing_hosts": [],
                "rules": {
                    "timestamp": 1,
                    "data": "x",
                    "digest": "",
                    "file": "",
                    "applied_ns": 0,
                    "sections": "",
                },
            },
        ),
        (Wake(), {}),
        (AgentLeaving(), {"with_supervisord": False}),
        (
            LocalTick("alpha", 5, 6),
            {
                "address": "alpha",
                "remote_ms": 5,
                "local_ms": 6,
                "warnings": [],
                "machine": None,
                "stall": "",
                "ended": [],
                "crashed_pids": [],
                "silent_guards": [],
            },
        ),
        (
            SupervisordLeaving("alpha", BOOT, 3, "reload"),
            {"address": "alpha", "boot": BOOT, "seq": 3, "mode": "reload"},
        ),
        (
            ProcessChanged(
                *("alpha", BOOT, 4, 11, "g", "é\n", ProcessState.EXITED, False, 0),
                ExitFacts(signal=9),
                number=5,
            ),
            {
                "address": "alpha",
                "boot": BOOT,
                "seq": 4,
                "wall_ns": 11,
                "group": "g",
                "name": "é\n",
                "state": 100,
                "expected": False,
                "pid": 0,
                "exit": {"code": None, "signal": 9, "run_time_ms": None, "spawn_error": ""},
                "cause": ["", "", "", ""],
                "restarts": 0,
                "again": False,
                "number": 5,
                "report": None,
            },
        ),
    ],
)
def test_an_input_is_one_line_with_all_its_fields(
    path: str, input_: Input, fields: dict[str, object]
) -> None:
    InputTrace(path).write(1.5, input_)
    assert lines(path) == [{"now": 1.5, "input": type(input_).__name__, **fields}]


def test_trace_line_is_written_without_buffering(path: str) -> None:
    trace = InputTrace(path)
    for count in range(1, 4):
        trace.write(0.0, Wake())
        assert len(lines(path)) == count


def test_restarted_agent_appends_to_the_trace(path: str) -> None:
    write(path, Started(), change(1))
    write(path, Started(), change(2))
    assert [line["input"] for line in lines(path)] == ["Started", "ProcessChanged"] * 2


def test_trace_file_is_accessible_only_to_its_owner(path: str) -> None:
    InputTrace(path)
    assert os.stat(path).st_mode & 0o777 == 0o600


def test_a_file_that_cannot_be_opened_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(IsADirectoryError):
        InputTrace(str(tmp_path))


# --- the last record -----------------------------------------------------------------------


@pytest.mark.parametrize(
    ("inputs", "expected"),
    [
        ([], None),
        ([Started(), LocalTick("alpha", 1, 1), Wake()], None),
        ([change(1), change(2)], (BOOT, 2)),
        ([change(1), LocalTick("alpha", 1, 1), Wake()], (BOOT, 1)),
        ([change(9), change(1, "f" * 16)], ("f" * 16, 1)),
        ([change(1), GroupRemoved("alpha", BOOT, 2, "g")], (BOOT, 2)),
        ([change(1), many(3, 5)], (BOOT, 5)),
    ],
)
def test_last_record_returns_the_last_line_with_a_sequence_number(
    path: str, inputs: list[Input], expected: tuple[str, int] | None
) -> None:
    assert write(path, *inputs).last_record() == expected
    assert InputTrace(path).last_record() == expected, "its successor finds the same"


def test_last_record_is_found_before_many_ticks(path: str) -> None:
    assert write(path, change(7), *[LocalTick("alpha", 1, 1)] * 5000).last_record() == (
        BOOT,
        7,
    )


@pytest.mark.parametrize("behind", [[], [Wake()], [LocalTick("alpha", 1, 1)] * 2000])
def test_last_record_is_found_in_a_very_long_line(path: str, behind: list[Input]) -> None:
    trace = write(path, change(1), many(10_000, 2), *behind)
    assert os.stat(path).st_size > 500_000
    assert trace.last_record() == (BOOT, 2)


@pytest.mark.parametrize("left", [1, 2, 20, -20, -1])
def test_truncated_line_is_ignored(path: str, left: int) -> None:
    write(path, change(1))
    whole = os.stat(path).st_size
    write(path, change(2))
    os.truncate(path, whole + left if left > 0 else 2 * whole + left - 1)
    assert InputTrace(path).last_record() == (BOOT, 1)


def test_truncated_line_does_not_corrupt_the_next_line(path: str) -> None:
    write(path, change(1))
    os.truncate(path, os.stat(path).st_size - 20)
    assert write(path, change(2)).last_record() == (BOOT, 2)
    assert json.loads(Path(path).read_text().splitlines()[1])["seq"] == 2


def test_trace_refuses_to_follow_a_symbolic_link(path: str, tmp_path: Path) -> None:
    os.symlink(tmp_path / "other", path)
    with pytest.raises(OSError, match="symbolic links"):
        InputTrace(path)
    assert not (tmp_path / "other").exists()
