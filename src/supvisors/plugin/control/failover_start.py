"""Passes `supervisorctl start` to the master if the program's application has `failover`.

`FailoverPolicy` decides which starts this host may perform or request. This module sends a request
and waits for its result. Its generators yield whenever they wait, and Supervisor polls them.

Scripts give the same command on every host, and expect it to succeed on each. It therefore succeeds
if the program runs on any host, or will start as soon as its requirements are met.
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
from supvisors.supervision.runs.failover import STOPPING_HOST_WAIT_S

#: How long a start waits for an agent and a master, and for the master's command.
CLUSTER_WAIT_S: Final = 10.0
#: The same if the start has had to start the agent, which must first find the other hosts.
ASSEMBLY_WAIT_S: Final = 30.0
#: How long a rejected request is repeated. The master may not have this host's last report yet.
REPEAT_S: Final = 3.0
POLL_S: Final = 0.1
#: How often a start that waits for another host checks that this host is still there.
HOST_POLL_S: Final = 2.0
#: The names of the states in which a host will not start anything soon; see `AddressState`.
_LOST_STATES: Final = ("SILENT", "ISOLATING", "ISOLATED")

_Steps = Generator[None, None, None]


class FailoverStart:
    """One call of `startProcess` for a program whose host the master chooses.

    Args:
        start_here: performs the call on this host.
        start_agent: starts the agent if it is stopped, and returns whether it was.
        wait: the call returns only when the program has started.
    """

    def __init__(
        self,
        runs: RunControl,
        calls: PendingCalls,
        hooks: ProcessHooks,
        start_here: Callable[[], object],
        start_agent: Callable[[], bool],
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
        self._start_agent = start_agent
        self._wait = wait
        #: If this call has started the agent, by when the other hosts should have joined.
        self._assembled_s = 0.0

    def begin(self) -> object:
        """Start the program wherever it belongs.

        Like the next two methods, it returns True or a deferred response, or raises `RPCError`, as
        `startProcess` does.
        """
        return _respond(self._start())

    def restart(self, stop_response: object) -> object:
        """Wait for the deferred response of a stop on this host, and then start the program."""

        def steps() -> _Steps:
            yield from _until_done(stop_response)
            self._spawns = self._hooks.spawns
            yield from self._start()

        return _respond(steps())

    def resume_schedule(self) -> object:
        """End a stop of a scheduled job, without running the job."""
        if not self._tracker.instruction(self._name).stopped_at:
            return True
        if not self._policy.may_ask_master(is_trusted=not is_local()):
            raise self._runs.fault(self._hooks, Rejection.STOPPED)

        def steps() -> _Steps:
            try:
                yield from self._ask_master()
            except RPCError as error:
                raise self._runs.start_fault(fault_text(error)) from None

        return _respond(steps())

    def _start(self) -> _Steps:
        self._policy.record_own_start(self._name)
        if self._policy.needs_agent(self._name) and self._start_agent():
            self._assembled_s = time.monotonic() + ASSEMBLY_WAIT_S
            yield from _until(lambda: self._tracker.conditions.has_master, ASSEMBLY_WAIT_S)
        else:
            yield from self._await_master()

        if self._tracker.conditions.has_master and (host := self._policy.stopping_host(self._name)):
            yield from self._await_start_by(host)
            yield from self._await_master()  # that host's return may have caused an election
            is_init_job = self._tracker.instruction(self._name).is_init_job
            if is_init_job and self._policy.is_skipped_by_group_start(self._name):
                return  # that host has started the group, with its init jobs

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

    def _await_master(self) -> _Steps:
        yield from _until(lambda: not self._policy.awaits_master(self._name), CLUSTER_WAIT_S)

    def _await_start_by(self, host: str) -> _Steps:
        """Wait until the host that has stopped the program starts it, is lost, or is too late.

        Raises:
            RPCError: an operator has stopped the program in the whole cluster meanwhile.
        """
        stopped_at = self._tracker.instruction(self._name).stopped_at
        deadline_s = time.monotonic() + STOPPING_HOST_WAIT_S
        self._runs.log_wait_for(self._name, host)

        def is_over() -> bool:
            is_stopped_again = self._tracker.instruction(self._name).stopped_at > stopped_at
            return is_stopped_again or not self._policy.stopping_host(self._name)

        while not is_over():
            if time.monotonic() >= deadline_s or not (yield from self._is_running(host)):
                self._policy.give_up_waiting(self._name)
                break
            yield from _until(is_over, HOST_POLL_S)

        if self._tracker.instruction(self._name).stopped_at > stopped_at:
            raise self._runs.start_fault(
                f"{self._name} was not started, because an operator stopped it while this command "
                f"waited for {host}. Hint: run 'supvisors start {self._name}'"
            )

    def _is_running(self, host: str) -> Generator[None, None, bool]:
        """Return whether another host is up, or may be."""
        if time.monotonic() < self._assembled_s:
            return True  # the same script may be starting its agent too
        try:
            info = yield from _until_done(self._calls.forward("get_address_info", (host,)))
        except RPCError as error:
            return bool(error.code != Faults.BAD_NAME)  # the local agent may be restarting
        return isinstance(info, dict) and info["statename"] not in _LOST_STATES

    def _start_by_request(self) -> _Steps:
        try:
            yield from self._ask_master()
        except RPCError as error:
            if error.code == Faults.ALREADY_STARTED:
                # The request may have overtaken the report of this host's stop.
                if self._policy.withdraw_stop(self._name):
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
                response = self._calls.forward(
                    "start_process", params, self._wait, "operate", is_from_supervisorctl=True
                )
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
        if rejection is not Rejection.ELSEWHERE:  # on another host, it counts as started
            raise self._runs.fault(self._hooks, rejection)

    def _await_command(self) -> _Steps:
        """Wait for the start that follows a withdrawn stop; raise `RPCError` if none comes."""
        yield from _until(self._is_placed, CLUSTER_WAIT_S)
        while self._wait and self._phase() is Phase.STARTING:
            yield

        # The master starts it once the script has started the programs that it requires.
        if not self._is_placed() and self._tracker.instruction(self._name).has_requires:
            return

        if self._phase() is Phase.START_FAILED or not self._is_placed():
            text = f"{self._name} has not started yet. Hint: run 'supvisors why {self._name}'"
            raise self._runs.start_fault(text)

    def _phase(self) -> Phase | None:
        run = self._tracker.run(self._name)
        return run.phase if run is not None else None

    def _was_spawned(self) -> bool:
        return self._hooks.spawns != self._spawns

    def _is_placed(self) -> bool:
        return self._was_spawned() or bool(self._tracker.instruction(self._name).assigned_to)


def _respond(steps: _Steps) -> object:
    """Perform the steps up to their first wait, and let Supervisor poll the rest."""

    def poll() -> object:
        return next(steps, True) or NOT_DONE_YET

    poll.delay = POLL_S  # type: ignore[attr-defined]
    return poll if poll() is NOT_DONE_YET else True


def _until(condition: Callable[[], bool], limit_s: float) -> _Steps:
    deadline_s = time.monotonic() + limit_s
    while not condition() and time.monotonic() < deadline_s:
        yield


def _until_done(response: object) -> Generator[None, None, object]:
    """Poll a response if it is deferred, and return its result."""
    if not callable(response):
        return response
    while (result := response()) is NOT_DONE_YET:
        yield
    return result
