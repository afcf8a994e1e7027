"""A program with `self_fence` never runs twice on real hosts.

The programs record this themselves: each holds a file lock, and notes if it was already taken.
They ignore the stop signal, and `stopwaitsecs` is long, so that only their guard ends them.
"""

from __future__ import annotations

import os
import re
import resource
import signal
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path
from random import Random
from typing import Final
from xmlrpc.client import Fault

import pytest

from tests.integration.orchestration.scenario import THREE_HOSTS, Program, Scenario
from tests.support.live.cluster import pause
from tests.support.messages import phrase

DB: Final = "shop:db"
#: The shortest time that `supvisors check` accepts with the options of the scenarios.
SELF_FENCE_S: Final = 5
CLUSTER_COUNT: Final = 5
FAULTS: Final = ("partition", "stopped agent", "partition", "brief partition", "frozen agent")
PARTITIONS_PER_CLUSTER: Final = 20


def start(scenario: Scenario, addresses: str, self_fence_s: int, *, namespaces: bool) -> str:
    """Start a cluster, and return the host of its program."""
    program = Program(DB, addresses, autorestart=True, self_fence_s=self_fence_s)
    scenario.hold(DB)
    scenario.start(program, namespaces=namespaces)
    return scenario.wait_running(DB)


def wait_settled(scenario: Scenario) -> str:
    """Wait until all hosts show the only copy as running, wherever it is; return its host."""

    def is_settled() -> bool:
        hosts = scenario.running_on(DB)
        infos = [scenario.supvisors(name).get_process_info(DB)[0] for name in scenario.hosts.names]
        return len(hosts) == 1 and all(
            (info["statename"], info["addresses"]) == ("RUNNING", hosts) for info in infos
        )

    scenario.wait(is_settled, f"{DB} runs once")
    return scenario.recorded("started", DB)[-1].host


def wait_replaced(scenario: Scenario, host: str) -> None:
    scenario.wait(lambda: set(scenario.running_on(DB)) - {host}, f"{DB} starts elsewhere")


def test_program_outlasts_its_agent_but_not_its_supervisord(scenario: Scenario) -> None:
    host = start(scenario, "gamma,beta,alpha", 6, namespaces=False)
    with pytest.raises(Fault, match=r"self_fence.*only the master"):
        scenario.supervisor(scenario.hosts.others(host)[0]).startProcess(DB)

    # Only the permit guard can renew the permit, and supervisord reads the renewals late.
    scenario.stop_agents(host)
    pause(9.0)
    scenario.stop_agents(*scenario.hosts.others(host))
    scenario.hosts.signal_supervisord(host, signal.SIGSTOP)
    pause(8.0)
    scenario.hosts.signal_supervisord(host, signal.SIGCONT)
    scenario.start_agents(*scenario.hosts.names)
    scenario.wait_master()
    assert scenario.recorded("stopping", DB) == []
    assert (scenario.wait_running(DB), scenario.starts(DB)) == (host, 1)

    scenario.hosts.signal_supervisord(host, signal.SIGKILL)
    wait_replaced(scenario, host)
    assert host in [run.host for run in scenario.recorded("stopping", DB)]
    assert scenario.recorded("duplicate", DB) == []
    scenario.wait(lambda: not scenario.hosts.by_name[host].processes(), "the agent exits too")


def test_program_is_fenced_while_both_daemons_are_frozen_or_dead(scenario: Scenario) -> None:
    host = start(scenario, "gamma,beta,alpha", 6, namespaces=False)
    agent = scenario.supervisor(host).getProcessInfo("supvisors")["pid"]
    daemons = scenario.supervisor(host).getPID(), agent
    for pid in daemons:
        os.kill(pid, signal.SIGSTOP)
    wait_replaced(scenario, host)
    for pid in daemons:
        os.kill(pid, signal.SIGCONT)
    scenario.wait_master()
    assert scenario.supervisor(host).getProcessInfo(DB)["statename"] == "STOPPED", "no crash"

    host = wait_settled(scenario)
    agent = scenario.supervisor(host).getProcessInfo("supvisors")["pid"]
    os.kill(agent, signal.SIGSTOP)
    scenario.hosts.signal_supervisord(host, signal.SIGKILL)
    os.kill(agent, signal.SIGKILL)
    wait_replaced(scenario, host)
    scenario.hosts.kill_host(host)
    scenario.boot(host)
    scenario.wait_master()
    assert scenario.recorded("duplicate", DB) == []
    assert scenario.starts(DB) == 3


