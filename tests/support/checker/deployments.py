"""Checks the promise of `cluster update`, by what the hosts have loaded and run.

A deployment ends with the new release or the old one, complete with its rules. It succeeds only if
the release has worked. A host with another release is reported.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from tests.support.checker.failures import HOST_ENDINGS
from tests.support.checker.history import (
    NEVER,
    Deployment,
    Ending,
    FaultKind,
    History,
    Load,
    Run,
    application_of,
)
from tests.support.checker.report import Exemption, Property, Report, Violation
from tests.support.checker.slots import HistoryView

#: A host's monotonic clock may be this much faster than the true one.
_CLOCK_RATE_MAX: Final = 1.02

#: The kind of a violation, and its description.
_Finding = tuple[str, str]


def check_deployments_proceed(cluster: HistoryView, report: Report) -> None:
    """Check that a deployment without a fault skips no host, and fails only for a reason."""
    for deployment in cluster.history.deployments:
        ended_s = deployment.ended_s
        if ended_s < NEVER and cluster.timeline.is_calm(deployment.began_s, ended_s):
            for kind, detail in _needless_setbacks(cluster.history, deployment):
                report.add(Violation(Property.DEPLOYMENT, kind, ended_s, detail))


def check_deployments(cluster: HistoryView, report: Report) -> None:
    """Check that deployments end, that each success is earned, and what they leave on the hosts."""
    history = cluster.history
    if running := [each for each in history.deployments if each.ended_s == NEVER]:
        for each in running:
            report.add(cluster.overdue(Property.DEPLOYMENT, "unfinished", f"{each} never ends"))
        return

    exemption = Exemption.PARTITION if _may_have_diverged(history) else None
    for deployment in (each for each in history.deployments if each.has_succeeded):
        for kind, detail in _unearned_success(cluster, deployment):
            report.add(Violation(Property.DEPLOYMENT, kind, deployment.ended_s, detail), exemption)

    for host, state in history.host_states.items():
        if state.is_pinned:
            detail = f"an update is still under way on {host}"
            report.add(cluster.overdue(Property.DEPLOYMENT, "pinned", detail))
        for kind, detail in _wrong_state(history, host):
            report.add(cluster.overdue(Property.DEPLOYMENT, kind, detail), exemption)


def _may_have_diverged(history: History) -> bool:
    """Return whether two masters may each have decided a deployment without the other."""
    if not history.configuration.allows_two_masters:
        return False
    return any(
        fault.kind in (FaultKind.UNREACHABLE, FaultKind.FENCED)
        and fault.start_s <= deployment.ended_s
        and deployment.began_s <= fault.end_s + history.configuration.deadlines.recovery_s
        for fault in history.faults
        for deployment in history.deployments
    )


# --- the result --------------------------------------------------------------------------------


def _needless_setbacks(history: History, deployment: Deployment) -> Iterator[_Finding]:
    if deployment.skipped:
        yield "skipped", f"{deployment} went on without {deployment.skipped[0]}, which had no fault"
    if not (deployment.has_succeeded or _has_reason_to_fail(history, deployment)):
        yield "good-release-failed", f"{deployment} had a good release, and there was no fault"


def _unearned_success(cluster: HistoryView, deployment: Deployment) -> Iterator[_Finding]:
    for host in _took_part(deployment):
        yield from _missing_evidence(cluster.history, deployment, host)
    yield from _ignored_failures(cluster, deployment)


def _took_part(deployment: Deployment) -> list[str]:
    return [host for host in deployment.hosts if host not in deployment.skipped]


def _confirmed_load(history: History, deployment: Deployment, host: str) -> Load | None:
    """Return the load of a deployment's release that a host had confirmed by its end."""
    for load in reversed(history.loads):
        is_release = (load.host, load.release) == (host, deployment.release.number)
        if is_release and load.confirmed_s <= deployment.ended_s:
            return load
    return None


def _missing_evidence(history: History, deployment: Deployment, host: str) -> Iterator[_Finding]:
    """Yield the reasons for which a host should have prevented a success."""
    load = _confirmed_load(history, deployment, host)
    if load is None:
        yield "not-deployed", f"{deployment} has no confirmation of that release from {host}"
        return

    at_s = load.confirmed_s
    for program in deployment.release.programs:
        runs = [
            run
            for run in history.runs
            if (run.program, run.host) == (program, host) and load.at_s <= run.start_s < at_s
        ]
        if not runs or _was_failing(history, program, deployment.began_s):
            continue

        shown = [run for run in runs if _shows_defect(run, at_s)]
        if shown and program == deployment.release.bad_program:
            yield "bad-release-succeeded", f"{deployment}, although {shown[0]} cannot work"

        tested_s = (at_s - runs[0].running_s) * _CLOCK_RATE_MAX
        is_running = at_s < min(runs[0].stopping_s, runs[0].end_s)
        if _was_stopped_by_hand(history, deployment, load, program):
            continue
        if is_running and tested_s < deployment.healthy_time_s:
            yield "too-early", f"{deployment} did not wait for the healthy time of {runs[0]}"


def _was_stopped_by_hand(
    history: History, deployment: Deployment, load: Load, program: str
) -> bool:
    """Return whether `supervisorctl update` has ended a program's trial, as a manual stop does."""
    starts_s = [
        each.at_s
        for each in history.loads
        if (each.host, each.release) == (load.host, load.release) and each.is_by_deployment
    ]
    if not starts_s:
        return True  # the operator was faster than the deployment, which had nothing left to load
    return any(
        (run.program, run.host, run.ending) == (program, load.host, Ending.UPDATED)
        and deployment.began_s <= start_s <= run.start_s <= run.end_s <= load.at_s
        for run in history.runs
        for start_s in starts_s
    )


