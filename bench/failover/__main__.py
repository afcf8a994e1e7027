"""Measures what a client sees while each system keeps one service running on three hosts.

    make bench-failover                       outages and idle cost by default, ten minutes
    make bench-failover ARGS=tuned            short timeouts and other fencing, five minutes
    make bench-failover ARGS=hangs            hangs with equal health checks, four minutes
    make bench-failover ARGS=fences           overlaps and needless stops of self_fence, six minutes
    make bench-failover ARGS=busy             false failovers beside 16 busy loops, six minutes
    make bench-failover ARGS="loss starts"    the same with 1% packet loss, and with repeated
                                              starts of 200 processes, six minutes

All selected clusters run at the same time. The exit status is 1 if a goal is missed or a step
fails. `bench/README.md` describes the clusters and the limits of the comparison.
"""

from __future__ import annotations

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, suppress
from pathlib import Path

from bench.failover import results
from bench.failover.lab import UNSHARE, poll
from bench.failover.steps import STEPS
from bench.failover.worker import POWER_CUTS, STRESSES
from bench.goals import Scorecard

#: The steps of each cluster, by the cluster's name.
Plan = dict[str, tuple[str, ...]]

ONCE = ("cold", "idle", "crash", "shutdown", "partition", "pause")
DEFAULTS = (*ONCE, "partition_master", *POWER_CUTS * 10)
FAST = ("idle", *POWER_CUTS, "partition", "pause")
PARTITIONS = ("partition_in_place", "partition_frozen", "partition_killed")
SURVIVED = ("master", "agent", "outage")
STRESSED = ("supvisors-fast", "supvisors-fenced-fast", "supvisors-auto")
FAST_PEERS = ("pacemaker-fast", "nomad-fast")
PARTS: dict[str, Plan] = {
    "defaults": {
        "supvisors": DEFAULTS,
        "supvisors-ip": (*POWER_CUTS * 10, "shutdown"),
        "pacemaker": DEFAULTS,
        "nomad": (*ONCE, "power_follower"),
        "nomad-master": ("power_master",),  # this step alone takes five minutes
        "keepalived-ip": ("idle", "shutdown", "power_follower"),
    },
    "tuned": {
        "supvisors-fast": FAST,
        "pacemaker-fast": FAST,
        "nomad-fast": FAST,
        "keepalived-ip-fast": ("power_follower",),
        "supvisors-fenced": POWER_CUTS,
        "supvisors-fenced-fast": POWER_CUTS,
        "supvisors-auto": POWER_CUTS,
        "pacemaker-default": POWER_CUTS,
    },
    "fences": {
        "supvisors-fenced-stubborn": PARTITIONS * 5,
        "supvisors-fenced-stubborn-fast": PARTITIONS * 5,
        **{f"supvisors-auto-{fault}": (f"survive_{fault}",) * 10 for fault in SURVIVED},
        "supvisors-auto-fast": tuple(f"survive_{fault}" for fault in SURVIVED) * 4,
    },
    "hangs": dict.fromkeys(
        ("supvisors-default", "supvisors-equal", "pacemaker-equal", "nomad-equal"), ("hang",) * 5
    ),
    "busy": {f"{name}-busy": ("busy",) for name in STRESSED + FAST_PEERS},
    "loss": {f"{name}-loss": ("loss",) for name in STRESSED + FAST_PEERS},
    "starts": {f"{name}-starts": ("starts",) for name in STRESSED},
}
OUTAGES_S = 240
STRESS_S = 300
BUSY_LOOPS = 16
#: A cluster is stopped after this time, unless `--seconds` asks for more.
TIMEOUT_S = 1200


def main() -> int:
    """Run the selected clusters, print their tables and return the exit status."""
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("names", nargs="*", default=["defaults"], help="parts or single clusters")
    parser.add_argument("--steps", nargs="+", choices=STEPS, help="run only these steps")
    parser.add_argument("--seconds", type=int, help="of a stress, or for repeating the power cuts")
    parser.add_argument("--keep", action="store_true", help="keep the configurations and logs")
    arguments = parser.parse_args()
    plan = _select(parser, arguments.names, arguments.steps or [*STEPS, *STRESSES])
    if os.geteuid():
        parser.error("cannot create the hosts' namespaces; run this as root")
    is_stress = any(steps[0] in STRESSES for steps in plan.values())
    seconds = arguments.seconds or (STRESS_S if is_stress else OUTAGES_S)
    print(f"{os.cpu_count()} cores, load average {os.getloadavg()[0]:.1f} before the run")
    directory = Path(tempfile.mkdtemp(prefix="ha"))
    directory.chmod(0o755)
    (directory / "samples").touch()
    score = Scorecard()
    failed = _run(directory, plan, seconds)
    for name in failed:
        score.fail(name, f"not all steps were completed; see the logs in {directory / name}")
    results.report(score, results.load(directory))
    if failed or arguments.keep:
        print(f"\nThe configurations and logs are in {directory}.")
    else:
        shutil.rmtree(directory, ignore_errors=True)
    return score.finish()


def _select(parser: argparse.ArgumentParser, names: list[str], wanted: list[str]) -> Plan:
    known = [*PARTS, *(name for plan in PARTS.values() for name in plan)]
    if unknown := set(names) - set(known):
        parser.error(f"unknown part or cluster {min(unknown)}; choose from {', '.join(known)}")
    return {
        name: selected
        for part, plan in PARTS.items()
        for name, steps in plan.items()
        if (part in names or name in names)
        and (selected := tuple(step for step in steps if step in wanted))
    }


def _run(directory: Path, plan: Plan, seconds: int) -> list[str]:
    """Run the clusters, and return those that failed or were interrupted."""
    workers = {}
    with suppress(KeyboardInterrupt), ExitStack() as stack:
        command = (*UNSHARE, sys.executable, "-m", "bench.failover.worker", str(directory))
        for name, steps in plan.items():
            workers[name] = _spawn(stack, *command, name, str(seconds), *steps)
            time.sleep(1)
        for worker in workers.values():
            assert worker.stdout
            worker.stdout.readline()
        print("The clusters are ready.", file=sys.stderr)
        for worker in workers.values():
            assert worker.stdin
            worker.stdin.close()
        if ("busy",) in plan.values():
            for _ in range(BUSY_LOOPS):
                _spawn(stack, "bash", "-c", f"while ((SECONDS <= {seconds})); do :; done")
        timeout_s = max(TIMEOUT_S, seconds + 180)
        poll(lambda: all(each.poll() is not None for each in workers.values()), timeout_s)
    return [name for name, worker in workers.items() if worker.returncode]


def _spawn(stack: ExitStack, *command: str) -> subprocess.Popen[bytes]:
    """Start a process that cannot outlive this one.

    It gets its own session like each daemon, because Linux can divide the CPU among sessions.
    """
    process = subprocess.Popen(
        ["setpriv", "--pdeathsig", "KILL", *command],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        start_new_session=True,
    )
    stack.enter_context(process)
    stack.callback(process.kill)
    return process


if __name__ == "__main__":
    sys.exit(main())
