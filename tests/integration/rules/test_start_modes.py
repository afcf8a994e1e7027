"""Jobs and programs with `autostart = false` on a real cluster, in which gamma is no director."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cli.harness import run
from tests.support.live.cluster import QUICK, LiveCluster
from tests.support.live.harness import wait_for
from tests.support.live.managed import managed
from tests.support.messages import assert_mentions

pytestmark = pytest.mark.slow

OPTIONS = f"{QUICK}\ndirectors = alpha, beta"
NEVER = "0 0 29 2 *"


def program(name: str, options: str = "startsecs = 0", script: str = "exec sleep 1000") -> str:
    command = f"sh -c 'echo %(here)s >> %(here)s/../{name}.starts; {script}'"
    return f"[program:{name}]\ncommand = {command}\n{options}\n"


def group(name: str, programs: str, options: str = "failover = together") -> str:
    return f"[group:{name}]\nprograms = {programs}\n{options}\n"


def starts(directory: Path, name: str) -> list[str]:
    file = directory / f"{name}.starts"
    return [Path(each).name for each in file.read_text().split()] if file.exists() else []


def write(hosts: LiveCluster, text: str) -> None:
    hosts.programs = text
    for name in hosts.names:
        hosts.write(name, hosts.names)


def command(hosts: LiveCluster, *arguments: str, status: int = 0, host: str = "beta") -> str:
    done = run(*arguments, "-c", hosts.by_name[host].conf)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


def update(hosts: LiveCluster, status: int = 0) -> str:
    return command(hosts, "cluster", "update", "--yes", "--healthy-time", "0", status=status)


def wait_warning(hosts: LiveCluster, code: str, *facts: str) -> None:
    def is_shown() -> bool:
        warnings = hosts.warnings_with("alpha", code)
        return any(all(fact in each for fact in facts) for each in warnings)

    wait_for(is_shown, lambda: f"{facts}: {hosts.status('alpha')['warnings']}")


def test_a_job_never_starts_as_a_service(tmp_path: Path) -> None:
    jobs = (
        program("lone", f"schedule = {NEVER}")
        + program("invalid", "schedule = nightly")
        + program("misspelled", f"shedule = {NEVER}")
        + group("plain", "grouped", "")
        + program("grouped", f"schedule = {NEVER}")
    )
    with managed(
        tmp_path, "<root/>", OPTIONS, jobs + group("shop", "web") + program("web")
    ) as hosts:
        hosts.start()
        wait_for(lambda: starts(tmp_path, "web"), hosts.logs)
        wait_for(lambda: any(job["next_ms"] for job in hosts.status("alpha")["jobs"]), hosts.logs)
        wait_warning(hosts, "rule_options_invalid", "invalid", "nightly")
        wait_warning(hosts, "rule_option_ignored", "shedule", "meant schedule")
        wait_warning(hosts, "rule_option_ignored", "[program:grouped] schedule", "no failover")

        shop = group("shop", "web, new") + program("web")
        write(hosts, jobs + shop + program("new", f"schedule = {NEVER}"))
        for host in hosts.by_name.values():
            host.ctl("update")
            host.ctl("start", "plain:grouped", "shop:new")
        wait_warning(hosts, "rule_options_not_applied", "schedule of [program:new]")
        wait_for(lambda: hosts.status("alpha")["application_health"]["shop"] == "Healthy")
        for name in ("lone", "invalid", "misspelled", "grouped", "new"):
            assert starts(tmp_path, name) == [], name

        write(hosts, shop + program("new", ""))
        assert "start automatically: shop:new, shop:web" in update(hosts)
        wait_for(lambda: len(starts(tmp_path, "new")) == 1, hosts.logs)

        # The service becomes a job again, and must not be restarted as a service.
        web_starts = len(starts(tmp_path, "web"))
        write(hosts, shop + program("new", f"schedule = {NEVER}"))
        for host in hosts.by_name.values():
            host.ctl("update")
        wait_warning(hosts, "rule_options_not_applied", "schedule of [program:new]")
        wait_for(lambda: len(starts(tmp_path, "web")) > web_starts, hosts.logs)
        wait_for(lambda: "no rule starts it again" in command(hosts, "why", "shop:new"), hosts.logs)
        assert len(starts(tmp_path, "new")) == 1


def test_autostart_false_starts_only_by_command(tmp_path: Path) -> None:
    def shop(tool: str) -> str:
        return (
            group("shop", "web, db, demo, restore, broken, long, tool")
            + program("web", "startsecs = 0\nrequires = :db")
            + program("db", "startsecs = 0\nautostart = false\nwait_exit = false")
            + program("demo", "startsecs = 0\nautostart = false\nautorestart = true")
            + program("restore", "autostart = false", "true")
            + program("broken", "autostart = false\nstartretries = 0", "false")
            + program("long", "startsecs = 0\nautostart = false\nautorestart = false")
            + program("tool", f"startsecs = 0\nautostart = {tool}")
        )

    def counts() -> list[int]:
        return [len(starts(tmp_path, name)) for name in ("demo", "restore", "broken", "tool")]

    def wait_counts(expected: list[int]) -> None:
        wait_for(lambda: counts() == expected, lambda: f"{expected}, not {counts()}")

    with managed(tmp_path, "<root/>", QUICK, shop("false")) as hosts:
        hosts.start()
        wait_for(lambda: starts(tmp_path, "web"), hosts.logs)
        command(hosts, "start", "shop")
        assert counts() == [0, 0, 0, 0]
        assert "autostart = false" in command(hosts, "why", "shop:demo")

        for name in ("demo", "restore", "broken", "long"):
            run("start", f"shop:{name}", "-c", hosts.by_name["beta"].conf)
        wait_counts([1, 1, 1, 0])

        write(hosts, shop("true").replace("startretries = 0", "startretries = 0\npriority = 5"))
        preview = update(hosts)
        assert_mentions(preview, "automatically: shop:db, shop:tool, shop:web")
        assert_mentions(preview, "only by command: shop:broken, shop:demo, shop:long")
        wait_counts([1, 1, 1, 1])

        home = starts(tmp_path, "web")[-1]
        other = hosts.others(home)[0]
        command(hosts, "drain", home, host=other)
        wait_counts([2, 1, 1, 2])
        command(hosts, "undrain", home, host=other)

        hosts.kill_host(starts(tmp_path, "web")[-1])
        wait_for(lambda: len(starts(tmp_path, "web")) == 3, hosts.logs)
        command(hosts, "start", "shop", host=starts(tmp_path, "web")[-1])
        wait_counts([3, 1, 1, 3])
        assert len(starts(tmp_path, "long")) == 1
        command(hosts, "restart", "shop:long", host=starts(tmp_path, "web")[-1])
        wait_for(lambda: len(starts(tmp_path, "long")) == 2)


def test_a_required_one_shot_program_must_state_wait_exit(tmp_path: Path) -> None:
    def shop(migrate: str, web: str = "", tool: str = "") -> str:
        return (
            group("shop", "migrate, web")
            + program("migrate", f"startsecs = 0\n{migrate}", "exit 0")
            + program("web", f"startsecs = 0\nrequires = :migrate\n{web}")
            + program("tool", f"startsecs = 0\n{tool}")
        )

    with managed(tmp_path, "<root/>", OPTIONS, shop("")) as hosts:
        hosts.start()
        wait_warning(hosts, "wait_exit_missing", "shop:migrate", "wait_exit = true")
        assert_mentions(command(hosts, "check", status=1), "[program:migrate]", "wait_exit = true")

        write(hosts, shop("", tool="priority = 5"))
        update(hosts)
        write(hosts, shop("", web="priority = 5", tool="priority = 5"))
        assert_mentions(update(hosts, 1), "shop:migrate", "wait_exit = true")

        write(hosts, shop("wait_exit = false", tool="priority = 5"))
        update(hosts)
        wait_for(lambda: not hosts.warnings_with("alpha", "wait_exit_missing"))


def test_an_ignored_option_blocks_an_update_but_no_service(tmp_path: Path) -> None:
    def shop(options: str, group_options: str = "") -> str:
        own = group("shop", "web, redis", f"failover = together\n{group_options}")
        redis = program("redis", "startsecs = 0\nwait_exit = false")
        return own + program("web", f"startsecs = 0\n{options}") + redis

    mistakes = shop("requires = :redis, :reddis, redis", "readiness = tcp=1")
    with managed(tmp_path, "<root/>", OPTIONS, mistakes) as hosts:
        hosts.start()
        wait_for(lambda: starts(tmp_path, "web"), hosts.logs)
        wait_warning(hosts, "rule_option_ignored", "':reddis'", "meant :redis")
        wait_warning(hosts, "rule_option_ignored", "[group:shop] readiness", "[program:")

        write(hosts, shop("priority = 5\nrequires = :reddis"))
        assert_mentions(update(hosts, 1), "alpha:/", "supervisord.conf:", "meant :redis")
        write(hosts, shop(f"priority = 5\nshedule = {NEVER}"))
        assert_mentions(update(hosts, 1), "gamma", "supervisord.conf:", "meant schedule")
        assert len(starts(tmp_path, "web")) == 1

        write(hosts, shop("requires = :redis\nscheduler = celery"))
        update(hosts)
        wait_for(lambda: not hosts.warnings_with("alpha", "rule_option_ignored"))
