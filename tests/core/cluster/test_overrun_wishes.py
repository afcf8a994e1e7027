"""A stop at a director that is cut off holds against a start that was ordered before it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import pytest

from supvisors.core.inputs import DirectCommand, SetIntent
from supvisors.core.messages import Intent, Wanted
from supvisors.core.outputs import AppendRecord
from supvisors.model import BY_COMMAND, BY_LOCAL_COMMAND, ProcessRule
from supvisors.model import ProcessState as S
from tests.core.managed import Managed
from tests.core.stage import LOCAL, of

WEB = "shop:web"
SECOND_NS = 10**9


def register(it: Managed) -> Intent:
    (found,) = it.core.view().intents
    return found


def hear_start(it: Managed, begun_ns: int) -> list[Intent]:
    """Tell of a start whose plan began so long after our wish; return what is written for it."""
    stamp = register(it).stamp
    start = Intent("process", WEB, "started", stamp + SECOND_NS, "gamma", begun=stamp + begun_ns)
    told = of(AppendRecord, it.turn(it.peers["gamma"].got(start)))
    return [each.record for each in told if isinstance(each.record, Intent)]


def with_wishes(*wishes: Wanted) -> Managed:
    it = Managed({WEB: ProcessRule()})
    for wanted in wishes:
        it.seconds(1)
        it.turn(SetIntent(1, "process", (WEB,), wanted))
    return it


@pytest.mark.parametrize("wanted", ["stopped", "disabled"])
def test_the_writer_of_a_wish_writes_it_again(wanted: Wanted) -> None:
    it = with_wishes(wanted)
    wish = register(it)
    assert hear_start(it, -9) == [register(it)]
    assert register(it) == replace(wish, stamp=wish.stamp + SECOND_NS + 1, begun=wish.stamp - 9)


def test_a_plan_that_began_after_the_wish_wins() -> None:
    it = with_wishes("stopped")
    assert (hear_start(it, 0), register(it).wanted) == ([], "started")


def test_a_wish_that_was_withdrawn_does_not_come_back() -> None:
    assert hear_start(with_wishes("disabled", "auto"), -5 * SECOND_NS) == []


def test_nobody_writes_the_wish_of_another_one_again() -> None:
    it = with_wishes()
    it.turn(it.peers["beta"].got(Intent("process", WEB, "stopped", SECOND_NS, "beta", "operator")))
    assert hear_start(it, -9) == []


def test_a_stop_by_supervisors_own_command_concerns_one_host() -> None:
    it = Managed({WEB: ProcessRule(start_sequence=1, addresses=(LOCAL,))})
    it.obey()
    it.seconds(2)
    it.tell(WEB, LOCAL, S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    assert register(it).wanted == "stopped"
    assert hear_start(it, -9) == []


def started_slowly() -> tuple[Managed, Intent]:
    """Return a master whose start is done, and a stop from meanwhile as gamma writes it again."""
    it = Managed({WEB: ProcessRule(addresses=(LOCAL,))})
    it.seconds(2)
    ordered_ns = round(it.now * SECOND_NS)
    it.ask_master("start_process", WEB)
    it.seconds(2)
    assert it.obey() == [f"start {WEB} at {LOCAL}"]
    start = register(it)
    assert start.begun == pytest.approx(ordered_ns, abs=SECOND_NS / 10)
    it.seconds(30)
    return it, replace(start, wanted="stopped", stamp=start.stamp + 1, by="gamma", why="operator")


def test_the_master_stops_that_run_and_no_later_one() -> None:
    it, stop = started_slowly()
    it.turn(it.peers["gamma"].got(stop))
    assert it.live(20) == [f"stop {WEB} at {LOCAL}"]
    it.tell(WEB, LOCAL, S.STARTING, S.RUNNING, cause=BY_LOCAL_COMMAND)
    assert it.live(20) == []


def start_here(it: Managed) -> None:
    it.tell(WEB, LOCAL, S.EXITED)
    it.turn(DirectCommand(99, "start", (WEB,)))


@pytest.mark.parametrize(
    "order",
    [
        lambda it: it.ask_master("restart_process", WEB),
        lambda it: it.ask_master("rolling_restart", WEB),
        start_here,
    ],
    ids=["restart", "rolling", "here"],
)
def test_a_later_start_by_an_operator_wins(order: Callable[[Managed], object]) -> None:
    it, stop = started_slowly()
    order(it)
    it.turn(it.peers["gamma"].got(stop))
    it.live(20)
    assert (it.where(WEB), register(it).wanted) == ((LOCAL,), "started")


def test_stamps_that_only_count_say_nothing_of_a_begin() -> None:
    it = Managed({WEB: ProcessRule()})
    ahead = Intent("process", WEB, "auto", round((it.now + 3600) * SECOND_NS), "beta")
    it.turn(it.peers["beta"].got(ahead))
    it.ask_master("start_process", WEB)
    it.obey()
    assert (register(it).wanted, register(it).begun) == ("started", 0)


def test_a_stop_that_was_lifted_during_the_plan_is_older_than_its_start() -> None:
    it = Managed({WEB: ProcessRule(addresses=(LOCAL,))})
    it.ask_master("start_process", WEB)
    it.seconds(1)
    lift = Intent("process", WEB, "auto", round(it.now * SECOND_NS), "beta")
    it.turn(it.peers["beta"].got(lift))
    it.obey()
    assert (register(it).wanted, register(it).begun) == ("started", lift.stamp)
