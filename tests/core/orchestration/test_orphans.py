"""Programs that outlive their supervisord: never doubled, moved when their rule says so."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.inputs import AgentLeaving, ProbeReport, SupervisordDied
from supvisors.core.outputs import AppendRecord, RunLocal, SendHeartbeat
from supvisors.model import AddressState, ProcessRule, RunningFailureStrategy
from supvisors.model import ProcessState as S
from tests.core.managed import Managed
from tests.core.stage import LOCAL, of, stage

F = RunningFailureStrategy


def site(strategy: F = F.RESTART_PROCESS, *addresses: str, started: bool = True) -> Managed:
    """Return a master whose `shop:web` runs on beta, and whose `shop:db` runs here."""
    rule = ProcessRule(
        start_sequence=1,
        addresses=addresses or ("beta", "gamma"),
        running_failure_strategy=strategy,
    )
    it = Managed({"shop:web": rule, "shop:db": ProcessRule(start_sequence=2)})
    if started:
        assert it.obey() == ["start shop:web at beta", "start shop:db at alpha"]
    it.forget()
    return it


def orphan(it: Managed, address: str = "beta") -> None:
    """Let the supervisord of a host die alone."""
    peer = it.peers[address]
    peer.heartbeat = replace(peer.heartbeat, orphaned=True, leads=False, vote=None)
    it.turn(peer.ticked(1))


def come_back(it: Managed, address: str = "beta") -> None:
    """Let another supervisord of that host take over what ran."""
    peer = it.peers[address]
    it.turn(peer.ticked(1, leaving="agent", grace_s=15))
    peer.heartbeat = replace(peer.heartbeat, orphaned=False)
    peer.boot = "2"
    peer.tap.boot = "new"
    it.seconds(1)
    it.turn(peer.fetched())
    it.seconds(1)


def test_it_is_shown_as_it_is_on_a_host_that_counts_for_nothing() -> None:
    it = site(F.CONTINUE)
    orphan(it)
    it.seconds(60)
    assert it.pending() == []
    assert it.state("beta") is AddressState.SILENT
    assert (it.status("shop:web").state, it.where("shop:web")) == (S.RUNNING, ("beta",))
    assert dict(it.why("shop:web").places)["beta"] == "is SILENT"
    (warning,) = [w for w in it.core.view().warnings if "beta" in w]
    assert warning.startswith(
        "the supervisord on beta died without stopping its programs (still running: shop:web)"
    )


def test_it_is_ended_there_and_then_started_elsewhere() -> None:
    it = site()
    orphan(it)
    it.seconds(3)
    assert it.pending() == ["stop shop:web at beta"]
    it.taps["beta"].runs.stop_by_command("shop:web")
    it.tell("shop:web", "beta", S.STOPPING)
    it.seconds(3)
    assert it.obey() == ["stop shop:web at beta"], "its end is not known"
    it.tell("shop:web", "beta", S.STOPPED)
    assert it.obey() == ["start shop:web at gamma"]
    assert it.where("shop:web") == ("gamma",)


@pytest.mark.parametrize(
    ("strategy", "orders"),
    [
        (F.STOP_APPLICATION, []),
        (F.RESTART_APPLICATION, ["stop shop:web at beta", "start shop:web at gamma"]),
    ],
)
def test_a_move_is_no_failure_of_the_application(strategy: F, orders: list[str]) -> None:
    it = site(strategy)
    orphan(it)
    it.seconds(3)
    assert it.obey() == orders


def test_nothing_is_ended_that_has_no_other_place() -> None:
    it = site(F.RESTART_PROCESS, "beta")
    orphan(it)
    it.seconds(60)
    assert it.pending() == []


def test_one_that_cannot_be_ended_is_not_doubled() -> None:
    it = site()
    it.refuses["shop:web"] = "FAILED"
    orphan(it)
    it.seconds(60)
    assert set(it.obey()) == {"stop shop:web at beta"}
    it.seconds(60)
    assert set(it.obey()) == {"stop shop:web at beta"}
    assert it.where("shop:web") == ("beta",)


def test_a_supervisord_that_comes_back_at_once_keeps_its_programs() -> None:
    it = site()
    orphan(it)
    come_back(it)
    it.seconds(60)
    assert it.pending() == []
    assert (it.state("beta"), it.where("shop:web")) == (AddressState.RUNNING, ("beta",))


def test_one_that_ends_by_itself_is_started_elsewhere_at_once() -> None:
    it = site()
    orphan(it)
    it.tell("shop:web", "beta", S.EXITED, expected=False)
    assert it.obey() == ["start shop:web at gamma"]


def test_the_good_bye_of_its_agent_is_no_loss() -> None:
    it = site(F.RESTART_PROCESS, "beta")
    orphan(it)
    it.tell("shop:web", "beta", S.STOPPING, S.STOPPED)
    peer = it.peers["beta"]
    peer.heartbeats = False
    it.turn(peer.ticked(1, leaving="supervisord"))
    it.seconds(10)
    assert (it.state("beta"), it.status("shop:web").state) == (AddressState.SILENT, S.STOPPED)
    assert not [w for w in it.core.view().warnings if "died" in w]


def test_an_agent_that_dies_too_leaves_a_lost_host() -> None:
    it = site()
    orphan(it)
    it.mute.add("shop:web")
    it.lose("beta")
    it.mute.clear()
    assert it.pending() == ["start shop:web at gamma"]
    warnings = it.core.view().warnings
    assert [w[:44] for w in warnings] == ["the supervisord on beta died and its agent i"]


def test_supervisord_and_agent_that_die_together_are_said_to_have() -> None:
    it = site()
    peer = it.peers["beta"]
    peer.heartbeat = replace(peer.heartbeat, witness="secret")
    it.seconds(1)
    peer.heartbeats = False
    it.seconds(2)
    it.turn(ProbeReport("beta", "gone"))
    it.seconds(1)
    assert it.obey() == ["start shop:web at gamma"]
    assert [w for w in it.core.view().warnings if "died and its agent is unreachable" in w]
    peer.boot = "2"
    peer.heartbeats = True
    it.seconds(1)
    assert not [w for w in it.core.view().warnings if "died" in w]


def test_it_goes_on_when_its_start_was_under_way() -> None:
    it = site(started=False)
    it.mute.add("shop:web")
    it.tell("shop:web", "beta", S.STARTING)
    orphan(it)
    it.tell("shop:web", "beta", S.RUNNING)
    assert [words for words in it.obey() if "web" in words] == []
    assert it.where("shop:web") == ("beta",)


def test_a_start_that_never_began_is_placed_elsewhere() -> None:
    it = site(started=False)
    assert it.pending() == ["start shop:web at beta"]
    orphan(it)
    it.refuses["shop:web"] = "FAILED"
    assert it.obey_first() == "start shop:web at beta"
    it.refuses.clear()
    assert it.live(1) == ["start shop:web at gamma", "start shop:db at alpha"]


def test_a_stop_that_died_with_supervisord_is_ordered_again() -> None:
    it = site()
    it.ask_master("restart_process", "shop:web")
    assert it.pending() == ["stop shop:web at beta"]
    orphan(it)
    it.refuses["shop:web"] = "FAILED"
    assert it.obey_first() == "stop shop:web at beta"
    it.refuses.clear()
    it.seconds(1)
    assert it.obey() == ["stop shop:web at beta", "start shop:web at gamma"]


def test_a_stop_that_meets_an_automatic_restart_is_ordered_again() -> None:
    """So it is where another supervisord takes over what is just being stopped."""
    it = site()
    orphan(it)
    it.seconds(3)
    assert it.pending() == ["stop shop:web at beta"]
    it.refuses["shop:web"] = "NOT_RUNNING"
    it.tell("shop:web", "beta", S.EXITED, expected=False, again=True)
    assert it.obey() == ["stop shop:web at beta"]
    it.refuses.clear()
    it.tell("shop:web", "beta", S.STARTING)
    assert it.live(1) == ["stop shop:web at beta", "start shop:web at gamma"]


def test_an_operator_can_stop_it() -> None:
    it = site(F.CONTINUE)
    orphan(it)
    it.ask_master("stop_application", "shop")
    assert "stop shop:web at beta" in it.obey()
    assert it.where("shop:web") == ()
    it.seconds(10)
    assert it.obey() == []


# --- on the host itself --------------------------------------------------------------------


def test_its_own_agent_says_so_and_does_not_lead() -> None:
    it = stage("beta", "gamma")
    it.turn(SupervisordDied())
    it.seconds(1)
    heartbeat = of(SendHeartbeat, it.outputs)[-1].heartbeat
    assert (heartbeat.orphaned, heartbeat.leads) == (True, False)
    assert it.state(LOCAL) is AddressState.SILENT
    assert it.core.view().master != LOCAL
    it.turn(it.peers["beta"].got(it.peers["beta"].tap.change("shop", "web", S.RUNNING)))
    assert it.process().state is S.RUNNING


def test_a_supervisord_that_dies_while_it_stops_everything_is_helped() -> None:
    it = site()
    it.turn(it.taps[LOCAL].leaving("shutdown"))
    it.turn(SupervisordDied())
    assert it.obey() == ["stop shop:db at alpha"]
    assert it.where("shop:db") == ()


@pytest.mark.parametrize(("with_supervisord", "leaving"), [(False, "agent"), (True, "supervisord")])
def test_its_good_bye(with_supervisord: bool, leaving: str) -> None:
    it = stage("beta")
    it.turn(SupervisordDied())
    it.turn(AgentLeaving(with_supervisord))
    assert of(SendHeartbeat, it.outputs)[-1].heartbeat.leaving == leaving
    assert of(RunLocal, it.outputs) == of(AppendRecord, it.outputs) == []
