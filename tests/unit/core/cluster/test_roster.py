"""Tests adding and removing hosts while all agents are running."""

from __future__ import annotations

from dataclasses import replace
from itertools import permutations

import pytest

from supvisors.core import Core, CoreOptions
from supvisors.core.cluster.enrolment import PORT_SPAN
from supvisors.core.cluster.roster import Roster
from supvisors.core.protocol.inputs import (
    ExtraArgsChanged,
    HeartbeatReceived,
    Input,
    LocalTick,
    NatsLink,
    Started,
)
from supvisors.core.protocol.messages import Digests, Heartbeat
from supvisors.core.protocol.outputs import (
    LogEntry,
    Output,
    PublishRemoval,
    ReadLease,
    RosterChanged,
    RunLocal,
    WriteLease,
)
from supvisors.domain.model import ProcessState, SupvisorsState, Topology
from supvisors.domain.rules import ExtraArgs
from tests.support.core.commands import command_for
from tests.support.core.linked import LinkedCluster, entry
from tests.support.core.notices import warned
from tests.support.core.roles import Key
from tests.support.core.stage import of
from tests.support.core.taps import tap
from tests.support.messages import assert_mentions

THREE = ("alpha", "beta", "gamma")


def masters(cluster: LinkedCluster, name: str) -> int:
    """Return how often the master has changed on a host, including to no master."""
    return sum(each.code == "master_changed" for each in of(LogEntry, cluster.nodes[name].outputs))


def run_web(cluster: LinkedCluster, name: str, state: ProcessState = ProcessState.RUNNING) -> None:
    cluster.handle_input(name, cluster.nodes[name].tap.change("shop", "web", state, pid=7))


def test_unchanged_cluster_emits_no_roster_changes() -> None:
    cluster = LinkedCluster(*THREE)
    assert cluster.agree(*THREE) == "alpha"
    assert not any(of(RosterChanged, node.outputs) for node in cluster.nodes.values())


@pytest.mark.parametrize("at", THREE[:2])
def test_host_added_through_any_host_is_saved_in_every_roster(at: str) -> None:
    cluster = LinkedCluster(*THREE)
    before = masters(cluster, "gamma")
    cluster.join(at, "delta")
    assert cluster.agree(*THREE, "delta") == "alpha"
    (roster,) = {node.roster for node in cluster.nodes.values()}
    assert [(each.name, each.slot) for each in roster] == [
        (name, slot) for slot, name in enumerate((*THREE, "delta"))
    ]
    assert masters(cluster, "gamma") == before


@pytest.mark.parametrize("names", [THREE[:1], THREE[:2], THREE])
def test_added_hosts_that_have_not_started_do_not_count_for_the_quorum(
    names: tuple[str, ...],
) -> None:
    cluster = LinkedCluster(*names)
    before = [masters(cluster, name) for name in names]
    for number in range(5):
        assert cluster.add(names[-1], f"new{number}") == ""
    cluster.seconds(30)
    assert [masters(cluster, name) for name in names] == before
    assert all(cluster.view(name).has_quorum for name in names)


def test_single_host_cluster_can_grow_to_three_hosts() -> None:
    cluster = LinkedCluster("alpha")
    cluster.join("alpha", "beta")
    cluster.join("beta", "gamma")
    assert cluster.agree(*THREE) == "alpha"


def test_a_new_address_counts_for_the_quorum_once_it_runs() -> None:
    cluster = LinkedCluster(*THREE)
    for name in ("delta", "epsilon"):
        cluster.join("alpha", name)
    for name in ("gamma", "delta", "epsilon"):
        cluster.nodes[name].is_up = False
    cluster.seconds(10)
    assert cluster.view("alpha").master is None, "two of five"


@pytest.mark.parametrize("at", THREE)
def test_removed_host_is_unlisted_and_warns_about_its_removal(at: str) -> None:
    cluster = LinkedCluster(*THREE)
    assert cluster.remove(at, "gamma") == ""
    cluster.seconds(30)
    assert cluster.agree("alpha", "beta") == "alpha"
    assert of(PublishRemoval, cluster.nodes["beta"].outputs)
    assert cluster.view("gamma").master is None
    assert cluster.view("gamma").notices[0].code == "host_removed"


def test_host_removed_from_a_two_host_cluster_never_becomes_master() -> None:
    cluster = LinkedCluster("alpha", "beta")
    assert cluster.remove("alpha", "beta") == ""
    for _ in range(2):
        cluster.seconds(30)
        assert cluster.view("beta").master is None
        assert cluster.agree("alpha") == "alpha"
        cluster.start("beta")
    assert not of(RunLocal, cluster.nodes["beta"].outputs)


