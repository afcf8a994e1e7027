"""Lists of names in messages."""

from __future__ import annotations

import pytest

from supvisors.domain.name_lists import first_names, in_words, names_are, with_verb


@pytest.mark.parametrize(
    ("names", "text"),
    [("", ""), ("a", "a"), ("a b", "a, b"), ("a b c", "a, b and 1 more")],
)
def test_names_beyond_the_limit_are_counted(names: str, text: str) -> None:
    assert first_names(names.split(), 2) == text


@pytest.mark.parametrize(
    ("names", "text"), [("", ""), ("a", "a"), ("a b", "a or b"), ("a b c", "a, b or c")]
)
def test_conjunction_precedes_the_last_of_several_names(names: str, text: str) -> None:
    assert in_words(names.split(), "or") == text


@pytest.mark.parametrize(
    ("names", "text"),
    [("a a", "a is"), ("a b c d", "a, b, c and d are"), ("a b c d e", "a, b, c and 2 more are")],
)
def test_verb_fits_the_number_of_distinct_names(names: str, text: str) -> None:
    assert with_verb(names.split()) == text


def test_names_of_a_command_are_all_repeated() -> None:
    assert names_are("abcde", "was", "were") == "a, b, c, d, e were"
