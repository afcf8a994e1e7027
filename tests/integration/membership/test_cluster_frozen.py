"""Hosts, agents and supervisords are frozen with SIGSTOP for a while."""

from __future__ import annotations

import signal
from pathlib import Path

import pytest

from tests.support.live.cluster import LIMIT_S, QUICK, QUICK_LIMIT_S, cluster, now, pause
from tests.support.live.harness import wait_for

pytestmark = pytest.mark.slow

#: Shorter than the limit, on a busy machine too.
SHORT_S = LIMIT_S / 2


def test_frozen_host_becomes_silent_and_rejoins_when_resumed(tmp_path: Path) -> None:
    with cluster(tmp_path, options=QUICK) as hosts:
        hosts.start()
        for name in ("beta", "alpha"):  # alpha is the master
            frozen = now()
            hosts.signal_host(name, signal.SIGSTOP)
            hosts.wait_address(name, "SILENT", since=frozen)
            others = hosts.others(name)
            hosts.wait_operation(*others)
            assert hosts.wait_agreement(*others)["master"] == others[0]
            # The frozen host receives this event later.
            supervisor = hosts.by_name["gamma"].rpc().supervisor
            supervisor.startProcess("station:radio")
            thawed = now()
            hosts.signal_host(name, signal.SIGCONT)
            hosts.wait_address(name, "RUNNING", since=thawed)
            shown = hosts.wait_consistent()
            assert shown["addresses"] == dict.fromkeys(hosts.names, "RUNNING")
            supervisor.stopProcess("station:radio")
            hosts.wait_consistent()
            assert not hosts.lost_since(frozen, name), "the frozen host marks no host as lost"


@pytest.mark.long("live-long")
def test_freeze_shorter_than_the_inactivity_timeout_loses_no_host(tmp_path: Path) -> None:
    with cluster(tmp_path) as hosts:
        hosts.start()
        begin = now()
        for freeze in (hosts.signal_host, hosts.signal_agent, hosts.signal_supervisord):
            freeze("beta", signal.SIGSTOP)
            pause(SHORT_S)
            freeze("beta", signal.SIGCONT)
            hosts.cause_events("beta")
            hosts.cause_events("gamma")
        wait_for(lambda: hosts.status("beta")["supvisors"]["statename"] == "OPERATION", hosts.logs)
        assert not hosts.lost_since(begin), hosts.logs()
        hosts.wait_consistent()


@pytest.mark.long("live-long")
def test_host_stays_running_while_only_its_supervisord_is_frozen(tmp_path: Path) -> None:
    with cluster(tmp_path, options=QUICK) as hosts:
        hosts.start()
        begin = now()
        hosts.signal_supervisord("beta", signal.SIGSTOP)
        pause(2 * QUICK_LIMIT_S)
        for name in hosts.others("beta"):
            hosts.cause_events(name)
        hosts.signal_supervisord("beta", signal.SIGCONT)
        hosts.cause_events("beta")
        assert not hosts.lost_since(begin), hosts.logs()


def test_frozen_host_does_not_block_the_shutdown_of_other_hosts(tmp_path: Path) -> None:
    with cluster(tmp_path, options=QUICK) as hosts:
        hosts.start()
        hosts.signal_host("beta", signal.SIGSTOP)
        begin = now()
        assert hosts.by_name["gamma"].stop() == 0
        took_s = now() - begin
        print("shut down after", round(took_s, 2))
        assert took_s < QUICK_LIMIT_S + 5
        hosts.wait_address("gamma", "SILENT", "alpha", since=begin)
        begin = now()
        assert hosts.by_name["alpha"].stop() == 0
        assert now() - begin < QUICK_LIMIT_S + 5
