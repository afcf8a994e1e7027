"""Parses `address_list` and finds the entry of the local host.

Host names are compared as written and never resolved, so that DNS cannot delay the parsing or
change the meaning of a configuration (docs/internals/semantics.md, section 10).
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass

#: `name`, `name:port`, `<name>host`, `<name>host:port`; an IPv6 host in brackets.
_ENTRY = re.compile(r"(?:<(?P<name>[^<>]*)>)?(?P<host>\[[^\[\]]*\]|[^:\[\]<>]*)(?::(?P<port>.*))?")
_NAME = re.compile(r"\w[\w.-]*")
_DIGITS_AND_DOTS = re.compile(r"[0-9.]+")
#: The default value of supervisord's `identifier` option.
UNNAMED = "supervisor"


@dataclass(frozen=True, slots=True)
class AddressEntry:
    """One entry of `address_list`.

    Attributes:
        name: the name used in events: the `<name>` part if there is one, otherwise the host.
        host: a host name in lower case, or an IP address in its shortest form without brackets.
        port: the host's internal port, or None to use `internal_port`.
    """

    name: str
    host: str
    port: int | None = None

    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        name = f"<{self.name}>" if self.name.lower() != self.host else ""
        return f"{name}{host}" + (f":{self.port}" if self.port else "")

    @property
    def as_option(self) -> str:
        """The text that is parsed as exactly this entry. Unlike `str()`, it keeps a name's case."""
        text = str(self)
        return text if self.name == self.host or text.startswith("<") else f"<{self.name}>{text}"


@dataclass(frozen=True, slots=True)
class HostFacts:
    """The names and IP addresses of the local host.

    Attributes:
        names: host names in lower case, the primary one first.
        addresses: the IP addresses of its interfaces, in their shortest form.
    """

    names: tuple[str, ...]
    addresses: tuple[str, ...]

    def has(self, host: str) -> bool:
        """Return whether `host`, in the form of `AddressEntry.host`, is the local host.

        On Linux this includes all of 127.0.0.0/8.
        """
        return host in self.names or host in self.addresses or is_loopback(host)

    def __str__(self) -> str:
        return ", ".join((*self.names, *self.addresses))


def is_name(text: str) -> bool:
    """Return whether `text` is a valid name for an entry."""
    return _NAME.fullmatch(text) is not None


def is_loopback(host: str) -> bool:
    """Return whether `host` is a loopback IP address."""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


def leaves_loopback(entry: AddressEntry) -> bool:
    """Return whether an entry is reached over a network, in which case agents need keys."""
    return not (entry.host == "localhost" or is_loopback(entry.host))


def parse_address_list(
    value: str, read_port: Callable[[str], int]
) -> tuple[tuple[AddressEntry, ...], list[str]]:
    """Return the valid entries of `value`, and a message for each error.

    Args:
        value: comma-separated entries.
        read_port: parses a port, or raises `ValueError` with the reason.
    """
    entries: list[AddressEntry] = []
    problems: list[str] = []
    for number, text in enumerate(value.split(","), start=1):
        try:
            entries.append(_entry(text.strip(), read_port))
        except ValueError as error:
            problems.append(f"entry {number} ({text.strip()!r}) {error}")
    return tuple(entries), problems + _duplicates(entries)


def find_local(
    entries: Sequence[AddressEntry], identifier: str, internal_port: int, host: HostFacts
) -> tuple[AddressEntry, ...]:
    """Return the entries that match the local host. A valid list has exactly one.

    An entry whose name is supervisord's `identifier` takes precedence. Otherwise an entry matches
    if it has `internal_port` and one of this host's names or IP addresses.
    """
    named = tuple(entry for entry in entries if entry.name == identifier)
    if named:
        return named
    return tuple(
        entry
        for entry in entries
        if (entry.port or internal_port) == internal_port and host.has(entry.host)
    )


def _entry(text: str, read_port: Callable[[str], int]) -> AddressEntry:
    if not text:
        raise ValueError("is empty")
    if text.count(":") > 1 and "[" not in text:
        raise ValueError("has an IPv6 address without brackets")
    match = _ENTRY.fullmatch(text)
    if match is None:
        raise ValueError("is not of the form name, name:port, <name>host:port or [IPv6]:port")
    host = _host(match["host"])
    name = match["name"]
    if name is None:
        name = host if ":" in host else match["host"]
    elif not _NAME.fullmatch(name):
        raise ValueError(
            f"has the invalid name {name!r} (only letters, digits, '.', '_' and '-' are allowed)"
        )
    if match["port"] is None:
        return AddressEntry(name, host)
    try:
        return AddressEntry(name, host, read_port(match["port"]))
    except ValueError as error:
        raise ValueError(f"has a port that is {error}") from error


def _host(text: str) -> str:
    if text.startswith("["):
        try:
            return ipaddress.IPv6Address(text[1:-1]).compressed
        except ValueError:
            raise ValueError(f"has an invalid IPv6 address: {text}") from None
    if _DIGITS_AND_DOTS.fullmatch(text):
        try:
            return str(ipaddress.IPv4Address(text))
        except ValueError:
            raise ValueError(f"has an invalid IPv4 address: {text}") from None
    if not _NAME.fullmatch(text):
        raise ValueError(f"has an invalid host name or IP address: {text!r}")
    return text.lower()


def _duplicates(entries: Sequence[AddressEntry]) -> list[str]:
    problems = []
    names: set[str] = set()
    endpoints: set[tuple[str, int | None]] = set()
    for entry in entries:
        if entry.name in names:
            problems.append(f"two entries are named {entry.name}")
        elif (entry.host, entry.port) in endpoints:
            problems.append(f"two entries have the same host and port: {entry}")
        names.add(entry.name)
        endpoints.add((entry.host, entry.port))
    return problems
