"""Finished commands are not repeated when a program loses or regains its rule."""

from __future__ import annotations

import pytest

from supvisors.core.protocol.messages import RequestAction
from supvisors.domain.model import ApplicationRule, ProcessRule
from supvisors.domain.model import ProcessState as S
from tests.support.core.fixed_rules import FixedRules
from tests.support.core.managed import ManagedCluster, ranks

WEB = "shop:web"


@pytest.mark.parametrize("single", [True, False])
@pytest.mark.parametrize(
    "action", ["restart_application", "restart_process", "rolling_restart", "start_process", "move"]
)
def test_finished_command_is_not_repeated_without_the_rule(
    action: RequestAction, single: bool
) -> None:
    rule = ProcessRule(start_sequence=1, single=single, addresses=("alpha", "beta"))
    it = ManagedCluster({WEB: rule}, peers=("beta", "gamma", "delta"))
    it.run_for(1)
    if action == "start_process":
        it.ask_master("stop_process", WEB)
        it.run_for(1)
    name = "shop" if action == "restart_application" else WEB
    it.ask_master(action, name, address="beta" if action == "move" else "")
    it.run_for(1)
    it.apply_rules(FixedRules({}, {}))
    it.report_states(WEB, "gamma", S.STARTING, S.RUNNING)
    it.lose("delta")
    it.come_back("delta")
    assert it.run_for(2) == []
    it.ask_master("restart_process", WEB, address="gamma")
    assert it.run_for(1) == [f"stop {WEB} at gamma", f"start {WEB} at gamma"]


def test_copy_that_an_operator_started_without_the_rule_becomes_a_conflict() -> None:
    it = ManagedCluster(ranks(web=1))
    it.run_for(1)
    it.apply_rules(FixedRules({}, {}))
    it.ask_master("start_process", WEB, address="beta")
    assert it.run_for(1) == [f"start {WEB} at beta"]
    it.apply_rules(FixedRules(ranks(web=1), {"shop": ApplicationRule(1)}))
    assert it.run_for(2) == []
    assert WEB in it.core.view().conflicts
