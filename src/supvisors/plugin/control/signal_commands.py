"""Keeps a signal for many processes away from a floating address, which it could drop."""

from __future__ import annotations

from supervisor import rpcinterface
from supervisor.process import Subprocess

from supvisors.domain.runs import ProgramKind
from supvisors.plugin.config.program_kind import kind_of
from supvisors.plugin.guard import Guard


def _is_address(process: Subprocess) -> bool:
    return kind_of(process.config) is ProgramKind.FLOATING_ADDRESS


def spare_floating_addresses(guard: Guard) -> None:
    """Patch Supervisor's `signal all` and its signal for a group to skip floating addresses."""
    is_signallable = rpcinterface.isSignallable
    if hasattr(is_signallable, "supvisors"):
        return
    is_address = guard.wrap(_is_address, False)

    def receives_signal(process: Subprocess) -> bool:
        return not is_address(process) and bool(is_signallable(process))

    receives_signal.supvisors = True  # type: ignore[attr-defined]
    rpcinterface.isSignallable = receives_signal
