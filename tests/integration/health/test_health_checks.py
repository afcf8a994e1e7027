"""Health checks of real programs. The tests share one host, and each has its own programs."""

from __future__ import annotations

import os
import pwd
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final
from xmlrpc.client import Fault

import pytest

from tests.support.cli.harness import run
from tests.support.live.cluster import pause
from tests.support.live.harness import alive, descriptors, wait_for, wait_program
from tests.support.live.health_checks import (
    LIVENESS,
    SLEEP,
    STUBBORN,
    Shop,
    environment,
    frozen,
    running_shop,
)
from tests.support.ports import free_port
from tests.support.runner.requirements import find_program

pytestmark = pytest.mark.slow
long = pytest.mark.long("live-long")

SAYS_UP: Final = "command = sh -c 'echo up 0; exec sleep 1000'"
DEVICE_LOG: Final = "stdout_logfile = /dev/full\nstdout_logfile_maxbytes = 0"


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    port = free_port()
    python = f"{sys.executable} -I -S"
    notifier = f"command = %(here)s/notifier {find_program('systemd-notify')}\nstopasgroup = true"
    hostile = '<readiness exec="{}" timeout="1"/>'
    programs = {
        "web": (
            '<readiness tcp="%(host)s:%(process_num)d"/>'
            f'<liveness http="http://localhost:{port}/web.up" period="1" failures="2"/>',
            f"command = sh -c 'until [ -e web.go ]; do sleep 0.1; done; exec {python} -m "
            f"http.server -b 127.0.0.1 {port}'\ndirectory = %(here)s\nnumprocs_start = {port}",
        ),
        "log": (
            '<readiness log="is ready"/>',
            "command = sh -c 'until rm log.go; do sleep 0.1; done 2>&-; printf is; sleep 0.1; "
            'echo " ready"; seq 999; exec sleep 1000\'\ndirectory = %(here)s\n'
            "stdout_logfile = %(here)s/log.out\nstdout_logfile_maxbytes = 1KB",
        ),
        "device": ('<readiness log="up"/>', f"{SAYS_UP}\n{DEVICE_LOG}"),
        "unlogged": ('<readiness log="up %(process_num)d"/>', f"{SAYS_UP}\nstdout_logfile = NONE"),
        "notify": ('<readiness notify="true"/><liveness watchdog="3"/>', notifier),
        "trigger": ('<liveness watchdog="3600"/>', f"{SLEEP}\nuser = {_other_user()}"),
        "memory": (
            "<memory_limit>60MB</memory_limit>",
            f"command = {python} %(here)s/hog.py\nstopasgroup = true",
        ),
        "limit": (LIVENESS, SLEEP),
        "stubborn": (LIVENESS, STUBBORN),
        "db": ("", SLEEP),
        "dependent": (f"{LIVENESS}<requires>:db</requires>", SLEEP),
        "bystander": (LIVENESS, SLEEP),
        "hang": (hostile.format("hang"), SLEEP),
        "stuck": ('<liveness exec="stuck" period="3" timeout="3" within="1"/>', SLEEP),
        "flood": (hostile.format("flood"), SLEEP),
        "fork": (hostile.format("fork"), SLEEP),
        "broken": ('<liveness exec="broken" period="1" failures="1"/>', SLEEP),
        "chatty": ('<readiness notify="true"/>', f"command = {python} %(here)s/flood.py"),
        "token": (
            f'<readiness http="http://localhost:{free_port()}/HIDDEN?key=HIDDEN" within="1">'
            '<header name="Authorization">HIDDEN</header></readiness>',
            SLEEP,
        ),
        "root": (
            '<readiness exec="root"/><liveness exec="root" period="1" failures="1"/>',
            f"{SLEEP}\n[supvisors_check:root]\ncommand = touch %(here)s/root.ran",
        ),
        "reread": ('<readiness exec="added" within="1"/>', SLEEP),
    }
    with running_shop(tmp_path_factory.mktemp("checks"), programs) as made:
        yield made


def _other_user() -> str:
    return "nobody" if os.geteuid() == 0 else pwd.getpwuid(os.geteuid()).pw_name


