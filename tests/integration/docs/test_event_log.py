"""The guide's program that writes the events to a log, under a real supervisord."""

from __future__ import annotations

import json
import os
import signal
import sys
from pathlib import Path
from typing import Any, Final

import msgspec

from supvisors.supervision.pid_table import boot_id
from supvisors.wire.sync.watermarks import Cursor
from tests.support.cli.harness import check_one_line, run
from tests.support.docs.pages import BLOCK, read
from tests.support.live.harness import LiveHost, serving, wait_for

CAMERA: Final = "[program:camera]\ncommand = sleep 1000\nautostart = false\nstartsecs = 0\n"


def documented_program(directory: Path) -> str:
    blocks = (match[2] for match in BLOCK.finditer(read("event-interface.md")))
    (text,) = (block for block in blocks if "[program:event_log]" in block)
    text = text.replace("= supvisors ", f"= {Path(sys.executable).with_name('supvisors')} ")
    # The command finds the configuration in its directory here, and in /etc on a real host.
    return f"{text}directory = %(here)s\n".replace("/var/log/supervisor", str(directory))


def camera_events(log: Path) -> list[dict[str, Any]]:
    lines = map(json.loads, log.read_text().split("\n")[:-1])
    return [line for line in lines if line["body"].get("name") == "camera"]


def check_foreign_cursor(host: LiveHost, saved: Path) -> None:
    cursor = Cursor.decode(saved.read_text())
    foreign = msgspec.structs.replace(cursor, journal="other", cluster="other", high={}).encode()
    file = saved.with_name("foreign.cursor")
    file.write_text(foreign)
    done = run("events", "event", "--json", "--cursor-file", file, "-c", host.conf)
    check_one_line(done, 1, str(file), "another cluster", "delete the file")
    assert file.read_text() == foreign


def test_documented_event_log_continues_after_a_kill(tmp_path: Path) -> None:
    log = tmp_path / "events.jsonl"
    cursor = tmp_path / "events.cursor"
    with serving(tmp_path, CAMERA + documented_program(tmp_path)) as host:
        wait_for(cursor.exists, (tmp_path / "events.err").read_text)
        pid = host.wait_state("event_log", "RUNNING")["pid"]
        host.ctl("start", "camera")
        wait_for(lambda: len(camera_events(log)) == 2, log.read_text)

        os.kill(pid, signal.SIGSTOP)  # so that only the next run can print the stop
        host.wait_executed()
        host.ctl("stop", "camera")
        os.kill(pid, signal.SIGKILL)
        wait_for(lambda: camera_events(log)[-1]["body"]["state"] == 0, log.read_text)

        events = {tuple(line["source"]): line for line in camera_events(log)}.values()
        assert [line["body"]["state"] for line in events] == [10, 20, 40, 0]
        assert {line["facts"]["cause"] for line in events} == {"operator"}
        check_foreign_cursor(host, cursor)


def test_documented_event_log_repeats_the_lines_that_a_power_cut_may_have_lost(
    tmp_path: Path,
) -> None:
    log = tmp_path / "events.jsonl"
    cursor = tmp_path / "events.cursor"
    with serving(tmp_path, CAMERA + documented_program(tmp_path)) as host:
        wait_for(cursor.exists, (tmp_path / "events.err").read_text)
        pid = host.wait_state("event_log", "RUNNING")["pid"]
        host.ctl("start", "camera")
        wait_for(lambda: len(camera_events(log)) == 2, log.read_text)

        # A power cut leaves the synced files of another boot, and a log that lacks its last lines.
        os.kill(pid, signal.SIGSTOP)
        log.write_text("")
        for file in tmp_path.glob("events.cursor.*"):
            file.write_text(file.read_text().replace(boot_id(), "another-boot"))
        os.kill(pid, signal.SIGKILL)
        wait_for(lambda: len(camera_events(log)) == 2, log.read_text)
        assert [line["body"]["state"] for line in camera_events(log)] == [10, 20]

        # After an orderly stop, a reboot repeats nothing.
        host.ctl("stop", "event_log")
        assert list(tmp_path.glob("events.cursor*")) == [cursor]
