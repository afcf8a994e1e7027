"""Publishes status changes to clients, in the order of docs/internals/semantics.md, section 2.

Every change of a status is published. An unchanged status is not repeated, except for `address`,
whose timestamps are refreshed, and for a suspension. The order is `process`, `health`,
`application`, and then the `address` whose loading has changed. When many processes change
together, each application is published once, so its state does not flap.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Final

from supvisors.core.outbox import Outbox
from supvisors.core.protocol.outputs import Publish, PublishRemoval
from supvisors.core.rulebook import RuleBook
from supvisors.core.state.address import Address
from supvisors.core.state.application_table import (
    NO_PROGRESS,
    ApplicationTable,
    Pool,
    Progress,
    has_exited_as_expected,
    share_of,
)
from supvisors.core.state.process import Process
from supvisors.core.state.process_table import ProcessTable
from supvisors.domain.model import ApplicationState, ApplicationStatus, ProcessFacts
from supvisors.domain.runs import CauseCode, ProcessCause

#: Most processes have identical facts. Sharing one instance saves memory wherever statuses are
#: stored.
_shared_facts: Final = lru_cache(maxsize=64)(ProcessFacts.of)


class StatusPublisher:
    """Publishes statuses that changed, and remembers the published ones.

    Args:
        processes: where the statuses of processes and the loadings of addresses come from.
    """

    def __init__(self, processes: ProcessTable, outbox: Outbox) -> None:
        self._processes = processes
        self._outbox = outbox
        self._applications = ApplicationTable()
        self._conflicts: set[str] = set()
        self._progress: dict[str, Progress] = {}
        #: By namespec, the hosts that have suspended the process, each with the reason.
        self._suspensions: dict[str, dict[str, str]] = {}

    def applications(self) -> list[ApplicationStatus]:
        """Return the last published status of each application, sorted by name."""
        return self._applications.statuses()

    def process(self, process: Process) -> None:
        """Publish the status of a process and of its application, if they changed."""
        if self._process(process):
            self._application(process.group)

    def processes(self, touched: Sequence[Process]) -> None:
        """Publish the changed statuses of these processes, and then of their applications."""
        for group in dict.fromkeys([p.group for p in touched if self._process(p)]):
            self._application(group)

    def suspension(self, name: str, host: str, reason: str) -> None:
        """Record why a host has suspended a process, or with '' that it no longer does.

        Supervisor's state stays the same, so the status is repeated with other facts.
        """
        process = self._processes.find(name)
        before = process and self._facts_of(process)

        reasons = {**self._suspensions.pop(name, {}), host: reason}
        if reasons := {each: text for each, text in reasons.items() if text}:
            self._suspensions[name] = reasons

        if process and process.status and (facts := self._facts_of(process)) != before:
            self._outbox.emit(Publish(process.status, facts=facts))

    def presumed_end(self, process: Process, address: Address) -> None:
        """Add the state that is assumed for a process on an unreachable host to the history.

        No event reports this change, because only a supervisord creates events.
        """
        lost = process.forced[address]
        facts = ("process", process.namespec), ("to", lost.state.name), ("why", lost.why)
        origin = ("address", address.name), ("cause", lost.cause.value)
        self._outbox.note(
            "process presumed ended",
            *facts,
            level="debug",
            code="process_presumed_ended",
            unlogged=origin,
        )

    def progress(self, changed: Mapping[str, Progress]) -> None:
        """Store the start or stop progress of programs, and publish the statuses that change.

        `changed` maps namespecs to their new progress.
        """
        for name, progress in changed.items():
            if progress == NO_PROGRESS:
                self._progress.pop(name, None)
            else:
                self._progress[name] = progress
        touched = [p for p in self._processes.find_all(changed) if p.status is not None]
        for process in touched:
            if not self._process(process):
                self._count(process)
        for group in dict.fromkeys(process.group for process in touched):
            self._application(group)

    def set_rules(self, rules: RuleBook) -> None:
        """Activate new rules, and publish the application statuses that change as a result."""
        published = [process for process in self._processes if process.status is not None]
        self._processes.reread(rules)
        for process in published:
            self._count(process)
            self._note_conflict(process)
        for group in dict.fromkeys(process.group for process in published):
            self._application(group)

    def loading(self, address: Address) -> None:
        """Publish a host's status if the total expected load of its processes has changed."""
        published = address.status
        if published is not None and published.loading != self._processes.loading(address):
            self.address(address)

    def address(self, address: Address) -> None:
        """Publish the status of an address, changed or not."""
        address.status = address.body(self._processes.loading(address))
        self._outbox.emit(Publish(address.status))

    def removed(self, address: Address) -> None:
        """Publish that an address has been removed from the cluster."""
        if address.status is not None:
            self._outbox.emit(PublishRemoval(address.status))

    def _process(self, process: Process) -> bool:
        """Publish a changed or removed process; return whether its application needs a refresh."""
        before = process.status
        after = self._processes.refresh(process)
        health = self._processes.refresh_health(process)
        has_new_rule = self._processes.take_rule_change(process)
        self._note_conflict(process)
        if after != before:
            self._outbox.emit(Publish(after, facts=self._facts_of(process), gone=not process.infos))
        elif not process.infos:
            self._outbox.emit(PublishRemoval(after))
        elif not health and not has_new_rule:
            return False
        for status in health:
            self._outbox.emit(Publish(status))
        self._count(process)
        return True

    def _count(self, process: Process) -> None:
        """Update the contribution of a process to the status of its application."""
        share = None
        value = None
        application = self._processes.rule_of(process.group)
        formula = application.operational_status

        if process.status is not None and (info := process.newest_info) is not None:
            progress = self._progress.get(process.namespec, NO_PROGRESS)
            rule = process.effective_rule
            is_pooled = rule.required and info.index is not None
            share = share_of(
                process.status,
                rule,
                progress,
                has_failed_check=process.failed_checks > 0,
                pool=Pool(info.program, process.is_ready, application.is_spread)
                if is_pooled
                else None,
            )
            if formula and (process.is_ready or not progress.is_spare):
                is_done = has_exited_as_expected(process.status, progress)
                is_replaced = progress.is_replaced and not process.failed_checks
                value = process.is_ready or is_done or is_replaced

        self._applications.count(process.group, process.counted, share)
        self._applications.set_operand(process.group, formula, process.name, value)
        process.counted = share

    def _note_conflict(self, process: Process) -> None:
        is_conflict = process in self._processes.conflicts
        if is_conflict != (process.namespec in self._conflicts):
            self._conflicts ^= {process.namespec}
            reason = "conflict detected" if is_conflict else "conflict resolved"
            code = "conflict_detected" if is_conflict else "conflict_resolved"
            self._outbox.note(reason, ("process", process.namespec), level="debug", code=code)

    def _application(self, name: str) -> None:
        changed = self._applications.refresh(name)
        if changed is not None:
            self._outbox.emit(Publish(changed, gone=not self._applications.exists(name)))
        elif not self._applications.exists(name):
            self._outbox.emit(PublishRemoval(ApplicationStatus(name, ApplicationState.STOPPED)))

    def _facts_of(self, process: Process) -> ProcessFacts:
        """Return the exit details, restart count and cause from the newest info of a process."""
        info = process.newest_info
        if info is None:
            return ProcessFacts()

        cause = process.cause
        if self._suspensions and (reasons := self._suspensions.get(process.namespec)):
            hosts = [each.name for each in process.awake]
            if hosts and all(host in reasons for host in hosts):
                cause = ProcessCause(CauseCode.SUSPENDED, reasons[hosts[0]])
        return _shared_facts(info.exit, info.restarts, cause)