@pytest.mark.parametrize("event", ["restart", "crash", "dead supervisord"])
def test_replacement_waits_for_a_child_that_has_left_the_process_group(
    scenario: Scenario, event: str
) -> None:
    scenario.hold(DB)
    program = Program(DB, self_fence_s=60, stop_wait_s=2, leaves_group=True)
    scenario.start(program, names=THREE_HOSTS if event == "dead supervisord" else ("alpha",))
    host = scenario.wait_running(DB)
    if event == "restart":
        scenario.supvisors(host).restart_application("CONFIG", "shop", False)
    elif event == "crash":
        os.kill(scenario.supervisor(host).getProcessInfo(DB)["pid"], signal.SIGKILL)
    else:
        scenario.hosts.signal_supervisord(host, signal.SIGKILL)
    scenario.wait_recorded("started", DB, 2)
    assert scenario.recorded("duplicate", DB) == []
    if event == "dead supervisord":
        scenario.wait(lambda: not scenario.hosts.by_name[host].processes(), "the agent exits too")


@pytest.mark.parametrize(
    "names",
    [pytest.param(("alpha",), marks=pytest.mark.long("live-long")), ("alpha", "beta", "gamma")],
    ids=len,
)
def test_slow_stop_may_outlast_the_permit_while_the_master_shuts_down(
    scenario: Scenario, names: tuple[str, ...]
) -> None:
    scenario.hold(DB)
    scenario.start(Program(DB, "alpha", self_fence_s=SELF_FENCE_S), names=names)
    scenario.wait_running(DB)
    scenario.supervisor("alpha").shutdown()
    scenario.wait_recorded("stopping", DB)
    longer_s = SELF_FENCE_S + 2
    scenario.assert_never(lambda: not scenario.running_on(DB), "it is not killed", longer_s)
    scenario.release(DB)
    scenario.wait_recorded("exited", DB)
    scenario.wait(lambda: not scenario.hosts.by_name["alpha"].processes(), "the guard exits too")


def test_start_fails_with_the_reason_if_its_guard_cannot_be_armed(scenario: Scenario) -> None:
    scenario.start(Program(DB, start_sequence=0, self_fence_s=60), names=("alpha",))
    supervisor = scenario.supervisor("alpha")
    _, most = resource.getrlimit(resource.RLIMIT_SIGPENDING)  # each timer counts as one signal
    resource.prlimit(supervisor.getPID(), resource.RLIMIT_SIGPENDING, (0, most))
    scenario.supvisors("alpha").start_process("CONFIG", DB, "", False)
    scenario.wait(lambda: "a timer" in supervisor.getProcessInfo(DB)["spawnerr"], "it fails")
    assert scenario.starts(DB) == 0
    resource.prlimit(supervisor.getPID(), resource.RLIMIT_SIGPENDING, (most, most))
    scenario.wait_running(DB)


def test_busy_supervisord_keeps_a_program_whose_permit_its_agent_has_kept_renewing(
    scenario: Scenario,
) -> None:
    scenario.start(Program(DB, "gamma", self_fence_s=6), Program("batch:job", "gamma", 0))
    scenario.wait_running(DB)
    hold = scenario.hosts.by_name["gamma"].directory / "batch:job.hold-spawn"
    hold.touch()
    scenario.supvisors("alpha").start_process("CONFIG", "batch:job", "", False)
    scenario.wait(hold.with_suffix(".spawning").exists, "supervisord is blocked")
    pause(8.0)  # longer than the permit
    hold.unlink()
    scenario.wait_running("batch:job")
    scenario.assert_never(lambda: scenario.recorded("stopping", DB), "it is not fenced", 3.0)
    assert scenario.starts(DB) == 1


def wait_accepted(scenario: Scenario, command: Callable[[], object]) -> None:
    """Repeat a command that the master rejects until its voters have caught up after a fault."""

    def succeeds() -> bool:
        with suppress(Fault):
            command()
            return True
        return False

    scenario.wait(succeeds, "the command succeeds")


