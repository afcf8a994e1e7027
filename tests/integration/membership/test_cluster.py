"""Three hosts on loopback form a cluster and agree on its state."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.live.cluster import QUICK, LiveCluster, cluster, now
from tests.support.live.harness import wait_for

pytestmark = pytest.mark.slow


def test_three_hosts_form_a_cluster_and_show_the_same_state(tmp_path: Path) -> None:
    with cluster(tmp_path) as hosts:
        hosts.start()
        shown = hosts.wait_consistent()
        assert shown["master"] == "alpha"
        assert shown["addresses"] == dict.fromkeys(hosts.names, "RUNNING")
        for name in hosts.names:
            assert hosts.supvisors_states(name) == ["INITIALIZATION", "DEPLOYMENT", "OPERATION"], (
                name
            )
            assert hosts.status(name)["warnings"] == [], name
            for subject in hosts.names:
                reported = hosts.states_of(subject, name)
                assert reported == ["UNKNOWN", "CHECKING", "RUNNING"], (name, subject)
        for name in hosts.names:
            hosts.cause_events(name)
        hosts.wait_consistent()


def _warned_of_order(hosts: LiveCluster, name: str) -> bool:
    return any("address_list" in warning for warning in hosts.status(name)["warnings"])


def test_differently_ordered_address_lists_give_one_master_and_a_warning(tmp_path: Path) -> None:
    orders = {"beta": ("gamma", "beta", "alpha"), "gamma": ("beta", "gamma", "alpha")}
    with cluster(tmp_path, options=QUICK, orders=orders) as hosts:
        hosts.start()
        masters = {name: hosts.status(name)["master"] for name in hosts.names}
        assert len(set(masters.values())) == 1, masters
        assert masters["alpha"] in hosts.names
        for name in hosts.names:
            wait_for(lambda name=name: _warned_of_order(hosts, name), hosts.logs)  # type: ignore[misc]
        hosts.cause_events("gamma")


def test_cluster_starts_without_a_missing_host_after_synchro_timeout(tmp_path: Path) -> None:
    with cluster(tmp_path, options=QUICK) as hosts:
        begin = now()
        hosts.start("beta", "gamma")
        assert now() - begin >= 5, "the hosts wait for synchro_timeout"
        shown = hosts.wait_agreement("beta", "gamma")
        assert shown["master"] == "beta"
        assert shown["addresses"]["alpha"] == "SILENT"
        hosts.start("alpha")
        assert hosts.wait_consistent()["master"] == "beta", (
            "a joining host does not replace the master"
        )
        hosts.wait_address("alpha", "RUNNING", "gamma")
        assert hosts.states_of("alpha", "gamma")[-2:] == ["CHECKING", "RUNNING"]
