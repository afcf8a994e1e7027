"""`init`, `invite` and `join` turn three plain supervisords into a cluster that fails over.

The hosts are configured as Debian configures them: no identifier, and an included directory.
"""

from __future__ import annotations

import os
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from http.client import HTTPException
from pathlib import Path
from typing import Any
from xmlrpc.client import Fault

import pytest

from supvisors.cli.remote.activate import POLL_PERIOD_S
from supvisors.cli.setup import supervisor_conf
from supvisors.cli.setup.section import stored_rules
from tests.support.cli.harness import COMMAND, RPC, TIMEOUT_S
from tests.support.live.cluster import pause
from tests.support.live.harness import BASE, LiveHost, wait_for
from tests.support.live.netns import Net
from tests.support.messages import assert_mentions, phrase

pytestmark = [pytest.mark.slow, pytest.mark.needs("netns")]

NAMES = ("alpha", "beta", "gamma")
PLAIN = BASE.replace(RPC, "").replace("identifier = alpha\n", "").format(user="root")
INCLUDE = "[include]\nfiles = conf.d/*.conf\n"
OWN_PROGRAM = "[program:mine]\ncommand = sleep 1000\nstartsecs = 0\n"
OUR_GROUPS = ("supvisors", "supvisors_http")
EXAMPLE = ("example:example_db", "example:example_web")

Outcome = subprocess.CompletedProcess[str]


