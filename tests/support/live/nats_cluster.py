"""Rules and checks for three directors and two members, each with a program that fails over."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any, Final
from xmlrpc.client import Fault

from tests.support.live.cluster import LiveCluster, now
from tests.support.live.harness import wait_for
from tests.support.live.managed import programs
from tests.support.live.netkeys import NAMES
from tests.support.messages import phrase

DIRECTORS = NAMES[:3]
MEMBERS = NAMES[3:]
#: The interval for polling all hosts.
ROUND_S: Final = 0.4

_PLACES: Final = "".join(
    f'<program name="of_{name}"><start_sequence>1</start_sequence>'
    f"<addresses>{', '.join((*NAMES[index:], *NAMES[:index]))}</addresses></program>"
    for index, name in enumerate(NAMES)
)
#: `work:of_alpha` runs on alpha, or on the next available host.
RULES: Final = (
    '<root><application name="work"><start_sequence>1</start_sequence>'
    f"<running_failure_strategy>RESTART_PROCESS</running_failure_strategy>{_PLACES}"
    "</application></root>"
)
PROGRAMS: Final = programs({"work": [f"of_{name}" for name in NAMES], "station": ["radio"]})
OPTIONS: Final = "conciliation_strategy = SENICIDE\nlogfile = %(here)s/agent.log"

_START_OR_STOP: Final = re.compile(r"(?:spawned|stopped|exited): '?of_\w+.*")
_MASTER: Final = re.compile(r"master changed master=(\w+) epoch=(\d+)")
_COMMAND: Final = re.compile(r"command received by=(\w+) action=(?:start|stop) ")


class Observer:
    """Checks the cluster from outside, through its logs and its supervisords."""

    def __init__(self, hosts: LiveCluster) -> None:
        self.hosts = hosts

    def log(self, name: str) -> str:
        """Return the log of all agents that a host has had."""
        path = self.hosts.by_name[name].directory / "agent.log"
        return path.read_text() if path.exists() else ""

    def lines(self, fragment: str, *names: str) -> list[str]:
        """Return the log lines that contain a text, from these hosts or from all five."""
        logs = {name: self.log(name).splitlines() for name in names or NAMES}
        return [f"{name}: {line}" for name, log in logs.items() for line in log if fragment in line]

    def recent_logs(self) -> str:
        """Return the last lines of all logs in chronological order, for a failure message."""
        lines = sorted(self.lines("", *self.hosts.names), key=lambda line: line.partition(" ")[2])
        return "\n".join(line[:220] for line in lines[-120:])

    def starts_and_stops(self, *names: str) -> dict[str, list[str]]:
        """Return the supervisords' log lines about starts and stops of the `work` programs."""
        return {n: _START_OR_STOP.findall(self.hosts.by_name[n].log()) for n in names or NAMES}

    def running(self, *names: str) -> list[tuple[str, str, int]]:
        """Return the name, host and PID of each `work` program that a supervisord runs."""
        return sorted(
            (info["name"], name, info["pid"])
            for name in names or NAMES
            for info in self.hosts.by_name[name].rpc().supervisor.getAllProcessInfo()
            if info["group"] == "work" and info["pid"]
        )

    def wait_once(self, *names: str) -> None:
        """Wait until each of the programs runs once on these hosts, or on the five."""
        wait_for(
            lambda: [each[0] for each in self.running(*names)] == sorted(f"of_{n}" for n in NAMES),
            lambda: f"{self.running(*names)}\n{self.recent_logs()}",
            every_s=ROUND_S,
        )

    @contextmanager
    def untouched(self) -> Iterator[None]:
        """Assert that meanwhile no host is declared lost, and no program starts or stops."""
        before = self.running(), self.starts_and_stops(), self.lines("host lost")
        yield
        after = self.running(), self.starts_and_stops(), self.lines("host lost")
        assert after == before, self.recent_logs()

    # --- masters ---------------------------------------------------------------------------

    def followed_master(self, name: str) -> tuple[str, int] | None:
        """Return the master and token that a host logged last, or None if it has no master."""
        last = _MASTER.search("".join(self.lines("master changed", name)[-1:]))
        return (last[1], int(last[2])) if last and last[1] in DIRECTORS else None

    def wait_master(self, names: Sequence[str] = NAMES, above: int = 0) -> tuple[str, int]:
        """Wait until these hosts follow one of themselves, and return that master and its token.

        The token must be greater than `above`.
        """

        def agreed() -> tuple[str, int] | None:
            first, *others = {self.followed_master(name) for name in names}
            return (
                first if first and not others and first[0] in names and first[1] > above else None
            )

        found = wait_for(agreed, self.recent_logs, every_s=0.1)
        assert found is not None
        return found

    def wait_converged(self, names: Sequence[str] = NAMES) -> float:
        """Wait until these hosts have one master, reach each other and match the supervisords.

        Return the monotonic time at which this was observed.
        """

        def is_converged() -> bool:
            try:
                shown = [self.hosts.status(name) for name in names]
            except (OSError, Fault):  # an agent is still starting
                return False
            truth = [each[:2] for each in self.running(*names)]
            masters = {status["master"] for status in shown}
            return (
                len(masters) == 1
                and masters <= {*names}
                and [program for program, _ in truth] == sorted(f"of_{name}" for name in NAMES)
                and all(_is_consistent(status, names, truth) for status in shown)
            )

        wait_for(
            is_converged, lambda: f"{self.running(*names)}\n{self.recent_logs()}", every_s=ROUND_S
        )
        return now()

    def check_commands(self) -> None:
        """Assert that each token has one holder, and that no host went back to a lower token.

        No operator sends commands in these tests, so every command that a host accepted must have
        come from its master.
        """
        holders: dict[int, str] = {}
        for name in NAMES:
            master = ""
            highest = 0
            for line in self.log(name).splitlines():
                if "master changed" in line:
                    found = _MASTER.search(line)
                    master, token = (found[1], int(found[2])) if found else ("", highest)
                    assert token >= highest, f"{name}: {line}"
                    assert not master or holders.setdefault(token, master) == master, line
                    highest = token
                elif command := _COMMAND.search(line):
                    assert command[1] == master, f"{name} follows {master!r}: {line}"
        assert not self.lines(phrase("internal error", "agent/main.py"))


def _is_consistent(
    status: dict[str, Any], names: Sequence[str], truth: list[tuple[str, str]]
) -> bool:
    running = {a["address_name"] for a in status["addresses"] if a["statename"] == "RUNNING"}
    places = sorted(
        (process["process_name"], address)
        for process in status["processes"]
        if process["application_name"] == "work"
        for address in process["addresses"]
    )
    is_operating = status["supvisors"]["statename"] == "OPERATION"
    return is_operating and running >= {*names} and places == truth
