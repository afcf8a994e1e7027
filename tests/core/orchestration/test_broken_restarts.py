"""What a master has stopped for a restart starts again, though nobody has heard of its plan."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.messages import Intent, PlanStatus, Vote
from supvisors.core.orchestration.broken_restarts import FOLLOWED_S
from supvisors.model import ProcessRule, StartingFailureStrategy
from supvisors.model import ProcessState as S
from tests.core.managed import Managed
from tests.core.orchestration.test_plan_handover import LOAD, WEB, led_by_beta, succeed, tell
from tests.core.stage import LOCAL

DRAIN = "operator beta#1: drain gamma"


def stopped_by(cause: str) -> Managed:
    """Return alpha that follows beta, and has heard of a stop on gamma."""
    it = led_by_beta()
    it.tell(LOAD, "gamma", S.STARTING, S.RUNNING, S.EXITED)
    it.tell(WEB, "gamma", S.STARTING, S.RUNNING)
    it.tell(WEB, "gamma", S.STOPPING, S.STOPPED, cause=cause)
    return it


def starts(it: Managed) -> list[str]:
    return [order.split()[1] for order in it.live(30)]


@pytest.mark.parametrize(
    "cause",
    [
        DRAIN,
        "operator beta#1 (at desk): restart_application shop, rank 2",
        f"operator beta#1: restart_process {WEB}",
        f"operator beta#1: rolling_restart {WEB}",
        f"RESTART_APPLICATION: {WEB} failed: exit code 3, rank 2",
        f"RESTART: {WEB} runs on alpha, gamma",
    ],
)
def test_the_next_master_starts_it(cause: str) -> None:
    it = stopped_by(cause)
    succeed(it)
    assert starts(it) == [WEB]


@pytest.mark.parametrize(
    "cause", ["operator beta#1: stop_application shop", f"STOP_APPLICATION: {WEB} failed"]
)
def test_but_not_what_was_stopped_to_stay_so(cause: str) -> None:
    it = stopped_by(cause)
    succeed(it)
    assert starts(it) == []


def test_nor_what_a_plan_has_left_down_that_has_ended() -> None:
    it = stopped_by(f"{DRAIN}, rank 2")
    tell(it, PlanStatus("b1", "start", "", (), (), DRAIN, over=True, fault="FAILED"))
    succeed(it)
    assert starts(it) == []


def test_nor_what_a_master_has_left_down_that_was_followed_since() -> None:
    it = stopped_by(DRAIN)
    it.seconds(int(FOLLOWED_S) + 2)
    succeed(it)
    assert starts(it) == []


def test_nor_what_an_operator_has_stopped_since() -> None:
    it = stopped_by(DRAIN)
    succeed(it)
    it.ask_master("stop_application", "shop")
    assert starts(it) == []


def test_nor_what_was_stopped_before_this_agent_began() -> None:
    it = Managed({WEB: ProcessRule()}, waits=True)
    known = it.peers["beta"].tap.known
    known["shop", "web"] = replace(known["shop", "web"], event_ns=1, cause=DRAIN)
    it.meet()
    assert starts(it) == []


@pytest.mark.parametrize("state", [S.STARTING, S.RUNNING, S.STOPPING])
def test_it_waits_for_an_earlier_rank_that_the_lost_plan_was_busy_with(state: S) -> None:
    it = stopped_by(DRAIN)
    it.tell(LOAD, "gamma", state)
    succeed(it)
    assert starts(it) == []
    it.tell(LOAD, "gamma", S.EXITED)
    assert starts(it) == [WEB]


def test_the_stops_after_a_failed_restart_are_no_part_of_it() -> None:
    db, web = ProcessRule(start_sequence=1), ProcessRule(required=True, start_sequence=2)
    web = replace(web, starting_failure_strategy=StartingFailureStrategy.STOP)
    it = Managed({"shop:db": db, WEB: web})
    it.obey()
    it.answers[WEB] = (S.STARTING, S.BACKOFF, S.FATAL)
    it.ask_master("restart_application", "shop")
    assert it.obey()[-1] == "stop shop:db at alpha"
    it = stopped_by(it.done[-1].cause)
    succeed(it)
    assert starts(it) == []


def test_nor_a_loader_which_may_have_done_its_work_since() -> None:
    it = stopped_by(DRAIN)
    it.turn(it.peers["beta"].got(Intent("process", LOAD, "started", 1, "beta")))
    it.tell(LOAD, "gamma", S.STOPPED, cause=DRAIN)
    succeed(it)
    assert starts(it) == [WEB]


def test_a_verdict_of_an_earlier_term_starts_nothing() -> None:
    it = stopped_by(DRAIN)
    succeed(it)
    while not it.pending():
        it.seconds(1)
    it.obey()
    gamma = it.peers["gamma"]
    gamma.beat = replace(gamma.beat, vote=Vote(5, "gamma", "1"), leads=True, obeyed=5)
    beta = it.peers["beta"]
    beta.beats, beta.beat = True, replace(beta.beat, vote=gamma.beat.vote, leads=False, obeyed=5)
    it.turn(gamma.ticked(int(it.now * 1000)))
    it.turn(beta.ticked(int(it.now * 1000)))
    it.turn(beta.fetched())
    it.tell(WEB, LOCAL, S.EXITED)
    it.seconds(5)
    assert it.core.view().master == "gamma"
    for peer in (beta, gamma):
        peer.beat = replace(peer.beat, vote=Vote(6, LOCAL, "1"), leads=False, obeyed=6)
    assert starts(it) == []
    assert it.core.view().master == LOCAL
