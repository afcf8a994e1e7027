"""The handlers of the agent's commands.

`supvisors.api.table` describes the commands, which arrive through supervisord's XML-RPC interface
or through HTTP. The handler of a command is the function with its name, in any module of this
package. It takes the context, and then the parameters of the command.

A handler never changes any state itself: it either computes its result from the context, or returns
one input for the core. The message of a rejection states what was requested, why it was rejected,
and how to fix it.
"""

from __future__ import annotations

import importlib
import pkgutil
from collections.abc import Callable, Iterable, Sequence
from typing import Final

from supvisors.agent.handlers.context import (
    Checked,
    CommandContext,
    CommandRejectedError,
    Computation,
    Deferred,
    ForHttpServer,
    FromDisk,
    Immediate,
    Parallel,
    Strategies,
    Survey,
    Verified,
)
from supvisors.api.table import API_VERSION, SPECS, XMLRPC_TYPES

__all__ = [
    "API_VERSION",
    "COMMANDS",
    "Checked",
    "CommandContext",
    "CommandRejectedError",
    "Computation",
    "Deferred",
    "ForHttpServer",
    "FromDisk",
    "Immediate",
    "Parallel",
    "Strategies",
    "Survey",
    "Verified",
    "perform",
]


def perform(context: CommandContext, name: str, params: Sequence[object]) -> object:
    """Check the parameters of command `name`, and call its handler.

    Returns:
        A JSON-serializable result, or an `Immediate`, `Deferred`, `Verified`, `Parallel`,
        `Survey`, `Computation`, `FromDisk` or `ForHttpServer` that describes how to obtain it.

    Raises:
        CommandRejectedError: the command is unknown, has wrong parameters, or cannot be executed.
    """
    if name not in SPECS:
        raise CommandRejectedError("UNKNOWN_METHOD", name)
    expected = [each.kinds for each in SPECS[name].parameters]
    fits = len(params) == len(expected) and all(
        type(param) in kinds for param, kinds in zip(params, expected, strict=True)
    )
    if not fits:
        signature = ", ".join(
            " or ".join(XMLRPC_TYPES[kind] for kind in kinds) for kinds in expected
        )
        raise CommandRejectedError(
            "INCORRECT_PARAMETERS", f"wrong parameters: {name} takes {signature or 'no parameters'}"
        )
    return COMMANDS[name](context, *params)


def find_handlers(names: Iterable[str]) -> dict[str, Callable[..., object]]:
    """Return the handler of each command, or raise `ImportError` unless it has exactly one."""
    modules = [
        importlib.import_module(each.name)
        for each in pkgutil.iter_modules(__path__, f"{__name__}.")
    ]

    handlers = {}
    for name in names:
        candidates = ((module, getattr(module, name, None)) for module in modules)
        found = [
            function
            for module, function in candidates
            if callable(function) and function.__module__ == module.__name__
        ]
        if len(found) != 1:
            raise ImportError(
                f"the command '{name}' in api/table.py has {len(found)} handlers. Hint: define "
                f"exactly one function {name}(context, ...) in the modules of agent/handlers/"
            )
        handlers[name] = found[0]
    return handlers


COMMANDS: Final = find_handlers(SPECS)
