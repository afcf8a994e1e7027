"""Formats the standbys of an application in one line."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from supvisors.api.results import StandbysBody

#: `status` names at most this many ready hosts, and as many others.
BRIEF_HOSTS_MAX: Final = 3


def ready_text(body: StandbysBody, hosts_max: int = BRIEF_HOSTS_MAX) -> str:
    """Return the ready standbys, such as "beta, gamma", "12 hosts" or "none"."""
    if body["ready_count"] > min(hosts_max, len(body["ready"])):
        return f"{body['ready_count']} hosts"
    return ", ".join(body["ready"]) or "none"


def others_text(body: StandbysBody, hosts_max: int = BRIEF_HOSTS_MAX) -> str:
    """Return why the other hosts are no standbys, such as "delta is drained", or ''."""
    reasons = [f"{each['address']} {each['text']}" for each in body["others"][:hosts_max]]
    if more := body["other_count"] - len(reasons):
        reasons.append(f"{more} more")
    return "; ".join(reasons)
