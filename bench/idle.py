"""Measures the CPU time and memory of each process of an idle host."""

from __future__ import annotations

import compileall
from pathlib import Path

import psutil

import supvisors
from bench.hosts import cpu_s, pss_mib, stock_host, supvisors_host, wait_until
from bench.table import row
from tests.support.ports import free_port
from tests.support.web.harness import HTTP_PROGRAM, Caller

PROGRAM = """
[program:idler]
command = sleep 100000
process_name = p%(process_num)d
numprocs = 20
startsecs = 0
"""


def report(directory: Path, seconds: int) -> None:
    """Measure Supvisors and a stock supervisord at the same time."""
    # A process that compiles its modules keeps more memory than one that loads their bytecode.
    compileall.compile_dir(Path(supvisors.__file__).parent, quiet=1)
    ours = supvisors_host(directory / "ours-idle", PROGRAM)
    stock = stock_host(directory / "stock-idle", PROGRAM)
    port = free_port()
    section = (
        f"[supvisors]\nstate_dir = %(here)s/state\nhttp_port = {port}\nhttp_anonymous = watch\n"
    )
    ours.conf.write_text(ours.conf.read_text().replace("[supvisors]\n", section))
    try:
        ours.start()
        stock.start(ready=False)
        Caller(port).wait_ready()
        wait_until(5)
        pids = {
            "agent": ours.agent_pid(),
            "HTTP server": ours.info(HTTP_PROGRAM)["pid"],
            "their supervisord": ours.pid,
            "stock supervisord": stock.pid,
        }
        before = {name: cpu_s(pid) for name, pid in pids.items()}
        wait_until(seconds)
        print(f"Idle for {seconds} s with 20 processes and no rules\n")
        row("", "CPU, %", "PSS, MiB", "without files, MiB")
        row("---", "---", "---", "---")
        for name, pid in pids.items():
            percent = (cpu_s(pid) - before[name]) / seconds * 100
            row(name, round(percent, 2), round(pss_mib(pid), 1), round(_anonymous_mib(pid), 1))
        print()
    finally:
        ours.clean()
        stock.clean()


def _anonymous_mib(pid: int) -> float:
    """Return the memory without mapped files, whose share of the PSS depends on other processes."""
    memory = psutil.Process(pid).memory_info()
    return (memory.rss - memory.shared) / 2**20
