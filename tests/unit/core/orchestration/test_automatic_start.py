"""Tests the automatic start, late hosts, the quorum, and cluster shutdown and restart."""

from __future__ import annotations

from dataclasses import replace

from supvisors.core.protocol.messages import ClusterStop, Vote
from supvisors.core.protocol.records import Cause, CauseKind
from supvisors.domain.model import ProcessState as S
from supvisors.domain.model import SupvisorsState
from supvisors.domain.rules import ProcessRule
from supvisors.domain.runs import CauseCode, ProcessCause
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.stage import LOCAL


def test_deployment_lasts_until_the_starts_are_done() -> None:
    cluster = ManagedCluster(ranks(db=1))
    assert cluster.supvisors == "DEPLOYMENT"
    cluster.execute_all()
    assert cluster.supvisors == "OPERATION"


def test_automatic_start_waits_until_all_hosts_follow_the_master_or_time_out() -> None:
    for comes in (True, False):
        cluster = ManagedCluster(ranks(db=1), waits=True)
        gamma = cluster.peers["gamma"]
        gamma.heartbeats = False
        cluster.meet()
        gamma.heartbeats, gamma.heartbeat = True, replace(gamma.heartbeat, vote=None)
        cluster.seconds(1)
        cluster.handle_input(gamma.fetched())
        assert (cluster.supvisors, cluster.pending()) == ("DEPLOYMENT", [])
        if comes:
            gamma.heartbeat = replace(gamma.heartbeat, vote=Vote(1, LOCAL, "1"))
        cluster.seconds(1 if comes else 4)
        assert cluster.execute_all() == ["start shop:db at alpha"]


def test_without_a_quorum_nothing_is_started_until_there_is_one() -> None:
    cluster = ManagedCluster(ranks(db=1), quorum=3, waits=True)
    gamma = cluster.peers["gamma"]
    gamma.heartbeats = False
    cluster.seconds(1)
    cluster.handle_input(cluster.peers["beta"].fetched())
    cluster.seconds(16)  # the wait for gamma times out
    assert (cluster.supvisors, cluster.pending(), cluster.core.view().epoch) == (
        "INITIALIZATION",
        [],
        0,
    )
    gamma.heartbeats = True
    cluster.seconds(1)
    cluster.handle_input(gamma.fetched())
    cluster.meet()
    assert cluster.execute_all() == ["start shop:db at alpha"]
    assert cluster.supvisors == "OPERATION"


def test_a_program_whose_host_comes_late_is_started_when_it_comes() -> None:
    cluster = ManagedCluster(ranks(db=1, web=1), only={"shop:web": ["gamma"]}, waits=True)
    cluster.peers["gamma"].heartbeats = False
    cluster.meet()
    cluster.seconds(16)
    assert cluster.execute_all() == ["start shop:db at alpha"]
    assert cluster.supvisors == "OPERATION"
    cluster.peers["gamma"].heartbeats = True
    cluster.seconds(1)
    cluster.handle_input(cluster.peers["gamma"].fetched())
    cluster.seconds(1)
    assert cluster.execute_all() == ["start shop:web at gamma"]
    assert cluster.supvisors == "OPERATION"


def test_unschedulable_program_and_its_dependents_start_when_its_host_joins() -> None:
    rules = {
        "shop:db": ProcessRule(addresses=("gamma",), required=True, start_sequence=1),
        "shop:web": ProcessRule(start_sequence=2),
    }
    cluster = ManagedCluster(rules, waits=True)
    cluster.peers["gamma"].heartbeats = False
    cluster.meet()
    cluster.seconds(16)
    assert cluster.execute_all() == []
    assert cluster.supvisors == "OPERATION"
    cluster.peers["gamma"].heartbeats = True
    cluster.seconds(1)
    cluster.handle_input(cluster.peers["gamma"].fetched())
    cluster.seconds(1)
    assert cluster.execute_all() == ["start shop:db at gamma", "start shop:web at alpha"]