@pytest.mark.parametrize("names", [THREE[:2], THREE, (*THREE, "delta")])
@pytest.mark.parametrize("at", THREE[:2])
def test_the_master_removes_itself(names: tuple[str, ...], at: str) -> None:
    cluster = LinkedCluster(*names)
    assert cluster.remove(at, "alpha") == ""
    assert cluster.view("alpha").master != "alpha"
    cluster.seconds(10)
    assert cluster.agree(*names[1:]) == "beta"
    assert cluster.view("alpha").master is None


@pytest.mark.parametrize("after_s", [0, 30])
def test_readded_host_gets_its_old_position_in_the_roster(after_s: int) -> None:
    cluster = LinkedCluster(*THREE)
    cluster.remove("alpha", "beta")
    cluster.join("alpha", "delta")
    cluster.seconds(after_s)
    assert cluster.add("gamma", "beta") == ""
    cluster.seconds(8)
    assert cluster.agree(*THREE, "delta") == "alpha"
    assert list(cluster.states("delta")) == [*THREE, "delta"]


def test_adding_an_existing_host_with_a_new_key_replaces_its_key() -> None:
    cluster = LinkedCluster(*THREE)
    assert cluster.add("beta", "gamma", key="another") == ""
    cluster.agree(*THREE)
    last: RosterChanged = of(RosterChanged, cluster.nodes["beta"].outputs)[-1]
    assert [each.key for each in last.changed if each.name == "gamma"] == ["another"]


def test_master_rejects_invalid_roster_changes() -> None:
    cluster = LinkedCluster(*THREE)
    rejection = cluster.add("beta", "gamma", host="elsewhere")
    assert_mentions(rejection, "in use", "running host gamma", "65001")
    assert "gamma already uses ports" in cluster.add(
        "beta", "x", host="gamma", port=65001 + PORT_SPAN
    )
    only_new = command_for("add_address", ("gamma",), argument="new", entry=entry("gamma"))
    assert "the name gamma is already in use" in cluster.ask("beta", only_new)
    assert "is not a host of this cluster" in cluster.remove("beta", "nobody")
    run_web(cluster, "gamma")
    assert "shop:web may still be running on gamma" in cluster.remove("beta", "gamma")
    assert not any(of(RosterChanged, node.outputs) for node in cluster.nodes.values())
    assert "the last host" in LinkedCluster("alpha").remove("alpha", "alpha")


def test_only_directors_can_change_the_roster_and_no_director_can_be_removed() -> None:
    cluster = LinkedCluster(*THREE, directors=("alpha", "beta"))
    assert "cannot send commands" in cluster.add("gamma", "delta")
    assert "beta is a director" in cluster.remove("alpha", "beta")
    cluster.nodes["gamma"].is_up = False
    forged = [replace(entry(name, n), stamp=2**60) for n, name in enumerate((*THREE, "mallory"))]
    cluster.start("gamma", forged)
    cluster.seconds(5)
    assert list(cluster.states("alpha")) == list(THREE)


@pytest.mark.slow
def test_lost_host_can_be_removed() -> None:
    cluster = LinkedCluster(*THREE)
    run_web(cluster, "gamma")
    cluster.nodes["gamma"].is_up = False
    assert "may still be running on gamma" in cluster.remove("alpha", "gamma")
    cluster.seconds(30)
    assert cluster.remove("beta", "gamma") == ""
    (warning,) = cluster.view("alpha").warnings
    assert warning.startswith("shop:web is STOPPED: its host gamma was lost")
    assert cluster.ask("alpha", command_for("stop_process", ("shop:web",))) == ""
    cluster.agree("alpha", "beta")
    cluster.join("beta", "delta")
    cluster.agree("alpha", "beta", "delta")
    cluster.start("gamma")  # with its old roster
    cluster.seconds(30)
    assert cluster.view("gamma").master is None


@pytest.mark.slow
@pytest.mark.parametrize("is_restarted", [False, True])
def test_a_host_that_was_down_learns_of_the_changes(is_restarted: bool) -> None:
    cluster = LinkedCluster(*THREE, "delta")
    cluster.nodes["gamma"].is_up = False
    cluster.seconds(10)
    cluster.join("alpha", "epsilon")
    assert cluster.remove("alpha", "delta") == ""
    cluster.nodes["gamma"].is_up = True
    if is_restarted:
        cluster.start("gamma")
    cluster.seconds(10)
    assert cluster.agree(*THREE, "epsilon") == "alpha"
    assert cluster.nodes["gamma"].roster == cluster.nodes["alpha"].roster


