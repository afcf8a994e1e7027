"""The warning that drains have left no host for programs."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from supvisors.core.view import Intent
from supvisors.domain.notice import Notice


def drain_warnings(intents: Iterable[Intent], running: Iterable[str]) -> Iterator[Notice]:
    """Yield a warning if all the hosts that are RUNNING are drained."""
    drained = {each.name for each in intents if each.wanted == "drained"}
    if not drained:
        return  # the usual case must not cost a pass over a thousand hosts

    hosts = set(running)
    if hosts and hosts <= drained:
        yield Notice(
            "all_hosts_drained",
            "every running host is drained, so no managed program can start or fail over",
            "run 'supvisors undrain HOST' for a host that may run programs",
        )
