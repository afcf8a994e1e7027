"""Tests that only the programs that an update or a reload stopped are started again."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.view import IntentState
from supvisors.domain.model import ApplicationStatus
from supvisors.domain.model import ProcessState as S
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import ApplicationRule, ProcessRule, RunningFailureStrategy
from supvisors.domain.runs import BY_COMMAND, BY_RELOAD
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.stage import LOCAL
from tests.support.core.taps import bodies

BOTH = pytest.mark.parametrize("host", [LOCAL, "beta"])
SHOP = {
    "shop:load": ProcessRule(required=True, start_sequence=1, wait_exit=True),
    "shop:db": ProcessRule(required=True, start_sequence=2),
}


def stop(cluster: ManagedCluster, host: str, group: str = "shop") -> list[str]:
    """Stop a group through Supervisor; return the names of the processes that were running."""
    known = list(cluster.taps[host].known.values())
    ran = [i.name for i in known if i.group == group and i.state is S.RUNNING]
    for name in ran:
        cluster.report_states(f"{group}:{name}", host, S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    return ran


def reload(cluster: ManagedCluster, host: str) -> None:
    """Reload a supervisord while its agent keeps running."""
    known = list(cluster.taps[host].known.values())
    cluster.deliver(host, cluster.taps[host].leaving("reload"))
    for info in known:
        if info.state is S.RUNNING:
            cluster.report_states(info.namespec, host, S.STOPPING, S.STOPPED, cause=BY_RELOAD)
    cluster.deliver(
        host, cluster.taps[host].reset([ProcessInfo(i.group, i.name, S.STOPPED) for i in known])
    )


def shop(host: str, **kwargs: object) -> ManagedCluster:
    """Return a cluster where shop runs on `host` and its init job has completed."""
    rules = {name: replace(rule, addresses=(host, "gamma")) for name, rule in SHOP.items()}
    cluster = ManagedCluster(rules, **kwargs)  # type: ignore[arg-type]
    cluster.answers["shop:load"] = (S.STARTING, S.RUNNING, S.EXITED)
    assert cluster.execute_all() == [f"start shop:load at {host}", f"start shop:db at {host}"]
    return cluster


@BOTH
def test_stopped_program_stays_stopped_when_its_group_is_removed_and_added(host: str) -> None:
    cluster = shop(host)
    stop(cluster, host)
    cluster.seconds(5)
    cluster.deliver(host, cluster.taps[host].remove("shop"))
    cluster.seconds(10)
    assert cluster.pending() == []
    infos = [ProcessInfo("shop", name, S.STOPPED) for name in ("load", "db")]
    cluster.deliver(host, cluster.taps[host].add("shop", infos))
    cluster.seconds(10)
    assert cluster.pending() == [], "nor when it comes again"


@BOTH
def test_an_application_that_is_updated_starts_as_a_whole_in_order(host: str) -> None:
    cluster = shop(host)
    cluster.update(host, ["load", "db"])
    cluster.seconds(1)
    assert cluster.execute_all() == [f"start shop:load at {host}", f"start shop:db at {host}"]
    assert not cluster.application("shop").major_failure
    cluster.seconds(10)
    assert cluster.pending() == []


@BOTH
def test_application_starts_again_in_order_after_a_supervisord_reload(host: str) -> None:
    cluster = shop(host)
    reload(cluster, host)
    cluster.seconds(3)
    assert cluster.execute_all() == [f"start shop:load at {host}", f"start shop:db at {host}"]


def test_update_on_a_host_that_does_not_run_the_application_starts_nothing() -> None:
    cluster = shop("beta")
    cluster.update("gamma", ["load", "db"])
    cluster.seconds(10)
    assert cluster.pending() == []


@BOTH
def test_updated_program_restarts_on_the_host_where_it_last_ran(host: str) -> None:
    cluster = ManagedCluster(ranks(web=1, db=1))
    cluster.execute_all()
    other = "gamma"
    for address, states in ((LOCAL, (S.STOPPING, S.STOPPED)), (other, (S.STARTING, S.RUNNING))):
        cluster.report_states("shop:web", address, *states, cause=BY_COMMAND)
    if host != LOCAL:
        other = host
        cluster.report_states("shop:web", "gamma", S.STOPPING, S.STOPPED, cause=BY_COMMAND)
        cluster.report_states("shop:web", host, S.STARTING, S.RUNNING, cause=BY_COMMAND)
    cluster.update(other, ["web", "db"])
    cluster.seconds(1)
    assert cluster.execute_all() == [f"start shop:web at {other}"]


def test_removed_group_starts_on_another_host_after_a_delay() -> None:
    cluster = shop("beta")
    cluster.remove_group("beta")
    cluster.seconds(2)
    assert cluster.pending() == [], "it may come back"
    cluster.seconds(3)
    assert cluster.execute_all() == ["start shop:load at gamma", "start shop:db at gamma"]


def test_update_that_drops_the_only_running_program_starts_nothing() -> None:
    cluster = shop("beta", only={"shop:db": ["beta"]})
    cluster.update("beta", ["load"])
    cluster.seconds(10)
    assert cluster.pending() == [], "the only program that ran is no more"


def test_manually_started_on_demand_program_restarts_after_an_update() -> None:
    cluster = ManagedCluster({"shop:web": ProcessRule(addresses=("beta",))})
    cluster.ask_master("start_process", "shop:web")
    cluster.execute_all()
    cluster.update("beta", ["web"])
    cluster.seconds(1)
    assert cluster.execute_all() == ["start shop:web at beta"]


def test_crashed_program_starts_again_after_a_reload() -> None:
    rule = ProcessRule(start_sequence=1, running_failure_strategy=RunningFailureStrategy.CONTINUE)
    cluster = ManagedCluster({"shop:web": rule, "shop:db": rule})
    cluster.execute_all()
    cluster.report_states("shop:web", LOCAL, S.EXITED, expected=False)
    cluster.seconds(10)
    assert cluster.pending() == []
    reload(cluster, LOCAL)
    cluster.seconds(3)
    assert cluster.execute_all() == ["start shop:db at alpha", "start shop:web at alpha"]


def test_disabled_program_stays_down_after_an_update_until_it_is_enabled() -> None:
    cluster = shop("beta")
    cluster.set_intent("disabled", "shop:db")
    cluster.update("beta", ["load", "db"])
    cluster.seconds(5)
    assert cluster.pending() == []
    cluster.set_intent("auto", "shop:db")
    cluster.seconds(1)
    assert cluster.execute_all() == ["start shop:load at beta", "start shop:db at beta"]


def test_program_updated_on_a_drained_host_starts_elsewhere() -> None:
    cluster = shop("beta")
    cluster.remove_group("beta")
    cluster.set_intent("drained", "beta")
    infos = [ProcessInfo("shop", name, S.STOPPED) for name in ("load", "db")]
    cluster.deliver("beta", cluster.taps["beta"].add("shop", infos))
    cluster.seconds(1)
    assert cluster.execute_all() == ["start shop:load at gamma", "start shop:db at gamma"]


def test_update_while_the_agent_was_down_still_restarts_the_programs() -> None:
    cluster = shop("beta")
    beta = cluster.peers["beta"]
    infos = [ProcessInfo("shop", name, S.STOPPED) for name in ("load", "db")]
    beta.tap.remove("shop")
    beta.tap.add("shop", infos)
    beta.boot = "2"
    cluster.seconds(1)
    cluster.handle_input(beta.fetched())
    cluster.seconds(2)
    assert cluster.execute_all() == ["start shop:load at beta", "start shop:db at beta"]


def test_completed_init_job_is_not_a_failure_after_a_reload() -> None:
    homes = {"shop:load": LOCAL, "shop:db": "beta"}
    rules = {name: replace(rule, addresses=(homes[name],)) for name, rule in SHOP.items()}
    cluster = ManagedCluster(rules)
    cluster.answers["shop:load"] = (S.STARTING, S.RUNNING, S.EXITED)
    cluster.execute_all()
    cluster.forget()
    reload(cluster, LOCAL)
    cluster.seconds(5)
    assert (cluster.pending(), cluster.status("shop:load").state) == ([], S.STOPPED)
    assert not any(
        b.major_failure for b in bodies(cluster.outputs) if isinstance(b, ApplicationStatus)
    )
    assert cluster.core.view().warnings == ()
    cluster.set_intent("stopped", "shop:load")
    cluster.seconds(1)
    assert cluster.application("shop").major_failure


@BOTH
def test_enable_does_not_rerun_an_init_job_that_completed_after_the_update(host: str) -> None:
    rules = {**SHOP, "shop:web": ProcessRule(required=True, start_sequence=3)}
    cluster = ManagedCluster(
        {name: replace(r, addresses=(host, "gamma")) for name, r in rules.items()}
    )
    cluster.answers["shop:load"] = (S.STARTING, S.RUNNING, S.EXITED)
    cluster.execute_all()
    cluster.set_intent("disabled", "shop:db")
    cluster.update(host, ["load", "db", "web"])
    cluster.seconds(3)
    assert cluster.execute_all() == [f"start shop:load at {host}"]
    cluster.set_intent("auto", "shop:db")
    cluster.seconds(3)
    assert cluster.execute_all() == [f"start shop:db at {host}", f"start shop:web at {host}"]
    cluster.update(host, ["load", "db", "web"])
    cluster.seconds(3)
    assert cluster.execute_all()[0] == f"start shop:load at {host}", "it is a new group"


def test_update_does_not_wait_for_the_init_job_of_another_application() -> None:
    rules = {
        "shop:web": ProcessRule(start_sequence=1),
        "depot:load": ProcessRule(start_sequence=1, wait_exit=True),
    }
    cluster = ManagedCluster(rules, {"depot": ApplicationRule(2), "shop": ApplicationRule(1)})
    cluster.answers["depot:load"] = (S.STARTING, S.RUNNING)
    assert cluster.execute_all() == ["start shop:web at alpha", "start depot:load at alpha"]
    cluster.update(LOCAL, ["web"])
    cluster.seconds(3)
    assert cluster.execute_all() == ["start shop:web at alpha"]


@pytest.mark.parametrize(("rank", "waits"), [(3, True), (1, False)])
def test_updated_program_waits_for_earlier_programs_of_its_application(
    rank: int, waits: bool
) -> None:
    rules = {
        "shop:slow": ProcessRule(start_sequence=2, addresses=("gamma",)),
        "shop:web": ProcessRule(start_sequence=rank, addresses=("beta",)),
    }
    cluster = ManagedCluster(rules, only={"shop:slow": ["gamma"], "shop:web": ["beta"]}, waits=True)
    cluster.taps["beta"].change("shop", "web", S.RUNNING, wall_ns=1)
    cluster.answers["shop:slow"] = (S.STARTING,)
    cluster.meet()
    assert cluster.execute_all() == ["start shop:slow at gamma"]
    cluster.update("beta", ["web"])
    assert cluster.run_for(2) == ([] if waits else ["start shop:web at beta"])
    cluster.report_states("shop:slow", "gamma", S.RUNNING)
    assert cluster.run_for(2) == (["start shop:web at beta"] if waits else [])


@pytest.mark.parametrize(("state", "starts"), [(S.RUNNING, 1), (S.EXITED, 0)])
def test_manually_started_program_restarts_after_a_quick_host_reboot(state: S, starts: int) -> None:
    cluster = ManagedCluster({"shop:web": ProcessRule()})
    cluster.report_states("shop:web", "beta", S.STARTING, S.RUNNING, state, cause=BY_COMMAND)
    cluster.come_back("beta")
    assert cluster.run_for(10) == ["start shop:web at beta"] * starts


def test_surviving_manual_copy_restarts_after_a_quick_host_reboot() -> None:
    cluster = ManagedCluster({"shop:web": ProcessRule(start_sequence=1)})
    assert cluster.run_for(2) == ["start shop:web at alpha"]
    cluster.report_states("shop:web", "beta", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    cluster.report_states("shop:web", "alpha", S.EXITED, expected=False)
    assert cluster.run_for(2) == []
    cluster.come_back("beta")
    assert cluster.run_for(10) == ["start shop:web at beta"]


@pytest.mark.parametrize("wanted", ["stopped", "disabled"])
@pytest.mark.parametrize("is_before", [True, False])
def test_stop_or_disable_that_overlaps_an_update_still_applies(
    wanted: IntentState, is_before: bool
) -> None:
    cluster = shop("beta")
    if is_before:
        cluster.set_intent(wanted, "shop:db")
    cluster.remove_group("beta")
    if not is_before:
        cluster.set_intent(wanted, "shop:db")
    infos = [ProcessInfo("shop", name, S.STOPPED) for name in ("load", "db")]
    cluster.deliver("beta", cluster.taps["beta"].add("shop", infos))
    assert [order for order in cluster.run_for(10) if order.startswith("start")] == []
