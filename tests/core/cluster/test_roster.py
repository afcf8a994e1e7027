"""Addresses come and go while all agents run."""

from __future__ import annotations

from dataclasses import replace
from itertools import permutations

import pytest

from supvisors.core import Core, CoreOptions
from supvisors.core.cluster.enrolment import ONLY_NEW, PORT_SPAN
from supvisors.core.cluster.roster import Roster
from supvisors.core.inputs import (
    ExtraArgsChanged,
    HeartbeatReceived,
    Input,
    LocalTick,
    NatsLink,
    Started,
)
from supvisors.core.messages import Digests, Heartbeat, Request
from supvisors.core.outputs import (
    LogEntry,
    Output,
    PublishRemoval,
    ReadLease,
    RosterChanged,
    RunLocal,
    WriteLease,
)
from supvisors.model import ExtraArgs, ProcessState, SupvisorsState, Topology
from tests.core.linked import Linked, entry
from tests.core.roles import Key
from tests.core.stage import of
from tests.core.taps import tap

THREE = ("alpha", "beta", "gamma")


def masters(site: Linked, name: str) -> int:
    """Return how often a host has had another master, or none."""
    return sum(each.reason == "master changed" for each in of(LogEntry, site.nodes[name].outputs))


def run_web(site: Linked, name: str, state: ProcessState = ProcessState.RUNNING) -> None:
    site.turn(name, site.nodes[name].tap.change("shop", "web", state, pid=7))


def test_a_site_that_never_changes_tells_nothing_of_a_roster() -> None:
    site = Linked(*THREE)
    assert site.agree(*THREE) == "alpha"
    assert not any(of(RosterChanged, node.outputs) for node in site.nodes.values())


@pytest.mark.parametrize("at", THREE[:2])
def test_an_address_is_added_at_any_host_and_kept_by_all(at: str) -> None:
    site = Linked(*THREE)
    before = masters(site, "gamma")
    site.join(at, "delta")
    assert site.agree(*THREE, "delta") == "alpha"
    (roster,) = {node.roster for node in site.nodes.values()}
    assert [(each.name, each.slot) for each in roster] == [
        (name, slot) for slot, name in enumerate((*THREE, "delta"))
    ]
    assert masters(site, "gamma") == before


@pytest.mark.parametrize("names", [THREE[:1], THREE[:2], THREE])
def test_addresses_that_are_not_started_yet_cost_no_quorum(names: tuple[str, ...]) -> None:
    site = Linked(*names)
    before = [masters(site, name) for name in names]
    for number in range(5):
        assert site.add(names[-1], f"new{number}") == ""
    site.seconds(30)
    assert [masters(site, name) for name in names] == before
    assert all(site.view(name).has_quorum for name in names)


def test_a_single_host_grows() -> None:
    site = Linked("alpha")
    site.join("alpha", "beta")
    site.join("beta", "gamma")
    assert site.agree(*THREE) == "alpha"


def test_a_new_address_counts_for_the_quorum_once_it_runs() -> None:
    site = Linked(*THREE)
    for name in ("delta", "epsilon"):
        site.join("alpha", name)
    for name in ("gamma", "delta", "epsilon"):
        site.nodes[name].is_up = False
    site.seconds(10)
    assert site.view("alpha").master is None, "two of five"


@pytest.mark.parametrize("at", THREE)
def test_a_removed_address_is_listed_no_more_and_says_so(at: str) -> None:
    site = Linked(*THREE)
    assert site.remove(at, "gamma") == ""
    site.seconds(30)
    assert site.agree("alpha", "beta") == "alpha"
    assert of(PublishRemoval, site.nodes["beta"].outputs)
    assert site.view("gamma").master is None
    assert "gamma was removed from the cluster" in site.view("gamma").warnings[0]


def test_a_removed_host_never_leads_though_two_need_no_quorum() -> None:
    site = Linked("alpha", "beta")
    assert site.remove("alpha", "beta") == ""
    for _ in range(2):
        site.seconds(30)
        assert site.view("beta").master is None
        assert site.agree("alpha") == "alpha"
        site.start("beta")
    assert not of(RunLocal, site.nodes["beta"].outputs)


