"""Starts background tasks whose exceptions are reported immediately."""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from typing import Any


def start_task(work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
    """Start a task that is never awaited. An exception goes to the loop's exception handler."""
    task = asyncio.create_task(work)
    # Otherwise asyncio reports the exception only when the task is garbage collected, which does
    # not happen while its owner holds a reference.
    task.add_done_callback(lambda done: done.cancelled() or done.result())
    return task
