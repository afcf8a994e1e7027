"""Detects cross-site requests to supervisord's HTTP servers.

Any web page can make a browser send requests to the loopback address of the browser's host. The
`Origin` and `Sec-Fetch-Site` headers reveal this, unless the page's domain is changed to resolve to
this host after loading (DNS rebinding). The `Host` header must therefore be an IP address or a name
of this host. Clients other than browsers only have to pass that last check.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Collection, Iterable

#: The values of `Sec-Fetch-Site` for a request that was not initiated by another site.
SAFE_FETCH_SITES = ("same-origin", "none")


def cross_site_reason(header: Iterable[str], names: Collection[str]) -> str:
    """Return why a request may be a cross-site request, or '' if it is not one.

    Args:
        header: the request's header lines, such as `Host: alpha:9001`.
        names: the names of this host, in lower case.
    """
    fields = [line.lower().partition(":") for line in header]
    hosts, origins, sites = (
        [value.strip() for name, _, value in fields if name.strip() == header_name]
        for header_name in ("host", "origin", "sec-fetch-site")
    )

    for host in hosts:
        if not _is_allowed_host(host, names):
            return (
                f"the request was sent to '{host}', which is not a known name of this host. Hint: "
                "use the host's IP address in the URL"
            )

    for origin in origins:
        if origin.partition("://")[2] not in hosts:
            return (
                f"the request came from a web page at '{origin}'. Hint: call this method from a "
                "program, not from a browser"
            )

    if not set(sites).issubset(SAFE_FETCH_SITES):
        return (
            "the request came from a web page on another site. Hint: call this method from a "
            "program, not from a browser"
        )
    return ""


def _is_allowed_host(host: str, names: Collection[str]) -> bool:
    """Return whether a `Host` header is an IP address or a name of this host."""
    if host.startswith("["):
        name = host[1:].partition("]")[0]
    else:
        name = host.partition(":")[0].removesuffix(".")
    try:
        ipaddress.ip_address(name)
    except ValueError:
        return name in names
    return True
