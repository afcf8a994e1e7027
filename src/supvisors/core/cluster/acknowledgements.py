"""Tells this host's permit guard whom to ask, and whom to acknowledge.

See docs/internals/permits.md. `core/orchestration/revocations.py` is the master's side.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.protocol.messages import Call, CallResult
from supvisors.core.protocol.outputs import ConfigurePermits, RunLocal
from supvisors.core.protocol.records import ClusterRecord, HostRecord
from supvisors.core.shared import Shared
from supvisors.core.state.address import NEVER, Address
from supvisors.core.state.address_set import AddressSet
from supvisors.domain.model import AddressState, Topology
from supvisors.domain.permits import PERMIT_SHARE, Fencing, PermitConfig, needed_of

#: A director's port counts as blocked if only its guard is silent for this many inactivity
#: timeouts. By then its agent has reported it if this host's packets do not arrive at all.
BLOCKED_AFTER_TIMEOUTS: Final = 2


class Acknowledgements:
    """Derives the `PermitConfig` of this host from the voters and the table's revocations.

    Attributes:
        has_guard: the local supervisord has a permit guard.
        permit_s: see `PermitConfig`.
        regained_s: the last tick at which this agent had lost contact with a majority of the
            voters, or `NEVER`. The time before its first majority does not count.
    """

    def __init__(self, shared: Shared, coordinator: Coordinator, *, has_guard: bool) -> None:
        self.has_guard = has_guard
        self._addresses = shared.addresses
        self._processes = shared.processes
        self._clock = shared.clock
        self._outbox = shared.outbox
        self._coordinator = coordinator
        self._table = coordinator.table
        self._limits = coordinator.detector.limits
        self.permit_s = PERMIT_SHARE * self._limits.inactivity_s
        self.regained_s = NEVER
        self._has_had_majority = False

        self._secrets: dict[str, str] = {}
        self._refused: set[str] = set()
        self._has_changed_hosts = False
        self._sent: ConfigurePermits | None = None
        #: The last rules, and their `has_fencing`.
        self._rules: tuple[object, bool] = None, False
        self._renews_stops = True
        self._configured_for = Fencing.NONE
        #: By director, since when its agent has been in contact while its guard was silent.
        self._blocked_since_s: dict[str, float] = {}

    @property
    def fencing(self) -> Fencing:
        """The method in use. A member does not know the voters, and assumes all directors."""
        is_member = self._coordinator.directors.is_member
        return self._fencing_with(self._directors if is_member else self._coordinator.quorum.voters)

    @property
    def common_fencing(self) -> Fencing:
        """The same, but from facts on which the directors and the members agree."""
        is_mesh = self._coordinator.topology is Topology.MESH
        return self.fencing if is_mesh else self._fencing_with(self._directors)

    def _fencing_with(self, voters: AddressSet) -> Fencing:
        if not self._has_fencing:
            return Fencing.NONE
        is_mesh = self._coordinator.topology is Topology.MESH
        is_low = is_mesh and self._coordinator.quorum.is_low
        return Fencing.of(voter_count=len(voters), is_mesh=is_mesh, is_quorum_low=is_low)

    @property
    def _has_fencing(self) -> bool:
        rules = self._processes.rules
        if rules is not self._rules[0]:
            self._rules = rules, rules.has_fencing
        return self._rules[1]

    @property
    def _directors(self) -> AddressSet:
        return self._coordinator.quorum.directors

    def follow(self, name: str) -> None:
        """Note that a host, or its record in the table, may have changed."""
        record = self._table.stored.get(("host", "", name))
        address = self._addresses.get(name)
        is_revoked = isinstance(record, HostRecord) and record.is_revoked and address is not None
        if is_revoked != (name in self._refused):
            self._refused ^= {name}
            self._has_changed_hosts = True
            self._configure()

        # A host whose agent is stopped sends no heartbeat from which a new agent could learn it.
        stored = record.probe_secret if isinstance(record, HostRecord) else ""
        is_peer = address is not None and address is not self._addresses.local
        secret = (address.secret or stored) if address is not None and is_peer else ""
        if secret != self._secrets.get(name, ""):
            self._secrets[name] = secret
            self._has_changed_hosts = True

    def advance(self) -> None:
        """Start the guard as soon as the cluster needs it, because an agent can stop any time."""
        if self._configured_for is not self.common_fencing:
            self._configure()

    def tick(self, silent: tuple[str, ...]) -> None:
        """Update the guard, given the directors whose guards do not answer it."""
        now_s = self._clock.now
        contacts = filter(self._is_in_contact, self._addresses.of(self._addresses.set_of(silent)))
        since_s = self._blocked_since_s
        self._blocked_since_s = {each.name: since_s.get(each.name, now_s) for each in contacts}

        # This is not `has_quorum`, which a single director has in NATS mode.
        voters = self._coordinator.quorum.voters
        present = self._coordinator.membership.present | self._addresses.local.as_set
        self._has_had_majority |= 2 * present.count_in(voters) > len(voters)

        # The bus also fails for a while with one NATS server, although the network is healthy.
        answering = voters - self._addresses.set_of(silent)
        if self._has_had_majority and 2 * (present | answering).count_in(voters) <= len(voters):
            self.regained_s = now_s

        master = self._coordinator.leadership.master
        if master is self._addresses.local:
            self._renews_stops = True
        elif master is not None and master.heartbeat is not None:
            self._renews_stops = master.heartbeat.has_guard
        self._configure()

    def handle_call(self, call: Call) -> bool:
        """Handle the master's request for a promise; return False for any other call."""
        if call.action != "promise":
            return False
        if call.argument in self._refused:
            self._outbox.emit(RunLocal(call.call_id, "promise", "", call.argument))
        else:
            text = "the revocation has not arrived yet"
            self._coordinator.calls.done(CallResult(call.call_id, "FAILED", text, not_yet=True))
        return True

    def _is_in_contact(self, director: Address) -> bool:
        """Return whether the bus works directly, and in both directions."""
        is_recent = self._clock.now < director.liveness.received_s + 3 * self._limits.tick_period_s
        is_direct = director.liveness.relay is None
        is_mutual = self._addresses.local not in director.report.unreachable
        is_running = director.state is AddressState.RUNNING and self._coordinator.has_working_master
        return is_running and is_recent and is_direct and is_mutual

    def _configure(self) -> None:
        coordinator = self._coordinator
        local = self._addresses.local
        is_member = coordinator.directors.is_member

        # Until a new agent has loaded the table, the guard knows more about the revocations.
        if not is_member and ClusterRecord().key not in self._table.stored:
            return

        # After `cluster recover`, only an answer can tell the members that they need no permit.
        self._configured_for = self.common_fencing
        if self._configured_for is not Fencing.PERMITS:
            self._has_changed_hosts = True
            self._emit(ConfigurePermits(PermitConfig(local.name, self.permit_s)))
            return

        voters = self._directors if is_member else coordinator.quorum.voters
        needed = needed_of(len(voters)) if self.fencing is Fencing.PERMITS else 0
        directors = self._addresses.of(voters - local.as_set)
        oldest_s = self._clock.now - BLOCKED_AFTER_TIMEOUTS * self._limits.inactivity_s
        secrets, refused = self._hosts()
        config = PermitConfig(
            local.name,
            self.permit_s,
            needed=None if is_member else needed,
            is_voter=not is_member and local in voters,
            directors=tuple(each.name for each in directors),
            blocked=tuple(name for name, at_s in self._blocked_since_s.items() if at_s <= oldest_s),
            secrets={} if is_member else secrets,
            refused=refused,
            renews_stops=self._renews_stops,
        )

        machines = ((each.name, coordinator.machine_of(each)) for each in directors)
        reported = tuple((name, each.ip, each.port) for name, each in machines if each and each.ip)
        self._emit(ConfigurePermits(config, reported, coordinator.has_working_master))

    def _hosts(self) -> tuple[Mapping[str, str], tuple[str, ...]]:
        """Return the secrets and the refused hosts, without a copy at each tick."""
        sent = self._sent
        if sent is not None and not self._has_changed_hosts:
            return sent.config.secrets, sent.config.refused
        self._has_changed_hosts = False
        secrets = {name: each for name, each in self._secrets.items() if each}
        return secrets, tuple(sorted(self._refused))

    def _emit(self, output: ConfigurePermits) -> None:
        if output != self._sent:
            self._sent = output
            self._outbox.emit(output)
