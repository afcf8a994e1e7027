"""Measures the health of a host: internal errors in its logs, and the resources of its agent."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from tests.support.live.harness import LiveHost

#: For each log, the position of the level among the fields of a line, and the highest level.
_CRITICAL: Final = {"agent.log": (1, b"critical"), "supervisord.log": (2, b"CRIT")}
#: Python's own header. Expected failures, such as invalid options, are logged without one.
_TRACEBACK: Final = b"Traceback (most recent call last)"


@dataclass(frozen=True)
class Usage:
    """The peak memory of a host's agent, and the size of its `state_dir`."""

    host: str
    memory_mb: int
    disk_mb: int


class ErrorLogs:
    """Finds internal errors: log entries of the highest level that have a traceback.

    Args:
        directories: the directory of each host.
    """

    def __init__(self, directories: Mapping[str, Path]) -> None:
        self._offsets = {
            (host, directory / name): 0
            for host, directory in directories.items()
            for name in _CRITICAL
        }
        self._errors: list[str] = []

    def errors(self) -> list[str]:
        """Return the first line of each such entry so far."""
        for (host, path), offset in self._offsets.items():
            position, level = _CRITICAL[path.name]
            with suppress(FileNotFoundError), path.open("rb") as file:
                file.seek(offset)
                data = file.read()
                data = data[: data.rfind(b"\n") + 1]
                self._offsets[host, path] = offset + len(data)
                self._errors += [
                    f"{host}: {line.decode(errors='replace')[:300]}"
                    for line in data.splitlines()
                    if _TRACEBACK in line and line.split()[position : position + 1] == [level]
                ]
        return list(self._errors)


def agent_pids(host: LiveHost) -> list[int]:
    """Return the pids of a host's agents, without asking supervisord."""
    return [pid for pid, argv in host.processes().items() if "supvisors.agent" in argv]


def runtime_directories(host: LiveHost) -> set[Path]:
    """Return the directories with the sockets of a host's agents, wherever the plugin put them."""
    prefix = b"SUPVISORS_TAP="
    found = set()
    for pid in agent_pids(host):
        with suppress(OSError):  # it has exited
            for variable in Path(f"/proc/{pid}/environ").read_bytes().split(b"\0"):
                if variable.startswith(prefix):
                    found.add(Path(variable.removeprefix(prefix).decode()).parent)
    return found


def usage_of(host: LiveHost) -> Usage | None:
    """Return the resources that a host's agent uses, or None if it does not run."""
    with suppress(OSError, IndexError, StopIteration):
        lines = Path(f"/proc/{agent_pids(host)[0]}/status").read_text().splitlines()
        peak_kb = next(int(line.split()[1]) for line in lines if line.startswith("VmHWM:"))
        files = [path for path in (host.directory / "state").rglob("*") if path.is_file()]
        disk_bytes = sum(path.stat().st_size for path in files)
        return Usage(host.directory.name, peak_kb // 1024, disk_bytes // 2**20)
    return None
