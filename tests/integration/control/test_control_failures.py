"""Each failure strategy, for a required program that fails to start, crashes or loses its host.

The test prints the failover time, from the SILENT event to RUNNING on another host.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

import pytest

from supvisors.domain.model import ProcessState
from tests.support.cli.harness import run
from tests.support.live.cluster import LiveCluster, now
from tests.support.live.harness import wait_for
from tests.support.live.managed import (
    Change,
    application_states,
    changes,
    crash,
    managed,
    pid_of,
    programs,
    received_bodies,
    wait_copies,
)

pytestmark = pytest.mark.slow

STARTING: Final[Mapping[str, str]] = {"aborts": "ABORT", "stops": "STOP", "goes_on": "CONTINUE"}
RUNNING: Final[Mapping[str, str]] = {
    "keeps": "CONTINUE",
    "again": "RESTART_PROCESS",
    "anew": "RESTART_APPLICATION",
    "ends": "STOP_APPLICATION",
}


def program(name: str, rank: int, *more: tuple[str, str]) -> str:
    """Return the rule of a required program with the start sequence `rank`."""
    elements = (("required", "true"), ("start_sequence", str(rank)), *more)
    lines = "".join(f"<{element}>{value}</{element}>" for element, value in elements)
    return f'<program name="{name}">{lines}</program>'


def rules() -> str:
    """Return rules with an application for each strategy."""
    applications = [
        f'<application name="{name}"><start_sequence>1</start_sequence>'
        f"<starting_failure_strategy>{strategy}</starting_failure_strategy>"
        f"{program(f'{name}_first', 1)}{program(f'{name}_broken', 2)}{program(f'{name}_last', 3)}"
        "</application>"
        for name, strategy in STARTING.items()
    ]
    applications += [
        f'<application name="{name}"><start_sequence>2</start_sequence>'
        f"<running_failure_strategy>{strategy}</running_failure_strategy>"
        + program(f"{name}_mate", 1, ("addresses", "alpha"))
        + program(f"{name}_victim", 2, ("addresses", "gamma, beta"))
        + "</application>"
        for name, strategy in RUNNING.items()
    ]
    return f"<root>{''.join(applications)}</root>"


def written() -> str:
    """Return the programs of these applications."""
    applications = {n: (f"{n}_first", f"{n}_broken", f"{n}_last") for n in STARTING}
    applications |= {n: (f"{n}_mate", f"{n}_victim") for n in RUNNING}  # type: ignore[misc]
    broken = {f"{name}_broken": "sh -c 'exit 1'" for name in STARTING}
    lines = {f"{name}_broken": "startsecs = 30" for name in STARTING}
    lines |= {f"{name}_victim": "autorestart = false" for name in RUNNING}
    return programs(applications, broken, lines)


def test_each_failure_strategy_applies_to_failed_starts_crashes_and_host_loss(
    tmp_path: Path,
) -> None:
    with managed(tmp_path, rules(), written=written()) as hosts:
        hosts.start()
        starting_failures(hosts)
        pids = {
            name: (pid_of(hosts, f"{name}:{name}_mate", "alpha"), victim_pid(hosts, name, "gamma"))
            for name in RUNNING
        }
        crashes(hosts, pids)
        for name in ("keeps", "ends"):
            assert hosts.by_name["beta"].rpc().supvisors.start_application("CONFIG", name, True)
        assert all(victim_pid(hosts, name, "gamma") for name in RUNNING)
        loss(hosts)


def victim_pid(hosts: LiveCluster, name: str, host: str) -> int:
    return pid_of(hosts, f"{name}:{name}_victim", host)


def application(hosts: LiveCluster, observer: str, name: str) -> tuple[str, bool]:
    """Return state and major failure of an application."""
    info: dict[str, Any] = hosts.by_name[observer].rpc().supvisors.get_application_info(name)
    return info["statename"], info["major_failure"]


def starting_failures(hosts: LiveCluster) -> None:
    hosts.wait_consistent()
    received = changes(hosts, "alpha")

    def states(name: str) -> list[str]:
        return [state for namespec, _, state in received if namespec == name]

    for name in STARTING:
        # a start that failed is not tried again by itself
        once = ["STARTING", "BACKOFF", "FATAL"]
        assert states(f"{name}:{name}_broken") == once * len(hosts.names)  # on each of them
    assert (
        states("aborts:aborts_first") == states("goes_on:goes_on_last") == ["STARTING", "RUNNING"]
    )
    assert states("aborts:aborts_last") == states("stops:stops_last") == []
    assert states("stops:stops_first") == ["STARTING", "RUNNING", "STOPPING", "STOPPED"]
    for observer in hosts.names:
        assert application(hosts, observer, "aborts") == ("RUNNING", True)
        assert application(hosts, observer, "stops") == ("STOPPED", False)
        assert application(hosts, observer, "goes_on") == ("RUNNING", True)


def crashes(hosts: LiveCluster, pids: Mapping[str, tuple[int, int]]) -> None:
    begin = now()
    for name in RUNNING:
        crash(hosts, f"{name}:{name}_victim", "gamma")
    settled(hosts, "again", "gamma", begin)
    settled(hosts, "anew", "gamma", begin)
    wait_copies(hosts, "ends:ends_mate", [])
    wait_copies(hosts, "keeps:keeps_victim", [])
    hosts.wait_consistent()
    mates = {name: pid_of(hosts, f"{name}:{name}_mate", "alpha") for name in RUNNING}
    assert (mates["keeps"], mates["again"]) == (pids["keeps"][0], pids["again"][0])
    assert mates["anew"] not in (0, pids["anew"][0])
    assert mates["ends"] == 0
    assert victim_pid(hosts, "again", "gamma") not in (0, pids["again"][1])
    assert victim_pid(hosts, "keeps", "gamma") == 0
    for observer in hosts.names:
        assert application(hosts, observer, "keeps") == ("RUNNING", True)
        assert application(hosts, observer, "ends") == ("STOPPED", False)
    check_restarted(changes(hosts, "alpha", begin), "gamma")
    why = hosts.by_name["beta"].rpc().supvisors.why("again:again_victim")
    assert "RESTART_PROCESS" in str(why), why
    assert "signal 9" in str(why), why


def settled(hosts: LiveCluster, name: str, host: str, since: float) -> None:
    """Wait until the victim of an application is running again on a host."""
    running = (f"{name}:{name}_victim", host, "RUNNING")
    wait_for(lambda: running in changes(hosts, "alpha", since), hosts.logs)
    wait_copies(hosts, running[0], [host])


def check_restarted(received: list[Change], host: str) -> None:
    """Assert that an application was stopped as a whole, then started in order."""
    own = [change for change in received if change[0].startswith("anew:")]
    expected = [
        ("anew:anew_mate", "alpha", "STOPPED"),
        ("anew:anew_mate", "alpha", "STARTING"),
        ("anew:anew_mate", "alpha", "RUNNING"),
        ("anew:anew_victim", host, "STARTING"),
        ("anew:anew_victim", host, "RUNNING"),
    ]
    positions = [own.index(change) for change in expected]
    assert positions == sorted(positions), own


def loss(hosts: LiveCluster) -> None:
    mates = {name: pid_of(hosts, f"{name}:{name}_mate", "alpha") for name in RUNNING}
    begin = now()
    hosts.kill_host("gamma")
    for name in ("again", "anew"):
        settled_elsewhere(hosts, name, begin)
    wait_copies(hosts, "ends:ends_mate", [], "alpha", "beta")
    check_restarted(changes(hosts, "alpha", begin), "beta")
    shown = {p["process_name"]: p for p in hosts.wait_agreement("alpha", "beta")["processes"]}
    assert (shown["keeps_victim"]["statename"], shown["keeps_victim"]["addresses"]) == ("FATAL", [])
    assert pid_of(hosts, "keeps:keeps_mate", "alpha") == mates["keeps"]
    assert pid_of(hosts, "again:again_mate", "alpha") == mates["again"]
    assert pid_of(hosts, "anew:anew_mate", "alpha") not in (0, mates["anew"])
    for observer in ("alpha", "beta"):
        wait_stopped(hosts, observer, "ends", begin)
        check_loss_is_explained(hosts, observer, "keeps:keeps_victim")
    returns(hosts)


def wait_stopped(hosts: LiveCluster, observer: str, name: str, since: float) -> None:
    """Wait until the latest state of an application that a client received is STOPPED."""
    wait_for(
        lambda: application_states(hosts, observer, name, since)[-1:] == ["STOPPED"], hosts.logs
    )


def check_loss_is_explained(hosts: LiveCluster, observer: str, name: str) -> None:
    """Check that `why`, the process facts and the history report the loss, and its time."""
    rpc = hosts.by_name[observer].rpc().supvisors
    last = rpc.why(name)["transitions"][-1]
    assert (last["from"], last["to"], last["why"]) == (
        "RUNNING",
        "UNKNOWN",
        "host gamma stopped responding",
    )
    (there,) = (fact for fact in rpc.get_process_facts(name) if fact["address"] == "gamma")
    assert there["cause"] == last["why"]
    assert abs(there["event_time_ms"] - last["date_ms"]) < 1000  # heartbeats give the clock offset
    done = run("events", "--since", "1h", "--process", name, "-c", hosts.by_name[observer].conf)
    assert "gamma: is lost; it was running " in done.stdout


def returns(hosts: LiveCluster) -> None:
    """Restart gamma. Programs that stayed down start again, and moved programs stay moved."""
    back = now()
    hosts.start("gamma")
    wait_copies(hosts, "keeps:keeps_victim", ["gamma"])
    wait_copies(hosts, "ends:ends_victim", ["gamma"])
    wait_copies(hosts, "ends:ends_mate", ["alpha"])
    hosts.wait_consistent()
    here = {name for name, host, _ in changes(hosts, "gamma", back) if host == "gamma"}
    assert not here & {"again:again_victim", "anew:anew_victim"}
    wait_copies(hosts, "again:again_victim", ["beta"])


def settled_elsewhere(hosts: LiveCluster, name: str, since: float) -> None:
    """Wait until a lost process runs on beta; print how long that took."""
    silent = hosts.wait_address("gamma", "SILENT", since=since)

    def running(observer: str) -> float:
        found = [
            at
            for at, body in received_bodies(hosts, observer, "event", since)
            if (body["name"], body["address"]) == (f"{name}_victim", "beta")
            and body["state"] == ProcessState.RUNNING
        ]
        return found[0] if found else 0.0

    for observer in ("alpha", "beta"):
        at = wait_for(lambda w=observer: running(w), hosts.logs)  # type: ignore[misc]
        taken_s = at - silent[observer]
        print(f"{name}: RUNNING {taken_s:.3f} s after SILENT, at the client of {observer}")
