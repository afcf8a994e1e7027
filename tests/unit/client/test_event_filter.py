"""Which notifications an `EventFilter` matches."""

from __future__ import annotations

import pytest

from supvisors.client.event_filter import EventFilter, LastHosts, as_set
from supvisors.domain.model import ProcessEvent, ProcessState, ProcessStatus
from supvisors.wire.sync.outputs import Event, Gap, Joined, Missed, Notification, Status, Vanished
from tests.support.client.harness import BODIES

EVENT = BODIES["event"]
assert isinstance(EVENT, ProcessEvent)
NOTIFICATIONS: dict[str, Notification] = {
    **{name: Status(body, None, 1) for name, body in BODIES.items() if name != "event"},
    "event": Event(EVENT, ("alpha", "b", 1), None, 1),
    "removed process": Vanished("web", "nginx"),
    "removed application": Vanished("web", ""),
}
ALL = set(NOTIFICATIONS)
OF_WEB = {
    "application",
    "process",
    "event",
    "health",
    "alarm",
    "removed process",
    "removed application",
}


@pytest.mark.parametrize(
    ("event_filter", "passing"),
    [
        (EventFilter(), ALL),
        (EventFilter(frozenset({"process"})), {"process", "removed process"}),
        (
            EventFilter(frozenset({"application", "supvisors"})),
            {
                "application",
                "supvisors",
                "removed application",
            },
        ),
        (EventFilter(applications=frozenset({"web"})), OF_WEB),
        (EventFilter(applications=frozenset({"db"})), set()),
        (
            EventFilter(processes=frozenset({"web:nginx"})),
            {"process", "event", "health", "removed process"},
        ),
        (
            EventFilter(processes=frozenset({"web:*", "db:pg"})),
            {"process", "event", "health", "removed process"},
        ),
        (
            EventFilter(processes=frozenset({"web"})),
            {"process", "event", "health", "removed process"},
        ),
        (
            EventFilter(processes=frozenset({"nginx"})),
            {"process", "event", "health", "removed process"},
        ),
        (EventFilter(processes=frozenset({"web:php", "php", "db:nginx", "nginx:*"})), set()),
        (
            EventFilter(addresses=frozenset({"alpha"})),
            {"address", "process", "event", "health", "removed process"},
        ),
        (EventFilter(addresses=frozenset({"bêta"})), {"process", "removed process"}),
        (EventFilter(frozenset({"event"}), addresses=frozenset({"alpha"})), {"event"}),
    ],
)
def test_a_filter_matches_the_expected_notifications(
    event_filter: EventFilter, passing: set[str]
) -> None:
    assert {
        name for name, notification in NOTIFICATIONS.items() if event_filter.matches(notification)
    } == passing


def test_a_host_filter_follows_a_process_until_it_has_started_elsewhere() -> None:
    event_filter = EventFilter(addresses=frozenset({"alpha"}))
    last_hosts = LastHosts()
    passed = []
    for step in "RUNNING alpha", "EXITED", "FATAL", "STARTING beta", "RUNNING beta", "STOPPED":
        state, *hosts = step.split()
        status = ProcessStatus("web", "nginx", ProcessState[state], False, 0, tuple(hosts))
        if event_filter.matches(Status(status, None, 1), last_hosts.record(status)):
            passed.append(step)
    assert passed == ["RUNNING alpha", "EXITED", "FATAL", "STARTING beta"]


def test_gaps_match_only_for_the_selected_headers() -> None:
    event_filter = EventFilter(frozenset({"process"}), applications=frozenset({"web"}))
    assert event_filter.matches(Joined())
    assert event_filter.matches(Gap("process", 1, 2))
    assert event_filter.matches(Gap("removed", 1, 2))
    assert not event_filter.matches(Gap("event", 1, 2))


def test_missed_events_notice_matches_a_filter_if_the_missed_events_could_have_matched() -> None:
    missed = Missed("alpha", "b1", 1, 2)
    assert EventFilter(applications=frozenset({"web"}), addresses=frozenset({"alpha"})).matches(
        missed
    )
    assert not EventFilter(addresses=frozenset({"beta"})).matches(missed)
    assert not EventFilter(frozenset({"process"})).matches(missed)


def test_as_set_accepts_none_one_name_or_several() -> None:
    assert as_set(None) is None
    assert as_set("web") == frozenset({"web"})
    assert as_set(["web", "db"]) == frozenset({"web", "db"})
