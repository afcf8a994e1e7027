"""Converts the standbys of the applications to the format of the API."""

from __future__ import annotations

from collections.abc import Iterable

from supvisors.agent.handlers import lookup
from supvisors.agent.handlers.context import CommandContext, Deferred
from supvisors.agent.handlers.remote import query_host
from supvisors.api.results import ExaminationBody, StandbysBody, StandbysPart
from supvisors.core.view import StandbyStatus


def examine_host(context: CommandContext, name: str) -> Deferred[ExaminationBody]:
    """Make a host examine its programs with `failover`, or poll for the end of that."""
    lookup.check_address(context.addresses, name)
    return query_host(context, name, "examine", ExaminationBody)


def standby_fields(statuses: Iterable[StandbyStatus]) -> StandbysPart:
    """Return the key `standbys`, unless it would be empty."""
    bodies = {status.application: _body(status) for status in statuses}
    return {"standbys": bodies} if bodies else {}


def _body(status: StandbyStatus) -> StandbysBody:
    return {
        "ready": list(status.ready),
        "ready_count": status.ready_count,
        "others": [
            {"address": each.address, "reason": each.reason.value, "text": each.text}
            for each in status.others
        ],
        "other_count": status.other_count,
    }
