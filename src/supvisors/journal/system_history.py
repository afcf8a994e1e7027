"""The human-readable cluster history: hosts, masters, plans, conflicts, commands and crashes.

The core logs the reasons for its decisions on every host. This module selects the log entries that
an operator needs in order to reconstruct what happened, and turns them into history entries. A
bounded number of them is held in memory, and also in the journal if there is one.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from supvisors.core.protocol.outputs import EventOutput, LogEntry, LogValue, Publish
from supvisors.daemon.clock import wall_clock_ms
from supvisors.domain.model import (
    AddressState,
    CauseCode,
    HealthLevel,
    ProcessEvent,
    ProcessState,
    SupvisorsState,
    SupvisorsStatus,
    application_of,
    namespec,
)
from supvisors.domain.runs import STABLE_S
from supvisors.journal import HistoryEntry, Journal
from supvisors.journal.records import PROCESS_KIND, BoundedHistory

#: Maximum length of each text in an entry, in characters, because some values come from peers.
LENGTH_MAX: Final = 2_000
#: A step of a plan or an outage is listed this often while it recurs within `REPEAT_GAP_MS`, as it
#: does when a program that keeps failing restarts its application.
REPEATS_MAX: Final = 5
REPEAT_GAP_MS: Final = 15 * 60_000
#: Without a healthy run in between, a crash belongs to the same loop as the previous one if it
#: follows within this time. The master may pause for a day between two attempts.
LOOP_GAP_MS: Final = 48 * 3_600_000
#: An event that is this old was fetched after an outage, so its own time in seconds is better.
FETCHED_AFTER_MS: Final = 3000
#: These entries are derived from stored records, so an agent may offer the same one many times.
UPDATE_KIND: Final = "update"

_STARTING_UP: Final = (SupvisorsState.INITIALIZATION, SupvisorsState.DEPLOYMENT)


@dataclass(frozen=True, slots=True)
class _Template:
    """The texts of a history entry, with `{name}` placeholders for the fields of a log entry."""

    kind: str
    who: str
    what: str
    why: str = ""
    is_failure: bool = False


#: An update has an entry of its own, which names the user. Its preview changes nothing.
_UPDATE_COMMANDS: Final = ("preview_deployment", "begin_deployment")
TEMPLATES: Final[Mapping[str, _Template]] = {
    "host_state_changed": _Template("address", "{address}", "{from} → {to}", "{because}"),
    "host_lost": _Template(
        "loss", "{address}", "is lost; it was running {processes}", is_failure=True
    ),
    "host_shut_down": _Template("loss", "{address}", "has shut down"),
    "process_presumed_ended": _Template(PROCESS_KIND, "{process}", "{to}", "{why}"),
    "programs_suspended": _Template(
        "address", "{address}", "suspended {processes}", "{why}", is_failure=True
    ),
    "programs_continued": _Template(
        "address", "{address}", "continued {processes} after a suspension of {after}"
    ),
    "suspended_programs_ended": _Template(
        "address", "{address}", "ended {processes} after a suspension of {after}"
    ),
    "agent_restarted": _Template("address", "{address}", "its agent restarted"),
    "supervisord_ending": _Template("address", "{address}", "its supervisord is starting a {mode}"),
    "supervisord_reloaded": _Template("address", "{address}", "its supervisord has reloaded"),
    "job_failed": _Template(
        "plan", "{process}", "its scheduled run on {address} ended as {result}", is_failure=True
    ),
    "job_skipped": _Template("plan", "{process}", "skipped {count} run(s) from {first}", "{why}"),
    "group_added": _Template("address", "{address}", "group {group} was added"),
    "group_changed": _Template("address", "{address}", "group {group} was changed"),
    "group_removed": _Template("address", "{address}", "group {group} was removed"),
    "host_fenced": _Template("operator", "{address}", "was fenced", "requested on {by}"),
    "host_unfenced": _Template("operator", "{address}", "was unfenced", "requested on {by}"),
    "events_lost": _Template(
        "address",
        "{address}",
        "events {first} to {last} are missing",
        "no host has a copy",
        is_failure=True,
    ),
    "events_unconfirmed": _Template(
        "address",
        "{address}",
        "events may be missing",
        "its previous supervisord ended before they were known to be stored",
    ),
    "master_changed": _Template("master", "{master}", "became the master"),
    "cluster_state_changed": _Template("supvisors", "", "{from} → {to}", "{because}"),
    "agent_paused": _Template(
        "supvisors", "", "this host's agent was unresponsive for {pause_s} s"
    ),
    "rules_applied": _Template("operator", "", "new rules applied"),
    "command_received": _Template("operator", "{by}", "requested {command}", "request #{request}"),
    "command_failed": _Template(
        "operator", "{by}", "got an error for {command}", "{why} (#{request})", is_failure=True
    ),
    "host_added": _Template(
        "operator", "{address}", "was added to the cluster", "requested on {by}"
    ),
    "host_removed": _Template(
        "operator", "{address}", "was removed from the cluster", "requested on {by}"
    ),
    "recovery_requested": _Template("operator", "", "an operator ran 'cluster recover'", "{why}"),
    "lease_acquired": _Template(
        "master", "", "this host acquired the master lease", "token {token}"
    ),
    "lease_released": _Template("master", "", "this host released the master lease", "{why}"),
    # `by` is the host that reported the state, not the host on which the process runs.
    "intent_received": _Template("operator", "{name}", "{wanted}, reported by {by}", "{why}"),
    "command_overridden": _Template(
        "operator", "{name}", "'{command}' has no effect", "overridden by the later '{by}'"
    ),
    "command_discarded": _Template(
        "operator",
        "{name}",
        "'{command}' was discarded, so repeat it if it is still needed",
        "this host was demoted before a master had received it",
        is_failure=True,
    ),
    "plan_began": _Template("plan", "{who}", "{verb} began", "{why}"),
    "plan_ended": _Template("plan", "{who}", "{verb} finished", "{why}"),
    "plan_failed": _Template("plan", "{who}", "{verb} has failed", "{text}", is_failure=True),
    "plan_overridden": _Template("plan", "{who}", "{verb} was overridden: {text}", "{why}"),
    "process_fatal": _Template("plan", "{process}", "was marked FATAL", "{why}", is_failure=True),
    "retries_began": _Template("plan", "{process}", "is being retried", "{why}", is_failure=True),
    "retries_ended": _Template("plan", "{process}", "has started"),
    "update_began": _Template(UPDATE_KIND, "", "{text}", "{why}"),
    "update_ended": _Template(UPDATE_KIND, "", "{text}", "{why}"),
    "update_failed": _Template(UPDATE_KIND, "", "{text}", "{why}", is_failure=True),
    "conflict_detected": _Template(
        "conflict", "{process}", "runs on more hosts than its rule allows", is_failure=True
    ),
    "conflict_resolved": _Template("conflict", "{process}", "is no longer in conflict"),
}
#: The texts for an intent that cancels an earlier one.
_PROCESS_RELEASED: Final = "is controlled by its rules again"
_HOST_UNDRAINED: Final = "is no longer drained"
_NO_MASTER: Final = _Template("master", "", "there is no master", is_failure=True)
_FAILED_STATES: Final = (
    AddressState.SILENT.name,
    AddressState.ISOLATED.name,
    ProcessState.FATAL.name,
)


class SystemHistory:
    """Keeps the recent history for operators: host losses, master changes, commands and so on.

    Args:
        journal: saves the entries across restarts. With None they are held only in memory.
    """

    def __init__(self, journal: Journal | None) -> None:
        self._journal = journal
        found = journal.history if journal is not None else ()
        self._entries = BoundedHistory(found)
        #: How often each step of a plan has recurred, and when it last did.
        self._repeats: dict[tuple[str, str], tuple[int, int]] = {}
        #: Whether the cluster has finished its automatic starts since this agent started.
        self._has_started_up = False
        #: When each application that has an outage was first seen as Down.
        self._down_since_ms: dict[str, int] = {}
        #: The applications that are Down. It is empty while their health is unknown.
        self.down_now: tuple[str, ...] = ()

    def attach(self, journal: Journal) -> None:
        """Save the entries in a journal that was opened late, and add its older entries."""
        older = tuple(journal.history)
        newer = [entry for entry in self._entries if not _is_known(entry, older)]
        for entry in newer:
            journal.add_history(entry)
        self._entries = BoundedHistory((*older, *newer))
        self._journal = journal

    def add(self, log_entry: LogEntry) -> None:
        """Turn a log entry into a history entry if its code is in `TEMPLATES`."""
        template = TEMPLATES.get(log_entry.code)
        if template is None:
            return
        facts = dict(log_entry.facts + log_entry.unlogged)
        if facts.get("command") in _UPDATE_COMMANDS:
            return

        state = facts.get("to") or facts.get("wanted") or facts.get("mode") or ""
        if facts.get("wanted") == "auto":
            is_process = ":" in str(facts["name"])
            facts["wanted"] = _PROCESS_RELEASED if is_process else _HOST_UNDRAINED
        if log_entry.code == "master_changed" and facts.get("master") is None:
            template = _NO_MASTER
        targets = str(facts.get("targets") or "")
        entry = HistoryEntry(
            wall_clock_ms(),
            template.kind,
            _render(template.who, facts),
            _render(template.what, facts),
            _render(template.why, facts),
            template.is_failure or facts.get("to") in _FAILED_STATES,
            log_entry.code,
            address=str(facts.get("address") or ""),
            first_ms=int(facts.get("first_ms") or 0),
            state=str(state),
            cause=str(facts.get("cause") or ""),
            command=str(facts.get("command_id") or "")[:LENGTH_MAX],
            targets=targets if len(targets) <= LENGTH_MAX else "",
        )
        if _is_from_state(entry):
            self._append_once(entry)
        else:
            self._append_unless_repeated(entry)

    def _append_once(self, entry: HistoryEntry) -> None:
        if _is_known(entry, self._entries):
            return

        # This agent was not running at the time.
        if entry.t_ms > entry.first_ms + FETCHED_AFTER_MS:
            entry = entry._replace(t_ms=entry.first_ms)
        self._append(entry)

    def track(self, output: EventOutput) -> None:
        """Remember that the cluster has started up, if `output` publishes such a state."""
        match output:
            case Publish(SupvisorsStatus(state)) if state not in _STARTING_UP:
                self._has_started_up = True

    def add_outages(
        self, now_ms: int, health: Mapping[str, str], planned: Iterable[str] = ()
    ) -> None:
        """Add an entry for each outage that has ended.

        Args:
            health: it is empty while it is unknown.
            planned: the processes that a plan in progress has yet to start or stop.
        """
        # An application is also Down before its first start after a boot, which is no outage.
        if not self._has_started_up:
            return

        down = [name for name, level in health.items() if level == HealthLevel.DOWN]
        self.down_now = tuple(down)
        if not health:
            return
        before = self._down_since_ms

        # An operator has started the service again, and it has yet to pass its readiness check.
        down += [name for name in before if health.get(name) == HealthLevel.PROGRESSING]

        # Degraded hides Progressing, as while a web server waits for an init job after a failover.
        down += before.keys() & map(application_of, planned)
        self._down_since_ms = {name: before.get(name, now_ms) for name in down}
        for name, since_ms in before.items():
            if name in health and name not in self._down_since_ms:
                why = f"the outage was detected {max(0, now_ms - since_ms) / 1000:.1f} s earlier"
                entry = HistoryEntry(now_ms, "outage", name, "is no longer Down", why)
                self._append_unless_repeated(entry._replace(code="outage_ended", first_ms=since_ms))

    def _append_unless_repeated(self, entry: HistoryEntry) -> None:
        count = self._count_repeats(entry)
        if count > REPEATS_MAX:
            return
        if count == REPEATS_MAX:
            entry = entry._replace(what=f"{entry.what} again; further repeats are not listed")
        self._append(entry)

    def add_crash(self, output: EventOutput) -> None:
        """Add a published event to the history if it reports a crash, or count it in its loop."""
        if not isinstance(output, Publish) or not isinstance(event := output.body, ProcessEvent):
            return
        facts = output.facts
        if facts is None:
            return
        name = namespec(event.group, event.name)

        # A healthy run ends a loop, so that the cause of a later crash is recorded. The facts of
        # any other state still describe the previous run.
        has_ended = event.state in (ProcessState.EXITED, ProcessState.STOPPED)
        has_lasted = (facts.run_time_ms or 0) >= STABLE_S * 1000
        if has_ended and (has_lasted or facts.cause == CauseCode.COMPLETED):
            self._entries.last_crashes.pop((name, event.address), None)

        # FATAL follows the BACKOFF of the same crash.
        if facts.cause != CauseCode.CRASH or event.state is ProcessState.FATAL:
            return
        at_ms = wall_clock_ms()
        if at_ms > event.now_s * 1000 + FETCHED_AFTER_MS:
            at_ms = event.now_s * 1000

        why = facts.reason[:LENGTH_MAX]
        loop = 1, at_ms
        last = self._entries.last_crashes.get((name, event.address))
        if last is not None and at_ms < last.t_ms + LOOP_GAP_MS:
            # The later crashes are often only an effect of the first, such as a stale lock file.
            why = f"the first time, {last.why}" if last.crashes == 1 else last.why
            loop = last.crashes + 1, last.first_ms
        self._append(HistoryEntry.of_crashes(at_ms, name, why, event.address, *loop))

    def _append(self, entry: HistoryEntry) -> None:
        self._entries.append(entry)
        if self._journal is not None:
            self._journal.add_history(entry)

    def since(self, t_ms: int) -> list[HistoryEntry]:
        """Return the entries since a POSIX time in ms, the oldest first."""
        return [entry for entry in self._entries if entry.t_ms >= t_ms]

    def _count_repeats(self, entry: HistoryEntry) -> int:
        """Return how often a step of a plan or an outage has recurred, or 0 for another entry.

        An operator's command or a host's loss resets the counts, so that its effects are listed.
        """
        if entry.kind in ("operator", "loss"):
            self._repeats.clear()
        if entry.kind not in ("plan", "outage"):
            return 0
        count, last_ms = self._repeats.get((entry.who, entry.what), (0, 0))
        count = count + 1 if entry.t_ms < last_ms + REPEAT_GAP_MS else 1
        self._repeats[entry.who, entry.what] = count, entry.t_ms
        return count


def _is_from_state(entry: HistoryEntry) -> bool:
    """Return whether each new agent derives an entry again, from a stored record or a report."""
    return entry.kind == UPDATE_KIND or entry.code == "programs_suspended"


def _is_known(entry: HistoryEntry, known: Iterable[HistoryEntry]) -> bool:
    """Return whether an entry is derived from a state, and is among the known ones."""
    if not _is_from_state(entry):
        return False
    identity = entry.code, entry.first_ms, entry.what
    return any((each.code, each.first_ms, each.what) == identity for each in known)


def _render(template: str, facts: Mapping[str, LogValue]) -> str:
    known = {name: "" if fact is None else fact for name, fact in facts.items()}
    return template.format_map(known)[:LENGTH_MAX]
