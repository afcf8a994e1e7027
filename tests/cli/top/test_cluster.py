"""The screen on three real hosts. Supervisord says what an order did.

The tests share hosts and screen. Each has programs of its own, and those that harm a host are last.
"""

from __future__ import annotations

import os
import re
import signal
from collections.abc import Iterator

import pytest

from tests.cli.top.harness import USER, Terminal, terminal
from tests.live.cluster import Cluster
from tests.live.harness import alive, wait_for
from tests.live.managed import copies, managed, pid_of, programs, wait_copies

pytestmark = [pytest.mark.slow, pytest.mark.needs("tmux")]

RULES = """<root>
  <application name="shop"><program name="twin"/></application>
  <application name="batch">
    <program name="first"><start_sequence>1</start_sequence><wait_exit>true</wait_exit></program>
    <program name="second"><start_sequence>2</start_sequence></program>
  </application>
</root>"""
PROGRAMS = programs(
    {
        "shop": ("web", "twin", "safe", "talker", "far"),
        "batch": ("first", "second"),
        "old1": ("leaves",),
        "old2": ("stays",),
    },
    {"first": "sh -c 'until test -e go; do sleep 0.1; done'"},
    {"first": "autorestart = false", "talker": "stdout_logfile = %(here)s/talker.log"},
)
#: No host is taken for silent because the machine is busy.
OPTIONS = "inactivity_ticks = 15\nsynchro_timeout = 120\nconciliation_strategy = USER"
HEADER = r"● OPERATION  ★ \w+  3/3 hosts +live  data from alpha"


