"""`supvisors top` on three real hosts, with each command verified through supervisord.

The tests share the hosts and the screen. Each test has its own programs, and the tests that break a
host run last.
"""

from __future__ import annotations

import os
import re
import signal
from collections.abc import Iterator

import pytest

from tests.support.cli.top.harness import USER, Terminal, terminal
from tests.support.live.cluster import LiveCluster
from tests.support.live.harness import alive, wait_for
from tests.support.live.managed import copies, managed, pid_of, programs, wait_copies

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
#: Long timeouts, so that a busy machine does not make a host SILENT.
OPTIONS = "inactivity_ticks = 15\nsynchro_timeout = 120\nconciliation_strategy = USER"
HEADER = r"● Healthy  ● OPERATION  ★ \w+  3/3 hosts +live  data from alpha"


@pytest.fixture(scope="module")
def hosts(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LiveCluster]:
    with managed(tmp_path_factory.mktemp("top"), RULES, OPTIONS, PROGRAMS) as hosts:
        hosts.start()
        yield hosts


@pytest.fixture(scope="module")
def top(hosts: LiveCluster) -> Iterator[Terminal]:
    with terminal() as top:
        top.run_top("-c", hosts.by_name["alpha"].conf)
        top.wait(HEADER)
        yield top


def start(hosts: LiveCluster, name: str, host: str) -> None:
    hosts.by_name[host].rpc().supervisor.startProcess(name)
    hosts.by_name[host].wait_executed()


def close_outcome(top: Terminal, pattern: str) -> None:
    top.wait(pattern)
    top.press("Escape")
    top.wait("q quit", without=pattern)


def test_one_key_pauses_and_resumes_an_application(hosts: LiveCluster, top: Terminal) -> None:
    top.wait("^  No problems$")
    top.press("ga", "/shop", "Enter", "j", "p")
    top.wait(r"^Pause shop\?")
    top.press("y")
    close_outcome(top, "✓ shop is paused")
    assert f"{USER} paused it" in str(hosts.status("beta")["warnings"])

    top.press("go")
    top.wait("shop does not fail over")
    top.press("ga", "j", "p")
    top.wait(r"^Resume shop\?")
    top.press("y")
    close_outcome(top, "✓ shop is resumed")
    top.press("/", "Escape")
    top.wait("q quit", without="/ shop")
    top.press("go")


def test_start_restart_and_stop_work_and_record_the_user(hosts: LiveCluster, top: Terminal) -> None:
    top.wait("^  No problems$")
    top.select("shop:web")
    top.press("s", "y")
    close_outcome(top, "✓ shop:web is started")
    (host,) = copies(hosts, "shop:web")
    pid = pid_of(hosts, "shop:web", host)
    top.press("x")
    top.wait(r"^Stop shop:web\?", f"It is running on {host}", r"\[ Cancel \]")
    top.press("Enter", "r")
    top.wait(r"^Restart shop:web\?")
    assert alive(pid)
    top.press("Tab", "Enter")
    top.wait("✓ shop:web is restarted", without="stop of|is stopped")
    close_outcome(top, "✓")
    assert pid_of(hosts, "shop:web", host) not in (0, pid)
    top.press("xy")
    close_outcome(top, "✓ shop:web is stopped")
    assert copies(hosts, "shop:web") == []
    history = hosts.by_name["beta"].rpc().supvisors.get_history
    for action in ("start", "restart", "stop"):
        wait_for(lambda: f"({USER}) {action}" in str(history(3600)), action)  # noqa: B023
    top.press("w")
    top.wait("State of shop:web explained", "^Wanted +stopped", USER, "^gamma: yes")
    top.press(f"gt/{USER} reported")
    top.wait("shop:web +stopped, reported by .* an operator")
    top.press("Enter")


def test_starting_an_application_shows_its_plan(hosts: LiveCluster, top: Terminal) -> None:
    top.select("batch", "a")
    top.press("s", "y", "gl")
    top.wait(
        r"\[Plans 1\]",
        "^  ◐ start batch +batch:first +1 +an operator",
        r"^◐ start of batch · starting batch:first \(1 waiting\)",
    )
    for live_host in hosts.by_name.values():
        (live_host.directory / "go").touch()
    top.wait("No starts or stops in progress$")
    close_outcome(top, "✓ batch is started")
    assert copies(hosts, "batch:second")
    top.press("ga", "xy")
    close_outcome(top, "✓ batch is stopped")
    assert not copies(hosts, "batch:second")


