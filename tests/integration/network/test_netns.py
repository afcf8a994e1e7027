"""Hosts on a simulated network join late, suffer packet loss, and route around a broken link."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.live.cluster import LIMIT_S, LONG, QUICK, QUICK_LIMIT_S, now, pause
from tests.support.live.harness import wait_for
from tests.support.live.netkeys import NAMES, make_keys
from tests.support.live.netns import INTERNAL_PORT, NetCluster, net_cluster

pytestmark = [pytest.mark.slow, pytest.mark.needs("netns"), pytest.mark.also_in("live-long")]

THREE = NAMES[:3]
#: How long the link is degraded: three inactivity timeouts, or 30 s with `make live-long`.
BAD_LINE_S = 30.0 if LONG else 3 * LIMIT_S
LATENCY_S = 0.2
LOSS = 0.05
#: A warning about dropped messages lasts for a minute.
WARNED_S = 100.0


@pytest.fixture(scope="module")
def keys(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Keys of all hosts."""
    return make_keys(tmp_path_factory.mktemp("keys"))


def _warned(hosts: NetCluster, name: str, fragment: str) -> bool:
    return any(fragment in warning for warning in hosts.status(name)["warnings"])


def _warnings(hosts: NetCluster) -> dict[str, list[str]]:
    found = {name: hosts.status(name)["warnings"] for name in THREE}
    return {name: warnings for name, warnings in found.items() if warnings}


def _wait_warned(hosts: NetCluster, name: str, fragment: str) -> None:
    wait_for(
        lambda: _warned(hosts, name, fragment),
        lambda: f"{name}: {fragment}: {hosts.status(name)['warnings']}\n{hosts.logs()}",
    )


def test_five_hosts_agree_and_a_late_one_joins(tmp_path: Path, keys: Path) -> None:
    late = "epsilon"
    options = f"{QUICK}\nsynchro_timeout = 2".replace("synchro_timeout = 5\n", "")
    with net_cluster(tmp_path, keys, NAMES, without=[late], options=options) as hosts:
        four = hosts.others(late)
        hosts.by_name[late].launch()  # its own interface is not there yet
        hosts.start(*four)
        shown = hosts.wait_agreement(*four)
        assert shown["master"] in four, "they wait for 2 s only, so the first with a quorum leads"
        assert shown["addresses"][late] == "SILENT"
        wait_for(
            lambda: (
                "cannot listen for other hosts yet, retrying" in hosts.by_name[late].agent_log()
            ),
            hosts.logs,
        )
        hosts.wait_address(late, "RUNNING", late)  # it is alone, so it has no master
        assert hosts.status(late)["supvisors"]["statename"] == "INITIALIZATION"
        _wait_warned(hosts, late, "other hosts cannot connect to this agent")
        plugged = now()
        hosts.net.attach(late)
        hosts.wait_address(late, "RUNNING", since=plugged)
        shown = hosts.wait_consistent()
        print("joined after", round(now() - plugged, 2))
        assert shown["addresses"] == dict.fromkeys(NAMES, "RUNNING")
        assert shown["master"] in NAMES
        for name in NAMES:
            hosts.cause_events(name)
        wait_for(
            lambda: not any(hosts.status(name)["warnings"] for name in NAMES), hosts.logs, WARNED_S
        )


@pytest.mark.parametrize("both_ways", [False, True] if LONG else [True])
def test_two_hosts_without_a_direct_link_exchange_events_through_a_third(
    tmp_path: Path, keys: Path, both_ways: bool
) -> None:
    with net_cluster(tmp_path, keys, THREE, options=QUICK) as hosts:
        hosts.start()
        hosts.wait_consistent()
        begin = now()
        if both_ways:
            hosts.net.cut = {("alpha", "beta"), ("beta", "alpha")}
        else:  # only alpha's broadcasts to beta are dropped
            hosts.net.mute = {("alpha", "beta", INTERNAL_PORT)}
        _wait_warned(hosts, "beta", "alpha has been unreachable from this host for")
        _wait_warned(
            hosts, "alpha", "beta " + ("has been unreachable" if both_ways else "does not receive")
        )
        delays = hosts.cause_events("alpha")
        print("received after", {name: round(delay, 2) for name, delay in delays.items()})
        hosts.cause_events("beta")
        pause(2 * QUICK_LIMIT_S)
        hosts.cause_events("alpha")
        hosts.cause_events("beta")
        assert not hosts.lost_since(begin), hosts.logs()
        for name in THREE:
            status = hosts.status(name)
            assert status["master"] or any("no master" in w for w in status["warnings"]), status
        hosts.net.heal()
        healed = now()
        wait_for(
            lambda: not _warnings(hosts), lambda: f"{_warnings(hosts)}\n{hosts.logs()}", WARNED_S
        )
        print("healed after", round(now() - healed, 2))
        hosts.wait_operation()
        hosts.wait_consistent()
        assert not hosts.lost_since(begin), hosts.logs()


@pytest.mark.long("live-long")
def test_network_latency_and_packet_loss_lose_no_host(tmp_path: Path, keys: Path) -> None:
    with net_cluster(tmp_path, keys, NAMES) as hosts:
        hosts.net.delay_s = LATENCY_S
        hosts.net.loss = LOSS
        hosts.start()
        for name in NAMES:
            hosts.wait_address(name, "RUNNING")
        hosts.wait_consistent(timeout_s=60)
        begin = now()
        slowest = 0.0
        while now() - begin < BAD_LINE_S:
            for name in NAMES:
                slowest = max(slowest, *hosts.cause_events(name).values())
        print("the slowest event came after", round(slowest, 2))
        assert not hosts.lost_since(begin), hosts.logs()
        assert slowest < 2 * LIMIT_S
        hosts.wait_consistent()
