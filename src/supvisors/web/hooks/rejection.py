"""Describes why a receiver rejected a message, and reads the delay that it asks for."""

from __future__ import annotations

import base64
import re
import time
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC
from email.utils import parsedate_to_datetime
from enum import Enum, auto
from typing import Final
from urllib.parse import quote, unquote, unquote_to_bytes, urlsplit

from supvisors.config.hooks import HookSettings
from supvisors.text.plain_text import printable

REASON_LENGTH_MAX: Final = 200
#: A wrong header or clock must not silence a hook for days.
RETRY_AFTER_MAX_S: Final = 3600
#: A part of a URL or header with at least this length is treated as a token.
TOKEN_LENGTH_MIN: Final = 8
#: The statuses with which a receiver or its proxy says that it cannot take any message now.
_BUSY: Final = frozenset({408, 425, 429, 502, 503, 504})
#: These client errors concern no single message. A proxy may return 404 while its server restarts.
_NOT_ABOUT_MESSAGE: Final = frozenset({401, 403, 404, 407})


class Blame(Enum):
    """What a failed attempt shows about the next one."""

    #: It is away or busy, so any other message would fail too.
    RECEIVER = auto()
    #: The receiver will never accept this message.
    MESSAGE = auto()
    #: As after the status 500, or the failure of a command.
    UNKNOWN = auto()


@dataclass(frozen=True, slots=True)
class DeliveryFailure:
    """One failed attempt to deliver a message.

    Attributes:
        reason: one printable line without the secrets of the hook.
        retry_after_s: how long the receiver asked us to send nothing.
    """

    reason: str
    retry_after_s: float = 0
    blame: Blame = Blame.UNKNOWN


def describe_rejection(
    hook: HookSettings, status: int, retry_after: str, date: str, body: str
) -> DeliveryFailure:
    """Return the failure for an HTTP response; a header that it lacks is ''."""
    delay_s = min(max(_delay_s(retry_after.strip(), date), 0), RETRY_AFTER_MAX_S)
    reason = f"HTTP status {status}" + (f", retry after {delay_s:.0f} s" if delay_s else "")
    excerpt = safe_excerpt(hook, body)
    return DeliveryFailure(f"{reason}: {excerpt}" if excerpt else reason, delay_s, _blame(status))


def _blame(status: int) -> Blame:
    if status in _BUSY:
        return Blame.RECEIVER
    is_client_error = 400 <= status < 500
    return Blame.MESSAGE if is_client_error and status not in _NOT_ABOUT_MESSAGE else Blame.UNKNOWN


def safe_excerpt(hook: HookSettings, text: str) -> str:
    """Return the start of a receiver's text as one line, without the secrets of the hook.

    Many servers repeat the path or a header of the request in their error responses.
    """
    text = _without(_secrets(hook), text)
    return printable(" ".join(text.split())[:REASON_LENGTH_MAX])


def without_variables(hook: HookSettings, text: str) -> str:
    """Return the error of a hook's command without the values of its environment file."""
    return _without(hook.environment.values(), text)


def _without(secrets: Iterable[str], text: str) -> str:
    for secret in sorted(filter(None, secrets), key=len, reverse=True):
        pattern = re.escape(secret).replace("/", r"\\?/")  # JSON may escape a slash
        if len(secret) < TOKEN_LENGTH_MIN:
            pattern = rf"(?<!\w){pattern}(?!\w)"
        text = re.sub(pattern, "***", text)
    return text


def _secrets(hook: HookSettings) -> set[str]:
    url = urlsplit(hook.url)
    credentials = url.netloc.rpartition("@")[0]
    values = [value for _, value in hook.headers]
    parts = re.split(r"[\s/&=;,]", " ".join([url.path, url.query, *values]))
    secrets = {
        *values,
        *hook.environment.values(),
        *(value.rpartition(" ")[2] for value in values),  # the token of `Bearer TOKEN`
        *(part for part in parts if len(part) >= TOKEN_LENGTH_MIN),
        url.path.rstrip("/"),
        url.query,
        url.password or url.username or "",
        base64.b64encode(unquote_to_bytes(credentials)).decode(),
    }
    return {form for each in secrets if each for form in (each, unquote(each), quote(each, ""))}


def _delay_s(retry_after: str, date: str) -> float:
    """Return the delay of a `Retry-After` header (RFC 9110, section 10.2.3), 0 if it is invalid."""
    if re.fullmatch(r"[0-9]+(\.[0-9]+)?", retry_after):
        return float(retry_after)
    until_s = _timestamp_s(retry_after)
    # The receiver's own `Date` makes the delay independent of the difference between the clocks.
    return until_s - (_timestamp_s(date) or time.time()) if until_s else 0


def _timestamp_s(http_date: str) -> float | None:
    try:
        parsed = parsedate_to_datetime(http_date)
        return parsed.replace(tzinfo=parsed.tzinfo or UTC).timestamp()
    except (ValueError, OverflowError):
        return None
