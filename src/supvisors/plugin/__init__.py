"""The part of Supvisors that runs inside supervisord.

Code in this package must never terminate, block or slow down supervisord. It logs unexpected errors
and continues. Module globals survive a reload of supervisord.

Supervisor imports this module while it reads its configuration, and the import installs the hooks.
It then calls the factory once for each HTTP server. That happens before supervisord daemonises, so
sockets are opened later, on `SupervisorRunningEvent`.

`docs/internals/supervisor.md` lists every function of Supervisor that this package replaces.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from supvisors.plugin.assembly import Assembly
from supvisors.plugin.config import config_hook
from supvisors.plugin.config.rereading import reread_as_at_start
from supvisors.plugin.control.descriptions import describe_suspensions
from supvisors.plugin.control.failed_spawns import (
    close_pipes_after_log_errors,
    retry_after_socket_errors,
)
from supvisors.plugin.control.signal_commands import spare_floating_addresses
from supvisors.plugin.control.start_commands import check_start_commands
from supvisors.plugin.control.stop_commands import extend_stop_commands
from supvisors.plugin.guard import Guard
from supvisors.plugin.own_programs.agent_program import leave_agent_out_of_stop_all
from supvisors.plugin.own_programs.event_listeners import hide_own_programs
from supvisors.plugin.rpc import access
from supvisors.plugin.rpc.callers import track_callers
from supvisors.plugin.rpc.interface import SupvisorsRPCInterface
from supvisors.plugin.rpc.responses import fix_content_length

if TYPE_CHECKING:
    from supervisor.supervisord import Supervisor

__all__ = ["make_supvisors_rpcinterface"]

_guard = Guard()
_guard.wrap(config_hook.install, None)(_guard)
_guard.wrap(reread_as_at_start, None)()
_guard.wrap(leave_agent_out_of_stop_all, None)(_guard)
_guard.wrap(hide_own_programs, None)(_guard)
_guard.wrap(spare_floating_addresses, None)(_guard)
_guard.wrap(fix_content_length, None)()
_guard.wrap(close_pipes_after_log_errors, None)()
_guard.wrap(retry_after_socket_errors, None)()
_guard.wrap(track_callers, None)()
_assembly = Assembly(_guard)
_guard.wrap(check_start_commands, None)(_guard, _assembly.runs, _assembly.calls)
_guard.wrap(extend_stop_commands, None)(_guard, _assembly.runs)
_guard.wrap(describe_suspensions, None)(_guard, _assembly.runs.tracker.conditions)


def make_supvisors_rpcinterface(supervisord: Supervisor, **extras: str) -> SupvisorsRPCInterface:
    """Return the XML-RPC namespace `supvisors` for one HTTP server of supervisord.

    Args:
        extras: the other options of `[rpcinterface:supvisors]`. Only `xmlrpc_commands` is used
            here. The agent receives the rest with `[supvisors]`; see `config_hook.collect`.
    """
    _guard.log_to(supervisord.options.logger)
    xmlrpc_commands = extras.get(access.OPTION, "")
    _guard.wrap(_assembly.attach, None)(supervisord)
    allowed = _guard.wrap(_assembly.next_access, access.DENY_ALL)(xmlrpc_commands)
    return SupvisorsRPCInterface(_assembly.calls, allowed)
