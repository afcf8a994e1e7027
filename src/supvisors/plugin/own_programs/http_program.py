"""Supervises the Supvisors HTTP server, which runs as a program of supervisord.

supervisord never waits for the HTTP server. If the server rejects its configuration, it writes the
reason to a file, which the plugin reads after the server has exited.
"""

from __future__ import annotations

import contextlib
import os

from supervisor.process import Subprocess
from supervisor.states import ProcessStates

from supvisors.files.reading import read_whole
from supvisors.plugin.config.config_hook import PATHS
from supvisors.plugin.config.own_instance import state_dir_conflict
from supvisors.plugin.guard import Guard
from supvisors.plugin.own_programs.own_program import OwnProgram
from supvisors.supervision.run_directory import (
    CONFIG_ERROR_NAME,
    CONTROL_SOCKET_VARIABLE,
    HTTP_VARIABLE,
    locate,
)

CONFIG_ERROR_BYTES_MAX = 64 * 1024


class HttpProgram(OwnProgram):
    """Supervises the Supvisors HTTP server, and reports why it has rejected its configuration."""

    def __init__(self, guard: Guard) -> None:
        super().__init__(guard, "the HTTP server", is_http_server)

    def admit_spawn(self, process: Subprocess) -> bool:
        """Return whether Supervisor may spawn the process now.

        The HTTP server is also rejected if `state_dir` belongs to another supervisord, whose tokens
        and hooks it would otherwise use.
        """
        if is_http_server(process) and (conflict := state_dir_conflict(process.config.options)):
            self.mark_refused(conflict)
            if process.state == ProcessStates.FATAL:  # an operator's start
                return False
        return super().admit_spawn(process)

    def _record_exit(self) -> None:
        super()._record_exit()
        process = self.process()
        assert process is not None, "it has just exited"
        with contextlib.suppress(FileNotFoundError):  # the server has not reported an error
            path = locate(os.path.join(PATHS.directory, CONFIG_ERROR_NAME), process.config.uid)
            content = read_whole(path, CONFIG_ERROR_BYTES_MAX)
            pid, _, text = content.decode(errors="replace").partition(" ")
            if pid == str(process.pid):
                self.mark_refused(text)


def is_http_server(process: Subprocess) -> bool:
    """Return whether a process is this supervisord's HTTP server, based on its environment."""
    environment = process.config.environment or {}
    return (
        HTTP_VARIABLE in environment
        and environment.get(CONTROL_SOCKET_VARIABLE) == PATHS.control_socket
    )
