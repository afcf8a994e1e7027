"""Updates, drains and moves check before their first stop, judged by what the programs did."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final

import pytest

from tests.support.cli.harness import run
from tests.support.live.cluster import LiveCluster
from tests.support.live.harness import wait_for
from tests.support.live.managed import managed
from tests.support.messages import assert_mentions

pytestmark = pytest.mark.slow

#: Its arguments are the host's directory and a version. The file NAME.broken.HOST makes it fail.
PROGRAM: Final = """
cd "$1/.."; host=${1##*/}; name=$SUPERVISOR_PROCESS_NAME
[ $2 = broken -o -e $name.broken.$host ] && exit 1
echo "$name $2 $host" >> journal
exec sleep 1000
"""
UPDATE: Final = ("cluster", "update", "--yes", "--healthy-time", "0")


def program(name: str, version: str = "v1", options: str = "") -> str:
    command = f"sh %(here)s/../program %(here)s {version}"
    return f"[program:{name}]\ncommand = {command}\nstartretries = 0\n{options}\n"


def shop(web: str = program("web"), *, group: str = "failover = together", **others: str) -> str:
    names = ",".join(["web", *others])
    return f"[group:shop]\nprograms = {names}\n{group}\n{web}{''.join(others.values())}"


class Hosts:
    """Three hosts, on the first of which the shop runs, and the journal of its starts."""

    def __init__(self, cluster: LiveCluster, directory: Path) -> None:
        self.cluster = cluster
        self.directory = directory

    def write(self, programs: str, *names: str) -> None:
        self.cluster.programs = programs
        for name in names or self.cluster.names:
            self.cluster.write(name, self.cluster.names)

    def run(self, *words: str, status: int = 0) -> str:
        done = run(*words, "-c", self.cluster.by_name["gamma"].conf)
        assert done.returncode == status, (done.stdout, done.stderr, self.starts())
        return done.stdout + done.stderr

    def starts(self) -> list[str]:
        return (self.directory / "journal").read_text().splitlines()

    def hosts_of(self, namespec: str) -> list[str]:
        (info,) = self.cluster.by_name["gamma"].rpc().supvisors.get_process_info(namespec)
        return sorted(info["addresses"])


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[Hosts]:
    (tmp_path / "program").write_text(PROGRAM)
    (tmp_path / "journal").write_text("")
    with managed(tmp_path, "<root/>", names=("alpha", "beta", "gamma")) as cluster:
        hosts = Hosts(cluster, tmp_path)
        hosts.write("")
        cluster.start()
        hosts.write(shop())
        hosts.run(*UPDATE)
        assert hosts.starts() == ["web v1 alpha"]
        yield hosts


def test_an_update_that_would_leave_a_program_down_is_refused(hosts: Hosts) -> None:
    def assert_refused(*phrases: str) -> None:
        for command in (("cluster", "update", "--dry-run"), UPDATE):
            assert_mentions(hosts.run(*command, status=1), "nothing was updated", *phrases)

    in_release = program("web", "v2", "directory = %(here)s/release")
    hosts.write(shop(in_release))
    assert_refused("shop:web could not start on alpha", "create the directory")
    with pytest.raises(Exception, match="shop:web could not start on alpha"):
        hosts.cluster.by_name["beta"].rpc().supvisors.begin_deployment()

    hosts.write(shop(extra="[program:extra]\ncommand = /missing\n"))
    assert_refused("shop:extra could not start on alpha", "install the file")

    hosts.write(shop(program("web", "v2"), group="failover = spread"))
    assert_refused("both the definition of shop and its option 'failover'", "a second update")

    hosts.write(shop(program("web", "v2")))
    hosts.run("disable", "shop:web")
    assert_refused("shop:web would not start again", "supvisors enable shop:web")
    hosts.run("enable", "shop:web")
    assert hosts.starts() == ["web v1 alpha"]

    # An init job may create the directory, and on a standby its lack is only a warning.
    job = "[program:unpack]\ncommand = mkdir %(here)s/release\nwait_exit = true\nstartsecs = 0\n"
    hosts.write(shop(in_release + "requires = :unpack\n", unpack=job))
    assert "warning: shop:web may not start with its new definition" in hosts.run(*UPDATE)
    assert hosts.starts() == ["web v1 alpha", "web v2 alpha"]


def test_a_drain_fails_for_an_earlier_listener_unless_the_old_host_had_one(hosts: Hosts) -> None:
    # All hosts share one network, so this server is on each of them.
    with socket.socket() as server:
        server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        server.bind(("127.0.0.1", 0))
        port = server.getsockname()[1]
        hosts.write(shop(program("web", "v2", f"readiness = tcp={port}")))
        with ThreadPoolExecutor() as pool:
            update = pool.submit(hosts.run, *UPDATE)
            wait_for(lambda: "web v2 alpha" in hosts.starts(), "the start of the new release")
            server.listen()
            update.result()

        output = hosts.run("drain", "alpha", "--yes", status=1)
        assert_mentions(output, "went back", f"listens on port {port}")
        assert hosts.starts()[1:] == ["web v2 alpha", "web v2 alpha"]

        # It now works on alpha behind a server that was there before it, as behind a proxy.
        hosts.run("undrain", "alpha")
        hosts.run("drain", "alpha", "--yes")
        assert hosts.hosts_of("shop:web") == ["beta"]


def test_a_release_never_runs_under_the_placement_of_the_other(hosts: Hosts) -> None:
    demo = program("demo", options="autostart = false")
    hosts.write(shop(group="failover = spread", demo=demo))
    hosts.run(*UPDATE)

    # The second failure needs the time in which the program that was switched on has started.
    crashing = "[program:web]\ncommand = sh -c 'sleep 2; exit 1'\ninstances = each\n"
    hosts.write(shop(crashing, group="failover = spread", demo=program("demo", "v2")))
    hosts.run(*UPDATE[:-1], "60", status=1)
    assert hosts.starts() == ["web v1 alpha", "demo v2 alpha", "web v1 alpha"]
    assert hosts.hosts_of("shop:demo") == []

    web = program("web", "v3", "instances = each")
    hosts.write(shop(web, group="failover = spread", demo=program("demo", "v3")))
    hosts.run(*UPDATE)
    wait_for(lambda: len(hosts.starts()) >= 7, hosts.cluster.logs)
    replicas = [f"web v3 {host}" for host in hosts.cluster.names]
    assert sorted(hosts.starts()[3:]) == ["demo v3 alpha", *replicas]


def test_a_failed_drain_returns_and_a_move_accepts_a_smaller_standby(hosts: Hosts) -> None:
    def with_workers(count: int) -> str:
        options = f"numprocs = {count}\nprocess_name = worker%(process_num)d"
        group = "failover = together\nmove_after = never"
        return shop(group=group, worker=program("worker", options=options))

    hosts.write(with_workers(2), "alpha", "gamma")
    hosts.write(with_workers(1), "beta")
    hosts.run(*UPDATE)
    for standby in ("beta", "gamma"):
        (hosts.directory / f"worker0.broken.{standby}").touch()

    output = hosts.run("drain", "alpha", status=1)
    assert_mentions(output, "do not switch alpha off", "shop:worker0 did not start on")
    assert hosts.hosts_of("shop:web") == hosts.hosts_of("shop:worker0") == ["alpha"]
    assert "beta has just failed to run shop" in hosts.run("status")

    (hosts.directory / "worker0.broken.beta").unlink()
    assert "shop:worker1 would not run afterwards" in hosts.run("move", "shop", "beta")
    assert hosts.hosts_of("shop:web") == hosts.hosts_of("shop:worker0") == ["beta"]
    assert hosts.hosts_of("shop:worker1") == []


def test_damaged_files_stop_a_restart_and_an_update_before_they_begin(hosts: Hosts) -> None:
    include = "[include]\nfiles = *.ini\n"
    directories = {name: host.conf.parent for name, host in hosts.cluster.by_name.items()}

    # A clean-up has removed a log directory.
    hosts.write(shop() + program("mail", options="stdout_logfile = %(here)s/logs/mail"), "beta")
    error = hosts.run("cluster", "restart", "--yes", status=1)
    assert_mentions(error, "nothing was restarted", "On beta", "logs")
    assert_mentions(hosts.run("drain", "beta"), "beta would not start again", "logs")

    # The copies to both standbys were cut short.
    hosts.write(shop(program("web", "v2")))
    hosts.write("", "beta", "gamma")
    assert_mentions(hosts.run(*UPDATE, status=1), "no standby left", "beta, gamma")

    # The sections move to an included file, beside one that has always been empty.
    hosts.write(include)
    for directory in directories.values():
        (directory / "shop.ini").write_text(shop())
        (directory / "unused.ini").touch()
    hosts.run(*UPDATE)

    (directories["beta"] / "shop.ini").write_text("")
    assert_mentions(hosts.run(*UPDATE, status=1), "shop.ini is empty", "delete the file")
    assert hosts.starts() == ["web v1 alpha"]

    (directories["alpha"] / "shop.ini").write_text(shop(program("web", "v2")))
    for standby in ("beta", "gamma"):
        (directories[standby] / "shop.ini").unlink()
    assert "removed: shop" in hosts.run(*UPDATE)


def test_an_update_waits_for_a_job_and_its_reversal_switches_a_program_off(hosts: Hosts) -> None:
    def release(version: str, web: str, autostart: bool = False) -> str:
        command = (
            "until [ -e %(here)s/../done ]; do sleep 0.1; done; echo done >> %(here)s/../journal"
        )
        job = f"[program:job]\ncommand = sh -c '{command}' {version}\nschedule = 30 2 1 1 *\n"
        return shop(web, job=job) + program("tool", options=f"autostart = {autostart}")

    hosts.write(release("v1", program("web")))
    hosts.run(*UPDATE)
    hosts.run("start", "shop:job")

    hosts.write(release("v2", program("web", "v2")))
    output = hosts.run(*UPDATE, "--timeout", "1", status=1)
    assert_mentions(output, "waits for the run of shop:job", "shop:job to finish its run on alpha")
    assert hosts.starts() == ["web v1 alpha"]

    # The release fails after `tool` has started.
    crashing = "[program:web]\ncommand = sh -c 'sleep 1.5; exit 1'\n"
    hosts.write(release("v3", crashing, autostart=True))
    api = hosts.cluster.by_name["gamma"].rpc().supvisors
    api.begin_deployment()
    wait_for(lambda: "shop:job" in api.get_deployment()["waiting_for"], hosts.cluster.logs)
    (hosts.directory / "done").touch()
    wait_for(lambda: api.get_deployment()["state"] == "reverted", hosts.cluster.logs)
    assert hosts.starts() == ["web v1 alpha", "done", "tool v1 alpha", "web v1 alpha"]
    assert hosts.hosts_of("tool:tool") == []
