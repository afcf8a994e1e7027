"""Lists of addresses: aliases, labels, `#` and `@`, for programs and colocated applications."""

from __future__ import annotations

import pytest

from supvisors.rules import parse_rules
from tests.support.rules.harness import ADDRESSES, FILE, book, in_application

ALIASES = (
    '<alias name="outer">gamma, inner</alias><alias name="inner">@gpu, alpha,, gamma</alias>'
    '<alias name="any">*</alias><alias name="spread">#</alias>'
)
LABELLED = {"gpu": ("beta", "gamma")}


def selected(addresses: str) -> list[str]:
    """Return the initials of the allowed hosts for the indexes 0 to 3."""
    program = f'<program name="web"><addresses>{addresses}</addresses></program>'
    rules = book(in_application(program).replace("</root>", f"{ALIASES}</root>"))
    rule = rules.process("shop", "web")
    allowed = (rule.allowed_hosts(index, ADDRESSES, LABELLED) for index in range(4))
    return ["".join(host[0] for host in hosts) for hosts in allowed]


@pytest.mark.parametrize(
    ("addresses", "hosts"),
    [
        ("outer", "gba"),
        (",beta,, beta, alpha,", "ba"),
        ("gamma, *", "abg"),
        ("gamma, any", "abg"),
        ("@gpu", "bg"),
        ("@unknown", ""),
    ],
)
def test_a_list_expands_in_order_and_without_duplicates(addresses: str, hosts: str) -> None:
    assert selected(addresses) == [hosts] * 4


@pytest.mark.parametrize(
    ("addresses", "hosts"),
    [
        ("#", ["a", "b", "g", "a"]),
        ("gamma, *, #", ["a", "b", "g", "a"]),
        ("@", ["a", "b", "g", ""]),
        ("#, @gpu", ["b", "g", "b", "g"]),
        ("gamma, @, @gpu", ["g", "b", "", ""]),
        ("outer, spread", ["g", "b", "a", "g"]),
        ("#, @unknown", ["", "", "", ""]),
    ],
)
def test_a_selector_picks_one_host_by_index(addresses: str, hosts: list[str]) -> None:
    assert selected(addresses) == hosts


def test_a_long_chain_of_aliases_is_expanded() -> None:
    chain = "".join(f'<alias name="a{n}">a{n + 1}, a{n + 1}</alias>' for n in range(1500))
    text = in_application('<program name="web"><addresses>a0</addresses></program>')
    rules = book(text.replace("</root>", f'{chain}<alias name="a1500">beta</alias></root>'))
    assert rules.process("shop", "web").addresses == ("beta",)


@pytest.mark.parametrize(
    ("group", "hosts"),
    [
        ("shop_1", ("gamma",)),
        ("shop-02", ("beta",)),
        ("shop_3", ("gamma",)),
        ("shop_0", ()),
        ("shop1", ()),
        ("shop_", ()),
    ],
)
def test_a_colocated_application_selects_by_its_own_index(
    group: str, hosts: tuple[str, ...]
) -> None:
    rules = book(
        '<root><application pattern="shop"><distribution>SINGLE_INSTANCE</distribution>'
        "<addresses>#, gamma, beta</addresses>"
        '<program name="db"><addresses>alpha</addresses></program></application></root>'
    )
    for name in ("db", "without_a_rule"):
        assert rules.process(group, name).allowed_hosts(1, ADDRESSES, {}) == hosts


def test_the_addresses_of_an_application_that_is_not_colocated_cause_a_warning() -> None:
    text = in_application('<addresses>beta</addresses><program name="web"/>')
    rules, (warning,) = parse_rules(text.encode(), FILE, ADDRESSES)
    assert "application shop, addresses = 'beta'" in str(warning)
    assert rules.process("shop", "web").addresses == ("*",)