@pytest.mark.slow
def test_new_master_continues_to_manage_the_roster() -> None:
    cluster = LinkedCluster(*THREE)
    cluster.join("alpha", "delta")
    cluster.nodes["alpha"].is_up = False
    cluster.seconds(10)
    cluster.join("delta", "epsilon")
    cluster.start("alpha")
    cluster.seconds(10)
    assert cluster.agree(*THREE, "delta", "epsilon") == "beta"


def test_a_host_that_has_lost_its_roster_gets_it_again() -> None:
    cluster = LinkedCluster(*THREE)
    cluster.remove("alpha", "beta")
    cluster.join("alpha", "delta")
    cluster.start("delta", [entry(name, n) for n, name in enumerate(("alpha", "gamma", "delta"))])
    cluster.seconds(10)
    assert cluster.agree("alpha", "gamma", "delta") == "alpha"
    assert cluster.nodes["delta"].roster == cluster.nodes["alpha"].roster


def test_members_can_be_added_and_removed_in_a_star_topology() -> None:
    cluster = LinkedCluster(*THREE, "m1", directors=THREE, is_star=True)
    cluster.join("beta", "m2")
    assert cluster.remove("gamma", "m1") == ""
    cluster.seconds(10)
    for name in THREE:
        assert cluster.states(name) == dict.fromkeys((*THREE, "m2"), "RUNNING")
        assert cluster.view(name).warnings == ()
    assert cluster.view("m2").master == "alpha"
    assert cluster.view("m1").master is None


def test_master_restricts_extra_arguments_when_the_policy_changes_to_local() -> None:
    cluster = LinkedCluster("alpha")
    cluster.handle_input("alpha", ExtraArgsChanged(ExtraArgs.LOCAL))
    wanted = command_for("start_process", ("shop:web",), argument="--more")
    assert "accepts extra arguments only on the host" in cluster.ask("alpha", wanted)


def test_roster_entries_converge_in_any_merge_order() -> None:
    one = replace(entry("beta", 1), stamp=5, by="alpha")
    written = (one, replace(one, by="gamma", removed=True), replace(one, stamp=4, key="old"))
    for order in permutations(written):
        roster = Roster("alpha", Digests())
        for register in order:
            roster.merge([register])
        assert roster.all() == (written[1],)


def test_nats_master_admits_new_members_in_one_change_and_tracks_their_endpoints() -> None:
    options = CoreOptions(quorum=None, directors=("alpha",), topology=Topology.NATS)
    core = Core(["alpha"], "alpha", options, incarnation="1")
    core.handle(0, Started(roster=(entry("alpha"),)))
    core.handle(0, NatsLink(is_up=True))
    core.handle(0, tap().loaded())
    key = Key()

    def handle_input(now: float, input_: Input) -> list[Output]:
        outputs = core.handle(now, input_)
        for asked in (*of(ReadLease, outputs), *of(WriteLease, outputs)):
            outputs += handle_input(now, key.perform(asked))
        return outputs

    for now in range(1, 30):
        handle_input(now, LocalTick("alpha", now * 1000, now * 1000))
    assert core.view().master == "alpha"
    heartbeat = Heartbeat(1, SupvisorsState.INITIALIZATION)
    members = [f"m{number:02}" for number in range(50)]
    for name in (*members, "Alpha", "m" * 250):
        handle_input(
            29, HeartbeatReceived(name, 0, 0, "1", replace(heartbeat, endpoint=(name, 65001)))
        )
    handle_input(29, HeartbeatReceived("nowhere", 0, 0, "1", heartbeat))
    (changed,) = of(RosterChanged, handle_input(30, LocalTick("alpha", 30_000, 30_000)))
    assert [each.name for each in changed.entries] == ["alpha", *members]
    assert len(warned(core.view(), "host_cannot_join")) == 2
    assert core.view().master == "alpha"

    handle_input(
        30, HeartbeatReceived("m07", 0, 0, "2", replace(heartbeat, endpoint=("moved", 65011)))
    )
    (changed,) = of(RosterChanged, handle_input(31, LocalTick("alpha", 31_000, 31_000)))
    assert [(e.name, e.host, e.port) for e in changed.changed] == [("m07", "moved", 65011)]
