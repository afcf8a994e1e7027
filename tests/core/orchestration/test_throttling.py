"""Large starts send their commands bit by bit, and hold up nothing else by that."""

from __future__ import annotations

import pytest

from supvisors.core.cluster.peer_rpc import LOAD_PER_ADDRESS
from supvisors.core.reconciler.model import PENDING_MAX
from supvisors.model import ApplicationRule, ProcessRule
from tests.core.managed import Managed

PEERS = tuple(f"h{number}" for number in range(9))


def site(host_count: int, rule: ProcessRule) -> tuple[Managed, list[str]]:
    """Return a site where shop runs, and 200 programs of big are shared out among some hosts."""
    big = {f"big:p{number:03}": [PEERS[number % host_count]] for number in range(200)}
    rules = dict.fromkeys(big, rule) | {f"shop:w{n}": ProcessRule(start_sequence=1) for n in (1, 2)}
    it = Managed(rules, {"big": ApplicationRule(0)}, peers=PEERS, only=big)
    it.obey()
    return it, list(big)


def test_no_more_orders_wait_than_the_limit_and_each_process_gets_one() -> None:
    it, big = site(len(PEERS), ProcessRule(start_sequence=1))
    it.ask_master("start_application", "big")
    assert len(it.pending()) == PENDING_MAX
    assert [order.split()[1] for order in it.obey()] == big
    assert it.core.view().plans == ()


@pytest.mark.parametrize("host_count", [1, PENDING_MAX // LOAD_PER_ADDRESS + 1])
def test_hosts_that_hang_hold_up_no_stop_elsewhere(host_count: int) -> None:
    it, big = site(host_count, ProcessRule(start_sequence=1))
    it.mute.update(big)
    it.ask_master("start_application", "big")
    it.live(1)
    it.ask_master("stop_application", "shop")
    assert it.obey() == ["stop shop:w1 at alpha", "stop shop:w2 at alpha"]
