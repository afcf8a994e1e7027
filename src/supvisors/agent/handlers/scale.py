"""`scale`: set how many of the processes of a program may run."""

from __future__ import annotations

from typing import Final

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import CommandContext, CommandRejectedError, Deferred
from supvisors.agent.handlers.new_groups import check_rules_known
from supvisors.api.results import ControlBody
from supvisors.core import rejections
from supvisors.core.operators.commands.scale import Scale
from supvisors.core.protocol.inputs import MasterRequest
from supvisors.core.reconciler.model import Reason, State
from supvisors.text.unknown_names import listed, unknown_name

_IDLE: Final = (State.STOPPED, State.STOPPED_BY_OPERATOR, State.DISABLED)


def scale(context: CommandContext, name: str, count: int, wait: bool) -> Deferred[ControlBody]:
    """Set how many of a program's `numprocs` processes may run."""
    group = name.partition(":")[0]
    program = name if ":" in name else f"{name}:{name}"
    infos = (each.info for each in context.view.infos if each.info.program)
    programs = {info.namespec: f"{info.group}:{info.program}" for info in infos}
    names = [each for each in programs if programs[each] == program]
    if not names:
        text = unknown_name("program", name, set(programs.values()), programs)
        raise CommandRejectedError("BAD_NAME", text)
    check_rules_known(context, group)
    if not context.rules.is_managed(group):
        raise CommandRejectedError(
            "FAILED",
            f"cannot scale {program}: {group} is not in the rules. Hint: add 'failover = spread' "
            "to its section on every host, then run 'supvisors cluster update'",
        )
    if not 0 <= count <= len(names):
        raise CommandRejectedError(
            "BAD_ARGUMENTS", rejections.bad_count(program, count, len(names))
        )
    lookup.check_master(context.view)
    lookup.check_quorum(context.view)

    def result(_: str) -> ControlBody:
        found = context.why_application(group) if wait else {}
        idle = [
            n
            for n in names
            if (s := found.get(n)) and s.state in _IDLE and s.reason != Reason.SURPLUS
        ]
        note = (
            f"scaling does not start the stopped {listed(idle)}. Hint: see 'supvisors why {group}'"
        )
        text = f"{program} is scaled to {count} of {len(names)}"
        return {"changed": True, "message": text, "notes": [note] if idle else []}

    request = Scale((program,), count)
    return Deferred(lambda request_id: MasterRequest(request_id, request, wait), result)
