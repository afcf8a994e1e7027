"""Converts the stored state of earlier versions to today's format.

A migration changes plain JSON in place, before the code for today's format decodes it. It knows
none of today's types, so it stays correct when they change. Malformed JSON raises one of
`MALFORMED_ERRORS`.

Format 1 is that of 3.0.0b2, and format 2 that of 3.0.0b3. Neither version marked its format in
JetStream or in `hooks.json`. Such data counts as format 1, so the steps to format 2 must leave data
of format 2 unchanged.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final

from supvisors.formats.versions import FORMAT, check_format

Json = dict[str, Any]

#: The format of data that names none.
UNMARKED: Final = 1
MALFORMED_ERRORS: Final = (LookupError, TypeError, AttributeError)


def migrate_batch(batch: Json, found: int) -> None:
    """Convert a batch of the assignment table, or raise `NewerFormatError`."""
    _migrate(batch, found, {2: _batch_to_2})


def migrate_hook_state(state: Json, found: int) -> None:
    """Convert the content of `hooks.json`, or raise `NewerFormatError`."""
    _migrate(state, found, {2: _hook_state_to_2})


def _migrate(content: Json, found: int, steps: Mapping[int, Callable[[Json], None]]) -> None:
    check_format(found)
    for target in range(max(found, UNMARKED) + 1, FORMAT + 1):
        if target in steps:
            steps[target](content)


def _batch_to_2(batch: Json) -> None:
    # The records of updates had a key of their own.
    batch["records"].update(batch.pop("added", {}))

    for assignment in batch["records"].get("Assignment", ()):
        run = assignment["run"]

        # A program that has not worked on its host leaves it at its first failures. A database that
        # is slow to start after the upgrade would otherwise move away from its data.
        has_worked = run["has_started"] or run.get("disturbance")
        assignment.setdefault("worked_on", run["address"] if has_worked else "")

        for each in (run, *assignment["others"]):
            each.pop("disturbance", None)


def _hook_state_to_2(state: Json) -> None:
    # All hooks shared one set of alerts. Each gets a copy, so that it sends the end of each alert.
    alerts = state.get("alerts", {})
    if any(isinstance(each.get("state"), str) for each in alerts.values()):
        state["alerts"] = dict.fromkeys(state["backlogs"], alerts)
