"""A restore neither moves nor duplicates programs, and waits for hosts that may run them."""

from __future__ import annotations

from typing import Final

import pytest

from supvisors.core.protocol.inputs import MasterRequest, Started
from supvisors.core.protocol.messages import Fence, RosterEntry
from supvisors.core.protocol.records import Cause, CauseKind, DesiredState, RulesRecord
from supvisors.domain.model import ProcessState
from supvisors.domain.rules import ApplicationRule, ProcessRule, RunningFailureStrategy
from tests.support.core.commands import command_for
from tests.support.core.fixed_rules import FixedRules
from tests.support.core.managed import ManagedCluster
from tests.support.core.steps import restore

WEB: Final = "shop:web"
TOOL: Final = "shop:tool"
#: A timestamp of the lost cluster, whose clock was ahead.
OLD_NS: Final = 10**15


def rebuilt() -> ManagedCluster:
    """Return a cluster without history, in which WEB runs on beta."""
    web = ProcessRule(
        addresses=("beta", "gamma"),
        start_sequence=1,
        running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
    )
    cluster = ManagedCluster({WEB: web, TOOL: ProcessRule()})
    cluster.execute_all()
    assert cluster.where(WEB) == ("beta",)
    return cluster


def start(name: str) -> DesiredState:
    return DesiredState(name, start=Cause(OLD_NS, CauseKind.START))


def test_restore_starts_only_the_programs_that_are_not_running() -> None:
    assert restore(rebuilt(), desired=(start(WEB), start(TOOL))) == [f"start {TOOL} at alpha"]


def test_restore_keeps_a_current_stop_even_if_the_backups_start_has_a_higher_timestamp() -> None:
    cluster = rebuilt()
    cluster.set_intent("stopped", WEB)
    cluster.execute_all()
    assert restore(cluster, desired=(start("shop"), start(WEB))) == []


def test_restored_drain_moves_nothing_but_prevents_new_starts_on_the_host() -> None:
    cluster = rebuilt()
    drain = DesiredState("", "beta", stop=Cause(OLD_NS, CauseKind.DRAIN, address="beta"))
    assert restore(cluster, desired=(drain,)) == []
    cluster.handle_input(MasterRequest(100, command_for("restart_process", (WEB,))))
    assert cluster.run_for(3) == [f"stop {WEB} at beta", f"start {WEB} at gamma"]


def test_restore_skips_a_fence_that_would_start_the_hosts_program_elsewhere() -> None:
    cluster = rebuilt()
    assert restore(cluster, fences=(Fence("beta", 0, True), Fence("gamma", 0, True))) == []
    assert [fence.address for fence in cluster.core.view().fences] == ["gamma"]


def test_restore_starts_nothing_until_a_restored_host_has_reported_its_processes() -> None:
    cluster = rebuilt()
    roster = (RosterEntry("delta", 3, "delta", 65001),)
    assert restore(cluster, roster=roster, desired=(start(TOOL),)) == []
    response = cluster.response(99)
    assert response is not None
    assert "delta" in response.text


def test_restoring_fences_never_causes_a_loss_of_quorum() -> None:
    cluster = ManagedCluster({TOOL: ProcessRule()})
    restore(cluster, fences=(Fence("beta", 0, True), Fence("gamma", 0, True)))
    cluster.run_for(10)
    assert [fence.address for fence in cluster.core.view().fences] == ["beta"]
    assert cluster.core.view().master == "alpha"


def test_stop_is_not_restored_if_a_later_application_start_overrode_it() -> None:
    """The start is left out of the backup, because the job TOOL has not completed yet."""
    rules = {
        WEB: ProcessRule(start_sequence=1),
        TOOL: ProcessRule(start_sequence=2, wait_exit=True),
    }
    lost = ManagedCluster(rules)
    lost.run_for(2)
    lost.set_intent("stopped", WEB)
    lost.run_for(2)
    lost.ask_master("start_application", "shop")
    assert lost.run_for(2) == [f"start {WEB} at alpha"]
    cluster = ManagedCluster(rules)
    cluster.run_for(2)
    assert restore(cluster, desired=lost.core.backups.make().desired) == []


