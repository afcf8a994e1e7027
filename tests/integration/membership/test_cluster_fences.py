"""An operator fences an address, and lifts its fence."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from xmlrpc.client import Fault

import pytest

from tests.support.live.cluster import QUICK, LiveCluster, cluster, now
from tests.support.live.harness import wait_for

pytestmark = pytest.mark.slow

STATE = f"{QUICK}\nstate_dir = %(here)s/state"


def _order(hosts: LiveCluster, at: str, method: str, address: str) -> None:
    assert getattr(hosts.by_name[at].rpc().supvisors, method)(address) is True


def _refused(hosts: LiveCluster, at: str, method: str, address: str) -> str:
    with pytest.raises(Fault) as caught:
        _order(hosts, at, method, address)
    return caught.value.faultString


def _wait_isolated(hosts: LiveCluster, at: str, *addresses: str) -> None:
    """Wait until a host shows these addresses ISOLATED and no other."""

    def is_shown() -> bool:
        try:
            states = hosts.shows(at)["addresses"]
        except Fault:  # a restarted agent is RUNNING before it responds
            return False
        isolated = {name for name, state in states.items() if state in ("ISOLATING", "ISOLATED")}
        return isolated == set(addresses)

    wait_for(is_shown, hosts.logs)


def _restart_agent(hosts: LiveCluster, name: str) -> None:
    begun = now()
    hosts.by_name[name].ctl("restart", "supvisors")
    hosts.wait_address(name, "RUNNING", name, since=begun)  # an isolated host has no master


def test_fence_is_mutual_and_survives_agent_restarts(tmp_path: Path) -> None:
    with cluster(tmp_path, options=STATE) as hosts:
        hosts.start()
        assert "a host cannot fence itself" in _refused(hosts, "alpha", "fence", "alpha")
        assert "known: alpha, beta, gamma" in _refused(hosts, "alpha", "fence", "unknown")
        assert "is not fenced" in _refused(hosts, "alpha", "unfence", "beta")

        _order(hosts, "gamma", "fence", "beta")
        assert "is already fenced" in _refused(hosts, "gamma", "fence", "beta")
        _wait_isolated(hosts, "alpha", "beta")
        _wait_isolated(hosts, "gamma", "beta")
        _wait_isolated(hosts, "beta", "alpha", "gamma")
        assert "run 'supvisors unfence beta' on" in _refused(hosts, "beta", "unfence", "alpha")
        warnings = hosts.status("beta")["warnings"]
        assert any("alpha has fenced this host" in warning for warning in warnings), warnings
        hosts.wait_agreement("alpha", "gamma")

        fenced = now()
        for name in ("gamma", "alpha", "beta"):
            _restart_agent(hosts, name)
        _wait_isolated(hosts, "alpha", "beta")
        _wait_isolated(hosts, "gamma", "beta")
        _wait_isolated(hosts, "beta", "alpha", "gamma")
        assert "RUNNING" not in hosts.states_of("beta", "alpha", fenced)

        _order(hosts, "alpha", "unfence", "beta")
        for name in hosts.names:
            _wait_isolated(hosts, name)
        hosts.wait_operation()
        assert set(hosts.wait_consistent()["addresses"].values()) == {"RUNNING"}
        hosts.cause_events("beta")


@contextmanager
def full_disk(path: Path) -> Iterator[None]:
    """Make writes to a directory fail: a full disk for root, otherwise a read-only mode."""
    path.mkdir()
    if os.getuid() != 0:
        path.chmod(0o500)
        yield
        path.chmod(0o700)
        return
    mount = ["mount", "-t", "tmpfs", "-o", "size=16k", "tmpfs", str(path)]
    subprocess.run(mount, check=True)
    try:
        with pytest.raises(OSError, match="No space left"):
            (path / "filler").write_bytes(bytes(1_000_000))
        yield
    finally:
        subprocess.run(["umount", "--lazy", str(path)], check=True)


@pytest.mark.needs(*["mount"] if os.getuid() == 0 else [])
def test_fence_takes_effect_even_if_the_disk_is_full(tmp_path: Path) -> None:
    with full_disk(tmp_path / "disk"), cluster(tmp_path, options=QUICK) as hosts:
        hosts.write("alpha", hosts.names, f"{QUICK}\nstate_dir = {tmp_path}/disk/state")
        hosts.start()
        assert "applied, but not saved" in _refused(hosts, "alpha", "fence", "beta")
        for name in ("alpha", "gamma"):
            _wait_isolated(hosts, name, "beta")
        wait_for(lambda: "cannot be written" in hosts.by_name["alpha"].agent_log(), hosts.logs)
        wait_for(lambda: "cannot be written" in str(hosts.status("alpha")["warnings"]), hosts.logs)
        warnings = "\n".join(hosts.status("alpha")["warnings"])
        assert "make sure that the disk is not full" in warnings
        assert "applied, but not saved" in _refused(hosts, "alpha", "unfence", "beta")
        hosts.wait_operation()
        hosts.wait_consistent()
