"""Passes `supervisorctl start` to the master if the program's application has `failover`.

`FailoverPolicy` decides which starts this host may perform or request. This module sends a request
and waits for its result. Its generators yield whenever they wait, and Supervisor polls them.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Generator
from typing import Final

from supervisor.http import NOT_DONE_YET
from supervisor.xmlrpc import Faults, RPCError

from supvisors.domain.runs import Phase
from supvisors.plugin.control.process_hooks import ProcessHooks
from supvisors.plugin.control.run_control import RunControl
from supvisors.plugin.rpc.callers import is_local
from supvisors.plugin.rpc.forwarding import PendingCalls
from supvisors.plugin.rpc.responses import fault_text
from supvisors.supervision.runs.conditions import Rejection

#: How long a start waits for an agent and a master, and for the master's command.
CLUSTER_WAIT_S: Final = 10.0
#: How long a rejected request is repeated. The same command may be starting a requirement.
REPEAT_S: Final = 3.0
POLL_S: Final = 0.1

_Steps = Generator[None, None, None]


class FailoverStart:
    """One call of `startProcess` for a program whose host the master chooses.

    Args:
        start_here: performs the call on this host.
        wait: the call returns only when the program has started.
    """

    def __init__(
        self,
        runs: RunControl,
        calls: PendingCalls,
        hooks: ProcessHooks,
        start_here: Callable[[], object],
        *,
        wait: bool,
    ) -> None:
        self._runs = runs
        self._tracker = runs.tracker
        self._policy = runs.tracker.failover
        self._calls = calls
        self._hooks = hooks
        self._name = hooks.namespec
        self._spawns = hooks.spawns
        self._start_here = start_here
        self._wait = wait

    def begin(self) -> object:
        """Return True or a deferred response, or raise `RPCError`, as `startProcess` does."""
        steps = self._steps()

        def poll() -> object:
            return next(steps, True) or NOT_DONE_YET

        poll.delay = POLL_S  # type: ignore[attr-defined]
        return poll if poll() is NOT_DONE_YET else True

    def _steps(self) -> _Steps:
        yield from _until(lambda: not self._policy.awaits_master(self._name), CLUSTER_WAIT_S)
        if self._policy.may_ask_master(is_trusted=not is_local()):
            yield from self._start_by_request()
        elif not self._tracker.conditions.has_master:
            yield from self._start_in_place()
        elif self._policy.withdraw_stop(self._name):
            yield from self._await_command()
        else:  # the same script may be restarting the program on its host
            settled = (None, Rejection.ELSEWHERE)
            yield from _until(
                lambda: self._policy.why_not_in_place(self._name) in settled, CLUSTER_WAIT_S
            )
            yield from self._start_in_place()

    def _start_by_request(self) -> _Steps:
        try:
            yield from self._ask_master()
        except RPCError as error:
            if error.code == Faults.ALREADY_STARTED:
                # The request may have overtaken the report of this host's stop.
                if not self._policy.withdraw_stop(self._name):
                    raise
                yield from self._await_command()
            elif error.code == Faults.ABNORMAL_TERMINATION or self._was_spawned():
                raise self._runs.start_fault(fault_text(error)) from None
            else:
                yield from self._start_in_place(fault_text(error))

    def _ask_master(self) -> _Steps:
        deadline_s = time.monotonic() + REPEAT_S
        params = ("", self._name, "", self._wait)
        while True:
            try:
                response = self._calls.forward("start_process", params, self._wait, "operate")
                yield from _until_done(response)
                return
            except RPCError as error:
                is_rejected = error.code in (Faults.FAILED, Faults.BAD_NAME)
                if not is_rejected or time.monotonic() >= deadline_s:
                    raise
            yield from _until(lambda: False, POLL_S)

    def _start_in_place(self, problem: str = "") -> _Steps:
        """Start without a request to the master, or after its rejection with `problem`."""
        rejection = self._policy.why_not_in_place(self._name)
        if rejection is None:
            yield from _until_done(self._start_here())
            return
        self._policy.withdraw_stop(self._name)  # so that the master starts it as soon as it can
        if problem:
            raise self._runs.start_fault(problem)
        raise self._runs.fault(self._hooks, rejection)

    def _await_command(self) -> _Steps:
        """Wait for the start that follows a withdrawn stop; raise `RPCError` without one here."""
        yield from _until(self._is_placed, CLUSTER_WAIT_S)
        while self._wait and self._phase() is Phase.STARTING:
            yield
        if self._phase() is Phase.START_FAILED or not self._is_placed():
            text = f"{self._name} has not started yet. Hint: run 'supvisors why {self._name}'"
            raise self._runs.start_fault(text)
        if not self._was_spawned():
            raise RPCError(Faults.ALREADY_STARTED, self._name)

    def _phase(self) -> Phase | None:
        run = self._tracker.run(self._name)
        return run.phase if run is not None else None

    def _was_spawned(self) -> bool:
        return self._hooks.spawns != self._spawns

    def _is_placed(self) -> bool:
        return self._was_spawned() or bool(self._tracker.instruction(self._name).assigned_to)


def _until(condition: Callable[[], bool], limit_s: float) -> _Steps:
    deadline_s = time.monotonic() + limit_s
    while not condition() and time.monotonic() < deadline_s:
        yield


def _until_done(response: object) -> _Steps:
    while callable(response) and response() is NOT_DONE_YET:
        yield