@pytest.mark.parametrize("names", [THREE[:2], THREE, (*THREE, "delta")])
@pytest.mark.parametrize("at", THREE[:2])
def test_the_master_removes_itself(names: tuple[str, ...], at: str) -> None:
    site = Linked(*names)
    assert site.remove(at, "alpha") == ""
    assert site.view("alpha").master != "alpha"
    site.seconds(10)
    assert site.agree(*names[1:]) == "beta"
    assert site.view("alpha").master is None


@pytest.mark.parametrize("after_s", [0, 30])
def test_an_address_that_is_added_again_has_its_old_place(after_s: int) -> None:
    site = Linked(*THREE)
    site.remove("alpha", "beta")
    site.join("alpha", "delta")
    site.seconds(after_s)
    assert site.add("gamma", "beta") == ""
    site.seconds(8)
    assert site.agree(*THREE, "delta") == "alpha"
    assert list(site.states("delta")) == [*THREE, "delta"]


def test_another_key_replaces_the_one_of_an_address() -> None:
    site = Linked(*THREE)
    assert site.add("beta", "gamma", key="another") == ""
    site.agree(*THREE)
    last: RosterChanged = of(RosterChanged, site.nodes["beta"].outputs)[-1]
    assert [each.key for each in last.changed if each.name == "gamma"] == ["another"]


def test_what_the_master_refuses() -> None:
    site = Linked(*THREE)
    assert "is already in use by the running host gamma (port 65001)" in site.add(
        "beta", "gamma", host="elsewhere"
    )
    assert "gamma already uses ports" in site.add("beta", "x", host="gamma", port=65001 + PORT_SPAN)
    only_new = Request("add_address", ("gamma",), argument=ONLY_NEW, entry=entry("gamma"))
    assert "the name gamma is already in use" in site.ask("beta", only_new)
    assert "is not a host of this cluster" in site.remove("beta", "nobody")
    run_web(site, "gamma")
    assert "shop:web may still be running on gamma" in site.remove("beta", "gamma")
    assert not any(of(RosterChanged, node.outputs) for node in site.nodes.values())
    assert "the last host" in Linked("alpha").remove("alpha", "alpha")


def test_only_directors_change_the_roster_and_none_of_them_is_removed() -> None:
    site = Linked(*THREE, directors=("alpha", "beta"))
    assert "cannot send commands" in site.add("gamma", "delta")
    assert "beta is a director" in site.remove("alpha", "beta")
    site.nodes["gamma"].is_up = False
    forged = [replace(entry(name, n), stamp=2**60) for n, name in enumerate((*THREE, "mallory"))]
    site.start("gamma", forged)
    site.seconds(5)
    assert list(site.states("alpha")) == list(THREE)


def test_a_lost_host_is_removed() -> None:
    site = Linked(*THREE)
    run_web(site, "gamma")
    site.nodes["gamma"].is_up = False
    assert "may still be running on gamma" in site.remove("alpha", "gamma")
    site.seconds(30)
    assert site.remove("beta", "gamma") == ""
    (warning,) = site.view("alpha").warnings
    assert warning.startswith("shop:web is STOPPED: its host gamma was lost")
    assert site.ask("alpha", Request("stop_process", ("shop:web",))) == ""
    site.agree("alpha", "beta")
    site.join("beta", "delta")
    site.agree("alpha", "beta", "delta")
    site.start("gamma")  # with the roster of before
    site.seconds(30)
    assert site.view("gamma").master is None


@pytest.mark.parametrize("is_restarted", [False, True])
def test_a_host_that_was_down_learns_of_the_changes(is_restarted: bool) -> None:
    site = Linked(*THREE, "delta")
    site.nodes["gamma"].is_up = False
    site.seconds(10)
    site.join("alpha", "epsilon")
    assert site.remove("alpha", "delta") == ""
    site.nodes["gamma"].is_up = True
    if is_restarted:
        site.start("gamma")
    site.seconds(10)
    assert site.agree(*THREE, "epsilon") == "alpha"
    assert site.nodes["gamma"].roster == site.nodes["alpha"].roster


