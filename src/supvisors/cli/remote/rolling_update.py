"""Updates hosts in batches, and stops at the first failure.

A batch starts only when all earlier hosts are updated and their programs are healthy. A host that
is briefly unreachable is waited for, because its supervisord continues the update on its own.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

from supvisors.api.results import RereadBody, UpdateBody
from supvisors.cli.remote import all_hosts
from supvisors.cli.remote.all_hosts import for_each
from supvisors.cli.show.progress import ShowProgress
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import AgentClient

POLL_PERIOD_S: Final = 0.25
#: A host is done after this long with nothing starting. This gives the master time to begin its
#: starts.
QUIET_S: Final = 1.0
#: How long a host may be unreachable. An agent that hangs is restarted well within this time.
UNREACHABLE_TIMEOUT_S: Final = 60.0
_REREAD_HINT: Final = "'supvisors cluster update --dry-run' shows the remaining changes"


class _Report(UpdateBody):
    #: The reason for each stopped process that the master cannot start again because of another
    #: program. Such a process is in no plan.
    blocked: dict[str, str]


@dataclass
class _Host:
    """A host whose update, or whose health, is polled.

    Attributes:
        reading: the host's response to `reread_configuration`.
        watched: the groups whose health matters: those of this rollout that the host has updated,
            in this command or before it.
        crashes: by group, the number of crashes at the previous poll.
        request_error: the error message of `update_groups`, or '' if the call succeeded.
        waits_for: what the host is still waiting for, or ''.
        quiet_since_s: the `time.monotonic` at which `waits_for` became empty.
        received_s: the `time.monotonic` of the host's last response.
    """

    reading: RereadBody
    watched: set[str]
    crashes: dict[str, int] = field(default_factory=dict)
    request_error: str = ""
    waits_for: str = ""
    quiet_since_s: float | None = None
    received_s: float = field(default_factory=time.monotonic)

    def outcome(
        self, report: _Report | CommandError, busy: set[str] | None, healthy_time_s: float
    ) -> str | None:
        """Return why this host's update failed, '' if it is complete, or None to poll again.

        Args:
            report: the response to `get_update`, or its `CommandError`.
            busy: the applications that are being started or stopped, or None if that is unknown.
        """
        if isinstance(report, CommandError):
            return self._unreachable(report)
        self.received_s = time.monotonic()
        if report["digest"] != self.reading["digest"]:
            lost = f"its supervisord was reloaded or updated by another command: {_REREAD_HINT}"
            return self.request_error or lost
        if report["problem"] or (report["failed"] and not report["waiting"]):
            return report["problem"] or "; ".join(report["failed"])
        planned = [name for name in report["done"] if busy is None or name in busy]
        self.waits_for = ", ".join(report["waiting"] or report["starting"] or planned)
        if self.waits_for:
            self.quiet_since_s = None
        elif self.quiet_since_s is None:
            self.quiet_since_s = time.monotonic()
        if report["waiting"]:
            return None
        failure, unproven = self._group_health(report, healthy_time_s)
        self.waits_for = self.waits_for or unproven
        if failure:
            return failure
        if self.quiet_since_s is None or self.waits_for:
            return None
        return "" if time.monotonic() >= self.quiet_since_s + QUIET_S else None

    def health(
        self, report: _Report | CommandError, busy: set[str] | None, healthy_time_s: float
    ) -> str | None:
        """Return why an updated group is failing, '' if all are healthy, or None to poll again."""
        if isinstance(report, CommandError):
            return self._unreachable(report)
        self.received_s = time.monotonic()
        failure, unproven = self._group_health(report, healthy_time_s)
        planned = [name for name in sorted(self.watched) if busy is None or name in busy]
        self.waits_for = unproven or ", ".join(planned)
        return failure or (None if self.waits_for else "")

    def _unreachable(self, error: CommandError) -> str | None:
        self.waits_for = f"a response ({error})"
        self.quiet_since_s = None
        is_lost = time.monotonic() > self.received_s + UNREACHABLE_TIMEOUT_S
        return f"{error}; the result on this host is unknown. {_REREAD_HINT}" if is_lost else None

    def _group_health(self, report: _Report, healthy_time_s: float) -> tuple[str, str]:
        """Return the failures of this host's updated groups, and the reasons to keep waiting."""
        failures = []
        unproven = []
        for group in report["groups"]:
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
        for name, why in report["blocked"].items():
            if name.partition(":")[0] in self.watched:
                unproven.append(f"{name} to start again ({why})")
        return "; ".join(failures), ", ".join(unproven)


def has_changes(reading: RereadBody) -> bool:
    """Return whether a host's reread configuration has groups to add, change or remove."""
    return bool(reading["removed"] or _new_groups(reading))


