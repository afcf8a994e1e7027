"""A scheduled job on real supervisords."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from supvisors.api.control_socket import ClusterSummary
from supvisors.web.routes.metrics import cluster_samples, exposition
from supvisors.wire.sync.cluster import Cluster
from tests.support.cli.harness import run
from tests.support.live.cluster import QUICK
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
        # The application is Down until web, which may have died with the master, runs again.
        wait_for(lambda: hosts.status(other)["application_health"]["shop"] == "Degraded")
        assert_mentions(run("status", "-c", conf).stdout, "SCHEDULED JOB", "failed", "next run")

        (tmp_path / "repaired").touch()
        done = run("start", "shop:report", "-c", conf)
        assert done.returncode == 0, done.stderr
        wait_for(lambda: hosts.status(other)["application_health"]["shop"] == "Healthy")


def test_commands_for_a_group_neither_run_nor_interrupt_its_jobs(tmp_path: Path) -> None:
    programs = """
[group:shop]
programs = web, report
failover = together
[group:cron]
programs = report
failover = spread
[program:web]
command = sleep 1000
startsecs = 0
[program:report]
command = sh -c 'echo %(group_name)s >> %(here)s/../runs; exec sleep 1000'
numprocs = 2
process_name = report%(process_num)d
startsecs = 0
schedule = 0 0 29 2 *
stdout_logfile = %(here)s/%(group_name)s-%(process_num)d.log
redirect_stderr = true
"""
    with managed(tmp_path, "<root/>", QUICK, programs) as hosts:
        hosts.start()
        wait_for(lambda: any(job["next_ms"] for job in hosts.status("alpha")["jobs"]), hosts.logs)
        conf = hosts.by_name["alpha"].conf
        for command in (
            "tail cron",  # which has no log yet
            "start shop:report0",
            "move shop gamma",
            "restart shop:*",
            "restart shop --rolling 1 --healthy-time 0",
            "start shop",
            "stop cron",
            "start cron",
            "restart cron",
        ):
            done = run(*command.split(), "-c", conf)
            assert done.returncode == 0, done.stderr
        assert (tmp_path / "runs").read_text() == "shop\n"
        assert hosts.status("alpha")["application_copies"]["cron"] == {"running": 0, "expected": 0}
        assert "scheduled job" in run("move", "shop:report0", "beta", "-c", conf).stderr
        assert_mentions(run("rules", "show", "-c", conf).stdout, "SOURCE", "supervisord.conf:")

        for command in ("stop shop", "restart shop:*"):
            assert run(*command.split(), "-c", conf).returncode == 0
        wait_for(lambda: all(job["next_ms"] for job in hosts.status("alpha")["jobs"]))
        jobs = hosts.status("alpha")["jobs"]
    samples = list(cluster_samples(Cluster(), ClusterSummary(jobs=tuple(jobs))))
    assert ("job_next_timestamp_seconds", jobs[0]["next_ms"] / 1000, "cron:report0") in samples
    assert b'supvisors_job_failed{process="cron:report0"} 0.0' in exposition(samples)


def test_failure_of_a_job_names_its_missing_executable(tmp_path: Path) -> None:
    program = "[program:job]\ncommand = /no/such\nfailover = spread\nschedule = 0 0 29 2 *\n"
    with managed(tmp_path, "<root/>", QUICK, program) as hosts:
        hosts.start()
        wait_for(lambda: any(job["next_ms"] for job in hosts.status("alpha")["jobs"]), hosts.logs)
        assert "/no/such" in run("start", "job:job", "-c", hosts.by_name["alpha"].conf).stderr
        (warning,) = wait_for(lambda: hosts.warnings_with("alpha", "job_failed"), hosts.logs)
        assert "/no/such" in warning
        titles = [problem["title"] for problem in hosts.status("alpha")["problems"]]
        assert any(title.startswith("job:job failed at ") for title in titles), titles
