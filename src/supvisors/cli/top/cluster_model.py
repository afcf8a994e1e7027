"""The cluster state that `top` displays, with indexes that make drawing a frame fast.

The indexes are updated incrementally, so a change of one process never scans all processes.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections import Counter
from collections.abc import Iterable
from itertools import zip_longest
from typing import Final

from supvisors.cli.show.health import least_healthy_host
from supvisors.cli.top.agent_client import AgentConnection
from supvisors.cli.top.port_reader import LIVE, PortReader, now_s
from supvisors.cli.top.text import natural_key
from supvisors.cli.top.timeline import Timeline, gap_text, has_failed
from supvisors.domain.model import AddressState, HealthStatus, ProcessStatus, namespec
from supvisors.wire.sync.cluster import Cluster
from supvisors.wire.sync.outputs import Event, Gap, Joined, Missed, Notification, Status, Vanished

#: The figures of a row are left out if showing them would mean polling more hosts than this.
ROW_HOSTS_MAX: Final = 16


class SortedProcesses:
    """The sort order, search texts and counts of the processes.

    Attributes:
        names: the namespecs, in natural order.
        groups: the application names, in natural order.
        changed_s: by namespec, when the last status arrived, by `now_s`.
        search_text: by namespec, the text that a filter searches.
        failed: the namespecs of the processes that have failed.
        on_host: the number of processes on each host.
        in_group: the namespecs of the processes in each application.
    """

    def __init__(self, cluster: Cluster) -> None:
        self._statuses = dict(cluster.processes)
        self.changed_s = dict.fromkeys(self._statuses, now_s())
        self.search_text: dict[str, str] = {}
        self.failed: set[str] = set()
        self.on_host: Counter[str] = Counter()
        self.in_group: dict[str, set[str]] = {}
        for name, status in self._statuses.items():
            self._add_to_indexes(name, status)
        self.names = sorted(self._statuses, key=natural_key)
        self.groups = sorted(self.in_group, key=natural_key)

    def put(self, status: ProcessStatus) -> None:
        name = namespec(status.application_name, status.process_name)
        if status.application_name not in self.in_group:
            insort(self.groups, status.application_name, key=natural_key)
        if name in self._statuses:
            self._remove_from_indexes(name, self._statuses[name])
        else:
            insort(self.names, name, key=natural_key)
        self._statuses[name] = status
        self.changed_s[name] = now_s()
        self._add_to_indexes(name, status)

    def remove(self, name: str) -> None:
        status = self._statuses.pop(name)
        self._remove_from_indexes(name, status)
        del self.search_text[name], self.changed_s[name]
        del self.names[bisect_left(self.names, natural_key(name), key=natural_key)]
        if not self.in_group[group := status.application_name]:
            del self.in_group[group]
            self.groups.remove(group)

    def _add_to_indexes(self, name: str, status: ProcessStatus) -> None:
        self.in_group.setdefault(status.application_name, set()).add(name)
        self.search_text[name] = " ".join((name, status.state.name, *status.addresses)).casefold()
        if has_failed(status.state, status.expected_exit):
            self.failed.add(name)
        self._count(status, 1)

    def _remove_from_indexes(self, name: str, status: ProcessStatus) -> None:
        self.in_group[status.application_name].discard(name)
        self.failed.discard(name)
        self._count(status, -1)

    def _count(self, status: ProcessStatus, step: int) -> None:
        for address in status.addresses:
            self.on_host[address] += step


class ClusterModel:
    """A snapshot of the cluster that changes only when `update` is called.

    Attributes:
        notice: the latest message about lost events or an agent restart, until it is dismissed.
        summary_problem: why the cluster summary is stale or missing, or '' if it is current.
        down_hosts: the names of the hosts that are not RUNNING.
        warnings: the warnings, by the kind and name of their subject.
        intents: the operators' intents, by kind and name.
    """

    def __init__(self, reader: PortReader, agent: AgentConnection) -> None:
        self.reader = reader
        self.agent = agent
        self.timeline = Timeline()
        self.index = SortedProcesses(Cluster())
        self.has_joined = False
        self.notice = ""
        self._stream = ""
        self._malformed_count = 0
        self.cluster = reader.cluster
        self.freshness = ""
        self.summary = agent.summary
        self.summary_problem = ""
        self.down_hosts: set[str] = set()
        self.warnings: dict[tuple[str, str], list[str]] = {}
        self.intents: dict[tuple[str, str], str] = {}
        self.update()

    @property
    def is_live(self) -> bool:
        return self.freshness == LIVE

    def update(self) -> None:
        """Apply the events, history entries and summary received since the previous call."""
        notifications = self.reader.read()
        self.cluster = self.reader.cluster
        for notification, following in zip_longest(notifications, notifications[1:]):
            self._apply(notification, following)
        self._check_stream()
        while not self.agent.history.empty():
            self.timeline.add_history(self.agent.history.get())
        self.freshness = self.reader.freshness()
        self.summary_problem = self.agent.problem
        self.summary = self.agent.summary
        hosts = self.cluster.addresses.values()
        self.down_hosts = {h.address_name for h in hosts if h.state is not AddressState.RUNNING}
        self.warnings = {}
        details = self.summary["warning_details"]
        for text, each in zip(self.summary["warnings"], details, strict=True):
            kind, _, name = each["subject"].partition(":")
            self.warnings.setdefault((kind, name), []).append(text)
        self.intents = {
            (i["kind"], i["name"]): i["wanted"] for i in self.summary["intents"] if not i["address"]
        }

    def health_of(self, name: str) -> HealthStatus | None:
        """Return the health to show next to the state of a process, or None."""
        if name not in self.cluster.health or name not in self.cluster.processes:
            return None
        statename = self.cluster.processes[name].state.name
        by_host = self.cluster.health[name]
        names = {host: each.state.name for host, each in by_host.items()}
        return by_host.get(least_healthy_host(statename, names))

    def suspension_of(self, name: str) -> str:
        """Return why a process is suspended, or '' if it is not."""
        suspensions = () if self.summary_problem else self.summary.get("suspensions", ())
        return next((each["why"] for each in suspensions if each["namespec"] == name), "")

    def health_level(self, application: str = "") -> str:
        """Return the health status of an application or else of the cluster; '' if unknown."""
        if self.summary_problem:
            return ""
        levels = self.summary["application_health"]
        return levels.get(application, "") if application else self.summary["cluster_health"]

    def usage_of(self, names: Iterable[str], *, is_shown: bool) -> tuple[float, int] | None:
        """Return the CPU percentage and memory bytes of the reachable copies of some processes.

        The result is None if no copy runs, or if one was not measured since its process last
        changed. So neither a partial sum nor the figure of an earlier run is ever shown.
        """
        copies = [
            (name, host)
            for name in names
            for host in self.cluster.processes[name].addresses
            if host not in self.down_hosts
        ]
        if not self.is_live or (is_shown and len({host for _, host in copies}) > ROW_HOSTS_MAX):
            return None
        samples = [
            self.agent.usage.process(name, host, self.index.changed_s[name], is_shown=is_shown)
            for name, host in copies
        ]
        known = [each for each in samples if each is not None]
        if not known or len(known) < len(samples):
            return None
        return sum(e["cpu_percent"] for e in known), sum(e["memory_bytes"] for e in known)

    def dismiss_notice(self) -> None:
        self.notice = ""

    def _apply(self, notification: Notification, following: Notification | None) -> None:
        match notification:
            case Status(body=ProcessStatus() as status):
                self.index.put(status)
            case Event():
                self.timeline.add_event(notification)
            case Vanished(group, name) if namespec(group, name) in self.index.search_text:
                self.index.remove(namespec(group, name))
            case Joined():
                self.index = SortedProcesses(self.cluster)
                self.has_joined = True
            case Gap() | Missed():
                # A gap in replayed events gets the timestamp of the event that follows it.
                date_ms = following.t if isinstance(following, Event) else None
                self._add_notice(gap_text(notification), date_ms)

    def _check_stream(self) -> None:
        if self.reader.stream not in ("", self._stream):
            if self._stream:
                self._add_notice("the agent was restarted; the cluster state was reloaded")
            self._stream = self.reader.stream
        if self.reader.malformed_count != self._malformed_count:
            self._malformed_count = self.reader.malformed_count
            self._add_notice(f"invalid messages ignored: {self._malformed_count:,}")

    def _add_notice(self, text: str, date_ms: int | None = None) -> None:
        self.notice = text
        self.timeline.add_notice(text, date_ms)
