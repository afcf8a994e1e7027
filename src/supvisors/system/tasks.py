"""Tasks that nobody awaits.

Invariants: the error of such a task reaches the exception handler of the loop at once.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from typing import Any


def start_task(work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
    """Run something in the background of the running loop, until it ends or is cancelled."""
    task = asyncio.create_task(work)
    # else asyncio tells of an error only when the task is collected, and its owner still holds it
    task.add_done_callback(lambda done: done.cancelled() or done.result())
    return task
