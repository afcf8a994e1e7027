"""Groups that go and come: what an update or a reload has ended starts again, and nothing else."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.view import Wanted
from supvisors.model import (
    BY_COMMAND,
    BY_RELOAD,
    ApplicationRule,
    ApplicationStatus,
    ProcessInfo,
    ProcessRule,
    RunningFailureStrategy,
)
from supvisors.model import ProcessState as S
from tests.core.managed import Managed, ranks
from tests.core.stage import LOCAL
from tests.core.taps import bodies

BOTH = pytest.mark.parametrize("host", [LOCAL, "beta"])
SHOP = {
    "shop:load": ProcessRule(required=True, start_sequence=1, wait_exit=True),
    "shop:db": ProcessRule(required=True, start_sequence=2),
}


def stop(it: Managed, host: str, group: str = "shop") -> list[str]:
    """Let Supervisor stop a group; return the names of what ran."""
    known = list(it.taps[host].known.values())
    ran = [i.name for i in known if i.group == group and i.state is S.RUNNING]
    for name in ran:
        it.tell(f"{group}:{name}", host, S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    return ran


def reload(it: Managed, host: str) -> None:
    """Let a supervisord reload under an agent that lives on."""
    known = list(it.taps[host].known.values())
    it.hear(host, it.taps[host].leaving("reload"))
    for info in known:
        if info.state is S.RUNNING:
            it.tell(info.namespec, host, S.STOPPING, S.STOPPED, cause=BY_RELOAD)
    it.hear(host, it.taps[host].reset([ProcessInfo(i.group, i.name, S.STOPPED) for i in known]))


def shop(host: str, **kwargs: object) -> Managed:
    """Return a site whose application runs on a host, loaded."""
    rules = {name: replace(rule, addresses=(host, "gamma")) for name, rule in SHOP.items()}
    it = Managed(rules, **kwargs)  # type: ignore[arg-type]
    it.answers["shop:load"] = (S.STARTING, S.RUNNING, S.EXITED)
    assert it.obey() == [f"start shop:load at {host}", f"start shop:db at {host}"]
    return it


@BOTH
def test_what_an_operator_stopped_is_not_started_when_its_group_goes(host: str) -> None:
    it = shop(host)
    stop(it, host)
    it.seconds(5)
    it.hear(host, it.taps[host].remove("shop"))
    it.seconds(10)
    assert it.pending() == []
    infos = [ProcessInfo("shop", name, S.STOPPED) for name in ("load", "db")]
    it.hear(host, it.taps[host].add("shop", infos))
    it.seconds(10)
    assert it.pending() == [], "nor when it comes again"


@BOTH
def test_an_application_that_is_updated_starts_as_a_whole_in_order(host: str) -> None:
    it = shop(host)
    it.update(host, ["load", "db"])
    it.seconds(1)
    assert it.obey() == [f"start shop:load at {host}", f"start shop:db at {host}"]
    assert not it.application("shop").major_failure
    it.seconds(10)
    assert it.pending() == []


@BOTH
def test_so_does_one_whose_supervisord_reloads(host: str) -> None:
    it = shop(host)
    reload(it, host)
    it.seconds(3)
    assert it.obey() == [f"start shop:load at {host}", f"start shop:db at {host}"]


def test_an_update_where_nothing_of_it_runs_starts_nothing() -> None:
    it = shop("beta")
    it.update("gamma", ["load", "db"])
    it.seconds(10)
    assert it.pending() == []


@BOTH
def test_what_has_run_elsewhere_starts_again_where_it_was_updated(host: str) -> None:
    it = Managed(ranks(web=1, db=1))
    it.obey()
    other = "gamma"
    for address, states in ((LOCAL, (S.STOPPING, S.STOPPED)), (other, (S.STARTING, S.RUNNING))):
        it.tell("shop:web", address, *states, cause=BY_COMMAND)
    if host != LOCAL:
        other = host
        it.tell("shop:web", "gamma", S.STOPPING, S.STOPPED, cause=BY_COMMAND)
        it.tell("shop:web", host, S.STARTING, S.RUNNING, cause=BY_COMMAND)
    it.update(other, ["web", "db"])
    it.seconds(1)
    assert it.obey() == [f"start shop:web at {other}"]


def test_a_group_that_is_gone_for_good_starts_elsewhere() -> None:
    it = shop("beta")
    it.remove_group("beta")
    it.seconds(2)
    assert it.pending() == [], "it may come back"
    it.seconds(3)
    assert it.obey() == ["start shop:load at gamma", "start shop:db at gamma"]


def test_a_group_that_comes_back_with_other_programs() -> None:
    it = shop("beta", only={"shop:db": ["beta"]})
    it.update("beta", ["load"])
    it.seconds(10)
    assert it.pending() == [], "the only program that ran is no more"


def test_what_an_operator_started_without_a_rank_starts_again() -> None:
    it = Managed({"shop:web": ProcessRule(addresses=("beta",))})
    it.ask_master("start_process", "shop:web")
    it.obey()
    it.update("beta", ["web"])
    it.seconds(1)
    assert it.obey() == ["start shop:web at beta"]


def test_what_had_crashed_for_good_begins_anew() -> None:
    rule = ProcessRule(start_sequence=1, running_failure_strategy=RunningFailureStrategy.CONTINUE)
    it = Managed({"shop:web": rule, "shop:db": rule})
    it.obey()
    it.tell("shop:web", LOCAL, S.EXITED, expected=False)
    it.seconds(10)
    assert it.pending() == []
    reload(it, LOCAL)
    it.seconds(3)
    assert it.obey() == ["start shop:db at alpha", "start shop:web at alpha"]


def test_what_is_disabled_stays_down_until_it_is_enabled() -> None:
    it = shop("beta")
    it.wish("disabled", "shop:db")
    it.update("beta", ["load", "db"])
    it.seconds(5)
    assert it.pending() == []
    it.wish("auto", "shop:db")
    it.seconds(1)
    assert it.obey() == ["start shop:load at beta", "start shop:db at beta"]


def test_what_was_updated_on_a_drained_host_starts_elsewhere() -> None:
    it = shop("beta")
    it.remove_group("beta")
    it.wish("drained", "beta")
    infos = [ProcessInfo("shop", name, S.STOPPED) for name in ("load", "db")]
    it.hear("beta", it.taps["beta"].add("shop", infos))
    it.seconds(1)
    assert it.obey() == ["start shop:load at gamma", "start shop:db at gamma"]


def test_an_update_that_the_agent_of_its_host_slept_through() -> None:
    it = shop("beta")
    beta = it.peers["beta"]
    infos = [ProcessInfo("shop", name, S.STOPPED) for name in ("load", "db")]
    beta.tap.remove("shop")
    beta.tap.add("shop", infos)
    beta.boot = "2"
    it.seconds(1)
    it.turn(beta.fetched())
    it.seconds(2)
    assert it.obey() == ["start shop:load at beta", "start shop:db at beta"]


def test_a_loader_that_is_done_fails_nothing_when_its_host_has_forgotten_it() -> None:
    homes = {"shop:load": LOCAL, "shop:db": "beta"}
    rules = {name: replace(rule, addresses=(homes[name],)) for name, rule in SHOP.items()}
    it = Managed(rules)
    it.answers["shop:load"] = (S.STARTING, S.RUNNING, S.EXITED)
    it.obey()
    it.forget()
    reload(it, LOCAL)
    it.seconds(5)
    assert (it.pending(), it.status("shop:load").state) == ([], S.STOPPED)
    assert not any(b.major_failure for b in bodies(it.outputs) if isinstance(b, ApplicationStatus))
    assert it.core.view().warnings == ()
    it.wish("stopped", "shop:load")
    it.seconds(1)
    assert it.application("shop").major_failure


@BOTH
def test_a_loader_that_has_run_since_is_not_run_again_for_what_was_disabled(host: str) -> None:
    rules = {**SHOP, "shop:web": ProcessRule(required=True, start_sequence=3)}
    it = Managed({name: replace(r, addresses=(host, "gamma")) for name, r in rules.items()})
    it.answers["shop:load"] = (S.STARTING, S.RUNNING, S.EXITED)
    it.obey()
    it.wish("disabled", "shop:db")
    it.update(host, ["load", "db", "web"])
    it.seconds(3)
    assert it.obey() == [f"start shop:load at {host}"]
    it.wish("auto", "shop:db")
    it.seconds(3)
    assert it.obey() == [f"start shop:db at {host}", f"start shop:web at {host}"]
    it.update(host, ["load", "db", "web"])
    it.seconds(3)
    assert it.obey()[0] == f"start shop:load at {host}", "it is a new group"


def test_an_update_does_not_wait_for_the_loader_of_another_application() -> None:
    rules = {
        "shop:web": ProcessRule(start_sequence=1),
        "depot:load": ProcessRule(start_sequence=1, wait_exit=True),
    }
    it = Managed(rules, {"depot": ApplicationRule(2), "shop": ApplicationRule(1)})
    it.answers["depot:load"] = (S.STARTING, S.RUNNING)
    assert it.obey() == ["start shop:web at alpha", "start depot:load at alpha"]
    it.update(LOCAL, ["web"])
    it.seconds(3)
    assert it.obey() == ["start shop:web at alpha"]


@pytest.mark.parametrize(("rank", "waits"), [(3, True), (1, False)])
def test_what_is_updated_waits_for_an_earlier_rank_of_its_application(
    rank: int, waits: bool
) -> None:
    rules = {
        "shop:slow": ProcessRule(start_sequence=2, addresses=("gamma",)),
        "shop:web": ProcessRule(start_sequence=rank, addresses=("beta",)),
    }
    it = Managed(rules, only={"shop:slow": ["gamma"], "shop:web": ["beta"]}, waits=True)
    it.taps["beta"].change("shop", "web", S.RUNNING, wall_ns=1)
    it.answers["shop:slow"] = (S.STARTING,)
    it.meet()
    assert it.obey() == ["start shop:slow at gamma"]
    it.update("beta", ["web"])
    assert it.live(2) == ([] if waits else ["start shop:web at beta"])
    it.tell("shop:slow", "gamma", S.RUNNING)
    assert it.live(2) == (["start shop:web at beta"] if waits else [])


@pytest.mark.parametrize(("state", "starts"), [(S.RUNNING, 1), (S.EXITED, 0)])
def test_a_start_by_hand_is_made_again_when_its_host_is_back_before_a_verdict(
    state: S, starts: int
) -> None:
    it = Managed({"shop:web": ProcessRule()})
    it.tell("shop:web", "beta", S.STARTING, S.RUNNING, state, cause=BY_COMMAND)
    it.come_back("beta")
    assert it.live(10) == ["start shop:web at beta"] * starts


def test_so_is_a_second_copy_that_has_outlived_the_one_of_the_rules() -> None:
    it = Managed({"shop:web": ProcessRule(start_sequence=1)})
    assert it.live(2) == ["start shop:web at alpha"]
    it.tell("shop:web", "beta", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    it.tell("shop:web", "alpha", S.EXITED, expected=False)
    assert it.live(2) == []
    it.come_back("beta")
    assert it.live(10) == ["start shop:web at beta"]


@pytest.mark.parametrize("wanted", ["stopped", "disabled"])
@pytest.mark.parametrize("is_before", [True, False])
def test_an_update_keeps_the_command_that_it_crosses(wanted: Wanted, is_before: bool) -> None:
    it = shop("beta")
    if is_before:
        it.wish(wanted, "shop:db")
    it.remove_group("beta")
    if not is_before:
        it.wish(wanted, "shop:db")
    infos = [ProcessInfo("shop", name, S.STOPPED) for name in ("load", "db")]
    it.hear("beta", it.taps["beta"].add("shop", infos))
    assert [order for order in it.live(10) if order.startswith("start")] == []
