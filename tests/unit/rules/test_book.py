"""Rule lookup, compared with a naive reference implementation, and the rules digest."""

from __future__ import annotations

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from supvisors.core.rulebook import NO_RULES
from supvisors.core.rulebook import RuleBook as Contract
from supvisors.domain.model import process_index
from supvisors.domain.rules import ProcessRule
from supvisors.rules import ClusterRules
from tests.support.rules.harness import book, in_application, in_program

names = st.text("ab_1", min_size=1, max_size=5)
#: (is_pattern, text), each once, in any order
programs = st.lists(st.tuples(st.booleans(), names), unique=True, max_size=6)


def rules_of(written: list[tuple[bool, str]]) -> ClusterRules:
    """Return rules for the application `shop`, with a distinct loading for each program."""
    elements = [
        f'<program {"pattern" if is_pattern else "name"}="{text}">'
        f"<loading>{number}</loading></program>"
        for number, (is_pattern, text) in enumerate(written, start=1)
    ]
    return book(in_application("".join(elements)))


def reference_lookup(written: list[tuple[bool, str]], name: str) -> tuple[bool, str] | None:
    """Return the matching program element, following docs/classic-supvisors.md literally."""
    if (False, name) in written:
        return False, name
    patterns = [text for is_pattern, text in written if is_pattern]
    for length in range(len(name), 0, -1):
        for start in sorted(name[at : at + length] for at in range(len(name) - length + 1)):
            if start in patterns:
                return True, start
    return None


@pytest.mark.slow
@given(programs, names)
def test_rule_lookup_matches_the_reference_implementation(
    written: list[tuple[bool, str]], name: str
) -> None:
    found = reference_lookup(written, name)
    loading = 0 if found is None else written.index(found) + 1
    assert rules_of(written).process("shop", name) == ProcessRule(expected_loading=loading)


@pytest.mark.slow
@given(programs, st.randoms(use_true_random=False), names)
def test_element_order_affects_neither_lookup_nor_digest(
    written: list[tuple[bool, str]], chance: object, name: str
) -> None:
    text = in_application(
        "".join(
            f'<program {"pattern" if p else "name"}="{t}"><loading>{len(t)}</loading></program>'
            for p, t in written
        )
    )
    other = in_application(
        "".join(
            f'<program {"pattern" if p else "name"}="{t}"><loading>{len(t)}</loading></program>'
            for p, t in sorted(written)
        )
    )
    assert book(text).process("shop", name) == book(other).process("shop", name)
    assert book(text).digest == book(other).digest


@pytest.mark.parametrize("order", [1, -1])
def test_a_name_wins_over_a_pattern_of_the_same_text(order: int) -> None:
    written = [(True, "web"), (False, "web")][::order]
    loading = written.index((False, "web")) + 1
    assert rules_of(written).process("shop", "web").expected_loading == loading


def test_a_pattern_applies_only_to_its_own_application() -> None:
    rules = book(
        '<root><application name="shop"><program pattern="web"><loading>1</loading></program>'
        '</application><application name="office"/></root>'
    )
    assert rules.process("shop", "my_web_1").expected_loading == 1
    assert rules.process("office", "web") == ProcessRule()
    assert rules.is_managed("office")
    assert not rules.is_managed("web")


def test_parsed_rules_implement_the_interface_of_the_core() -> None:
    contract: Contract = book("<root/>")
    assert contract.process("shop", "web") == NO_RULES.process("shop", "web")
    assert contract.application("shop") == NO_RULES.application("shop")


@pytest.mark.parametrize(
    ("name", "index"),
    [
        ("web_0", 0),
        ("web_07", 7),
        ("web12", 12),
        ("3", 3),
        ("web", 0),
        ("web_1a", 0),
        ("", 0),
        ("web_" + "1" * 10, 0),
        ("web_\u0661", 0),
    ],
)
def test_the_index_defaults_to_the_number_at_the_end_of_a_name(name: str, index: int) -> None:
    assert process_index(name) == index


# --- the digest ------------------------------------------------------------------------------

SHOP = in_program(
    "<addresses>alpha, beta</addresses><start_sequence>1</start_sequence>"
    "<running_failure_strategy>RESTART_PROCESS</running_failure_strategy>"
)


def test_the_digest_is_a_short_hex_string_or_empty_without_rules() -> None:
    assert ClusterRules().digest == ""
    assert re.fullmatch(r"[0-9a-f]{12}", book("<root/>").digest)


def test_the_digest_is_stable_across_releases() -> None:
    """Hosts of different releases compare it."""
    assert book("<root/>").digest == "e3b0c44298fc"
    assert book(SHOP).digest == "c0c2d95ea3cd"


@pytest.mark.parametrize(
    "text",
    [
        SHOP.replace("<addresses>", "<!-- c --><addresses>\n"),
        SHOP.replace("</addresses>", "</addresses><wait_exit>false</wait_exit>"),
        SHOP.replace("<addresses>alpha, beta</addresses>", "").replace(
            "</program>", "<addresses>alpha,beta</addresses></program>"
        ),
        SHOP.replace("alpha, beta", "both").replace(
            "<root>", '<root><alias name="both">alpha, beta</alias>'
        ),
        SHOP.replace("<start_sequence>1</start_sequence>", "<reference>m</reference>").replace(
            "<root>", '<root><model name="m"><start_sequence>1</start_sequence></model>'
        ),
    ],
    ids=["comment", "default", "order", "alias", "model"],
)
def test_equivalent_rules_have_the_same_digest(text: str) -> None:
    assert book(text).digest == book(SHOP).digest


@pytest.mark.parametrize(
    "text",
    [
        SHOP.replace("alpha, beta", "beta, alpha"),
        SHOP.replace("alpha, beta", "*"),
        SHOP.replace("alpha, beta", "#"),
        SHOP.replace('"web"', '"web2"'),
        SHOP.replace('program name="', 'program pattern="'),
        SHOP.replace('"shop"', '"shops"'),
        SHOP.replace("<program", "<stop_sequence>1</stop_sequence><program"),
        SHOP.replace("</root>", '<application name="office"/></root>'),
        SHOP.replace("</application>", '<program name="db"/></application>'),
    ],
)
def test_different_rules_have_different_digests(text: str) -> None:
    assert text != SHOP
    assert book(text).digest != book(SHOP).digest


def test_a_hash_sign_is_parsed_as_a_marker_and_not_as_a_host_name() -> None:
    rule = book(SHOP.replace("alpha, beta", "#")).process("shop", "web")
    assert rule.addresses == ("#",)
