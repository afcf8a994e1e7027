"""Events that an agent missed while it was down reach its clients and its journal in order."""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from supvisors.domain.model import ProcessState
from tests.support.cli.harness import run
from tests.support.live.cluster import QUICK, LiveCluster, cluster
from tests.support.live.harness import wait_for

pytestmark = pytest.mark.slow

RESTARTS = 11
#: The states of one restart of a program.
ONE = ["STOPPING", "STOPPED", "STARTING", "RUNNING"]


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[LiveCluster]:
    with cluster(tmp_path, options=f"{QUICK}\nstate_dir = %(here)s/state") as made:
        made.start()
        # An agent that is killed before this is saved would treat the other hosts as new.
        wait_for(
            lambda: all(hosts_in_journal(made, name) >= set(made.names) for name in made.names),
            made.logs,
        )
        yield made


def hosts_in_journal(hosts: LiveCluster, observer: str) -> set[str]:
    """Return the hosts for which the journal of `observer` has a last event number."""
    path = hosts.by_name[observer].directory / "state/journal/events.db"
    with closing(sqlite3.connect(path)) as database:
        rows = database.execute("SELECT address FROM high")
        return {address for (address,) in rows.fetchall()}


def restart(hosts: LiveCluster, name: str, count: int = RESTARTS) -> None:
    """Restart the camera of a host `count` times."""
    for _ in range(count):
        hosts.by_name[name].ctl("restart", "station:camera")
        hosts.by_name[name].wait_state("station:camera", "RUNNING")


def received(hosts: LiveCluster, observer: str, name: str) -> list[str]:
    """Return the states of a host's camera that the plain client of `observer` received."""
    bodies = hosts.received[observer].bodies("event", name="camera", address=name)
    return [ProcessState(body["state"]).name for body in bodies]


def journal(hosts: LiveCluster, observer: str, name: str) -> list[dict[str, Any]]:
    """Return the records of a host in the journal of `observer`, in journal order."""
    path = hosts.by_name[observer].directory / "state/journal/events.db"
    with closing(sqlite3.connect(path)) as database:
        rows = database.execute("SELECT record FROM event ORDER BY seq").fetchall()
    records = [json.loads(record) for (record,) in rows]
    return [record for record in records if record["id"][0] == name]


def assert_complete(hosts: LiveCluster, observer: str, name: str, count: int = RESTARTS) -> None:
    """Check that the client and journal of `observer` have each camera event once, in order."""
    wait_for(
        lambda: received(hosts, observer, name)[-len(ONE) * count :] == ONE * count,
        lambda: f"{received(hosts, observer, name)}\n{hosts.logs()}",
    )

    def kept() -> list[str]:
        records = [r["body"] for r in journal(hosts, observer, name)]
        return [ProcessState(b["state"]).name for b in records if b["name"] == "camera"]

    wait_for(
        lambda: kept()[-len(ONE) * count :] == ONE * count, lambda: f"{kept()}\n{hosts.logs()}"
    )
    incarnations: dict[str, list[int]] = {}
    for record in journal(hosts, observer, name):
        incarnations.setdefault(record["id"][1], []).append(record["id"][2])
    for numbers in incarnations.values():
        assert numbers == list(range(numbers[0], numbers[0] + len(numbers)))


@pytest.mark.parametrize(
    "is_killed",
    [pytest.param(False, marks=pytest.mark.long("live-long")), True],
    ids=["stopped", "killed"],
)
def test_restarted_agent_publishes_the_remote_events_it_missed(
    hosts: LiveCluster, is_killed: bool
) -> None:
    alpha = hosts.by_name["alpha"]
    if is_killed:
        alpha.rpc().supervisor.signalProcess("supvisors:supvisors", "KILL")
    else:
        alpha.ctl("stop", "supvisors:supvisors")
    restart(hosts, "beta")
    if not is_killed:
        alpha.ctl("start", "supvisors:supvisors")
    for observer in hosts.names:
        assert_complete(hosts, observer, "beta")


def test_missed_events_of_a_dead_host_are_fetched_from_other_hosts(hosts: LiveCluster) -> None:
    alpha = hosts.by_name["alpha"]
    alpha.ctl("stop", "supvisors:supvisors")
    restart(hosts, "beta")
    assert_complete(hosts, "gamma", "beta")
    hosts.kill_host("beta")
    alpha.ctl("start", "supvisors:supvisors")
    assert_complete(hosts, "alpha", "beta")
    hosts.wait_address("beta", "SILENT", "gamma")
    for observer in ("alpha", "gamma"):
        reported = hosts.by_name[observer].rpc().supvisors.get_history(600)
        assert [h["what"] for h in reported if h["who"] == "beta"][:2] == [
            "UNKNOWN → CHECKING",
            "CHECKING → RUNNING",
        ], "from before its agent was away, too"
    shown = run("events", "--since", "10m", "-c", str(alpha.conf)).stdout.splitlines()
    assert len([line for line in shown if "beta: CHECKING → RUNNING" in line]) == 1
    cameras = [line for line in shown if "station:camera" in line and " event " in line]
    assert len(cameras) >= len(ONE) * RESTARTS


def test_missed_events_of_several_supervisord_runs_arrive_in_order(
    hosts: LiveCluster,
) -> None:
    alpha = hosts.by_name["alpha"]
    beta = hosts.by_name["beta"]
    # Each journal begins when its host first connected to beta, so compare from a common event.
    restart(hosts, "beta", 1)
    assert_complete(hosts, "alpha", "beta", 1)
    assert_complete(hosts, "gamma", "beta", 1)
    common = [r["id"] for r in journal(hosts, "alpha", "beta") if r["body"]["name"] == "camera"][-1]
    alpha.ctl("stop", "supvisors:supvisors")
    for _ in range(3):
        restart(hosts, "beta", 2)
        hosts.wait_operation("beta")
        beta.stop()
        beta.start()
    alpha.ctl("start", "supvisors:supvisors")
    wait_for(lambda: len({r["id"][1] for r in journal(hosts, "alpha", "beta")}) == 4, hosts.logs)

    def differ() -> list[list[Any]]:
        reported = [[r["id"] for r in journal(hosts, name, "beta")] for name in ("alpha", "gamma")]
        reported = [ids[ids.index(common) :] for ids in reported]
        return [] if reported[0] == reported[1] else reported

    wait_for(lambda: not differ(), lambda: f"{differ()}\n{hosts.logs()}")