def test_tcp_gates_readiness_and_an_http_error_restarts_the_process(shop: Shop) -> None:
    shop.file("web.up").touch()
    shop.start("web")
    shop.wait("web", "WAITING", "connection refused")
    shop.file("web.go").touch()
    shop.wait("web", "READY")
    pid = shop.pid("web")
    shop.file("web.go").unlink()
    shop.file("web.up").unlink()
    shop.wait_restarted("web", pid, "liveness http://")
    shop.wait("web", "WAITING", "connection refused")
    shop.stop("web")


def test_duration_of_a_failed_attempt_is_part_of_the_period(shop: Shop) -> None:
    shop.start("stuck")
    shop.wait_tries("stuck", 2)
    shop.stop("stuck")
    first_s, second_s = (float(line.split()[0]) for line in shop.tries("stuck")[:2])
    assert second_s - first_s < 5.5


@pytest.mark.needs("root")
def test_check_is_skipped_without_harm_until_its_section_allows_root(shop: Shop) -> None:
    shop.start("root")
    pid = shop.pid("root")
    wait_for(lambda: shop.warnings().count("allow_root = true") == 2, shop.warnings, every_s=0.1)
    shop.wait("root", "NONE")
    assert not shop.file("root.ran").exists()
    conf = shop.host.conf
    conf.write_text(conf.read_text().replace("check:root]", "check:root]\nallow_root = true"))
    shop.host.rpc().supervisor.reloadConfig()
    shop.wait("root", "READY")
    assert shop.file("root.ran").exists()
    assert shop.pid("root") == pid
    shop.stop("root")


def test_the_path_query_and_headers_of_a_request_are_not_published(shop: Shop) -> None:
    rpc = shop.host.rpc().supvisors
    with pytest.raises(Fault, match="http://localhost") as failed:
        rpc.start_process("", "shop:token", "", True)
    shop.wait("token", "LATE", "http://localhost")
    rules = (shop.host.directory.parent / "rules.xml").read_text()
    published = {
        "fault": failed.value.faultString,
        "events": shop.hosts.received["alpha"].messages,
        "status": (rpc.get_status(), rpc.get_summary(), rpc.get_history(3600)),
        "why": (rpc.why("shop:token"), rpc.why_application("shop")),
        "facts": rpc.get_process_facts("shop:token"),
        "rules": rpc.get_process_rules("shop:token"),
        "changes": rpc.apply_rules(rules.replace("=HIDDEN", "=HIDDEN2"), "rules.xml", True),
        "dump": rpc.get_dump(),
        "logs": shop.host.log() + shop.host.agent_log(),
    }
    assert "shop:token" in str(published["changes"])
    assert [name for name, value in published.items() if "HIDDEN" in str(value)] == []
    shop.stop("token")


def test_log_check_finds_rotated_output_but_not_that_of_an_earlier_process(shop: Shop) -> None:
    shop.file("log.out").write_text("is ready\n")
    shop.start("log")
    shop.wait("log", "WAITING", "the text was not found")
    shop.file("log.go").touch()
    shop.wait("log", "READY")
    wait_for(shop.file("log.out.1").exists, "the log is rotated")
    shop.stop("log")


def test_log_check_needs_neither_a_log_file_nor_room_on_its_disk(shop: Shop) -> None:
    shop.start("device", "unlogged")
    shop.wait("device", "READY")
    shop.wait("unlogged", "READY")
    shop.stop("device", "unlogged")


def test_reread_supplies_a_missing_command_and_the_late_process_becomes_ready(shop: Shop) -> None:
    shop.start("reread")
    shop.wait("reread", "LATE", "within 1 s")
    wait_for(lambda: "[supvisors_check:added] is missing" in shop.warnings(), every_s=0.1)
    wait_for(lambda: "'supervisorctl tail supvisors' on alpha" in shop.warnings(), every_s=0.1)
    with shop.host.conf.open("a") as conf:
        conf.write("[supvisors_check:added]\ncommand = true\nallow_root = true\n")
    assert shop.host.rpc().supervisor.reloadConfig() == [[[], [], []]]
    shop.wait("reread", "READY")
    wait_for(lambda: "shop:reread" not in shop.warnings(), every_s=0.1)
    shop.stop("reread")


