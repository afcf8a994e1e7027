"""Finds the environment files that an update changes, and the hosts that have not received them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Mapping

from supvisors.api.results import RereadBody
from supvisors.core.protocol.records import NAMES_STORED_MAX, Rotation
from supvisors.domain.model import application_of


def rotations_in(bodies: Mapping[str, RereadBody], running: Collection[str]) -> list[Rotation]:
    """Return a record for each group whose programs get other values from a file.

    Files may differ between hosts on purpose. So a host is stale only if its file has neither
    changed too, nor has the new values already, as after a reboot.

    Args:
        running: the groups that have a running process. A change on their standbys alone is none.
    """
    new_digests: defaultdict[str, defaultdict[str, set[str]]] = defaultdict(
        lambda: defaultdict(set)
    )
    for body in bodies.values():
        restarted = set(map(application_of, (*body["restarts"], *body.get("awaits", ()))))
        for group, headers in body.get("rotated", {}).items():
            if group in body["definitions"] and (group in restarted or group not in running):
                for header in headers:
                    new_digests[group][header].add(_digest(body, group, header))

    rotations = []
    for group, by_header in sorted(new_digests.items()):
        stale = [host for host, body in bodies.items() if _is_stale(body, group, by_header)]
        rotations.append(Rotation(group, tuple(stale[:NAMES_STORED_MAX])))
    return rotations


def _is_stale(body: RereadBody, group: str, new_digests: Mapping[str, Collection[str]]) -> bool:
    unchanged = new_digests.keys() - body.get("rotated", {}).get(group, ())

    # A file that is missing or invalid has no digest, and makes its host unfit.
    return any(_digest(body, group, each) not in ("", *new_digests[each]) for each in unchanged)


def _digest(body: RereadBody, group: str, header: str) -> str:
    return body.get("environments", {}).get(group, {}).get(header, "")
