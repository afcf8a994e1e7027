"""An agent begins while another one is not heard: the programs there are not started twice."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.messages import HostLost, RequestAction, Vote
from supvisors.core.outputs import FetchStream
from supvisors.core.records import Assignment, RunRecord
from supvisors.model import ProcessInfo
from supvisors.model import ProcessState as S
from supvisors.runs import Phase
from tests.core.managed import Managed, ranks
from tests.core.stage import LOCAL, Stage, of, stage

WEB = ProcessInfo("shop", "web", S.RUNNING, event_ns=5)
LAST_HEARD = HostLost("gamma", "1", 9, 0, (WEB,), witness="secret")


def told_to_joiners(it: Stage) -> list[str]:
    snapshot = it.core.peer_list(LOCAL)
    assert snapshot is not None
    return [last.address for last in snapshot.silent]


@pytest.mark.parametrize("says_good_bye", [True, False])
def test_a_joiner_is_told_of_an_agent_that_is_not_silent_yet(says_good_bye: bool) -> None:
    it = stage("beta", "gamma")
    gamma = it.peers["gamma"]
    gamma.heartbeat = replace(gamma.heartbeat, witness="secret")
    it.seconds(1)
    assert told_to_joiners(it) == []
    gamma.heartbeats = False
    if says_good_bye:
        it.turn(gamma.ticked(0, leaving="agent", grace_s=15))
    else:
        it.seconds(2)
    assert (it.state("gamma").name, told_to_joiners(it)) == ("RUNNING", ["gamma"])


def joined(*, heard_once: bool = False) -> Managed:
    """Return a core with the snapshot of beta, which reaches gamma, to which web is assigned."""
    it = Managed(ranks(web=1), waits=True)
    run = RunRecord("gamma", "b1", 1, generation=1, phase=Phase.RUNNING, has_started=True)
    it.core.table.apply([Assignment("shop:web", "", run)])
    beta = it.peers["beta"]
    gamma = it.peers["gamma"]
    beta.heartbeat = replace(
        beta.heartbeat, heard=(LOCAL, "gamma"), running=(LOCAL, "beta", "gamma")
    )
    gamma.heartbeats = heard_once
    it.seconds(1)
    gamma.heartbeats = False
    it.turn(beta.fetched())
    beta.heartbeat = replace(beta.heartbeat, vote=Vote(1, LOCAL, "1"))
    return it


@pytest.mark.parametrize("heard_once", [False, True])
def test_a_joiner_asks_again_when_its_peer_misses_the_beats_too(heard_once: bool) -> None:
    it = joined(heard_once=heard_once)
    beta = it.peers["beta"]
    assert of(FetchStream, it.seconds(1)) == []
    beta.heartbeat = replace(beta.heartbeat, late=("gamma",))
    assert of(FetchStream, it.seconds(1)) == [FetchStream("beta", "1", whole=True)]
    it.turn(beta.fetched(silent=(LAST_HEARD,)))
    assert it.where("shop:web") == ("gamma",)


def test_an_automatic_start_waits_for_a_host_that_only_others_hear() -> None:
    it = joined()
    assert (it.live(30), it.supvisors) == ([], "OPERATION")
    it.peers["gamma"].heartbeats = True
    it.taps["gamma"].reboot("b2")
    it.meet()
    assert it.live(2) == ["start shop:web at gamma"]


@pytest.mark.parametrize(
    ("verb", "name"), [("start_process", "shop:web"), ("restart_application", "shop")]
)
def test_no_command_starts_what_may_run_there(verb: RequestAction, name: str) -> None:
    it = joined()
    it.live(30)
    it.ask_master(verb, name)
    assert it.live(30) == []
