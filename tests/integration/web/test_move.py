"""An HTTP stream whose agent freezes, and which is then resumed on another host."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from supvisors.web.feed.messages import parse_id
from supvisors.web.feed.place import MARKS_MAX, Place
from supvisors.wire.dialect2 import LOST_SUFFIX, Boot
from tests.support.live.cluster import QUICK, LiveCluster, cluster
from tests.support.web.harness import Host, until

PROGRAMS = """
[program:mark]
command = sleep 1000
autostart = false
startsecs = 0
"""


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[tuple[LiveCluster, Host, Host]]:
    options = f"{QUICK}\nstate_dir = %(here)s/state\nquorum = 1"
    with cluster(tmp_path, names=("alpha", "beta"), options=options, programs=PROGRAMS) as both:
        servers = {name: Host(supervisord) for name, supervisord in both.by_name.items()}
        for name, host in servers.items():
            both.write(
                name, both.names, f"{both.options}\nhttp_port = {host.port}\nhttp_anonymous = watch"
            )
        both.start()
        for host in servers.values():
            host.anonymous.wait_ready()
        yield both, servers["alpha"], servers["beta"]


def changes(messages: list[Any]) -> list[tuple[str, int]]:
    """Return the host and the state of each event, and fail if there is a gap."""
    assert "gap" not in [each["event"] for each in messages]
    bodies = (each["data"]["body"] for each in messages if each["event"] == "event")
    return [(body["address"], body["state"]) for body in bodies]


def check_survival(both: LiveCluster, beta: Host) -> None:
    """Freeze alpha until `mark` is lost, and check each view of its survival on beta."""
    with beta.alice.stream("events?header=event&process=mark") as messages:
        next(messages)
        both.signal_host("alpha", signal.SIGSTOP)
        try:
            lost = until(messages, "lost", address="alpha")[-1]
        finally:
            both.signal_host("alpha", signal.SIGCONT)
        (survived,) = until(messages, "survived", address="alpha", state=20)
    assert survived["data"]["source"][:2] == lost["data"]["source"][:2]

    with beta.alice.stream("events?header=event&process=mark&since=1h") as messages:
        assert until(messages, "survived")[-1]["data"]["source"] == survived["data"]["source"]
    items = beta.alice.get("history?header=event&process=mark").json["items"]
    assert items[-1]["event"] == "survived"
    both.wait_operation()


def check_loss(both: LiveCluster, beta: Host) -> None:
    with beta.alice.stream("events?process=mark") as messages:
        next(messages)
        both.kill_host("alpha")
        lost = until(messages, "lost", name="mark", address="alpha", state=200)[-1]["data"]
    assert lost["facts"]["cause"] == "host_lost"


def first_message_without_other_hosts(host: Host, last: str) -> Any:
    """Resume with only the latest host's event number, as if the ID had no room for the others."""
    exact = parse_id(last)
    partial = exact._replace(place=exact.place._replace(marks=exact.place.marks[:1]))
    with host.alice.stream(f"events?header=event&after={partial}") as messages:
        return next(messages)["event"]


@pytest.mark.slow
def test_stream_reports_a_frozen_agent_and_resumes_on_another_host(
    hosts: tuple[LiveCluster, Host, Host],
) -> None:
    both, alpha, beta = hosts
    with alpha.alice.stream("events?header=event") as messages:
        next(messages)
        both.signal_agent("alpha", signal.SIGSTOP)
        try:
            until(messages, "stale")
        finally:
            both.signal_agent("alpha", signal.SIGCONT)
        until(messages, "current")
        beta.supervisord.rpc().supervisor.startProcess("mark")
        last = until(messages, "event", name="mark", state=10)[-1]["id"]
        until(messages, "event", name="mark", state=20)
    both.wait_operation()
    alpha.supervisord.rpc().supervisor.startProcess("mark")

    with beta.alice.stream("events?header=event", **{"Last-Event-ID": last}) as messages:
        received = until(messages, "event", name="mark", address="alpha", state=20)
    assert changes(received) == [("beta", 20), ("alpha", 10), ("alpha", 20)]
    during_move = next(each["id"] for each in received if each["event"] == "event")
    for host in (alpha, beta):
        with host.alice.stream(f"events?header=event&after={during_move}") as messages:
            received = until(messages, "event", name="mark", address="alpha", state=20)
        assert changes(received) == [("alpha", 10), ("alpha", 20)]

    assert first_message_without_other_hosts(beta, last) == "gap"
    foreign = parse_id(last)._replace(place=Place("abc").after(("alpha", "other", 1), 1))
    beta.alice.get(f"events?after={foreign}").assert_error(400, "another cluster")

    check_survival(both, beta)
    check_loss(both, beta)


def test_message_id_stays_short_and_covers_the_latest_hosts() -> None:
    place = Place("17a5c0de00000001")
    sources = [(f"host{number}", "9c3e51b07d2a4f68", 50_000) for number in range(1000)]
    for source in sources:
        place = place.after(source, 1_700_000_000_000)
    text = f"0123456789-100000~0123456789abcdef-1000000~{place}"
    assert len(text) < 1100
    assert list(filter(parse_id(text).place.includes, sources)) == sources[-MARKS_MAX:]


def test_place_of_a_client_does_not_fall_back_to_that_of_a_server_that_is_behind() -> None:
    client = Place("c", 1).after(("alpha", "a", 55), 10)
    server = Place("c", 1).after(("alpha", "a", 50), 5).after(("beta", "b", 7), 11)
    merged = client.merged(server, is_new=True)
    assert merged.includes(("alpha", "a", 55))
    assert merged.includes(("beta", "b", 7))
    assert not merged.includes(("alpha", "a", 56))


@pytest.mark.parametrize(("count", "is_exact"), [(9, True), (32, True), (33, False), (99, False)])
def test_id_is_exact_for_32_hosts_even_if_each_was_lost_once(count: int, is_exact: bool) -> None:
    hosts = [f"host{number}" for number in range(count)]
    addresses = [*(host + LOST_SUFFIX for host in hosts), *hosts]
    place = Place("c")
    for address in addresses:
        place = place.after((address, "boot", 7), 1)
    boots = {address: [Boot("boot", 9, 1, 1)] for address in addresses}
    assert parse_id(f"0-0~j-1~{place}").place.is_exact_in(boots, hosts) is is_exact


def test_id_is_exact_without_a_host_that_was_removed() -> None:
    boots = {address: [Boot("boot", 9, 1, 1)] for address in ("alpha", "removed")}
    assert Place("c").after(("alpha", "boot", 7), 1).is_exact_in(boots, ["alpha"])
