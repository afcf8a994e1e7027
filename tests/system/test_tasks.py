"""The error of a task in the background is told, and its cancellation is not."""

from __future__ import annotations

import asyncio

from supvisors.system.tasks import start_task


def test_an_error_reaches_the_loop_while_the_task_is_still_held() -> None:
    async def fail() -> None:
        raise KeyError

    async def story() -> list[type]:
        told: list[type] = []
        loop = asyncio.get_running_loop()
        loop.set_exception_handler(lambda _, context: told.append(type(context["exception"])))
        failing = start_task(fail())
        cancelled = start_task(asyncio.sleep(1000))
        cancelled.cancel()
        await asyncio.wait([failing, cancelled])
        return list(told)

    assert asyncio.run(story()) == [KeyError]
