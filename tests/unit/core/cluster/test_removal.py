"""The removal of hosts, their return, and fences that outlast both."""

from __future__ import annotations

import pytest

from supvisors.core.cluster.directors import Standing
from supvisors.core.protocol.inputs import RecoverQuorum, RemovalReported, SetFence
from supvisors.core.protocol.outputs import CutLink, RosterChanged, RunLocal
from supvisors.domain.model import ProcessState
from tests.support.core.commands import command_for
from tests.support.core.linked import LinkedCluster
from tests.support.core.notices import warned
from tests.support.core.stage import of

DIRECTORS = ("d1", "d2", "d3")


def star(*members: str) -> LinkedCluster:
    return LinkedCluster(
        *DIRECTORS, *members, directors=DIRECTORS, is_star=True, consoles=("desk",)
    )


def reports_removal(cluster: LinkedCluster, name: str) -> bool:
    return bool(warned(cluster.view(name), "host_removed"))


def remove(cluster: LinkedCluster, *names: str, argument: str = "") -> str:
    return cluster.ask("d2", command_for("remove_address", names, argument=argument))


def test_a_removed_member_reports_its_removal_until_it_is_added_again() -> None:
    cluster = star("m1", "m2")
    assert remove(cluster, "m1") == ""
    cluster.seconds(20)
    assert (reports_removal(cluster, "m1"), reports_removal(cluster, "m2")) == (True, False)
    assert cluster.add("d3", "m1") == ""
    cluster.seconds(8)
    assert cluster.view("m1").warnings == ()
    assert cluster.states("d1")["m1"] == "RUNNING"


def test_a_host_that_was_down_at_its_removal_does_not_elect_itself() -> None:
    cluster = LinkedCluster("alpha", "beta")
    cluster.nodes["beta"].is_up = False
    cluster.seconds(30)
    cluster.handle_input("alpha", RecoverQuorum())
    cluster.seconds(10)
    assert cluster.remove("alpha", "beta") == ""
    cluster.seconds(10)
    cluster.start("beta")
    cluster.handle_input("beta", RemovalReported("alpha"))
    cluster.seconds(30)
    assert reports_removal(cluster, "beta")
    assert cluster.view("beta").master is None
    assert not of(RunLocal, cluster.nodes["beta"].outputs)
    assert cluster.add("alpha", "beta") == ""
    cluster.seconds(10)
    cluster.agree("alpha", "beta")


def test_single_host_keeps_its_master_while_it_grows_to_three_and_shrinks_again() -> None:
    cluster = LinkedCluster("alpha")

    # A host is added some time before its supervisord starts.
    assert cluster.add("alpha", "beta") == ""
    cluster.seconds(30)
    assert (cluster.view("alpha").master, cluster.view("alpha").voters) == ("alpha", ("alpha",))

    cluster.start("beta", cluster.nodes["alpha"].roster)
    cluster.seconds(5)
    assert (cluster.view("alpha").quorum, cluster.view("alpha").voters) == (2, ("alpha", "beta"))

    cluster.join("alpha", "gamma")
    cluster.seconds(5)
    assert cluster.view("alpha").voters == ("alpha", "beta", "gamma")

    for name, voters in ("gamma", ("alpha", "beta")), ("beta", ("alpha",)):
        assert cluster.remove("alpha", name) == ""
        cluster.seconds(10)
        assert (cluster.view("alpha").master, cluster.view("alpha").voters) == ("alpha", voters)


def test_two_removed_hosts_that_return_together_both_report_their_removal() -> None:
    removed = ("m1", "m2")
    cluster = LinkedCluster(*DIRECTORS, *removed)
    for name in removed:
        cluster.nodes[name].is_up = False
    cluster.seconds(10)
    assert remove(cluster, *removed) == ""
    cluster.seconds(6)
    for name in removed:
        cluster.start(name)
        cluster.handle_input(name, RemovalReported("d1"))
    cluster.seconds(5)
    assert all(reports_removal(cluster, name) for name in removed)


def test_majority_that_was_removed_after_a_recovery_does_not_form_a_second_cluster() -> None:
    cluster = LinkedCluster(*DIRECTORS)
    removed = ("d2", "d3")
    for name in removed:
        cluster.nodes[name].is_up = False
    cluster.seconds(10)
    cluster.handle_input("d1", RecoverQuorum())
    cluster.seconds(10)
    assert cluster.ask("d1", command_for("remove_address", removed)) == ""
    cluster.seconds(10)
    for name in removed:
        cluster.start(name)
        cluster.handle_input(name, RemovalReported("d1"))
    for _ in range(30):
        cluster.seconds(1)
        assert [cluster.view(name).master for name in removed] == [None, None]
    assert all(reports_removal(cluster, name) for name in removed)


