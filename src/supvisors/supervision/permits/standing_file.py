"""`standing_permits.json` in `state_dir`, with the permits that outlast a shutdown."""

from __future__ import annotations

import json
import math
import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Final

from supvisors.files.reading import read_whole
from supvisors.files.writing import write_or_remove
from supvisors.supervision.permits.issuer import StandingPermit

FILE_NAME: Final = "standing_permits.json"
VERSION: Final = 1
_BYTES_MAX: Final = 4 * 1024 * 1024


class StandingFile:
    """Reads and writes the file as the agent's user, who owns the directory.

    Args:
        directory: `state_dir`, or '' if there is none. No standing permit is granted then.
    """

    def __init__(self, directory: str, agent_uid: int) -> None:
        self._path = directory and os.path.join(directory, FILE_NAME)
        self._uid = agent_uid

    def load(self) -> dict[str, StandingPermit]:
        try:
            content = json.loads(read_whole(self._path, _BYTES_MAX, {os.geteuid(), self._uid}))
            return {
                str(host): StandingPermit(str(holder), math.inf if for_s is None else float(for_s))
                for host, holder, for_s in content["standing_permits"]
            }
        except (OSError, ValueError, LookupError, TypeError):
            return {}

    def store(self, permits: Mapping[str, StandingPermit]) -> bool:
        """Replace the file, and return whether it is on disk."""
        entries = [
            [host, each.holder, each.duration_s if each.duration_s < math.inf else None]
            for host, each in permits.items()
        ]
        data = json.dumps({"v": VERSION, "standing_permits": entries}).encode()
        if not self._path:
            return False
        try:
            with self._as_agent_user():
                write_or_remove(self._path, data if entries else None)
        except OSError:
            return False
        return True

    @contextmanager
    def _as_agent_user(self) -> Iterator[None]:
        own_uid = os.geteuid()
        os.seteuid(self._uid)
        try:
            yield
        finally:
            os.seteuid(own_uid)
