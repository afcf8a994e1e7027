"""Helpers that build and parse small rules files."""

from __future__ import annotations

import pytest

from supvisors.config import ConfigError
from supvisors.rules import ClusterRules, parse_rules

ADDRESSES = ("alpha", "beta", "gamma")
FILE = "/etc/rules.xml"


def book(text: str, addresses: tuple[str, ...] = ADDRESSES) -> ClusterRules:
    """Parse a valid rules file and return its rules."""
    return parse_rules(text.encode(), FILE, addresses)[0]


def warnings(text: str) -> list[str]:
    return [str(warning) for warning in parse_rules(text.encode(), FILE, ADDRESSES)[1]]


def errors_of(text: str | bytes) -> list[str]:
    """Return the error messages for an invalid rules file, without the file name."""
    data = text.encode() if isinstance(text, str) else text
    with pytest.raises(ConfigError) as caught:
        parse_rules(data, FILE, ADDRESSES)
    for problem in caught.value.problems:
        assert problem.file == FILE
        assert problem.problem
        assert problem.hint
    return [str(problem).removeprefix(f"{FILE}:") for problem in caught.value.problems]


def in_application(elements: str) -> str:
    return f'<root>\n<application name="shop">\n{elements}\n</application></root>'


def in_program(elements: str, name: str = 'name="web"') -> str:
    return in_application(f"<program {name}>\n{elements}\n</program>")


def check(data: bytes) -> ClusterRules | None:
    """Parse arbitrary bytes and return the rules, or None if they are invalid."""
    rules: ClusterRules | None
    try:
        rules, warnings = parse_rules(data, FILE, ADDRESSES)
    except ConfigError as error:
        rules = None
        message = error.problems
        warnings = error.warnings
    else:
        message = warnings
    assert rules is not None or message
    for problem in (*message, *warnings):
        assert problem.file == FILE
        assert "\n" not in str(problem)
    return rules
