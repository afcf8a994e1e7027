"""The state that the operator may expect after the commands so far, and its checks.

The expectations follow only from the operator's files, commands and exit statuses. If these leave
a result open, as when a stop overlaps a start, both results are accepted.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from datetime import UTC, datetime
from enum import StrEnum
from typing import Final

from cronsim import CronSim

from tests.stress.chaos.random_operator.cluster import HOSTS
from tests.stress.chaos.random_operator.observer import Copy
from tests.stress.chaos.random_operator.releases import EVERY_MINUTE, POOL_SIZE, UNMANAGED, Release

#: A job has logged its run within this time after the master has started it.
JOB_START_S: Final = 10.0


class Promise(StrEnum):
    AT_MOST_ONCE = "nothing self-fenced runs twice"
    JOBS = "a job runs only when due or requested"
    SCHEDULE = "a due job runs if status --check passes"
    STOP_HOLDS = "a stopped program stays stopped"
    NO_HARM = "Redis keeps its PID"
    EXIT_STATUS = "the exit status is true"
    CHECK = "the shop serves if status --check passes"
    FAILOVER = "the shop survives a power cut if status --check passes"
    REPAIR = "correct files and the hints repair the cluster"
    ALERTS = "the webhook agrees with the cluster"


class BrokenPromiseError(AssertionError):
    """The clients, the programs or the webhook have seen something that must not happen."""

    def __init__(self, promise: Promise, detail: str) -> None:
        super().__init__(f"{promise}: {detail}")


def group_of(namespec: str) -> str:
    return namespec.partition(":")[0]


class Expectations:
    """The operator's knowledge of the cluster. Times are POSIX times.

    Attributes:
        releases: all that were written, by their numbers.
        correct: the latest good release.
        files: the release in each host's file.
        loaded: the last successful release, and those that a host may have loaded since.
        superseded: those of `loaded` that remain only on hosts that have missed an update.
        stopped_s: for each program that must not run, since when.
        undecided: the programs that may run or not.
        pool_sizes: for each pool, the numbers of processes that it may be scaled to.
        requests_s: for each job, the times of the commands that may run it.
        drained: the hosts that may be drained.
        may_redis_restart: an action since the last inspection explains a restart of Redis.
        is_calm: nothing has happened since the cluster has passed an inspection.
    """

    def __init__(self, first: Release, now_s: float) -> None:
        self.releases = [first]
        self.correct = first
        self.files = dict.fromkeys(HOSTS, first)
        self.loaded = {first}
        self.superseded: set[Release] = set()
        self.stopped_s: dict[str, float] = {}
        self.undecided: set[str] = set()
        self.pool_sizes: dict[str, set[int]] = defaultdict(lambda: {POOL_SIZE})
        self.requests_s: dict[str, list[float]] = defaultdict(list)
        self.drained: set[str] = set()
        self.may_redis_restart = True
        self.is_calm = False
        self._written_s = {first: now_s}
        self._replaced_s: dict[Release, float] = {}

    # --- the effects of actions ------------------------------------------------------------

    def add_release(self, release: Release, now_s: float) -> None:
        # The stop of an application also applies to a program that is added later.
        added = {each.namespec for each in release.programs()} - self._ever_defined()
        held_groups = set(map(group_of, (*self.stopped_s, *self.undecided)))
        self.undecided |= {each for each in added if group_of(each) in held_groups}

        self.releases.append(release)
        self._written_s[release] = now_s

    def named(self, name: str) -> set[str]:
        """Return the managed programs of any release that a name on a command line stands for."""
        managed = self._ever_defined() - {UNMANAGED}
        return {
            each for each in managed if name.removesuffix(":*") in ("all", each, group_of(each))
        }

    def may_start(self, namespecs: Iterable[str]) -> None:
        for namespec in namespecs:
            if self.stopped_s.pop(namespec, None) is not None:
                self.undecided.add(namespec)

    def may_stop(self, namespecs: Iterable[str]) -> None:
        self.undecided |= set(namespecs) - self.stopped_s.keys()

    def has_started(self, namespecs: Iterable[str]) -> None:
        self.undecided -= set(namespecs) & self._certainly_defined()

    def has_stopped(self, namespecs: Iterable[str], now_s: float) -> None:
        for namespec in set(namespecs) & self._certainly_defined():
            self.undecided.discard(namespec)
            self.stopped_s.setdefault(namespec, now_s)

    def has_deployed(self, release: Release, now_s: float) -> None:
        self.loaded = {release}
        self.superseded = set()

        # No other release can return, except that a repair installs the correct one again.
        for other in set(self.releases) - {release, self.correct}:
            self._replaced_s.setdefault(other, now_s)

        # The cluster may forget the stop of a program that no host defines.
        self.may_start(self.stopped_s.keys() - self._certainly_defined())

    # --- the expected processes ------------------------------------------------------------

    def schedules(self, namespec: str) -> set[str]:
        """Return all schedules that a program has had, which are none for a service."""
        programs = (each for release in self.releases for each in release.programs())
        return {each.schedule for each in programs if each.namespec == namespec and each.schedule}

    def must_run(self) -> set[str]:
        """Return the services that must be running once the cluster has settled."""
        held = {*self.stopped_s, *self.undecided}
        found = set()
        for namespec in self._certainly_defined() - held:
            group = group_of(namespec)
            lacks_redis = f"{group}:redis" in held
            may_be_surplus = _pool_index(namespec) >= min(self.pool_sizes[group])
            if not (lacks_redis or may_be_surplus or self.schedules(namespec)):
                found.add(namespec)
        return found

    def must_run_every_minute(self) -> set[str]:
        """Return the jobs that are due every minute, unless a stop may have suspended them."""
        jobs_by_release = [
            {each.namespec for each in release.programs() if each.schedule == EVERY_MINUTE}
            for release in self.loaded
        ]
        jobs = set.intersection(*jobs_by_release)
        return {job for job in jobs if self._is_fully_started(group_of(job))}

    def is_shop_intact(self) -> bool:
        """Return whether the whole shop runs calmly, and every host has only the correct file."""
        is_uniform = {*self.loaded, *self.files.values()} == {self.correct}
        return self.is_calm and is_uniform and self._is_fully_started(self.correct.shop)

    def servable(self) -> set[Release]:
        """Return the releases with which the shop may serve while `status --check` passes."""
        return self.loaded - self.superseded

    def must_serve(self) -> bool:
        """Return whether a client must reach the shop, under whichever name it runs."""
        held = {*self.stopped_s, *self.undecided}
        needed = ("redis", "web", "floating_address")
        return held.isdisjoint(f"{each.shop}:{name}" for each in self.loaded for name in needed)

    def allows_last_health_request(self, path: str) -> bool:
        """Return whether a path may be the last that a settled cluster's checks have requested.

        The edit of a check restarts nothing, so only its requests show that it has been loaded.
        """
        paths = {release.liveness_path for release in self.loaded}
        return path in paths or "" in paths or not self.must_serve()

    def differences(self, copies: Collection[Copy]) -> Iterator[str]:
        """Yield how the processes of all three hosts differ from the expected ones."""
        defined = {(p.namespec, p.version) for each in self.loaded for p in each.programs()}
        for copy in sorted(copies):
            is_surplus = _pool_index(copy.namespec) >= max(self.pool_sizes[group_of(copy.namespec)])
            if copy.namespec in self.stopped_s or is_surplus:
                yield f"{copy} should be stopped"
            elif (copy.namespec, copy.version) not in defined:
                yield f"{copy} is not of the last successful release"

        for namespec in sorted(self.must_run() | {copy.namespec for copy in copies}):
            hosts = sorted(copy.host for copy in copies if copy.namespec == namespec)
            if len(hosts) != (len(HOSTS) if namespec == UNMANAGED else 1):
                yield f"{namespec} runs on {', '.join(hosts) or 'no host'}"

    def _is_fully_started(self, group: str) -> bool:
        """Return whether no program that a group still has is stopped, or may be."""
        defined = {each.namespec for release in self.loaded for each in release.programs()}
        held = defined & {*self.stopped_s, *self.undecided}
        return group not in map(group_of, held)

    def _ever_defined(self) -> set[str]:
        return {each.namespec for release in self.releases for each in release.programs()}

    def _certainly_defined(self) -> set[str]:
        return set.intersection(*({p.namespec for p in each.programs()} for each in self.loaded))

    # --- the checks of past starts ---------------------------------------------------------

    def check_stops(self, starts: Iterable[tuple[str, float]]) -> None:
        """Raise `BrokenPromiseError` if one of the starts, by namespec and time, follows a stop."""
        for namespec, start_s in starts:
            if start_s > self.stopped_s.get(namespec, start_s):
                detail = f"{namespec} has started at {_clock(start_s)}"
                raise BrokenPromiseError(Promise.STOP_HOLDS, detail)

    def check_jobs(self, runs: Sequence[tuple[str, float]]) -> None:
        """Raise `BrokenPromiseError` unless each run has a due time or a request of its own."""
        self._reasons_for(runs)

    def drop_unused_requests(self, runs: Sequence[tuple[str, float]]) -> None:
        """Once the cluster has settled, keep an old request from excusing a later run."""
        used = self._reasons_for(runs)
        for namespec, times_s in self.requests_s.items():
            times_s[:] = [at_s for at_s in times_s if (namespec, at_s) in used]

    def _reasons_for(self, runs: Sequence[tuple[str, float]]) -> set[tuple[str, float]]:
        """Return the due times and requests that have caused the runs, with their namespecs."""
        used: set[tuple[str, float]] = set()
        for namespec, run_s in runs:
            # A run takes the latest due time. If it took an earlier one that has passed without a
            # run, the latest would remain, and excuse a run after the schedule has been replaced.
            due_times_s = sorted(self._due_times_s(namespec, run_s), reverse=True)
            reasons_s = [*due_times_s, *self.requests_s[namespec]]
            unused_s = [
                at_s for at_s in reasons_s if at_s <= run_s and (namespec, at_s) not in used
            ]
            if not unused_s:
                raise BrokenPromiseError(Promise.JOBS, f"{namespec} has run at {_clock(run_s)}")
            used.add((namespec, unused_s[0]))
        return used

    def _due_times_s(self, namespec: str, run_s: float) -> Iterator[float]:
        """Yield the due times that a run may serve. Only the last missed one is made up."""
        for schedule in self.schedules(namespec):
            releases = [
                release
                for release in self.releases
                if self._written_s[release] <= run_s
                and (namespec, schedule) in {(p.namespec, p.schedule) for p in release.programs()}
            ]
            if not releases:
                continue

            # A due run that waits for Redis may begin after its schedule has been replaced.
            since_s = min(self._written_s[each] for each in releases)
            until_s = max(self._replaced_s.get(each, math.inf) for each in releases)
            for before_s in run_s - JOB_START_S, run_s + 1:
                before = datetime.fromtimestamp(min(before_s, until_s), UTC)
                due_s = next(CronSim(schedule, before, reverse=True)).timestamp()
                if due_s >= since_s:
                    yield due_s


def _pool_index(namespec: str) -> int:
    """Return the number of a process in its pool, or -1 for another program."""
    return int(namespec.rpartition("_")[2]) if namespec.startswith("pool") else -1


def _clock(posix_s: float) -> str:
    return datetime.fromtimestamp(posix_s, UTC).astimezone().strftime("%X")
