"""The applications of `managed_rules.xml` start and stop in sequence, as all clients see."""

from __future__ import annotations

from pathlib import Path
from typing import Final

import pytest

from tests.support.live.cluster import LiveCluster, now
from tests.support.live.harness import wait_for
from tests.support.live.managed import (
    PLAIN,
    application_states,
    changes,
    managed,
    pid_of,
    programs,
    received_bodies,
    wait_copies,
    wait_stages,
)

pytestmark = pytest.mark.slow

DECODERS: Final = ("ingest:decoder_0", "ingest:decoder_1", "ingest:decoder_2")
STARTS: Final = (
    ("storage:database",),
    ("storage:loader",),
    ("storage:cache",),
    ("ingest:receiver",),
    DECODERS,
    ("ingest:validator",),
    ("shop:basket", "shop:pricing"),
    ("shop:mailer", "shop:web_0", "shop:web_1", "shop:web_2"),
    ("watch:collector",),
    ("watch:alarm", "watch:console"),
)
INGEST_STOPS: Final = (("ingest:receiver", "ingest:validator"), DECODERS)
SHOP_STOPS: Final = (STARTS[7], STARTS[6])
APPLICATIONS: Final = ("storage", "ingest", "shop", "watch")


def test_applications_start_stop_and_restart_in_the_order_of_the_rules(tmp_path: Path) -> None:
    loader = f"sh -c 'until sleep 0.3; [ -e {tmp_path}/proceed ]; do :; done'"
    with managed(tmp_path, written=programs(commands={"loader": loader})) as hosts:
        for host in hosts.by_name.values():
            host.launch()
        # An agent publishes no application until it has reached all hosts (semantics, section 2).
        wait_for(lambda: all(ended(hosts, n, "storage", 0) == "STARTING" for n in hosts.names))
        (tmp_path / "proceed").touch()
        hosts.wait_operation()
        master = hosts.status("beta")["master"]
        started(hosts, master)
        begin = now()
        stopped(hosts, master)
        restarted(hosts, master)
        assert not [change for change in changes(hosts, master, begin) if PLAIN in change[0]]


def started(hosts: LiveCluster, master: str) -> None:
    # The master's client receives the events in the order in which the master handles them.
    received = wait_stages(hosts, master, 0.0, STARTS, "STARTING", ("RUNNING", "EXITED"))
    loader = [state for name, _, state in received if name == "storage:loader"]
    assert loader == ["STARTING", "RUNNING", "EXITED"]
    cache = received.index(next(c for c in received if c[0] == "storage:cache"))
    assert ("storage:loader", received[cache - 1][1], "EXITED") in received[:cache]
    for index, name in enumerate(DECODERS):
        wait_copies(hosts, name, [hosts.names[index]])
    wait_copies(hosts, "watch:collector", hosts.names)
    wait_copies(hosts, f"{PLAIN}:{PLAIN}", hosts.names)
    never = {"storage:backup", "ingest:replay", "shop:web_admin"}
    assert not never & {name for name, _, _ in received}
    hosts.wait_consistent()
    bodies = [body for _, body in received_bodies(hosts, master, "application")]
    assert not [body for body in bodies if body["major_failure"] or body["minor_failure"]]
    for observer in hosts.names:
        expected = ["INITIALIZATION", "DEPLOYMENT", "OPERATION"]
        assert hosts.supvisors_states(observer) == expected, observer
        for name in APPLICATIONS:
            states = application_states(hosts, observer, name)
            assert states in (["STOPPED", "STARTING", "RUNNING"], ["STARTING", "RUNNING"]), observer


def stopped(hosts: LiveCluster, master: str) -> None:
    for name, stages in (("shop", SHOP_STOPS), ("ingest", INGEST_STOPS)):
        begin = now()
        assert hosts.by_name["gamma"].rpc().supvisors.stop_application(name, True) is True
        wait_stages(hosts, master, begin, stages, "STOPPING", ("STOPPED",))
        for observer in hosts.names:
            wait_for(lambda w=observer, n=name, b=begin: ended(hosts, w, n, b) == "STOPPED")  # type: ignore[misc]
            states = application_states(hosts, observer, name, begin)
            assert states == ["STOPPING", "STOPPED"], f"{observer}: {states}\n{hosts.logs()}"


def ended(hosts: LiveCluster, observer: str, application: str, since: float) -> str:
    """Return the latest state of an application that a client received."""
    return (application_states(hosts, observer, application, since) or [""])[-1]


def restarted(hosts: LiveCluster, master: str) -> None:
    begin = now()
    rpc = hosts.by_name["beta"].rpc().supvisors
    assert rpc.start_application("LESS_LOADED", "ingest", True) is True
    wait_stages(hosts, master, begin, STARTS[3:6], "STARTING", ("RUNNING",))
    for observer in hosts.names:
        wait_for(lambda w=observer, b=begin: ended(hosts, w, "ingest", b) == "RUNNING")  # type: ignore[misc]
    pids = {name: pid_of(hosts, name, hosts.names[i]) for i, name in enumerate(DECODERS)}
    begin = now()
    assert rpc.restart_application("", "ingest", True) is True
    wait_stages(hosts, master, begin, INGEST_STOPS, "STOPPING", ("STOPPED",))
    received = wait_stages(hosts, master, begin, STARTS[3:6], "STARTING", ("RUNNING",))
    assert max(i for i, change in enumerate(received) if change[2] == "STOPPED") < min(
        i for i, change in enumerate(received) if change[2] == "STARTING"
    )
    for index, name in enumerate(DECODERS):
        wait_copies(hosts, name, [hosts.names[index]])
        assert pid_of(hosts, name, hosts.names[index]) != pids[name]
    for observer in hosts.names:
        wait_for(lambda w=observer, b=begin: ended(hosts, w, "ingest", b) == "RUNNING")  # type: ignore[misc]
        states = application_states(hosts, observer, "ingest", begin)
        expected = ["STOPPING", "STARTING", "RUNNING"]
        assert states == expected, f"{observer}: {states}\n{hosts.logs()}"
