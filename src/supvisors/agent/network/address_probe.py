"""Asks the local subnet whether another machine has an IP address, for the preview of an update.

Nothing may wait for this at a boot or a failover, when the previous holder can still answer.
"""

from __future__ import annotations

import selectors
import socket
import struct
import time
from collections.abc import Callable
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import Final

from supvisors.floating_ip import configured_addresses

ATTEMPTS: Final = 3
ATTEMPT_S: Final = 0.15
_ETH_P_ARP: Final = 0x806
_ARPHRD_ETHER: Final = 1
_SOLICITATION: Final = 135
_ADVERTISEMENT: Final = 136
#: The first 13 bytes of a solicited-node multicast address.
_SOLICITED_NODE: Final = IPv6Address("ff02::1:ff00:0").packed[:13]


def is_answered(text: str) -> bool:
    """Return whether another machine answers for an address. This blocks for up to half a second.

    The result is False for an address outside this host's subnets, and without CAP_NET_RAW.
    """
    address = ip_address(text)
    with suppress(OSError):
        for index, interface, is_floating in configured_addresses():
            if not is_floating and address in interface.network:
                return _probe(address, index)
    return False


def _probe(address: IPv4Address | IPv6Address, index: int) -> bool:
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as link:
        link.bind((socket.if_indextoname(index), _ETH_P_ARP))
        interface, _, _, hardware, mac = link.getsockname()
        if hardware != _ARPHRD_ETHER:
            return False
        if isinstance(address, IPv6Address):
            return _solicit_neighbour(address, index, mac)

        # RFC 5227, section 2.1.1. The sender's address is 0.0.0.0, so no neighbour's cache changes.
        probe = struct.pack("!HHBBH6s10x4s", hardware, 0x800, 6, 4, 1, mac, address.packed)
        everyone = interface, _ETH_P_ARP, 0, 0, b"\xff" * 6
        return _ask(link, probe, everyone, lambda packet: packet[14:18] == address.packed)


def _solicit_neighbour(address: IPv6Address, index: int, mac: bytes) -> bool:
    def is_answer(packet: bytes) -> bool:
        return packet[0] == _ADVERTISEMENT and packet[8:24] == address.packed

    with socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as icmp:
        icmp.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
        icmp.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_LOOP, 0)

        # RFC 4861, section 4.3, with the link-layer address to which the neighbour responds
        solicitation = struct.pack("!B7x16sBB6s", _SOLICITATION, address.packed, 1, 1, mac)
        group = IPv6Address(_SOLICITED_NODE + address.packed[13:])
        return _ask(icmp, solicitation, (str(group), 0, 0, index), is_answer)


def _ask(
    link: socket.socket,
    request: bytes,
    target: tuple[object, ...],
    is_answer: Callable[[bytes], bool],
) -> bool:
    for _ in range(ATTEMPTS):
        link.sendto(request, target)
        deadline_s = time.monotonic() + ATTEMPT_S
        with selectors.DefaultSelector() as selector:
            selector.register(link, selectors.EVENT_READ)
            while (left_s := deadline_s - time.monotonic()) > 0 and selector.select(left_s):
                if is_answer(link.recv(1500)):
                    return True
    return False
