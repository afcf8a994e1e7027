"""The callers of the door and their roles: by token, by session, or anonymous on loopback.

Invariants: a missing, wrong, removed or expired token is refused in the same words and time. A
valid token is never locked out by the failures of others.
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
from typing import Final, Generic, TypeVar

from starlette.requests import HTTPConnection

from supvisors.api.roles import Role
from supvisors.config.http import HttpSettings
from supvisors.storage.tokens import TokenStore, digest_of
from supvisors.system.log import Log
from supvisors.web import limits
from supvisors.web.http.origins import is_loopback
from supvisors.web.problems import HttpError

#: Every refusal of a token takes this long, whatever was looked up.
REFUSAL_S: Final = 0.02
#: Of tickets, of sessions, and of addresses whose refusals are counted.
ENTRIES_MAX: Final = 4096
#: The web UI recognises a rejected token by the words "valid token" in a WebSocket close reason.
NO_TOKEN: Final = (
    "a valid token is required. Hint: create one on this host with 'supvisors tokens add' and send "
    "'Authorization: Bearer TOKEN', or sign in with 'supvisors page'"
)
NO_TICKET: Final = "this link has expired or was already used. Hint: run 'supvisors page' again"
#: A proxy that nobody declared makes all the world look like loopback.
_PROXY_HEADERS: Final = ("forwarded", "x-forwarded-for", "x-real-ip", "via")

_Value = TypeVar("_Value")


class Expiring(Generic[_Value]):
    """A bounded mapping whose entries end some time after they were put."""

    def __init__(
        self, life_s: float, count_max: int, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._life_s = life_s
        self._count_max = count_max
        self._clock = clock
        self._entries: dict[str, tuple[float, _Value]] = {}

    def put(self, key: str, value: _Value) -> None:
        self._entries.pop(key, None)
        self._entries[key] = self._clock() + self._life_s, value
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
    """A caller whose role is known; `secret` is '' for an anonymous one."""

    name: str
    role: Role
    address: str
    secret: str = field(default="", repr=False)

    def require(self, role: Role) -> None:
        """Raise `HttpError` when the role of this caller is too small."""
        if not self.role.includes(role):
            hint = f"create a token with 'supvisors tokens add NAME --role {role}'"
            text = (
                f"this request requires the role {role}, but {self.name} has the role "
                f"{self.role}. Hint: {hint}"
            )
            raise HttpError("FORBIDDEN", text)


class AccessControl:
    """Tokens, tickets and sessions. Sessions end with the door.

    Args:
        tokens: None without `state_dir`.

    Attributes:
        refusals: so far, by fault.
    """

    def __init__(
        self,
        settings: HttpSettings,
        tokens: TokenStore | None,
        log: Log,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._settings = settings
        self._tokens = tokens
        self._log = log
        self._clock = clock
        self._tickets = Expiring[tuple[str, Role]](limits.TICKET_LIFE_S, ENTRIES_MAX, clock)
        self._sessions = Expiring[tuple[str, Role]](limits.SESSION_IDLE_S, ENTRIES_MAX, clock)
        self._refused_s = Expiring[list[float]](60, ENTRIES_MAX, clock)
        self._anonymous_count = 0
        self.refusals: Counter[str] = Counter()

    async def identify(self, request: HTTPConnection, secret: str | None) -> HttpCaller:
        """Return the caller that has a token or a session, or none; else raise `HttpError`."""
        due_s = time.monotonic() + REFUSAL_S
        address = self._address_of(request)
        if secret is None:
            is_direct = not any(name in request.headers for name in _PROXY_HEADERS)
            if self._settings.anonymous and is_direct and is_loopback(address):
                return HttpCaller("anonymous", Role.WATCH, address)
        elif (owner := self._use(secret)) is not None:
            return HttpCaller(*owner, address, secret)
        await asyncio.sleep(due_s - time.monotonic())
        raise self._refuse(address, NO_TOKEN)

    def confirm(self, caller: HttpCaller) -> None:
        """Raise `HttpError` when the token or the session of a caller has ended meanwhile."""
        if caller.secret and self._use(caller.secret) != (caller.name, caller.role):
            raise HttpError("UNAUTHORIZED", NO_TOKEN)

    @contextlib.contextmanager
    def serving(self, caller: HttpCaller) -> Iterator[None]:
        """Count a request while it lasts; raise `HttpError` for one anonymous caller too many."""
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
        """Return a link with a new ticket. It is in the fragment, which reaches no log."""
        ticket = secrets.token_urlsafe(16)
        self._tickets.put(digest_of(ticket), (user, role))
        return f"{self._settings.url}{self._settings.path}/#t={ticket}"

    def open_session(self, request: HTTPConnection, ticket: str) -> HttpCaller:
        """Swap a ticket for a session; raise `HttpError` for a used or an old one."""
        owner = self._tickets.pop(digest_of(ticket))
        address = self._address_of(request)
        if owner is None:
            raise self._refuse(address, NO_TICKET)
        secret = f"svs_{secrets.token_urlsafe(32)}"
        self._sessions.put(digest_of(secret), owner)
        self._log.write(
            "info", "signed in", [("by", owner[0]), ("role", owner[1]), ("from", address)]
        )
        return HttpCaller(*owner, address, secret)

    def close_session(self, caller: HttpCaller) -> None:
        """End the session of a caller, if it has one."""
        self._sessions.pop(digest_of(caller.secret))

    def _use(self, secret: str) -> tuple[str, Role] | None:
        digest = digest_of(secret)
        if (owner := self._sessions.get(digest)) is not None:
            self._sessions.put(digest, owner)
            return owner
        record = self._tokens.verify(secret) if self._tokens is not None else None
        return (record.name, record.role) if record is not None else None

    def _address_of(self, request: HTTPConnection) -> str:
        forwarded = request.headers.getlist("x-forwarded-for")
        if self._settings.proxy and forwarded:  # only the last entry is the word of our proxy
            return forwarded[-1].rpartition(",")[2].strip()[:64]
        return request.client.host if request.client is not None else ""

    def _refuse(self, address: str, text: str) -> HttpError:
        now = self._clock()
        times_s = [at_s for at_s in self._refused_s.get(address) or () if now < at_s + 60]
        if len(times_s) >= limits.REFUSALS_PER_MINUTE_MAX:
            wait = {"Retry-After": str(math.ceil(times_s[0] + 60 - now))}
            text = f"{len(times_s)} failed authentication attempts within a minute; {text}"
            problem = HttpError("TOO_MANY_REQUESTS", text, wait)
        else:
            self._refused_s.put(address, [*times_s, now])
            self._log.write("warn", "authentication failed", [("from", address)])
            problem = HttpError("UNAUTHORIZED", text)
        self.refusals[problem.fault] += 1
        return problem
