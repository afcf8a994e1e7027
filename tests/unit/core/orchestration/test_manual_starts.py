"""The effect of reports and manual starts, depending on the host and the rules."""

from __future__ import annotations

import pytest

from supvisors.core.operators.command import Command
from supvisors.core.protocol.inputs import MasterRequest, ReportsChanged
from supvisors.core.protocol.limits import NUMBER_MAX
from supvisors.core.protocol.outputs import InstructPlugin
from supvisors.core.protocol.records import Assignment, DesiredState, slot_key
from supvisors.domain.model import ProcessState as S
from supvisors.domain.model import SupvisorsState
from supvisors.domain.process_info import ProcessInfo, Timing
from supvisors.domain.rules import (
    ApplicationRule,
    ConciliationStrategy,
    ProcessRule,
    RunningFailureStrategy,
)
from supvisors.domain.runs import (
    ACTIVE_PHASES,
    BY_COMMAND,
    CONCLUDED_PHASES,
    Origin,
    Phase,
    ProgramReport,
    Run,
)
from tests.support.core.commands import command_for
from tests.support.core.executing import ExecutingCluster
from tests.support.core.fixed_rules import FixedRules
from tests.support.core.managed import ManagedCluster

DB = "shop:db"
WEB = "shop:web"
TOOL = "free:tool"
PHASES = sorted(set(Phase) - CONCLUDED_PHASES)


def star(
    *, is_console: bool = False, conciliation: ConciliationStrategy | None = None
) -> ExecutingCluster:
    """Return the director alpha, which runs db, and a member, which runs web."""
    strategy = RunningFailureStrategy.STOP_APPLICATION
    rules = {
        DB: ProcessRule(start_sequence=1, addresses=("alpha",), running_failure_strategy=strategy),
        WEB: ProcessRule(start_sequence=2, addresses=("member", "alpha")),
    }
    consoles = ["member"] * is_console
    cluster = ExecutingCluster(
        "alpha",
        "member",
        directors=["alpha"],
        is_star=True,
        consoles=consoles,
        rules=rules,
        conciliation=conciliation,
    )
    cluster.seconds(3)
    assert cluster.commands() == [f"start {DB} at alpha", f"start {WEB} at member"]
    return cluster


def forge(
    cluster: ExecutingCluster, namespec: str, origin: Origin, phase: Phase, number: int
) -> None:
    """Let the member report a run in which every number has this value."""
    tap = cluster.nodes["member"].tap
    is_alive = phase in ACTIVE_PHASES
    run = Run(tap.boot, number, origin, number, number, phase, is_alive, True, number)
    reports = (ProgramReport(namespec, number, run),)
    cluster.handle_input("member", ReportsChanged("member", tap.boot, tap.next(), reports))
    cluster.seconds(1)


def desired(cluster: ExecutingCluster) -> list[DesiredState]:
    return [each for each in cluster.nodes["alpha"].core.table if isinstance(each, DesiredState)]


@pytest.mark.parametrize(("number", "is_console"), [(7, False), (NUMBER_MAX, False), (7, True)])
def test_member_report_is_ignored_for_a_program_that_may_not_run_on_that_member(
    number: int, is_console: bool
) -> None:
    cluster = star(is_console=is_console)
    table = cluster.nodes["alpha"].core.table
    before = dict(table.stored)
    for origin in Origin:
        for phase in PHASES:
            forge(cluster, DB, origin, phase, number)
    # The operator of a console may start anything there, as at a director.
    assert (table.stored == before) != is_console
    assert is_console or cluster.commands() == []


@pytest.mark.slow
def test_stopwaitsecs_of_an_excluded_member_does_not_delay_a_self_fenced_failover() -> None:
    rules = {DB: ProcessRule(addresses=("alpha",), self_fence=20)}
    cluster = ExecutingCluster("alpha", "member", directors=["alpha"], is_star=True, rules=rules)
    tap = cluster.nodes["member"].tap
    cluster.handle_input("member", tap.remove("shop"))
    endless = ProcessInfo("shop", "db", S.STOPPED, timing=Timing(1, 3, NUMBER_MAX))
    cluster.handle_input("member", tap.add("shop", [endless]))
    cluster.seconds(2)
    cluster.request("alpha", "start_process", DB)
    assignment = cluster.nodes["alpha"].core.table.get(slot_key(DB))
    assert isinstance(assignment, Assignment)
    assert assignment.run.stop_wait_s == 0
    (application,) = cluster.nodes["alpha"].core.snapshot(None)[1]
    (slot,) = (each for each in application.slots if each.namespec == DB)
    assert slot.stop_wait_s == 10, "the limit for a run that a new supervisord has adopted"


@pytest.mark.slow
@pytest.mark.parametrize("strategy", [each for each in ConciliationStrategy if each.name != "USER"])
def test_every_strategy_stops_only_the_copy_on_an_excluded_member(
    strategy: ConciliationStrategy,
) -> None:
    cluster = star(conciliation=strategy)
    cluster.report_states(DB, "member", S.STARTING)
    cluster.seconds(3)
    assert cluster.commands() == [f"stop {DB} at member"]
    assert cluster.view("alpha").supvisors.state is SupvisorsState.OPERATION


