"""Tests the automatic start, late hosts, the quorum, and cluster shutdown and restart."""

from __future__ import annotations

from dataclasses import replace

from supvisors.core.protocol.messages import ClusterStop, Vote
from supvisors.core.protocol.records import Cause, CauseKind
from supvisors.domain.model import ProcessRule, SupvisorsState
from supvisors.domain.model import ProcessState as S
from supvisors.domain.runs import CauseCode, ProcessCause
from tests.support.core.managed import ManagedCluster, ranks
from tests.support.core.stage import LOCAL


def test_deployment_lasts_until_the_starts_are_done() -> None:
    it = ManagedCluster(ranks(db=1))
    assert it.supvisors == "DEPLOYMENT"
    it.execute_all()
    assert it.supvisors == "OPERATION"


def test_automatic_start_waits_until_all_hosts_follow_the_master_or_time_out() -> None:
    for comes in (True, False):
        it = ManagedCluster(ranks(db=1), waits=True)
        gamma = it.peers["gamma"]
        gamma.heartbeats = False
        it.meet()
        gamma.heartbeats, gamma.heartbeat = True, replace(gamma.heartbeat, vote=None)
        it.seconds(1)
        it.handle_input(gamma.fetched())
        assert (it.supvisors, it.pending()) == ("DEPLOYMENT", [])
        if comes:
            gamma.heartbeat = replace(gamma.heartbeat, vote=Vote(1, LOCAL, "1"))
        it.seconds(1 if comes else 4)
        assert it.execute_all() == ["start shop:db at alpha"]


def test_without_a_quorum_nothing_is_started_until_there_is_one() -> None:
    it = ManagedCluster(ranks(db=1), quorum=3, waits=True)
    gamma = it.peers["gamma"]
    gamma.heartbeats = False
    it.seconds(1)
    it.handle_input(it.peers["beta"].fetched())
    it.seconds(16)  # the wait for gamma times out
    assert (it.supvisors, it.pending(), it.core.view().epoch) == ("INITIALIZATION", [], 0)
    gamma.heartbeats = True
    it.seconds(1)
    it.handle_input(gamma.fetched())
    it.meet()
    assert it.execute_all() == ["start shop:db at alpha"]
    assert it.supvisors == "OPERATION"


def test_a_program_whose_host_comes_late_is_started_when_it_comes() -> None:
    it = ManagedCluster(ranks(db=1, web=1), only={"shop:web": ["gamma"]}, waits=True)
    it.peers["gamma"].heartbeats = False
    it.meet()
    it.seconds(16)
    assert it.execute_all() == ["start shop:db at alpha"]
    assert it.supvisors == "OPERATION"
    it.peers["gamma"].heartbeats = True
    it.seconds(1)
    it.handle_input(it.peers["gamma"].fetched())
    it.seconds(1)
    assert it.execute_all() == ["start shop:web at gamma"]
    assert it.supvisors == "OPERATION"


def test_unschedulable_program_and_its_dependents_start_when_its_host_joins() -> None:
    rules = {
        "shop:db": ProcessRule(addresses=("gamma",), required=True, start_sequence=1),
        "shop:web": ProcessRule(start_sequence=2),
    }
    it = ManagedCluster(rules, waits=True)
    it.peers["gamma"].heartbeats = False
    it.meet()
    it.seconds(16)
    assert it.execute_all() == []
    assert it.supvisors == "OPERATION"
    it.peers["gamma"].heartbeats = True
    it.seconds(1)
    it.handle_input(it.peers["gamma"].fetched())
    it.seconds(1)
    assert it.execute_all() == ["start shop:db at gamma", "start shop:web at alpha"]


def test_failed_automatic_start_is_not_retried() -> None:
    it = ManagedCluster(ranks(db=1))
    it.answers["shop:db"] = (S.STARTING, S.BACKOFF, S.FATAL)
    it.execute_all()
    it.seconds(100)
    assert it.pending() == []


def test_aborted_start_sequence_resumes_when_the_failed_program_runs() -> None:
    it = ManagedCluster(ranks(db=1, web=2, last=3))
    it.answers["shop:db"] = (S.STARTING, S.BACKOFF, S.FATAL)
    it.run_for(30)
    assert {sent.namespec for sent in it.done} == {"shop:db"}
    del it.answers["shop:db"]
    it.ask_master("start_process", "shop:db")
    assert it.run_for(5) == [f"start shop:{name} at alpha" for name in ("db", "web", "last")]


def test_late_host_does_not_start_programs_sequenced_after_a_failed_one() -> None:
    it = ManagedCluster(ranks(db=1, web=2), only={"shop:web": ["gamma"]}, waits=True)
    it.answers["shop:db"] = (S.STARTING, S.BACKOFF, S.FATAL)
    it.peers["gamma"].heartbeats = False
    it.meet()
    it.run_for(16)
    it.peers["gamma"].heartbeats = True
    it.seconds(1)
    it.handle_input(it.peers["gamma"].fetched())
    assert it.run_for(5) == ["start shop:db at gamma"], "it fails there too"


def test_automatic_start_skips_a_program_that_an_operator_stopped() -> None:
    it = ManagedCluster(ranks(db=1, web=1), waits=True)
    it.set_intent("stopped", "shop:web")
    it.meet()
    assert it.execute_all() == ["start shop:db at alpha"]


def new_term(it: ManagedCluster) -> None:
    """Let mastership go to beta and come back, as after a partition."""
    mine = it.peers["beta"].heartbeat
    it.elect("beta", 5)
    it.seconds(1)
    assert it.core.view().master == "beta"
    it.peers["beta"].heartbeats = False
    it.seconds(6)
    for peer in it.peers.values():
        peer.heartbeat = replace(mine, vote=Vote(6, LOCAL, "1"), followed_epoch=6)
    it.seconds(2)
    assert it.core.view().master == LOCAL


