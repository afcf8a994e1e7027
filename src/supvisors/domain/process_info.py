"""What a host reports about one of its processes."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from supvisors.domain.immutable import immutable
from supvisors.domain.model import NO_EXIT, ExitFacts, ProcessState, namespec
from supvisors.domain.runs import (
    BY_NOTHING,
    CauseCode,
    LoadedRules,
    ProcessCause,
    ProgramKind,
    StartMode,
)


@dataclass(frozen=True, slots=True)
class Timing:
    """The options with which Supervisor starts, restarts and stops a program.

    Attributes:
        startsecs: how many seconds it must run to count as started.
        startretries: how often Supervisor retries a failed start.
        stopwaitsecs: how many seconds Supervisor waits during a stop before it sends SIGKILL.
        priority: Supervisor starts programs with a lower value earlier, and stops them later.
        has_autorestart: its `autorestart` is `true` or `unexpected`.
    """

    startsecs: int = 1
    startretries: int = 3
    stopwaitsecs: int = 10
    priority: int = 999
    has_autorestart: bool = True


DEFAULT_TIMING: Final = Timing()
_ENDED_STATES: Final = frozenset({ProcessState.EXITED, ProcessState.BACKOFF, ProcessState.FATAL})


@immutable
class ProcessInfo:
    """A supervisord's report on the current state of one of its processes.

    Attributes:
        group: the name of the application.
        name: the name of the process within the application.
        expected: False only if it is EXITED with an unexpected exit code.
        pid: the process ID, or 0 if there is none.
        event_ns: the POSIX time of its last event, or 0 if there has been none.
        exit: how its last run ended; None if it has not exited since supervisord started.
        why: the cause of its last start or stop. An exit does not change it; see `cause`.
        restarts: the number of automatic restarts since it was last started in another way.
        again: it is EXITED, and Supervisor is about to restart it automatically.
        timing: its configured timing options.
        index: `process_num` minus `numprocs_start`, or None if its name does not use `process_num`.
        program: the name in its `[program:x]` section, or '' if that is not known.
        has_log: some of its output goes to a file, so `supvisors tail` can show it.
        start_mode: how its section lets it start, or None if that is not known.
        digest: identifies the loaded definition of its group, or is '' if that is not known. It
            could confirm the guess of a password, so no message or query shows it.
        floating_ip: the floating address that it holds while it runs, or ''.
        rules: None if only the cluster's rules apply, as for an application with XML rules.
        can_suspend: a signal from its supervisord would halt its work, unlike that of `docker run`.
    """

    group: str
    name: str
    state: ProcessState
    expected: bool = True
    pid: int = 0
    event_ns: int = 0
    exit: ExitFacts | None = None
    why: ProcessCause = BY_NOTHING
    restarts: int = 0
    again: bool = False
    timing: Timing = DEFAULT_TIMING
    index: int | None = None
    program: str = ""
    has_log: bool = True
    kind: ProgramKind = ProgramKind.SERVER
    start_mode: StartMode | None = None
    digest: str = field(default="", repr=False)
    floating_ip: str = ""
    rules: LoadedRules | None = None
    can_suspend: bool = True

    @property
    def namespec(self) -> str:
        return namespec(self.group, self.name)

    def cause(self, may_exit: Callable[[ProcessInfo], bool]) -> ProcessCause:
        """Return the cause of its state: its own exit, or else its last start or stop.

        Args:
            may_exit: the method of its `ProcessRule`.
        """
        if self.state not in _ENDED_STATES:
            return self.why
        is_start = self.state is not ProcessState.EXITED
        ended = self.exit or NO_EXIT
        if ended.signal is not None:
            text = f"it was killed by signal {ended.signal}"
        elif ended.code is not None:
            text = f"it exited {'too quickly, ' if is_start else ''}with exit code {ended.code}"
        else:
            text = ended.spawn_error or ("it was not spawned" if is_start else "it exited")
        if is_start:
            return ProcessCause(CauseCode.CRASH, f"failed to start: {text}")
        has_completed = self.expected and may_exit(self)
        return ProcessCause(CauseCode.COMPLETED if has_completed else CauseCode.CRASH, text)


@dataclass(frozen=True, slots=True)
class Transition:
    """One state change of a process on one host.

    Attributes:
        at_ns: the POSIX time of the change, on that host's clock.
        before: the previous state, or None if it is unknown.
        why, details: a human-readable cause, and `ProcessCause.details`.
    """

    at_ns: int
    address: str
    before: ProcessState | None
    after: ProcessState
    why: str
    details: str = ""
