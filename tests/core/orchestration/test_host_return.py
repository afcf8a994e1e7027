"""What ran on a host that was lost starts again when that host is back."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.messages import HostLost, Vote
from supvisors.model import BY_SHUTDOWN, ProcessInfo, ProcessRule, RunningFailureStrategy
from supvisors.model import ProcessState as S
from tests.core.managed import Managed
from tests.core.stage import LOCAL

F = RunningFailureStrategy
ON_BETA = ProcessRule(start_sequence=2, addresses=("beta",))


def come_back(it: Managed, host: str, boot: str = "b2") -> None:
    """Let a host that was lost come back with a new supervisord, which has started nothing."""
    peer = it.peers[host]
    for key, info in peer.tap.known.items():
        peer.tap.known[key] = replace(info, state=S.STOPPED, event_ns=0, cause="")
    peer.beats, peer.tap.boot = True, boot
    it.seconds(1)
    it.turn(peer.fetched())
    it.seconds(2)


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
    come_back(it, "beta")
    assert it.obey() == at_return
    it.seconds(30)
    assert it.pending() == []


def test_it_starts_where_it_ran_although_it_has_run_elsewhere_before() -> None:
    it = Managed({"shop:web": ProcessRule(start_sequence=1)})
    it.obey()
    it.tell("shop:web", LOCAL, S.STOPPING, S.STOPPED)
    it.tell("shop:web", "beta", S.STARTING, S.RUNNING)
    it.lose("beta")
    come_back(it, "beta")
    assert it.obey() == ["start shop:web at beta"]


def test_what_has_no_rank_and_was_started_by_an_operator_starts_again_too() -> None:
    it = Managed({"shop:web": replace(ON_BETA, start_sequence=0)})
    it.ask_master("start_process", "shop:web")
    assert it.obey() == ["start shop:web at beta"]
    it.lose("beta")
    come_back(it, "beta")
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
    come_back(it, "beta")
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
    come_back(it, "beta")
    assert it.pending() == []


def test_what_crashed_before_the_loss_is_left_alone() -> None:
    it = Managed({"shop:web": ON_BETA})
    it.obey()
    it.tell("shop:web", "beta", S.EXITED, expected=False)
    it.lose("beta")
    come_back(it, "beta")
    assert it.pending() == []


def test_what_crashes_after_its_return_is_left_alone() -> None:
    it = Managed({"shop:web": ON_BETA})
    it.obey()
    it.lose("beta")
    come_back(it, "beta")
    it.answers["shop:web"] = (S.STARTING, S.BACKOFF, S.FATAL)
    assert it.obey() == ["start shop:web at beta"]
    it.seconds(100)
    assert it.pending() == []


def test_a_host_that_was_only_unplugged_runs_what_it_ran() -> None:
    it = Managed({"shop:web": ON_BETA})
    it.obey()
    it.lose("beta")
    it.peers["beta"].beats = True
    it.seconds(1)
    it.turn(it.peers["beta"].fetched())
    it.seconds(5)
    assert (it.pending(), it.where("shop:web")) == ([], ("beta",))


def test_a_host_that_is_drained_waits_for_its_undrain() -> None:
    it = Managed({"shop:web": ON_BETA})
    it.obey()
    it.lose("beta")
    it.wish("drained", "beta")
    come_back(it, "beta")
    assert it.pending() == []
    it.wish("auto", "beta")
    it.seconds(2)
    assert it.obey() == ["start shop:web at beta"]


def test_a_host_that_was_shut_down_starts_again_what_its_shutdown_stopped() -> None:
    it = Managed({"shop:web": ProcessRule(start_sequence=1)})
    it.obey()
    it.tell("shop:web", LOCAL, S.STOPPING, S.STOPPED)
    it.tell("shop:web", "beta", S.STARTING, S.RUNNING)
    it.tell("shop:web", "beta", S.STOPPING, S.STOPPED, cause=BY_SHUTDOWN)
    it.lose("beta")
    come_back(it, "beta")
    assert it.obey() == ["start shop:web at beta"]


def test_of_a_program_that_every_host_has_the_copy_that_was_lost_starts_again() -> None:
    it = Managed({"shop:web": ProcessRule(start_sequence=1, single=False)})
    assert len(it.obey()) == 3
    it.lose("gamma")
    come_back(it, "gamma")
    assert it.obey() == ["start shop:web at gamma"]


def test_a_master_whose_clock_is_behind_makes_no_move_of_an_earlier_run() -> None:
    it = Managed({"shop:web": ProcessRule(start_sequence=1)}, quorum=1, waits=True)
    beta, gamma = it.peers["beta"], it.peers["gamma"]
    beta.beats = False
    it.tell("shop:web", LOCAL, S.STARTING, S.RUNNING, S.STOPPING, S.STOPPED)
    gamma.beat = replace(gamma.beat, vote=Vote(5, "gamma", "1"), leads=True, obeyed=5)
    it.seconds(2)
    ran = ProcessInfo("shop", "web", S.RUNNING, event_ns=round(it.now * 1e9))
    it.turn(gamma.fetched(lost=(HostLost("beta", "1", 9, 2, (ran,)),)))
    gamma.beats = False
    it.seconds(20)
    come_back(it, "beta")
    assert it.obey() == ["start shop:web at beta"]


def test_a_move_is_one_though_the_clock_here_is_behind_all_others() -> None:
    it = Managed({"shop:web": ProcessRule(start_sequence=1)}, quorum=1, waits=True)
    beta, gamma = it.peers["beta"], it.peers["gamma"]
    beta.beats, gamma.ahead_ms = False, 60_000
    gamma.tap.change("shop", "web", S.EXITED, wall_ns=59 * 10**9)
    gamma.beat = replace(gamma.beat, vote=Vote(5, "gamma", "1"), leads=True, obeyed=5)
    it.seconds(1)
    ran = ProcessInfo("shop", "web", S.RUNNING, event_ns=30 * 10**9)
    it.turn(gamma.fetched(lost=(HostLost("beta", "1", 9, 40 * 10**9, (ran,)),)))
    it.seconds(1)
    gamma.beats = False
    it.seconds(20)
    come_back(it, "beta")
    assert it.obey() == []


@pytest.mark.parametrize("has_moved", [False, True])
def test_the_next_master_knows_what_was_lost_and_what_was_moved_and_has_ended(
    has_moved: bool,
) -> None:
    it = Managed({"shop:web": ProcessRule(start_sequence=1)}, quorum=1, waits=True)
    beta, gamma = it.peers["beta"], it.peers["gamma"]
    beta.beats = False
    if has_moved:
        it.tell("shop:web", LOCAL, S.STARTING, S.RUNNING, S.STOPPING, S.STOPPED)
    gamma.beat = replace(gamma.beat, vote=Vote(5, "gamma", "1"), leads=True, obeyed=5)
    it.seconds(1)
    ran = ProcessInfo("shop", "web", S.RUNNING, event_ns=1)
    it.turn(gamma.fetched(lost=(HostLost("beta", "1", 9, 2, (ran,)),)))
    it.seconds(1)
    assert it.core.view().master == "gamma"
    gamma.beats = False
    it.seconds(20)
    assert it.core.view().master == LOCAL
    come_back(it, "beta")
    assert it.obey() == ([] if has_moved else ["start shop:web at beta"])
