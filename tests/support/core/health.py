"""Faults of an application, each with the health that all hosts must show."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any, NamedTuple

from supvisors.agent.handlers import perform
from supvisors.agent.handlers.health import health_fields
from supvisors.agent.handlers.queries import cluster_summary
from supvisors.core import Core
from supvisors.core.protocol.inputs import MasterRequest
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import Check, CheckKind, ProcessRule, RunningFailureStrategy
from supvisors.domain.runs import CheckOutcome
from tests.support.agent.contexts import context_for
from tests.support.core.commands import command_for
from tests.support.core.executing import ExecutingCluster
from tests.support.core.readiness import checked

DB = "shop:db"
WEB = "shop:web"
OPTIONAL = ProcessRule(start_sequence=1, addresses=("gamma", "beta"))
REQUIRED = replace(OPTIONAL, required=True)
MOVING = replace(REQUIRED, running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS)
REPLICATED = replace(REQUIRED, single=False)
CHECKED = replace(REQUIRED, readiness=Check(CheckKind.TCP, "127.0.0.1:5432"))
ELSEWHERE = replace(REQUIRED, addresses=("alpha",))
HEALTHY = ("Healthy", "Healthy")

Step = Callable[[ExecutingCluster], object]


def fields_of(core: Core) -> dict[str, Any]:
    found = health_fields(core.view())
    assert health_fields(core.brief_view()) == found
    counts_of(core)
    return dict(found)


def counts_of(core: Core) -> object:
    """Return the copies of shop, after checking that the status and the summary agree."""
    status: Any = perform(context_for(core.view(), core.rules), "get_status", [])
    summary = cluster_summary(core.brief_view(), core.rules, "")
    assert summary.application_copies == status["application_copies"]
    running = sum(each["running"] for each in status["copies"].values())
    assert sum(each["running"] for each in summary.application_copies.values()) == running
    return summary.application_copies.get("shop")


def levels(fields: dict[str, Any]) -> tuple[str, str]:
    return fields["cluster_health"], fields["application_health"]["shop"]


def agreed(cluster: ExecutingCluster) -> dict[str, Any]:
    """Return the health fields, after checking that all live hosts show the same."""
    first, *others = (fields_of(node.core) for node in cluster.nodes.values() if node.is_up)
    for other in others:
        assert levels(other) == levels(first)
        for key in ("id", "title", "actions"):
            assert [p[key] for p in other["problems"]] == [p[key] for p in first["problems"]]
    return first


def lose(*hosts: str) -> Step:
    def step(cluster: ExecutingCluster) -> None:
        cluster.seconds(6)
        for host in hosts:
            cluster.nodes[host].is_up = False
        cluster.seconds(20)

    return step


def ask(action: Any, *names: str) -> Step:
    return lambda cluster: cluster.request("alpha", action, *names)


def report(host: str, *states: S, expected: bool = False) -> Step:
    return lambda cluster: cluster.report_states(WEB, host, *states, expected=expected)


def check(outcome: CheckOutcome) -> Step:
    return lambda cluster: checked(cluster, WEB, "gamma", outcome)


def stop_copy(host: str) -> Step:
    request = MasterRequest(1, command_for("stop_process", (WEB,), address=host))
    return lambda cluster: cluster.handle_input("alpha", request)


class Case(NamedTuple):
    """The rule of shop:web, what happens, and the result. `repair` makes everything Healthy."""

    web: ProcessRule
    steps: list[Step]
    levels: tuple[str, str]
    titles: tuple[str, ...] = ()
    repair: tuple[str, ...] = ()
    db: ProcessRule = ELSEWHERE


ABSENT = "Mark gamma as switched off"
START = "Start shop:web"
CASES = {
    "everything runs": Case(REQUIRED, [], HEALTHY),
    "application stopped": Case(REQUIRED, [ask("stop_application", "shop")], HEALTHY),
    "optional process stopped": Case(OPTIONAL, [ask("stop_process", WEB)], HEALTHY),
    "required process stopped": Case(
        REQUIRED, [ask("stop_process", WEB)], ("Down", "Down"), ("shop:web is down",), (START,)
    ),
    "job completed": Case(
        replace(REQUIRED, wait_exit=True), [report("gamma", S.EXITED, expected=True)], HEALTHY
    ),
    "optional process exited with an expected code": Case(
        OPTIONAL, [report("gamma", S.EXITED, expected=True)], HEALTHY
    ),
    "required process exited with an expected code": Case(
        REQUIRED,
        [report("gamma", S.EXITED, expected=True)],
        ("Down", "Down"),
        ("shop:web is down",),
        (START,),
    ),
    "last process exited with an expected code": Case(
        REQUIRED, [report("gamma", S.EXITED, expected=True)], HEALTHY, db=ProcessRule()
    ),
    "required replica exited with an expected code": Case(
        REPLICATED,
        [report("gamma", S.EXITED, expected=True)],
        ("Degraded", "Degraded"),
        ("shop:web is down on gamma",),
        ("Start shop:web on gamma",),
    ),
    "optional replica crashed and was stopped": Case(
        replace(OPTIONAL, single=False), [report("gamma", S.EXITED), stop_copy("gamma")], HEALTHY
    ),
    "replica crashed on a drained host": Case(
        REPLICATED,
        [ask("drain", "gamma"), report("gamma", S.EXITED)],
        ("Degraded", "Degraded"),
        ("shop:web is down on gamma",),
        ("Undrain gamma", "Start shop:web on gamma"),
    ),
    "only replica crashed on a drained host": Case(
        replace(REPLICATED, addresses=("gamma",)),
        [ask("drain", "gamma"), report("gamma", S.EXITED)],
        ("Down", "Down"),
        ("shop:web is down",),
        ("Undrain gamma", START),
    ),
    "host drained": Case(MOVING, [ask("drain", "gamma")], HEALTHY),
    "host of a replica drained": Case(REPLICATED, [ask("drain", "gamma")], HEALTHY),
    "process crashed on its only host, which is drained": Case(
        replace(REQUIRED, addresses=("gamma",)),
        [ask("drain", "gamma"), report("gamma", S.EXITED)],
        ("Down", "Down"),
        ("shop:web is down",),
        ("Undrain gamma", START),
    ),
    "optional process crashed": Case(
        OPTIONAL,
        [report("gamma", S.EXITED)],
        ("Degraded", "Degraded"),
        ("shop:web is down",),
        (START,),
    ),
    "required process crashed": Case(
        REQUIRED, [report("gamma", S.EXITED)], ("Down", "Down"), ("shop:web is down",), (START,)
    ),
    "replica crashed": Case(
        REPLICATED,
        [report("gamma", S.EXITED)],
        ("Degraded", "Degraded"),
        ("shop:web is down on gamma",),
        ("Start shop:web on gamma",),
    ),
    "conflict": Case(
        REQUIRED,
        [report("beta", S.STARTING, S.RUNNING)],
        ("Degraded", "Degraded"),
        ("shop:web runs on beta and gamma",),
        ("Keep the copy on beta",),
    ),
    "check pending": Case(CHECKED, [check(CheckOutcome.PENDING)], ("Progressing", "Progressing")),
    "check passed": Case(CHECKED, [check(CheckOutcome.PASSED)], HEALTHY),
    "host lost and process moved": Case(
        MOVING,
        [lose("gamma")],
        ("Degraded", "Healthy"),
        ("gamma is down: 1 process moved",),
        (ABSENT,),
    ),
    "host lost and process not moved": Case(
        REQUIRED,
        [lose("gamma")],
        ("Down", "Down"),
        ("gamma is down: 1 process moved, 1 did not",),
        (START, ABSENT),
        db=MOVING,
    ),
    "host lost with an optional process": Case(
        OPTIONAL,
        [lose("gamma")],
        ("Degraded", "Degraded"),
        ("gamma is down: 1 process did not move",),
        (START, ABSENT),
    ),
    "host lost with everything": Case(
        OPTIONAL,
        [lose("gamma")],
        ("Down", "Down"),
        ("gamma is down: 2 processes did not move",),
        (START, "Start shop:db", ABSENT),
        db=OPTIONAL,
    ),
    "host lost with a replica": Case(
        REPLICATED,
        [lose("gamma")],
        ("Degraded", "Degraded"),
        ("gamma is down: 1 process did not move",),
        (ABSENT,),
    ),
    "master lost": Case(
        REQUIRED,
        [lose("alpha")],
        ("Down", "Down"),
        ("alpha is down: 1 process did not move",),
        ("Start shop:db", "Mark alpha as switched off"),
        db=replace(REQUIRED, addresses=("alpha", "beta")),
    ),
}
