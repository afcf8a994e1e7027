"""Clients that listen on the hosts of the nemesis, and what they were told.

Holds: `Listener`, a program that follows one agent: it may come late, be slow, or be killed and
    come back with its cursor.
Must not touch: how a client is told.
"""

from __future__ import annotations

import math
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from supvisors.model import ProcessState
from tests.chaos.evidence import Ear, Happening
from tests.clients.followers import Follower, Told
from tests.live.netkeys import NAMES
from tests.live.netns import EVENT_PORT, Net

FOLLOW: Final = Path(__file__).parents[2] / "examples" / "follow_cluster.py"


#: With these an event tells of the run that it ended; all others tell of the one before.
ENDED: Final = ("STOPPED", "EXITED", "BACKOFF", "FATAL")


class _Notes(Told):
    """Its lines, with what the checker needs of the events."""

    def __init__(self) -> None:
        super().__init__()
        self.happenings: list[Happening] = []

    def take(self, line: Mapping[str, Any]) -> None:
        if "missed" in line and line["missed"]["address"] not in NAMES:
            return  # a hostile member skips more numbers than any list holds
        count = len(self.ids)
        super().take(line)
        # not one that a kill had printed twice, nor one of a host that makes them up
        if len(self.ids) > count and line["id"][0] in NAMES:
            body, (host, boot, number) = line["event"], line["id"]
            name, state = f"{body['group']}:{body['name']}", ProcessState(body["state"]).name
            ran_ms = line.get("facts", {}).get("run_time_ms")
            ran_s = ran_ms / 1000 if state in ENDED and ran_ms is not None else None
            self.happenings.append(Happening(host, boot, number, name, state, body["pid"], ran_s))


class Listener(Follower):
    """Follows the agent of a host, from within its namespace."""

    def __init__(self, name: str, net: Net, host: str, directory: Path) -> None:
        inside = ("ip", "netns", "exec", net.space(host), sys.executable, str(FOLLOW))
        super().__init__(name, inside, EVENT_PORT, directory)
        self.host = host
        self.told: _Notes = _Notes()
        self._joined_s = math.inf

    def has_joined(self) -> bool:
        """Tell whether it knows the cluster; from then on it has to be told everything."""
        self.read()
        if self.told.joined and math.isinf(self._joined_s):
            self._joined_s = time.monotonic()
        return self.told.joined > 0

    def ear(self) -> Ear:
        """Return what it was told up to now."""
        self.has_joined()
        told = self.told
        shown = {
            ":".join(key[1:]): tuple(body["addresses"])
            for key, body in told.state.items()
            if key[0] == "process"
        }
        name = f"{self.name} ({self.how_it_is})"
        return Ear(name, self._joined_s, list(told.happenings), {*told.missed}, shown)
