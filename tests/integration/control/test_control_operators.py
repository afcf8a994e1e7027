"""Two operators start one process concurrently, and an operator changes the rules."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Barrier
from typing import Final
from xmlrpc.client import Fault

import pytest

from tests.support.live.cluster import LiveCluster, now
from tests.support.live.harness import wait_for
from tests.support.live.managed import Change, changes, copies, managed, wait_copies

pytestmark = pytest.mark.slow

ROUNDS: Final = 5
NAME: Final = "ingest:replay"


def test_concurrent_starts_run_one_copy_and_only_valid_rules_apply(tmp_path: Path) -> None:
    with managed(tmp_path) as hosts:
        hosts.start()
        for _ in range(ROUNDS):
            two_start_the_same(hosts)
        rules = tmp_path / "rules.xml"
        changed_rules(hosts, rules)
        broken_rules(hosts, rules)


def two_start_the_same(hosts: LiveCluster) -> None:
    barrier = Barrier(2)
    begin = now()

    def start(name: str) -> str:
        rpc = hosts.by_name[name].rpc().supvisors
        barrier.wait()
        try:
            assert rpc.start_process("LESS_LOADED", NAME, "", True) is True
        except Fault as fault:
            return str(fault.faultString)
        return ""

    with ThreadPoolExecutor(2) as pool:
        reported = sorted(pool.map(start, ("beta", "gamma")))
    assert reported[0] == ""
    assert "conflicting request is in progress" in reported[1] or "ALREADY_STARTED" in reported[1]
    assert len(copies(hosts, NAME)) == 1

    def starts() -> list[Change]:
        return [c for c in changes(hosts, "alpha", begin) if c[0] == NAME and c[2] == "STARTING"]

    wait_for(starts, hosts.logs)
    assert len(starts()) == 1
    assert hosts.by_name["alpha"].rpc().supvisors.stop_process(NAME, True) is True
    wait_copies(hosts, NAME, [])


def loadings(hosts: LiveCluster) -> list[int]:
    """Return the expected loading of the process in the rules of each agent."""
    return [
        hosts.by_name[name].rpc().supvisors.get_process_rules(NAME)[0]["expected_loading"]
        for name in hosts.names
    ]


def changed_rules(hosts: LiveCluster, rules: Path) -> None:
    begin = now()
    assert loadings(hosts) == [0, 0, 0]
    changed = '<program name="replay"><expected_loading>7</expected_loading></program>'
    text = rules.read_text()
    assert '<program name="replay"/>' in text
    rules.write_text(text.replace('<program name="replay"/>', changed))
    assert loadings(hosts) == [0, 0, 0]  # not before the reload
    reported = hosts.by_name["beta"].rpc().supvisors.apply_rules()
    assert reported["hosts"] == dict.fromkeys(hosts.names, "applied")
    assert loadings(hosts) == [7, 7, 7]
    assert not changes(hosts, "alpha", begin)  # running programs are not affected
    wait_for(lambda: not hosts.status("alpha")["warnings"], lambda: str(hosts.status("alpha")))


def broken_rules(hosts: LiveCluster, rules: Path) -> None:
    """Check that an invalid file is rejected as a whole, and the previous rules stay active."""
    text = rules.read_text()
    line = next(i for i, each in enumerate(text.splitlines(), 1) if 'name="replay"' in each)
    broken = text.replace(">7</expected_loading>", ">seven</expected_loading>")
    rules.write_text(broken.replace("<start_sequence>4<", "<start_sequence>9<"))
    with pytest.raises(Fault) as refused:
        hosts.by_name["gamma"].rpc().supvisors.apply_rules()
    output = refused.value.faultString
    assert f"{rules}, line {line}" in output or f"{rules}:{line}" in output, output
    assert "seven" in output
    assert loadings(hosts) == [7, 7, 7]
    application = hosts.by_name["alpha"].rpc().supvisors.get_application_rules("watch")
    assert application["start_sequence"] == 4
