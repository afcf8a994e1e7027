"""The output of `supvisors status`: state, master, tables and warnings."""

from __future__ import annotations

import io
from typing import Any

import pytest
from rich.console import Console

from supvisors.cli.commands.status import show_status
from supvisors.cli.show.causes import headline
from supvisors.cli.show.selection import select
from supvisors.domain.model import HealthState, HealthStatus
from supvisors.wire import body_as_dict
from tests.support.cli.status import NOW_MS, STATUS, changed


def shown(status: Any, show_all: bool = False, **console: Any) -> list[str]:
    out = io.StringIO()
    if not show_all:  # that option has a first line of its own
        print(headline(status, status), file=out)
    show_status(Console(file=out, **{"width": 200, **console}), status, NOW_MS, show_all=show_all)
    return [line.rstrip() for line in out.getvalue().splitlines()]


def test_a_full_status_shows_all_tables_and_warnings() -> None:
    assert shown(STATUS) == [
        "station is down.",
        "",
        "HOST   STATE    RESERVED  LAST SEEN",
        "alpha  RUNNING      15 %  0.4 s ago  master, drained",
        "beta   SILENT        0 %  42 s ago   drained",
        "gamma  UNKNOWN       0 %  never",
        "",
        "APPLICATION  HEALTH   COPIES",
        "station      Down     1/2",
        "survey       Stopped  0",
        "",
        "PROCESS         STATE                  COPIES  HOST   PID          UPTIME",
        "station:camera  RUNNING                1/1     alpha  812  1 day, 1:00:05  disabled",
        "station:camera  STARTING (last known)  1/1     beta    77                  disabled",
        "station:radio   EXITED                 0/0                                 "
        "unexpected exit, stopped by an operator",
        "",
        "starting station:radio, station:log and station:web: an operator, request 3",
        "",
        "warning: gamma was never heard: look at its network",
        "warning: no quorum",
    ]


def test_reserved_capacity_is_hidden_if_no_host_has_any() -> None:
    status = changed(addresses=[{**body, "loading": 0} for body in STATUS["addresses"]])
    assert shown(status)[2:4] == [
        "HOST   STATE    LAST SEEN",
        "alpha  RUNNING  0.4 s ago  master, drained",
    ]


def test_differing_rules_digests_are_shown_per_host() -> None:
    rules = {"alpha": "3f2a9c0d11aa", "gamma": ""}
    assert shown(changed(rules=rules))[2:6] == [
        "HOST   STATE    RESERVED  LAST SEEN  RULES",
        "alpha  RUNNING      15 %  0.4 s ago  3f2a9c0d11aa  master, drained",
        "beta   SILENT        0 %  42 s ago                 drained",
        "gamma  UNKNOWN       0 %  never      none",
    ]
    assert shown(changed(rules={"alpha": ""})) == shown(STATUS)  # no host has rules


def test_identical_rules_digests_are_shown_only_with_show_all() -> None:
    status = changed(rules={"alpha": "3f2a9c0d11aa", "beta": "3f2a9c0d11aa"})
    assert shown(status) == shown(STATUS)
    assert "3f2a9c0d11aa" in shown(status, show_all=True)[3]


@pytest.mark.parametrize(
    ("running", "show_all", "row_count"), [(2, False, 0), (2, True, 2), (1, False, 2)]
)
def test_programs_of_supvisors_itself_are_hidden_while_all_their_copies_run(
    running: int, show_all: bool, row_count: int
) -> None:
    status = changed()
    own = {"application_name": "supvisors_http"}
    status["applications"].append({**STATUS["applications"][1], **own})
    status["processes"].append({**STATUS["processes"][0], **own, "process_name": "supvisors_http"})
    counts = {"running": running, "expected": 2, "hosts": []}
    status["copies"]["supvisors_http:supvisors_http"] = counts
    assert sum("supvisors_http" in line for line in shown(status, show_all)) == row_count


def test_a_copy_that_an_operator_stopped_is_marked() -> None:
    held = ("alpha", "stopped"), ("beta", "auto"), ("gamma", "stopped")
    intents = [
        {"kind": "process", "name": "station:camera", "address": name, "wanted": wanted}
        for name, wanted in held
    ]
    assert shown(changed(intents=intents))[12].endswith("  stopped by an operator on alpha, gamma")


def test_an_empty_status_shows_only_the_state_line() -> None:
    nothing = changed(
        supvisors={"statecode": 0, "statename": "INITIALIZATION"},
        master="",
        addresses=[],
        applications=[],
        processes=[],
        plans=[],
        intents=[],
        warnings=[],
        warning_details=[],
    )
    assert shown(nothing, show_all=True) == ["Supvisors  Down  INITIALIZATION  no master"]


@pytest.mark.parametrize(
    ("age_ms", "expected_text"),
    [
        (-50, "0.0 s ago"),
        (9_949, "9.9 s ago"),
        (10_000, "10 s ago"),
        (119_000, "119 s ago"),
        (120_000, "2 min ago"),
        (7_200_000, "2 h ago"),
    ],
)
def test_last_seen_shows_the_age_of_the_latest_tick(age_ms: int, expected_text: str) -> None:
    status = changed()
    status["addresses"][0]["local_time"] = NOW_MS - age_ms
    assert expected_text in shown(status)[3]


def test_application_with_only_a_minor_failure_is_shown_as_minor() -> None:
    status = changed()
    status["applications"][0]["major_failure"] = False
    assert shown(status, show_all=True)[8] == "station      Down     1/2     RUNNING  minor"


