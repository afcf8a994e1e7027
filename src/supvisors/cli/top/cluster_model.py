"""All that is known of the site, with the indexes that keep a frame cheap.

Invariants: the change of one process causes no walk over all of them.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections import Counter
from itertools import zip_longest

from supvisors.cli.top.agent_client import AgentClient
from supvisors.cli.top.port_reader import LIVE, PortReader
from supvisors.cli.top.text import natural_key
from supvisors.cli.top.timeline import Timeline, gap_text, has_failed
from supvisors.model import AddressState, ProcessState, ProcessStatus, namespec
from supvisors.wire.sync.cluster import Cluster
from supvisors.wire.sync.outputs import Event, Gap, Joined, Missed, Notification, Status, Vanished


class SortedProcesses:
    """Order and counts of the processes.

    Attributes:
        names, groups: of processes and of their applications, in natural order.
        words: by namespec, the text that a filter searches.
        on_host, in_group, running_in_group: numbers of processes.
    """

    def __init__(self, cluster: Cluster) -> None:
        self._statuses = dict(cluster.processes)
        self.words: dict[str, str] = {}
        self.failed: set[str] = set()
        self.on_host: Counter[str] = Counter()
        self.in_group: Counter[str] = Counter()
        self.running_in_group: Counter[str] = Counter()
        for name, status in self._statuses.items():
            self._enter(name, status)
        self.names = sorted(self._statuses, key=natural_key)
        self.groups = sorted(self.in_group, key=natural_key)

    def put(self, status: ProcessStatus) -> None:
        name = namespec(status.application_name, status.process_name)
        if status.application_name not in self.in_group:
            insort(self.groups, status.application_name, key=natural_key)
        if name in self._statuses:
            self._leave(name, self._statuses[name])
        else:
            insort(self.names, name, key=natural_key)
        self._statuses[name] = status
        self._enter(name, status)

    def remove(self, name: str) -> None:
        status = self._statuses.pop(name)
        self._leave(name, status)
        del self.words[name]
        del self.names[bisect_left(self.names, natural_key(name), key=natural_key)]
        if not self.in_group[group := status.application_name]:
            del self.in_group[group], self.running_in_group[group]
            self.groups.remove(group)

    def _enter(self, name: str, status: ProcessStatus) -> None:
        self.words[name] = " ".join((name, status.state.name, *status.addresses)).casefold()
        if has_failed(status.state, status.expected_exit):
            self.failed.add(name)
        self._count(status, 1)

    def _leave(self, name: str, status: ProcessStatus) -> None:
        self.failed.discard(name)
        self._count(status, -1)

    def _count(self, status: ProcessStatus, step: int) -> None:
        self.in_group[status.application_name] += step
        if status.state is ProcessState.RUNNING:
            self.running_in_group[status.application_name] += step
        for address in status.addresses:
            self.on_host[address] += step


class ClusterModel:
    """The site at one instant, which only `update` moves on.

    Attributes:
        notice: the last gap or restart of the agent, until it is dismissed.
        summary_problem: why the board is old or missing, '' when it is fresh.
        silent: the hosts that tell nothing.
        warnings: by their first word, which is the name of what they are about.
        wanted: by kind and name, the intents of operators.
    """

    def __init__(self, reader: PortReader, agent: AgentClient) -> None:
        self.reader = reader
        self.agent = agent
        self.timeline = Timeline()
        self.index = SortedProcesses(Cluster())
        self.has_joined = False
        self.notice = ""
        self._stream = ""
        self._malformed_count = 0
        self.update()

    @property
    def is_live(self) -> bool:
        return self.freshness == LIVE

    def update(self) -> None:
        """Take all news."""
        news = self.reader.read()
        self.cluster = self.reader.cluster
        for notification, following in zip_longest(news, news[1:]):
            self._take(notification, following)
        self._look_at_stream()
        while not self.agent.history.empty():
            self.timeline.add_history(self.agent.history.get())
        self.freshness: str = self.reader.freshness()
        self.summary_problem, self.board = self.agent.problem, self.agent.board
        hosts = self.cluster.addresses.values()
        self.silent = {h.address_name for h in hosts if h.state is not AddressState.RUNNING}
        self.warnings = {text.partition(" ")[0]: text for text in self.board["warnings"]}
        self.wanted = {(i["kind"], i["name"]): i["wanted"] for i in self.board["intents"]}

    def dismiss_notice(self) -> None:
        self.notice = ""

    def _take(self, notification: Notification, following: Notification | None) -> None:
        match notification:
            case Status(body=ProcessStatus() as status):
                self.index.put(status)
            case Event():
                self.timeline.add_event(notification)
            case Vanished(group, name) if namespec(group, name) in self.index.words:
                self.index.remove(namespec(group, name))
            case Joined():
                self.index = SortedProcesses(self.cluster)
                self.has_joined = True
            case Gap() | Missed():
                # a gap in the journal's past has the date of the event that shows it
                date_ms = following.t if isinstance(following, Event) else None
                self._say(gap_text(notification), date_ms)

    def _look_at_stream(self) -> None:
        if self.reader.stream not in ("", self._stream):
            if self._stream:
                self._say("the agent was restarted; the cluster state was reloaded")
            self._stream = self.reader.stream
        if self.reader.malformed_count != self._malformed_count:
            self._malformed_count = self.reader.malformed_count
            self._say(f"invalid messages ignored: {self._malformed_count:,}")

    def _say(self, text: str, date_ms: int | None = None) -> None:
        self.notice = text
        self.timeline.add_notice(text, date_ms)
