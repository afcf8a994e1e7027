"""Computes the health status of the cluster and its applications, and groups problems by cause.

The functions are pure and read only a `ClusterView`. Their cost grows with the number of
applications, findings and starts in progress. Warnings of the cause "other" may differ between
hosts, so they do not affect the health status, except for an HTTP server that does not answer.
See docs/health-status.md.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from supvisors.core.cluster.system_state import ENDING
from supvisors.core.findings import Action, Finding, ProblemCause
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
from supvisors.domain.notice import HTTP_NOT_ANSWERING, JOB_CODES, Notice, by_id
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
    reporting = {each.address_name for each in view.addresses if each.state is AddressState.RUNNING}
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
    """Return the problems of the cluster, the worst first. Each warning is in exactly one."""
    diagnosed = [each for each in view.findings if each.cause is not ProblemCause.OTHER]
    ranked = sorted(_grouped_by_cause(diagnosed), key=_severity)
    may_command = view.master is not None and view.has_quorum and view.supvisors.state not in ENDING

    # The groups beyond the limit will be merged, so only their warnings are needed.
    problems = [_problem(group, may_command) for group in ranked[:PROBLEMS_MAX]]
    for group in ranked[PROBLEMS_MAX:]:
        problems.append(Problem("", ProblemCause.OTHER, "", "", "", warnings=_warnings(group)))

    covered = set(_warnings(diagnosed))
    problems += other_problems(each for each in view.notices if each not in covered)

    if len(problems) <= PROBLEMS_MAX:
        return tuple(problems)
    return (*problems[: PROBLEMS_MAX - 1], _merged(problems[PROBLEMS_MAX - 1 :]))


def _grouped_by_cause(findings: Sequence[Finding]) -> list[list[Finding]]:
    """Return groups of findings, in each of which the first is the cause of the others."""
    first_by_host = {each.host: each for each in reversed(findings) if each.host}
    down = {each.namespec: each for each in findings if each.is_down}

    groups: dict[tuple[ProblemCause, str], list[Finding]] = {}
    for finding in findings:
        # A blocked process leads to the one that blocks it, and a lost process to its host.
        root = _root(finding, down)
        root = first_by_host.get(root.lost_with or root.host, root)

        group = groups.setdefault((root.cause, root.subject), [])
        begins_with_root = bool(group) and group[0].subject == root.subject
        if finding is root and not begins_with_root:
            group.insert(0, finding)
        else:
            group.append(finding)
    return list(groups.values())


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


def _severity(group: Sequence[Finding]) -> tuple[bool, int, int, str]:
    is_job = all(each.warning is not None and each.warning.code in JOB_CODES for each in group)
    worst = _worst(each.impact for each in group)
    return is_job, -_RANK[worst], _ORDER[group[0].cause], group[0].subject


def _warnings(group: Iterable[Finding]) -> tuple[Notice, ...]:
    return tuple(each.warning.about(each.subject) for each in group if each.warning)


def _problem(group: Sequence[Finding], may_command: bool) -> Problem:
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
        f"{first.cause}:{first.subject.partition(':')[2]}".removesuffix(":"),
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
        tuple(sorted({e.namespec.partition(":")[0] for e in affected if not e.has_moved})),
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
