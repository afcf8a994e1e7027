"""What an operator stopped while its host was out of reach stops when that is back."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.model import BY_AUTORESTART, BY_AUTOSTART, BY_COMMAND, ProcessRule
from supvisors.model import ProcessState as S
from tests.core.managed import Managed
from tests.core.stage import LOCAL

ON_BETA = ProcessRule(start_sequence=1, addresses=("beta",))
ON_ALL = ProcessRule(start_sequence=1, single=False)


@pytest.mark.parametrize("verb", ["stop", "stop_application"])
def test_a_stop_is_made_up_for(verb: str) -> None:
    it = Managed({"shop:web": ON_BETA})
    it.obey()
    it.lose("beta")
    if verb == "stop":
        it.wish("stopped", "shop:web")
    else:
        it.ask_master("stop_application", "shop")
    assert it.obey() == []
    it.reconnect("beta")
    assert it.live(2) == ["stop shop:web at beta"]
    assert it.done[-1].cause.startswith("operator alpha#1: stop")
    assert it.live(20) == []


def started_after_the_stop(cause: str) -> Managed:
    """Return a site to which beta is back, with a run that began after a stop that it missed."""
    it = Managed({"shop:web": ON_BETA})
    it.obey()
    it.lose("beta")
    it.wish("stopped", "shop:web")
    it.seconds(1)
    tap = it.taps["beta"]
    tap.change("shop", "web", S.EXITED, expected=False, again=cause == BY_AUTORESTART)
    tap.change("shop", "web", S.RUNNING, wall_ns=round(it.now * 1e9), cause=cause)
    it.reconnect("beta")
    return it


def test_what_an_operator_started_there_after_his_stop_runs_on() -> None:
    assert started_after_the_stop(BY_COMMAND).live(20) == []


@pytest.mark.parametrize("cause", [BY_AUTOSTART, BY_AUTORESTART])
def test_an_automatic_start_after_the_stop_does_not(cause: str) -> None:
    assert started_after_the_stop(cause).live(20) == ["stop shop:web at beta"]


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
    it.wish("stopped", "shop:web")
    it.seconds(3)
    assert it.obey() == ["stop shop:web at beta"]
    assert it.live(20) == []


def test_where_every_address_has_a_copy_each_is_made_up_for() -> None:
    it = Managed({"shop:web": ON_ALL})
    it.obey()
    it.lose("beta")
    it.wish("stopped", "shop:web")
    assert set(it.obey()) == {f"stop shop:web at {LOCAL}", "stop shop:web at gamma"}
    it.reconnect("beta")
    assert it.live(20) == ["stop shop:web at beta"]


def test_a_drain_is_made_up_for_where_another_host_fits() -> None:
    it = Managed({"shop:web": replace(ON_BETA, addresses=("beta", "gamma")), "shop:db": ON_BETA})
    it.obey()
    it.lose("beta")
    it.ask_master("drain", "beta")
    it.reconnect("beta")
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
