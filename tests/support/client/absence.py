"""A scenario for clients in any language: the agent is killed, and then the client is stopped."""

from __future__ import annotations

import json
import os
import signal
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from supvisors.wire.sync.watermarks import Cursor
from tests.support.client.program import Program, running
from tests.support.live.harness import LiveHost, wait_for

Line = dict[str, Any]


def assert_no_event_is_missed(host: LiveHost, client: Sequence[str], interrupted: int) -> None:
    """Assert that a client receives the events from an agent outage and from its own downtime.

    Args:
        client: the client's command line, without its port and its cursor file.
        interrupted: the client's exit status after Ctrl-C.
    """
    cursor_file = host.directory / "cursor"
    follow = (*client, str(host.event_port), str(cursor_file))
    supervisor = host.rpc().supervisor
    with running(*follow) as program:
        lines = _until(program, _camera_is("STOPPED"))
        assert lines[0] == {"joined": True}
        supervisor.startProcess("camera")
        lines += _until(program, _camera_is("RUNNING"))
        os.kill(host.agent_pid(), signal.SIGKILL)
        supervisor.stopProcess("camera")
        lines += _until(program, _camera_is("STOPPED"))
        # the state came from a snapshot, and the replay follows
        if 0 not in _events_of_camera(lines):
            lines += _until(program, lambda line: _events_of_camera([line]) == [0])
        assert _events_of_camera(lines) == [10, 20, 40, 0], lines
        assert _gaps(lines) == []
        host.wait_ready()

        # Ctrl-C ends a JVM at once, and the example repeats an event whose cursor it has not saved.
        last_event = [line for line in lines if "event" in line][-1]
        wait_for(lambda: _is_saved(last_event, cursor_file), "the client saves its cursor")
        assert program.interrupt() == interrupted
        assert program.errors == ""
    supervisor.startProcess("camera")
    info = host.rpc().supvisors.get_process_info
    wait_for(lambda: info("camera")[0]["statename"] == "RUNNING", "the agent reports the start")
    with running(*follow) as program:
        lines = _until(program, lambda line: _events_of_camera([line]) == [20])
        assert any(map(_camera_is("RUNNING"), lines))
        assert _events_of_camera(lines) == [10, 20], lines
        assert _gaps(lines) == []
        assert program.interrupt() == interrupted


def _until(program: Program, is_last: Callable[[Line], bool]) -> list[Line]:
    """Read lines up to the first one that meets the condition."""
    lines: list[Line] = []
    while not lines or not is_last(lines[-1]):
        lines.append(json.loads(program.next_line()))
    return lines


def _is_saved(event: Line, cursor_file: Path) -> bool:
    address, boot, number = event["id"]
    saved = dict(Cursor.decode(cursor_file.read_text()).high[address])
    return bool(saved[boot] >= number)


def _camera_is(statename: str) -> Callable[[Line], bool]:
    def is_it(line: Line) -> bool:
        body = line.get("body", {})
        return (body.get("process_name"), body.get("statename")) == ("camera", statename)

    return is_it


def _events_of_camera(lines: list[Line]) -> list[int]:
    return [
        line["event"]["state"] for line in lines if line.get("event", {}).get("name") == "camera"
    ]


def _gaps(lines: list[Line]) -> list[Line]:
    return [line for line in lines if "gap" in line]
