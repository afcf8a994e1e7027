"""Slow, frozen or lost agents do not create more work for the other agents.

This guards against a feedback loop: a process snapshot is late, so its host becomes SILENT and is
asked again. The extra snapshots delay heartbeats, and lost hosts make the snapshots larger.
"""

from __future__ import annotations

import pytest

from tests.support.runner.scale import SOAK_SCALE
from tests.support.sim.crowd import Crowd

pytestmark = [pytest.mark.slow, pytest.mark.also_in("soak")]

#: The number of hosts. The cost grows with its square.
SIZE = 50 + 10 * SOAK_SCALE if SOAK_SCALE else 30
#: The length of one list of thirty processes.
LIST_BYTES = 7_500
#: All lists together take a slow agent longer than the inactivity limit.
SLOW_BYTE_S = 10.0 / 40 / LIST_BYTES


def test_start_on_busy_machines_marks_no_host_silent() -> None:
    crowd = Crowd(30)
    crowd.network.byte_s = dict.fromkeys(crowd.names, SLOW_BYTE_S)
    crowd.run_until_all_run(limit_s=15)
    assert crowd.counts.silent == set()


@pytest.mark.long("soak")
@pytest.mark.timeout(3600)
def test_start_on_busy_machines_sends_each_snapshot_at_most_three_times() -> None:
    crowd = Crowd(SIZE)
    crowd.network.byte_s = dict.fromkeys(crowd.names, SLOW_BYTE_S)
    crowd.run_until_all_run(limit_s=120 * SIZE / 40)
    assert crowd.counts.lost == set()
    assert max(crowd.counts.list_bytes.values()) <= 3 * SIZE * LIST_BYTES


@pytest.mark.long("soak")
@pytest.mark.timeout(3600)
def test_slow_return_of_three_frozen_agents_loses_no_other_host() -> None:
    crowd = Crowd(SIZE)
    crowd.run_until_all_run(limit_s=10)
    crowd.run(6)
    crowd.counts.list_bytes.clear()
    frozen = crowd.names[:3]  # the master, and the next two in line
    for name in frozen:
        crowd.freeze(name, 20)
        crowd.network.byte_s[name] = SLOW_BYTE_S
    crowd.run(20)
    crowd.run_until_all_run(limit_s=60)
    assert crowd.counts.lost == set(frozen), "no liveness probe reports them as alive"
    assert max(crowd.counts.list_bytes.values()) <= 3 * SIZE * LIST_BYTES


@pytest.mark.parametrize("returns", [0, 1], ids=["the master", "a follower"])
def test_new_agent_learns_of_all_lost_hosts_from_short_messages(returns: int) -> None:
    crowd = Crowd(SIZE, quorum=2)
    crowd.run_until_all_run(limit_s=10)
    crowd.run(6)
    for name in crowd.names[5:]:
        crowd.kill(name)
    crowd.run(10)
    name = crowd.names[returns]
    crowd.start(name)
    crowd.run(25)
    assert crowd.agents[name].core.view().processes == crowd.agents["host002"].core.view().processes
    assert crowd.counts.longest <= 18 * LIST_BYTES
