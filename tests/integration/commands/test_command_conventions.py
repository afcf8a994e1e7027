"""Name resolution, repeated starts and stops, and the columns of `status`, on two real hosts."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Final

import pytest

from tests.support.cli.harness import check_one_line, run
from tests.support.live.cluster import LiveCluster
from tests.support.live.harness import wait_for
from tests.support.live.managed import RUN_FOREVER, managed, programs, wait_copies

RULES: Final = """
<root>
  <application name="shop">
    <start_sequence>1</start_sequence>
    <program name="db"><addresses>beta</addresses><start_sequence>1</start_sequence></program>
    <program name="web"><instances>each</instances><start_sequence>2</start_sequence></program>
  </application>
  <application name="nginx"/>
  <application name="pair">
    <program name="first"><stop_sequence>1</stop_sequence></program>
    <program name="last"><stop_sequence>2</stop_sequence></program>
  </application>
</root>
"""
PROGRAMS: Final = programs(
    {
        "shop": ("db", "web"),
        "nginx": ("nginx",),
        "odd": ("broken", "stubborn"),
        "pair": ("first", "last"),
    },
    commands={
        "db": f"sh -c 'echo up; exec {RUN_FOREVER}'",
        "web": f"sh -c 'seq 2000; exec {RUN_FOREVER}'",
        "broken": "sh -c 'sleep 2; exit 1'",
        "stubborn": f"sh -c 'trap \"\" TERM; echo ready; exec {RUN_FOREVER}'",
    },
    lines={
        "db": "startsecs = 3",
        "broken": "startsecs = 60\nstopasgroup = true",
        "stubborn": "stopwaitsecs = 3",
    },
)


@pytest.fixture(scope="module")
def hosts(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LiveCluster]:
    directory = tmp_path_factory.mktemp("habits")
    with managed(directory, RULES, written=PROGRAMS, names=("alpha", "beta")) as hosts:
        hosts.start()
        wait_copies(hosts, "shop:web", ["alpha", "beta"])
        yield hosts


def output(hosts: LiveCluster, line: str) -> str:
    """Run a command on alpha, check that it succeeds, and return its output."""
    done = run("-c", hosts.by_name["alpha"].conf, *line.split())
    assert done.returncode == 0, done.stderr
    return done.stdout


def pids(hosts: LiveCluster, name: str) -> list[int]:
    return [host.info(name)["pid"] for host in hosts.by_name.values()]


def wait_shown(hosts: LiveCluster, name: str, state: str) -> None:
    info = hosts.by_name["alpha"].rpc().supvisors.get_process_info
    wait_for(lambda: info(name)[0]["statename"] == state, hosts.logs)


def test_status_shows_supervisors_own_pid_and_start_time(hosts: LiveCluster) -> None:
    info = hosts.by_name["beta"].info("shop:db")
    (copy,) = json.loads(output(hosts, "status --json"))["copies"]["shop:db"]["hosts"]
    assert copy["started_ms"] / 1000 == pytest.approx(info["start"] + 0.5, abs=2)
    shown = output(hosts, "status")
    assert re.search(rf"^shop:db +RUNNING +1/1 +beta +{info['pid']} +0:\d\d:\d\d$", shown, re.M)
    assert len(re.findall(r"^shop:web +RUNNING +2/2 ", shown, re.M)) == 2


def test_restart_by_plain_name_restarts_every_copy_of_an_unmanaged_program(
    hosts: LiveCluster,
) -> None:
    before = pids(hosts, "ntp")
    assert output(hosts, "restart ntp").endswith("ntp is restarted\n")
    assert not {0, *before} & set(pids(hosts, "ntp"))


def test_restart_of_a_stopped_unmanaged_program_names_the_hosts_left_out(
    hosts: LiveCluster,
) -> None:
    output(hosts, "stop ntp")
    done = run("restart", "ntp", "-c", hosts.by_name["alpha"].conf)
    assert done.returncode == 0
    assert "ntp is not running on beta" in done.stderr


def test_restart_by_plain_name_never_ignores_a_stop_order(hosts: LiveCluster) -> None:
    done = run("restart", "pair", "-c", hosts.by_name["alpha"].conf)
    check_one_line(done, 1, "stop order", "'supvisors stop pair'", "'pair:*'")


def test_repeated_start_and_stop_succeed_and_change_nothing(hosts: LiveCluster) -> None:
    assert output(hosts, "start nginx").endswith("nginx is started\n")
    running = pids(hosts, "nginx")
    assert output(hosts, "start nginx") == "nginx is already running on alpha\n"
    assert output(hosts, "start nginx --here") == "nginx is already running on alpha\n"
    assert "already running on beta, alpha" in output(hosts, "start shop")
    assert pids(hosts, "nginx") == running
    with_arguments = run("start", "nginx", "--args", "5", "-c", hosts.by_name["alpha"].conf)
    check_one_line(with_arguments, 1, "'supvisors restart nginx'")
    assert output(hosts, "stop nginx").endswith("nginx is stopped\n")
    assert output(hosts, "stop nginx") == "nginx is already stopped\n"


def test_start_fails_if_a_process_that_was_starting_does_not_come_up(hosts: LiveCluster) -> None:
    hosts.by_name["beta"].rpc().supervisor.startProcess("odd:broken", False)
    wait_shown(hosts, "odd:broken", "STARTING")
    done = run("start", "odd:broken", "-c", hosts.by_name["alpha"].conf)
    assert done.returncode == 1
    assert "FATAL" in done.stderr


def test_stop_waits_for_a_process_that_is_already_stopping(hosts: LiveCluster) -> None:
    beta = hosts.by_name["beta"]
    beta.rpc().supervisor.startProcess("odd:stubborn")
    beta.wait_output("odd:stubborn", "ready")
    beta.rpc().supervisor.stopProcess("odd:stubborn", False)
    wait_shown(hosts, "odd:stubborn", "STOPPING")
    output(hosts, "stop odd:stubborn")
    assert beta.info("odd:stubborn")["statename"] == "STOPPED"


@pytest.mark.parametrize(
    ("line", "names"),
    [
        ("why shop --verbose", ["shop:db", "shop:web"]),
        ("logs shop", ["shop:db", "shop:web"]),
        ("stats shop", ["shop:db", "shop:web"]),
        ("what-if restart ntp", ["ntp:ntp"]),
    ],
)
def test_a_group_name_selects_its_processes(
    hosts: LiveCluster, line: str, names: list[str]
) -> None:
    assert sorted(set(re.findall(r"\b(?:shop|ntp):\w+", output(hosts, line)))) == names


@pytest.mark.parametrize(
    "line",
    ["tail shop:web", "events --since 1h --json", "what-if stop shop:web", "debug loglevel info"],
)
def test_host_and_address_select_the_same_host(hosts: LiveCluster, line: str) -> None:
    hosts.by_name["beta"].wait_output("shop:web", "2000")
    selected = output(hosts, f"{line} --host beta")
    assert selected == output(hosts, f"{line} --address beta")
    assert selected not in ("", output(hosts, line))


def test_tail_counts_lines_beyond_the_default_size(hosts: LiveCluster) -> None:
    hosts.by_name["alpha"].wait_output("shop:web", "2000")
    shown = output(hosts, "tail -n 1000 shop:web --address alpha")
    assert shown.split() == list(map(str, range(1001, 2001)))


@pytest.mark.parametrize(
    ("line", "suggestion"),
    [
        ("restart ngnix", "nginx"),
        ("why wep", "shop:web"),
        ("disable shop:wbe", "shop:web"),
        ("history shpo", "shop"),
        ("drain bta", "beta"),
    ],
)
def test_a_typo_suggests_the_closest_name(hosts: LiveCluster, line: str, suggestion: str) -> None:
    done = run(*line.split(), "-c", hosts.by_name["alpha"].conf)
    check_one_line(done, 1, f"Did you mean '{suggestion}'?")
