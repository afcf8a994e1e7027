"""The effect of reports and manual starts, depending on the host and the rules."""

from __future__ import annotations

import pytest

from supvisors.bus.validation import NUMBER_MAX
from supvisors.core.inputs import MasterRequest, ReportsChanged
from supvisors.core.messages import Request
from supvisors.core.outputs import InstructPlugin
from supvisors.core.records import Assignment, DesiredState, slot_key
from supvisors.model import (
    BY_COMMAND,
    ApplicationRule,
    ProcessInfo,
    ProcessRule,
    RunningFailureStrategy,
    Timing,
)
from supvisors.model import ProcessState as S
from supvisors.runs import ACTIVE_PHASES, CONCLUDED_PHASES, Origin, Phase, ProgramReport, Run
from tests.core.fixed_rules import FixedRules
from tests.core.managed import Managed
from tests.core.obeying import Obeying

DB = "shop:db"
WEB = "shop:web"
TOOL = "free:tool"
PHASES = sorted(set(Phase) - CONCLUDED_PHASES)


def star(*, is_console: bool = False) -> Obeying:
    """Return the director alpha, which runs db, and a member, which runs web."""
    strategy = RunningFailureStrategy.STOP_APPLICATION
    rules = {
        DB: ProcessRule(start_sequence=1, addresses=("alpha",), running_failure_strategy=strategy),
        WEB: ProcessRule(start_sequence=2, addresses=("member", "alpha")),
    }
    consoles = ["member"] * is_console
    site = Obeying(
        "alpha", "member", directors=["alpha"], is_star=True, consoles=consoles, rules=rules
    )
    site.seconds(3)
    assert site.commands() == [f"start {DB} at alpha", f"start {WEB} at member"]
    return site


def forge(site: Obeying, namespec: str, origin: Origin, phase: Phase, number: int) -> None:
    """Let the member report a run in which every number has this value."""
    tap = site.nodes["member"].tap
    is_alive = phase in ACTIVE_PHASES
    run = Run(tap.boot, number, origin, number, number, phase, is_alive, True, number)
    reports = (ProgramReport(namespec, number, run),)
    site.turn("member", ReportsChanged("member", tap.boot, tap.next(), reports))
    site.seconds(1)


def desired(site: Obeying) -> list[DesiredState]:
    return [each for each in site.nodes["alpha"].core.table if isinstance(each, DesiredState)]


@pytest.mark.parametrize(("number", "is_console"), [(7, False), (NUMBER_MAX, False), (7, True)])
def test_a_report_changes_nothing_about_a_program_that_may_not_run_on_the_member(
    number: int, is_console: bool
) -> None:
    site = star(is_console=is_console)
    table = site.nodes["alpha"].core.table
    before = dict(table.stored)
    for origin in Origin:
        for phase in PHASES:
            forge(site, DB, origin, phase, number)
    # The operator of a console may start anything there, as at a director.
    assert (table.stored == before) != is_console
    assert is_console or site.commands() == []


def test_stopwaitsecs_of_an_excluded_member_does_not_delay_a_self_fenced_failover() -> None:
    rules = {DB: ProcessRule(addresses=("alpha",), self_fence=20)}
    site = Obeying("alpha", "member", directors=["alpha"], is_star=True, rules=rules)
    tap = site.nodes["member"].tap
    site.turn("member", tap.remove("shop"))
    endless = ProcessInfo("shop", "db", S.STOPPED, timing=Timing(1, 3, NUMBER_MAX))
    site.turn("member", tap.add("shop", [endless]))
    site.seconds(2)
    site.request("alpha", "start_process", DB)
    assignment = site.nodes["alpha"].core.table.get(slot_key(DB))
    assert isinstance(assignment, Assignment)
    assert assignment.run.stop_wait_s == 10


