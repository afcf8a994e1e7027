"""`core/reconciler/moves.py` has all the cases in which a program or an application moves."""

from __future__ import annotations

import ast
from typing import Final

from tests.support.tree import PACKAGE

#: A running program is stopped to start elsewhere if it gets the state OUTDATED, and the master
#: begins a move of its own with one of these causes.
BEGINS_MOVE: Final = {
    "State.OUTDATED",
    "CauseKind.HOME_FAILED",
    "CauseKind.HOME_CHANGED",
    "CauseKind.SUPERVISORD_DIED",
}


def begins_move(source: str) -> bool:
    """Return whether a module creates a status or a cause with one of these values."""
    calls = (node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Call))
    for call in calls:
        if ast.unparse(call.func) not in ("Status", "Cause", "replace"):
            continue
        arguments = [*call.args, *(keyword.value for keyword in call.keywords)]
        if any(ast.unparse(argument) in BEGINS_MOVE for argument in arguments):
            return True
    return False


def test_only_the_module_of_moves_begins_a_move() -> None:
    modules = (PACKAGE / "core" / "reconciler").glob("*.py")
    assert [each.name for each in modules if begins_move(each.read_text())] == ["moves.py"]
