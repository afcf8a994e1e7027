"""Sends the master's start and stop commands to the hosts, and retries until they take effect."""

from __future__ import annotations

from collections import OrderedDict, deque
from collections.abc import Iterable
from typing import Final

from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.explain.cause_texts import HOST_CODES, process_cause
from supvisors.core.protocol.messages import CallResult
from supvisors.core.protocol.records import Key
from supvisors.core.reconciler.model import PENDING_MAX, Command, SlotOutcome
from supvisors.core.shared import Shared
from supvisors.domain.runs import CauseCode, ProcessCause, RunCommand

#: No further command is sent while this many calls are waiting for their responses. Starts can
#: use up only half of that, so hosts that hang in them hold up no stop.
CALLS_MAX: Final = 2 * PENDING_MAX
#: How long the report of a command's effect may take after the response.
REPEAT_S: Final = 1.0

#: A slot, an action, and the host, incarnation and ID of a run.
_Identity = tuple[Key, str, str, str, int]


class CommandSender:
    """Sends the master's starts and stops, and repeats them until the hosts' reports show them."""

    def __init__(self, shared: Shared, coordinator: Coordinator, desired: DesiredStates) -> None:
        self._clock = shared.clock
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._calls = coordinator.calls
        self._table = coordinator.table
        self._leadership = coordinator.leadership
        self._desired = desired
        self._commands: dict[Key, dict[_Identity, Command]] = {}
        self._due: OrderedDict[_Identity, None] = OrderedDict()
        self._sent: set[_Identity] = set()
        self._repeats: deque[tuple[float, _Identity]] = deque()

    @property
    def due_s(self) -> float | None:
        """The monotonic time at which `send` must next be called, or None if never."""
        if self._due and self._calls.load < CALLS_MAX:
            return self._clock.now
        while self._repeats and self._command(self._repeats[0][1]) is None:
            self._sent.discard(self._repeats.popleft()[1])
        return self._repeats[0][0] if self._repeats else None

    def update(self, outcomes: Iterable[SlotOutcome]) -> None:
        """Replace the pending start and stop commands of programs with newly decided ones."""
        for outcome in outcomes:
            key = outcome.slot.key
            self._commands.pop(key, None)
            if outcome.commands:
                self._commands[key] = {_identity(key, each): each for each in outcome.commands}
                self.release(key)

    def release(self, key: Key) -> None:
        """Queue a program's unsent commands for sending, if its assignment is committed."""
        if self._table.is_committed(key):
            for identity in self._commands.get(key, ()):
                if identity not in self._sent:
                    self._due[identity] = None

    def clear(self) -> None:
        """Discard all pending commands, for example because this agent is no longer the master."""
        self._commands.clear()
        self._due.clear()

    def send(self) -> None:
        """Send the commands that are due."""
        while self._repeats and self._repeats[0][0] <= self._clock.now:
            _, identity = self._repeats.popleft()
            self._sent.discard(identity)
            self.release(identity[0])
        while self._due and self._calls.load < CALLS_MAX:
            identity, _ = self._due.popitem(last=False)
            command = self._command(identity)
            if command is not None and self._table.is_committed(identity[0]):
                self._send(identity, command)

    def _command(self, identity: _Identity) -> Command | None:
        return self._commands.get(identity[0], {}).get(identity)

    def _send(self, identity: _Identity, command: Command) -> None:
        run = command.run
        namespec = identity[0][1]

        def on_response(_result: CallResult) -> None:
            self._repeats.append((self._clock.now + REPEAT_S, identity))

        self._sent.add(identity)
        self._calls.call(
            self._addresses[run.address],
            command.action,
            namespec,
            self._desired.arguments(namespec, run.address) if command.action == "start" else "",
            on_response,
            self._leadership.vote,
            cause=self._cause(namespec, command),
            run=RunCommand(
                run.incarnation,
                run.run_id,
                run.generation,
                run.round,
                run.latest_self_fence_s,
                run.failures if command.action == "start" else 0,
                run.fence_change,
                run.needs_free_port,
                run.previous_host.name if run.previous_host else "",
                run.previous_host.reason.value if run.previous_host else "",
            ),
            is_void=lambda: self._command(identity) is None,
        )

    def _cause(self, namespec: str, command: Command) -> ProcessCause:
        run = command.run
        cause = run.stop_requested or run.cause
        is_start = command.action == "start"
        found = process_cause(cause, namespec, run.address if is_start else "")
        # The records do not say how a program has failed, but its state on that host does.
        failed = self._processes.find(cause.subject) if found.code is CauseCode.RECOVERY else None
        host = self._addresses.get(cause.address)
        if failed and host and host in failed.infos and not failed.is_alive_at(host):
            code = failed.cause_at(host).code
            if code in HOST_CODES or (code is CauseCode.UNHEALTHY and cause.subject == namespec):
                found = ProcessCause(code, found.text, found.details)
        return found._replace(previous_address=run.previous_address) if is_start else found


def _identity(key: Key, command: Command) -> _Identity:
    run = command.run
    return key, command.action, run.address, run.incarnation, run.run_id
