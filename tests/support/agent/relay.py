"""Connects the relays of two directors and a member without a bus."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path

from supvisors.agent.relay.follower import OWN, FeedFollower
from supvisors.agent.relay.mirror import ClusterMirror
from supvisors.agent.relay.service import RelayService
from supvisors.agent.serving.command_runner import Invocation
from supvisors.api.control_socket import ClusterSummary
from supvisors.bus import ResponseCallback
from supvisors.core.cluster.directors import Standing
from supvisors.core.protocol.outputs import EventOutput, EventsBegin, Publish
from supvisors.core.rulebook import NO_RULES
from supvisors.core.view import ReachableDirector
from supvisors.daemon.clock import wall_clock_ms
from supvisors.daemon.log import Log
from supvisors.domain.model import ApplicationState, ApplicationStatus, SupvisorsState
from supvisors.journal import Journal, JournalLimits
from supvisors.publisher import HOST, Port
from supvisors.publisher.service import EventService
from tests.support.journal.harness import until
from tests.support.ports import free_port

TICK_S = 0.05


def application(name: str, state: ApplicationState = ApplicationState.RUNNING) -> Publish:
    return Publish(ApplicationStatus(name, state))


class Source:
    """The relay of one agent, with a real journal behind it."""

    def __init__(self, name: str, directory: Path) -> None:
        deliver = asyncio.get_running_loop().call_soon_threadsafe
        journal = Journal(str(directory / name), JournalLimits(1 << 24, 1), Log(), deliver)
        self.events = EventService([Port(HOST, free_port())], journal, None, Log())
        self.calls: list[Invocation] = []
        self.name = name
        self.is_partial = name == "m"
        self.standing = Standing.ADMITTED
        self.relay = self.new_relay()

    def new_relay(self) -> RelayService:
        """Return a new relay on the same journal, as after a restart of the agent."""
        return RelayService(
            self.name,
            ["desk"],
            1,
            events=self.events,
            run=self.calls.append,
            summary=ClusterSummary,
            write_log=lambda _note: None,
            is_partial=lambda: self.is_partial,
            standing=lambda _member: self.standing,
        )

    def publish_all(self, *outputs: EventOutput) -> None:
        for output in outputs:
            self.events.publish(output)
            self.relay.publish(output)


class RelayCluster:
    """Two directors and a member, connected by direct calls instead of a bus."""

    def __init__(self, directory: Path) -> None:
        self.sources = {name: Source(name or "m", directory) for name in ("d1", "d2", "")}
        self.reachable = ["d1"]
        self.outputs_seen: list[EventOutput] = []
        self.has_clients = True
        self.requests = 0
        self.lose = 0
        self.mirror = ClusterMirror("m", lambda: NO_RULES, None)
        self.follower = FeedFollower(
            "m",
            ["d1", "d2"],
            TICK_S,
            directors=self.directors,
            request=self._request,
            publish=self.outputs_seen.append,
            has_clients=lambda: self.has_clients,
            wants_summary=lambda: False,
            on_change=lambda: None,
            mirror=self.mirror,
            log=Log(),
        )
        self.publish_all(EventsBegin("far", "b1", 0), application("shop"))

    def directors(self) -> list[ReachableDirector]:
        now_ms = wall_clock_ms()
        return [
            ReachableDirector(name, name, now_ms, SupvisorsState.OPERATION)
            for name in self.reachable
        ]

    def _request(self, name: str, request: bytes, answered: ResponseCallback) -> None:
        def answer(data: bytes) -> None:
            self.lose -= 1
            if self.lose < 0 and name in ("", *self.reachable):
                asyncio.get_running_loop().call_soon(answered, data)

        self.requests += 1
        self.sources[name].relay.serve("m", request, answer)

    def publish_all(self, *outputs: EventOutput) -> None:
        for name in ("d1", "d2"):
            self.sources[name].publish_all(*outputs)

    async def follow(self, name: str) -> None:
        self.reachable = [name] if name else []
        self.follower.want()
        await until(lambda: self.follower.is_ready and (self.follower.source or OWN).name == name)

    @property
    def numbers(self) -> list[int]:
        return [
            o.source[2]
            for o in self.outputs_seen
            if isinstance(o, Publish) and o.source is not None
        ]


Scenario = Callable[[RelayCluster], Awaitable[None]]


def run_scenario(scenario: Scenario, directory: Path) -> None:
    async def run() -> None:
        cluster = RelayCluster(directory)
        try:
            await scenario(cluster)
        finally:
            cluster.follower.close()
            for source in cluster.sources.values():
                source.relay.close()
                source.events.close()

    asyncio.run(run())
