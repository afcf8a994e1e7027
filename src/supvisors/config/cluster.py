"""Parses the options `cluster` and `cluster_name`."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final
from urllib.parse import urlsplit

from supvisors.domain.model import Topology

NATS_PORT: Final = 4222
SCHEMES: Final = ("nats", "tls")
_HOST: Final = re.compile(r"[\w.-]+|[0-9a-f:.]+")


@dataclass(frozen=True, slots=True)
class ClusterOption:
    """The value of `cluster`.

    Attributes:
        servers: the NATS servers, each as `scheme://host:port`; empty except in NATS mode.
    """

    topology: Topology = Topology.MESH
    servers: tuple[str, ...] = ()


MESH: Final = ClusterOption()
CLUSTER_NAME: Final = "supvisors"


def read_cluster(text: str) -> ClusterOption:
    """Parse `mesh`, `star` or a comma-separated list of NATS server URLs.

    Raises:
        ValueError: the text is invalid; the message gives the reason.
    """
    if text.lower() in (Topology.MESH, Topology.STAR):
        return ClusterOption(Topology(text.lower()))
    servers = tuple(dict.fromkeys(_server(each.strip()) for each in text.split(",")))
    if len({server.partition(":")[0] for server in servers}) > 1:
        raise ValueError("tls:// and nats:// servers cannot be mixed")
    return ClusterOption(Topology.NATS, servers)


def _server(text: str) -> str:
    scheme, has_scheme, _ = text.partition("://")
    if not has_scheme or scheme.lower() not in SCHEMES:
        raise ValueError(
            f"unknown URL scheme {scheme[:20]!r}"
            if has_scheme
            else "not mesh, star or a server URL"
        )
    try:
        parts = urlsplit(text)
        host = parts.hostname or ""
        port = NATS_PORT if parts.port is None else parts.port
    except ValueError:
        raise ValueError("a server URL has an invalid host or port") from None
    if "@" in parts.netloc:
        raise ValueError(
            "a server URL contains a user name, which status output would reveal; use "
            "cluster_credentials instead"
        )
    if not _HOST.fullmatch(host) or not port or parts.path.strip("/") or parts.query:
        raise ValueError("a server URL is not of the form scheme://host:port")
    return f"{parts.scheme}://[{host}]:{port}" if ":" in host else f"{parts.scheme}://{host}:{port}"


def read_cluster_name(text: str) -> str:
    """Return a cluster name, after checking that NATS subjects and stream names can contain it.

    Raises:
        ValueError: the name is invalid.
    """
    if not re.fullmatch(r"[a-z0-9_-]{1,32}", text):
        raise ValueError("the name is too long or contains invalid characters")
    return text
