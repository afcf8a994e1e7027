"""Three hosts on loopback come together and tell one story."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.live.cluster import QUICK, Cluster, cluster, now
from tests.live.harness import wait_for

pytestmark = pytest.mark.slow


def test_three_hosts_come_together(tmp_path: Path) -> None:
    with cluster(tmp_path) as hosts:
        hosts.start()
        shown = hosts.wait_true()
        assert shown["master"] == "alpha"
        assert shown["addresses"] == dict.fromkeys(hosts.names, "RUNNING")
        for name in hosts.names:
            assert hosts.supvisors_of(name) == ["INITIALIZATION", "DEPLOYMENT", "OPERATION"], name
            assert hosts.status(name)["warnings"] == [], name
            for subject in hosts.names:
                told = hosts.states_of(subject, name)
                assert told == ["UNKNOWN", "CHECKING", "RUNNING"], (name, subject)
        for name in hosts.names:
            hosts.poke(name)
        hosts.wait_true()


def _warned_of_order(hosts: Cluster, name: str) -> bool:
    return any("address_list" in warning for warning in hosts.status(name)["warnings"])


def test_other_orders_of_the_list_give_one_master_and_a_warning(tmp_path: Path) -> None:
    orders = {"beta": ("gamma", "beta", "alpha"), "gamma": ("beta", "gamma", "alpha")}
    with cluster(tmp_path, options=QUICK, orders=orders) as hosts:
        hosts.start()
        masters = {name: hosts.status(name)["master"] for name in hosts.names}
        assert len(set(masters.values())) == 1, masters
        assert masters["alpha"] in hosts.names
        for name in hosts.names:
            wait_for(lambda name=name: _warned_of_order(hosts, name), hosts.logs)  # type: ignore[misc]
        hosts.poke("gamma")


def test_a_host_that_is_not_there_is_waited_for_and_then_done_without(tmp_path: Path) -> None:
    with cluster(tmp_path, options=QUICK) as hosts:
        begin = now()
        hosts.start("beta", "gamma")
        assert now() - begin >= 5, "it is waited for as long as synchro_timeout says"
        shown = hosts.wait_alike("beta", "gamma")
        assert shown["master"] == "beta"
        assert shown["addresses"]["alpha"] == "SILENT"
        hosts.start("alpha")
        assert hosts.wait_true()["master"] == "beta", "who joins does not unseat the master"
        hosts.wait_address("alpha", "RUNNING", "gamma")
        assert hosts.states_of("alpha", "gamma")[-2:] == ["CHECKING", "RUNNING"]
