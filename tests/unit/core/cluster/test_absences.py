"""Tests the absence records and their effect on the quorum."""

from __future__ import annotations

from dataclasses import replace
from random import Random

import pytest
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


def kept(cluster: Stage) -> tuple[Absence, ...]:
    last: PersistAbsences = of(PersistAbsences, cluster.outputs)[-1]
    return last.absences


def started(*absent: str, names: tuple[str, ...] = SIX, quorum: int | None = None) -> Stage:
    """Return alpha, started alone with saved absence records for the given hosts."""
    core = Core(names, LOCAL, CoreOptions(quorum=quorum), incarnation="1")
    cluster = Stage(core, {})
    saved = tuple(Absence(name, True, 7, name) for name in absent)
    cluster.handle_input(Started(absences=saved))
    cluster.handle_input(tap(LOCAL).loaded())
    cluster.seconds(1)
    return cluster


def test_hosts_that_were_shut_down_do_not_count_for_the_quorum() -> None:
    cluster = stage(*SIX[1:])
    for name in SIX[3:]:
        absent = Absence(name, True, 7, name)
        cluster.handle_input(
            cluster.peers[name].ticked(1, leaving="supervisord", absences=(absent,))
        )
        cluster.peers[name].heartbeats = False
    cluster.peers["gamma"].heartbeats = False
    cluster.seconds(10)
    assert cluster.core.view().master == LOCAL, "two of the three that are expected"
    assert len(kept(cluster)) == 3


def test_host_that_restarts_alone_uses_the_saved_absences() -> None:
    cluster = started("console1", "console2", "console3")
    assert [cluster.state(name) for name in SIX[1:]] == [A.UNKNOWN, A.UNKNOWN, *[A.SILENT] * 3]
    cluster.seconds(60)
    assert cluster.core.view().master is None


def test_saved_absences_alone_do_not_let_a_single_host_become_master() -> None:
    cluster = started(*SIX[1:])
    assert cluster.core.view().master is None


def test_restarted_host_waits_for_peers_that_were_shut_down_together_with_it() -> None:
    core = Core(SIX, LOCAL, incarnation="1")
    cluster = Stage(core, {})
    evening = 10 * CLUSTER_SHUTDOWN_NS
    left = {LOCAL: evening, "beta": evening - CLUSTER_SHUTDOWN_NS, "gamma": evening + 5}
    saved = [Absence(name, True, stamp, name) for name, stamp in left.items()]
    saved += [Absence(name, True, 7, name) for name in SIX[3:5]]  # long before
    saved += [Absence(SIX[5], True, evening, "beta")]  # by an operator
    cluster.handle_input(Started(absences=tuple(saved)))
    cluster.handle_input(tap(LOCAL).loaded())
    cluster.seconds(1)
    assert [cluster.state(name) for name in SIX[1:]] == [A.UNKNOWN, A.UNKNOWN, *[A.SILENT] * 3]
    assert cluster.core.view().master is None
    cluster.seconds(15)
    assert cluster.core.view().master == LOCAL, "they do not come, and count no more than before"


def test_explicit_quorum_is_not_lowered_by_absences() -> None:
    cluster = started(*SIX[1:], quorum=2)
    assert cluster.core.view().master is None


def test_heartbeat_of_a_returning_host_ends_its_absence() -> None:
    cluster = stage("beta", "gamma")
    beta = cluster.peers["beta"]
    cluster.handle_input(
        beta.ticked(1, leaving="supervisord", absences=(Absence("beta", True, 7, "beta"),))
    )
    beta.boot = "2"
    beta.number = 0
    beta.heartbeat = replace(beta.heartbeat, absences=(Absence("beta", False, 8, "beta"),))
    cluster.seconds(1)
    assert cluster.core.view().absences == (Absence("beta", False, 8, "beta"),)


def test_returning_host_does_not_cause_a_loss_of_quorum_while_it_joins() -> None:
    cluster = stage("beta", "console1", "console2")
    cluster.peers["console2"].heartbeats = False
    console = cluster.peers["console1"]
    left = Absence("console1", True, 7, "console1")
    cluster.handle_input(console.ticked(1, leaving="supervisord", absences=(left,)))
    console.heartbeats = False
    cluster.seconds(10)
    assert cluster.core.view().master == LOCAL, "two of the three that are expected"
    cluster.forget()
    console.boot = "2"
    console.number = 0
    console.heartbeats = True
    console.heartbeat = replace(
        console.heartbeat, reachable=(), absences=(replace(left, absent=False, stamp=8),)
    )
    cluster.seconds(1)
    assert cluster.state("console1") is A.CHECKING
    cluster.handle_input(console.fetched())
    cluster.seconds(1)
    assert cluster.state("console1") is A.RUNNING
    assert "master_changed" not in history_codes(cluster.outputs)
    cluster.seconds(10)
    assert cluster.core.view().master == LOCAL, "it is no voter until it has the table"


def test_running_host_overrides_a_record_that_marks_it_absent() -> None:
    cluster = stage("beta")
    ahead = 10**18
    cluster.handle_input(
        cluster.peers["beta"].ticked(1, absences=(Absence(LOCAL, True, ahead, "beta"),))
    )
    cluster.seconds(1)
    (record,) = cluster.core.view().absences
    assert (record.absent, record.by, record.stamp) == (False, LOCAL, ahead + 1)
    assert of(SendHeartbeat, cluster.outputs)[-1].heartbeat.absences == (record,)


def test_leave_notice_marks_the_host_absent_only_on_a_supervisord_shutdown() -> None:
    for is_shutdown, count in ((True, 1), (False, 0)):
        cluster = stage("beta")
        if is_shutdown:
            cluster.handle_input(tap(LOCAL).leaving("shutdown"))
        cluster.handle_input(AgentLeaving())
        assert len(of(SendHeartbeat, cluster.outputs)[-1].heartbeat.absences) == count


def test_hosts_marked_absent_by_an_operator_do_not_count_for_the_quorum() -> None:
    cluster = stage("beta", "gamma", "delta", "omega")
    for name in ("beta", "gamma"):
        cluster.peers[name].heartbeats = False
        cluster.seconds(6)
        cluster.handle_input(SetAbsence(name))
    cluster.peers["delta"].heartbeats = False
    cluster.seconds(6)
    assert cluster.core.view().master == LOCAL, "two of the three that are expected"


ABSENCES = st.builds(
    Absence,
    st.sampled_from(["alpha", "beta"]),
    st.booleans(),
    st.integers(0, 3),
    st.sampled_from(["alpha", "beta"]),
)


@pytest.mark.slow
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
