"""The XML-RPC namespace `supvisors`, with one method for each command of `api/table.py`."""

from __future__ import annotations

from collections.abc import Callable
from typing import get_origin

from supervisor.xmlrpc import Faults

from supvisors.api.roles import Role
from supvisors.api.table import SPECS, XMLRPC_TYPES, CommandSpec
from supvisors.plugin.rpc.access import RpcAccess
from supvisors.plugin.rpc.callers import cross_site_problem
from supvisors.plugin.rpc.forwarding import PendingCalls
from supvisors.plugin.rpc.responses import fault


class SupvisorsRPCInterface:
    """Checks the access to each method of `supvisors.*`, and forwards the call to the agent.

    Every method is listed on every HTTP server, including those on which calling it is forbidden.

    Args:
        access: the policy of the HTTP server that this instance belongs to.
    """

    def __init__(self, calls: PendingCalls, access: RpcAccess) -> None:
        self._calls = calls
        self._access = access

    def _forward(self, spec: CommandSpec, given: tuple[object, ...]) -> Callable[[], object]:
        """Return Supervisor's deferred response for a call, or raise `RPCError`."""
        if not spec.required_count <= len(given) <= len(spec.parameters):
            text = f"wrong number of parameters. Hint: call {spec.signature}"
            raise fault(Faults.INCORRECT_PARAMETERS, text)

        problem = cross_site_problem() or self._access.denial_reason(
            is_privileged=spec.role is not Role.WATCH
        )
        if not problem and not spec.route and not self._access.is_unix:
            problem = (
                "this method is available only through [unix_http_server]. Hint: add that section "
                "and set serverurl in [supervisorctl] to its socket, or sign in with a token from "
                "'supvisors tokens add'"
            )
        if problem:
            raise fault(Faults.FAILED, f"{spec.name} is refused: {problem}")

        params = tuple(spec.with_defaults(given))
        wait = bool(spec.by_name(params).get("wait", spec.is_slow))
        return self._calls.forward(spec.name, params, wait=wait, role=self._access.role)


def _help(spec: CommandSpec) -> str:
    """Return the text of `system.methodHelp`, whose tags Supervisor parses for the signature."""
    tags = [
        f"@param {XMLRPC_TYPES[each.kind]} {each.name}  {each.help}" for each in spec.parameters
    ]
    if spec.result is None:
        tags.append("@return boolean result  Always true unless there is a fault.")
    else:
        kind = XMLRPC_TYPES.get(get_origin(spec.result) or spec.result, "struct")
        tags.append(f"@return {kind} result")
    return "\n".join([spec.help, "", *tags])


def _add_method(spec: CommandSpec) -> None:
    def method(self: SupvisorsRPCInterface, *params: object) -> Callable[[], object]:
        return self._forward(spec, params)

    method.__doc__ = _help(spec)
    # Supervisor lists only the methods that are defined directly in the class.
    setattr(SupvisorsRPCInterface, spec.name, method)


for _spec in SPECS.values():
    _add_method(_spec)
