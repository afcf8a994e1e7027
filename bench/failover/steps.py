"""The faults that one cluster goes through, and what is measured in each."""

from __future__ import annotations

import fcntl
import itertools
import math
import random
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from bench.failover import results, usage
from bench.failover.client import Client, Copy
from bench.failover.lab import FLOATING_IP, IPS, SERVICE, Host, Lab, LabError, poll, require
from bench.failover.results import Measure
from bench.failover.systems.base import System
from bench.failover.systems.keepalived import Keepalived
from bench.failover.systems.nomad import Nomad
from bench.failover.systems.pacemaker import Pacemaker
from bench.failover.systems.supvisors import Supvisors

SYSTEMS: dict[str, Callable[[Lab, list[str]], System]] = {
    "supvisors": Supvisors,
    "pacemaker": Pacemaker,
    "nomad": Nomad,
    "keepalived": Keepalived,
}
#: How long a step waits for a replacement.
TIMEOUT_S = 90
#: By default, a new Nomad leader waits five minutes for the heartbeats.
MASTER_TIMEOUT_S = 360
#: How long a partition lasts after the replacement has responded, if the old copy continues.
OVERLAP_S = 10
IDLE_S = 20
PAUSES_S = (1, 2, 3, 4, 6, 10)
#: The `self_fence` `auto` must survive this outage, and would expire within the second time.
SHORT_OUTAGE_S = 3
SURVIVAL_S = 11
AGENT = "supvisors.agent"


