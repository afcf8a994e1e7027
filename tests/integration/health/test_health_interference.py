"""Health checks of real programs while something else happens: a reload, an update or a kill."""

from __future__ import annotations

import os
import resource
import signal
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from supvisors.agent.checks.monitor import ATTEMPTS_MAX
from tests.support.live.cluster import pause
from tests.support.live.harness import alive, command_line, wait_for, wait_program
from tests.support.live.health_checks import (
    LIVENESS,
    SLEEP,
    STUBBORN,
    Shop,
    frozen,
    running_shop,
)

pytestmark = [pytest.mark.slow, pytest.mark.long("live-long")]

SEND_READY = """
import os, socket, time
socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(b"READY=1", os.environ["NOTIFY_SOCKET"])
time.sleep(1000)
"""


def edit(path: Path, old: str, new: str) -> None:
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new))


def reload_supervisord(shop: Shop) -> None:
    agent = shop.host.agent_pid()
    shop.host.rpc().supervisor.restart()
    wait_for(lambda: not alive(agent))
    shop.host.wait_ready()


def begin_health_restart(shop: Shop, name: str) -> int:
    """Start a STUBBORN program and let it fail once; return its PID when it is STOPPING."""
    shop.start(name)
    pid = shop.pid(name)
    wait_program(pid, "sleep")
    shop.file(f"{name}.sick").touch()
    shop.host.wait_state(f"shop:{name}", "STOPPING")
    shop.file(f"{name}.sick").unlink()
    return pid


def test_autostart_after_a_reload_of_supervisord_must_pass_the_new_checks(tmp_path: Path) -> None:
    (tmp_path / "ready.py").write_text(SEND_READY)
    ready = f"command = {sys.executable} -I -S {tmp_path}/ready.py"
    programs = {
        "db": ("<!--db-->", SLEEP),
        "notify": ('<!--notify--><liveness watchdog="3600"/>', ready),
    }
    with running_shop(tmp_path, programs) as shop:
        shop.file("db.sick").touch()
        edit(tmp_path / "rules.xml", "<!--db-->", '<readiness exec="switch"/>')
        edit(tmp_path / "rules.xml", "<!--notify-->", '<readiness notify="true" within="5"/>')
        edit(shop.host.conf, "autostart = false", "autostart = true")
        reload_supervisord(shop)

        def health(name: str) -> tuple[str, str]:
            (facts,) = shop.host.rpc().supvisors.get_process_facts(f"shop:{name}")
            return facts["health"], facts["health_reason"]

        wait_for(lambda: health("db")[0] == "READY" or "exit code 1" in health("db")[1])
        assert health("db")[0] == "WAITING"
        # READY=1 normally arrives before the new agent has sent the rule.
        wait_for(lambda: health("notify")[0] in ("READY", "LATE"), every_s=0.1)
        assert health("notify")[0] == "READY"


def test_late_process_is_not_said_to_have_missed_a_limit_that_was_raised(tmp_path: Path) -> None:
    with running_shop(tmp_path, {"db": ('<readiness exec="switch" within="1"/>', SLEEP)}) as shop:
        shop.file("db.sick").touch()
        shop.start("db")
        shop.wait("db", "LATE", "within 1 s")
        edit(tmp_path / "rules.xml", 'within="1"', 'within="600"')
        shop.host.rpc().supvisors.apply_rules()
        shop.wait("db", "LATE", "within its previous limit")


def test_process_that_recovered_while_the_agent_was_down_is_not_restarted(tmp_path: Path) -> None:
    with running_shop(tmp_path, {"web": (LIVENESS, SLEEP)}) as shop:
        shop.file("web.sick").touch()
        shop.start("web")
        wait_for(lambda: shop.states("web").count("UNHEALTHY") == 5, shop.hosts.logs, every_s=0.05)
        pid = shop.pid("web")
        agent = shop.host.agent_pid()
        with frozen(agent):
            shop.file("web.sick").unlink()
            pause(8)  # the delay of the fifth restart
            os.kill(agent, signal.SIGKILL)
        shop.wait_tries("web", 2)
        shop.wait("web", "READY")
        assert shop.pid("web") == pid


def test_hanging_checks_of_many_programs_do_not_delay_another_program(tmp_path: Path) -> None:
    # All programs have the same rule, and the same command hangs for all but `db`.
    names = [f"p{number}" for number in range(20)]
    many = f"{SLEEP}\nnumprocs = 12\nprocess_name = many%(process_num)d"
    check = '<readiness exec="hang" timeout="3600" within="3600"/>'
    programs = {"many": (check, many), "db": ("", SLEEP)} | dict.fromkeys(names, ("", SLEEP))
    with running_shop(tmp_path, programs) as shop:
        rule = f'<application name="shop"><program pattern="">{check}</program></application>'
        (tmp_path / "rules.xml").write_text(f"<root>{rule}</root>")
        edit(shop.host.conf, "'echo $$", "'[ $SUPVISORS_PROCESS = shop:db ] && exit || echo $$")
        shop.host.rpc().supervisor.reloadConfig()
        shop.host.rpc().supvisors.apply_rules()
        shop.file("hostile.pids").touch()

        def commands() -> list[int]:
            return list(map(int, shop.file("hostile.pids").read_text().split()))

        shop.start(*names, *(f"many{number}" for number in range(12)))
        wait_for(lambda: len(commands()) >= len(names) + ATTEMPTS_MAX, shop.hosts.logs)
        shop.start("db")
        shop.wait("db", "READY")
        assert len(commands()) == len(names) + ATTEMPTS_MAX
        shop.host.stop()
        assert not any(map(alive, commands()))


