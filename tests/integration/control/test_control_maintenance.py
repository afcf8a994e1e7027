"""Maintenance of a running cluster: draining a host, and rolling restarts."""

from __future__ import annotations

from pathlib import Path
from typing import Final
from xmlrpc.client import Fault

import pytest

from tests.support.live.cluster import LiveCluster, now
from tests.support.live.managed import (
    RUN_FOREVER,
    Change,
    changes,
    copies,
    managed,
    pid_of,
    programs,
    wait_changes,
    wait_copies,
)

pytestmark = pytest.mark.slow

#: The running programs of the shop, in the order of a rolling restart.
SHOP: Final = ("basket", "pricing", "mailer", "web_0", "web_1", "web_2")


def test_drain_and_rolling_restart_handle_programs_in_batches(tmp_path: Path) -> None:
    flag = tmp_path / "mailer-is-broken"
    written = programs(
        commands={"mailer": f"sh -c 'test ! -e {flag} && exec {RUN_FOREVER}'"},
        lines={"mailer": "startsecs = 1"},
    )
    with managed(tmp_path, written=written) as hosts:
        hosts.start()
        for step in (drained, undrained, restarted):
            step(hosts)
            hosts.wait_consistent()
        flag.touch()
        restarted_until_one_fails(hosts)


def drained(hosts: LiveCluster) -> None:
    """Check that a drain moves programs one at a time, and reports those that cannot move."""
    wait_copies(hosts, "ingest:validator", ["gamma"])
    begin = now()
    rpc = hosts.by_name["beta"].rpc().supvisors
    stays = r"decoder_2: it keeps running on gamma .*alpha is not selected: # in its rule"
    with pytest.raises(Fault, match=stays):
        rpc.drain("gamma", True)
    wait_copies(hosts, "ingest:decoder_2", ["gamma"])
    wait_copies(hosts, "ingest:validator", ["beta"])
    wait_copies(hosts, "watch:console", ["alpha"])
    wait_copies(hosts, "watch:collector", hosts.names)  # each address has its own
    moved_to = (("ingest:validator", "beta", "RUNNING"), ("watch:console", "alpha", "RUNNING"))
    received = wait_changes(hosts, "alpha", begin, moved_to)
    for name, there in (("ingest:validator", "beta"), ("watch:console", "alpha")):
        # each is at its new place before the next one is touched
        first = received.index((name, "gamma", "STOPPING"))
        moved = [
            ("gamma", "STOPPING"),
            ("gamma", "STOPPED"),
            (there, "STARTING"),
            (there, "RUNNING"),
        ]
        assert received[first : first + 4] == [(name, *step) for step in moved], received
    with pytest.raises(Fault, match="is already drained"):
        rpc.drain("gamma", True)


def undrained(hosts: LiveCluster) -> None:
    """Check that no process is placed on a drained host until it is undrained."""
    rpc = hosts.by_name["beta"].rpc().supvisors
    begin = now()
    assert rpc.start_process("LESS_LOADED", "ingest:replay", "", True) is True
    assert copies(hosts, "ingest:replay") == ["beta"]
    assert not [c for c in changes(hosts, "alpha", begin) if c[1:] == ("gamma", "STARTING")]
    assert rpc.restart_process("", "watch:collector", "", True) is True
    wait_copies(hosts, "watch:collector", hosts.names)
    assert rpc.undrain("gamma") is True
    assert rpc.restart_process("LESS_LOADED", "ingest:replay", "", True) is True
    wait_copies(hosts, "ingest:replay", ["gamma"])
    wait_copies(hosts, "watch:collector", hosts.names)


def down_at_once(received: list[Change]) -> int:
    """Return how many processes were down together at most."""
    down: set[str] = set()
    most = 0
    for name, _, state in received:
        if state == "RUNNING":
            down.discard(name)
        else:
            down.add(name)
        most = max(most, len(down))
    return most


def shop(hosts: LiveCluster) -> dict[str, tuple[str, int]]:
    """Return where each process of the shop runs, and its process id."""
    return {
        name: (where, pid_of(hosts, f"shop:{name}", where))
        for name in SHOP
        for where in copies(hosts, f"shop:{name}")
    }


def restarted(hosts: LiveCluster) -> None:
    before = shop(hosts)
    begin = now()
    assert (
        hosts.by_name["gamma"]
        .rpc()
        .supvisors.restart_programs("shop:*", "", "", "", 2, True, 0)["changed"]
    )
    after = shop(hosts)
    assert {n: where for n, (where, _) in before.items()} == {
        n: where for n, (where, _) in after.items()
    }
    assert not {pid for _, pid in before.values()} & {pid for _, pid in after.values()}
    ends = [(f"shop:{name}", where, "RUNNING") for name, (where, _) in after.items()]
    assert down_at_once(wait_changes(hosts, "alpha", begin, ends)) == 2


def restarted_until_one_fails(hosts: LiveCluster) -> None:
    before = shop(hosts)
    begin = now()
    with pytest.raises(Fault, match=r"ABNORMAL_TERMINATION.*shop:mailer: it does not start on"):
        hosts.by_name["gamma"].rpc().supvisors.restart_programs("shop:*", "", "", "", 1, True, 0)
    after = shop(hosts)
    assert all(after[name] != before[name] for name in SHOP[:2])
    assert "mailer" not in after
    assert {name: after[name] for name in SHOP[3:]} == {name: before[name] for name in SHOP[3:]}
    received = wait_changes(hosts, "alpha", begin, [("shop:mailer", before["mailer"][0], "FATAL")])
    assert {name for name, _, _ in received} == {"shop:basket", "shop:pricing", "shop:mailer"}