def test_completed_init_job_is_not_rerun_by_the_next_master() -> None:
    rules = {"shop:loader": ProcessRule(start_sequence=1, wait_exit=True)}
    it = ManagedCluster(rules)
    it.answers["shop:loader"] = (S.STARTING, S.RUNNING, S.EXITED)
    assert it.execute_all() == ["start shop:loader at alpha"]
    new_term(it)
    it.seconds(5)
    assert it.pending() == []
    assert it.supvisors == "OPERATION"


def end(it: ManagedCluster, action: str) -> list[str]:
    it.ask_master(action)  # type: ignore[arg-type]
    it.seconds(1)
    for peer in it.peers.values():
        peer.heartbeat = replace(peer.heartbeat, state=SupvisorsState[it.supvisors])
    it.seconds(1)
    done = it.execute_all()
    it.seconds(1)
    return [*done, *it.execute_all()]


def test_everything_shuts_down_in_order_and_the_local_supervisord_is_last() -> None:
    it = ManagedCluster(ranks(db=1, web=2), plain=["free:tool"])
    it.execute_all()
    it.report_states("free:tool", "beta", S.STARTING, S.RUNNING)
    assert end(it, "shutdown") == [
        "stop shop:web at alpha",
        "stop shop:db at alpha",
        "shutdown  at beta",
        "shutdown  at gamma",
        "shutdown  at alpha",
    ]
    assert it.supvisors == "SHUTTING_DOWN"


def test_cluster_restart_stops_programs_first_and_restarts_the_master_last() -> None:
    it = ManagedCluster(ranks(db=1))
    it.execute_all()
    done = end(it, "restart")
    assert done[0] == "stop shop:db at alpha"
    assert done[-1] == "restart  at alpha"
    assert it.supvisors == "RESTARTING"


def test_shutdown_waits_briefly_for_hosts_that_have_not_acknowledged_it() -> None:
    it = ManagedCluster(ranks(db=1))
    it.execute_all()
    it.ask_master("shutdown")
    it.seconds(1)
    it.peers["beta"].heartbeat = replace(
        it.peers["beta"].heartbeat, state=SupvisorsState.SHUTTING_DOWN
    )
    assert it.execute_all() == ["stop shop:db at alpha"]
    it.seconds(2)
    assert it.pending() == []
    it.seconds(2)
    assert it.execute_all()[:2] == ["shutdown  at beta", "shutdown  at gamma"]


def after_master_lost_in_shutdown(master: str, end: ClusterStop | None) -> ManagedCluster:
    """Return alpha after its master has announced a shutdown and then been lost."""
    it = ManagedCluster(ranks(db=1))
    it.execute_all()
    it.elect(master, 5)
    it.seconds(1)
    for name, peer in it.peers.items():
        announced = end if name == master else None
        peer.heartbeat = replace(
            peer.heartbeat, state=SupvisorsState.SHUTTING_DOWN, ending=announced
        )
    it.seconds(1)
    assert it.supvisors == "SHUTTING_DOWN"
    it.forget()
    it.lose(master)
    it.follow()
    return it


def test_new_master_continues_a_shutdown_that_an_operator_requested() -> None:
    it = after_master_lost_in_shutdown(
        "beta",
        ClusterStop("shutdown", Cause(10**9, CauseKind.CLUSTER_END, "gamma#3", subject="shutdown")),
    )
    done = it.run_for(6)
    assert done == ["stop shop:db at alpha", "shutdown  at gamma", "shutdown  at alpha"]
    assert it.done[-1].cause == ProcessCause(
        CauseCode.SHUTDOWN,
        "an operator requested a cluster shutdown",
        "cluster_end request gamma#3",
    )


def test_new_master_does_not_continue_a_shutdown_without_a_recorded_command() -> None:
    it = after_master_lost_in_shutdown("beta", None)
    assert it.run_for(6) == []
    assert it.supvisors == "OPERATION"
    assert it.where("shop:db") == (LOCAL,)


def test_master_continues_a_shutdown_in_a_new_epoch() -> None:
    it = ManagedCluster(ranks(db=1))
    it.execute_all()
    it.ask_master("shutdown")
    it.seconds(1)
    beta = it.peers["beta"]
    beta.heartbeat = replace(beta.heartbeat, followed_epoch=7)
    it.seconds(3)
    assert it.core.view().epoch > 7
    it.follow()
    assert it.run_for(6)[-1] == "shutdown  at alpha"


def test_start_is_rejected_during_a_cluster_shutdown() -> None:
    it = ManagedCluster(ranks(db=1))
    it.execute_all()
    it.ask_master("shutdown")
    it.seconds(1)
    request = it.ask_master("start_process", "shop:db")
    response = it.response(request)
    assert response is not None
    assert response.fault == "SHUTDOWN_STATE"


def test_master_shuts_down_even_after_the_leaving_hosts_cost_it_the_quorum() -> None:
    """Otherwise it would shut down each of the other hosts again as soon as it starts."""
    it = ManagedCluster({})
    it.ask_master("shutdown")
    it.seconds(4)
    assert [order.split()[0] for order in it.pending()] == ["shutdown", "shutdown"]
    it.drop_commands()
    for peer in it.peers.values():
        peer.heartbeats = False
        it.handle_input(peer.ticked(int(it.now * 1000), leaving="supervisord"))
    assert it.core.view().master is None
    assert it.pending() == ["shutdown  at alpha"]
