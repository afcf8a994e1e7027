"""A deployment writes an amount to the table that is linear in the number of its hosts."""

from __future__ import annotations

from collections import deque
from dataclasses import replace

import msgspec
import pytest

from supvisors.core.deployment.machine import DeploymentRecords
from supvisors.core.protocol.inputs import (
    CallResultReceived,
    Input,
    LocalResult,
    MasterRequest,
    StreamRecordReceived,
    Wake,
)
from supvisors.core.protocol.messages import CallResult, TableUpdate
from supvisors.core.protocol.outputs import Output, RunLocal, SendCall, SendTableMessage
from supvisors.core.protocol.records import DefinitionChange, Deployment, HostStep
from supvisors.domain.deployments import (
    DeploymentState,
    StepAction,
    StepCommand,
    StepReport,
    StepState,
)
from supvisors.domain.model import ProcessState
from supvisors.domain.process_info import ProcessInfo
from tests.support.core.commands import command_for
from tests.support.core.large import BOOT, CoreWithManyPeers

pytestmark = pytest.mark.slow

CHANGE = DefinitionChange("shop", "1" * 16, "2" * 16)


class Fleet(CoreWithManyPeers):
    """A real master, whose hosts load a new check of `shop:web` when they are asked to.

    Args:
        has_replicas: the program runs on all hosts. Otherwise, all but one are idle standbys.
        healthy_time_s: for how long a host tests a process that runs.

    Attributes:
        written_bytes: the size of the deployment's changes to the table.
        loaded_s: when each host has loaded the release.
    """

    def __init__(self, size: int, *, has_replicas: bool, healthy_time_s: int) -> None:
        self.written_bytes = 0
        self.loaded_s: dict[str, float] = {}
        self._calls: deque[tuple[str, str, str]] = deque()
        super().__init__(size, lambda _name, step: step(), is_same=has_replicas, director_count=3)

        steps = tuple(HostStep(0, name, "f" * 16, (CHANGE,)) for name in self.names)
        deployment = Deployment(healthy_time_s=healthy_time_s)
        self.written_bytes = 0
        request = command_for("begin_deployment", deployment=deployment, steps=steps)
        self._handle(MasterRequest(1, request, wait=False))
        self.commit()

        began_s = self._now
        while not self._progress().deployment.state.has_ended:
            assert self._now < began_s + 120, self._progress().deployment
            self._run_for_a_second()
        assert self._progress().deployment.state is DeploymentState.SUCCEEDED
        assert len(self._progress().in_state(StepState.CONFIRMED)) == size

    def _progress(self) -> DeploymentRecords:
        return self.core._orchestrator.deployments.stored()[-1]

    def _is_active(self, host: str) -> bool:
        return self._is_same or host == self.names[1]

    def _infos(self, host: str) -> tuple[ProcessInfo, ...]:
        info = ProcessInfo("shop", "web", ProcessState.STOPPED, digest=CHANGE.old)
        if self._is_active(host):
            info = replace(info, state=ProcessState.RUNNING, pid=1, event_ns=1)
        return (info,)

    def _handle(self, input_: Input) -> list[Output]:
        outputs = super()._handle(input_)
        for output in outputs:
            match output:
                case SendTableMessage(_, TableUpdate(_, batch)):
                    self.written_bytes += len(msgspec.msgpack.encode(batch))
                case SendCall(host, call) if call.action == "deploy":
                    self._calls.append((host, call.call_id, call.argument))
                case RunLocal(call_id, "deploy", _, argument):
                    self._calls.append((self.names[0], call_id, argument))
        return outputs

    def _run_for_a_second(self) -> None:
        began_s = self._now
        while (due_s := self.core.deadline()) is not None and due_s < began_s + 1:
            self._now = max(self._now, due_s)
            self._handle(Wake())
            self.commit()
            while self._calls:
                self._respond(*self._calls.popleft())

        self._now = began_s
        self._second()

    def _respond(self, host: str, call_id: str, argument: str) -> None:
        result = self._perform(host, StepCommand.decode(argument)).encode()
        if host == self.names[0]:
            self._handle(LocalResult(call_id, result=result))
        else:
            self._handle(CallResultReceived(host, CallResult(call_id, result=result)))

    def _perform(self, host: str, command: StepCommand) -> StepReport:
        is_active = self._is_active(host)
        if command.action is StepAction.PREPARE:
            restarts = ("shop:web",) if is_active else ()
            return StepReport(StepState.PENDING, restarts=restarts, is_active=is_active)

        if host not in self.loaded_s:
            self.loaded_s[host] = self._now
            added = self._taps[host].add("shop", [replace(self._infos(host)[0], digest=CHANGE.new)])
            is_local = host == self.names[0]
            self._handle(added if is_local else StreamRecordReceived(host, BOOT, added))

        if command.settled != (CHANGE.new,):
            return StepReport(StepState.STARTING)
        if is_active and self._now < self.loaded_s[host] + command.healthy_time_s:
            return StepReport(StepState.TESTING, "shop to stay up")
        is_confirmed = command.action is StepAction.CONFIRM
        return StepReport(StepState.CONFIRMED if is_confirmed else StepState.PASSED)


def test_thousand_standbys_load_side_by_side_with_a_constant_amount_of_writes_each() -> None:
    small = Fleet(10, has_replicas=False, healthy_time_s=3)
    large = Fleet(1000, has_replicas=False, healthy_time_s=3)
    assert large.written_bytes / 1000 <= small.written_bytes / 10

    active_s, *standbys_s = sorted(large.loaded_s.values())
    assert standbys_s[0] >= active_s + 3
    assert standbys_s[-1] < standbys_s[0] + 3


def test_replicas_that_load_in_turn_need_a_constant_amount_of_writes_each() -> None:
    small = Fleet(10, has_replicas=True, healthy_time_s=0)
    large = Fleet(50, has_replicas=True, healthy_time_s=0)
    assert len(set(large.loaded_s.values())) == 50
    assert large.written_bytes / 50 <= 1.1 * small.written_bytes / 10
