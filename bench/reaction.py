"""Failover, `supvisors start`, event latency and idle cost of three hosts with managed programs.

    make bench ARGS="reaction --against ../old"    three minutes

The clusters of both checkouts run at the same time and take turns, so they meet the same load.
"""

from __future__ import annotations

import re
import statistics
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Mapping
from contextlib import ExitStack
from datetime import datetime
from pathlib import Path
from typing import Final

from bench import event_stages
from bench.goals import Goal, Scorecard
from bench.hosts import cpu_ns, pss_mib, wait_until
from bench.latency import CHILD
from bench.table import row
from tests.live.cluster import EVERY_S, QUICK, Cluster
from tests.live.harness import wait_for

FOLLOWER_LOST: Final = "follower declared lost → replacement spawned, ms"
MASTER_LOST: Final = "master declared lost → replacement spawned, ms"
COMMAND: Final = "`supvisors start` of one process, ms"
CALL: Final = "the same through XML-RPC, ms"
EVENT: Final = "exit → client, ms"
REMOTE_EVENT: Final = "exit → client of another host, ms"
IDLE_CPU: Final = "CPU of an idle agent, %"
IDLE_MEMORY: Final = "PSS of an idle agent, MiB"

FAILOVER_MS_MAX: Final = 50
COMMAND_DELAY_MS_MAX: Final = 20
RATIO_MAX: Final = 1.1
#: For each failover, this many starts are measured, and this many events.
STARTS_PER_ROUND: Final = 5
EVENTS_PER_ROUND: Final = 60
IDLE_S_PER_ROUND: Final = 6

Samples = defaultdict[str, list[float]]


def report(score: Scorecard, directory: Path, sources: Mapping[str, Path], rounds: int) -> None:
    """Measure the sources in turn, and print the medians."""
    found: dict[str, Samples] = {name: defaultdict(list) for name in sources}
    with ExitStack() as stack:
        programs = _programs(directory)
        options = f"{QUICK}\nrules_file = {_write_rules(directory)}"
        clusters = {
            name: stack.enter_context(
                event_stages.cluster_of(directory, source, programs, options=options)
            )
            for name, source in sources.items()
        }
        for hosts in clusters.values():
            hosts.start()
        _idle(clusters, found, rounds * IDLE_S_PER_ROUND)
        for measure, count in (
            (_events, rounds),
            (_start, rounds * STARTS_PER_ROUND),
            (_lose_follower, rounds),
            (_lose_master, rounds),
        ):
            for _ in range(count):
                for name, hosts in clusters.items():
                    measure(hosts, found[name])
    medians = {
        name: {what: statistics.median(values) for what, values in samples.items()}
        for name, samples in found.items()
    }
    row("three hosts, medians", *medians)
    row(*["---"] * (1 + len(medians)))
    for what in medians["now"]:
        row(what, *(f"{each[what]:.2f}" for each in medians.values()))
    print()
    _check(score, medians["now"], medians.get("before"))


def _check(score: Scorecard, now: Mapping[str, float], before: Mapping[str, float] | None) -> None:
    for what in (FOLLOWER_LOST, MASTER_LOST):
        score.check(Goal(what, FAILOVER_MS_MAX), now[what])
    if before is not None:
        score.check(Goal(COMMAND, before[COMMAND] + COMMAND_DELAY_MS_MAX), now[COMMAND])
        for what in (EVENT, REMOTE_EVENT, IDLE_CPU, IDLE_MEMORY):
            score.check(Goal(what, before[what] * RATIO_MAX), now[what])


def _programs(directory: Path) -> str:
    """Return a program for each host that records its start time, and 20 that just run."""
    (directory / "child.py").write_text(CHILD)
    child = f"{sys.executable} -I -S {directory}/child.py %(here)s/exits {event_stages.CHILD_RUN_S}"
    stamp = "sh -c 'date +%%s%%N > %(here)s/../spawned; exec sleep 1000'"
    options = f"startsecs = 0\n{event_stages.QUIET}"
    return (
        f"[program:child]\ncommand = {child}\nautorestart = true\n{options}"
        "[program:service]\ncommand = sleep 1000\nprocess_name = s%(process_num)d\n"
        f"numprocs = 20\n{options}"
        f"[group:shop]\nprograms = {', '.join(event_stages.NAMES)}\n"
    ) + "".join(f"[program:{name}]\ncommand = {stamp}\n{options}" for name in event_stages.NAMES)


