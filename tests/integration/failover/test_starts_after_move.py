"""Supervisor's commands on a member follow an application that has just moved or failed."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.live.cluster import LiveCluster
from tests.support.live.harness import wait_for
from tests.support.live.managed import copies, managed, programs, wait_copies

RULES = """
<root><application name="shop">
  <failover>together</failover>
  <move_after>0</move_after>
  <addresses>edge,main</addresses>
  <starting_strategy>CONFIG</starting_strategy>
</application></root>
"""
#: The server exits as soon as its host has a file named `broken`.
SERVER = "sh -c 'while ! test -e %(here)s/broken; do sleep 0.1; done; exit 1'"
PROGRAMS = programs(
    {"shop": ("once", "web")},
    {"once": "sleep 0.3", "web": SERVER},
    {"web": "autorestart = true\nstartsecs = 1"},
)
#: A member also fetches the locations at each tick, which must not hide a late notification.
OPTIONS = "cluster = star\ndirectors = main\ntick_period = 5"


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[LiveCluster]:
    with managed(tmp_path, RULES, OPTIONS, PROGRAMS, names=("main", "edge")) as hosts:
        hosts.start()
        wait_for(lambda: copies(hosts, "shop:web"), hosts.logs)
        if copies(hosts, "shop:web") != ["edge"]:
            hosts.by_name["main"].rpc().supvisors.move_process("shop:*", "edge")
        hosts.by_name["edge"].wait_state("shop:once", "EXITED")
        yield hosts


def assert_commands_spawn_nothing_on_edge(hosts: LiveCluster, *methods: str) -> None:
    edge = hosts.by_name["edge"]
    spawns = edge.log().count("spawned: ")
    for method in methods:
        getattr(edge.rpc().supervisor, method)("shop")
    assert edge.log().count("spawned: ") == spawns, edge.log()
    wait_copies(hosts, "shop:web", ["main"])


def test_restart_on_the_former_host_does_not_undo_a_move(hosts: LiveCluster) -> None:
    hosts.by_name["main"].rpc().supvisors.move_process("shop:*", "main")
    assert_commands_spawn_nothing_on_edge(hosts, "stopProcessGroup", "startProcessGroup")


def test_start_on_a_repaired_host_does_not_duplicate_the_service_that_left(
    hosts: LiveCluster,
) -> None:
    broken = hosts.by_name["edge"].directory / "broken"
    broken.touch()
    hosts.by_name["main"].wait_state("shop:web", "RUNNING")
    broken.unlink()
    assert_commands_spawn_nothing_on_edge(hosts, "startProcessGroup")


def test_start_of_a_failed_service_repeats_no_job(hosts: LiveCluster) -> None:
    edge = hosts.by_name["edge"]
    hosts.by_name["main"].rpc().supvisors.drain("main")
    broken = edge.directory / "broken"
    broken.touch()
    wait_for(lambda: edge.log().count("exited: web") >= 4, edge.log)
    broken.unlink()
    jobs = edge.log().count("spawned: 'once'")
    edge.ctl("start", "shop:web")
    wait_copies(hosts, "shop:web", ["edge"])
    assert edge.log().count("spawned: 'once'") == jobs
