"""Filtering a status by name, by host, or for failures."""

from __future__ import annotations

from typing import Any

import pytest

from supvisors.api.results import StatusBody
from supvisors.cli.show.selection import select
from supvisors.client.errors import CommandError
from supvisors.domain.model import namespec
from tests.support.cli.status import STATUS, changed

WEB = "station:radio is EXITED for 3 s: exit code 1, on alpha; 'supvisors start station:radio'"
SILENT = "beta is SILENT: not heard for 42 s"
QUORUM = "no quorum: 1 of 3 addresses hear each other here"


def warned(subjects: dict[str, str], **changes: Any) -> Any:
    """Return a status with these warnings, each of which has the given subject."""
    details = [{"subject": each} for each in subjects.values()]
    return changed(warnings=list(subjects), warning_details=details, **changes)


FOUND = warned({QUORUM: "", SILENT: "host:beta", WEB: "process:station:radio"})


def shown(found: StatusBody) -> tuple[list[str], list[str], list[str], list[str]]:
    """Return the names that remain after filtering, and the warnings."""
    assert found.keys() == STATUS.keys()
    return (
        [body["address_name"] for body in found["addresses"]],
        [body["application_name"] for body in found["applications"]],
        [namespec(b["application_name"], b["process_name"]) for b in found["processes"]],
        found["warnings"],
    )


ALL = ["station:camera", "station:radio"]


@pytest.mark.parametrize(
    ("names", "left"),
    [
        ([], (["alpha", "beta", "gamma"], ["station", "survey"], ALL, [QUORUM, SILENT, WEB])),
        (["station"], ([], ["station"], ALL, [QUORUM, WEB])),
        (["station:*"], ([], ["station"], ALL, [QUORUM, WEB])),
        (["station:camera"], ([], [], ["station:camera"], [QUORUM])),
        (["beta"], (["beta"], [], ["station:camera"], [QUORUM, SILENT])),
        (["survey", "station:radio"], ([], ["survey"], ["station:radio"], [QUORUM, WEB])),
    ],
)
def test_status_is_filtered_by_name(names: list[str], left: tuple[list[str], ...]) -> None:
    assert shown(select(FOUND, names, (), failed=False)) == left


def test_status_is_filtered_by_host() -> None:
    beta = (["beta"], ["station"], ["station:camera"], [QUORUM, SILENT])
    assert shown(select(FOUND, (), ["beta"], failed=False)) == beta
    none = select(FOUND, ["station:radio"], ["beta"], failed=False)
    assert shown(none) == ([], [], [], [QUORUM, SILENT, WEB])


def test_failed_selects_only_unhealthy_entries() -> None:
    found = select(FOUND, (), (), failed=True)
    left = (["beta", "gamma"], ["station"], ["station:radio"], [QUORUM, SILENT, WEB])
    assert shown(found) == left
    assert found["plans"] == []


def test_warnings_are_selected_by_their_subject_and_not_by_their_text() -> None:
    found = warned({"alpha": "host:alpha2", "disk": "host:alpha", "loop": "process:station:camera"})
    part = select(found, ["alpha"], (), failed=True)
    assert shown(part) == (["alpha"], [], ["station:camera"], ["disk", "loop"])
    assert part["warning_details"] == found["warning_details"][1:]


@pytest.mark.parametrize("name", ["beta", "station:radio"])
def test_a_lost_host_and_its_process_show_each_others_warning(name: str) -> None:
    lost = {"subject": "host:beta", "processes": [{"namespec": "station:radio", "address": ""}]}
    found = warned(
        {"a": "host:beta", "b": "process:station:radio", "c": "host:gamma"}, problems=[lost]
    )
    assert select(found, [name], (), failed=False)["warnings"] == ["a", "b"]


@pytest.mark.parametrize(
    ("names", "addresses", "words"),
    [
        (["station:x"], [], "is named 'station:x'. Did you mean 'station:radio'"),
        (["x"], [], "is named 'x'; known: alpha, beta, gamma, station, survey"),
        ([], ["station"], "no host is named 'station'; known: alpha, beta, gamma"),
    ],
)
def test_an_unknown_name_is_rejected(names: list[str], addresses: list[str], words: str) -> None:
    with pytest.raises(CommandError, match=words):
        select(FOUND, names, addresses, failed=False)
