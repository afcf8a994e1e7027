"""Applies faults to three hosts, and reports their effect on a client: `make drill`."""

from __future__ import annotations

import argparse
import signal
import sys
import time

from tests.release.drill.audit import Audit
from tests.release.drill.cluster import DrillCluster, running_cluster
from tests.release.drill.events import DEFAULT_EVENTS, EVENTS, hang
from tests.release.drill.pager import SHOP_ALARM, alert_failures, needless_alerts
from tests.support.runner.requirements import REQUIREMENTS, is_available
from tests.support.tree import ROOT

LOGS = ROOT / "build" / "drill"
ROW = "{:<23} {:<16} {:<7} {:>8} {:>8} {:>8} {:>8} {:>6} {:>8}  {}"


def run_event(cluster: DrillCluster, name: str, audit: Audit) -> bool:
    """Apply one event, print its row of the table, and return whether it has passed.

    `audit` is the state of the logs and of the auditor's database before the first event.
    """
    event = EVENTS[name]
    begin_s = time.monotonic()
    target = ""
    errors = []
    try:
        cluster.wait_until_settled()
        cluster.set_move_after(event.move_after_s)
        event.prepare(cluster)
        cluster.wait_for_end_of_alerts()
        host = cluster.service_host()
        target = f"{host.name}, {'master' if cluster.master() == host.name else 'follower'}"
        begin_s = time.monotonic()
        event.apply(cluster, host)
        cluster.wait_until_settled()
        cluster.wait_for_examples(audit)
        cluster.wait_for_end_of_alerts(event.warning_s)
    except AssertionError as error:
        errors.append(str(error) if target else f"before the event: {error}")
    return _report(cluster, name, target, begin_s, errors)


def _report(
    cluster: DrillCluster, name: str, target: str, begin_s: float, errors: list[str]
) -> bool:
    """Check the observations of an event, print its row, and return whether it has passed."""
    event = EVENTS[name]
    seen = cluster.observer.since(begin_s)
    is_hang = event.apply is hang
    failures = (seen.failures(is_hang=is_hang) if target else []) or errors
    restarts = seen.restarts(event.faulty)
    failures += event.harm(restarts, cluster.observer.failed_requests(begin_s))
    messages = cluster.pager.since(begin_s)
    failures += alert_failures(
        messages, seen, must_alert=event.must_alert, is_paused=event.is_paused
    )
    if event.has_one_cause and (needless := needless_alerts(messages)):
        failures.append(f"further incidents: {', '.join(needless)}")
    alarms = sum(each.alert == SHOP_ALARM for each in messages)

    count = len(restarts) if event.faulty or event.is_harmless else "-"
    hosts = "+".join(sorted({copy.host for copy in seen.copies[-1][1]})) or "-"
    times_s = (seen.outage_s(), seen.green_s(is_hang=is_hang), seen.overlap_s())
    times = (f"{time_s:.1f} s" for time_s in times_s)
    result = f"FAILED: {'; '.join(failures)}" if failures else "passed"
    print(ROW.format(name, target, hosts, *times, count, alarms, len(messages), result), flush=True)
    cluster.save_logs(LOGS / name)
    cluster.pager.save(LOGS / name / "alerts.log", begin_s)
    return not failures


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.release.drill", description=__doc__)
    default = " ".join(DEFAULT_EVENTS)
    parser.add_argument("events", nargs="*", metavar="EVENT", help=f"default: {default}")
    parser.add_argument("--fast", action="store_true", help="tick_period 0.25 and self_fence 4")
    options = parser.parse_args()
    pending = options.events or list(DEFAULT_EVENTS)
    if unknown := [name for name in pending if name not in EVENTS]:
        parser.error(f"unknown event {unknown[0]}. Hint: choose from {', '.join(EVENTS)}")
    for name in "netns", "mmdebstrap":
        if not is_available(name):
            parser.error(f"the drill needs {name}. Hint: {REQUIREMENTS[name].fix}")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # remove the hosts, as for Ctrl-C

    begin_s = time.monotonic()
    failed = []
    print(
        ROW.format(
            "EVENT",
            "HIT",
            "NOW ON",
            "OUTAGE",
            "GREEN",
            "OVERLAP",
            "RESTARTS",
            "ALARMS",
            "MESSAGES",
            "RESULT",
        ),
        flush=True,
    )
    while pending:
        with running_cluster(is_fast=options.fast) as cluster:
            audit = cluster.audit()
            while pending:
                name = pending.pop(0)
                if not run_event(cluster, name, audit):
                    failed.append(name)
                    break  # new hosts keep this failure from affecting the next event
            print(cluster.audit().summary(audit), flush=True)
    result = f"FAILED: {' '.join(failed)}" if failed else "PASSED"
    print(f"\n{result} ({(time.monotonic() - begin_s) / 60:.1f} minutes). Logs are in {LOGS}.")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
