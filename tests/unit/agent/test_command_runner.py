"""A command that waits for a master is repeated, unless a stop has followed it."""

from __future__ import annotations

import asyncio

import pytest

from supvisors.agent.serving.command_runner import CommandRunner, Invocation
from supvisors.core.protocol.inputs import Input, MasterRequest
from supvisors.core.protocol.outputs import CompleteRequest
from supvisors.daemon.log import Log
from supvisors.storage.saved_records import SavedRecords
from tests.support.agent.contexts import VIEW, context_for
from tests.support.agent.tapserver import async_test


@pytest.mark.parametrize(
    ("methods", "expected"),
    [
        (("start_process", "stop_process"), "FAILED"),
        (("stop_process", "start_process"), "sent"),
    ],
)
@async_test
async def test_order_of_a_start_and_a_stop_does_not_depend_on_timestamps(
    methods: tuple[str, str], expected: str
) -> None:
    """The view has no stop that is later than the start, as if the core's clock were behind."""
    outcomes: asyncio.Queue[str] = asyncio.Queue()

    def handle_input(input_: Input) -> None:
        assert isinstance(input_, MasterRequest)
        outcomes.put_nowait("sent")

    def send(*, result: object = None, fault: str = "", text: str = "") -> None:
        outcomes.put_nowait(fault)

    records = SavedRecords(None, Log())
    runner = CommandRunner(lambda: context_for(VIEW), handle_input, print, records)
    params = {"start_process": ["", "web:web_2", "", True], "stop_process": ["web:web_1", True]}
    for number, method in enumerate(methods):
        runner.run(Invocation(number, method, params[method], send))
        assert outcomes.get_nowait() == "sent"
    runner.complete(CompleteRequest(methods.index("start_process"), "FAILED", not_yet=True))
    assert await outcomes.get() == expected
