"""Agents that are slow, frozen or bereaved do not make more work for each other.

The loop that has to stay cut: a list is late, so its host is SILENT and is asked again; more lists
make beats late, and the lost make the lists longer.
"""

from __future__ import annotations

import os

import pytest

from tests.sim.crowd import Crowd

pytestmark = pytest.mark.slow

#: `make soak` takes 150.
SIZE = 150 if os.environ.get("SUPVISORS_SOAK") else 30
#: The length of one list of thirty processes.
LIST_BYTES = 7_500
#: All lists together take a slow agent longer than the inactivity limit.
SLOW_BYTE_S = 10.0 / 40 / LIST_BYTES


@pytest.mark.long("soak")
def test_a_start_on_busy_machines_sends_each_list_three_times_at_most() -> None:
    crowd = Crowd(SIZE)
    crowd.network.byte_s = dict.fromkeys(crowd.names, SLOW_BYTE_S)
    crowd.run_until_all_run(limit_s=120 * SIZE / 40)
    assert crowd.counts.lost == set()
    assert max(crowd.counts.list_bytes.values()) <= 3 * SIZE * LIST_BYTES


@pytest.mark.long("soak")
def test_three_that_were_frozen_come_back_slowly_and_take_nobody_with_them() -> None:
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
    assert crowd.counts.lost == set(frozen), "they have no witnesses that could answer for them"
    assert max(crowd.counts.list_bytes.values()) <= 3 * SIZE * LIST_BYTES


@pytest.mark.parametrize("returns", [0, 1], ids=["the master", "a follower"])
def test_an_agent_that_starts_learns_of_all_the_lost_from_short_messages(returns: int) -> None:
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
