"""Upper bounds for the counters and timestamps that peers send.

The highest epoch, generation or timestamp wins. A peer that sent the largest possible number could
therefore block all later updates. To prevent this, the bounds rise with the clock: if a number is
accepted now, the next higher number is accepted one second later.

Epochs and generations rise by one for each election or lifted fence. That happens less than once
per second, so they stay below the number of seconds since 1970. The bound for timestamps is
generous, because the clock of a machine without a battery can be wrong by decades, and that is no
reason to reject its commands.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from supvisors.core.clock import NS_PER_S
from supvisors.core.protocol.messages import Absence, Backup, Fence, RosterEntry
from supvisors.core.protocol.records import (
    ApplicationRecord,
    Assignment,
    ClusterRecord,
    Deployment,
    DesiredState,
    DirectorRecord,
    ReleaseMark,
    RulesRecord,
    TableRecord,
)
from supvisors.domain.runs import ProgramReport, Run, RunCommand

#: The tolerated clock difference between hosts: a day for counters, a century for timestamps.
DAY_NS: Final = 86_400 * NS_PER_S
CENTURY_NS: Final = 36_525 * DAY_NS
#: The longest grace period or call timeout that a peer may request. Agents normally request a few
#: seconds.
WAIT_MAX_S: Final = 600


def is_plausible_counter(number: int, wall_ns: int) -> bool:
    """Return whether a peer's counter, such as an election number, is not implausibly high.

    The limit rises with the current time `wall_ns`, which is in POSIX ns.
    """
    return number * NS_PER_S <= max(0, wall_ns) + DAY_NS


def is_plausible_timestamp(stamp: int, wall_ns: int) -> bool:
    """Return whether a timestamp is at most a century after `wall_ns`. Both are in POSIX ns."""
    return stamp <= max(0, wall_ns) + CENTURY_NS


def is_plausible_wait(seconds: int) -> bool:
    """Return whether a grace period or timeout that a peer requests is within the limit."""
    return seconds <= WAIT_MAX_S


def is_plausible_run(run: Run | RunCommand, wall_ns: int) -> bool:
    """Return whether the ID, counters and timestamps of a program run are not implausibly high.

    Later values must be able to exceed them. Run IDs and restart counters have the same limit as
    timestamps, because that limit rises faster than they do.
    """
    counters: tuple[int, ...] = ()
    if isinstance(run, Run):
        counters = run.execution, run.health_restarts, run.failures, run.silent_ms
    return is_plausible_timestamp(max(run.run_id, run.generation, run.round, *counters), wall_ns)


def are_plausible_reports(reports: Iterable[ProgramReport], wall_ns: int) -> bool:
    """Return whether the run IDs and timestamps in a host's reports are not implausibly high."""
    for report in reports:
        run = report.run
        times_ns = (run.stopped_at, run.suspended_ns) if run else (0,)
        if not is_plausible_timestamp(max(report.highest_run_id, *times_ns), wall_ns):
            return False
        if run is not None and not is_plausible_run(run, wall_ns):
            return False
    return True


def is_plausible_table_record(record: TableRecord, wall_ns: int) -> bool:
    """Return whether the timestamps and counter of a table record are not implausibly high.

    Run IDs have no limit here. They follow a member's reports, which the master checks by its own
    clock, so a member could otherwise make a director with a slower clock reject a whole batch.
    """
    if isinstance(record, DirectorRecord):
        return is_plausible_timestamp(record.stamp, wall_ns)
    if isinstance(record, ClusterRecord):
        return is_plausible_timestamp(record.deleted_at, wall_ns)
    if isinstance(record, ApplicationRecord):
        return is_plausible_timestamp(record.round, wall_ns)
    if isinstance(record, DesiredState | Assignment | RulesRecord | ReleaseMark | Deployment):
        return is_plausible_timestamp(record.timestamp, wall_ns)
    return True


def is_plausible_backup(backup: Backup, wall_ns: int) -> bool:
    """Return whether a backup's timestamps are low enough for later commands to exceed them."""
    records: list[TableRecord] = [*backup.desired, *backup.completed]
    if backup.rules is not None:
        records.append(backup.rules)
    are_valid = all(is_plausible_table_record(record, wall_ns) for record in records)
    return are_valid and are_plausible(backup.fences, wall_ns)


def are_plausible(
    records: Iterable[Fence | Absence | DesiredState | RosterEntry], wall_ns: int
) -> bool:
    """Return whether the timestamps and counters of records are not implausibly high.

    A record above the limit could never be replaced by a newer one. `wall_ns` is the current time
    in POSIX ns.
    """
    return all(_is_plausible(record, wall_ns) for record in records)


def _is_plausible(record: Fence | Absence | DesiredState | RosterEntry, wall_ns: int) -> bool:
    if isinstance(record, Fence):
        return is_plausible_counter(record.generation, wall_ns)
    if isinstance(record, DesiredState):
        return is_plausible_timestamp(record.timestamp, wall_ns)
    return is_plausible_timestamp(record.stamp, wall_ns)
