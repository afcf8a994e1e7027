"""A new master goes on with what the one before has begun."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.inputs import PeerSnapshot
from supvisors.core.messages import PlanRemainder, PlanStatus, RemainingStep, Vote
from supvisors.core.orchestrator import Policy
from supvisors.core.outputs import AppendRecord
from supvisors.model import BY_RELOAD, ConciliationStrategy, ProcessInfo, ProcessRule
from supvisors.model import ProcessState as S
from tests.core.managed import Managed
from tests.core.stage import LOCAL, of

LOAD, WEB = "shop:load", "shop:web"
RULES = {
    LOAD: ProcessRule(required=True, start_sequence=1, wait_exit=True),
    WEB: ProcessRule(required=True, start_sequence=2),
}
STEPS = (RemainingStep("start", (LOAD,), 1), RemainingStep("start", (WEB,), 2))
#: As beta tells it when it orders the loader.
PLAN = PlanStatus(
    "b1", "start", "shop", (WEB,), (LOAD,), "operator beta#1: start shop", rest=PlanRemainder(STEPS)
)


def led_by_beta(peers: tuple[str, ...] = ("beta", "gamma")) -> Managed:
    """Return alpha that follows beta, with nothing of shop started."""
    it = Managed(RULES, waits=True, peers=peers)
    for name, peer in it.peers.items():
        others = tuple({LOCAL, *it.peers} - {name})
        vote = Vote(1, "beta", "1")
        peer.beat = replace(peer.beat, vote=vote, leads=name == "beta", obeyed=1, heard=others)
    it.seconds(1)
    for peer in it.peers.values():
        it.turn(peer.fetched())
    it.seconds(1)
    assert it.core.view().master == "beta"
    return it


def tell(it: Managed, plan: PlanStatus) -> None:
    it.turn(it.peers["beta"].got(plan))


def succeed(it: Managed) -> None:
    """Let beta be lost, and alpha lead."""
    it.peers["beta"].beats = False
    it.seconds(6)
    for name, peer in it.peers.items():
        others = tuple({LOCAL, *it.peers} - {name, "beta"})
        peer.beat = replace(peer.beat, vote=Vote(2, LOCAL, "1"), obeyed=2, heard=others)
    it.seconds(2)
    assert it.core.view().master == LOCAL


def test_a_loader_that_still_runs_is_waited_for() -> None:
    it = led_by_beta()
    tell(it, PLAN)
    it.tell(LOAD, "gamma", S.STARTING, S.RUNNING)
    succeed(it)
    assert it.obey() == []
    assert [plan.plan_id for plan in it.core.view().plans] == ["b1"]
    it.seconds(60)
    assert it.obey() == []
    it.tell(LOAD, "gamma", S.EXITED)
    assert it.obey() == [f"start {WEB} at {LOCAL}"]
    assert it.core.view().plans == ()


def test_a_loader_that_was_lost_with_the_master_runs_again_first() -> None:
    it = led_by_beta()
    tell(it, PLAN)
    it.tell(LOAD, "beta", S.STARTING, S.RUNNING)
    it.answers[LOAD] = (S.STARTING, S.RUNNING)
    succeed(it)
    assert it.obey() == [f"start {LOAD} at {LOCAL}"]
    it.tell(LOAD, LOCAL, S.EXITED)
    assert it.obey() == [f"start {WEB} at {LOCAL}"]


def test_a_loader_that_has_ended_meanwhile_is_not_run_again() -> None:
    it = led_by_beta()
    tell(it, PLAN)
    it.tell(LOAD, "gamma", S.STARTING, S.RUNNING, S.EXITED)
    succeed(it)
    assert it.obey() == [f"start {WEB} at {LOCAL}"]


@pytest.mark.parametrize(("cause", "loads"), [(f"{PLAN.why}, rank 1", 0), ("an earlier plan", 1)])
def test_the_work_of_a_loader_counts_though_its_supervisord_forgot_it(
    cause: str, loads: int
) -> None:
    it = led_by_beta()
    tell(it, PLAN)
    gamma = it.peers["gamma"]
    for state in (S.STARTING, S.RUNNING, S.EXITED):
        it.turn(gamma.got(gamma.tap.change("shop", "load", state, wall_ns=5, cause=cause)))
    fresh = [ProcessInfo("shop", name, S.STOPPED) for name in ("load", "web")]
    it.turn(gamma.got(gamma.tap.reset(fresh)))
    it.answers[LOAD] = (S.STARTING, S.RUNNING, S.EXITED)
    succeed(it)
    assert it.obey() == [*[f"start {LOAD} at {LOCAL}"] * loads, f"start {WEB} at {LOCAL}"]


def test_a_loader_that_has_failed_meanwhile_ends_the_start() -> None:
    it = led_by_beta()
    tell(it, PLAN)
    it.tell(LOAD, "gamma", S.STARTING, S.RUNNING)
    it.tell(LOAD, "gamma", S.EXITED, expected=False)
    succeed(it)
    it.seconds(10)
    assert it.obey() == []
    assert it.core.view().plans == ()


def test_the_end_of_an_earlier_run_does_not_count() -> None:
    it = led_by_beta()
    it.tell(LOAD, "gamma", S.STARTING, S.RUNNING, S.EXITED)
    (info,) = (p.info for p in it.core.view().infos if p.info.event_ns)
    known = ((LOAD, "gamma", info.event_ns),)
    tell(it, replace(PLAN, rest=replace(PLAN.rest, known=known)))  # type: ignore[type-var]
    it.answers[LOAD] = (S.STARTING, S.RUNNING, S.EXITED)
    succeed(it)
    assert it.obey() == [f"start {LOAD} at {LOCAL}", f"start {WEB} at {LOCAL}"]


@pytest.mark.parametrize("strategy", [ConciliationStrategy.RESTART, ConciliationStrategy.STOP])
def test_a_conciliation_is_passed_on_if_it_has_a_start_to_make(
    strategy: ConciliationStrategy,
) -> None:
    it = Managed({WEB: RULES[WEB]}, policy=Policy(conciliation=strategy))
    it.obey()
    it.tell(WEB, "beta", S.STARTING, S.RUNNING)
    (plan,) = it.core.view().plans
    assert (plan.rest is not None) == (strategy is ConciliationStrategy.RESTART)


def test_followers_hear_at_once_that_the_plan_goes_on() -> None:
    it = led_by_beta()
    tell(it, PLAN)
    it.forget()
    succeed(it)
    told = [
        each.record for each in of(AppendRecord, it.outputs) if isinstance(each.record, PlanStatus)
    ]
    assert told[0] == PLAN


STOP = replace(PLAN, verb="stop", rest=PlanRemainder((RemainingStep("stop", (WEB,)),)))


@pytest.mark.parametrize(
    ("plan", "age_s", "goes_on"), [(PLAN, 2, True), (PLAN, 60, False), (STOP, 2, False)]
)
def test_of_a_master_that_is_never_heard_only_recent_starts_go_on(
    plan: PlanStatus, age_s: int, goes_on: bool
) -> None:
    """Nobody has said here whether its plans have ended."""
    it = Managed(RULES, waits=True)
    beta, gamma = it.peers["beta"], it.peers["gamma"]
    beta.beats = False
    gamma.beat = replace(gamma.beat, vote=Vote(1, "beta", "1"), follows=True, obeyed=1)
    it.seconds(1)
    it.turn(gamma.fetched(left_plans=(plan,)))
    it.seconds(age_s)
    gamma.beat = replace(gamma.beat, vote=Vote(2, LOCAL, "1"), follows=False)
    it.seconds(20)
    assert it.core.view().master == LOCAL
    told = [each.record for each in of(AppendRecord, it.outputs)]
    assert (plan in told) == goes_on


def test_who_was_not_there_learns_from_others_what_was_under_way() -> None:
    it = Managed(RULES, waits=True)
    it.seconds(1)
    for peer in it.peers.values():
        it.turn(peer.fetched(left_plans=(PLAN,)))
    it.tell(LOAD, "gamma", S.STARTING, S.RUNNING)
    for peer in it.peers.values():
        peer.beat = replace(peer.beat, vote=Vote(1, LOCAL, "1"), obeyed=1)
    it.seconds(5)
    assert it.obey() == []
    it.tell(LOAD, "gamma", S.EXITED)
    assert it.obey() == [f"start {WEB} at {LOCAL}"]


def test_who_follows_passes_on_what_the_master_has_begun() -> None:
    it = led_by_beta()
    tell(it, PLAN)
    listed = it.core.peer_list(LOCAL)
    assert isinstance(listed, PeerSnapshot)
    assert (listed.plans, listed.left_plans) == ((), (PLAN,))


def test_the_master_tells_where_it_has_ordered_a_start() -> None:
    it = Managed({WEB: ProcessRule(addresses=("gamma",))})
    it.ask_master("start_process", WEB)
    (plan,) = it.core.view().plans
    assert plan.rest is not None
    assert plan.rest.homes == ((WEB, "gamma"),)


@pytest.mark.parametrize("has_begun", [True, False])
def test_a_start_goes_nowhere_else_while_its_host_has_not_told_of_it(has_begun: bool) -> None:
    it = led_by_beta(("beta", "gamma", "delta", "omega"))
    it.tell(LOAD, "delta", S.STARTING, S.RUNNING, S.EXITED)
    rest = PlanRemainder((STEPS[1],), homes=((WEB, "gamma"),))
    tell(it, replace(PLAN, waiting=(), active=(WEB,), rest=rest))
    gamma = it.peers["gamma"]
    gamma.boot = "2"  # its agent was started again, and its list does not come
    succeed(it)
    assert it.live(10) == []
    if has_begun:
        gamma.tap.change("shop", "web", S.RUNNING, wall_ns=int(it.now * 1e9))
    it.seconds(1)
    it.turn(gamma.fetched())
    assert it.live(3) == ([] if has_begun else [f"start {WEB} at gamma"])
    assert it.core.view().plans == ()


# --- a host that is back before it was lost ------------------------------------------------------


def begun_at_beta(*states: S) -> Managed:
    """Return alpha that leads and has started the loader on beta, where it came as far as this."""
    rules = {LOAD: replace(RULES[LOAD], addresses=("beta",)), WEB: RULES[WEB]}
    it = Managed(rules)
    it.answers[LOAD] = states
    assert it.obey() == [f"start {LOAD} at beta"]
    it.answers[LOAD] = (S.STARTING, S.RUNNING, S.EXITED)
    return it


@pytest.mark.parametrize("states", [(), (S.STARTING,), (S.STARTING, S.RUNNING)])
def test_a_start_begins_anew_when_its_host_was_started_again(states: tuple[S, ...]) -> None:
    it = begun_at_beta(*states)
    beta = it.peers["beta"]
    beta.boot, beta.tap.boot, beta.tap.seq, beta.number = "2", "b2", 0, 0
    beta.tap.known = {
        key: ProcessInfo(info.group, info.name, S.STOPPED) for key, info in beta.tap.known.items()
    }
    it.seconds(1)
    it.turn(beta.fetched())
    it.seconds(1)
    assert it.obey() == [f"start {LOAD} at beta", f"start {WEB} at {LOCAL}"]


def test_a_start_begins_anew_when_its_supervisord_was_reloaded() -> None:
    it = begun_at_beta(S.STARTING, S.RUNNING)
    beta = it.peers["beta"]
    it.turn(beta.got(beta.tap.leaving("reload")))
    it.tell(LOAD, "beta", S.STOPPING, cause=BY_RELOAD)
    infos = [ProcessInfo(info.group, info.name, S.STOPPED) for info in beta.tap.known.values()]
    it.turn(beta.got(beta.tap.reset(infos)))
    it.seconds(1)
    assert it.obey() == [f"start {LOAD} at beta", f"start {WEB} at {LOCAL}"]


def test_a_loader_that_could_not_start_on_two_hosts_starts_once_more() -> None:
    it = led_by_beta(("beta", "gamma", "delta"))
    tell(it, PLAN)
    for host in ("gamma", "delta"):
        it.tell(LOAD, host, S.STARTING, S.BACKOFF, S.FATAL)
    succeed(it)
    assert it.obey() == [f"start {LOAD} at {LOCAL}"]
