"""Identifies this machine, so that the other hosts can distinguish it from its clones."""

from __future__ import annotations

import hashlib
import ipaddress
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import Final
from urllib.parse import urlsplit

from supvisors.bus.endpoint import Resolver, literal
from supvisors.config import Settings
from supvisors.core.protocol.records import Machine
from supvisors.daemon.host_facts import host_facts, mac_address, reachable_address, source_address

#: The number of NATS servers and other hosts whose routes are considered.
DESTINATIONS_MAX: Final = 4


class OwnMachine:
    """Finds the IP address at which the other hosts reach this one. Requires a running event loop.

    Args:
        probe_secret: of the local supervisord. It changes only when supervisord starts without
            taking over the programs of its predecessor.
    """

    def __init__(self, probe_secret: str, settings: Settings) -> None:
        self._run = hashlib.sha256(f"run {probe_secret}".encode()).hexdigest()[:16]
        self._resolver = Resolver()
        #: the IP addresses of each destination; a name that is being resolved has none yet
        self._resolved: dict[str, Sequence[str]] = {}
        self._ip = ""
        self._hardware = ""
        self.describe(settings)  # starts the name lookups, so that the first tick has the results

    def describe(self, settings: Settings) -> Machine:
        """Return this machine's identity, with its current IP address, port and MAC address.

        If no IP address is found, for example without a network, the previous address is used.
        """
        ip = self._listed_ip(settings) or self._routed_ip(settings) or self._ip
        if ip != self._ip:
            self._ip = ip
            self._hardware = mac_address(ip)
        return Machine(self._run, ip, settings.internal_port, self._hardware)

    def _listed_ip(self, settings: Settings) -> str:
        """Return this host's IP address from `address_list` if this machine has it, or else ''.

        A clone of the machine has the same configuration, but not that IP address.
        """
        ip = literal(settings.local.host)
        return ip if ip is not None and (ip == self._ip or host_facts().has(ip)) else ""

    def _routed_ip(self, settings: Settings) -> str:
        """Return the source address of the route to the rest of the cluster, or '' without one."""
        servers = [urlsplit(server).hostname or "" for server in settings.servers]
        peers = (entry.host for entry in settings.known if entry.name != settings.local.name)
        has_local_destination = False
        for host in islice((*servers, *islice(peers, DESTINATIONS_MAX)), DESTINATIONS_MAX):
            for destination in self._resolve(host):
                with suppress(OSError):
                    ip = source_address(destination)
                    if not ipaddress.ip_address(ip).is_loopback:
                        return ip
                    has_local_destination = True
        return reachable_address() if has_local_destination else ""

    def _resolve(self, host: str) -> Sequence[str]:
        if (ip := literal(host)) is not None:
            return (ip,)
        if host not in self._resolved:
            self._resolved[host] = ()
            self._resolver.find(host, partial(self._on_resolved, host))
        return self._resolved.get(host, ())

    def _on_resolved(self, host: str, result: Sequence[str] | OSError) -> None:
        if not isinstance(result, OSError):
            self._resolved[host] = result
        elif not self._ip:  # retry only if no other destination has given an IP address
            del self._resolved[host]
