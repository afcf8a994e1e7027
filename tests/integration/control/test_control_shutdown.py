"""A restart or shutdown of the cluster follows the stop sequence, and all clients see it."""

from __future__ import annotations

import re
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final
from xmlrpc.client import Fault

import pytest

from tests.support.live.cluster import EVERY_S, LiveCluster, now
from tests.support.live.harness import LiveHost, alive, wait_for
from tests.support.live.interfaces import Call, Interface, through
from tests.support.live.managed import (
    PLAIN,
    changes,
    check_stages,
    everywhere,
    managed,
    wait_copies,
)

pytestmark = pytest.mark.slow

RESTART: Final = Call("restart", (), "cluster restart --yes")
SHUTDOWN: Final = Call("shutdown", (), "cluster shutdown --yes")
#: The reverse of the start, and `watch` last.
STOPS: Final = (
    ("shop:mailer", "shop:web_0", "shop:web_1", "shop:web_2"),
    ("shop:basket", "shop:pricing"),
    ("ingest:receiver", "ingest:validator"),
    ("ingest:decoder_0", "ingest:decoder_1", "ingest:decoder_2"),
    ("storage:cache",),
    ("storage:database",),
    ("watch:alarm", "watch:console"),
    ("watch:collector",),
)


def test_cluster_restart_and_shutdown_follow_the_stop_sequence(tmp_path: Path) -> None:
    with managed(tmp_path) as hosts:
        conf = hosts.by_name["alpha"].conf  # keep the agent's log across the restart
        conf.write_text(
            conf.read_text().replace("[supervisord]", "[supervisord]\nnocleanup = true")
        )
        hosts.start()
        begin = now()
        agents = {name: hosts.by_name[name].agent_pid() for name in hosts.names}
        outcome = through(Interface.COMMAND_LINE, hosts.by_name["beta"], RESTART)
        assert outcome.is_done, outcome.text
        ended(hosts, begin, "RESTARTING")
        wait_for(lambda: restarted(hosts, agents), hosts.logs, every_s=EVERY_S)
        hosts.wait_operation()
        back(hosts, begin)

        begin = now()
        pids = {name: hosts.by_name[name].pid for name in hosts.names}
        assert through(Interface.XML_RPC, hosts.by_name["gamma"], SHUTDOWN).is_done
        with pytest.raises(Fault, match="SHUTDOWN_STATE"):
            hosts.by_name["alpha"].rpc().supvisors.start_process(
                "CONFIG", "ingest:replay", "", True
            )
        ended(hosts, begin, "SHUTTING_DOWN")
        with ThreadPoolExecutor(len(hosts.names)) as pool:
            assert set(pool.map(LiveHost.wait_ended, everywhere(hosts))) == {0}
        assert not [name for name, pid in pids.items() if alive(pid)]


def ended(hosts: LiveCluster, begin: float, state: str) -> None:
    """Wait until all clients have received SHUTDOWN, and check the order of states and stops."""
    for observer in hosts.names:
        wait_for(
            lambda w=observer: "SHUTDOWN" in hosts.supvisors_states(w, begin),  # type: ignore[misc]
            lambda w=observer: f"{w}: {hosts.supvisors_states(w, begin)}\n{hosts.logs()}",  # type: ignore[misc]
        )
        assert hosts.supvisors_states(observer, begin)[:2] == [state, "SHUTDOWN"], observer
    received = changes(hosts, "alpha", begin)
    check_stages(received[: stop_of_the_rest(hosts, received)], STOPS, "STOPPING", ("STOPPED",))
    local_is_last(hosts, "restart" if state == "RESTARTING" else "shutdown")


def stop_of_the_rest(hosts: LiveCluster, received: list[tuple[str, str, str]]) -> int:
    """Return the index of the first stop of an unmanaged program, which supervisord does last."""
    return min(
        i for i, (name, _, state) in enumerate(received) if PLAIN in name and state == "STOPPING"
    )


def local_is_last(hosts: LiveCluster, action: str) -> None:
    """Check that the master sends the command to every supervisord, and to its own last."""
    log = hosts.by_name["alpha"].agent_log
    wait_for(lambda: f"command sent address=alpha action={action} " in log(), log)
    reported = re.findall(rf"command sent address=(\w+) action={action} ", log())
    assert sorted(reported) == sorted(hosts.names)
    assert reported[-1] == "alpha"


def restarted(hosts: LiveCluster, agents: dict[str, int]) -> bool:
    """Return whether every host has a new agent process."""
    return all(
        _asked(host.agent_pid) not in (0, agents[name]) for name, host in hosts.by_name.items()
    )


def _asked(question: Callable[[], int]) -> int:
    try:
        return question()
    except (OSError, Fault):  # it reloads
        return 0


def back(hosts: LiveCluster, begin: float) -> None:
    """Check that every automatically started program runs again, on any host."""
    hosts.wait_consistent()
    for names in STOPS:
        for name in names:
            if name != "watch:collector":
                assert (
                    len(
                        [
                            1
                            for n, _, s in changes(hosts, "alpha", begin)
                            if (n, s) == (name, "RUNNING")
                        ]
                    )
                    == 1
                )
    wait_copies(hosts, "watch:collector", hosts.names)
    wait_copies(hosts, f"{PLAIN}:{PLAIN}", hosts.names)
    for observer in hosts.names:
        states = hosts.supvisors_states(observer, begin)
        assert states == ["RESTARTING", "SHUTDOWN", "INITIALIZATION", "DEPLOYMENT", "OPERATION"]