def test_checks_leave_the_last_descriptors_to_the_agent(tmp_path: Path) -> None:
    with running_shop(tmp_path, {"web": (LIVENESS, SLEEP)}) as shop:
        shop.start("web")
        shop.wait_tries("web", 1)
        agent = shop.host.agent_pid()
        pid = shop.pid("web")
        limits = resource.prlimit(agent, resource.RLIMIT_NOFILE)
        numbers = set(map(int, os.listdir(f"/proc/{agent}/fd")))
        lowest_free = min(set(range(len(numbers) + 1)) - numbers)
        resource.prlimit(agent, resource.RLIMIT_NOFILE, (lowest_free + 1, limits[1]))
        wait_for(lambda: "close to its limit on open files" in shop.warnings(), every_s=0.1)
        resource.prlimit(agent, resource.RLIMIT_NOFILE, limits)
        shop.wait_tries("web", 1)
        assert (shop.pid("web"), shop.host.agent_pid()) == (pid, agent)


def test_log_check_of_an_adopted_process_passes_on_its_later_output(tmp_path: Path) -> None:
    go = tmp_path / "go"
    program = f'command = sh -c "until [ -e {go} ]; do sleep 0.1; done; echo up; exec sleep 1000"'
    with running_shop(tmp_path, {"web": ('<readiness log="up"/>', program)}) as shop:
        shop.start("web")
        shop.wait("web", "WAITING", "the text was not found")
        pid = shop.pid("web")
        shop.host.kill()
        shop.host.start()
        wait_for(lambda: "its supervisord" in shop.warnings(), every_s=0.1)

        go.touch()
        wait_for(lambda: "its supervisord" not in shop.warnings(), shop.warnings, 10, every_s=0.1)
        shop.wait("web", "READY")
        assert shop.pid("web") == pid


def test_health_restart_keeps_the_arguments_and_ignores_autorestart(tmp_path: Path) -> None:
    with running_shop(tmp_path, {"web": (LIVENESS, f"{SLEEP}\nautorestart = false")}) as shop:
        shop.host.rpc().supvisors.start_process("CONFIG", "shop:web", "7", True)
        pid = shop.pid("web")
        shop.file("web.sick").touch()
        shop.wait_restarted("web", pid, "liveness exec")
        shop.file("web.sick").unlink()
        wait_for(lambda: command_line(shop.pid("web"))[1:] == ["1000", "7"], every_s=0.1)
        assert "liveness exec switch failed" in str(shop.host.rpc().supvisors.why("shop:web"))


def test_update_of_the_group_cancels_a_health_restart(tmp_path: Path) -> None:
    with running_shop(tmp_path, {"web": (LIVENESS, STUBBORN), "slow": ("", STUBBORN)}) as shop:
        shop.start("slow")
        slow = shop.pid("slow")
        wait_program(slow, "sleep")
        web = begin_health_restart(shop, "web")

        # With an added program, no program is replaced early, so web must wait for slow. Otherwise
        # the update would repair web first; see "The order of an update" in the update reference.
        added = f"[program:added]\nautostart = false\n{SLEEP}\n"
        edit(shop.host.conf, "[program:slow]", f"{added}[program:slow]")
        edit(shop.host.conf, "programs = web, slow", "programs = web, slow, added")
        edit(shop.host.conf, "stopwaitsecs = 300", "stopwaitsecs = 1")
        rpc = shop.host.rpc().supvisors
        rpc.begin_deployment("", "", 1, 300, 0)
        shop.host.wait_state("shop:slow", "STOPPING")

        os.kill(web, signal.SIGKILL)
        wait_for(lambda: shop.pid("web") != web)
        pause(1)  # a restart would follow within one iteration of supervisord's loop
        respawned = shop.pid("web")
        for pid in filter(None, (slow, respawned)):
            os.kill(pid, signal.SIGKILL)
        assert not respawned

        wait_for(lambda: rpc.get_deployment()["has_ended"], shop.hosts.logs)
        shop.host.wait_state("shop:web", "RUNNING")  # the update is not an operator's stop

        # The update would stop a restarted process at once, so its PID may never have been seen.
        assert shop.host.log().count("spawned: 'web'") == 2


def test_kill_of_supervisord_during_a_health_restart_ends_the_run(tmp_path: Path) -> None:
    strategy = "<running_failure_strategy>RESTART_PROCESS</running_failure_strategy>"
    with running_shop(tmp_path, {"web": (LIVENESS + strategy, STUBBORN)}) as shop:
        web = begin_health_restart(shop, "web")
        try:
            shop.host.kill()
            shop.wait("web", "NONE")  # the agent has reported the end of the run
            shop.host.start()
            (facts,) = shop.host.rpc().supvisors.get_process_facts("shop:web")
            assert (shop.host.info("shop:web")["statename"], facts["health"]) == (
                "STOPPING",
                "NONE",
            )
        finally:
            os.kill(web, signal.SIGKILL)
        replacement = shop.host.wait_state("shop:web", "RUNNING")["pid"]
        assert replacement != web
        shop.host.rpc().supervisor.stopProcess("shop:web", False)
        with suppress(ProcessLookupError):  # it may not ignore SIGTERM yet
            os.kill(replacement, signal.SIGKILL)
