"""Between a crash and Supervisor's own restart: who has crashed there is neither gone nor free."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core import Policy
from supvisors.core.messages import RequestAction
from supvisors.model import (
    ConciliationStrategy,
    ProcessRule,
    RunningFailureStrategy,
    StartingFailureStrategy,
)
from supvisors.model import ProcessState as S
from tests.core.managed import Managed, ranks
from tests.core.stage import LOCAL

DB = "shop:db"
WEB = "shop:web"


def crashed(rules: dict[str, ProcessRule] | None = None, name: str = WEB) -> Managed:
    """Return shop, of which one process has crashed, and its supervisord starts it again soon."""
    it = Managed(rules or ranks(db=1, web=2))
    it.obey()
    it.tell(name, LOCAL, S.EXITED, expected=False, again=True)
    return it


STOP_WEB = f"stop {WEB} at alpha"
STOP_DB = f"stop {DB} at alpha"
START_DB = f"start {DB} at alpha"
START_WEB = f"start {WEB} at alpha"


@pytest.mark.parametrize(
    ("verb", "name", "orders"),
    [
        ("stop_application", "shop", [STOP_WEB, STOP_DB]),
        ("restart_application", "shop", [STOP_WEB, STOP_DB, START_DB, START_WEB]),
        ("restart_process", WEB, [STOP_WEB, START_WEB]),
        ("rolling_restart", WEB, [STOP_WEB, START_WEB]),
        ("start_process", WEB, []),
        ("start_application", "shop", []),
        ("drain", LOCAL, [STOP_WEB, STOP_DB, f"start {DB} at beta", f"start {WEB} at beta"]),
    ],
)
def test_what_is_asked_for_concerns_it_too(
    verb: RequestAction, name: str, orders: list[str]
) -> None:
    it = crashed()
    request = it.ask_master(verb, name)
    assert it.live(2) == orders
    response = it.response(request)
    assert response is not None
    assert response.fault in ("", "ALREADY_STARTED")
    if verb == "stop_application":
        assert it.where(WEB) == ()


@pytest.mark.parametrize("verb", ["restart", "shutdown"])
def test_the_end_of_everything_stops_it_in_its_turn(verb: RequestAction) -> None:
    it = crashed()
    it.ask_master(verb)
    it.seconds(1)
    assert it.obey()[:2] == [STOP_WEB, STOP_DB]


@pytest.mark.parametrize(
    ("strategy", "orders"),
    [
        (RunningFailureStrategy.STOP_APPLICATION, [STOP_WEB]),
        (RunningFailureStrategy.RESTART_APPLICATION, [STOP_WEB, START_DB, START_WEB]),
    ],
)
def test_a_failure_beside_it_stops_it(strategy: RunningFailureStrategy, orders: list[str]) -> None:
    rules = ranks(db=1, web=2)
    rules[DB] = replace(rules[DB], running_failure_strategy=strategy)
    it = crashed(rules)
    it.tell(DB, LOCAL, S.EXITED, expected=False)
    assert it.live(2) == orders


def test_it_is_still_one_copy_too_many() -> None:
    it = Managed(ranks(web=1), policy=Policy(conciliation=ConciliationStrategy.STOP))
    it.obey()
    it.tell(WEB, LOCAL, S.EXITED, expected=False, again=True)
    it.tell(WEB, "beta", S.STARTING, S.RUNNING)
    assert it.live(2) == [STOP_WEB, f"stop {WEB} at beta"]


def test_a_start_that_fails_beside_it_stops_it() -> None:
    rules = ranks(db=1, web=2)
    rules[WEB] = replace(
        rules[WEB], addresses=(LOCAL,), starting_failure_strategy=StartingFailureStrategy.STOP
    )
    it = Managed(rules)
    it.obey_first()
    it.answers[WEB] = (S.STARTING, S.BACKOFF, S.FATAL)
    it.tell(DB, LOCAL, S.EXITED, expected=False, again=True)
    assert it.obey() == [START_WEB, STOP_DB]


def test_it_is_lost_with_its_host() -> None:
    rule = ProcessRule(
        start_sequence=1,
        addresses=("beta", "gamma"),
        running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
    )
    it = Managed({WEB: rule})
    it.obey()
    it.tell(WEB, "beta", S.EXITED, expected=False, again=True)
    it.lose("beta")
    assert it.live(2) == [f"start {WEB} at gamma"]
