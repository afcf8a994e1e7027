"""Clients of the event port that run on the hosts during a storm."""

from __future__ import annotations

import math
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from supvisors.domain.model import ProcessState
from tests.stress.chaos.checks import ClientLog, ProcessEvent
from tests.support.client.followers import Follower, FollowerLog
from tests.support.live.netkeys import NAMES
from tests.support.live.netns import EVENT_PORT, Net
from tests.support.tree import ROOT

_SCRIPT: Final = ROOT / "examples" / "follow_cluster.py"
#: In these states an event has the run time of the process that has just exited.
_EXITED: Final = ("STOPPED", "EXITED", "BACKOFF", "FATAL")


class _Output(FollowerLog):
    """Also keeps the details of each process event. It ignores those of the hostile member."""

    def __init__(self) -> None:
        super().__init__()
        self.events: list[ProcessEvent] = []

    def parse(self, line: Mapping[str, Any]) -> None:
        if "missed" in line and line["missed"]["address"] not in NAMES:
            return  # the hostile member skips more numbers than fit into memory
        count = len(self.ids)
        super().parse(line)
        if len(self.ids) > count and line["id"][0] in NAMES:  # not a repeat after a kill
            body = line["event"]
            host, boot, number = line["id"]
            state = ProcessState(body["state"]).name
            run_time_ms = line.get("facts", {}).get("run_time_ms")
            ran_s = run_time_ms / 1000 if state in _EXITED and run_time_ms is not None else None
            program = f"{body['group']}:{body['name']}"
            self.events.append(ProcessEvent(host, boot, number, program, state, body["pid"], ran_s))


class Client(Follower):
    """Follows the agent of a host, from within the host's network namespace."""

    def __init__(self, name: str, net: Net, host: str, directory: Path) -> None:
        inside = ("ip", "netns", "exec", net.space(host), sys.executable, str(_SCRIPT))
        super().__init__(name, inside, EVENT_PORT, directory)
        self.host = host
        self.received: _Output = _Output()
        self._joined_s = math.inf

    def has_joined(self) -> bool:
        """Return whether it has received a snapshot. From then on it must receive every event."""
        self.read()
        if self.received.joined and math.isinf(self._joined_s):
            self._joined_s = time.monotonic()
        return self.received.joined > 0

    def log(self) -> ClientLog:
        """Return what it has received so far."""
        self.has_joined()
        hosts = {
            ":".join(key[1:]): tuple(body["addresses"])
            for key, body in self.received.state.items()
            if key[0] == "process"
        }
        name = f"{self.name} ({self.process_state})"
        return ClientLog(
            name, self._joined_s, list(self.received.events), {*self.received.missed}, hosts
        )
