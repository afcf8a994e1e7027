"""Three directors and two members, each with a program that moves when its host is lost."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any, Final
from xmlrpc.client import Fault

from tests.live.cluster import Cluster, now
from tests.live.harness import wait_for
from tests.live.managed import programs
from tests.live.netkeys import NAMES

DIRECTORS = NAMES[:3]
MEMBERS = NAMES[3:]
#: Between two rounds of questions to all hosts, in s.
ROUND_S: Final = 0.4

_PLACES: Final = "".join(
    f'<program name="of_{name}"><start_sequence>1</start_sequence>'
    f"<addresses>{', '.join((*NAMES[index:], *NAMES[:index]))}</addresses></program>"
    for index, name in enumerate(NAMES)
)
#: `work:of_alpha` runs on alpha, else on the next host that is there.
RULES: Final = (
    '<root><application name="work"><start_sequence>1</start_sequence>'
    f"<running_failure_strategy>RESTART_PROCESS</running_failure_strategy>{_PLACES}"
    "</application></root>"
)
PROGRAMS: Final = programs({"work": [f"of_{name}" for name in NAMES], "station": ["radio"]})
OPTIONS: Final = "conciliation_strategy = SENICIDE\nlogfile = %(here)s/agent.log"

_START_OR_STOP: Final = re.compile(r"(?:spawned|stopped|exited): '?of_\w+.*")
_MASTER: Final = re.compile(r"master changed master=(\w+) epoch=(\d+)")
_ORDER: Final = re.compile(r"command received by=(\w+) action=(?:start|stop) ")


class Observer:
    """Looks at the site from outside."""

    def __init__(self, hosts: Cluster) -> None:
        self.hosts = hosts

    def log(self, name: str) -> str:
        """Return the log of all agents that a host has had."""
        path = self.hosts.sites[name].directory / "agent.log"
        return path.read_text() if path.exists() else ""

    def lines(self, words: str, *names: str) -> list[str]:
        """Return the lines with these words in the logs of some hosts, or of the five."""
        logs = {name: self.log(name).splitlines() for name in names or NAMES}
        return [f"{name}: {line}" for name, log in logs.items() for line in log if words in line]

    def story(self) -> str:
        """Return the last lines of all logs in the order of their dates, for a failure."""
        lines = sorted(self.lines("", *self.hosts.names), key=lambda line: line.partition(" ")[2])
        return "\n".join(line[:220] for line in lines[-120:])

    def starts_and_stops(self, *names: str) -> dict[str, list[str]]:
        """Return what some supervisords, or the five, have logged of the programs that move."""
        return {n: _START_OR_STOP.findall(self.hosts.sites[n].log()) for n in names or NAMES}

    def running(self, *names: str) -> list[tuple[str, str, int]]:
        """Return program, host and pid of those programs, as the supervisords say."""
        return sorted(
            (info["name"], name, info["pid"])
            for name in names or NAMES
            for info in self.hosts.sites[name].rpc().supervisor.getAllProcessInfo()
            if info["group"] == "work" and info["pid"]
        )

    def wait_once(self, *names: str) -> None:
        """Wait until each of the programs runs once on these hosts, or on the five."""
        wait_for(
            lambda: [each[0] for each in self.running(*names)] == sorted(f"of_{n}" for n in NAMES),
            lambda: f"{self.running(*names)}\n{self.story()}",
            every_s=ROUND_S,
        )

    @contextmanager
    def untouched(self) -> Iterator[None]:
        """Assert that meanwhile no host is declared lost, and no program starts or stops."""
        before = self.running(), self.starts_and_stops(), self.lines("host lost")
        yield
        after = self.running(), self.starts_and_stops(), self.lines("host lost")
        assert after == before, self.story()

    # --- masters ---------------------------------------------------------------------------

    def obeyed(self, name: str) -> tuple[str, int] | None:
        """Return master and token that the agent of a host has logged last, None for nobody."""
        last = _MASTER.search("".join(self.lines("master changed", name)[-1:]))
        return (last[1], int(last[2])) if last and last[1] in DIRECTORS else None

    def wait_master(self, names: Sequence[str] = NAMES, above: int = 0) -> tuple[str, int]:
        """Wait until these hosts obey one of themselves, with a token above one; return both."""

        def agreed() -> tuple[str, int] | None:
            first, *others = {self.obeyed(name) for name in names}
            return (
                first if first and not others and first[0] in names and first[1] > above else None
            )

        found = wait_for(agreed, self.story, every_s=0.1)
        assert found is not None
        return found

    def wait_whole(self, names: Sequence[str] = NAMES) -> float:
        """Wait until these hosts show one master, each other RUNNING, and what supervisords say.

        Returns:
            when that was so.
        """

        def is_whole() -> bool:
            try:
                shown = [self.hosts.status(name) for name in names]
            except (OSError, Fault):  # an agent is not there yet
                return False
            truth = [each[:2] for each in self.running(*names)]
            masters = {status["master"] for status in shown}
            return (
                len(masters) == 1
                and masters <= {*names}
                and [program for program, _ in truth] == sorted(f"of_{name}" for name in NAMES)
                and all(_is_well(status, names, truth) for status in shown)
            )

        wait_for(is_whole, lambda: f"{self.running(*names)}\n{self.story()}", every_s=ROUND_S)
        return now()

    def check_orders(self) -> None:
        """Assert that a token has one holder, and that no host went back to a lower one.

        No operator gives orders here, so each one that a host takes must be that of its master.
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
                elif order := _ORDER.search(line):
                    assert order[1] == master, f"{name} obeys {master!r}: {line}"
        assert not self.lines("internal error")


def _is_well(status: dict[str, Any], names: Sequence[str], truth: list[tuple[str, str]]) -> bool:
    running = {a["address_name"] for a in status["addresses"] if a["statename"] == "RUNNING"}
    places = sorted(
        (process["process_name"], address)
        for process in status["processes"]
        if process["application_name"] == "work"
        for address in process["addresses"]
    )
    is_operating = status["supvisors"]["statename"] == "OPERATION"
    return is_operating and running >= {*names} and places == truth
