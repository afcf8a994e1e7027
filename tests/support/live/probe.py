"""Replaces a host's agent with a stub, and reads what the stub received from the tap."""

from __future__ import annotations

import json
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any

from supvisors import __version__
from supvisors.agent.input_trace import TRACE_VARIABLE
from supvisors.supervision.run_json import cause_from_json
from tests.support.live.harness import LiveHost, wait_for


class InputLog:
    """The inputs that all successive agents of a host recorded in `SUPVISORS_TRACE`."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._read_bytes = 0
        self._lines: list[dict[str, Any]] = []

    def lines(self, kind: str | None = None, **keys: object) -> list[dict[str, Any]]:
        """Return the inputs of a kind (all kinds for None) that have these values."""
        self._read()
        return [
            line
            for line in self._lines
            if kind in (None, line["input"]) and all(line[k] == v for k, v in keys.items())
        ]

    def wait(self, kind: str, count: int = 1, **keys: object) -> dict[str, Any]:
        """Wait until `count` such inputs were recorded; return the last of them."""
        wait_for(
            lambda: len(self.lines(kind, **keys)) >= count,
            lambda: f"{count} of {kind} {keys}; recorded {self.lines()[-20:]}",
        )
        return self.lines(kind, **keys)[count - 1]

    def numbered(self) -> list[dict[str, Any]]:
        """Return the records of the tap, in the order of their recording."""
        reported = [line for line in self.lines() if "seq" in line]
        return [line for line in reported if line["input"] != "ProcessListLoaded"]

    def states(self, group: str, name: str | None = None) -> list[int]:
        """Return the states that a process went through."""
        changes = self.lines("ProcessChanged", group=group, name=name or group)
        return [change["state"] for change in changes]

    def _read(self) -> None:
        if not self.path.exists():
            return
        with self.path.open("rb") as file:
            file.seek(self._read_bytes)
            found = file.read()
        lines, read_bytes = recorded(found)
        self._read_bytes += read_bytes
        self._lines += lines


#: The fields of a process that a `ProcessChanged` input updates.
CHANGED = ("state", "expected", "pid", "restarts", "again")


def recorded(found: bytes) -> tuple[list[dict[str, Any]], int]:
    """Return the inputs in a part of a trace, and the number of bytes that they occupy.

    An incomplete last line is left for the next call. A line that was truncated because the agent
    was killed is skipped: its record was not handled, so the tap sends it again.
    """
    complete, newline, _ = found.rpartition(b"\n")
    lines = []
    for line in complete.splitlines():
        with suppress(ValueError):
            lines.append(json.loads(line, object_hook=_with_cause))
    return lines, len(complete) + len(newline)


def _with_cause(found: dict[str, Any]) -> dict[str, Any]:
    """Convert the array of a cause, so that tests can compare it with a constant."""
    for key in found.keys() & {"cause", "why"}:
        if isinstance(found[key], list):
            found[key] = cause_from_json(found[key])
    return found


def replayed(lines: Iterable[dict[str, Any]]) -> dict[str, dict[str, Any]]:
    """Apply the inputs of a trace, and return the resulting processes by namespec."""
    processes: dict[str, dict[str, Any]] = {}

    def leave(group: str) -> None:
        for namespec in [n for n, p in processes.items() if p["group"] == group]:
            del processes[namespec]

    for line in lines:
        match line["input"]:
            case "ProcessListLoaded" | "GroupsReset":
                processes = {}
            case "GroupAdded" | "GroupRemoved":
                leave(line["group"])
            case "ProcessChanged":
                process = processes[f"{line['group']}:{line['name']}"]
                process.update({k: line[k] for k in CHANGED}, why=line["cause"])
        for process in line.get("processes", []):
            processes[f"{process['group']}:{process['name']}"] = dict(process)
    return processes


class Probe:
    """Installs the stub of `probe_agent.py` as a host's agent, and controls it.

    The stub is placed in a package that shadows `supvisors.agent` on the host's `PYTHONPATH`, so
    the plugin's own `[program:supvisors]` runs it.
    """

    def __init__(self, host: LiveHost) -> None:
        self.host = host
        self.inputs = InputLog(host.directory / "trace.jsonl")
        host.environment[TRACE_VARIABLE] = str(self.inputs.path)
        package = host.module_path("supvisors")
        for folder in (package, package / "agent"):
            folder.mkdir()
            folder.joinpath("__init__.py").write_text(
                "from pkgutil import extend_path\n__path__ = extend_path(__path__, __name__)\n"
                f"__version__ = {__version__!r}\n"
            )
        stand_in = Path(__file__).with_name("probe_agent.py")
        package.joinpath("agent", "__main__.py").symlink_to(stand_in)

    def send(self, *lines: dict[str, object]) -> None:
        """Write JSON lines to the standard input of the stub, in one call."""
        text = "".join(json.dumps(line) + "\n" for line in lines)
        self.host.rpc().supervisor.sendProcessStdin("supvisors", text)

    def schedule_fault(self, name: str, after: int) -> None:
        """Make the stub inject a fault after `after` more records; wait until it confirms."""
        count = len(self.inputs.lines("FaultScheduled"))
        self.send({"order": name, "after": after})
        self.inputs.wait("FaultScheduled", count + 1)

    def do(self, action: str, **arguments: object) -> tuple[str, str]:
        """Have the plugin run an action. Return the fault name and text, both '' on success."""
        done = self.done(action, **arguments)
        return done["fault"], done["text"]

    def done(self, action: str, **arguments: object) -> dict[str, Any]:
        """Have the plugin run an action, and return the complete result."""
        count = len(self.inputs.lines("DoneFrame"))
        self.send({"do": action, **arguments})
        return self.inputs.wait("DoneFrame", count + 1)
