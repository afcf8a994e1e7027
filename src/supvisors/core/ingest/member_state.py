"""How a member gets the stored rules, the desired state and the locations of its programs.

A member follows no stream and holds no table. It fetches from the master whenever the version in
the master's heartbeat has risen, or its own list of programs has changed.

A member may still have the table and the roster of an earlier topology on its disk. They would be
outdated when the host returns to a mesh, so it discards them once a master has committed a table.
"""

from __future__ import annotations

from typing import Final

from supvisors.core.cluster.active_rules import ActiveRules
from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.desired_state import DesiredStates
from supvisors.core.protocol.inputs import SnapshotReceived
from supvisors.core.protocol.messages import HostSets, SavedTable
from supvisors.core.protocol.outputs import FetchStream, PersistRoster, SaveTable
from supvisors.core.protocol.records import DesiredState
from supvisors.core.shared import Shared
from supvisors.core.state.address import NEVER, Address, AddressTrigger

#: How long the master has for its response; all members fetch at the same time.
TIMEOUT_S: Final = 5.0

_NOTHING: Final = "", 0
#: The file of a member. In a later mesh, it prevents former members from starting a new cluster.
_NO_TABLE: Final = SavedTable(is_lost=True)


class MemberState:
    """Fetches the rules and the desired state of this host's programs from the master.

    It is used on members, which have no assignment table.

    Attributes:
        unmet_requires: see `PeerSnapshot`.
    """

    def __init__(
        self, shared: Shared, coordinator: Coordinator, desired: DesiredStates, rules: ActiveRules
    ) -> None:
        self._local = shared.addresses.local
        self._clock = shared.clock
        self._outbox = shared.outbox
        self._membership = coordinator.membership
        self._leadership = coordinator.leadership
        self._roster = coordinator.roster
        self._directors = coordinator.directors
        self._director_changes = coordinator.director_changes
        self._desired = desired
        self._must_discard = False
        self._rules = rules

        #: The master's agent and its version, of the last complete response and the last request.
        self._received = _NOTHING
        self._requested = _NOTHING
        self._requested_s = NEVER
        #: The last record of our stream that changed which programs this host has.
        self._listed_seq = 0
        self.unmet_requires: frozenset[str] = frozenset()

    def load_table(self, saved: SavedTable | None) -> None:
        """Load the operator commands from an old table on disk, so that their stops still apply."""
        if saved is not None:
            self._desired.merge(r for r in saved.table.records if isinstance(r, DesiredState))
            self._must_discard = saved != _NO_TABLE

    def finish_write(self, *, is_saved: bool) -> None:
        """Record whether the outdated assignment table was erased from disk; retry later if not."""
        self._must_discard = not is_saved

    def mark_checked(self, director: Address) -> None:
        """Mark a peer as RUNNING at its first heartbeat, without loading its process snapshot.

        This agent cannot become master, so unlike other agents it loads no snapshots.
        """
        if director.is_followed:
            director.stream.loaded_incarnation = director.incarnation
            self._membership.step(director, AddressTrigger.CHECKED)

    def invalidate(self) -> None:
        """Mark the fetched desired state as outdated, because this host's programs changed."""
        self._received = _NOTHING
        self._requested = _NOTHING
        self._listed_seq = self._local.stream.seq

    def fetch_now(self) -> None:
        """Fetch again without waiting for a tick, because a program has moved to or from here."""
        self._received = _NOTHING
        self._requested = _NOTHING
        self.tick()

    def tick(self) -> None:
        """Request the desired state from the master, unless it is current or already requested."""
        master = self._leadership.master
        if master is None or master.heartbeat is None:
            return

        is_promoted = self._directors.includes(self._local.name)  # its saved roster is the new one
        if self._must_discard and master.heartbeat.table_batch and not is_promoted:
            self._must_discard = False
            self._outbox.emit(PersistRoster(self._roster.all() if self._roster.has_changed else ()))
            self._outbox.emit(SaveTable(_NO_TABLE))

        if not master.heartbeat.table_batch and any(
            cause.accepted_by == self._local.name for each in self._desired for cause in each.causes
        ):
            return  # until the master has loaded the table, these commands would seem undelivered

        latest = master.incarnation, master.heartbeat.desired_version
        is_current = self._received[0] == master.incarnation and self._received >= latest
        # A later version causes no second request, which would add to a busy master's backlog.
        is_requested = self._requested[0] == master.incarnation
        is_awaited = is_requested and self._clock.now < self._requested_s + TIMEOUT_S

        if not is_current and not is_awaited:
            self._requested = latest
            self._requested_s = self._clock.now
            query = HostSets(member=self._local.name, rules_timestamp=self._rules.stored.timestamp)
            self._outbox.emit(FetchStream(master.name, master.incarnation, True, None, query))

    def handle_response(self, response: SnapshotReceived) -> None:
        """Apply the rules and desired state that the master has sent for this host's programs.

        They are fetched again if the master did not know this host's newest programs yet.
        """
        self._roster.is_reported_removed = False  # a removed member gets no response
        snapshot = response.peer_list
        if snapshot.roster:  # only a promoted member asks for it
            self._director_changes.handle_roster(response)
            return

        if snapshot.rules is not None:
            self._rules.replace(snapshot.rules)
        self.unmet_requires = frozenset(snapshot.unmet_requires)

        desired = self._desired
        desired.merge(snapshot.desired)
        desired.set_removed_groups(dict(snapshot.removed_groups))
        desired.raise_timestamp(snapshot.timestamp)
        locations = {location.namespec: location for location in snapshot.locations}
        for namespec in desired.locations | locations:
            desired.set_location(namespec, locations.get(namespec))

        # The response is complete if the master already knew this host's newest programs.
        is_complete = (
            snapshot.tap_boot == self._local.stream.boot and snapshot.tap_seq >= self._listed_seq
        )
        if is_complete:
            for cause in desired.discard_undelivered(snapshot.desired):
                self._outbox.note(
                    "command discarded, because this host was demoted before a master had "
                    "received it",
                    ("command", cause.kind.value),
                    ("name", cause.subject or cause.address),
                    level="warn",
                    code="command_discarded",
                )

        version = snapshot.tap_number or 0
        self._received = (response.incarnation, version) if is_complete else _NOTHING
        self._requested = _NOTHING