def _ignored_failures(cluster: HistoryView, deployment: Deployment) -> Iterator[_Finding]:
    """Yield a finding if a bad release has run on a skipped host that was never lost or off."""
    history = cluster.history
    program = deployment.release.bad_program
    if not program or not history.configuration.programs[program].single:
        return

    for load in history.loads:
        outages = cluster.timeline.faults(FaultKind.HOST_DOWN, load.host)
        gone_s = [each.start_s for each in outages if each.start_s > load.at_s]
        gone_s += cluster.timeline.losses_s(load.host)
        is_gone = any(at_s <= deployment.ended_s for at_s in gone_s)
        is_bad = load.is_by_deployment and load.release == deployment.release.number
        if is_gone or not is_bad or load.host not in deployment.skipped:
            continue

        # It is the last run that the master can have known.
        runs = [r for r in history.runs if r.program == program and r.start_s <= deployment.ended_s]
        for run in runs[-1:]:
            is_stopped = run.ending in (Ending.STOPPED_BY_AGENT, Ending.STOPPED_BY_SUPERVISORCTL)
            is_down = run.ending in HOST_ENDINGS
            if run.host == load.host and run.start_s >= load.at_s and not (is_stopped or is_down):
                yield "bad-release-succeeded", f"{deployment}, although {run} cannot work"


def _shows_defect(run: Run, at_s: float) -> bool:
    """Return whether a run of a bad release had failed by a time, or had not been stopped."""
    return run.has_failed or at_s < min(run.stopping_s, run.end_s)


def _was_failing(history: History, program: str, at_s: float) -> bool:
    """Return whether an optional program had failed, so that its failure is no deterioration."""
    if history.configuration.programs[program].required:
        return False
    return any(
        min(run.end_s if run.has_failed else NEVER, run.late_s, *run.respawns_s) < at_s
        or any(lapse.start_s < at_s for lapse in run.lapses)
        for run in history.runs
        if run.program == program
    )


def _has_reason_to_fail(history: History, deployment: Deployment) -> bool:
    """Return whether the release, an operator or a breakdown explains a failure."""
    release = deployment.release
    if release.bad_program or deployment.is_cancelled:
        return True

    # The files have changed since the preview, or a repair has replaced it.
    if any(release.copied_s < each.copied_s <= deployment.ended_s for each in history.releases):
        return True

    group = application_of(release.programs[0])

    # An optional program that has never worked is no reason, nor is the release that this replaces.
    breakdowns = [
        each
        for each in history.breakdowns
        if application_of(each.program) == group
        and each.start_s <= deployment.ended_s
        and deployment.began_s <= each.end_s
    ]
    defects_s = {load.at_s for load in history.loads if load.at_s < deployment.began_s}
    for each in breakdowns:
        is_optional = not history.configuration.programs[each.program].required
        is_hopeless = each.start_s == 0.0 and each.hosts == history.configuration.hosts
        if each.start_s not in defects_s and not (is_optional and is_hopeless):
            return True
    return False


# --- the hosts afterwards ----------------------------------------------------------------------


def _wrong_state(history: History, host: str) -> Iterator[_Finding]:
    state = history.host_states[host]
    successes = [each for each in history.deployments if each.has_succeeded]
    rules = successes[-1].release.rules if successes else ""
    if state.rules != rules:
        yield "wrong-rules", f"{host} has the rules '{state.rules}' instead of '{rules}'"

    loads = [load for load in history.loads if load.host == host]
    own = [each for each in history.deployments if host in each.hosts]
    failures = _latest_failures(own)
    latest = loads[-1]
    has = f"{host} has release {latest.release}"

    current = successes[-1].release.number if successes else 1
    if state.is_reported and latest.release == state.files == current:
        yield "false-warning", f"{has}, like its files and the cluster, but a warning names it"

    if failures:
        yield from _after_failure(failures, loads, is_reported=state.is_reported)
    elif own and host in _took_part(own[-1]):
        is_new = latest.release == own[-1].release.number
        if latest.is_by_deployment and not is_new:
            yield "not-deployed", f"{has} after {own[-1]}"

    # A host is outdated until it loads another definition than the one that it had then.
    for success in [each for each in successes if each.hosts][-1:]:
        is_changed = not latest.is_by_deployment and latest.at_s > success.began_s
        is_accepted = is_changed and latest.release != _release_at(loads, success.began_s)
        if latest.release < success.release.number and not (state.is_reported or is_accepted):
            yield "unreported", f"{has} after {success}, and no warning names it"


def _latest_failures(deployments: list[Deployment]) -> list[Deployment]:
    """Return the deployments that have followed the last successful one."""
    failures: list[Deployment] = []
    for deployment in deployments:
        if deployment.has_succeeded:
            failures.clear()
        else:
            failures.append(deployment)
    return failures


def _after_failure(
    failures: list[Deployment], loads: list[Load], *, is_reported: bool
) -> Iterator[_Finding]:
    """Check a host whose latest deployments were reverted."""
    latest = loads[-1]
    if all(latest.release != each.release.number for each in failures):
        return

    # A supervisord that has loaded the files by itself does not know the previous release.
    detail = f"{latest.host} has release {latest.release} after {failures[-1]}"
    since_s = failures[0].release.copied_s
    if all(load.is_by_deployment for load in loads if load.at_s >= since_s):
        yield "not-reverted", detail
    elif not is_reported:
        yield "unreported", f"{detail}, and no warning names it"


def _release_at(loads: list[Load], at_s: float) -> int:
    return next((load.release for load in reversed(loads) if load.at_s <= at_s), 1)
