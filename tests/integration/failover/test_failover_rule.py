"""One `failover` element makes a group with Supervisor's default options highly available."""

from __future__ import annotations

import os
import re
import shlex
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from supvisors.supervision.fence_guard import send_signal
from tests.support.cli.harness import run
from tests.support.cli.init import init
from tests.support.live.harness import LiveHost, wait_for
from tests.support.live.plain_supervisord import CLIENT, SOCKET, launch, place, succeeded
from tests.support.messages import phrase

NAMES = ("api", "cache", "worker")
PROGRAMS = f"[group:shop]\nprograms = {', '.join(NAMES)}\n" + "".join(
    f"[program:{name}]\ncommand = sleep 1000\n" for name in (*NAMES, "other")
)
RULES = '<root><application name="shop"><failover>together</failover></application></root>'


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[list[LiveHost]]:
    hosts = [LiveHost(tmp_path / name) for name in "abc"]
    yield hosts
    for host in hosts:
        host.clean()


def cli(host: LiveHost, *words: str) -> str:
    done = run(*words, "-c", host.conf)
    return succeeded(done) + done.stderr


def set_up(host: LiveHost, first: LiveHost) -> str:
    launch(host, SOCKET + CLIENT.replace("//", "//%(here)s/") + PROGRAMS)
    options = ("--reload", "--web", "off", "--name", host.directory.name, *place())
    if host is first:
        return succeeded(init(host.conf, *options))
    line = succeeded(run("cluster", "invite", "-c", first.conf)).strip()
    return cli(host, "cluster", "join", line, *options)


def pids(host: LiveHost) -> list[int]:
    return [pid for name in NAMES if (pid := host.info(f"shop:{name}")["pid"])]


def wait_running(host: LiveHost) -> list[int]:
    return [host.wait_state(f"shop:{name}", "RUNNING")["pid"] for name in NAMES]


def wait_home(hosts: list[LiveHost]) -> LiveHost:
    """Wait until one host runs all programs and the others run none, and return that host."""
    wait_for(
        lambda: [len(found) for found in map(pids, hosts) if found] == [len(NAMES)],
        hosts[0].agent_log,
        every_s=0.2,
    )
    home = next(filter(pids, hosts))
    wait_running(home)
    return home


def assert_not_autostarted(host: LiveHost) -> None:
    wait_for(host.responds)
    host.wait_state("other", "RUNNING")
    assert [host.info(f"shop:{name}")["start"] for name in NAMES] == [0, 0, 0]


def reload(host: LiveHost) -> None:
    count = host.log().count("started with pid")
    host.ctl("reload")
    wait_for(lambda: host.log().count("started with pid") > count, host.log)


def apply(host: LiveHost, rules: str) -> str:
    file = host.directory / "rules.xml"
    file.write_text(rules)
    return cli(host, "rules", "apply", str(file), "--yes")


def adopt(host: LiveHost, rules: str = RULES) -> None:
    """Apply the rule, and run the command that the preview names."""
    preview = apply(host, rules)
    (moves,) = re.findall(r"^.*shop moves.*$", preview, re.M)
    assert moves in cli(host, "check")
    (command,) = re.findall(r"several hosts.* run: supvisors (.*)", preview)
    cli(host, *shlex.split(command))


def test_running_group_comes_under_failover_with_two_commands(hosts: list[LiveHost]) -> None:
    first, *others = hosts
    for host in hosts:
        set_up(host, first)
    before = list(map(wait_running, hosts))
    infos = first.rpc().supvisors.get_process_info
    wait_for(lambda: all(len(each["addresses"]) == len(hosts) for each in infos("shop:*")))
    adopt(first)
    assert list(map(pids, hosts)) == [before[0], [], []]
    assert "autostart" not in cli(first, "check")
    shown = cli(first, "rules", "show", "shop")
    assert all(word in shown for word in ("together", "SINGLE_INSTANCE", "RESTART_PROCESS"))
    assert pids(first) == before[0]

    first.wait_executed()
    for pid in (first.pid, *first.children()):
        send_signal(pid, signal.SIGKILL)  # the child that writes the state files may have exited
    first.wait_ended()
    home = wait_home(others)
    moved = pids(home)
    first.start()
    assert_not_autostarted(first)

    (standby,) = set(others) - {home}  # its rules file lacks the rule
    standby.conf.write_text(standby.conf.read_text().replace(", worker", ", worker\npriority = 5"))
    assert "shop: updated" in standby.ctl("update")
    assert_not_autostarted(standby)
    reload(standby)
    assert_not_autostarted(standby)
    assert pids(home) == moved

    for host in hosts:
        os.kill(host.pid, signal.SIGTERM)
    for host in hosts:
        host.wait_ended()
    for host in hosts:
        host.launch()
    for host in hosts:
        host.wait_ready()
    for host in set(hosts) - {wait_home(hosts)}:
        assert_not_autostarted(host)


