"""The handlers of the agent's commands.

`supvisors.api.table` describes the commands, which arrive through supervisord's XML-RPC interface
or through HTTP. A handler never changes any state itself: it either computes its result from the
context, or returns one input for the core. The message of a rejection states what was requested,
why it was rejected, and how to fix it.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Sequence
from typing import Any, Final

from supvisors.agent.handlers import (
    administration,
    availability,
    backup,
    control,
    explain,
    http_server,
    maintenance,
    queries,
    remote,
    roster,
    rules_info,
    rules_update,
    what_if,
)
from supvisors.agent.handlers.context import (
    CommandContext,
    CommandRejectedError,
    Computation,
    Deferred,
    ForHttpServer,
    Immediate,
    Strategies,
)
from supvisors.api.table import API_VERSION

__all__ = [
    "API_VERSION",
    "COMMANDS",
    "CommandContext",
    "CommandRejectedError",
    "Computation",
    "Deferred",
    "ForHttpServer",
    "Immediate",
    "Strategies",
    "perform",
]

#: Maps the annotation of a parameter to the name of its type in XML-RPC.
_XMLRPC_NAMES: Final = {"str": "string", "bool": "boolean", "int": "int"}


def perform(context: CommandContext, name: str, params: Sequence[object]) -> object:
    """Check the parameters of command `name`, and call its handler.

    Returns:
        A JSON-serializable result, or an `Immediate`, `Deferred`, `Computation` or `ForHttpServer`
        that describes how to obtain it.

    Raises:
        CommandRejectedError: the command is unknown, has wrong parameters, or cannot be executed.
    """
    command = COMMANDS.get(name)
    if command is None:
        raise CommandRejectedError("UNKNOWN_METHOD", name)
    expected = [_accepted_types(p) for p in inspect.signature(command).parameters.values()][1:]
    fits = len(params) == len(expected) and all(
        type(param).__name__ in kinds for param, kinds in zip(params, expected, strict=True)
    )
    if not fits:
        signature = ", ".join(
            " or ".join(_XMLRPC_NAMES[kind] for kind in kinds) for kinds in expected
        )
        raise CommandRejectedError(
            "INCORRECT_PARAMETERS", f"wrong parameters: {name} takes {signature or 'no parameters'}"
        )
    return command(context, *params)


def _accepted_types(parameter: inspect.Parameter) -> list[str]:
    """Return the names of the types in a parameter's annotation."""
    return str(parameter.annotation).split(" | ")


COMMANDS: dict[str, Callable[..., Any]] = {
    "get_api_version": queries.api_version,
    "get_supvisors_state": queries.supvisors_state,
    "get_master_address": queries.master_address,
    "get_strategies": queries.strategies,
    "get_address_info": queries.address_info,
    "get_all_addresses_info": queries.all_addresses_info,
    "get_application_info": queries.application_info,
    "get_all_applications_info": queries.all_applications_info,
    "get_process_info": queries.process_info,
    "get_all_process_info": queries.all_process_info,
    "get_application_rules": rules_info.application_rules,
    "get_process_rules": rules_info.process_rules,
    "get_conflicts": queries.conflicts,
    "get_plans": queries.plans,
    "get_warnings": queries.warnings,
    "get_board": queries.summary_info,
    "get_history": queries.history,
    "get_availability": availability.availability,
    "get_status": queries.status,
    "get_process_facts": explain.process_facts,
    "why": explain.why,
    "why_application": explain.why_application,
    "start_application": control.start_application,
    "stop_application": control.stop_application,
    "restart_application": control.restart_application,
    "restart_sequence": control.restart_sequence,
    "stop_all_applications": control.stop_all_applications,
    "start_any_process": control.start_any_process,
    "start_args": control.start_args,
    "start_process": control.start_process,
    "stop_process": control.stop_process,
    "restart_process": control.restart_process,
    "rolling_restart": control.rolling_restart,
    "start_on_host": control.start_on_host,
    "stop_on_host": control.stop_on_host,
    "restart_on_host": control.restart_on_host,
    "move_process": control.move_process,
    "keep_copy": control.keep_copy,
    "conciliate": control.conciliate,
    "restart": control.restart,
    "shutdown": control.shutdown,
    "enable": administration.enable,
    "disable": administration.disable,
    "drain": administration.drain,
    "undrain": administration.undrain,
    "fence": administration.fence,
    "unfence": administration.unfence,
    "recover_quorum": administration.recover_quorum,
    "absent": administration.absent,
    "change_log_level": administration.change_log_level,
    "promote": roster.promote,
    "demote": roster.demote,
    "add_address": roster.add_address,
    "remove_address": roster.remove_address,
    "replace_address": roster.replace_address,
    "remove_addresses": roster.remove_addresses,
    "preview_removal": roster.preview_removal,
    "invite": roster.invite,
    "reload_rules": rules_update.reload_rules,
    "apply_rules": rules_update.apply_rules,
    "get_backup": backup.get_backup,
    "restore_backup": backup.restore_backup,
    "tail_process": remote.tail_process,
    "read_output": remote.read_output,
    "get_host_statistics": remote.host_statistics,
    "get_process_statistics": remote.process_statistics,
    "get_versions": maintenance.versions,
    "check_configuration": maintenance.check,
    "reread_configuration": maintenance.reread,
    "update_groups": maintenance.update,
    "get_update": maintenance.progress,
    "plan_start": what_if.plan_start,
    "plan_stop": what_if.plan_stop,
    "plan_start_all": what_if.plan_start_all,
    "plan_stop_all": what_if.plan_stop_all,
    "plan_start_any": what_if.plan_start_any,
    "plan_restart": what_if.plan_restart,
    "plan_rolling_restart": what_if.plan_rolling_restart,
    "plan_on_host": what_if.plan_on_host,
    "plan_conciliate": what_if.plan_conciliate,
    "plan_drain": what_if.plan_drain,
    "plan_loss": what_if.plan_loss,
    "get_dump": what_if.dump,
    "get_statistics_history": http_server.statistics_history,
    "get_hooks": http_server.hooks,
    "test_hook": http_server.try_hook,
    "open_session": http_server.open_session,
}
