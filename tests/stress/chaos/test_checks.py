"""Each check rejects an observation with one defect, and no other check does."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any, Final

import pytest
from supervisor import loggers

from supvisors.daemon.log import Log
from supvisors.plugin.guard import Guard
from tests.stress.chaos.checks import (
    DELIVERY_S,
    Blackout,
    Check,
    ClientLog,
    Observation,
    ProcessEvent,
    findings,
)
from tests.stress.chaos.health import ErrorLogs, Usage
from tests.stress.chaos.processes import Exit, Process

DB: Final = "shop:database"
#: The program ran on alpha, was stopped there, and now runs on beta.
FIRST: Final = Process("alpha", DB, 11, 10.0, 50.0, Exit.TERMINATED)
SECOND: Final = Process("beta", DB, 22, 51.0)
UNKNOWN: Final = replace(SECOND, pid=23)


def event(process: Process, number: int, state: str = "RUNNING") -> ProcessEvent:
    return ProcessEvent(process.host, "boot", number, process.program, state, process.pid)


EVENTS: Final = [
    event(FIRST, 1, "STARTING"),
    event(FIRST, 2),
    event(FIRST, 3, "STOPPING"),
    event(FIRST, 4, "STOPPED"),
    event(SECOND, 1),
]
STATUS: Final[dict[str, Any]] = {
    "master": "alpha",
    "addresses": [{"address_name": name, "statename": "RUNNING"} for name in ("alpha", "beta")],
    "plans": [],
}
CLIENT: Final = ClientLog("client", 0.0, EVENTS, hosts={DB: ("beta",)})
HEALTHY: Final = Observation(
    processes=[FIRST, SECOND],
    supervised=[("beta", DB)],
    statuses={"alpha": STATUS, "beta": STATUS},
    clients=[CLIENT],
)


def with_client(**changes: Any) -> Observation:
    return replace(HEALTHY, clients=[replace(CLIENT, **changes)])


def with_status(**changes: Any) -> Observation:
    return replace(HEALTHY, statuses={"alpha": STATUS, "beta": STATUS | changes})


def without_first_process(death_s: float, *, is_announced: bool = True) -> Observation:
    blackouts = [Blackout("alpha", death_s, death_s)]
    missed = {("alpha", "next boot", 1)} if is_announced else set()
    return replace(with_client(events=EVENTS[-1:], missed=missed), blackouts=blackouts)


DEFECTS: Final = {
    "an agent is down": (
        replace(HEALTHY, statuses={"alpha": STATUS, "beta": None}),
        Check.MEMBERSHIP,
    ),
    "two masters": (with_status(master="beta"), Check.MEMBERSHIP),
    "a host is not RUNNING": (with_status(addresses=STATUS["addresses"][1:]), Check.MEMBERSHIP),
    "a plan never ends": (with_status(plans=[{"verb": "start"}]), Check.MEMBERSHIP),
    "an unsupervised process": (replace(HEALTHY, supervised=[]), Check.PROCESSES),
    "a run without a process": (
        replace(HEALTHY, supervised=[("alpha", DB), ("beta", DB)]),
        Check.PROCESSES,
    ),
    "foreign arguments": (
        replace(HEALTHY, processes=[FIRST, replace(SECOND, arguments=("--mine",))]),
        Check.ARGUMENTS,
    ),
    "a gap": (with_client(events=EVENTS[:2] + EVENTS[3:]), Check.EVENTS),
    "a repeated event": (with_client(events=EVENTS + EVENTS[-1:]), Check.EVENTS),
    "an unreported start": (with_client(events=EVENTS[:-1]), Check.EVENTS),
    "a notice about another host": (
        with_client(events=EVENTS[:-1], missed={("alpha", "boot", 5)}),
        Check.EVENTS,
    ),
    "an unreported start long before a power cut": (
        without_first_process(FIRST.start_s + DELIVERY_S),
        Check.EVENTS,
    ),
    "a silent loss just before a power cut": (
        without_first_process(FIRST.start_s + 0.1, is_announced=False),
        Check.EVENTS,
    ),
    "an invented start": (with_client(events=[*EVENTS, event(UNKNOWN, 2)]), Check.EVENTS),
    "a stale client": (with_client(hosts={DB: ("alpha",)}), Check.CLIENT_STATE),
    "a warning": (replace(HEALTHY, warnings={"alpha": ["any text"]}), Check.WARNINGS),
    "an internal error": (replace(HEALTHY, errors=["any text"]), Check.INTERNAL_ERRORS),
    "too much memory": (replace(HEALTHY, usages=[Usage("alpha", 301, 1)]), Check.RESOURCES),
    "too much disk": (replace(HEALTHY, usages=[Usage("alpha", 50, 121)]), Check.RESOURCES),
}
ACCEPTABLE: Final = {
    "healthy": HEALTHY,
    "a gap with a notice": with_client(
        events=[*EVENTS, event(SECOND, 3)], missed={("beta", "boot", 2)}
    ),
    "a failed start, whose events have no pid": with_client(
        events=[replace(event(FIRST, 1, "BACKOFF"), pid=0), *EVENTS[-1:]]
    ),
    "an announced loss just before a power cut": without_first_process(FIRST.start_s + 0.1),
    "a process that was stopped before it logged its start": with_client(
        events=[*EVENTS, event(UNKNOWN, 2), replace(event(UNKNOWN, 3, "STOPPED"), ran_s=0.05)]
    ),
    "a process that lost power before it logged its start": replace(
        with_client(events=[*EVENTS, event(UNKNOWN, 2)]), blackouts=[Blackout("beta", 60.0, 60.0)]
    ),
}


@pytest.mark.parametrize("name", DEFECTS)
def test_each_injected_defect_fails_only_the_check_meant_for_it(name: str) -> None:
    observation, check = DEFECTS[name]
    assert {finding.check for finding in findings(observation)} == {check}


@pytest.mark.parametrize("name", ACCEPTABLE)
def test_an_acceptable_observation_passes_every_check(name: str) -> None:
    assert findings(ACCEPTABLE[name]) == []


def test_an_exception_that_the_agent_logs_is_an_internal_error(tmp_path: Path) -> None:
    logs = ErrorLogs({"alpha": tmp_path})
    log = Log()
    log.to_file(str(tmp_path / "agent.log"), 0, 0)
    log.write("critical", "an expected failure")
    assert logs.errors() == []
    try:
        raise KeyError("bug")
    except KeyError:
        log.exception("any text")
    log.close()
    assert len(logs.errors()) == 1


def test_an_exception_that_the_plugin_catches_is_an_internal_error(tmp_path: Path) -> None:
    logs = ErrorLogs({"alpha": tmp_path})
    logger = loggers.getLogger()
    line_format = "%(asctime)s %(levelname)s %(message)s\n"  # as supervisord sets it
    loggers.handle_file(logger, str(tmp_path / "supervisord.log"), line_format)
    guard = Guard()
    guard.log_to(logger)
    guard.log("critical", "an expected failure")
    assert logs.errors() == []
    guard.wrap(lambda: 1 // 0, 0)()
    logger.close()
    assert len(logs.errors()) == 1