def test_failed_automatic_start_is_not_retried() -> None:
    cluster = ManagedCluster(ranks(db=1))
    cluster.answers["shop:db"] = (S.STARTING, S.BACKOFF, S.FATAL)
    cluster.execute_all()
    cluster.seconds(100)
    assert cluster.pending() == []


def test_aborted_start_sequence_resumes_when_the_failed_program_runs() -> None:
    cluster = ManagedCluster(ranks(db=1, web=2, last=3))
    cluster.answers["shop:db"] = (S.STARTING, S.BACKOFF, S.FATAL)
    cluster.run_for(30)
    assert {sent.namespec for sent in cluster.done} == {"shop:db"}
    del cluster.answers["shop:db"]
    cluster.ask_master("start_process", "shop:db")
    assert cluster.run_for(5) == [f"start shop:{name} at alpha" for name in ("db", "web", "last")]


def test_late_host_does_not_start_programs_sequenced_after_a_failed_one() -> None:
    cluster = ManagedCluster(ranks(db=1, web=2), only={"shop:web": ["gamma"]}, waits=True)
    cluster.answers["shop:db"] = (S.STARTING, S.BACKOFF, S.FATAL)
    cluster.peers["gamma"].heartbeats = False
    cluster.meet()
    cluster.run_for(16)
    cluster.peers["gamma"].heartbeats = True
    cluster.seconds(1)
    cluster.handle_input(cluster.peers["gamma"].fetched())
    assert cluster.run_for(5) == ["start shop:db at gamma"], "it fails there too"


def test_automatic_start_skips_a_program_that_an_operator_stopped() -> None:
    cluster = ManagedCluster(ranks(db=1, web=1), waits=True)
    cluster.set_intent("stopped", "shop:web")
    cluster.meet()
    assert cluster.execute_all() == ["start shop:db at alpha"]


def new_term(cluster: ManagedCluster) -> None:
    """Let mastership go to beta and come back, as after a partition."""
    mine = cluster.peers["beta"].heartbeat
    cluster.elect("beta", 5)
    cluster.seconds(1)
    assert cluster.core.view().master == "beta"
    cluster.peers["beta"].heartbeats = False
    cluster.seconds(6)
    for peer in cluster.peers.values():
        peer.heartbeat = replace(mine, vote=Vote(6, LOCAL, "1"), followed_epoch=6)
    cluster.seconds(2)
    assert cluster.core.view().master == LOCAL


def test_completed_init_job_is_not_rerun_by_the_next_master() -> None:
    rules = {"shop:loader": ProcessRule(start_sequence=1, wait_exit=True)}
    cluster = ManagedCluster(rules)
    cluster.answers["shop:loader"] = (S.STARTING, S.RUNNING, S.EXITED)
    assert cluster.execute_all() == ["start shop:loader at alpha"]
    new_term(cluster)
    cluster.seconds(5)
    assert cluster.pending() == []
    assert cluster.supvisors == "OPERATION"


def end(cluster: ManagedCluster, action: str) -> list[str]:
    cluster.ask_master(action)
    cluster.seconds(1)
    for peer in cluster.peers.values():
        peer.heartbeat = replace(peer.heartbeat, state=SupvisorsState[cluster.supvisors])
    cluster.seconds(1)
    done = cluster.execute_all()
    cluster.seconds(1)
    return [*done, *cluster.execute_all()]


def test_everything_shuts_down_in_order_and_the_local_supervisord_is_last() -> None:
    cluster = ManagedCluster(ranks(db=1, web=2), plain=["free:tool"])
    cluster.execute_all()
    cluster.report_states("free:tool", "beta", S.STARTING, S.RUNNING)
    assert end(cluster, "shutdown") == [
        "stop shop:web at alpha",
        "stop shop:db at alpha",
        "shutdown  at beta",
        "shutdown  at gamma",
        "shutdown  at alpha",
    ]
    assert cluster.supvisors == "SHUTTING_DOWN"


def test_cluster_restart_stops_programs_first_and_restarts_the_master_last() -> None:
    cluster = ManagedCluster(ranks(db=1))
    cluster.execute_all()
    done = end(cluster, "restart")
    assert done[0] == "stop shop:db at alpha"
    assert done[-1] == "restart  at alpha"
    assert cluster.supvisors == "RESTARTING"


