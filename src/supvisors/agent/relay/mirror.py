"""Remembers the events and statuses that a member has published to its clients.

When the member switches to the stream (feed) of another director, only the differences are
published, and no event is published twice. If a feed lacks the reports of some hosts, their last
known state is used.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace

from supvisors.agent.relay.last_known import (
    APPLICATION,
    HEALTH,
    PROCESS,
    PartialView,
    StatusKey,
    key_of,
)
from supvisors.agent.relay.messages import FeedItem
from supvisors.core.protocol.messages import LastKnown
from supvisors.core.protocol.outputs import (
    EventGap,
    EventOutput,
    EventsBegin,
    Publish,
    PublishRemoval,
)
from supvisors.core.rulebook import RuleBook
from supvisors.domain.model import (
    AddressState,
    AddressStatus,
    ApplicationStatus,
    Body,
    HealthState,
    HealthStatus,
    ProcessState,
    ProcessStatus,
    SupvisorsStatus,
)
from supvisors.wire.sync.watermarks import HighWatermarks, Incarnations


class PublishedState:
    """Tracks the latest published status of each object, and each host's last published event.

    Args:
        incarnations: the positions of the events that were published earlier.

    Attributes:
        statuses: the latest status of everything that exists.
        marks: the position of the latest event of each host.
    """

    def __init__(self, incarnations: Incarnations | None = None) -> None:
        self.statuses: dict[StatusKey, Publish] = {}
        self.marks = HighWatermarks(incarnations)

    def apply(self, output: EventOutput) -> bool:
        """Record a published status or event; return False if the event is a duplicate."""
        match output:
            case EventsBegin(address, boot, number) | EventGap(address, boot, _, number):
                return self.marks.advance((address, boot, number))
            case Publish(source=source) if source is not None:
                return self.marks.advance(source)
            case Publish(gone=False) if output.body.state is not HealthState.NONE:
                self.statuses[key_of(output.body)] = output
            case _:
                self.statuses.pop(key_of(output.body), None)
        return True


class ClusterMirror:
    """Filters a director's events and statuses, so that a member publishes only the new ones.

    Args:
        local: the member's name.
        saved: the last known state that the previous agent has saved.
    """

    def __init__(self, local: str, rules: Callable[[], RuleBook], saved: LastKnown | None) -> None:
        saved = saved or LastKnown((), (), ())
        known: list[Body] = [*saved.addresses, *saved.applications, *saved.processes, *saved.health]
        self._local = local
        self._rules = rules
        self._state = PublishedState(saved.lives)
        #: The statuses of the feed, during its snapshot and while it is partial.
        self._feed = PublishedState()
        self._is_in_snapshot = False
        self._partial: PartialView | None = None
        self._changed_applications: set[StatusKey] = set()
        #: None while the published statuses are those of a complete feed.
        self._known: dict[StatusKey, Body] | None = {key_of(body): body for body in known}

    @property
    def marks(self) -> HighWatermarks:
        """The position of the latest published event of each host."""
        return self._state.marks

    @property
    def is_complete(self) -> bool:
        """Whether the published statuses are those of a feed that covers all hosts."""
        return self._known is None

    def last_known(self) -> list[Body]:
        """Return the last published status of every process, application and host.

        Anything that was only ever seen in an incomplete view of the cluster is left out.
        """
        published = self._state.statuses
        if self._known is None:
            return [output.body for output in published.values()]
        if not published:
            return list(self._known.values())
        return [published[key].body for key in self._known if key in published]

    def to_save(self) -> LastKnown | None:
        """Return the last known cluster state, to be saved for an agent restart, or None."""
        known = self.last_known()
        if not known:
            return None
        return LastKnown(
            tuple(body for body in known if isinstance(body, AddressStatus)),
            tuple(body for body in known if isinstance(body, ApplicationStatus)),
            tuple(body for body in known if isinstance(body, ProcessStatus)),
            {
                host: incarnations
                for host, incarnations in self.marks.incarnations().items()
                if host != self._local
            },
            tuple(body for body in known if isinstance(body, HealthStatus)),
        )

    def forget_known(self) -> None:
        """Discard the last known cluster state, because updates are no longer being received."""
        self._known = {}

    def begin_snapshot(self, *, is_partial: bool, is_own: bool) -> None:
        """Begin to receive a full snapshot of the cluster, which replaces earlier statuses."""
        self._is_in_snapshot = True
        self._feed = PublishedState()
        self._partial = None
        if is_partial:
            self._known = {key_of(body): body for body in self.last_known()}
            self._partial = PartialView(self._known, self._local, self._rules, is_own=is_own)

    def apply(self, item: FeedItem) -> list[EventOutput]:
        """Record an event or status from a director, and return what to publish to clients now."""
        body = item.body
        source = item.source
        if source is not None:
            event = Publish(item.event, source, item.facts) if item.event else EventsBegin(*source)
            return [event] if self._state.apply(event) else []

        if body is None or item.event is not None:
            return []
        output = (
            PublishRemoval(body) if item.removed else Publish(body, None, item.facts, item.gone)
        )

        if self._partial is None and not self._is_in_snapshot:
            self._state.apply(output)
            return [output]

        self._feed.apply(output)
        if self._partial is None:
            return []
        keys = self._partial.apply(body, exists=not (item.removed or item.gone))
        if self._is_in_snapshot:
            return []

        # An application is computed from all its processes, so this is done once for a batch.
        self._changed_applications.update(
            (APPLICATION, name, "")
            for kind, name, _ in keys
            if kind in (PROCESS, HEALTH, APPLICATION)
        )
        return self._publish(key for key in keys if key[0] != APPLICATION)

    def end_batch(self, *, ends_snapshot: bool, is_partial: bool) -> list[EventOutput]:
        """Finish a batch of updates from a director, and return the statuses still to publish."""
        if self._is_in_snapshot and not ends_snapshot:
            return []

        keys = self._changed_applications
        self._changed_applications = set()
        if self._partial is not None and not is_partial:
            self._partial = None
        elif not self._is_in_snapshot:
            return self._publish(sorted(keys))

        self._is_in_snapshot = False
        if self._partial is not None:
            return self._publish(sorted({*self._partial.all_keys(), *self._state.statuses}))

        outputs = self._publish(sorted({*self._feed.statuses, *self._state.statuses}))
        self._known = None
        self._feed = PublishedState()
        return outputs

    def _publish(self, keys: Iterable[StatusKey]) -> list[EventOutput]:
        outputs: list[EventOutput] = []
        for key in keys:
            before = self._state.statuses.get(key)
            after = self._status_to_publish(key, before)
            if after is not None and after != before:
                outputs.append(after)
                self._state.apply(after)
            elif after is None and before is not None:
                outputs += _removal(before.body)
                del self._state.statuses[key]
        return outputs

    def _status_to_publish(self, key: StatusKey, before: Publish | None) -> Publish | None:
        current = self._feed.statuses.get(key)
        if self._partial is None:
            return current
        body = self._partial.shown(key)
        if body is None:
            return None
        same = (each for each in (current, before) if each is not None and each.body == body)
        return next(same, Publish(body))


def _removal(body: Body) -> list[EventOutput]:
    """Return the outputs that announce the removal of a process, application or host.

    The original event format (dialect 1) has no removals, so its clients see a removed process or
    host change to UNKNOWN.
    """
    if isinstance(body, AddressStatus):
        return [Publish(replace(body, state=AddressState.UNKNOWN, loading=0)), PublishRemoval(body)]
    if isinstance(body, HealthStatus):
        return [Publish(body.cleared())]
    if isinstance(body, ProcessStatus):
        unknown = replace(body, state=ProcessState.UNKNOWN, expected_exit=True, addresses=())
        return [Publish(unknown, gone=True)]
    return [] if isinstance(body, SupvisorsStatus) else [PublishRemoval(body)]
