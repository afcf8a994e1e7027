"""Supervisor's own start commands neither duplicate nor split an application with `failover`."""

from __future__ import annotations

import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from xmlrpc.client import Fault

import pytest
from supervisor.xmlrpc import Faults

from tests.support.live.cluster import LiveCluster
from tests.support.live.harness import wait_for
from tests.support.live.managed import copies, managed, pid_of, programs, wait_copies

pytestmark = pytest.mark.slow

RULES = """
<root><application name="shop">
  <failover>together</failover>
  <program name="api"><requires>shop:db</requires></program>
  <program name="ip"><self_fence>30</self_fence></program>
</application></root>
"""
SERVICES = ("shop:api", "shop:db", "shop:ip")
PROGRAMS = programs({"shop": ("api", "db", "ip", "once")}, {"once": "echo done"})
#: Plain Supervisor also reports this if the job exits before the start call has checked its state.
QUICK_EXIT = "shop:once: ERROR (abnormal termination)"
#: A director, a console, and a member that may not send commands.
NAMES = ("hub", "desk", "edge")


@pytest.fixture(scope="module")
def hosts(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LiveCluster]:
    options = "cluster = star\ndirectors = hub\nconsoles = desk"
    with managed(tmp_path_factory.mktemp("star"), RULES, options, PROGRAMS, names=NAMES) as hosts:
        hosts.start()
        wait_for(lambda: all(copies(hosts, name) for name in SERVICES), hosts.logs)
        yield hosts


def ctl(hosts: LiveCluster, name: str, line: str) -> None:
    done = hosts.by_name[name].run_ctl(*line.split())
    lines = done.stdout.splitlines()
    errors = [line for line in lines if "ERROR" in line and "already started" not in line]
    assert done.returncode == 0 or errors == [QUICK_EXIT], (name, done.stdout, done.stderr)


def pids_at(hosts: LiveCluster, home: str) -> set[int]:
    for name in SERVICES:
        wait_copies(hosts, name, [home])
    return {pid_of(hosts, name, home) for name in SERVICES}


def move_to(hosts: LiveCluster, home: str) -> None:
    if copies(hosts, "shop:db") != [home]:
        hosts.by_name["hub"].rpc().supvisors.move_process("shop:*", home)


def fault_of_start(hosts: LiveCluster, name: str, namespec: str) -> Fault:
    with pytest.raises(Fault) as caught:
        hosts.by_name[name].rpc().supervisor.startProcess(namespec)
    return caught.value


def test_start_on_a_standby_reports_already_started(hosts: LiveCluster) -> None:
    move_to(hosts, "hub")
    for name in ("desk", "edge"):
        assert fault_of_start(hosts, name, "shop:db").faultCode == Faults.ALREADY_STARTED


@pytest.mark.parametrize("home", NAMES)
@pytest.mark.parametrize(("target", "at_once"), [("shop:*", 1), ("all", 3)])
def test_restart_on_all_hosts_keeps_the_home(
    hosts: LiveCluster, home: str, target: str, at_once: int
) -> None:
    move_to(hosts, home)
    before = pids_at(hosts, home)
    with ThreadPoolExecutor(at_once) as pool:
        list(pool.map(lambda name: ctl(hosts, name, f"restart {target}"), NAMES))
    assert pids_at(hosts, home).isdisjoint(before)


def test_standby_starts_stopped_services_in_their_home_and_repeats_no_job(
    hosts: LiveCluster,
) -> None:
    move_to(hosts, "desk")
    desk = hosts.by_name["desk"]
    ctl(hosts, "desk", "start shop:once")
    desk.wait_state("shop:once", "EXITED")
    ctl(hosts, "desk", "stop shop:*")
    for name in SERVICES:
        wait_copies(hosts, name, [])
    count = desk.log().count("spawned: 'once'")
    ctl(hosts, "hub", "start shop:*")
    pids_at(hosts, "desk")
    assert desk.log().count("spawned: 'once'") == count


def test_member_does_not_start_a_program_whose_application_has_left(hosts: LiveCluster) -> None:
    move_to(hosts, "edge")
    ctl(hosts, "edge", "stop shop:api")
    wait_copies(hosts, "shop:api", [])
    move_to(hosts, "hub")
    wait_copies(hosts, "shop:db", ["hub"])
    hosts.by_name["edge"].ctl("start", "shop:api")
    pids_at(hosts, "hub")


def test_without_agent_and_master_only_the_home_starts_unfenced_programs(
    hosts: LiveCluster,
) -> None:
    move_to(hosts, "hub")
    ctl(hosts, "hub", "stop supvisors")
    ctl(hosts, "hub", "restart shop:db")
    ctl(hosts, "hub", "stop shop:ip")
    with ThreadPoolExecutor() as pool:
        fenced = pool.submit(fault_of_start, hosts, "hub", "shop:ip")
        hosts.by_name["edge"].ctl("start", "shop:db")
    assert "Hint: " in fenced.result().faultString
    assert (copies(hosts, "shop:db"), copies(hosts, "shop:ip")) == (["hub"], [])
    ctl(hosts, "hub", "start supvisors")
    hosts.by_name["hub"].wait_state("shop:ip", "RUNNING")


def test_start_that_the_master_reports_as_failed_has_one_fault_name(tmp_path: Path) -> None:
    rules = '<root><application name="shop"><failover>together</failover></application></root>'
    written = programs({"shop": ("db",)}, {"db": "false"}, {"db": "startsecs = 5"})
    with managed(tmp_path, rules, written=written, names=("alpha",)) as hosts:
        hosts.start()
        hosts.by_name["alpha"].rpc().supvisors.stop_programs("shop")
        text = fault_of_start(hosts, "alpha", "shop:db").faultString
    assert re.findall(r"\b([A-Z_]+): ", text) == ["SPAWN_ERROR"], text
