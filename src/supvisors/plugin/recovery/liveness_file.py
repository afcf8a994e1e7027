"""Saves the secret and address of the liveness probe port for the next supervisord.

A supervisord that adopts the programs of a killed predecessor reads this file. Peers that cannot
reach the new agent know only the old secret. It lets them confirm that the programs are still
running, so they do not start second copies.

Only supervisord's user can read the file, and it is ignored if another user could have written it.
A failure to read or write it is logged once and has no other effect.
"""

from __future__ import annotations

import contextlib
import json
import os
from collections.abc import Callable
from typing import Final

from supvisors.files.reading import read_whole
from supvisors.plugin.guard import Guard
from supvisors.supervision.liveness_probe import ProbeEndpoint

BYTES_MAX: Final = 4096


class ProbeFile:
    """The file that preserves the secret and address of the liveness probe across restarts.

    Args:
        path: returns the file's current path, which moves with the PID table.
    """

    def __init__(self, guard: Guard, path: Callable[[], str]) -> None:
        self._guard = guard
        self._path = path
        self._written: ProbeEndpoint | None = None
        self._desired: ProbeEndpoint | None = None
        self._has_failed = False

    def read(self) -> ProbeEndpoint | None:
        """Return the endpoint that the previous supervisord saved, or None without a valid file."""
        try:
            match json.loads(read_whole(self._path(), BYTES_MAX, {os.geteuid()})):
                case [str(secret), str(host), int(port)]:
                    return secret, host, port
            raise ValueError("the file is corrupt")
        except FileNotFoundError:
            pass
        except (OSError, ValueError) as error:
            self._log_failure("read", error)
        return None

    def write(self, endpoint: ProbeEndpoint) -> None:
        """Save the endpoint, unless the file already has it. An empty secret deletes the file."""
        self._desired = endpoint if endpoint[0] else None
        if not endpoint[0]:
            self.delete()
        elif endpoint != self._written or not os.path.exists(self._path()):
            self.delete()
            try:
                flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC
                with open(os.open(self._path(), flags, 0o600), "w", encoding="ascii") as stream:
                    json.dump(endpoint, stream)
            except OSError as error:
                self._log_failure("write", error)
            else:
                self._written = endpoint

    def repair(self) -> None:
        """Write the file again if it has been removed or the last write failed."""
        if self._desired is not None:
            self.write(self._desired)

    def delete(self) -> None:
        """Delete the file, ignoring errors."""
        self._written = None
        with contextlib.suppress(OSError):  # the next write logs the error
            os.unlink(self._path())

    def _log_failure(self, operation: str, error: Exception) -> None:
        if not self._has_failed:
            self._guard.log(
                "warn",
                f"cannot {operation} the liveness probe file {self._path()} ({error}): if "
                "supervisord is killed and restarted, other hosts may declare this host lost until "
                "its new agent connects to them",
            )
        self._has_failed = True
