"""The documented stream readers under load, with disconnections and server and agent kills.

A Supervisor event listener provides the expected events. `make soak` runs 120 rounds.
"""

from __future__ import annotations

import json
import random
import select
import socket
import socketserver
import sys
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest

from supvisors.domain.model import ProcessState
from tests.support.live import eventlog
from tests.support.live.harness import wait_for
from tests.support.ports import free_port
from tests.support.runner.scale import SOAK_SCALE
from tests.support.tree import ROOT
from tests.support.web.harness import HTTP_PROGRAM, PROGRAMS, Host, running, tool

pytestmark = pytest.mark.also_in("soak")

ROUNDS = 20 * SOAK_SCALE or 4
FLOOD = f"""
[program:flood]
command = sleep 0.15
numprocs = {8 if ROUNDS > 4 else 2}
process_name = f%(process_num)d
startsecs = 0
autorestart = true
autostart = false

[eventlistener:truth]
command = {sys.executable} {eventlog.__file__} %(here)s/truth
events = PROCESS_STATE
buffer_size = 100000
"""
#: Server-sent events, printed as the other readers print them.
CURL = r"""
while sleep 0.3; do
  while read -r key value; do
    case $key in
      event:) event=$value id=$last ;;
      id:) id=$value ;;
      data:) last=$id; printf '{"event":"%s","data":%s}\n' "$event" "$value" ;;
    esac
  done < <(curl -fsN -H "Last-Event-ID: $last" "$0")
done
"""


class Cutter(socketserver.ThreadingTCPServer):
    """A TCP proxy that drops each connection in the middle of a message when `round` changes."""

    target = 0
    round = 0
    cuts = 0

    def finish_request(self, near: Any, _address: Any) -> None:
        began = self.round
        with suppress(OSError), socket.create_connection(("127.0.0.1", self.target)) as far:
            while data := (source := select.select([near, far], [], [])[0][0]).recv(65536):
                if source is far and self.round != began:
                    self.cuts += 1
                    near.sendall(data[: random.randrange(len(data))])
                    return
                (near if source is far else far).sendall(data)


@contextmanager
def cutting(target: int) -> Iterator[Cutter]:
    with Cutter(("127.0.0.1", free_port()), socketserver.BaseRequestHandler) as cutter:
        cutter.target = target
        threading.Thread(target=cutter.serve_forever).start()
        try:
            yield cutter
        finally:
            cutter.shutdown()


def wait_for_news(files: list[Path]) -> None:
    sizes = {file: file.stat().st_size + 3000 for file in files}
    wait_for(lambda: all(file.stat().st_size > size for file, size in sizes.items()), every_s=0.05)


def received(file: Path) -> list[str]:
    messages = [json.loads(line) for line in file.read_text().split("\n")[:-1]]
    assert [each for each in messages if each["event"] == "gap"] == []
    events = [each["data"] for each in messages if each["event"] == "event"]
    assert [each["source"][2] for each in events] == list(range(1, len(events) + 1))
    # Supervisor's event listeners do not see our own programs.
    bodies = (
        each["body"] for each in events if each["body"]["group"] not in (HTTP_PROGRAM, "supvisors")
    )
    return [f"{b['group']} {b['name']} {ProcessState(b['state']).name}" for b in bodies]


@pytest.mark.timeout(600 + 20 * ROUNDS)
@pytest.mark.needs("curl", "node")
def test_readers_get_every_event_exactly_once_across_disconnections(
    fresh: Host, tmp_path: Path
) -> None:
    readers: dict[Path, list[str | Path]] = {
        tmp_path / "python": [sys.executable, ROOT / "examples/http/reader.py"],
        tmp_path / "node": [tool("node"), ROOT / "examples/http/reader.mjs"],
        tmp_path / "curl": ["bash", "-c", CURL],
    }
    fresh.write(PROGRAMS + FLOOD)
    fresh.start()
    supervisor = fresh.supervisord.rpc().supervisor
    with cutting(fresh.port) as cutter, ExitStack() as stack:
        url = f"http://127.0.0.1:{cutter.server_address[1]}/api/v1/events?header=event&since=1h"
        for file, argv in readers.items():
            stack.enter_context(running([*argv, url], file, TOKEN=str(fresh.alice.token)))
        supervisor.startProcessGroup("flood", False)
        for number in range(ROUNDS):
            wait_for_news(list(readers))
            cutter.round += 1
            wait_for_news(list(readers))
            program = (HTTP_PROGRAM, "supvisors")[number % 2]
            if number % 4 < 2:
                fresh.kill(program)
            else:
                supervisor.stopProcess(program)
                supervisor.startProcess(program, False)
                fresh.anonymous.wait_ready()
        # On a busy machine the event listener falls behind, and catches up only without the flood.
        supervisor.stopProcessGroup("flood", False)
        supervisor.startProcess("radio", False)
        last = "radio radio RUNNING"
        wait_for(lambda: last in (tmp_path / "truth").read_text())
        truth = (tmp_path / "truth").read_text().partition(last)[0].splitlines()
        for file in readers:
            wait_for(lambda: last in received(file), every_s=0.3)  # noqa: B023
            assert received(file)[: len(truth)] == truth, file.name
    print(f"{len(truth)} events, {cutter.cuts} cuts, {ROUNDS} restarts")
