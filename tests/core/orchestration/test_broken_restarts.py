"""What a master has stopped for a restart starts again, though nobody has heard of its plan."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.messages import PlanStatus
from supvisors.core.orchestration.broken_restarts import FOLLOWED_S
from supvisors.model import ProcessRule
from supvisors.model import ProcessState as S
from tests.core.managed import Managed
from tests.core.orchestration.test_plan_handover import LOAD, WEB, led_by_beta, succeed, tell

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