def test_control_characters_and_markup_in_names_are_shown_literally() -> None:
    status = changed(warnings=["\x1b[2J"], warning_details=[{"subject": ""}])
    status["addresses"][1]["address_name"] = "[bold]x\x1b"
    lines = shown(status)
    assert lines[-1] == "warning: \N{SYMBOL FOR ESCAPE}[2J"
    assert lines[4].startswith("[bold]x\N{SYMBOL FOR ESCAPE} ")


def test_problems_are_coloured_on_a_terminal() -> None:
    text = "\n".join(shown(STATUS, force_terminal=True, color_system="standard"))
    assert "\x1b[1;31mSILENT\x1b[0m" in text
    assert "\x1b[1;33mwarning: \x1b[0m" in text


def test_a_narrow_terminal_wraps_names_without_truncating() -> None:
    name = "a" * 60
    status = changed()
    status["addresses"][0]["address_name"] = name
    text = "".join("".join(shown(status, width=40)).split())
    assert text.count("a") > len(name)
    assert "\N{HORIZONTAL ELLIPSIS}" not in text


def test_a_running_host_is_not_shown_as_absent() -> None:
    alpha, beta = shown(changed(absent=["alpha", "beta"]))[3:5]
    assert ["switched off" in row for row in (alpha, beta)] == [False, True]


def with_health(**states: str) -> Any:
    """Return a status in which `station:camera` has the given health on each host."""
    health = [
        HealthStatus("station", "camera", host, HealthState[state], f"why {host}")
        for host, state in states.items()
    ]
    running = [{**body, "statename": "RUNNING"} for body in STATUS["addresses"]]
    return changed(health=list(map(body_as_dict, health)), intents=[], addresses=running)


def camera_rows(status: Any) -> list[str]:
    return [" ".join(line.split()[1:]) for line in shown(status) if line.startswith("station:cam")]


def test_each_copy_shows_its_own_health_and_the_reason() -> None:
    assert camera_rows(with_health(alpha="WAITING", beta="WAITING")) == [
        "RUNNING (waiting) 1/1 alpha 812 1 day, 1:00:05 why alpha",
        "STARTING 1/1 beta 77 0:00:02",
    ]
    assert camera_rows(with_health(alpha="READY")) == camera_rows(with_health())


def test_a_process_with_many_copies_shows_the_worst_health() -> None:
    status = with_health(alpha="LATE", beta="UNHEALTHY", gamma="READY")
    status["copies"]["station:camera"]["hosts"] = []
    (row,) = camera_rows(status)
    assert row.startswith("RUNNING (unhealthy) ")
    assert row.endswith(" on beta: why beta")


@pytest.mark.parametrize(
    ("hosts", "is_marked"), [(["beta", "gamma"], True), (["alpha", "beta"], False)]
)
def test_a_process_with_many_copies_is_last_known_if_all_its_hosts_are_missing(
    hosts: list[str], is_marked: bool
) -> None:
    status = changed(processes=[{**body, "addresses": hosts} for body in STATUS["processes"]])
    status["copies"]["station:camera"]["hosts"] = []
    (row,) = camera_rows(status)
    assert ("(last known)" in row) == is_marked


@pytest.mark.parametrize(("state", "count"), [("WAITING", 0), ("LATE", 1), ("UNHEALTHY", 1)])
def test_only_late_and_unhealthy_match_failed(state: str, count: int) -> None:
    part = select(with_health(alpha=state), (), (), failed=True)
    assert sum(body["process_name"] == "camera" for body in part["processes"]) == count
    assert len(part["health"]) == count


def test_a_warning_that_several_hosts_report_is_shown_once() -> None:
    status = changed(
        warnings=["at beta: reverted", "at beta: disk full", "at gamma: reverted", "reverted"],
        warning_details=[{"subject": f"host:{n}"} for n in ("beta", "beta", "gamma", "alpha")],
    )
    assert [line for line in shown(status) if line.startswith("warning")] == [
        "warning: at alpha, beta, gamma: reverted",
        "warning: at beta: disk full",
    ]


def test_first_line_names_the_cause_of_a_recovery_instead_of_a_waiting_process() -> None:
    radio = {"namespec": "station:radio", "has_moved": False, "is_moving": False, "reason": "waits"}
    waiting = {
        "cause": "process_failed",
        "code": "process_failed",
        "subject": "process:station:radio",
        "processes": [radio],
        "applications": ["station"],
    }
    plan = {"waiting": ["station:radio"], "why": "it leaves alpha", "waits": []}
    status = changed(problems=[waiting], plans=[plan], intents=[])
    assert headline(status, status) == "station is down: it leaves alpha."

    stall = {"cause": "supervisord_died", "code": "supervisord_not_responding"}
    status["problems"].insert(0, {**waiting, **stall, "subject": "host:alpha"})
    assert headline(status, status) == "station is down: the supervisord on alpha does not respond."


def test_first_line_names_a_failed_job_only_if_nothing_worse_has_happened() -> None:
    radio = {"namespec": "station:radio", "has_moved": False, "reason": "it exited"}
    job = {"cause": "process_failed", "code": "job_failed", "subject": "process:station:radio"}
    job_problem = {**job, "processes": [radio], "applications": ["station"]}
    health = {"station": "Degraded", "survey": "Healthy"}
    status = changed(problems=[job_problem], application_health=health, intents=[], plans=[])
    assert headline(status, status).startswith("station is degraded: station:radio")

    stall = {"cause": "supervisord_died", "code": "supervisord_not_responding"}
    status["problems"].insert(
        0, {**stall, "subject": "host:alpha", "processes": [], "applications": []}
    )
    assert headline(status, status) == "the supervisord on alpha does not respond."
