"""Storms over real hosts, each with quiet and a check behind it.

Holds: `run`, which lets some pass and returns what was found.
Must not touch: what is judged (`promises.py`).
"""

from __future__ import annotations

import itertools
import signal
import threading
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from tests.chaos import faults
from tests.chaos.clients import Listener
from tests.chaos.evidence import Asked, Cost, Evidence
from tests.chaos.faults import Fault, Kind
from tests.chaos.hosts import (
    AWRY,
    EVERYWHERE,
    GUEST,
    HELD,
    LOADERS,
    PROGRAMS,
    Engine,
    Hosts,
    chaos_hosts,
)
from tests.chaos.operators import Operators
from tests.chaos.orders import OPERATORS, RULES, Order, Verb, orders, reloading
from tests.chaos.promises import AGENT, Promise, broken
from tests.chaos.sound import cost_of
from tests.chaos.wishes import is_on
from tests.live.harness import wait_for
from tests.live.nethub import SERVERS
from tests.live.netkeys import NAMES, make_keys

#: After a storm everything has to be right so soon, in s; the machine may be busy.
QUIET_S: Final = 90.0
#: And to stay right for so long.
STAYS_S: Final = 2.0
LOOK_S: Final = 0.7
#: A lease that is older has missed a renewal.
LEASE_AGE_MS: Final = 3500


@dataclass(frozen=True)
class Chosen:
    """What may happen, and what is judged: all of it, unless said.

    Attributes:
        only: the number of the storm that comes again and again, instead of all in turn.
        is_hostile: one member more does what it likes.
    """

    promises: Collection[Promise] = tuple(Promise)
    kinds: Sequence[Kind] = tuple(Kind)
    verbs: Sequence[Verb] = tuple(Verb)
    only: int | None = None
    is_hostile: bool = False
    engine: Engine = Engine.MESH


@dataclass(frozen=True)
class Storm:
    """What happens to the hosts, and what is asked of them meanwhile."""

    seed: int
    number: int
    faults: Sequence[Fault]
    orders: Sequence[Order]

    @classmethod
    def of(cls, seed: int, number: int, chosen: Chosen) -> Storm:
        """Return a storm of a seed."""
        asked = orders(seed, number, NAMES, tuple(PROGRAMS), chosen.verbs)
        if Verb.RESTART in chosen.verbs:
            groups = [loader.partition(":")[0] for loader in LOADERS]
            asked = (*asked, *(reloading(seed, number, NAMES, group) for group in groups))
        struck = faults.storm(seed, number, NAMES, chosen.kinds)
        if chosen.engine is Engine.NATS:  # first, for a client comes late at the host of the last
            struck = (*faults.server_storm(seed, number, SERVERS, NAMES, chosen.kinds), *struck)
        return cls(seed, number, struck, asked)

    def __str__(self) -> str:
        return f"seed {self.seed}, storm {self.number}"


@dataclass
class Report:
    """What a storm showed: all that happened, with times, and what is against a promise.

    Attributes:
        asked: what operators asked for, and were answered.
    """

    storm: Storm
    began_s: float
    findings: list[str]
    asked: Sequence[Asked] = ()
    quiet_after_s: float = 0.0
    costs: Sequence[Cost] = ()
    evidence: Path | None = None

    def __str__(self) -> str:
        lines = [f"{self.storm}, begun at {self.began_s:.2f}"]
        lines += [f"  {each}" for each in (*self.storm.faults, *self.asked)]
        lines += [f"  right {self.quiet_after_s:.1f} s after it"] if not self.findings else []
        if self.costs:
            memory_mb = max(cost.memory_mb for cost in self.costs)
            disk_mb = max(cost.disk_mb for cost in self.costs)
            lines += [f"  agents took {memory_mb} MB of memory and {disk_mb} MB on disk at most"]
        lines += [f"  FOUND {finding}" for finding in self.findings]
        lines += [f"  logs: {self.evidence}"] if self.evidence else []
        return "\n".join(lines)


