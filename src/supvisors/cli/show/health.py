"""Formats the health of a process with its state, and the standbys of an application.

States are given by name, because `supvisors status` starts faster without `supvisors.domain.model`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Final

from rich.text import Text

from supvisors.cli.show.console import BAD, BUSY

if TYPE_CHECKING:
    from supvisors.api.results import CopyCountsBody, StandbysBody

#: The names of `model.FAILED_HEALTH`, the most serious first.
FAILED_HEALTH_NAMES: Final = ("UNHEALTHY", "LATE")
#: `status` names at most this many ready standbys, and as many other hosts.
BRIEF_HOSTS_MAX: Final = 3


def is_health_shown(statename: str, health: str) -> bool:
    """Return whether a health adds information to a process state.

    WAITING is shown only next to RUNNING, because a process that is STARTING is never ready.
    """
    return health in FAILED_HEALTH_NAMES or (statename, health) == ("RUNNING", "WAITING")


def least_healthy_host(statename: str, health_by_host: Mapping[str, str]) -> str:
    """Return the host whose health is shown next to a process state, or '' if none is shown."""
    shown = (host for host, health in health_by_host.items() if is_health_shown(statename, health))
    order = (*FAILED_HEALTH_NAMES, "WAITING")
    return min(shown, key=lambda host: order.index(health_by_host[host]), default="")


def health_text(statename: str, health: str) -> Text:
    """Return a process state followed by the health in parentheses, in the colour of the health."""
    return Text(f"{statename} ({health.lower()})", BAD if health in FAILED_HEALTH_NAMES else BUSY)


def suspended_text(statename: str) -> Text:
    """Return the state of a process that its host has suspended."""
    return Text(f"{statename} (suspended)", BAD)


def last_known_text(statename: str) -> Text:
    """Return the state of a process whose host does not respond."""
    return Text(f"{statename} (last known)", BUSY)


def copies_text(copies: CopyCountsBody | None) -> Text:
    """Format the agent's count of running and expected copies; None means that it is unknown."""
    if not copies:
        return Text()
    running = copies["running"]
    if "expected" not in copies:
        return Text(str(running))
    return Text(f"{running}/{copies['expected']}", "" if running == copies["expected"] else BUSY)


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
