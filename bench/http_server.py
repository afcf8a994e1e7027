"""Measures the HTTP server's cost and latency, and how an attack on it affects an event client."""

from __future__ import annotations

import json
import multiprocessing
import os
import socket
import ssl
import subprocess
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from bench.goals import Goal, Scorecard
from bench.hosts import cpu_ns, pss_mib
from bench.table import percentiles_ms, row
from supvisors.web.__main__ import NICENESS
from tests.live.harness import ReceivedEvents, listen, wait_for
from tests.web.harness import Caller, Host, hosted, make_certificate, running
from tests.web.synthetic import synthetic

PROGRAMS = """
[program:victim]
command = sleep 1000
startsecs = 0
autorestart = true

[program:rest]
command = sleep 1000
numprocs = 200
process_name = p%(process_num)d
autostart = false
"""
TLS = "http_certificate = %(here)s/door.crt\nhttp_key = %(here)s/door.key"
ROUNDS = 5
RATE_PER_S = 500
EXITED = 100

IDLE_CPU = Goal("idle HTTP server: % of a core", 0.2)
IDLE_MEMORY = Goal("idle HTTP server: PSS, MiB", 35)


def report(score: Scorecard, directory: Path, samples: int, seconds: int) -> None:
    """Print the three tables."""
    with hosted(directory) as host:
        caller = replace(host.anonymous, tls=make_certificate(directory))
        host.write(PROGRAMS, TLS)
        host.supervisord.conf.write_text(
            host.supervisord.conf.read_text().replace("= debug", "= warn")
        )
        host.supervisord.start()
        caller.wait_ready()
        _head("cost", "% of a core", "PSS, MiB")
        time.sleep(6)  # the first statistics
        costs = _cost(
            {"HTTP server, idle": host.pid(), "its agent": host.pid("supvisors")},
            lambda: time.sleep(seconds),
        )
        cpu_percent, memory_mib = costs["HTTP server, idle"]
        score.check(IDLE_CPU, cpu_percent)
        score.check(IDLE_MEMORY, memory_mib)
        _floods(directory, seconds // 3)
        with listen(host.supervisord.event_port) as received:
            received.wait("address")
            _latency(host, caller, received, samples)
            _attacks(host, caller, received, samples)


def _head(*titles: str) -> None:
    print()
    row(*titles)
    row(*["---"] * len(titles))


def _cost(pids: dict[str, int], work: Callable[[], None]) -> dict[str, tuple[float, float]]:
    """Print and return the CPU use (% of a core) and PSS (MiB) of each process during `work`."""
    began_ns = time.monotonic_ns()
    before = {name: cpu_ns(pid) for name, pid in pids.items()}
    work()
    costs = {}
    for name, pid in pids.items():
        share = (cpu_ns(pid) - before[name]) / (time.monotonic_ns() - began_ns)
        memory_mib = pss_mib(pid)
        row(name, f"{100 * share:.2f}", f"{memory_mib:.1f}")
        costs[name] = (100 * share, memory_mib)
    return costs


def _paced(count: int, per_s: float) -> Iterator[None]:
    began_s = time.monotonic()
    for number in range(count):
        time.sleep(max(0.0, began_s + number / per_s - time.monotonic()))
        yield


def _floods(directory: Path, seconds: int) -> None:
    def flood() -> None:
        for _ in _paced(RATE_PER_S * seconds, RATE_PER_S):
            agent.events(1)

    with synthetic() as agent:
        for _ in _paced(200, 40):  # the ring is full, as after some days
            agent.events(100)
        curl = ["curl", "-sN", "-o", os.devnull, f"{agent.caller.url}/api/v1/events"]
        for count in (0, 1, 10):
            with ExitStack() as stack:
                for _ in range(count):
                    stack.enter_context(running(curl, directory / "curl"))
                time.sleep(1)
                _cost(
                    {f"HTTP server, {RATE_PER_S} events/s, {count} readers": agent.http_server_pid},
                    flood,
                )


def _kill(host: Host, count: int) -> list[float]:
    """Kill the victim repeatedly, and return the times of the kills."""
    killed_s = []
    pid = 0
    for _ in range(count):
        while (new := host.pid("victim")) == pid:
            time.sleep(0.01)
        time.sleep(0.02)
        killed_s.append(time.monotonic())
        os.kill(pid := new, 9)
        time.sleep(0.03)
    time.sleep(0.5)
    return killed_s


def _delays_ns(killed_s: list[float], received: ReceivedEvents) -> list[int]:
    received_s = [
        at_s
        for at_s, (header, body) in zip(received.times, received.messages, strict=False)
        if header == "event" and body["state"] == EXITED and at_s > killed_s[0]
    ]
    return [round((end - begin) * 1e9) for begin, end in zip(killed_s, received_s, strict=True)]


def _latency(host: Host, caller: Caller, received: ReceivedEvents, samples: int) -> None:
    lines = ReceivedEvents()
    argv = ["curl", "-sN", "--cacert", "door.crt", f"{caller.url}/api/v1/events?format=ndjson"]

    def read() -> None:
        for line in curl.stdout or ():
            lines.times.append(time.monotonic())
            message = json.loads(line)
            lines.messages.append((message["event"], message["data"].get("body")))

    with subprocess.Popen(argv, stdout=subprocess.PIPE, cwd=host.supervisord.directory) as curl:
        thread = threading.Thread(target=read)
        thread.start()
        wait_for(lambda: lines.messages)
        killed_s = _kill(host, samples)
        curl.terminate()
        thread.join()
    _head("from the kill of a program to", "p50, ms", "p99", "most")
    row("a client of the event port", *percentiles_ms(_delays_ns(killed_s, received)))
    row("a line of curl, with TLS", *percentiles_ms(_delays_ns(killed_s, lines)))


def _attack(kind: str, port: int, done: Any) -> None:
    if kind == "busy":  # the baseline: it uses a CPU like the HTTP server, but sends nothing
        os.nice(NICENESS)
        while True:
            pass
    # a real attacker brings processors of its own
    os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0))
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname = False
    tls.verify_mode = ssl.CERT_NONE
    caller = Caller(port, tls=tls)
    standing = deque[socket.socket]()
    rates = {"handshakes": RATE_PER_S / 4, "half-open": RATE_PER_S}
    for _ in _paced(10**9, rates.get(kind, float("inf"))):
        with suppress(OSError):
            if kind == "joins":
                with caller.stream() as messages:
                    next(messages)
            elif kind == "status":
                caller.get("status")
            elif kind == "handshakes":
                tls.wrap_socket(caller.connect(), server_hostname="127.0.0.1").close()
            else:
                standing.append(caller.connect())
                if len(standing) > RATE_PER_S:
                    standing.popleft().close()
            with done.get_lock():
                done.value += 1


