"""The HTTP door as a program of supervisord.

Invariants: supervisord never waits for the door; a refusal comes in a file, after its exit.
"""

from __future__ import annotations

import contextlib
import os
from typing import Any

from supervisor.states import ProcessStates

from supvisors.plugin.config_hook import PATHS
from supvisors.plugin.guard import Guard
from supvisors.plugin.own_instance import state_dir_conflict
from supvisors.plugin.own_program import OwnProgram
from supvisors.shared.files import read_whole
from supvisors.shared.run_directory import (
    CONTROL_SOCKET_VARIABLE,
    HTTP_VARIABLE,
    REFUSAL_NAME,
    locate,
)

REFUSAL_BYTES_MAX = 64 * 1024


class HttpProgram(OwnProgram):
    """The door's process in one supervisord."""

    def __init__(self, guard: Guard) -> None:
        super().__init__(guard, "the HTTP server", is_http_server)

    def admit_spawn(self, process: Any) -> bool:
        """Also keep the HTTP server away from the tokens and hooks of another supervisord."""
        if is_http_server(process) and (conflict := state_dir_conflict(process.config.options)):
            self.refuse(conflict)
            if process.state == ProcessStates.FATAL:  # an operator's start
                return False
        return super().admit_spawn(process)

    def _died(self) -> None:
        super()._died()
        with contextlib.suppress(FileNotFoundError):  # no door has refused
            path = locate(os.path.join(PATHS.directory, REFUSAL_NAME), self.process().config.uid)
            left = read_whole(path, REFUSAL_BYTES_MAX)
            pid, _, text = left.decode(errors="replace").partition(" ")
            if pid == str(self.process().pid):
                self.refuse(text)


def is_http_server(process: Any) -> bool:
    """Tell whether a process was given the options of this supervisord's door."""
    environment = process.config.environment or {}
    return HTTP_VARIABLE in environment and environment.get(CONTROL_SOCKET_VARIABLE) == PATHS.desk
