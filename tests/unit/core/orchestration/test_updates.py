"""Tests that only the programs that an update or a reload stopped are started again."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.view import IntentState
from supvisors.domain.model import (
    ApplicationRule,
    ApplicationStatus,
    ProcessInfo,
    ProcessRule,
    RunningFailureStrategy,
)
from supvisors.domain.model import ProcessState as S
from supvisors.domain.runs import BY_COMMAND, BY_RELOAD
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.stage import LOCAL
from tests.support.core.taps import bodies

BOTH = pytest.mark.parametrize("host", [LOCAL, "beta"])
SHOP = {
    "shop:load": ProcessRule(required=True, start_sequence=1, wait_exit=True),
    "shop:db": ProcessRule(required=True, start_sequence=2),
}


def stop(it: ManagedCluster, host: str, group: str = "shop") -> list[str]:
    """Stop a group through Supervisor; return the names of the processes that were running."""
    known = list(it.taps[host].known.values())
    ran = [i.name for i in known if i.group == group and i.state is S.RUNNING]
    for name in ran:
        it.report_states(f"{group}:{name}", host, S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    return ran


def reload(it: ManagedCluster, host: str) -> None:
    """Reload a supervisord while its agent keeps running."""
    known = list(it.taps[host].known.values())
    it.deliver(host, it.taps[host].leaving("reload"))
    for info in known:
        if info.state is S.RUNNING:
            it.report_states(info.namespec, host, S.STOPPING, S.STOPPED, cause=BY_RELOAD)
    it.deliver(host, it.taps[host].reset([ProcessInfo(i.group, i.name, S.STOPPED) for i in known]))


def shop(host: str, **kwargs: object) -> ManagedCluster:
    """Return a cluster where shop runs on `host` and its init job has completed."""
    rules = {name: replace(rule, addresses=(host, "gamma")) for name, rule in SHOP.items()}
    it = ManagedCluster(rules, **kwargs)  # type: ignore[arg-type]
    it.answers["shop:load"] = (S.STARTING, S.RUNNING, S.EXITED)
    assert it.execute_all() == [f"start shop:load at {host}", f"start shop:db at {host}"]
    return it


@BOTH
def test_stopped_program_stays_stopped_when_its_group_is_removed_and_added(host: str) -> None:
    it = shop(host)
    stop(it, host)
    it.seconds(5)
    it.deliver(host, it.taps[host].remove("shop"))
    it.seconds(10)
    assert it.pending() == []
    infos = [ProcessInfo("shop", name, S.STOPPED) for name in ("load", "db")]
    it.deliver(host, it.taps[host].add("shop", infos))
    it.seconds(10)
    assert it.pending() == [], "nor when it comes again"


@BOTH
def test_an_application_that_is_updated_starts_as_a_whole_in_order(host: str) -> None:
    it = shop(host)
    it.update(host, ["load", "db"])
    it.seconds(1)
    assert it.execute_all() == [f"start shop:load at {host}", f"start shop:db at {host}"]
    assert not it.application("shop").major_failure
    it.seconds(10)
    assert it.pending() == []


@BOTH
def test_application_starts_again_in_order_after_a_supervisord_reload(host: str) -> None:
    it = shop(host)
    reload(it, host)
    it.seconds(3)
    assert it.execute_all() == [f"start shop:load at {host}", f"start shop:db at {host}"]


def test_update_on_a_host_that_does_not_run_the_application_starts_nothing() -> None:
    it = shop("beta")
    it.update("gamma", ["load", "db"])
    it.seconds(10)
    assert it.pending() == []


@BOTH
def test_updated_program_restarts_on_the_host_where_it_last_ran(host: str) -> None:
    it = ManagedCluster(ranks(web=1, db=1))
    it.execute_all()
    other = "gamma"
    for address, states in ((LOCAL, (S.STOPPING, S.STOPPED)), (other, (S.STARTING, S.RUNNING))):
        it.report_states("shop:web", address, *states, cause=BY_COMMAND)
    if host != LOCAL:
        other = host
        it.report_states("shop:web", "gamma", S.STOPPING, S.STOPPED, cause=BY_COMMAND)
        it.report_states("shop:web", host, S.STARTING, S.RUNNING, cause=BY_COMMAND)
    it.update(other, ["web", "db"])
    it.seconds(1)
    assert it.execute_all() == [f"start shop:web at {other}"]


def test_removed_group_starts_on_another_host_after_a_delay() -> None:
    it = shop("beta")
    it.remove_group("beta")
    it.seconds(2)
    assert it.pending() == [], "it may come back"
    it.seconds(3)
    assert it.execute_all() == ["start shop:load at gamma", "start shop:db at gamma"]


def test_update_that_drops_the_only_running_program_starts_nothing() -> None:
    it = shop("beta", only={"shop:db": ["beta"]})
    it.update("beta", ["load"])
    it.seconds(10)
    assert it.pending() == [], "the only program that ran is no more"


def test_manually_started_on_demand_program_restarts_after_an_update() -> None:
    it = ManagedCluster({"shop:web": ProcessRule(addresses=("beta",))})
    it.ask_master("start_process", "shop:web")
    it.execute_all()
    it.update("beta", ["web"])
    it.seconds(1)
    assert it.execute_all() == ["start shop:web at beta"]


def test_crashed_program_starts_again_after_a_reload() -> None:
    rule = ProcessRule(start_sequence=1, running_failure_strategy=RunningFailureStrategy.CONTINUE)
    it = ManagedCluster({"shop:web": rule, "shop:db": rule})
    it.execute_all()
    it.report_states("shop:web", LOCAL, S.EXITED, expected=False)
    it.seconds(10)
    assert it.pending() == []
    reload(it, LOCAL)
    it.seconds(3)
    assert it.execute_all() == ["start shop:db at alpha", "start shop:web at alpha"]


def test_disabled_program_stays_down_after_an_update_until_it_is_enabled() -> None:
    it = shop("beta")
    it.set_intent("disabled", "shop:db")
    it.update("beta", ["load", "db"])
    it.seconds(5)
    assert it.pending() == []
    it.set_intent("auto", "shop:db")
    it.seconds(1)
    assert it.execute_all() == ["start shop:load at beta", "start shop:db at beta"]


def test_program_updated_on_a_drained_host_starts_elsewhere() -> None:
    it = shop("beta")
    it.remove_group("beta")
    it.set_intent("drained", "beta")
    infos = [ProcessInfo("shop", name, S.STOPPED) for name in ("load", "db")]
    it.deliver("beta", it.taps["beta"].add("shop", infos))
    it.seconds(1)
    assert it.execute_all() == ["start shop:load at gamma", "start shop:db at gamma"]


def test_update_while_the_agent_was_down_still_restarts_the_programs() -> None:
    it = shop("beta")
    beta = it.peers["beta"]
    infos = [ProcessInfo("shop", name, S.STOPPED) for name in ("load", "db")]
    beta.tap.remove("shop")
    beta.tap.add("shop", infos)
    beta.boot = "2"
    it.seconds(1)
    it.handle_input(beta.fetched())
    it.seconds(2)
    assert it.execute_all() == ["start shop:load at beta", "start shop:db at beta"]


def test_completed_init_job_is_not_a_failure_after_a_reload() -> None:
    homes = {"shop:load": LOCAL, "shop:db": "beta"}
    rules = {name: replace(rule, addresses=(homes[name],)) for name, rule in SHOP.items()}
    it = ManagedCluster(rules)
    it.answers["shop:load"] = (S.STARTING, S.RUNNING, S.EXITED)
    it.execute_all()
    it.forget()
    reload(it, LOCAL)
    it.seconds(5)
    assert (it.pending(), it.status("shop:load").state) == ([], S.STOPPED)
    assert not any(b.major_failure for b in bodies(it.outputs) if isinstance(b, ApplicationStatus))
    assert it.core.view().warnings == ()
    it.set_intent("stopped", "shop:load")
    it.seconds(1)
    assert it.application("shop").major_failure


@BOTH
def test_enable_does_not_rerun_an_init_job_that_completed_after_the_update(host: str) -> None:
    rules = {**SHOP, "shop:web": ProcessRule(required=True, start_sequence=3)}
    it = ManagedCluster({name: replace(r, addresses=(host, "gamma")) for name, r in rules.items()})
    it.answers["shop:load"] = (S.STARTING, S.RUNNING, S.EXITED)
    it.execute_all()
    it.set_intent("disabled", "shop:db")
    it.update(host, ["load", "db", "web"])
    it.seconds(3)
    assert it.execute_all() == [f"start shop:load at {host}"]
    it.set_intent("auto", "shop:db")
    it.seconds(3)
    assert it.execute_all() == [f"start shop:db at {host}", f"start shop:web at {host}"]
    it.update(host, ["load", "db", "web"])
    it.seconds(3)
    assert it.execute_all()[0] == f"start shop:load at {host}", "it is a new group"


def test_update_does_not_wait_for_the_init_job_of_another_application() -> None:
    rules = {
        "shop:web": ProcessRule(start_sequence=1),
        "depot:load": ProcessRule(start_sequence=1, wait_exit=True),
    }
    it = ManagedCluster(rules, {"depot": ApplicationRule(2), "shop": ApplicationRule(1)})
    it.answers["depot:load"] = (S.STARTING, S.RUNNING)
    assert it.execute_all() == ["start shop:web at alpha", "start depot:load at alpha"]
    it.update(LOCAL, ["web"])
    it.seconds(3)
    assert it.execute_all() == ["start shop:web at alpha"]


@pytest.mark.parametrize(("rank", "waits"), [(3, True), (1, False)])
def test_updated_program_waits_for_earlier_programs_of_its_application(
    rank: int, waits: bool
) -> None:
    rules = {
        "shop:slow": ProcessRule(start_sequence=2, addresses=("gamma",)),
        "shop:web": ProcessRule(start_sequence=rank, addresses=("beta",)),
    }
    it = ManagedCluster(rules, only={"shop:slow": ["gamma"], "shop:web": ["beta"]}, waits=True)
    it.taps["beta"].change("shop", "web", S.RUNNING, wall_ns=1)
    it.answers["shop:slow"] = (S.STARTING,)
    it.meet()
    assert it.execute_all() == ["start shop:slow at gamma"]
    it.update("beta", ["web"])
    assert it.run_for(2) == ([] if waits else ["start shop:web at beta"])
    it.report_states("shop:slow", "gamma", S.RUNNING)
    assert it.run_for(2) == (["start shop:web at beta"] if waits else [])


@pytest.mark.parametrize(("state", "starts"), [(S.RUNNING, 1), (S.EXITED, 0)])
def test_manually_started_program_restarts_after_a_quick_host_reboot(state: S, starts: int) -> None:
    it = ManagedCluster({"shop:web": ProcessRule()})
    it.report_states("shop:web", "beta", S.STARTING, S.RUNNING, state, cause=BY_COMMAND)
    it.come_back("beta")
    assert it.run_for(10) == ["start shop:web at beta"] * starts


def test_surviving_manual_copy_restarts_after_a_quick_host_reboot() -> None:
    it = ManagedCluster({"shop:web": ProcessRule(start_sequence=1)})
    assert it.run_for(2) == ["start shop:web at alpha"]
    it.report_states("shop:web", "beta", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    it.report_states("shop:web", "alpha", S.EXITED, expected=False)
    assert it.run_for(2) == []
    it.come_back("beta")
    assert it.run_for(10) == ["start shop:web at beta"]


@pytest.mark.parametrize("wanted", ["stopped", "disabled"])
@pytest.mark.parametrize("is_before", [True, False])
def test_stop_or_disable_that_overlaps_an_update_still_applies(
    wanted: IntentState, is_before: bool
) -> None:
    it = shop("beta")
    if is_before:
        it.set_intent(wanted, "shop:db")
    it.remove_group("beta")
    if not is_before:
        it.set_intent(wanted, "shop:db")
    infos = [ProcessInfo("shop", name, S.STOPPED) for name in ("load", "db")]
    it.deliver("beta", it.taps["beta"].add("shop", infos))
    assert [order for order in it.run_for(10) if order.startswith("start")] == []
