"""A wrong, missing or removed key disconnects the host, and logs and warnings explain why."""

from __future__ import annotations

from pathlib import Path

import pytest
import zmq

from tests.support.cli.harness import run
from tests.support.live.cluster import QUICK, now
from tests.support.live.harness import wait_for
from tests.support.live.netkeys import NAMES, make_keys
from tests.support.live.netns import NetCluster, net_cluster

pytestmark = [pytest.mark.slow, pytest.mark.needs("netns"), pytest.mark.also_in("live-long")]

THREE = NAMES[:3]


@pytest.fixture(scope="module")
def keys(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Keys of all hosts."""
    return make_keys(tmp_path_factory.mktemp("keys"))


def _keys(hosts: NetCluster, name: str, *words: str) -> None:
    done = run("keys", *words, "-c", hosts.by_name[name].conf)
    assert done.returncode == 0, done.stderr


def _wait_logged(hosts: NetCluster, name: str, *words: str) -> None:
    """Wait until one line of an agent's log has all these words."""
    wait_for(
        lambda: any(
            all(word in line for word in words)
            for line in hosts.by_name[name].agent_log().splitlines()
        ),
        lambda: f"{name}: {words}\n{hosts.logs()}",
    )


def _wait_warned(hosts: NetCluster, name: str, words: str) -> None:
    wait_for(
        lambda: any(words in warning for warning in hosts.status(name)["warnings"]),
        lambda: f"{name}: {words}: {hosts.status(name)['warnings']}",
    )


def _public(hosts: NetCluster, name: str) -> str:
    done = run("keys", "show", "-c", hosts.by_name[name].conf)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


def test_removing_a_key_disconnects_the_host_and_adding_it_reconnects(
    tmp_path: Path, keys: Path
) -> None:
    with net_cluster(tmp_path, keys, THREE, options=QUICK) as hosts:
        hosts.start()
        key = _public(hosts, "gamma")
        removed = now()
        for name in ("alpha", "beta"):
            _keys(hosts, name, "remove", "gamma")
        hosts.wait_address("gamma", "SILENT", since=removed)
        for name in ("alpha", "beta"):
            _wait_warned(hosts, name, "this host has no key for gamma")
            _wait_logged(
                hosts,
                name,
                "cannot connect to a host because its public key is missing on this host",
                "gamma",
                "keys add gamma",
            )
        _wait_logged(hosts, "gamma", "another host rejected this host's key", "keys add gamma")
        hosts.wait_address("alpha", "SILENT", "gamma", since=removed)
        assert hosts.wait_agreement("alpha", "beta")["master"] == "alpha"
        added = now()
        for name in ("alpha", "beta"):
            _keys(hosts, name, "add", "gamma", key)
        hosts.wait_address("gamma", "RUNNING", since=added)
        hosts.wait_operation()
        hosts.wait_consistent()
        hosts.cause_events("gamma")


@pytest.mark.parametrize("wrong", [True, False])
@pytest.mark.long("live-long")
def test_wrong_or_missing_key_is_reported_with_a_hint(
    tmp_path: Path, keys: Path, wrong: bool
) -> None:
    """From the start, alpha and beta have a wrong key for gamma, or none."""
    options = f"{QUICK}".replace("synchro_timeout = 5", "synchro_timeout = 2")
    with net_cluster(tmp_path, keys, THREE, options=options) as hosts:
        key = _public(hosts, "gamma")
        for name in ("alpha", "beta"):
            if wrong:
                other = zmq.curve_keypair()[0].decode()
                (hosts.by_name[name].directory / "state/keys/peers/gamma.pub").write_text(other)
            else:
                _keys(hosts, name, "remove", "gamma")
        begin = now()
        hosts.by_name["gamma"].launch()  # alone, it never reaches OPERATION
        hosts.start("alpha", "beta")
        hosts.wait_address("gamma", "SILENT", since=begin)
        for name in ("alpha", "beta"):
            if wrong:
                _wait_logged(
                    hosts, name, "another host aborted the handshake", "gamma", "keys add gamma KEY"
                )
                _wait_warned(hosts, name, "connections were rejected because of their key")
            else:
                _wait_warned(hosts, name, "this host has no key for gamma")
            _wait_logged(hosts, name, "rejected an unknown key", key)
            assert "RUNNING" not in hosts.states_of("gamma", name)
            _keys(hosts, name, "add", "gamma", key, *["--replace"] * wrong)
        hosts.wait_address("gamma", "RUNNING", since=begin)
        hosts.wait_operation()
        hosts.wait_consistent()
