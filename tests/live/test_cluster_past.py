"""What happened while an agent was away is told late, in order, to its clients and its journal."""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from supvisors.model import ProcessState
from tests.cli.harness import run
from tests.live.cluster import QUICK, Cluster, cluster
from tests.live.harness import wait_for

pytestmark = pytest.mark.slow

RESTARTS = 11
#: What one restart of a program is to supervisord.
ONE = ["STOPPING", "STOPPED", "STARTING", "RUNNING"]


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[Cluster]:
    with cluster(tmp_path, options=f"{QUICK}\nstate_dir = %(here)s/state") as made:
        made.start()
        # who is killed before that is on disk has met the others for the first time again
        wait_for(
            lambda: all(heard_of(made, name) >= set(made.names) for name in made.names), made.logs
        )
        yield made


def heard_of(hosts: Cluster, witness: str) -> set[str]:
    """Return of which hosts the journal of `witness` knows how far they were heard."""
    path = hosts.sites[witness].directory / "state/journal/events.db"
    with closing(sqlite3.connect(path)) as database:
        rows = database.execute("SELECT address FROM high")
        return {address for (address,) in rows.fetchall()}


def restart(hosts: Cluster, name: str, count: int = RESTARTS) -> None:
    """Let the camera of a host be restarted."""
    for _ in range(count):
        hosts.sites[name].ctl("restart", "station:camera")
        hosts.sites[name].wait_state("station:camera", "RUNNING")


def heard(hosts: Cluster, witness: str, name: str) -> list[str]:
    """Return the states of the camera of a host as a stock client of `witness` heard them."""
    bodies = hosts.heard[witness].bodies("event", name="camera", address=name)
    return [ProcessState(body["state"]).name for body in bodies]


def journal(hosts: Cluster, witness: str, name: str) -> list[dict[str, Any]]:
    """Return the records of a host in the journal of `witness`, in their order there."""
    path = hosts.sites[witness].directory / "state/journal/events.db"
    with closing(sqlite3.connect(path)) as database:
        rows = database.execute("SELECT record FROM event ORDER BY seq").fetchall()
    records = [json.loads(record) for (record,) in rows]
    return [record for record in records if record["id"][0] == name]


def assert_complete(hosts: Cluster, witness: str, name: str, count: int = RESTARTS) -> None:
    """Everything that a host did to its camera was told at `witness`, once and in order."""
    wait_for(
        lambda: heard(hosts, witness, name)[-len(ONE) * count :] == ONE * count,
        lambda: f"{heard(hosts, witness, name)}\n{hosts.logs()}",
    )

    def kept() -> list[str]:
        records = [r["body"] for r in journal(hosts, witness, name)]
        return [ProcessState(b["state"]).name for b in records if b["name"] == "camera"]

    wait_for(
        lambda: kept()[-len(ONE) * count :] == ONE * count, lambda: f"{kept()}\n{hosts.logs()}"
    )
    lives: dict[str, list[int]] = {}
    for record in journal(hosts, witness, name):
        lives.setdefault(record["id"][1], []).append(record["id"][2])
    for numbers in lives.values():
        assert numbers == list(range(numbers[0], numbers[0] + len(numbers)))


@pytest.mark.parametrize(
    "is_killed",
    [pytest.param(False, marks=pytest.mark.long("live-long")), True],
    ids=["stopped", "killed"],
)
def test_an_agent_that_was_away_tells_what_happened_elsewhere(
    hosts: Cluster, is_killed: bool
) -> None:
    alpha = hosts.sites["alpha"]
    if is_killed:
        alpha.rpc().supervisor.signalProcess("supvisors:supvisors", "KILL")
    else:
        alpha.ctl("stop", "supvisors:supvisors")
    restart(hosts, "beta")
    if not is_killed:
        alpha.ctl("start", "supvisors:supvisors")
    for witness in hosts.names:
        assert_complete(hosts, witness, "beta")


def test_a_peer_that_is_gone_by_then_is_told_of_by_the_others(hosts: Cluster) -> None:
    alpha = hosts.sites["alpha"]
    alpha.ctl("stop", "supvisors:supvisors")
    restart(hosts, "beta")
    assert_complete(hosts, "gamma", "beta")
    hosts.kill_host("beta")
    alpha.ctl("start", "supvisors:supvisors")
    assert_complete(hosts, "alpha", "beta")
    hosts.wait_address("beta", "SILENT", "gamma")
    for witness in ("alpha", "gamma"):
        told = hosts.sites[witness].rpc().supvisors.get_history(600)
        assert [h["what"] for h in told if h["who"] == "beta"][:2] == [
            "UNKNOWN → CHECKING",
            "CHECKING → RUNNING",
        ], "from before its agent was away, too"
    shown = run("events", "--since", "10m", "-c", str(alpha.conf)).stdout.splitlines()
    assert len([line for line in shown if "beta: CHECKING → RUNNING" in line]) == 1
    cameras = [line for line in shown if "station:camera" in line and " event " in line]
    assert len(cameras) >= len(ONE) * RESTARTS


def test_several_lives_of_a_peers_supervisord_are_told_one_after_the_other(
    hosts: Cluster,
) -> None:
    alpha = hosts.sites["alpha"]
    beta = hosts.sites["beta"]
    # a journal begins where its host first met beta: the comparison begins at an event of both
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
        told = [[r["id"] for r in journal(hosts, name, "beta")] for name in ("alpha", "gamma")]
        told = [ids[ids.index(common) :] for ids in told]
        return [] if told[0] == told[1] else told

    wait_for(lambda: not differ(), lambda: f"{differ()}\n{hosts.logs()}")
