"""Who is expected: the registers of absence, and the quorum that follows from them."""

from __future__ import annotations

from dataclasses import replace
from random import Random

from hypothesis import given
from hypothesis import strategies as st

from supvisors.core import Core, CoreOptions
from supvisors.core.cluster.absences import SITE_END_NS, Absences
from supvisors.core.inputs import AgentLeaving, SetAbsence, Started
from supvisors.core.messages import Absence
from supvisors.core.outputs import PersistAbsences, SendHeartbeat
from supvisors.model import AddressState as A
from tests.core.stage import LOCAL, Stage, of, reasons, shared_of, stage
from tests.core.taps import tap

SIX = (LOCAL, "beta", "gamma", "console1", "console2", "console3")


def kept(it: Stage) -> tuple[Absence, ...]:
    last: PersistAbsences = of(PersistAbsences, it.outputs)[-1]
    return last.absences


def started(*absent: str, names: tuple[str, ...] = SIX, quorum: int | None = None) -> Stage:
    """Return alpha that begins alone and knows who was shut down when it left."""
    core = Core(names, LOCAL, CoreOptions(quorum=quorum), incarnation="1")
    it = Stage(core, {})
    saved = tuple(Absence(name, True, 7, name) for name in absent)
    it.turn(Started(absences=saved))
    it.turn(tap(LOCAL).loaded())
    it.seconds(1)
    return it


def test_who_was_shut_down_is_not_waited_for_and_does_not_count() -> None:
    it = stage(*SIX[1:])
    for name in SIX[3:]:
        absent = Absence(name, True, 7, name)
        it.turn(it.peers[name].ticked(1, leaving="supervisord", absences=(absent,)))
        it.peers[name].heartbeats = False
    it.peers["gamma"].heartbeats = False
    it.seconds(10)
    assert it.core.view().master == LOCAL, "two of the three that are expected"
    assert len(kept(it)) == 3


def test_a_host_that_comes_back_alone_knows_who_was_expected() -> None:
    it = started("console1", "console2", "console3")
    assert [it.state(name) for name in SIX[1:]] == [A.UNKNOWN, A.UNKNOWN, *[A.SILENT] * 3]
    it.seconds(60)
    assert it.core.view().master is None


def test_marks_of_absence_alone_do_not_lower_the_quorum() -> None:
    it = started(*SIX[1:])
    assert it.core.view().master is None


def test_hosts_that_were_shut_down_with_this_one_are_waited_for_as_at_any_start() -> None:
    core = Core(SIX, LOCAL, incarnation="1")
    it = Stage(core, {})
    evening = 10 * SITE_END_NS
    left = {LOCAL: evening, "beta": evening - SITE_END_NS, "gamma": evening + 5}
    saved = [Absence(name, True, stamp, name) for name, stamp in left.items()]
    saved += [Absence(name, True, 7, name) for name in SIX[3:5]]  # long before
    saved += [Absence(SIX[5], True, evening, "beta")]  # by an operator
    it.turn(Started(absences=tuple(saved)))
    it.turn(tap(LOCAL).loaded())
    it.seconds(1)
    assert [it.state(name) for name in SIX[1:]] == [A.UNKNOWN, A.UNKNOWN, *[A.SILENT] * 3]
    assert it.core.view().master is None
    it.seconds(15)
    assert it.core.view().master == LOCAL, "they do not come, and count no more than before"


def test_a_number_is_that_number() -> None:
    it = started(*SIX[1:], quorum=2)
    assert it.core.view().master is None


def test_a_beat_ends_an_absence() -> None:
    it = stage("beta", "gamma")
    beta = it.peers["beta"]
    it.turn(beta.ticked(1, leaving="supervisord", absences=(Absence("beta", True, 7, "beta"),)))
    beta.boot = "2"
    beta.number = 0
    beta.heartbeat = replace(beta.heartbeat, absences=(Absence("beta", False, 8, "beta"),))
    it.seconds(1)
    assert it.core.view().absences == (Absence("beta", False, 8, "beta"),)


def test_who_comes_back_costs_nobody_the_quorum_before_it_can_count() -> None:
    it = stage("beta", "console1", "console2")
    it.peers["console2"].heartbeats = False
    console = it.peers["console1"]
    left = Absence("console1", True, 7, "console1")
    it.turn(console.ticked(1, leaving="supervisord", absences=(left,)))
    console.heartbeats = False
    it.seconds(10)
    assert it.core.view().master == LOCAL, "two of the three that are expected"
    it.forget()
    console.boot = "2"
    console.number = 0
    console.heartbeats = True
    console.heartbeat = replace(
        console.heartbeat, heard=(), absences=(replace(left, absent=False, stamp=8),)
    )
    it.seconds(1)
    assert it.state("console1") is A.CHECKING
    it.turn(console.fetched())
    it.seconds(1)
    assert it.state("console1") is A.RUNNING
    assert "master changed" not in reasons(it.outputs)
    it.seconds(10)
    assert it.core.view().master == LOCAL, "it is no voter until it has the table"


def test_who_lives_says_so_when_others_say_that_it_is_absent() -> None:
    it = stage("beta")
    ahead = 10**18
    it.turn(it.peers["beta"].ticked(1, absences=(Absence(LOCAL, True, ahead, "beta"),)))
    it.seconds(1)
    (register,) = it.core.view().absences
    assert (register.absent, register.by, register.stamp) == (False, LOCAL, ahead + 1)
    assert of(SendHeartbeat, it.outputs)[-1].heartbeat.absences == (register,)


def test_a_shutdown_says_good_bye_with_the_register_and_a_restart_of_the_agent_does_not() -> None:
    for is_shutdown, count in ((True, 1), (False, 0)):
        it = stage("beta")
        if is_shutdown:
            it.turn(tap(LOCAL).leaving("shutdown"))
        it.turn(AgentLeaving())
        assert len(of(SendHeartbeat, it.outputs)[-1].heartbeat.absences) == count


def test_an_operator_says_that_a_host_is_switched_off() -> None:
    it = stage("beta", "gamma", "delta", "omega")
    for name in ("beta", "gamma"):
        it.peers[name].heartbeats = False
        it.seconds(6)
        it.turn(SetAbsence(name))
    it.peers["delta"].heartbeats = False
    it.seconds(6)
    assert it.core.view().master == LOCAL, "two of the three that are expected"


REGISTERS = st.builds(
    Absence,
    st.sampled_from(["alpha", "beta"]),
    st.booleans(),
    st.integers(0, 3),
    st.sampled_from(["alpha", "beta"]),
)


@given(
    st.lists(REGISTERS, unique_by=lambda r: (r.address, r.stamp, r.by)),
    st.randoms(use_true_random=False),
)
def test_whatever_the_order_of_hearing_all_know_the_same(
    registers: list[Absence], rng: Random
) -> None:
    def merged(some: list[Absence]) -> tuple[Absence, ...]:
        made = Absences(shared_of("beta"))
        for register in some:
            made.merge([register])
        return made.all()

    shuffled = list(registers)
    rng.shuffle(shuffled)
    assert merged(registers) == merged(shuffled)