def apply_self_fence(scenario: Scenario, host: str, seconds: int) -> None:
    """Give the first program of the rules another `self_fence`, by a command at a host."""
    rules = scenario.hosts.by_name[host].directory / "rules.xml"
    text = re.sub(r"<self_fence>\d+", f"<self_fence>{seconds}", rules.read_text(), count=1)
    scenario.supvisors(host).apply_rules(text, rules.name)


def change_self_fence(scenario: Scenario, seconds: int) -> None:
    """Change the program's `self_fence`, and wait until its host has confirmed that."""
    master = scenario.wait_master()
    wait_accepted(scenario, lambda: apply_self_fence(scenario, master, seconds))
    pending = phrase("does not have its new self_fence", "core/explain/texts.py")
    scenario.wait(
        lambda: all(pending not in str(scenario.supvisors(name).why(DB)) for name in THREE_HOSTS),
        f"{DB} has self_fence {seconds}",
    )


@pytest.mark.parametrize("old_s", [0, 3600])
def test_running_program_gets_the_guard_of_a_new_self_fence(scenario: Scenario, old_s: int) -> None:
    host = start(scenario, "gamma,beta,alpha", old_s, namespaces=False)
    change_self_fence(scenario, 8)
    assert scenario.starts(DB) == 1

    scenario.hosts.signal_host(host, signal.SIGSTOP)
    wait_replaced(scenario, host)
    scenario.hosts.kill_host(host)
    assert scenario.recorded("duplicate", DB) == []


@pytest.mark.parametrize("new_s", [0, 3600])
def test_running_program_leaves_the_guard_that_it_has_shared(
    scenario: Scenario, new_s: int
) -> None:
    other = "batch:writer"
    scenario.hold(other)
    scenario.start(*(Program(name, "gamma,beta", self_fence_s=8) for name in (DB, other)))
    assert scenario.wait_running(DB) == scenario.wait_running(other) == "gamma"
    change_self_fence(scenario, new_s)

    with scenario.without_permit("gamma"):
        scenario.wait(lambda: not scenario.running_on(other), f"{other} is fenced")
        assert (scenario.running_on(DB), scenario.starts(DB)) == (["gamma"], 1)

    # The next supervisord has no permit, so it would stop a run that still had its old value.
    if not new_s:
        scenario.stop_agents()
        scenario.hosts.by_name["gamma"].kill()
        scenario.hosts.by_name["gamma"].start(ready=False)
        assert scenario.supervisor("gamma").getProcessInfo(DB)["statename"] == "RUNNING"


@pytest.mark.long("soak")
@pytest.mark.needs("netns")
@pytest.mark.timeout(1800)
def test_30_partitions_during_a_change_never_give_two_copies(tmp_path: Path) -> None:
    with ThreadPoolExecutor(3) as pool:
        results = [
            pool.submit(partition_during_changes, tmp_path, 0),
            pool.submit(partition_during_command, tmp_path, "pause"),
            pool.submit(partition_during_command, tmp_path, "resume"),
        ]
        counts = sum((each.result() for each in results), Counter[str]())
    print(f"{counts.total()} partitions without a duplicate: {dict(sorted(counts.items()))}")
    assert counts.total() == 30


def partition_during_command(directory: Path, command: str) -> Counter[str]:
    """Disconnect the program's host during `pause` or `resume`; return what became of it."""
    rng = Random(command)
    counts: Counter[str] = Counter()
    (directory / command).mkdir()
    with ExitStack() as stack:
        scenario = Scenario(directory / command, stack)
        start(scenario, "gamma,beta,alpha", SELF_FENCE_S, namespaces=True)

        for _ in range(10):
            scenario.wait_master()
            host = wait_settled(scenario)
            other = scenario.hosts.others(host)[0]
            api = scenario.supvisors(other)
            wait_accepted(scenario, api.resume if command == "pause" else api.pause)

            result = scenario.background.submit(getattr(scenario.supvisors(other), command))
            pause(2 * rng.random() ** 4)
            scenario.disconnect(host)
            scenario.wait_silent(host)
            result.exception()

            # The operator wants a failover, which must happen only if the host fences itself.
            with suppress(Fault):
                scenario.supvisors(other).resume()
            pause(2 * SELF_FENCE_S)
            hosts = scenario.running_on(DB)
            scenario.reconnect()

            fate = "stayed" if host in hosts else "moved" if hosts else "waited"
            assert scenario.recorded("duplicate", DB) == [], f"{command}, {fate}"
            counts[f"{command}, {fate}"] += 1
    return counts


