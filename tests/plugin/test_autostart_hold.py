"""What `autostart` has to leave alone: processes that an operator wants stopped, as the agent
wrote it; whatever else lies in the file holds nothing back, and is said."""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import Any

import pytest

from supvisors.core.messages import Intent
from supvisors.core.outputs import PersistIntents
from supvisors.plugin.guard import Guard
from supvisors.plugin.tap.autostart_hold import FILE_NAME, AutostartHold
from supvisors.state.registers import Registers
from supvisors.system.log import Log
from tests.intruder import NOBODY

OWN = os.geteuid()


def intent(name: str, wanted: str, kind: str = "process", **more: Any) -> dict[str, Any]:
    return {"kind": kind, "name": name, "wanted": wanted, "stamp": 5, "by": "alpha", **more}


def written(directory: Path, content: Any) -> dict[str, str]:
    """Write a file of intents; return the options that lead to it."""
    data = content if isinstance(content, bytes) else json.dumps(content).encode()
    (directory / FILE_NAME).write_bytes(data)
    return {"state_dir": str(directory)}


@pytest.fixture
def guard(logger: Any) -> Guard:
    guard = Guard()
    guard.log_to(logger)
    return guard


def test_the_copy_of_another_host_holds_nothing_back_here(tmp_path: Path, guard: Guard) -> None:
    stops = [Intent("process", name, "stopped", 5, "d1") for name in ("g:a at d1", "g:b at m1")]
    Registers(str(tmp_path), Log(), "d1").keep(PersistIntents(tuple(stops)))
    intents = AutostartHold(guard)
    intents.read({"state_dir": str(tmp_path)}, OWN)
    assert [intents.why_held_back(name) != "" for name in ("g:a", "g:b")] == [True, False]


def test_what_an_operator_wants_stopped_is_held_back(
    tmp_path: Path, guard: Guard, logger: Any
) -> None:
    wishes = [
        intent("g:stopped", "stopped", why="stop_process at alpha"),
        intent("g:disabled", "disabled"),
        intent("g:auto", "auto"),
        intent("g:started", "started"),
        intent("g:wish of later", "unheard of"),
        intent("g:copy at alpha", "stopped", why="a command"),
        intent("alpha", "drained", "address"),
        intent("stopped", "stopped", "address"),
    ]
    intents = AutostartHold(guard)
    intents.read(written(tmp_path, {"v": 1, "intents": wishes, "more": 1}), OWN)
    assert intents.why_held_back("g:stopped") == "wanted stopped: stop_process at alpha"
    assert intents.why_held_back("g:disabled") == "wanted disabled: alpha"
    assert intents.why_held_back("g:copy") == "wanted stopped: a command"
    others = ("g:auto", "g:started", "g:wish of later", "alpha", "stopped", "g:unknown")
    assert [name for name in others if intents.why_held_back(name)] == []
    assert logger.getvalue() == b""


def test_what_is_disabled_is_known_from_the_file_until_the_agent_says_it(
    tmp_path: Path, guard: Guard
) -> None:
    intents = AutostartHold(guard)
    wishes = [intent("g:off", "disabled"), intent("g:stopped", "stopped")]
    options = written(tmp_path, {"v": 1, "intents": wishes})
    intents.read(options, OWN)
    names = ("g:off", "g:stopped", "g:other")
    assert [name for name in names if intents.is_disabled(name)] == ["g:off"]
    intents.disable(["g:other"])
    intents.read(options, OWN)  # as when a group comes
    assert [name for name in names if intents.is_disabled(name)] == ["g:other"]


def test_extra_arguments_are_known_where_a_shell_can_split_them(
    tmp_path: Path, guard: Guard
) -> None:
    wishes = [
        intent("g:given", "auto", argument="-v 'one two'"),
        intent("g:none", "auto"),
        intent("g:cut", "auto", argument="it's"),
    ]
    intents = AutostartHold(guard)
    intents.read(written(tmp_path, {"v": 1, "intents": wishes}), OWN)
    found = {name: intents.argument(name) for name in ("g:given", "g:none", "g:cut", "g:other")}
    assert found == {"g:given": "-v 'one two'", "g:none": "", "g:cut": "", "g:other": ""}


DAMAGED: dict[str, Any] = {
    "empty": b"",
    "cut": b'{"v": 1, "intents": [{"kind": "proc',
    "no text": b"\xff\xfe",
    "deep": b"[" * 100_000,
    "a number": 1,
    "another version": {"v": 2, "intents": [intent("g:n", "stopped")]},
    "no version": {"intents": []},
    "no list": {"v": 1, "intents": {"g:n": "stopped"}},
    "no intents": {"v": 1},
    "no objects": {"v": 1, "intents": ["g:n"]},
}


@pytest.mark.parametrize("damage", DAMAGED)
def test_a_damaged_file_holds_nothing_back_and_is_told(
    tmp_path: Path, guard: Guard, logger: Any, damage: str
) -> None:
    intents = AutostartHold(guard)
    options = written(tmp_path, {"v": 1, "intents": [intent("g:n", "stopped")]})
    intents.read(options, OWN)
    assert intents.why_held_back("g:n")
    intents.read(written(tmp_path, DAMAGED[damage]), OWN)
    assert not intents.why_held_back("g:n")
    log = logger.getvalue().decode()
    assert f"ERRO supvisors: cannot read {tmp_path / FILE_NAME}" in log
    assert "stop those programs again" in log
    assert guard.failures == {}


def test_a_pipe_in_its_place_is_no_wait(tmp_path: Path, guard: Guard, logger: Any) -> None:
    os.mkfifo(tmp_path / FILE_NAME)
    AutostartHold(guard).read({"state_dir": str(tmp_path)}, OWN)
    assert b"not a regular file" in logger.getvalue()


@pytest.mark.parametrize("state_dir", [None, "", "relative", "/nothing/there"])
def test_without_a_file_nothing_is_held_back_and_nothing_is_said(
    guard: Guard, logger: Any, state_dir: str | None
) -> None:
    intents = AutostartHold(guard)
    intents.read({} if state_dir is None else {"state_dir": state_dir}, OWN)
    assert not intents.why_held_back("g:n")
    assert logger.getvalue() == b""


@pytest.mark.needs("root")
def test_what_another_user_has_written_holds_nothing_back(
    tmp_path: Path, guard: Guard, logger: Any
) -> None:
    """Nor does it give a program of root an argument."""
    options = written(tmp_path, {"v": 1, "intents": [intent("g:n", "stopped", argument="-x")]})
    os.chown(tmp_path / FILE_NAME, NOBODY.pw_uid, -1)
    intents = AutostartHold(guard)
    intents.read(options, OWN)
    assert (intents.why_held_back("g:n"), intents.argument("g:n")) == ("", "")
    assert b"writable by another user" in logger.getvalue()
    intents.read(options, NOBODY.pw_uid)
    assert (bool(intents.why_held_back("g:n")), intents.argument("g:n")) == (True, "-x")
