"""Rules in Supervisor's own files on a real cluster, in which gamma is no director."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any
from xmlrpc.client import Fault

import pytest

from tests.support.cli.harness import run
from tests.support.live.cluster import QUICK, LiveCluster
from tests.support.live.harness import wait_for
from tests.support.live.managed import managed
from tests.support.messages import assert_mentions

pytestmark = pytest.mark.slow


def program(name: str, options: str = "", script: str = "exec sleep 1000") -> str:
    command = f"sh -c 'echo %(here)s >> %(here)s/../{name}.starts; {script}'"
    return f"[program:{name}]\ncommand = {command}\nstartsecs = 0\nfailover = spread\n{options}\n"


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[LiveCluster]:
    with managed(tmp_path, "<root/>", f"{QUICK}\ndirectors = alpha, beta", program("web")) as made:
        made.start()
        wait_for(lambda: starts(tmp_path, "web"), made.logs)
        yield made


def starts(directory: Path, name: str) -> list[str]:
    file = directory / f"{name}.starts"
    return [Path(each).name for each in file.read_text().split()] if file.exists() else []


def write(hosts: LiveCluster, text: str, *names: str) -> None:
    hosts.programs = text
    for name in names or hosts.names:
        hosts.write(name, hosts.names)


def update(hosts: LiveCluster, status: int = 0, healthy_s: str = "0") -> str:
    conf = hosts.by_name["beta"].conf
    done = run("cluster", "update", "--yes", "--healthy-time", healthy_s, "-c", conf)
    assert done.returncode == status, done.stdout + done.stderr
    return done.stdout + done.stderr


def rule(hosts: LiveCluster) -> Any:
    return hosts.by_name["alpha"].rpc().supvisors.get_process_rules("web:web")[0]


def test_only_cluster_update_changes_adopted_rules(hosts: LiveCluster, tmp_path: Path) -> None:
    write(hosts, program("web", "loading = 10") + program("mail") + program("bad", "loading = x"))
    for host in hosts.by_name.values():
        host.ctl("update")
    wait_for(lambda: starts(tmp_path, "mail"), hosts.logs)
    invalid = wait_for(lambda: hosts.warnings_with("alpha", "rule_options_invalid"), hosts.logs)
    assert_mentions(invalid[0], "bad is not started", "supervisord.conf:", "'x'")
    wait_for(
        lambda: all(hosts.status(n)["application_health"]["bad"] == "Down" for n in hosts.names)
    )
    assert "web" in str(hosts.warnings_with("alpha", "rule_options_not_applied"))
    assert_mentions(update(hosts, 1), "alpha:", "supervisord.conf:", "'x'", "loading = 25")

    write(hosts, program("web", "loading = 10"))
    write(hosts, program("web", "loading = 20"), "beta", "gamma")
    assert_mentions(update(hosts, 1), "loading", "alpha:/", "beta:/", "same file")
    assert rule(hosts)["expected_loading"] == 0
    write(hosts, program("web", "loading = 10"), "beta")
    assert_mentions(update(hosts), "- application mail", "expected_loading 10")

    rpc = hosts.by_name["alpha"].rpc().supvisors
    rpc.apply_rules('<root><application name="other"/></root>')
    write(hosts, program("web") + program("mail"), "beta")
    hosts.by_name["beta"].ctl("update")
    wait_for(lambda: "mail" in str(hosts.warnings_with("alpha", "rule_options_not_applied")))
    assert rule(hosts)["expected_loading"] == 10
    assert rpc.get_application_rules("web")["source"].startswith("alpha:/")
    assert [len(starts(tmp_path, name)) for name in ("web", "mail", "bad")] == [1, 1, 0]


def test_start_directly_after_supervisorctl_update_waits_for_the_rules(
    hosts: LiveCluster, tmp_path: Path
) -> None:
    members = program("api") + program("report", "schedule = 0 0 29 2 *")
    group = "[group:shop]\nprograms = api, report\nfailover = together\n"
    shop = group + members.replace("failover = spread\n", "")
    write(hosts, program("web") + shop + program("bad", "loading = x"), "beta")
    hosts.by_name["beta"].ctl("update")
    rpc = hosts.by_name["beta"].rpc().supvisors

    rpc.start_programs("shop")
    with pytest.raises(Fault) as raised:
        rpc.start_programs("bad")

    assert_mentions(raised.value.faultString, "supervisord.conf:", "'x'", "cluster update")
    wait_for(lambda: starts(tmp_path, "api"), hosts.logs)
    assert [starts(tmp_path, name) for name in ("api", "report", "bad")] == [["beta"], [], []]


def test_rules_are_reverted_and_do_not_judge_the_old_release(
    hosts: LiveCluster, tmp_path: Path
) -> None:
    write(hosts, program("web", "instances = each"))
    update(hosts)
    wait_for(lambda: len(starts(tmp_path, "web")) == 3)
    checks = "instances = each\nreadiness = log=up within=5\nliveness = tcp=1 period=1 within=1"
    write(hosts, program("web", f"{checks} failures=1", "exec sleep 999"))
    assert_mentions(update(hosts, 1, "60"), "rules: reverted")
    assert rule(hosts)["liveness"] == {}
    assert set(starts(tmp_path, "web")[3:]) == {"alpha"}


def test_a_changed_check_is_tested_against_the_running_process(
    hosts: LiveCluster, tmp_path: Path
) -> None:
    write(hosts, program("web", "readiness = tcp=1 within=1"))
    assert_mentions(update(hosts, 1), "web:web fails a new check", "within 1 s", "reverted")
    assert not hosts.warnings_with("alpha", "checks_not_applied")

    # Each host has its own check, and the first attempt does not wait for the period.
    ping = "[supvisors_check:NAME]\ncommand = true\nallow_root = true\n"
    for name in hosts.names:
        text = program("web", "liveness = exec=NAME period=3600") + ping
        write(hosts, text.replace("NAME", name), name)
    update(hosts)
    assert len(starts(tmp_path, "web")) == 1
    for code in ("rule_options_not_applied", "checks_not_applied"):
        wait_for(lambda code=code: not hosts.warnings_with("alpha", code))  # type: ignore[misc]

    write(hosts, program("web", "liveness = tcp=none"), "gamma")
    assert_mentions(update(hosts, 1), "gamma", "supervisord.conf:", "the port is not a number")


def test_a_check_that_is_corrected_passes_and_one_that_cannot_work_does_not(
    hosts: LiveCluster, tmp_path: Path
) -> None:
    def web(check: str) -> str:
        return program("web", check, "echo listening; exec sleep 1000")

    write(hosts, web("readiness = log=lisening within=1"))
    conf = hosts.by_name["beta"].conf
    assert run("cluster", "update", "--yes", "--no-revert", "-c", conf).returncode == 1
    write(hosts, web("readiness = log=listening within=2"))
    update(hosts)

    for check, reason in (
        ("readiness = log=never within=1", "fails a new check"),
        ("liveness = exec=missing period=1", "[supvisors_check:missing] is missing"),
    ):
        write(hosts, web(check))
        assert_mentions(update(hosts, 1), reason, "reverted")

    write(hosts, web("liveness = watchdog=5"))
    assert "a check of web:web could not be attempted" in update(hosts)
    assert len(starts(tmp_path, "web")) == 2

    write(hosts, web("numprocs = 0"))
    assert "stops: web:web" in update(hosts)


def test_the_command_of_a_check_belongs_to_the_release(hosts: LiveCluster, tmp_path: Path) -> None:
    def web(name: str, command: str, script: str = "exec sleep 1000") -> str:
        checks = f"readiness = exec={name} within=5\nliveness = exec={name} period=1 failures=1"
        section = f"[supvisors_check:{name}]\ncommand = {command}\nallow_root = true\n"
        return program("web", checks, script) + section

    write(hosts, web("ping", "true"))
    update(hosts)
    write(hosts, web("ping", "false"))
    assert_mentions(update(hosts, 1), "fails a new check", "reverted")
    assert len(starts(tmp_path, "web")) == 1

    # The previous release becomes ready with a command that the files no longer have.
    write(hosts, web("renamed", "true", "exit 1"))
    assert "reverted" in update(hosts, 1)
    record = hosts.by_name["alpha"].rpc().supvisors.get_deployment()
    assert [step["detail"] for step in record["hosts"] if step["state"] == "reverted"] == [""]


@pytest.mark.needs("root")
def test_a_skipped_check_is_rejected_and_holds_back_only_the_programs_that_require_it(
    hosts: LiveCluster, tmp_path: Path
) -> None:
    guest = "[program:guest]\ncommand = sleep 1000\nuser = nobody\n"
    database = program("db", "readiness = exec=ping") + program("api", "requires = db")
    text = f"{program('web')}{guest}{database}[supvisors_check:ping]\ncommand = true\n"
    write(hosts, text)
    assert_mentions(update(hosts, 1), "check of db:db would be skipped", "allow_root = true")
    assert not starts(tmp_path, "db")

    for host in hosts.by_name.values():
        host.ctl("update")
    rpc = hosts.by_name["alpha"].rpc().supvisors
    wait_for(lambda: starts(tmp_path, "db"), hosts.logs)
    wait_for(lambda: "its readiness check is skipped" in str(rpc.why("api:api")), hosts.logs)
    assert not starts(tmp_path, "api")

    write(hosts, f"{text}allow_root = true\n")
    for host in hosts.by_name.values():
        host.ctl("reread")
    wait_for(lambda: starts(tmp_path, "api"), hosts.logs)
    assert len(starts(tmp_path, "db")) == 1


def test_a_failure_on_the_previous_host_neither_fails_nor_excuses_a_release(
    hosts: LiveCluster, tmp_path: Path
) -> None:
    def mail(script: str, options: str = "") -> str:
        """Return a program that fails on the first host that tries it."""
        first = "cmp -s %(here)s/host %(here)s/../first && exit 1"
        mark = "echo %(here)s > %(here)s/host; cp -n %(here)s/host %(here)s/../first"
        section = program("mail", f"startretries = 0\n{options}", f"{mark}; {first}; {script}")
        return section.replace("startsecs = 0", "startsecs = 1")

    write(hosts, program("web") + mail("exec sleep 1000"))
    for host in hosts.by_name.values():
        host.ctl("update")
    wait_for(lambda: len(set(starts(tmp_path, "mail"))) == 2, hosts.logs)

    write(hosts, program("web") + mail("exec sleep 1000", "memory_limit = 1GB"))
    update(hosts)
    write(hosts, program("web", "environment = A=1") + mail("sleep 2; exit 1"))
    assert_mentions(update(hosts, 1, healthy_s="4"), "mail:mail crashed", "reverted")


def test_a_store_is_updated_before_a_worker_that_exits_without_it(
    hosts: LiveCluster, tmp_path: Path
) -> None:
    def application(version: str) -> str:
        store = program("store", "addresses = gamma", f"echo $$ > {tmp_path}/pid; exec sleep 1000")
        script = f"pid=$(cat {tmp_path}/pid); while kill -0 $pid; do sleep 0.1; done; exit 1"
        worker = program("worker", "addresses = alpha\nrequires = :store", script)
        settings = f"startsecs = 1\nautorestart = true\nenvironment = VERSION={version}"
        sections = (store + worker).replace("startsecs = 0\nfailover = spread", settings)
        return f"[group:app]\nprograms = store, worker\nfailover = spread\n{sections}"

    write(hosts, application("1"))
    update(hosts)
    write(hosts, application("2"))
    update(hosts, healthy_s="1")
    assert starts(tmp_path, "store") == ["gamma", "gamma"]


def test_a_job_stays_on_the_only_host_that_keeps_it(hosts: LiveCluster, tmp_path: Path) -> None:
    write(hosts, program("web") + program("backup", "schedule = 0 0 29 2 *", "true"))
    update(hosts)
    write(hosts, program("web"), "alpha", "gamma")
    update(hosts)

    hosts.by_name["alpha"].rpc().supvisors.start_process("CONFIG", "backup:backup", "", False)
    wait_for(lambda: starts(tmp_path, "backup") == ["beta"], hosts.logs)


def test_a_check_needs_no_failover_and_an_invalid_one_blocks_nothing(
    hosts: LiveCluster, tmp_path: Path
) -> None:
    hangs = program("proxy", "liveness = tcp=1 period=1 within=1 failures=1")
    text = program("web") + program("mail", "readiness = 25")
    write(hosts, text + hangs.replace("failover = spread", ""), "alpha")
    alpha = hosts.by_name["alpha"]
    alpha.ctl("update")

    wait_for(lambda: starts(tmp_path, "proxy")[:2] == ["alpha", "alpha"], hosts.logs)
    assert not alpha.rpc().supvisors.get_application_rules("proxy")["managed"]
    invalid = wait_for(lambda: hosts.warnings_with("beta", "check_invalid"), hosts.logs)
    assert_mentions(invalid[0], "supervisord.conf:", "readiness = tcp=8080")
    wait_for(lambda: starts(tmp_path, "mail"), hosts.logs)
    alpha.rpc().supvisors.restart_process("CONFIG", "mail:mail", "", True)


def test_a_job_does_not_run_while_it_is_removed(hosts: LiveCluster, tmp_path: Path) -> None:
    def shop(*names: str, job: str = "schedule = 0 0 29 2 *") -> str:
        sections = "".join(program(name, job * (name == "report")) for name in names)
        group = f"[group:shop]\nprograms = {','.join(names)}\nfailover = together\n"
        return group + sections.replace("failover = spread", "")

    write(hosts, shop("db", "report"))
    update(hosts)
    write(hosts, shop("db"))
    assert "warning" not in update(hosts)
    assert starts(tmp_path, "report") == []
    write(hosts, shop("db", "report", job=""))
    update(hosts)
    wait_for(lambda: starts(tmp_path, "report"), hosts.logs)


def test_only_a_group_that_remains_is_warned_to_lose_its_rules(hosts: LiveCluster) -> None:
    write(hosts, program("web") + program("mail"))
    write(hosts, program("web") + program("mail") + program("gone"), "alpha", "beta")
    update(hosts)
    write(hosts, program("web").replace("failover = spread", ""), "alpha", "beta")
    assert "including failover: mail, web\n" in update(hosts), "the member gamma still has mail"


def test_new_checks_of_a_fastcgi_group_restart_nothing(hosts: LiveCluster, tmp_path: Path) -> None:
    def php(check: str) -> str:
        section = program("php", f"socket = unix://%(here)s/php.sock\n{check}")
        return section.replace("[program", "[fcgi-program").replace("failover = spread", "")

    write(hosts, program("web") + php(""), "alpha")
    update(hosts)
    write(hosts, program("web") + php("liveness = tcp=1 period=1 within=1 failures=1"), "alpha")
    assert_mentions(update(hosts, 1), "changed: php", "php:php fails a new check", "reverted")
    assert starts(tmp_path, "php") == ["alpha"]


def test_check_with_a_variable_runs_only_where_it_is_written(tmp_path: Path) -> None:
    checked = program("web", "instances = each\nreadiness = log=%(ENV_WORD)s within=1")
    with managed(tmp_path, "<root/>", f"{QUICK}\ndirectors = alpha, beta", checked) as hosts:
        write(hosts, program("web").replace("failover = spread", "autostart = false"), "gamma")
        for name in ("alpha", "beta"):
            hosts.by_name[name].environment["WORD"] = "hunter2"
        hosts.start()

        def health() -> list[str]:
            return [each["statename"] for each in hosts.status("alpha")["health"]]

        # gamma skips the check, so its process has no health state.
        (warning,) = wait_for(lambda: hosts.warnings_with("alpha", "check_cannot_run"), hosts.logs)
        wait_for(lambda: health() == ["LATE", "LATE"], lambda: str(health()))
        assert_mentions(warning, "gamma", "environment")
        assert "hunter2" not in str([hosts.status("alpha"), rule(hosts)])
