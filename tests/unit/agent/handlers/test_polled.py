"""Tests that commands polled by the web UI build no view, which is slow in large clusters."""

from __future__ import annotations

import pytest

from supvisors.agent.handlers import CommandContext, perform
from supvisors.core.rulebook import NO_RULES
from supvisors.domain.rules import ApplicationRule, ProcessRule
from tests.support.agent.contexts import STRATEGIES
from tests.support.core.managed import ManagedCluster

POLLED: dict[str, list[object]] = {
    "why": ["shop:web"],
    "why_application": ["shop"],
    "read_output": ["shop:web", "", "stdout", 0, 100, ""],
    "get_history": [60],
    "get_incidents": [60, 0, True],
    "get_host_statistics": ["alpha"],
    "get_process_statistics": ["alpha"],
    "get_statistics_history": ["alpha", "shop:web"],
}


@pytest.mark.parametrize("name", POLLED)
def test_polled_command_does_not_build_a_cluster_view(name: str) -> None:
    core = ManagedCluster({"shop:web": ProcessRule()}, {"shop": ApplicationRule(0)}).core
    context = CommandContext(
        lambda: pytest.fail("a view was made"),
        core.addresses(),
        core.infos,
        core.why,
        lambda _command=None: pytest.fail("a snapshot was taken"),
        NO_RULES,
        lambda _: (),
        STRATEGIES,
        why_application=core.why_application,
    )
    perform(context, name, POLLED[name])