@dataclass
class Nemesis:
    """The hosts, their clients and their operators."""

    hosts: Hosts
    promises: Collection[Promise]
    operators: Operators
    listeners: list[Listener] = field(default_factory=list)
    costs: Sequence[Cost] = ()
    _late: Iterator[int] = field(default_factory=itertools.count)

    def begin(self) -> None:
        """Let clients listen on every host, and everything start."""
        for host in NAMES:
            self.listen(f"at-{host}", host)
        wait_for(lambda: all(each.has_joined() for each in self.listeners), "clients join")
        findings, _ = self.settle()
        assert not findings, findings
        self.put_right(NAMES[0])

    def hush(self) -> None:
        """End all clients, however that goes."""
        with ExitStack() as stack:
            for listener in self.listeners:
                stack.callback(listener.kill)

    def judge(self, storm: Storm) -> Report:
        """Let a storm pass; wait for quiet, and say what is against a promise then."""
        report = Report(storm, time.monotonic(), [])
        with self.hosts.disturbed(storm.seed + storm.number):
            self.pass_over(storm)
            self.costs = list(filter(None, map(cost_of, self.hosts.cluster.sites.values())))
        report.costs = self.costs
        report.findings, report.quiet_after_s = self.settle()
        report.asked = [a for a in self.operators.asked() if a.asked_s >= report.began_s]
        if not report.findings:
            self.put_right(NAMES[storm.number % len(NAMES)])
            report.findings, _ = self.settle(is_right=True)
        if report.findings:
            self.hosts.note_sockets()
            report.evidence = self.hosts.cluster.directory
        return report

    def put_right(self, host: str) -> None:
        """Have an operator see to it that every program runs but one, as before each storm.

        Args:
            host: that is asked.
        """

        def ask(verb: Verb, subject: str) -> None:
            self.operators.ask(Order(0.0, OPERATORS[0], host, verb, subject), is_calm=True)

        asked = self.operators.asked()
        for name in (name for name in NAMES if is_on(asked, Verb.DRAIN, name)):
            ask(Verb.UNDRAIN, name)
        for name in (name for name in PROGRAMS if is_on(asked, Verb.DISABLE, name)):
            ask(Verb.ENABLE, name)
        ask(Verb.RELOAD_RULES, RULES)
        for group in dict.fromkeys(name.partition(":")[0] for name in PROGRAMS):
            ask(Verb.RESTART, group)
        ask(Verb.STOP, HELD)

    def listen(self, name: str, host: str) -> Listener:
        """Start a client of a host's agent, which need not be there."""
        listener = Listener(name, self.hosts.cluster.net, host, self.hosts.cluster.directory)
        listener.start()
        self.listeners.append(listener)
        return listener

    def evidence(self, *, is_right: bool) -> Evidence:
        """Return all that is known now; supervisords that do not answer show nothing.

        Args:
            is_right: operators have put everything right.
        """
        at_s = time.monotonic()
        states: dict[str, set[str]] = {}
        warnings: dict[str, list[str]] = {}
        is_hub_whole = self.hosts.is_hub_whole()
        for name, site in self.hosts.cluster.sites.items():
            try:
                states[name] = {n for n, state in site.states().items() if state == "RUNNING"}
                status: Any = site.rpc().supvisors.get_status()
                warnings[name] = [each for each in status["warnings"] if GUEST not in each]
                listed = status["addresses"]
                running = {a["address_name"] for a in listed if a["statename"] == "RUNNING"}
                # the guest is killed after each storm: until that is noticed, orders wait for it
                if running != set(NAMES) or any(map(_is_about_a_line, warnings[name])):
                    states[name].discard(AGENT)
                if status["plans"]:  # its operator may have given up waiting
                    states[name].discard(AGENT)
                # a server that is back makes the others elect, and no write is taken meanwhile
                lease = status.get("cluster", {}).get("lease", {})
                if not is_hub_whole or lease.get("age_ms", 0) > LEASE_AGE_MS:
                    states[name].discard(AGENT)
            except AWRY:
                states[name] = states.get(name, {"(no answer)"}) - {AGENT}
        return Evidence(
            at_s,
            self.hosts.watch.lives(),
            list(self.hosts.away),
            list(self.hosts.tacit),
            list(self.hosts.deaths),
            PROGRAMS,
            (EVERYWHERE,),
            LOADERS,
            list(self.hosts.renewed),
            [*self.operators.asked(), *self.hosts.half_done],
            states,
            warnings if is_right else None,
            self.hosts.logs.errors(),
            self.costs,
            [listener.ear() for listener in self.listeners],
        )

    def pass_over(self, storm: Storm) -> None:
        """Let a storm pass: every fault at its time, and mended, and every order given.

        Meanwhile one client is slow, one is killed and comes back, and one comes late.
        """
        began_s = time.monotonic()
        slow, resumed, *_ = self.listeners
        slow.send(signal.SIGSTOP)
        resumed.kill()

        def play(fault: Fault) -> None:
            _sleep_until(began_s + fault.at_s)
            self.hosts.do(fault)

        self.operators.play(storm.orders)
        with ThreadPoolExecutor(len(storm.faults)) as pool:
            playing = pool.map(play, storm.faults)
            late = self.listen(f"late-{next(self._late)}", storm.faults[-1].host)
            list(playing)
        _sleep_until(began_s + max((order.at_s for order in storm.orders), default=0.0))
        slow.send(signal.SIGCONT)
        resumed.start()
        steady, old = self.listeners[2 : len(NAMES)], self.listeners[len(NAMES) : -1]
        for listener in old:  # who came late the last time
            listener.kill()
        self.listeners = [*steady, slow, resumed, late]

    def settle(self, *, is_right: bool = False) -> tuple[list[str], float]:
        """Wait until all promises hold, and go on to; return what does not in the end.

        Args:
            is_right: operators have put everything right.
        """
        began_s = time.monotonic()
        right_s = 0.0
        while True:
            findings = broken(self.evidence(is_right=is_right), self.promises)
            now_s = time.monotonic()
            if findings:
                right_s = 0.0
            elif not right_s:
                right_s = now_s
            elif now_s - right_s > STAYS_S:
                return [], right_s - began_s
            if now_s - began_s > QUIET_S:
                return findings, now_s - began_s
            _sleep_until(now_s + LOOK_S)


