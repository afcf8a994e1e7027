"""Updating hosts some at a time, until one fails.

Invariants: no host begins before all hosts before it are done and their programs are healthy.
A host that does not answer for a while is waited for, since its supervisord goes on by itself.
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
_LOOK_AGAIN: Final = "'supvisors cluster reread' shows the remaining changes"


@dataclass
class _Host:
    """A host whose update, or whose health, is polled.

    Attributes:
        reading: the host's response to `reread_configuration`.
        watched: the groups whose health matters: those of this rollout that the host has updated,
            in this command or before it.
        crashes: by group, the number of crashes at the previous poll.
        refusal: what came in place of the answer to the order, '' for an answer.
        waits_for: why it is not done yet.
        quiet_since_s: since when nothing is waited for, on `time.monotonic`.
        received_s: when it answered last, on the same clock.
    """

    reading: Mapping[str, Any]
    watched: set[str]
    crashes: dict[str, int] = field(default_factory=dict)
    refusal: str = ""
    waits_for: str = ""
    quiet_since_s: float | None = None
    received_s: float = field(default_factory=time.monotonic)

    def outcome(self, said: Any, busy: set[str] | None, healthy_time_s: float) -> str | None:
        """Return the failure, '' when it is done, None while it goes on.

        Args:
            said: the answer to `get_update`, or its `CommandError`.
            busy: the applications that have a plan, None when that is unknown.
        """
        if isinstance(said, CommandError):
            return self._unreachable(said)
        self.received_s = time.monotonic()
        if said["digest"] != self.reading["digest"]:
            lost = f"its supervisord was reloaded or updated by another command: {_LOOK_AGAIN}"
            return self.refusal or lost
        if said["problem"] or (said["failed"] and not said["waiting"]):
            return str(said["problem"] or "; ".join(said["failed"]))
        planned = [name for name in said["done"] if busy is None or name in busy]
        self.waits_for = ", ".join(said["waiting"] or said["starting"] or planned)
        if self.waits_for:
            self.quiet_since_s = None
        elif self.quiet_since_s is None:
            self.quiet_since_s = time.monotonic()
        if said["waiting"]:
            return None
        failure, unproven = self._group_health(said, healthy_time_s)
        self.waits_for = self.waits_for or unproven
        if failure:
            return failure
        if self.quiet_since_s is None or self.waits_for:
            return None
        return "" if time.monotonic() >= self.quiet_since_s + QUIET_S else None

    def health(self, said: Any, busy: set[str] | None, healthy_time_s: float) -> str | None:
        """Return the failure of a watched group, '' if all are healthy, or None to poll again."""
        if isinstance(said, CommandError):
            return self._unreachable(said)
        self.received_s = time.monotonic()
        failure, unproven = self._group_health(said, healthy_time_s)
        planned = [name for name in sorted(self.watched) if busy is None or name in busy]
        self.waits_for = unproven or ", ".join(planned)
        return failure or (None if self.waits_for else "")

    def _unreachable(self, error: CommandError) -> str | None:
        self.waits_for = f"a response ({error})"
        self.quiet_since_s = None
        is_lost = time.monotonic() > self.received_s + SILENCE_S
        return f"{error}; the result on this host is unknown. {_LOOK_AGAIN}" if is_lost else None

    def _group_health(self, said: Any, healthy_time_s: float) -> tuple[str, str]:
        """Return the failures of the watched groups, and the reasons to keep waiting for them."""
        failures = []
        unproven = []
        for group in said["groups"]:
            name = group["name"]
            if name not in self.watched:
                continue
            # A crash before this command does not fail it, so that a retry succeeds once the
            # cause is fixed. The host reports the process as starting until it has recovered.
            if group["crashes"] > self.crashes.get(name, 0):
                failures.append(group["last_crash"])
            else:
                failures += group["failed"]
            self.crashes[name] = group["crashes"]
            unproven += group["starting"]
            if 0 <= group["healthy_s"] < healthy_time_s:
                unproven.append(f"{name} to stay up for {healthy_time_s:g} s")
        return "; ".join(failures), ", ".join(unproven)


def has_changes(reading: Mapping[str, Any]) -> bool:
    """Return whether a response to `reread_configuration` leaves anything to update."""
    return bool(reading["removed"] or _new_groups(reading))


def roll(
    where: Server,
    readings: Mapping[str, Any],
    *,
    at_a_time: int,
    timeout_s: float,
    healthy_time_s: float,
) -> Iterator[tuple[str, str]]:
    """Update hosts in steps; yield the name of a host with its failure, or '' once it is updated.

    A host that was yielded as updated, or had nothing to update, is yielded again if it fails a
    later health check.

    Args:
        readings: by address, the response to `reread_configuration` that the operator was shown.
        timeout_s: how long one step or health check may take, not counting `healthy_time_s`.
        healthy_time_s: how long the programs of an updated group must run without a failure.
    """
    reports = _poll(where, list(readings))
    reports = {name: said for name, said in reports.items() if not isinstance(said, CommandError)}
    pending = [name for name, reading in readings.items() if has_changes(reading)]
    groups = {group for reading in readings.values() for group in _new_groups(reading)}
    hosts = {name: _Host(each, groups - _new_groups(each)) for name, each in readings.items()}
    for name, said in reports.items():
        if name not in pending:
            # The previous command may have failed here, in a group that no remaining host has.
            hosts[name].watched.update(said["done"])
        hosts[name].crashes = {group["name"]: group["crashes"] for group in said["groups"]}

    # Another attempt begins with the hosts that are already broken, so that it breaks no others.
    broken = [name for name in pending if _is_broken(reports.get(name), readings[name])]
    steps = [
        names[first : first + at_a_time]
        for names in (broken, [name for name in pending if name not in broken])
        for first in range(0, len(names), at_a_time)
    ]
    for step in (*steps, []):  # the empty step is for the final health check
        if failures := _check_health(where, hosts, timeout_s, healthy_time_s):
            yield from failures.items()
            return
        has_failed = False
        batch = {name: hosts[name] for name in step}
        for name, failure in _update(where, batch, timeout_s, healthy_time_s):
            has_failed |= bool(failure)
            yield name, failure
        if has_failed:
            return


def _new_groups(reading: Mapping[str, Any]) -> set[str]:
    return {*reading["added"], *reading["changed"]}


def _is_broken(said: Any, reading: Mapping[str, Any]) -> bool:
    """Return whether a host's last update failed, or a group that this one replaces is failing."""
    if said is None:
        return False
    replaced = {*reading["changed"], *reading["removed"]}
    return bool(said["problem"]) or any(
        group["failed"] or (group["crashes"] and group["starting"])
        for group in said["groups"]
        if group["name"] in replaced
    )


