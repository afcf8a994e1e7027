"""A diagnosis: its warning, its cause, its subject, its effect and the commands that help.

The diagnoses of hosts and processes produce findings. `core/explain/health.py` derives the health
status and the grouped problems from them, so neither depends on the text of a warning.
"""

from __future__ import annotations

from enum import StrEnum
from typing import NamedTuple

from supvisors.domain.model import HealthLevel
from supvisors.domain.notice import Notice


class ProblemCause(StrEnum):
    """The kind of a problem. Problems with the same effect are listed in this order."""

    NO_MASTER = "no_master"
    SUSPENDED = "suspended"
    HOST_DOWN = "host_down"
    SUPERVISORD_DIED = "supervisord_died"
    AGENT_DOWN = "agent_down"
    CONFLICT = "conflict"
    PROCESS_FAILED = "process_failed"
    CRASH_LOOP = "crash_loop"
    UNHEALTHY = "unhealthy"
    STOP_OVERDUE = "stop_overdue"
    HOST_JOINING = "host_joining"
    APPLICATION_SPLIT = "application_split"
    OTHER = "other"


class Action(NamedTuple):
    """A command of the API that would help, with its parameters as pairs of name and value."""

    label: str
    command: str
    params: tuple[tuple[str, str], ...] = ()


def action(label: str, command: str, **params: str) -> Action:
    """Return an `Action` with the given parameters."""
    return Action(label, command, tuple(params.items()))


class Finding(NamedTuple):
    """One fact that an operator should know about the cluster, a host or a process.

    Attributes:
        warning: its entry among the warnings, or None if it needs none, as for a finished move.
        subject: "host:NAME", "process:NAMESPEC", "application:NAME", or '' for the cluster.
        title: a short statement, such as "alpha is down".
        reason: the cause, without a hint. It refers to a process as "it", not by its name.
        impact: the best health status that the cluster, and a process's application, can have.
        address: for a process, the host concerned, or ''.
        is_down: the process should run, and runs nowhere.
        lost_with: the host that is down and on which the process ran, the host that has suspended
            it, or ''.
        has_moved: the process has been started on another host since.
        is_moving: the process is about to be started on another host.
        may_still_run: the process's host is unreachable, and has not been declared lost.
        blocked_by: the namespec of the process whose failure keeps this one down, or ''.
        lacks: the namespecs of the processes that it requires, and that are not ready.
        was_shut_down: the process has stopped because its supervisord was shut down.
        needs_master: the process is down without having failed or been stopped by an operator.
    """

    warning: Notice | None
    cause: ProblemCause = ProblemCause.OTHER
    subject: str = ""
    title: str = ""
    reason: str = ""
    impact: HealthLevel = HealthLevel.HEALTHY
    actions: tuple[Action, ...] = ()
    address: str = ""
    is_down: bool = False
    lost_with: str = ""
    has_moved: bool = False
    is_moving: bool = False
    may_still_run: bool = False
    blocked_by: str = ""
    lacks: tuple[str, ...] = ()
    was_shut_down: bool = False
    needs_master: bool = False

    @property
    def host(self) -> str:
        """The host that is the subject, or ''."""
        kind, _, name = self.subject.partition(":")
        return name if kind == "host" else ""

    @property
    def namespec(self) -> str:
        """The process that is the subject, or ''."""
        kind, _, name = self.subject.partition(":")
        return name if kind == "process" else ""
