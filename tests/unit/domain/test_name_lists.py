"""Lists of names in messages."""

from __future__ import annotations

import pytest

from supvisors.domain.name_lists import first_names, in_words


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
