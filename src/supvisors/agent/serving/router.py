"""Serves a host's clients locally in the mesh topology, where every host has the whole state.

`agent/relay/router.py` has the subclass for directors and members.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from supvisors.agent.serving.command_runner import Invocation
from supvisors.api.control_socket import ClusterSummary, NatsMetrics
from supvisors.api.results import ClusterBody
from supvisors.bus import ResponseCallback
from supvisors.core import ClusterView, Core
from supvisors.core.protocol.messages import HostLost
from supvisors.core.protocol.outputs import EventOutput, Publish, PublishLoss, PublishSurvival
from supvisors.domain.model import (
    PID_STATES,
    PRESENT_STATES,
    CauseCode,
    ProcessEvent,
    ProcessFacts,
    ProcessState,
)
from supvisors.domain.notice import Notice
from supvisors.publisher.service import EventService
from supvisors.wire.dialect2 import LOST_SUFFIX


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

    def publish_fate(self, output: PublishLoss | PublishSurvival) -> None:
        """Publish that the processes of a host are lost, or have survived after all."""
        if isinstance(output, PublishLoss):
            self._publish_loss(output.lost)
        else:
            self._publish_survival(output)

    def _publish_loss(self, lost: HostLost) -> None:
        """Publish a record for each process that was alive on a lost host.

        The IDs follow from the master's record alone, so they are the same on every host.
        """
        address = lost.address
        reason = f"host {address} stopped responding"
        facts = ProcessFacts(reason=reason, cause=CauseCode.HOST_LOST.value)
        now_s = lost.at_ns // 1_000_000_000
        present = (info for info in lost.processes if info.state in PRESENT_STATES)
        for number, info in enumerate(present, 1):
            body = ProcessEvent(info.group, info.name, ProcessState.FATAL, True, now_s, 0, address)
            self.publish(Publish(body, (address + LOST_SUFFIX, str(lost.at_ns), number), facts))

    def _publish_survival(self, survival: PublishSurvival) -> None:
        """Publish a record for each process that was reported as lost, but has kept running.

        The IDs continue those of the loss in the same order, so they are the same on every host.
        """
        lost = survival.lost
        address = lost.address
        facts = ProcessFacts(reason=f"host {address} is responding again")
        now_s = survival.at_ns // 1_000_000_000
        survivors = {info.namespec: info for info in survival.survivors}
        reported = [info.namespec for info in lost.processes if info.state in PRESENT_STATES]
        for number, name in enumerate(reported, len(reported) + 1):
            if (info := survivors.get(name)) is None:
                continue
            pid = info.pid if info.state in PID_STATES else 0
            body = ProcessEvent(info.group, info.name, info.state, True, now_s, pid, address)
            self.publish(Publish(body, (address + LOST_SUFFIX, str(lost.at_ns), number), facts))

    def is_stale(self) -> bool:
        """Return whether this host is a member that receives no updates from a director."""
        return False

    def relayed_cluster_id(self) -> str:
        """Return the cluster's ID as a member has received it from a director, or ''."""
        return ""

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
