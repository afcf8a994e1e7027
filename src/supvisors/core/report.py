"""The reports of this agent: its heartbeat, its snapshot for peers, its view for operators."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Final, NamedTuple

from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.diagnosis import diagnose, why_no_master
from supvisors.core.ingest.local_tap import LocalTap
from supvisors.core.inputs import PeerSnapshot
from supvisors.core.messages import Digests, Heartbeat, HostLost, HostSets, PeerSets
from supvisors.core.orchestrator import Orchestrator
from supvisors.core.shared import Shared
from supvisors.core.state.address import Address
from supvisors.core.state.mask import EVERY, Mask, format_mask, lowest, parse_mask
from supvisors.core.state.process import ProcessOnAddress
from supvisors.core.state.process_table import reports_on
from supvisors.core.view import ClusterView, LeaseState, ReachableDirector, Statuses
from supvisors.model import AddressState, AddressStatus

#: Lost hosts in one list, and as many silent ones; an asker that lacks more asks again.
PAGE_HOSTS: Final = 16


class _Masks(NamedTuple):
    """The sets of `PeerSets`, in their order."""

    unheard: Mask = 0
    late: Mask = 0
    unlisted: Mask = 0
    silent: Mask = 0
    unknown: Mask = 0


class _Names(NamedTuple):
    """The addresses that the long form of a beat names."""

    heard: tuple[str, ...] = ()
    running: tuple[str, ...] = ()
    late: tuple[str, ...] = ()
    unknown: tuple[str, ...] = ()


_NO_NAMES: Final = _Names()


class SelfReport:
    """Makes the reports for peers and operators.

    Args:
        witness: the secret by which our supervisord proves that it lives, '' when it has none.
        endpoint: see `CoreOptions`.
    """

    def __init__(
        self,
        shared: Shared,
        coordinator: Coordinator,
        tap: LocalTap,
        orchestrator: Orchestrator,
        witness: str,
        endpoint: tuple[str, int] | None,
    ) -> None:
        self._addresses = shared.addresses
        self._local = shared.addresses.local
        self._processes = shared.processes
        self._publisher = shared.publisher
        self._reports = shared.reports
        self._clock = shared.clock
        self._system_state = coordinator.system_state
        self._membership = coordinator.membership
        self._absences = coordinator.absences
        self._leadership = coordinator.leadership
        self._directors = coordinator.directors
        self._coordinator = coordinator
        self._roster = coordinator.roster
        self._endpoint = endpoint
        self._losses = coordinator.losses
        self._detector = coordinator.detector
        self._tap = tap
        self._orchestrator = orchestrator
        self._witness = witness
        #: the roster's digests; the same with the rules in force; those without their options
        self._compared = self._digests = self._roster.digests
        self._short_digests = replace(self._digests, options=())
        self._masks = _Masks()
        self._sets = PeerSets()
        self._named = (0, 0, 0, 0)
        self._names = _NO_NAMES

    @property
    def digests(self) -> Digests:
        """Those of the addresses, the options and the rules that are in force here."""
        compared = self._roster.digests
        rules = self._orchestrator.rules.digest
        if compared is not self._compared or rules != self._digests.rules:
            self._compared = compared
            self._digests = replace(compared, rules=rules)
            self._short_digests = replace(self._digests, options=())
        return self._digests

    def heartbeat(self, number: int) -> Heartbeat:
        """Return the heartbeat of this number."""
        leadership = self._leadership
        detector = self._detector
        membership = self._membership
        leads = leadership.leads
        digests = self.digests
        is_member = self._directors.is_member
        vouched = membership.vouched & membership.judges  # none: others may hear us all the same
        # a host that is gone keeps the roster that it had, and must not keep all beats long
        is_long = membership.unlike & (vouched if self._roster.has_changed else EVERY) != 0
        self._write_sets(leads)
        tells_absences = is_long or is_member or not vouched or vouched & ~self._absences.agreeing
        names = self._long_form() if is_long or is_member else _NO_NAMES
        has_version = leads and self._directors.has_members
        store = self._coordinator.store
        return Heartbeat(
            number,
            self._system_state.state,
            leads,
            leadership.vote,
            leadership.highest_epoch_obeyed,
            names.unknown,
            self._local.stream.boot is not None,
            names.heard,
            names.running,
            self._membership.fences.all(),
            digests if is_long else self._short_digests,
            orphaned=self._tap.is_orphaned,
            follows=leadership.master is not None and not leads,
            late=names.late,
            away=tuple(detector.away(names_all=is_long) if leads else detector.answers()),
            absences=self._absences.said(leads) if tells_absences else (),
            witness=self._witness,
            troubles=(*self._tap.troubles, *store.warnings),
            table_batch=store.committed_batch,
            lacks_quorum=self._coordinator.lacks_quorum,
            is_member=is_member,
            directors_stamp=self._directors.stamp,
            directors=self._coordinator.director_changes.announced,
            is_departing=store.is_departing,
            is_starting=self._coordinator.is_starting,
            removed=self._coordinator.enrolment.notified if leads else (),
            lease_s=self._orchestrator.lease_s,
            ending=self._orchestrator.ending if leads else None,
            peers=None if is_member else self._sets,
            absences_sum=self._absences.checksum,
            roster=self._roster.mark,
            desired_version=self._orchestrator.desired.version if has_version else 0,
            machine=self._coordinator.own_name.machine,
            endpoint=self._endpoint,
        )

    def _write_sets(self, leads: bool) -> None:
        """Write what a beat says of other addresses, if that has changed."""
        vouched = self._membership.vouched
        masks = _Masks(
            self._addresses.others & ~vouched,
            vouched & self._membership.late,
            vouched & ~self._addresses.in_state(AddressState.RUNNING),
            self._detector.silent if leads else 0,
            self._losses.unknown if leads else 0,
        )
        if masks != self._masks:
            self._masks = masks
            self._sets = PeerSets(*map(format_mask, masks))

    def _long_form(self) -> _Names:
        heard = self._addresses.others & ~self._masks.unheard
        running = self._addresses.in_state(AddressState.RUNNING)
        masks = heard, running, self._masks.late, self._masks.unknown
        if masks != self._named:
            names = (tuple(a.name for a in self._addresses.of(mask)) for mask in masks)
            self._named = masks
            self._names = _Names(*names)
        return self._names

    def _unheard(self) -> Mask:
        """Return the peers whose agents seem to be down, so that a joiner cannot ask them."""
        down = self._membership.late | self._membership.leaving
        silent, running = map(self._addresses.in_state, (AddressState.SILENT, AddressState.RUNNING))
        return (silent | (running & down)) & self._addresses.others

    def peer_list(self, address: str, had: HostSets | None) -> PeerSnapshot | None:
        """Return what a peer that fetches is answered; see `Core.peer_list`."""
        known = self._addresses.get(address)
        if known is None or known.stream.boot is None:
            return None
        is_ours = known is self._local
        is_heard = self._membership.hears(known) and known.stream.loaded_incarnation is not None
        if not is_ours and not is_heard:
            return None
        if had is not None and had.member:
            return self._for_member(had) if is_ours else None
        has_roster = had is not None and had.roster
        # the desired state counts only in the snapshot of a director
        has_desired = self._directors.may(address) and self._directors.may(self._local.name)
        lost, silent, left_out = self._page(known, None if has_roster else had)
        return PeerSnapshot(
            known.stream.boot,
            known.stream.seq,
            self._processes.infos_of(known),
            lost,
            tuple(self._tap.recent) if is_ours else (),
            tuple(self._orchestrator.desired.unstored()) if has_desired else (),
            known.stream.number,
            silent,
            left_out,
            self._roster.all() if has_roster else (),
            reports=tuple(self._reports.of_host(address).values()),
            leaving=known.stream.leaving,
            reports_seq=known.stream.reports_seq,
        )

    def _for_member(self, had: HostSets) -> PeerSnapshot | None:
        """Return what a member is answered, None until its processes are known here.

        The numbers say how new the answer is: the member's last record that was heard here, and the
        version of the desired state.
        """
        member = self._addresses.peer(had.member)
        if member is None or member.state is not AddressState.RUNNING or member.stream.boot is None:
            return None
        desired = self._orchestrator.desired
        records, locations = desired.for_member(member)
        rules = self._orchestrator.rules.stored
        if rules.timestamp < had.rules_timestamp and not self._coordinator.table.is_writable:
            return None  # a new master may have outdated rules until it has loaded the table
        return PeerSnapshot(
            member.stream.boot,
            member.stream.seq,
            (),
            desired=records,
            tap_number=desired.version,
            roster=self._roster.all() if had.roster and self._directors.may(had.member) else (),
            locations=locations,
            timestamp=desired.timestamp,
            rules=rules if rules.timestamp != had.rules_timestamp else None,
        )

    def _page(
        self, owner: Address, had: HostSets | None
    ) -> tuple[tuple[HostLost, ...], tuple[HostLost, ...], HostSets | None]:
        """Return `lost`, `silent` and `left_out` of the list of an address."""
        is_ours = owner is self._local
        verdicts = self._losses.known if is_ours else owner.claims.lost
        silent = self._losses.silent(self._unheard()) if is_ours else 0
        if had is None:
            lost = tuple(verdicts[name] for name in sorted(verdicts))
            return lost, self._losses.last_words(silent), None
        # only the master's verdicts count; a list stands for the testimony that it may have missed
        is_follower = is_ours and not self._leadership.leads
        known = self._losses.testified if is_follower else self._addresses.mask(verdicts)
        told = _page_of(known & ~parse_mask(had.lost))
        told_silent = _page_of(silent & ~parse_mask(had.silent))
        return (
            tuple(verdicts[host.name] for host in self._addresses.of(told)),
            self._losses.last_words(told_silent),
            HostSets(format_mask(known & ~told), format_mask(silent & ~told_silent)),
        )

    def statuses(self) -> Statuses:
        """Return the master and the published statuses."""
        master = self._leadership.master
        return Statuses(
            self._system_state.status,
            master.name if master is not None else None,
            self.addresses(),
            tuple(self._publisher.applications()),
            tuple(each.status for each in self._processes if each.status is not None),
        )

    def view(self) -> ClusterView:
        """Return all that is known. The cost grows with the number of processes."""
        now = self._clock.now
        master = self._leadership.master
        vote = self._leadership.vote
        is_member = self._directors.is_member
        views = self._orchestrator.views
        warnings = diagnose(self._coordinator, self._local, digests=self.digests, now=now)
        return ClusterView(
            *self.statuses(),
            reports_on(self._processes),
            tuple(sorted(process.namespec for process in self._processes.conflicts)),
            tuple(sorted(self._membership.dropped.items())),
            (
                *warnings,
                *self._coordinator.store.warnings,
                *views.diagnosis.dead_supervisords(),
                *(() if is_member else views.diagnosis.warnings()),
            ),
            self._membership.fences.all(),
            vote.epoch if vote is not None else 0,
            self._local.name,
            views.plans(),
            views.intents(),
            master is not None if is_member else self._coordinator.has_quorum,
            self._absences.all(),
            tuple(self._rules()),
            quorum=self._coordinator.quorum.size,
            voters=tuple(a.name for a in self._addresses.of(self._coordinator.quorum.voters)),
            needs_recovery=self._coordinator.needs_recovery,
            why_no_master=why_no_master(self._coordinator) if master is None else "",
            directors=self._directors.names,
            lease=self.lease(),
        )

    def lease(self) -> LeaseState | None:
        """Return the master lease as it was last seen; None if this host has seen none."""
        lease = self._coordinator.lease
        if lease is None or lease.seen is None:
            return None
        return LeaseState(lease.seen.holder, lease.seen.token, self._clock.now - lease.seen_s)

    def addresses(self) -> tuple[AddressStatus, ...]:
        """Return the published statuses of the addresses, in list order."""
        return tuple(a.status for a in self._addresses if a.status is not None)

    def directors(self) -> tuple[ReachableDirector, ...]:
        """Return the directors whose beats come here in time; see `Core.directors`."""
        if self._coordinator.own_name.is_suspended or self._roster.has_left:
            return ()
        membership = self._membership
        heard = membership.usable & membership.directors & ~(membership.late | membership.leaving)
        return tuple(
            ReachableDirector(
                each.name,
                each.incarnation,
                each.remote_time_ms,
                each.heartbeat.state,
                each.heartbeat.is_starting,
            )
            for each in self._addresses.of(heard)
            if each.heartbeat is not None
        )

    def infos(self, named: str) -> tuple[ProcessOnAddress, ...]:
        """Return what each address says of one process."""
        process = self._processes.find(named)
        return reports_on([process]) if process is not None else ()

    def _rules(self) -> Iterator[tuple[str, str]]:
        """Yield each address that is RUNNING with the digest of its rules."""
        for address in self._addresses:
            if address.state is AddressState.RUNNING:
                said = self.digests if address.heartbeat is None else address.heartbeat.digests
                yield address.name, said.rules


def _page_of(hosts: Mask) -> Mask:
    """Return the first `PAGE_HOSTS` of these hosts."""
    rest = hosts
    for _ in range(min(PAGE_HOSTS, hosts.bit_count())):
        rest ^= lowest(rest)
    return hosts ^ rest
