"""`supvisors scale` on a member of a real cluster."""

from __future__ import annotations

from collections.abc import Iterator
from xmlrpc.client import Fault

import pytest

from tests.support.cli.harness import run
from tests.support.live.cluster import LiveCluster
from tests.support.live.harness import wait_for
from tests.support.live.managed import RUN_FOREVER, managed

RULES = """<root>
  <application name="shop"><failover>spread</failover></application>
  <application name="cache"><program pattern=""><instances>each</instances></program></application>
</root>"""
PROGRAMS = f"""
[group:shop]
programs = worker
[program:worker]
command = {RUN_FOREVER}
process_name = %(process_num)d-queue
numprocs = 6
numprocs_start = 8
autostart = false
startsecs = 0
[program:ntp]
command = {RUN_FOREVER}
[program:cache]
command = {RUN_FOREVER}
process_name = cache%(process_num)d
numprocs = 2
startsecs = 0
"""
WORKERS = [f"{number}-queue" for number in range(8, 14)]


@pytest.fixture(scope="module")
def hosts(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LiveCluster]:
    options = "cluster = star\ndirectors = alpha\nconsoles = beta"
    directory = tmp_path_factory.mktemp("scale")
    with managed(directory, RULES, options, PROGRAMS, names=("alpha", "beta")) as cluster:
        cluster.start()
        wait_for(lambda: len(pids(cluster)) == len(WORKERS))
        yield cluster


def pids(hosts: LiveCluster) -> dict[str, int]:
    infos = (
        i for host in hosts.by_name.values() for i in host.rpc().supervisor.getAllProcessInfo()
    )
    return {info["name"]: info["pid"] for info in infos if info["group"] == "shop" and info["pid"]}


def cli(hosts: LiveCluster, line: str, status: int = 0) -> str:
    done = run(*line.split(), "-c", hosts.by_name["beta"].conf)
    assert done.returncode == status, done.stderr
    return done.stdout + done.stderr


def wait_healthy(hosts: LiveCluster, count: int) -> None:
    def is_healthy() -> bool:
        status = hosts.status("alpha")
        copies = status["application_copies"]["shop"]
        return (status["cluster_health"], *copies.values()) == ("Healthy", count, count)

    wait_for(is_healthy, lambda: str(hosts.status("alpha")))


def test_scaling_from_3_to_6_to_2_changes_no_other_pid(hosts: LiveCluster) -> None:
    for count in (3, 6, 2):
        before = pids(hosts)
        assert f"{count} of 6" in cli(hosts, f"scale shop:worker {count}")
        after = pids(hosts)
        assert after.keys() == set(WORKERS[:count])
        assert all(before.get(name, pid) == pid for name, pid in after.items())
        wait_healthy(hosts, count)
    assert "scaled shop:worker to 2" in cli(hosts, "status")
    assert "2 of 6" in cli(hosts, "why shop:8-queue --verbose")
    assert not hosts.by_name["beta"].rpc().supvisors.start_programs("shop")["changed"]


def test_restart_by_the_name_of_the_program_keeps_its_count(hosts: LiveCluster) -> None:
    cli(hosts, "scale shop:worker 2")
    before = pids(hosts)
    cli(hosts, "restart shop:worker")
    after = pids(hosts)
    assert after.keys() == set(WORKERS[:2])
    assert all(before[name] != pid for name, pid in after.items())


def test_supervisorctl_start_of_the_group_skips_the_surplus(hosts: LiveCluster) -> None:
    cli(hosts, "scale shop:worker 2")
    before = pids(hosts)
    done = hosts.by_name["alpha"].run_ctl("start", "shop:*")
    assert done.returncode == 0, done.stdout
    assert pids(hosts) == before


def test_bad_input_is_rejected_with_the_fix(hosts: LiveCluster) -> None:
    api = hosts.by_name["beta"].rpc().supvisors
    api.scale("shop:worker", 2)
    before = pids(hosts)
    for signed in ("+1", "-1"):
        assert "not a count" in cli(hosts, f"scale shop:worker {signed}", status=2)
    for name, count, fix in (
        ("shop:worker", 7, "raise numprocs"),
        ("shop:8-queue", 1, "Did you mean 'shop:worker'"),
        ("ntp", 1, "failover = spread.*cluster update"),
    ):
        with pytest.raises(Fault, match=fix):
            api.scale(name, count)
    for start in (api.start_programs, hosts.by_name["alpha"].rpc().supervisor.startProcess):
        with pytest.raises(Fault, match="supvisors scale shop:worker N"):
            start("shop:13-queue")
    assert pids(hosts) == before


def test_the_count_survives_a_stop_and_a_power_cut_despite_autostart(hosts: LiveCluster) -> None:
    api = hosts.by_name["beta"].rpc().supvisors
    api.stop_programs("shop:*")
    assert "shop:8-queue" in api.scale("shop:worker", 1)["notes"][0]
    assert not pids(hosts)
    api.start_programs("shop:*")
    api.scale("cache", 1)
    files = [hosts.directory / name / "state/instructions.json" for name in hosts.names]
    wait_for(lambda: all('"cache:cache"' in file.read_text() for file in files))
    hosts.kill_host(*hosts.names)
    hosts.start()
    wait_healthy(hosts, 1)
    assert list(pids(hosts)) == WORKERS[:1]
    for host in hosts.by_name.values():
        host.wait_state("cache:cache0", "RUNNING")
        assert host.info("cache:cache1")["start"] == 0
