"""Where every address has a copy: whoever lacks one gets it, and what concerns one copy alone."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.cluster.intents import copy_name
from supvisors.core.inputs import DirectCommand, SetFence
from supvisors.core.messages import Intent
from supvisors.core.outputs import CompleteRequest, PersistIntents
from supvisors.model import (
    BY_COMMAND,
    BY_SHUTDOWN,
    ApplicationRule,
    ProcessInfo,
    ProcessRule,
    StartingFailureStrategy,
)
from supvisors.model import ProcessState as S
from supvisors.model import RunningFailureStrategy as F
from tests.core.managed import Managed
from tests.core.orchestration.test_host_return import come_back
from tests.core.orchestration.test_update_recovery import hear, update
from tests.core.stage import LOCAL, of

EACH = ProcessRule(start_sequence=1, single=False)
HOSTS = (LOCAL, "beta", "gamma")
E = "e:e"


def three(rule: ProcessRule = EACH, *, rank: int = 1) -> Managed:
    """Return `e:e`, RUNNING on all three hosts."""
    it = Managed({E: rule}, {"e": ApplicationRule(rank)})
    if not rank:
        it.ask_master("start_application", "e")
    it.obey()
    assert it.where(E) == HOSTS
    return it


def stop_at(it: Managed, host: str) -> None:
    """Let an operator stop the copy of a host with supervisorctl there."""
    it.tell(E, host, S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    if host != LOCAL:  # the agent there says what that means
        peer = it.peers[host]
        stamp = peer.tap.known["e", "e"].event_ns
        it.turn(peer.got(Intent("process", copy_name(E, host), "stopped", stamp, host)))


def failures(it: Managed) -> tuple[bool, bool]:
    status = it.application("e")
    return status.major_failure, status.minor_failure


def warnings(it: Managed) -> list[str]:
    return [line for line in it.core.view().warnings if E in line]


# --- who lacks one -------------------------------------------------------------------------


def test_a_late_host_gets_its_copy() -> None:
    it = Managed({E: EACH}, waits=True)
    gamma = it.peers["gamma"]
    gamma.beats = False
    it.meet()
    it.seconds(16)
    assert it.obey() == ["start e:e at alpha", "start e:e at beta"]
    gamma.beats = True
    it.seconds(1)
    it.turn(gamma.fetched())
    it.seconds(1)
    assert it.obey() == ["start e:e at gamma"]
    it.seconds(10)
    assert it.pending() == []


@pytest.mark.parametrize("rank", [0, 1])
@pytest.mark.parametrize("is_shut_down", [False, True])
def test_a_host_that_is_back_gets_its_copy(rank: int, is_shut_down: bool) -> None:
    it = three(rank=rank)
    if is_shut_down:
        it.tell(E, "gamma", S.STOPPING, S.STOPPED, cause=BY_SHUTDOWN)
    it.lose("gamma")
    come_back(it, "gamma")
    assert it.obey() == ["start e:e at gamma"]


@pytest.mark.parametrize("host", [LOCAL, "beta"])
def test_an_update_of_one_host_starts_its_copy_again(host: str) -> None:
    it = three()
    stop_at(it, host)
    hear(it, host, it.taps[host].remove("e", "e"))
    if host != LOCAL:
        wish = Intent("process", copy_name(E, host), "auto", 10**18, host)
        it.turn(it.peers[host].got(wish))
    hear(it, host, it.taps[host].add("e", [ProcessInfo("e", "e", S.STOPPED)]))
    it.seconds(1)
    assert it.obey() == [f"start e:e at {host}"]


def test_a_second_update_before_the_next_tick_starts_the_copy_again() -> None:
    it = three()
    for _ in range(2):
        update(it, "beta", ["e"], "e")
        wish = Intent("process", copy_name(E, "beta"), "auto", 10**18, "beta")
        it.turn(it.peers["beta"].got(wish))
        it.seconds(1)
        assert it.obey() == ["start e:e at beta"]


def test_a_copy_that_fails_on_a_host_that_is_back_stops_no_other() -> None:
    it = three(replace(EACH, required=True, starting_failure_strategy=StartingFailureStrategy.STOP))
    it.lose("gamma")
    it.answers[E] = (S.STARTING, S.FATAL)
    come_back(it, "gamma")
    assert it.obey() == ["start e:e at gamma"]
    it.seconds(5)
    assert (it.obey(), it.where(E)) == ([], (LOCAL, "beta"))


def test_a_copy_stays_on_a_drained_host_and_a_host_that_was_drained_gets_one() -> None:
    it = three()
    request = it.ask_master("drain", "gamma")
    assert it.obey() == []
    response = it.response(request)
    assert response is not None
    stays = "e:e stays on gamma: each host runs its own copy"
    assert response.text == (f"gamma is drained, but some processes still run there; {stays}")
    it.lose("gamma")
    come_back(it, "gamma")
    it.seconds(5)
    assert it.obey() == []
    assert (failures(it), warnings(it)) == ((False, False), [])
    it.wish("auto", "gamma")
    it.seconds(1)
    assert it.obey() == ["start e:e at gamma"]


def test_a_host_that_does_not_obey_yet_is_asked_when_it_does() -> None:
    it = three()
    it.wish("drained", "gamma")
    it.tell(E, "gamma", S.STOPPING, S.STOPPED)
    gamma = it.peers["gamma"]
    obedient, gamma.beat = gamma.beat, replace(gamma.beat, vote=None)
    it.seconds(1)
    it.wish("auto", "gamma")
    it.seconds(5)
    assert it.obey() == []
    gamma.beat = obedient
    it.seconds(2)
    assert it.obey() == ["start e:e at gamma"]


def test_a_copy_that_cannot_start_is_tried_once_until_its_host_changes() -> None:
    it = three()
    it.refuses["e:e at gamma"] = "NO_FILE"
    it.lose("gamma")
    come_back(it, "gamma")
    assert it.obey() == ["start e:e at gamma"]
    it.seconds(1)
    assert it.obey() in ([], ["start e:e at gamma"])  # its return, then the rule
    it.seconds(60)
    assert it.obey() == []
    it.refuses.clear()
    it.wish("drained", "gamma")
    it.seconds(1)
    it.wish("auto", "gamma")
    it.seconds(1)
    assert it.obey() == ["start e:e at gamma"]


def test_a_copy_for_which_there_is_no_room_lacks_with_the_reason() -> None:
    rules = {E: replace(EACH, expected_loading=60), "f:f": replace(EACH, expected_loading=60)}
    it = Managed(rules, only={"f:f": ["beta"]})
    assert "start f:f at beta" not in it.obey()
    assert warnings(it) == []
    it.tell(E, "beta", S.STOPPING, S.STOPPED)
    it.tell("f:f", "beta", S.STARTING, S.RUNNING)
    it.seconds(5)
    assert it.obey() == []
    assert failures(it) == (False, True)
    assert warnings(it) == [
        "e:e is not running on beta, although its rule requires a copy there, because beta is "
        "loaded with 60 %, and 60 % more is asked. "
        "Hint: to start it, run 'supvisors start e:e --here' on that host"
    ]


def test_what_nobody_started_is_not_started_by_a_copy_that_somebody_did() -> None:
    it = Managed({E: EACH}, {"e": ApplicationRule(0)})
    it.tell(E, LOCAL, S.STARTING, S.RUNNING, cause=BY_COMMAND)
    it.seconds(10)
    assert it.pending() == []


@pytest.mark.parametrize("is_required", [False, True])
def test_a_copy_that_lacks_is_a_failure_with_a_warning(is_required: bool) -> None:
    it = three(replace(EACH, required=is_required))
    it.tell(E, "beta", S.EXITED, expected=False)  # CONTINUE
    it.seconds(5)
    assert it.obey() == []
    assert failures(it) == (is_required, not is_required)
    (line,) = warnings(it)
    assert line.startswith("e:e is EXITED on beta for ")
    it.tell(E, "beta", S.STARTING, S.RUNNING)
    it.seconds(1)
    assert (failures(it), warnings(it)) == ((False, False), [])


def test_a_copy_that_crashes_twice_is_started_again_whatever_others_do() -> None:
    it = three(replace(EACH, running_failure_strategy=F.RESTART_PROCESS))
    for _ in range(2):
        it.tell(E, "beta", S.EXITED, expected=False)
        it.tell(E, LOCAL, S.STOPPING, S.STOPPED, S.STARTING, S.RUNNING)
        it.seconds(3)
        assert "start e:e at beta" in it.obey()
    assert it.where(E) == HOSTS


def test_a_copy_that_crashes_while_another_one_starts_is_repaired() -> None:
    it = three(replace(EACH, running_failure_strategy=F.RESTART_PROCESS))
    it.tell(E, LOCAL, S.STOPPING, S.STOPPED, S.STARTING)
    it.tell(E, "beta", S.EXITED, expected=False)
    it.tell(E, LOCAL, S.RUNNING)
    it.seconds(3)
    assert it.obey() == ["start e:e at beta"]


# --- operators -----------------------------------------------------------------------------


@pytest.mark.parametrize("host", [LOCAL, "beta"])
def test_a_stop_on_one_address_concerns_that_one(host: str) -> None:
    it = three()
    stop_at(it, host)
    it.seconds(10)
    assert it.pending() == []
    it.lose("gamma")
    come_back(it, "gamma")
    assert it.obey() == ["start e:e at gamma"]
    if host != LOCAL:
        it.lose(host)
        come_back(it, host)
        it.seconds(10)
        assert it.obey() == []


def test_a_stop_that_is_heard_before_its_wish_is_not_undone() -> None:
    it = three()
    it.tell(E, "beta", S.STOPPING, S.STOPPED, cause=BY_COMMAND)
    it.seconds(10)
    assert it.pending() == []


@pytest.mark.parametrize("verb", ["start_application", "start_process"])
def test_an_operators_start_starts_what_lacks(verb: str) -> None:
    it = three()
    stop_at(it, LOCAL)
    stop_at(it, "beta")
    name = "e" if verb == "start_application" else E
    request = it.ask_master(verb, name)  # type: ignore[arg-type]
    assert it.obey() == ["start e:e at alpha", "start e:e at beta"]
    assert it.response(request) == CompleteRequest(request)
    stop_at(it, "beta")
    it.seconds(5)
    assert it.obey() == []
    again = it.ask_master("start_application", "e")
    assert it.obey() == ["start e:e at beta"]
    assert it.response(again) == CompleteRequest(again)
    last = it.ask_master("start_application", "e")
    refused = it.response(last)
    assert refused is not None
    assert refused.text == "e is already running"


def test_what_is_stopped_copy_by_copy_stays_so_and_starts_again_on_request() -> None:
    it = three()
    for host in HOSTS:
        stop_at(it, host)
    it.seconds(10)
    assert (it.obey(), it.where(E), warnings(it)) == ([], (), [])
    request = it.ask_master("start_process", E)
    assert it.obey() == [f"start e:e at {name}" for name in HOSTS]
    assert it.response(request) == CompleteRequest(request)


def test_a_start_at_one_supervisord_frees_its_own_copy_alone() -> None:
    it = three()
    it.turn(DirectCommand(90, "stop", (E,)))
    it.obey()
    assert it.where(E) == ()
    it.tell(E, LOCAL, S.STARTING, S.RUNNING, cause=BY_COMMAND)
    it.seconds(10)
    assert it.obey() == []
    it.ask_master("start_process", E)
    assert it.obey() == ["start e:e at beta", "start e:e at gamma"]


def test_a_stop_at_a_fenced_host_concerns_that_host() -> None:
    it = three()
    for name in ("beta", "gamma"):
        it.turn(SetFence(name, fenced=True))
    it.seconds(5)
    it.turn(DirectCommand(90, "stop", (E,)))
    assert it.obey() == ["stop e:e at alpha"]
    held = {intent.name for intent in it.core.view().intents if intent.wanted == "stopped"}
    assert held == {"e:e at alpha"}


def test_only_its_own_host_keeps_the_stop_of_a_copy() -> None:
    it = three()
    stop_at(it, "beta")
    stop_at(it, LOCAL)
    kept = of(PersistIntents, it.outputs)[-1].intents
    assert [(i.name, i.wanted) for i in kept] == [(E, "auto"), ("e:e at alpha", "stopped")]


# --- restarts ------------------------------------------------------------------------------


def test_a_restart_starts_again_where_it_ran() -> None:
    it = three()
    it.ask_master("drain", "beta")
    stop_at(it, "gamma")
    for verb, name in (("restart_process", E), ("restart_application", "e")):
        request = it.ask_master(verb, name)  # type: ignore[arg-type]
        places = ("alpha", "beta")
        assert it.obey() == [f"{v} e:e at {place}" for v in ("stop", "start") for place in places]
        assert it.response(request) == CompleteRequest(request)
    request = it.ask_master("rolling_restart", E)
    assert it.obey() == [f"{v} e:e at {place}" for place in places for v in ("stop", "start")]
    assert it.response(request) == CompleteRequest(request)
