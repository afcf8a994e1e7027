"""Finished commands are not repeated when a program loses or regains its rule."""

from __future__ import annotations

import pytest

from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import ApplicationRule, ProcessRule
from tests.support.core.fixed_rules import FixedRules
from tests.support.core.managed import ManagedCluster, ranks

WEB = "shop:web"


@pytest.mark.parametrize("single", [True, False])
@pytest.mark.parametrize(
    "action", ["restart_application", "restart_process", "rolling_restart", "start_process", "move"]
)
def test_finished_command_is_not_repeated_without_the_rule(action: str, single: bool) -> None:
    rule = ProcessRule(start_sequence=1, single=single, addresses=("alpha", "beta"))
    cluster = ManagedCluster({WEB: rule}, peers=("beta", "gamma", "delta"))
    cluster.run_for(1)
    if action == "start_process":
        cluster.ask_master("stop_process", WEB)
        cluster.run_for(1)
    name = "shop" if action == "restart_application" else WEB
    cluster.ask_master(action, name, address="beta" if action == "move" else "")
    cluster.run_for(1)
    cluster.apply_rules(FixedRules({}, {}))
    cluster.report_states(WEB, "gamma", S.STARTING, S.RUNNING)
    cluster.lose("delta")
    cluster.come_back("delta")
    assert cluster.run_for(2) == []
    cluster.ask_master("restart_process", WEB, address="gamma")
    assert cluster.run_for(1) == [f"stop {WEB} at gamma", f"start {WEB} at gamma"]


def test_copy_that_an_operator_started_without_the_rule_becomes_a_conflict() -> None:
    cluster = ManagedCluster(ranks(web=1))
    cluster.run_for(1)
    cluster.apply_rules(FixedRules({}, {}))
    cluster.ask_master("start_process", WEB, address="beta")
    assert cluster.run_for(1) == [f"start {WEB} at beta"]
    cluster.apply_rules(FixedRules(ranks(web=1), {"shop": ApplicationRule(1)}))
    assert cluster.run_for(2) == []
    assert WEB in cluster.core.view().conflicts
