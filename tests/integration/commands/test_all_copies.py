"""Commands that reach every copy of a program, and every process of `numprocs`."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from xmlrpc.client import Fault

import pytest

from tests.support.cli.harness import COMMAND, check_one_line, run
from tests.support.live.cluster import LiveCluster, cluster
from tests.support.live.harness import wait_for
from tests.support.live.managed import wait_copies
from tests.support.web.harness import running

pytestmark = pytest.mark.slow

SCRIPT = """
trap 'echo reloaded' HUP
echo err >&2
echo out
while true; do sleep 0.1; done
"""
PROGRAMS = """
[program:web]
command = sh %(here)s/../web.sh
process_name = web_%(process_num)d
numprocs = 2
startsecs = 0
[program:db]
command = sh -c 'seq 1000; exec sleep 1000'
redirect_stderr = true
autostart = false
startsecs = 0
[group:shop]
programs = web, db
"""
HOSTS = ["alpha", "beta"]
WEB = ["shop:web_0", "shop:web_1"]
COPIES = [(name, host) for name in WEB for host in HOSTS]


@pytest.fixture(scope="module")
def hosts(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LiveCluster]:
    directory = tmp_path_factory.mktemp("copies")
    (directory / "web.sh").write_text(SCRIPT)
    with cluster(directory, names=HOSTS, programs=PROGRAMS) as hosts:
        hosts.start()
        for name, host in COPIES:
            hosts.by_name[host].wait_output(name, "out")
            wait_copies(hosts, name, HOSTS)
        yield hosts


def output(hosts: LiveCluster, *arguments: str) -> str:
    done = run(*arguments, "-c", hosts.by_name["beta"].conf)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


def test_signal_reaches_each_selected_copy_once(hosts: LiveCluster) -> None:
    rpc = hosts.by_name["beta"].rpc().supvisors

    def reloads() -> list[int]:
        return [rpc.tail_process(*copy).count("reloaded") for copy in COPIES]

    assert "sent SIGHUP to shop:web_0 on alpha" in output(hosts, "signal", "hup", "shop")
    wait_for(lambda: reloads() == [1, 1, 1, 1])
    output(hosts, "signal", "1", "shop:web", "--address", "alpha")
    wait_for(lambda: reloads() == [2, 1, 2, 1])


def test_signal_is_rejected_if_unknown_or_for_the_agent_or_a_stopped_program(
    hosts: LiveCluster,
) -> None:
    beta = hosts.by_name["beta"]
    check_one_line(run("signal", "HOP", "shop", "-c", beta.conf), 2, "unknown signal 'HOP'")
    check_one_line(run("signal", "HUP", "supvisors", "-c", beta.conf), 1, "part of Supvisors")
    check_one_line(run("signal", "HUP", "shop:db", "-c", beta.conf), 1, "not running")
    with pytest.raises(Fault, match="BAD_ARGUMENTS"):
        beta.rpc().supvisors.signal_programs("shop", 0)


def test_tail_shows_both_streams_of_every_copy(hosts: LiveCluster) -> None:
    out, err = ({f"{name}@{host:5} | {text}" for name, host in COPIES} for text in ("out", "err"))
    assert set(output(hosts, "tail", "shop").splitlines()) >= out | err
    assert set(output(hosts, "tail", "shop:web", "--stderr").splitlines()) == err
    assert "| err" not in output(hosts, "tail", "shop:web", "--stdout")


@pytest.mark.parametrize(
    "command", ["status", "stats", "why", "rules show", "events --since 1h --process"]
)
def test_program_name_selects_all_of_its_processes(hosts: LiveCluster, command: str) -> None:
    shown = output(hosts, *command.split(), "shop:web")
    assert set(re.findall(r"web_\d|shop:db", shown)) == {"web_0", "web_1"}


def test_tail_follows_a_new_copy_from_its_first_line(hosts: LiveCluster, tmp_path: Path) -> None:
    alpha, beta = hosts.by_name.values()
    out = tmp_path / "out"
    alpha.ctl("start", "shop:db")
    alpha.wait_output("shop:db", "1000\n")
    wait_copies(hosts, "shop:db", ["alpha"])
    with running([*COMMAND, "tail", "-f", "-n", "9", "shop", "-c", beta.conf], out):
        wait_for(lambda: out.read_text().count("| err") == len(COPIES), out.read_text)
        alpha.ctl("stop", "shop:db")
        beta.ctl("start", "shop:db")
        wait_for(lambda: out.read_text().count("| 1000\n") == 2, out.read_text)
    output(hosts, "stop", "shop:db")
    assert re.findall(r"db@beta +\| (.*)", out.read_text()) == list(map(str, range(1, 1001)))
    assert out.with_suffix(".err").read_text() == ""


def test_signal_fails_and_names_the_copy_whose_agent_is_down(hosts: LiveCluster) -> None:
    hosts.by_name["alpha"].ctl("stop", "supvisors")
    done = run("signal", "CONT", WEB[0], "-c", hosts.by_name["beta"].conf)
    hosts.by_name["alpha"].ctl("start", "supvisors")
    hosts.wait_operation()
    check_one_line(done, 1, "sent SIGCONT to shop:web_0 on beta; failed for shop:web_0 on alpha")
