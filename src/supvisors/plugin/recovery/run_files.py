"""Files in `state_dir` that preserve operators' stops and ended runs for the next supervisord.

- `instructions.json` has the desired state of the programs, such as stopped or disabled. The agent
  writes it.
- `local_stops.json` names the managed programs that were stopped with `supervisorctl stop`. It is
  updated in the background, and only prevents `autostart`, so a stale copy cannot start anything.
- `ended_runs.json` is written at the end of an orderly shutdown, and durably removed before the
  next supervisord starts a program. In between it holds only the runs that an update has stopped,
  until they are replaced. The master may still count those as stopped by an operator.
- The marker of `supervision/event_marker.py` is opened before the first event.

A `ChildProcess` does the writing. It runs as the agent's user, who owns the directory.
"""

from __future__ import annotations

import contextlib
import errno
import json
import os
import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Final, TypeVar

from supervisor.options import ServerOptions

from supvisors.domain.notice import Notice
from supvisors.domain.runs import ACTIVE_PHASES, Instructions, ProgramReport
from supvisors.files.reading import read_whole
from supvisors.files.writing import write_or_remove
from supvisors.formats.versions import NewerFormatError, check_format
from supvisors.plugin.guard import Guard
from supvisors.plugin.main_loop.child_process import ChildProcess
from supvisors.supervision import event_marker
from supvisors.supervision.run_json import instructions_from_json, report_to_json, run_from_json

T = TypeVar("T")

INSTRUCTIONS: Final = "instructions"
LOCAL_STOPS: Final = "local_stops"
ENDED_RUNS: Final = "ended_runs"
VERSION: Final = 1
FILE_BYTES_MAX: Final = 16 * 1024 * 1024
#: The least time between two background writes, and from a failed one to the next.
WRITE_SPACING_S: Final = 0.5
RETRY_S: Final = 5.0

_STOPS_AT_RISK: Final = (
    "autostart may start programs that an operator had stopped. Hint: stop those programs again"
)


