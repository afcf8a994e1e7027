"""Runs, kills and restarts client programs that follow a cluster, and parses their output.

A client prints an event and then saves its cursor. If it is killed in between, its next run prints
that one event again. No other event may be repeated.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from supvisors.utils import PROCESS_EVENT_HEADER, PROCESS_STATUS_HEADER
from tests.support.live.harness import wait_for

Id = tuple[str, str, int]

#: The timeout of each step. It is generous because a JVM starts slowly on a busy machine.
TIMEOUT_S: Final = 120.0
#: The polling interval, long enough to leave CPU time to the client programs.
POLL_S: Final = 0.05
#: The keys that identify the application or process in a status message.
_NAMES: Final = ("application_name", "process_name", "address")
#: Messages with this header contain timestamps, so their bodies always differ.
_CHANGES_ALWAYS: Final = "address"


@dataclass
class FollowerLog:
    """The parsed output of all runs of a follower.

    Attributes:
        ids: the event IDs in order. An event that was repeated after a kill appears once.
        names: the process name of each event.
        codes: the state code of each event.
        gaps: the header, first number and last number of each gap.
        missed: the IDs of the events that were reported as lost.
        state: the body of the last status by header and names, except for address statuses.
        joined: how many times the follower has joined.
        freshness: `stale` or `current` for each such notification.
        losses: the process name and the cause of each process that was lost with its host.
        survivors: the name and the PID of each lost process that has kept running.
    """

    ids: list[Id] = field(default_factory=list)
    names: list[str] = field(default_factory=list)
    codes: list[int] = field(default_factory=list)
    gaps: list[tuple[str, int, int]] = field(default_factory=list)
    missed: list[Id] = field(default_factory=list)
    state: dict[tuple[str, ...], Mapping[str, Any]] = field(default_factory=dict)
    joined: int = 0
    is_first: bool = True
    freshness: list[str] = field(default_factory=list)
    losses: list[tuple[str, str]] = field(default_factory=list)
    survivors: list[tuple[str, int]] = field(default_factory=list)

    @property
    def numbers(self) -> list[int]:
        """The numbers of the received events."""
        return [number for _, _, number in self.ids]

    @property
    def last(self) -> int:
        """The highest event number that was received or reported as lost."""
        ends = [last for header, _, last in self.gaps if header == PROCESS_EVENT_HEADER]
        return max([0, *ends[-1:], *(number for *_, number in self.ids[-1:])])

    @property
    def lost(self) -> list[int]:
        """The numbers of the events that were reported as lost."""
        return [
            number
            for header, first, last in self.gaps
            if header == PROCESS_EVENT_HEADER
            for number in range(first, last + 1)
        ]

    def states(self) -> dict[str, str]:
        """Namespec -> state name of every process."""
        return {
            ":".join(key[1:]): body["statename"]
            for key, body in self.state.items()
            if key[0] == PROCESS_STATUS_HEADER
        }

    def parse(self, line: Mapping[str, Any]) -> None:
        """Parse a line from any client. Java's lines lack the publication timestamps."""
        match line:
            case {"joined": True}:
                self.joined += 1
                self.state.clear()
                self.is_first = True
            case {"header": header, "body": body} | {"status": header, "body": body}:
                self._take_status(header, body)
            case {"event": body, "id": [address, boot, number]}:
                self._take_event((address, boot, number), body)
            case {"stale": True} | {"current": True}:
                self.freshness += line
            case {"lost": body, "facts": facts}:
                self.losses.append((body["name"], facts["cause"]))
            case {"survived": body}:
                self.survivors.append((body["name"], body["pid"]))
            case {"gap": [header, first, last]}:
                self.gaps.append((header, first, last))
            case {"missed": {"address": address, "boot": boot, "first": first, "last": last}}:
                self.missed += [(address, boot, number) for number in range(first, last + 1)]
            case {"removed": {"application": application, "process": process}}:
                header = PROCESS_STATUS_HEADER if process else "application"
                del self.state[(header, application, *([process] if process else []))]
            case _:
                raise AssertionError(f"no line of a follower: {line}")

    def _take_status(self, header: str, body: dict[str, Any]) -> None:
        if header != _CHANGES_ALWAYS:
            self.state[_key(header, body)] = body

    def _take_event(self, source: Id, body: Mapping[str, Any]) -> None:
        is_again = self.is_first and self.ids[-1:] == [source]
        self.is_first = False
        if not is_again:
            self.ids.append(source)
            self.names.append(f"{body['group']}:{body['name']}")
            self.codes.append(body["state"])


