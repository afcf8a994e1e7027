"""Finds the incidents in a list of entries, and the incident to which each entry belongs.

An effect can be recorded before its cause, so there are three passes over the entries:

1. Some entries begin or end an incident, as when a host stops responding or returns.
2. Events and plans have the code of their cause, and name its host.
3. Elections, outages and retries name no cause, and are assigned by their time.
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from operator import attrgetter
from typing import Final, NamedTuple

from supvisors.domain.model import CauseCode, application_of
from supvisors.journal.incidents.commands import CommandIndex
from supvisors.journal.incidents.model import (
    EARLY_MS,
    SETTLING_MS,
    SOON_MS,
    Entry,
    Incident,
    Outage,
)
from supvisors.journal.incidents.model import IncidentKind as Kind

#: The kind of a host's incident in which an event or a plan has each cause.
_KIND_OF_CAUSE: Final[Mapping[str, Kind]] = {
    CauseCode.HOST_LOST: Kind.LOSS,
    CauseCode.SELF_FENCE: Kind.LOSS,
    CauseCode.SHUTDOWN: Kind.SHUTDOWN,
    CauseCode.OPERATOR: Kind.DRAIN,
    CauseCode.AUTOMATIC: Kind.RETURN,
}
#: The entries that begin a host's incident, by their code and their cause or state.
_HOST_OPENINGS: Final = {
    ("host_state_changed", "inactive"): (Kind.LOSS, "stopped responding"),
    ("host_state_changed", "died"): (Kind.LOSS, "stopped responding"),
    ("host_state_changed", "orphaned"): (Kind.LOSS, "lost its supervisord"),
    ("host_lost", ""): (Kind.LOSS, "was declared lost"),
    ("host_state_changed", "left"): (Kind.SHUTDOWN, "was shut down"),
    ("supervisord_ending", "shutdown"): (Kind.SHUTDOWN, "began to shut down"),
    ("host_shut_down", ""): (Kind.SHUTDOWN, "was shut down"),
    ("intent_received", "drained"): (Kind.DRAIN, "was drained"),
}
_RETRY_CODES: Final = ("retries_began", "retries_ended", "process_fatal")
_GROUP_CODES: Final = ("group_added", "group_changed", "group_removed")
_START_STATES: Final = ("STARTING", "RUNNING")


class _Moment(NamedTuple):
    """A time at which an incident had an effect."""

    at_ms: int
    incident: Incident


def _between(moments: Sequence[_Moment], first_ms: int, last_ms: int) -> Sequence[_Moment]:
    begin = bisect_left(moments, first_ms, key=attrgetter("at_ms"))
    end = bisect_right(moments, last_ms, key=attrgetter("at_ms"))
    return moments[begin:end]


def _last_before(moments: Sequence[_Moment], entry: Entry, within_ms: int) -> Incident | None:
    end = bisect_right(moments, entry.date_ms + EARLY_MS, key=attrgetter("at_ms"))
    if end and entry.date_ms <= moments[end - 1].at_ms + within_ms:
        return moments[end - 1].incident
    return None


def _in_progress(incidents: Sequence[Incident], entry: Entry) -> Incident | None:
    """Return the latest incident that had begun at the time of an entry, unless it had ended."""
    begun = bisect_right(incidents, entry.date_ms + EARLY_MS, key=attrgetter("began_ms"))
    if not begun:
        return None

    incident = incidents[begun - 1]
    grace_ms = 0 if incident.kind is Kind.DRAIN else EARLY_MS
    return incident if entry.date_ms <= incident.ended_ms + grace_ms else None


class Grouping:
    """Groups entries, which are given oldest first.

    Attributes:
        owners: the incident of each entry that has one.
        suspects: by application, the incident that would explain the status Down.
    """

    def __init__(self, entries: Sequence[Entry]) -> None:
        self.incidents: list[Incident] = []
        self.owners: dict[Entry, Incident] = {}
        self.suspects: dict[str, Incident] = {}
        #: By kind and subject, the oldest first. The subject of crashes is a process and its host.
        self._by_subject = defaultdict[tuple[Kind, str], list[Incident]](list)
        #: By application and command ID, the latest incident.
        self._commands: dict[tuple[str, str], Incident] = {}
        self._command_index = CommandIndex()
        #: By application, when an incident ended one of its processes.
        self._stops = defaultdict[str, list[_Moment]](list)
        #: By process and host, the host failure or command after which it has not run again.
        self._awaited: dict[tuple[str, str], Incident] = {}
        #: By application, the latest start on a new host, and the incident that has caused it.
        self._arrivals: dict[str, tuple[Entry, Incident]] = {}
        #: By such an incident and application, the starts of processes that have moved on.
        self._onward_starts = defaultdict[tuple[Incident, str], dict[str, Entry]](dict)
        #: By process and host, the latest event.
        self._last_events: dict[tuple[str, str], Entry] = {}
        self._host_failures: list[_Moment] = []
        self._requested: list[_Moment] = []
        self._open_drains: list[Incident] = []

        for find_owner in (self._by_opening, self._by_cause, self._by_time):
            for entry in entries:
                if entry not in self.owners and (incident := find_owner(entry)):
                    self.owners[entry] = incident

        for entry in entries:
            if entry in self.owners:
                self.owners[entry].entries.append(entry)

    def _begin(self, kind: Kind, subject: str, title: str, opening: Entry) -> Incident:
        incident = Incident(kind, subject, title, opening, began_ms=opening.date_ms)
        self.incidents.append(incident)
        self._by_subject[kind, subject].append(incident)
        if kind in (Kind.COMMAND, Kind.DRAIN, Kind.UPDATE):
            self._requested.append(_Moment(opening.date_ms, incident))
        return incident

    def _unfinished(self, kind: Kind, subject: str) -> Incident | None:
        """Return a subject's latest incident, if no entry has ended it so far."""
        incidents = self._by_subject[kind, subject]
        return incidents[-1] if incidents and incidents[-1].ended_ms == math.inf else None

    def _ongoing(self, kind: Kind | None, subject: str, entry: Entry) -> Incident | None:
        """Return the incident of a subject that was in progress at the time of an entry."""
        return _in_progress(self._by_subject[kind, subject], entry) if kind else None

    # --- pass 1: entries that begin or end an incident -------------------------------------

    def _by_opening(self, entry: Entry) -> Incident | None:
        if entry.kind == "crash":
            incident = self._begin(Kind.CRASH, f"{entry.who} {entry.address}", entry.what, entry)
            incident.began_ms = entry.first_ms
            return incident

        if entry.kind == "update":
            return self._update(entry)

        if entry.code == "host_state_changed" and entry.state == "RUNNING":
            return self._host_return(entry)

        if opening := _HOST_OPENINGS.get((entry.code, entry.cause or entry.state)):
            return self._host_incident(entry, *opening)

        if entry.code == "intent_received":
            # The events of a drain cannot be distinguished from those of a later command.
            while self._open_drains:
                self._open_drains.pop().ended_ms = entry.date_ms - EARLY_MS
            return self._command(entry)

        # A restart or a move stores no intent, so only its plan reveals it.
        if entry.kind == "plan" and entry.cause == CauseCode.OPERATOR:
            return self._unfinished(Kind.DRAIN, entry.address) or self._command(entry)

        return None

    def _update(self, entry: Entry) -> Incident:
        incident = self._unfinished(Kind.UPDATE, "")
        if incident is None or entry.code == "update_began":
            incident = self._begin(Kind.UPDATE, "", entry.what, entry)

        if entry.code != "update_began":
            incident.title = entry.what
            incident.ended_ms = entry.date_ms
        return incident

    def _host_return(self, entry: Entry) -> Incident | None:
        host = entry.who
        if not self._unfinished(Kind.LOSS, host) and not self._unfinished(Kind.SHUTDOWN, host):
            return None

        for kind in (Kind.LOSS, Kind.SHUTDOWN, Kind.DRAIN):
            if absence := self._unfinished(kind, host):
                absence.ended_ms = entry.date_ms

        incident = self._begin(Kind.RETURN, host, "is back", entry)
        incident.ended_ms = entry.date_ms + SETTLING_MS
        return incident

    def _host_incident(self, entry: Entry, kind: Kind, title: str) -> Incident:
        incident = self._unfinished(kind, entry.who)
        if incident is None:
            incident = self._begin(kind, entry.who, title, entry)
            if incident.is_silent_loss and 0 < entry.first_ms < entry.date_ms:
                incident.last_heartbeat_ms = entry.first_ms

            # The agent of a dead supervisord stops the programs, and then reports a shutdown.
            if entry.cause == "orphaned":
                self._by_subject[Kind.SHUTDOWN, entry.who].append(incident)
        elif entry.code != "host_lost" and incident.kind is kind:
            incident.title = title  # a shutdown has finished

        if kind is Kind.DRAIN:
            self._open_drains.append(incident)
        else:
            self._host_failures.append(_Moment(entry.date_ms, incident))
        return incident

    def _command(self, entry: Entry) -> Incident | None:
        """Return the incident of an operator's intent or plan. One command may have several."""
        key = entry.application, entry.command
        command = self._commands.get(key)
        commands = self._by_subject[Kind.COMMAND, entry.application]

        if entry.code in ("intent_received", "plan_began"):
            if command is None or command is not commands[-1] or command.ended_ms < entry.date_ms:
                command = self._begin(Kind.COMMAND, entry.application, entry.why, entry)
                self._commands[key] = command
            command.ended_ms = entry.date_ms + SETTLING_MS
        else:
            # A plan has ended or failed. For a failure, 3.0.0b3 has not stored its command.
            if not commands:
                return None
            command = command or commands[-1]
            command.ended_ms = entry.date_ms + SOON_MS

        self._command_index.add(command, entry)
        return command

    # --- pass 2: entries that name their cause ---------------------------------------------

    def _by_cause(self, entry: Entry) -> Incident | None:
        # After a recovery or an unrelated stop, an earlier failure does not explain an outage.
        follows_failure = entry.cause in (CauseCode.RECOVERY, CauseCode.HOST_LOST)
        if entry.code == "outage_ended" or (entry.state == "STOPPING" and not follows_failure):
            self.suspects.pop(entry.application, None)

        if entry.code in ("agent_restarted", "events_unconfirmed"):
            return self._ongoing(Kind.RETURN, entry.who, entry)
        if entry.code in _GROUP_CODES:
            return self._ongoing(Kind.UPDATE, "", entry)
        if entry.kind == "plan":
            return self._named_by(entry, entry.address)
        if entry.kind not in ("event", "process"):
            return None

        crash = self._crash_of(entry)
        if entry.state in _START_STATES:
            return self._recovery_of(entry) or crash
        return crash or self._stop_of(entry)

    def _named_by(self, entry: Entry, host: str) -> Incident | None:
        """Return the incident that an entry's cause refers to, given the host of that cause."""
        if entry.cause in (CauseCode.UPDATE, CauseCode.REVERT):
            return self._ongoing(Kind.UPDATE, "", entry)
        if incident := self._ongoing(_KIND_OF_CAUSE.get(entry.cause), host, entry):
            return incident
        return self._command_index.cause_of(entry) if entry.cause == CauseCode.OPERATOR else None

    def _crash_of(self, event: Entry) -> Incident | None:
        """Return the incident of a crash, or of the automatic restart that follows a crash."""
        previous = self._last_events.get((event.who, event.host))
        self._last_events[event.who, event.host] = event

        if event.cause == CauseCode.CRASH:
            incident = self._ongoing(Kind.CRASH, f"{event.who} {event.host}", event)
            if incident:
                self._note_stop(incident, event)
            return incident

        # A worker has recovered, and is now stopped because the web server's failure moves it.
        if event.state == "STOPPING" and previous and previous.state == "RUNNING":
            return None

        # Supervisor's retries keep the cause of the first attempt.
        is_retry = event.state == "STARTING" and previous and previous.state == "BACKOFF"
        if event.state != "RUNNING" and not is_retry:
            if event.cause != CauseCode.RECOVERY:
                return None
            if event.address:  # it has crashed on another host
                previous = self._last_events.get((event.who, event.address))

        incident = self.owners.get(previous) if previous else None
        return incident if incident and incident.kind is Kind.CRASH else None

    def _stop_of(self, entry: Entry) -> Incident | None:
        host = entry.host or entry.address
        incident = self._named_by(entry, host)

        # The host was not declared lost here, because it is this one, or the others had failed.
        if incident is None and entry.cause == CauseCode.SELF_FENCE:
            incident = self._unfinished(Kind.SELF_FENCE, host)
            if incident is None or incident.recovered:
                incident = self._begin(Kind.SELF_FENCE, host, "", entry)

        if incident is None:
            return None

        # A host that was cut off reports its stops when it returns, long after the failover.
        if incident.kind is Kind.LOSS and entry.who in incident.recovered:
            return incident

        self._note_stop(incident, entry)
        is_host_failure = incident.kind in (Kind.LOSS, Kind.SHUTDOWN, Kind.SELF_FENCE)
        if is_host_failure and not entry.is_own:
            self._awaited[entry.who, host] = incident
        elif incident.kind is Kind.COMMAND:
            self._awaited.setdefault((entry.who, host), incident)
        return incident

    def _note_stop(self, incident: Incident, entry: Entry) -> None:
        if not entry.is_own:
            incident.stopped.add(entry.who)
            incident.first_stops_ms.setdefault(entry.application, entry.date_ms)
            self._stops[entry.application].append(_Moment(entry.date_ms, incident))
            self.suspects[entry.application] = incident

    def _recovery_of(self, event: Entry) -> Incident | None:
        """Note that a process runs again, and return the incident that has caused its start."""
        cause = self._named_by(event, event.address)
        copy = event.who, event.address or event.host
        awaited = self._awaited.get(copy)

        if awaited and awaited.kind in (_KIND_OF_CAUSE.get(event.cause), Kind.SELF_FENCE):
            cause = awaited
        elif awaited and event.address and event.date_ms > awaited.ended_ms:
            # It has survived a partition without an event, and now moves for another reason.
            awaited = None
        elif awaited and event.address and awaited.kind is Kind.COMMAND:
            # An operator has stopped it, and a later command starts it on another host.
            awaited = None

        if event.state == "RUNNING":
            self._awaited.pop(copy, None)
            for incident in filter(None, (awaited, cause)):
                incident.recovered.setdefault(event.who, event)

        if cause and event.address:
            self._arrivals[event.application] = event, cause
        if event.address and event.state == "RUNNING":
            self._note_diversion(event)
        return cause

    def _note_diversion(self, event: Entry) -> None:
        """Extend a move if all its processes leave their new host at once, as if it is broken."""
        if event.application not in self._arrivals:
            return

        # It had settled on its new host, so this is a failure of its own.
        arrival, move = self._arrivals[event.application]
        if event.date_ms > arrival.date_ms + SETTLING_MS:
            return

        # A failure on the new host has sent this process on to another.
        starts = self._onward_starts[move, event.application]
        if event.cause == CauseCode.RECOVERY:
            starts[event.who] = event
        if not starts:
            return

        # A process that has never run on the failed host goes on with the move as its cause.
        hosts = {each.host for each in starts.values()}
        arrived = {name for name, each in move.recovered.items() if each.host in hosts}

        # One web server has crashed and moved again, while the others stay where the move put them.
        moved = {name for name in move.stopped if application_of(name) == event.application}
        if moved - starts.keys() - arrived:
            return

        self._arrivals[event.application] = event, move
        move.diverted.add(event.application)
        move.recovered |= starts

    # --- pass 3: entries that follow an incident without naming it -------------------------

    def _by_time(self, entry: Entry) -> Incident | None:
        if entry.kind == "master" or entry.code == "cluster_state_changed":
            incident = _last_before(self._host_failures, entry, SOON_MS)
            return incident if incident and entry.date_ms < incident.ended_ms else None

        if entry.code == "command_received":
            effects = _between(self._requested, entry.date_ms, entry.date_ms + EARLY_MS)
            return effects[0].incident if effects else None

        if entry.kind == "event" and entry.cause == CauseCode.AUTOMATIC:
            return self._ongoing(Kind.RETURN, entry.host, entry)

        # The new release of an application starts by its rules, as it does after a boot.
        if entry.kind == "plan" and entry.cause == CauseCode.AUTOMATIC:
            return self._ongoing(Kind.UPDATE, "", entry)

        if entry.code == "outage_ended":
            return self._outage_of(entry)

        return self._aftermath_of(entry)

    def _outage_of(self, entry: Entry) -> Incident | None:
        """Add an outage to all incidents that have caused it, and return the first of them."""
        stops = _between(self._stops[entry.who], entry.first_ms - SOON_MS, entry.date_ms)

        # A host is declared lost only some time after its applications went down.
        causes = dict.fromkeys(
            stop.incident
            for stop in stops
            if stop.at_ms <= entry.first_ms + EARLY_MS or stop.incident.kind is Kind.LOSS
        )

        heartbeats_ms = [cause.last_heartbeat_ms for cause in causes if cause.is_silent_loss]
        began_ms = None
        if None not in heartbeats_ms:
            began_ms = min([entry.first_ms, *filter(None, heartbeats_ms)])

        outage = Outage(began_ms, entry.date_ms, follows_loss=bool(heartbeats_ms))
        for cause in causes | dict.fromkeys(self._diverted_during(entry)):
            cause.outages.setdefault(entry.who, []).append(outage)
        return next(iter(causes), None)

    def _diverted_during(self, outage: Entry) -> Iterator[Incident]:
        """Yield the moves whose application was looking for a working host during an outage."""
        stops = _between(self._stops[outage.who], outage.first_ms - SETTLING_MS, outage.date_ms)
        for move in (stop.incident for stop in stops if outage.who in stop.incident.diverted):
            if outage.first_ms <= move.last_start_ms(outage.who) + EARLY_MS:
                yield move

    def _aftermath_of(self, entry: Entry) -> Incident | None:
        """Return the failure after which a process is retried, or its application is restarted."""
        incident = _last_before(self._stops[entry.application], entry, SETTLING_MS)
        if incident is None:
            return None

        if entry.code in _RETRY_CODES and entry.who in incident.stopped:
            return incident
        if entry.cause == CauseCode.RECOVERY and incident.kind is Kind.CRASH:
            return incident
        if entry.cause == CauseCode.HOST_LOST and incident.kind is Kind.LOSS:
            return incident
        return None
