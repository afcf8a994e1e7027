"""Checks whether the NATS servers grant a member the permissions of a director."""

from __future__ import annotations

import asyncio
from typing import Final

from nats import errors

from supvisors.bus.nats.client import NatsClient, NatsOptions
from supvisors.bus.nats.server_errors import NatsWarnings
from supvisors.bus.nats.subjects import Subjects, token_of
from supvisors.daemon.log import Log

TIMEOUT_S: Final = 3.0


async def why_not_permitted(options: NatsOptions, name: str, log: Log) -> str:
    """Return why this host could not work as a director, or '' if it could.

    Each server has its own list of users, so each is asked. A server that is down is skipped.
    """
    checks = (_is_permitted(options, url, name, log) for url in options.servers)
    results = await asyncio.gather(*checks)
    pairs = zip(options.servers, results, strict=True)
    if denying := [url for url, is_permitted in pairs if is_permitted is False]:
        return (
            f"its NATS user lacks the permissions of a director on {', '.join(denying)}. Hint: "
            f"generate the users with 'supvisors keys nats --director {name}' on a director, copy "
            "them to all NATS servers, reload the servers, and try again"
        )
    if not any(results):
        return "no NATS server responded to the check of its permissions. Hint: try again"
    return ""


async def _is_permitted(options: NatsOptions, url: str, name: str, log: Log) -> bool | None:
    """Return whether a server allows a subscription that only directors have; None if it is down.

    The check has its own connection, because a denied subscription would end the agent's main one.
    """
    client = NatsClient(lambda _message: None, lambda: None, NatsWarnings(log))
    try:
        async with asyncio.timeout(TIMEOUT_S):
            await client.open(url, options, name)
            if client.ending:
                return None
            await client.subscribe_only(
                [Subjects(options.cluster_name).broadcast(token_of(name), "check")]
            )
            await client.nats.flush()  # its ping can overtake the subscription
            await client.nats.flush()
        return not client.ending if client.nats.is_connected else None
    except (OSError, errors.Error):
        return None
    finally:
        await client.abort()
