"""Filters the result of `get_status` by name, by host or by failure.

The filtered status has the same keys as the full one. A warning without a subject applies to the
whole cluster and passes every filter.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from itertools import compress
from typing import TYPE_CHECKING, Final

from supvisors.cli.remote.names import (
    as_namespec,
    check_names,
    matches_name,
    namespec_of,
    plan_involves,
)
from supvisors.cli.show.health import FAILED_HEALTH_NAMES

if TYPE_CHECKING:
    from supvisors.api.results import ClusterProblemBody, StatusBody

_FAILED: Final = frozenset({"FATAL", "BACKOFF"})
_FAILED_LEVELS: Final = frozenset({"Degraded", "Down"})


def select(
    status: StatusBody, names: Sequence[str], addresses: Collection[str], *, failed: bool
) -> StatusBody:
    """Return the part of a status that matches the filters.

    Args:
        status: the result of `supvisors.get_status`.
        names: the applications, processes or hosts to keep. Empty means all.
        addresses: keep only these hosts and what runs on them. Empty means all.
        failed: keep only the entries that have failed or have a warning.

    Raises:
        CommandError: a name is unknown.
    """
    check_names(status, either=names, hosts=addresses)
    part = status.copy()
    if names:
        _filter(
            part,
            lambda name: name in names,
            lambda name: f"{name}:*" in map(as_namespec, names),
            lambda name, hosts: any(matches_name(each, name) or each in hosts for each in names),
        )
        part["plans"] = [p for p in part["plans"] if any(plan_involves(n, p) for n in names)]
    if addresses:
        on_hosts = {namespec_of(p) for p in part["processes"] if set(addresses) & {*p["addresses"]}}
        groups = {name.partition(":")[0] for name in on_hosts}
        _filter(part, addresses.__contains__, groups.__contains__, lambda name, _: name in on_hosts)
    if names or addresses:
        selected = {*names, *addresses}
        part["problems"] = [each for each in status["problems"] if _concerns(each, selected)]
        _filter_warnings(part, selected)
    if failed:
        _filter_failed(part)
    shown = {body["application_name"] for body in part["applications"]}
    levels = status["application_health"].items()
    part["application_health"] = {name: level for name, level in levels if name in shown}
    counts = status["application_copies"].items()
    part["application_copies"] = {name: each for name, each in counts if name in shown}
    kept = set(map(namespec_of, part["processes"]))
    part["copies"] = {name: each for name, each in status["copies"].items() if name in kept}
    part["health"] = [each for each in status["health"] if namespec_of(each) in kept]
    return part


def _filter(
    part: StatusBody,
    address: Callable[[str], bool],
    application: Callable[[str], bool],
    process: Callable[[str, Collection[str]], bool],
) -> None:
    """Remove the hosts, applications and processes for which the predicate is false."""
    part["addresses"] = [b for b in part["addresses"] if address(b["address_name"])]
    part["applications"] = [b for b in part["applications"] if application(b["application_name"])]
    part["processes"] = [b for b in part["processes"] if process(namespec_of(b), b["addresses"])]


def _filter_failed(part: StatusBody) -> None:
    """Reduce a status to the hosts and programs that have failed or have a warning.

    The starts and stops in progress (`plans`) are removed too.
    """
    warned = {each["subject"] for each in part["warning_details"]}
    # A member that cannot reach a director has the health, but no warnings about processes.
    warned |= {
        f"process:{namespec_of(b)}" for b in part["health"] if b["statename"] in FAILED_HEALTH_NAMES
    }
    part["addresses"] = [
        body
        for body in part["addresses"]
        if body["statename"] != "RUNNING" or f"host:{body['address_name']}" in warned
    ]
    part["applications"] = [
        body
        for body in part["applications"]
        if body["major_failure"]
        or body["minor_failure"]
        or part["application_health"].get(body["application_name"]) in _FAILED_LEVELS
    ]
    part["processes"] = [
        body
        for body in part["processes"]
        if body["statename"] in _FAILED
        or not body["expected_exit"]
        or f"process:{namespec_of(body)}" in warned
    ]
    part["plans"] = []


def _concerns(problem: ClusterProblemBody, selected: Collection[str]) -> bool:
    """Return whether a problem involves a selected name, or has no subject."""
    subject = problem["subject"].partition(":")[2]
    processes = problem["processes"]
    names = {subject, *(each["address"] for each in processes)}
    namespecs = [each["namespec"] for each in processes]
    return not subject or any(
        name in names or any(matches_name(name, each) for each in namespecs) for name in selected
    )


def _filter_warnings(part: StatusBody, selected: Collection[str]) -> None:
    """Keep the warnings about the cluster, a selected name, or a remaining process or problem."""
    related = {"", *(f"process:{namespec_of(each)}" for each in part["processes"])}
    for problem in part["problems"]:
        related.add(problem["subject"])
        if problem["subject"].partition(":")[2] in selected:
            related.update(f"process:{each['namespec']}" for each in problem["processes"])

    def is_kept(subject: str) -> bool:
        about = as_namespec(subject.partition(":")[2])
        return subject in related or any(matches_name(name, about) for name in selected)

    kept = [is_kept(each["subject"]) for each in part["warning_details"]]
    part["warnings"] = list(compress(part["warnings"], kept))
    part["warning_details"] = list(compress(part["warning_details"], kept))
