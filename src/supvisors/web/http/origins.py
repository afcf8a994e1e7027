"""Protects against DNS rebinding, and against cross-site requests and WebSockets.

Each error names the received value, the expected value, and the option that would allow it.
"""

from __future__ import annotations

import ipaddress
import re
from typing import Final

from starlette.requests import HTTPConnection

from supvisors.config.http import HttpSettings
from supvisors.web.problems import HttpError

_AUTHORITY: Final = re.compile(r"(?:\[([0-9a-f:.]+)\]|([^:/\[\]]+))(?::[0-9]{1,5})?")
_MAPPED: Final = "::ffff:"


def is_loopback(address: str) -> bool:
    """Return whether an IP address is a loopback address."""
    return bool(address) and ipaddress.ip_address(address.removeprefix(_MAPPED)).is_loopback


def check_host(request: HTTPConnection, settings: HttpSettings) -> None:
    """Raise `HttpError` unless `Host` is a name of this server, to prevent DNS rebinding.

    The port is ignored, because tunnels change it and a rebinding attack needs a foreign name.
    """
    host = request.headers.get("host", "").lower()
    reached = (request.scope.get("server") or (settings.host,))[0].removeprefix(_MAPPED)
    names = dict.fromkeys([*settings.names, reached, "127.0.0.1", "localhost", "::1"])
    if _name_in(host) not in (*names, *settings.own_names):
        problem = f"the Host header '{host}' is not a name of this server ({', '.join(names)})"
        raise HttpError(
            "MISDIRECTED_REQUEST", f"{problem}. Hint: to allow this name, add it to http_names"
        )


def check_origin(request: HTTPConnection, settings: HttpSettings) -> None:
    """Raise `HttpError` for a request that another website may have caused."""
    headers = request.headers
    scope = request.scope
    host = headers.get("host", "").lower()
    ours = f"{'https' if settings.proxy or settings.certificate else 'http'}://{host}"
    allowed = {
        ours,
        settings.url,
        *(f"https://{name}" for name in settings.names if settings.proxy),
    }
    origin = headers.get("origin")
    if origin is not None and origin.lower() not in allowed:
        hint = (
            "use this server's own web UI or, behind a reverse proxy, set http_proxy and http_names"
        )
        raise HttpError(
            "FORBIDDEN", f"cross-origin request from '{origin}' to {ours} rejected. Hint: {hint}"
        )
    opens_page = (scope.get("method"), scope["path"]) == ("GET", "/")
    opens_page &= headers.get("sec-fetch-mode", "navigate") == "navigate"
    fetch_site = headers.get("sec-fetch-site")
    if fetch_site in ("cross-site", "same-site") and not opens_page:
        page = origin or headers.get("referer", "another website")
        problem = (
            f"cross-site request from '{page}' to {ours} rejected (Sec-Fetch-Site: {fetch_site})"
        )
        raise HttpError(
            "FORBIDDEN",
            f"{problem}. Hint: type the URL in the address bar, or use this server's own web UI",
        )


def _name_in(authority: str) -> str:
    match = _AUTHORITY.fullmatch(authority)
    return (match[1] or match[2]) if match else ""
