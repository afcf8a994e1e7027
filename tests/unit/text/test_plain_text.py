"""The replacement of non-printable characters in text and JSON."""

from __future__ import annotations

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from supvisors.text.plain_text import json_text, printable, printable_lines

#: The lone surrogates included that a file of an odd encoding yields.
ANY_TEXT = st.text(st.characters(exclude_categories=()))


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("größe 21 °C", "größe 21 °C"),
        ("a\nb\tc", "a␊b␉c"),
        ("\x1b[31m\x07", "␛[31m␇"),
        ("\x7f\x9b2J", "␡\ufffd2J"),
        ("\u202etxt.exe", "\ufffdtxt.exe"),
        ("\u2028\udc80", "\ufffd\ufffd"),
    ],
)
def test_non_printable_characters_become_visible_symbols(text: str, shown: str) -> None:
    assert printable(text) == shown


@given(ANY_TEXT)
def test_printable_makes_any_text_printable_and_keeps_its_length(text: str) -> None:
    assert printable(text).isprintable()
    assert len(printable(text)) == len(text)
    lines = printable_lines(text)
    assert lines.replace("\n", "").replace("\t", "").isprintable()
    assert lines.count("\n") == text.count("\n")
    assert printable(printable(text)) == printable(text)


@pytest.mark.slow
@given(st.recursive(ANY_TEXT, lambda value: st.lists(value) | st.dictionaries(ANY_TEXT, value)))
def test_json_text_is_printable_and_preserves_any_value(value: object) -> None:
    assert json.loads(json_text(value)) == value
    assert json_text(value).isprintable()
    assert json.loads(json_text(value, indent=2)) == value


def test_json_text_does_not_escape_printable_unicode() -> None:
    assert json_text({"é": "\n"}) == '{"é": "\\n"}'
