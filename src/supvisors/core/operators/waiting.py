"""Responds to the commands that the master has accepted, once they have finished or timed out."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Final, NamedTuple

from supvisors.core.clock import Clock
from supvisors.core.cluster.leadership import Leadership
from supvisors.core.protocol.limits import NUMBER_MAX
from supvisors.core.protocol.messages import CallResult, Receipt

#: How long an operator is kept waiting, and how long if there is no master all that time.
LIMIT_S: Final = 600.0
NO_MASTER_LIMIT_S: Final = 60.0


class Reply(NamedTuple):
    """The master's response to a command.

    Attributes:
        outcome: what the operator gets if nothing is awaited. Its `result` is `Command.result`.
        timestamp: of the records that the command has written, or 0 if there are none.
    """

    outcome: CallResult
    timestamp: int = 0

    def encode(self, call_id: str) -> CallResult:
        """Return the response to the call that has carried the command."""
        if self.outcome.fault:
            return replace(self.outcome, call_id=call_id)

        receipt = Receipt(self.timestamp, self.outcome.result)
        return CallResult(call_id, result=_text_for_b3(receipt), receipt=receipt)

    @classmethod
    def decode(cls, response: CallResult) -> Reply:
        receipt = response.receipt or _receipt_from_b3(response.result)
        return cls(replace(response, result=receipt.result, receipt=None), receipt.timestamp)


# 3.0.0b3 knows no `Receipt`, and has its values in `result`. Delete both functions when the bus
# version rises above 6.


def _text_for_b3(receipt: Receipt) -> str:
    return f"{receipt.timestamp} {receipt.result}".rstrip()


def _receipt_from_b3(text: str) -> Receipt:
    number, _, result = text.partition(" ")
    is_valid = number.isdecimal() and len(number) <= len(str(NUMBER_MAX))
    return Receipt(int(number) if is_valid else 0, result)


class Wait(ABC):
    """What one command waits for, at the host where the operator gave it.

    Attributes:
        reply: the master's.
        accepted_s: when that arrived.
    """

    reply = Reply(CallResult(""))
    accepted_s = 0.0

    @property
    def timestamp(self) -> int:
        """That of the records which the command has written."""
        return self.reply.timestamp

    @abstractmethod
    def result(self) -> CallResult | None:
        """Return the response to the operator, or None while the command has not finished."""


@dataclass(slots=True)
class _Entry:
    wait: Wait
    respond: Callable[[CallResult], None]
    #: When this agent last had a master.
    led_s: float


class WaitingCommands:
    """The accepted commands whose operators have yet to get a response."""

    def __init__(self, clock: Clock, leadership: Leadership) -> None:
        self._clock = clock
        self._leadership = leadership
        self._entries: list[_Entry] = []

    def add(self, wait: Wait, reply: Reply, respond: Callable[[CallResult], None]) -> None:
        wait.reply = reply
        wait.accepted_s = self._clock.now
        self._entries.append(_Entry(wait, respond, self._clock.now))

    def respond(self) -> None:
        """Respond to the commands that have finished or timed out. Called at every tick or more."""
        for entry in list(self._entries):
            if self._leadership.master is not None:
                entry.led_s = self._clock.now
            response = entry.wait.result() or self._timeout(entry)
            if response is not None:
                self._entries.remove(entry)
                entry.respond(response)

    def _timeout(self, entry: _Entry) -> CallResult | None:
        if self._clock.now >= entry.led_s + NO_MASTER_LIMIT_S:
            text = (
                f"the command was accepted, but this host has had no master for "
                f"{NO_MASTER_LIMIT_S:.0f} s, so the result is unknown. The next master continues "
                "it. Hint: check 'supvisors status'"
            )
        elif self._clock.now >= entry.wait.accepted_s + LIMIT_S:
            text = (
                f"the command has not finished after {LIMIT_S:.0f} s and is still running: follow "
                "it with 'supvisors status --plans'"
            )
        else:
            return None
        return CallResult("", "FAILED", text)
