"""Which hosts an update leaves with an old environment file."""

from __future__ import annotations

from typing import cast

import pytest

from supvisors.agent.handlers.rotations import rotations_in
from supvisors.api.results import RereadBody
from supvisors.core.protocol.records import Rotation


def host(digest: str, *, has_changed: bool = False, is_active: bool = False) -> RereadBody:
    body = {
        "restarts": ["shop:web"] if has_changed and is_active else [],
        "definitions": {"shop": ["old", "new"]} if has_changed else {},
        "rotated": {"shop": ["group:shop"]} if has_changed else {},
        "environments": {"shop": {"group:shop": digest}} if digest else {},
    }
    return cast(RereadBody, body)


@pytest.mark.parametrize(
    ("standby", "stale"),
    [
        pytest.param(host("old"), ("beta",), id="forgotten"),
        pytest.param(host("new", has_changed=True), (), id="copied"),
        pytest.param(host("new"), (), id="copied and rebooted"),
        pytest.param(host("own", has_changed=True), (), id="different on purpose"),
        pytest.param(host(""), (), id="missing, and therefore unfit"),
    ],
)
def test_standby_is_stale_only_with_an_unchanged_other_file(
    standby: RereadBody, stale: tuple[str, ...]
) -> None:
    bodies = {"alpha": host("new", has_changed=True, is_active=True), "beta": standby}
    assert rotations_in(bodies, {"shop"}) == [Rotation("shop", stale)]


def test_change_on_a_standby_alone_is_no_rotation_unless_nothing_runs() -> None:
    bodies = {"alpha": host("old"), "beta": host("new", has_changed=True)}
    assert rotations_in(bodies, {"shop"}) == []
    assert rotations_in(bodies, set()) == [Rotation("shop", ("alpha",))]
