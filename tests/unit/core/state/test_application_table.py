"""Tests how an application's status is derived from its processes (semantics, section 6)."""

from __future__ import annotations

import pytest

from supvisors.core.state.application_table import ApplicationTable, is_missing, share_of
from supvisors.domain.model import ApplicationState, ApplicationStatus, ProcessState
from supvisors.domain.model import ProcessStatus as Status
from supvisors.domain.rules import ProcessRule

OPTIONAL = ProcessRule()
REQUIRED = ProcessRule(required=True, start_sequence=1)
SEQUENCED = ProcessRule(start_sequence=1)

#: state, exit expected -> is it missing when optional, in the start sequence, required?
MISSING = [
    ("STOPPED", True, False, True, True),
    ("STARTING", True, False, False, False),
    ("RUNNING", True, False, False, False),
    ("BACKOFF", True, False, False, False),
    ("STOPPING", True, False, False, False),
    ("EXITED", True, False, False, False),
    ("EXITED", False, True, True, True),
    ("FATAL", True, True, True, True),
    ("UNKNOWN", True, False, True, True),
]


def status(name: str, state: str, expected: bool = True) -> Status:
    return Status("shop", name, ProcessState[state], expected)


def count(
    table: ApplicationTable, rule: ProcessRule, before: Status | None, after: Status | None
) -> None:
    old, new = (share_of(each, rule) if each else None for each in (before, after))
    table.count("shop", old, new)


@pytest.mark.parametrize(("state", "expected", "optional", "sequenced", "required"), MISSING)
def test_is_missing_depends_on_the_process_state_and_rule(
    state: str, expected: bool, optional: bool, sequenced: bool, required: bool
) -> None:
    process = status("web", state, expected)
    assert is_missing(process, OPTIONAL) == optional
    assert is_missing(process, SEQUENCED) == sequenced
    assert is_missing(process, REQUIRED) == required
    assert is_missing(process, ProcessRule(required=True)) == required


#: states of the processes -> state of the application: the first match of section 6
STATES = [
    (["STARTING", "STOPPING", "RUNNING"], "STARTING"),
    (["BACKOFF", "STOPPING", "RUNNING"], "STARTING"),
    (["STOPPING", "RUNNING"], "STOPPING"),
    (["RUNNING", "STOPPED", "FATAL"], "RUNNING"),
    (["STOPPED"], "STOPPED"),
    (["EXITED", "FATAL", "UNKNOWN"], "STOPPED"),
]


@pytest.mark.parametrize(("states", "application"), STATES)
def test_application_state_follows_the_precedence_of_process_states(
    states: list[str], application: str
) -> None:
    applications = ApplicationTable()
    for number, state in enumerate(states):
        count(applications, OPTIONAL, None, status(f"p{number}", state))
    settled = applications.refresh("shop")
    assert settled is not None
    assert settled.state.name == application


#: state that one process gives, rule of a FATAL one beside it -> major, minor
FAILURES = [
    ("RUNNING", REQUIRED, True, False),
    ("STARTING", REQUIRED, True, False),
    ("BACKOFF", REQUIRED, True, False),
    ("STOPPING", REQUIRED, False, False),
    ("STOPPED", REQUIRED, False, False),
    ("RUNNING", OPTIONAL, False, True),
    ("STARTING", OPTIONAL, False, True),
    ("BACKOFF", OPTIONAL, False, True),
    ("STOPPING", OPTIONAL, False, False),
    ("STOPPED", OPTIONAL, False, False),
]


@pytest.mark.parametrize(("state", "rule", "major", "minor"), FAILURES)
def test_only_starting_or_running_applications_have_failure_flags(
    state: str, rule: ProcessRule, major: bool, minor: bool
) -> None:
    applications = ApplicationTable()
    count(applications, OPTIONAL, None, status("web", state))
    count(applications, rule, None, status("db", "FATAL"))
    settled = applications.refresh("shop")
    assert settled is not None
    assert (settled.major_failure, settled.minor_failure) == (major, minor)


def test_refresh_returns_a_status_only_if_it_is_new_or_changed() -> None:
    applications = ApplicationTable()
    stopped = status("web", "STOPPED")
    running = status("web", "RUNNING")

    count(applications, OPTIONAL, None, stopped)
    assert applications.refresh("shop") == ApplicationStatus("shop", ApplicationState.STOPPED)
    assert applications.refresh("shop") is None
    count(applications, OPTIONAL, stopped, running)
    assert applications.refresh("shop") == ApplicationStatus("shop", ApplicationState.RUNNING)


def test_an_application_without_a_process_is_stopped_then_forgotten() -> None:
    applications = ApplicationTable()
    running = status("web", "RUNNING")
    fatal = status("db", "FATAL")
    count(applications, OPTIONAL, None, running)
    count(applications, REQUIRED, None, fatal)
    applications.refresh("shop")

    count(applications, OPTIONAL, running, None)
    count(applications, REQUIRED, fatal, None)
    assert applications.refresh("shop") == ApplicationStatus("shop", ApplicationState.STOPPED)
    assert applications.statuses() == []


def test_removed_application_is_published_again_when_it_returns() -> None:
    applications = ApplicationTable()
    stopped = status("web", "STOPPED")
    count(applications, OPTIONAL, None, stopped)
    applications.refresh("shop")
    count(applications, OPTIONAL, stopped, None)
    assert applications.refresh("shop") is None

    count(applications, OPTIONAL, None, stopped)
    assert applications.refresh("shop") == ApplicationStatus("shop", ApplicationState.STOPPED)