def test_a_conflict_is_shown_until_it_is_resolved(hosts: LiveCluster, top: Terminal) -> None:
    start(hosts, "shop:twin", "beta")
    start(hosts, "shop:twin", "gamma")
    top.press("go")
    top.wait(r"Problems.*\n(  .*\n)*  shop:twin +● RUNNING +has been running on")
    top.press("gc")
    top.wait(r"\[Conflicts 1\]", "^  shop:twin +● RUNNING +beta, gamma")
    top.press("j", "xy")
    close_outcome(top, "✓ shop:twin is stopped")
    wait_copies(hosts, "shop:twin", [])
    top.wait(HEADER, r"\[Conflicts\]")


def test_confirming_a_stop_for_a_removed_group_affects_no_other_process(
    hosts: LiveCluster, top: Terminal
) -> None:
    start(hosts, "old2:stays", "alpha")
    top.find("p", "old")
    top.press("x")
    top.wait(r"Stop old1:leaves\?")
    for live_host in hosts.by_name.values():
        live_host.rpc().supervisor.removeProcessGroup("old1")
    top.wait("^▸ old1:leaves +— removed", r"Stop old1:leaves\?", "It no longer exists")
    top.press("y")
    close_outcome(top, "✕ stop of old1:leaves")
    assert copies(hosts, "old2:stays") == ["alpha"]


def test_the_tail_shows_any_output_as_text(hosts: LiveCluster, top: Terminal) -> None:
    start(hosts, "shop:talker", "beta")
    wait_copies(hosts, "shop:talker", ["beta"])
    log = hosts.by_name["beta"].directory / "talker.log"
    top.select("shop:talker")
    top.press("l")
    top.wait("stdout on beta", "no output yet")
    log.write_bytes(b"x" * 1_000_000 + b"\n\x1b[2J[red]\xff\x07[/b]\xe2\x80\xae end\n")
    top.wait("line truncated, 999,000 more characters", re.escape("␛[2J[red]�␇[/b]� end"))
    log.rename(f"{log}.1")
    log.write_text("after\n")
    os.kill(hosts.by_name["beta"].pid, signal.SIGUSR2)
    top.wait("^— (the log was rotated|switched to another log.*) —\nafter")
    log.unlink()
    top.wait("^after\n— /", "deleted")
    top.press("Tab")
    top.wait("stderr on beta")


def test_commands_are_not_sent_when_conf_and_port_name_different_agents(hosts: LiveCluster) -> None:
    with terminal() as top:
        top.run_top("-c", hosts.by_name["alpha"].conf, "--port", hosts.by_name["beta"].event_port)
        top.wait(r"★ \?.* live", "warnings are not available")
        top.select("shop:safe")
        top.press("s", "y")
        top.wait("not sent: -c and --port refer to different agents")
        assert copies(hosts, "shop:safe") == []
        (pid,) = top.jobs()
        top.tmux("kill-server")
        wait_for(lambda: not alive(pid), "top ends with its terminal")


def test_usage_is_shown_and_sorted_and_follows_a_moved_process(
    hosts: LiveCluster, top: Terminal
) -> None:
    start(hosts, "shop:twin", "beta")
    top.find("p", "shop:")
    unknown_last = r"^  shop:twin +● RUNNING +beta .*B.*\n(.*B.*\n)*  shop:far .*— +—"
    top.press("oo")
    top.wait("by Memory ↓", unknown_last)
    top.press("O")
    top.wait("by Memory ↑", unknown_last)
    top.select("shop:twin")
    top.press("my")
    close_outcome(top, "✓ shop:twin is running on alpha")
    top.wait(r"shop:twin +● RUNNING +alpha +\d+ s +\d+\.\d +[\d.]+ [kM]B")
    top.press("xy")
    close_outcome(top, "✓ shop:twin is stopped")
    top.wait(r"shop:twin +■ STOPPED +— +\d+ s +— +—")
    top.press("ooooo")
    top.find("a")
    top.wait(r"shop +\S+ \w+ +● Healthy", r"supvisors +● RUNNING .* [\d.]+ MB")
    top.press("gh")
    top.wait(r"beta +● RUNNING .* % +\d+ +\d+ %")


def test_shows_a_stopped_agent_and_then_a_lost_host(hosts: LiveCluster, top: Terminal) -> None:
    start(hosts, "shop:far", "gamma")
    top.select("shop:far")
    top.wait(r"▸ shop:far +● RUNNING +gamma +\d")
    hosts.by_name["gamma"].rpc().supervisor.stopProcess("supvisors")
    top.wait("2/3 hosts +live", "▸ shop:far +● RUNNING +gamma +last known +— +—")
    hosts.kill_host("gamma")
    top.wait("▸ shop:far +✕")
    top.press("l")
    top.wait("Tail of shop:far", "^— .*gamma")
    top.press("go")
    top.wait(r"Problems.*\n  gamma +✕ SILENT", r"\A.*(▲ Degraded|✕ Down)  ")
