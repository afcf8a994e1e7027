"""The way of events, commands and the board through a director or a member.

Invariants: the journal of a member has its own events alone; its clients hear what its feed brings.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import Final

from supvisors.agent.command_runner import Invocation
from supvisors.agent.peers import PeerBus
from supvisors.agent.relay.checkpoints import Checkpoints
from supvisors.agent.relay.follower import FeedFollower, RelayHost
from supvisors.agent.relay.last_known import completed
from supvisors.agent.relay.member import MemberCommands, MemberServices
from supvisors.agent.relay.mirror import ClusterMirror
from supvisors.agent.relay.service import RelayService, RelayServices
from supvisors.agent.router import Router, RouterServices
from supvisors.api.control_socket import ClusterSummary, NatsMetrics
from supvisors.bus import Answered
from supvisors.bus.engine import EventStore
from supvisors.config import Settings
from supvisors.core import ClusterView
from supvisors.core.messages import PastEvent
from supvisors.core.outputs import EventOutput, EventsBegin, Publish
from supvisors.journal.outbox import EventOutbox
from supvisors.model import (
    PRESENT_STATES,
    ProcessEvent,
)
from supvisors.storage.background_save import RegisterSaver
from supvisors.storage.record_file import CHECKPOINTS, LAST_KNOWN
from supvisors.system.log import Log
from supvisors.system.position_file import PositionFile

#: In `state_dir`: the last event that the durable stream has taken.
STREAM_MARK: Final = "stream.mark"


class RelayRouter(Router):
    """All that clients and operators get from one agent. Made inside the running loop.

    Args:
        store: the durable stream of a hub, None without one.
    """

    def __init__(
        self,
        settings: Settings,
        services: RouterServices,
        peers: PeerBus,
        store: EventStore | None,
        log: Log,
    ) -> None:
        super().__init__(services)
        self._settings = settings
        self._peers = peers
        self._address = settings.local.name
        used = RelayServices(
            services.events,
            services.run,
            services.board,
            services.note,
            lambda: services.core.is_partial,
            services.core.standing,
            is_member=settings.is_member,
        )
        self._relay = RelayService(self._address, settings.consoles, settings.tick_period_s, used)
        self._follower: FeedFollower | None = None
        self._member: MemberCommands | None = None
        self._outbox: EventOutbox | None = None
        #: a heartbeat of this agent has been sent to a NATS server
        self._has_claimed_name = False
        self._mark: PositionFile | None = None
        self._saver = RegisterSaver(settings.state_dir, CHECKPOINTS, log)
        self._known_saver = RegisterSaver(settings.state_dir, LAST_KNOWN, log)
        saved = self._known_saver.load() if settings.is_member else ()
        self._has_saved_known = bool(saved)
        self._mirror = ClusterMirror(self._address, services.rules, saved[0] if saved else None)
        if settings.is_member:
            self._be_member(log)
        if store is not None:
            events = self._events
            if settings.state_dir is not None:
                self._mark = PositionFile(os.path.join(settings.state_dir, STREAM_MARK))
            self._outbox = EventOutbox(
                self._address, store, lambda: events.told, events.recall, self._mark, log
            )
            self._outbox.set_paused(True)

    def _be_member(self, log: Log) -> None:
        services = self._services
        events = self._events
        core = self._services.core

        def changed() -> None:
            events.serve_waiting()
            services.changed()

        host = RelayHost(
            core.directors,
            self._request,
            events.tell,
            events.has_clients,
            services.has_door,
            changed,
        )
        names = self._address, self._settings.directors
        checkpoints = Checkpoints(self._saver.load(), self._saver.save)
        tick_s = self._settings.tick_period_s
        self._follower = FeedFollower(names, tick_s, host, checkpoints, self._mirror, log)
        events.relay_from(self._follower)
        self._member = MemberCommands(
            self._follower,
            MemberServices(
                self._address,
                self._request,
                core.directors,
                services.run,
                lambda named: any(each.info.state in PRESENT_STATES for each in core.infos(named)),
                lambda: (
                    self._peers.warnings(core.view()),
                    self._peers.engine.notes(),
                    self.cluster(),
                ),
                lambda: events.stream,
                lambda: core.is_removed,
            ),
        )

    def publish(self, output: EventOutput) -> None:
        """Take what the core has for its clients."""
        if self._member is None:
            self._events.publish(output)
        else:
            self._events.keep(output)
        self._relay.take(output)
        if self._outbox is not None and isinstance(output, Publish):
            source = output.source
            body = output.body
            if source is not None and source[0] == self._address and isinstance(body, ProcessEvent):
                self._outbox.take(source[1], PastEvent.of(source[2], body, output.facts))

    def run(self, call: Invocation) -> None:
        """Begin a command of a caller on this host."""
        (self._member or self._services).run(call)

    def serve(self, peer: str, request: bytes, answer: Answered) -> None:
        """Answer a member, as a director does."""
        if self._member is None:
            self._relay.serve(peer, request, answer)

    def board(self) -> ClusterSummary:
        """Return the board for the door."""
        return (self._member.board() if self._member else None) or self._services.board()

    def completed(self, view: ClusterView) -> ClusterView:
        """Return the view that commands get in the place of the core's."""
        if not self._is_alone():
            return view
        return completed(view, self._mirror.last_known(), self._services.rules())

    def _is_alone(self) -> bool:
        """Return whether this is a member to which no director can show the whole cluster."""
        directors = self._services.core.directors() if self._member is not None else None
        return directors is not None and all(each.is_starting for each in directors)

    def cluster(self) -> dict[str, object]:
        """Return topology, role and server of this agent, as `status` shows them."""
        role = "member" if self._member is not None else "director"
        topology = self._settings.topology.value
        server = self._peers.engine.server
        directors = list(self._services.core.director_names)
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
        lease = self._services.core.lease()
        return NatsMetrics(
            server=health.server,
            disconnect_count=health.disconnect_count,
            replica_counts=dict(health.replica_counts),
            lag_events=self._outbox.behind,
            lost_events=self._outbox.lost_count,
            lease=(lease.token, lease.age_s) if lease is not None else None,
        )

    def troubles(self) -> Sequence[str]:
        """Return what is wrong on this host, for the operators of all."""
        behind = self._outbox.warnings() if self._outbox and self._peers.engine.server else ()
        found = [*behind, *self._saver.warnings(), *self._known_saver.warnings()]
        if self._mark is not None and self._mark.error is not None:
            found.append(
                f"{self._mark.path} cannot be written ({self._mark.error.strerror}). Hint: free "
                "some disk space, or make the file writable; the agent keeps retrying"
            )
        return found

    def warnings(self) -> Sequence[str]:
        """Return why a member shows the last known state, if it does."""
        if not self._is_alone() or self._services.core.is_removed:  # the core warns of that
            return ()
        names = ", ".join(self._services.core.director_names)
        cause = f"this host cannot reach any director ({names})"
        fix = "check the directors (the hosts that can become master) and the network"
        if self._services.core.directors():
            cause = "the directors that this host can reach are still starting"
            fix = "try again in a few seconds"
        return (
            f"{cause}, so the status is current only for {self._address}, whose programs keep "
            "running. Programs on other hosts have their last known state, or UNKNOWN. "
            f"Hint: {fix}",
        )

    def look(self) -> None:
        """Do what is due at each beat."""
        if self._member is not None:
            self._member.look()
            self._save_last_known()
        if self._mark is not None:
            self._mark.retry()
        if self._outbox is not None:
            # A clone must not store events under its original's name. It learns that it is one
            # from the responses to its first heartbeat, which have arrived by the next tick.
            is_suspended = self._services.core.own_name.is_suspended
            self._outbox.set_paused(is_suspended or not self._has_claimed_name)
            self._has_claimed_name |= self._peers.engine.server != ""

    def _save_last_known(self) -> None:
        """Keep the last known state on disk while it is shown, for the next agent."""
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
        """Note in the journal how far the clients have received the events of other hosts.

        If the next agent is not a member, it fetches the later events from those hosts.
        """
        for host, lives in self._mirror.marks.lives().items():
            for boot, number in reversed(lives) if host != self._address else ():
                self._events.keep(EventsBegin(host, boot, number))

    def close(self) -> None:
        """Let go of everything but the event port."""
        if self._member is not None:
            self._save_positions()
        savers = self._saver, self._known_saver
        for part in (self._outbox, self._follower, self._relay, self._mark, *savers):
            if part is not None:
                part.close()

    def _request(self, director: str, request: bytes, answered: Answered) -> None:
        if director:
            self._peers.engine.bus.request(director, request, answered)
        else:
            self._relay.serve(self._address, request, answered)
