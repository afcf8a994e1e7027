"""Starts and stops that go straight to a supervisord, without an assignment.

These are `start --here`, the stop of an unmanaged program, and the stop or restart of one
duplicate. The master learns of them from the reports, as it does of `supervisorctl`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial

from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.cluster.peer_rpc import PeerCalls
from supvisors.core.explain import check_texts, hints
from supvisors.core.explain.cause_texts import process_cause
from supvisors.core.operators.waiting import LIMIT_S
from supvisors.core.protocol.messages import CallResult, RpcAction
from supvisors.core.protocol.records import Cause, CauseKind, DesiredState
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.domain.model import FAILED_HEALTH, AddressState
from supvisors.domain.runs import Phase, Run


@dataclass(slots=True)
class _Target:
    """One target of a direct start or stop: a process on one host.

    Attributes:
        before: its last run when the command was sent.
        response: the response of its supervisord, or None until it arrives.
    """

    namespec: str
    address: Address
    before: Run | None
    response: CallResult | None = None


@dataclass(slots=True)
class _Command:
    """A start or stop that was sent straight to supervisords and has not finished yet.

    Attributes:
        arguments: those of a start, until they are stored.
    """

    is_start: bool
    parts: list[_Target]
    waits: bool
    deadline_s: float
    done: Callable[[CallResult], None]
    arguments: str


class DirectCommands:
    """Sends starts and stops straight to supervisords, bypassing the master, and awaits results.

    Attributes:
        awaiting_arguments: the IDs of the commands whose extra arguments this host stores as soon
            as the master has accepted them.
    """

    def __init__(self, shared: Shared, calls: PeerCalls, desired: DesiredStates) -> None:
        self._clock = shared.clock
        self._processes = shared.processes
        self._reports = shared.reports
        self._calls = calls
        self._desired = desired
        self._commands: list[_Command] = []
        self.awaiting_arguments: set[str] = set()

    def send(
        self,
        targets: Iterable[tuple[str, Address]],
        done: Callable[[CallResult], None],
        *,
        is_start: bool,
        waits: bool,
        cause: Cause,
        arguments: str = "",
    ) -> None:
        """Start or stop processes, given as namespec and host, and call `done` once.

        Args:
            waits: until they are ready or have ended, and not only until supervisord has responded.
            cause: the text for events.
        """
        parts = [_Target(name, address, self._run(name, address)) for name, address in targets]
        deadline_s = self._clock.now + LIMIT_S
        self._commands.append(_Command(is_start, parts, waits, deadline_s, done, arguments))

        for part in parts:
            action: RpcAction = "start" if is_start else "stop"
            on_response = partial(setattr, part, "response")
            self._calls.call(
                part.address,
                action,
                part.namespec,
                arguments,
                on_response,
                cause=process_cause(cause),
                command=cause,
            )

    def respond(self) -> None:
        """Complete the commands that have finished or timed out. Called at least at every tick."""
        for command in list(self._commands):
            result = self._result(command)
            if result is None and self._clock.now >= command.deadline_s:
                names = ", ".join(part.namespec for part in command.parts)
                text = f"{names}: timed out after {LIMIT_S:.0f} s. Hint: check the process log"
                result = CallResult("", "FAILED", text)
            if result is not None:
                self._commands.remove(command)
                command.done(result)

    def _run(self, namespec: str, address: Address) -> Run | None:
        report = self._reports.of(namespec).get(address.name)
        return report.run if report is not None else None

    def _result(self, command: _Command) -> CallResult | None:
        responses = [part.response for part in command.parts if part.response is not None]
        if len(responses) < len(command.parts):
            return None

        ignored = ("",) if command.is_start else ("", "NOT_RUNNING")
        if faults := [response for response in responses if response.fault not in ignored]:
            text = "; ".join(dict.fromkeys(response.text for response in faults))
            return CallResult("", faults[0].fault, text)

        result_of = self._start_result if command.is_start else self._stop_result
        results = [result_of(command, part) for part in command.parts]
        if command.arguments and all(self._is_new(part) for part in command.parts):
            self._store_arguments(command)

        if None in results:
            return None
        text = "; ".join(filter(None, results))
        return CallResult("", "ABNORMAL_TERMINATION" if text else "", text)

    def _is_new(self, part: _Target) -> bool:
        """Return whether the process has been started again since the command was sent."""
        run = self._run(part.namespec, part.address)
        before = part.before
        if run is None or before is None:
            return run is not before
        return (run.incarnation, run.run_id) != (before.incarnation, before.run_id)

    def _start_result(self, command: _Command, part: _Target) -> str | None:
        """Return '' if a start succeeded, an error if it failed, or None while it is pending."""
        run = self._run(part.namespec, part.address)
        if run is None or not self._is_new(part):
            return None

        if not command.waits or run.phase is Phase.COMPLETED:
            return ""
        if run.has_started and not run.awaits_readiness:
            return ""

        rule = self._processes.program_rule(part.namespec)
        info = self._processes.info_at(part.namespec, part.address.name)
        hint = f". Hint: {hints.see_errors(info, part.address.name)}" if info is not None else ""
        if run.health in FAILED_HEALTH:
            missed = check_texts.missed_readiness(rule, run)
            return f"{part.namespec} keeps running, but {missed}{hint}"
        if run.is_alive:
            return None
        if run.awaits_readiness:
            return (
                f"{part.namespec} ended before {check_texts.readiness_check(rule)} had passed{hint}"
            )
        return f"{part.namespec} is {'FATAL' if run.phase is Phase.START_FAILED else 'STOPPED'}"

    def _stop_result(self, command: _Command, part: _Target) -> str | None:
        run = self._run(part.namespec, part.address)
        if not command.waits or run is None or not run.is_alive or self._is_new(part):
            return ""
        if part.address.state is AddressState.RUNNING or part.address.is_orphaned:
            return None
        return f"{part.address.name} became unreachable before {part.namespec} had stopped"

    def _store_arguments(self, command: _Command) -> None:
        """Save a command's extra arguments as desired state, so that later starts use them too.

        Call this only after the new run is reported, so that the record has the later timestamp.
        """
        cause = Cause(self._desired.new_timestamp(), CauseKind.START, arguments=command.arguments)
        self._desired.write([DesiredState(p.namespec, arguments=cause) for p in command.parts])
        command.arguments = ""
