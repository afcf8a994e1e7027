"""The `supvisors-ip` executable, which holds a floating IP address while it runs.

Its start-up time adds to every failover, so it imports little and uses rtnetlink(7) directly.

The address has a short lifetime, so the kernel removes it if this process is killed or frozen. It
has the longest prefix and is deprecated, so it is neither the source of outgoing connections nor
the primary address of a subnet. These properties also distinguish it from the host's own addresses.
"""

import errno
import json
import os
import select
import signal
import socket
import struct
import sys
import time
from collections.abc import Iterator
from contextlib import suppress
from ipaddress import IPv4Address, IPv4Interface, IPv6Address, IPv6Interface, ip_interface
from typing import Any

LIFETIME_S = 3
_RENEWAL_S = 1
#: The kernel rounds its timers, so an address can expire slightly before the end of its lifetime.
_EARLIEST_EXPIRY_S = LIFETIME_S - 0.25
_CARRIER_WAIT_S = 10
_USAGE = """Usage: supvisors-ip ADDRESS [INTERFACE]

Hold a floating IPv4 or IPv6 address until this program is stopped.
INTERFACE defaults to the interface whose subnet contains ADDRESS."""

_NLMSG_ERROR, _NLMSG_DONE = 2, 3
_RTM_GETLINK, _RTM_NEWADDR, _RTM_DELADDR, _RTM_GETADDR = 18, 20, 21, 22
_REQUEST_WITH_ACK, _DUMP, _CREATE_OR_REPLACE = 0x5, 0x300, 0x500
_IFA_ADDRESS, _IFA_LOCAL, _IFA_CACHEINFO = 1, 2, 6
_IFA_F_NODAD, _IFF_RUNNING, _ARPHRD_ETHER = 0x2, 0x40, 1

_Address = IPv4Address | IPv6Address


class AddressError(Exception):
    """The address cannot be held. The arguments are the cause and the fix."""


def main() -> None:
    """Hold the address on the command line until a signal arrives; exit with 1 after an error."""
    arguments = sys.argv[1:]
    if {"-h", "--help"}.intersection(arguments):
        sys.stdout.write(f"{_USAGE}\n")
        return
    if len(arguments) not in (1, 2):
        sys.exit(_USAGE)
    try:
        address = _parse(arguments[0])
        _check_not_a_host(address)
        _hold(address, arguments[1] if arguments[1:] else _default_interface(address))
        return
    except AddressError as error:
        cause, hint = error.args
    except OSError as error:
        cause = str(error)
        hint = "check that the interface exists, and that this IP version is enabled on it"
        if error.errno == errno.EPERM:
            cause = "this needs the capabilities CAP_NET_ADMIN and CAP_NET_RAW"
            hint = "run it as root, without the option 'user'; in a container, also grant both"
    sys.exit(f"supvisors-ip: cannot hold {arguments[0]}: {cause}. Hint: {hint}")


def _parse(text: str) -> _Address:
    hint = "give an unused address of the hosts' subnet, such as 192.0.2.50 or 2001:db8::50"
    try:
        address = ip_interface(text).ip
    except ValueError:
        raise AddressError("it is not an IP address", hint) from None
    if address.is_multicast or address.is_unspecified or address.is_loopback:
        raise AddressError("it is a multicast, loopback or wildcard address", hint)
    return address


def _check_not_a_host(address: _Address) -> None:
    """Raise `AddressError` if the cluster reaches one of its hosts at this address.

    An update rejects such an address, but a reboot or `supervisorctl update` loads it anyway. Names
    are not resolved, because a failover must not wait for DNS.
    """
    try:
        roster = _state_file("roster")
        owners = [e["name"] for e in roster if e["host"] == str(address) and not e.get("removed")]
    except (OSError, LookupError, TypeError, ValueError):
        return
    if owners:
        cause = f"it is the address of the host {owners[0]}"
        raise AddressError(cause, "choose an address that no host has permanently or by DHCP")


def _state_file(name: str) -> Any:
    """Return the records in one of the agent's files; see `storage/record_file.py`."""
    with open(f"{os.environ['SUPVISORS_STATE_DIR']}/{name}.json", "rb") as file:
        return json.load(file)[name]


def interfaces_for(address: str) -> set[str]:
    """Return the interfaces whose subnet contains an address; raise ValueError if it is invalid."""
    ip = ip_interface(address).ip
    return {socket.if_indextoname(i) for i, each, _ in configured_addresses() if ip in each.network}


