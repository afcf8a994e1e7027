"""Helps work to share the event loop, and starts background tasks that report their exceptions."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from typing import Any, Final, TypeVar

#: How long a reader may handle a burst of input before it lets other work run. The limit is a time
#: and not a count, because heartbeats must also be punctual while the agent gets little CPU time.
READ_SLICE_S: Final = 0.01
#: This is below the shortest timeout of a command's caller.
DISK_TIMEOUT_S: Final = 4.0

_Result = TypeVar("_Result")


def start_task(work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
    """Start a task that is never awaited. An exception goes to the loop's exception handler."""
    task = asyncio.create_task(work)
    # Otherwise asyncio reports the exception only when the task is garbage collected, which does
    # not happen while its owner holds a reference.
    task.add_done_callback(lambda done: done.cancelled() or done.result())
    return task


def in_thread(work: Callable[[], _Result]) -> asyncio.Future[_Result | Exception]:
    """Run a function in a new thread; return a future for its result, or for what it raises.

    Unlike with `asyncio.to_thread`, a call that hangs delays neither other calls nor our exit.
    """
    outcome: Future[_Result | Exception] = Future()
    outcome.set_running_or_notify_cancel()

    def run() -> None:
        try:
            outcome.set_result(work())
        except Exception as error:  # noqa: BLE001 - the caller reports it
            outcome.set_result(error)

    try:
        threading.Thread(target=run, daemon=True).start()
    except RuntimeError as error:  # the system cannot create another thread
        outcome.set_result(error)
    return asyncio.wrap_future(outcome)


async def read_in_thread(read: Callable[[], _Result]) -> _Result:
    """Call a function that reads files; raise `OSError` if it hangs or no thread can start."""
    try:
        result = await asyncio.wait_for(in_thread(read), DISK_TIMEOUT_S)
    except TimeoutError:
        raise OSError("the disk does not respond, and must be checked") from None
    if isinstance(result, Exception):
        raise OSError(result) if isinstance(result, RuntimeError) else result
    return result