def test_keep_fails_if_the_master_cannot_stop_the_copy_of_an_excluded_member() -> None:
    site = star()
    site.tell(DB, "member", S.STARTING, S.RUNNING)
    site.turn("alpha", MasterRequest(1, Request("keep", (DB,), address="alpha")))
    site.seconds(2)
    (response,) = site.responses("alpha")
    assert (response.fault, site.where(DB)) == ("FAILED", ["alpha", "member"])
    assert f"supvisors stop {DB} --address member" in response.text

    site.turn("alpha", MasterRequest(2, Request("stop_process", (DB,), address="member")))
    site.seconds(2)
    assert site.where(DB) == ["alpha"]


def test_plugin_learns_which_programs_its_host_may_not_run() -> None:
    outputs = star().nodes["member"].outputs
    *_, last = (each for each in outputs if isinstance(each, InstructPlugin))
    assert [each.namespec for each in last.instructions.programs if each.is_excluded] == [DB]


def test_hint_does_not_advise_to_bring_back_a_removed_host() -> None:
    rules = {DB: ProcessRule(start_sequence=1, addresses=("gamma", "beta"))}
    site = Obeying("alpha", "beta", "gamma", rules=rules)
    site.seconds(3)
    site.nodes["gamma"].is_up = False
    site.seconds(8)
    core = site.nodes["alpha"].core
    assert "bring gamma back" in " ".join(core.view().warnings)
    site.request("alpha", "remove_address", "gamma")
    site.seconds(2)
    (warning,) = core.view().warnings
    assert warning.endswith(f"Hint: run 'supvisors start {DB}' to start it")


@pytest.mark.parametrize("phase", PHASES)
def test_extreme_numbers_in_a_report_stay_within_its_slot(phase: Phase) -> None:
    site = star()
    table = site.nodes["alpha"].core.table
    before = {key: record for key, record in table.stored.items() if key[1] != WEB}
    forge(site, WEB, Origin.MANUAL, phase, NUMBER_MAX)
    assert {key: record for key, record in table.stored.items() if key[1] != WEB} == before
    assert desired(site) == []
    assert site.where(DB) == ["alpha"]

    site.commands()
    site.request("alpha", "restart_process", DB)
    site.seconds(3)
    commands = [each for each in site.commands() if DB in each]
    assert commands == [f"stop {DB} at alpha", f"start {DB} at alpha"]
    assert max(each.timestamp for each in desired(site)) < 2 * 10**18


@pytest.mark.parametrize("is_console", [False, True])
def test_a_manual_start_on_a_member_ends_a_stop_only_on_a_console(is_console: bool) -> None:
    site = star(is_console=is_console)
    site.request("alpha", "stop_process", WEB)
    site.seconds(2)
    assert site.commands() == [f"stop {WEB} at member"]
    tap = site.nodes["member"].tap
    assert (tap.runs.start_manually(WEB) is None) == is_console
    if is_console:
        site.tell(WEB, "member", S.STARTING, S.RUNNING)
    else:  # a plugin that ignores its instructions
        forge(site, WEB, Origin.MANUAL, Phase.RUNNING, tap.wall_ns())
    site.seconds(2)
    assert [each.is_stopped for each in desired(site)] == [not is_console]
    assert site.where(WEB) == ["member"] * is_console


@pytest.mark.parametrize("is_stopped", [False, True])
def test_a_manual_start_counts_once_new_rules_manage_its_program(is_stopped: bool) -> None:
    it = Managed({}, plain=[TOOL])
    it.tell(TOOL, "beta", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    if is_stopped:
        it.wish("stopped", TOOL)
        assert it.obey() == [f"stop {TOOL} at beta"]
    rule = ProcessRule(running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS)
    it.apply_rules(FixedRules({TOOL: rule}, {"free": ApplicationRule()}))
    assert it.live(2) == []
    assert (DesiredState(TOOL).key in it.core.table.stored) != is_stopped
    it.lose("beta")
    assert it.obey() == ([] if is_stopped else [f"start {TOOL} at alpha"])
