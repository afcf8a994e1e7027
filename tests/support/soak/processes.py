"""The publisher and the reader of a soak, each in a process of its own that can be killed."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from supvisors.daemon.mapped_position import MappedPosition
from supvisors.utils import PROCESS_EVENT_HEADER
from tests.support.live.harness import wait_for
from tests.support.ports import free_port
from tests.support.runner.scale import SOAK_SCALE
from tests.support.soak import reader, source
from tests.support.tree import ROOT

#: How long a step may take; far above what is needed, since the machine is shared.
TIMEOUT_S = 120.0 * (1 + SOAK_SCALE)

Id = tuple[str, str, int]


class Child:
    """A program with pipes to its stdin and stdout."""

    def __init__(self, *arguments: object) -> None:
        self._process = subprocess.Popen(
            [sys.executable, *map(str, arguments)],
            env={**os.environ, "PYTHONPATH": str(ROOT)},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    def send(self, line: str) -> None:
        assert self._process.stdin is not None
        self._process.stdin.write(line + "\n")
        self._process.stdin.flush()

    def receive(self) -> str:
        """Return the next line, or '' if the program has exited."""
        assert self._process.stdout is not None
        return self._process.stdout.readline()

    def kill(self) -> None:
        """SIGKILL, at any time and any number of times."""
        self._process.kill()
        self._process.communicate()


@dataclass
class Saved:
    """The events and gaps that a reader has saved so far.

    Attributes:
        ids: the IDs of the events, in order.
        gaps: the first and last number of each gap in the process events.
        joined: how many times the reader has synchronised.
    """

    ids: list[Id] = field(default_factory=list)
    gaps: list[tuple[int, int]] = field(default_factory=list)
    other_gaps: int = 0
    joined: int = 0

    @property
    def count(self) -> int:
        """Events that are held or reported."""
        return len(self.ids) + sum(last - first + 1 for first, last in self.gaps if last)

    @property
    def last(self) -> int:
        """The highest number that is held or reported."""
        return max([0, *(n for *_, n in self.ids[-1:]), *(n for _, n in self.gaps[-1:])])

    def add(self, line: Mapping[str, Any]) -> None:
        if "id" in line:
            address, boot, number = line["id"]
            self.ids.append((address, boot, number))
        elif "gap" in line:
            header, first, last = line["gap"]
            if header == PROCESS_EVENT_HEADER:
                self.gaps.append((first, last))
            else:
                self.other_gaps += 1
        elif "joined" in line:
            self.joined += 1


class Reader:
    """A client process that can be killed and restarted with its saved events."""

    def __init__(self, kind: str, port: int, path: Path, buffers: int = 0) -> None:
        self._arguments = (reader.__file__, kind, port, path, buffers)
        self._path = path
        self._position = 0
        self.saved = Saved()
        self._child: Child | None = None

    def start(self) -> None:
        joined = self.saved.joined
        self._child = Child(*self._arguments)
        self.wait(lambda: self.saved.joined > joined, "the client has synchronised")

    def _request(self, command: str) -> str:
        assert self._child is not None
        self._child.send(command)
        return self._child.receive()

    def pause(self) -> None:
        """Return once the client has stopped reading events."""
        assert self._request("sleep") == "asleep\n"

    def resume(self) -> None:
        assert self._child is not None
        self._child.send("wake")

    def states(self) -> dict[str, str]:
        found: dict[str, str] = json.loads(self._request("state"))
        return found

    def kill(self) -> None:
        if self._child is not None:
            self._child.kill()
            self._child = None
            self.read()

    def read(self) -> None:
        """Read the lines that the client has saved since the last call."""
        with self._path.open("rb") as file:
            file.seek(self._position)
            data = file.read()
        whole = data[: data.rfind(b"\n") + 1]
        self._position += len(whole)
        for line in whole.splitlines():
            self.saved.add(json.loads(line))

    def wait(self, condition: Callable[[], object], what: str) -> None:
        """Read the saved lines until a condition holds."""

        def holds() -> object:
            if self._path.exists():
                self.read()
            return condition()

        saved = self.saved
        wait_for(
            holds,
            lambda: f"{what}: {len(saved.ids)} held, last {saved.ids[-1:]}, gaps {saved.gaps[-5:]}",
            TIMEOUT_S,
            every_s=0.02,
        )


class Source:
    """A publisher process that can be killed and restarted with its position and journal."""

    def __init__(
        self, directory: Path, journal_bytes: int, buffers: int = 0, processes: int = 500
    ) -> None:
        self.port = free_port()
        self._processes = processes
        directory.mkdir()
        self._directory = directory
        self._arguments = (source.__file__, self.port, directory, journal_bytes, buffers, processes)
        self._child: Child | None = None

    def start(self) -> None:
        self._child = Child(*self._arguments)
        assert self._child.receive(), "the publisher exited at startup"

    def change(self, count: int, per_s: int = 0) -> None:
        """Publish changes, and return when the last of them was published."""
        self.begin(count, per_s)
        self.end()

    def begin(self, count: int, per_s: int = 0) -> None:
        assert self._child is not None
        self._child.send(f"change {count} {per_s}")

    def end(self) -> None:
        assert self._child is not None
        assert self._child.receive(), "the publisher exited during the changes"

    def number(self) -> int:
        """Return the number of published changes. After a kill it can be too low by one."""
        cursor = MappedPosition(str(self._directory / source.CURSOR))
        try:
            return (cursor.read() or ("", 0))[1]
        finally:
            cursor.close()

    def lives(self) -> list[int]:
        """Return the number of changes published before each start of the publisher."""
        return [int(line) for line in (self._directory / source.LIVES).read_text().split()]

    def states(self) -> Mapping[str, str]:
        return source.states_at(self.number(), self._processes)

    def kill(self) -> None:
        if self._child is not None:
            self._child.kill()
            self._child = None
