"""The statuses that clients are told, and their order (semantics, section 2).

Invariants: every change of a published object is published, and nothing is repeated but
`address`, whose dates are refreshed; `process` before its `application`, and that before the
`address` whose loading changed with it; after a bulk no application flaps.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Final

from supvisors.core.outbox import Outbox
from supvisors.core.outputs import Publish, PublishRemoval
from supvisors.core.rulebook import RuleBook
from supvisors.core.state.address import Address
from supvisors.core.state.application_table import NO_PROGRESS, ApplicationTable, Progress, share_of
from supvisors.core.state.process import Process
from supvisors.core.state.process_table import ProcessTable
from supvisors.model import ApplicationState, ApplicationStatus, ProcessFacts

#: Most processes of a site have the same facts, and whoever keeps their statuses shares them.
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

    def applications(self) -> list[ApplicationStatus]:
        """Return what clients were told of each application, by name."""
        return self._applications.statuses()

    def process(self, process: Process) -> None:
        """Publish the status of a process and of its application, if they changed."""
        if self._process(process):
            self._application(process.group)

    def processes(self, touched: Sequence[Process]) -> None:
        """Publish the statuses that changed: all processes, then each application once."""
        for group in dict.fromkeys([p.group for p in touched if self._process(p)]):
            self._application(group)

    def progress(self, changed: Mapping[str, Progress]) -> None:
        """Publish what changes with the progress and the overrides of programs, by namespec."""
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

    def reread(self, rules: RuleBook) -> None:
        """Let other rules be in force, and publish what changes with them."""
        told = [process for process in self._processes if process.status is not None]
        self._processes.reread(rules)
        for process in told:
            self._count(process)
            self._note_conflict(process)
        for group in dict.fromkeys(process.group for process in told):
            self._application(group)

    def loading(self, address: Address) -> None:
        """Publish the status of an address if its loading changed."""
        told = address.status
        if told is not None and told.loading != self._processes.loading(address):
            self.address(address)

    def address(self, address: Address) -> None:
        """Publish the status of an address, changed or not."""
        address.status = address.body(self._processes.loading(address))
        self._outbox.emit(Publish(address.status))

    def removed(self, address: Address) -> None:
        """Publish that an address belongs to the site no longer."""
        if address.status is not None:
            self._outbox.emit(PublishRemoval(address.status))

    def _process(self, process: Process) -> bool:
        """Publish the status of a process if it changed; return whether its application may."""
        before = process.status
        after = self._processes.refresh(process)
        self._note_conflict(process)
        if after != before:
            self._outbox.emit(Publish(after, facts=_facts_of(process), gone=not process.infos))
        elif process.infos:
            return False
        else:
            self._outbox.emit(PublishRemoval(after))
        self._count(process)
        return True

    def _count(self, process: Process) -> None:
        """Let its application count a process as it is now."""
        share = None
        if process.status is not None and process.infos:
            progress = self._progress.get(process.namespec, NO_PROGRESS)
            share = share_of(process.status, process.rule, progress)
        self._applications.count(process.group, process.counted, share)
        process.counted = share

    def _note_conflict(self, process: Process) -> None:
        is_conflict = process in self._processes.conflicts
        if is_conflict != (process.namespec in self._conflicts):
            self._conflicts ^= {process.namespec}
            reason = "conflict detected" if is_conflict else "conflict resolved"
            self._outbox.note(reason, ("process", process.namespec), level="debug")

    def _application(self, name: str) -> None:
        changed = self._applications.refresh(name)
        if changed is not None:
            self._outbox.emit(Publish(changed, gone=not self._applications.exists(name)))
        elif not self._applications.exists(name):
            self._outbox.emit(PublishRemoval(ApplicationStatus(name, ApplicationState.STOPPED)))


def _facts_of(process: Process) -> ProcessFacts:
    """Return the facts of the newest info of a process, and why it is in its state."""
    info = process.newest_info
    return (
        _shared_facts(info.exit, info.restarts, process.cause)
        if info is not None
        else ProcessFacts()
    )
