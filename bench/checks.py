"""Measures the cost of checks and memory limits, and the delay from readiness to a start."""

from __future__ import annotations

import bisect
import socket
import sys
import threading
import time
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Final

import psutil
import zmq

from bench.goals import Goal, Scorecard
from bench.hosts import cpu_ns, supvisors_host, wait_until
from bench.latency import CHILD, Callback
from bench.table import percentiles_ms, row
from tests.support.live.harness import LiveHost, wait_for
from tests.support.ports import free_port

CHECK_COUNT: Final = 500
LIVENESS_PERIOD_S: Final = 10
READINESS_PERIOD_S: Final = 1
CPU: Final = Goal("CPU of the agent with 500 TCP checks, % of a core", 3)
RATE: Final = Goal("attempts per second", 0.95 * CHECK_COUNT / LIVENESS_PERIOD_S, is_minimum=True)
LATENCY: Final = Goal("p99 event latency with the checks, ratio to that without", 1.2)
DELAY: Final = Goal("from ready to the next start, ms", READINESS_PERIOD_S * 1000 + 50)
LIMIT_COUNT: Final = 100
LIMIT_CPU: Final = Goal("CPU of the agent with 100 memory limits, % of a core", 3)

#: Three processes share 40 MB, so only an exact measurement shows that they need less than 100 MB.
FORKING: Final = """
[program:server]
command = {python} -I -S -c 'import os, signal
    data = b"x" * 40_000_000
    os.fork() and os.fork()
    signal.pause()'
process_name = p%(process_num)d
numprocs = {count}
stdout_logfile = NONE
redirect_stderr = true
"""
PROGRAMS: Final = """
[program:idler]
command = sleep 100000
process_name = p%(process_num)d
numprocs = {count}
startsecs = 0
stdout_logfile = NONE
redirect_stderr = true
[program:child]
command = {python} -I -S {script} %(here)s/exits 0.05
autostart = false
autorestart = true
startsecs = 0
stdout_logfile = NONE
redirect_stderr = true
"""
CHAIN: Final = """
[group:shop]
programs = db, web
[program:db]
command = sleep 100000
autostart = false
startsecs = 0
[program:web]
command = sleep 100000
autostart = false
startsecs = 0
"""


