"""Chooses the commands of operators from a seed. `operators.py` issues them."""

from __future__ import annotations

import random
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from tests.stress.chaos.workload import APPLICATIONS, PROGRAMS

#: During a storm, each operator issues this many commands within this time.
COMMANDS: Final = (2, 5)
WINDOW_S: Final = 12.0
OPERATORS: Final = 2
#: The number of commands that are issued one by one in the calm period after a storm.
CALM_COMMANDS: Final = 4


class RpcAction(StrEnum):
    """The kinds of command. Most are named after their XML-RPC method."""

    START_PROCESS = "start_process"
    START_ARGS = "start_args"
    STOP_PROCESS = "stop_process"
    RESTART_PROCESS = "restart_process"
    ROLLING_RESTART = "rolling_restart"
    START_APPLICATION = "start_application"
    STOP_APPLICATION = "stop_application"
    RESTART_APPLICATION = "restart_application"
    DISABLE = "disable"
    ENABLE = "enable"
    DRAIN = "drain"
    UNDRAIN = "undrain"
    APPLY_RULES = "apply_rules"
    SUPERVISORCTL_START = "supervisorctl_start"
    SUPERVISORCTL_STOP = "supervisorctl_stop"


#: The command that undoes another one.
UNDO: Final = {RpcAction.DISABLE: RpcAction.ENABLE, RpcAction.DRAIN: RpcAction.UNDRAIN}
_WEIGHTS: Final = {
    RpcAction.START_PROCESS: 3,
    RpcAction.STOP_PROCESS: 2,
    RpcAction.RESTART_APPLICATION: 2,
    RpcAction.ROLLING_RESTART: 2,
    RpcAction.DRAIN: 2,
}


@dataclass(frozen=True)
class PlannedCommand:
    """A command that waits for its result.

    Attributes:
        host: where it is issued. SUPERVISORCTL_STOP prefers a host that runs the program.
        target: a namespec, `application:*`, an application or a host.
        at_s: since the start of the storm; later if the operator's previous command is not done.
        at_a_time: the limit of a rolling restart.
    """

    action: RpcAction
    host: str
    target: str = ""
    at_s: float = 0.0
    operator: int = 0
    at_a_time: int = 1


def storm_commands(
    seed: int, storm: int, hosts: Sequence[str], actions: Sequence[RpcAction] = tuple(RpcAction)
) -> list[PlannedCommand]:
    """Return the commands that are issued during the faults of a storm, ordered by time."""
    rng = random.Random(f"{seed}/{storm}/commands")
    slots = [
        (rng.uniform(0, WINDOW_S), operator)
        for operator in range(OPERATORS)
        for _ in range(rng.randint(*COMMANDS))
    ]
    return _choose(rng, sorted(slots), hosts, actions)


def calm_commands(
    seed: int, storm: int, hosts: Sequence[str], actions: Sequence[RpcAction] = tuple(RpcAction)
) -> list[PlannedCommand]:
    """Return the commands that are issued after the cluster has recovered from a storm."""
    return _choose(
        random.Random(f"{seed}/{storm}/calm"), [(0.0, 0)] * CALM_COMMANDS, hosts, actions
    )


def _choose(
    rng: random.Random,
    slots: Sequence[tuple[float, int]],
    hosts: Sequence[str],
    actions: Sequence[RpcAction],
) -> list[PlannedCommand]:
    commands: list[PlannedCommand] = []
    for at_s, operator in slots if actions else ():
        (action,) = rng.choices(actions, [_WEIGHTS.get(action, 1) for action in actions])
        to_undo = [each.target for each in commands if UNDO.get(each.action) is action]
        target = rng.choice(to_undo or _targets(action, hosts))
        host = rng.choice(hosts)
        commands.append(PlannedCommand(action, host, target, at_s, operator, rng.randint(1, 2)))
    return commands


def _targets(action: RpcAction, hosts: Sequence[str]) -> Sequence[str]:
    match action:
        case RpcAction.DRAIN | RpcAction.UNDRAIN:
            return hosts
        case (
            RpcAction.START_APPLICATION | RpcAction.STOP_APPLICATION | RpcAction.RESTART_APPLICATION
        ):
            return APPLICATIONS
        case RpcAction.ROLLING_RESTART:
            return ("web:*", "web:proxy")
        case RpcAction.APPLY_RULES:
            return ("",)
        case _:
            return tuple(PROGRAMS)
