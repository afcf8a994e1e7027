"""Loads and saves an agent's state, such as isolated hosts, desired state and the host list."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from typing import Any, TypeVar

from supvisors.core.plausibility import are_plausible
from supvisors.core.protocol.inputs import Started
from supvisors.core.protocol.messages import Absence, Fence, RosterEntry
from supvisors.core.protocol.outputs import (
    DirectorsChanged,
    Persist,
    PersistAbsences,
    PersistDesiredState,
    PersistFences,
    PersistReports,
    PersistRoster,
    PersistRules,
    RosterChanged,
)
from supvisors.core.protocol.records import (
    NO_STORED_RULES,
    Cause,
    CauseKind,
    DesiredState,
    DirectorRecord,
    RulesRecord,
)
from supvisors.daemon.log import Log
from supvisors.domain.notice import Notice
from supvisors.domain.runs import Instructions
from supvisors.storage.background_save import BackgroundSaver
from supvisors.storage.record_file import (
    ABSENCES,
    DESIRED,
    DIRECTORS,
    FENCES,
    INSTRUCTIONS,
    REPORTS,
    ROSTER,
    RULES,
)

Record = TypeVar("Record", Fence, DesiredState, Absence, RosterEntry)


class SavedRecords:
    """Holds one `BackgroundSaver` for each kind of record that survives an agent restart.

    Args:
        state_dir: the value of the option. If it is None, nothing is saved.
    """

    def __init__(self, state_dir: str | None, log: Log) -> None:
        self._log = log
        self._fences = BackgroundSaver(state_dir, FENCES, log)
        self._desired = BackgroundSaver(state_dir, DESIRED, log)
        self._absences = BackgroundSaver(state_dir, ABSENCES, log)
        self._roster = BackgroundSaver(state_dir, ROSTER, log)
        self._directors = BackgroundSaver(state_dir, DIRECTORS, log)
        self._has_disk = state_dir is not None
        self._rules = BackgroundSaver(state_dir, RULES, log)
        #: No command waits for these files, so they are not among `_savers`.
        self._instructions = BackgroundSaver(state_dir, INSTRUCTIONS, log)
        self._reports = BackgroundSaver(state_dir, REPORTS, log)
        self._savers: tuple[BackgroundSaver[Any], ...] = (
            self._fences,
            self._desired,
            self._absences,
            self._roster,
            self._directors,
            self._rules,
        )

    def load_roster(self) -> tuple[RosterEntry, ...]:
        """Return the saved list of the cluster's hosts, which is needed to create the core."""
        return self._plausible(self._roster.load())

    def load_directors(self, *, is_mesh: bool) -> DirectorRecord | None:
        """Return the saved list of the directors, or None if there is none.

        In the mesh topology the configuration decides, so a saved list is discarded.
        """
        saved = [record for record in self._directors.load() if record.directors]
        if saved and is_mesh:
            self._directors.save(())
            return None
        return saved[0] if saved else None

    @property
    def is_role_saved(self) -> bool:
        """Whether the current lists of hosts and of possible masters are on disk."""
        return self._has_disk and self._directors.is_saved and self._roster.is_saved

    def load_rules(self) -> RulesRecord:
        """Return the saved copy of the cluster's rules, or `NO_STORED_RULES` if there is none."""
        return next(iter(self._rules.load()), NO_STORED_RULES)

    def load(self, journal_incarnations: Mapping[str, Sequence[tuple[str, int]]]) -> Started:
        """Load the saved records, and return them as the `Started` input that initialises the core.

        Args:
            journal_incarnations: address -> (boot ID, last event number) pairs from the journal.
        """
        desired = self._plausible(self._desired.load())
        fences = self._plausible(self._fences.load())
        absences = self._plausible(self._absences.load())
        return Started(
            fences, desired, journal_incarnations, absences, reports=self._reports.load()
        )

    def load_stops(self) -> tuple[DesiredState, ...]:
        """Return the stops and disables that were saved for the plugin, as desired state.

        A single host has no other copy of them after the loss of its table. The file lacks the
        count of a `scale`, so the processes above that count are returned as stopped.
        """
        records = []
        for saved in self._instructions.load():
            for each in saved.programs:
                # The stop of a group is also in the entry of each program that it applies to.
                if each.namespec.endswith(":*"):
                    continue
                stopped_at = each.stopped_at or (saved.timestamp if each.surplus_of else 0)
                stop = Cause(stopped_at, CauseKind.STOP, subject=each.namespec)
                disable = Cause(saved.timestamp, CauseKind.DISABLE, subject=each.namespec)
                if stopped_at:
                    records.append(DesiredState(each.namespec, stop=stop))
                if each.is_disabled:
                    records.append(DesiredState(each.namespec, disable=disable))
        return self._plausible(tuple(records))

    def _plausible(self, records: tuple[Record, ...]) -> tuple[Record, ...]:
        """Omit records dated so far in the future that no later change could replace them."""
        now_ns = time.time_ns()
        plausible = tuple(each for each in records if are_plausible((each,), now_ns))
        if len(plausible) < len(records):
            message = "ignoring saved entries whose timestamps are too far in the future"
            self._log.write("warn", message, [("entries", len(records) - len(plausible))])
        return plausible

    def save(self, output: Persist | RosterChanged | DirectorsChanged) -> None:
        """Write the records that the core asks to persist to the file for their kind."""
        match output:
            case PersistFences(fences):
                self._fences.save(fences)
            case PersistDesiredState(records):
                self._desired.save(records)
            case PersistAbsences(absences):
                self._absences.save(absences)
            case DirectorsChanged(record):
                self._directors.save((record,))
            case PersistRules(record):
                self._rules.save((record,))
            case PersistReports(reports):
                self._reports.save(reports, waits=False)
            case RosterChanged(entries) | PersistRoster(entries):
                self._roster.save(entries)

    def save_instructions(self, instructions: Instructions) -> None:
        """Save the programs' desired state in the background, for the plugin's next start."""
        self._instructions.save((instructions,), waits=False)

    def warnings(self) -> tuple[Notice, ...]:
        """Return the warnings about files that cannot be read or written."""
        return tuple(
            line
            for each in (*self._savers, self._instructions, self._reports)
            for line in each.warnings()
        )

    def save_counts(self) -> tuple[int, ...]:
        """Return how often each file was saved, for a later comparison by `unsaved_since`."""
        return tuple(each.save_count for each in self._savers)

    def unsaved_since(self, counts: Sequence[int]) -> list[BackgroundSaver[Any]]:
        """Return the savers that changed since `counts` was taken and are not yet on disk."""
        pairs = zip(self._savers, counts, strict=True)
        return [saver for saver, count in pairs if saver.save_count > count and not saver.is_saved]

    def failing(self) -> list[BackgroundSaver[Any]]:
        """Return the savers whose changes are not on disk, and which have a warning."""
        return [saver for saver in self._savers if not saver.is_saved and saver.warnings()]

    def close(self) -> None:
        """Make a last attempt to save the records that are not on disk."""
        for saver in (*self._savers, self._instructions, self._reports):
            saver.close()
