"""Suppresses repeated notifications about an application while one of its programs keeps failing.

The cluster retries a failed service without a limit, and may restart its whole application each
time. A hook then receives each state of a process or application once. Repeats are counted, and the
latest one is sent with that count when the state has stopped changing.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec
from msgspec.structs import replace

from supvisors.config.hooks import HookSettings
from supvisors.domain.model import Body, HealthState, HealthStatus, ProcessState, ProcessStatus
from supvisors.web.feed.messages import Subject, subject_of
from supvisors.web.hooks.notification import Notification, id_of, matches_hook

#: A process keeps failing after this many failures, each within `FAILURE_GAP_MS` of the previous.
FAILURES_MIN: Final = 5
#: This exceeds the longest pause between two attempts, which is ten minutes.
FAILURE_GAP_MS: Final = 15 * 60_000
#: How long a state must last to be reported. The time doubles after each such report, until it
#: exceeds the pause between two attempts. After `SETTLE_MAX_MS`, repeats are counted from zero.
SETTLE_MS: Final = 60_000
SETTLE_MAX_MS: Final = 60 * 60_000


class RecentFailures:
    """Counts the consecutive failures of each process on all hosts. Times are Unix times in ms."""

    def __init__(self) -> None:
        #: The number of failures and the time of the last one, by application and namespec.
        self._counts: dict[str, dict[str, tuple[int, int]]] = {}
        self._down: set[str] = set()
        #: The processes with health checks, for which even an expected exit is a failure.
        self._checked: set[str] = set()

    def observe(self, now_ms: int, body: Body) -> None:
        """Count a status if it reports a new failure."""
        subject = subject_of(body)
        application, process = subject.application, subject.process
        has_failed = False
        if isinstance(body, HealthStatus):
            self._checked.add(process)
            has_failed = body.state is HealthState.UNHEALTHY
        elif isinstance(body, ProcessStatus):
            is_down = body.state is ProcessState.FATAL or (
                body.state is ProcessState.EXITED
                and (not body.expected_exit or process in self._checked)
            )
            has_failed = is_down and process not in self._down
            (self._down.add if is_down else self._down.discard)(process)
        if has_failed:
            counts = self._recent(now_ms, application)
            counts[process] = counts.get(process, (0, 0))[0] + 1, now_ms
            self._counts[application] = counts

    def is_damped(self, now_ms: int, subject: Subject) -> bool:
        """Return whether repeats about a subject are suppressed.

        The first failures of a process are reported even if another one keeps failing.
        """
        counts = self._recent(now_ms, subject.application)
        relevant = [counts[subject.process]] if subject.process in counts else counts.values()
        return any(count >= FAILURES_MIN for count, _ in relevant)

    def _recent(self, now_ms: int, application: str) -> dict[str, tuple[int, int]]:
        counts = self._counts.get(application, {})
        return {name: each for name, each in counts.items() if now_ms < each[1] + FAILURE_GAP_MS}


class Repeats(msgspec.Struct):
    """The notifications of one hook about one subject, since its damping began.

    Attributes:
        latest: the latest notification, even if the hook's filters exclude it.
        states: the states that the hook has received.
        suppressed: the number of notifications that no message has accounted for yet.
    """

    latest: Notification
    states: set[str] = set()
    suppressed: int = 0
    is_announced: bool = False
    settle_ms: int = SETTLE_MS


class Damper:
    """Selects the notifications for one hook.

    Args:
        repeats: the state by subject, which the caller saves across restarts.
    """

    def __init__(
        self, hook: HookSettings, repeats: dict[str, Repeats], failures: RecentFailures
    ) -> None:
        self._hook = hook
        self._repeats = repeats
        self._failures = failures

    def select(self, now_ms: int, notification: Notification) -> Notification | None:
        """Return the message to send, or None if the notification is filtered out or suppressed."""
        subject = notification.subject
        host = subject.addresses if subject.header == "health" else ()
        key = " ".join((subject.header, subject.process or subject.application, *host))
        is_match = matches_hook(self._hook, notification)
        # Alerts limit their own repeats, because a new outage must never be suppressed.
        if notification.alert:
            return notification if is_match else None

        # A hook for RUNNING alone follows a program's location, for example to update DNS.
        is_damped = self._hook.state != ("RUNNING",) and self._failures.is_damped(now_ms, subject)
        if is_match and is_damped:
            self._repeats.setdefault(key, Repeats(notification))
        if (repeats := self._repeats.get(key)) is None:
            return notification if is_match else None
        repeats.latest = notification
        if not is_match:
            return None
        # An application stays RUNNING when a required program fails.
        is_major = notification.data.get("body", {}).get("major_failure")
        state = f"{subject.state} major_failure" if is_major else subject.state
        if is_damped and state in repeats.states:
            if repeats.is_announced:
                repeats.suppressed += 1
                return None
            repeats.is_announced = True
            note = f"a program of {subject.application} keeps failing; repeats are suppressed"
            return replace(notification, text=f"{notification.text} [{note}]")
        repeats.states.add(state)
        return _with_count(notification, repeats, 1 + repeats.suppressed)

    def settled(self, now_ms: int) -> Iterator[Notification]:
        """Yield the latest state of each subject that has stopped changing since a suppression."""
        for key, repeats in list(self._repeats.items()):
            latest = repeats.latest
            age_ms = now_ms - latest.t
            is_over = age_ms >= SETTLE_MAX_MS or not self._failures.is_damped(
                now_ms, latest.subject
            )
            if is_over:
                del self._repeats[key]
            if repeats.suppressed and (is_over or age_ms >= repeats.settle_ms):
                repeats.settle_ms *= 2
                if not matches_hook(self._hook, latest):
                    subject = latest.subject._replace(header="summary")
                    latest = replace(latest, id=id_of("summary", latest.id), subject=subject)
                yield _with_count(latest, repeats, repeats.suppressed)


def _with_count(notification: Notification, repeats: Repeats, count: int) -> Notification:
    """Return a notification that accounts for the suppressed ones, and reset their number."""
    if not repeats.suppressed:
        return notification
    text = f"{notification.text} [{repeats.suppressed} repeated notification(s) were suppressed]"
    repeats.suppressed = 0
    return replace(notification, text=text, count=count)