def partition_during_changes(directory: Path, number: int) -> Counter[str]:
    """Disconnect the program's host while its `self_fence` changes; return what it had then."""
    changed = phrase("now runs with self_fence", "plugin/control/run_control.py")
    rng = Random(number)
    counts: Counter[str] = Counter()
    (directory / str(number)).mkdir()
    with ExitStack() as stack:
        scenario = Scenario(directory / str(number), stack)
        start(scenario, "gamma,beta,alpha", SELF_FENCE_S, namespaces=True)

        # The master's wait for the short time ends long before the guard of the long one acts.
        for old_s, new_s in [(SELF_FENCE_S, 12), (12, SELF_FENCE_S)] * 5:
            change_self_fence(scenario, old_s)
            host = wait_settled(scenario)
            log = scenario.hosts.by_name[host].log
            changes = log().count(changed)

            # The command may fail, and the change takes from milliseconds to two seconds.
            other = scenario.hosts.others(host)[0]
            command = scenario.background.submit(apply_self_fence, scenario, other, new_s)
            pause(2 * rng.random() ** 3)
            partition_once(scenario, host, "partition", rng)
            command.exception()

            has_changed = log().count(changed) > changes
            case = f"from {old_s} to {new_s}, with the {'new' if has_changed else 'old'} time"
            assert scenario.recorded("duplicate", DB) == [], case
            counts[case] += 1
    return counts


@pytest.mark.long("live-long")
@pytest.mark.needs("netns")
def test_partition_gives_two_copies_without_self_fence(scenario: Scenario) -> None:
    scenario.disconnect(start(scenario, "gamma,beta", 0, namespaces=True))
    scenario.wait_recorded("duplicate", DB)
    scenario.reconnect()


@pytest.mark.long("soak")
@pytest.mark.needs("netns")
@pytest.mark.timeout(1800)
def test_100_partitions_never_give_two_copies(tmp_path: Path) -> None:
    with ThreadPoolExecutor(CLUSTER_COUNT) as pool:
        results = pool.map(partition_repeatedly, [tmp_path] * CLUSTER_COUNT, range(CLUSTER_COUNT))
        counts = sum(results, Counter[str]())
    print(f"{counts.total()} partitions without a duplicate: {dict(sorted(counts.items()))}")
    assert counts.total() == 100
    assert counts.keys() >= {"partition of the master", "partition of a follower"}


def partition_repeatedly(directory: Path, number: int) -> Counter[str]:
    """Disconnect the program's host in one cluster again and again; return what was done."""
    rng = Random(number)
    counts: Counter[str] = Counter()
    (directory / str(number)).mkdir()
    with ExitStack() as stack:
        scenario = Scenario(directory / str(number), stack)
        # In the first order, the program tends to run on the master.
        addresses = "alpha,beta,gamma" if number % 2 else "gamma,beta,alpha"
        start(scenario, addresses, SELF_FENCE_S, namespaces=True)
        for index in range(PARTITIONS_PER_CLUSTER):
            master = scenario.wait_master()
            host = wait_settled(scenario)
            fault = FAULTS[index % len(FAULTS)]
            pause(rng.random())  # varies the time since the last renewal
            partition_once(scenario, host, fault, rng)
            assert scenario.recorded("duplicate", DB) == [], f"{fault} of {host}"
            counts[f"{fault} of {'the master' if host == master else 'a follower'}"] += 1
        scenario.wait_master()
        wait_settled(scenario)
        assert scenario.recorded("duplicate", DB) == []
    return counts


def partition_once(scenario: Scenario, host: str, fault: str, rng: Random) -> None:
    scenario.disconnect(host)
    if fault == "stopped agent":
        scenario.stop_agents(host)
    elif fault == "frozen agent":
        scenario.hosts.signal_agent(host, signal.SIGSTOP)
    if fault == "brief partition":  # it ends near the expiry of the permit or of the master's wait
        pause(rng.uniform(0.6, 1.5) * SELF_FENCE_S)
    else:
        wait_replaced(scenario, host)
    scenario.reconnect()
    if fault == "stopped agent":
        scenario.start_agents(host)
    elif fault == "frozen agent":
        for pid in scenario.hosts.by_name[host].processes():  # the watchdog may have replaced it
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)
