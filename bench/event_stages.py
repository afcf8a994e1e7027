"""Measures event latency by stage, and cluster start-up, optionally against another checkout.

    make bench ARGS=way                          two minutes
    make bench ARGS="way start --against ../old"    the same, in turn with the sources there

Three hosts run. A child on the first one notes the time just before it exits, and is started again.
"""

from __future__ import annotations

import bisect
import json
import statistics
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, NamedTuple

import zmq

from bench.goals import Goal, Scorecard
from bench.hosts import cpu_ns, pss_mib, rpc, wait_until
from bench.latency import CHILD, Callback
from bench.table import percentiles_ms, row
from supvisors.agent.input_trace import TRACE_VARIABLE
from supvisors.domain.model import ProcessState
from tests.live.cluster import Cluster
from tests.live.harness import LiveHost, listen, wait_for
from tests.live.pollers import polling

NAMES = ("alpha", "beta", "gamma")
ROUNDS = 2
CHILD_RUN_S = 0.03
BURST = 200
CALLERS = 16
QUIET = "stdout_logfile = NONE\nstderr_logfile = NONE\nautostart = false\n"

Samples = defaultdict[str, list[int]]


class Limits(NamedTuple):
    """The latency goals of one row; None if there is no goal."""

    median_ms: float | None = None
    p99_ms: float | None = None


EVENT_LIMITS = {
    "exit → client, one host alone": Limits(1.5, 5),
    "exit → client": Limits(1.5, 5),
    "exit → client of another host": Limits(2.5, 7),
    "startsecs → client": Limits(1.5, 5),
    "startsecs → client of another host": Limits(2.5, 7),
    f"exit → client, beside {CALLERS} callers": Limits(p99_ms=10),
    f"first fork of {BURST} → client": Limits(median_ms=10),
}
START_LIMITS = {
    "launch of three → OPERATION at all": Limits(median_ms=1200),
    "supvisors status": Limits(median_ms=120),
}


class _Hosts(Cluster):
    """Three hosts whose only subscribers are the clients of a measurement."""

    def _listen(self, name: str) -> Any:
        return ExitStack()

    def supvisors_states(self, *_: Any, **__: Any) -> list[str]:
        return ["OPERATION"]  # there is no client to wait for


@contextmanager
def cluster_of(
    directory: Path, source: Path, programs: str, count: int = 3, options: str = ""
) -> Iterator[Cluster]:
    """Make a cluster that runs the sources of a checkout. Its hosts are not started yet."""
    place = directory / f"way-{time.monotonic_ns()}"
    place.mkdir()
    with ExitStack() as stack:
        hosts = _Hosts(
            place, stack, NAMES[:count], f"state_dir = %(here)s/state\n{options}", programs
        )
        for host in hosts.by_name.values():
            host.environment["PYTHONPATH"] = str(source / "src")
            host.conf.write_text(
                host.conf.read_text().replace("loglevel = debug", "loglevel = warn")
            )
            stack.callback(host.clean)
        yield hosts


