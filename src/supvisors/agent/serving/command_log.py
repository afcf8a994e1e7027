"""Records who has given a command, and why it was rejected, in the log and the history."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Final

from supvisors.agent.serving.command_runner import Invocation
from supvisors.api.roles import Role
from supvisors.api.table import ROUTED
from supvisors.core.protocol.outputs import LogEntry

#: The history shows such an outcome already, as a failed start or as a recorded stop.
_CARRIED_OUT: Final = ("ABNORMAL_TERMINATION", "SPAWN_ERROR")
#: The messages of other faults may quote an argument, which can be a secret.
_ABOUT_THE_CLUSTER: Final = ("FAILED", "SHUTDOWN_STATE")


def logged(call: Invocation, message: str, write: Callable[[LogEntry], None]) -> Invocation:
    """Log a call, and return it with a reply that logs a failure too."""
    spec = ROUTED[call.method]
    given = zip(spec.parameters, call.params, strict=False)
    command = " ".join([spec.name, *(str(v) for p, v in given if spec.is_in_path(p))])
    fields = ("by", call.by), ("command", command), ("request", str(call.request))
    write(LogEntry(message, fields, code="command_received"))

    def send(*, result: object = None, fault: str = "", text: str = "") -> None:
        if fault and fault not in _CARRIED_OUT:
            is_public = fault in _ABOUT_THE_CLUSTER and spec.role is Role.OPERATE
            why = text if is_public else fault
            write(LogEntry("command rejected", (*fields, ("why", why)), code="command_failed"))
        call.send(result=result, fault=fault, text=text)

    return replace(call, send=send)