class SystemUnderTest:
    """One system in its own lab. The name gives the system and its variants: `nomad-fast`."""

    def __init__(self, directory: Path, name: str) -> None:
        system, *variants = name.split("-")
        self._directory = directory
        self._record = partial(results.record, directory, name)
        self._lab = Lab(directory / name)
        self._system = SYSTEMS[system](self._lab, variants)
        self._hosts = self._system.hosts
        self._client = Client(FLOATING_IP) if "ip" in variants else Client(*IPS.values())
        # This client measures the service's own outage during the same fault.
        has_both = "ip" in variants and system != "keepalived"
        self._direct_client = Client(*IPS.values()) if has_both else None
        self._on_master = itertools.cycle((True, False))
        self._system.install()

    def _settle(self) -> Copy:
        """Restore the cluster. Then wait a random time, so that no fault is timed by heartbeats."""
        self._system.boot()
        self._system.repair()
        self._client.only_copy()
        time.sleep(random.uniform(3, 5))
        return self._client.only_copy()

    def place_service(self, on_master: bool = False) -> Host:
        """Put the service on the master or on a follower, and return its host."""
        for _ in range(4):
            host = self._lab.hosts[self._settle().host]
            master = self._system.master()
            targets = [each for each in self._hosts if (each.name == master) == on_master]
            if host in targets:
                return host
            if targets:
                self._system.move(host, targets[0])
        raise LabError("the service or the master did not stay on its host")

    @contextmanager
    def _outage(self, measure: Measure, timeout_s: float = TIMEOUT_S) -> Iterator[None]:
        """Record the outage that the fault in the `with` block causes."""
        old, fault_s = self._client.only_copy(), time.monotonic()
        yield
        gap_s = self._client.gap_s(old, fault_s, timeout_s)
        self._record(measure, max(gap_s, 0))
        if self._direct_client and gap_s < math.inf:
            self._record(Measure.ADDRESS, gap_s - self._direct_client.gap_s(old, fault_s, 5))

    def cold(self) -> None:
        """Measure from the start of the daemons to a response, after a power cut of all hosts."""
        with (self._directory / "cold.lock").open("w") as lock:
            # The first seconds are limited by the CPU, so the clusters go through them one by one.
            fcntl.flock(lock, fcntl.LOCK_EX)
            self._client.only_copy()
            for host in self._hosts:
                host.power_off()
            for host in self._hosts:
                host.power_on()
            began_s = time.monotonic()
            for host in self._hosts:
                self._system.start(host)
            poll(lambda: self._client.since(began_s), 6)
        responses_s = require("the service responds", lambda: self._client.since(began_s))
        self._record(Measure.COLD, min(map(min, responses_s.values())) - began_s)

    def idle(self) -> None:
        """Measure the mean cost of a host, without the service."""
        self._settle()
        by_host = [host.pids() - host.pids(SERVICE) for host in self._hosts]
        pids = set(itertools.chain(*by_host))
        before_s = usage.cpu_s(pids)
        time.sleep(IDLE_S)
        self._record(Measure.CPU, 100 * (usage.cpu_s(pids) - before_s) / IDLE_S / len(by_host))
        self._record(Measure.MEMORY, sum(map(usage.memory_mib, by_host)) / len(by_host))
        self._record(Measure.SHARED_MEMORY, usage.memory_mib(pids) / len(by_host))

    def power_follower(self) -> None:
        host = self.place_service()
        with self._outage(Measure.POWER_FOLLOWER):
            host.power_off()

    def power_master(self) -> None:
        host = self.place_service(on_master=True)
        with self._outage(Measure.POWER_MASTER, MASTER_TIMEOUT_S):
            host.power_off()

    def break_service(self, measure: Measure, number: int) -> None:
        """Send a signal to the service, at a random time between two health checks."""
        # A check that the previous fault has failed can still restart the replacement. That restart
        # would count as a very fast recovery from this fault.
        time.sleep(self._system.check_period_s + self._system.check_timeout_s)

        host = self._lab.hosts[self._settle().host]
        time.sleep(random.uniform(0, self._system.check_period_s))
        with self._outage(measure):
            host.kill(number, SERVICE)

    def shutdown(self) -> None:
        """Stop the daemons and then all other processes, as `poweroff` does."""
        host = self.place_service()
        with self._outage(Measure.SHUTDOWN):
            self._system.stop(host)
            host.kill(signal.SIGTERM)
            time.sleep(0.3)
            host.power_off()

    def partition(self, on_master: bool = False) -> None:
        """Disconnect the service's host from the other hosts, but not from the client."""
        self._partition(self.place_service(on_master))

    def _partition(self, host: Host, *daemon_signals: int) -> None:
        old, fault_s = self._client.only_copy(), time.monotonic()
        with self._lab.dropping(f"ip saddr {host.ip}", f"ip daddr {host.ip}"):
            for number, daemon in itertools.product(daemon_signals, (AGENT, "bin/supervisord ")):
                host.kill(number, daemon)
            self._client.gap_s(old, fault_s, TIMEOUT_S)
            poll(lambda: old not in self._client.copies(), OVERLAP_S)
            gap_s = self._client.gap_s(old, fault_s, 0)
            do_both_run = len(self._client.copies()) > 1
        self._record(Measure.PARTITION, max(gap_s, 0))
        self._record(Measure.OVERLAP, math.inf if do_both_run else max(-gap_s, 0))

    def partition_in_place(self, numbers: tuple[int, ...] = ()) -> None:
        """Disconnect the service's host, wherever it is, and send signals to both its daemons."""
        host = self._lab.hosts[self._settle().host]
        self._partition(host, *numbers)
        if numbers:
            host.power_off()

    def survive(self, fault: str) -> None:
        """Record whether a fault that a self-fenced service must survive stops it."""
        host = self.place_service(on_master=fault != "master" and next(self._on_master))
        old = self._client.only_copy()
        if fault == "master":
            self._lab.hosts[self._system.master()].power_off()
        elif fault == "agent":
            require("the agent runs", lambda: host.pids(AGENT))
            host.kill(signal.SIGKILL, AGENT)
        else:
            with self._lab.dropping(f"ip saddr {host.ip}", f"ip daddr {host.ip}"):
                time.sleep(SHORT_OUTAGE_S)
        time.sleep(SURVIVAL_S)
        self._record(Measure.RESTARTS, int(self._client.only_copy() != old))

    def pause(self) -> None:
        """Freeze the service's host for longer and longer, until another copy responds."""
        host = self.place_service()
        old, fault_s = self._client.only_copy(), time.monotonic()
        for pause_s in PAUSES_S:
            host.kill(signal.SIGSTOP)
            time.sleep(pause_s)
            host.kill(signal.SIGCONT)
            if self._client.gap_s(old, fault_s, 4) < math.inf:
                self._record(Measure.PAUSE, pause_s)
                return
        self._record(Measure.PAUSE, math.inf)

    @contextmanager
    def counting_false_starts(self) -> Iterator[None]:
        """Record the new copies during a `with` block in which no host fails."""
        master = self._system.master()
        old, began_s = self._client.only_copy(), time.monotonic()
        yield
        self._settle()  # a replacement may still be on its way
        new = self._client.since(began_s).keys() - {old}
        copies = [old, *sorted(new, key=lambda copy: copy.started_s)]
        failovers = sum(a.host != b.host for a, b in itertools.pairwise(copies))
        self._record(Measure.FAILOVERS, failovers)
        self._record(Measure.RESTARTS, len(new) - failovers)
        self._record(Measure.NEW_MASTER, int(self._system.master() != master))
        self._record(Measure.SILENCE, self._client.longest_silence_s(began_s))

    def stress(self, kind: str, seconds: int) -> None:
        """Apply `loss` or `starts`. For `busy`, the parent process runs the loops."""
        if kind == "loss":
            with self._lab.dropping("numgen random mod 100 0"):
                time.sleep(seconds)
        elif kind == "starts":
            self._start_batches(time.monotonic() + seconds)
        else:
            time.sleep(seconds)
        self._record(Measure.DURATION, seconds)

    def _start_batches(self, end_s: float) -> None:
        count = 0
        while time.monotonic() < end_s:
            host = self._hosts[count % len(self._hosts)]
            for action in ("start", "stop"):
                host.run(f"supervisorctl -c supervisord.conf {action} 'batch:*'")
            count += 1
        self._record(Measure.BATCHES, count)


STEPS: dict[str, Callable[[SystemUnderTest], None]] = {
    "cold": SystemUnderTest.cold,
    "idle": SystemUnderTest.idle,
    "power_follower": SystemUnderTest.power_follower,
    "power_master": SystemUnderTest.power_master,
    "crash": partial(SystemUnderTest.break_service, measure=Measure.CRASH, number=signal.SIGKILL),
    "hang": partial(SystemUnderTest.break_service, measure=Measure.HANG, number=signal.SIGUSR1),
    "shutdown": SystemUnderTest.shutdown,
    "partition": SystemUnderTest.partition,
    "partition_master": partial(SystemUnderTest.partition, on_master=True),
    "partition_in_place": SystemUnderTest.partition_in_place,
    "partition_frozen": partial(SystemUnderTest.partition_in_place, numbers=(signal.SIGSTOP,)),
    "partition_killed": partial(
        SystemUnderTest.partition_in_place, numbers=(signal.SIGSTOP, signal.SIGKILL)
    ),
    "survive_master": partial(SystemUnderTest.survive, fault="master"),
    "survive_agent": partial(SystemUnderTest.survive, fault="agent"),
    "survive_outage": partial(SystemUnderTest.survive, fault="outage"),
    "pause": SystemUnderTest.pause,
}
