"""Two of five hosts are partitioned from the others, and the cluster recovers afterwards."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import pytest

from tests.support.live.cluster import LONG, QUICK, QUICK_LIMIT_S, now, pause
from tests.support.live.harness import wait_for
from tests.support.live.netkeys import NAMES, make_keys
from tests.support.live.netns import NetCluster, net_cluster

pytestmark = [pytest.mark.slow, pytest.mark.needs("netns"), pytest.mark.also_in("live-long")]

FEW = NAMES[:2]
MANY = NAMES[2:]
#: Each side has a master, who fences the other.
FENCED = f"{QUICK}\nauto_fence = true\nquorum = 1"


@pytest.fixture(scope="module")
def keys(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Keys of all hosts."""
    return make_keys(tmp_path_factory.mktemp("keys"))


def _part(hosts: NetCluster, state: str, *, both_lead: bool = True) -> None:
    """Partition the network, and wait until each side continues without the other.

    Args:
        both_lead: the minority has a master too, which a quorum of 1 allows.
    """
    begin = now()
    hosts.net.partition(FEW, MANY)
    for side, others in ((FEW, MANY), (MANY, FEW)):
        for other in others:
            hosts.wait_address(other, state, *side, since=begin)
        leads = both_lead or side is MANY
        if leads:
            hosts.wait_operation(*side)
        shown = hosts.wait_agreement(*side)
        assert shown["master"] == (side[0] if leads else "")
        expected = {n: "RUNNING" if n in side else state for n in NAMES}
        assert shown["addresses"] == expected
        hosts.cause_events(side[1], observers=side)


def _lacks_quorum(hosts: NetCluster, name: str) -> bool:
    return any("no quorum" in warning for warning in hosts.status(name)["warnings"])


def _wait_healed(hosts: NetCluster) -> None:
    begin = now()
    hosts.net.heal()
    _wait_one(hosts)
    print("healed after", round(now() - begin, 2))


def _wait_one(hosts: NetCluster) -> None:
    """Wait until all hosts form one cluster again."""

    def is_one() -> bool:
        shown = [hosts.shows(name) for name in NAMES]
        running = set(shown[0]["addresses"].values()) == {"RUNNING"}
        return running and all(each == shown[0] for each in shown) and bool(shown[0]["master"])

    wait_for(is_one, hosts.logs)
    hosts.wait_operation()
    hosts.wait_consistent()
    for name in (FEW[0], MANY[0]):
        hosts.cause_events(name)


@pytest.mark.parametrize("quorum", [3, 1] if LONG else [3])
def test_mesh_converges_automatically_after_a_partition(
    tmp_path: Path, keys: Path, quorum: int
) -> None:
    options = QUICK if quorum == 3 else f"{QUICK}\nquorum = {quorum}"  # 3 is the default
    with net_cluster(tmp_path, keys, NAMES, options=options) as hosts:
        hosts.start()
        hosts.wait_consistent()
        _part(hosts, "SILENT", both_lead=quorum == 1)
        assert [_lacks_quorum(hosts, name) for name in (FEW[1], MANY[1])] == [quorum == 3, False]
        # connections are given up meanwhile, and tried again ever more rarely
        pause(60 if LONG else 10 if quorum == 1 else 0)
        # After the partition, all hosts must know the changes on both sides.
        hosts.by_name[FEW[1]].rpc().supervisor.startProcess("station:radio")
        hosts.by_name[MANY[1]].rpc().supervisor.stopProcess("station:camera")
        _wait_healed(hosts)


def _unfence(hosts: NetCluster, side: Sequence[str], others: Sequence[str]) -> None:
    for other in others:
        assert hosts.by_name[side[0]].rpc().supvisors.unfence(other) is True


@pytest.mark.long("live-long")
@pytest.mark.parametrize("order", ["few first", "many first"])
def test_a_fenced_partition_heals_when_it_is_unfenced(
    tmp_path: Path, keys: Path, order: str
) -> None:
    with net_cluster(tmp_path, keys, NAMES, options=FENCED) as hosts:
        hosts.start()
        hosts.wait_consistent()
        _part(hosts, "ISOLATED")
        begin = now()
        hosts.net.heal()
        pause(QUICK_LIMIT_S)
        for side, others in ((FEW, MANY), (MANY, FEW)):
            for name in side:
                states = hosts.shows(name)["addresses"]
                assert {states[other] for other in others} == {"ISOLATED"}, hosts.logs()
        assert not [line for line in hosts.lost_since(begin) if "ISOLATED" not in line]
        sides = (FEW, MANY) if order == "few first" else (MANY, FEW)
        _unfence(hosts, sides[0], sides[1])
        for name in sides[0]:  # the other side still fences this one
            states = hosts.shows(name)["addresses"]
            assert "RUNNING" not in {states[other] for other in sides[1]}
        _unfence(hosts, sides[1], sides[0])
        unfenced = now()
        _wait_one(hosts)
        print("one again after", round(now() - unfenced, 2))
