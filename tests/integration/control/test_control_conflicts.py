"""Duplicates started with Supervisor's own commands are resolved by each conciliation strategy."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Final
from xmlrpc.client import Fault

import pytest

from tests.support.live.cluster import QUICK, LiveCluster, now
from tests.support.live.harness import wait_for
from tests.support.live.managed import (
    PLAIN,
    changes,
    copies,
    crash,
    managed,
    pid_of,
    programs,
    wait_copies,
)

pytestmark = pytest.mark.slow

RULES: Final = """
<root>
  <application name="app">
    <start_sequence>1</start_sequence>
    <program name="single"><start_sequence>1</start_sequence></program>
    <program name="other">
      <addresses>gamma</addresses>
      <start_sequence>1</start_sequence>
      <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
    </program>
    <program name="mate"><start_sequence>2</start_sequence></program>
    <program name="each"><instances>each</instances></program>
  </application>
  <application name="stopped">
    <running_failure_strategy>STOP_APPLICATION</running_failure_strategy>
    <program name="doubled"/>
    <program name="companion"/>
  </application>
</root>
"""
APPLICATIONS: Final = {
    "app": ("single", "other", "mate", "each"),
    "stopped": ("doubled", "companion"),
}
PROGRAMS: Final = programs(APPLICATIONS, lines={"other": "autorestart = false"})
SINGLE = "app:single"
DOUBLED = "stopped:doubled"
COMPANION = "stopped:companion"


def start_plainly(hosts: LiveCluster, namespec: str, *names: str) -> None:
    """Start a process by Supervisor's own command, one host after the other."""
    for name in names:
        assert hosts.by_name[name].rpc().supervisor.startProcess(namespec)


def states(hosts: LiveCluster, since: float) -> list[list[str]]:
    """Return the Supvisors states that the client of each host received."""
    return [hosts.supvisors_states(name, since) for name in hosts.names]


def wait_states(hosts: LiveCluster, since: float, *expected: str) -> None:
    """Wait until the clients of all hosts have received exactly these Supvisors states."""
    wait_for(
        lambda: states(hosts, since) == [[*expected]] * len(hosts.names),
        lambda: f"{expected}: {states(hosts, since)}\n{hosts.logs()}",
    )


def doubled(hosts: LiveCluster, namespec: str, *names: str) -> float:
    """Start duplicates of a process on these hosts, and return the time before the first start."""
    begin = now()
    start_plainly(hosts, namespec, *names)
    wait_copies(hosts, namespec, copies(hosts, namespec))  # the third one too
    wait_states(hosts, begin, "CONCILIATION")
    conflicts = hosts.by_name["gamma"].rpc().supvisors.get_conflicts()
    assert [f"{c['application_name']}:{c['process_name']}" for c in conflicts] == [namespec]
    return begin


def conciliated(
    hosts: LiveCluster, strategy: str, namespec: str, begin: float, left: Sequence[str]
) -> None:
    """Resolve the conflict with a strategy, and wait until the cluster is in OPERATION."""
    assert hosts.by_name["beta"].rpc().supvisors.conciliate(strategy) is True
    wait_copies(hosts, namespec, left)
    wait_states(hosts, begin, "CONCILIATION", "OPERATION")


def test_operator_resolves_conflicts_with_each_strategy(tmp_path: Path) -> None:
    with managed(tmp_path, RULES, written=PROGRAMS) as hosts:
        hosts.start()
        begin = now()
        start_plainly(hosts, "app:each", *hosts.names)
        wait_copies(hosts, "app:each", hosts.names)
        wait_copies(hosts, f"{PLAIN}:{PLAIN}", hosts.names)
        wait_copies(hosts, SINGLE, ["alpha"])
        with pytest.raises(Fault, match="FAILED: there is no conflict to resolve"):
            hosts.by_name["beta"].rpc().supvisors.conciliate("SENICIDE")
        user_waits(hosts)
        stop_and_restart(hosts)
        running_failure(hosts)
        # Processes without a conflict were never touched.
        received = [name for name, _, _ in changes(hosts, "alpha", begin)]
        assert received.count("app:each") == 2 * len(hosts.names)
        assert not {"ntp:ntp", "app:mate"} & set(received)


def user_waits(hosts: LiveCluster) -> None:
    """Check that USER blocks only the duplicated process, then SENICIDE and INFANTICIDE."""
    begin = doubled(hosts, SINGLE, "gamma")
    with pytest.raises(Fault, match="USER"):
        hosts.by_name["beta"].rpc().supvisors.conciliate("USER")
    other = pid_of(hosts, "app:other", "gamma")
    crash(hosts, "app:other", "gamma")
    wait_for(lambda: pid_of(hosts, "app:other", "gamma") not in (0, other), hosts.logs)
    wait_copies(hosts, SINGLE, ["alpha", "gamma"])
    assert states(hosts, begin) == [["CONCILIATION"]] * 3
    conciliated(hosts, "SENICIDE", SINGLE, begin, ["gamma"])

    oldest = pid_of(hosts, SINGLE, "gamma")
    begin = doubled(hosts, SINGLE, "alpha", "beta")
    conciliated(hosts, "INFANTICIDE", SINGLE, begin, ["gamma"])
    assert pid_of(hosts, SINGLE, "gamma") == oldest


def stop_and_restart(hosts: LiveCluster) -> None:
    old = pid_of(hosts, SINGLE, "gamma")
    begin = doubled(hosts, SINGLE, "beta")
    conciliated(hosts, "RESTART", SINGLE, begin, ["gamma"])  # its previous host
    wait_for(lambda: pid_of(hosts, SINGLE, "gamma") not in (0, old), hosts.logs)
    wait_copies(hosts, SINGLE, ["gamma"])
    begin = doubled(hosts, SINGLE, "beta")
    conciliated(hosts, "STOP", SINGLE, begin, [])


def running_failure(hosts: LiveCluster) -> None:
    """Check that all copies stop, and that the process's STOP_APPLICATION then applies."""
    start_plainly(hosts, COMPANION, "beta")
    start_plainly(hosts, DOUBLED, "beta")
    wait_copies(hosts, DOUBLED, ["beta"])
    begin = doubled(hosts, DOUBLED, "gamma")
    conciliated(hosts, "RUNNING_FAILURE", DOUBLED, begin, [])
    wait_copies(hosts, COMPANION, [])


def test_configured_strategy_resolves_a_conflict_automatically(tmp_path: Path) -> None:
    options = f"{QUICK}\nconciliation_strategy = SENICIDE"
    with managed(tmp_path, RULES, options, PROGRAMS) as hosts:
        hosts.start()
        wait_copies(hosts, SINGLE, ["alpha"])
        begin = now()
        start_plainly(hosts, SINGLE, "beta")
        wait_copies(hosts, SINGLE, ["beta"])
        wait_for(lambda: hosts.supvisors_states("alpha", begin) == ["CONCILIATION", "OPERATION"])
        hosts.wait_operation()
        wait_copies(hosts, f"{PLAIN}:{PLAIN}", hosts.names)
        why = hosts.by_name["gamma"].rpc().supvisors.why(SINGLE)
        assert "SENICIDE" in str(why), why
