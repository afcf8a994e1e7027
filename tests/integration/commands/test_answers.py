"""The default output of `status`, `why` and the commands that wait, during real incidents."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cli.harness import run
from tests.support.live.cluster import QUICK, LiveCluster
from tests.support.live.harness import wait_for
from tests.support.live.managed import managed

pytestmark = pytest.mark.slow

PROGRAMS = """
[group:shop]
programs = db, web, warmup
failover = together
self_fence = 6

[program:db]
command = sh -c 'cat %(here)s/../error && exit 3 || exec sleep 1000'
startretries = 0

[program:web]
command = sleep 1000
startsecs = 0
requires = :db

[program:warmup]
command = true
startsecs = 0

[program:tool]
command = false
autostart = false
startretries = 0
"""


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[LiveCluster]:
    with managed(tmp_path, "<root/>", QUICK, PROGRAMS) as cluster:
        cluster.start()
        wait_answer(cluster, "why shop", "shop is running on alpha")
        yield cluster


def answer(hosts: LiveCluster, command: str, status: int = 0) -> str:
    done = run(*command.split(), "-c", hosts.by_name["beta"].conf)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout if status == 0 else done.stderr


def wait_answer(hosts: LiveCluster, command: str, beginning: str) -> str:
    """Return the first output of a command that begins with a regular expression."""
    outputs = []

    def matches() -> bool:
        outputs.append(answer(hosts, command))
        return re.match(beginning, outputs[-1], re.DOTALL) is not None

    wait_for(matches, lambda: f"{beginning}, not {outputs[-1]}", every_s=0.3)
    return outputs[-1]


def test_commands_answer_first_during_an_operators_work(hosts: LiveCluster, tmp_path: Path) -> None:
    healthy = wait_answer(hosts, "why shop", ".*Failover: if alpha fails, shop moves to beta")
    assert len(healthy.splitlines()) <= 5
    assert "CAN IT START THERE?" in answer(hosts, "why shop --verbose")
    wait_answer(hosts, "status", r"No problems\.\n")

    # The one-shot program has exited, which is no failure of this start.
    assert "already running" in answer(hosts, "start shop")

    answer(hosts, "stop shop:db")
    wait_answer(hosts, "status", r"shop is down: an operator stopped shop:db \d+ s ago\.\n")
    assert "run 'supvisors start shop:db'" in wait_answer(hosts, "why shop", r"shop is down\.\n")
    answer(hosts, "start shop:db")

    moved, data, result = answer(hosts, "drain alpha").splitlines()
    assert moved == "shop now runs on beta"
    assert data.startswith("local data stays on alpha")
    assert result.startswith("alpha is drained")

    port = hosts.by_name["beta"].event_port
    events = answer(hosts, f"events event --since 1h --json --port {port} --host alpha")
    assert set(re.findall(r'"address": ?"(\w+)"', events)) == {"alpha"}

    (tmp_path / "error").write_text("the disk is full\n")
    *output, error = answer(hosts, "restart shop", status=1).splitlines()
    assert "  | the disk is full" in output
    assert error.startswith("supvisors: shop:db")
    assert error.count("Hint:") == 1


def test_status_gives_one_warning_for_the_loss_of_hosts(hosts: LiveCluster) -> None:
    hosts.by_name["alpha"].ctl("shutdown")
    shown = wait_answer(hosts, "status", r"alpha was shut down \d+ s ago")
    assert shown.count("warning: ") == 1
    wait_answer(hosts, "why shop", "shop is running on beta.*if beta fails, shop stays down")

    hosts.kill_host("gamma")
    cause = "because only 1 of 3 hosts can be reached"
    shown = wait_answer(hosts, "status", f"shop is not running here, {cause}")
    assert shown.count("warning: ") == 1
    assert answer(hosts, "status --all").count("warning: ") > 3
    wait_answer(hosts, "why shop", f".*stopped itself on beta.*{cause}")

    # The missing hosts do not explain a program that fails by itself.
    answer(hosts, "start tool --here", status=1)
    shown = wait_answer(hosts, "status", ".*warning: tool:tool is FATAL")
    assert shown.startswith("shop is not running here, because")
    assert "exit code 1" in answer(hosts, "why tool")
