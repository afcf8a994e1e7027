"""Detects cluster-wide changes for hooks, and selects the one host that reports them.

Every HTTP server detects each change, but only the notifier sends it. The notifier is the master.
If there is no master, alerts matter most, so the first RUNNING host takes over. A new notifier also
sends the changes that its predecessor may have missed. The incomplete state of a starting agent is
not reported. Neither are the changes of a paused application; after its pause, the hooks receive
only what differs from before. Alarms and warnings have an end, so `alerts.py` keeps track of them.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping
from typing import Final

from supvisors.api.control_socket import ClusterSummary
from supvisors.client.event_filter import LastHosts
from supvisors.config.hooks import HOOK_STATES, HookSettings
from supvisors.domain.model import (
    AddressState,
    AddressStatus,
    AlarmStatus,
    ApplicationStatus,
    Body,
    HealthStatus,
    ProcessStatus,
)
from supvisors.web.feed.messages import subject_of
from supvisors.web.hooks.alerts import Alert, AlertWatch
from supvisors.web.hooks.conditions import cannot_deliver, paused_applications, sees_cluster
from supvisors.web.hooks.notification import Notification, id_of
from supvisors.wire import body_as_dict
from supvisors.wire.sync.cluster import Cluster

#: How long to wait for a new master before another host becomes the notifier.
ELECTION_MS: Final = 10_000
#: A lost notifier may not have delivered changes from this long before its last heartbeat.
OVERLAP_MS: Final = 5_000
#: The cluster summary, which names the master, can lag behind the statuses by this much.
SUMMARY_LAG_MS: Final = 1_000
#: A notifier may have failed to deliver for this long before other hosts see a warning about it.
DELIVERY_LAG_MS: Final = 25_000
PENDING_MAX: Final = 1000


class ClusterWatch:
    """Turns statuses and cluster summaries into notifications. Times are Unix times in ms.

    Args:
        hooks: each hook with the saved records of its alarms and warnings.

    Attributes:
        alerts: the watcher of each hook's alarms and warnings, by the name of the hook.
        running_hosts: those of the last summary with a master. The caller saves them too.
        known: the last notification text for each object. The caller saves it across restarts.
        paused: the names of the paused applications.
        was_notifier: whether this host was the most recent notifier. If so, no other host has
            reported the changes that occurred while this HTTP server was down.
    """

    def __init__(
        self,
        cluster: Cluster,
        hooks: Mapping[HookSettings, dict[str, Alert]],
        known: dict[str, str],
        *,
        running_hosts: tuple[str, ...] = (),
        was_notifier: bool = False,
    ) -> None:
        self.was_notifier = was_notifier
        self._must_catch_up = was_notifier
        self.alerts = {
            hook.name: AlertWatch(cluster, hook, records, self._shared_timestamp)
            for hook, records in hooks.items()
        }
        self.running_hosts = running_hosts
        self._has_seen_cluster = False
        self._last_hosts = LastHosts()
        #: For each object, the timestamp of its last change and the number of changes with it.
        self._changes: dict[str, tuple[int, int]] = {}
        self._cluster = cluster
        self._headers = {header for hook in hooks for header in hook.on} - {"alarm"}
        self.known = known
        self.paused: set[str] = set()
        self._local = ""
        self._notifier = ""
        self._is_watching = False
        self._master_seen_ms: int | None = None
        #: When the notifier was last seen without a sign that it cannot deliver its messages.
        self._delivering_ms = 0
        #: Unsent notifications, each with whether other hosts compute the same ID for it.
        self._pending: deque[tuple[Notification, bool]] = deque(maxlen=PENDING_MAX)

    def handle_status(self, now_ms: int, body: Body) -> list[Notification]:
        """Process a status and return the notifications that this host must send."""
        if self._is_watching:
            self._compare(now_ms, body)
        return self._release()

    def handle_summary(self, now_ms: int, summary: ClusterSummary) -> list[Notification]:
        """Process a summary and return the notifications to send. Also call this every second."""
        self._local = summary.address
        if summary.master or not summary.agent or self._master_seen_ms is None:
            self._master_seen_ms = now_ms
        notifier = summary.master or (
            self._fallback_notifier() if now_ms >= self._master_seen_ms + ELECTION_MS else ""
        )
        self._change_notifier(now_ms, notifier if summary.agent else "")
        if not self._delivering_ms or not cannot_deliver(self._notifier, summary, self._cluster):
            self._delivering_ms = now_ms
        self._is_watching &= summary.agent
        if summary.agent:
            self._follow_pauses(now_ms, summary)
        if self._notifier and not self._is_watching:
            self._is_watching = True
            for body, _ in self._cluster.statuses():
                self._compare(now_ms, body, report_new=False)
            if self._must_catch_up:
                for watch in self.alerts.values():
                    watch.claim(now_ms, summary)
        if sees_cluster(summary):
            self._follow_hosts(now_ms, summary)

        notifications = self._release()
        for watch in self.alerts.values():
            notifications += watch.compare(now_ms, summary, self._notifier, self.paused)
        return notifications

    def _follow_hosts(self, now_ms: int, summary: ClusterSummary) -> None:
        """Record the running hosts, and notice one that was lost while this server was down."""
        statuses = self._cluster.addresses.items()
        running = tuple(name for name, status in statuses if status.state is AddressState.RUNNING)
        joining = (name for name, status in statuses if status.state is AddressState.CHECKING)

        if not self._has_seen_cluster and set(self.running_hosts).difference(running, joining):
            for watch in self.alerts.values():
                watch.presume_alerts(now_ms, summary)
        self._has_seen_cluster = True
        self.running_hosts = running

    def _follow_pauses(self, now_ms: int, summary: ClusterSummary) -> None:
        paused = paused_applications(summary)
        resumed = self.paused - paused
        self.paused = paused
        if not resumed or not self._is_watching:
            return

        for body, _ in self._cluster.statuses():
            if subject_of(body).application in resumed:
                self._compare(now_ms, body)

    def _fallback_notifier(self) -> str:
        """Return the first RUNNING host by name, or '' while any host is still UNKNOWN."""
        states = {name: status.state for name, status in self._cluster.addresses.items()}
        running = [name for name, state in states.items() if state is AddressState.RUNNING]
        return "" if AddressState.UNKNOWN in states.values() else min(running, default="")

    def _change_notifier(self, now_ms: int, notifier: str) -> None:
        before = self._cluster.addresses.get(self._notifier) if notifier != self._notifier else None
        self._notifier = notifier
        if before is None:
            return
        end_ms = (
            now_ms - SUMMARY_LAG_MS
            if before.state is AddressState.RUNNING
            else before.local_time_ms
        )

        # Its HTTP server or its hook had failed some time before the host did.
        had_failed = self._delivering_ms < end_ms - OVERLAP_MS
        for watch in self.alerts.values():
            watch.lose_notifier(self._delivering_ms - DELIVERY_LAG_MS if had_failed else end_ms)

        unsent = (
            (notification, is_shared)
            for notification, is_shared in self._pending
            if notification.t >= end_ms - (OVERLAP_MS if is_shared else 0)
        )
        self._pending = deque(unsent, PENDING_MAX)

    def _release(self) -> list[Notification]:
        if not self._notifier:
            return []
        must_catch_up = self._must_catch_up
        self._must_catch_up = False
        self.was_notifier = self._notifier == self._local
        if not self.was_notifier and not must_catch_up:
            return []
        return [self._pending.popleft()[0] for _ in range(len(self._pending))]

    def _compare(self, now_ms: int, body: Body, *, report_new: bool = True) -> None:
        subject = subject_of(body)
        if subject.header not in self._headers or subject.state not in HOOK_STATES[subject.header]:
            return
        if subject.application in self.paused:
            return
        subject = subject._replace(last_hosts=self._last_hosts.record(body))

        name = subject.process or subject.application or "".join(subject.addresses) or "Supvisors"
        key = f"{subject.header} {name}"
        if isinstance(body, HealthStatus):
            key += f" {body.address}"
        text = f"{name} is {subject.state}{_details(body)}"
        before = self.known.get(key)
        self.known[key] = text
        if text != before and (report_new or before is not None):
            timestamp = self._shared_timestamp(body)
            last_timestamp, count = self._changes.get(key, (0, 0))
            self._changes[key] = timestamp, count + 1 if timestamp == last_timestamp else 1
            notification_id = id_of(
                subject.header, text, self._changes[key] if timestamp else (self._local, now_ms)
            )
            # The reason is not compared, because it can change with every attempt of a check.
            if isinstance(body, HealthStatus) and body.reason:
                text += f" ({body.reason})"
            data = {"t": now_ms, "body": body_as_dict(body)}
            self._pending.append(
                (Notification(notification_id, now_ms, subject, text, data), bool(timestamp))
            )

    def _shared_timestamp(self, body: Body) -> int:
        """Return a timestamp of the change that is equal on all hosts, or 0 if there is none."""
        match body:
            case ProcessStatus():
                return body.last_event_time_s
            case HealthStatus() if body.namespec in self._cluster.processes:
                return self._cluster.processes[body.namespec].last_event_time_s
            case ApplicationStatus(name) | AlarmStatus(name):
                members = (
                    p for p in self._cluster.processes.values() if p.application_name == name
                )
                return max((each.last_event_time_s for each in members), default=0)
            case AddressStatus(state=AddressState.SILENT):
                return body.remote_time_ms
        return 0


def _details(body: Body) -> str:
    match body:
        case ProcessStatus(addresses=addresses) if addresses:
            return f" on {', '.join(addresses)}"
        case HealthStatus(address=address):
            return f" on {address}"
        case ApplicationStatus() if body.major_failure or body.minor_failure:
            return f", with a {'major' if body.major_failure else 'minor'} failure"
    return ""