def report(score: Scorecard, directory: Path, sources: dict[str, Path], samples: int) -> None:
    """Measure each of the sources in turn, and print the stages."""
    (directory / "child.py").write_text(CHILD)
    child = f"{sys.executable} -I -S {directory}/child.py"
    programs = (
        f"[program:child]\ncommand = {child} %(here)s/exits {CHILD_RUN_S}\n"
        f"autorestart = true\nstartsecs = 0\n{QUIET}"
        f"[program:slow]\ncommand = sleep 1.3\nprocess_name = s%(process_num)d\nnumprocs = 20\n"
        f"autorestart = true\nstartsecs = 1\n{QUIET}"
    )
    found: dict[str, Samples] = {name: defaultdict(list) for name in sources}
    for _ in range(ROUNDS):
        for name, source in sources.items():
            with cluster_of(directory, source, programs, 1) as hosts:
                _alone(hosts, found[name], samples // ROUNDS)
            with cluster_of(directory, source, programs) as hosts:
                _exits(hosts, found[name], samples // ROUNDS)
            burst = "[program:burst]\ncommand = sleep 1000\nprocess_name = b%(process_num)d\n"
            burst += f"numprocs = {BURST}\nstartsecs = 0\n{QUIET}"
            with cluster_of(directory, source, burst) as hosts:
                _bursts(hosts, found[name])
    _table("median, 99th percentile and maximum in ms", found)
    _check(score, EVENT_LIMITS, found["now"])


def _check(score: Scorecard, limits: dict[str, Limits], samples: Samples) -> None:
    for stage, limit in limits.items():
        median_ms, p99_ms, _ = percentiles_ms(samples[stage])
        if limit.median_ms is not None:
            score.check(Goal(f"{stage}: median, ms", limit.median_ms), median_ms)
        if limit.p99_ms is not None:
            score.check(Goal(f"{stage}: 99th percentile, ms", limit.p99_ms), p99_ms)


def _table(title: str, found: dict[str, Samples]) -> None:
    row(title, *found, *(["ratio of medians"] if len(found) > 1 else []))
    row(*["---"] * (len(found) + 1 + (len(found) > 1)))
    for stage in next(iter(found.values())):
        cells = [percentiles_ms(samples[stage]) for samples in found.values()]
        ratio = [round(cells[0][0] / cells[1][0], 2)] if len(cells) > 1 else []
        row(stage, *(" / ".join(map(str, cell)) for cell in cells), *ratio)
    print()


@contextmanager
def _client(host: LiveHost) -> Iterator[Callback]:
    with zmq.Context() as context:
        client = Callback(context, host.event_port)
        client.start()
        try:
            yield client
        finally:
            client.stop()


def _alone(hosts: Cluster, found: Samples, count: int) -> None:
    host = hosts.by_name["alpha"]
    with _client(host) as client:
        hosts.start()
        times = _run(host, client, "child", "EXITED", count)
        delays = _delays(_exits_of(host), _arrival_times(client, "EXITED"), *times)
        found["exit → client, one host alone"] += delays


def exit_delays_ns(hosts: Cluster, count: int) -> tuple[list[int], list[int]]:
    """Return the times from the exits of `child` to a client on its host, and on another host."""
    host = hosts.by_name["alpha"]
    with _client(host) as near, _client(hosts.by_name["beta"]) as far:
        times = _run(host, far, "child", "EXITED", count)
        near_ns, far_ns = (
            _delays(_exits_of(host), _arrival_times(c, "EXITED"), *times) for c in (near, far)
        )
    return near_ns, far_ns


def _exits(hosts: Cluster, found: Samples, count: int) -> None:
    host = hosts.by_name["alpha"]
    host.environment[TRACE_VARIABLE] = str(host.directory / "trace")
    with _client(host) as near, _client(hosts.by_name["beta"]) as far:
        hosts.start()
        began_ns, ended_ns = _run(host, far, "child", "EXITED", count)
        exits = _exits_of(host)
        stages = _traced(host, "child", ProcessState.EXITED)
        stages |= {
            "client": _arrival_times(near, "EXITED"),
            "client of another host": _arrival_times(far, "EXITED"),
        }
        for stage, times in stages.items():
            found[f"exit → {stage}"] += _delays(exits, times, began_ns, ended_ns)
        _running(host, {"client": near, "client of another host": far}, found, count)
        with polling(host, CALLERS):
            began_ns, ended_ns = _run(host, far, "child", "EXITED", count)
        delays = _delays(_exits_of(host), _arrival_times(near, "EXITED"), began_ns, ended_ns)
        found[f"exit → client, beside {CALLERS} callers"] += delays


def _running(host: LiveHost, clients: dict[str, Callback], found: Samples, count: int) -> None:
    for number in range(20):  # each at another time within the second
        rpc(host).startProcess(f"slow:s{number}", False)
        wait_until(0.06)
    _run(host, clients["client"], "slow", "RUNNING", count)
    due: dict[str, list[int]] = defaultdict(list)
    for record in _records(host, ProcessState.STARTING):
        due[record["name"]].append(_monotonic_ns(record["wall_ns"]) + 1_000_000_000)
    for stage, client in clients.items():
        for name in (name for name in due if name[1:].isdigit()):
            received = [
                at for at, state, of in client.events_seen if (state, of) == ("RUNNING", name)
            ]
            causes = [at_ns - 1_000_000 for at_ns in due[name]]  # supervisord dates it earlier
            found[f"startsecs → {stage}"] += [ns - 1_000_000 for ns in _delays(causes, received)]


def _run(host: LiveHost, client: Callback, group: str, state: str, count: int) -> tuple[int, int]:
    """Start and stop a group until a client has enough events; return the start and end times."""
    began_ns = time.monotonic_ns()
    before = len(client.events_seen)
    rpc(host).startProcessGroup(group, False)
    wait_for(lambda: sum(e[1] == state for e in client.events_seen[before:]) > count, every_s=0.5)
    ended_ns = time.monotonic_ns()
    while any(name.startswith(group) and now != "STOPPED" for name, now in host.states().items()):
        rpc(host).stopProcessGroup(group)
    return began_ns, ended_ns


def _bursts(hosts: Cluster, found: Samples) -> None:
    host = hosts.by_name["alpha"]
    host.environment[TRACE_VARIABLE] = str(host.directory / "trace")
    with _client(host) as client:
        hosts.start()
        for _ in range(3):
            before = len(client.events_seen)
            began_ns = time.monotonic_ns()
            rpc(host).startProcessGroup("burst")
            rpc(host).stopProcessGroup("burst")
            dates = (_monotonic_ns(r["wall_ns"]) for r in _records(host, ProcessState.STARTING))
            forked_ns = min(at_ns for at_ns in dates if at_ns > began_ns)
            received = (at for at, state, _ in client.events_seen[before:] if state == "STARTING")
            found[f"first fork of {BURST} → client"].append(next(received) - forked_ns)


def _exits_of(host: LiveHost) -> list[int]:
    return [int(line) for line in (host.directory / "exits").read_text().split()]


def _arrival_times(client: Callback, state: str) -> list[int]:
    return [
        at
        for at, event_state, name in client.events_seen
        if (event_state, name) == (state, "child")
    ]


def _records(host: LiveHost, state: ProcessState) -> list[dict[str, Any]]:
    lines = (host.directory / "trace").read_text().split("\n")[:-1]
    return [
        r for r in map(json.loads, lines) if r["input"] == "ProcessChanged" and r["state"] == state
    ]


def _traced(host: LiveHost, name: str, state: ProcessState) -> dict[str, list[int]]:
    """Return when the tap made each record of a process, and when the agent read it."""
    records = [record for record in _records(host, state) if record["name"] == name]
    asleep_ns = time.clock_gettime_ns(time.CLOCK_BOOTTIME) - time.monotonic_ns()
    return {
        "tap": [_monotonic_ns(record["wall_ns"]) for record in records],
        "agent": [round(record["now"] * 1e9) - asleep_ns for record in records],
    }


def _monotonic_ns(wall_ns: int) -> int:
    return wall_ns - time.time_ns() + time.monotonic_ns()


def _delays(
    causes: list[int], effects: list[int], began_ns: int = 0, ended_ns: int = 2**63
) -> list[int]:
    """Return the time since the latest cause for each effect within a period."""
    within = (at for at in effects if began_ns < at < ended_ns)
    return [at - causes[index - 1] for at in within if (index := bisect.bisect_right(causes, at))]


# --- the start -----------------------------------------------------------------------------


def report_start(
    score: Scorecard, directory: Path, sources: dict[str, Path], rounds: int, idle_s: float
) -> None:
    """Measure the start of three hosts, `supvisors status`, and their idle cost."""
    found: dict[str, Samples] = {name: defaultdict(list) for name in sources}
    for _ in range(rounds):
        for name, source in sources.items():
            with cluster_of(directory, source, "") as hosts:
                found[name]["launch of three → OPERATION at all"].append(_launch(hosts))
                for _ in range(3):
                    found[name]["supvisors status"].append(_status(hosts.by_name["alpha"]))
    _table("median, 99th percentile and maximum in ms", found)
    _check(score, START_LIMITS, found["now"])
    row(f"three hosts idle for {idle_s:.0f} s, at the same time", "% of a core", "PSS, MiB")
    row("---", "---", "---")
    with ExitStack() as stack:
        pids = {}
        for name, source in sources.items():
            hosts = stack.enter_context(cluster_of(directory, source, ""))
            hosts.start()
            pids[f"agent, {name}"] = [host.agent_pid() for host in hosts.by_name.values()]
            pids[f"supervisord, {name}"] = [host.pid for host in hosts.by_name.values()]
        wait_until(3)
        before = {name: sum(map(cpu_ns, each)) for name, each in pids.items()}
        wait_until(idle_s)
        for name, each in sorted(pids.items()):
            share = (sum(map(cpu_ns, each)) - before[name]) / len(each) / idle_s / 1e7
            row(name, round(share, 3), round(statistics.mean(map(pss_mib, each)), 1))
    print()


def _launch(hosts: Cluster) -> int:
    """Return the time until clients of all hosts have received OPERATION, without any polling."""
    with ExitStack() as stack:
        received = [stack.enter_context(listen(host.event_port)) for host in hosts.by_name.values()]
        began_s = time.monotonic()
        for host in hosts.by_name.values():
            host.launch()
        for each in received:
            each.wait("supvisors", statename="OPERATION")
        operates = ("supvisors", {"statecode": 2, "statename": "OPERATION"})
        return round((max(h.times[h.messages.index(operates)] for h in received) - began_s) * 1e9)


def _status(host: LiveHost) -> int:
    command = [sys.executable, "-m", "supvisors.cli", "status", "-c", str(host.conf)]
    began_ns = time.monotonic_ns()
    subprocess.run(command, env=host.environment, stdout=subprocess.DEVNULL, check=True)
    return time.monotonic_ns() - began_ns
