"""The drill notices every difference between the auditor's rows and the supervisord logs."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

import pytest

from tests.release.drill.audit import Audit, Row

LOG = """\
2026-01-01 10:00:00,001 INFO spawned: 'web' with pid 7
2026-01-01 10:00:01,002 INFO success: web entered RUNNING state, process has stayed up for > than 1
2026-01-01 10:00:05,003 WARN stopped: web (terminated by SIGTERM)
"""
STATES = ("STARTING", "RUNNING", "STOPPING", "STOPPED")
ROWS = [Row(f"alpha/b/{number}", "alpha", "shop:web", state) for number, state in enumerate(STATES)]
EMPTY = Audit({"alpha": ""}, [], Counter(), 0)
COMPLETE = Audit({"alpha": LOG}, ROWS, Counter(), 0)


def test_complete_database_passes() -> None:
    assert COMPLETE.failures(EMPTY) == []


@pytest.mark.parametrize(
    "audit",
    [
        replace(COMPLETE, rows=ROWS[1:]),
        replace(COMPLETE, rows=ROWS[1:], missed=Counter(beta=1)),
        replace(COMPLETE, rows=[*ROWS, ROWS[1]]),
        replace(COMPLETE, rows=[*ROWS, Row("alpha/b/9", "alpha", "shop:web", "STARTING")]),
        replace(COMPLETE, gaps=1),
    ],
    ids=["absent", "announced elsewhere", "repeated", "invented", "false gap"],
)
def test_difference_fails(audit: Audit) -> None:
    assert len(audit.failures(EMPTY)) == 1


def test_absent_row_passes_if_its_loss_was_announced() -> None:
    assert replace(COMPLETE, rows=ROWS[1:], missed=Counter(alpha=1)).failures(EMPTY) == []
