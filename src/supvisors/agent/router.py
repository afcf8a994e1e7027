"""The way of events, commands and the board through an agent of a mesh.

`agent/relay/router.py` has the same for directors and members.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from supvisors.agent.command_runner import Invocation
from supvisors.api.control_socket import ClusterSummary, NatsMetrics
from supvisors.bus import Answered
from supvisors.core import ClusterView, Core
from supvisors.core.outputs import EventOutput, LogEntry
from supvisors.core.rulebook import RuleBook
from supvisors.publisher.service import EventService


@dataclass(frozen=True, slots=True)
class RouterServices:
    """The parts of the agent that an outlet uses.

    Attributes:
        run: does a command with the core of this host.
        board: returns the board by that core.
        note: takes a line for log and history.
        has_door: tells whether a door is at the desk.
        changed: tells the desk that the board may be another one.
        rules: returns the current rules.
    """

    core: Core
    events: EventService
    run: Callable[[Invocation], None]
    board: Callable[[], ClusterSummary]
    note: Callable[[LogEntry], None]
    has_door: Callable[[], bool]
    changed: Callable[[], None]
    rules: Callable[[], RuleBook]


class Router:
    """All that clients and operators get from one agent."""

    def __init__(self, services: RouterServices) -> None:
        self._services = services
        self._events = services.events

    def publish(self, output: EventOutput) -> None:
        """Take what the core has for its clients."""
        self._events.publish(output)

    def run(self, call: Invocation) -> None:
        """Begin a command of a caller on this host."""
        self._services.run(call)

    def serve(self, peer: str, request: bytes, answer: Answered) -> None:
        """Answer the request of a member; a mesh has none."""

    def board(self) -> ClusterSummary:
        """Return the board for the door."""
        return self._services.board()

    def completed(self, view: ClusterView) -> ClusterView:
        """Return the view that commands get in the place of the core's."""
        return view

    def cluster(self) -> dict[str, object]:
        """Return topology, role and server of this agent for `status`; none in a mesh."""
        return {}

    def nats_metrics(self) -> NatsMetrics | None:
        """Return the metrics of NATS mode, or None in the other topologies."""
        return None

    def troubles(self) -> Sequence[str]:
        """Return what is wrong on this host, for the operators of all."""
        return ()

    def warnings(self) -> Sequence[str]:
        """Return why less than the whole site is shown, if it is."""
        return ()

    def look(self) -> None:
        """Do what is due at each beat."""

    def close(self) -> None:
        """Let go of everything but the event port."""
