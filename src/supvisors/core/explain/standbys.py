"""Explains which hosts could take over an application, and warns about those that are not ready."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from typing import Final

from supvisors.core.control_loop.loop import ControlLoop
from supvisors.core.control_loop.slots import Slots, application_of
from supvisors.core.findings import Finding
from supvisors.core.protocol.records import CauseKind, MarkReason, ReleaseMark, slot_key
from supvisors.core.shared import Shared
from supvisors.domain.notice import Notice

#: A warning names at most this many hosts.
HOSTS_NAMED_MAX: Final = 5


class StandbyViews:
    """Derives the warnings about standbys, on demand."""

    def __init__(self, shared: Shared, slots: Slots, control_loop: ControlLoop) -> None:
        self._processes = shared.processes
        self._slots = slots
        self._control_loop = control_loop

    def findings(self, is_absent: Callable[[str], bool]) -> Iterator[Finding]:
        """Yield one warning for each application and condition, however many hosts it concerns.

        Args:
            is_absent: returns whether a host is switched off on purpose.
        """
        yield from map(Finding, self._outdated_warnings(is_absent))
        yield from map(Finding, self._address_warnings())

    def _outdated_warnings(self, is_absent: Callable[[str], bool]) -> Iterator[Notice]:
        alike: defaultdict[tuple[str, MarkReason], list[ReleaseMark]] = defaultdict(list)
        for mark in self._slots.marks:
            if mark.address in self._slots.hosts and not is_absent(mark.address):
                alike[mark.group, mark.reason].append(mark)
        return map(_outdated_warning, alike.values())

    def _address_warnings(self) -> Iterator[Notice]:
        for namespec in self._slots.floating_addresses.contested():
            outcome = self._control_loop.get(slot_key(namespec))
            if outcome is not None and outcome.slot.desired.stop.kind is CauseKind.ADDRESS_TAKEN:
                holder = outcome.slot.desired.stop.subject
                group = application_of(namespec)
                yield Notice(
                    "floating_address_taken",
                    f"{group} runs without its floating address, because {application_of(holder)} "
                    "holds the same address",
                    "give each group its own address, or remove one of the groups from every "
                    "host, and run 'supvisors cluster update'",
                    subject=f"application:{group}",
                )


def _outdated_warning(marks: Sequence[ReleaseMark]) -> Notice:
    """Return the warning about the marks of one group that have the same reason."""
    latest = max(marks, key=lambda mark: mark.number)
    group = latest.group
    hosts = _list_hosts([mark.address for mark in marks])
    are, have = ("is", "has") if len(marks) == 1 else ("are", "have")

    fix = "copy the current files there"
    if latest.reason is MarkReason.REMOVED:
        title = (
            f"{hosts} {are} outdated and will not start {group}, which update {latest.number} "
            "removed from the other hosts"
        )
    elif latest.reason is MarkReason.REVERTED:
        title = f"{hosts} {have} loaded the release of {group} that update {latest.number} reverted"
        fix = "correct the files there"
    else:
        title = f"{hosts} {are} outdated, having missed update {latest.number} of {group}"

    host = latest.address if len(marks) == 1 else "HOST"
    hint = (
        f"{fix} and run 'supvisors cluster update'. If the difference is intended, run 'supvisors "
        f"cluster accept {host} {group}'"
    )
    return Notice("host_outdated", title, hint, latest.reason.value, f"application:{group}")


def _list_hosts(hosts: Sequence[str]) -> str:
    """Return a phrase such as "alpha, beta and gamma", which is short for any number of hosts."""
    names = list(hosts[:HOSTS_NAMED_MAX])
    if len(hosts) > len(names):
        names.append(f"{len(hosts) - len(names)} more")
    *first, last = names
    return f"{', '.join(first)} and {last}" if first else last
