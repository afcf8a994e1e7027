"""Serves a host's clients locally in the mesh topology, where every host has the whole state.

`agent/relay/router.py` has the subclass for directors and members.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from supvisors.agent.command_runner import Invocation
from supvisors.api.control_socket import ClusterSummary, NatsMetrics
from supvisors.api.results import ClusterBody
from supvisors.bus import ResponseCallback
from supvisors.core import ClusterView, Core
from supvisors.core.protocol.outputs import EventOutput
from supvisors.domain.notice import Notice
from supvisors.publisher.service import EventService


class Router:
    """Connects the clients of this host to the source of their events and command results.

    Args:
        run: runs a command with the local core.
        summary: returns the cluster summary of the local core.
    """

    def __init__(
        self,
        *,
        events: EventService,
        run: Callable[[Invocation], None],
        summary: Callable[[], ClusterSummary],
    ) -> None:
        self._events = events
        self._run_locally = run
        self._local_summary = summary

    def publish(self, output: EventOutput) -> None:
        """Publish an event or status to this host's clients."""
        self._events.publish(output)

    def run(self, call: Invocation) -> None:
        """Start a command that was received on this host."""
        self._run_locally(call)

    def serve(self, peer: str, request: bytes, respond: ResponseCallback) -> None:
        """Handle the request of a member. This does nothing, because a mesh has no members."""

    def summary(self) -> ClusterSummary:
        """Return the master, ongoing work, conflicts and warnings, for the HTTP server."""
        return self._local_summary()

    def complete_view(self, view: ClusterView) -> ClusterView:
        """Return the local core's view unchanged, because in a mesh it covers the whole cluster."""
        return view

    def view_for_alarms(self, core: Core) -> ClusterView | None:
        """Return the state from which to derive the alarms, or None if they must not change."""
        return core.brief_view() if core.is_confirmed else None

    def cluster_info(self) -> ClusterBody | None:
        """Return this agent's topology, role and NATS server for `status`; None in a mesh."""
        return None

    def nats_metrics(self) -> NatsMetrics | None:
        """Return the metrics of NATS mode, or None in the other topologies."""
        return None

    def host_warnings(self) -> Sequence[Notice]:
        """Return the warnings about this host, which are shown on all hosts of the cluster."""
        return ()

    def warnings(self) -> Sequence[Notice]:
        """Return a warning if this host cannot show the current state of the whole cluster."""
        return ()

    def poll(self) -> None:
        """Do nothing. Subclasses override this method for their periodic work."""

    def close(self) -> None:
        """Release the router's resources. The event service stays open."""
