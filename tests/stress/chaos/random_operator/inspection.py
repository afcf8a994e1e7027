"""Compares `status --check` with what a client sees, and follows its hints if it fails."""

from __future__ import annotations

import random
import re
import time
from collections.abc import Callable, Iterator
from typing import Final

from tests.release.drill.pager import open_alerts
from tests.stress.chaos.random_operator.actions import Operator
from tests.stress.chaos.random_operator.cluster import HOSTS, ShopCluster
from tests.stress.chaos.random_operator.expectations import (
    JOB_START_S,
    BrokenPromiseError,
    Expectations,
    Promise,
)
from tests.stress.chaos.random_operator.observer import Copy
from tests.support.live.cluster import pause

POLL_S: Final = 2.0
#: Starts and failovers are complete within this time. It includes the longest back-off, 30 s.
RECOVERY_S: Final = 60.0
#: The longest time between two runs of a job that is due every minute.
JOB_GAP_S: Final = 60 + JOB_START_S
#: Within this time, the cluster must show a warning or work in progress if something is wrong.
NOTICE_S: Final = 20.0
#: The operator waits this long before each attempt to repair, and after the last one. Some
#: warnings are shown for a minute after their cause.
REPAIR_WAITS_S: Final = (5.0, 10.0, 30.0, 90.0)

_QUOTED_COMMAND: Final = re.compile(r"'((?:supvisors|supervisorctl) [^']+)'(?: on (\w+))?")
#: The other commands in hints only show something, or accept a problem instead of repairing it.
_REPAIRS: Final = ("start", "restart", "resume", "undrain", "conciliate", "move")


