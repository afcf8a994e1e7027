"""Completes a partial view of the cluster with the last known state.

A view is partial if it lacks the reports of some hosts: it is the member's own, or that of a
director that has just started. Such a view lists a program as STOPPED whenever the hosts that it
covers do not run it, so it must never be shown unchanged.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from typing import Final

from supvisors.core.rulebook import RuleBook
from supvisors.core.state.address import ISOLATED_STATES
from supvisors.core.state.application_table import Progress, Tally, has_exited_as_expected, share_of
from supvisors.core.view import ClusterView
from supvisors.domain.model import (
    FAILED_HEALTH,
    AddressState,
    AddressStatus,
    ApplicationState,
    ApplicationStatus,
    Body,
    HealthState,
    HealthStatus,
    ProcessState,
    ProcessStatus,
    SupvisorsStatus,
)

#: Identifies a status and sorts it in a snapshot, where processes precede their applications.
StatusKey = tuple[int, str, str]
PROCESS: Final = 0
HEALTH: Final = 1
APPLICATION: Final = 2
ADDRESS: Final = 3
SUPVISORS: Final = 4


def key_of(body: Body) -> StatusKey:
    """Return a key that identifies which process, application or host a status describes."""
    match body:
        case ProcessStatus(application_name, process_name):
            return PROCESS, application_name, process_name
        case HealthStatus(application_name, process_name, address):
            return HEALTH, application_name, f"{process_name}:{address}"
        case ApplicationStatus(application_name):
            return APPLICATION, application_name, ""
        case AddressStatus(address_name):
            return ADDRESS, address_name, ""
        case SupvisorsStatus():
            return SUPVISORS, "", ""
    raise AssertionError(f"{body} is not a status")


class PartialView:
    """Fills the gaps in a cluster view that lacks some hosts, using their last known statuses.

    Args:
        known: the last known statuses.
        local: the member's name.
        is_own: the view is the member's, and therefore covers no other host.
    """

    def __init__(
        self,
        known: Mapping[StatusKey, Body],
        local: str,
        rules: Callable[[], RuleBook],
        *,
        is_own: bool,
    ) -> None:
        self._known = known
        self._local = local
        self._rules = rules
        self._is_own = is_own
        self._current: dict[StatusKey, Body] = {}
        self._covered = {local} if is_own else set()
        self._programs = defaultdict[str, set[StatusKey]](set)
        self._checked = defaultdict[str, set[StatusKey]](set)
        self._ran_on = defaultdict[str, list[StatusKey]](list)

        for key, body in known.items():
            if isinstance(body, ProcessStatus):
                self._programs[body.application_name].add(key)
                for host in body.addresses:
                    self._ran_on[host].append(key)
            elif isinstance(body, HealthStatus):
                self._checked[body.application_name].add(key)
                self._ran_on[body.address].append(key)

    def all_keys(self) -> list[StatusKey]:
        """Return the sorted keys of all current and last known statuses."""
        return sorted({*self._known, *self._current})

    def apply(self, body: Body, *, exists: bool = True) -> list[StatusKey]:
        """Record a new status, and return the keys of the statuses whose display may change."""
        key = key_of(body)
        if exists and body.state is not HealthState.NONE:
            self._current[key] = body
        else:
            self._current.pop(key, None)

        if isinstance(body, ProcessStatus):
            self._programs[body.application_name].add(key)
        elif isinstance(body, HealthStatus):
            self._checked[body.application_name].add(key)
        elif isinstance(body, AddressStatus) and not self._is_own:
            host = body.address_name
            if body.state is AddressState.RUNNING and host not in self._covered:
                self._covered.add(host)
                return [*self._ran_on[host], key]
        return [key]

    def shown(self, key: StatusKey) -> Body | None:
        """Return the current status for `key`, completed with the last known one, or None."""
        known = self._known.get(key)
        current = self._current.get(key)
        kind, name, _ = key

        if kind == PROCESS:
            assert isinstance(known, ProcessStatus | None)
            assert isinstance(current, ProcessStatus | None)
            return self._process(known, current)
        if kind == HEALTH:
            is_uncovered = isinstance(known, HealthStatus) and known.address not in self._covered
            return current or (known if is_uncovered else None)
        if kind == ADDRESS:
            assert isinstance(known, AddressStatus | None)
            assert isinstance(current, AddressStatus | None)
            return self._address(known, current)
        return self._application(name) if kind == APPLICATION else current

    def _address(
        self, known: AddressStatus | None, current: AddressStatus | None
    ) -> AddressStatus | None:
        if current is not None and (
            current.address_name in self._covered or current.state in ISOLATED_STATES
        ):
            return current
        if known is None and not self._is_own:
            return current
        last = known or current
        if last is None or last.address_name == self._local or last.state in ISOLATED_STATES:
            return last
        return replace(last, state=AddressState.SILENT)

    def _process(
        self, known: ProcessStatus | None, current: ProcessStatus | None
    ) -> ProcessStatus | None:
        if known is None:
            if current is None or current.addresses or self._covers_all_hosts_of(current):
                return current
            return replace(current, state=ProcessState.UNKNOWN, expected_exit=True)

        running = current.addresses if current is not None else ()
        kept = [host for host in known.addresses if host in running or host not in self._covered]
        if current is None:
            has_gone = known.addresses and not kept
            return None if has_gone else replace(known, addresses=tuple(kept))

        last_event_time_s = max(known.last_event_time_s, current.last_event_time_s)
        if set(kept).difference(running):
            return replace(
                known,
                state=current.state if current.state is ProcessState.RUNNING else known.state,
                last_event_time_s=last_event_time_s,
                addresses=tuple(dict.fromkeys([*kept, *running])),
            )
        has_changed = known.addresses or running or last_event_time_s > known.last_event_time_s
        return current if has_changed else known

    def _covers_all_hosts_of(self, process: ProcessStatus) -> bool:
        allowed = self._rules().process(process.application_name, process.process_name).addresses
        return self._covered.issuperset(allowed)

    def _is_spare(self, process: ProcessStatus) -> bool:
        """Return whether a process is still down as it was while its application had no failure."""
        healthy = ApplicationStatus(
            process.application_name, ApplicationState.RUNNING, False, False
        )
        return not process.addresses and all(
            self._known.get(key_of(e)) == e for e in (process, healthy)
        )

    def _application(self, name: str) -> Body | None:
        """Compute an application's status from its processes.

        Return None if it might be running on an unreachable host, because an application has no
        state UNKNOWN.
        """
        tally = Tally()
        formula = self._rules().application(name).operational_status
        has_changed = False
        has_unknown = False

        health = defaultdict[str, dict[str, HealthState]](dict)
        for key in self._checked[name]:
            status = self.shown(key)
            has_changed |= status != self._known.get(key)
            if isinstance(status, HealthStatus):
                health[status.process_name][status.address] = status.state

        for key in self._programs[name]:
            process = self.shown(key)
            has_changed |= _state_of(process) != _state_of(self._known.get(key))
            if isinstance(process, ProcessStatus) and process.state is not ProcessState.UNKNOWN:
                own = health[process.process_name]
                rule = self._rules().process(name, process.process_name)
                has_failed_check = not FAILED_HEALTH.isdisjoint(own.values())
                progress = Progress(is_spare=self._is_spare(process))
                tally.add(share_of(process, rule, progress, has_failed_check=has_failed_check), 1)

                is_ready = process.state is ProcessState.RUNNING and any(
                    own.get(host) in (None, HealthState.READY) for host in process.addresses
                )
                is_true = is_ready or has_exited_as_expected(process)
                tally.set_operand(formula, process.process_name, is_true)
            else:
                has_unknown |= process is not None

        if not has_changed:
            return self._known.get((APPLICATION, name, ""))
        tally.refresh(name)
        assert tally.status is not None
        is_stopped = tally.status.state is ApplicationState.STOPPED
        return None if tally.is_empty or (is_stopped and has_unknown) else tally.status


def _state_of(process: Body | None) -> tuple[ProcessState, bool] | None:
    return (process.state, process.expected_exit) if isinstance(process, ProcessStatus) else None


def completed(view: ClusterView, known: Iterable[Body], rules: RuleBook) -> ClusterView:
    """Return a member's local view, with the last known statuses filled in for other hosts."""
    by_key = {key_of(body): body for body in known}
    partial = PartialView(by_key, view.local, lambda: rules, is_own=True)
    own: list[Body] = [*view.addresses, *view.applications, *view.processes, *view.health]
    for body in own:
        partial.apply(body)
    shown = list(map(partial.shown, partial.all_keys()))
    return replace(
        view,
        addresses=tuple(body for body in shown if isinstance(body, AddressStatus)),
        applications=tuple(body for body in shown if isinstance(body, ApplicationStatus)),
        processes=tuple(body for body in shown if isinstance(body, ProcessStatus)),
        health=tuple(body for body in shown if isinstance(body, HealthStatus)),
        is_partial=True,
    )
