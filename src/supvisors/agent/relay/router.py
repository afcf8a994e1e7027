"""Connects a host's clients to the cluster's events and commands, in the star and NATS topologies.

A director serves its clients itself. A member's journal stores only its own events, while its
clients receive those that it fetches from a director.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from typing import Final

from supvisors.agent.handlers.lookup import is_application
from supvisors.agent.network.event_outbox import EventOutbox
from supvisors.agent.network.peers import PeerBus
from supvisors.agent.relay.follower import FeedFollower
from supvisors.agent.relay.last_known import completed
from supvisors.agent.relay.member import MemberCommands
from supvisors.agent.relay.mirror import ClusterMirror
from supvisors.agent.relay.service import RelayService
from supvisors.agent.serving.alarms import Alarms
from supvisors.agent.serving.command_runner import Invocation
from supvisors.agent.serving.control_socket import ControlSocket
from supvisors.agent.serving.router import Router
from supvisors.api.control_socket import ClusterSummary, NatsMetrics
from supvisors.api.results import ClusterBody
from supvisors.bus import ResponseCallback
from supvisors.bus.engine import EventStore
from supvisors.config import Settings
from supvisors.core import ClusterView, Core
from supvisors.core.protocol.messages import PublishedEvent
from supvisors.core.protocol.outputs import (
    EventOutput,
    EventsBegin,
    LogEntry,
    Publish,
    PublishLoss,
    PublishSurvival,
)
from supvisors.daemon.disk_worker import DiskWorker
from supvisors.daemon.log import Log
from supvisors.daemon.position_file import PositionFile
from supvisors.domain.model import PRESENT_STATES, ProcessEvent
from supvisors.domain.notice import Notice, unwritable
from supvisors.publisher.service import EventService
from supvisors.storage.background_save import BackgroundSaver
from supvisors.storage.record_file import LAST_KNOWN

#: The file in `state_dir` with the position of the last event that the NATS stream has stored.
STREAM_MARK: Final = "stream.mark"


class RelayRouter(Router):
    """Serves clients from this host or through a director, in the star and NATS topologies.

    It requires a running event loop.

    Args:
        store: the NATS event stream, or None in a star.
        write_log: writes an entry to the log and the history.
    """

    def __init__(
        self,
        *,
        settings: Settings,
        core: Core,
        events: EventService,
        alarms: Alarms,
        peers: PeerBus,
        store: EventStore | None,
        control_socket: ControlSocket,
        run: Callable[[Invocation], None],
        summary: Callable[[], ClusterSummary],
        write_log: Callable[[LogEntry], None],
        log: Log,
    ) -> None:
        super().__init__(events=events, run=run, summary=summary)
        self._settings = settings
        self._core = core
        self._peers = peers
        self._address = settings.local.name

        self._relay = RelayService(
            self._address,
            settings.consoles,
            settings.tick_period_s,
            events=events,
            run=run,
            summary=summary,
            write_log=write_log,
            is_partial=lambda: core.is_partial,
            standing=core.standing,
            is_member=settings.is_member,
            alarms=lambda: alarms.raised if alarms.is_current else None,
            cluster_id=lambda: core.cluster_id,
        )

        self._follower: FeedFollower | None = None
        self._member: MemberCommands | None = None
        self._outbox: EventOutbox | None = None
        #: a heartbeat of this agent has been sent to a NATS server
        self._has_claimed_name = False
        self._stream_mark: PositionFile | None = None

        self._known_saver = BackgroundSaver(settings.state_dir, LAST_KNOWN, log)
        saved = self._known_saver.load() if settings.is_member else ()
        self._has_saved_known = bool(saved)
        self._mirror = ClusterMirror(self._address, lambda: core.rules, saved[0] if saved else None)

        if settings.is_member:
            self._follower = self._make_follower(control_socket, alarms, log)
            events.relay_from(self._follower)
            self._member = self._make_member_commands(self._follower)

        if store is not None:
            if settings.state_dir is not None:
                path = os.path.join(settings.state_dir, STREAM_MARK)
                self._stream_mark = PositionFile(path, DiskWorker(STREAM_MARK))
            self._outbox = EventOutbox(
                self._address,
                store,
                lambda: events.journal_incarnations,
                events.recall,
                self._stream_mark,
                log,
            )
            self._outbox.set_paused(True)

    def _make_follower(
        self, control_socket: ControlSocket, alarms: Alarms, log: Log
    ) -> FeedFollower:
        def on_change() -> None:
            if self._mirror.is_complete:
                self._events.release()
            self._events.serve_waiting()
            control_socket.changed()

        return FeedFollower(
            self._address,
            self._settings.directors,
            self._settings.tick_period_s,
            mirror=self._mirror,
            directors=self._core.directors,
            request=self._request,
            publish=self._events.publish_only,
            has_clients=self._events.has_clients,
            wants_summary=control_socket.has_client,
            on_change=on_change,
            on_alarms=alarms.update,
            log=log,
        )

    def _make_member_commands(self, follower: FeedFollower) -> MemberCommands:
        core = self._core

        def runs_here(namespec: str) -> bool:
            return any(each.info.state in PRESENT_STATES for each in core.infos(namespec))

        def local_status() -> tuple[Sequence[Notice], Sequence[str], ClusterBody]:
            return (
                [each.about(f"host:{self._address}") for each in self._peers.warnings(core.view())],
                self._peers.engine.notes(),
                self.cluster_info(),
            )

        return MemberCommands(
            follower,
            address=self._address,
            request=self._request,
            directors=core.directors,
            run=self._run_locally,
            runs_here=runs_here,
            is_application=lambda name: is_application(core.view(), core.rules, name),
            local_status=local_status,
            stream=lambda: self._events.stream,
            is_removed=lambda: core.is_removed,
        )

    def publish(self, output: EventOutput) -> None:
        """Publish an event or status to local clients, subscribed members and the NATS stream."""
        if self._member is None:
            self._events.publish(output)
        else:
            self._events.store_only(output)
        self._relay.publish(output)
        if self._outbox is not None and isinstance(output, Publish):
            source = output.source
            body = output.body
            if source is not None and source[0] == self._address and isinstance(body, ProcessEvent):
                self._outbox.add(source[1], PublishedEvent.of(source[2], body, output.facts))

    def publish_fate(self, output: PublishLoss | PublishSurvival) -> None:
        """Publish lost or surviving processes, unless the clients get them from a director."""
        if self._member is None:
            super().publish_fate(output)

    def is_stale(self) -> bool:
        return self._follower is not None and not self._follower.is_current

    def relayed_cluster_id(self) -> str:
        return self._follower.cluster_id if self._follower is not None else ""

    def run(self, call: Invocation) -> None:
        """Start a command that was received on this host. A member may forward it to a director."""
        if self._member is not None:
            self._member.run(call)
        else:
            self._run_locally(call)

    def serve(self, peer: str, request: bytes, respond: ResponseCallback) -> None:
        """Handle a member host's request for events or a command, if this host is a director."""
        if self._member is None:
            self._relay.serve(peer, request, respond)

    def summary(self) -> ClusterSummary:
        """Return the master, ongoing work, conflicts and warnings, for the HTTP server."""
        relayed = self._member.summary() if self._member is not None else None
        return relayed or self._local_summary()

    def complete_view(self, view: ClusterView) -> ClusterView:
        """Return the cluster state that commands use, given this host's own view.

        On a member without a usable director, other hosts appear with their last known state.
        """
        if not self._is_alone():
            return view
        return completed(view, self._mirror.last_known(), self._core.rules)

    def view_for_alarms(self, core: Core) -> ClusterView | None:
        """Return None on a member that receives the alarms of a director, or needs none."""
        if self._follower is None:
            return super().view_for_alarms(core)
        is_alone = self._follower.is_following and self._is_alone() and core.is_confirmed
        return self.complete_view(core.view()) if is_alone else None

    def _is_alone(self) -> bool:
        """Return whether this is a member whose directors are all unreachable or still starting."""
        directors = self._core.directors() if self._member is not None else None
        return directors is not None and all(each.is_starting for each in directors)

    def cluster_info(self) -> ClusterBody:
        """Return this agent's topology, role and NATS server for `status`."""
        role = "member" if self._member is not None else "director"
        topology = self._settings.topology.value
        server = self._peers.engine.server
        directors = list(self._core.director_names)
        return {
            "topology": topology,
            "host": self._address,
            "role": role,
            "server": server,
            "through": "",
            "directors": directors,
        }

    def nats_metrics(self) -> NatsMetrics | None:
        """Return the metrics of NATS mode, or None in a star."""
        health = self._peers.engine.nats_health()
        if health is None or self._outbox is None:
            return None
        lease = self._core.lease()
        return NatsMetrics(
            server=health.server,
            disconnect_count=health.disconnect_count,
            replica_counts=dict(health.replica_counts),
            lag_events=self._outbox.behind,
            lost_events=self._outbox.lost_count,
            lease=(lease.token, lease.age_s) if lease is not None else None,
        )

    def host_warnings(self) -> Sequence[Notice]:
        """Return the warnings about this host, which are shown on all hosts of the cluster."""
        behind = self._outbox.warnings() if self._outbox and self._peers.engine.server else ()
        found = [*behind, *self._known_saver.warnings()]
        if self._stream_mark is not None and self._stream_mark.error is not None:
            found.append(unwritable(self._stream_mark.path, self._stream_mark.error))
        return found

    def warnings(self) -> Sequence[Notice]:
        """Return a warning if this member has no usable director, so its status may be outdated."""
        if not self._is_alone() or self._core.is_removed:  # the core warns of that
            return ()

        names = ", ".join(self._core.director_names)
        cause = f"this host cannot reach any director ({names})"
        fix = "check the directors (the hosts that can become master) and the network"
        if self._core.directors():
            cause = "the directors that this host can reach are still starting"
            fix = "try again in a few seconds"

        return (
            Notice(
                "no_director",
                f"{cause}, so the status is current only for {self._address}. Programs on other "
                "hosts have their last known state, or UNKNOWN",
                fix,
            ),
        )

    def poll(self) -> None:
        """Periodically retry forwarded commands and NATS writes, and save the last known state."""
        if self._member is not None:
            self._member.poll()
            self._save_last_known()
        if self._stream_mark is not None:
            self._stream_mark.retry()
        if self._outbox is not None:
            # A clone must not store events under its original's name. It learns that it is one
            # from the responses to its first heartbeat, which have arrived by the next tick.
            is_suspended = self._core.own_name.is_suspended
            self._outbox.set_paused(is_suspended or not self._has_claimed_name)
            self._has_claimed_name |= self._peers.engine.server != ""

    def _save_last_known(self) -> None:
        """Save the last known cluster state while no director is usable, and delete it afterwards.

        A restarted agent can then still show that state.
        """
        assert self._follower is not None, "a member has one"
        if not self._is_alone():
            if not self._follower.is_following:
                self._mirror.forget_known()
            if self._has_saved_known:
                self._has_saved_known = False
                self._known_saver.save((), waits=False)
        elif not self._has_saved_known and (saved := self._mirror.to_save()):
            self._has_saved_known = True
            self._known_saver.save((saved,), waits=False)

    def _save_positions(self) -> None:
        """Record in the journal the number of the last published event of each other host.

        If the next agent is not a member, it fetches the later events from those hosts.
        """
        for host, incarnations in self._mirror.marks.incarnations().items():
            if host == self._address:
                continue
            for boot, number in reversed(incarnations):
                self._events.store_only(EventsBegin(host, boot, number))

    def close(self) -> None:
        """Release the router's resources. The event service stays open."""
        if self._member is not None:
            self._save_positions()
        for part in (
            self._outbox,
            self._follower,
            self._relay,
            self._stream_mark,
            self._known_saver,
        ):
            if part is not None:
                part.close()

    def _request(self, director: str, request: bytes, on_response: ResponseCallback) -> None:
        if director:
            self._peers.engine.bus.request(director, request, on_response)
        else:
            self._relay.serve(self._address, request, on_response)
