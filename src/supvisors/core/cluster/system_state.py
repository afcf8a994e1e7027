"""The state machine of Supvisors as a whole.

The state changes only through `TRANSITIONS`, and SHUTDOWN is final.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from enum import Enum
from typing import Final, Literal

from supvisors.core.outbox import Outbox
from supvisors.core.protocol.outputs import Publish
from supvisors.domain.model import SupvisorsState, SupvisorsStatus


class StateTrigger(Enum):
    """An event that can change the Supvisors state. The value is the reason in the log."""

    ASSEMBLED = "this host is running and a master is elected"
    STARTS_DONE = "all automatic starts have finished"
    MASTER_LOST = "there is no master"
    SHUTDOWN_BEGAN = "supervisord is shutting down"
    RELOAD_BEGAN = "supervisord is stopping its programs to reload"
    RELOADED = "supervisord reloaded while the agent kept running"
    AGENT_LEFT = "the agent was asked to exit"
    CONFLICTS = "a process runs on more hosts than its rule allows"
    CONFLICTS_OVER = "all conflicts are resolved"
    RESTART_ORDERED = "a restart of the cluster was requested"
    SHUTDOWN_ORDERED = "a shutdown of the cluster was requested"
    CALLED_OFF = "a new master took over, which cancelled the restart or shutdown"


_INITIALIZATION = SupvisorsState.INITIALIZATION
_DEPLOYMENT = SupvisorsState.DEPLOYMENT
_OPERATION = SupvisorsState.OPERATION
_CONCILIATION = SupvisorsState.CONCILIATION
_RESTARTING = SupvisorsState.RESTARTING
_SHUTTING_DOWN = SupvisorsState.SHUTTING_DOWN
#: States in which everything is being stopped.
ENDING: Final = frozenset({_RESTARTING, _SHUTTING_DOWN})
#: States from which a restart or shutdown can begin.
_ALIVE: Final = (_INITIALIZATION, _DEPLOYMENT, _OPERATION, _CONCILIATION)


def _from(
    states: Iterable[SupvisorsState], trigger: StateTrigger, to: SupvisorsState
) -> dict[tuple[SupvisorsState, StateTrigger], SupvisorsState]:
    return {(state, trigger): to for state in states}


#: The next state for each state and trigger (semantics, section 4). Other pairs change nothing. In
#: particular, AGENT_LEFT alone is only a restart of the agent.
TRANSITIONS: Final[Mapping[tuple[SupvisorsState, StateTrigger], SupvisorsState]] = {
    (_INITIALIZATION, StateTrigger.ASSEMBLED): _DEPLOYMENT,
    (_DEPLOYMENT, StateTrigger.STARTS_DONE): _OPERATION,
    (_OPERATION, StateTrigger.CONFLICTS): _CONCILIATION,
    (_CONCILIATION, StateTrigger.CONFLICTS_OVER): _OPERATION,
    **_from(_ALIVE[1:], StateTrigger.MASTER_LOST, _INITIALIZATION),
    **_from(_ALIVE, StateTrigger.SHUTDOWN_BEGAN, _SHUTTING_DOWN),
    **_from(_ALIVE, StateTrigger.RELOAD_BEGAN, _RESTARTING),
    **_from(_ALIVE[1:], StateTrigger.RESTART_ORDERED, _RESTARTING),
    **_from(_ALIVE[1:], StateTrigger.SHUTDOWN_ORDERED, _SHUTTING_DOWN),
    **_from((_RESTARTING, _SHUTTING_DOWN), StateTrigger.CALLED_OFF, _INITIALIZATION),
    (_RESTARTING, StateTrigger.RELOADED): _INITIALIZATION,
    **_from((_RESTARTING, _SHUTTING_DOWN), StateTrigger.AGENT_LEFT, SupvisorsState.SHUTDOWN),
}

#: The trigger for the shutdown or reload of the only supervisord.
LEAVING: Final[Mapping[Literal["shutdown", "reload"], StateTrigger]] = {
    "shutdown": StateTrigger.SHUTDOWN_BEGAN,
    "reload": StateTrigger.RELOAD_BEGAN,
}

#: The triggers that lead a follower from its state to its master's.
_FOLLOWED: Final = (
    StateTrigger.ASSEMBLED,
    StateTrigger.STARTS_DONE,
    StateTrigger.CONFLICTS,
    StateTrigger.CONFLICTS_OVER,
    StateTrigger.RESTART_ORDERED,
    StateTrigger.SHUTDOWN_ORDERED,
    StateTrigger.MASTER_LOST,
    StateTrigger.CALLED_OFF,
)


def shortest_path(state: SupvisorsState, goal: SupvisorsState) -> tuple[StateTrigger, ...]:
    """Return the shortest sequence of events that changes the cluster state to `goal`.

    An agent uses it to catch up with the master's state.

    The follower's clients then see the same states as the master's clients, even if one heartbeat
    covers two changes. The result is empty if no such sequence exists. It is also empty for an
    agent that starts during a restart or shutdown of the cluster, which waits for the next master.
    """
    if goal is state:  # the usual case
        return ()
    if goal in ENDING and (state is _INITIALIZATION or state in ENDING):
        return ()
    paths: dict[SupvisorsState, tuple[StateTrigger, ...]] = {state: ()}
    found = [state]
    for reached in found:
        for trigger in _FOLLOWED:
            following = TRANSITIONS.get((reached, trigger), reached)
            if following not in paths:
                paths[following] = (*paths[reached], trigger)
                found.append(following)
    return paths.get(goal, ())


class SystemState:
    """Holds the cluster's overall state, such as DEPLOYMENT or OPERATION, and publishes it.

    It starts as INITIALIZATION.
    """

    def __init__(self, outbox: Outbox) -> None:
        self._outbox = outbox
        self.state = SupvisorsState.INITIALIZATION

    @property
    def status(self) -> SupvisorsStatus:
        """The cluster's overall state, as the message that is published to clients."""
        return SupvisorsStatus(self.state)

    def move(self, trigger: StateTrigger) -> bool:
        """Apply an event to the cluster's state machine. If the state changes, publish it.

        Return whether the state changed.
        """
        before = self.state
        self.state = TRANSITIONS.get((before, trigger), before)
        if self.state is before:
            return False
        self._outbox.note(
            "Supvisors state changed",
            ("from", before.name),
            ("to", self.state.name),
            ("because", trigger.value),
            code="cluster_state_changed",
        )
        self._outbox.emit(Publish(self.status))
        return True

    def follow(self, goal: SupvisorsState) -> None:
        """Change the local cluster state to the master's, publishing every intermediate state."""
        for trigger in shortest_path(self.state, goal):
            self.move(trigger)
