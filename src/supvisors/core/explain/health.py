"""Computes the health status of the cluster and its applications, and groups problems by cause.

The functions are pure and read only a `ClusterView`. Their cost grows with the number of
applications, findings and starts in progress. Warnings of the cause "other" may differ between
hosts, so they do not affect the health status, except for an HTTP server that does not answer.
See docs/monitoring.md.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from itertools import islice, zip_longest
from typing import Final, NamedTuple

from supvisors.core.cluster.system_state import ENDING
from supvisors.core.findings import Action, Finding, ProblemCause, action
from supvisors.core.view import ClusterView
from supvisors.domain.model import (
    AddressState,
    AlarmState,
    AlarmStatus,
    ApplicationState,
    HealthLevel,
    HealthState,
    ProcessState,
    SupvisorsState,
)
from supvisors.domain.notice import APPLICATION_PAUSED, HTTP_NOT_ANSWERING, JOB_CODES, Notice, by_id
from supvisors.domain.patterns import OWN_GROUPS

#: Further problems are combined into one.
PROBLEMS_MAX: Final = 50
#: A problem lists at most this many processes, and offers at most this many commands for them.
PROCESSES_MAX: Final = 20
ACTIONS_MAX: Final = 8
#: How long alarms wait for a master. An election normally takes less.
MASTER_WAIT_S: Final = 5.0

_RANK: Final = {level: rank for rank, level in enumerate(HealthLevel)}
_ORDER: Final = {cause: rank for rank, cause in enumerate(ProblemCause)}
_CHANGING: Final = (ApplicationState.STARTING, ApplicationState.STOPPING)
_SETTLED: Final = (SupvisorsState.OPERATION, SupvisorsState.CONCILIATION)
_FAILED: Final = (HealthLevel.DEGRADED, HealthLevel.DOWN)
#: The commands that are accepted without a master or a quorum.
_WITHOUT_MASTER: Final = frozenset({"absent", "unfence", "recover_quorum"})
#: The words that start a reason and are not the name of a host or process.
_OPENINGS: Final = frozenset({"it", "its", "no", "the", "liveness", "readiness"})


class Health(NamedTuple):
    """The health status of the cluster, and of each application by name."""

    cluster: HealthLevel
    applications: Mapping[str, HealthLevel]


class AffectedProcess(NamedTuple):
    """A process within a problem. `address` is its new host if it has moved."""

    namespec: str
    has_moved: bool
    address: str
    reason: str
    is_moving: bool


class Problem(NamedTuple):
    """The findings that have one cause.

    Attributes:
        key: the same for as long as the problem lasts.
        processes: those that are down come first. `more` is the number that were left out.
        warnings: the warnings that this problem combines. No other problem has them.
        code, hint: those of the warning that explains the others. Without one, the code is `cause`.
        applications: those with a process that still suffers from it, listed or not, sorted.
        caused_by: the key of an earlier problem that explains this one, or ''.
    """

    key: str
    cause: ProblemCause
    subject: str
    title: str
    reason: str
    processes: tuple[AffectedProcess, ...] = ()
    more: int = 0
    actions: tuple[Action, ...] = ()
    warnings: tuple[Notice, ...] = ()
    code: str = ""
    hint: str = ""
    applications: tuple[str, ...] = ()
    caused_by: str = ""


# --- the health status ---------------------------------------------------------------------


def assess_health(view: ClusterView) -> Health:
    """Return the health status of the cluster and of each of its applications."""
    levels = {each.application_name: HealthLevel.HEALTHY for each in view.applications}
    running = {
        each.application_name
        for each in view.applications
        if each.state is not ApplicationState.STOPPED
    }

    cluster = HealthLevel.HEALTHY if view.supvisors.state in _SETTLED else HealthLevel.PROGRESSING
    for name in _changing(view):
        levels[name] = HealthLevel.PROGRESSING
        cluster = HealthLevel.PROGRESSING

    # A release that runs may still be reverted.
    if any(not each.deployment.state.has_ended for each in view.deployments):
        cluster = HealthLevel.PROGRESSING

    is_any_running = bool(running - OWN_GROUPS.keys())
    for finding in (*view.findings, *_estimated(view)):
        name = finding.namespec.partition(":")[0]
        if name:
            level = _effect(finding, is_rest_running=name in running)
            levels[name] = _worst((levels.get(name, level), level))
        level = _effect(finding, is_rest_running=is_any_running or name in OWN_GROUPS)
        cluster = _worst((cluster, level))

    # Supervisor shows such a server as RUNNING, so no finding about a process reveals it.
    if any(each.code == HTTP_NOT_ANSWERING for each in view.notices):
        cluster = _worst((cluster, HealthLevel.DEGRADED))

    if view.master is None or not view.has_quorum:
        cluster = HealthLevel.DOWN
    return Health(
        cluster, {e.application_name: levels[e.application_name] for e in view.applications}
    )


def _effect(finding: Finding, *, is_rest_running: bool) -> HealthLevel:
    return HealthLevel.DOWN if finding.is_down and not is_rest_running else finding.impact


def _worst(levels: Iterable[HealthLevel]) -> HealthLevel:
    return max(levels, key=_RANK.__getitem__)


def _changing(view: ClusterView) -> Iterator[str]:
    """Yield the applications in which something starts, stops, moves or is not ready yet."""
    # After a cold start, an application seems stopped until its host reports or is declared lost.
    is_starting = view.master is not None and view.supvisors.state not in _SETTLED
    if is_starting and any(each.state is AddressState.UNKNOWN for each in view.addresses):
        stopped = (each for each in view.applications if each.state is ApplicationState.STOPPED)
        yield from (each.application_name for each in stopped)

    yield from (each.application_name for each in view.applications if each.state in _CHANGING)
    yield from (each.application_name for each in view.health if each.state is HealthState.WAITING)
    for plan in view.plans:
        yield from (name.partition(":")[0] for name in (*plan.active, *plan.waiting))


def _estimated(view: ClusterView) -> Iterator[Finding]:
    """On a member, which cannot diagnose processes, yield what their statuses reveal."""
    if not view.is_member:
        return
    for status in view.applications:
        if status.major_failure or status.minor_failure:
            impact = HealthLevel.DOWN if status.major_failure else HealthLevel.DEGRADED
            yield Finding(None, subject=f"process:{status.application_name}:*", impact=impact)
    reporting = view.running_hosts
    for each in view.processes:
        has_failed = each.state is ProcessState.FATAL or not each.expected_exit
        if has_failed or each.state is ProcessState.UNKNOWN or set(each.addresses) - reporting:
            subject = f"process:{each.application_name}:{each.process_name}"
            yield Finding(None, subject=subject, impact=HealthLevel.DEGRADED, is_down=has_failed)


class AlarmWatch:
    """Derives the alarms from successive health statuses of the applications.

    A failure or a recovery must appear in two consecutive views. A single view can be misleading,
    because a host may receive the effect of an operator's command before the command itself.
    """

    def __init__(self) -> None:
        #: The statuses in the last view, if that was assessed.
        self._before: Mapping[str, HealthLevel] = {}
        #: Since when no two consecutive views have had a master, or None.
        self._masterless_s: float | None = None
        self._had_master = False

    @property
    def levels(self) -> Mapping[str, HealthLevel]:
        """The status of each application in the last view. It is empty if that was not assessed."""
        return self._before

    def assess(
        self, now_s: float, view: ClusterView | None, raised: Iterable[AlarmStatus]
    ) -> tuple[AlarmStatus, ...] | None:
        """Return the alarms that replace `raised`, or None if the view is no basis for them.

        That is so while the cluster shuts down, and for `MASTER_WAIT_S` during an election.

        Args:
            now_s: a monotonic time.
            view: None while the agent waits for the reports of other hosts, and on a member that
                receives the alarms of a director.
        """
        # A member may next be without a director days later, which is a new incident.
        if view is None:
            self._before = {}
            self._masterless_s = None
            return None

        before = self._before
        if self._awaits_master(now_s, view) or view.supvisors.state in ENDING:
            self._before = {}
            return None
        self._before = assess_health(view).applications
        alarms = {each.application_name: each for each in raised}
        for name, level in self._before.items():
            has_lasted = before.get(name) is level
            has_failed = level in _FAILED and before.get(name) in _FAILED and name not in OWN_GROUPS
            if has_failed and (has_lasted or name not in alarms):
                alarms[name] = AlarmStatus(name, AlarmState[level.name])
            elif level is HealthLevel.HEALTHY and has_lasted:
                alarms.pop(name, None)
        return tuple(alarms[name] for name in self._before if name in alarms)

    def _awaits_master(self, now_s: float, view: ClusterView) -> bool:
        if view.is_current and self._had_master:
            self._masterless_s = None
        elif self._masterless_s is None:
            self._masterless_s = now_s
        self._had_master = view.is_current
        is_recent = self._masterless_s is not None and now_s < self._masterless_s + MASTER_WAIT_S

        # A member cannot count the voters. The agent of its only director may just be restarting.
        is_master_possible = view.has_quorum or view.is_member
        return is_recent and is_master_possible and not view.is_current


# --- problems ------------------------------------------------------------------------------


def group_problems(view: ClusterView) -> tuple[Problem, ...]:
    """Return the problems of the cluster. Each warning is in exactly one.

    The worst comes first, unless another problem has caused it. The first problem that affects an
    application is therefore the one that explains its failure, and no caller needs to choose.
    """
    ranked = _ranked(view.findings)
    may_command = view.master is not None and view.has_quorum and view.supvisors.state not in ENDING

    # The groups beyond the limit will be merged, so only their warnings are needed.
    problems = [_problem(group, may_command, cause) for group, cause in ranked[:PROBLEMS_MAX]]
    for group, _ in ranked[PROBLEMS_MAX:]:
        problems.append(Problem("", ProblemCause.OTHER, "", "", "", warnings=_warnings(group)))

    covered = {warning for each in problems for warning in each.warnings}
    problems += other_problems(each for each in view.notices if each not in covered)

    if paused := _paused_applications(view.notices) if may_command else None:
        problems = [_with_resume(each, paused) for each in problems]

    if len(problems) <= PROBLEMS_MAX:
        return tuple(problems)
    return (*problems[: PROBLEMS_MAX - 1], _merged(problems[PROBLEMS_MAX - 1 :]))


def _paused_applications(notices: Iterable[Notice]) -> set[str]:
    pauses = (each for each in notices if each.code == APPLICATION_PAUSED)
    return {each.subject.removeprefix("application:") for each in pauses}


def _with_resume(problem: Problem, paused: Set[str]) -> Problem:
    """Offer `resume`, because a forgotten pause may be why nothing repairs an application."""
    names = paused & {*problem.applications, *_paused_applications(problem.warnings)}
    offers = (action(f"Resume {name}", "resume", applications=name) for name in sorted(names))
    return problem._replace(actions=(*problem.actions, *islice(offers, ACTIONS_MAX)))


def ranked_warnings(findings: Sequence[Finding]) -> list[Notice]:
    """Return the warnings of findings in the order of their problems."""
    others = _warnings(each for each in findings if each.cause is ProblemCause.OTHER)
    return [*(each for group, _ in _ranked(findings) for each in _warnings(group)), *others]


def _ranked(findings: Sequence[Finding]) -> list[tuple[list[Finding], str]]:
    """Return the findings of each problem, with the key of the problem that caused it or ''."""
    groups = _grouped_by_cause([each for each in findings if each.cause is not ProblemCause.OTHER])
    by_key = {key: groups[key] for key in sorted(groups, key=lambda key: _severity(groups[key]))}
    causes = _Causes(by_key)

    ranked: dict[str, str] = {}
    for key in by_key:
        # Follow its causes to one that is ranked already, or until they form a cycle.
        chain = [key]
        while (cause := causes.of(by_key[chain[-1]][0])) and cause not in chain:
            chain.append(cause)
            if cause in ranked:
                break
        for effect, cause in reversed(list(zip_longest(chain, chain[1:], fillvalue=""))):
            ranked.setdefault(effect, cause)
    return [(by_key[key], cause) for key, cause in ranked.items()]


class _Causes:
    """Finds the problem that explains the problem of a process. Problems are named by their keys.

    Args:
        groups: the findings of each problem, the worst problem first.
    """

    def __init__(self, groups: Mapping[str, Sequence[Finding]]) -> None:
        self._no_master = ""
        self._shutdown_by_host: dict[str, str] = {}
        self._host_by_application: dict[str, str] = {}
        self._failure_by_process: dict[str, str] = {}
        self._warning_by_process: dict[str, str] = {}

        for key, (first, *effects) in groups.items():
            if first.cause is ProblemCause.NO_MASTER:
                self._no_master = key
            elif first.host:
                self._add_host(key, first, effects)
            elif first.namespec:
                for each in (first, *effects):
                    self._failure_by_process.setdefault(each.namespec, key)
                if first.warning:
                    self._warning_by_process.setdefault(first.namespec, key)

    def _add_host(self, key: str, host: Finding, effects: Sequence[Finding]) -> None:
        if host.warning and host.warning.code == "host_shut_down":
            self._shutdown_by_host[host.host] = key

        # A copy that was left behind on a lost host last week explains no restart today.
        is_stall = host.cause is ProblemCause.SUPERVISORD_DIED
        for name in _applications(each for each in effects if is_stall or each.is_moving):
            self._host_by_application.setdefault(name, key)

    def of(self, first: Finding) -> str:
        """Return the problem that has caused the problem with this first finding, or ''."""
        # The problem of a host that was shut down lists no processes that have stopped normally.
        if first.was_shut_down and self._shutdown_by_host:
            any_host = next(iter(self._shutdown_by_host.values()))
            return self._shutdown_by_host.get(first.address, any_host)

        if first.needs_master and self._no_master:
            return self._no_master

        # A client crashes, fails its check or waits while its database is down.
        for name in first.lacks:
            if name in self._failure_by_process:
                return self._failure_by_process[name]

        if not _is_being_repaired(first):
            return ""

        # While an application leaves a lost or stalled host, its programs wait for each other.
        if key := self._host_by_application.get(first.namespec.partition(":")[0]):
            return key

        # It is between two starts of a crash loop, or is restarted for a failed check.
        return self._warning_by_process.get(first.namespec, "")


def _grouped_by_cause(findings: Sequence[Finding]) -> dict[str, list[Finding]]:
    """Return the findings by the key of their problem. The first is the cause of the others."""
    first_by_host = {each.host: each for each in reversed(findings) if each.host}
    down = {each.namespec: each for each in findings if each.is_down}

    groups: dict[str, list[Finding]] = {}
    for finding in findings:
        # A blocked process leads to the one that blocks it, and a lost process to its host.
        root = _root(finding, down)
        root = first_by_host.get(root.lost_with or root.host, root)

        group = groups.setdefault(_key(root), [])
        begins_with_root = bool(group) and group[0].subject == root.subject
        if finding is root and not begins_with_root:
            group.insert(0, finding)
        else:
            group.append(finding)
    return groups


def _merged(problems: Sequence[Problem]) -> Problem:
    """Return one problem that stands for those which exceed the limit."""
    return Problem(
        key="other:more",
        cause=ProblemCause.OTHER,
        subject="",
        title=f"{len(problems)} more problems",
        reason="None is more serious than those above. Run 'supvisors status' to list them all.",
        warnings=tuple(warning for each in problems for warning in each.warnings),
        code="more",
    )


def other_problems(warnings: Iterable[Notice], prefix: str = "other") -> Iterator[Problem]:
    """Yield a problem of the cause "other" for each distinct warning. IDs start with `prefix`."""
    for key, each in by_id(dict.fromkeys(warnings)).items():
        reason = f"{each.hint[0].upper()}{each.hint[1:]}." if each.hint else ""
        problem = Problem(f"{prefix}:{key}", ProblemCause.OTHER, each.subject, each.title, reason)
        yield problem._replace(warnings=(each,), code=each.code, hint=each.hint)


def _root(finding: Finding, down: Mapping[str, Finding]) -> Finding:
    """Return the finding of the process whose failure explains this one, or else this one."""
    root = finding
    seen = set()
    while not root.lost_with and root.blocked_by in down:
        if root.blocked_by in seen:
            return finding
        seen.add(root.blocked_by)
        root = down[root.blocked_by]
    return root


def _severity(group: Sequence[Finding]) -> tuple[bool, int, bool, int, str]:
    # Last night's failed job must not hide a dead host, or the reason for an outage now.
    is_job = all(each.warning is not None and each.warning.code in JOB_CODES for each in group)
    worst = _worst(each.impact for each in group)

    # When one program moves its application, all others are down too. Only that one has a warning.
    first = group[0]
    return is_job, -_RANK[worst], _is_being_repaired(first), _ORDER[first.cause], first.subject


def _is_being_repaired(first: Finding) -> bool:
    """Return whether a problem is a process that has no warning, because it is about to start."""
    return bool(first.namespec) and first.warning is None


def _key(first: Finding) -> str:
    return f"{first.cause}:{first.subject.partition(':')[2]}".removesuffix(":")


def _applications(group: Iterable[Finding]) -> tuple[str, ...]:
    """Return the applications that still suffer from a problem."""
    names = (each.namespec for each in group if each.namespec and not each.has_moved)
    return tuple(sorted({name.partition(":")[0] for name in names}))


def _warnings(group: Iterable[Finding]) -> tuple[Notice, ...]:
    return tuple(each.warning.about(each.subject) for each in group if each.warning)


def _problem(group: Sequence[Finding], may_command: bool, caused_by: str) -> Problem:
    """Return the problem for findings of which the first is the cause of the others."""
    first = group[0]
    affected = sorted(
        (each for each in group if each.namespec),
        key=lambda each: (each.has_moved, -_RANK[each.impact], bool(each.blocked_by)),
    )

    offered = [*dict.fromkeys(each for found in affected for each in found.actions)][:ACTIONS_MAX]
    offered += dict.fromkeys(
        each for found in group if not found.namespec for each in found.actions
    )

    return Problem(
        _key(first),
        first.cause,
        first.subject,
        _title(first, affected),
        _sentence(first.reason),
        tuple(
            AffectedProcess(
                each.namespec, each.has_moved, each.address, each.reason, each.is_moving
            )
            for each in affected[:PROCESSES_MAX]
        ),
        max(0, len(affected) - PROCESSES_MAX),
        tuple(each for each in offered if may_command or each.command in _WITHOUT_MASTER),
        _warnings(group),
        first.warning.code if first.warning else first.cause.value,
        first.warning.hint if first.warning else "",
        _applications(group),
        caused_by,
    )


def _title(first: Finding, affected: Sequence[Finding]) -> str:
    """Return the title of a problem's cause, extended by its effect on the processes."""
    title = first.title

    # The cause is a process that still runs, as one that is unhealthy.
    own = [each for each in affected if each.subject == first.subject]
    if own and not first.is_down and first.address:
        title += f" on {first.address}" if len(own) == 1 else f" on {len(own)} hosts"

    # The cause is a host.
    lost = [each for each in affected if first.host and each.lost_with]
    if lost and first.cause is not ProblemCause.SUSPENDED:
        title += f": {_describe_lost(lost)}"

    if blocked := len(affected) - len(lost) - len(own):
        others = "1 other process is" if blocked == 1 else f"{blocked} other processes are"
        title += f"; {others} down as a result"
    return title


def _describe_lost(lost: Sequence[Finding]) -> str:
    """Return a phrase such as "2 processes moved, 1 did not" for the processes of a lost host."""
    moved = sum(each.has_moved for each in lost)
    moving = sum(each.is_moving for each in lost)
    unknown = sum(each.may_still_run for each in lost)
    left = len(lost) - moved - moving - unknown
    counts = [
        (moved, "moved"),
        (moving, "is moving" if moving == 1 else "are moving"),
        (left, "did not" if moved and not moving else "did not move"),
        (unknown, "may still run"),
    ]

    # Only the first part has the noun.
    (count, text), *rest = (part for part in counts if part[0])
    first = f"{count} {'process' if count == 1 else 'processes'} {text}"
    return ", ".join([first, *(f"{count} {text}" for count, text in rest)])


def _sentence(phrase: str) -> str:
    is_word = phrase.partition(" ")[0] in _OPENINGS
    return f"{phrase[0].upper()}{phrase[1:]}." if is_word else f"{phrase}."
