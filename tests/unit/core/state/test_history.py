"""The texts in the history of a process."""

from __future__ import annotations

import pytest

from supvisors.core.state.address import Address
from supvisors.core.state.history import TRANSITIONS_MAX, remember, why
from supvisors.core.state.process import Process
from supvisors.domain.model import ExitFacts
from supvisors.domain.model import ProcessState as S
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.runs import BY_COMMAND, ProcessCause

ALPHA = Address("alpha", 0)


def info(state: S, *, cause: str = "plan", **fields: object) -> ProcessInfo:
    return ProcessInfo("shop", "web", state, why=ProcessCause(text=cause), **fields)  # type: ignore[arg-type]


def lived(*infos: ProcessInfo) -> Process:
    process = Process("shop", "web")
    before = None
    for each in infos:
        remember(process, ALPHA, before, each)
        before = each
    return process


@pytest.mark.parametrize(
    ("told", "words"),
    [
        (info(S.STARTING), "plan"),
        (info(S.EXITED, exit=ExitFacts(code=3, run_time_ms=1500)), "exit code 3 after 1.5 s"),
        (
            info(S.EXITED, exit=ExitFacts(signal=9), again=True),
            "signal 9, Supervisor starts it again",
        ),
        (
            info(S.BACKOFF, exit=ExitFacts(spawn_error="no such file")),
            "it ended too early: no such file; Supervisor tries again",
        ),
        (info(S.FATAL, exit=ExitFacts(code=1)), "Supervisor gave up: exit code 1"),
        (info(S.FATAL), "Supervisor gave up: it ended"),
        (info(S.STOPPED, cause=BY_COMMAND.text), BY_COMMAND.text),
    ],
)
def test_transition_text_describes_the_cause_or_the_exit(told: ProcessInfo, words: str) -> None:
    assert why(told) == words


def test_the_last_changes_are_kept_oldest_first() -> None:
    infos = [info(S.RUNNING, event_ns=n) for n in range(TRANSITIONS_MAX + 3)]
    dates = [each.at_ns for each in lived(*infos).history]
    assert dates == list(range(3, TRANSITIONS_MAX + 3))