def _check_health(
    where: Server, hosts: Mapping[str, _Host], timeout_s: float, healthy_time_s: float
) -> dict[str, str]:
    """Wait until all watched groups are healthy in the same poll; return the failures by host."""
    deadline_s = time.monotonic() + timeout_s + healthy_time_s
    names = [name for name, host in hosts.items() if host.watched]
    for name in names:
        hosts[name].received_s = time.monotonic()
    while names:
        busy = _planned(where)
        outcomes = {
            name: _timed(hosts[name], hosts[name].health(said, busy, healthy_time_s), deadline_s)
            for name, said in _poll(where, names).items()
        }
        failures = {name: outcome for name, outcome in outcomes.items() if outcome}
        if failures or None not in outcomes.values():
            return failures
        time.sleep(LOOK_PERIOD_S)
    return {}


def _update(
    where: Server, hosts: dict[str, _Host], timeout_s: float, healthy_time_s: float
) -> Iterator[tuple[str, str]]:
    deadline_s = time.monotonic() + timeout_s + healthy_time_s
    begun = for_each(
        list(hosts), lambda n: server.ask(where, "update_groups", n, hosts[n].reading["digest"])
    )
    for name, said in begun.items():
        host = hosts[name]
        host.received_s = time.monotonic()
        host.watched |= _new_groups(host.reading)
        host.crashes |= dict.fromkeys(_new_groups(host.reading), 0)
        if isinstance(said, CommandError):  # it may have begun all the same
            host.refusal = str(said)
    while hosts:
        busy = _planned(where)
        for name, said in _poll(where, list(hosts)).items():
            host = hosts[name]
            outcome = _timed(host, host.outcome(said, busy, healthy_time_s), deadline_s)
            if outcome is not None:
                del hosts[name]
                yield name, outcome
        if hosts:
            time.sleep(LOOK_PERIOD_S)


def _timed(host: _Host, outcome: str | None, deadline_s: float) -> str | None:
    """Return the outcome, or a timeout if the host is still waited for after the deadline."""
    if outcome is None and host.waits_for and time.monotonic() > deadline_s:
        return (
            f"--timeout expired while waiting for {host.waits_for}; "
            f"the update may still complete on this host. {_LOOK_AGAIN}"
        )
    return outcome


def _poll(where: Server, names: list[str]) -> dict[str, Any]:
    return for_each(names, lambda name: server.ask(where, "get_update", name))


def _planned(where: Server) -> set[str] | None:
    try:
        return {plan["application_name"] for plan in server.ask(where, "get_plans")}
    except CommandError:
        return None
