"""The package exports exactly the names that the event interface specification promises."""

from __future__ import annotations

import ast

import pytest

from supvisors import utils
from tests.support.tree import PACKAGE

UTILS = {
    "SUPVISORS_STATUS_HEADER": "supvisors",
    "ADDRESS_STATUS_HEADER": "address",
    "APPLICATION_STATUS_HEADER": "application",
    "PROCESS_STATUS_HEADER": "process",
    "PROCESS_EVENT_HEADER": "event",
    "HEALTH_STATUS_HEADER": "health",
    "ALARM_STATUS_HEADER": "alarm",
}

#: What the Python snippet of the specification uses after `import *`.
SUBSCRIBER = {"SupvisorsEventInterface", "create_logger", "zmq"}


def assigned(source: str) -> set[str]:
    """Return the names that a module binds at its top level, except for imports."""
    bound: set[str] = set()
    for node in ast.parse(source).body:
        match node:
            case ast.Assign(targets=targets):
                bound |= {target.id for target in targets if isinstance(target, ast.Name)}
            case ast.AnnAssign(target=ast.Name(id=name)):
                bound.add(name)
            case ast.FunctionDef(name=name) | ast.ClassDef(name=name):
                bound.add(name)
    return bound


def test_utils_defines_only_the_header_constants() -> None:
    assert assigned((PACKAGE / "utils.py").read_text()) == set(UTILS)


def test_header_constants_have_the_specified_values() -> None:
    assert {name: getattr(utils, name) for name in UTILS} == UTILS


@pytest.mark.parametrize(
    "line", ["GUEST = 1", "GUEST: int = 1", "def GUEST(): ...", "class GUEST: ..."]
)
def test_an_extra_top_level_name_is_detected(line: str) -> None:
    assert assigned(f"import os\n{line}") == {"GUEST"}


def test_subscriber_exports_what_the_snippet_uses() -> None:
    names: dict[str, object] = {}
    exec("from supvisors.client.subscriber import *", names)
    assert set(names) >= SUBSCRIBER
