"""Detects requests that a page of another site may have sent.

Invariants: what no browser sent passes, as long as it names this host or an address.

A browser on a host reaches what listens on its loopback address, and sends there what any page
tells it to. It names the page in `Origin`. A page counts as ours for the browser if its name leads
to this host a moment after loading. So the name in `Host` has to be one of this host.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Collection, Iterable

#: What a browser says in `Sec-Fetch-Site` of a request that no other site has begun.
OWN_SITES = ("same-origin", "none")


def why_foreign(header: Iterable[str], names: Collection[str]) -> str:
    """Return why a request may come from a page of another site, '' when it does not.

    Args:
        header: lines such as `Host: alpha:9001`.
        names: of this host, in lower case.
    """
    said = [line.lower().partition(":") for line in header]
    hosts, origins, sites = (
        [value.strip() for name, _, value in said if name.strip() == wanted]
        for wanted in ("host", "origin", "sec-fetch-site")
    )
    for host in hosts:
        if not _is_ours(host, names):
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
    if not set(sites).issubset(OWN_SITES):
        return (
            "the request came from a web page on another site. Hint: call this method from a "
            "program, not from a browser"
        )
    return ""


def _is_ours(host: str, names: Collection[str]) -> bool:
    """Tell whether a `Host` is an address, or a name of this host."""
    if host.startswith("["):
        name = host[1:].partition("]")[0]
    else:
        name = host.partition(":")[0].removesuffix(".")
    try:
        ipaddress.ip_address(name)
    except ValueError:
        return name in names
    return True
