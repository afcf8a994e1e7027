"""Programs that fork, start slowly or use sd_notify, for which a check must cause no outage."""

from __future__ import annotations

import os
import signal
import socket
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from tests.support.live.cluster import pause
from tests.support.live.harness import alive, wait_for, wait_program
from tests.support.live.health_checks import (
    LIVENESS,
    SLEEP,
    Shop,
    environment,
    running_shop,
)
from tests.support.ports import free_port

pytestmark = pytest.mark.slow

#: It writes its children's PIDs to `NAME.pids`, and those of earlier ones that it finds to
#: `NAME.overlap`. One child ends orderly. The others ignore SIGTERM, and one has lost its parent.
FAMILY: Final = """
own=$SUPERVISOR_PROCESS_NAME
earlier=$(cat $own.pids)
for pid in $earlier; do grep -qs sleep /proc/$pid/cmdline && echo $pid >> $own.overlap; done
stubborn="trap '' TERM; echo \\$\\$ >> $own.pids; exec sleep 1000"
sh -c "trap 'touch $own.orderly; exit' TERM; echo \\$\\$ >> $own.pids; sleep 1000 & wait" &
(sh -c "$stubborn" &)
[ -n "$earlier" ] || $1 sh -c "$stubborn" &
[ -z "$2" ] || trap '' TERM
wait
"""
COLOURS: Final = r"""
import time
print("\033[1;32mis\033(B\033[m \033[3", end="")
time.sleep(2)
print("1mready\033[0m")
time.sleep(1000)
"""
SLOW: Final = '<liveness exec="switch" period="1" failures="1" within="3600"/>'
FORKS: Final = "directory = %(here)s\nstopwaitsecs = 3\ncommand = sh family.sh"
DAEMON: Final = """directory = %(here)s
command = sh -c 'setsid sleep 1000 </dev/null >/dev/null 2>&1 & echo $! > daemon.pid; wait'"""
PORT: Final = free_port()


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    programs = {
        "wrapper": (LIVENESS, f"{FORKS} setsid"),
        "hung": (LIVENESS, f"{FORKS} setsid hangs"),
        "crash": (LIVENESS, f"{FORKS} setsid"),
        "held": (LIVENESS, FORKS),
        "daemon": (LIVENESS, DAEMON),
        "slow": (SLOW, SLEEP),
        "never": ('<liveness exec="switch" period="1" failures="1" within="3"/>', SLEEP),
        "context": (
            '<readiness exec="context"/>',
            f"{SLEEP}\ndirectory = /usr\nenvironment = BROKER=local\n[supvisors_check:context]\n"
            """command = sh -c 'test "$PWD $BROKER $SUPERVISOR_GROUP_NAME" = "/usr local shop"'""",
        ),
        "ipv6": (f'<readiness tcp="{PORT}"/>', SLEEP),
        "colours": (
            '<readiness log="is ready"/>',
            f"command = {sys.executable} -ISu %(here)s/colours.py",
        ),
        "extends": ('<readiness notify="true" within="8"/>', SLEEP),
        "reloads": ('<readiness notify="true" within="600"/><liveness watchdog="3600"/>', SLEEP),
        "interval": ('<liveness watchdog="1" within="600"/>', SLEEP),
    }
    with running_shop(tmp_path_factory.mktemp("situations"), programs) as made:
        made.file("family.sh").write_text(FAMILY)
        made.file("colours.py").write_text(COLOURS)
        yield made


def start_family(shop: Shop, name: str) -> list[int]:
    pids = shop.file(f"{name}.pids")
    pids.touch()
    shop.start(name)
    wait_for(lambda: len(pids.read_text().split()) == 3)
    return list(map(int, pids.read_text().split()))


@pytest.mark.parametrize("name", ["wrapper", "hung"])
def test_health_restart_ends_all_descendants_before_the_next_spawn(shop: Shop, name: str) -> None:
    children = start_family(shop, name)
    pid = shop.pid(name)
    shop.file(f"{name}.sick").touch()
    shop.host.wait_state(f"shop:{name}", "STOPPING")
    shop.file(f"{name}.sick").unlink()
    shop.wait_restarted(name, pid, "liveness exec")
    assert not any(map(alive, children))
    assert name == "hung" or shop.file(f"{name}.orderly").exists()
    assert f"warn a health check failed process=shop:{name} why=" in shop.host.agent_log()
    shop.stop(name)
    assert not shop.file(f"{name}.overlap").exists()


def test_crash_and_stop_of_a_checked_program_end_its_children(shop: Shop) -> None:
    start_family(shop, "crash")
    shop.wait("crash", "READY")
    os.kill(shop.pid("crash"), signal.SIGKILL)
    wait_for(lambda: len(shop.file("crash.pids").read_text().split()) == 5)
    assert not shop.file("crash.overlap").exists()
    shop.stop("crash")
    assert not any(alive(int(pid)) for pid in shop.file("crash.pids").read_text().split())
    log = shop.host.agent_log()
    assert "warn process failed process=shop:crash state=EXITED signal=9" in log
    assert "=None" not in log


def test_stop_of_a_checked_program_spares_a_daemon_that_has_detached(shop: Shop) -> None:
    shop.file("daemon.pid").touch()
    shop.start("daemon")
    pid = int(wait_for(shop.file("daemon.pid").read_text))
    wait_program(pid, "sleep")
    shop.stop("daemon")
    assert alive(pid)
    os.kill(pid, signal.SIGKILL)


