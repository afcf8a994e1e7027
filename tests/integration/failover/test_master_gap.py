"""A command that is given while the master changes waits for the next master."""

from __future__ import annotations

import signal
import xmlrpc.client
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.support.live.cluster import LiveCluster
from tests.support.live.harness import wait_for
from tests.support.live.managed import PLAIN, copies, managed, programs

pytestmark = pytest.mark.slow

WEB = "shop:web"
RULES = """
<root>
  <application name="shop">
    <program name="web"><addresses>gamma</addresses></program>
  </application>
</root>
"""


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[LiveCluster]:
    with managed(tmp_path, RULES, written=programs({"shop": ["web"]})) as made:
        made.start()
        assert made.wait_consistent()["master"] == "alpha"
        yield made


def test_start_that_was_sent_to_a_dead_master_is_repeated(hosts: LiveCluster) -> None:
    hosts.kill_host("alpha")
    assert hosts.by_name["beta"].rpc().supvisors.start_process("", WEB, "", True)
    assert copies(hosts, WEB, "beta", "gamma") == ["gamma"]


def test_start_is_repeated_if_its_call_times_out_before_the_master_is_lost(tmp_path: Path) -> None:
    written = programs({"shop": ["web"]})
    with managed(tmp_path, RULES, "inactivity_ticks = 8", written) as hosts:
        hosts.start()
        assert hosts.wait_consistent()["master"] == "alpha"
        hosts.signal_host("alpha", signal.SIGSTOP)
        try:
            assert hosts.by_name["beta"].rpc().supvisors.start_process("", WEB, "", True)
        finally:
            hosts.kill_host("alpha")
        assert copies(hosts, WEB, "beta", "gamma") == ["gamma"]


def test_start_that_waits_for_a_master_does_not_override_a_later_stop(hosts: LiveCluster) -> None:
    beta = hosts.by_name["beta"]
    hosts.kill_host("alpha")
    with ThreadPoolExecutor() as pool:
        start = pool.submit(beta.rpc().supvisors.start_process, "", WEB, "", True)
        wait_for(lambda: "action=request" in beta.agent_log(), beta.agent_log)
        assert beta.rpc().supvisors.stop_process(WEB, True)
        with pytest.raises(xmlrpc.client.Fault):
            start.result()
    hosts.wait_agreement("beta", "gamma")
    assert copies(hosts, WEB, "beta", "gamma") == []


def test_restart_that_waits_for_a_master_does_not_override_the_stop_of_an_unmanaged_program(
    hosts: LiveCluster,
) -> None:
    beta = hosts.by_name["beta"]
    plain = f"{PLAIN}:{PLAIN}"
    hosts.kill_host("alpha")
    with ThreadPoolExecutor() as pool:
        restart = pool.submit(beta.rpc().supvisors.restart_programs, plain, "", "gamma")
        wait_for(lambda: "action=request" in beta.agent_log(), beta.agent_log)
        assert beta.rpc().supvisors.stop_programs(plain, "gamma", True)["changed"]
        with pytest.raises(xmlrpc.client.Fault):
            restart.result()
    hosts.wait_agreement("beta", "gamma")
    assert copies(hosts, plain, "beta", "gamma") == ["beta"]


def test_stop_that_waits_for_a_master_is_repeated_after_the_stop_of_another_program(
    hosts: LiveCluster,
) -> None:
    beta = hosts.by_name["beta"]
    assert beta.rpc().supvisors.start_process("", WEB, "", True)
    requests = beta.agent_log().count("action=request")
    hosts.kill_host("alpha")
    with ThreadPoolExecutor() as pool:
        stop = pool.submit(beta.rpc().supvisors.stop_application, "shop", True)
        wait_for(lambda: beta.agent_log().count("action=request") > requests, beta.agent_log)
        assert beta.rpc().supvisors.stop_programs(f"{PLAIN}:{PLAIN}", "gamma", True)["changed"]
        assert stop.result()
    assert copies(hosts, WEB, "beta", "gamma") == []
