"""A director's second connection, on which it receives the messages of the members.

A server delivers the messages of one connection in order. On a shared connection, the responses
for the lease and the table and the messages of other directors would wait behind a flood.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Final

from nats import errors

from supvisors.bus.nats.client import IDLE_CHECKS, NO_RESPONSE, NatsClient, NatsOptions
from supvisors.bus.nats.overrides import MessageHandler
from supvisors.bus.nats.server_errors import NatsWarnings
from supvisors.daemon.tasks import start_task

_BACKLOG_DISCARDED: Final = "the messages of a flood were discarded"


@dataclass(frozen=True, slots=True)
class Subscriber:
    """The subjects that one NATS connection subscribes to, and the handler of their messages.

    Attributes:
        subjects: returns the subjects to subscribe to.
        handler: receives the messages.
        read_pause_s: returns how long messages may wait so that they are read in batches.
    """

    subjects: Callable[[], Iterable[str]]
    handler: MessageHandler
    read_pause_s: Callable[[], float] = float


class MemberConnection:
    """A director's separate NATS connection for the messages of members.

    It uses the same server as the main connection, and requires a running event loop.

    Args:
        changed: is called with the reason when the connection is lost, and with '' when the
            subscriptions are in place. It is also called with '' repeatedly while a backlog delays
            the messages, because the silence of a member then means as little as after an outage.
        failed: is called with the reason if the server cannot be used. There is no further attempt.
    """

    def __init__(
        self,
        *,
        url: str,
        options: NatsOptions,
        name: str,
        subscriber: Subscriber,
        changed: Callable[[str], None],
        failed: Callable[[str], None],
        warnings: NatsWarnings,
    ) -> None:
        self._url = url
        self._options = options
        self._name = name
        self._subscriber = subscriber
        self._changed = changed
        self._failed = failed
        self._warnings = warnings
        self._work = asyncio.Event()
        self._client = NatsClient(subscriber.handler, self._work.set, warnings)
        self._is_closed = False
        self._probing: asyncio.Task[None] | None = None
        self._checks_since_response = 0
        self._needs_subscriptions = True
        self.is_up = False
        self._task = start_task(self._run())

    def resubscribe(self) -> None:
        """Schedule an update of the NATS subscriptions, because the required subjects changed."""
        self._needs_subscriptions = True
        self._work.set()

    def discard_backlog(self) -> None:
        """Reconnect to discard the undelivered messages, which could take long to read."""
        self._client.end(_BACKLOG_DISCARDED)

    def poll(self) -> None:
        """Check the connection. Call this `CHECKS_PER_TIMEOUT` times in each inactivity timeout."""
        client = self._client
        if self._probing is None:  # still connecting
            return
        client.nats.read_pause_s = self._subscriber.read_pause_s()
        client.idle_checks += 1
        self._checks_since_response += 1
        if not client.nats.is_connected:
            client.fail(errors.UnexpectedEOF())
        elif client.idle_checks > 2 * IDLE_CHECKS:
            client.end(NO_RESPONSE)
        elif self._probing.done():
            self._probing = start_task(self._probe(client))
        if self.is_up and not client.ending and self._checks_since_response >= IDLE_CHECKS:
            self._changed("")

    async def close(self) -> None:
        """Disconnect."""
        self._is_closed = True  # the library swallows a cancellation in places
        self._task.cancel()
        await self._client.abort()

    async def _run(self) -> None:
        while True:
            client = self._client
            await client.open(self._url, self._options, f"{self._name} (members)")
            try:
                await self._serve(client)
            except (OSError, errors.Error) as error:
                client.fail(error)
            finally:
                if self._probing is not None:
                    self._probing.cancel()
                self._probing = None
            if self._is_closed:
                return
            was_up = self.is_up
            self.is_up = False
            if client.ending != _BACKLOG_DISCARDED:
                if not was_up:
                    self._failed(client.ending)
                    return
                self._changed(client.ending)
            await client.abort()
            self._client = NatsClient(self._subscriber.handler, self._work.set, self._warnings)

    async def _serve(self, client: NatsClient) -> None:
        self._needs_subscriptions = True
        while not client.ending and not self._is_closed:
            self._work.clear()
            if self._needs_subscriptions:
                self._needs_subscriptions = False
                await client.subscribe_only(self._subscriber.subjects())
            else:
                self._probing = self._probing or start_task(self._probe(client))
                await self._work.wait()

    async def _probe(self, client: NatsClient) -> None:
        """Ping the server, which responds after all earlier messages.

        The first response shows that the server has accepted the subscriptions.
        """
        with contextlib.suppress(OSError, errors.Error):
            await client.nats.flush(math.ceil(self._options.inactivity_s))
            client.idle_checks = 0
            self._checks_since_response = 0
            if not self.is_up and not client.ending:
                self.is_up = True
                self._changed("")