@pytest.mark.parametrize(
    "stop",
    [
        "process",
        pytest.param("group", marks=long),
        pytest.param("cluster", marks=long),
    ],
)
def test_stop_by_an_operator_cancels_a_health_restart(shop: Shop, stop: str) -> None:
    rpc = shop.host.rpc()
    shop.file("stubborn.sick").unlink(missing_ok=True)
    shop.start("stubborn")
    pid = shop.pid("stubborn")
    wait_program(pid, "sleep")
    shop.file("stubborn.sick").touch()
    shop.host.wait_state("shop:stubborn", "STOPPING")
    try:
        if stop == "process":
            rpc.supervisor.stopProcess("shop:stubborn", False)
        elif stop == "group":
            rpc.supervisor.stopProcessGroup("shop", False)
        else:
            rpc.supvisors.stop_process("shop:stubborn", False)
        shop.wait("stubborn", "NONE")
    finally:
        os.kill(pid, signal.SIGKILL)
    wait_for(lambda: shop.pid("stubborn") != pid)
    assert shop.host.info("shop:stubborn")["statename"] == "STOPPED"


def test_why_names_the_failed_check_while_the_process_is_stopping(shop: Shop) -> None:
    shop.file("stubborn.sick").unlink(missing_ok=True)
    shop.start("stubborn")
    pid = shop.pid("stubborn")
    wait_program(pid, "sleep")

    def explanation() -> str:
        return run("why", "shop:stubborn", "-c", shop.host.conf).stdout

    shop.file("stubborn.sick").touch()
    try:
        wait_for(lambda: "shop:stubborn is STOPPING on " in explanation(), explanation, every_s=0.2)
        _, cause, reason, *_ = explanation().splitlines()
    finally:
        shop.host.rpc().supervisor.stopProcess("shop:stubborn", False)
        os.kill(pid, signal.SIGKILL)
    shop.host.wait_state("shop:stubborn", "STOPPED")

    assert cause.startswith("Cause:    shop:stubborn is unhealthy on ")
    assert reason.split()[0] == "liveness"


@long
@pytest.mark.needs("systemd-notify")
def test_systemd_notify_passes_readiness_and_a_missed_watchdog_restarts(shop: Shop) -> None:
    shop.start("notify")
    shop.wait("notify", "WAITING", "READY=1 was not received")
    pid = shop.pid("notify")
    variables = environment(pid)
    assert variables["WATCHDOG_USEC"] == "3000000"
    assert shop.host.rpc().supervisor.reloadConfig() == [[[], [], []]]
    shop.file("notify.go").touch()
    shop.wait("notify", "READY")
    shop.host.wait_output("shop:notify", "the barrier was released")
    pause(5)
    assert shop.pid("notify") == pid
    shop.file("notify.sick").touch()
    shop.wait_restarted("notify", pid, "liveness watchdog failed: no WATCHDOG=1")
    assert not os.path.exists(variables["NOTIFY_SOCKET"])
    shop.stop("notify")


@long
@pytest.mark.needs("systemd-notify")
def test_watchdog_trigger_on_the_private_socket_restarts_at_once(shop: Shop) -> None:
    shop.start("trigger")
    shop.wait("trigger", "READY")
    pid = shop.pid("trigger")
    wait_program(pid, "sleep")
    path = environment(pid)["NOTIFY_SOCKET"]
    user = pwd.getpwnam(_other_user())
    assert (os.stat(path).st_mode & 0o777, os.stat(path).st_uid) == (0o600, user.pw_uid)
    command = [str(find_program("systemd-notify")), "WATCHDOG=trigger", "--no-block"]
    subprocess.run(command, env={"NOTIFY_SOCKET": path}, user=user.pw_uid, check=True)
    shop.wait_restarted("trigger", pid, "liveness watchdog failed: WATCHDOG=trigger")
    shop.stop("trigger")


@long
def test_memory_of_a_child_counts_towards_the_limit(shop: Shop) -> None:
    shop.start("memory")
    shop.wait("memory", "READY")
    pid = shop.pid("memory")
    pause(11)
    assert shop.pid("memory") == pid
    shop.file("memory.sick").touch()
    shop.wait_restarted("memory", pid, "memory_limit of 60 MB exceeded")
    shop.stop("memory")


@long
def test_process_keeps_running_after_five_restarts_and_can_recover(shop: Shop) -> None:
    shop.file("limit.sick").touch()
    shop.start("limit")
    wait_for(lambda: shop.states("limit").count("UNHEALTHY") == 6, shop.hosts.logs, every_s=0.1)
    pid = shop.pid("limit")
    shop.wait_tries("limit", 18)  # longer than the next delay would be
    shop.file("limit.sick").unlink()
    shop.wait("limit", "READY")
    assert shop.pid("limit") == pid
    assert len({line.split()[0] for line in shop.tries("limit")}) == 6
    shop.stop("limit")


