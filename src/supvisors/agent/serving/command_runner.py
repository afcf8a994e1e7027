"""Runs the commands that arrive over XML-RPC or HTTP, and sends exactly one reply for each."""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import Callable, Coroutine, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final, Protocol

import msgspec

from supvisors.agent import handlers
from supvisors.agent.serving.forked import ForkedWorker
from supvisors.api.control_socket import NOT_SAVED
from supvisors.api.roles import Role
from supvisors.api.table import SPECS
from supvisors.core.operators.command import Command
from supvisors.core.operators.waiting import LIMIT_S
from supvisors.core.protocol.inputs import Input, MasterRequest, RemoteQuery, RequestId
from supvisors.core.protocol.outputs import CompleteRequest
from supvisors.domain.model import ProcessState
from supvisors.storage.background_save import BackgroundSaver
from supvisors.storage.saved_records import SavedRecords

#: How long a reply waits for a slow disk. This is well below the timeout of a call.
SAVE_TIMEOUT_S: Final = 4.0
SAVE_POLL_S: Final = 0.05
#: How long a command is repeated after an error with `not_yet`. Without `wait`, the reply must
#: arrive before the shortest timeout of a caller.
MASTER_WAIT_S: Final = 30.0
MASTER_SHORT_WAIT_S: Final = 7.0
MASTER_POLL_S: Final = 0.2
VERIFY_POLL_S: Final = 0.2
#: A `Survey` queries this many hosts at a time.
SURVEY_CALLS_MAX: Final = 16


class Reply(Protocol):
    """A callback that receives the result of a command, or the name and message of its fault."""

    def __call__(self, *, result: object = None, fault: str = "", text: str = "") -> None: ...


@dataclass(frozen=True, slots=True)
class Invocation:
    """One call of a command.

    Attributes:
        send: delivers the outcome to the caller. Use `reply`, which filters the result first.
        by: the name of the caller, or '' if it is unknown.
        role: decides which parts of the result the caller may see. The interface that received
            the call has already checked that the caller may run the command.
        console: the member that has relayed the call, or '' for a local caller.
        repeat: runs the command again in a moment, or else calls its argument to give up.
        is_from_supervisorctl: see `Command`.
    """

    request: RequestId
    method: str
    params: Sequence[object]
    send: Reply
    by: str = ""
    role: Role = Role.WATCH
    console: str = ""
    repeat: Callable[[Callable[[], None]], None] = lambda give_up: give_up()
    is_from_supervisorctl: bool = False

    def reply(self, *, result: object = None, fault: str = "", text: str = "") -> None:
        """Send the result or fault to the caller, hiding the parts that its role may not see."""
        if isinstance(result, dict) and not self.role.includes(Role.VIEW):
            result = result | dict.fromkeys(SPECS[self.method].secret_keys, "")
        self.send(result=result, fault=fault, text=text)

    def fail(self, error: handlers.CommandRejectedError | CompleteRequest) -> None:
        """Send a fault to the caller, unless the command can wait for a master or for rules."""
        reply = partial(self.reply, fault=error.fault, text=error.text)
        if error.not_yet:
            self.repeat(reply)
        else:
            reply()


