"""The syntax and the value of an `operational_status` formula."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from supvisors.domain.formula import FormulaTally
from tests.support.rules.harness import book, errors_of, in_application

PROCESSES = {"db": True, "web_1": True, "web_2": False, "a.c": True, "abc": False}


def value_of(text: str) -> bool:
    rules = book(in_application(f"<operational_status>{text}</operational_status>"))
    tally = FormulaTally(rules.application("shop").operational_status)
    for name, value in PROCESSES.items():
        tally.set(name, value)
    return tally.is_true


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("'db' and\n any(\"web_.*\")", True),
        ("all('web_.*')", False),
        ("'web_.*'", False),
        ("not 'web_.*'", True),
        (r"any('web_\d')", True),
        (r"any('web_\\d')", True),
        ("any('web')", False),  # a pattern must match a whole name
        ("all('mail.*')", False),  # no process matches
        ("'a.c'", True),  # a name takes precedence over the pattern, which also matches abc
        ("(" * 20 + "'db'" + ")" * 20, True),
        ("'db'" + " " * 989 + "or 'db'", True),
    ],
)
def test_formula_has_the_documented_value(text: str, expected: bool) -> None:
    assert value_of(text) is expected


formulas = st.recursive(
    st.sampled_from(["'db'", "'web_2'"]),
    lambda inner: (
        st.builds("{} {} {}".format, inner, st.sampled_from(["and", "or"]), inner)
        | st.builds(str.format, st.sampled_from(["not {}", "({})"]), inner)
    ),
    max_leaves=8,
)


@pytest.mark.slow
@given(formulas)
def test_operators_have_the_precedence_of_python(text: str) -> None:
    assert value_of(text) is eval(text.replace("'db'", "True").replace("'web_2'", "False"))


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("db", "between two quotes, but found db"),
        ("'db", "between two quotes"),
        ("'db' and", "but found the end"),
        ("'db' 'web'", "expected and, or, or the end"),
        ("'db' == 'web'", "but found ="),
        ("('db'", "a closing parenthesis"),
        ("any('a', 'b')", "a closing parenthesis"),
        ("any('a' or 'b')", "a closing parenthesis"),
        ("any 'a'", "a parenthesis after any"),
        ("all()", "between two quotes"),
        ("__import__('os').system('id')", "but found __import__"),
        ("'web_('", "the operand 'web_('"),
        ("any('(a+)+b')", "too slow"),
        ("(" * 21 + "'db'" + ")" * 21, "more than 20 levels"),
        ("not " * 21 + "'db'", "more than 20 levels"),
        ("'db'" + " " * 990 + "or 'db'", "longer than 1000"),
    ],
)
def test_invalid_formula_is_an_error(text: str, reason: str) -> None:
    (error,) = errors_of(in_application(f"<operational_status>{text}</operational_status>"))
    assert error.startswith("3: application shop, operational_status = ")
    assert reason in error


def test_value_follows_changed_and_removed_processes() -> None:
    tally = FormulaTally("'w.'")
    steps = [("w1", True), ("w2", False), ("w2", True), ("w1", False), ("w1", None), ("w2", None)]
    values = []
    for name, value in steps:
        tally.set(name, value)
        values.append(tally.is_true)
    assert values == [True, False, True, False, True, False]
