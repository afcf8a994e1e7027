"""`supvisors.client` exports everything that a typed program needs."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from supvisors import client

PROGRAM = """
from typing import assert_never, assert_type

from supvisors.client import (
    AlarmState, AlarmStatus, CauseCode, Current, CursorError, Event, Gap, Lost, Missed,
    ProcessEvent, ProcessFacts, Stale, Status, StreamEvent, Survived, Vanished, connect,
)

def is_bad(item: StreamEvent) -> bool:
    match item:
        case Status(body=AlarmStatus() as alarm):
            return alarm.state is AlarmState.DOWN
        case Event(body, facts=facts) | Lost(body, facts=facts) | Survived(body, facts=facts):
            assert_type(body, ProcessEvent)
            return (facts or ProcessFacts()).cause == CauseCode.CRASH
        case Stale() | Gap() | Missed():
            return True
        case Status() | Current() | Vanished():
            return False
        case _:
            assert_never(item)

async def main(cursor: str) -> None:
    try:
        async with connect(cursor=cursor) as stream:
            async for item in stream:
                print(item.header, is_bad(item), stream.is_stale, stream.previous_cursor)
    except CursorError as error:
        print(error)
"""


@pytest.mark.slow
def test_a_program_with_only_client_imports_passes_strict_mypy(tmp_path: Path) -> None:
    (tmp_path / "panel.py").write_text(PROGRAM)
    command = [sys.executable, "-m", "mypy", "--strict", "panel.py"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("name", client.__all__)
def test_each_exported_name_can_be_imported(name: str) -> None:
    assert getattr(client, name)