class Hosts:
    """Three running supervisords without Supvisors, each with its own network and host name."""

    def __init__(self, directory: Path, stack: ExitStack) -> None:
        self.net = Net(NAMES)
        stack.callback(self.net.close)
        self.net.open()
        self.by_name = {name: LiveHost(directory / name) for name in NAMES}
        for name, host in self.by_name.items():
            (host.directory / "conf.d").mkdir(parents=True)
            (host.directory / "conf.d/mine.conf").write_text(OWN_PROGRAM)
            host.conf.write_text(PLAIN + INCLUDE)
            rename = ("unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"', name)
            host.prefix = ("ip", "netns", "exec", self.net.space(name), *rename)
            stack.callback(host.clean)
            host.start(ready=False)

    def attempt(self, name: str, *arguments: str, stdin: str = "") -> Outcome:
        """Run `supvisors` on a host. It may fail."""
        host = self.by_name[name]
        done = subprocess.run(
            [*host.prefix, *COMMAND, *arguments],
            cwd=host.directory,
            input=stdin,
            capture_output=True,
            text=True,
            timeout=2 * TIMEOUT_S,
            check=False,
        )
        print(f"{name}$ supvisors {' '.join(arguments)}\n{done.stdout}{done.stderr}")
        return done

    def run(self, name: str, *arguments: str, stdin: str = "") -> str:
        """Run `supvisors` on a host, and return its output. It must succeed."""
        done = self.attempt(name, *arguments, stdin=stdin)
        assert done.returncode == 0, self.by_name[name].log()
        if "join" in arguments:  # the other hosts work, although they are not connected yet
            assert phrase("is down", "core/explain/diagnosis.py") not in done.stderr
        return done.stdout

    def form_cluster(self) -> None:
        self.run("alpha", "init", "--example", "--reload", "--yes")
        for name in NAMES[1:]:
            line = self.by_name["alpha"].rpc().supvisors.invite(60)
            self.run(name, "cluster", "join", "-", "--example", "--reload", stdin=line)

    def running(self, *names: str) -> dict[str, list[str]]:
        """Return the hosts of each running program, as these hosts' supervisords report them."""
        found: dict[str, list[str]] = {}
        for name in names:
            for info in self.by_name[name].rpc().supervisor.getAllProcessInfo():
                if info["statename"] == "RUNNING" and info["group"] not in OUR_GROUPS:
                    found.setdefault(f"{info['group']}:{info['name']}", []).append(name)
        return found

    def wait_running(self, expected: dict[str, list[str]], *names: str) -> None:
        wait_for(
            lambda: self.running(*names) == expected,
            lambda: f"{self.running(*names)}\n{self.status(names[0])}",
            every_s=0.2,
        )

    def status(self, name: str) -> Any:
        return self.by_name[name].rpc().supvisors.get_status()

    def wait_operation(self) -> None:
        """Wait until no host has a warning. `join` waits only for the links of its own host."""

        def summaries() -> list[tuple[str, list[str]]]:
            statuses = map(self.status, NAMES)
            return [(each["supvisors"]["statename"], each["warnings"]) for each in statuses]

        wait_for(lambda: summaries() == [("OPERATION", [])] * len(NAMES), lambda: str(summaries()))

    def states(self, name: str) -> list[str]:
        """Return the states of all hosts as one host sees them; none while its agent starts."""
        try:
            return [each["statename"] for each in self.status(name)["addresses"]]
        except Fault:
            return []

    def kill(self, name: str) -> None:
        self.net.partition([name], [other for other in NAMES if other != name])
        self.by_name[name].kill()
        self.by_name[name].end_processes()

    def page(self, name: str) -> str:
        """Return the example's web page on a host."""
        script = "import urllib.request as u; print(u.urlopen('http://127.0.0.1:8470').read())"
        arguments = [*self.by_name[name].prefix, COMMAND[0], "-c", script]
        return subprocess.check_output(arguments, env={"PATH": os.environ["PATH"]}, text=True)


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[Hosts]:
    with ExitStack() as stack:
        yield Hosts(tmp_path, stack)


def example_on(name: str) -> dict[str, list[str]]:
    return {namespec: [name] for namespec in EXAMPLE}


@pytest.mark.long("live-long")
def test_example_application_fails_over_when_the_first_host_is_killed(hosts: Hosts) -> None:
    hosts.form_cluster()
    assert [file for host in hosts.by_name.values() for file in host.directory.glob("*.xml")] == []
    hosts.wait_running({**example_on("alpha"), "mine:mine": list(NAMES)}, *NAMES)
    hosts.wait_operation()
    pid = hosts.by_name["alpha"].info("example:example_web")["pid"]
    assert Path(f"/proc/{pid}").stat().st_uid != 0
    own_pid = hosts.by_name["beta"].info("mine")["pid"]

    hosts.kill("alpha")
    hosts.wait_running({**example_on("beta"), "mine:mine": ["beta", "gamma"]}, "beta", "gamma")
    facts = hosts.by_name["beta"].rpc().supvisors.get_process_facts
    wait_for(  # RUNNING does not mean that it listens
        lambda: ("beta", "READY") in [(f["address"], f["health"]) for f in facts(EXAMPLE[1])]
    )
    assert "Hello from beta. This is visit 1." in hosts.page("beta")
    assert hosts.by_name["beta"].info("mine")["pid"] == own_pid


def join_gamma_without_link_to_beta(hosts: Hosts, meanwhile: Callable[[], object]) -> Outcome:
    """Form a cluster, and call `meanwhile` when the last `join` is waiting only for beta."""

    def join(name: str) -> Outcome:
        line = hosts.by_name["alpha"].rpc().supvisors.invite(60)
        return hosts.attempt(name, "cluster", "join", "-", "--reload", stdin=line)

    def is_only_beta_missing() -> bool:
        with suppress(Fault, OSError, HTTPException):  # supervisord is reloading
            is_operating = hosts.status("gamma")["supvisors"]["statename"] == "OPERATION"
            return is_operating and hosts.states("gamma") == ["RUNNING", "UNKNOWN", "RUNNING"]
        return False

    hosts.run("alpha", "init", "--reload", "--yes")
    assert join("beta").returncode == 0
    hosts.net.cut = {("beta", "gamma"), ("gamma", "beta")}

    with ThreadPoolExecutor() as pool:
        outcome = pool.submit(join, "gamma")
        wait_for(is_only_beta_missing, every_s=0.2)
        meanwhile()
    return outcome.result()


def test_leave_refuses_while_the_host_would_start_a_second_copy(hosts: Hosts) -> None:
    hosts.run("alpha", "init", "--reload", "--yes")
    line = hosts.by_name["alpha"].rpc().supvisors.invite(60)
    hosts.run("beta", "cluster", "join", "-", "--reload", stdin=line)
    database = hosts.by_name["beta"].directory / "conf.d/db.conf"
    database.write_text("[program:db]\ncommand = sleep 1000\nfailover = together\n")

    rejection = hosts.attempt("beta", "cluster", "leave")
    assert rejection.returncode == 1
    assert_mentions(rejection.stderr, "second copy of db", str(database), "--force")
    assert len(hosts.status("alpha")["addresses"]) == 2

    # The same applies if the cluster's XML rules, and not the section, have the option.
    database.write_text("[program:db]\ncommand = sleep 1000\n")
    rules = '<root><application name="db"><failover>together</failover></application></root>'
    hosts.by_name["alpha"].rpc().supvisors.apply_rules(rules)
    state_dir = supervisor_conf.read(str(hosts.by_name["beta"].conf)).collected.options["state_dir"]
    wait_for(lambda: stored_rules(state_dir, {}))
    rejection = hosts.attempt("beta", "cluster", "leave")
    assert rejection.returncode == 1
    assert_mentions(rejection.stderr, "second copy of db", str(database), "--force")

    database.write_text(f"{database.read_text()}autostart = false\n")
    hosts.run("beta", "cluster", "leave")


def test_join_names_a_host_that_connects_later_than_the_inviting_one(hosts: Hosts) -> None:
    done = join_gamma_without_link_to_beta(hosts, meanwhile=hosts.net.heal)

    assert done.returncode == 0
    assert "Supvisors is running on alpha, beta, gamma." in done.stdout
    assert "not connected" not in done.stderr
    assert phrase("is down", "core/explain/diagnosis.py") not in done.stderr


@pytest.mark.timers({"cli.commands.joining.OTHER_HOSTS_TIMEOUT_S": 2})
def test_join_succeeds_with_a_notice_about_a_host_that_does_not_connect(hosts: Hosts) -> None:
    done = join_gamma_without_link_to_beta(hosts, meanwhile=lambda: None)

    assert done.returncode == 0
    assert "Supvisors is running on alpha, gamma." in done.stdout
    assert "this host is not connected to beta. Hint: " in done.stderr


@pytest.mark.long("live-long")
def test_join_fails_if_the_agent_stops_while_it_waits_for_another_host(hosts: Hosts) -> None:
    def stop_agent() -> None:
        # `join` gives no sign of its last wait without a terminal. If it has not begun that wait
        # by now, the earlier wait must fail in the same way.
        pause(5 * POLL_PERIOD_S)
        hosts.by_name["gamma"].rpc().supervisor.stopProcess("supvisors")

    done = join_gamma_without_link_to_beta(hosts, meanwhile=stop_agent)

    assert "Supvisors is running" not in done.stdout
    assert "Supvisors is not ready" in done.stderr
    assert done.returncode != 0


@pytest.mark.long("live-long")
def test_user_program_fails_over_after_following_the_advice_of_init(hosts: Hosts) -> None:
    hosts.form_cluster()
    hosts.run("alpha", "status")
    assert "already set up" in hosts.run("alpha", "init", "--example", "--reload")
    for host in hosts.by_name.values():
        (host.directory / "conf.d/mine.conf").write_text(f"{OWN_PROGRAM}failover = together\n")
    hosts.run("alpha", "cluster", "update", "--healthy-time", "0", "--yes")
    hosts.run("alpha", "conciliate", "--keep", "alpha", "mine")
    hosts.wait_running({**example_on("alpha"), "mine:mine": ["alpha"]}, *NAMES)

    hosts.kill("alpha")
    moved = {**example_on("beta"), "mine:mine": ["beta"]}
    hosts.wait_running(moved, "beta", "gamma")
    hosts.run("beta", "status")

    # alpha's configuration lists only alpha, but it must not form a cluster of its own
    hosts.by_name["alpha"].start(ready=False)
    wait_for(lambda: hosts.states("alpha") == ["RUNNING", "SILENT", "SILENT"], every_s=0.2)
    assert (hosts.status("alpha")["master"], hosts.running("alpha")) == ("", {})
    hosts.net.heal()
    wait_for(lambda: not hosts.status("alpha")["warnings"], lambda: str(hosts.status("alpha")))
    hosts.wait_running(moved, *NAMES)

    hosts.kill("beta")
    hosts.wait_running({**example_on("alpha"), "mine:mine": ["alpha"]}, "alpha", "gamma")

    gamma = hosts.by_name["gamma"]
    hosts.run("alpha", "cluster", "remove", "beta")  # or alpha would be left without a quorum
    hosts.run("gamma", "cluster", "leave", "--force")  # mine.conf stays, and would start a copy
    assert gamma.conf.read_text() == PLAIN + INCLUDE
    assert os.listdir(gamma.directory / "conf.d") == ["mine.conf"]
