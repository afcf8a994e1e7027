"""The faults of a storm follow from its seed."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from tests.stress.chaos.faults import (
    LASTING_INTERVAL,
    LASTING_KINDS,
    OFF_KINDS,
    OUTAGE_MAX_S,
    PEER_KINDS,
    Kind,
    LastingFault,
    host_faults,
    lasting_faults,
    member_faults,
    role_faults,
)

HOSTS = ("alpha", "beta", "gamma", "delta", "epsilon")


def test_each_seed_and_storm_has_its_own_reproducible_faults() -> None:
    assert host_faults(1, 2, HOSTS) == host_faults(1, 2, HOSTS)
    storms = {tuple(host_faults(seed, n, HOSTS)) for seed in range(9) for n in range(9)}
    assert len(storms) == 81


def test_every_kind_of_fault_is_generated() -> None:
    faults = [fault for seed in range(200) for fault in host_faults(seed, 0, HOSTS)]
    faults += [fault for seed in range(9) for fault in role_faults(seed, 0, HOSTS, tuple(Kind))]
    assert {fault.kind for fault in faults} == set(Kind) - LASTING_KINDS - {Kind.FLOOD}
    assert all((fault.peer != "") == (fault.kind is Kind.LINK_DOWN) for fault in faults)
    assert all(fault.peer != fault.host for fault in faults)
    assert min(f.ahead_s for f in faults) <= -60 < 60 <= max(f.ahead_s for f in faults)


def test_a_second_fault_of_a_host_overlaps_the_first() -> None:
    storms = [host_faults(seed, 0, HOSTS) for seed in range(50)]
    by_host = [[f for f in faults if f.host == host] for faults in storms for host in HOSTS]
    pairs = [faults for faults in by_host if len(faults) > 1]
    assert pairs
    assert all(second.at_s <= first.at_s + first.duration_s for first, second in pairs)


def test_a_single_host_gets_every_fault_except_those_that_need_peers() -> None:
    kinds = {fault.kind for seed in range(200) for fault in host_faults(seed, 0, HOSTS[:1])}
    assert kinds == set(Kind) - PEER_KINDS - LASTING_KINDS - {Kind.FLOOD, Kind.ROLE_CHANGED}


def test_only_the_selected_kinds_of_fault_are_generated() -> None:
    selected = [Kind.REBOOT, Kind.FROZEN]
    assert {f.kind for n in range(50) for f in host_faults(1, n, HOSTS, selected)} == set(selected)
    assert host_faults(1, 0, HOSTS, []) == []


def test_some_fault_storms_include_a_message_flood_from_one_member() -> None:
    storms = [member_faults(1, n, HOSTS[3:], tuple(Kind)) for n in range(50)]
    assert {len(faults) for faults in storms} == {0, 1}
    floods = {(fault.kind, fault.host) for faults in storms for fault in faults}
    assert floods == {(Kind.FLOOD, member) for member in HOSTS[3:]}
    assert not any(member_faults(1, n, HOSTS[3:], [Kind.REBOOT]) for n in range(50))


def lasting(
    storm: int, kinds: Sequence[Kind] = tuple(Kind), run_s: float = 300
) -> list[LastingFault]:
    return lasting_faults(1, storm, HOSTS, voters=HOSTS, kinds=kinds, run_s=run_s)


def test_the_first_storm_and_some_later_ones_have_every_lasting_fault() -> None:
    assert {fault.kind for fault in lasting(0)} == LASTING_KINDS
    assert lasting(1) == []
    assert lasting(0) == lasting(0) != lasting(LASTING_INTERVAL) != []


def test_every_storm_has_a_lasting_fault_if_no_other_kind_is_selected() -> None:
    assert [fault.kind for fault in lasting(1, [Kind.SICK_HOST])] == [Kind.SICK_HOST]
    assert lasting(0, [Kind.REBOOT]) == []


@pytest.mark.parametrize(("run_s", "expected_s"), [(300, 120), (3600, OUTAGE_MAX_S)])
def test_an_outage_grows_with_the_run_up_to_a_limit(run_s: float, expected_s: float) -> None:
    assert [fault.duration_s for fault in lasting(0, [Kind.OUTAGE], run_s)] == [expected_s]


@pytest.mark.parametrize(
    ("host_count", "voter_count", "off_count"),
    [(1, 1, 0), (2, 2, 0), (4, 4, 1), (5, 3, 2), (5, 5, 2)],
)
def test_a_majority_of_the_voters_remains_while_hosts_stay_off(
    host_count: int, voter_count: int, off_count: int
) -> None:
    voters = HOSTS[:voter_count]
    for seed in range(50):
        faults = lasting_faults(
            seed, 0, HOSTS[:host_count], voters=voters, kinds=OFF_KINDS, run_s=1
        )
        off = {fault.host for fault in faults}
        assert len(off) == off_count
        assert 2 * len(set(voters) - off) > voter_count
