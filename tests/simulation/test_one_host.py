"""Commands that name a host, on three real cores with simulated supervisords."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any, Final

import pytest

from supvisors.agent import handlers
from supvisors.api.table import SPECS
from supvisors.core import PeerLimits
from supvisors.core.protocol.inputs import Input
from supvisors.core.protocol.outputs import CompleteRequest, Output
from supvisors.domain.model import ProcessState
from supvisors.domain.rules import ApplicationRule, ProcessRule, RunningFailureStrategy
from tests.support.command_requests import request_of
from tests.support.messages import assert_mentions
from tests.support.sim.faults import Plan
from tests.support.sim.host import Agent, Setting
from tests.support.sim.liveness import POLL_INTERVAL_S
from tests.support.sim.operators import _context
from tests.support.sim.scripted_world import ScriptedWorld
from tests.support.sim.supervisord import Supervisord
from tests.support.sim.workload import Program, Workload

HOSTS: Final[tuple[str, ...]] = ("alpha", "beta", "gamma")
DB: Final = "shop:db"
WEB: Final = "shop:web"
PLAIN: Final = "yard:gate"
#: Long enough for an election, a failover and a start.
SETTLE_S: Final = 25.0

_SINGLE: Final = ProcessRule(
    start_sequence=1, running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS
)
#: The single instances start on alpha, except `big:two`, which fits only on beta.
RULES: Final = {
    DB: _SINGLE,
    WEB: replace(_SINGLE, single=False),
    "shop:pinned": replace(_SINGLE, addresses=("alpha", "beta")),
    "shop:broken": _SINGLE,
    "rare:tool": _SINGLE,
    "big:one": replace(_SINGLE, expected_loading=60),
    "big:two": replace(_SINGLE, expected_loading=60, start_sequence=2),
    "batch:job": ProcessRule(start_sequence=1, wait_exit=True),
}


def _key(namespec: str) -> tuple[str, str]:
    group, _, name = namespec.partition(":")
    return group, name


class HostCommandWorld(ScriptedWorld):
    """A cluster in which only the test acts. Alpha is the master, and commands go to beta."""

    def __init__(self) -> None:
        programs = {_key(name): Program(stop_time_s=(1.0, 1.0)) for name in RULES}
        programs[_key(PLAIN)] = Program(autostart=1.0)
        applications = {group: ApplicationRule(1) for group in ("shop", "rare", "big")}
        workload = Workload(
            programs=programs,
            process_rules=RULES,
            application_rules=applications | {"batch": ApplicationRule(0)},
        )
        lists = dict.fromkeys(HOSTS, HOSTS)
        plan = Plan(False, lists, dict.fromkeys(HOSTS, 0.0), PeerLimits(), (), 0.0)
        super().__init__(plan, workload)
        self._responses: dict[object, CompleteRequest] = {}
        self._requests = 0
        self._every(POLL_INTERVAL_S, self.probes.poll)
        self.start(*self.hosts)
        self.until(lambda: len(self.pids(WEB)) == 3 and bool(self.pids("big:two")))
        self.pass_time(2.0)

    def _placed(self, setting: Setting) -> Setting:
        """Leave `rare` out of gamma, and let `shop:broken` fail to start there."""
        if setting.address != "gamma":
            return setting
        programs = {key: each for key, each in self.workload.programs.items() if key[0] != "rare"}
        programs["shop", "broken"] = Program(start_failures=1.0)
        return replace(setting, workload=replace(self.workload, programs=programs))

    def before(self, agent: Agent, input_: Input) -> None:
        """Check nothing, because the checker does not know these commands."""

    def after(self, agent: Agent, input_: Input, outputs: list[Output]) -> None:
        for output in outputs:
            if isinstance(output, CompleteRequest):
                assert output.request not in self._responses, f"a second response: {output}"
                self._responses[output.request] = output

    def until(self, holds: Callable[[], bool]) -> None:
        deadline_s = self.scheduler.now_s + 90.0
        while not holds():
            assert self.scheduler.now_s < deadline_s, self.everything()
            self.pass_time(0.1)

    def supervisord(self, host: str) -> Supervisord:
        supervisord = self.hosts[host].supervisord
        assert supervisord is not None
        return supervisord

    def send(self, method: str, *params: object) -> int:
        defaults = tuple(each.default for each in SPECS[method].parameters[len(params) :])
        deferred = request_of(_context(self.agent("beta")), method, params + defaults)
        assert isinstance(deferred, handlers.Deferred)
        self._requests += 1
        self.agent("beta").handle_input(deferred.make_input(self._requests))
        return self._requests

    def result(self, request: int) -> str:
        """Wait for a response, and return its fault and text, or '' for success."""
        self.until(lambda: request in self._responses)
        response = self._responses[request]
        return response.fault and f"{response.fault}: {response.text}"

    def do(self, method: str, *params: object) -> str:
        try:
            return self.result(self.send(method, *params))
        except handlers.CommandRejectedError as error:
            return f"{error.fault}: {error.text}"

    def preview(self, namespec: str, action: str, host: str) -> list[str]:
        calls: dict[str, tuple[str, tuple[object, ...]]] = {
            "start": ("plan_start", (namespec, "", host, "", False)),
            "stop": ("plan_stop", (namespec, host)),
            "restart": ("plan_restart", (namespec, "", host, "", 0)),
        }
        method, params = calls.get(action, ("plan_on_host", (namespec, action, host)))
        found = handlers.perform(_context(self.agent("beta")), method, params)
        assert isinstance(found, handlers.Computation)
        body: Any = found.work()
        return [f"{each['verb']} {each['namespec']} {each['address']}" for each in body["steps"]]

    def pids(self, namespec: str, state: ProcessState = ProcessState.RUNNING) -> dict[str, int]:
        """Return the pid of each copy that supervisord has in a state, by host."""
        infos = {
            name: host.supervisord.tap.known.get(_key(namespec))
            for name, host in self.hosts.items()
            if host.supervisord is not None
        }
        return {name: info.pid for name, info in infos.items() if info and info.state is state}

    def where(self, namespec: str) -> list[str]:
        return list(self.pids(namespec))

    def everything(self) -> dict[str, dict[str, int]]:
        return {name: self.pids(name) for name in (*RULES, PLAIN)}

    def duplicate(self, namespec: str, *hosts: str) -> None:
        for host in hosts:
            self.supervisord(host).start_manually(_key(namespec))
        self.pass_time(3.0)
        assert namespec in self.agent("beta").view.conflicts


@pytest.fixture
def cluster() -> HostCommandWorld:
    return HostCommandWorld()


@pytest.fixture(scope="module")
def unchanged() -> HostCommandWorld:
    """A cluster for the commands that must change nothing. `shop:pinned` is in conflict."""
    cluster = HostCommandWorld()
    cluster.duplicate("shop:pinned", "beta")
    return cluster


@pytest.mark.parametrize(
    ("call", "fault", "reason"),
    [
        (("move_process", DB, "omega"), "BAD_NAME", "no host is named 'omega'"),
        (("move_process", DB, ""), "BAD_NAME", "no host is named ''"),
        (("stop_programs", WEB, "omega"), "BAD_NAME", "no host is named 'omega'"),
        (("restart_programs", WEB, "", "omega", "", 0), "BAD_NAME", "no host is named 'omega'"),
        (("move_process", "shop:pinned", "gamma"), "FAILED", "not among the addresses in its rule"),
        (("move_process", "shop:*", "gamma"), "FAILED", "shop:pinned cannot run on gamma"),
        (("move_process", "rare:tool", "gamma"), "FAILED", "does not have the program"),
        (("move_process", "big:one", "beta"), "FAILED", "has reserved 60 %"),
        (("move_process", "big:*", "gamma"), "FAILED", "together need 120 %"),
        (("move_process", WEB, "gamma"), "FAILED", "each host runs its own copy"),
        (("move_process", PLAIN, "gamma"), "FAILED", "it has no rule"),
        (("move_process", "batch:job", "gamma"), "FAILED", "wait_exit"),
        (("start_programs", DB, "", "beta", "", False), "FAILED", "supvisors move shop:db beta"),
        (("start_programs", DB, "", "alpha", "", False), "ALREADY_STARTED", DB),
        (("start_programs", WEB, "", "gamma", "", False), "ALREADY_STARTED", WEB),
        (("restart_programs", DB, "", "beta", "", 0), "FAILED", "runs on alpha, not on beta"),
        (("restart_programs", "big:*", "", "gamma", "", 0), "NOT_RUNNING", "is running on gamma"),
        (("restart_programs", "shop:*", "", "beta", "", 0), "FAILED", "restart them one by one"),
        (("restart_programs", "shop:pinned", "", "gamma", "", 0), "NOT_RUNNING", "alpha, beta"),
        (("stop_programs", DB, "beta"), "NOT_RUNNING", "not running on beta"),
        (("stop_programs", "rare:tool", "gamma"), "FAILED", "not configured on gamma"),
        (("keep_copy", DB, "alpha"), "FAILED", "not in conflict"),
        (("keep_copy", "shop:pinned", "gamma"), "NOT_RUNNING", "no copy to keep on gamma"),
    ],
)
def test_a_rejected_command_gives_its_reason_and_stops_nothing(
    unchanged: HostCommandWorld, call: tuple[Any, ...], fault: str, reason: str
) -> None:
    before = unchanged.everything()
    result = unchanged.do(*call, True)
    assert result.startswith(fault)
    assert reason in result
    unchanged.pass_time(1.0)
    assert unchanged.everything() == before


@pytest.mark.parametrize(
    ("call", "steps"),
    [
        ((DB, "move", "gamma"), ["stop shop:db alpha", "start shop:db gamma"]),
        ((WEB, "stop", "beta"), ["stop shop:web beta"]),
        ((WEB, "restart", "beta"), ["stop shop:web beta", "start shop:web beta"]),
        ((PLAIN, "restart", "gamma"), ["stop yard:gate gamma", "start yard:gate gamma"]),
        (("batch:job", "start", "gamma"), ["start batch:job gamma"]),
        (("shop:pinned", "keep", "beta"), ["stop shop:pinned alpha"]),
        (("shop:pinned", "restart", "beta"), ["stop shop:pinned beta", "start shop:pinned beta"]),
    ],
)
def test_a_dry_run_lists_the_steps_for_the_named_host(
    unchanged: HostCommandWorld, call: tuple[str, str, str], steps: list[str]
) -> None:
    assert unchanged.preview(*call) == steps


@pytest.mark.slow
def test_a_drained_host_accepts_only_stops(cluster: HostCommandWorld) -> None:
    cluster.do("drain", "gamma", True)
    cluster.duplicate(DB, "gamma")
    before = cluster.everything()
    for call in (
        ("move_process", "big:one", "gamma"),
        ("keep_copy", DB, "gamma"),
        ("restart_programs", WEB, "", "gamma", "", 0),
        ("start_programs", "batch:job", "", "gamma", "", False),
    ):
        assert "gamma is drained" in cluster.do(*call, True)
    assert cluster.everything() == before
    assert cluster.do("stop_programs", WEB, "gamma", True) == ""
    assert cluster.where(WEB) == ["alpha", "beta"]


@pytest.mark.slow
def test_a_lost_host_accepts_only_the_stop_of_its_replica(cluster: HostCommandWorld) -> None:
    cluster.hosts["gamma"].lose_power()
    cluster.pass_time(SETTLE_S)
    before = cluster.everything()
    assert "that host is not running" in cluster.do("move_process", DB, "gamma", True)
    assert "that host is SILENT" in cluster.do("stop_programs", DB, "gamma", True)
    assert cluster.do("stop_programs", WEB, "gamma", True) == ""
    cluster.hosts["gamma"].start_supervisord()
    cluster.pass_time(SETTLE_S)
    assert cluster.pids(DB) == before[DB]
    assert cluster.pids(WEB) == before[WEB]


@pytest.mark.slow
@pytest.mark.parametrize("host", ["alpha", "gamma"])
@pytest.mark.parametrize("name", [DB, WEB, PLAIN])
def test_restart_and_stop_leave_the_other_copies_alone(
    cluster: HostCommandWorld, name: str, host: str
) -> None:
    if name == DB:
        cluster.duplicate(DB, "gamma")
    others = cluster.pids(name)
    pid = others.pop(host)
    assert cluster.do("restart_programs", name, "", host, "", 0, True) == ""
    after = cluster.pids(name)
    assert after.pop(host) != pid
    assert after == others
    assert cluster.do("stop_programs", name, host, True) == ""
    assert not cluster.pids(name, ProcessState.STOPPING)
    cluster.pass_time(10.0)
    assert cluster.pids(name) == others
    if name != DB:
        assert cluster.do("start_programs", name, "", host, "", False, True) == ""
        assert cluster.pids(name).keys() - others.keys() == {host}


@pytest.mark.slow
def test_a_repeated_stop_of_a_duplicate_spares_the_other_copy(cluster: HostCommandWorld) -> None:
    before = cluster.pids(DB)
    cluster.duplicate(DB, "gamma")
    cluster.send("stop_programs", DB, "gamma", False)
    cluster.pass_time(0.5)
    assert list(cluster.pids(DB, ProcessState.STOPPING)) == ["gamma"]
    assert cluster.do("stop_programs", DB, "gamma", True) == ""
    cluster.pass_time(5.0)
    assert cluster.pids(DB) == before


@pytest.mark.slow
def test_a_stop_during_the_restart_of_a_duplicate_wins(cluster: HostCommandWorld) -> None:
    cluster.duplicate(DB, "gamma")
    request = cluster.send("restart_programs", DB, "", "gamma", "", 0, True)
    cluster.until(lambda: bool(cluster.pids(DB, ProcessState.STOPPING)))
    assert cluster.do("stop_process", DB, True) == ""
    assert "a later command" in cluster.result(request)
    cluster.pass_time(5.0)
    assert cluster.where(DB) == []


@pytest.mark.slow
def test_the_stop_of_a_group_on_one_host_succeeds_with_a_duplicate(
    cluster: HostCommandWorld,
) -> None:
    cluster.duplicate(DB, "gamma")
    assert cluster.do("stop_programs", "shop:*", "gamma", True) == ""
    assert (cluster.where(DB), cluster.where(WEB)) == (["alpha"], ["alpha", "beta"])


@pytest.mark.slow
def test_a_stopped_replica_stays_stopped_after_agent_restarts_and_a_reboot(
    cluster: HostCommandWorld,
) -> None:
    assert cluster.do("stop_programs", WEB, "gamma", True) == ""
    before = cluster.pids(WEB)
    for host in cluster.hosts.values():
        host.kill_agent()
    for host in cluster.hosts.values():
        host.start_agent()
    cluster.pass_time(SETTLE_S)
    assert cluster.pids(WEB) == before
    cluster.hosts["gamma"].reboot(2.0)
    cluster.pass_time(SETTLE_S)
    assert cluster.pids(WEB) == before
    assert cluster.do("start_programs", WEB, "", "gamma", "", False, True) == ""
    assert cluster.where(WEB) == list(HOSTS)


@pytest.mark.slow
def test_a_start_on_one_host_leaves_the_other_replicas_stopped(cluster: HostCommandWorld) -> None:
    assert cluster.do("stop_application", "shop", True) == ""
    assert cluster.do("start_programs", WEB, "", "beta", "", False, True) == ""
    assert cluster.do("start_programs", DB, "", "gamma", "", False, True) == ""
    cluster.pass_time(5.0)
    assert (cluster.where(WEB), cluster.where(DB)) == (["beta"], ["gamma"])


@pytest.mark.slow
@pytest.mark.parametrize("host", HOSTS)
def test_keep_stops_the_copies_on_all_other_hosts(cluster: HostCommandWorld, host: str) -> None:
    cluster.duplicate(DB, "beta", "gamma")
    cluster.duplicate("shop:pinned", "beta")
    assert any(
        "conciliate --keep HOST shop:db" in each for each in cluster.agent("beta").view.warnings
    )
    kept = {host: cluster.pids(DB)[host]}
    assert cluster.do("keep_copy", DB, host, True) == ""
    assert not cluster.pids(DB, ProcessState.STOPPING)
    cluster.pass_time(5.0)
    assert cluster.pids(DB) == kept
    assert cluster.agent("beta").view.conflicts == ("shop:pinned",)


@pytest.mark.slow
def test_keep_fails_if_the_copy_ends_before_the_master_decides(cluster: HostCommandWorld) -> None:
    cluster.duplicate(DB, "gamma")
    before = cluster.pids(DB)["alpha"]
    deferred = request_of(_context(cluster.agent("beta")), "keep_copy", (DB, "gamma", True))
    assert isinstance(deferred, handlers.Deferred)
    cluster.supervisord("gamma").crash(_key(DB))
    cluster.pass_time(1.0)
    cluster.agent("beta").handle_input(deferred.make_input(99))
    assert "not in conflict" in cluster.result(99)
    assert cluster.pids(DB) == {"alpha": before}


@pytest.mark.slow
def test_a_moved_program_keeps_its_failover(cluster: HostCommandWorld) -> None:
    assert cluster.do("move_process", DB, "gamma", True) == ""
    moved = cluster.pids(DB)
    assert list(moved) == ["gamma"]
    assert cluster.do("move_process", DB, "gamma", True) == ""
    assert cluster.pids(DB) == moved
    cluster.hosts["gamma"].lose_power()
    cluster.until(lambda: cluster.where(DB) == ["alpha"])


@pytest.mark.slow
def test_a_move_falls_back_and_fails_if_the_target_cannot_start_it(
    cluster: HostCommandWorld,
) -> None:
    result = cluster.do("move_process", "shop:broken", "gamma", True)
    assert_mentions(result, "on alpha", "gamma failed")
    after = cluster.pids("shop:broken")
    cluster.pass_time(SETTLE_S)
    assert cluster.pids("shop:broken") == after != {}


def _move_until_stopping(cluster: HostCommandWorld) -> int:
    request = cluster.send("move_process", DB, "gamma", True)
    cluster.until(lambda: bool(cluster.pids(DB, ProcessState.STOPPING)))
    return request


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["kill_agent", "lose_power"])
def test_the_next_master_finishes_a_move(cluster: HostCommandWorld, fault: str) -> None:
    request = _move_until_stopping(cluster)
    assert cluster.agent("beta").view.master == "alpha"
    getattr(cluster.hosts["alpha"], fault)()
    if fault == "kill_agent":
        cluster.scheduler.schedule(10.0, cluster.hosts["alpha"].start_agent)
    assert cluster.result(request) == ""
    assert cluster.where(DB) == ["gamma"]


@pytest.mark.slow
def test_a_move_falls_back_and_fails_if_the_target_is_lost(cluster: HostCommandWorld) -> None:
    request = _move_until_stopping(cluster)
    cluster.hosts["gamma"].lose_power()
    assert "instead of gamma" in cluster.result(request)
    assert cluster.where(DB) == ["alpha"]


@pytest.mark.slow
def test_a_stop_during_a_move_wins(cluster: HostCommandWorld) -> None:
    request = _move_until_stopping(cluster)
    assert cluster.do("stop_process", DB, True) == ""
    assert "it was stopped" in cluster.result(request)
    cluster.pass_time(5.0)
    assert cluster.where(DB) == []
