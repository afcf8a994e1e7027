"""A service that leaks memory is restarted on its host each time, with a warning."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from supvisors.domain.runs import HOST_FAILURES_MAX
from tests.support.live.harness import wait_for
from tests.support.live.health_checks import HOG
from tests.support.live.managed import managed, pid_of, wait_copies
from tests.support.messages import assert_mentions

#: Without a wait, three failures would move the shop.
PROGRAMS = f"""
[group:shop]
programs = db, web
failover = together
addresses = alpha, beta
move_after = 0

[program:db]
command = sleep 1000
startsecs = 0

[program:web]
command = {sys.executable} -I -S %(here)s/../hog.py
startsecs = 0
required = true
memory_limit = 60MB
"""


@pytest.mark.timers({"agent.checks.monitor.MEMORY_PERIOD_S": 0.25})
def test_restarts_for_the_memory_limit_move_nothing_and_raise_a_warning(tmp_path: Path) -> None:
    (tmp_path / "hog.py").write_text(HOG)
    with managed(tmp_path, "<root/>", written=PROGRAMS, names=("alpha", "beta")) as hosts:
        hosts.start()
        for name in ("shop:db", "shop:web"):
            wait_copies(hosts, name, ["alpha"])
        alpha = hosts.by_name["alpha"]
        db_pid = pid_of(hosts, "shop:db", "alpha")

        def leak() -> None:
            pid = alpha.wait_state("shop:web", "RUNNING")["pid"]
            (tmp_path / "memory.sick").touch()
            wait_for(lambda: alpha.info("shop:web")["pid"] not in (0, pid), hosts.logs)

        for _ in range(HOST_FAILURES_MAX + 1):
            leak()

        (warning,) = wait_for(lambda: hosts.warnings_with("beta", "memory_restart"), hosts.logs)
        assert_mentions(warning, "shop:web", "alpha", "memory_limit")
        assert pid_of(hosts, "shop:db", "alpha") == db_pid
        assert "spawned: 'web'" not in hosts.by_name["beta"].log()
