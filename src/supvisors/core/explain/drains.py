"""The warnings that a drain has failed, or that drains have left no host for programs."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

from supvisors.core.reconciler.model import Host, SlotOutcome
from supvisors.core.reconciler.returns import has_returned
from supvisors.domain.model import application_of
from supvisors.domain.name_lists import listed
from supvisors.domain.notice import Notice


def drain_warnings(
    drained: Sequence[str],
    running: Iterable[str],
    hosts: Mapping[str, Host],
    outcomes_of: Callable[[str], Iterable[SlotOutcome]],
) -> Iterator[Notice]:
    """Yield the warnings about some drained hosts. `running` has the hosts that are RUNNING."""
    if not drained:
        return  # the usual case must not cost a pass over a thousand hosts

    up = set(running)
    if up and up.issubset(drained):
        yield Notice(
            "all_hosts_drained",
            "every running host is drained, so no managed program can start or fail over",
            "run 'supvisors undrain HOST' for a host that may run programs",
        )

    # Programs have returned to a drained host. Only the operator who ran the drain has seen its
    # error, and a colleague may reboot the host.
    for name in (each for each in drained if each in hosts):
        slots = (outcome.slot for outcome in outcomes_of(name) if outcome.slot.live_runs)
        returned = [slot for slot in slots if slot.run and slot.run.address == name]
        names = {application_of(s.namespec) for s in returned if has_returned(s, hosts[name])}
        if names:
            yield Notice(
                "drain_failed",
                f"{name} is drained, but runs {listed(sorted(names))} again after a failed move",
                f"do not switch {name} off; repair the other hosts, and undrain and drain it again",
                subject=f"host:{name}",
            )
