"""Finds out whether the configuration files are valid, and which loaded groups differ from them.

Plain Supervisor reads these files only on request. They may be on a network file system that hangs,
so a child process parses them. That also leaves supervisord's own options unchanged.
"""

from __future__ import annotations

import functools
import json
import mmap
import os
import signal
import time
from typing import TYPE_CHECKING, Final

from supvisors.domain.notice import Notice
from supvisors.plugin.config.definitions import is_same
from supvisors.plugin.guard import Guard
from supvisors.plugin.main_loop.child_process import ChildProcess

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor

#: The files are parsed at most this often, and with at most this share of a processor.
PERIOD_S: Final = 2
CPU_SHARE_MAX: Final = 0.01
#: The same while the files are valid, and no caller needs the groups.
IDLE_PERIOD_S: Final = 180
IDLE_CPU_SHARE_MAX: Final = 0.0003
#: A child that hangs is replaced after this time, because the file system may be mounted again.
TIMEOUT_S: Final = 60
#: Only the part that a result fills takes up memory.
RESULT_BYTES_MAX: Final = 16 * 1024 * 1024

#: Supervisor's message may quote a command line, and every caller may read a warning.
_UNBOOTABLE: Final = Notice(
    "configuration_invalid",
    "supervisord would not start again, because its configuration has an error",
    "run 'supvisors cluster check' for the file and the line, and correct it before any reboot",
)


class FileComparison:
    """Finds the groups that differ from the files, for one supervisord until it reloads.

    Attributes:
        problem: the warning about files that supervisord could not load, or None.
    """

    def __init__(self, guard: Guard, supervisord: Supervisor) -> None:
        self._guard = guard
        self._supervisord = supervisord
        self._child = ChildProcess(guard.wrap(self._take_result, None))
        self._child.attach(supervisord.options)
        self.problem: Notice | None = None
        self._next_s = 0.0
        self._next_poll_s = time.monotonic() + IDLE_PERIOD_S
        self._compared: list[object] = []
        self._differing: list[str] | None = None  # None if unknown, or if the files are invalid

    def agrees(self, names: list[str]) -> bool:
        """Return whether the files were found to define these groups as they are loaded.

        This also starts the next comparison when it is due. A reread or update discards the result.
        """
        if self._has_other_configs():
            self._child.kill()
            self._differing = None
            self._next_s = 0.0
        if time.monotonic() >= self._next_s:
            self.compare()
        return self._differing is not None and set(names).isdisjoint(self._differing)

    def poll(self) -> None:
        """Parse the files from time to time, and often while they have an error."""
        if time.monotonic() >= (self._next_s if self.problem else self._next_poll_s):
            self.compare()

    def compare(self) -> None:
        """Begin to parse the files, unless that is in progress."""
        if self._child.pid:
            return
        if self._has_other_configs():
            self._differing = None
        self._compared = self._configs()
        self._next_s = time.monotonic() + PERIOD_S
        self._next_poll_s = time.monotonic() + IDLE_PERIOD_S
        self._result.seek(0)
        self._child.start(self._compare_as_child)

    def close(self) -> None:
        """Cancel a running comparison, before supervisord exits or reloads."""
        self._child.kill()
        self._child.wait()

    @functools.cached_property
    def _result(self) -> mmap.mmap:
        """Memory that is shared with the child, once supervisord has accessed it."""
        return mmap.mmap(-1, RESULT_BYTES_MAX)

    def _configs(self) -> list[object]:
        """Return the objects that a reread or an update replaces."""
        groups = self._supervisord.process_groups.values()
        return [self._supervisord.options.process_group_configs, *(each.config for each in groups)]

    def _has_other_configs(self) -> bool:
        return list(map(id, self._configs())) != list(map(id, self._compared))

    def _compare_as_child(self) -> None:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        signal.alarm(TIMEOUT_S)
        self._guard.detach_logger()
        options = self._supervisord.options
        loaded = {name: group.config for name, group in self._supervisord.process_groups.items()}
        try:
            configs = options.read_config(options.configfile).process_group_configs
            written = {each.name: each for each in configs}
            differing = [n for n in loaded | written if not is_same(loaded.get(n), written.get(n))]
        except ValueError:
            differing = None

        # After its start, supervisord may have given up root, or have changed its directory.
        is_visible = os.path.isabs(options.configfile) and not _is_forbidden(options.configfile)
        result = [differing, differing is None and is_visible, time.process_time()]
        self._result.write(f"{json.dumps(result)}\n".encode())

    def _take_result(self, code: int) -> None:
        if code or self._has_other_configs():
            return
        self._differing, is_invalid, cpu_s = json.loads(self._result.readline())
        self.problem = _UNBOOTABLE if is_invalid else None
        self._next_s = max(self._next_s, time.monotonic() + cpu_s / CPU_SHARE_MAX)
        self._next_poll_s = max(self._next_poll_s, time.monotonic() + cpu_s / IDLE_CPU_SHARE_MAX)


def _is_forbidden(path: str) -> bool:
    try:
        os.close(os.open(path, os.O_RDONLY | os.O_NONBLOCK))
    except OSError as error:
        return isinstance(error, PermissionError)
    return False
