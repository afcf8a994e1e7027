"""Builds operators' commands from their actions, for tests that are parametrised by action."""

from __future__ import annotations

from typing import Any

import msgspec

from supvisors.core import Core
from supvisors.core.explain.dry_run import DryRunOutcome
from supvisors.core.operators.command import Command, DesiredCommand
from supvisors.core.operators.decoding import COMMANDS
from supvisors.domain.rules import ConciliationStrategy


def command_for(action: str, names: tuple[str, ...] = (), **fields: Any) -> Command:
    """Return a command, given the fields as the bus names them. Empty values are left out."""
    kind = COMMANDS[action]
    own_names = {each.encode_name: each.name for each in msgspec.structs.fields(kind)}
    given = {own_names[key]: value for key, value in {"names": names, **fields}.items() if value}
    if action == "conciliate":
        given["strategy"] = ConciliationStrategy(given["strategy"])
    return kind(**given)


def preview(core: Core, command: Command) -> DryRunOutcome:
    """Return the predicted result of a command."""
    assert isinstance(command, DesiredCommand)
    return command.preview(core.view(), core.snapshot)
