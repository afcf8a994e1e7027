"""The state that all diagnoses of processes read, and the parts that their findings share."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final, Protocol

from supvisors.core.clock import NS_PER_S
from supvisors.core.explain import stays, texts
from supvisors.core.findings import Action, Finding, ProblemCause
from supvisors.core.protocol.records import CauseKind
from supvisors.core.reconciler.model import IN_PROGRESS, Cluster, Reason, SlotOutcome
from supvisors.core.shared import Shared
from supvisors.core.state import crash_loop
from supvisors.core.state.address import Address
from supvisors.core.state.process import Process
from supvisors.core.view import SlotStatus
from supvisors.domain.model import ApplicationStatus, HealthLevel, application_of
from supvisors.domain.notice import Notice, format_duration

#: The causes of a start that repairs a failure.
REPAIRS: Final = frozenset(
    {
        CauseKind.CRASH,
        CauseKind.AUTORESTART,
        CauseKind.HOST_LOST,
        CauseKind.HOST_SHUT_DOWN,
        CauseKind.HOST_RETURNED,
        CauseKind.HOME_FAILED,
        CauseKind.SELF_FENCE,
        CauseKind.SUPERVISORD_DIED,
        CauseKind.FAILURE_RESTARTS_APPLICATION,
    }
)
QUIT_REASON: Final = (
    "it has exited with an expected code, but it is required and not a wait_exit job"
)


class SlotViews(Protocol):
    """Read access to the state of programs, as needed to compute warnings about processes."""

    is_current: bool

    def cluster(self) -> Cluster: ...

    def outcomes(self, namespec: str) -> list[SlotOutcome]: ...

    def irregular(self) -> set[Process]: ...

    def split_applications(self) -> Iterator[tuple[str, list[str]]]: ...

    def unready_programs(self, entry: str) -> list[str]: ...

    def status(self, cluster: Cluster, outcome: SlotOutcome) -> SlotStatus: ...


class Evidence:
    """Gives the diagnoses read access to the hosts, the processes and the reconciler's outcomes."""

    def __init__(self, shared: Shared, views: SlotViews) -> None:
        self.clock = shared.clock
        self.addresses = shared.addresses
        self.processes = shared.processes
        self.views = views
        self._publisher = shared.publisher

    def applications(self) -> dict[str, ApplicationStatus]:
        """Return the published statuses by name."""
        return {each.application_name: each for each in self._publisher.applications()}

    def impact(self, process: Process, application: ApplicationStatus | None) -> HealthLevel:
        """Return the health status of an application while one of its processes does not serve."""
        is_required = process.managed and process.effective_rule.required
        if self.processes.rule_of(process.group).operational_status:
            is_required = application is not None and application.major_failure
        return HealthLevel.DOWN if is_required else HealthLevel.DEGRADED

    def has_quit(self, outcome: SlotOutcome) -> bool:
        """Return whether a required program that is no job has exited with an expected code.

        Many servers do so when they are killed, and nothing restarts them. The states of the
        specification, and `operational_status`, do not count this as a failure.
        """
        rule = outcome.slot.rule
        application = self.processes.rule_of(application_of(outcome.slot.namespec))
        is_server = rule.required and rule.start_sequence > 0 and not rule.completes_once
        has_exited = outcome.status.reason is Reason.COMPLETED
        return has_exited and is_server and not application.operational_status

    def is_in_progress(self, outcomes: Sequence[SlotOutcome]) -> bool:
        return self.views.is_current and any(o.status.state in IN_PROGRESS for o in outcomes)

    def state(self, process: Process) -> str:
        """Return the state of a process, and for how long it has had it if that is known."""
        address = process.newest
        assert address is not None, f"no host has {process.namespec}"
        assert process.status is not None, f"{process.namespec} has no status"
        state = process.status.state.name
        lost = process.forced.get(address)
        if lost is not None:
            return f"{state} for {format_duration((self.clock.wall_ns - lost.since_ns) / NS_PER_S)}"
        event_ns = process.infos[address].event_ns
        return (
            f"{state} for {format_duration(self.age_s(address, event_ns))}" if event_ns else state
        )

    def running_s(self, process: Process, address: Address) -> float:
        """Return for how long a process has been RUNNING, even if its host's clock was set back."""
        age_s = self.age_s(address, process.infos[address].event_ns)
        if age_s < -crash_loop.RECOVERY_MIN_S:  # the step may have preceded this agent
            return math.inf
        now = self.clock.now
        return max(age_s, now - self.processes.received_s.get((process, address), now))

    def age_s(self, address: Address, timestamp_ns: int) -> float:
        """Return the age of a timestamp that was taken with the clock of a host."""
        return (self.clock.wall_ns - timestamp_ns) / NS_PER_S + address.ahead_ms / 1000


def about(
    process: Process,
    cause: ProblemCause,
    title: str,
    warning: Notice | None,
    reason: str,
    address: str = "",
    actions: Sequence[Action] = (),
) -> Finding:
    """Return a finding that degrades a process's application. `title` follows its name."""
    name = process.namespec
    subject = f"process:{name}"
    impact = HealthLevel.DEGRADED
    return Finding(warning, cause, subject, f"{name} {title}", reason, impact, (*actions,), address)


def keeps_failing(cluster: Cluster, outcome: SlotOutcome) -> Notice:
    """Return a warning whose ID is the same during and between all attempts, so that it lasts."""
    slot = outcome.slot
    name = slot.namespec
    where = f" on {slot.replica}" if slot.replica else ""
    error = texts.last_error(slot)
    title = f"{name} keeps failing{where}, and the cluster keeps trying to start it{error}"
    hint = f"run 'supvisors why {name}' to see the error on each host and the next attempt"
    return with_outlook(Notice("keeps_failing", title, hint, slot.replica), cluster, outcome)


def with_outlook(warning: Notice, cluster: Cluster, outcome: SlotOutcome | None) -> Notice:
    """Add whether and when a failing program leaves its host, and how to change that."""
    return replace(
        warning,
        title=stays.with_outlook(warning.title, cluster, outcome),
        hint=stays.with_choices(warning.hint, cluster, outcome),
    )


def outcome_on(host: str, outcomes: Sequence[SlotOutcome]) -> SlotOutcome | None:
    """Return the outcome whose current or last run is on a host, or None."""
    for outcome in outcomes:
        if outcome.slot.run is not None and outcome.slot.run.address == host:
            return outcome
    return None


def has_failure(application: ApplicationStatus | None) -> bool:
    """Return whether an application has a major or a minor failure."""
    return application is not None and (application.major_failure or application.minor_failure)
