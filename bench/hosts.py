"""The hosts to measure: a supervisord with Supvisors, and one with a stock event listener."""

from __future__ import annotations

import os
import re
import sys
import time
from pathlib import Path
from typing import Any

from tests.support.live.harness import LiveHost, wait_for

#: A standard Supervisor event listener that records the arrival time of each event.
LISTENER = """
import os, sys, time
from supervisor import childutils

fd = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
while True:
    headers, payload = childutils.listener.wait()
    heard_ns = time.monotonic_ns()
    body = dict(pair.split(":") for pair in payload.split())
    state = headers["eventname"].removeprefix("PROCESS_STATE_")
    os.write(fd, f"{heard_ns} {state} {body['processname']}\\n".encode())
    childutils.listener.ok()
"""

TimedEvents = list[tuple[int, str, str]]


def supvisors_host(directory: Path, programs: str) -> LiveHost:
    """Return a host with Supvisors, which is not started yet."""
    directory.mkdir()
    host = LiveHost(directory)
    host.write(programs)
    _quiet(host)
    return host


def stock_host(directory: Path, programs: str) -> LiveHost:
    """Return a host with a stock event listener, which is not started yet."""
    directory.mkdir()
    host = LiveHost(directory)
    (directory / "listener.py").write_text(LISTENER)
    listener = (
        "[eventlistener:stock]\n"
        f"command = {sys.executable} {directory}/listener.py {directory}/told\n"
        "events = PROCESS_STATE\nbuffer_size = 10000\n"
    )
    host.write(programs + "\n" + listener)
    text = re.sub(r"\[rpcinterface:supvisors\]\n.*\n", "", host.conf.read_text())
    host.conf.write_text(re.sub(r"\[supvisors\]\n(?:\w.*\n)*", "", text))
    _quiet(host)
    return host


def _quiet(host: LiveHost) -> None:
    host.conf.write_text(host.conf.read_text().replace("loglevel = debug", "loglevel = warn"))


def listener_events(host: LiveHost) -> TimedEvents:
    """Return the events that a host's stock listener received, as (monotonic ns, state, name)."""
    path = host.directory / "told"
    lines = path.read_text().splitlines() if path.exists() else []
    return [(int(at), state, name) for at, state, name in (line.split() for line in lines)]


def cpu_ns(pid: int) -> int:
    """Return the processor time of the living threads of a process, finer than `cpu_s`."""
    return sum(int(f.read_text().split()[0]) for f in Path(f"/proc/{pid}/task").glob("*/schedstat"))


def cpu_s(pid: int) -> float:
    """Return the CPU time that a process has used."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def pss_mib(pid: int) -> float:
    """Return the proportional set size of a process in MiB."""
    text = Path(f"/proc/{pid}/smaps_rollup").read_text()
    return int(text.partition("\nPss:")[2].split()[0]) / 1024


def wait_until(seconds: float) -> None:
    """Sleep until a given time, for measurements that cover a fixed period."""
    end = time.monotonic() + seconds
    wait_for(lambda: time.monotonic() > end, timeout_s=seconds + 10)


def rpc(host: LiveHost) -> Any:
    """Return supervisord's own RPC interface."""
    return host.rpc().supervisor