class RunFiles:
    """Reads and writes the plugin's files in `state_dir`. An invalid file counts as empty.

    Attributes:
        problem: why the stopped programs cannot be saved and how to fix that, or None.
    """

    def __init__(self, guard: Guard) -> None:
        self.problem: Notice | None = None
        self._guard = guard
        self._options: ServerOptions  # set by `open`
        self._directory = ""
        self._uid = 0
        self._saved_stops: frozenset[str] | None = frozenset()
        self._saved_runs: Sequence[ProgramReport] = ()
        self._next_write_s = 0.0
        self._writer = ChildProcess(guard.wrap(self._note_result, None))
        self._writer_path = ""
        #: The warnings about the files that a later version has written, which are left unchanged.
        self._newer: dict[str, Notice] = {}

    def open(self, options: ServerOptions, directory: str, uid: int) -> None:
        """Set the directory for the plugin's state files, after a start or reload of supervisord.

        Args:
            directory: `state_dir`. Unless it is an absolute path, nothing is read or written.
            uid: the agent's user.
        """
        self._options = options
        self._directory = directory if os.path.isabs(directory) else ""
        self._uid = uid
        self._writer.attach(options)

    # --- reading ---------------------------------------------------------------------------

    def instructions(self) -> Instructions:
        """Return the programs' desired state, such as stopped or disabled, saved by the agent."""
        return self._read(INSTRUCTIONS, _parse_instructions, _STOPS_AT_RISK) or Instructions()

    def local_stops(self) -> frozenset[str]:
        """Return the programs that `supervisorctl stop` stopped under earlier supervisords."""
        found = self._read(LOCAL_STOPS, _parse_names, _STOPS_AT_RISK)
        self._saved_stops = found or frozenset()
        return self._saved_stops

    def take_ended_runs(self) -> list[ProgramReport]:
        """Return the programs' last runs as saved at the last shutdown, and delete their file.

        The result is empty if the file cannot be deleted, because it could later be out of date.
        """
        consequence = "the cluster may not learn how the last runs on this host ended"
        found = self._read(ENDED_RUNS, _parse_runs, consequence)
        if not found or not self._writer.wait():
            return []
        self._start_writer(ENDED_RUNS, None)
        return found if self._writer.wait() and not self.problem else []

    def _path(self, name: str) -> str:
        return self._directory and os.path.join(self._directory, f"{name}.json")

    def _read(self, name: str, parse: Callable[[list[Any]], T], consequence: str) -> T | None:
        if not self._directory:
            return None

        path = self._path(name)
        try:
            content = json.loads(read_whole(path, FILE_BYTES_MAX, {os.geteuid(), self._uid}))
            check_format(content["v"], VERSION)
            if content["v"] != VERSION:
                raise ValueError(f"unsupported file version, expected {VERSION}")
            if not isinstance(content[name], list):
                raise ValueError(f"'{name}' is not a list")
            return parse(content[name])
        except FileNotFoundError:
            return None
        except NewerFormatError as error:
            self.problem = error.notice(self._directory, f"{name}.json", consequence)
            self._newer[name] = self.problem
            self._guard.log("error", str(self.problem))
            return None
        except (OSError, ValueError, LookupError, TypeError, RecursionError) as error:
            self._guard.log("error", f"cannot read {path} ({error}), so {consequence}")
            return None

    # --- writing ---------------------------------------------------------------------------

    def open_event_marker(self) -> bool:
        """Set the marker to `events.open`; return whether the last supervisord lost no events.

        The result is False if that is unknown, because `state_dir` is off, fails or hangs.
        """
        if not self._directory:
            return False

        def mark_open() -> None:
            self._become_agent_user()
            # At the first start, the agent creates the directory and the marker.
            with contextlib.suppress(FileNotFoundError):
                event_marker.mark_open(self._directory)

        codes: list[int] = []
        child = ChildProcess(codes.append)
        child.attach(self._options)
        child.start(mark_open)
        child.wait()
        return codes == [0]

    def save_stops(self, stops: frozenset[str]) -> None:
        """Save the programs stopped by `supervisorctl stop` in the background, if they changed.

        Call this in every iteration of supervisord's loop.
        """
        if stops is self._saved_stops or self._writer.pid or time.monotonic() < self._next_write_s:
            return
        is_changed = stops != self._saved_stops
        self._saved_stops = stops
        if is_changed:
            self._next_write_s = time.monotonic() + WRITE_SPACING_S
            self._start_writer(LOCAL_STOPS, sorted(stops))

    def save_runs(self, runs: Sequence[ProgramReport]) -> None:
        """Save ended runs in the background, if they changed and no other write is in progress."""
        if runs != self._saved_runs and not self._writer.pid:
            self._saved_runs = runs
            self._start_writer(ENDED_RUNS, [report_to_json(each) for each in runs] or None)

    def close(self, stops: frozenset[str], ended_runs: Sequence[ProgramReport]) -> None:
        """Write what is still unsaved when supervisord exits, and wait briefly for the disk."""
        saves = (
            partial(self.save_stops, stops),
            partial(self.save_runs, ended_runs),
        )
        for save in saves:
            if not self._writer.wait():
                return
            self._next_write_s = 0.0
            save()
        self._writer.wait()

    def _note_result(self, code: int) -> None:
        if not code:
            self.problem = next(iter(self._newer.values()), None)
            return

        problem = Notice(
            "runs_not_written",
            f"cannot write {self._writer_path} ({os.strerror(code)}), so local stops and the ends "
            "of runs may be forgotten when supervisord restarts",
            "make sure that the disk is not full and that the agent's user can write to this "
            "directory",
        )
        if problem != self.problem:
            self._guard.log("error", str(problem))
        self.problem = problem

        self._saved_stops = None  # the next successful write also clears the problem
        self._next_write_s = time.monotonic() + RETRY_S

    def _start_writer(self, name: str, entries: Sequence[object] | None) -> None:
        """Fork a child that replaces a file, or removes it if `entries` is None."""
        if not self._directory or name in self._newer:
            return
        self._writer_path = self._path(name)
        data = None if entries is None else json.dumps({"v": VERSION, name: entries}).encode()
        self._writer.start(lambda: self._write_as_child(data))

    def _write_as_child(self, data: bytes | None) -> None:
        self._become_agent_user()
        write_or_remove(self._writer_path, data)

    def _become_agent_user(self) -> None:
        if self._uid != os.getuid() and self._options.drop_privileges(self._uid):
            raise PermissionError(errno.EPERM, "cannot switch to the agent's user")


def _parse_instructions(entries: list[object]) -> Instructions:
    # Rules that were changed while supervisord was down have not been reloaded under any process.
    return replace(instructions_from_json(entries[0]), rules_digest="")


def _parse_names(entries: list[object]) -> frozenset[str]:
    return frozenset(map(str, entries))


def _parse_runs(entries: list[Any]) -> list[ProgramReport]:
    reports = []
    for entry in entries:
        run = replace(run_from_json(entry["run"]), is_alive=False)
        namespec = str(entry["namespec"])
        group, name = namespec.split(":")
        if run.phase in ACTIVE_PHASES or not group or not name:
            raise ValueError(f"the entry for {namespec} is not an ended run")
        reports.append(ProgramReport(namespec, 0, run))
    return reports