@long
def test_failures_count_only_while_requires_is_met(shop: Shop) -> None:
    shop.file("dependent.sick").touch()
    shop.start("dependent")
    pid = shop.pid("dependent")
    shop.wait_tries("dependent", 3)
    assert (shop.pid("dependent"), shop.states("dependent")[-1]) == (pid, "READY")
    shop.start("db")
    shop.wait_restarted("dependent", pid, "liveness exec switch failed: exit code 1")
    shop.stop("dependent", "db")
    assert shop.health("db") == []  # it has no checks


@long
def test_hostile_checks_affect_only_their_own_programs(shop: Shop) -> None:
    names = ("bystander", "hang", "flood", "fork", "broken", "chatty")
    agent = shop.host.agent_pid()
    shop.start(*names)
    pids = list(map(shop.pid, names))
    shop.wait("hang", "WAITING", "timed out after 1 s")
    shop.wait("flood", "WAITING", "timed out after 1 s")
    shop.wait("fork", "WAITING", "exit code 1")
    shop.wait("chatty", "READY")
    wait_for(lambda: "shop:broken is not checked" in shop.warnings(), every_s=0.1)
    assert "permission denied" in shop.warnings()
    shop.wait_tries("bystander", 3)
    assert [*map(shop.pid, names), shop.host.agent_pid()] == [*pids, agent]
    assert {shop.states(name)[-1] for name in ("bystander", "broken")} == {"READY"}
    assert str(shop.file("flood.py")) not in descriptors(shop.host.pid)
    assert "secret" in shop.host.agent_log()
    assert "secret" not in str(shop.hosts.received["alpha"].messages)
    shop.stop(*names)
    left = [int(pid) for pid in shop.file("hostile.pids").read_text().split()]
    wait_for(lambda: not any(map(alive, left)), "all processes of the checks are killed")


@long
@pytest.mark.needs("systemd-notify")
def test_ready_survives_a_freeze_and_a_restart_of_the_agent(tmp_path: Path) -> None:
    notifier = f"command = %(here)s/notifier {find_program('systemd-notify')}\nstopasgroup = true"
    programs = {
        "once": ('<readiness exec="switch"/>', SLEEP),
        "count": ('<liveness exec="switch" period="2" failures="3" within="1"/>', SLEEP),
        "notify": ('<readiness notify="true"/><liveness watchdog="4"/>', notifier),
    }
    with running_shop(tmp_path, programs) as shop:
        shop.file("notify.go").touch()
        shop.start(*programs)
        for name in programs:
            shop.wait(name, "READY")
        pids = list(map(shop.pid, programs))
        shop.file("once.sick").touch()
        shop.file("count.sick").touch()

        def wait_failures(count: int) -> None:
            wait_for(lambda: sum(line[-1] == "1" for line in shop.tries("count")) >= count)

        wait_failures(2)
        with frozen(shop.host.agent_pid(), shop.pid("notify")):  # as in a paused machine
            pause(6)
        wait_failures(4)
        os.kill(shop.host.agent_pid(), signal.SIGKILL)
        wait_failures(6)
        assert list(map(shop.pid, programs)) == pids
        assert [shop.states(name)[-1] for name in programs] == ["READY"] * 3
        assert len(shop.tries("once")) == 1
        shop.wait_restarted("count", pids[1], "liveness exec")


@long
def test_orphan_is_checked_but_restarted_only_after_its_adoption(tmp_path: Path) -> None:
    programs = {"once": ('<readiness exec="switch"/>', SLEEP), "orphan": (LIVENESS, SLEEP)}
    with running_shop(tmp_path, programs) as shop:
        shop.start(*programs)
        shop.wait("once", "READY")
        shop.wait_tries("orphan", 1)
        once, orphan = map(shop.pid, programs)
        shop.file("once.sick").touch()
        shop.host.kill()
        shop.file("orphan.sick").touch()
        shop.wait("orphan", "UNHEALTHY")
        shop.wait_tries("orphan", 2)
        assert alive(orphan)
        shop.host.start()
        shop.wait_restarted("orphan", orphan, "liveness exec")
        (facts,) = shop.host.rpc().supvisors.get_process_facts("shop:once")
        assert (facts["health"], shop.pid("once"), len(shop.tries("once"))) == ("READY", once, 1)