@pytest.mark.parametrize(
    "former",
    [RosterEntry("delta", 3, "beta", 65002), RosterEntry("delta", 3, "delta", 65000, "KEY-beta")],
    ids=["ports", "key"],
)
def test_a_host_is_not_restored_if_its_machine_has_another_name_now(former: RosterEntry) -> None:
    names = "alpha", "beta", "gamma"
    roster = tuple(
        RosterEntry(name, slot, name, 65000, f"KEY-{name}") for slot, name in enumerate(names)
    )
    cluster = ManagedCluster({TOOL: ProcessRule()}, started=Started(roster=roster))
    cluster.run_for(2)
    assert restore(cluster, roster=(former,), desired=(start(TOOL),)) == [f"start {TOOL} at alpha"]
    assert tuple(each.address_name for each in cluster.core.view().addresses) == names


@pytest.mark.parametrize("failure", ["host lost", "crash"])
def test_a_start_from_a_clock_that_was_ahead_does_not_undo_a_later_failure(failure: str) -> None:
    """The lost host may only be disconnected, so a start elsewhere would run the program twice."""
    cluster = ManagedCluster({WEB: ProcessRule(addresses=("beta", "gamma"), start_sequence=1)})
    cluster.execute_all()
    assert cluster.where(WEB) == ("beta",)
    if failure == "crash":
        cluster.report_states(WEB, "beta", ProcessState.EXITED, expected=False)
    else:
        cluster.lose("beta")
    assert cluster.run_for(3) == []
    assert restore(cluster, desired=(start("shop"), start(WEB))) == []
    response = cluster.response(99)
    assert response is not None
    assert not response.fault
    cluster.ask_master("start_process", WEB)
    assert len(cluster.run_for(3)) == 1


def test_restored_rules_do_not_start_a_program_that_was_running_on_a_lost_host() -> None:
    cluster = ManagedCluster({}, plain=(WEB,))
    cluster.report_states(WEB, "beta", ProcessState.STARTING, ProcessState.RUNNING)
    cluster.run_for(2)
    cluster.lose("beta")
    cluster.books["1"] = FixedRules(
        {WEB: ProcessRule(start_sequence=1)}, {"shop": ApplicationRule(1)}
    )
    assert restore(cluster, rules=RulesRecord(OLD_NS, digest="1"), desired=(start(WEB),)) == []
    response = cluster.response(99)
    assert response is not None
    assert "beta" in response.text


@pytest.mark.parametrize(("applied_ns", "digest"), [(0, "backup"), (2, "current")])
def test_adopted_rule_options_do_not_prevent_the_restore_of_xml_rules(
    applied_ns: int, digest: str
) -> None:
    cluster = rebuilt()
    cluster.books = dict.fromkeys(("backup", "current"), cluster.core.rules)
    current = RulesRecord(2 * OLD_NS, digest="current", applied_ns=applied_ns, sections="adopted")
    restore(cluster, rules=current)

    restore(cluster, rules=RulesRecord(OLD_NS, digest="backup", applied_ns=1, sections="old"))

    stored = cluster.core.table.get(current.key)
    assert isinstance(stored, RulesRecord)
    assert (stored.digest, stored.sections) == (digest, "adopted")


def test_backup_names_the_new_host_of_a_program_that_has_just_moved() -> None:
    cluster = rebuilt()
    cluster.handle_input(MasterRequest(100, command_for("move", (WEB,), address="gamma")))
    cluster.run_for(3)
    assert cluster.where(WEB) == ("gamma",)
    assert cluster.core.backups.make().last_hosts == ((WEB, "gamma"),)
