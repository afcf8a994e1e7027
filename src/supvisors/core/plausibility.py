"""Bounds for numbers from outside: a number that only rises must leave room above it.

Invariants: whatever is plausible here, the next higher one is plausible a second later: nobody can
write a number after which nothing counts any more.

Epochs and generations rise by one when somebody is elected, or a fence is lifted. That happens less
than once in a second, so that they stay below the seconds since 1970. Stamps are dates: clocks of
machines without a battery are wrong by decades, and are no reason to refuse a wish.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from supvisors.core.clock import NS_PER_S
from supvisors.core.messages import Absence, Backup, Fence, RosterEntry
from supvisors.core.records import (
    ApplicationRecord,
    Assignment,
    DesiredState,
    DirectorRecord,
    RulesRecord,
    TableRecord,
)
from supvisors.runs import ProgramReport, Run, RunCommand

#: How far the clocks of two hosts may be apart for a count, and for a date.
DAY_NS: Final = 86_400 * NS_PER_S
CENTURY_NS: Final = 36_525 * DAY_NS
#: How long a peer may have us wait: for its return after a good-bye, or with what it asks for.
#: Agents ask for seconds.
WAIT_MAX_S: Final = 600


def is_count(number: int, wall_ns: int) -> bool:
    """Tell whether so many elections, or lifted fences, can have been.

    Args:
        wall_ns: now, in POSIX ns.
    """
    return number * NS_PER_S <= max(0, wall_ns) + DAY_NS


def is_stamp(stamp: int, wall_ns: int) -> bool:
    """Tell whether the stamp of a register can be the date of a clock, in POSIX ns.

    Args:
        wall_ns: now, in POSIX ns.
    """
    return stamp <= max(0, wall_ns) + CENTURY_NS


def is_wait(seconds: int) -> bool:
    """Tell whether a peer may have us wait so long."""
    return seconds <= WAIT_MAX_S


def is_plausible_run(run: Run | RunCommand, wall_ns: int) -> bool:
    """Return whether the numbers of a run leave room for higher ones.

    IDs and rounds have the same bound as timestamps, because that bound rises faster than they do.
    """
    return is_stamp(max(run.run_id, run.generation, run.round), wall_ns)


def are_plausible_reports(reports: Iterable[ProgramReport], wall_ns: int) -> bool:
    """Return whether the IDs and timestamps in reports leave room for higher ones."""
    for report in reports:
        run = report.run
        if not is_stamp(max(report.highest_run_id, run.stopped_at if run else 0), wall_ns):
            return False
        if run is not None and not is_plausible_run(run, wall_ns):
            return False
    return True


def is_plausible_table_record(record: TableRecord, wall_ns: int) -> bool:
    """Return whether the timestamps and the round of a record leave room for higher ones.

    Run IDs have no limit here. They follow a member's reports, which the master checks by its own
    clock, so a member could otherwise make a director with a slower clock reject a whole batch.
    """
    if isinstance(record, DirectorRecord):
        return is_stamp(record.stamp, wall_ns)
    if isinstance(record, ApplicationRecord):
        return is_stamp(record.round, wall_ns)
    if isinstance(record, DesiredState | Assignment | RulesRecord):
        return is_stamp(record.timestamp, wall_ns)
    return True


def is_plausible_backup(backup: Backup, wall_ns: int) -> bool:
    """Return whether the timestamps of a backup leave room for higher ones."""
    records: list[TableRecord] = [*backup.desired, *backup.completed]
    if backup.rules is not None:
        records.append(backup.rules)
    are_valid = all(is_plausible_table_record(record, wall_ns) for record in records)
    return are_valid and are_plausible(backup.fences, wall_ns)


def are_plausible(
    registers: Iterable[Fence | Absence | DesiredState | RosterEntry], wall_ns: int
) -> bool:
    """Tell whether registers leave room for newer ones.

    Args:
        wall_ns: now, in POSIX ns.
    """
    return all(_is_plausible(register, wall_ns) for register in registers)


def _is_plausible(register: Fence | Absence | DesiredState | RosterEntry, wall_ns: int) -> bool:
    if isinstance(register, Fence):
        return is_count(register.generation, wall_ns)
    if isinstance(register, DesiredState):
        return is_stamp(register.timestamp, wall_ns)
    return is_stamp(register.stamp, wall_ns)