def update_in_batches(
    agent: AgentClient,
    readings: Mapping[str, RereadBody],
    *,
    at_a_time: int,
    timeout_s: float,
    healthy_time_s: float,
    show: ShowProgress,
) -> Iterator[tuple[str, str]]:
    """Update hosts in steps; yield the name of a host with its failure, or '' once it is updated.

    A host that was yielded as updated, or had nothing to update, is yielded again if it fails a
    later health check.

    Args:
        readings: by address, the response to `reread_configuration` that the operator was shown.
        timeout_s: how long one step or health check may take, not counting `healthy_time_s`.
        healthy_time_s: how long the programs of an updated group must run without a failure.
        show: displays what each host is waiting for.
    """
    polled = _poll(agent, list(readings))
    reports = {
        name: report for name, report in polled.items() if not isinstance(report, CommandError)
    }
    pending = [name for name, reading in readings.items() if has_changes(reading)]
    groups = {group for reading in readings.values() for group in _new_groups(reading)}
    hosts = {name: _Host(each, groups - _new_groups(each)) for name, each in readings.items()}
    for name, report in reports.items():
        if name not in pending:
            # The previous command may have failed here, in a group that no remaining host has.
            hosts[name].watched.update(report["done"])
        hosts[name].crashes = {group["name"]: group["crashes"] for group in report["groups"]}

    # Another attempt begins with the hosts that are already broken, so that it breaks no others.
    broken = [name for name in pending if _is_broken(reports.get(name), readings[name])]
    steps = [
        names[first : first + at_a_time]
        for names in (broken, [name for name in pending if name not in broken])
        for first in range(0, len(names), at_a_time)
    ]
    for step in (*steps, []):  # the empty step is for the final health check
        if failures := _check_health(agent, hosts, timeout_s, healthy_time_s, show):
            yield from failures.items()
            return
        has_failed = False
        batch = {name: hosts[name] for name in step}
        for name, failure in _update(agent, batch, timeout_s, healthy_time_s, show):
            has_failed |= bool(failure)
            yield name, failure
        if has_failed:
            return


def _new_groups(reading: RereadBody) -> set[str]:
    return {*reading["added"], *reading["changed"]}


def _is_broken(report: _Report | None, reading: RereadBody) -> bool:
    """Return whether a host's last update failed, or a group to change or remove is failing."""
    if report is None:
        return False
    replaced = {*reading["changed"], *reading["removed"]}
    return bool(report["problem"]) or any(
        group["failed"] or (group["crashes"] and group["starting"])
        for group in report["groups"]
        if group["name"] in replaced
    )


def _check_health(
    agent: AgentClient,
    hosts: Mapping[str, _Host],
    timeout_s: float,
    healthy_time_s: float,
    show: ShowProgress,
) -> dict[str, str]:
    """Wait until the updated groups of all hosts are healthy at once; return failures by host."""
    deadline_s = time.monotonic() + timeout_s + healthy_time_s
    names = [name for name, host in hosts.items() if host.watched]
    for name in names:
        hosts[name].received_s = time.monotonic()
    while names:
        busy = _applications_with_plans(agent)
        outcomes = {
            name: _apply_deadline(
                hosts[name], hosts[name].health(report, busy, healthy_time_s), deadline_s
            )
            for name, report in _poll(agent, names).items()
        }
        failures = {name: outcome for name, outcome in outcomes.items() if outcome}
        if failures or None not in outcomes.values():
            return failures
        show(_progress_lines({name: hosts[name] for name in names}))
        time.sleep(POLL_PERIOD_S)
    return {}


def _update(
    agent: AgentClient,
    hosts: dict[str, _Host],
    timeout_s: float,
    healthy_time_s: float,
    show: ShowProgress,
) -> Iterator[tuple[str, str]]:
    deadline_s = time.monotonic() + timeout_s + healthy_time_s
    responses = for_each(list(hosts), lambda n: agent.update_groups(n, hosts[n].reading["digest"]))
    for name, report in responses.items():
        host = hosts[name]
        host.received_s = time.monotonic()
        host.watched |= _new_groups(host.reading)
        host.crashes |= dict.fromkeys(_new_groups(host.reading), 0)
        if isinstance(report, CommandError):  # the update may have started anyway
            host.request_error = str(report)
    while hosts:
        busy = _applications_with_plans(agent)
        for name, report in _poll(agent, list(hosts)).items():
            host = hosts[name]
            outcome = _apply_deadline(host, host.outcome(report, busy, healthy_time_s), deadline_s)
            if outcome is not None:
                del hosts[name]
                yield name, outcome
        show(_progress_lines(hosts))
        if hosts:
            time.sleep(POLL_PERIOD_S)


def _progress_lines(hosts: Mapping[str, _Host]) -> list[str]:
    reasons = {name: host.waits_for for name, host in hosts.items() if host.waits_for}
    groups = all_hosts.grouped(reasons)
    return [f"{all_hosts.names(names)}: waiting for {what}" for what, names in groups.items()]


def _apply_deadline(host: _Host, outcome: str | None, deadline_s: float) -> str | None:
    """Return `outcome`, or a timeout message if the host is still not ready at the deadline."""
    if outcome is None and host.waits_for and time.monotonic() > deadline_s:
        return (
            f"--timeout expired while waiting for {host.waits_for}; "
            f"the update may still complete on this host. {_REREAD_HINT}"
        )
    return outcome


def _poll(agent: AgentClient, names: list[str]) -> dict[str, _Report | CommandError]:
    """Return each host's `get_update` response or `CommandError`."""

    def poll_host(host: str) -> _Report:
        report = agent.get_update(host)
        is_busy = report["waiting"] or report["starting"]
        blocked = {
            name: slot["why"]
            for name in (() if is_busy else report["down"])
            for slot in agent.why(name)["slots"]
            if slot["state"] == "blocked_by_failure" and slot["replica"] in ("", host)
        }
        return {**report, "blocked": blocked}

    return for_each(names, poll_host)


def _applications_with_plans(agent: AgentClient) -> set[str] | None:
    try:
        return {plan["application_name"] for plan in agent.get_plans()}
    except CommandError:
        return None