def report(score: Scorecard, directory: Path, samples: int, starts: int) -> None:
    """Print all measurements.

    Args:
        samples: the number of event latencies on each host.
        starts: the number of delays from readiness to the next start.
    """
    with ExitStack() as stack:
        _report_cost(score, stack, directory, samples)
    for limit in ("1GB", "100MB"):
        with ExitStack() as stack:
            _report_limits(score, stack, directory, limit, max(LIVENESS_PERIOD_S, samples // 50))
    with ExitStack() as stack:
        _report_delay(score, stack, directory, starts)


def _start(
    stack: ExitStack, directory: Path, programs: str, application: str
) -> tuple[LiveHost, Callback]:
    host = supvisors_host(directory, programs)
    stack.callback(host.clean)
    (directory / "rules.xml").write_text(f"<root>{application}</root>")
    text = host.conf.read_text().replace("[supervisord]\n", "[supervisord]\nminfds = 4096\n")
    host.conf.write_text(
        text.replace("[supvisors]\n", "[supvisors]\nrules_file = %(here)s/rules.xml\n")
    )
    client = Callback(stack.enter_context(zmq.Context()), host.event_port)
    client.start()
    stack.callback(client.stop)
    host.start()
    return host, client


def _serve(stack: ExitStack) -> tuple[int, list[int]]:
    """Accept connections in a thread; return the port and the growing list of their times."""
    server = stack.enter_context(socket.create_server(("127.0.0.1", 0), backlog=CHECK_COUNT))
    stack.callback(server.shutdown, socket.SHUT_RDWR)
    accepted_ns: list[int] = []

    def accept() -> None:
        with suppress(OSError):
            while True:
                server.accept()[0].close()
                accepted_ns.append(time.monotonic_ns())

    threading.Thread(target=accept, daemon=True).start()
    return server.getsockname()[1], accepted_ns


def _latencies_ns(host: LiveHost, client: Callback) -> list[int]:
    received_ns = _times_ns(client, "EXITED", "child")
    exits_ns = list(map(int, (host.directory / "exits").read_text().split()))
    return [at - exits_ns[bisect.bisect(exits_ns, at) - 1] for at in received_ns]


def _report_cost(score: Scorecard, stack: ExitStack, directory: Path, samples: int) -> None:
    """Run two hosts that differ only in their checks, at the same time."""
    port, accepted_ns = _serve(stack)
    (script := directory / "checks-child.py").write_text(CHILD)
    programs = PROGRAMS.format(count=CHECK_COUNT, python=sys.executable, script=script)
    check = f'<liveness tcp="{port}" period="{LIVENESS_PERIOD_S}"/>'
    rules = '<application name="idler"><program pattern="p">{}</program></application>'
    hosts = {
        name: _start(stack, directory / f"checks-{name}", programs, rules.format(element))
        for name, element in (("with", check), ("without", ""))
    }
    wait_for(lambda: len(accepted_ns) >= CHECK_COUNT, "the checks run")

    agents = {name: host.agent_pid() for name, (host, _) in hosts.items()}
    seconds = max(LIVENESS_PERIOD_S, samples // 50)
    before_ns = {name: cpu_ns(pid) for name, pid in agents.items()}
    accepted_ns.clear()
    wait_until(seconds)
    percent = {
        name: (cpu_ns(pid) - before_ns[name]) / seconds / 1e7 for name, pid in agents.items()
    }
    per_s = len(accepted_ns) / seconds

    for host, _ in hosts.values():
        host.rpc().supervisor.startProcess("child", False)
    wait_for(
        lambda: all(len(_times_ns(c, "EXITED", "child")) >= samples for _, c in hosts.values()),
        timeout_s=3600,
        every_s=1,
    )
    print(f"{CHECK_COUNT} processes, {per_s:.1f} attempts/s, {samples} events on each host\n")
    row("TCP checks", "CPU of the agent, %", "exit → EXITED, ms: median, p99, maximum")
    row("---", "---", "---")
    p99_ms = {}
    for name, (host, client) in hosts.items():
        delays = percentiles_ms(_latencies_ns(host, client)[:samples])
        p99_ms[name] = delays[1]
        row(name, round(percent[name], 2), delays)
    print()
    score.check(RATE, per_s)
    score.check(CPU, percent["with"])
    score.check(LATENCY, p99_ms["with"] / p99_ms["without"])


def _report_limits(
    score: Scorecard, stack: ExitStack, directory: Path, limit: str, seconds: int
) -> None:
    programs = FORKING.format(count=LIMIT_COUNT, python=sys.executable)
    rule = f'<program pattern="p"><memory_limit>{limit}</memory_limit></program>'
    rules = f'<application name="server">{rule}</application>'
    host, client = _start(stack, directory / f"limits-{limit}", programs, rules)
    wait_for(lambda: host.rpc().supvisors.get_process_facts("server:p99")[0]["health"] == "READY")
    wait_until(LIVENESS_PERIOD_S)
    agent = psutil.Process(host.agent_pid())  # its times include the threads that have ended
    before_s = sum(agent.cpu_times()[:2])
    wait_until(seconds)
    percent = 100 * (sum(agent.cpu_times()[:2]) - before_s) / seconds
    assert not _times_ns(client, "STOPPING", "p0"), "a program below its limit was restarted"
    print(
        f"{LIMIT_COUNT} servers with two workers each and a limit of {limit}: {percent:.2f} % CPU"
    )
    score.check(LIMIT_CPU, percent)


def _report_delay(score: Scorecard, stack: ExitStack, directory: Path, starts: int) -> None:
    """Open the dependency's port at even steps through the period, beginning with the worst."""
    port = free_port()
    rules = f"""<application name="shop">
      <program name="db"><start_sequence>1</start_sequence>
        <readiness tcp="{port}" period="{READINESS_PERIOD_S}"/></program>
      <program name="web"><start_sequence>2</start_sequence></program>
    </application>"""
    host, client = _start(stack, directory / "checks-chain", CHAIN, rules)
    commands = host.rpc().supvisors
    delays_ns = []
    for count in range(starts):
        commands.start_application("CONFIG", "shop", False)
        wait_for(lambda: "refused" in commands.get_process_facts("shop:db")[0]["health_reason"])
        wait_until(READINESS_PERIOD_S * count / starts)
        with socket.create_server(("127.0.0.1", port)):
            ready_ns = time.monotonic_ns()
            wait_for(lambda: _times_ns(client, "RUNNING", "web")[count:])  # noqa: B023
        delays_ns.append(_times_ns(client, "STARTING", "web")[count] - ready_ns)
        commands.stop_application("shop", True)
    median_ms, _, longest_ms = percentiles_ms(delays_ns)
    print(
        f"From an open port to STARTING of the next program, with a period of {READINESS_PERIOD_S} "
        f"s ({starts} starts): median {median_ms} ms, maximum {longest_ms} ms\n"
    )
    score.check(DELAY, longest_ms)


def _times_ns(client: Callback, state: str, name: str) -> list[int]:
    return [at for at, *event in client.events_seen if event == [state, name]]
