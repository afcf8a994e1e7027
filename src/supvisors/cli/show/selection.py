"""A part of a status: of some names, on some addresses, or what is not as it should be.

Invariants: the part has the same keys as the whole; a warning that names nobody is everybody's.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Any, Final

from supvisors.cli.remote.names import (
    as_namespec,
    check_names,
    concerns,
    is_named,
    namespec_of,
    plan_concerns,
)
from supvisors.cli.show.tables import Body

_FAILED: Final = frozenset({"FATAL", "BACKOFF"})


def select(
    found: Body, names: Sequence[str], addresses: Collection[str], *, failed: bool
) -> dict[str, Any]:
    """Return the part of a status that is asked for.

    Args:
        found: as `supvisors.get_status` gives it.
        names: of applications, processes or addresses; all, when there is none.
        addresses: only what is there; everywhere, when there is none.
        failed: only what is not as it should be.

    Raises:
        CommandError: something has a name that nobody knows.
    """
    check_names(found, either=names, hosts=addresses)
    part = dict(found)
    if names:
        _keep(
            part,
            lambda name: name in names,
            lambda name: f"{name}:*" in map(as_namespec, names),
            lambda name, places: any(concerns(each, name) or each in places for each in names),
        )
        part["plans"] = [p for p in part["plans"] if any(plan_concerns(n, p) for n in names)]
    if addresses:
        there = {namespec_of(p) for p in part["processes"] if set(addresses) & {*p["addresses"]}}
        groups = {name.partition(":")[0] for name in there}
        _keep(part, addresses.__contains__, groups.__contains__, lambda name, _: name in there)
    if names or addresses:
        part["warnings"] = _warnings(found, {*names, *addresses})
    if failed:
        _keep_failed(part)
    kept = set(map(namespec_of, part["processes"]))
    part["copies"] = {name: each for name, each in found["copies"].items() if name in kept}
    return part


def _keep(
    part: dict[str, Any],
    address: Callable[[str], bool],
    application: Callable[[str], bool],
    process: Callable[[str, Collection[str]], bool],
) -> None:
    """Keep the bodies of which these say so."""
    part["addresses"] = [b for b in part["addresses"] if address(b["address_name"])]
    part["applications"] = [b for b in part["applications"] if application(b["application_name"])]
    part["processes"] = [b for b in part["processes"] if process(namespec_of(b), b["addresses"])]


def _keep_failed(part: dict[str, Any]) -> None:
    """Keep what has failed, or has a warning."""
    # a warning of a process begins with its name, and says of an address only where that was
    warned = {warning.partition(" ")[0] for warning in part["warnings"]}
    others = [warning for warning in part["warnings"] if ":" not in warning.partition(" ")[0]]
    part["addresses"] = [
        body
        for body in part["addresses"]
        if body["statename"] != "RUNNING" or is_named(body["address_name"], others)
    ]
    part["applications"] = [
        body for body in part["applications"] if body["major_failure"] or body["minor_failure"]
    ]
    part["processes"] = [
        body
        for body in part["processes"]
        if body["statename"] in _FAILED or not body["expected_exit"] or namespec_of(body) in warned
    ]
    part["plans"] = []


def _warnings(found: Body, wanted: Iterable[str]) -> list[str]:
    """Return the warnings that name one of those, or nobody."""
    everybody = [body["address_name"] for body in found["addresses"]]
    everybody += [body["application_name"] for body in found["applications"]]
    subjects = [as_namespec(name).removesuffix(":*") for name in wanted]
    return [
        warning
        for warning in found["warnings"]
        if any(is_named(name, [warning]) for name in subjects)
        or not any(is_named(name, [warning]) for name in everybody)
    ]
