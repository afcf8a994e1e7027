"""Authenticates callers by token or session, or as anonymous on loopback.

A missing, wrong, removed or expired token gets the same response after the same delay. Failed
attempts by others never lock out a valid token.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import secrets
import time
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from typing import Final, Generic, TypeVar

from starlette.requests import HTTPConnection

from supvisors.api.roles import Role
from supvisors.config.http import HttpSettings
from supvisors.daemon.log import Log
from supvisors.daemon.tasks import in_thread
from supvisors.storage.tokens import TokenRecord, digest_of
from supvisors.web import limits
from supvisors.web.http.origins import is_loopback
from supvisors.web.problems import HttpError

#: Every failed authentication takes this long, to prevent timing attacks.
AUTH_FAILURE_DELAY_S: Final = 0.02
#: The maximum number of tickets, of sessions, and of IP addresses with counted failures.
ENTRIES_MAX: Final = 4096
#: The web UI recognises a rejected token by the words "valid token" in a WebSocket close reason.
NO_TOKEN: Final = (
    "a valid token is required. Hint: create one on this host with 'supvisors tokens add' and send "
    "'Authorization: Bearer TOKEN', or sign in with 'supvisors ui'"
)
NO_TICKET: Final = "this link has expired or was already used. Hint: run 'supvisors ui' again"
#: These headers reveal an undeclared proxy, behind which all clients appear to be on loopback.
_PROXY_HEADERS: Final = ("forwarded", "x-forwarded-for", "x-real-ip", "via")

_Value = TypeVar("_Value")


class ExpiringDict(Generic[_Value]):
    """A mapping with a maximum size, whose entries expire `ttl_s` seconds after they are stored."""

    def __init__(
        self, ttl_s: float, count_max: int, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._ttl_s = ttl_s
        self._count_max = count_max
        self._clock = clock
        self._entries: dict[str, tuple[float, _Value]] = {}

    def put(self, key: str, value: _Value) -> None:
        self._entries.pop(key, None)
        self._entries[key] = self._clock() + self._ttl_s, value
        while len(self._entries) > self._count_max or self.get(next(iter(self._entries))) is None:
            del self._entries[next(iter(self._entries))]

    def get(self, key: str) -> _Value | None:
        end_s, value = self._entries.get(key, (0.0, None))
        return value if self._clock() < end_s else None

    def pop(self, key: str) -> _Value | None:
        value = self.get(key)
        self._entries.pop(key, None)
        return value


@dataclass(frozen=True, slots=True)
class HttpCaller:
    """An authenticated caller. `secret` is its token, or '' if it is anonymous."""

    name: str
    role: Role
    address: str
    secret: str = field(default="", repr=False)

    def require(self, role: Role) -> None:
        """Raise `HttpError` unless the caller has `role` or a higher one."""
        if not self.role.includes(role):
            hint = f"create a token with 'supvisors tokens add NAME --role {role}'"
            text = (
                f"this request requires the role {role}, but {self.name} has the role "
                f"{self.role}. Hint: {hint}"
            )
            raise HttpError("FORBIDDEN", text)


class AccessControl:
    """Verifies tokens, and manages sign-in tickets and sessions, which are kept only in memory.

    Args:
        verify: returns the record of a valid token. It is None if there is no `state_dir`.

    Attributes:
        rejections: the number of failed authentications, by fault code.
    """

    def __init__(
        self,
        settings: HttpSettings,
        verify: Callable[[bytes], TokenRecord | None] | None,
        log: Log,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._settings = settings
        self._verify_token = verify
        self._log = log
        self._clock = clock
        self._tickets = ExpiringDict[tuple[str, Role]](limits.TICKET_TTL_S, ENTRIES_MAX, clock)
        self._sessions = ExpiringDict[tuple[str, Role]](limits.SESSION_IDLE_S, ENTRIES_MAX, clock)
        self._failure_times_s = ExpiringDict[list[float]](60, ENTRIES_MAX, clock)
        self._anonymous_count = 0
        self._one_reading = asyncio.Lock()
        self._reading: asyncio.Future[TokenRecord | Exception | None] | None = None
        self.rejections: Counter[str] = Counter()

    async def identify(self, request: HTTPConnection, secret: str | None) -> HttpCaller:
        """Authenticate a request by its token (None if it has none), and return the caller.

        Raises:
            HttpError: the token is invalid, or is missing and anonymous access is not allowed.
        """
        due_s = time.monotonic() + AUTH_FAILURE_DELAY_S
        address = self._address_of(request)
        if secret is None:
            is_direct = not any(name in request.headers for name in _PROXY_HEADERS)
            if self._settings.anonymous and is_direct and is_loopback(address):
                return HttpCaller("anonymous", Role.WATCH, address)
        elif (owner := await self._use(secret)) is not None:
            return HttpCaller(*owner, address, secret)
        await asyncio.sleep(due_s - time.monotonic())
        raise self._reject(address, NO_TOKEN)

    async def confirm(self, caller: HttpCaller) -> None:
        """Raise `HttpError` if the caller's token or session is no longer valid."""
        if caller.secret and await self._use(caller.secret) != (caller.name, caller.role):
            raise HttpError("UNAUTHORIZED", NO_TOKEN)

    @contextlib.contextmanager
    def serving(self, caller: HttpCaller) -> Iterator[None]:
        """Count an active request. Raise `HttpError` if there are too many anonymous ones."""
        weight = 0 if caller.secret else 1
        if self._anonymous_count + weight > limits.ANONYMOUS_MAX:
            text = (
                f"the limit of {limits.ANONYMOUS_MAX} concurrent requests without a token is "
                "reached. Hint: use a token"
            )
            raise HttpError("TOO_MANY_REQUESTS", text)
        self._anonymous_count += weight
        try:
            yield
        finally:
            self._anonymous_count -= weight

    def make_link(self, user: str, role: Role) -> str:
        """Return a sign-in link. Its ticket is in the URL fragment, so it never appears in logs."""
        ticket = secrets.token_urlsafe(16)
        self._tickets.put(digest_of(ticket), (user, role))
        return f"{self._settings.url}{self._settings.path}/#t={ticket}"

    def open_session(self, request: HTTPConnection, ticket: str) -> HttpCaller:
        """Exchange a ticket for a session. Raise `HttpError` if the ticket is used or expired."""
        owner = self._tickets.pop(digest_of(ticket))
        address = self._address_of(request)
        if owner is None:
            raise self._reject(address, NO_TICKET)
        secret = f"svs_{secrets.token_urlsafe(32)}"
        self._sessions.put(digest_of(secret), owner)
        self._log.write(
            "info", "signed in", [("by", owner[0]), ("role", owner[1]), ("from", address)]
        )
        return HttpCaller(*owner, address, secret)

    def close_session(self, caller: HttpCaller) -> None:
        """Invalidate the caller's session, if it has one."""
        self._sessions.pop(digest_of(caller.secret))

    async def _use(self, secret: str) -> tuple[str, Role] | None:
        digest = digest_of(secret)
        if (owner := self._sessions.get(digest)) is not None:
            self._sessions.put(digest, owner)
            return owner
        record = await self._read_token(secret.encode(errors="replace"))
        return (record.name, record.role) if record is not None else None

    async def _read_token(self, secret: bytes) -> TokenRecord | None:
        """Verify a token in a thread, so that a `state_dir` that hangs delays only its callers."""
        if self._verify_token is None:
            return None
        verify = partial(self._verify_token, secret)

        # One at a time, which keeps the commands of a WebSocket in order.
        async with self._one_reading:
            # The client of the last reading may have given up, but its thread still waits.
            if self._reading is not None and not self._reading.done():
                await asyncio.wait([self._reading])
            self._reading = in_thread(verify)
            result = await asyncio.shield(self._reading)

        if isinstance(result, RuntimeError):  # the host has reached its limit on tasks
            return verify()
        if isinstance(result, Exception):
            raise result
        return result

    def _address_of(self, request: HTTPConnection) -> str:
        forwarded = request.headers.getlist("x-forwarded-for")
        if self._settings.proxy and forwarded:  # only the last entry comes from our proxy
            return forwarded[-1].rpartition(",")[2].strip()[:64]
        return request.client.host if request.client is not None else ""

    def _reject(self, address: str, text: str) -> HttpError:
        now = self._clock()
        times_s = [at_s for at_s in self._failure_times_s.get(address) or () if now < at_s + 60]
        if len(times_s) >= limits.AUTH_FAILURES_PER_MINUTE_MAX:
            wait = {"Retry-After": str(math.ceil(times_s[0] + 60 - now))}
            text = f"{len(times_s)} failed authentication attempts within a minute; {text}"
            problem = HttpError("TOO_MANY_REQUESTS", text, wait)
        else:
            self._failure_times_s.put(address, [*times_s, now])
            self._log.write("warn", "authentication failed", [("from", address)])
            problem = HttpError("UNAUTHORIZED", text)
        self.rejections[problem.fault] += 1
        return problem