def test_stop_cancels_an_autorestart_that_waits_for_old_children(shop: Shop) -> None:
    children = start_family(shop, "held")
    shop.wait("held", "READY")
    os.kill(shop.pid("held"), signal.SIGKILL)
    shop.host.wait_state("shop:held", "EXITED")
    shop.stop("held")
    assert not any(map(alive, children))
    assert shop.host.info("shop:held")["statename"] == "STOPPED"


@pytest.mark.parametrize("is_back_at_once", [True, False])
def test_descendants_end_although_supervisord_dies(tmp_path: Path, is_back_at_once: bool) -> None:
    programs = {"wrapper": (LIVENESS, f"{FORKS} setsid"), "adopted": (LIVENESS, FORKS)}
    with running_shop(tmp_path, programs) as shop:
        shop.file("family.sh").write_text(FAMILY)
        children, adopted = (start_family(shop, name) for name in programs)
        shop.file("wrapper.sick").touch()
        wait_for(shop.file("wrapper.orderly").exists)
        shop.host.kill()
        shop.file("wrapper.sick").unlink()
        if is_back_at_once:
            shop.host.start()
        wait_for(lambda: not any(map(alive, children)), shop.hosts.logs)
        if not is_back_at_once:
            shop.host.start()
        shop.wait_tries("adopted", 2)
        os.kill(shop.pid("adopted"), signal.SIGKILL)
        wait_for(lambda: not any(map(alive, adopted)), shop.hosts.logs)
        assert list(shop.host.directory.glob("*.overlap")) == []


def test_liveness_failures_count_only_after_the_first_success(shop: Shop) -> None:
    shop.file("slow.sick").touch()
    shop.start("slow")
    pid = shop.pid("slow")
    shop.wait_tries("slow", 3)
    shop.file("slow.sick").unlink()
    shop.wait_tries("slow", 2)
    assert shop.pid("slow") == pid
    shop.file("slow.sick").touch()
    shop.wait_restarted("slow", pid, "liveness exec")
    shop.stop("slow")


def test_process_that_never_works_is_restarted_after_its_start_allowance(shop: Shop) -> None:
    shop.file("never.sick").touch()
    shop.start("never")
    shop.wait_restarted("never", shop.pid("never"), "liveness exec")
    shop.stop("never")


def test_command_inherits_the_directory_and_environment_of_the_program(shop: Shop) -> None:
    shop.start("context")
    shop.wait("context", "READY")


def test_tcp_check_finds_a_listener_on_the_ipv6_loopback(shop: Shop) -> None:
    with socket.create_server(("::1", PORT), family=socket.AF_INET6):
        shop.start("ipv6")
        shop.wait("ipv6", "READY")


def test_log_check_skips_colour_codes_even_if_one_is_split(shop: Shop) -> None:
    shop.start("colours")
    shop.wait("colours", "READY")


def notify(shop: Shop, name: str, message: str) -> None:
    pid = shop.pid(name)
    wait_program(pid, "sleep")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        sender.sendto(message.encode(), environment(pid)["NOTIFY_SOCKET"])


def test_extend_timeout_postpones_the_readiness_deadline(shop: Shop) -> None:
    shop.start("extends")
    notify(shop, "extends", "EXTEND_TIMEOUT_USEC=600000000")
    pause(10)
    assert "LATE" not in shop.states("extends")
    notify(shop, "extends", "EXTEND_TIMEOUT_USEC=1")
    shop.wait("extends", "LATE")
    shop.stop("extends")


@pytest.mark.parametrize("message", ["RELOADING=1", "STOPPING=1"])
def test_process_is_neither_ready_nor_watched_while_it_pauses(shop: Shop, message: str) -> None:
    shop.start("reloads")
    pid = shop.pid("reloads")
    notify(shop, "reloads", "READY=1")
    shop.wait("reloads", "READY")
    notify(shop, "reloads", f"{message}\nWATCHDOG_USEC=500000")
    shop.wait("reloads", "WAITING", "READY=1 was not received since")
    pause(2)
    assert shop.pid("reloads") == pid
    notify(shop, "reloads", "READY=1")
    shop.wait_restarted("reloads", pid, "liveness watchdog failed: no WATCHDOG=1 for 0.5 s")
    shop.stop("reloads")


def test_watchdog_waits_for_the_first_ping_and_follows_valid_intervals(shop: Shop) -> None:
    shop.start("interval")
    pid = shop.pid("interval")
    for message in ("STATUS=loading", "WATCHDOG=1\nWATCHDOG_USEC=600000000", "WATCHDOG_USEC=0"):
        notify(shop, "interval", message)
        pause(2.5)
    notify(shop, "interval", "WATCHDOG_USEC=-1")
    wait_for(lambda: "shop:interval has sent WATCHDOG_USEC" in shop.warnings(), every_s=0.1)
    assert shop.pid("interval") == pid
    notify(shop, "interval", "WATCHDOG_USEC=1000000")
    shop.wait_restarted("interval", pid, "liveness watchdog failed: no WATCHDOG=1 for 1 s")
    shop.stop("interval")
