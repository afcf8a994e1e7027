"""An exception in a background task is reported, but its cancellation is not."""

from __future__ import annotations

import asyncio

from supvisors.daemon.tasks import start_task


def test_a_task_error_reaches_the_loop_while_the_task_is_still_referenced() -> None:
    async def fail() -> None:
        raise KeyError

    async def scenario() -> list[type]:
        errors: list[type] = []
        loop = asyncio.get_running_loop()
        loop.set_exception_handler(lambda _, context: errors.append(type(context["exception"])))
        failing = start_task(fail())
        cancelled = start_task(asyncio.sleep(1000))
        cancelled.cancel()
        await asyncio.wait([failing, cancelled])
        return list(errors)

    assert asyncio.run(scenario()) == [KeyError]
