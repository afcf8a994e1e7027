"""The warnings about processes, in sentences.

Must not touch: what is done about it (`deployment.py`, `repair.py`).
Invariants: each sentence says since when, why, and what to type; nothing is said of what a plan
sees to, nor of what an operator wants stopped, unless an application that runs needs it.
Tests: tests/core/test_process_diagnosis.py.
"""

from __future__ import annotations

from collections.abc import Iterator

from supvisors.core.clock import NS_PER_S
from supvisors.core.cluster.diagnosis import lasting
from supvisors.core.cluster.intent_scope import is_held
from supvisors.core.cluster.intents import HELD
from supvisors.core.orchestration.prerequisites import NEVER_RAN
from supvisors.core.orchestrator import Orchestrator
from supvisors.core.shared import Shared
from supvisors.core.state import crash_loop, history
from supvisors.core.state.address import Address
from supvisors.core.state.application_table import is_missing
from supvisors.core.state.process import Process
from supvisors.core.view import Why
from supvisors.model import AddressState, ProcessInfo, ProcessState


class ProcessDiagnosis:
    """Looks at all processes when an operator asks."""

    def __init__(self, shared: Shared, orchestrator: Orchestrator) -> None:
        self._clock = shared.clock
        self._processes, self._orchestrator, self._publisher = (
            shared.processes,
            orchestrator,
            shared.publisher,
        )

    def warnings(self) -> Iterator[str]:
        """Yield a sentence for each process that is not as it should be, by name."""
        failing = {
            status.application_name
            for status in self._publisher.applications()
            if status.major_failure or status.minor_failure
        }
        for process in self._processes:
            if process.in_conflict:
                yield self._too_often(process)
            elif process.present:
                if not (process.managed and process.rule.single):
                    yield from self._copies(process)
            elif self._is_amiss(process, process.group in failing):
                yield self._missing(process)
        yield from sorted(self._crash_loops())

    def _crash_loops(self) -> Iterator[str]:
        """Yield a warning for each address on which a process keeps crashing and restarting."""
        for (process, address), crashes in self._processes.crashes.items():
            name = process.namespec
            info = process.infos[address]
            is_restarted = process.is_alive_at(address) or (
                not process.alive and self._orchestrator.plans.covers(name)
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

    # --- what is wrong ---------------------------------------------------------------------

    def _is_amiss(self, process: Process, is_failing: bool) -> bool:
        """Tell whether a process that runs nowhere should not be so.

        Args:
            is_failing: its application runs, and lacks something.
        """
        status, rule = process.status, process.rule
        if status is None or process.newest is None:
            return False
        if self._orchestrator.plans.covers(process.namespec):
            return False
        is_lacking = process.managed and is_failing and is_missing(status, rule)
        intents = self._orchestrator.intents
        wanted = intents.wanted(process.namespec)
        if is_held(process, intents):
            return is_lacking and rule.required
        if status.state is ProcessState.FATAL:
            return True
        if process.managed and _has_crashed(process.infos[process.newest]):
            return True
        if status.state not in NEVER_RAN:
            return False
        if wanted == "started":
            return process.managed and not rule.wait_exit
        by_itself = self._processes.rule_of(process.group).start_sequence > 0
        return process.managed and rule.start_sequence > 0 and (by_itself or is_lacking)

    # --- in words --------------------------------------------------------------------------

    def _too_often(self, process: Process) -> str:
        """Say where a process runs of which there shall be one."""
        awake = process.awake
        # in the order that conciliation uses
        oldest, *_, newest = sorted(awake, key=lambda a: (a.here_ms(process.infos[a].event_ns), a))
        age = lasting(self._age_s(newest, process.infos[newest].event_ns))
        where = " and ".join(a.name for a in awake)
        return (
            f"{process.namespec} has been running on {where} for {age}, but its rule allows only "
            "one copy. Check which copy is in service, then run 'supvisors conciliate STRATEGY'. "
            f"INFANTICIDE keeps the oldest copy (on {oldest.name}), which undoes a mistaken start. "
            f"SENICIDE keeps the newest copy (on {newest.name}) and stops the one that ran before. "
            "RESTART stops all copies and starts one. STOP stops all copies. "
            "RUNNING_FAILURE stops all copies and applies the running_failure_strategy of the rule"
        )

    def _copies(self, process: Process) -> Iterator[str]:
        """Yield where a process that runs elsewhere too has failed, or lacks."""
        name = process.namespec
        if self._orchestrator.intents.is_held(name):
            return
        lacking = [a for a in process.infos if a not in process.present]
        there = [a for a in sorted(lacking) if a.state is AddressState.RUNNING]
        wanted = self._orchestrator.copies.lacking(process) if there else []
        for address in there:
            info, where = process.infos[address], address.name
            cure = f"to start it, run 'supvisors start {name} --here' on that host"
            if info.state is ProcessState.FATAL or (process.managed and _has_crashed(info)):
                since = lasting(self._age_s(address, info.event_ns))
                state = f"{info.state.name} on {where} for {since}"
                yield f"{name} is {state}: {history.why(info)}. Hint: {cure}"
            elif address in wanted and not self._orchestrator.plans.covers(name):
                yield from self._lacking(process, where, cure)

    def _lacking(self, process: Process, where: str, cure: str) -> Iterator[str]:
        """Yield why an address has no copy, but that an operator stopped one that may lack."""
        name = process.namespec
        if self._orchestrator.intents.is_held_at(name, where) and not process.rule.required:
            return
        why = self._orchestrator.why(name)
        refused = dict(why.places)[where] if why is not None else ""
        reason = f", because {where} {refused}" if refused else ""
        yield (
            f"{name} is not running on {where}, although its rule requires a copy there{reason}. "
            f"Hint: {cure}"
        )

    def _missing(self, process: Process) -> str:
        """Say why a process that shall run does not."""
        why = self._orchestrator.why(process.namespec)
        assert why is not None, f"{process.namespec} has no status"
        address = process.newest
        assert address is not None, f"no address knows {process.namespec}"
        lost, info = process.forced.get(address), process.infos[address]
        since = ""
        if lost is not None:
            since = f" for {lasting((self._clock.wall_ns - lost.since_ns) / NS_PER_S)}"
        elif info.event_ns:
            since = f" for {lasting(self._age_s(address, info.event_ns))}"
        reason, cure = self._reason(process, address, why), _cure(process, why)
        if why.awaited is not None:
            reason, cure = (
                why.awaited.words,
                (f"run 'supvisors start {process.group}' to start the application"),
            )
            if why.awaited.state == "disabled":
                enable = f"'supvisors enable {why.awaited.namespec}'"
                cure = f"run {enable}, then 'supvisors start {process.group}'"
        return f"{process.namespec} is {why.status.state.name}{since}: {reason}. Hint: {cure}"

    def _reason(self, process: Process, address: Address, why: Why) -> str:
        info, where = process.infos[address], address.name
        if why.decided:
            return why.decided
        if why.wanted is not None and why.wanted.wanted in HELD:
            return f"{why.wanted.wanted} by an operator on {why.wanted.by}"
        if address in process.forced:
            return f"its host {where} was lost"
        if info.state not in NEVER_RAN:
            return f"{history.why(info)}, on {where}"
        if all(refused for _, refused in why.places):
            return "no host can run it: " + ", ".join(f"{name} {no}" for name, no in why.places)
        said = history.why(info)
        return f"{said}, on {where}" if said and info.event_ns else "it was not started"

    def _age_s(self, address: Address, date_ns: int) -> float:
        """Return how long ago a date by the clock of an address was."""
        return (self._clock.wall_ns - date_ns) / NS_PER_S + address.ahead_ms / 1000


def _has_crashed(info: ProcessInfo) -> bool:
    """Tell whether a program ended as it should not, and Supervisor leaves it at that."""
    return info.state is ProcessState.EXITED and not info.expected and not info.again


def _cure(process: Process, why: Why) -> str:
    name = process.namespec
    if why.wanted is not None and why.wanted.wanted == "disabled":
        return f"run 'supvisors enable {name}', then 'supvisors start {name}'"
    if all(refused for _, refused in why.places):
        return f"run 'supvisors why {name}' to see where it may run"
    return f"run 'supvisors start {name}' to start it, or 'supvisors why {name}' for details"
