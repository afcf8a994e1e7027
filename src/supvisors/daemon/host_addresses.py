"""Finds out whether an IP address belongs to a host of the cluster, and so must not float."""

from __future__ import annotations

import socket
from collections.abc import Collection, Iterable
from contextlib import suppress

from supvisors.config import Settings
from supvisors.floating_ip import configured_addresses


def owners_of(addresses: Collection[str], settings: Settings) -> dict[str, str]:
    """Return the name of the host that has each of these addresses, if any does.

    This covers the addresses at which the hosts are reached, and all that this host has. An address
    that `supvisors-ip` holds here does not count. Resolving a host name may block.
    """
    if not addresses:
        return {}

    owners = {}
    with suppress(OSError):  # a sandbox may forbid netlink
        for _, interface, is_floating in configured_addresses():
            if not is_floating:
                owners[str(interface.ip)] = settings.local.name

    for entry in settings.addresses:
        owners |= dict.fromkeys(_resolved(entry.host), entry.name)
    return {address: owners[address] for address in addresses if address in owners}


def _resolved(host: str) -> Iterable[str]:
    try:
        return {str(each[4][0]) for each in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)}
    except (OSError, ValueError):  # the bus reports a name that cannot be resolved
        return ()
