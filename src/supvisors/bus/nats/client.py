"""One connection to one NATS server, from its handshake to its end.

The library's own reconnection is not used. It gives up when a credential is rejected, sends old
messages after an outage, and takes minutes to notice a dead network link.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import ssl
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Final

from nats import errors
from nats.aio.subscription import Subscription

from supvisors.bus.nats.overrides import MessageHandler, NatsMessage, PatchedClient
from supvisors.bus.nats.server_errors import (
    NatsWarnings,
    describe_connection_error,
    subscription_denial,
)

CONNECT_TIMEOUT_S: Final = 2
CLOSE_TIMEOUT_S: Final = 0.5
#: The data that may wait for a slow server.
PENDING_BYTES_MAX: Final = 48 * 1024 * 1024
#: A connection is checked this many times in one inactivity timeout.
CHECKS_PER_TIMEOUT: Final = 10
#: After this many checks without a message it is probed, and after as many more it is closed.
IDLE_CHECKS: Final = 3
NO_RESPONSE: Final = "the server stopped responding"
_NO_RESPONDERS: Final = b"NATS/1.0 503"


@dataclass(frozen=True, slots=True)
class NatsOptions:
    """The NATS servers, and this agent's credentials.

    Attributes:
        servers: URLs of the form `nats://host:port` or `tls://host:port`.
        cluster_name: the option of that name.
        credentials: the path of an nkey seed or a `.creds` file, which is read at each connection.
        cert, key, ca: the paths of this host's certificate, its key, and the servers' CA.
        inactivity_s: the inactivity timeout, after which the core considers a silent peer lost.
    """

    servers: Sequence[str]
    cluster_name: str
    credentials: str | None = None
    cert: str | None = None
    key: str | None = None
    ca: str | None = None
    inactivity_s: float = 5.0


class NatsClient:
    """A connection that is opened once. Requires a running event loop.

    Args:
        handler: receives every message except the responses to `request`.
        wake: is called when `ending` or `is_lame_duck` changes.

    Attributes:
        nats: the library's client.
        ending: why the owner must close the connection; '' while the connection is usable.
        is_lame_duck: the server has announced that it is going to shut down.
        idle_checks: the owner increments it at each check, and every message resets it.
    """

    def __init__(
        self, handler: MessageHandler, wake: Callable[[], None], warnings: NatsWarnings
    ) -> None:
        self._handle = handler
        self._wake = wake
        self._warnings = warnings
        self._subscriptions: dict[str, Subscription] = {}
        self._inbox = ""
        self._is_presenting_certificate = False
        self._request_numbers = itertools.count()
        self._responses: dict[str, asyncio.Future[NatsMessage | None]] = {}
        self.nats = PatchedClient(self._deliver, self._error)
        self.ending = ""
        self.is_lame_duck = False
        self.idle_checks = 0

    @property
    def is_encrypted(self) -> bool:
        """Whether the connection has TLS, which a server can require for a `nats://` URL too."""
        socket = self.nats.socket
        protocol = socket.get_protocol() if socket is not None else None
        return protocol is not None and not isinstance(protocol, asyncio.StreamReaderProtocol)

    @property
    def announced(self) -> list[str]:
        """The URLs of the other servers that this server has announced."""
        return [server.geturl() for server in self.nats.discovered_servers]

    async def open(self, url: str, options: NatsOptions, name: str, inbox: str = "") -> None:
        """Connect and authenticate, or set `ending`.

        Args:
            name: identifies the connection in the server's monitoring.
            inbox: the prefix of the subjects for responses; '' if `request` is not used.
        """
        self._is_presenting_certificate = options.cert is not None
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                await self.nats.connect(
                    url,
                    name=name,
                    error_cb=self._error,
                    closed_cb=self._closed,
                    lame_duck_mode_cb=self._lame_duck,
                    allow_reconnect=False,
                    max_reconnect_attempts=1,
                    reconnect_time_wait=0,
                    connect_timeout=2 * CONNECT_TIMEOUT_S,
                    inbox_prefix=inbox,
                    pending_size=2 * PENDING_BYTES_MAX,
                    **auth_arguments(options.credentials, options.cert, options.key, options.ca),
                )
                if inbox:
                    self._inbox = self.nats.new_inbox()
                    await self.nats.subscribe(f"{self._inbox}.*")
        except Exception as error:  # noqa: BLE001 - the library trusts any greeting and any seed
            self.end(self._why(error))
        self._is_presenting_certificate = False

    async def subscribe_only(self, subjects: Iterable[str]) -> None:
        """Replace the subscriptions.

        The old ones are removed first, because the bus may lose a request but must not repeat one.
        """
        subscribed = dict.fromkeys(subjects)
        for subject in [each for each in self._subscriptions if each not in subscribed]:
            await self._subscriptions.pop(subject).unsubscribe()
        for subject in subscribed:
            if subject not in self._subscriptions:
                self._subscriptions[subject] = await self.nats.subscribe(subject)

    async def request(
        self, subject: str, data: bytes, timeout_s: float, headers: dict[str, str] | None
    ) -> bytes:
        """Publish a message and return the response.

        Raises:
            errors.Error: there is no responder, no response in time, or no connection any more.
        """
        reply = f"{self._inbox}.{next(self._request_numbers)}"
        self._responses[reply] = asyncio.get_running_loop().create_future()
        try:
            async with asyncio.timeout(timeout_s):
                await self.nats.publish(subject, data, reply, headers)
                response = await self._responses[reply]
        except TimeoutError:
            raise errors.TimeoutError from None
        finally:
            del self._responses[reply]
        if response is None:
            raise errors.ConnectionClosedError
        if response.headers.startswith(_NO_RESPONDERS):
            raise errors.NoRespondersError
        return response.data

    def end(self, why: str) -> None:
        """Ask the owner to close the connection. The first reason is kept."""
        self.ending = self.ending or why
        self._wake()

    def fail(self, error: Exception) -> None:
        """End the connection with the server's last error, which is more specific than `error`."""
        self.end(self._why(self.nats.last_error or error))

    def _why(self, error: Exception) -> str:
        return describe_connection_error(
            error, is_presenting_certificate=self._is_presenting_certificate
        )

    async def abort(self) -> None:
        """Close at once, and discard the data that is pending in either direction."""
        for response in self._responses.values():
            if not response.done():
                response.set_result(None)
        if (socket := self.nats.socket) is not None:
            socket.abort()
        with contextlib.suppress(OSError, errors.Error):
            async with asyncio.timeout(CLOSE_TIMEOUT_S):
                await self.nats.close()

    def _deliver(self, message: NatsMessage) -> None:
        self.idle_checks = 0
        if self._inbox and message.subject.startswith(self._inbox):
            response = self._responses.get(message.subject)
            if response is not None and not response.done():
                response.set_result(message)
            return
        try:
            self._handle(message)
        except Exception as error:  # noqa: BLE001 - the library would log it and stop reading
            _report_internal(error)

    async def _error(self, error: Exception) -> None:
        if why := subscription_denial(
            error
        ):  # the server drops the subscription, so we must connect again
            self.end(why)
        elif not self.nats.is_connected:
            self.end(self._why(error))
        elif isinstance(error, errors.UnexpectedEOF | OSError):
            self.fail(error)
        elif isinstance(error, errors.Error):
            self._warnings.handle_error(error)
        else:
            _report_internal(error)

    async def _closed(self) -> None:
        self.fail(errors.UnexpectedEOF())

    async def _lame_duck(self) -> None:
        self.is_lame_duck = True
        self._wake()


def _report_internal(error: Exception) -> None:
    context = {"message": "error in the NATS client", "exception": error}
    asyncio.get_running_loop().call_exception_handler(context)


def auth_arguments(
    credentials: str | None, cert: str | None, key: str | None, ca: str | None
) -> dict[str, Any]:
    """Return the nats-py arguments that authenticate this host and verify the server."""
    arguments: dict[str, Any] = {}
    if credentials is not None:
        with open(credentials, encoding="ascii") as file:
            is_jwt = "BEGIN NATS USER JWT" in file.read(1 << 16)
        arguments["user_credentials" if is_jwt else "nkeys_seed"] = credentials
    if cert is not None or ca is not None:
        context = ssl.create_default_context(cafile=ca)
        if cert is not None:
            context.load_cert_chain(cert, key)
        arguments["tls"] = context
    return arguments
