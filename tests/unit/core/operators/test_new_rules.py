"""A command that follows new rules is not judged by the previous ones."""

from __future__ import annotations

from supvisors.core.protocol.inputs import MasterRequest
from supvisors.core.protocol.records import RulesRecord
from supvisors.domain.rules import ApplicationRule, ProcessRule
from tests.support.core.commands import command_for
from tests.support.core.executing import ExecutingCluster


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
