"""The times from which a master waits for self-fenced programs, and what voters report for that."""

from __future__ import annotations

import math
from dataclasses import replace

import pytest

from supvisors.core.protocol.inputs import CallReceived, CallResultReceived
from supvisors.core.protocol.messages import Call, CallResult, Vote
from supvisors.core.protocol.outputs import SendCall, SendCallResult, SendHeartbeat
from supvisors.core.protocol.records import Assignment, slot_key
from supvisors.domain.rules import ApplicationRule, ProcessRule
from tests.support.core.fixed_rules import FixedRules
from tests.support.core.managed import ManagedCluster

WEB = "shop:web"
RULE = ProcessRule(addresses=("beta", "alpha"), self_fence=9)


def confirm(cluster: ManagedCluster, master: str, epoch: int) -> CallResult:
    """Return alpha's response to a master that asks for a confirmation."""
    sent = [each.heartbeat for each in cluster.outputs if isinstance(each, SendHeartbeat)]
    call = Call(f"{master}-1", "confirm", "", "", Vote(epoch, master, "1"), "1", sent[-1].number, 5)
    outputs = cluster.handle_input(CallReceived(master, call))
    return next(each.answer for each in outputs if isinstance(each, SendCallResult))


def requests(cluster: ManagedCluster) -> list[str]:
    calls = (o.call for o in cluster.outputs if isinstance(o, SendCall) and o.address == "beta")
    return [call.call_id for call in calls if call.action == "confirm"]


def test_voter_reports_its_start_and_then_its_last_confirmation_of_an_earlier_master() -> None:
    cluster = ManagedCluster({})
    cluster.elect("beta", 5)
    cluster.seconds(20)
    assert 20_000 <= confirm(cluster, "beta", 5).confirmed_ago_ms <= 1000 * cluster.now
    cluster.elect("gamma", 6)
    cluster.seconds(4)
    assert confirm(cluster, "gamma", 6).confirmed_ago_ms == 4000
    assert confirm(cluster, "beta", 5).fault
    cluster.seconds(2)
    assert confirm(cluster, "gamma", 6).confirmed_ago_ms == 6000


def test_new_master_counts_from_the_latest_time_that_its_majority_reports() -> None:
    cluster = ManagedCluster({WEB: RULE})
    cluster.elect("gamma", 5)
    cluster.seconds(30)
    cluster.lose("gamma")
    cluster.follow()
    cluster.seconds(2)
    response = CallResult(requests(cluster)[-1], confirmed_ago_ms=6000)
    cluster.handle_input(CallResultReceived("beta", response))
    assert cluster.core.snapshot(None)[0].inherited_s == cluster.now - 6


def test_only_the_newest_round_of_confirmations_is_retried() -> None:
    cluster = ManagedCluster({WEB: RULE})
    cluster.seconds(10)
    cluster.forget()
    cluster.seconds(1)
    assert 1 <= len(set(requests(cluster))) <= 2


def test_stopwaitsecs_does_not_lengthen_the_wait_even_for_a_pending_run() -> None:
    cluster = ManagedCluster({WEB: RULE})
    cluster.seconds(1)
    cluster.ask_master("start_process", WEB)
    assignment = cluster.core.table.get(slot_key(WEB))
    assert isinstance(assignment, Assignment)
    assert assignment.run.address == "beta"
    assert assignment.run.fence_wait_s == pytest.approx(12)


def test_plan_shows_that_a_failover_waits_for_self_fencing() -> None:
    cluster = ManagedCluster({WEB: replace(RULE, start_sequence=1)})
    cluster.run_for(2)
    cluster.lose("beta")
    (plan,) = cluster.core.view().plans
    assert plan.why.endswith("waiting until the copy on beta is certainly suspended or stopped")


def running_with(self_fence_s: int) -> ManagedCluster:
    """Return a cluster whose program runs on beta. That host's permit never expires."""
    cluster = ManagedCluster({WEB: replace(RULE, start_sequence=1, self_fence=self_fence_s)})
    cluster.taps["beta"].runs.permit.renewed_s = math.inf
    cluster.run_for(2)
    assert cluster.where(WEB) == ("beta",)
    return cluster


def apply_self_fence(cluster: ManagedCluster, self_fence_s: int) -> None:
    rule = replace(RULE, start_sequence=1, self_fence=self_fence_s)
    cluster.apply_rules(FixedRules({WEB: rule}, {"shop": ApplicationRule(1)}))


def stored_and_used_s(cluster: ManagedCluster) -> tuple[int, int]:
    """Return the `self_fence` in the master's table, and the one on beta."""
    assignment = cluster.core.table.get(slot_key(WEB))
    run = cluster.taps["beta"].runs.run(WEB)
    assert isinstance(assignment, Assignment)
    assert run is not None
    return assignment.run.self_fence_s, run.self_fence_s


@pytest.mark.parametrize(
    ("old_s", "new_s", "meanwhile_s"), [(9, 30, 30), (30, 9, 30), (0, 9, 0), (9, 0, 0)]
)
def test_master_stores_the_longer_time_until_the_host_confirms_a_change(
    old_s: int, new_s: int, meanwhile_s: int
) -> None:
    cluster = running_with(old_s)
    apply_self_fence(cluster, new_s)
    cluster.seconds(1)
    assert stored_and_used_s(cluster) == (meanwhile_s, old_s)

    commands = [each for each in cluster.run_for(3) if WEB in each]
    assert commands == [f"self_fence {WEB} at beta"]
    assert stored_and_used_s(cluster) == (new_s, new_s)


def test_change_that_is_taken_back_also_needs_a_confirmation_and_warns_without_one() -> None:
    cluster = running_with(9)
    for self_fence_s in (30, 9):
        apply_self_fence(cluster, self_fence_s)
        cluster.seconds(1)

    def is_warned() -> bool:
        return any(each.code == "self_fence_outdated" for each in cluster.core.view().notices)

    assert not is_warned()
    cluster.seconds(20)
    assert stored_and_used_s(cluster) == (30, 9)
    assert is_warned()

    cluster.run_for(3)
    assert stored_and_used_s(cluster) == (9, 9)
    assert not is_warned()
