"""Updating hosts some at a time, until one fails.

Must not touch: what an update does on a host; how its outcome is printed.
Invariants: no host begins before all hosts before it are done and their programs have started.
A host that does not answer for a while is waited for, since its supervisord goes on by itself.
Tests: tests/cli/test_fleet.py, tests/live/test_fleet.py.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from supvisors.cli.errors import CommandError
from supvisors.cli.remote import server
from supvisors.cli.remote.all_hosts import for_each
from supvisors.cli.remote.server import Server

LOOK_PERIOD_S: Final = 0.25
#: How long nothing may be starting until a host is done: the master begins its starts meanwhile.
QUIET_S: Final = 1.0
#: How long a host may give no answer: an agent that hangs is replaced well within it.
SILENCE_S: Final = 60.0
_LOOK_AGAIN: Final = "'supvisors site reread' shows what is left"


@dataclass
class _Host:
    """A host whose update is followed.

    Attributes:
        refusal: what came in place of the answer to the order, '' for an answer.
        waits_for: why it is not done yet.
        quiet_since_s: since when nothing is waited for, on `time.monotonic`.
        heard_s: when it answered last, on the same clock.
    """

    digest: str
    refusal: str = ""
    waits_for: str = ""
    quiet_since_s: float | None = None
    heard_s: float = field(default_factory=time.monotonic)

    def outcome(self, said: Any, busy: set[str] | None) -> str | None:
        """Return the failure, '' when it is done, None while it goes on.

        Args:
            said: the answer to `get_update`, or its `CommandError`.
            busy: the applications that have a plan, None when that is unknown.
        """
        if isinstance(said, CommandError):
            self.waits_for, self.quiet_since_s = f"an answer ({said})", None
            is_lost = time.monotonic() > self.heard_s + SILENCE_S
            return f"{said}; how far it has come is unknown, and {_LOOK_AGAIN}" if is_lost else None
        self.heard_s = time.monotonic()
        if said["digest"] != self.digest:
            lost = f"its supervisord was reloaded, or updated by somebody else: {_LOOK_AGAIN}"
            return self.refusal or lost
        if said["problem"] or (said["failed"] and not said["waiting"]):
            return str(said["problem"] or "; ".join(said["failed"]))
        planned = [name for name in said["done"] if busy is None or name in busy]
        self.waits_for = ", ".join(said["waiting"] or said["starting"] or planned)
        if self.waits_for:
            self.quiet_since_s = None
        elif self.quiet_since_s is None:
            self.quiet_since_s = time.monotonic()
        elif time.monotonic() >= self.quiet_since_s + QUIET_S:
            return ""
        return None


def roll(
    where: Server, digests: Mapping[str, str], at_a_time: int, timeout_s: float
) -> Iterator[tuple[str, str]]:
    """Update hosts; yield each that was begun with its failure, '' for none.

    Args:
        digests: by address, that of the reading that was shown.
        timeout_s: how long one host may take.
    """
    order = list(digests)
    for first in range(0, len(order), at_a_time):
        hosts = {name: _Host(digests[name]) for name in order[first : first + at_a_time]}
        has_failed = False
        for name, failure in _update(where, hosts, timeout_s):
            has_failed |= bool(failure)
            yield name, failure
        if has_failed:
            return


def _update(where: Server, hosts: dict[str, _Host], timeout_s: float) -> Iterator[tuple[str, str]]:
    deadline_s = time.monotonic() + timeout_s
    begun = for_each(list(hosts), lambda n: server.ask(where, "update_groups", n, hosts[n].digest))
    for name, said in begun.items():
        if isinstance(said, CommandError):  # it may have begun all the same
            hosts[name].refusal = str(said)
    while hosts:
        busy = _planned(where)
        looks = for_each(list(hosts), lambda name: server.ask(where, "get_update", name))
        for name, said in looks.items():
            host = hosts[name]
            outcome = host.outcome(said, busy)
            if outcome is None and host.waits_for and time.monotonic() > deadline_s:
                outcome = f"after {timeout_s:g} s it still waits for {host.waits_for}"
                outcome += f"; it may go on by itself, and {_LOOK_AGAIN}"
            if outcome is not None:
                del hosts[name]
                yield name, outcome
        if hosts:
            time.sleep(LOOK_PERIOD_S)


def _planned(where: Server) -> set[str] | None:
    try:
        return {plan["application_name"] for plan in server.ask(where, "get_plans")}
    except CommandError:
        return None
