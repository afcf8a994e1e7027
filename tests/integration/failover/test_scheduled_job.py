"""A scheduled job on real supervisords."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from tests.support.cli.harness import run
from tests.support.live.harness import wait_for
from tests.support.live.managed import managed
from tests.support.messages import assert_mentions

pytestmark = pytest.mark.slow

#: The job fails at once, so Supervisor's own options would repeat it.
PROGRAMS = """
[group:shop]
programs = web, report
failover = together
[program:web]
command = sleep 1000
[program:report]
command = sh -c 'date +%%s >> %(here)s/../runs; test -e %(here)s/../repaired'
autorestart = true
schedule = * * * * *
"""


def test_a_job_runs_once_although_the_master_dies_just_before(tmp_path: Path) -> None:
    (tmp_path / "runs").touch()
    with managed(tmp_path, "<root/>", written=PROGRAMS) as hosts:
        hosts.start()
        master = hosts.wait_agreement()["master"]
        other = hosts.others(master)[0]
        conf = hosts.by_name[other].conf
        wait_for(lambda: any(job["next_ms"] for job in hosts.status(other)["jobs"]), hosts.logs)
        wait_for(lambda: 55 <= time.time() % 60 < 58)
        due_s = time.time() // 60 * 60 + 60
        hosts.kill_host(master)
        wait_for(lambda: hosts.status(other)["jobs"][0]["ended_ms"] >= 1000 * due_s, hosts.logs)
        times_s = map(int, (tmp_path / "runs").read_text().split())
        assert sum(due_s <= each < due_s + 60 for each in times_s) == 1
        assert hosts.status(other)["application_health"]["shop"] == "Degraded"
        assert_mentions(run("status", "-c", conf).stdout, "SCHEDULED JOB", "failed", "next run")

        (tmp_path / "repaired").touch()
        done = run("start", "shop:report", "-c", conf)
        assert done.returncode == 0, done.stderr
        wait_for(lambda: hosts.status(other)["application_health"]["shop"] == "Healthy")
