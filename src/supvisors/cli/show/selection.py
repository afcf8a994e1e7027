"""Filters the result of `get_status` by name, by host or by failure.

The filtered status has the same keys as the full one. A warning without a subject applies to the
whole cluster and passes every filter.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from itertools import compress
from typing import TYPE_CHECKING, Final, TypeVar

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

T = TypeVar("T")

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
        _filter_by_names(part, names)
    if addresses:
        _filter_by_hosts(part, addresses)
    if names or addresses:
        selected = {*names, *addresses}
        part["problems"] = [each for each in status["problems"] if _concerns(each, selected)]
        _filter_warnings(part, selected)
    if failed:
        _filter_failed(part)

    _remove_unused_details(part)
    return part


def _filter_by_names(part: StatusBody, names: Sequence[str]) -> None:
    """Keep the named hosts, applications and processes, and the plans that involve them."""
    _filter(
        part,
        address=lambda name: name in names,
        application=lambda name: f"{name}:*" in map(as_namespec, names),
        process=lambda name, hosts: any(
            matches_name(each, name) or each in hosts for each in names
        ),
    )
    part["plans"] = [
        plan for plan in part["plans"] if any(plan_involves(name, plan) for name in names)
    ]


def _filter_by_hosts(part: StatusBody, hosts: Collection[str]) -> None:
    """Keep these hosts, the processes that run on them, and the applications of those processes."""
    namespecs = {
        namespec_of(body)
        for body in part["processes"]
        if set(hosts).intersection(body["addresses"])
    }
    groups = {namespec.partition(":")[0] for namespec in namespecs}
    _filter(
        part,
        address=lambda name: name in hosts,
        application=lambda name: name in groups,
        process=lambda name, _hosts: name in namespecs,
    )


def _remove_unused_details(part: StatusBody) -> None:
    """Remove the health and the copy counts of applications and processes that are not shown."""
    applications = {body["application_name"] for body in part["applications"]}
    part["application_health"] = _only(applications, part["application_health"])
    part["application_copies"] = _only(applications, part["application_copies"])
    if "standbys" in part:
        part["standbys"] = _only(applications, part["standbys"])

    namespecs = set(map(namespec_of, part["processes"]))
    part["copies"] = _only(namespecs, part["copies"])
    part["health"] = [body for body in part["health"] if namespec_of(body) in namespecs]


def _only(names: Collection[str], by_name: Mapping[str, T]) -> dict[str, T]:
    return {name: value for name, value in by_name.items() if name in names}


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
