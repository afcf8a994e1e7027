"""A short version of `make thousand`: three directors and twenty members, on NATS and as a star."""

from __future__ import annotations

import os
import signal
import time
from pathlib import Path

import pytest

from supvisors.core.reconciler.model import PENDING_MAX
from supvisors.domain.model import ProcessState
from tests.support.live.harness import TIMEOUT_S, wait_for
from tests.support.live.large_cluster import Shape, launched
from tests.support.live.members import PROCESSES
from tests.support.messages import phrase


@pytest.mark.parametrize(
    "is_star",
    [False, pytest.param(True, marks=pytest.mark.long("live-long"))],
    ids=["nats", "star"],
)
def test_all_members_come_up_and_each_event_arrives_once(tmp_path: Path, is_star: bool) -> None:
    with launched(tmp_path / "cluster", Shape(23, is_star)) as cluster:
        cluster.wait_all(cluster.is_up, TIMEOUT_S)
        reported = cluster.produce_events(rate=200, seconds=0.5)
        assert sum(map(len, reported.values())) == 100
        cluster.wait_all(lambda view: reported.items() <= dict(view.events).items(), TIMEOUT_S)
        if not is_star:
            wait_for(
                lambda: reported.items() <= cluster.stored().items(), cluster.summary, every_s=0.5
            )
        assert cluster.errors() == []


@pytest.mark.long("live-long")
def test_rules_start_more_processes_than_the_limit_of_pending_commands(tmp_path: Path) -> None:
    with launched(tmp_path / "cluster", Shape(23, is_managed=True)) as cluster:
        assert len(cluster.members) * PROCESSES > 2 * PENDING_MAX
        cluster.wait_starts(TIMEOUT_S)
        cluster.wait_all(cluster.is_up, TIMEOUT_S)
        counts = cluster.command_members("count")
        assert {events for events, _ in counts.values()} == {2 * PROCESSES}  # each of them once
        assert cluster.errors() == []


@pytest.mark.long("live-long")
def test_overloaded_master_admits_all_hosts_and_keeps_its_lease(tmp_path: Path) -> None:
    with launched(tmp_path / "cluster", Shape(120, is_managed=True)) as cluster:
        wait_for(lambda: cluster.logged("master changed master=") >= 3, cluster.summary)
        pid = cluster.directors[cluster.master()].agent_pid()
        for _ in range(120):  # it may run for a tenth of 24 s
            os.kill(pid, signal.SIGSTOP)
            time.sleep(0.18)
            os.kill(pid, signal.SIGCONT)
            time.sleep(0.02)
        cluster.wait_starts(timeout_s=300)
        assert cluster.logged(phrase("master lease released", "core/cluster/lease.py")) == 0
        assert cluster.silent_count() == 0


@pytest.mark.long("live-long")
@pytest.mark.parametrize("is_star", [False, True], ids=["nats", "star"])
def test_cluster_that_was_starved_during_its_launch_assembles_and_starts_each_process_once(
    tmp_path: Path, is_star: bool
) -> None:
    with launched(tmp_path / "cluster", Shape(60, is_star, is_managed=True)) as cluster:
        cluster.wait_all(lambda view: view.addresses, TIMEOUT_S)
        cluster.starve(duration_s=45, share=0.01)
        total = len(cluster.members) * PROCESSES
        assert all(view.counts[ProcessState.RUNNING] < total for view in cluster.views.values())
        cluster.wait_all(cluster.is_up, timeout_s=300)

        def event_counts() -> set[int]:
            return {events for events, _ in cluster.command_members("count").values()}

        wait_for(lambda: event_counts() == {2 * PROCESSES}, cluster.summary, 300, every_s=1)
