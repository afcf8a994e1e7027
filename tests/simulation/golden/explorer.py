"""Visits every state that a limited number of events, at any turns, can lead to."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping
from dataclasses import dataclass, replace

from supvisors.core.protocol.records import CauseKind
from supvisors.core.reconciler.reconcile import reconcile
from supvisors.domain.rules import ProcessRule, RunningFailureStrategy
from tests.simulation.golden.steps import Reconcile
from tests.simulation.golden.world import Program, ViolationError, World

#: A cluster must settle within this many turns after the last event.
TURNS_MAX = 80

EVENTS: Mapping[str, Callable[[World], bool]] = {
    "lose commands": World.lose_commands,
    "repeat commands": World.repeat_commands,
    "alpha loses power": lambda world: world.fail_host("alpha", "off"),
    "alpha is disconnected": lambda world: world.fail_host("alpha", "disconnected"),
    "alpha loses its agent": lambda world: world.fail_host("alpha", "agent_down"),
    "beta loses power": lambda world: world.fail_host("beta", "off"),
    "beta is disconnected": lambda world: world.fail_host("beta", "disconnected"),
    "alpha reboots": lambda world: world.reboot("alpha"),
    "alpha restarts supervisord": lambda world: world.restart_supervisord("alpha"),
    "hosts return": World.heal,
    "migrate crashes": lambda world: world.crash("migrate", "alpha"),
    "db crashes": lambda world: world.crash("db", "alpha"),
    "db is stopped locally": lambda world: world.stop_locally("db", "alpha"),
    "db is started by hand": lambda world: world.start_manually("db", "beta"),
    "alpha is updated": lambda world: world.update("alpha"),
    "drain alpha": lambda world: world.drain("alpha"),
    "start": lambda world: world.command(CauseKind.START_APPLICATION),
    "stop": lambda world: world.command(CauseKind.STOP_APPLICATION),
    "restart": lambda world: world.command(CauseKind.RESTART_APPLICATION),
    "start db": lambda world: world.command(CauseKind.START, "db"),
    "stop db": lambda world: world.command(CauseKind.STOP, "db"),
    "restart db": lambda world: world.command(CauseKind.RESTART, "db"),
    "roll db": lambda world: world.command(CauseKind.ROLLING_RESTART, "db", at_a_time=1),
    "move db": lambda world: world.command(CauseKind.MOVE, "db", address="beta"),
}


def _shop(strategy: RunningFailureStrategy, web_hosts: tuple[str, ...]) -> tuple[Program, ...]:
    restarted = ProcessRule(running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS)
    return (
        Program("migrate", ProcessRule(required=True, start_sequence=1, wait_exit=True)),
        Program("db", ProcessRule(True, start_sequence=2, running_failure_strategy=strategy)),
        Program("web", replace(restarted, start_sequence=3), web_hosts),
    )


_RESTART = RunningFailureStrategy.RESTART_PROCESS
APPLICATIONS = {
    "together": _shop(_RESTART, ("alpha", "beta")),
    "spread": _shop(_RESTART, ("beta", "alpha")),
    "continue": _shop(RunningFailureStrategy.CONTINUE, ("alpha", "beta")),
    "restart_application": _shop(RunningFailureStrategy.RESTART_APPLICATION, ("beta", "alpha")),
    "stop_application": _shop(RunningFailureStrategy.STOP_APPLICATION, ("beta", "alpha")),
    "replicas": (
        Program(
            "db", ProcessRule(start_sequence=1, single=False, running_failure_strategy=_RESTART)
        ),
    ),
}


@dataclass(frozen=True)
class Search:
    """What to explore.

    Attributes:
        depth: the highest number of events. In a settled cluster, the hosts also return for free.
        events: their names in `EVENTS`.
        is_settled_first: the first event waits until the application has started.
    """

    application: str
    depth: int
    events: tuple[str, ...] = tuple(EVENTS)
    is_settled_first: bool = True


def explore(search: Search, function: Reconcile = reconcile) -> int:
    """Return the number of states visited.

    Raises:
        ViolationError: with the events, and the turns between them, that violate a property.
    """
    explorer = _Explorer(search.events)
    world = World(APPLICATIONS[search.application], function)
    if search.is_settled_first:
        world = explorer.follow(world, 0, ())
    explorer.follow(world, search.depth, ())
    return len(explorer.visited)


class _Explorer:
    def __init__(self, events: tuple[str, ...]) -> None:
        self.events = events
        self.visited: set[Hashable] = set()

    def follow(self, world: World, depth: int, path: tuple[str, ...]) -> World:
        """Take turns until the cluster has settled, and branch into each event before each turn."""
        keys: list[Hashable] = []
        for turns in range(TURNS_MAX):
            key = world.key()
            here = (*path, f"{turns} turns")
            if key in keys[-2:]:
                if world.deadline_s is None:
                    self._settled(world, here)
                    return world
                world.now_s = world.deadline_s
                key = world.key()
            if key in keys:
                break
            if (key, depth) in self.visited:
                return world
            self.visited.add((key, depth))
            keys.append(key)
            for name in self.events if depth else ():
                self._branch(world, name, depth - 1, here)
            _attempt(world, World.take_turn, here)
        raise ViolationError(f"convergence: no end, after {', '.join(path)}")

    def _settled(self, world: World, path: tuple[str, ...]) -> None:
        masters_turn = world.fork()
        if masters_turn.is_masters_turn:
            masters_turn.take_turn()
        _attempt(masters_turn, World.check_settled, path)
        self._branch(world, "hosts return", 0, path)

    def _branch(self, world: World, name: str, depth: int, path: tuple[str, ...]) -> None:
        fork = world.fork()
        fork.clock += 10
        fork.event_count += 1
        if _attempt(fork, EVENTS[name], (*path, name)):
            self.follow(fork, depth, (*path, name))


def _attempt(world: World, action: Callable[[World], object], path: tuple[str, ...]) -> object:
    try:
        return action(world)
    except ViolationError as error:
        raise ViolationError(f"{error}, after {', '.join(path)}") from None