def run(
    directory: Path, seed: int, is_over: Callable[[int], bool], chosen: Chosen = Chosen()
) -> Iterator[Report]:
    """Let storms pass over five hosts; after one that showed something, over new ones.

    Args:
        directory: for all that they write.
        is_over: told how many storms have passed.
    """
    keys = directory / "keys"
    keys.mkdir()
    make_keys(keys, (*NAMES, GUEST) if chosen.is_hostile else NAMES)
    number = 0
    while not is_over(number):
        place = directory / f"site-{number}"
        place.mkdir()
        made = chaos_hosts(place, keys, chosen.engine, is_hostile=chosen.is_hostile)
        with made as hosts, ExitStack() as stack:
            nemesis = Nemesis(hosts, chosen.promises, Operators(hosts.cluster.sites, hosts.watch))
            stack.callback(nemesis.hush)
            nemesis.begin()
            report = None
            while not (is_over(number) or (report and report.findings)):
                which = number if chosen.only is None else chosen.only
                report = nemesis.judge(Storm.of(seed, which, chosen))
                number += 1
                yield report


def _is_about_a_line(warning: str) -> bool:
    """Tell whether two hosts do not hear each other yet: TCP takes seconds after a long cut."""
    return warning.startswith("no master") or "look at the network" in warning


def _sleep_until(at_s: float) -> None:
    threading.Event().wait(max(0.0, at_s - time.monotonic()))