def interface_indexes() -> dict[str, int]:
    """Return the index of each interface of this host, by name."""
    return {name: index for index, name in socket.if_nameindex()}


def _default_interface(address: _Address) -> str:
    found = interfaces_for(str(address))
    if len(found) != 1:
        cause = f"it is in the subnet of {' and '.join(sorted(found)) or 'no interface'}"
        raise AddressError(cause, "correct the address, or name the interface after it")
    return found.pop()


def _hold(address: _Address, interface: str) -> None:
    indexes = interface_indexes()
    if (index := indexes.get(interface)) is None:
        raise AddressError(f"there is no interface {interface}", f"use one of {', '.join(indexes)}")

    # An exception from a second signal would interrupt the removal, and handlers run out of order.
    signals, writer = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
    signal.set_wakeup_fd(writer)
    handled = [signal.SIGTERM, signal.SIGINT, signal.SIGQUIT]

    # Ansible sends the signal for a reload to each process of a group by name. In a terminal,
    # SIGHUP means that the session has ended.
    if "SUPERVISOR_ENABLED" in os.environ:
        for number in (signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2):
            signal.signal(number, signal.SIG_IGN)
        handled += [signal.SIGTSTP, signal.SIGCONT]
    else:
        handled.append(signal.SIGHUP)
    for number in handled:
        signal.signal(number, lambda *_: None)

    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as link:
        link.bind((interface, 0))
        link.setblocking(False)
        try:
            _serve(address, index, link, signals)
        finally:
            _remove(address, index)


def _serve(address: _Address, index: int, link: socket.socket, signals: int) -> None:
    """Hold the address until a stop signal, except between SIGTSTP and SIGCONT.

    The permit guard sends those when it suspends and continues the application.
    """
    carrier_due_s = 0.0  # a start does not wait, so that another host is tried soon
    while _renew_until_signal(address, index, link, signals, carrier_due_s) == signal.SIGTSTP:
        _remove(address, index)
        while (number := _next_signal(signals, None)) == signal.SIGTSTP:
            pass
        if number != signal.SIGCONT:
            return
        carrier_due_s = _now_s() + _CARRIER_WAIT_S


def _next_signal(signals: int, timeout_s: float | None) -> int:
    """Return the number of the next signal, or 0 after the timeout."""
    return os.read(signals, 1)[0] if select.select([signals], [], [], timeout_s)[0] else 0


def _remove(address: _Address, index: int) -> None:
    if _is_held(address, index):
        _change(_RTM_DELADDR, 0, address, index)


def _renew_until_signal(
    address: _Address, index: int, link: socket.socket, signals: int, carrier_due_s: float
) -> int:
    """Add and announce the address every second; return the first signal other than SIGCONT."""
    renewed_s = None
    while True:
        _check(address)
        if _has_carrier(index):
            carrier_due_s = _now_s() + _RENEWAL_S + _CARRIER_WAIT_S
        elif _now_s() >= carrier_due_s and not _is_application_paused():
            cause = f"{socket.if_indextoname(index)} is down or has no carrier"
            raise AddressError(cause, "check the cable and the output of 'ip link'")
        was_paused = renewed_s is not None and _now_s() >= renewed_s + _EARLIEST_EXPIRY_S
        if was_paused and not _is_held(address, index):  # another host may have taken over
            raise AddressError("it expired while this process was paused", "check the host's load")
        renewed_s = _now_s()
        _change(_RTM_NEWADDR, _CREATE_OR_REPLACE, address, index)
        with suppress(OSError):  # for example, the queue is full; the next one follows soon
            _announce(address, index, link)
        _notify()
        if (number := _next_signal(signals, _RENEWAL_S)) not in (0, signal.SIGCONT):
            return number


def _is_application_paused() -> bool:
    """Return whether `supvisors pause` applies, so that no other host would take the address.

    The address must then outlast the reboot of a switch. `plugin/recovery/run_files.py` describes
    the file, which is readable even while the agent is stopped.
    """
    try:
        namespec = "{SUPERVISOR_GROUP_NAME}:{SUPERVISOR_PROCESS_NAME}".format_map(os.environ)
        programs = _state_file("instructions")[0]["programs"]
        return any(each["namespec"] == namespec and each.get("is_paused") for each in programs)
    except (OSError, LookupError, TypeError, ValueError):
        return False


