"""The history of the system, for people: hosts, masters, plans, conflicts, operators' orders.

Invariants: bounded; in the order in which it happened; a line says who, what and why in words.

The notes of the core say why it decided something, on every host alike. Some of them are what an
operator asks for after a night: those are kept, in memory and, where there is one, in the journal.
"""

from __future__ import annotations

import time
from bisect import bisect_left
from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass
from operator import attrgetter
from typing import Final

from supvisors.core.outputs import Fact, LogEntry
from supvisors.journal import HISTORY_ENTRIES_MAX, HistoryEntry, Journal
from supvisors.model import AddressState

NS_PER_MS: Final = 1_000_000
#: Longest part of a line, in characters: peers say some of them.
LENGTH_MAX: Final = 2_000


@dataclass(frozen=True, slots=True)
class _Words:
    """How a note reads: `{name}` stands for a fact of it; a part whose facts are missing is ''."""

    kind: str
    who: str
    what: str
    why: str = ""
    is_failure: bool = False


_ADDRESS_WHY: Final = "{because}"
TEXTS: Final[Mapping[str, _Words]] = {
    "host state changed": _Words("address", "{address}", "{from} → {to}", _ADDRESS_WHY),
    "host lost": _Words(
        "loss", "{address}", "is lost; it was running {processes}", is_failure=True
    ),
    "a host's agent restarted": _Words("address", "{address}", "its agent restarted"),
    "supervisord is shutting down or reloading": _Words(
        "address", "{address}", "its supervisord is starting a {mode}"
    ),
    "supervisord has reloaded": _Words("address", "{address}", "its supervisord has reloaded"),
    "group added": _Words("address", "{address}", "group {group} was added"),
    "group removed": _Words("address", "{address}", "group {group} was removed"),
    "host fenced": _Words("operator", "{address}", "was fenced", "requested on {by}"),
    "host unfenced": _Words("operator", "{address}", "was unfenced", "requested on {by}"),
    "process events were lost; no host has a copy": _Words(
        "address",
        "{address}",
        "events {first} to {last} are missing",
        "no host has a copy",
        is_failure=True,
    ),
    "master changed": _Words("master", "{master}", "became the master"),
    "Supvisors state changed": _Words("supvisors", "", "{from} → {to}", "{because}"),
    "the agent was unresponsive for a while (suspended, or starved of CPU)": _Words(
        "supvisors", "", "this host's agent was unresponsive for {pause_s} s"
    ),
    "new rules applied": _Words("operator", "", "new rules applied", "{digest}"),
    "command received over HTTP": _Words("operator", "{by}", "requested {command}", "#{request}"),
    "command received on the unix socket": _Words(
        "operator", "{by}", "requested {command}", "#{request}"
    ),
    "command received from a member": _Words(
        "operator", "{by}", "requested {command}", "#{request}"
    ),
    "host added to the cluster": _Words(
        "operator", "{address}", "was added to the cluster", "requested on {by}"
    ),
    "host removed from the cluster": _Words(
        "operator", "{address}", "was removed from the cluster", "requested on {by}"
    ),
    "master lease acquired": _Words(
        "master", "", "this host acquired the master lease", "token {token}"
    ),
    "master lease released": _Words("master", "", "this host released the master lease", "{why}"),
    # `by` is who says so, and not where the process runs
    "desired state received": _Words("operator", "{name}", "{wanted}", "{why}, reported by {by}"),
    "command overridden": _Words(
        "operator", "{name}", "'{command}' has no effect", "overridden by the later '{by}'"
    ),
    "a plan begins": _Words("plan", "{who}", "{verb} began", "{why}"),
    "a plan has ended": _Words("plan", "{who}", "{verb} finished", "{why}"),
    "a plan has failed": _Words("plan", "{who}", "{verb} has failed", "{text}", is_failure=True),
    "a plan was overridden": _Words("plan", "{who}", "{verb} was overridden by {text}", "{why}"),
    "process declared FATAL": _Words(
        "plan", "{process}", "was marked FATAL", "{why}", is_failure=True
    ),
    "conflict detected": _Words(
        "conflict", "{process}", "runs on more hosts than its rule allows", is_failure=True
    ),
    "conflict resolved": _Words("conflict", "{process}", "is no longer in conflict"),
}
#: The value of an intent that ends another one: of a process, of an address.
_ENDED: Final = ("is controlled by its rules again", "is no longer drained")
_NO_MASTER: Final = _Words("master", "", "there is no master", is_failure=True)
_FAILED_HOST_STATES: Final = (AddressState.SILENT.name, AddressState.ISOLATED.name)


class SystemHistory:
    """The last entries of the history.

    Args:
        journal: keeps them over restarts; None for nowhere.
    """

    def __init__(self, journal: Journal | None) -> None:
        self._journal = journal
        found = journal.history if journal is not None else ()
        self._entries: deque[HistoryEntry] = deque(found, HISTORY_ENTRIES_MAX)

    def attach(self, journal: Journal) -> None:
        """Save the entries in a journal that was opened late, and add its older entries."""
        for entry in self._entries:
            journal.keep(entry)
        self._entries = deque((*journal.history, *self._entries), HISTORY_ENTRIES_MAX)
        self._journal = journal

    def take(self, note: LogEntry) -> None:
        """Keep a log entry of the core, if it belongs in the history."""
        words = TEXTS.get(note.reason)
        if words is None:
            return
        facts = dict(note.facts)
        if facts.get("wanted") == "auto":
            facts["wanted"] = _ENDED[":" not in str(facts["name"])]
        if note.reason == "master changed" and facts.get("master") is None:
            words = _NO_MASTER
        entry = HistoryEntry(
            time.time_ns() // NS_PER_MS,
            words.kind,
            _filled(words.who, facts),
            _filled(words.what, facts),
            _filled(words.why, facts),
            words.is_failure or facts.get("to") in _FAILED_HOST_STATES,
        )
        self._entries.append(entry)
        if self._journal is not None:
            self._journal.keep(entry)

    def since(self, t_ms: int) -> list[HistoryEntry]:
        """Return what happened from a POSIX time on, in ms, the oldest first."""
        told = sorted(self._entries, key=attrgetter("t_ms"))  # a clock may have been set back
        return told[bisect_left(told, t_ms, key=attrgetter("t_ms")) :]


def _filled(words: str, facts: Mapping[str, Fact]) -> str:
    known = {name: _EMPTY if fact is None else fact for name, fact in facts.items()}
    return words.format_map(known)[:LENGTH_MAX]


_EMPTY: Final = ""
