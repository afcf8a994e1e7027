"""Parses the options of the HTTP server: those of `[supvisors]` that start with `http_`.

The server may listen on an address other than loopback only with TLS, its own or that of a proxy.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from supvisors.config.locate import Where
from supvisors.config.problem import ConfigError
from supvisors.config.reading import SectionReader
from supvisors.config.table import (
    BOOLEAN,
    BUS_PORT_OFFSETS,
    HTTP_PREFIX,
    OPTIONS,
    Option,
    OptionKind,
    one_of,
    path_kind,
    port_kind,
    read_names,
)

LOOPBACK: Final = "127.0.0.1"


@dataclass(frozen=True, slots=True)
class HttpSettings:
    """The HTTP options without their prefix, with defaults filled in.

    Attributes:
        port: None if the HTTP server is disabled.
        path: the URL prefix at the reverse proxy, such as `/supvisors`, or ''.
        anonymous: loopback clients get the role `watch` without a token. False behind a proxy.
        own_names: the names of this machine, which are accepted in addition to `names`.
    """

    port: int | None
    host: str
    certificate: str | None
    key: str | None
    proxy: bool
    names: tuple[str, ...]
    path: str
    anonymous: bool
    user: str | None = None
    own_names: tuple[str, ...] = ()

    @property
    def url(self) -> str:
        """The origin at which a browser finds the HTTP server, without `path`."""
        if self.proxy and self.names:
            return f"https://{_in_url(self.names[0])}"
        is_everywhere = ipaddress.ip_address(self.host).is_unspecified
        host = LOOPBACK if is_everywhere else self.host
        if self.certificate is None:
            return f"http://{_in_url(host)}:{self.port}"
        names = self.names or (self.own_names if is_everywhere else ())
        return f"https://{_in_url(names[0] if names else host)}:{self.port}"


def _in_url(host: str) -> str:
    return f"[{host}]" if ":" in host else host


def _read_host(text: str) -> str:
    try:
        return str(ipaddress.ip_address(text))
    except ValueError:
        raise ValueError("not an IP address") from None


def _read_host_names(text: str) -> tuple[str, ...]:
    names = read_names(text.lower())
    for name in names:
        if not re.fullmatch(r"[a-z0-9_.-]+|[0-9a-f]*(:[0-9a-f]*){2,7}", name):
            raise ValueError(f"'{name}' is not a valid host name")
    return names


def _read_url_path(text: str) -> str:
    if not re.fullmatch(r"(/[A-Za-z0-9_~-][A-Za-z0-9_.~-]*)+/?|/", text):
        raise ValueError("not a valid URL path")
    return text.rstrip("/")


_PATH = OptionKind(_read_url_path, "a URL path made of letters, digits and _.~-", "/supvisors")
_HOST = OptionKind(
    _read_host, "one IP address of this host, or 0.0.0.0 for all addresses", "192.0.2.1"
)
_NAMES = OptionKind(
    _read_host_names, "host names without scheme and port, separated by commas", "ops.example.org"
)
_ANONYMOUS = one_of({"watch": True, "none": False}, "watch")

HTTP_OPTIONS: Final = (
    Option(
        "http_port",
        port_kind(65080),
        None,
        "Port of the HTTP server, which runs only if this option is set.",
        details="See [Enable the server](web-ui.md#enable-the-server).",
    ),
    Option(
        "http_host",
        _HOST,
        LOOPBACK,
        "IP address on which the HTTP server listens.",
        details="An address other than loopback requires TLS or `http_proxy`.",
    ),
    Option(
        "http_certificate",
        path_kind("server.crt"),
        None,
        "PEM file with the TLS certificate and its chain.",
        details="Requires `http_key`.",
    ),
    Option(
        "http_key",
        path_kind("server.key"),
        None,
        "PEM file with the private key for http_certificate.",
        details="The key must be readable only by the agent's user.",
    ),
    Option(
        "http_proxy",
        BOOLEAN,
        False,
        "Whether a reverse proxy handles TLS.",
        details="If true, every client needs a token.",
    ),
    Option(
        "http_names",
        _NAMES,
        (),
        "Host names that clients use to reach the server.",
        details=(
            "The host's own name is always accepted. "
            "A request with another `Host` header gets status 421, except for [health "
            "checks](monitoring.md#routes-for-load-balancers)."
        ),
    ),
    Option(
        "http_path",
        _PATH,
        "",
        "URL prefix under which a reverse proxy serves the HTTP server, such as `/supvisors`.",
        details=(
            "The prefix is used in [sign-in links](web-ui.md#serve-under-a-sub-path), and "
            "requires `http_proxy` and `http_names`."
        ),
    ),
    Option(
        "http_anonymous",
        _ANONYMOUS,
        False,
        "Role of a loopback client without a token.",
        default_text="none",
        details=(
            "With `watch`, every user of the host can read the cluster's state and history. So can "
            "every client of a reverse proxy that adds no headers, unless `http_proxy` is set."
        ),
    ),
    Option(
        "http_user",
        OptionKind(str, "the name of a user on this host", "nobody"),
        None,
        "User to which the HTTP server changes if it is started as root.",
        details="See [The server's user](web-ui.md#the-servers-user).",
    ),
)


def parse_http(
    options: Mapping[str, str], expansion_errors: Mapping[str, str], where: Where
) -> HttpSettings:
    """Parse the settings of the HTTP server. See `SectionReader` for the arguments.

    Raises:
        ConfigError: with all errors in the HTTP options.
    """
    ours = {name: value for name, value in options.items() if name.startswith(HTTP_PREFIX)}
    reader = SectionReader(HTTP_OPTIONS, ours, expansion_errors, where)
    values = {name.removeprefix(HTTP_PREFIX): value for name, value in reader.values().items()}
    values["anonymous"] &= not values["proxy"]
    settings = HttpSettings(**values)
    for one, other in (("http_certificate", "http_key"), ("http_key", "http_certificate")):
        if one in ours and other not in ours:
            reader.add_error(one, f"TLS also requires {other}", f"Add {other}, or remove {one}")
    if settings.port in _agent_ports(options, where):
        reader.add_error(
            "http_port",
            "this port is already used by the agent (see event_port and internal_port)",
            "Choose another port, for example 65080",
        )
    if settings.path and not (settings.proxy and settings.names):
        problem = "this option applies only behind a reverse proxy"
        reader.add_error(
            "http_path", problem, "Set http_proxy = true and http_names, or remove http_path"
        )
    is_private = settings.proxy or "http_certificate" in ours
    if not is_private and not ipaddress.ip_address(settings.host).is_loopback:
        reader.add_error(
            "http_host",
            "listening on this address without TLS would send tokens over the network unencrypted",
            "Set http_certificate and http_key, or set http_proxy = true if a reverse proxy "
            "provides TLS",
        )
    if reader.problems:
        raise ConfigError(reader.sorted_problems())
    return settings


def _agent_ports(options: Mapping[str, str], where: Where) -> set[int]:
    """Return the agents' ports, which the HTTP server could occupy if it started first."""
    values = SectionReader(OPTIONS, options, {}, where).values()
    base_ports = {entry.port or values["internal_port"] for entry in values["addresses"] or ()}
    return {
        values["event_port"],
        *(port + each for port in base_ports for each in BUS_PORT_OFFSETS),
    }
