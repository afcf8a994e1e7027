"""What ran on a host that was lost starts again when that host is back."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.model import (
    BY_COMMAND,
    BY_SHUTDOWN,
    ProcessRule,
    RunningFailureStrategy,
)
from supvisors.model import ProcessState as S
from tests.core.managed import Managed
from tests.core.stage import LOCAL

F = RunningFailureStrategy
ON_BETA = ProcessRule(start_sequence=2, addresses=("beta",))


@pytest.mark.parametrize(
    ("strategy", "at_loss", "at_return"),
    [
        (F.CONTINUE, [], ["start shop:web at beta"]),
        (F.RESTART_PROCESS, [], ["start shop:web at beta"]),
        (
            F.STOP_APPLICATION,
            ["stop shop:db at alpha"],
            ["start shop:db at alpha", "start shop:web at beta"],
        ),
        (
            F.RESTART_APPLICATION,
            ["stop shop:db at alpha", "start shop:db at alpha"],
            ["start shop:web at beta"],
        ),
    ],
)
def test_whatever_the_failure_strategy(
    strategy: F, at_loss: list[str], at_return: list[str]
) -> None:
    web = replace(ON_BETA, running_failure_strategy=strategy)
    it = Managed({"shop:db": ProcessRule(start_sequence=1), "shop:web": web})
    it.obey()
    it.lose("beta")
    assert it.obey() == at_loss
    it.come_back("beta")
    assert it.obey() == at_return
    it.seconds(30)
    assert it.pending() == []


def test_it_starts_where_it_ran_although_it_has_run_elsewhere_before() -> None:
    it = Managed({"shop:web": ProcessRule(start_sequence=1)})
    it.obey()
    it.tell("shop:web", LOCAL, S.STOPPING, S.STOPPED)
    it.tell("shop:web", "beta", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    it.lose("beta")
    it.come_back("beta")
    assert it.obey() == ["start shop:web at beta"]


def test_what_has_no_rank_and_was_started_by_an_operator_starts_again_too() -> None:
    it = Managed({"shop:web": replace(ON_BETA, start_sequence=0)})
    it.ask_master("start_process", "shop:web")
    assert it.obey() == ["start shop:web at beta"]
    it.lose("beta")
    it.come_back("beta")
    assert it.obey() == ["start shop:web at beta"]


def test_what_was_moved_is_not_started_again_even_when_it_has_ended_since() -> None:
    rule = ProcessRule(
        start_sequence=1, addresses=("beta", "gamma"), running_failure_strategy=F.RESTART_PROCESS
    )
    it = Managed({"shop:web": rule})
    it.obey()
    it.lose("beta")
    assert it.obey() == ["start shop:web at gamma"]
    it.seconds(1)
    it.tell("shop:web", "gamma", S.EXITED)
    it.come_back("beta")
    assert it.pending() == []


def test_what_an_operator_stopped_before_or_during_the_absence_stays_stopped() -> None:
    it = Managed({"shop:web": ON_BETA, "shop:db": ON_BETA})
    it.obey()
    it.ask_master("stop_application", "shop")
    it.obey()
    it.ask_master("start_process", "shop:web")
    it.obey()
    it.lose("beta")
    it.wish("stopped", "shop:web")
    it.come_back("beta")
    assert it.pending() == []


def test_what_crashed_before_the_loss_is_left_alone() -> None:
    it = Managed({"shop:web": ON_BETA})
    it.obey()
    it.tell("shop:web", "beta", S.EXITED, expected=False)
    it.lose("beta")
    it.come_back("beta")
    assert it.pending() == []


def test_what_crashes_after_its_return_is_left_alone() -> None:
    it = Managed({"shop:web": ON_BETA})
    it.obey()
    it.lose("beta")
    it.come_back("beta")
    it.answers["shop:web"] = (S.STARTING, S.BACKOFF, S.FATAL)
    assert it.obey() == ["start shop:web at beta"]
    it.seconds(100)
    assert it.pending() == []


def test_a_host_that_was_only_unplugged_runs_what_it_ran() -> None:
    it = Managed({"shop:web": ON_BETA})
    it.obey()
    it.lose("beta")
    it.peers["beta"].heartbeats = True
    it.seconds(1)
    it.turn(it.peers["beta"].fetched())
    it.seconds(5)
    assert (it.pending(), it.where("shop:web")) == ([], ("beta",))


def test_a_host_that_is_drained_waits_for_its_undrain() -> None:
    it = Managed({"shop:web": ON_BETA})
    it.obey()
    it.lose("beta")
    it.wish("drained", "beta")
    it.come_back("beta")
    assert it.pending() == []
    it.wish("auto", "beta")
    it.seconds(2)
    assert it.obey() == ["start shop:web at beta"]


def test_a_host_that_was_shut_down_starts_again_what_its_shutdown_stopped() -> None:
    it = Managed({"shop:web": ProcessRule(start_sequence=1)})
    it.obey()
    it.tell("shop:web", LOCAL, S.STOPPING, S.STOPPED)
    it.tell("shop:web", "beta", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    it.hear("beta", it.taps["beta"].leaving("shutdown"))
    it.tell("shop:web", "beta", S.STOPPING, S.STOPPED, cause=BY_SHUTDOWN)
    it.lose("beta")
    it.come_back("beta")
    assert it.obey() == ["start shop:web at beta"]


def test_of_a_program_that_every_host_has_the_copy_that_was_lost_starts_again() -> None:
    it = Managed({"shop:web": ProcessRule(start_sequence=1, single=False)})
    assert len(it.obey()) == 3
    it.lose("gamma")
    it.come_back("gamma")
    assert it.obey() == ["start shop:web at gamma"]
