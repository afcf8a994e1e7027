"""Formatting events as lines of text."""

from __future__ import annotations

import io

import pytest
from rich.console import Console

from supvisors.cli.show.console import BAD, GOOD
from supvisors.cli.show.show import line, show
from supvisors.domain.model import (
    AddressState,
    AddressStatus,
    ApplicationState,
    ApplicationStatus,
    Body,
    ProcessEvent,
    ProcessFacts,
    ProcessState,
    ProcessStatus,
    SupvisorsState,
    SupvisorsStatus,
)
from supvisors.wire import encode

LINES: list[tuple[Body, str]] = [
    (
        SupvisorsStatus(SupvisorsState.OPERATION),
        "12:00:00  supvisors                              OPERATION",
    ),
    (
        AddressStatus("alpha", AddressState.RUNNING, 1, 2, 30),
        "12:00:00  address      alpha                     RUNNING   30 % reserved",
    ),
    (
        ApplicationStatus("web", ApplicationState.STOPPED),
        "12:00:00  application  web                       STOPPED",
    ),
    (
        ApplicationStatus("web", ApplicationState.RUNNING, True, True),
        "12:00:00  application  web                       RUNNING   major failure, minor failure",
    ),
    (
        ProcessStatus("web", "nginx", ProcessState.RUNNING, addresses=("alpha", "beta")),
        "12:00:00  process      web:nginx                 RUNNING   on alpha, beta",
    ),
    (
        ProcessStatus("web", "nginx", ProcessState.EXITED, expected_exit=False),
        "12:00:00  process      web:nginx                 EXITED    unexpected",
    ),
    (
        ProcessEvent("web", "nginx", ProcessState.RUNNING, True, 1, 42, "alpha"),
        "12:00:00  event        web:nginx                 RUNNING   on alpha, pid 42",
    ),
    (
        ProcessEvent("web", "nginx", ProcessState.EXITED, False, 1, 0, "alpha"),
        "12:00:00  event        web:nginx                 EXITED    on alpha, unexpected",
    ),
]


@pytest.mark.parametrize(("body", "text"), LINES)
def test_each_message_body_is_formatted_as_one_line(body: Body, text: str) -> None:
    assert line(body, "12:00:00").plain == text


def style_of(body: Body) -> str:
    text = line(body, "12:00:00")
    (style,) = [
        span.style
        for span in text.spans
        if text.plain[span.start : span.end].strip() == body.state.name
    ]
    return str(style)


@pytest.mark.parametrize(
    ("body", "style"),
    [
        (SupvisorsStatus(SupvisorsState.OPERATION), GOOD),
        (SupvisorsStatus(SupvisorsState.CONCILIATION), BAD),
        (ApplicationStatus("web", ApplicationState.RUNNING), GOOD),
        (ApplicationStatus("web", ApplicationState.RUNNING, major_failure=True), BAD),
        (ProcessStatus("web", "nginx", ProcessState.FATAL), BAD),
        (ProcessStatus("web", "nginx", ProcessState.EXITED, expected_exit=False), BAD),
        (ProcessEvent("web", "nginx", ProcessState.EXITED, False, 1, 0, "alpha"), BAD),
    ],
)
def test_states_are_coloured_by_severity(body: Body, style: str) -> None:
    assert style_of(body) == style


@pytest.mark.parametrize("state", ProcessState)
def test_every_state_of_a_process_has_a_colour(state: ProcessState) -> None:
    assert style_of(ProcessStatus("web", "nginx", state))


def shown(*frames: bytes) -> str:
    stream = io.StringIO()
    show(Console(file=stream, soft_wrap=True, highlight=False), frames)
    return stream.getvalue()


def test_a_message_is_shown_as_its_line() -> None:
    body, text = LINES[-1]
    assert shown(*encode(body)).partition(" ")[2] == f"{text.partition(' ')[2]}\n"


def test_a_malformed_message_is_labelled_as_malformed() -> None:
    assert shown(b"event", b"{").startswith("malformed message: bad_json")


def test_control_characters_in_a_name_are_escaped() -> None:
    body = ProcessStatus("web", "\x1b[2J[red]nginx\n", ProcessState.RUNNING)
    assert "web:\N{SYMBOL FOR ESCAPE}[2J[red]nginx\N{SYMBOL FOR LINE FEED}" in shown(*encode(body))
    assert "\x1b" not in shown(b"\x1b[2J", b"")


def test_line_of_a_crash_names_the_signal() -> None:
    event = ProcessEvent("shop", "web", ProcessState.EXITED, False, 0, 0, "alpha")
    facts = ProcessFacts(signal=9, reason="it was killed by signal 9", cause="crash")
    assert line(event, "12:00", facts).plain.endswith(facts.reason)
