"""The warning that drains have left no host for programs."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator

from supvisors.core.view import Intent
from supvisors.domain.notice import Notice


def drain_warnings(intents: Iterable[Intent], running: Collection[str]) -> Iterator[Notice]:
    """Yield a warning if all the hosts that are RUNNING are drained."""
    drained = {each.name for each in intents if each.wanted == "drained"}
    if running and drained.issuperset(running):
        yield Notice(
            "all_hosts_drained",
            "every running host is drained, so no managed program can start or fail over",
            "run 'supvisors undrain HOST' for a host that may run programs",
        )
