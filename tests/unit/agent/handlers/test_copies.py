"""The copies of each process in `get_status` and `get_summary`."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from supvisors.agent.handlers import perform
from supvisors.core.state.process import ProcessOnAddress
from supvisors.core.view import Intent
from supvisors.domain.model import PRESENT_STATES, ProcessState
from supvisors.domain.process_info import DEFAULT_TIMING, ProcessInfo
from supvisors.rules import parse_rules
from tests.support.agent.contexts import ALPHA, BETA, VIEW, context_for

EVENT_MS = 1_769_860_800_000
RUNNING = ProcessInfo("web", "db", ProcessState.RUNNING, pid=7, event_ns=EVENT_MS * 1_000_000)
STOPPED = replace(RUNNING, state=ProcessState.STOPPED, pid=0)
AUTOMATIC = "<start_sequence>1</start_sequence>"
EACH = f"{AUTOMATIC}<instances>each</instances>"


def copies(rule: str | None, infos: dict[str, ProcessInfo], **changes: Any) -> Any:
    """Return the entry of web:db, given its rule (None for none) and its state on each host."""
    reports = tuple(ProcessOnAddress(host, info) for host, info in infos.items())
    context = context_for(replace(VIEW, infos=reports, **changes))
    program = f'<program name="db">{rule}</program>'
    application = f'<application name="{"other" if rule is None else "web"}">{AUTOMATIC}'
    text = f"<root>{application}{'' if rule is None else program}</application></root>"
    rules, _ = parse_rules(text.encode(), "rules.xml", ("alpha", "beta"))
    status: Any = perform(replace(context, rules=rules), "get_status", [])
    summary: Any = perform(replace(context, rules=rules), "get_summary", [])
    present = sum(info.state in PRESENT_STATES for info in infos.values())
    usual = {"expected": present} if present and rule is not None else {}
    listed = summary["copies"].get("web:db", usual)
    assert listed.get("expected") == status["copies"]["web:db"].get("expected")
    assert ("web" in summary["managed"]) == (rule is not None)
    return status["copies"]["web:db"]


def test_start_time_of_a_copy_is_corrected_for_startsecs_and_clock_skew() -> None:
    ahead = replace(BETA, remote_time_ms=EVENT_MS + 600_000, local_time_ms=EVENT_MS)
    info = replace(RUNNING, timing=replace(DEFAULT_TIMING, startsecs=30))
    (copy,) = copies(None, {"beta": info}, addresses=(ALPHA, ahead))["hosts"]
    assert copy["started_ms"] == EVENT_MS - 600_000 - 30_000


@pytest.mark.parametrize(
    ("rule", "intent", "expected"),
    [
        (None, None, None),
        ("", None, None),
        (AUTOMATIC, None, 1),
        (f"{AUTOMATIC}<wait_exit>true</wait_exit>", None, None),
        (AUTOMATIC, ("process", "web:db", "stopped"), 0),
        (EACH, None, 2),
        (f"{EACH}<addresses>beta</addresses>", None, 1),
        (EACH, ("process", "web:db", "stopped", "beta"), 1),
        (EACH, ("address", "beta", "drained"), 1),
    ],
)
def test_expected_number_of_copies_follows_the_rules_and_operator_commands(
    rule: str | None, intent: Any, expected: int | None
) -> None:
    intents = (
        (Intent(intent[0], intent[1], intent[2], 1, "alpha", "", *intent[3:]),) if intent else ()
    )
    found = copies(rule, {"alpha": STOPPED, "beta": STOPPED}, intents=intents)
    assert (found["running"], found.get("expected")) == (0, expected)


def test_many_copies_are_counted_but_not_listed() -> None:
    assert copies(None, dict.fromkeys("abcdef", RUNNING)) == {"running": 6, "hosts": []}


def test_summary_lists_only_the_processes_with_unusual_numbers() -> None:
    usual = [ProcessOnAddress("alpha", replace(RUNNING, name=f"p{n}")) for n in range(100)]
    starting = replace(RUNNING, state=ProcessState.STARTING)
    mixed = [ProcessOnAddress("alpha", RUNNING), ProcessOnAddress("beta", starting)]
    summary: Any = perform(context_for(replace(VIEW, infos=(*mixed, *usual))), "get_summary", [])
    assert sorted(summary["copies"]) == ["web:db"]
    assert summary["copies"]["web:db"]["running"] == 1
