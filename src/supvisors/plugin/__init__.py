"""The part of Supvisors that runs inside supervisord.

Invariants: nothing here ever ends, blocks or slows supervisord; what is not understood is
logged and lived with. Module globals survive a reload.

Supervisor imports this module while it reads its configuration; that is when the hook of
`config_hook.py` is set. It calls the factory once for each HTTP server, before it daemonises;
sockets are therefore opened at its `SupervisorRunningEvent`.
"""

from __future__ import annotations

from typing import Any

from supvisors.plugin import config_hook
from supvisors.plugin.agent_program import leave_agent_out_of_stop_all
from supvisors.plugin.assembly import Assembly
from supvisors.plugin.event_listeners import hide_own_programs
from supvisors.plugin.guard import Guard
from supvisors.plugin.rpc import access
from supvisors.plugin.rpc.callers import note_callers
from supvisors.plugin.rpc.interface import SupvisorsRPCInterface
from supvisors.plugin.rpc.responses import count_bytes
from supvisors.plugin.tap.start_commands import check_start_commands

__all__ = ["make_supvisors_rpcinterface"]

_guard = Guard()
_guard.wrap(config_hook.install, None)(_guard)
_guard.wrap(leave_agent_out_of_stop_all, None)(_guard)
_guard.wrap(hide_own_programs, None)(_guard)
_guard.wrap(count_bytes, None)()
_guard.wrap(note_callers, None)()
_assembly = Assembly(_guard)
_guard.wrap(check_start_commands, None)(_guard, _assembly.runs)


def make_supvisors_rpcinterface(supervisord: Any, **extras: str) -> SupvisorsRPCInterface:
    """Return the namespace `supvisors` for one HTTP server of supervisord.

    Args:
        supervisord: Supervisor's `Supervisor` object.
        extras: further options of `[rpcinterface:supvisors]`: `xmlrpc_commands`; any other is
            reported, since an exception here would end supervisord.
    """
    _guard.log_to(supervisord.options.logger)
    xmlrpc_commands = extras.pop(access.OPTION, "")
    _guard.wrap(_assembly.attach, None)(supervisord, sorted(extras))
    allowed = _guard.wrap(_assembly.next_access, access.SHUT)(xmlrpc_commands)
    return SupvisorsRPCInterface(_assembly.calls, allowed)
