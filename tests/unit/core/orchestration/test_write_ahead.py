"""No start or stop leaves the master before its assignment is committed."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import pytest

from supvisors.core.protocol.inputs import TableMessageReceived
from supvisors.core.protocol.records import Assignment, slot_key
from supvisors.domain.model import ProcessState as S
from supvisors.domain.rules import ProcessRule, RunningFailureStrategy
from supvisors.domain.runs import BY_COMMAND
from tests.support.core.managed import ManagedCluster
from tests.support.core.stage import acknowledgements

WEB = "shop:web"
RULE = ProcessRule(
    start_sequence=1,
    addresses=("beta", "gamma"),
    running_failure_strategy=RunningFailureStrategy.RESTART_PROCESS,
)


def stalled(rule: ProcessRule = RULE) -> ManagedCluster:
    """Return a master whose peers have stopped acknowledging its batches."""
    cluster = ManagedCluster({WEB: rule})
    cluster.execute_all()
    cluster.forget()
    for peer in cluster.peers.values():
        peer.saves = False
    return cluster


def acknowledge(cluster: ManagedCluster) -> None:
    """Let gamma acknowledge the batch in flight, and all later ones."""
    cluster.peers["gamma"].saves = True
    cluster.handle_input(TableMessageReceived("gamma", acknowledgements(cluster.outputs)[-1]))


def duplicate(cluster: ManagedCluster) -> None:
    cluster.report_states(WEB, "gamma", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    cluster.ask_master("conciliate", strategy="INFANTICIDE")


EVENTS: dict[str, tuple[Callable[[ManagedCluster], object], str]] = {
    "crash": (
        lambda cluster: cluster.report_states(WEB, "beta", S.EXITED, expected=False),
        f"start {WEB} at beta",
    ),
    "loss": (lambda cluster: cluster.lose("beta"), f"start {WEB} at gamma"),
    "restart": (lambda cluster: cluster.ask_master("restart_process", WEB), f"stop {WEB} at beta"),
    "stop": (lambda cluster: cluster.ask_master("stop_application", "shop"), f"stop {WEB} at beta"),
    "drain": (lambda cluster: cluster.ask_master("drain", "beta"), f"stop {WEB} at beta"),
    "conflict": (duplicate, f"stop {WEB} at gamma"),
}


@pytest.mark.parametrize("name", EVENTS)
def test_master_sends_a_command_only_after_its_decision_is_committed(name: str) -> None:
    happen, command = EVENTS[name]
    cluster = stalled()
    happen(cluster)
    cluster.seconds(2)
    assert cluster.pending() == []
    acknowledge(cluster)
    assert cluster.pending() == [command]


def test_uncommitted_start_is_dropped_when_another_host_becomes_master() -> None:
    cluster = stalled(replace(RULE, start_sequence=0))
    cluster.ask_master("start_process", WEB)
    cluster.elect("beta", 5)
    cluster.seconds(1)
    assert cluster.core.view().master == "beta"
    acknowledge(cluster)
    assert [each for each in cluster.run_for(3) if WEB in each] == []


def with_expired_permit() -> ManagedCluster:
    """Return a stalled master that presumes the run on the late host beta to be fenced.

    It has not renewed beta's permit for a long time, like a master that was paused and replaced.
    """
    cluster = ManagedCluster({WEB: replace(RULE, start_sequence=0, self_fence=16)})
    cluster.taps["beta"].runs.permit.renew(cluster.now)
    cluster.ask_master("start_process", WEB)
    assert f"start {WEB} at beta" in cluster.run_for(2)
    cluster.seconds(40)  # no voter confirms the master's term
    cluster.forget()
    cluster.peers["beta"].saves = cluster.peers["gamma"].saves = cluster.peers[
        "beta"
    ].heartbeats = False
    cluster.seconds(3)
    assignment = cluster.core.table.get(slot_key(WEB))
    assert isinstance(assignment, Assignment)
    assert any(run.is_presumed for run in (assignment.run, *assignment.others))
    return cluster


def test_run_is_shown_as_fenced_once_that_is_committed() -> None:
    cluster = with_expired_permit()
    assert cluster.status(WEB).state is S.RUNNING
    acknowledge(cluster)
    assert cluster.status(WEB).state is S.FATAL


def test_former_master_does_not_show_a_running_program_as_fenced() -> None:
    cluster = with_expired_permit()
    cluster.peers["beta"].heartbeats = True
    cluster.elect("gamma", 5)
    cluster.seconds(5)
    assert cluster.core.view().master == "gamma"
    assert (cluster.status(WEB).state, cluster.where(WEB)) == (S.RUNNING, ("beta",))
