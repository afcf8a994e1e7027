"""Bounded regular expressions, and the lookup of applications and programs by pattern."""

from __future__ import annotations

import time

import pytest
from hypothesis import given
from hypothesis import strategies as st

from supvisors.domain.patterns import PatternError, compile_pattern
from tests.support.rules.harness import book, errors_of, in_application


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("web_(", "not a valid"),
        ("a{99999999999}", "not a valid"),
        ("(" * 499 + ")" * 499 + "(", "not a valid"),
        ("a" * 1001, "longer than"),
        (r"(a)\1", "backreference"),
        ("(?P<x>a)(?P=x)", "backreference"),
        ("(a)(?(1)b|c)", "backreference"),
        ("(ab)+", "repeated group"),
        ("(?:a|b)*?", "repeated group"),
        ("(a){2}", "repeated group"),
        ("(a+)(?#[)+]", "repeated group"),
        ("(?x)(a+) +", "repeated group"),
        ("a*b+c{2}d*", "more than 3"),
        ("a?" * 30 + "a" * 30, "combinations"),
        ("(a|a)" * 30 + "b", "combinations"),
        (r"\w*\w*\w*" + r"\w?" * 9 + r"\d", "too complex"),
        (r"^x|\w*\w*\w*" + r"\w?" * 3 + r"\d", "too complex"),
        (r"\w*\w*\w*" + r"\B" * 400 + r"\d", "too complex"),
    ],
    ids=lambda value: value[:20],
)
def test_rejects_a_pattern_that_is_invalid_or_could_be_slow(text: str, reason: str) -> None:
    with pytest.raises(PatternError, match=reason):
        compile_pattern(text)


@pytest.mark.parametrize(
    "text", ["", r"^(web|api)_\d+(-b)?$", r"\(a\)+", "[)]+", "[[a]", r"\\1", r"\101", "(?i:a/b)"]
)
def test_accepts_a_pattern_whose_matching_is_bounded(text: str) -> None:
    compile_pattern(text)


@given(st.text("a1()[]?*+{}|\\^#:Px=<>,-", max_size=12))
def test_any_text_gives_a_pattern_or_a_pattern_error(text: str) -> None:
    try:
        compile_pattern(text).matches("a1a")
    except PatternError as error:
        assert str(error)  # noqa: PT017


@pytest.mark.slow
def test_the_slowest_patterns_are_fast_on_names_of_any_length() -> None:
    began_s = time.process_time()
    for text in (r"\w*\d", r"\w*\w*\d", r"\w*\w*\w*\d"):
        assert not any(compile_pattern(text).matches("a" * n) for n in (100, 255, 1000))
    assert time.process_time() - began_s < 2
    assert compile_pattern(r"\w*\w*\w*\d").matches_whole("a" * 99 + "1")


@pytest.mark.parametrize(
    ("text", "length"),
    [
        (r"\w*\w*\w*", 100),
        (r"\w*\w*\w*\w?\w?", 69),
        (r"^\w*\w*\w*\w?\w?", 100),
        (r"\w*" + r"\w?" * 9, 132),
    ],
)
def test_optional_parts_shorten_the_longest_name_that_can_match(text: str, length: int) -> None:
    pattern = compile_pattern(text)
    assert (pattern.matches("a" * length), pattern.matches("a" * (length + 1))) == (True, False)


@pytest.mark.parametrize(
    "elements",
    [
        '<application pattern="("/>',
        '<application name="db"><program pattern="(a+)+"/></application>',
    ],
)
def test_an_invalid_pattern_is_reported_although_requires_looks_up_a_name(elements: str) -> None:
    dependent = '<application name="shop"><requires>db:main</requires></application>'
    (error,) = errors_of(f"<root>{elements}{dependent}</root>")
    assert "regular expression" in error


@pytest.mark.parametrize(
    ("name", "winner"), [("web_1234", 3), ("web_1", 2), ("web_2", 5), ("web_x", 1), ("db", 4)]
)
def test_the_longest_matched_text_wins_and_then_the_first_pattern(name: str, winner: int) -> None:
    written = ['pattern="web_"', r'pattern="[w]eb_\d"', r'pattern="b_\d+"', 'pattern=""']
    written.append('name="web_2"')
    programs = ""
    applications = ""
    for number, attribute in enumerate(written, start=1):
        sequence = f"<start_sequence>{number}</start_sequence>"
        programs += f"<program {attribute}>{sequence}</program>"
        applications += f"<application {attribute}>{sequence}</application>"
    assert book(in_application(programs)).process("shop", name).start_sequence == winner
    assert book(f"<root>{applications}</root>").application(name).start_sequence == winner


@pytest.mark.parametrize("pattern", ["", "supvisors"])
def test_no_pattern_matches_the_groups_of_supvisors(pattern: str) -> None:
    rules = book(f'<root><application pattern="{pattern}"/></root>')
    names = ("supvisors", "supvisors_http", "supvisors_2")
    assert list(filter(rules.is_managed, names)) == ["supvisors_2"]


def test_an_application_pattern_and_the_same_name_have_different_digests() -> None:
    text = '<root><application name="shop"/></root>'
    assert book(text).digest != book(text.replace("name", "pattern")).digest


def test_the_empty_pattern_cannot_be_defined_twice() -> None:
    (message,) = errors_of('<root><application pattern=""/>\n<application pattern=""/></root>')
    assert "defined twice" in message
