"""Tests that computations in a forked worker cannot harm the agent."""

from __future__ import annotations

import asyncio
import os
import signal
from collections.abc import Callable

import pytest

from supvisors.agent.handlers import CommandRejectedError
from supvisors.agent.serving.forked import WAITING_MAX, ForkedWorker

pytestmark = pytest.mark.filterwarnings("ignore:.*multi-threaded:DeprecationWarning")


def refuse() -> None:
    raise CommandRejectedError("BAD_NAME", "no such name")


def test_forked_worker_inherits_no_open_files() -> None:
    count = asyncio.run(ForkedWorker().compute(lambda: len(os.listdir("/proc/self/fd"))))
    assert count == len(["stdin", "stdout", "stderr", "its answer", "this listing"])


@pytest.mark.parametrize(("work", "words"), [(refuse, "no such name"), (lambda: 1 / 0, "failed")])
def test_exception_in_the_worker_rejects_the_command(
    work: Callable[[], object], words: str
) -> None:
    with pytest.raises(CommandRejectedError, match=words):
        asyncio.run(ForkedWorker().compute(work))


def test_work_is_rejected_on_timeout_or_when_the_queue_is_full() -> None:
    async def flood() -> list[str]:
        worker = ForkedWorker(timeout_s=0.1)
        works = (worker.compute(signal.pause) for _ in range(WAITING_MAX + 1))
        return list(map(str, await asyncio.gather(*works, return_exceptions=True)))

    *endless, last = asyncio.run(flood())
    assert all("timed out after 0.1 s" in text for text in endless)
    assert "try again later" in last


@pytest.mark.slow
def test_caller_that_fills_the_queue_delays_another_caller_by_only_one_computation() -> None:
    finished: list[str] = []

    async def compute(worker: ForkedWorker, caller: str) -> None:
        await worker.compute(int, caller)
        finished.append(caller)

    async def flood() -> None:
        worker = ForkedWorker(timeout_s=600)
        callers = ["anonymous"] * WAITING_MAX + ["alice"]
        await asyncio.gather(*(compute(worker, caller) for caller in callers))

    asyncio.run(flood())
    assert finished.index("alice") == 1