def _attacks(host: Host, caller: Caller, received: ReceivedEvents, samples: int) -> None:
    loads = {
        "nothing": ("", 0),
        "a busy loop that has nothing to do with us": ("busy", 1),
        "8 clients join without pause": ("joins", 8),
        "8 clients ask for the status without pause": ("status", 8),
        "TLS handshakes": ("handshakes", 4),
        "500 half-open connections, renewed each second": ("half-open", 1),
    }
    delays: dict[str, list[int]] = {name: [] for name in loads}
    rates = dict.fromkeys(loads, 0.0)
    for _ in range(ROUNDS):
        for name, (kind, count) in loads.items():
            done = multiprocessing.Value("q")
            given = (kind, caller.port, done)
            attackers = [multiprocessing.Process(target=_attack, args=given) for _ in range(count)]
            began_s = time.monotonic()
            for attacker in attackers:
                attacker.start()
            time.sleep(1)
            delays[name] += _delays_ns(_kill(host, samples // ROUNDS), received)
            rates[name] += done.value / (time.monotonic() - began_s) / ROUNDS
            for attacker in attackers:
                attacker.kill()
                attacker.join()
    _head("a client of the event port, beside", "times a second", "p50, ms", "p99", "most")
    for name in loads:
        row(name, round(rates[name]), *percentiles_ms(delays[name]))