def _write_rules(directory: Path) -> Path:
    """Write rules by which each program of `shop` prefers the host whose name it has."""
    shop = "".join(
        f'<program name="{name}">'
        f"<addresses>{','.join(dict.fromkeys([name, *event_stages.NAMES]))}</addresses>"
        "<running_failure_strategy>RESTART_PROCESS</running_failure_strategy></program>"
        for name in event_stages.NAMES
    )
    first = "<start_sequence>1</start_sequence>"
    service = "".join(f'<program name="s{number}">{first}</program>' for number in range(20))
    path = directory / "rules.xml"
    path.write_text(
        f'<root><application name="shop">{shop}</application>'
        f'<application name="service">{first}{service}</application></root>'
    )
    return path


def _idle(clusters: Mapping[str, Cluster], found: Mapping[str, Samples], idle_s: float) -> None:
    pids = {
        name: [host.agent_pid() for host in hosts.by_name.values()]
        for name, hosts in clusters.items()
    }
    wait_until(3)
    began_ns = {name: sum(map(cpu_ns, agents)) for name, agents in pids.items()}
    wait_until(idle_s)
    for name, agents in pids.items():
        used_s = (sum(map(cpu_ns, agents)) - began_ns[name]) / 1e9
        found[name][IDLE_CPU].append(100 * used_s / len(agents) / idle_s)
        found[name][IDLE_MEMORY].append(statistics.mean(map(pss_mib, agents)))


def _events(hosts: Cluster, found: Samples) -> None:
    near_ns, far_ns = event_stages.exit_delays_ns(hosts, EVENTS_PER_ROUND)
    found[EVENT] += (ns / 1e6 for ns in near_ns)
    found[REMOTE_EVENT] += (ns / 1e6 for ns in far_ns)


def _start(hosts: Cluster, found: Samples) -> None:
    """Ask one follower to start a program on the other one, which is the longest path."""
    asked, target = hosts.others(_master(hosts))
    host = hosts.by_name[asked]
    supvisors = host.rpc().supvisors
    namespec = f"shop:{target}"
    command = [sys.executable, "-m", "supvisors.cli", "start", "-c", str(host.conf), namespec]
    for what in (COMMAND, CALL):
        began_s = time.monotonic()
        if what == COMMAND:
            subprocess.run(command, env=host.environment, stdout=subprocess.DEVNULL, check=True)
        else:
            supvisors.start_process("", namespec)
        found[what].append((time.monotonic() - began_s) * 1000)
        _take_spawn_time_s(hosts)
        supvisors.stop_process(namespec)


def _lose_follower(hosts: Cluster, found: Samples) -> None:
    found[FOLLOWER_LOST].append(_failover_ms(hosts, hosts.others(_master(hosts))[0]))


def _lose_master(hosts: Cluster, found: Samples) -> None:
    found[MASTER_LOST].append(_failover_ms(hosts, _master(hosts)))


def _failover_ms(hosts: Cluster, victim: str) -> float:
    """Kill a host; return the time from the first "host lost" in a log to the new process."""
    survivors = [hosts.by_name[name] for name in hosts.others(victim)]
    supvisors = survivors[0].rpc().supvisors
    supvisors.start_process("CONFIG", f"shop:{victim}")
    _take_spawn_time_s(hosts)
    wait_until(0.2)  # until all hosts have stored that it runs
    log_lengths = [len(host.agent_log()) for host in survivors]
    hosts.kill_host(victim)
    spawned_s = _take_spawn_time_s(hosts)
    logs = "".join(host.agent_log()[n:] for host, n in zip(survivors, log_lengths, strict=True))
    declared = min(re.findall(r"^(\S+) warn host lost ", logs, re.MULTILINE))
    hosts.start(victim)
    supvisors.stop_process(f"shop:{victim}")
    return (spawned_s - datetime.fromisoformat(declared).timestamp()) * 1000


def _take_spawn_time_s(hosts: Cluster) -> float:
    """Wait until a program of `shop` has started, and return the POSIX time that it recorded."""
    path = hosts.directory / "spawned"
    text = wait_for(lambda: path.read_text() if path.exists() else "", hosts.logs, every_s=EVERY_S)
    path.unlink()
    return int(text) / 1e9


def _master(hosts: Cluster) -> str:
    return str(hosts.status(hosts.names[0])["master"])
