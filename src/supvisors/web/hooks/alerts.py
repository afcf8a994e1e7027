"""Keeps the receivers' alerts in agreement with the cluster's alarms and warnings.

An *alert* is the series of messages about one problem. Every host records the last message that a
hook's receiver should have for each alert, and compares it with the present condition. The notifier
sends the differences. The other hosts only record them, so that each can be the next notifier.

A host *owns* the alerts that were open while it was the notifier. It may have been cut off, so that
no other host knows of them. When it follows another master, it therefore corrects each of its
alerts once, and leaves it to that master when it has nothing left to deliver. That is unnecessary
for an alert that all hosts have recorded, whose end any master sends.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from itertools import islice
from typing import Final

import msgspec

from supvisors.api.control_socket import ClusterSummary
from supvisors.config.hooks import HookSettings
from supvisors.domain.model import AddressState, AlarmState, AlarmStatus, Body
from supvisors.domain.notice import PROBLEM_OF_PHASE, format_duration, without_hint
from supvisors.domain.patterns import OWN_GROUPS
from supvisors.web.feed.messages import Subject, subject_of
from supvisors.web.hooks import conditions
from supvisors.web.hooks.audience import opens_alert
from supvisors.web.hooks.conditions import NO_MASTER_ALERT, About, Condition
from supvisors.web.hooks.damping import FAILURE_GAP_MS, FAILURES_MIN
from supvisors.web.hooks.notification import Notification, id_of
from supvisors.wire import body_as_dict
from supvisors.wire.sync.cluster import Cluster

#: A warning is reported once it has lasted `RAISE_MS`, and resolved once it has been absent for
#: `CLEAR_MS`. A restart of the agent or the HTTP server takes less time.
RAISE_MS: Final = 3_000
CLEAR_MS: Final = 10_000
#: While all applications are paused, a warning about a host or the master must last this long.
PAUSED_RAISE_MS: Final = 15 * 60_000
#: At most this many alerts are ended in case a missing host has opened them.
PRESUMED_ALERTS_MAX: Final = 50
#: The notifier has sent a change within this time after another host has seen it.
SENDING_MS: Final = 2_000
#: Every HTTP server has recorded a state that it has observed for this long.
RECORDING_MS: Final = RAISE_MS + SENDING_MS
#: How long the record of an ended alert is kept.
KEEP_MS: Final = 24 * 3600_000
_ENDED: Final = ""
_SEVERITY: Final = {"RAISED": 1, "DEGRADED": 1, "DOWN": 2}


class Alert(msgspec.Struct):
    """The last message that the receivers should have about one problem.

    Attributes:
        state: that of the condition, or '' after its end.
        began_ms: when this host first saw the problem, or 0 if it has not seen it.
        lasted_ms: after its end, how long the problem lasted.
        event_s: the time of the application's last process event before the message.
        is_in_doubt: the notifier was lost, and may not have sent the message.
        is_known_to_all: all hosts have seen this state, and this host has nothing left to deliver.
        is_provisional: this host had no master when it queued the message, and may withdraw it.
        repeat_count: how many times in a row the same `failed_process` has made the state worse.
        longest_recovery_ms: the longest improvement between those times.
    """

    state: str = _ENDED
    text: str = ""
    code: str = ""
    about: About = About()
    changed_ms: int = 0
    began_ms: int = 0
    lasted_ms: int = 0
    message_id: str = ""
    event_s: int = 0
    is_own: bool = False
    is_in_doubt: bool = False
    is_known_to_all: bool = False
    is_provisional: bool = False
    application: str = ""
    failed_process: str = ""
    repeat_count: int = 0
    longest_recovery_ms: int = 0

    def change(self, now_ms: int, condition: Condition, since_ms: int) -> None:
        """Record a new state, which has been observed since `since_ms`."""
        if _is_worse(condition.state, self.state):
            lasted_ms = now_ms - self.changed_ms
            if (
                self.failed_process
                and condition.failed_process == self.failed_process
                and lasted_ms < FAILURE_GAP_MS
            ):
                self.repeat_count += 1
                self.longest_recovery_ms = max(self.longest_recovery_ms, lasted_ms)
            else:
                self.failed_process = condition.failed_process
                self.repeat_count = 0
                self.longest_recovery_ms = 0

        if self.state == _ENDED:
            self.began_ms = since_ms
        self.lasted_ms = since_ms - self.began_ms if self.began_ms else 0

        self.text = condition.text
        if (self.state, condition.state) == ("DOWN", "DEGRADED"):
            name = condition.application
            self.text = f"{name} serves again, but{condition.text.removeprefix(name)}"

        self.state = condition.state
        self.code = condition.code
        self.about = condition.about
        self.application = condition.application
        self.changed_ms = now_ms
        self.is_known_to_all = False


class AlertWatch:
    """Produces one hook's notifications about alarms and warnings. Times are Unix times in ms.

    Args:
        alerts: the records by ID, which the caller saves whenever `revision` has changed.
        timestamp_of: returns a timestamp of a change that is equal on all hosts, or 0.

    Attributes:
        has_backlog: the hook has messages to deliver. The caller keeps it up to date.
    """

    def __init__(
        self,
        cluster: Cluster,
        hook: HookSettings,
        alerts: dict[str, Alert],
        timestamp_of: Callable[[Body], int],
    ) -> None:
        self.revision = 0
        self.has_backlog = False
        self._cluster = cluster
        self._hook = hook
        self._alerts = alerts
        self._timestamp_of = timestamp_of
        #: For each alert, the state of its condition and since when it has been observed.
        self._observed: dict[str, tuple[str, int]] = {}
        self._previous_summary = ClusterSummary()
        #: The notifier at the last comparison that had one, or ''.
        self._notifier = ""

    def lose_notifier(self, last_seen_ms: int) -> None:
        """Record that the notifier may not have sent the latest changes."""
        for key, alert in self._alerts.items():
            if alert.is_own:
                self._observed.pop(key, None)
            elif alert.changed_ms >= last_seen_ms - SENDING_MS:
                alert.is_in_doubt = True

    def claim(self, now_ms: int, summary: ClusterSummary) -> None:
        """Take ownership of the current alerts, which no host sent while this notifier was down."""
        for alert in self._alerts.values():
            alert.is_known_to_all = False
        for key in self._present(summary):
            self._alerts.setdefault(key, Alert(changed_ms=now_ms)).is_own = True

    def presume_alerts(self, now_ms: int, summary: ClusterSummary) -> None:
        """Prepare ends for the alerts of a host that has disappeared while this server was down.

        The last host of a cluster that is shut down reports the loss of the others, and may not
        boot again. No other host has a record of those alerts.
        """
        # Only the master sends the ends below, and it may know nothing of this host's other alerts.
        for alert in self._alerts.values():
            alert.is_known_to_all = False
            alert.is_own |= alert.state != _ENDED

        presumed = islice(self._alerts_without_master(summary), PRESUMED_ALERTS_MAX)
        for key, code, about in presumed:
            message_id = id_of(key.partition(":")[0], key, _ENDED, now_ms)
            alert = Alert(code=code, about=about, changed_ms=now_ms, message_id=message_id)
            if key not in self._alerts or self._alerts[key].state == _ENDED:
                self._alerts[key] = msgspec.structs.replace(alert, is_in_doubt=True)
        self.revision += 1

    def _alerts_without_master(self, summary: ClusterSummary) -> Iterator[tuple[str, str, About]]:
        """Yield the ID, code and subject of each alert that a lone host could have opened."""
        hook = self._hook
        lone = {NO_MASTER_ALERT: Condition("RAISED", "", code="no_quorum")}
        for host, status in self._cluster.addresses.items():
            if status.state in (AddressState.RUNNING, AddressState.CHECKING):
                lost = Condition("RAISED", "", code="host_silent", about=About(addresses=(host,)))
                lone[conditions.host_alert_id(host)] = lost

        others = frozenset({summary.address})
        for name in sorted(self._cluster.applications.keys() - OWN_GROUPS.keys()):
            lone[f"alarm:{name}"] = Condition(
                "DOWN", "", name, about=About((name,)), caused_by=others
            )

        for key, condition in lone.items():
            if key.partition(":")[0] in hook.on and opens_alert(hook, key, condition, summary):
                yield key, condition.code, condition.about

    def may_be_outdated(self, notification: Notification) -> bool:
        """Return whether a queued message must wait, because another host may have superseded it.

        After an outage of the receiver, the old message of a former notifier would otherwise arrive
        after the master's newer one, and reopen an incident. The wait ends with a message that
        replaces it, or when its state is observed again.
        """
        alert = self._alerts.get(notification.alert)
        if alert is None or not alert.is_own:
            return False
        if not self._notifier:
            return True

        observed, _ = self._observed.get(notification.alert, (alert.state, 0))
        return self._notifier != self._previous_summary.address and observed != alert.state

    def compare(
        self, now_ms: int, summary: ClusterSummary, notifier: str, paused: Collection[str]
    ) -> Iterator[Notification]:
        """Update the records, and yield the notifications that this host must send."""
        current = dict(self._conditions(summary, paused))
        self._observe(now_ms, current, summary, notifier)
        if not notifier:
            return
        self._notifier = notifier

        if current and conditions.sees_cluster(summary):
            self._update_known_to_all(current, is_notifier=notifier == summary.address)

        for key, condition in current.items():
            alert = self._alerts.setdefault(key, Alert())
            was_open = alert.state != _ENDED
            saved = alert.state, alert.is_own
            if notifier == summary.address:
                must_send = self._lead(now_ms, key, condition)
            else:
                must_send = self._follow(now_ms, key, condition, summary)
            if must_send:
                alert.is_known_to_all = False
                alert.is_provisional = not conditions.sees_cluster(summary)
                yield msgspec.structs.replace(
                    _notification(key, alert, self._cluster),
                    hook=self._hook.name,
                    is_first=not was_open,
                    is_provisional=alert.is_provisional,
                )

            if (alert.state, alert.is_own) != saved:
                self.revision += 1
            if alert.state == _ENDED and now_ms >= alert.changed_ms + KEEP_MS:
                del self._alerts[key]

    def _observe(
        self, now_ms: int, current: Mapping[str, Condition], summary: ClusterSummary, notifier: str
    ) -> None:
        """Record since when each condition has had its state."""
        is_following = conditions.sees_cluster(summary) and notifier != summary.address
        has_joined = is_following and not conditions.sees_cluster(self._previous_summary)
        self._previous_summary = summary

        before = self._observed
        self._observed = {}
        for key, condition in current.items():
            state, since_ms = before.get(key, (None, now_ms))
            since_ms = min(since_ms, now_ms) if state == condition.state else now_ms

            # An alert is left only to a master that has had the time to see its problem too.
            if has_joined and key in self._alerts and self._alerts[key].is_own:
                since_ms = now_ms
            self._observed[key] = condition.state, since_ms

    def _update_known_to_all(self, current: Mapping[str, Condition], *, is_notifier: bool) -> None:
        begin_ms, end_ms = conditions.period_with_all_servers(self._cluster)
        for key in current.keys() & self._alerts.keys():
            alert = self._alerts[key]
            condition = current[key]
            was_known = alert.is_known_to_all

            # The other hosts may record a change that this notifier is still holding back.
            if condition.state != alert.state and is_notifier:
                alert.is_known_to_all = False

            is_shared = condition.is_shared and not condition.is_recovering
            is_settled = condition.state == alert.state and is_shared
            is_delivered = not (self.has_backlog or alert.is_provisional)
            since_ms = max(begin_ms, self._observed[key][1])
            if is_settled and is_delivered and since_ms + RECORDING_MS < end_ms:
                alert.is_known_to_all = True

            if alert.is_known_to_all != was_known:
                self.revision += 1

    def _present(self, summary: ClusterSummary) -> dict[str, Condition]:
        found = {}
        if "warnings" in self._hook.on:
            found = conditions.warning_conditions(summary)
        if "alarm" in self._hook.on:
            for name, alarm in self._cluster.alarms.items():
                # An alarm outlasts its cause by a moment, for example after a quick failover.
                recent = (summary, self._previous_summary)
                source = next((e for e in recent if conditions.problems_of(name, e)), summary)
                found[f"alarm:{name}"] = conditions.alarm_condition(alarm, source)
        return found

    def _conditions(
        self, summary: ClusterSummary, paused: Collection[str]
    ) -> Iterator[tuple[str, Condition]]:
        """Yield the condition of each alert about which this host can make a statement now."""
        if not summary.agent:
            return

        # A host that is cut off loses sight of problems, which is no sign of a recovery.
        sees_cluster = conditions.sees_cluster(summary)
        present = self._present(summary)
        for key, condition in present.items():
            state = self._alerts[key].state if key in self._alerts else _ENDED
            if state == _ENDED and not opens_alert(self._hook, key, condition, summary):
                continue
            is_better = _is_worse(state, condition.state)
            if condition.application not in paused and (sees_cluster or not is_better):
                yield key, condition
        if not sees_cluster:
            return

        held = set(conditions.unrecovered(summary, self._alerts))
        for key, alert in self._alerts.items():
            # The false alarm of a host that was cut off must not last for the whole pause.
            is_paused = alert.application in paused and not alert.is_provisional
            if key not in present and key not in held and not is_paused:
                yield key, Condition(_ENDED, alert.text, code=alert.code, about=alert.about)

    def _lead(self, now_ms: int, key: str, condition: Condition) -> bool:
        """Update a record on the notifier, and return whether to send it."""
        alert = self._alerts[key]
        has_changed = self._update(now_ms, key, condition)

        # An end must not be repeated when the problem is back.
        is_outdated = alert.state == _ENDED and condition.state != _ENDED
        must_send = has_changed or (alert.is_in_doubt and not is_outdated)
        if must_send or alert.state != _ENDED:
            alert.is_own = True
            alert.is_in_doubt = False
        return must_send

    def _follow(self, now_ms: int, key: str, condition: Condition, summary: ClusterSummary) -> bool:
        """Update a record while another host is the notifier, and return whether to send it."""
        alert = self._alerts[key]
        alert.is_in_doubt = False
        if alert.is_known_to_all:
            alert.is_own = False
        if not alert.is_own:
            if condition.is_shared:
                self._update(now_ms, key, condition)
            return False

        # The master may not have this alarm, and would then never end it.
        if condition.is_recovering:
            return False

        # After a partition, this host needs a moment to see what the master sees.
        if now_ms < self._observed[key][1] + CLEAR_MS:
            return False

        # This host discards its undelivered provisional messages, but the master may assume that
        # they were sent. The alert is therefore sent again if its problem persists.
        sees_cluster = conditions.sees_cluster(summary)
        is_confirmed = alert.is_provisional and sees_cluster and alert.state == condition.state
        must_send = self._update(now_ms, key, condition) or is_confirmed
        if must_send:  # a receiver must not discard it as a copy of the master's earlier message
            alert.message_id = id_of(key.partition(":")[0], key, alert.state, now_ms)

        # A message that is still queued may arrive after the master's next one.
        is_delivered = not (must_send or self.has_backlog)
        if alert.state == condition.state and condition.is_shared and sees_cluster and is_delivered:
            alert.is_own = False
        return must_send

    def _update(self, now_ms: int, key: str, condition: Condition) -> bool:
        """Record a condition if it has lasted long enough; return whether the state has changed."""
        alert = self._alerts[key]
        if condition.state == alert.state:
            return False
        since_ms = self._observed[key][1]
        is_held_back = _is_expected_in_maintenance(key, condition, self._previous_summary)
        delay_ms = PAUSED_RAISE_MS if is_held_back else _delay_ms(alert, condition.state)
        if now_ms < since_ms + delay_ms:
            return False

        alert.change(now_ms, condition, since_ms)
        header, _, name = key.partition(":")
        timestamp = self._timestamp_of(_alarm(name, alert)) if header == "alarm" else 0

        # Hosts agree on the time of a process event, but it identifies only the change that
        # directly follows it. A lost agent, for example, raises an alarm without any event.
        is_fresh = timestamp > alert.event_s
        alert.event_s = timestamp
        alert.message_id = id_of(header, key, alert.state, timestamp if is_fresh else now_ms)
        return True


def _is_worse(state: str, other: str) -> bool:
    return _SEVERITY.get(state, 0) > _SEVERITY.get(other, 0)


def _is_expected_in_maintenance(key: str, condition: Condition, summary: ClusterSummary) -> bool:
    """Return whether a warning is about a host or the master, while all applications are paused."""
    if condition.state == _ENDED or not (condition.about.is_host or key == NO_MASTER_ALERT):
        return False
    paused = conditions.paused_applications(summary)
    return bool(paused) and paused.issuperset(summary.managed)


def _delay_ms(alert: Alert, state: str) -> int:
    """Return how long a new state must last before it is reported."""
    if state == "RAISED":
        return RAISE_MS
    if _is_worse(state, alert.state):
        return 0

    # A service that crashes every few minutes has one incident, although it works in between.
    if alert.repeat_count >= FAILURES_MIN - 1:
        return min(max(CLEAR_MS, 2 * alert.longest_recovery_ms), FAILURE_GAP_MS)

    # An application often passes through DEGRADED while it recovers.
    return CLEAR_MS if alert.state == "RAISED" or state == "DEGRADED" else 0


def _alarm(application: str, alert: Alert) -> AlarmStatus:
    return AlarmStatus(application, AlarmState.__members__.get(alert.state, AlarmState.HEALTHY))


def _notification(key: str, alert: Alert, cluster: Cluster) -> Notification:
    header, _, name = key.partition(":")
    has_ended = alert.state == _ENDED
    if header == "alarm":
        body = _alarm(name, alert)
        subject = subject_of(body)
        text = f"{name} is healthy" if has_ended else alert.text
        data = {"t": alert.changed_ms, "body": body_as_dict(body)}
    else:
        applications, process, addresses = alert.about
        state = "CLEARED" if has_ended else alert.state
        subject = Subject(header, state, ", ".join(applications), process, addresses)
        text = _recovery_text(alert, cluster) if has_ended else alert.text
        data = {}
    return Notification(
        alert.message_id,
        alert.changed_ms,
        subject,
        text,
        data,
        alert=key,
        code=alert.code,
        is_last=has_ended,
    )


def _recovery_text(alert: Alert, cluster: Cluster) -> str:
    """Return the message that ends a warning."""
    after = f" after {format_duration(alert.lasted_ms / 1000)}" if alert.lasted_ms else ""
    match PROBLEM_OF_PHASE.get(alert.code):
        case "no_master":
            return f"the cluster has a master again{after}"
        case "unavailable" if alert.about.is_host:
            host = alert.about.addresses[0]
            status = cluster.addresses.get(host)
            if status is not None and status.state is AddressState.RUNNING:
                return f"{host} is back{after}"
            return f"{host} is no longer expected, because it is marked as off or was removed"
        case "failing":
            return f"{alert.about.process} has stopped failing{after}"
        case "job":
            return f"the scheduled job {alert.about.process} has recovered{after}"
    return f"resolved{after}: {without_hint(alert.text)}"
