"""The due times of a cron expression. Like Debian's cron, `cronsim` follows daylight saving."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime
from functools import lru_cache
from typing import Final

_FIELD_COUNT: Final = 5


def due_times_s(expression: str, timezone: str, after_s: int) -> Iterator[int]:
    """Yield the POSIX times after `after_s` at which a job is due.

    Raises:
        ValueError: the expression or the time zone is invalid.
    """
    # Imported here, so that a cluster without scheduled jobs does not load them.
    from zoneinfo import ZoneInfo

    from cronsim import CronSim, CronSimError

    if len(expression.split()) != _FIELD_COUNT:
        raise ValueError("a cron expression has five fields")
    try:
        times = CronSim(expression, datetime.fromtimestamp(after_s, ZoneInfo(timezone)))
    except CronSimError as error:
        raise ValueError(str(error).lower()) from error
    except (KeyError, OSError, ValueError) as error:
        raise ValueError("not a known time zone") from error
    # In the hour that the end of daylight saving repeats, the first result can be in the past.
    return (due_s for due_s in (int(each.timestamp()) for each in times) if due_s > after_s)


@lru_cache(maxsize=1024)
def next_due_s(expression: str, timezone: str, after_s: int) -> int:
    """Return the first of `due_times_s`, or 0 if there is none."""
    return next(due_times_s(expression, timezone, after_s), 0)


def is_valid_schedule(expression: str, timezone: str) -> bool:
    """Return whether a job would ever be due, and at the same time under every master."""
    try:
        return timezone != "localtime" and next_due_s(expression, timezone, 0) > 0
    except ValueError:
        return False


def time_text(time_s: int) -> str:
    """Return a POSIX time as in `2027-01-31 02:30 UTC`."""
    return datetime.fromtimestamp(time_s, UTC).strftime("%Y-%m-%d %H:%M UTC")