@pytest.fixture(scope="module")
def hosts(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with managed(tmp_path_factory.mktemp("top"), RULES, OPTIONS, PROGRAMS) as hosts:
        hosts.start()
        yield hosts


@pytest.fixture(scope="module")
def top(hosts: Cluster) -> Iterator[Terminal]:
    with terminal() as top:
        top.run_top("-c", hosts.sites["alpha"].conf)
        top.wait(HEADER)
        yield top


def start(hosts: Cluster, name: str, host: str) -> None:
    hosts.sites[host].rpc().supervisor.startProcess(name)
    hosts.sites[host].wait_executed()


def close_outcome(top: Terminal, pattern: str) -> None:
    top.wait(pattern)
    top.press("Escape")
    top.wait("q quit", without=pattern)


def test_start_restart_and_stop_and_who_did_it(hosts: Cluster, top: Terminal) -> None:
    top.wait("^  No problems$")
    top.select("shop:web")
    top.press("s", "y")
    close_outcome(top, "✓ shop:web was started")
    (host,) = copies(hosts, "shop:web")
    pid = pid_of(hosts, "shop:web", host)
    top.press("x")
    top.wait(r"^Stop shop:web\?", f"It is running on {host}", r"\[ Cancel \]")
    top.press("Enter", "r")
    top.wait(r"^Restart shop:web\?")
    assert alive(pid)
    top.press("Tab", "Enter")
    top.wait("✓ shop:web was restarted", without="stop of|was stopped")
    close_outcome(top, "✓")
    assert pid_of(hosts, "shop:web", host) not in (0, pid)
    top.press("xy")
    close_outcome(top, "✓ shop:web was stopped")
    assert copies(hosts, "shop:web") == []
    history = hosts.sites["beta"].rpc().supvisors.get_history
    for verb in ("start", "restart", "stop"):
        wait_for(lambda: f"({USER}): {verb}" in str(history(3600)), verb)  # noqa: B023
    top.press("w")
    top.wait("State of shop:web explained", "^Wanted +stopped", USER, "^gamma: yes")
    top.press(f"gt/{USER} reported")
    top.wait("shop:web +stopped +operator alpha")
    top.press("Enter")


def test_an_application_starts_by_a_plan(hosts: Cluster, top: Terminal) -> None:
    top.select("batch", "a")
    top.press("s", "y", "gl")
    top.wait(
        r"\[Plans 1\]",
        "^  ◐ start batch +batch:first +1 +operator alpha",
        r"^◐ start of batch · starting batch:first \(1 waiting\)",
    )
    for site in hosts.sites.values():
        (site.directory / "go").touch()
    top.wait("No starts or stops in progress$")
    close_outcome(top, "✓ batch was started")
    assert copies(hosts, "batch:second")
    top.press("ga", "xy")
    close_outcome(top, "✓ batch was stopped")
    assert not copies(hosts, "batch:second")


def test_a_conflict_comes_and_goes(hosts: Cluster, top: Terminal) -> None:
    start(hosts, "shop:twin", "beta")
    start(hosts, "shop:twin", "gamma")
    top.press("go")
    top.wait(r"Problems.*\n(  .*\n)*  shop:twin +● RUNNING +has been running on")
    top.press("gc")
    top.wait(r"\[Conflicts 1\]", "^  shop:twin +● RUNNING +beta, gamma")
    top.press("j", "xy")
    close_outcome(top, "✓ shop:twin was stopped")
    wait_copies(hosts, "shop:twin", [])
    top.wait(HEADER, r"\[Conflicts\]")


def test_a_group_is_removed_under_the_confirmation(hosts: Cluster, top: Terminal) -> None:
    start(hosts, "old2:stays", "alpha")
    top.find("p", "old")
    top.press("x")
    top.wait(r"Stop old1:leaves\?")
    for site in hosts.sites.values():
        site.rpc().supervisor.removeProcessGroup("old1")
    top.wait("^▸ old1:leaves +— removed", r"Stop old1:leaves\?", "It no longer exists")
    top.press("y")
    close_outcome(top, "✕ stop of old1:leaves")
    assert copies(hosts, "old2:stays") == ["alpha"]


def test_the_tail_shows_any_output_as_text(hosts: Cluster, top: Terminal) -> None:
    start(hosts, "shop:talker", "beta")
    wait_copies(hosts, "shop:talker", ["beta"])
    log = hosts.sites["beta"].directory / "talker.log"
    top.select("shop:talker")
    top.press("l")
    top.wait("stdout on beta", "no output yet")
    log.write_bytes(b"x" * 1_000_000 + b"\n\x1b[2J[red]\xff\x07[/b]\xe2\x80\xae end\n")
    top.wait("line truncated, 999,000 more characters", re.escape("␛[2J[red]�␇[/b]� end"))
    log.rename(f"{log}.1")
    log.write_text("after\n")
    os.kill(hosts.sites["beta"].pid, signal.SIGUSR2)
    top.wait("^— (the log was rotated|switched to another log.*) —\nafter")
    log.unlink()
    top.wait("^after\n— NO_FILE")
    top.press("Tab")
    top.wait("stderr on beta")


def test_no_order_goes_to_another_agent_than_the_one_shown(hosts: Cluster) -> None:
    with terminal() as top:
        top.run_top("-c", hosts.sites["alpha"].conf, "--port", hosts.sites["beta"].event_port)
        top.wait(r"★ \?.* live", "warnings are not available")
        top.select("shop:safe")
        top.press("s", "y")
        top.wait("not sent: -c and --port refer to different agents")
        assert copies(hosts, "shop:safe") == []
        (pid,) = top.jobs()
        top.tmux("kill-server")
        wait_for(lambda: not alive(pid), "top ends with its terminal")


def test_a_host_loses_its_agent_and_then_is_lost(hosts: Cluster, top: Terminal) -> None:
    start(hosts, "shop:far", "gamma")
    top.select("shop:far")
    top.wait(r"▸ shop:far +● RUNNING +gamma +\d")
    hosts.sites["gamma"].rpc().supervisor.stopProcess("supvisors")
    top.wait("2/3 hosts +live", "▸ shop:far +● RUNNING +gamma +last known")
    hosts.kill_host("gamma")
    top.wait("▸ shop:far +✕")
    top.press("l")
    top.wait("Tail of shop:far", "^— .*gamma")
    top.press("go")
    top.wait(r"Problems.*\n  gamma +✕ SILENT")
