"""Checks for messages that have no code, such as log lines and configuration errors."""

from __future__ import annotations

import ast
from functools import cache

from tests.support.tree import PACKAGE


def assert_mentions(message: object, *facts: str) -> None:
    """Assert that a message contains these names, values or commands, in this order."""
    __tracebackhide__ = True
    rest = str(message)
    for fact in facts:
        _, found, rest = rest.partition(fact)
        assert found, f"{fact!r} is missing or out of order in: {message}"


@cache
def phrase(text: str, source: str) -> str:
    """Return `text` after checking that it is part of a string in a source file of the package.

    Use it to assert that a message is absent. With a plain string, such an assertion would always
    pass once the message is reworded. Docstrings and comments are not searched.
    """
    nodes = list(ast.walk(ast.parse((PACKAGE / source).read_bytes())))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    assert any(
        isinstance(node, ast.Constant) and node not in docstrings and text in str(node.value)
        for node in nodes
    ), f"no message in {source} contains {text!r}. Hint: use the new wording in the test"
    return text


def internal_errors(log: str) -> list[str]:
    """Return the log lines in which the plugin, the agent or the HTTP server reports a bug."""
    sources = ("plugin/guard.py", "agent/main.py", "bus/network_transport.py", "web/http/app.py")
    (marker,) = {phrase("internal error", source) for source in sources}
    return [line for line in log.splitlines() if marker in line]
