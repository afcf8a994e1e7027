"""The habits that involve other hosts: a launcher's workers, and a stop of everything by name."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final

import pytest

from supvisors.supervision.process_tree import read_stat
from tests.support.live.cluster import QUICK, LiveCluster
from tests.support.live.harness import LiveHost, alive, wait_for
from tests.support.live.managed import copies, everywhere, managed, wait_copies

pytestmark = pytest.mark.slow

SHOP: Final = """
[group:shop]
programs = web, launcher
failover = together
[program:web]
command = sleep 1000
[program:launcher]
command = sh -c 'nohup sleep 1000 >/dev/null 2>&1 & echo $! >> ../workers'
startsecs = 0
autorestart = false
"""


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[LiveCluster]:
    with managed(tmp_path, "<root/>", QUICK, SHOP) as made:
        made.start()
        wait_copies(made, "shop:web", ["alpha"])
        wait_for(lambda: workers(made), made.logs)
        yield made


def workers(hosts: LiveCluster) -> list[int]:
    file = hosts.directory / "workers"
    return list(map(int, file.read_text().split())) if file.exists() else []


def test_workers_move_with_a_drain_and_are_suspended_with_their_host(hosts: LiveCluster) -> None:
    hosts.by_name["gamma"].rpc().supvisors.drain("alpha")
    wait_copies(hosts, "shop:web", ["beta"])
    wait_for(lambda: list(map(alive, workers(hosts))) == [False, True], hosts.logs)

    hosts.kill_host("alpha", "gamma")
    worker = workers(hosts)[-1]
    wait_for(lambda: (stat := read_stat(worker)) and stat.state == "T", hosts.logs)
    hosts.by_name["beta"].stop()
    assert not alive(worker)


def test_daemon_that_detaches_late_is_suspended_beside_another_worker(tmp_path: Path) -> None:
    daemon = "(sleep 3; setsid -f sh ../daemon) >/dev/null 2>&1 &"
    (tmp_path / "daemon").write_text("echo $$ >> ../workers; exec sleep 1000")
    with managed(tmp_path, "<root/>", QUICK, SHOP.replace("nohup", f"{daemon} nohup")) as hosts:
        hosts.start()
        wait_for(lambda: len(workers(hosts)) == 2, hosts.logs)
        hosts.kill_host("beta", "gamma")

        def states() -> list[str | None]:
            return [stat and stat.state for stat in map(read_stat, workers(hosts))]

        wait_for(lambda: states() == ["T", "T"], lambda: f"{states()}\n{hosts.logs()}")
        hosts.by_name["alpha"].stop()
        assert not any(map(alive, workers(hosts)))


def test_each_line_of_the_status_is_stopped_and_started_on_all_hosts(hosts: LiveCluster) -> None:
    """Ansible's module does this for `name: all`, and fails at the first other answer."""

    def apply(command: str, answer: str) -> None:
        def on(host: LiveHost) -> None:
            for name, state, *_ in map(str.split, host.ctl("status").splitlines()):
                # Supervisor itself reports an error if a program exits before the call returns.
                is_due = (state in ("RUNNING", "STARTING")) == (command == "stop")
                if is_due and name != "shop:launcher":
                    assert host.ctl(command, name) == f"{name}: {answer}\n", hosts.logs()

        with ThreadPoolExecutor() as pool:
            list(pool.map(on, everywhere(hosts)))

    apply("stop", "stopped")
    assert not any(host.agent_pid() for host in everywhere(hosts))
    apply("start", "started")
    hosts.wait_operation()
    wait_copies(hosts, "shop:web", ["alpha"])
    wait_for(lambda: sum(map(alive, workers(hosts))) == 1, hosts.logs)
    assert "already started" in hosts.by_name["beta"].ctl("start", "supvisors")


def test_start_on_all_hosts_without_their_agents_gives_one_copy(hosts: LiveCluster) -> None:
    hosts.by_name["alpha"].ctl("stop", "shop:web")
    wait_copies(hosts, "shop:web", [])
    for host in everywhere(hosts):
        host.ctl("stop", "supvisors")

    with ThreadPoolExecutor() as pool:
        answers = list(pool.map(lambda host: host.ctl("start", "shop:web"), everywhere(hosts)))
    assert answers == ["shop:web: started\n"] * 3, hosts.logs()
    assert copies(hosts, "shop:web") == ["alpha"]
