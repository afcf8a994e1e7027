"""The master's checks of new rules, and of the commands that follow them."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.operators.commands.rules_apply import ApplyRules
from supvisors.core.protocol.inputs import MasterRequest
from supvisors.core.protocol.messages import Digests
from supvisors.core.protocol.records import RulesRecord
from supvisors.domain.rules import ApplicationRule, ProcessRule
from tests.support.core.commands import command_for
from tests.support.core.executing import ExecutingCluster
from tests.support.core.managed import ManagedCluster


def test_a_start_is_repeated_while_the_master_is_storing_new_rules() -> None:
    cluster = ExecutingCluster(
        "alpha", "beta", "gamma", rules={"shop:web": ProcessRule()}, shop=ApplicationRule()
    )
    cluster.seconds(2)
    cluster.nodes["beta"].is_up = cluster.nodes["gamma"].is_up = False
    rules = RulesRecord(data="new", digest="new")
    cluster.handle_input("alpha", MasterRequest(98, command_for("apply_rules", rules=rules)))

    cluster.handle_input("alpha", MasterRequest(99, command_for("start_application", ("shop",))))
    assert [each.not_yet for each in cluster.responses("alpha") if each.request == 99] == [True]


@pytest.mark.parametrize(("digest", "fault"), [("", ""), ("other", "INCORRECT_PARAMETERS")])
def test_master_stores_the_first_rule_options_only_if_the_rules_files_agree(
    digest: str, fault: str
) -> None:
    cluster = ManagedCluster({"shop:web": ProcessRule()}, waits=True)
    beta = cluster.peers["beta"]
    beta.heartbeat = replace(beta.heartbeat, digests=Digests(rules=digest))
    cluster.meet()
    cluster.run_for(2)

    cluster.handle_input(MasterRequest(1, ApplyRules(RulesRecord(sections="new"), replaces=0)))
    cluster.run_for(6)
    response = cluster.response(1)
    assert response is not None
    assert response.fault == fault
