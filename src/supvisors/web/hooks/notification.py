"""Builds hook notifications and renders them as message bodies.

To prevent injection, template values have their control characters replaced and are escaped for the
media type.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from string import Template
from typing import Annotated, Any, Final
from urllib.parse import quote_plus, unquote_plus, urlencode

import msgspec

from supvisors.api.control_socket import as_json
from supvisors.config.hooks import FORM_TYPE, HookSettings
from supvisors.daemon.clock import wall_clock_ms
from supvisors.domain.notice import PROBLEM_OF_PHASE
from supvisors.text.plain_text import printable
from supvisors.web.feed.messages import StreamMessage, Subject
from supvisors.web.feed.selection import StreamFilter

#: The number of notifications that a rate limit summary quotes.
QUOTED_MAX: Final = 10
#: PagerDuty accepts 1,024 characters, and a line of an email 998 bytes. A template adds some.
TEXT_BYTES_MAX: Final = 900
#: PagerDuty's `dedup_key` may have 255 characters.
ALERT_LENGTH_MAX: Final = 200
_FAILED_STATES: Final = ("DEGRADED", "FATAL", "UNHEALTHY", "SILENT", "ISOLATED")
#: The replacements of `html.escape`, whose module takes 0.5 MiB.
_ENTITIES: Final = str.maketrans(
    {"&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;", "'": "&#x27;"}
)


class Notification(msgspec.Struct, frozen=True):
    """One message for a hook.

    Attributes:
        id: an ID that receivers can use to detect duplicates. It is stable across retries and,
            where possible, across hosts.
        t: Unix time in ms.
        data: the same data as in the event stream.
        count: the number of notifications that this one represents.
        alert: for an alarm or a warning, an ID that all messages about its problem share.
        hook: for an alert, the only hook that it is meant for.
        code: for an alert, the code of its warning, or of the problem behind its alarm.
        is_first, is_last: it opens its alert, or ends it.
        is_provisional: it is an alert of a host that had no master, and may only have been cut off.
    """

    id: str
    t: Annotated[int, msgspec.Meta(ge=0, le=2**47)]
    subject: Subject
    text: str
    data: dict[str, Any] = {}
    count: int = 1
    ip: str = ""
    alert: str = ""
    hook: str = ""
    code: str = ""
    is_first: bool = False
    is_last: bool = False
    is_provisional: bool = False

    def with_ip(self, ips: Mapping[str, str]) -> Notification:
        """Return a copy with the IP addresses of the subject's hosts, as far as `ips` has them."""
        known = (ips[name] for name in self.subject.addresses if name in ips)
        return msgspec.structs.replace(self, ip=", ".join(known))


def id_of(header: str, *parts: object) -> str:
    """Return an ID that is a hash of `parts`, and therefore safe in an HTTP header."""
    return f"{header}-{hashlib.sha256(as_json(parts)).hexdigest()[:20]}"


def notification_from_event(message: StreamMessage, local: str) -> Notification:
    """Return the notification for a process event, or for a gap in this host's events."""
    data = msgspec.json.decode(message.data)
    subject = message.subject
    if message.event == "gap" or subject is None:
        text = f"some process events from {local} may have been lost"
        gap = Subject("gap", addresses=(local,))
        now_ms = wall_clock_ms()
        return Notification(id_of("gap", local, data, now_ms), now_ms, gap, text, data)
    facts = data["facts"] or {}
    text = f"{subject.process} is {subject.state} on {local}"
    if subject.state in ("EXITED", "FATAL", "BACKOFF"):
        ends = [
            f"{key.replace('_', ' ')} {facts[key]}"
            for key in ("exit_code", "signal")
            if facts.get(key) is not None
        ]
        how = ", ".join(filter(None, [*ends, facts.get("spawn_error")]))
    else:
        how = facts.get("reason", "")
    text += f" ({how})" if how else ""
    return Notification(id_of("event", *data["source"]), data["t"], subject, text, data)


def summary_of(notifications: Sequence[Notification]) -> Notification:
    """Combine several notifications into one, because a hook's rate limit held them back."""
    ids = [each.id for each in notifications]
    count = sum(each.count for each in notifications)
    quoted = "; ".join(each.text for each in notifications[-QUOTED_MAX:])
    text = f"{count} notifications exceeded the hook's rate limit; the most recent: {quoted}"
    subject = Subject("summary")
    t_ms = notifications[-1].t
    return Notification(id_of("summary", ids), t_ms, subject, text, {"ids": ids}, count)


