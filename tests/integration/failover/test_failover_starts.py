"""Supervisor's own start commands neither duplicate nor split an application with `failover`."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from xmlrpc.client import Fault

import pytest
from supervisor.xmlrpc import Faults

from supvisors.storage.record_file import INSTRUCTIONS, StateFile
from tests.support.cli.harness import run
from tests.support.live.cluster import LiveCluster
from tests.support.live.harness import wait_for
from tests.support.live.managed import copies, managed, pid_of, programs, wait_copies
from tests.support.messages import assert_mentions

pytestmark = pytest.mark.timers({"supervision.runs.failover.STOPPING_HOST_WAIT_S": 10})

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
NAMES = ("head", "desk", "edge")
MOVE_AFTER_S = 12
COUNTDOWN = re.compile(r"failing on alpha for \d+ s\. In about \d+ s, shop tries beta")


@pytest.fixture(scope="module")
def hosts(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LiveCluster]:
    options = "cluster = star\ndirectors = head\nconsoles = desk"
    with managed(tmp_path_factory.mktemp("star"), RULES, options, PROGRAMS, names=NAMES) as hosts:
        hosts.start()
        wait_for(lambda: all(copies(hosts, name) for name in SERVICES), hosts.logs)
        yield hosts


def ctl(hosts: LiveCluster, name: str, line: str) -> None:
    done = hosts.by_name[name].run_ctl(*line.split())
    lines = done.stdout.splitlines()
    errors = [line for line in lines if "ERROR" in line]
    assert done.returncode == 0 or errors == [QUICK_EXIT], (name, done.stdout, done.stderr)


def pids_at(hosts: LiveCluster, home: str) -> set[int]:
    for name in SERVICES:
        wait_copies(hosts, name, [home])
    return {pid_of(hosts, name, home) for name in SERVICES}


def move_to(hosts: LiveCluster, home: str) -> None:
    if copies(hosts, "shop:db") != [home]:
        hosts.by_name["head"].rpc().supvisors.move_process("shop:*", home)


def begin_waiting_start(
    hosts: LiveCluster, pool: ThreadPoolExecutor, name: str, namespec: str
) -> Future[str]:
    """Run `supervisorctl start`, and return its future output once it waits for another host."""
    host = hosts.by_name[name]

    # The agent shows the other host's stop a moment before the master has recorded it. Only then
    # does it instruct the plugin, at the latest together with its next response.
    saved = StateFile(str(host.directory / "state"), INSTRUCTIONS)

    def is_instructed() -> bool:
        found = (program for each in saved.peek() for program in each.programs)
        return any(each.namespec == namespec and each.is_stopped_elsewhere for each in found)

    wait_for(is_instructed, hosts.logs)
    hosts.status(name)

    line = f"the start of {namespec} waits for"
    count = host.log().count(line)
    output = pool.submit(lambda: host.run_ctl("start", namespec, timeout_s=120).stdout)
    wait_for(lambda: host.log().count(line) > count, hosts.logs)
    return output


def fault_of_start(hosts: LiveCluster, name: str, namespec: str) -> Fault:
    with pytest.raises(Fault) as caught:
        hosts.by_name[name].rpc().supervisor.startProcess(namespec)
    return caught.value


def test_start_of_a_running_program_succeeds_on_standbys_and_changes_nothing(
    hosts: LiveCluster,
) -> None:
    move_to(hosts, "head")
    before = pids_at(hosts, "head")
    for name in ("desk", "edge"):
        assert hosts.by_name[name].ctl("start", "shop:db").strip() == "shop:db: started"
    assert fault_of_start(hosts, "head", "shop:db").faultCode == Faults.ALREADY_STARTED
    assert pids_at(hosts, "head") == before


@pytest.mark.parametrize("home", NAMES)
def test_start_before_that_of_a_requirement_succeeds_and_takes_effect_later(
    hosts: LiveCluster, home: str
) -> None:
    move_to(hosts, home)
    pids_at(hosts, home)
    ctl(hosts, home, "stop shop:api shop:db")

    assert hosts.by_name[home].ctl("start", "shop:api").strip() == "shop:api: started"
    assert copies(hosts, "shop:api") == []
    ctl(hosts, home, "start shop:db")
    pids_at(hosts, home)


def test_start_on_a_standby_waits_for_the_host_that_has_stopped_the_program(
    hosts: LiveCluster,
) -> None:
    move_to(hosts, "desk")
    pids_at(hosts, "desk")
    ctl(hosts, "desk", "stop shop:api")
    wait_copies(hosts, "shop:api", [])

    with ThreadPoolExecutor() as pool:
        start = begin_waiting_start(hosts, pool, "head", "shop:api")
        assert copies(hosts, "shop:api") == []
        ctl(hosts, "desk", "start shop:api")
        pid = pid_of(hosts, "shop:api", "desk")
    assert start.result().strip() == "shop:api: started"
    assert pid in pids_at(hosts, "desk")


def test_waiting_start_does_not_override_a_later_stop(hosts: LiveCluster) -> None:
    move_to(hosts, "desk")
    pids_at(hosts, "desk")
    ctl(hosts, "desk", "stop shop:api")
    wait_copies(hosts, "shop:api", [])

    cluster = hosts.by_name["head"].rpc().supvisors
    with ThreadPoolExecutor() as pool:
        start = begin_waiting_start(hosts, pool, "head", "shop:api")
        cluster.stop_programs("shop")
    assert "ERROR" in start.result()
    assert copies(hosts, "shop:api") == []

    cluster.start_programs("shop")
    pids_at(hosts, "desk")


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


def test_standby_starts_stopped_services_in_their_home_and_a_late_start_there_restarts_them(
    hosts: LiveCluster,
) -> None:
    move_to(hosts, "desk")
    desk = hosts.by_name["desk"]
    ctl(hosts, "desk", "start shop:once")
    desk.wait_state("shop:once", "EXITED")
    ctl(hosts, "desk", "stop shop:*")
    for name in SERVICES:
        wait_copies(hosts, name, [])

    # This takes `STOPPING_HOST_WAIT_S`, because desk does not start them in time.
    count = desk.log().count("spawned: 'once'")
    hosts.by_name["head"].ctl("start", "shop:*", timeout_s=120)
    too_early = pids_at(hosts, "desk")
    assert desk.log().count("spawned: 'once'") == count

    ctl(hosts, "desk", "start shop:*")
    restarted = pids_at(hosts, "desk")
    assert restarted.isdisjoint(too_early)
    ctl(hosts, "desk", "start shop:*")
    assert pids_at(hosts, "desk") == restarted


def test_member_does_not_start_a_program_whose_application_has_left(hosts: LiveCluster) -> None:
    move_to(hosts, "edge")
    ctl(hosts, "edge", "stop shop:api")
    wait_copies(hosts, "shop:api", [])
    move_to(hosts, "head")
    wait_copies(hosts, "shop:db", ["head"])
    hosts.by_name["edge"].ctl("start", "shop:api")
    pids_at(hosts, "head")


def test_without_agent_and_master_only_the_home_starts_unfenced_programs(
    hosts: LiveCluster,
) -> None:
    move_to(hosts, "head")
    ctl(hosts, "head", "stop supvisors")
    ctl(hosts, "head", "restart shop:db")
    ctl(hosts, "head", "stop shop:ip")
    hosts.by_name["edge"].ctl("start", "shop:db")
    assert (copies(hosts, "shop:db"), copies(hosts, "shop:ip")) == (["head"], [])
    assert hosts.by_name["head"].info("supvisors")["statename"] == "STOPPED"

    # Only the master may start a self-fenced program, so this command first starts the agent.
    ctl(hosts, "head", "start shop:ip")
    assert hosts.by_name["head"].info("supvisors")["statename"] == "RUNNING"
    pids_at(hosts, "head")


def test_start_that_the_master_reports_as_failed_has_one_fault_name(tmp_path: Path) -> None:
    rules = '<root><application name="shop"><failover>together</failover></application></root>'
    written = programs({"shop": ("db",)}, {"db": "false"}, {"db": "startsecs = 5"})
    with managed(tmp_path, rules, written=written, names=("alpha",)) as hosts:
        hosts.start()
        hosts.by_name["alpha"].rpc().supvisors.stop_programs("shop")
        text = fault_of_start(hosts, "alpha", "shop:db").faultString
    assert re.findall(r"\b([A-Z_]+): ", text) == ["SPAWN_ERROR"], text


def test_service_with_endless_retries_leaves_a_host_on_which_it_cannot_start(
    tmp_path: Path,
) -> None:
    rules = '<root><application name="shop"><failover>together</failover></application></root>'
    command = "sh -c 'case %(here)s in *alpha*) exit 1;; esac; exec sleep 1000'"
    written = programs(
        {"shop": ("db",)}, {"db": command}, {"db": "startsecs = 1\nstartretries = 10000"}
    )
    with managed(tmp_path, rules, written=written, names=("alpha", "beta")) as hosts:
        hosts.start()
        wait_copies(hosts, "shop:db", ["beta"])
        assert hosts.by_name["alpha"].log().count("spawned: 'db'") == 4


@contextmanager
def shop_with_broken_web(directory: Path, rule: str = "") -> Iterator[LiveCluster]:
    """Run a shop on alpha, where its required web server would not start again."""
    rules = f"""<root><application name="shop"><failover>together</failover>{rule}
      <program name="web"><required>true</required></program></application></root>"""
    command = "sh -c 'test ! -e %(here)s/broken && exec sleep 1000'"
    written = programs({"shop": ("db", "web")}, {"web": command}, {"web": "startsecs = 1"})
    with managed(directory, rules, written=written, names=("alpha", "beta")) as hosts:
        hosts.start()
        for name in ("shop:db", "shop:web"):
            wait_copies(hosts, name, ["alpha"])
        (hosts.by_name["alpha"].directory / "broken").touch()
        yield hosts


def test_failing_service_stays_by_default_and_an_operator_can_move_it(tmp_path: Path) -> None:
    with shop_with_broken_web(tmp_path) as hosts:
        alpha = hosts.by_name["alpha"]
        db_pid = pid_of(hosts, "shop:db", "alpha")

        alpha.ctl("signal", "HUP", "shop:web")
        wait_for(lambda: alpha.log().count("spawned: 'web'") > 3, hosts.logs)
        assert pid_of(hosts, "shop:db", "alpha") == db_pid

        alpha.rpc().supvisors.move_process("shop:*", "beta")
        for name in ("shop:db", "shop:web"):
            wait_copies(hosts, name, ["beta"])


def test_failing_service_shows_its_wait_and_moves_when_that_is_over(tmp_path: Path) -> None:
    with shop_with_broken_web(tmp_path, f"<move_after>{MOVE_AFTER_S}</move_after>") as hosts:
        alpha = hosts.by_name["alpha"]
        db_pid = pid_of(hosts, "shop:db", "alpha")

        def wait_for_countdown(*words: str) -> str:
            """Wait for the hints too. During the first retry, `status` has no warning yet."""

            def output() -> str:
                text = run(*words, "-c", hosts.by_name["beta"].conf).stdout
                return text if COUNTDOWN.search(text) and "supvisors move" in text else ""

            return wait_for(output, hosts.logs, every_s=0.2)

        began_s = time.monotonic()
        alpha.ctl("signal", "HUP", "shop:web")
        for words in (["status"], ["why", "shop"]):
            shown = wait_for_countdown(*words)
            assert_mentions(shown, "'supvisors move shop beta'", "'supvisors pause shop'")

        wait_for(lambda: alpha.info("shop:db")["pid"] != db_pid, hosts.logs)
        assert time.monotonic() - began_s >= MOVE_AFTER_S
        for name in ("shop:db", "shop:web"):
            wait_copies(hosts, name, ["beta"])
