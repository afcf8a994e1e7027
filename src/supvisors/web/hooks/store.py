"""Saves the state of the hooks in `state_dir/hooks.json`.

The journal position and the queues are saved together, so a crash can repeat messages but not lose
them. If the file cannot be written, delivery continues without this guarantee and a warning is
shown.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import threading
from typing import Any, Final

import msgspec

from supvisors.api.control_socket import as_json
from supvisors.daemon.log import Log
from supvisors.daemon.private_files import make_directory, set_aside
from supvisors.domain.notice import Notice, unwritable
from supvisors.files.reading import read_whole
from supvisors.files.writing import write_file
from supvisors.formats.migrations import MALFORMED_ERRORS, UNMARKED, migrate_hook_state
from supvisors.formats.versions import FORMAT, NewerFormatError
from supvisors.web.feed.messages import StreamId, parse_id
from supvisors.web.hooks.alerts import Alert
from supvisors.web.hooks.queue import HookBacklog
from supvisors.web.privileges import Privileges
from supvisors.web.problems import HttpError

FILE_NAME: Final = "hooks.json"
FILE_BYTES_MAX: Final = 64 * 1024 * 1024
SAVE_PERIOD_S: Final = 0.5
#: An unknown ID, which causes a gap.
_LOST_POSITION: Final = StreamId("lost", 0, "lost", 0)


class HookState(msgspec.Struct):
    """The hook state that is saved across restarts.

    Attributes:
        after: the position of the last process event that was passed to the queues.
        known: the last notification text for each object, to detect changes after a restart.
        speaker_pid: the PID of supervisord if this host is the one that sends the cluster-wide
            notifications, otherwise 0.
        alerts: by hook, the last message about each alarm and warning.
        running_hosts: the hosts that were running when this one last had a master.
        v: the format of the file.
    """

    after: StreamId | None = None
    known: dict[str, str] = {}
    backlogs: dict[str, HookBacklog] = {}
    speaker_pid: int = 0
    alerts: dict[str, dict[str, Alert]] = {}
    running_hosts: tuple[str, ...] = ()
    v: int = FORMAT


class HookStore:
    """Loads the state, and saves it in the background.

    Args:
        state_dir: the directory of the file, or None to save nothing.

    Attributes:
        warnings: the reason why saving fails, if it does.
    """

    def __init__(
        self, state_dir: str | None, log: Log, privileges: Privileges | None = None
    ) -> None:
        self._write = privileges.keep(self._write_file) if privileges else self._write_file
        self._path = os.path.join(state_dir, FILE_NAME) if state_dir else None
        self._log = log
        self._is_changed = asyncio.Event()
        self._writing = threading.Lock()
        self.warnings: tuple[Notice, ...] = ()
        self.state = self._load()
        self._saved = as_json(self.state)

    def changed(self) -> None:
        """Schedule a save."""
        self._is_changed.set()

    async def run(self) -> None:
        """Save after each change, and once more when the task is cancelled."""
        try:
            while True:
                await self._is_changed.wait()
                self._is_changed.clear()
                await asyncio.to_thread(self._save, as_json(self.state))
                await asyncio.sleep(SAVE_PERIOD_S)
                if self.warnings and self._path:  # retry, even if nothing else changes
                    self._is_changed.set()
        finally:
            self._save(as_json(self.state))

    def _load(self) -> HookState:
        if self._path is None or not os.path.lexists(self._path):
            return HookState()
        try:
            data = read_whole(self._path, FILE_BYTES_MAX, writers=[os.geteuid()])
            content = msgspec.json.decode(data, type=dict[str, Any])
            migrate_hook_state(content, content.pop("v", UNMARKED))
            state = msgspec.convert(content, HookState)
            state.after = parse_id(str(state.after)) if state.after is not None else None
        except NewerFormatError as error:
            consequence = "its queued messages are not sent, and new ones are kept only in memory"
            self.warnings = (error.notice(os.path.dirname(self._path), FILE_NAME, consequence),)
            self._log.write("error", "cannot read the saved hook state", [("why", *self.warnings)])
            self._path = None
            return HookState(_LOST_POSITION)
        except (OSError, ValueError, RecursionError, HttpError, *MALFORMED_ERRORS) as error:
            facts: list[tuple[str, object]] = [("file", self._path), ("reason", error)]
            with contextlib.suppress(OSError):  # the next save reports a disk that fails
                facts.append(("renamed_to", set_aside(self._path)))
            self._log.write(
                "error", "cannot read the saved hook state; queued messages are lost", facts
            )
            return HookState(_LOST_POSITION)
        return state

    def _write_file(self, data: bytes) -> None:
        assert self._path is not None
        make_directory(os.path.dirname(self._path))
        write_file(self._path, data)

    def _save(self, data: bytes) -> None:
        with self._writing:
            if self._path is None or (data == self._saved and not self.warnings):
                return
            try:
                self._write(data)
            except OSError as error:
                cost = (
                    "until it is saved, a restart of the HTTP server can repeat or lose hook "
                    "messages"
                )
                self.warnings = (unwritable(self._path, error, cost),)
            else:
                self._saved = data
                self.warnings = ()
