"""Promotions and demotions in a simulated star and NATS cluster."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import pytest

from supvisors.core.cluster.membership import PeerLimits
from supvisors.core.protocol.inputs import Input, MasterRequest, RecoverQuorum
from supvisors.core.protocol.outputs import CompleteRequest, LogEntry, Output
from supvisors.core.protocol.records import DIRECTORS_KEY
from supvisors.domain.model import Topology
from supvisors.domain.rules import ApplicationRule, ProcessRule, RunningFailureStrategy
from tests.support.checker.history import NEVER
from tests.support.core.commands import command_for
from tests.support.sim.faults import NAMES, Plan
from tests.support.sim.host import Agent
from tests.support.sim.liveness import POLL_INTERVAL_S
from tests.support.sim.star_world import StarWorld
from tests.support.sim.table_world import FIRST, TableWorld, has
from tests.support.sim.workload import Program, Workload

pytestmark = pytest.mark.slow

DIRECTORS = NAMES[:3]
SITE = Workload(
    programs={("shop", "db"): Program()},
    process_rules={
        "shop:db": ProcessRule(
            start_sequence=1,
            addresses=("delta", "omega"),
            running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
        )
    },
    application_rules={"shop": ApplicationRule(start_sequence=1)},
)
#: Command numbers of the tests, above those of `Operators`.
FIRST_REQUEST = 1_000_000


class ChangingWorld(TableWorld):
    """Directors and members, with one program on the member `delta`."""

    def __init__(self, topology: Topology, directors: tuple[str, ...] = DIRECTORS) -> None:
        lists = {
            name: tuple(each for each in NAMES if name in directors or each in (name, *directors))
            for name in NAMES
        }
        plan = Plan(False, lists, {}, PeerLimits(), (), 1e6, topology=topology, directors=directors)
        StarWorld.__init__(self, plan, SITE)
        self.outputs = []
        self.responses: dict[object, CompleteRequest] = {}
        self._request = FIRST_REQUEST
        for host in self.hosts.values():
            host.give_roster(NAMES)
        self._every(POLL_INTERVAL_S, self.probes.poll)
        self.start(*NAMES)
        self.wait(lambda: self.history.runs != [] and self.masters() != [])
        self.pass_time(2.0)

    def after(self, agent: Agent, input_: Input, outputs: list[Output]) -> None:
        responses = [output for output in outputs if isinstance(output, CompleteRequest)]
        self.responses.update((response.request, response) for response in responses)
        super().after(agent, input_, [output for output in outputs if output not in responses])

    def begin(self, at: str, action: str, name: str) -> int:
        self._request += 1
        self.agent(at).handle_input(MasterRequest(self._request, command_for(action, (name,))))
        return self._request

    def outcome(self, request: int) -> str:
        """Wait for the response to a request, and return its error or ''."""
        self.wait(lambda: request in self.responses)
        return self.responses[request].text

    def change(self, at: str, action: str, name: str) -> str:
        self.pass_time(0.05)  # the time that a script needs for its next command
        return self.outcome(self.begin(at, action, name))

    def follower(self) -> str:
        master = self.master.host.address
        return next(name for name in self.director_changes.directors if name != master)

    def check(self, *directors: str, down: str = "") -> None:
        """Check that all hosts agree on these directors, and that the program was not touched."""
        self.wait(lambda: self.masters() != [] and not self.director_changes.differences(down))
        assert sorted(self.director_changes.directors) == sorted(directors)
        master = self.master.host.address
        live = [name for name in NAMES if name != down]
        self.pass_time(3.0)
        assert {self.agent(name).core.statuses().master for name in live} == {master}
        self.commit(FIRST)
        assert master in directors
        assert not self.master.core._coordinator.store.warnings
        assert [(run.host, run.end_s) for run in self.history.runs] == [("delta", NEVER)]


both = pytest.mark.parametrize("topology", [Topology.STAR, Topology.NATS])


@both
def test_five_directors_survive_the_loss_of_two(topology: Topology) -> None:
    cluster = ChangingWorld(topology)
    cluster.commit(FIRST)
    assert cluster.change("beta", "promote", "delta") == ""
    assert cluster.change("beta", "promote", "omega") == ""
    cluster.check(*NAMES)
    cluster.cut_power("alpha", "beta")
    assert has(cluster.master, FIRST)


@both
@pytest.mark.parametrize("action", ["promote", "demote"])
def test_change_that_was_sent_to_a_dead_master_is_made_by_the_next_one(
    topology: Topology, action: str
) -> None:
    cluster = ChangingWorld(topology)
    master = cluster.master.host.address
    at = cluster.follower()
    name = master if action == "demote" else "omega"
    cluster.hosts[master].lose_power()
    assert cluster.change(at, action, name) == ""
    cluster.check(*{*DIRECTORS} ^ {name}, down=master)


def test_next_master_does_not_repeat_a_promotion_that_was_undone() -> None:
    cluster = ChangingWorld(Topology.STAR)
    master = cluster.master.host.address
    promotion = cluster.begin(cluster.follower(), "promote", "omega")
    cluster.pass_time(0.5)
    assert cluster.change(master, "demote", "omega") == ""
    cluster.pass_time(3.0)
    cluster.hosts[master].lose_power()
    cluster.pass_time(30.0)
    assert cluster.outcome(promotion)
    cluster.check(*DIRECTORS, down=master)


@both
def test_dead_director_is_replaced_and_returns_as_a_member(topology: Topology) -> None:
    cluster = ChangingWorld(topology)
    cluster.cut_power("gamma")
    cluster.pass_time(12.0)
    if topology is Topology.STAR:
        assert "quorum" in cluster.change("alpha", "demote", "beta")
    else:  # one reachable director is enough for the lease
        assert cluster.change("alpha", "demote", "beta") == ""
        assert "quorum" in cluster.change("alpha", "demote", "alpha")
        assert cluster.change("alpha", "promote", "beta") == ""
    assert cluster.change("alpha", "promote", "omega") == ""
    assert cluster.change("omega", "demote", "gamma") == ""
    cluster.start("gamma")
    cluster.check("alpha", "beta", "omega")


@both
def test_only_director_hands_over_to_a_member(topology: Topology) -> None:
    cluster = ChangingWorld(topology, ("alpha",))
    assert "last director" in cluster.change("alpha", "demote", "alpha")
    assert cluster.change("alpha", "promote", "delta") == ""
    assert cluster.change("delta", "demote", "alpha") == ""
    cluster.check("delta")


@pytest.mark.parametrize(
    ("first", "second"),
    [(("promote", "delta"), ("promote", "omega")), (("demote", "beta"), ("demote", "gamma"))],
)
@pytest.mark.parametrize("delay_s", [0.0, 0.5])
def test_second_of_two_concurrent_director_changes_is_rejected(
    first: tuple[str, str], second: tuple[str, str], delay_s: float
) -> None:
    cluster = ChangingWorld(Topology.STAR)
    requests = [cluster.begin("alpha", *first)]
    cluster.pass_time(delay_s)
    requests.append(cluster.begin("alpha", *second))
    success, rejection = sorted(map(cluster.outcome, requests))
    assert success == ""
    assert "in progress" in rejection
    cluster.pass_time(3.0)
    assert len(cluster.director_changes.records) == 1


def test_master_is_demoted_while_one_of_four_voters_is_down() -> None:
    cluster = ChangingWorld(Topology.STAR)
    assert cluster.change("alpha", "promote", "omega") == ""
    assert cluster.master.host.address == "alpha"
    cluster.cut_power("gamma")
    cluster.pass_time(3.0)
    assert cluster.change("beta", "demote", "alpha") == ""
    cluster.check("beta", "gamma", "omega", down="gamma")


def _is_stored_anywhere(cluster: ChangingWorld) -> bool:
    return any(DIRECTORS_KEY in cluster.agent(name).core.table.stored for name in DIRECTORS)


@both
@pytest.mark.parametrize("action", ["promote", "demote"])
@pytest.mark.parametrize(
    "moment", [_is_stored_anywhere, lambda cluster: cluster.director_changes.records != []]
)
def test_promotion_or_demotion_completes_after_the_master_is_lost(
    topology: Topology, action: str, moment: Callable[[ChangingWorld], bool]
) -> None:
    cluster = ChangingWorld(topology)
    master = cluster.master.host.address
    name = "omega" if action == "promote" else master
    request = cluster.begin(cluster.follower(), action, name)
    cluster.wait(lambda: moment(cluster))
    cluster.cut_power(master)
    assert cluster.outcome(request) == ""
    cluster.check(*{*DIRECTORS} ^ {name}, down=master)


@both
def test_director_that_missed_two_changes_learns_them(topology: Topology) -> None:
    cluster = ChangingWorld(topology)
    cluster.hosts["gamma"].kill_agent()
    cluster.pass_time(12.0)
    assert cluster.change("alpha", "promote", "omega") == ""
    assert cluster.change("alpha", "promote", "delta") == ""
    assert cluster.change("omega", "demote", "alpha") == ""
    cluster.hosts["gamma"].start_agent()
    cluster.check("beta", "gamma", "delta", "omega")


@pytest.mark.parametrize("loses_master", [False, True])
def test_demoted_director_hands_over_a_disable_that_no_master_has_received(
    loses_master: bool,
) -> None:
    cluster = ChangingWorld(Topology.STAR)
    assert cluster.change("alpha", "promote", "delta") == ""
    assert cluster.change("delta", "enable", "shop:db") == ""  # this one is delivered
    others = [name for name in NAMES if name != "delta"]
    links = [link for name in others for link in ((name, "delta"), ("delta", name))]
    cluster.conditions.cut(links)
    cluster.pass_time(12.0)
    assert cluster.change("alpha", "demote", "delta") == ""
    assert cluster.change("delta", "disable", "shop:db") == ""

    def is_disabled() -> bool:
        programs = cluster.hosts["delta"].plugin_files.instructions.programs
        return any(each.is_disabled for each in programs)

    cluster.wait(is_disabled)
    cluster.conditions.restore(links)
    if loses_master:
        cluster.master.host.kill_agent()
    cluster.pass_time(30.0)
    core = cluster.master.core
    assert core._orchestrator.desired.get("shop:db").is_disabled
    assert is_disabled()
    assert not core._coordinator.director_changes.accept_handover("delta"), "only once"
    entries = [each for each in cluster.outputs if isinstance(each, LogEntry)]
    assert "command_discarded" not in [each.code for each in entries]
    assert cluster.change(cluster.master.host.address, "enable", "shop:db") == ""
    cluster.wait(lambda: not is_disabled())


@both
def test_stop_survives_a_demotion_while_its_director_is_down(topology: Topology) -> None:
    cluster = ChangingWorld(topology)
    for name in ("alpha", "beta"):
        cluster.hosts[name].kill_agent()
    if topology is Topology.STAR:  # in NATS mode, gamma would become the master and store the stop
        cluster.pass_time(20.0)
    cluster.hosts["delta"].kill_agent()
    cluster.begin("gamma", "stop_process", "shop:db")
    cluster.pass_time(1.0)
    assert not cluster.masters()
    cluster.hosts["gamma"].kill_agent()
    for name in ("alpha", "beta", "delta"):
        cluster.hosts[name].start_agent()
    cluster.pass_time(40.0)
    assert cluster.change("alpha", "demote", "gamma") == ""
    cluster.hosts["gamma"].start_agent()
    cluster.wait(lambda: all(run.end_s != NEVER for run in cluster.history.runs))


def test_outdated_director_learns_the_new_directors_from_hosts_named_in_the_lease() -> None:
    cluster = ChangingWorld(Topology.NATS, ("alpha", "beta"))
    cluster.hosts["beta"].kill_agent()
    cluster.pass_time(15.0)
    assert cluster.change("alpha", "promote", "omega") == ""
    assert cluster.change("omega", "demote", "beta") == ""
    assert cluster.change("omega", "demote", "alpha") == ""
    cluster.cut_power("alpha")
    cluster.hosts["beta"].start_agent()
    cluster.check("omega", down="alpha")


def _name_itself_a_director(cluster: ChangingWorld, name: str, *others: str) -> None:
    host = cluster.hosts[name]
    host.stop_agent()
    host.directors = None
    host.setting = replace(host.setting, addresses=NAMES, directors=(*others, name))
    cluster.pass_time(0.5)
    host.start_agent()


@both
def test_host_that_is_a_director_only_in_its_own_configuration_never_becomes_master(
    topology: Topology,
) -> None:
    cluster = ChangingWorld(topology)
    _name_itself_a_director(cluster, "omega", "alpha", "beta")
    cluster.pass_time(3.0)
    for name in DIRECTORS:
        cluster.hosts[name].stop_agent()
    cluster.pass_time(30.0)
    assert "omega" not in {vote.address for vote in cluster.watch.masters.values()}
    for name in DIRECTORS:
        cluster.hosts[name].start_agent()
    cluster.wait(lambda: cluster.masters() != [])
    cluster.pass_time(3.0)
    assert cluster.change("alpha", "promote", "omega") == ""
    cluster.check(*DIRECTORS, "omega")


def test_recover_makes_a_member_the_director_when_all_are_lost() -> None:
    cluster = ChangingWorld(Topology.NATS, ("alpha",))
    assert cluster.change("alpha", "promote", "beta") == ""
    cluster.cut_power("alpha", "beta")
    _name_itself_a_director(cluster, "omega")
    cluster.pass_time(30.0)
    view = cluster.agent("omega").view
    assert view.needs_recovery
    assert "cluster recover" in view.why_no_master
    # A recovery is the one change that may replace several directors at once.
    changes = cluster.director_changes
    changes.records.append(replace(changes.records[-1], directors=()))
    cluster.agent("omega").handle_input(RecoverQuorum())
    cluster.wait(lambda: cluster.agent("delta").view.master == "omega")


def test_mesh_rejects_a_promotion() -> None:
    cluster = ChangingWorld(Topology.MESH, NAMES)
    assert "mesh" in cluster.change("alpha", "promote", "beta")
    assert "mesh" in cluster.change("alpha", "demote", "beta")
