"""Secret and place of the witness, in a file for a supervisord that takes our programs over.

Invariants: only supervisord's user can read the file, and nobody else may have written it. A file
that cannot be used is said once, and changes nothing else.

Peers that do not hear the new agent know only the old secret. With it they learn that the programs
still run, and start no second copies.
"""

from __future__ import annotations

import contextlib
import json
import os
from collections.abc import Callable
from typing import Final

from supvisors.plugin.guard import Guard
from supvisors.shared.files import read_whole
from supvisors.shared.liveness_probe import ProbeEndpoint

BYTES_MAX: Final = 4096


class ProbeFile:
    """The file of one supervisord.

    Args:
        path: returns the file's current path, which moves with the PID table.
    """

    def __init__(self, guard: Guard, path: Callable[[], str]) -> None:
        self._guard = guard
        self._path = path
        self._written: ProbeEndpoint | None = None
        self._wanted: ProbeEndpoint | None = None
        self._has_failed = False

    def read(self) -> ProbeEndpoint | None:
        """Return what the supervisord before has written, None without anything to believe."""
        try:
            match json.loads(read_whole(self._path(), BYTES_MAX, {os.geteuid()})):
                case [str(secret), str(host), int(port)]:
                    return secret, host, port
            raise ValueError("the file is corrupt")
        except FileNotFoundError:
            pass
        except (OSError, ValueError) as error:
            self._say("read", error)
        return None

    def write(self, place: ProbeEndpoint) -> None:
        """Keep what the agent has handed over; also again, after a cleaner of old files."""
        self._wanted = place if place[0] else None
        if not place[0]:
            self.delete()
        elif place != self._written or not os.path.exists(self._path()):
            self.delete()
            try:
                flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC
                with open(os.open(self._path(), flags, 0o600), "w", encoding="ascii") as stream:
                    json.dump(place, stream)
            except OSError as error:
                self._say("write", error)
            else:
                self._written = place

    def repair(self) -> None:
        """Write the file again if it has been removed or the last write failed."""
        if self._wanted is not None:
            self.write(self._wanted)

    def delete(self) -> None:
        """Leave nothing for the next supervisord."""
        self._written = None
        with contextlib.suppress(OSError):  # the next write says why
            os.unlink(self._path())

    def _say(self, verb: str, error: Exception) -> None:
        if not self._has_failed:
            self._guard.say(
                "warn",
                f"cannot {verb} the liveness probe file {self._path()} ({error}): if supervisord "
                "is killed and restarted, other hosts may declare this host lost until its new "
                "agent connects to them",
            )
        self._has_failed = True
