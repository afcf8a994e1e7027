"""The warnings about processes. Each gives the problem, its duration, its cause and a hint.

A start or stop in progress causes no warning about a process that is down. Neither does a process
that an operator has stopped, unless a running application requires it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, Protocol

from supvisors.core.clock import NS_PER_S
from supvisors.core.cluster.diagnosis import format_duration
from supvisors.core.orchestration import explain
from supvisors.core.orchestration.progress import is_missing_replica
from supvisors.core.reconciler.model import FAILURES, IN_PROGRESS, Cluster, Outcome, Reason, State
from supvisors.core.rulebook import is_automatic
from supvisors.core.shared import Shared
from supvisors.core.state import crash_loop, history
from supvisors.core.state.address import Address
from supvisors.core.state.process import Process
from supvisors.core.view import HELD, Intent, SlotStatus, replica_name
from supvisors.model import FAILED_HEALTH, AddressState, HealthState, ProcessInfo, ProcessState

#: A warning names at most this many processes.
NAMES_MAX: Final = 5


class SlotViews(Protocol):
    """Read access to the state of programs, as needed to compute warnings about processes."""

    is_current: bool

    def cluster(self) -> Cluster: ...

    def outcomes(self, namespec: str) -> list[Outcome]: ...

    def intents(self) -> tuple[Intent, ...]: ...

    def split_applications(self) -> Iterator[tuple[str, list[str]]]: ...

    def status(self, cluster: Cluster, outcome: Outcome) -> SlotStatus: ...


class ProcessDiagnosis:
    """Computes the warnings about processes on demand."""

    def __init__(self, shared: Shared, views: SlotViews) -> None:
        self._clock = shared.clock
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._publisher = shared.publisher
        self._views = views

    def dead_supervisords(self) -> Iterator[str]:
        """Yield a warning for each supervisord that died without stopping its programs."""
        for address in self._addresses:
            if address.liveness.is_abandoned:
                yield (
                    f"the supervisord on {address.name} died and its agent is unreachable, so "
                    "programs that it left running may now run on another host too: start "
                    "supervisord there again, and it will adopt them"
                )
            if not address.is_orphaned:
                continue
            known = self._processes.known_to(address)
            names = [p.namespec for p in known if p.managed and address in p.present]
            what = f" (still running: {', '.join(names)})" if names else ""
            yield (
                f"the supervisord on {address.name} died without stopping its programs{what}; "
                "start supervisord there again, and it will adopt them"
            )

    def warnings(self) -> Iterator[str]:
        """Yield warnings about processes that are down, unhealthy, duplicated or not stopping."""
        failing = {
            status.application_name
            for status in self._publisher.applications()
            if status.major_failure or status.minor_failure
        }
        cluster = self._views.cluster()
        intents = {each.name: each for each in self._views.intents() if each.kind == "process"}
        unstopped: dict[str, list[str]] = {}
        for process in self._processes:
            name = process.namespec
            intent = intents.get(name)
            outcomes = self._views.outcomes(name)
            for address in process.awake if intents else ():
                own = intents.get(replica_name(name, address.name), intent)
                if own is not None and own.wanted == "stopped":
                    unstopped.setdefault(own.why, []).append(f"{name} on {address.name}")
            held = intent if intent is not None and intent.wanted in HELD else None
            yield from _failed_checks(process) if process.failed_checks else ()
            if process.in_conflict:
                yield self._conflict_warning(process)
            elif process.present:
                yield from self._running(cluster, process, outcomes, is_held=held is not None)
            elif not outcomes and held is None and self._needs_replicas(process):
                yield (
                    f"{name} runs nowhere, because no host that its rule allows has the program. "
                    f"Hint: see 'supvisors why {name}', and correct <addresses> in the rules"
                )
            elif found := self._down(cluster, process, outcomes, held, process.group in failing):
                yield f"{name} is {self._state(process)}: {found[0]}. Hint: {found[1]}"
        yield from (_still_running(why, copies) for why, copies in unstopped.items())
        yield from sorted(self._crash_loops())
        for name, places in self._views.split_applications():
            yield (
                f"{name} is split over {' and '.join(places)}, although its distribution keeps it "
                f"together. Its home is {places[0]}, where all further starts go. Hint: run "
                f"'supvisors restart {name}' to bring it together"
            )

    def _crash_loops(self) -> Iterator[str]:
        """Yield a warning for each address on which a process keeps crashing and restarting."""
        for (process, address), crashes in self._processes.crashes.items():
            name = process.namespec
            info = process.infos[address]
            is_restarted = process.is_alive_at(address) or (
                not process.alive and self._is_in_progress(self._views.outcomes(name))
            )
            if (
                is_restarted
                and address.state is AddressState.RUNNING
                and crash_loop.is_looping(crashes, info, self._age_s(address, info.event_ns))
            ):
                yield (
                    f"{name} is in a crash loop on {address.name}: "
                    f"{history.describe_exit(info.exit)}. Hint: run 'supvisors tail {name} "
                    f"--stderr --address {address.name}' to see its errors"
                )

    def _is_in_progress(self, outcomes: Sequence[Outcome]) -> bool:
        return self._views.is_current and any(o.status.state in IN_PROGRESS for o in outcomes)

    def _conflict_warning(self, process: Process) -> str:
        """Return the warning that a process runs on more hosts than its rule allows."""
        awake = process.awake
        # in the order that conciliation uses
        oldest, *_, newest = sorted(
            awake, key=lambda a: (a.to_local_ms(process.infos[a].event_ns), a)
        )
        age = format_duration(self._age_s(newest, process.infos[newest].event_ns))
        where = " and ".join(a.name for a in awake)
        return (
            f"{process.namespec} has been running on {where} for {age}, but its rule allows only "
            "one copy. Check which copy is in service, then run 'supvisors conciliate --keep HOST "
            f"{process.namespec}', or 'supvisors conciliate STRATEGY' for all conflicts. "
            f"INFANTICIDE keeps the oldest copy (on {oldest.name}), which undoes a mistaken start. "
            f"SENICIDE keeps the newest copy (on {newest.name}) and stops the one that ran before. "
            "RESTART stops all copies and starts one. STOP stops all copies. "
            "RUNNING_FAILURE stops all copies and applies the running_failure_strategy of the rule"
        )

    def _running(
        self, cluster: Cluster, process: Process, outcomes: Sequence[Outcome], *, is_held: bool
    ) -> Iterator[str]:
        """Yield the warnings about a process that runs: overdue stops, and missing copies."""
        name = process.namespec
        for outcome in outcomes:
            if outcome.status.reason is Reason.STOP_OVERDUE:
                status = self._views.status(cluster, outcome)
                yield f"{name} is {self._state(process)}: {status.text}. Hint: {status.hint}"
        if is_held or (process.managed and process.rule.single):
            return
        by_host = {outcome.slot.replica: outcome for outcome in outcomes}
        for address in self._addresses.of(process.absent):
            if address.state is not AddressState.RUNNING:
                continue
            info = process.infos[address]
            where = address.name
            replica = by_host.get(where)
            fix = f"to start it, run 'supvisors start {name} --address {where}'"
            if info.state is ProcessState.FATAL or (process.managed and _has_crashed(info)):
                since = format_duration(self._age_s(address, info.event_ns))
                state = f"{info.state.name} on {where} for {since}"
                yield f"{name} is {state}: {history.why(info)}. Hint: {fix}"
            elif replica is not None and _is_lacking(cluster, replica):
                yield (
                    f"{name} is not running on {where}, although its rule requires a copy there: "
                    f"{self._views.status(cluster, replica).text}. Hint: {fix}"
                )

    def _needs_replicas(self, process: Process) -> bool:
        """Return whether the rules start a program automatically on each allowed host."""
        is_started = is_automatic(self._processes.rules, process.group, process.name)
        return is_started and not process.rule.single and self._views.is_current

    def _down(
        self,
        cluster: Cluster,
        process: Process,
        outcomes: Sequence[Outcome],
        held: Intent | None,
        is_failing: bool,
    ) -> tuple[str, str] | None:
        """Return the reason and the fix if a process runs nowhere although it should.

        Args:
            held: the command that has stopped or disabled it.
            is_failing: its application runs, and has a failure.
        """
        name = process.namespec
        address = process.newest
        if address is None or process.status is None or self._is_in_progress(outcomes):
            return None
        share = process.counted
        is_needed = process.managed and is_failing and share is not None and share.is_major_failure
        fix = f"run 'supvisors start {name}' to start it, or 'supvisors why {name}' for details"
        if held is not None:
            if held.wanted == "disabled":
                fix = f"run 'supvisors enable {name}', then 'supvisors start {name}'"
            return (f"{held.wanted} by an operator on {held.by}", fix) if is_needed else None

        info = process.infos[address]
        reported = f"{history.why(info)}, on {address.name}"
        # Hosts that its rule does not allow may still have it, so that it is still listed.
        is_removed = all(each.status.reason is Reason.PROGRAM_REMOVED for each in outcomes)
        is_absent = all(each.status.state is State.ABSENT for each in outcomes)
        for outcome in outcomes if process.managed else ():
            state = outcome.status.state
            reason = outcome.status.reason
            if reason is Reason.CRASHED and info.state is not ProcessState.STOPPED:
                return f"{reported}. Not restarted {explain.failure_policy(process.rule)}", fix
            is_in_sequence = process.rule.start_sequence > 0
            if (
                is_removed
                or state in FAILURES
                or state in (State.STARTABLE, State.WAITING)
                or (reason is Reason.HOST_DRAINED and is_absent)
                or (reason is Reason.HALTED and is_in_sequence)
                or (reason is Reason.NOT_REQUESTED and is_in_sequence and is_failing)
                or (is_needed and state is not State.ABSENT)
            ):
                status = self._views.status(cluster, outcome)
                return status.text, status.hint or fix
        if process.status.state is not ProcessState.FATAL:
            return None
        if address in process.forced:
            reported = f"its host {address.name} was lost"
        elif process.forced and info.state is not ProcessState.FATAL:
            reported = f"its host {min(process.forced).name} was lost"
        return process.decision or reported, fix

    def _state(self, process: Process) -> str:
        """Return the state of a process, and for how long it has had it if that is known."""
        address = process.newest
        assert address is not None, f"no host has {process.namespec}"
        assert process.status is not None, f"{process.namespec} has no status"
        state = process.status.state.name
        lost = process.forced.get(address)
        if lost is not None:
            return (
                f"{state} for {format_duration((self._clock.wall_ns - lost.since_ns) / NS_PER_S)}"
            )
        event_ns = process.infos[address].event_ns
        return (
            f"{state} for {format_duration(self._age_s(address, event_ns))}" if event_ns else state
        )

    def _age_s(self, address: Address, timestamp_ns: int) -> float:
        """Return the age of a timestamp that was taken with the clock of a host."""
        return (self._clock.wall_ns - timestamp_ns) / NS_PER_S + address.ahead_ms / 1000


def _failed_checks(process: Process) -> Iterator[str]:
    """Yield a warning for each host on which a process is LATE or UNHEALTHY."""
    name = process.namespec
    for address, health in sorted(process.health.items()):
        if health.state not in FAILED_HEALTH:
            continue
        state = f"{process.infos[address].state.name} ({health.state.name.lower()})"
        reason = f": {health.reason}" if health.reason else ""
        fix = f"run 'supvisors tail {name} --stderr --address {address.name}' to see its errors"
        if health.state is HealthState.LATE:
            fix += ", or raise 'within' in its readiness check if it needs more time"
        yield f"{name} is {state} on {address.name}{reason}. Hint: {fix}"


def _has_crashed(info: ProcessInfo) -> bool:
    """Return whether a program exited unexpectedly, and Supervisor does not restart it."""
    return info.state is ProcessState.EXITED and not info.expected and not info.again


def _is_lacking(cluster: Cluster, outcome: Outcome) -> bool:
    """Return whether a replica is missing, except for an optional one that an operator stopped."""
    host = cluster.host(outcome.slot.replica)
    status = outcome.status
    is_stopped = status.state in (State.STOPPED, State.STOPPED_BY_OPERATOR)
    is_intended = is_stopped and status.reason is Reason.NONE and not outcome.slot.rule.required
    return is_missing_replica(outcome) and host.drain is None and not is_intended


def _still_running(why: str, copies: Sequence[str]) -> str:
    names = ", ".join(copies[:NAMES_MAX])
    if len(copies) > NAMES_MAX:
        names += f" and {len(copies) - NAMES_MAX} more"
    return (
        f"still running although recorded as stopped ({why}): {names}. Hint: if 'supvisors plans' "
        "shows no stop in progress, run 'supvisors stop' again, or 'supvisors start' to undo it"
    )
