"""Clients in three languages, whose agent freezes and which then move to another host."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from tests.support.client.followers import Followers
from tests.support.client.languages import Make, make
from tests.support.live.cluster import QUICK, LiveCluster, cluster

__all__ = ["make"]

pytestmark = pytest.mark.needs("java", "cpp")

PROGRAMS: Final = """
[program:mark]
command = sleep 1000
autostart = false
startsecs = 0
"""
#: More restarts of one supervisord than a cursor remembers.
RESTARTS: Final = 5


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[LiveCluster]:
    options = f"{QUICK}\nstate_dir = %(here)s/state\nquorum = 1"
    with cluster(tmp_path, names=("alpha", "beta"), options=options, programs=PROGRAMS) as hosts:
        hosts.start()
        yield hosts


def wait_for_marks(followers: Followers, count: int) -> None:
    """Wait until each follower has seen `mark` enter the state RUNNING this often."""
    logs = followers.received()
    followers.wait(
        lambda: all(
            list(zip(log.names, log.codes, strict=True)).count(("mark:mark", 20)) >= count
            for log in logs
        ),
        f"{count} starts of mark",
    )


def check_frozen_agent(hosts: LiveCluster, followers: Followers) -> None:
    logs = followers.received()
    assert [log.freshness for log in logs] == [[]] * 3
    hosts.signal_agent("alpha", signal.SIGSTOP)
    try:
        followers.wait(lambda: all(log.freshness == ["stale"] for log in logs), "stale")
    finally:
        hosts.signal_agent("alpha", signal.SIGCONT)
    followers.wait(lambda: all(log.freshness == ["stale", "current"] for log in logs), "current")


def check_survival(hosts: LiveCluster, followers: Followers) -> None:
    """Freeze alpha until its process is lost, and check that it survives without an event."""
    alpha = hosts.by_name["alpha"]
    logs = followers.received()
    assert [log.survivors for log in logs] == [[]] * 3

    alpha.rpc().supervisor.startProcess("mark")
    wait_for_marks(followers, RESTARTS + 2)
    survivor = ("mark", alpha.info("mark")["pid"])
    hosts.signal_host("alpha", signal.SIGSTOP)
    try:
        lost = ("mark", "host_lost")
        followers.wait(lambda: all(log.losses.count(lost) == 2 for log in logs), "the second loss")
    finally:
        hosts.signal_host("alpha", signal.SIGCONT)
    followers.wait(lambda: all(survivor in log.survivors for log in logs), "the survivor")
    assert len(hosts.received["beta"].bodies("event", name="mark", pid=survivor[1])) == 1


def test_clients_report_a_frozen_agent_and_resume_on_another_host(
    hosts: LiveCluster, make: Make
) -> None:
    alpha = hosts.by_name["alpha"]
    beta = hosts.by_name["beta"]
    followers = make(alpha.event_port)
    logs = followers.received()
    followers.start()
    for count in range(1, RESTARTS + 1):
        beta.rpc().supervisor.startProcess("mark")
        wait_for_marks(followers, count)
        beta.stop()
        hosts.start("beta")

    check_frozen_agent(hosts, followers)
    hosts.wait_operation()
    followers.kill()
    alpha.rpc().supervisor.startProcess("mark")
    for follower in followers.each:
        follower.move_to(beta.event_port)
    followers.start()
    wait_for_marks(followers, RESTARTS + 1)
    hosts.kill_host("alpha")
    followers.wait(lambda: all(("mark", "host_lost") in log.losses for log in logs), "the loss")
    for log in logs:
        assert (len(log.ids), log.gaps, log.missed) == (len(set(log.ids)), [], [])
    hosts.received["beta"].wait("address", address_name="alpha", statename="SILENT")
    assert hosts.received["beta"].bodies("event", name="mark", state=200) == []  # dialect 1

    hosts.start("alpha")
    followers.wait(lambda: all(len(log.missed) == 1 for log in logs), "a notice of the power cut")
    check_survival(hosts, followers)