@pytest.mark.long("live-long")
def test_named_commands_spread_a_running_group_and_an_added_one(hosts: list[LiveHost]) -> None:
    first, second, _ = hosts
    for host in hosts:
        set_up(host, first)
    before = list(map(wait_running, hosts))
    infos = second.rpc().supvisors.get_process_info
    wait_for(lambda: all(len(each["addresses"]) == len(hosts) for each in infos("shop:*")))
    adopt(second, RULES.replace("together", "spread").replace('name="shop"', 'pattern="shop|new"'))
    for host, old in zip(hosts, before, strict=True):
        (kept,) = pids(host)
        assert kept in old

    program = "[program:new]\ncommand = sleep 1000\nnumprocs = 3\nprocess_name = %(process_num)d\n"
    for host in hosts:
        host.conf.write_text(f"{host.conf.read_text()}\n{program}")
    output = cli(second, "cluster", "update", "--yes", "--healthy-time", "0")
    (command,) = re.findall(r"run: supvisors (.*)", output)
    cli(second, *shlex.split(command))
    assert sorted(each["addresses"] for each in infos("new:*")) == [["a"], ["b"], ["c"]]


@pytest.mark.long("live-long")
def test_named_command_gathers_an_application_that_no_host_runs_completely(
    hosts: list[LiveHost],
) -> None:
    for host, name in zip(hosts[:2], NAMES, strict=False):
        set_up(host, hosts[0])
        wait_running(host)
        host.ctl("stop", f"shop:{name}")
    adopt(hosts[0])
    wait_home(hosts[:2])


@pytest.mark.long("live-long")
@pytest.mark.parametrize("name", ["shop", "shop:api"])
def test_copies_of_another_host_can_be_kept_without_a_restart(
    hosts: list[LiveHost], name: str
) -> None:
    first, second, _ = hosts
    for host in (first, second):
        set_up(host, first)
    before = wait_running(second)
    apply(first, RULES)
    cli(first, "conciliate", "--keep", "b", name)
    assert (pids(first), pids(second)) == ([], before)


@pytest.mark.long("live-long")
def test_autostarted_copies_of_a_host_that_missed_the_rule_are_stopped(
    hosts: list[LiveHost],
) -> None:
    first, _, late = hosts
    for host in hosts:
        set_up(host, first)
    before, *_ = map(wait_running, hosts)
    os.kill(late.pid, signal.SIGTERM)
    late.wait_ended()
    adopt(first)
    late.start()
    late.wait_state("other", "RUNNING")
    assert pids(wait_home(hosts)) == before


def test_check_accepts_autostart_with_failover_and_self_fence(host: LiveHost) -> None:
    rules = host.directory / "rules.xml"
    rules.write_text(RULES.replace("<failover>", "<self_fence>30</self_fence><failover>"))
    host.write(PROGRAMS)
    assert "autostart =" not in cli(host, "rules", "check", str(rules))


def test_joining_host_ignores_autostart_until_the_rule_is_removed(hosts: list[LiveHost]) -> None:
    first, second, _ = hosts
    set_up(first, first)
    before = wait_running(first)
    apply(first, RULES)
    assert phrase("set autostart", "cli/commands/joining.py") not in set_up(second, first)
    assert_not_autostarted(second)

    apply(first, "<root/>")
    rules = second.rpc().supvisors.get_application_rules
    wait_for(lambda: not rules("shop")["managed"])
    assert_not_autostarted(second)
    reload(second)  # its rules file still has the rule
    wait_running(second)
    assert pids(first) == before


def test_master_starts_the_programs_at_the_first_boot_and_after_an_exit_with_0(
    host: LiveHost,
) -> None:
    (host.directory / "rules.xml").write_text(RULES)
    server = "sh -c \"trap 'exit 0' TERM; echo up; while sleep 0.2; do :; done\""
    options = f"address_list = alpha\nevent_port = {host.event_port}\nrules_files = %(here)s/*.xml"
    host.write(PROGRAMS.replace("sleep 1000", server, 1), options)
    host.start()
    api, *rest = wait_running(host)
    assert host.log().count("is skipped") == len(NAMES)
    host.wait_output("shop:api", "up")
    os.kill(api, signal.SIGTERM)
    wait_for(lambda: host.info("shop:api")["pid"] not in (0, api), host.agent_log)
    assert pids(host)[1:] == rest
