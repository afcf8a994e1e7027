"""The output of a process as a stream.

Invariants: a tail that cannot read says why, and goes on at its place when it can.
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
from supvisors.web.feed.reader import BEAT, HEARTBEAT_PERIOD_S, Batches
from supvisors.web.problems import HttpError

POLL_S: Final = 0.25
RETRY_S: Final = 1.0


async def follow_output(agent: AgentLink, values: Mapping[str, Any], piece: OutputBody) -> Batches:
    """Yield `output` for each piece and `problem` for each new obstacle, for ever.

    Args:
        values: the parameters of `read_output`, in their order.
        piece: its first result.
    """
    yield [StreamMessage("output", as_json(piece))]
    obstacle = ""
    beat_s = time.monotonic()
    while True:
        await asyncio.sleep(RETRY_S if obstacle else 0 if piece["more"] else POLL_S)
        if time.monotonic() >= beat_s + HEARTBEAT_PERIOD_S:
            beat_s = time.monotonic()
            yield [BEAT]
        values = {**values, "offset": piece["offset"], "file": piece["file"]}
        try:
            piece = await agent.ask("read_output", *values.values())
        except HttpError as problem:
            if problem.detail != obstacle:
                yield [StreamMessage("problem", as_json(problem.body()))]
            obstacle = problem.detail
            continue
        if piece["text"] or piece["gap"] or obstacle:
            yield [StreamMessage("output", as_json(piece))]
        obstacle = ""