def test_the_next_master_goes_on_with_the_roster() -> None:
    site = Linked(*THREE)
    site.join("alpha", "delta")
    site.nodes["alpha"].is_up = False
    site.seconds(10)
    site.join("delta", "epsilon")
    site.start("alpha")
    site.seconds(10)
    assert site.agree(*THREE, "delta", "epsilon") == "beta"


def test_a_host_that_has_lost_its_roster_gets_it_again() -> None:
    site = Linked(*THREE)
    site.remove("alpha", "beta")
    site.join("alpha", "delta")
    site.start("delta", [entry(name, n) for n, name in enumerate(("alpha", "gamma", "delta"))])
    site.seconds(10)
    assert site.agree("alpha", "gamma", "delta") == "alpha"
    assert site.nodes["delta"].roster == site.nodes["alpha"].roster


def test_a_star_gets_a_member_and_loses_one() -> None:
    site = Linked(*THREE, "m1", directors=THREE, is_star=True)
    site.join("beta", "m2")
    assert site.remove("gamma", "m1") == ""
    site.seconds(10)
    for name in THREE:
        assert site.states(name) == dict.fromkeys((*THREE, "m2"), "RUNNING")
        assert site.view(name).warnings == ()
    assert site.view("m2").master == "alpha"
    assert site.view("m1").master is None


def test_the_master_limits_arguments_once_the_site_has_several_machines() -> None:
    site = Linked("alpha")
    site.turn("alpha", ExtraArgsChanged(ExtraArgs.LOCAL))
    wanted = Request("start_process", ("shop:web",), argument="--more")
    assert "accepts extra arguments only on the host" in site.ask("alpha", wanted)


def test_registers_merge_to_the_same_in_any_order() -> None:
    one = replace(entry("beta", 1), stamp=5, by="alpha")
    written = (one, replace(one, by="gamma", removed=True), replace(one, stamp=4, key="old"))
    for order in permutations(written):
        roster = Roster("alpha", Digests())
        for register in order:
            roster.merge([register])
        assert roster.all() == (written[1],)


def test_the_master_of_a_hub_admits_all_new_members_in_one_change_and_follows_moves() -> None:
    options = CoreOptions(quorum=None, directors=("alpha",), topology=Topology.HUB)
    core = Core(["alpha"], "alpha", options, incarnation="1")
    core.handle(0, Started(roster=(entry("alpha"),)))
    core.handle(0, NatsLink(is_up=True))
    core.handle(0, tap().loaded())
    key = Key()

    def turn(now: float, input_: Input) -> list[Output]:
        outputs = core.handle(now, input_)
        for asked in (*of(ReadLease, outputs), *of(WriteLease, outputs)):
            outputs += turn(now, key.perform(asked))
        return outputs

    for now in range(1, 30):
        turn(now, LocalTick("alpha", now * 1000, now * 1000))
    assert core.view().master == "alpha"
    heartbeat = Heartbeat(1, SupvisorsState.INITIALIZATION)
    members = [f"m{number:02}" for number in range(50)]
    for name in (*members, "Alpha", "m" * 250):
        turn(29, HeartbeatReceived(name, 0, 0, "1", replace(heartbeat, endpoint=(name, 65001))))
    turn(29, HeartbeatReceived("nowhere", 0, 0, "1", heartbeat))
    (changed,) = of(RosterChanged, turn(30, LocalTick("alpha", 30_000, 30_000)))
    assert [each.name for each in changed.entries] == ["alpha", *members]
    assert sum("cannot join the cluster" in line for line in core.view().warnings) == 2
    assert core.view().master == "alpha"

    turn(30, HeartbeatReceived("m07", 0, 0, "2", replace(heartbeat, endpoint=("moved", 65011))))
    (changed,) = of(RosterChanged, turn(31, LocalTick("alpha", 31_000, 31_000)))
    assert [(e.name, e.host, e.port) for e in changed.changed] == [("m07", "moved", 65011)]
