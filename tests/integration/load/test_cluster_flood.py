"""One peer sends invalid and plausible messages as fast as it can."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.live import flooder
from tests.support.live.cluster import LIMIT_S, LiveCluster, cluster, now, pause
from tests.support.live.harness import wait_for

pytestmark = pytest.mark.slow

#: Longer than the inactivity limit.
FLOOD_S = LIMIT_S + 2
MEMORY_GROWTH_MAX_KB = 100_000
#: The test continues until this many messages of one kind have been dropped.
FLOOD_MIN = 5000


@contextmanager
def flood(hosts: LiveCluster, name: str, victim: str) -> Iterator[None]:
    """Let a peer flood in the place of `name`."""
    argv = [sys.executable, flooder.__file__, name, str(hosts.port(name)), str(hosts.port(victim))]
    process = subprocess.Popen(argv, stdin=subprocess.PIPE)
    assert process.stdin is not None
    try:
        yield
        assert process.poll() is None, "it floods to the end"
    finally:
        process.stdin.close()
        process.wait(30)


def memory_kb(hosts: LiveCluster, name: str) -> int:
    """Return the resident memory of an agent."""
    status = Path(f"/proc/{hosts.by_name[name].agent_pid()}/status").read_text()
    (line,) = (line for line in status.splitlines() if line.startswith("VmRSS:"))
    return int(line.split()[1])


@pytest.mark.long("live-long")
def test_flooding_peer_does_not_affect_the_other_hosts(tmp_path: Path) -> None:
    options = "synchro_timeout = 2"
    with cluster(tmp_path, options=options) as hosts:
        healthy = ["alpha", "beta"]
        hosts.start(*healthy)
        before = {name: memory_kb(hosts, name) for name in healthy}
        begin = now()
        with flood(hosts, "gamma", "alpha"):
            wait_for(lambda: len(_drops(hosts, "alpha")) >= 2, hosts.logs)
            while now() - begin < FLOOD_S or max(_counts(hosts, "alpha")) <= FLOOD_MIN:
                hosts.cause_events("beta", observers=healthy)
                pause(0.2)
            for name in healthy:
                growth = memory_kb(hosts, name) - before[name]
                print(f"{name}: {growth} kB more")
                assert growth < MEMORY_GROWTH_MAX_KB
                drops = _drops(hosts, name)
                assert any(
                    "from gamma were dropped: invalid message format" in drop for drop in drops
                ), drops
        unknown_sender_drops = [drop for drop in _drops(hosts, "alpha") if "unknown sender" in drop]
        assert unknown_sender_drops, hosts.status("alpha")["warnings"]
        reported = hosts.lost_since(begin, *healthy)
        assert not [line for line in reported if "gamma" not in line], reported
        assert not [s for n in healthy for s in hosts.supvisors_states(n, begin)], "no state change"
        hosts.cause_events("alpha", observers=healthy)


def _drops(hosts: LiveCluster, name: str) -> list[str]:
    return [warning for warning in hosts.status(name)["warnings"] if "dropped" in warning]


def _counts(hosts: LiveCluster, name: str) -> list[int]:
    return [int(drop.split()[0]) for drop in _drops(hosts, name)]
