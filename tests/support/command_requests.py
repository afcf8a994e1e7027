"""Calls the handler of a command for tests that pass its request to a core themselves."""

from __future__ import annotations

from collections.abc import Sequence

from supvisors.agent.handlers import CommandContext, FromDisk, Verified, perform


def request_of(context: CommandContext, name: str, params: Sequence[object]) -> object:
    """Return the result of a handler. For `start_programs` and the like, return only the request.

    The agent's later check of the processes is left out, so a redundant command is rejected.
    """
    result = perform(context, name, params)
    if isinstance(result, FromDisk):
        try:
            result.work().send(None)  # a simulated disk responds at once
        except StopIteration as finished:
            result = finished.value
    return result.request() if isinstance(result, Verified) else result