def matches_hook(hook: HookSettings, notification: Notification) -> bool:
    """Return whether a notification passes the filters of a hook."""
    subject = notification.subject
    # `audience.py` has applied the other filters when the alert began.
    if notification.alert:
        return notification.hook == hook.name and (not hook.state or subject.state in hook.state)
    if subject.header == "gap":
        return "event" in hook.on and (not hook.address or subject.addresses[0] in hook.address)
    if hook.expected is not None and subject.state == "EXITED":
        body = notification.data["body"]
        if body.get("expected", body.get("expected_exit")) != hook.expected:
            return False
    names = (hook.on, hook.application, hook.process, hook.address, hook.state)
    return StreamFilter(*map(frozenset, names)).matches(subject)


def render(
    hook: HookSettings, notification: Notification, dropped: int
) -> tuple[bytes, dict[str, str]]:
    """Return the body of a message and its template variables.

    Args:
        dropped: the number of earlier notifications that were dropped.
    """
    subject = notification.subject
    values = {
        "id": notification.id,
        "alert": _short_alert(notification.alert),
        "action": "resolve" if notification.is_last else "trigger",
        "severity": _severity(notification),
        "code": notification.code,
        "hook": hook.name,
        "on": subject.header,
        "text": notification.text
        + (f" [{dropped} earlier notification(s) were dropped]" if dropped else ""),
        "state": subject.state,
        "application": subject.application,
        "process": subject.process,
        "address": ", ".join(subject.addresses),
        "ip": notification.ip,
        "time": datetime.fromtimestamp(notification.t // 1000, UTC).isoformat(),
    }
    variables = {name: printable(value) for name, value in values.items()}
    whole_text = variables["text"]
    variables["text"] = _short_text(whole_text)

    counts = {"count": notification.count, "dropped": dropped}
    if hook.media_type == FORM_TYPE:  # no final newline, which would be a part of the last value
        fields = [_form_field(each, variables) for each in hook.template.split("&")]
        text = "&".join(fields) if hook.template else urlencode({**variables, **counts})
        return text.encode(errors="replace"), variables
    if not hook.template:
        details = {"text": whole_text, **counts, "data": notification.data}
        return as_json({**variables, **details}) + b"\n", variables
    escaped = {name: _escape(value, hook.media_type) for name, value in variables.items()}
    return f"{Template(hook.template).substitute(escaped)}\n".encode(errors="replace"), variables


def _short_text(text: str) -> str:
    """Leave out the middle of a long text, because it ends with the hint."""
    data = text.encode(errors="replace")
    if len(data) <= TEXT_BYTES_MAX:
        return text
    gap = b" [...] "
    half = (TEXT_BYTES_MAX - len(gap)) // 2
    return (data[:half] + gap + data[-half:]).decode(errors="ignore")


def _short_alert(alert: str) -> str:
    if len(alert) <= ALERT_LENGTH_MAX:
        return alert
    return id_of(alert[: ALERT_LENGTH_MAX // 2], alert)


def _severity(notification: Notification) -> str:
    """Return one of the four severities of PagerDuty's Events API v2."""
    state = notification.subject.state
    problem = PROBLEM_OF_PHASE.get(notification.code)
    if notification.is_last:
        return "info"
    if state == "DOWN" or problem == "no_master":
        return "critical"

    # A pager keeps the urgency of an incident's first message, and DOWN may follow DEGRADED.
    body = notification.data.get("body", {})
    is_crash = state == "EXITED" and not body.get("expected", body.get("expected_exit"))
    if state in _FAILED_STATES or is_crash or problem in ("unavailable", "failing"):
        return "error"
    if state in ("RAISED", "BACKOFF", "LATE") or notification.subject.header == "gap":
        return "warning"
    return "info"


def _escape(value: str, media_type: str) -> str:
    if "json" in media_type:
        return json.dumps(value, ensure_ascii=False)[1:-1]
    return value.translate(_ENTITIES) if media_type.endswith(("xml", "html")) else value


def _form_field(template: str, variables: Mapping[str, str]) -> str:
    """Fill in one `name=value` of a form. Some chat servers expect `payload={"text": "…"}`."""
    is_json = unquote_plus(template.partition("=")[2]).startswith("{")
    inner_type = "application/json" if is_json else "text/plain"
    return Template(template).substitute(
        {name: quote_plus(_escape(value, inner_type)) for name, value in variables.items()}
    )
