"""No start or stop leaves the master before its assignment is committed."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import pytest

from supvisors.core.protocol.inputs import TableMessageReceived
from supvisors.core.protocol.records import Assignment, slot_key
from supvisors.domain.model import ProcessRule, RunningFailureStrategy
from supvisors.domain.model import ProcessState as S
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
    it = ManagedCluster({WEB: rule})
    it.execute_all()
    it.forget()
    for peer in it.peers.values():
        peer.saves = False
    return it


def acknowledge(it: ManagedCluster) -> None:
    """Let gamma acknowledge the batch in flight, and all later ones."""
    it.peers["gamma"].saves = True
    it.handle_input(TableMessageReceived("gamma", acknowledgements(it.outputs)[-1]))


def duplicate(it: ManagedCluster) -> None:
    it.report_states(WEB, "gamma", S.STARTING, S.RUNNING, cause=BY_COMMAND)
    it.ask_master("conciliate", strategy="INFANTICIDE")


EVENTS: dict[str, tuple[Callable[[ManagedCluster], object], str]] = {
    "crash": (
        lambda it: it.report_states(WEB, "beta", S.EXITED, expected=False),
        f"start {WEB} at beta",
    ),
    "loss": (lambda it: it.lose("beta"), f"start {WEB} at gamma"),
    "restart": (lambda it: it.ask_master("restart_process", WEB), f"stop {WEB} at beta"),
    "stop": (lambda it: it.ask_master("stop_application", "shop"), f"stop {WEB} at beta"),
    "drain": (lambda it: it.ask_master("drain", "beta"), f"stop {WEB} at beta"),
    "conflict": (duplicate, f"stop {WEB} at gamma"),
}


@pytest.mark.parametrize("name", EVENTS)
def test_master_sends_a_command_only_after_its_decision_is_committed(name: str) -> None:
    happen, command = EVENTS[name]
    it = stalled()
    happen(it)
    it.seconds(2)
    assert it.pending() == []
    acknowledge(it)
    assert it.pending() == [command]


def test_uncommitted_start_is_dropped_when_another_host_becomes_master() -> None:
    it = stalled(replace(RULE, start_sequence=0))
    it.ask_master("start_process", WEB)
    it.elect("beta", 5)
    it.seconds(1)
    assert it.core.view().master == "beta"
    acknowledge(it)
    assert [each for each in it.run_for(3) if WEB in each] == []


def with_expired_lease() -> ManagedCluster:
    """Return a stalled master that presumes the run on the late host beta to be fenced.

    It has not renewed beta's lease for a long time, like a master that was paused and replaced.
    """
    it = ManagedCluster({WEB: replace(RULE, start_sequence=0, self_fence=16)})
    it.taps["beta"].runs.renew(it.now)
    it.ask_master("start_process", WEB)
    assert f"start {WEB} at beta" in it.run_for(2)
    it.seconds(40)  # no voter confirms the master's term
    it.forget()
    it.peers["beta"].saves = it.peers["gamma"].saves = it.peers["beta"].heartbeats = False
    it.seconds(3)
    assignment = it.core.table.get(slot_key(WEB))
    assert isinstance(assignment, Assignment)
    assert any(run.is_presumed for run in (assignment.run, *assignment.others))
    return it


def test_run_is_shown_as_fenced_once_that_is_committed() -> None:
    it = with_expired_lease()
    assert it.status(WEB).state is S.RUNNING
    acknowledge(it)
    assert it.status(WEB).state is S.FATAL


def test_former_master_does_not_show_a_running_program_as_fenced() -> None:
    it = with_expired_lease()
    it.peers["beta"].heartbeats = True
    it.elect("gamma", 5)
    it.seconds(5)
    assert it.core.view().master == "gamma"
    assert (it.status(WEB).state, it.where(WEB)) == (S.RUNNING, ("beta",))
