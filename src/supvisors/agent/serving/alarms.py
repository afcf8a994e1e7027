"""Publishes the `alarm` message when an application fails or recovers, and records its outages."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from typing import Final

from supvisors.agent.serving.control_socket import SUMMARY_SHARE
from supvisors.core import ClusterView
from supvisors.core.explain.health import AlarmWatch
from supvisors.core.protocol.outputs import Publish
from supvisors.daemon.clock import wall_clock_ms
from supvisors.domain.model import AlarmStatus
from supvisors.publisher.service import EventService
from supvisors.storage.background_save import BackgroundSaver

#: The minimum interval between two assessments.
PERIOD_S: Final = 1.0


class Alarms:
    """Publishes and saves the alarms, so that the next agent neither repeats nor forgets one.

    Args:
        flush_summary: sends the HTTP server the summary from which hooks take an alarm's cause.

    Attributes:
        raised: the published statuses of the applications that have failed.
        is_current: this agent has updated `raised` since it was loaded.
    """

    def __init__(
        self,
        events: EventService,
        saver: BackgroundSaver[AlarmStatus],
        flush_summary: Callable[[], None],
    ) -> None:
        self._flush_summary = flush_summary
        self._events = events
        self._saver = saver
        self._watch = AlarmWatch()
        self.raised = saver.load()
        self.is_current = False
        for status in self.raised:
            events.restore(status)

    def watch(self, view: Callable[[], ClusterView | None]) -> None:
        """Assess the applications now and periodically. It requires a running event loop.

        Args:
            view: returns None while this agent cannot or need not assess them.
        """
        began_s = time.thread_time()
        current = view()
        raised = self._watch.assess(time.monotonic(), current, self.raised)
        if raised and raised != self.raised:
            self._flush_summary()
        self.update(raised)
        self._record_outages(current)

        pause_s = max(PERIOD_S, (time.thread_time() - began_s) / SUMMARY_SHARE)
        asyncio.get_running_loop().call_later(pause_s, self.watch, view)

    def _record_outages(self, view: ClusterView | None) -> None:
        # A host that is cut off cannot know whether an application runs elsewhere.
        is_informed = view is not None and view.master is not None and view.has_quorum
        levels = self._watch.levels if is_informed else {}
        plans = view.plans if view is not None else ()
        planned = (name for plan in plans for name in (*plan.active, *plan.waiting))
        self._events.history.add_outages(wall_clock_ms(), levels, planned)

    def update(self, raised: tuple[AlarmStatus, ...] | None) -> None:
        """Publish how the alarms differ from the previous ones. None leaves them unchanged."""
        self.is_current |= raised is not None
        if raised is None or raised == self.raised:
            return
        latest = {each.application_name: each.cleared() for each in self.raised}
        latest |= {each.application_name: each for each in raised}
        published = set(self.raised)
        self.raised = raised
        self._saver.save(raised, waits=False)
        for status in latest.values():
            if status not in published:
                self._events.publish_only(Publish(status))
