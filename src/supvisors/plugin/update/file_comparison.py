"""Compares the loaded groups with the configuration files, for the warning after a failed update.

Plain Supervisor reads these files only on request. They may be on a network file system that hangs,
so a child process parses them. That also leaves supervisord's own options unchanged.
"""

from __future__ import annotations

import functools
import json
import mmap
import signal
import time
from typing import TYPE_CHECKING, Final

from supvisors.plugin.config.definitions import is_same
from supvisors.plugin.guard import Guard
from supvisors.plugin.main_loop.child_process import ChildProcess

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor

#: The files are parsed at most this often, and with at most this share of a processor.
PERIOD_S: Final = 2
CPU_SHARE_MAX: Final = 0.01
#: A child that hangs is replaced after this time, because the file system may be mounted again.
TIMEOUT_S: Final = 60
#: Only the part that a result fills takes up memory.
RESULT_BYTES_MAX: Final = 16 * 1024 * 1024


class FileComparison:
    """Finds the groups that differ from the files, for one supervisord until it reloads."""

    def __init__(self, guard: Guard, supervisord: Supervisor) -> None:
        self._guard = guard
        self._supervisord = supervisord
        self._child = ChildProcess(guard.wrap(self._take_result, None))
        self._child.attach(supervisord.options)
        self._next_s = 0.0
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
        if not self._child.pid and time.monotonic() >= self._next_s:
            self._compared = self._configs()
            self._next_s = time.monotonic() + PERIOD_S
            self._result.seek(0)
            self._child.start(self._compare_as_child)
        return self._differing is not None and set(names).isdisjoint(self._differing)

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
        result = [differing, time.process_time()]
        self._result.write(f"{json.dumps(result)}\n".encode())

    def _take_result(self, code: int) -> None:
        if code or self._has_other_configs():
            return
        self._differing, cpu_s = json.loads(self._result.readline())
        self._next_s = max(self._next_s, time.monotonic() + cpu_s / CPU_SHARE_MAX)