def test_master_stays_when_a_host_with_an_old_roster_reports_it_as_removed() -> None:
    cluster = LinkedCluster(*DIRECTORS)
    cluster.handle_input("d1", RemovalReported("d3"))
    assert cluster.agree(*DIRECTORS) == "d1"


@pytest.mark.slow
@pytest.mark.parametrize("is_star", [False, True])
def test_a_fence_survives_remove_and_add(is_star: bool) -> None:
    cluster = star("desk") if is_star else LinkedCluster(*DIRECTORS, "desk")
    cluster.handle_input("d1", SetFence("desk", fenced=True))
    cluster.seconds(2)
    assert remove(cluster, "desk") == ""
    cluster.start("d3")
    cluster.seconds(10)
    assert cluster.add("d2", "desk") == ""
    cluster.seconds(10)
    for name in DIRECTORS:
        assert cluster.states(name)["desk"] in ("ISOLATING", "ISOLATED")
        assert cluster.nodes[name].core.standing("desk") is Standing.FENCED
        links = [o for o in cluster.nodes[name].outputs if isinstance(o, CutLink | RosterChanged)]
        assert links[-1] == CutLink("desk")
    assert not reports_removal(cluster, "desk")
    cluster.handle_input("d1", SetFence("desk", fenced=False))
    cluster.seconds(10)
    assert all(cluster.states(name)["desk"] == "RUNNING" for name in DIRECTORS)


@pytest.mark.parametrize("standing", [Standing.REMOVED, Standing.FENCED])
def test_director_never_admits_a_console_that_was_removed_or_fenced_while_it_was_down(
    standing: Standing,
) -> None:
    cluster = star("desk")
    assert cluster.nodes["d3"].core.standing("desk") is Standing.ADMITTED
    cluster.nodes["d3"].is_up = False
    cluster.seconds(10)
    if standing is Standing.REMOVED:
        assert remove(cluster, "desk") == ""
    else:
        cluster.handle_input("d1", SetFence("desk", fenced=True))
    cluster.start("d3")
    for _ in range(5):
        assert cluster.nodes["d3"].core.standing("desk") is not Standing.ADMITTED
        cluster.seconds(1)
    assert cluster.nodes["d3"].core.standing("desk") is standing


@pytest.mark.slow
def test_dead_members_are_removed_in_one_change_or_not_at_all() -> None:
    cluster = star("m1", "m2", "alive", "fenced")
    cluster.handle_input(
        "m1", cluster.nodes["m1"].tap.change("shop", "web", ProcessState.RUNNING, pid=7)
    )
    cluster.seconds(2)
    assert "shop:web may still be running on m1" in remove(cluster, "m2", "m1")
    cluster.handle_input("d1", SetFence("fenced", fenced=True))
    cluster.nodes["m1"].is_up = False
    cluster.seconds(20)
    cluster.nodes["m2"].is_up = False
    cluster.seconds(20)
    previews = cluster.nodes["d2"].core.preview_removal(["m1", "m2", "alive", "fenced"])
    assert [each.is_dead for each in previews] == [True, True, False, False]
    assert [round(each.silent_s) for each in previews[:3]] == [40, 20, 0]
    for name in ("alive", "fenced"):
        assert "not known to be dead" in remove(cluster, "m1", name, argument="dead")
    assert "d3 is a director" in remove(cluster, "m1", "d3")
    assert not of(RosterChanged, cluster.nodes["d1"].outputs)
    assert remove(cluster, "m1", "m2", argument="dead") == ""
    assert len(of(RosterChanged, cluster.nodes["d1"].outputs)) == 1
    assert list(cluster.states("d3")) == [*DIRECTORS, "alive", "fenced"]


def test_host_removal_is_rejected_if_too_few_hosts_would_remain_for_a_quorum() -> None:
    cluster = LinkedCluster(*DIRECTORS)
    assert "too few running hosts" in remove(cluster, "d2", "d3")
    cluster.nodes["d3"].is_up = False
    cluster.seconds(20)
    assert "too few running hosts" in remove(cluster, "d2")
    assert remove(cluster, "d3") == ""
    cluster.agree("d1", "d2")


@pytest.mark.parametrize(
    ("name", "similar"),
    [("D1", "d1"), ("dl", "d1"), ("Desk", "desk"), ("desk.", "desk"), ("web_1O", "web-10")],
)
def test_new_host_name_is_rejected_if_it_resembles_an_existing_one(name: str, similar: str) -> None:
    cluster = star("web-10")
    assert f"could be confused with {similar}" in cluster.add("d1", name)
    assert cluster.add("d1", "desk") == ""