class Inspector:
    """Checks the promises that do not concern a single command.

    Raises:
        BrokenPromiseError: from every public method.
    """

    def __init__(self, cluster: ShopCluster, expected: Expectations) -> None:
        self._cluster = cluster
        self._expected = expected
        self._rng = random.Random(0)
        self._redis: set[Copy] = set()
        self._failed_hints: set[str] = set()

    def check_history(self) -> None:
        """Check the starts so far. Call this before every action, which may allow more."""
        observer = self._cluster.observer
        if observer.overlaps:
            one, other = observer.overlaps[0]
            raise BrokenPromiseError(Promise.AT_MOST_ONCE, f"{one} and {other}")

        runs = self._cluster.job_runs()
        self._expected.check_jobs(runs)
        self._expected.check_stops(runs)
        self._expected.check_stops((c.namespec, at_s) for c, at_s in observer.started_s.items())

        ended = self._redis - observer.copies()
        if ended and not self._expected.may_redis_restart:
            raise BrokenPromiseError(Promise.NO_HARM, f"{min(ended)} has ended")

    def inspect(self) -> None:
        """Return when `status --check` passes and is right, after any repairs that this needs."""
        self._failed_hints.clear()
        warnings = ""
        for wait_s in REPAIR_WAITS_S:
            if warnings:
                self._repair(warnings)
            warnings = self._lasting_warnings(wait_s)
            if not warnings:
                break
        else:
            raise BrokenPromiseError(Promise.REPAIR, warnings)

        self.check_schedules(since_s=time.time() - JOB_GAP_S)
        self.check_history()
        copies = self._cluster.observer.copies()
        self._redis = {each for each in copies if each.namespec.endswith(":redis")}
        self._expected.has_started(each.namespec for each in copies)  # whatever was undecided
        self._expected.drop_unused_requests(self._cluster.job_runs())
        self._expected.may_redis_restart = False
        self._expected.is_calm = True

    def cut_power(self) -> None:
        """After an inspection, cut the power of the shop's host, and wait for the failover."""
        host = self._serving_host()
        if not host or not self._expected.must_serve():
            return

        began_s = time.monotonic()
        self._expected.may_redis_restart = True
        self._expected.is_calm = False

        def has_alerted() -> bool:
            messages = self._cluster.pager.since(began_s)
            return any(host in each.text and not each.is_end for each in messages)

        with self._cluster.switched_off(host):
            if not self._happens(self._serving_host):
                raise BrokenPromiseError(Promise.FAILOVER, f"no other host serves {host}'s release")
            if not self._happens(has_alerted):
                raise BrokenPromiseError(Promise.ALERTS, f"no alert for the power cut of {host}")

        self._expected.loaded.add(self._expected.files[host])
        self.inspect()

    def check_end_of_alerts(self) -> None:
        """After an inspection, wait until the webhook has received the end of every alert."""
        messages = self._cluster.pager.messages
        if not self._happens(lambda: not open_alerts(messages)):
            raise BrokenPromiseError(Promise.ALERTS, f"{open_alerts(messages)} did not end")

    def check_schedules(self, since_s: float) -> None:
        """Wait until each job that is due every minute has run after a POSIX time."""

        def overdue() -> list[str]:
            recent = {job for job, at_s in self._cluster.job_runs() if at_s > since_s}
            return sorted(self._expected.must_run_every_minute() - recent)

        if not self._happens(lambda: not overdue(), within_s=JOB_GAP_S):
            raise BrokenPromiseError(Promise.SCHEDULE, f"{overdue()} did not run")

    def _happens(self, condition: Callable[[], object], within_s: float = RECOVERY_S) -> bool:
        until_s = time.monotonic() + within_s
        while not condition():
            if time.monotonic() > until_s:
                return False
            self.check_history()
            pause(POLL_S / 2)
        return True

    # --- status --check --------------------------------------------------------------------

    def _lasting_warnings(self, wait_s: float) -> str:
        """Return '' as soon as the check passes rightly, or its output if it fails after a time."""
        began_s = time.monotonic()
        unsettled_s = began_s
        host = self._rng.choice(HOSTS)
        while True:
            before = self._cluster.observer.copies()
            pause(POLL_S)
            self.check_history()
            differences = list(self._differences(before))
            if not self._cluster.seems_settled(host):
                differences.append("a start, a stop or an update does not end")
                unsettled_s = time.monotonic()

            waited_s = time.monotonic() - began_s
            is_unnoticed = time.monotonic() > unsettled_s + NOTICE_S
            if differences and waited_s < wait_s and not is_unnoticed:
                continue

            result = self._cluster.query(host, "supvisors status --check")
            if result.status != 0:
                return result.output.strip() or f"exit status {result.status}"
            if not differences:
                return ""

            # The check also passes during a start or an update, so give those time to end.
            if is_unnoticed or waited_s > wait_s + RECOVERY_S:
                raise BrokenPromiseError(Promise.CHECK, "; ".join(differences))

    def _differences(self, before: set[Copy]) -> Iterator[str]:
        copies = self._cluster.observer.copies()
        yield from self._expected.differences(copies)
        yield from (f"{copy} has just started or ended" for copy in copies ^ before)
        if self._expected.must_serve() and not self._serving_host():
            yield "the shop accepts no order with the last successful release"

        path = self._cluster.last_health_request()
        if not self._expected.allows_last_health_request(path):
            yield f"the liveness check of the last successful release has not replaced {path}"

    def _serving_host(self) -> str:
        """Return the host that accepts orders with an expected release, or ''."""
        copies = self._cluster.observer.copies()
        for release in self._expected.servable():
            web = next(each for each in release.programs() if each.namespec.endswith(":web"))
            for copy in copies:
                is_of_release = (copy.namespec, copy.version) == (web.namespec, web.version)
                address = release.group.get("floating_address", copy.host)
                if is_of_release and self._cluster.order(address) == copy.host:
                    return copy.host
        return ""

    # --- repairs ---------------------------------------------------------------------------

    def _repair(self, warnings: str) -> None:
        """Deploy the correct file on all hosts, and run the commands that the warnings suggest."""
        expected = self._expected
        expected.is_calm = False
        self._cluster.comment("repair, because 'supvisors status --check' fails")
        for host in HOSTS:
            if expected.files[host] is not expected.correct:
                self._cluster.install(host, expected.correct)
                expected.files[host] = expected.correct

        if expected.loaded != {expected.correct} or "cluster update" in warnings:
            Operator(self._cluster, expected, self._rng).cluster_update()
            warnings = self._cluster.query(HOSTS[0], "supvisors status --check").output

        for command, host in dict.fromkeys(_QUOTED_COMMAND.findall(warnings)):
            self._follow_hint(command, host if host in HOSTS else HOSTS[0])

    def _follow_hint(self, command: str, host: str) -> None:
        _, subcommand, *arguments = command.split()
        if subcommand not in _REPAIRS:
            return

        # All hosts are on during an inspection, even if one has not reconnected yet.
        if "--confirm-off" in arguments:
            return

        self.check_history()
        expected = self._expected
        programs = {each for argument in arguments for each in expected.named(argument)}
        if subcommand in ("start", "restart"):
            expected.may_start(programs)
            for job in programs.intersection(arguments):
                expected.requests_s[job].append(time.time())
        if subcommand in ("restart", "conciliate", "move"):
            expected.may_redis_restart |= any(each.endswith(":redis") for each in programs)

        result = self._cluster.run(host, command.replace("HOST", host))

        # A hint can fail once, because it needs another repair first or has just become obsolete.
        if result.status != 0 and command in self._failed_hints:
            raise BrokenPromiseError(Promise.REPAIR, f"'{command}' keeps failing: {result.output}")
        if result.status != 0:
            self._failed_hints.add(command)
        elif subcommand in ("start", "restart"):
            expected.has_started(programs)