class CommandRunner:
    """Calls the handler of each command, and tracks the commands that are still in progress.

    Args:
        context: returns the current context for a handler.
        handle_input: passes an input to the core.
        call_http_server: forwards a command and its parameters to the HTTP server.
        records: the saved state. A command is confirmed only after its changes are on disk.
    """

    def __init__(
        self,
        context: Callable[[], handlers.CommandContext],
        handle_input: Callable[[Input], None],
        call_http_server: Callable[[str, Sequence[str], Reply], None],
        records: SavedRecords,
    ) -> None:
        self._records = records
        self._context = context
        self._handle_input = handle_input
        self._call_http_server = call_http_server
        self._waiting: dict[RequestId, tuple[handlers.Deferred[object], Invocation]] = {}
        self._worker = ForkedWorker()
        self._tasks: set[asyncio.Task[None]] = set()
        #: When the latest stop was received, on the monotonic clock.
        self._stop_received_s = -math.inf

    def run(self, call: Invocation) -> None:
        """Start a command. Its reply is sent exactly once, now or later."""
        received_s = time.monotonic()
        if (spec := SPECS.get(call.method)) is not None and spec.is_stop:
            self._stop_received_s = received_s
        self._attempt(call, received_s, time.time_ns())

    def _attempt(self, call: Invocation, received_s: float, received_ns: int) -> None:
        call = replace(call, repeat=partial(self._repeat, call, received_s, received_ns))
        context = replace(self._context(), console=call.console, role=call.role)
        try:
            result = handlers.perform(context, call.method, call.params)
            if isinstance(result, handlers.Verified):
                call = replace(call, send=partial(self._verify, result, call.send, received_s))
                result = result.request()
        except handlers.CommandRejectedError as error:
            call.fail(error)
            return
        self._dispatch(call, result)

    def _dispatch(self, call: Invocation, result: object) -> None:
        if isinstance(result, handlers.Immediate | handlers.Deferred):
            send = partial(self._reply, call.send, self._records.save_counts())
            call = replace(call, send=send)

        match result:
            case handlers.Immediate():
                self._handle_input(result.input_)
                call.reply(result=result.result(self._context().view))
            case handlers.Deferred():
                self.defer(call, result)
            case handlers.Parallel():
                self._defer_all(call, result)
            case handlers.Survey():
                self._start_task(self._survey(call, result))
            case handlers.Computation() | handlers.Checked() | handlers.FromDisk():
                self._start_task(self._await_result(call, result))
            case handlers.ForHttpServer():
                self._call_http_server(call.method, result.params, call.reply)
            case _:
                call.reply(result=result)

    def _start_task(self, work: Coroutine[None, None, None]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def _repeat(
        self, call: Invocation, received_s: float, received_ns: int, give_up: Callable[[], None]
    ) -> None:
        spec = SPECS[call.method]
        waits = spec.by_name(call.params).get("wait")
        deadline_s = received_s + (MASTER_WAIT_S if waits else MASTER_SHORT_WAIT_S)

        def attempt() -> None:
            # A start that has waited must not override a stop that was given meanwhile. The
            # timestamp of a stop is only as exact as the clocks, so local stops do not rely on it.
            is_obsolete = not spec.is_stop and (
                self._stop_received_s > received_s or _last_stop_ns(self._context()) > received_ns
            )
            if is_obsolete or time.monotonic() >= deadline_s:
                give_up()
            else:
                self._attempt(call, received_s, received_ns)

        asyncio.get_running_loop().call_later(MASTER_POLL_S, attempt)

    def defer(self, call: Invocation, command: handlers.Deferred[object]) -> None:
        """Pass a long-running command to the core, and keep the call open until it completes."""
        self._waiting[call.request] = command, call
        core_input = command.make_input(call.request)
        if isinstance(core_input, MasterRequest):
            assert isinstance(core_input.wanted, Command)
            wanted = msgspec.structs.replace(
                core_input.wanted,
                console=call.console,
                is_from_supervisorctl=call.is_from_supervisorctl,
            )
            core_input = replace(core_input, wanted=wanted)
        self._handle_input(
            core_input if isinstance(core_input, RemoteQuery) else replace(core_input, by=call.by)
        )

    def _defer_all(self, call: Invocation, command: handlers.Parallel[object]) -> None:
        """Run all parts. The command is never repeated, because some parts may have succeeded."""
        pending = set(command.parts)
        errors = {}

        def collect(name: str, *, result: object = None, fault: str = "", text: str = "") -> None:
            pending.remove(name)
            if fault:
                errors[name] = handlers.CommandRejectedError(fault, text)
            if not pending:
                try:
                    call.reply(result=command.make_result(errors))
                except handlers.CommandRejectedError as error:
                    call.fail(error)

        for name, make_input in command.parts.items():
            part = Invocation(f"{call.request} {name}", call.method, (), partial(collect, name))
            self.defer(part, handlers.Deferred(make_input))

    async def _survey(self, call: Invocation, survey: handlers.Survey[object]) -> None:
        """Query the hosts, a few at a time, and then let the handler continue."""
        slots = asyncio.Semaphore(SURVEY_CALLS_MAX)
        results: dict[str, str] = {}
        errors: dict[str, str] = {}

        async def query(host: str) -> None:
            has_responded = asyncio.Event()

            def collect(*, result: object = None, fault: str = "", text: str = "") -> None:
                if fault:
                    errors[host] = text
                else:
                    results[host] = str(result)
                has_responded.set()

            async with slots:
                if all(each.address_name != host for each in self._context().addresses):
                    errors[host] = f"{host} has been removed from the cluster"
                    return
                part = Invocation(f"{call.request} {host}", call.method, (), collect)
                self.defer(part, handlers.Deferred(survey.queries[host], str))
                await has_responded.wait()

        await asyncio.gather(*map(query, survey.queries))

        context = replace(self._context(), console=call.console, role=call.role)
        in_order = {host: results[host] for host in survey.queries if host in results}
        try:
            self._dispatch(call, survey.proceed(context, in_order, dict(sorted(errors.items()))))
        except handlers.CommandRejectedError as error:
            call.fail(error)

    def complete(self, outcome: CompleteRequest) -> None:
        """Send the reply to a waiting caller, now that the core has finished its command."""
        command, call = self._waiting.pop(outcome.request)
        if outcome.fault:
            call.fail(outcome)
            return
        try:
            call.reply(result=command.make_result(outcome.result))
        except handlers.CommandRejectedError as error:
            call.fail(error)

    def _reply(
        self,
        reply: Reply,
        save_counts: Sequence[int],
        *,
        result: object = None,
        fault: str = "",
        text: str = "",
    ) -> None:
        """Send the outcome of a command, delaying a result of True until the state is on disk.

        If the state cannot be saved, the caller receives a fault instead.
        """
        if result is True:
            deadline_s = asyncio.get_running_loop().time() + SAVE_TIMEOUT_S
            self._confirm(reply, save_counts, deadline_s)
        else:
            reply(result=result, fault=fault, text=text)

    def _confirm(self, reply: Reply, save_counts: Sequence[int], deadline_s: float) -> None:
        loop = asyncio.get_running_loop()
        unsaved = self._records.unsaved_since(save_counts)
        if not unsaved:
            reply(result=True)
        elif any(saver.is_writing for saver in unsaved) and loop.time() < deadline_s:
            loop.call_later(SAVE_POLL_S, self._confirm, reply, save_counts, deadline_s)
        else:
            self._report_unsaved(reply, unsaved)

    def _report_unsaved(self, reply: Reply, unsaved: Sequence[BackgroundSaver[Any]]) -> None:
        view = self._context().view
        text = f"the command was applied, but not saved on {view.local}"
        fault = NOT_SAVED

        # No quorum has stored it either, so a script must not go on to reboot the host.
        if view.master is None:
            text += ", and there is no master, so a restart would undo it"
            fault = "FAILED"

        causes = " ".join(f"{each}." for saver in unsaved for each in saver.warnings())
        reply(fault=fault, text=f"{text}. {causes} The agent keeps retrying.")

    def _verify(
        self,
        command: handlers.Verified,
        reply: Reply,
        received_s: float,
        *,
        result: object = None,
        fault: str = "",
        text: str = "",
    ) -> None:
        """Receive the response to a command's request, and reply once its check has a result."""
        loop = asyncio.get_running_loop()

        def check() -> None:
            try:
                body = command.check(self._context(), fault != command.unchanged_fault)
            except handlers.CommandRejectedError as error:
                reply(fault=error.fault, text=error.text)
                return
            if body is not None:
                if fault == NOT_SAVED:
                    body["notes"].append(text)
                reply(result=body)
            elif time.monotonic() < received_s + LIMIT_S:
                loop.call_later(VERIFY_POLL_S, check)
            else:
                problem = f"the programs are still starting or stopping after {LIMIT_S:g} s"
                reply(fault="FAILED", text=f"{problem}. Hint: check 'supvisors status'")

        # A script repeats a stop that could not be saved, and finds the program stopped.
        is_repeated_stop = fault == "NOT_RUNNING" == command.unchanged_fault
        if is_repeated_stop and not self._context().view.master and self._records.failing():
            self._report_unsaved(reply, self._records.failing())
        elif fault in ("", NOT_SAVED, command.unchanged_fault):
            check()
        else:
            reply(fault=fault, text=text)

    async def _await_result(
        self,
        call: Invocation,
        command: handlers.Computation[object]
        | handlers.Checked[object]
        | handlers.FromDisk[object],
    ) -> None:
        try:
            if isinstance(command, handlers.FromDisk):
                self._dispatch(call, await command.work())
            elif isinstance(command, handlers.Checked):
                await self._worker.compute(command.check, call.by)
                self._dispatch(call, command.command)
            else:
                call.reply(result=await self._worker.compute(command.work, call.by, command.name))
        except handlers.CommandRejectedError as error:
            call.fail(error)


def _last_stop_ns(context: handlers.CommandContext) -> int:
    """Return the time of the latest stop, disable or drain that still applies, or 0."""
    view = context.view
    stored = (each.stamp for each in view.intents if each.wanted != "started")
    # The stop of an unmanaged program is not stored, so only the process's state shows it.
    direct = (
        info.event_ns
        for info in (each.info for each in view.infos)
        if info.state in (ProcessState.STOPPING, ProcessState.STOPPED)
        if not context.rules.is_managed(info.group)
    )
    return max((*stored, *direct), default=0)
