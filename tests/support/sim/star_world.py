"""Simulates three directors and their members, in a star or in NATS mode."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Final

from supvisors.core.cluster.lease import HOLD_S
from supvisors.domain.model import Topology
from tests.support.bus.memory_bus import DeliveryRule
from tests.support.sim.faults import SERVERS, Fault
from tests.support.sim.floods import Floods
from tests.support.sim.host import Setting
from tests.support.sim.invariant import InvariantError
from tests.support.sim.nats_servers import POLL_INTERVAL_S, NatsServers
from tests.support.sim.star_watch import StarWatch
from tests.support.sim.watch import Watch
from tests.support.sim.world import UNFENCE_SPREAD_S, World

#: By how much the monotonic clock of a host may be fast or slow; quartz is far better.
DRIFT: Final = 0.01
#: Within this time after the faults end or an agent last starts, all hosts follow one master.
MASTER_S: Final = 22.0


class StarWorld(World):
    """A simulation whose plan has directors.

    Attributes:
        nats: the NATS servers, which are unused in a star.
    """

    nats: NatsServers
    _aftermath_s = HOLD_S + 0.5  # a master may hold a lease that it can renew no more
    # a new master starts and stops replicas, and a missing one is shown seconds later
    _relapse_ticks = 7.0
    _healed_s = 0.0

    def _make_network(self) -> DeliveryRule:
        self.nats = NatsServers(self._rng, self.scheduler, self.conditions, self.hosts)
        if self.plan.topology is not Topology.NATS:
            self._floods = Floods(self.plan, self.scheduler, self.conditions.delays_s, None)
            return self._floods.rule
        self._every(POLL_INTERVAL_S, self.nats.poll)
        self._floods = Floods(self.plan, self.scheduler, self.nats.delays_s, self.nats.confirm)
        return self._floods.rule

    def _make_watch(self) -> Watch:
        nats = self.nats if self.plan.topology is Topology.NATS else None
        return StarWatch(
            self.plan, self.scheduler, self.conditions, self.hosts, self.operators, nats
        )

    def _placed(self, setting: Setting) -> Setting:
        return replace(
            setting,
            topology=self.plan.topology,
            directors=self.plan.directors,
            servers=self.nats if self.plan.topology is Topology.NATS else None,
            clock_rate=1.0 + self._rng.uniform(-DRIFT, DRIFT),
        )

    # --- faults ----------------------------------------------------------------------------

    def _fault_partition(self, fault: Fault) -> None:
        others = [name for name in (*self.hosts, *SERVERS) if name not in fault.who]
        self._cut(fault, [pair for a in fault.who for b in others for pair in ((a, b), (b, a))])

    _fault_cut_off = _fault_partition
    _fault_split = _fault_partition

    def _fault_flood(self, fault: Fault) -> None:
        self._floods.start(fault)

    def _fault_lone_server(self, fault: Fault) -> None:
        """Disconnect a server from the other servers. All hosts still reach it."""
        (lone,) = fault.who
        self._cut(fault, [pair for s in SERVERS if s != lone for pair in ((lone, s), (s, lone))])

    def _fault_kill_server(self, fault: Fault) -> None:
        for server in fault.who:
            self.nats.kill(server)
            delay_s = fault.for_s + self._rng.uniform(0.0, 1.0)
            self.scheduler.schedule(delay_s, partial(self.nats.start, server))

    def _fault_all_servers_down(self, fault: Fault) -> None:
        self._fault_kill_server(replace(fault, who=SERVERS))

    def _fault_new_leader(self, _fault: Fault) -> None:
        self.nats.depose()

    def _fault_late_bucket(self, fault: Fault) -> None:
        self.nats.lateness = fault.value
        self.scheduler.schedule(fault.for_s, lambda: setattr(self.nats, "lateness", 0.0))

    def _fault_new_bucket(self, _fault: Fault) -> None:
        self.nats.bucket.recreate()

    def _fault_restart_directors(self, fault: Fault) -> None:
        """Kill all directors' agents, so that only members or the bucket remember the epoch."""
        for name in self.director_changes.directors:
            self._fault_kill_agent(replace(fault, who=(name,), for_s=self._rng.uniform(0.2, 3.0)))
        if self._rng.random() < 0.5:
            self.nats.bucket.recreate()

    # --- the end ---------------------------------------------------------------------------

    def _heal(self) -> None:
        self.nats.heal()
        super()._heal()

    def _converge(self) -> None:
        self._healed_s = self.scheduler.now_s
        super()._converge()

    def _differences(self) -> list[str]:
        found = super()._differences()
        starts_s = [host.agent.started_s for host in self.hosts.values() if host.agent is not None]
        is_late = self.scheduler.now_s > max([self._healed_s, *starts_s]) + MASTER_S
        if is_late and any(line.startswith("masters") for line in found):
            raise InvariantError("all hosts follow one master in time", "; ".join(found))
        return found

    def _unfence(self) -> None:
        """Lift every fence that a director knows. Operators do not do this at members."""
        for host in (self.hosts[name] for name in self.director_changes.directors):
            fenced = [fence.address for fence in host.fences if fence.fenced]
            for address in dict.fromkeys(
                fenced + (self.watch.isolated_addresses(host.agent) if host.agent else [])
            ):
                unfence = partial(self._set_fence_at, host, address, fenced=False)
                self.scheduler.schedule(self._rng.uniform(0.0, UNFENCE_SPREAD_S), unfence)
        self.scheduler.run(self.scheduler.now_s + UNFENCE_SPREAD_S)