@pytest.mark.slow
@pytest.mark.parametrize(
    ("wanted", "remaining"),
    [
        (command_for("keep", (DB,), address="alpha"), ["alpha"]),
        (command_for("conciliate", strategy="SENICIDE"), ["alpha"]),
        (command_for("stop_process", (DB,), address="member"), ["alpha"]),
        (command_for("stop_application", ("shop",)), []),
    ],
    ids=lambda each: getattr(each, "action", ""),
)
def test_commands_stop_the_copy_on_an_excluded_member(
    wanted: Command, remaining: list[str]
) -> None:
    cluster = star()
    cluster.report_states(DB, "member", S.STARTING, S.RUNNING)
    cluster.seconds(3)
    assert cluster.where(DB) == ["alpha", "member"]
    cluster.handle_input("alpha", MasterRequest(1, wanted))
    cluster.seconds(3)
    assert [each.fault for each in cluster.responses("alpha")] == [""]
    assert cluster.where(DB) == remaining


@pytest.mark.slow
def test_plugin_learns_which_programs_its_host_may_not_run() -> None:
    outputs = star().nodes["member"].outputs
    *_, last = (each for each in outputs if isinstance(each, InstructPlugin))
    assert [each.namespec for each in last.instructions.programs if each.is_excluded] == [DB]


@pytest.mark.slow
def test_hint_does_not_advise_to_bring_back_a_removed_host() -> None:
    rules = {DB: ProcessRule(start_sequence=1, addresses=("gamma", "beta"))}
    cluster = ExecutingCluster("alpha", "beta", "gamma", rules=rules)
    cluster.seconds(3)
    cluster.nodes["gamma"].is_up = False
    cluster.seconds(8)
    core = cluster.nodes["alpha"].core
    assert "bring gamma back" in " ".join(core.view().warnings)
    cluster.request("alpha", "remove_address", "gamma")
    cluster.seconds(2)
    (warning,) = core.view().warnings
    assert warning.endswith(f"Hint: run 'supvisors start {DB}' to start it")


@pytest.mark.slow
@pytest.mark.parametrize("phase", PHASES)
def test_extreme_numbers_in_a_members_report_do_not_affect_other_programs(phase: Phase) -> None:
    cluster = star()
    table = cluster.nodes["alpha"].core.table
    before = {key: record for key, record in table.stored.items() if key[1] != WEB}
    forge(cluster, WEB, Origin.MANUAL, phase, NUMBER_MAX)
    assert {key: record for key, record in table.stored.items() if key[1] != WEB} == before
    assert desired(cluster) == []
    assert cluster.where(DB) == ["alpha"]

    cluster.commands()
    cluster.request("alpha", "restart_process", DB)
    cluster.seconds(3)
    commands = [each for each in cluster.commands() if DB in each]
    assert commands == [f"stop {DB} at alpha", f"start {DB} at alpha"]
    assert max(each.timestamp for each in desired(cluster)) < 2 * 10**18


@pytest.mark.parametrize("is_console", [False, True])
def test_manual_start_overrides_a_stop_on_a_console_but_not_on_other_members(
    is_console: bool,
) -> None:
    cluster = star(is_console=is_console)
    cluster.request("alpha", "stop_process", WEB)
    cluster.seconds(2)
    assert cluster.commands() == [f"stop {WEB} at member"]
    tap = cluster.nodes["member"].tap
    assert (tap.runs.start_manually(WEB) is None) == is_console
    if is_console:
        cluster.report_states(WEB, "member", S.STARTING, S.RUNNING)
    else:  # a plugin that ignores its instructions
        forge(cluster, WEB, Origin.MANUAL, Phase.RUNNING, tap.wall_ns())
    cluster.seconds(2)
    assert [each.is_stopped for each in desired(cluster)] == [not is_console]
    assert cluster.where(WEB) == ["member"] * is_console


@pytest.mark.parametrize("is_stopped", [False, True])
def test_manually_started_program_gets_failover_once_new_rules_manage_it(is_stopped: bool) -> None:
    cluster = ManagedCluster({}, plain=[TOOL])
    cluster.report_states(TOOL, "beta", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    if is_stopped:
        cluster.set_intent("stopped", TOOL)
        assert cluster.execute_all() == [f"stop {TOOL} at beta"]
    rule = ProcessRule(running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS)
    cluster.apply_rules(FixedRules({TOOL: rule}, {"free": ApplicationRule()}))
    assert cluster.run_for(2) == []
    assert (DesiredState(TOOL).key in cluster.core.table.stored) != is_stopped
    cluster.lose("beta")
    assert cluster.execute_all() == ([] if is_stopped else [f"start {TOOL} at alpha"])
