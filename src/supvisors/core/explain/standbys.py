"""Explains which hosts could take over an application, and warns about those that are not ready."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from itertools import islice
from typing import Final, NamedTuple

from supvisors.core.control_loop.loop import ControlLoop
from supvisors.core.control_loop.slots import Slots
from supvisors.core.explain.host_texts import is_allowed
from supvisors.core.explain.unfitness import Unfitness, explain_unfit_hosts
from supvisors.core.findings import Finding
from supvisors.core.protocol.records import CauseKind, MarkReason, ReleaseMark, slot_key
from supvisors.core.reconciler.homes import Homes, missing_requirements
from supvisors.core.reconciler.model import Application, Cluster, HostState, Slot
from supvisors.core.reconciler.placement import LOADING_MAX
from supvisors.core.view import StandbyStatus, Unready, UnreadyHost
from supvisors.domain.model import application_of
from supvisors.domain.name_lists import abridged, in_words
from supvisors.domain.notice import NO_STANDBY, Notice

#: A warning names at most this many hosts.
HOSTS_NAMED_MAX: Final = 5
#: A status lists at most this many ready hosts, and as many others.
HOSTS_LISTED_MAX: Final = 20

_ORDER: Final = {reason: rank for rank, reason in enumerate(Unready)}
#: A reason, and its phrase.
_Why = tuple[Unready, str]


class _Survey(NamedTuple):
    """The state of the hosts that have any program of an application.

    Attributes:
        slots: the single-instance programs that a failover would start.
        active: the hosts on which they run.
        covered: all hosts that have one of these programs, or run it.
        defects: by host, each program that it could not start. These include the other programs.
        failed: the standbys that are unready only for a failure, each with what has failed there.
    """

    slots: Sequence[Slot]
    active: Set[str]
    covered: Set[str]
    ready: Sequence[str]
    others: Sequence[UnreadyHost]
    defects: Mapping[str, Mapping[str, Unfitness]]
    failed: Mapping[str, str]


class _CachedSurvey(NamedTuple):
    """A survey, and the values from which it was made.

    Attributes:
        loadings: of all hosts, if they matter. They change without an evaluation of its programs.
    """

    survey: _Survey
    evaluations: int
    loadings: list[int] | None

    def applies(self, evaluations: int, loadings: list[int]) -> bool:
        return evaluations == self.evaluations and self.loadings in (None, loadings)


class StandbyViews:
    """Derives the standbys of the applications and the warnings about them, on demand."""

    def __init__(self, slots: Slots, control_loop: ControlLoop) -> None:
        self._slots = slots
        self._control_loop = control_loop
        self._cache: dict[str, _CachedSurvey] = {}

    def statuses(self, indispensable: Set[str]) -> tuple[StandbyStatus, ...]:
        """Return the standbys of each application with `failover` that should run.

        Args:
            indispensable: the hosts whose loss would leave the cluster without a quorum.
        """
        cluster = self._slots.cluster(may_act=False)
        surveys = self._surveys().items()
        return tuple(
            _status(cluster, name, survey, indispensable)
            for name, survey in surveys
            if survey.slots
        )

    def _surveys(self) -> dict[str, _Survey]:
        """Return a survey of each application with `failover`, reusing those that still apply."""
        cluster = self._slots.cluster(may_act=False)
        loadings = [host.loading for host in cluster.hosts.values()]

        cache = {}
        for name in self._control_loop.applications:
            if not self._slots.application_rule(name).failover:
                continue
            evaluations = self._control_loop.evaluations(name)
            cached = self._cache.get(name)
            if cached is not None and cached.applies(evaluations, loadings):
                cache[name] = cached
                continue

            slots = [outcome.slot for outcome in self._control_loop.of_application(name)]
            slots.sort(key=lambda slot: slot.key)
            survey = _survey(cluster, self._control_loop.application(name, ()), slots)
            needs_room = any(slot.rule.expected_loading for slot in survey.slots)
            cache[name] = _CachedSurvey(survey, evaluations, loadings if needs_room else None)

        self._cache = cache
        return {name: cached.survey for name, cached in cache.items()}

    def findings(self, is_absent: Callable[[str], bool], *, has_master: bool) -> Iterator[Finding]:
        """Yield one warning for each application and condition, however many hosts it concerns.

        Args:
            is_absent: returns whether a host is switched off on purpose.
        """
        yield from map(Finding, self._outdated_warnings(is_absent))
        yield from map(Finding, self._address_warnings())
        cluster = self._slots.cluster(may_act=False)
        for name, survey in self._surveys().items():
            if survey.defects:
                yield Finding(_unfit_warning(name, survey.defects))
            elif survey.failed and _has_recovered(survey.slots):
                yield Finding(_failed_warning(name, survey.failed))

            # Planned maintenance raises no alert, and its command has listed the standbys.
            lost = _lost_standbys(survey) if has_master else []
            if any(not is_absent(e.address) and not cluster.host(e.address).drain for e in lost):
                yield Finding(_no_standby_warning(name, lost))

    def _outdated_warnings(self, is_absent: Callable[[str], bool]) -> Iterator[Notice]:
        alike: defaultdict[tuple[str, MarkReason], list[ReleaseMark]] = defaultdict(list)
        for mark in self._slots.marks:
            if mark.address in self._slots.hosts and not is_absent(mark.address):
                alike[mark.group, mark.reason].append(mark)
        return map(_outdated_warning, alike.values())

    def _address_warnings(self) -> Iterator[Notice]:
        for namespec in self._slots.floating_addresses.contested():
            outcome = self._control_loop.get(slot_key(namespec))
            if outcome is not None and outcome.slot.desired.stop.kind is CauseKind.ADDRESS_TAKEN:
                holder = outcome.slot.desired.stop.subject
                group = application_of(namespec)
                yield Notice(
                    "floating_address_taken",
                    f"{group} runs without its floating address, because {application_of(holder)} "
                    "holds the same address",
                    "give each group its own address, or remove one of the groups from every "
                    "host, and run 'supvisors cluster update'",
                    subject=f"application:{group}",
                )


# --- the standbys of one application -------------------------------------------------------


def _survey(cluster: Cluster, application: Application, all_slots: Sequence[Slot]) -> _Survey:
    defects = _defects_by_host(cluster, application, all_slots)
    slots = _failover_slots(all_slots)
    active = {run.address for slot in slots for run in slot.live_runs}
    outdated = {host for slot in slots[:1] for host in slot.outdated_hosts}

    # By host, the programs that it has and does not run.
    idle: dict[str, list[Slot]] = {}
    for slot in slots:
        running = {run.address for run in slot.live_runs}
        for host in slot.candidates:
            if host not in running and not (application.rule.is_colocated and host in active):
                idle.setdefault(host, []).append(slot)

    failed = _failed_hosts(cluster, application, slots)

    ready = []
    others = []
    for host, own in idle.items():
        why = _why_unavailable(cluster, host)
        if application.rule.is_colocated:
            why = why or _why_not_all(cluster, host, own, slots) or _why_no_home(host, all_slots)
        else:
            why = why or _why_not_any(cluster, host, own)

        if why is None and host in defects:
            why = Unready.UNFIT, f"cannot start {min(defects[host])}"
        elif why is None and host in failed:
            why = Unready.UNFIT, f"has just failed to run {failed[host]}"
        elif why is None and host in outdated:
            why = Unready.OUTDATED, "is outdated"

        if why is None:
            ready.append(host)
        else:
            others.append(UnreadyHost(host, *why))

    others.sort(key=lambda each: _ORDER[each.reason])
    unfit = (each.address for each in others if each.reason is Unready.UNFIT)
    failed = {host: failed[host] for host in unfit if host in failed}
    return _Survey(slots, active, active | idle.keys(), ready, others, defects, failed)


def _has_recovered(slots: Sequence[Slot]) -> bool:
    """Return whether the services that matter work. Until then, their failure has the warning."""
    slots = [each for each in slots if not each.rule.wait_exit]
    moved = (e for e in slots if e.rule.required or (e.assignment and e.assignment.failed_hosts))
    for slot in list(moved) or slots:
        run = slot.active_run
        if run is None or not slot.is_ready(run) or run.is_retry or run.is_failing:
            return False
    return True


def _lost_standbys(survey: _Survey) -> list[UnreadyHost]:
    """Return the standbys that are down or drained, if no other host could take over."""
    has_last_resort = any(e.reason in (Unready.UNFIT, Unready.OUTDATED) for e in survey.others)
    is_job = any(slot.rule.schedule for slot in survey.slots)
    if survey.ready or has_last_resort or is_job or not survey.active:
        return []
    return [each for each in survey.others if each.reason in (Unready.DOWN, Unready.DRAINED)]


def _failover_slots(slots: Sequence[Slot]) -> list[Slot]:
    """Return the programs that a failover would start: the services, or else the scheduled jobs."""
    wanted = [
        slot
        for slot in slots
        if slot.candidates and not slot.replica
        if not slot.desired.is_unwanted and not slot.desired.is_disabled
    ]
    services = [
        slot
        for slot in wanted
        if not slot.rule.schedule and (slot.desired.generation or slot.live_runs)
    ]
    return services or [slot for slot in wanted if slot.rule.schedule]


def _failed_hosts(
    cluster: Cluster, application: Application, slots: Sequence[Slot]
) -> dict[str, str]:
    """Return the hosts that were left for a failure, each with the name of what has failed there.

    The master forgets them after ten minutes of uptime, and at an operator's start or move.
    """
    if application.rule.is_colocated:
        homes = Homes(cluster, application, slots)
        hosts = (host for home in homes.failed_homes() for host in homes.hosts_at(home))
        return dict.fromkeys(hosts, application.record.name)

    failed: dict[str, str] = {}
    for slot in slots:
        if slot.assignment is not None:
            failed |= dict.fromkeys(slot.assignment.failed_hosts, slot.namespec)
    return failed


def _defects_by_host(
    cluster: Cluster, application: Application, slots: Sequence[Slot]
) -> dict[str, dict[str, Unfitness]]:
    """Return the defects of the programs that a reporting host may have to start."""
    found: dict[str, dict[str, Unfitness]] = {}
    for slot in slots:
        if slot.desired.is_disabled or slot.desired.is_surplus:
            continue
        defects = explain_unfit_hosts(application, slot)
        if not defects:
            continue

        running = {run.address for run in slot.live_runs if run.has_started}
        for host in slot.candidates:
            if host in defects and host not in running and cluster.is_reporting(host):
                found.setdefault(host, {})[slot.namespec] = defects[host]
    return found


def _why_unavailable(cluster: Cluster, name: str) -> _Why | None:
    host = cluster.host(name)
    if host.is_gone:
        return Unready.DOWN, "is down"
    if not host.accepts_starts and host.state is not HostState.LATE:
        return Unready.DOWN, "does not respond"
    if host.drain is not None:
        return Unready.DRAINED, "is drained"
    return None


def _why_not_all(
    cluster: Cluster, host: str, own: Sequence[Slot], slots: Sequence[Slot]
) -> _Why | None:
    """Return why a host with the programs `own` cannot take a colocated application, or None."""
    pools = {slot.pool for slot in own}
    for slot in slots:
        if slot.rule.required and slot.pool not in pools:
            if not is_allowed(cluster, slot, host):
                return Unready.EXCLUDED, "is excluded by the rules"
            return Unready.LACKS_PROGRAMS, f"lacks {slot.namespec}"

    needed = sum(slot.rule.expected_loading for slot in own)
    if cluster.host(host).loading + needed > LOADING_MAX:
        return Unready.FULL, "has too little free capacity"
    return None


def _why_no_home(host: str, all_slots: Sequence[Slot]) -> _Why | None:
    """Return the lack of a requirement that no host has at present, or None."""
    missing = missing_requirements(all_slots, (host,))
    return (Unready.LACKS_PROGRAMS, f"lacks {min(missing)}") if missing else None


def _why_not_any(cluster: Cluster, host: str, own: Sequence[Slot]) -> _Why | None:
    """Return why a host can take none of the programs that move independently, or None."""
    free = LOADING_MAX - cluster.host(host).loading
    fitting = [slot for slot in own if slot.rule.expected_loading <= free]
    if not fitting:
        return Unready.FULL, "has too little free capacity"

    partners = [slot.partner_on(cluster.node(host)) for slot in fitting]
    if all(partners):
        return Unready.APART, f"runs {partners[0]}, which must stay apart"
    return None


def _why_no_candidate(cluster: Cluster, host: str, slots: Sequence[Slot]) -> _Why:
    """Return why a host is not a candidate of any of the programs."""
    if not any(is_allowed(cluster, slot, host) for slot in slots):
        return Unready.EXCLUDED, "is excluded by the rules"

    # The programs of a host that has been off for long may be unknown.
    if cluster.host(host).is_gone:
        return Unready.DOWN, "is down"
    return Unready.LACKS_PROGRAMS, "lacks the programs"


def _status(cluster: Cluster, name: str, survey: _Survey, indispensable: Set[str]) -> StandbyStatus:
    ready = survey.ready
    others = list(survey.others[:HOSTS_LISTED_MAX])
    uncovered_count = max(0, len(cluster.hosts) - len(survey.covered))
    other_count = len(survey.others) + uncovered_count

    # Without a quorum there is no master that could start the programs.
    if needed := survey.active & indispensable:
        text = f"would have no quorum without {min(needed)}"
        others += (UnreadyHost(host, Unready.NO_QUORUM, text) for host in ready[:HOSTS_LISTED_MAX])
        other_count += len(ready)
        ready = ()

    uncovered = (host for host in cluster.hosts if host not in survey.covered)
    for host in islice(uncovered, min(uncovered_count, HOSTS_LISTED_MAX)):
        others.append(UnreadyHost(host, *_why_no_candidate(cluster, host, survey.slots)))

    others.sort(key=lambda each: _ORDER[each.reason])
    return StandbyStatus(
        application=name,
        ready=tuple(ready[:HOSTS_LISTED_MAX]),
        ready_count=len(ready),
        others=tuple(others[:HOSTS_LISTED_MAX]),
        other_count=other_count,
    )


# --- warnings ------------------------------------------------------------------------------


def _unfit_warning(application: str, defects: Mapping[str, Mapping[str, Unfitness]]) -> Notice:
    """Return the warning about an application's unfit hosts, which explains the first defect."""
    first = min(defects)
    namespec, defect = min(defects[first].items())
    problem, fix = defect

    alike = sorted(host for host, each in defects.items() if each.get(namespec) == defect)
    title = f"{_list_hosts(alike)} cannot start {namespec}, because {problem}"
    if len(defects[first]) > 1:
        title += f". Other programs of {application} are affected too"
    if others := sorted(defects.keys() - alike):
        title += f". {_list_hosts(others)} cannot start all programs either"

    hint = f"{fix}; the warning ends soon after the repair"
    return Notice("host_unfit", title, hint, subject=f"application:{application}")


