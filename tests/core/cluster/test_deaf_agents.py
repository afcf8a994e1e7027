"""An agent that is heard, and does not hear."""

from __future__ import annotations

from dataclasses import replace

from supvisors.core.inputs import AgentLeaving
from supvisors.core.outputs import SendHeartbeat
from tests.core.stage import LOCAL, of, stage
from tests.core.taps import tap


def test_its_good_bye_says_that_it_is_absent() -> None:
    it = stage("beta", "gamma", met=False)
    own = tap(LOCAL)
    it.turn(own.loaded())
    it.turn(own.leaving("shutdown"))
    (last,) = of(SendHeartbeat, it.turn(AgentLeaving(True)))
    assert [(each.address, each.absent) for each in last.heartbeat.absences] == [(LOCAL, True)]


def test_it_is_noticed_when_it_says_so_at_the_instant_of_its_beat_before() -> None:
    it = stage("beta", "gamma")
    beta = it.peers["beta"]
    beta.heartbeat = replace(beta.heartbeat, heard=())
    it.turn(beta.ticked(2000))
    it.seconds(10)
    assert any("does not receive" in warning for warning in it.core.view().warnings)
