"""Builds this agent's heartbeats, its snapshots for peers, and its view for operators."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from supvisors.core.clock import NS_PER_S
from supvisors.core.cluster.coordinator import Coordinator
from supvisors.core.cluster.desired_state import stops_of
from supvisors.core.explain.deployments import deployment_warnings
from supvisors.core.explain.diagnosis import (
    diagnose,
    invalid_applications,
    stalled_supervisords,
    why_no_master,
)
from supvisors.core.explain.drains import drain_warnings
from supvisors.core.explain.health import ranked_warnings
from supvisors.core.explain.jobs import job_findings
from supvisors.core.explain.pauses import pause_warnings
from supvisors.core.explain.processes.diagnosis import process_findings
from supvisors.core.explain.processes.hosts import dead_supervisords
from supvisors.core.findings import Finding
from supvisors.core.ingest.local_tap import LocalTap
from supvisors.core.orchestration.orchestrator import Orchestrator
from supvisors.core.protocol.inputs import PeerSnapshot
from supvisors.core.protocol.messages import Digests, Heartbeat, HostLost, HostSets, PeerSets
from supvisors.core.shared import Shared
from supvisors.core.state.address import ISOLATED_STATES, Address
from supvisors.core.state.address_set import EVERY_ADDRESS, NO_ADDRESSES, AddressSet
from supvisors.core.state.process import Process, ProcessOnAddress
from supvisors.core.state.process_table import in_order, reports_on
from supvisors.core.view import ClusterView, Intent, LeaseState, ReachableDirector, Statuses
from supvisors.domain.model import AddressState, AddressStatus
from supvisors.domain.notice import WITNESS_NOTE, Notice
from supvisors.domain.runs import ENDED_RUNS_MAX

#: The most lost hosts in one snapshot, and the most silent ones. A requester that lacks more
#: fetches another page.
PAGE_HOSTS: Final = 16


class _Masks(NamedTuple):
    """The sets of problem peers that a heartbeat reports, in the field order of `PeerSets`."""

    unreachable: AddressSet = NO_ADDRESSES
    late: AddressSet = NO_ADDRESSES
    not_running: AddressSet = NO_ADDRESSES
    silent: AddressSet = NO_ADDRESSES
    unknown: AddressSet = NO_ADDRESSES


class _Names(NamedTuple):
    """The address names in the long form of a heartbeat."""

    reachable: tuple[str, ...] = ()
    running: tuple[str, ...] = ()
    late: tuple[str, ...] = ()
    unknown: tuple[str, ...] = ()


_NO_NAMES: Final = _Names()


class SelfReport:
    """Reads the state of the core and builds heartbeats, snapshots and views from it.

    Args:
        probe_secret: see `Core`.
        endpoint: see `CoreOptions`.
    """

    def __init__(
        self,
        shared: Shared,
        coordinator: Coordinator,
        tap: LocalTap,
        orchestrator: Orchestrator,
        probe_secret: str,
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
        self._labels = shared.labels
        self._losses = coordinator.losses
        self._detector = coordinator.detector
        self._tap = tap
        self._orchestrator = orchestrator
        self._probe_secret = probe_secret

        #: The roster's digests, a copy with the digest of the active rules, and a copy of that
        #: without the option values.
        self._roster_digests = self._roster.digests
        self._digests = self._roster.digests
        self._short_digests = replace(self._digests, options=())

        self._masks = _Masks()
        self._sets = PeerSets()
        self._named = (NO_ADDRESSES,) * 4
        self._names = _NO_NAMES

    @property
    def digests(self) -> Digests:
        """The digests of the address list, the options and the active rules."""
        roster_digests = self._roster.digests
        rules = self._orchestrator.rules.digest
        if roster_digests is not self._roster_digests or rules != self._digests.rules:
            self._roster_digests = roster_digests
            self._digests = replace(roster_digests, rules=rules)
            self._short_digests = replace(self._digests, options=())
        return self._digests

    def heartbeat(self, number: int) -> Heartbeat:
        """Build the heartbeat with the given sequence number."""
        leadership = self._leadership
        detector = self._detector
        membership = self._membership
        leads = leadership.leads
        digests = self.digests
        is_member = self._directors.is_member

        # If this set is empty, other hosts may still receive our heartbeats.
        alive = membership.presumed_alive & membership.observers
        # A lost host keeps its outdated roster, which must not force the long form for ever.
        is_long = membership.needs_long_form.intersects(
            alive if self._roster.has_changed else EVERY_ADDRESS
        )
        self._update_peer_sets(leads)

        sends_absences = is_long or is_member or not alive or alive - self._absences.agreeing
        names = self._long_form() if is_long or is_member else _NO_NAMES
        has_version = leads and self._directors.has_members
        store = self._coordinator.store

        return Heartbeat(
            number,
            self._system_state.state,
            leads,
            leadership.vote,
            leadership.highest_epoch_followed,
            names.unknown,
            self._local.stream.boot is not None,
            names.reachable,
            names.running,
            self._membership.fences.all(),
            digests if is_long else self._short_digests,
            orphaned=self._tap.is_orphaned,
            follows=leadership.master is not None and not leads,
            late=names.late,
            away=tuple(detector.away(names_all=is_long) if leads else detector.probe_results()),
            absences=self._absences.for_heartbeat(leads) if sends_absences else (),
            probe_secret=self._probe_secret,
            warnings=(*self._tap.warnings, *store.warnings),
            table_batch=store.committed_batch,
            lacks_quorum=self._coordinator.lacks_quorum,
            is_member=is_member,
            directors_stamp=self._directors.stamp,
            directors=self._coordinator.director_changes.announced,
            is_departing=store.is_departing,
            is_starting=self._coordinator.is_starting,
            removed=self._coordinator.enrolment.notified if leads else (),
            permit_s=self._orchestrator.permit_s,
            has_guard=self._orchestrator.acknowledgements.has_guard,
            ending=self._orchestrator.mastership.ending if leads else None,
            peers=None if is_member else self._sets,
            absences_sum=self._absences.checksum,
            roster=self._roster.mark,
            desired_version=self._orchestrator.desired.version if has_version else 0,
            machine=self._coordinator.own_name.machine,
            endpoint=self._endpoint,
            labels=self._labels,
            is_rejected=bool(self._roster.rejected_by),
            stall=self._local.stall,
            ended=(*self._tap.ended, *self._coordinator.probes.ended_runs())[:ENDED_RUNS_MAX],
            crashed_pids=self._tap.crashed_pids,
            cannot_commit=self._coordinator.cannot_commit,
        )

    def _update_peer_sets(self, leads: bool) -> None:
        """Update the heartbeat's sets of unreachable and late peers, if they have changed."""
        alive = self._membership.presumed_alive
        masks = _Masks(
            self._addresses.others - alive,
            alive & self._membership.late,
            alive - self._addresses.in_state(AddressState.RUNNING),
            self._detector.silent if leads else NO_ADDRESSES,
            self._losses.unknown if leads else NO_ADDRESSES,
        )
        if masks != self._masks:
            self._masks = masks
            self._sets = PeerSets(*map(AddressSet.format, masks))

    def _long_form(self) -> _Names:
        reachable = self._addresses.others - self._masks.unreachable
        running = self._addresses.in_state(AddressState.RUNNING)
        masks = reachable, running, self._masks.late, self._masks.unknown
        if masks != self._named:
            names = (tuple(a.name for a in self._addresses.of(mask)) for mask in masks)
            self._named = masks
            self._names = _Names(*names)
        return self._names

    def _agents_down(self) -> AddressSet:
        """Return the peers whose agents seem to be down, which a joining host cannot query."""
        down = self._membership.late | self._membership.leaving
        silent, running = map(self._addresses.in_state, (AddressState.SILENT, AddressState.RUNNING))
        return (silent | (running & down)) & self._addresses.others

    def peer_list(self, address: str, had: HostSets | None) -> PeerSnapshot | None:
        """Return the snapshot of a host's processes for a peer, or None if it is not ready.

        See `Core.peer_list` for the arguments.
        """
        known = self._addresses.get(address)
        if known is None or known.stream.boot is None:
            return None

        is_ours = known is self._local
        is_reachable = (
            self._membership.is_reachable(known) and known.stream.loaded_incarnation is not None
        )
        if not is_ours and not is_reachable:
            return None

        if had is not None and had.member:
            return self._for_member(had) if is_ours else None

        has_roster = had is not None and had.roster
        # The desired state is valid only in the snapshot of a director.
        has_desired = self._directors.includes(address) and self._directors.includes(
            self._local.name
        )
        is_member = is_ours and self._directors.is_member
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
            stops=stops_of(address, self._orchestrator.desired) if is_member else None,
        )

    def _for_member(self, had: HostSets) -> PeerSnapshot | None:
        """Return the snapshot for a member.

        The result is None until this agent knows the member's processes.

        Two fields show how recent the response is: `tap_seq` is the last record received from the
        member, and `tap_number` is the version of the desired state.
        """
        member = self._addresses.peer(had.member)
        if member is None or member.state is not AddressState.RUNNING or member.stream.boot is None:
            return None
        if member.name in self._coordinator.director_changes.demoted:
            return None  # it would discard the stops that it has yet to hand over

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
            roster=self._roster.all()
            if had.roster and self._directors.includes(had.member)
            else (),
            locations=locations,
            timestamp=desired.timestamp,
            rules=rules if rules.timestamp != had.rules_timestamp else None,
            unmet_requires=self._orchestrator.control_loop.requirements.unmet_for_liveness(member),
            removed_groups=tuple(
                self._orchestrator.slots.marks.removed_groups(member.name).items()
            ),
        )

    def _page(
        self, owner: Address, had: HostSets | None
    ) -> tuple[tuple[HostLost, ...], tuple[HostLost, ...], HostSets | None]:
        """Return the lost hosts and the silent hosts for one snapshot, and the hosts left out.

        If `had` is given, the result is one page of the hosts that the requester does not have.
        """
        is_ours = owner is self._local
        losses = self._losses.known if is_ours else owner.claims.lost
        silent = self._losses.silent(self._agents_down()) if is_ours else NO_ADDRESSES

        if had is None:
            lost = tuple(losses[name] for name in sorted(losses))
            return lost, self._losses.last_known_states(silent), None

        # Only the master's loss records are valid. A follower sends just those that it has reported
        # to the master, in case the master missed them.
        is_follower = is_ours and not self._leadership.leads
        known = self._losses.reported_to_master if is_follower else self._addresses.set_of(losses)
        if self._leadership.master is None:
            # The next master declares a fenced host lost before it can ask for reports.
            known |= self._addresses.set_of(losses) & self._addresses.in_state(*ISOLATED_STATES)

        page_lost = (known - AddressSet.parse(had.lost)).first(PAGE_HOSTS)
        page_silent = (silent - AddressSet.parse(had.silent)).first(PAGE_HOSTS)
        return (
            tuple(losses[host.name] for host in self._addresses.of(page_lost)),
            self._losses.last_known_states(page_silent),
            HostSets((known - page_lost).format(), (silent - page_silent).format()),
        )

    def statuses(self) -> Statuses:
        """Return the master's name and the statuses that were last published to clients."""
        master = self._leadership.master
        return Statuses(
            self._system_state.status,
            master.name if master is not None else None,
            self.addresses(),
            tuple(self._publisher.applications()),
            tuple(each.status for each in self._processes if each.status is not None),
            self._processes.health(),
        )

    def _needs_counting(self, process: Process) -> bool:
        """Return whether a process's status may not show how many copies run and should run."""
        if not process.managed:
            return process.has_mixed_states
        rule = process.rule
        if not rule.single:
            return True
        if process.present:
            return len(process.present) > 1 or not process.running_count
        is_sequenced = rule.start_sequence > 0 and not rule.wait_exit
        return is_sequenced and self._processes.rule_of(process.group).start_sequence > 0

    def view(self, *, is_brief: bool = False) -> ClusterView:
        """Return the whole cluster state, or with `is_brief` the part for `Core.brief_view`."""
        is_member = self._directors.is_member
        views = self._orchestrator.views

        intents = views.intents(views.irregular() if is_brief else self._processes.unsorted())
        drained = [each.name for each in intents if each.wanted == "drained"]
        findings = self._findings(intents, set(drained))
        jobs = views.jobs()
        findings += job_findings(jobs, self._clock.wall_ns // NS_PER_S)
        deployments = self._orchestrator.deployments.stored()
        findings += map(Finding, deployment_warnings(deployments))
        findings += map(Finding, pause_warnings(self._orchestrator.desired))
        if not is_member:  # it sees only a part of the hosts
            up = (each.name for each in self._addresses if each.state is AddressState.RUNNING)
            hosts, loop = self._orchestrator.slots.hosts, self._orchestrator.control_loop
            findings += map(Finding, drain_warnings(drained, up, hosts, loop.of_host))

        # A member estimates the health status from the statuses of its processes, which are few.
        listed = [] if is_brief and not is_member else list(self._processes)
        counted = listed or in_order(
            views.irregular().union(filter(self._needs_counting, self._processes.unsorted()))
        )

        return replace(
            self._basic_view(listed),
            infos=reports_on(counted),
            notices=self._notices(findings),
            plans=views.plans(),
            intents=intents,
            findings=tuple(findings),
            jobs=jobs,
            standbys=() if is_member else views.standbys.statuses(self._indispensable_voters()),
            deployments=deployments,
        )

    def application_view(self, name: str) -> ClusterView:
        """Return the part of the cluster state for `Core.application_view`."""
        views = self._orchestrator.views
        members = self._processes.members(name)
        return replace(
            self._basic_view(list(self._processes)),
            infos=reports_on(in_order(members)),
            plans=views.plans(name),
            intents=views.intents(members),
        )

    def _basic_view(self, listed: Sequence[Process]) -> ClusterView:
        """Return the statuses and the facts about the hosts, which need no diagnosis."""
        master = self._leadership.master
        vote = self._leadership.vote
        is_member = self._directors.is_member
        views = self._orchestrator.views

        running: defaultdict[str, int] = defaultdict(int)
        for process in self._processes.unsorted():
            running[process.group] += process.running_count

        return ClusterView(
            supvisors=self._system_state.status,
            master=master.name if master is not None else None,
            addresses=self.addresses(),
            applications=tuple(self._publisher.applications()),
            processes=tuple(each.status for each in listed if each.status is not None),
            infos=(),
            conflicts=tuple(sorted(process.namespec for process in self._processes.conflicts)),
            dropped=tuple(sorted(self._membership.dropped.items())),
            fences=self._membership.fences.all(),
            epoch=vote.epoch if vote is not None else 0,
            local=self._local.name,
            has_quorum=master is not None if is_member else self._coordinator.has_quorum,
            absences=self._absences.all(),
            rules=tuple(self._rules()),
            notes=(WITNESS_NOTE,) if self._coordinator.quorum.is_pair else (),
            quorum=self._coordinator.quorum.size,
            voters=tuple(a.name for a in self._addresses.of(self._coordinator.quorum.voters)),
            needs_recovery=self._coordinator.needs_recovery,
            is_table_incomplete=self._coordinator.table.is_incomplete,
            why_no_master=str(why_no_master(self._coordinator)) if master is None else "",
            directors=self._directors.names,
            lease=self.lease(),
            labelled=self._orchestrator.slots.labelled,
            running=running,
            health=self._processes.health(),
            heartbeats_ms={a.name: (a.remote_time_ms, a.local_time_ms) for a in self._addresses},
            floating_addresses=self._orchestrator.slots.floating_addresses.current(),
            rules_timestamp=self._orchestrator.rules.stored.timestamp,
            is_current=views.is_current,
            suspensions=views.suspensions.current(),
            default_fence_s=self._processes.default_fence_s,
        )

    def _indispensable_voters(self) -> set[str]:
        """Return the hosts after whose loss the others could not elect a master."""
        quorum = self._coordinator.quorum
        running = self._addresses.in_state(AddressState.RUNNING)
        if running.count_in(quorum.voters) > quorum.size:
            return set()
        return {address.name for address in self._addresses.of(running & quorum.voters)}

    def _findings(self, intents: Sequence[Intent], drained: set[str]) -> list[Finding]:
        """Return the findings about the cluster and its hosts, and then those about processes."""
        evidence = self._orchestrator.views.evidence
        now = self._clock.now

        findings = list(
            diagnose(self._coordinator, self._local, digests=self.digests, drained=drained, now=now)
        )
        for warning in self._coordinator.store.warnings:
            findings.append(Finding(warning.reported_by(self._local.name)))
        findings += dead_supervisords(evidence, self._absences.is_absent)

        # A host whose supervisord is only stalled is not down, because its programs still run.
        # The programs of a host that is joining again stay lost until its process list arrives.
        down_hosts = {each.host for each in findings if each.host}
        findings += stalled_supervisords(self._addresses)

        has_quorum = self._directors.is_member or self._coordinator.has_quorum
        has_master = self._leadership.master is not None and has_quorum
        findings += self._orchestrator.views.suspensions.findings(has_master=has_master)

        # A member does not have the assignments.
        if not self._directors.is_member:
            findings += process_findings(evidence, intents, down_hosts)
            directors = self._addresses.of(self._addresses.others & self._membership.directors)
            findings += invalid_applications(self._tap.warnings, directors)
            standbys = self._orchestrator.views.standbys
            findings += standbys.findings(self._absences.is_absent, has_master=has_master)
        return findings

    def _notices(self, findings: Sequence[Finding]) -> tuple[Notice, ...]:
        """Return the warnings of the findings, and those about rules that have no effect."""
        notices = ranked_warnings(findings)
        if not self._directors.is_member:
            notices += self._orchestrator.slots.unknown_label_warnings()
            notices += self._orchestrator.views.self_fence_warnings()
            requirements = self._orchestrator.control_loop.requirements
            notices += requirements.unknown_entry_warnings()
            notices += requirements.wait_exit_warnings()
        return tuple(notices)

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
        """Return the directors whose heartbeats arrive on time."""
        if self._coordinator.own_name.is_suspended or self._roster.has_left:
            return ()

        membership = self._membership
        reachable = (membership.usable & membership.directors) - (
            membership.late | membership.leaving
        )
        return tuple(
            ReachableDirector(
                each.name,
                each.incarnation,
                each.remote_time_ms,
                each.heartbeat.state,
                each.heartbeat.is_starting,
            )
            for each in self._addresses.of(reachable)
            if each.heartbeat is not None
        )

    def infos(self, named: str) -> tuple[ProcessOnAddress, ...]:
        """Return each address's report on one process."""
        process = self._processes.find(named)
        return reports_on([process]) if process is not None else ()

    def _rules(self) -> Iterator[tuple[str, str]]:
        """Yield each address that is RUNNING with the digest of its rules."""
        for address in self._addresses:
            if address.state is AddressState.RUNNING:
                digests = self.digests if address.heartbeat is None else address.heartbeat.digests
                yield address.name, digests.rules
