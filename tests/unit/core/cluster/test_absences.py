"""Tests the absence records and their effect on the quorum."""

from __future__ import annotations

from dataclasses import replace
from random import Random

from hypothesis import given
from hypothesis import strategies as st

from supvisors.core import Core, CoreOptions
from supvisors.core.cluster.absences import CLUSTER_SHUTDOWN_NS, Absences
from supvisors.core.protocol.inputs import AgentLeaving, SetAbsence, Started
from supvisors.core.protocol.messages import Absence
from supvisors.core.protocol.outputs import PersistAbsences, SendHeartbeat
from supvisors.domain.model import AddressState as A
from tests.support.core.stage import LOCAL, Stage, history_codes, of, shared_of, stage
from tests.support.core.taps import tap

SIX = (LOCAL, "beta", "gamma", "console1", "console2", "console3")


def kept(it: Stage) -> tuple[Absence, ...]:
    last: PersistAbsences = of(PersistAbsences, it.outputs)[-1]
    return last.absences


def started(*absent: str, names: tuple[str, ...] = SIX, quorum: int | None = None) -> Stage:
    """Return alpha, started alone with saved absence records for the given hosts."""
    core = Core(names, LOCAL, CoreOptions(quorum=quorum), incarnation="1")
    it = Stage(core, {})
    saved = tuple(Absence(name, True, 7, name) for name in absent)
    it.handle_input(Started(absences=saved))
    it.handle_input(tap(LOCAL).loaded())
    it.seconds(1)
    return it


def test_hosts_that_were_shut_down_do_not_count_for_the_quorum() -> None:
    it = stage(*SIX[1:])
    for name in SIX[3:]:
        absent = Absence(name, True, 7, name)
        it.handle_input(it.peers[name].ticked(1, leaving="supervisord", absences=(absent,)))
        it.peers[name].heartbeats = False
    it.peers["gamma"].heartbeats = False
    it.seconds(10)
    assert it.core.view().master == LOCAL, "two of the three that are expected"
    assert len(kept(it)) == 3


def test_host_that_restarts_alone_uses_the_saved_absences() -> None:
    it = started("console1", "console2", "console3")
    assert [it.state(name) for name in SIX[1:]] == [A.UNKNOWN, A.UNKNOWN, *[A.SILENT] * 3]
    it.seconds(60)
    assert it.core.view().master is None


def test_saved_absences_alone_do_not_let_a_single_host_become_master() -> None:
    it = started(*SIX[1:])
    assert it.core.view().master is None


def test_restarted_host_waits_for_peers_that_were_shut_down_together_with_it() -> None:
    core = Core(SIX, LOCAL, incarnation="1")
    it = Stage(core, {})
    evening = 10 * CLUSTER_SHUTDOWN_NS
    left = {LOCAL: evening, "beta": evening - CLUSTER_SHUTDOWN_NS, "gamma": evening + 5}
    saved = [Absence(name, True, stamp, name) for name, stamp in left.items()]
    saved += [Absence(name, True, 7, name) for name in SIX[3:5]]  # long before
    saved += [Absence(SIX[5], True, evening, "beta")]  # by an operator
    it.handle_input(Started(absences=tuple(saved)))
    it.handle_input(tap(LOCAL).loaded())
    it.seconds(1)
    assert [it.state(name) for name in SIX[1:]] == [A.UNKNOWN, A.UNKNOWN, *[A.SILENT] * 3]
    assert it.core.view().master is None
    it.seconds(15)
    assert it.core.view().master == LOCAL, "they do not come, and count no more than before"


def test_explicit_quorum_is_not_lowered_by_absences() -> None:
    it = started(*SIX[1:], quorum=2)
    assert it.core.view().master is None


def test_heartbeat_of_a_returning_host_ends_its_absence() -> None:
    it = stage("beta", "gamma")
    beta = it.peers["beta"]
    it.handle_input(
        beta.ticked(1, leaving="supervisord", absences=(Absence("beta", True, 7, "beta"),))
    )
    beta.boot = "2"
    beta.number = 0
    beta.heartbeat = replace(beta.heartbeat, absences=(Absence("beta", False, 8, "beta"),))
    it.seconds(1)
    assert it.core.view().absences == (Absence("beta", False, 8, "beta"),)


def test_returning_host_does_not_cause_a_loss_of_quorum_while_it_joins() -> None:
    it = stage("beta", "console1", "console2")
    it.peers["console2"].heartbeats = False
    console = it.peers["console1"]
    left = Absence("console1", True, 7, "console1")
    it.handle_input(console.ticked(1, leaving="supervisord", absences=(left,)))
    console.heartbeats = False
    it.seconds(10)
    assert it.core.view().master == LOCAL, "two of the three that are expected"
    it.forget()
    console.boot = "2"
    console.number = 0
    console.heartbeats = True
    console.heartbeat = replace(
        console.heartbeat, reachable=(), absences=(replace(left, absent=False, stamp=8),)
    )
    it.seconds(1)
    assert it.state("console1") is A.CHECKING
    it.handle_input(console.fetched())
    it.seconds(1)
    assert it.state("console1") is A.RUNNING
    assert "master_changed" not in history_codes(it.outputs)
    it.seconds(10)
    assert it.core.view().master == LOCAL, "it is no voter until it has the table"


def test_running_host_overrides_a_record_that_marks_it_absent() -> None:
    it = stage("beta")
    ahead = 10**18
    it.handle_input(it.peers["beta"].ticked(1, absences=(Absence(LOCAL, True, ahead, "beta"),)))
    it.seconds(1)
    (record,) = it.core.view().absences
    assert (record.absent, record.by, record.stamp) == (False, LOCAL, ahead + 1)
    assert of(SendHeartbeat, it.outputs)[-1].heartbeat.absences == (record,)


def test_leave_notice_marks_the_host_absent_only_on_a_supervisord_shutdown() -> None:
    for is_shutdown, count in ((True, 1), (False, 0)):
        it = stage("beta")
        if is_shutdown:
            it.handle_input(tap(LOCAL).leaving("shutdown"))
        it.handle_input(AgentLeaving())
        assert len(of(SendHeartbeat, it.outputs)[-1].heartbeat.absences) == count


def test_hosts_marked_absent_by_an_operator_do_not_count_for_the_quorum() -> None:
    it = stage("beta", "gamma", "delta", "omega")
    for name in ("beta", "gamma"):
        it.peers[name].heartbeats = False
        it.seconds(6)
        it.handle_input(SetAbsence(name))
    it.peers["delta"].heartbeats = False
    it.seconds(6)
    assert it.core.view().master == LOCAL, "two of the three that are expected"


ABSENCES = st.builds(
    Absence,
    st.sampled_from(["alpha", "beta"]),
    st.booleans(),
    st.integers(0, 3),
    st.sampled_from(["alpha", "beta"]),
)


@given(
    st.lists(ABSENCES, unique_by=lambda r: (r.address, r.stamp, r.by)),
    st.randoms(use_true_random=False),
)
def test_absence_records_converge_in_any_merge_order(records: list[Absence], rng: Random) -> None:
    def merged(some: list[Absence]) -> tuple[Absence, ...]:
        made = Absences(shared_of("beta"))
        for record in some:
            made.merge([record])
        return made.all()

    shuffled = list(records)
    rng.shuffle(shuffled)
    assert merged(records) == merged(shuffled)