def test_shutdown_waits_briefly_for_hosts_that_have_not_acknowledged_it() -> None:
    cluster = ManagedCluster(ranks(db=1))
    cluster.execute_all()
    cluster.ask_master("shutdown")
    cluster.seconds(1)
    cluster.peers["beta"].heartbeat = replace(
        cluster.peers["beta"].heartbeat, state=SupvisorsState.SHUTTING_DOWN
    )
    assert cluster.execute_all() == ["stop shop:db at alpha"]
    cluster.seconds(2)
    assert cluster.pending() == []
    cluster.seconds(2)
    assert cluster.execute_all()[:2] == ["shutdown  at beta", "shutdown  at gamma"]


def after_master_lost_in_shutdown(master: str, end: ClusterStop | None) -> ManagedCluster:
    """Return alpha after its master has announced a shutdown and then been lost."""
    cluster = ManagedCluster(ranks(db=1))
    cluster.execute_all()
    cluster.elect(master, 5)
    cluster.seconds(1)
    for name, peer in cluster.peers.items():
        announced = end if name == master else None
        peer.heartbeat = replace(
            peer.heartbeat, state=SupvisorsState.SHUTTING_DOWN, ending=announced
        )
    cluster.seconds(1)
    assert cluster.supvisors == "SHUTTING_DOWN"
    cluster.forget()
    cluster.lose(master)
    cluster.follow()
    return cluster


def test_new_master_continues_a_shutdown_that_an_operator_requested() -> None:
    cluster = after_master_lost_in_shutdown(
        "beta",
        ClusterStop("shutdown", Cause(10**9, CauseKind.CLUSTER_END, "gamma#3", subject="shutdown")),
    )
    done = cluster.run_for(6)
    assert done == ["stop shop:db at alpha", "shutdown  at gamma", "shutdown  at alpha"]
    assert cluster.done[-1].cause == ProcessCause(
        CauseCode.SHUTDOWN,
        "an operator requested a cluster shutdown",
        "cluster_end request gamma#3",
    )


def test_new_master_does_not_continue_a_shutdown_without_a_recorded_command() -> None:
    cluster = after_master_lost_in_shutdown("beta", None)
    assert cluster.run_for(6) == []
    assert cluster.supvisors == "OPERATION"
    assert cluster.where("shop:db") == (LOCAL,)


def test_master_continues_a_shutdown_in_a_new_epoch() -> None:
    cluster = ManagedCluster(ranks(db=1))
    cluster.execute_all()
    cluster.ask_master("shutdown")
    cluster.seconds(1)
    beta = cluster.peers["beta"]
    beta.heartbeat = replace(beta.heartbeat, followed_epoch=7)
    cluster.seconds(3)
    assert cluster.core.view().epoch > 7
    cluster.follow()
    assert cluster.run_for(6)[-1] == "shutdown  at alpha"


def test_start_is_rejected_during_a_cluster_shutdown() -> None:
    cluster = ManagedCluster(ranks(db=1))
    cluster.execute_all()
    cluster.ask_master("shutdown")
    cluster.seconds(1)
    request = cluster.ask_master("start_process", "shop:db")
    response = cluster.response(request)
    assert response is not None
    assert response.fault == "SHUTDOWN_STATE"


def test_master_shuts_down_even_after_the_leaving_hosts_cost_it_the_quorum() -> None:
    """Otherwise it would shut down each of the other hosts again as soon as it starts."""
    cluster = ManagedCluster({})
    cluster.ask_master("shutdown")
    cluster.seconds(4)
    assert [order.split()[0] for order in cluster.pending()] == ["shutdown", "shutdown"]
    cluster.drop_commands()
    for peer in cluster.peers.values():
        peer.heartbeats = False
        cluster.handle_input(peer.ticked(int(cluster.now * 1000), leaving="supervisord"))
    assert cluster.core.view().master is None
    assert cluster.pending() == ["shutdown  at alpha"]