def _failed_warning(application: str, failed: Mapping[str, str]) -> Notice:
    first = min(failed)
    have = "has" if len(failed) == 1 else "have"
    return Notice(
        "host_unfit",
        f"{_list_hosts(sorted(failed))} {have} just failed to run {failed[first]}",
        f"see 'supvisors tail {application} --host {first}' for the cause. The warning ends after "
        "ten minutes without a failure",
        subject=f"application:{application}",
    )


def _no_standby_warning(application: str, lost: Sequence[UnreadyHost]) -> Notice:
    why = in_words(abridged([f"{each.address} {each.text}" for each in lost], HOSTS_NAMED_MAX))
    return Notice(
        NO_STANDBY,
        f"{application} has no standby left, because {why}",
        "bring such a host back or undrain it, or give the application to a further host",
        subject=f"application:{application}",
    )


def _outdated_warning(marks: Sequence[ReleaseMark]) -> Notice:
    """Return the warning about the marks of one group that have the same reason."""
    latest = max(marks, key=lambda mark: mark.number)
    group = latest.group
    hosts = _list_hosts([mark.address for mark in marks])
    are, have = ("is", "has") if len(marks) == 1 else ("are", "have")

    fix = "copy the current files there"
    if latest.reason is MarkReason.REMOVED:
        title = (
            f"{hosts} {are} outdated and will not start {group}, which update {latest.number} "
            "removed from the other hosts"
        )
    elif latest.reason is MarkReason.REVERTED:
        title = f"{hosts} {have} loaded the release of {group} that update {latest.number} reverted"
        fix = "correct the files there"
    elif latest.reason is MarkReason.STALE:
        title = (
            f"{hosts} {are} outdated, because update {latest.number} changed an environment file "
            f"of {group} only on the other hosts"
        )
    else:
        title = f"{hosts} {are} outdated, having missed update {latest.number} of {group}"

    host = latest.address if len(marks) == 1 else "HOST"
    hint = (
        f"{fix} and run 'supvisors cluster update'. If the difference is intended, run 'supvisors "
        f"cluster accept {host} {group}'"
    )
    return Notice("host_outdated", title, hint, latest.reason.value, f"application:{group}")


def _list_hosts(hosts: Sequence[str]) -> str:
    """Return a phrase such as "alpha, beta and gamma", which is short for any number of hosts."""
    return in_words(abridged(hosts, HOSTS_NAMED_MAX))
