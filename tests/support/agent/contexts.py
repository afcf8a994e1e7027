"""Sample views, rules and strategies for testing the command handlers."""

from __future__ import annotations

import dataclasses
from typing import Any, Final

from supvisors.agent.handlers import CommandContext, Strategies
from supvisors.core import ClusterView
from supvisors.core.reconciler.model import Cluster
from supvisors.core.rulebook import NO_RULES, RuleBook
from supvisors.core.view import ProcessExplanation
from supvisors.domain.model import (
    AddressState,
    AddressStatus,
    ApplicationState,
    ApplicationStatus,
    ProcessState,
    ProcessStatus,
    SupvisorsState,
    SupvisorsStatus,
)
from supvisors.domain.notice import Notice
from supvisors.domain.rules import ConciliationStrategy, StartingStrategy

ALPHA = AddressStatus("alpha", AddressState.RUNNING, 1_769_860_800_123, 1_769_860_800_124, 10)
BETA = AddressStatus("beta", AddressState.SILENT)
GAMMA = AddressStatus("gamma", AddressState.ISOLATED)
DELTA = AddressStatus("delta", AddressState.ISOLATED)
WEB = ApplicationStatus("web", ApplicationState.RUNNING, False, True)
CRON = ApplicationStatus("cron", ApplicationState.STOPPED)
WEB_1 = ProcessStatus("web", "web_1", ProcessState.RUNNING, True, 7, ("alpha",))
WEB_2 = ProcessStatus("web", "web_2", ProcessState.FATAL, True, 8)
CRON_CRON = ProcessStatus("cron", "cron", ProcessState.EXITED, False, 9)

VIEW = ClusterView(
    supvisors=SupvisorsStatus(SupvisorsState.OPERATION),
    master="alpha",
    addresses=(ALPHA, BETA),
    applications=(CRON, WEB),
    processes=(CRON_CRON, WEB_1, WEB_2),
    infos=(),
    conflicts=(),
    dropped=(),
    notices=(Notice("host_silent", "delta is unreachable: check its network"),),
    local="alpha",
)
EMPTY = ClusterView(SupvisorsStatus(SupvisorsState.INITIALIZATION), None, (), (), (), (), (), ())
STRATEGIES: Final = Strategies(False, StartingStrategy.CONFIG, ConciliationStrategy.USER)


def context_for(
    view: ClusterView,
    rules: RuleBook = NO_RULES,
    why: ProcessExplanation | None = None,
    strategies: Strategies = STRATEGIES,
    **changes: Any,
) -> CommandContext:
    """Return a command context for `view`, with the given fields of the view replaced."""
    view = dataclasses.replace(view, **changes)
    return CommandContext(
        lambda: view,
        view.addresses,
        lambda name: [each for each in view.infos if each.info.namespec == name],
        lambda _name: why,
        lambda _command=None: (Cluster({}), ()),
        rules,
        lambda _t: (),
        strategies,
    )