def _key(header: str, body: Mapping[str, Any]) -> tuple[str, ...]:
    return (header, *(body[name] for name in _NAMES if name in body))


class Follower:
    """A client program that can be killed, and restarted with its saved cursor.

    Args:
        name: identifies it in failure messages.
        command: its command line, to which the event port and the cursor file are appended.
        directory: receives its output.
    """

    def __init__(self, name: str, command: Sequence[str], port: int, directory: Path) -> None:
        self.name = name
        self.received = FollowerLog()
        self._command = (*command, str(port), str(directory / f"{name}.cursor"))
        self._directory = directory
        self._process: subprocess.Popen[bytes] | None = None
        self._output = directory
        self._run_number = 0
        self._position = 0

    def move_to(self, port: int) -> None:
        """Connect to another event port at the next start."""
        self._command = (*self._command[:-2], str(port), self._command[-1])

    def start(self) -> None:
        """Start the program with a new output file, which drops any line truncated by a kill."""
        self._run_number += 1
        self._position = 0
        self._output = self._directory / f"{self.name}.{self._run_number}"
        with self._output.open("wb") as out, self._errors().open("wb") as errors:
            self._process = subprocess.Popen(
                self._command, stdin=subprocess.DEVNULL, stdout=out, stderr=errors
            )

    def send(self, number: signal.Signals) -> None:
        """Send a signal to the program, for example SIGSTOP or SIGCONT."""
        assert self._process is not None
        os.kill(self._process.pid, number)

    def kill(self) -> None:
        """Kill the program with SIGKILL if it runs, and parse its remaining output."""
        if self._process is not None:
            self._process.kill()
            self._process.wait()
            self._process = None
            self.read()

    def read(self) -> None:
        """Parse the output since the last call."""
        with self._output.open("rb") as file:
            file.seek(self._position)
            data = file.read()
        whole = data[: data.rfind(b"\n") + 1]
        self._position += len(whole)
        for line in whole.split(b"\n")[:-1]:
            self.received.parse(json.loads(line))

    @property
    def process_state(self) -> str:
        """Return the process state, such as `S (sleeping)`, or `ended` with the exit status."""
        if self._process is None or self._process.poll() is not None:
            return f"ended with {self._process and self._process.returncode}"
        lines = Path(f"/proc/{self._process.pid}/status").read_text().splitlines()
        return next(line for line in lines if line.startswith("State:")).partition("\t")[2]

    def check_runs(self) -> None:
        """Fail with the program's error output if it has exited."""
        assert self._process is not None
        assert self._process.poll() is None, f"{self.name} ended: {self._errors().read_text()}"

    def _errors(self) -> Path:
        return self._output.with_suffix(f".{self._run_number}.err")


class Followers:
    """A group of client programs in different languages that follow the same host."""

    def __init__(self, each: Iterable[Follower]) -> None:
        self.each = list(each)

    def received(self) -> list[FollowerLog]:
        return [follower.received for follower in self.each]

    def start(self) -> None:
        """Start all client programs, and wait until they have joined."""
        joined = [received.joined for received in self.received()]
        for follower in self.each:
            follower.start()
        self.wait(
            lambda: [received.joined for received in self.received()] == [n + 1 for n in joined],
            "join",
        )

    def send(self, number: signal.Signals) -> None:
        for follower in self.each:
            follower.send(number)

    def kill(self) -> None:
        """Kill all client programs, even if killing one of them fails."""
        with ExitStack() as stack:
            for follower in self.each:
                stack.callback(follower.kill)

    def wait(self, condition: Callable[[], object], what: str) -> None:
        """Read the output until a condition holds."""

        def is_met() -> object:
            for follower in self.each:
                follower.check_runs()
                follower.read()
            return condition()

        wait_for(is_met, lambda: f"{what}\n{self.summary()}", TIMEOUT_S, POLL_S)

    def summary(self) -> str:
        """Describe what each follower has received, for a failure message."""
        return "\n".join(
            f"{follower.name}: joined {received.joined} times, {len(received.ids)} held, "
            f"last {received.ids[-1:]}, gaps {received.gaps[-5:]}"
            for follower, received in zip(self.each, self.received(), strict=True)
        )
