"""No program is duplicated when one of three supervisords is killed and its programs survive.

Each program holds a file lock while it runs, and a copy that finds the lock taken records this.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from supvisors.core.control_loop.hosts import ABANDONED_AFTER_S
from tests.support.live.cluster import EVERY_S, LiveCluster
from tests.support.live.harness import alive, wait_for, wait_program
from tests.support.live.managed import managed, programs, wait_copies

pytestmark = pytest.mark.slow

RULES = """
<root>
  <application name="shop">
    <start_sequence>1</start_sequence>
    <program name="database">
      <addresses>beta, gamma, alpha</addresses><start_sequence>1</start_sequence>
      <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
    </program>
    <program name="cache">
      <addresses>beta, gamma, alpha</addresses><start_sequence>1</start_sequence>
      <running_failure_strategy>CONTINUE</running_failure_strategy>
    </program>
  </application>
</root>
"""
#: Runs for ever, and notes its pid, or that a copy of it runs.
ALONE = (
    "sh -c 'exec 9>>{place}.lock; flock -n 9 || echo $$ >> {place}.doubled; "
    "echo $$ >> {place}.started; exec sleep 1000'"
)


@dataclass
class Watched:
    """The hosts, and where their programs note what they see."""

    hosts: LiveCluster
    place: Path

    def started(self, name: str) -> list[int]:
        """Return the pid of every copy of a program that ever began, in order."""
        path = self.place / f"{name}.started"
        return [int(line) for line in path.read_text().split()] if path.exists() else []

    def living(self, name: str) -> list[int]:
        return [pid for pid in self.started(name) if alive(pid)]

    def host_of(self, pid: int) -> str:
        """Return the host whose program a process is."""
        wait_program(pid, "sleep")  # in the midst of its exec it has no environment
        (name,) = (name for name, host in self.hosts.by_name.items() if pid in host.processes())
        return name

    def wait_moved(self, name: str, count: int = 2) -> str:
        """Wait until a further copy of a program runs alone; return on which host."""
        wait_for(
            lambda: len(self.started(name)) == count and len(self.living(name)) == 1,
            lambda: f"{name}: {self.started(name)}, {self.living(name)}\n{self.hosts.logs()}",
            every_s=EVERY_S,
        )
        return self.host_of(self.living(name)[0])


@pytest.fixture
def watched(tmp_path: Path) -> Iterator[Watched]:
    """Three hosts whose beta runs a database and a cache; at the end nothing was ever doubled."""
    place = tmp_path / "seen"
    place.mkdir()
    names = ("database", "cache")
    commands = {name: ALONE.format(place=place / name) for name in names}
    with managed(tmp_path, RULES, written=programs({"shop": names}, commands)) as hosts:
        hosts.start()
        made = Watched(hosts, place)
        for name in names:
            wait_for(lambda name=name: made.living(name), hosts.logs)  # type: ignore[misc]
            assert made.host_of(made.living(name)[0]) == "beta"
        hosts.wait_consistent()
        yield made
        for name in hosts.names:
            if not alive(hosts.by_name[name].pid):
                hosts.kill_host(name)  # no supervisord is left to stop its processes
        assert not list(place.glob("*.doubled")), hosts.logs()


def test_orphan_is_stopped_before_failover_and_other_orphans_keep_running(watched: Watched) -> None:
    hosts = watched.hosts
    (database,), (cache,) = watched.started("database"), watched.started("cache")
    killed_s = time.monotonic()
    hosts.by_name["beta"].kill()
    hosts.wait_address("beta", "SILENT", "alpha", "gamma", since=killed_s)
    assert watched.wait_moved("database") == "gamma"
    print(f"RUNNING elsewhere {time.monotonic() - killed_s:.1f} s after the kill")
    assert not alive(database)
    assert watched.started("cache") == [cache]
    assert alive(cache)
    for observer in ("alpha", "gamma"):
        status = hosts.status(observer)
        (shown,) = (p for p in status["processes"] if p["process_name"] == "cache")
        assert (shown["statename"], shown["addresses"]) == ("RUNNING", ["beta"])
        assert any("on beta" in text for text in hosts.warnings_with(observer, "supervisord_died"))


@pytest.mark.long("live-long")
def test_manually_stopped_orphan_stays_stopped_under_the_next_supervisord(watched: Watched) -> None:
    hosts = watched.hosts
    (cache,) = watched.started("cache")
    beta = hosts.by_name["beta"]
    beta.kill()
    hosts.wait_address("beta", "SILENT", "gamma")
    hosts.by_name["gamma"].rpc().supvisors.stop_process("shop:cache")
    assert not alive(cache)
    watched.wait_moved("database")
    beta.start()
    hosts.wait_consistent()
    assert watched.started("cache") == [cache]
    assert len(watched.started("database")) == 2


def test_supervisord_that_restarts_quickly_keeps_all_its_programs(watched: Watched) -> None:
    hosts = watched.hosts
    before = watched.started("database"), watched.started("cache")
    beta = hosts.by_name["beta"]
    killed_s = time.monotonic()
    beta.kill()
    beta.launch()
    wait_for(lambda: "takes the process over" in beta.log(), beta.log)
    is_in_time = time.monotonic() < killed_s + ABANDONED_AFTER_S
    hosts.wait_operation("beta")
    shown = hosts.wait_agreement()
    assert set(shown["addresses"].values()) == {"RUNNING"}
    wait_for(
        lambda: all(len(watched.living(name)) == 1 for name in ("database", "cache")), hosts.logs
    )
    assert watched.started("cache") == before[1]
    if is_in_time:  # a busy machine may take longer, and then the database is moved
        assert watched.started("database") == before[0]
        assert beta.info("shop:database")["pid"] == before[0][0]


def test_master_changes_when_its_supervisord_is_killed(watched: Watched) -> None:
    hosts = watched.hosts
    assert hosts.status("gamma")["master"] == "alpha"
    hosts.by_name["alpha"].kill()
    wait_for(lambda: hosts.status("gamma")["master"] == "beta", hosts.logs, every_s=EVERY_S)
    hosts.by_name["beta"].kill()
    hosts.wait_address("beta", "SILENT", "gamma")


@pytest.mark.long("live-long")
def test_program_fails_over_when_the_agent_dies_after_its_supervisord(watched: Watched) -> None:
    """Without an agent to monitor its orphans, the host is declared lost."""
    hosts = watched.hosts
    beta = hosts.by_name["beta"]
    agent = beta.agent_pid()
    beta.kill()
    os.kill(agent, signal.SIGKILL)
    for pid in (*watched.living("database"), *watched.living("cache")):
        os.kill(pid, signal.SIGKILL)  # an unmonitored orphan would be duplicated
    assert watched.wait_moved("database") == "gamma"


def test_unmonitored_orphan_is_stopped_when_its_host_returns(watched: Watched) -> None:
    """If supervisord and agent die together, the host is lost and its program runs twice."""
    hosts = watched.hosts
    beta = hosts.by_name["beta"]
    agent = beta.agent_pid()
    os.kill(beta.pid, signal.SIGSTOP)  # else it may start another agent
    os.kill(agent, signal.SIGKILL)
    beta.kill()
    for path in beta.tmpdir.iterdir():  # neither of them could
        shutil.rmtree(path)
    wait_for(lambda: len(watched.living("database")) == 2, hosts.logs, every_s=EVERY_S)
    (watched.place / "database.doubled").unlink()
    beta.launch()  # it may never show OPERATION
    wait_for(lambda: len(watched.living("database")) == 1, hosts.logs, every_s=EVERY_S)
    assert watched.wait_moved("database") == "gamma", "the replacement stays"


def test_orphan_that_exits_for_a_move_is_not_restarted_by_the_adopting_supervisord(
    tmp_path: Path,
) -> None:
    may_exit = tmp_path / "may_exit"
    script = tmp_path / "database"
    script.write_text(
        f"exec 9>>{tmp_path}/lock; flock -w 1 9 || touch {tmp_path}/doubled\n"
        f"echo $$ >> {tmp_path}/database.started\n"
        f"trap 'touch {tmp_path}/stopping' TERM\n"
        f"until rm {may_exit} 2>/dev/null; do sleep 0.05; done\n"
    )
    written = programs(
        {"shop": ["database"]},
        {"database": f"sh {script}"},
        {"database": "autorestart = unexpected\nstopwaitsecs = 60"},
    )
    # Nothing on beta responds until its new supervisord has started. It must not time out by then.
    with managed(tmp_path, RULES, "inactivity_ticks = 15", written) as hosts:
        watched = Watched(hosts, tmp_path)
        beta = hosts.by_name["beta"]

        def is_settled(name: str) -> bool:
            status = hosts.status(name)
            return bool(watched.living("database")) and not status["plans"]

        hosts.start()
        wait_copies(hosts, "shop:database", ["beta"])
        agent = beta.agent_pid()
        beta.kill()
        wait_for((tmp_path / "stopping").exists, hosts.logs)
        os.kill(agent, signal.SIGSTOP)  # as on a busy machine, it outlives the adoption
        beta.launch()
        wait_for(lambda: "takes the process over" in beta.log(), beta.log)
        may_exit.touch()
        wait_for(lambda: not may_exit.exists(), hosts.logs)
        wait_for(lambda: "exited: database" in beta.log(), beta.log)
        with contextlib.suppress(ProcessLookupError):
            os.kill(agent, signal.SIGCONT)
        hosts.wait_operation("beta")
        wait_for(lambda: is_settled("beta") and is_settled("gamma"), hosts.logs)
        assert len(watched.living("database")) == 1
        assert not (tmp_path / "doubled").exists()
        hosts.kill_host(*hosts.names)
