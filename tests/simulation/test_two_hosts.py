"""Two hosts with the default quorum: one continues alone only if the other is known to be off."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from typing import Final

import pytest

from supvisors.core import PeerLimits
from supvisors.core.protocol.inputs import RecoverQuorum
from supvisors.core.protocol.records import JobResult
from supvisors.domain.model import ProcessState
from supvisors.domain.notice import WITNESS_NOTE
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import ProcessRule, RunningFailureStrategy
from tests.support.checker.history import NEVER, Action
from tests.support.sim.faults import Fault, Plan
from tests.support.sim.scenarios import Scenario
from tests.support.sim.scripted_world import ScriptedWorld
from tests.support.sim.table_world import FIRST, TableWorld, has
from tests.support.sim.workload import Program

pytestmark = pytest.mark.slow

HOSTS: Final = ("alpha", "beta")
OTHER: Final = {"alpha": "beta", "beta": "alpha"}
DB: Final = "shop:db"
JOB: Final = "shop:report"
EVERY_MINUTE: Final = ProcessRule(has_failover=True, schedule="* * * * *")
each_host = pytest.mark.parametrize("host", HOSTS)


def service(first: str = "alpha", self_fence: int = 0) -> ProcessRule:
    return ProcessRule(
        start_sequence=1,
        addresses=(first, OTHER[first]),
        running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
        has_failover=True,
        self_fence=self_fence,
    )


class Pair(ScriptedWorld):
    """alpha and beta, of which alpha becomes the first master."""

    def __init__(
        self,
        rules: dict[str, ProcessRule],
        *,
        started: tuple[str, ...] = HOSTS,
        is_colocated: bool = False,
        quorum: int | None = None,
    ) -> None:
        programs = {DB: Program(autorestart="always"), JOB: Program(exits=True, runtime_s=(1, 1))}
        scenario = Scenario(
            rules=rules,
            programs={name: programs[name] for name in rules},
            colocated=("shop",) if is_colocated else (),
            hosts=2,
            quorum=quorum,
        )
        plan = Plan(False, dict.fromkeys(HOSTS, HOSTS), {}, PeerLimits(), (), 1e6)
        super().__init__(plan, scenario.world().workload)
        for host in self.hosts.values():
            host.skew_s = 0.0
        self.start(*started)
        self.pass_time(25.0)

    def pass_time(self, duration_s: float) -> None:
        for _ in range(round(4 * duration_s)):
            super().pass_time(0.25)
            self.probes.poll()

    def pass_until_second(self, second: int) -> None:
        """Wait for this second of a minute."""
        self.pass_time((second - self._wall_s(self.scheduler.now_s)) % 60)

    def _wall_s(self, at_s: float) -> float:
        return self.hosts["alpha"].wall_ns / 1e9 - self.scheduler.now_s + at_s

    def shut_down(self, *names: str) -> None:
        for name in names:
            self.hosts[name].stop_supervisord("shutdown", spare_agent=False)
        self.pass_time(10.0)

    def disconnect(self, duration_s: float) -> None:
        self.inject(Fault(self.scheduler.now_s, "partition", ("alpha",), duration_s))

    def recover(self, name: str) -> None:
        assert self.agent(name).view.needs_recovery
        self.agent(name).handle_input(RecoverQuorum())
        self.pass_time(20.0)

    def hosts_of(self, program: str) -> list[str]:
        """Return the host of each run so far."""
        return [run.host for run in self.history.runs if run.program == program]

    def running(self) -> list[str]:
        return [run.host for run in self.history.runs if run.program == DB and run.end_s == NEVER]

    def info(self, name: str) -> ProcessInfo:
        return next(each.info for each in self.agent(name).core.infos(DB) if each.address == name)

    def runs_by_minute(self) -> Counter[int]:
        runs = (run for run in self.history.runs if run.program == JOB)
        return Counter(int(self._wall_s(run.start_s) // 60) for run in runs)

    def no_quorum(self, name: str) -> str:
        (notice,) = (each for each in self.agent(name).view.notices if each.code == "no_quorum")
        return str(notice)


# --- a host vanishes ---------------------------------------------------------------------------


@each_host
@pytest.mark.parametrize("self_fence", [0, 10])
def test_partition_neither_replaces_nor_stops_a_program(host: str, self_fence: int) -> None:
    pair = Pair({DB: service(host, self_fence)})
    pair.disconnect(60.0)
    pair.pass_time(90.0)
    assert pair.hosts_of(DB) == pair.running() == [host]


@each_host
def test_survivor_restarts_its_own_program(host: str) -> None:
    pair = Pair({DB: service(host, self_fence=10)})
    pair.cut_power(OTHER[host])
    pair.pass_time(30.0)
    before = pair.info(host)
    pair.inject(Fault(pair.scheduler.now_s, "crash", (host, DB)))
    pair.pass_time(10.0)
    after = pair.info(host)
    assert after.state is ProcessState.RUNNING
    assert after.pid != before.pid


@each_host
def test_survivor_takes_over_only_after_the_command_that_its_warning_names(host: str) -> None:
    pair = Pair({DB: service(host)})
    pair.cut_power(host)
    pair.pass_time(60.0)
    assert pair.running() == []
    assert "'supvisors cluster recover'" in pair.no_quorum(OTHER[host])
    assert "witness" in pair.no_quorum(OTHER[host])

    pair.recover(OTHER[host])
    assert pair.running() == [OTHER[host]]

    pair.start(host)
    pair.pass_time(20.0)
    assert pair.agent(OTHER[host]).view.warnings == ()
    assert pair.hosts_of(DB) == [host, OTHER[host]]
    assert pair.agent(host).view.voters == HOSTS


def test_host_that_was_confirmed_off_starts_nothing_when_it_boots_alone() -> None:
    pair = Pair({DB: service(), JOB: EVERY_MINUTE}, is_colocated=True)
    pair.cut_power("alpha")
    pair.pass_time(20.0)
    pair.recover("beta")
    pair.cut_power("beta")
    before = len(pair.history.runs)
    pair.start("alpha")
    pair.pass_time(130.0)
    assert len(pair.history.runs) == before


def test_explicit_quorum_of_one_fails_over_by_itself() -> None:
    pair = Pair({DB: service()}, quorum=1)
    assert pair.agent("beta").view.notes == ()
    pair.cut_power("alpha")
    pair.pass_time(20.0)
    assert pair.running() == ["beta"]


def test_explicit_quorum_of_two_keeps_self_fencing() -> None:
    pair = Pair({DB: service(self_fence=10)}, quorum=2)
    assert pair.running() == ["alpha"]
    pair.cut_power("beta")
    pair.pass_time(30.0)
    assert pair.running() == []


def test_default_quorum_has_a_note_about_the_witness() -> None:
    view = Pair({DB: service()}).agent("beta").view
    assert (view.notes, view.warnings) == ((WITNESS_NOTE,), ())


# --- orderly shutdowns -------------------------------------------------------------------------


def test_hosts_reboot_in_turn_without_an_operator() -> None:
    pair = Pair({DB: service()})
    for name in (*HOSTS, *HOSTS):
        pair.shut_down(name)
        assert pair.running() == [OTHER[name]]
        assert pair.agent(OTHER[name]).view.voters == (OTHER[name],)
        pair.start(name)
        pair.pass_time(10.0)
        assert pair.agent(name).view.voters == HOSTS


@each_host
def test_only_voter_hands_over_to_a_host_that_has_just_returned(host: str) -> None:
    pair = Pair({JOB: EVERY_MINUTE})  # no program delays the shutdown
    pair.shut_down(OTHER[host])
    pair.start(OTHER[host])
    pair.wait(lambda: pair.hosts[OTHER[host]].agent and pair.agent(OTHER[host]).view.master)
    assert pair.agent(host).view.voters == (host,)
    pair.shut_down(host)
    view = pair.agent(OTHER[host]).view
    assert (view.master, view.voters) == (OTHER[host], (OTHER[host],))


@each_host
def test_host_that_left_waits_for_the_other_and_then_learns_of_a_stop(host: str) -> None:
    pair = Pair({DB: service()})
    pair.shut_down(host)
    pair.operators.issue(OTHER[host], Action.STOP, DB, waits=True)
    pair.pass_time(10.0)
    before = pair.hosts_of(DB)

    pair.cut_power(OTHER[host])
    pair.start(host)
    pair.pass_time(60.0)
    assert f"{OTHER[host]} has continued without this host" in pair.no_quorum(host)

    pair.start(OTHER[host])
    pair.pass_time(30.0)
    assert pair.agent(host).view.master is not None
    assert pair.hosts_of(DB) == before


@each_host
def test_only_voter_that_was_confirmed_off_starts_no_copy_when_it_returns(host: str) -> None:
    pair = Pair({DB: service(host)})
    pair.shut_down(OTHER[host])
    pair.cut_power(host)
    pair.start(OTHER[host])
    pair.pass_time(30.0)
    pair.recover(OTHER[host])
    pair.start(host)
    pair.pass_time(30.0)
    assert pair.hosts_of(DB) == [host, OTHER[host]]
    assert pair.agent(host).view.voters == HOSTS


def test_host_that_continued_alone_also_boots_alone() -> None:
    pair = Pair({DB: service()})
    pair.shut_down("alpha")
    pair.cut_power("beta")
    pair.start("beta")
    pair.pass_time(30.0)
    assert pair.running() == ["beta"]


@pytest.mark.parametrize("delay_s", [0.0, 0.25, 1.0])
@each_host
def test_hosts_that_shut_down_together_start_again(host: str, delay_s: float) -> None:
    pair = Pair({DB: service()})
    pair.hosts[host].stop_supervisord("shutdown", spare_agent=False)
    pair.pass_time(delay_s)
    pair.shut_down(OTHER[host])
    assert pair.running() == []
    pair.start(*HOSTS)
    pair.pass_time(30.0)
    assert len(pair.running()) == 1


# --- a new cluster, and a new disk -------------------------------------------------------------


def test_only_the_first_host_begins_a_new_cluster_alone() -> None:
    pair = Pair({DB: service("beta")}, started=())
    pair.disconnect(60.0)
    pair.start(*HOSTS)
    pair.pass_time(50.0)
    assert pair.hosts_of(DB) == ["alpha"]
    pair.pass_time(30.0)
    assert pair.hosts_of(DB) == ["alpha"]
    assert pair.agent("beta").view.voters == HOSTS


@each_host
def test_host_with_a_new_disk_gets_the_table_without_an_operator(host: str) -> None:
    cluster = TableWorld(2)
    cluster.commit(FIRST)
    cluster.cut_power(host)
    cluster.pass_time(20.0)
    cluster.hosts[host].disk.erase(is_noticed=False)
    cluster.start(host)
    cluster.pass_time(20.0)
    assert has(cluster.agent(host), FIRST)
    assert not cluster.master.view.is_table_incomplete


# --- scheduled jobs ----------------------------------------------------------------------------


@pytest.mark.parametrize("second", [30, 56, 59, 0, 1])
@pytest.mark.parametrize("is_colocated", [False, True])
@each_host
def test_job_runs_once_for_each_due_time_in_a_partition(
    host: str, is_colocated: bool, second: int
) -> None:
    job = replace(EVERY_MINUTE, addresses=(host, OTHER[host]))
    pair = Pair({DB: service(host), JOB: job}, is_colocated=is_colocated)
    pair.pass_time(60.0)
    pair.pass_until_second(second)
    pair.disconnect(200.0)
    pair.pass_time(330.0)

    counts = pair.runs_by_minute()
    assert set(counts.values()) == {1}
    assert set(pair.hosts_of(JOB)) == {host}

    # The master may have been unable to commit a due time that came just as the network failed.
    assert len(counts) >= max(counts) - min(counts) + (second == 30)
    (status,) = pair.agent(host).view.jobs
    assert status.record.result is JobResult.SUCCEEDED


def test_job_that_has_never_run_starts_on_one_host() -> None:
    pair = Pair({JOB: EVERY_MINUTE}, started=())
    pair.pass_until_second(1)
    pair.start(*HOSTS)
    pair.pass_time(25.0)
    pair.disconnect(100.0)
    pair.pass_time(60.0)
    assert pair.hosts_of(JOB) == ["alpha"]


@each_host
def test_due_time_that_the_survivor_ran_is_not_made_up_after_its_reboot(host: str) -> None:
    pair = Pair({DB: service(host), JOB: EVERY_MINUTE}, is_colocated=True)
    pair.pass_until_second(30)
    pair.cut_power(OTHER[host])
    before = len(pair.hosts_of(JOB))
    pair.pass_time(35.0)
    assert len(pair.hosts_of(JOB)) == before + 1
    (status,) = pair.agent(host).view.jobs
    assert status.next_s > pair.hosts[host].wall_ns / 1e9

    pair.cut_power(host)
    pair.start(*HOSTS)
    pair.pass_time(45.0)
    assert pair.running()
    assert len(pair.hosts_of(JOB)) == before + 1


@each_host
def test_confirming_that_a_host_is_off_does_not_repeat_its_last_run(host: str) -> None:
    pair = Pair({DB: service(host), JOB: EVERY_MINUTE}, is_colocated=True)
    pair.pass_until_second(30)
    pair.disconnect(100.0)
    pair.pass_time(35.0)
    pair.cut_power(host)
    pair.recover(OTHER[host])
    pair.pass_time(50.0)
    assert set(pair.runs_by_minute().values()) == {1}
    assert pair.hosts_of(JOB)[-2:] == [host, OTHER[host]]


def test_survivor_runs_no_job_of_an_application_that_supervisorctl_has_stopped() -> None:
    pair = Pair({DB: service(), JOB: EVERY_MINUTE}, is_colocated=True)
    pair.pass_until_second(10)
    pair.cut_power("beta")
    pair.pass_time(15.0)
    pair.inject(Fault(pair.scheduler.now_s, "stop manually", ("alpha", DB)))
    before = pair.hosts_of(JOB)
    pair.pass_time(120.0)
    assert pair.hosts_of(JOB) == before


@each_host
def test_stop_of_a_job_in_a_partition_holds(host: str) -> None:
    pair = Pair({DB: service(), JOB: EVERY_MINUTE}, is_colocated=True)
    pair.pass_until_second(10)
    pair.disconnect(70.0)
    pair.pass_time(15.0)
    pair.operators.issue(host, Action.STOP, JOB, waits=False)
    before = len(pair.hosts_of(JOB))
    pair.pass_time(200.0)

    # alpha cannot know of a stop on beta, but its run must not undo that stop.
    assert len(pair.hosts_of(JOB)) == before + (host == "beta")
