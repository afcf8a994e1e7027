"""Converts the health status and the grouped problems to the format of the API."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from itertools import islice
from typing import Any

from supvisors.api.results import AssessmentBody, ClusterProblemBody, SuspensionBody, WarningBody
from supvisors.core import ClusterView
from supvisors.core.explain.health import (
    PROBLEMS_MAX,
    Problem,
    assess_health,
    group_problems,
    other_problems,
)
from supvisors.domain.notice import Notice, by_id


def health_fields(view: ClusterView) -> AssessmentBody:
    """Return the health statuses, `problems` and `warning_details` for a status or a summary."""
    health = assess_health(view)
    problems = group_problems(view)
    body: AssessmentBody = {
        "cluster_health": health.cluster.value,
        "application_health": {name: level.value for name, level in health.applications.items()},
        "problems": [_problem_body(each) for each in problems],
        "warning_details": _details(view.notices, problems),
    }
    if view.suspensions:
        body["suspensions"] = [
            SuspensionBody(namespec=e.namespec, address=e.address, since_ms=e.since_ms, why=e.why)
            for e in view.suspensions
        ]
    return body


def with_member_warnings(relayed: Mapping[str, Any], own: Iterable[Notice]) -> dict[str, Any]:
    """Return the warnings and problems of a director's result, plus a member's warnings."""
    known = relayed["warnings"]
    added = [each for each in dict.fromkeys(own) if str(each) not in known]
    warnings = (*known, *map(str, added))
    problems = islice(other_problems(added, "member"), PROBLEMS_MAX)
    return {
        "warnings": warnings,
        "warning_details": [*relayed["warning_details"], *_details(added)],
        "problems": [*relayed["problems"], *map(_problem_body, problems)],
    }


def _details(notices: Iterable[Notice], problems: Iterable[Problem] = ()) -> list[WarningBody]:
    diagnosed = (each for each in problems if each.cause != "other")
    problem_ids = {warning: each.key for each in diagnosed for warning in each.warnings}

    details = []
    for key, notice in by_id(notices).items():
        body = WarningBody(id=key, code=notice.code, subject=notice.subject)
        if notice in problem_ids:
            body["problem"] = problem_ids[notice]
        details.append(body)
    return details


def _problem_body(problem: Problem) -> ClusterProblemBody:
    body: ClusterProblemBody = {
        "id": problem.key,
        "cause": problem.cause.value,
        "code": problem.code,
        "subject": problem.subject,
        "title": problem.title,
        "reason": problem.reason,
        "hint": problem.hint,
        "processes": [
            {
                "namespec": p.namespec,
                "has_moved": p.has_moved,
                "is_moving": p.is_moving,
                "address": p.address,
                "reason": p.reason,
            }
            for p in problem.processes
        ],
        "more": problem.more,
        "applications": list(problem.applications),
        "actions": [
            {"label": each.label, "command": each.command, "params": dict(each.params)}
            for each in problem.actions
        ],
    }
    if problem.caused_by:
        body["caused_by"] = problem.caused_by
    return body
