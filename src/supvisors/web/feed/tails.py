"""Streams the output of a process.

After a read error, the stream reports the error and later resumes at the same offset.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Mapping
from typing import Any, Final

from supvisors.api.control_socket import as_json
from supvisors.api.results import OutputBody
from supvisors.web.agent_link import AgentLink
from supvisors.web.feed.messages import StreamMessage
from supvisors.web.feed.reader import HEARTBEAT, HEARTBEAT_PERIOD_S, Batches
from supvisors.web.problems import HttpError

POLL_S: Final = 0.25
RETRY_S: Final = 1.0


async def follow_output(agent: AgentLink, values: Mapping[str, Any], piece: OutputBody) -> Batches:
    """Follow a process's log like `tail -f`, yielding `output` and `problem` (error) messages.

    Args:
        values: the parameters of the agent's `read_output` command, in order.
        piece: the result of the first `read_output` call.
    """
    yield [StreamMessage("output", as_json(piece))]
    last_error = ""
    heartbeat_s = time.monotonic()
    while True:
        await asyncio.sleep(RETRY_S if last_error else 0 if piece["more"] else POLL_S)
        if time.monotonic() >= heartbeat_s + HEARTBEAT_PERIOD_S:
            heartbeat_s = time.monotonic()
            yield [HEARTBEAT]
        values = {**values, "offset": piece["offset"], "file": piece["file"]}
        try:
            piece = await agent.query("read_output", *values.values())
        except HttpError as problem:
            if problem.detail != last_error:
                yield [StreamMessage("problem", as_json(problem.body()))]
            last_error = problem.detail
            continue
        if piece["text"] or piece["gap"] or last_error:
            yield [StreamMessage("output", as_json(piece))]
        last_error = ""
