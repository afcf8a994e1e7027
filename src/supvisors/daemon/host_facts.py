"""Finds the names and IP addresses of this host without querying DNS.

The names are the host name, `localhost`, and the names that `/etc/hosts` gives to this host's
addresses, which usually include its fully qualified name. A host whose name exists only in DNS is
identified by supervisord's `identifier` instead.
"""

from __future__ import annotations

import ipaddress
import re
import socket
from collections.abc import Iterator
from contextlib import suppress

from supvisors.config import HostFacts

_LOCAL_IPV4 = re.compile(r"\|-- ([0-9.]+)\s+/32 host LOCAL")
#: Addresses that are reserved for documentation, so that only a default route leads to them.
_REMOTE_ADDRESSES = ("203.0.113.1", "2001:db8::1")


def host_facts() -> HostFacts:
    """Return the names and the interface addresses of this host, as they are now."""
    addresses = {
        *ipv4_addresses(_text("/proc/net/fib_trie")),
        *ipv6_addresses(_text("/proc/net/if_inet6")),
    }
    facts = HostFacts((socket.gethostname().lower(), "localhost"), tuple(sorted(addresses)))
    names = dict.fromkeys((*facts.names, *names_in_hosts(_text("/etc/hosts"), facts)))
    return HostFacts(tuple(names), facts.addresses)


def own_names() -> tuple[str, ...]:
    """Return the host name, followed by its short form and its full forms in /etc/hosts."""
    names = host_facts().names
    short = names[0].partition(".")[0]
    return tuple(dict.fromkeys((names[0], short, *(n for n in names if n.startswith(f"{short}.")))))


def reachable_address() -> str:
    """Return the IP address at which other hosts most likely reach this one.

    This is the source address of the default route, or else any address of a network interface.
    The host name is no guide, because Debian maps it to 127.0.1.1. Without a network the result is
    127.0.0.1.
    """
    for destination in _REMOTE_ADDRESSES:
        with suppress(OSError):
            if _is_routable(source := source_address(destination)):
                return source
    return next(filter(_is_routable, host_facts().addresses), "127.0.0.1")


def source_address(destination: str) -> str:
    """Return the local IP address from which packets to an IP address are sent.

    Raises:
        OSError: there is no route to the destination.
    """
    family = socket.AF_INET6 if ":" in destination else socket.AF_INET
    with socket.socket(family, socket.SOCK_DGRAM) as probe:
        probe.connect((destination, 9))  # selects a route, and sends nothing
        return str(probe.getsockname()[0]).partition("%")[0]


def mac_address(ip: str) -> str:
    """Return the MAC address of the interface that has an IP address, or '' if it has none."""
    if ipaddress.ip_address(ip).is_loopback:
        return ""
    import psutil  # the command line imports this module, and starts faster without it

    with suppress(OSError):
        for addresses in psutil.net_if_addrs().values():
            if any(each.address == ip for each in addresses):
                links = (each.address for each in addresses if each.family == psutil.AF_LINK)
                return next((mac for mac in links if mac.strip("0:")), "")
    return ""


def _is_routable(address: str) -> bool:
    parsed = ipaddress.ip_address(address)
    return not (parsed.is_loopback or parsed.is_link_local or parsed.is_unspecified)


def ipv4_addresses(fib_trie: str) -> Iterator[str]:
    """Yield the local addresses in the text of /proc/net/fib_trie, including duplicates."""
    return (match[1] for match in _LOCAL_IPV4.finditer(fib_trie))


def ipv6_addresses(if_inet6: str) -> Iterator[str]:
    """Yield the addresses in /proc/net/if_inet6, whose lines begin with 32 hexadecimal digits."""
    for line in if_inet6.splitlines():
        yield ipaddress.IPv6Address(int(line.split()[0], 16)).compressed


def names_in_hosts(hosts: str, facts: HostFacts) -> Iterator[str]:
    """Yield the names of this host's addresses in the text of /etc/hosts, in lower case."""
    for line in hosts.splitlines():
        address, *names = line.partition("#")[0].split() or [""]
        if facts.has(_shortest(address)):
            yield from (name.lower() for name in names)


def _shortest(address: str) -> str:
    try:
        return ipaddress.ip_address(address).compressed
    except ValueError:
        return address


def _text(path: str) -> str:
    """Return the text of a file, or '' if it is missing or unreadable."""
    try:
        with open(path, encoding="utf-8", errors="replace") as stream:
            return stream.read()
    except OSError:
        return ""
