"""What an operator stopped while its host was out of reach stops when that is back."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.inputs import DirectCommand
from supvisors.core.orchestration.deferred_stops import ON_ITS_WAY_S
from supvisors.model import BY_AUTORESTART, BY_AUTOSTART, BY_COMMAND, ProcessRule
from supvisors.model import ProcessState as S
from tests.core.managed import Managed
from tests.core.stage import LOCAL

ON_BETA = ProcessRule(start_sequence=1, addresses=("beta",))
ON_ALL = ProcessRule(start_sequence=1, single=False)


def come_back(it: Managed, host: str = "beta") -> None:
    """Let a host be heard again, which runs what it ran."""
    it.peers[host].beats = True
    it.seconds(1)
    it.turn(it.peers[host].fetched())


@pytest.mark.parametrize("verb", ["stop", "stop_application"])
def test_a_stop_is_made_up_for(verb: str) -> None:
    it = Managed({"shop:web": ON_BETA})
    it.obey()
    it.lose("beta")
    if verb == "stop":
        it.turn(DirectCommand(99, "stop", ("shop:web",)))
    else:
        it.ask_master("stop_application", "shop")
    assert it.obey() == []
    come_back(it)
    assert it.live(int(ON_ITS_WAY_S)) == []
    assert it.live(2) == ["stop shop:web at beta"]
    assert "beta was out of reach" in it.done[-1].cause
    assert it.live(20) == []


def started_after_the_stop(cause: str) -> Managed:
    """Return a site to which beta is back, with a run that began after a stop that it missed."""
    it = Managed({"shop:web": ON_BETA})
    it.obey()
    it.lose("beta")
    it.turn(DirectCommand(99, "stop", ("shop:web",)))
    it.seconds(1)
    peer = it.peers["beta"]
    for key, info in peer.tap.known.items():
        peer.tap.known[key] = replace(info, event_ns=round((it.now + 1) * 1e9), cause=cause)
    come_back(it)
    return it


def test_what_an_operator_started_there_after_his_stop_runs_on() -> None:
    assert started_after_the_stop(BY_COMMAND).live(20) == []


def test_so_does_an_autorestart_which_may_continue_that() -> None:
    assert started_after_the_stop(BY_AUTORESTART).live(20) == []


def test_an_autostart_after_the_stop_does_not() -> None:
    assert started_after_the_stop(BY_AUTOSTART).live(20) == ["stop shop:web at beta"]


def test_a_stop_by_supervisors_own_command_concerns_one_host() -> None:
    it = Managed({"shop:web": ProcessRule(start_sequence=1)})
    it.obey()
    it.tell("shop:web", "beta", S.STARTING, S.RUNNING)
    it.seconds(2)
    it.tell("shop:web", LOCAL, S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    assert it.live(20) == []
    assert it.where("shop:web") == ("beta",)


def test_a_stop_that_is_on_its_way_is_not_ordered_twice() -> None:
    it = Managed({"shop:web": ON_BETA})
    it.obey()
    it.turn(DirectCommand(99, "stop", ("shop:web",)))
    it.seconds(3)
    assert it.obey() == ["stop shop:web at beta"]
    assert it.live(20) == []


def test_where_every_address_has_a_copy_each_is_made_up_for() -> None:
    it = Managed({"shop:web": ON_ALL})
    it.obey()
    it.lose("beta")
    it.turn(DirectCommand(99, "stop", ("shop:web",)))
    assert it.obey() == [f"stop shop:web at {LOCAL}", "stop shop:web at gamma"]
    come_back(it)
    assert it.live(20) == ["stop shop:web at beta"]


def test_a_drain_is_made_up_for_where_another_host_fits() -> None:
    it = Managed({"shop:web": replace(ON_BETA, addresses=("beta", "gamma")), "shop:db": ON_BETA})
    it.obey()
    it.lose("beta")
    it.ask_master("drain", "beta")
    come_back(it)
    assert it.live(int(ON_ITS_WAY_S)) == []
    assert it.live(3) == ["stop shop:web at beta", "start shop:web at gamma"]
    assert it.live(20) == []


def test_what_an_operator_starts_on_a_drained_host_stays() -> None:
    it = Managed({"shop:web": ProcessRule(start_sequence=1)})
    it.obey()
    it.ask_master("drain", "beta")
    it.seconds(1)
    it.tell("shop:web", LOCAL, S.STOPPING, S.STOPPED)
    it.tell("shop:web", "beta", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    assert it.live(20) == []