def _now_s() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def _notify() -> None:
    """Reset the sd_notify(3) watchdog, if the rules have one."""
    if path := os.environ.get("NOTIFY_SOCKET"):
        with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
            notify.sendto(b"READY=1\nWATCHDOG=1", socket.MSG_DONTWAIT, path)


def _check(address: _Address) -> None:
    """Raise `AddressError` if the address belongs to the host, or is reserved in its subnet."""
    for owner, each, is_floating in configured_addresses():
        if each.ip == address and not is_floating:
            cause = f"it is already configured on {socket.if_indextoname(owner)} of this host"
            raise AddressError(cause, "choose an address that no host has permanently or by DHCP")
        if each.network.num_addresses > 2 and address in (each.network[0], each.network[-1]):
            cause = f"it is the network or broadcast address of {each.network}"
            raise AddressError(cause, "choose an unused address between these two")


def _has_carrier(index: int) -> bool:
    (link,) = _netlink(_RTM_GETLINK, 0, struct.pack("4xI8x", index))
    return bool(struct.unpack_from("8xI", link)[0] & _IFF_RUNNING)


def _is_held(address: _Address, index: int) -> bool:
    return (index, ip_interface(address.packed), True) in configured_addresses()


def _announce(address: _Address, index: int, link: socket.socket) -> None:
    """Update the neighbours' caches with a gratuitous ARP request or a neighbour advertisement."""
    interface, _, _, hardware, mac = link.getsockname()
    if hardware != _ARPHRD_ETHER:
        return
    if address.version == 4:  # RFC 5227, section 2.3
        arp = struct.pack("!HHBBH", hardware, 0x800, 6, 4, 1) + mac + address.packed
        link.sendto(arp + bytes(6) + address.packed, (interface, 0x806, 0, 0, b"\xff" * 6))
        return
    with socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as icmp:
        icmp.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
        icmp.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_LOOP, 0)
        # RFC 4861, section 4.4, with the Override flag
        advertisement = struct.pack("!B3xB3x16sBB6s", 136, 0x20, address.packed, 2, 1, mac)
        icmp.sendto(advertisement, ("ff02::1", 0, 0, index))


def configured_addresses() -> Iterator[tuple[int, IPv4Interface | IPv6Interface, bool]]:
    """Yield the interface index of each address of this host, the address, and if it floats."""
    for message in _netlink(_RTM_GETADDR, _DUMP, bytes(8)):
        family, prefix, index = struct.unpack_from("BB2xI", message)
        if family in (socket.AF_INET, socket.AF_INET6):
            values = dict(_records(message[8:], "HH"))
            each = ip_interface((values.get(_IFA_LOCAL) or values[_IFA_ADDRESS], prefix))
            preferred_s, valid_s = struct.unpack_from("II", values[_IFA_CACHEINFO])
            is_short_lived = preferred_s == 0 and valid_s <= LIFETIME_S
            yield index, each, is_short_lived and prefix == each.max_prefixlen


def _change(kind: int, flags: int, address: _Address, index: int) -> None:
    family = socket.AF_INET if address.version == 4 else socket.AF_INET6
    # Duplicate address detection would take a second, and fail if the old holder is still there.
    body = struct.pack("BBBxI", family, address.max_prefixlen, _IFA_F_NODAD, index)
    for key in (_IFA_LOCAL, _IFA_ADDRESS):  # with both, a removal must match the prefix length too
        body += struct.pack("HH", 4 + len(address.packed), key) + address.packed
    _netlink(kind, flags, body + struct.pack("HHII8x", 20, _IFA_CACHEINFO, 0, LIFETIME_S))


def _netlink(kind: int, flags: int, body: bytes) -> list[bytes]:
    """Send a request to the kernel, and return the messages of its response or raise `OSError`."""
    messages: list[bytes] = []
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as kernel:
        kernel.send(struct.pack("IHH8x", 16 + len(body), kind, flags | _REQUEST_WITH_ACK) + body)
        while True:
            for found, message in _records(kernel.recv(65536), "IH10x"):
                if found in (_NLMSG_ERROR, _NLMSG_DONE):
                    if code := -struct.unpack_from("i", message)[0]:
                        raise OSError(code, os.strerror(code))
                    return messages
                messages.append(message)


def _records(data: bytes, header: str) -> Iterator[tuple[int, bytes]]:
    """Yield the type and the payload of each netlink message or attribute."""
    while data:
        length, kind = struct.unpack_from(header, data)
        yield kind, data[struct.calcsize(header) : length]
        data = data[(length + 3) & ~3 :]


if __name__ == "__main__":
    main()
