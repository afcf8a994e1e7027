"""The differences between two rules files, as `supvisors rules apply` shows them."""

from __future__ import annotations

from itertools import pairwise

from supvisors.rules import ClusterRules, parse_rules
from supvisors.rules.changes import changes


def parsed(body: str) -> ClusterRules:
    return parse_rules(f"<root>{body}</root>".encode(), "rules.xml", None)[0]


def test_lists_added_removed_and_changed_rules() -> None:
    old = parsed(
        '<application name="old"/><application name="shop"><program name="gone"/>'
        '<program name="db"><addresses>a,b</addresses></program><program name="same"/>'
        "</application>"
    )
    new = parsed(
        '<application name="shop"><start_sequence>2</start_sequence><program name="same"/>'
        '<program name="db"><instances>each</instances></program><program pattern="web"/>'
        "</application>"
    )
    assert list(changes(old, new)) == [
        "- application old",
        "~ application shop: start_sequence 0 -> 2",
        "+ pattern shop:web",
        "~ program shop:db: addresses a,b -> *, instances one -> each",
        "- program shop:gone",
    ]
    assert list(changes(new, new)) == []


def test_new_rules_are_listed_as_written_without_their_defaults() -> None:
    new = parsed(
        '<application name="shop"><failover>spread</failover><program name="db">'
        '<required>false</required><loading>5</loading><liveness tcp="1" period="2"/>'
        "<instances>each</instances><memory_limit>1GB</memory_limit></program></application>"
    )
    assert list(changes(parsed(""), new)) == [
        "+ application shop: failover spread",
        "+ program shop:db: required false, expected_loading 5, liveness tcp=localhost:1 period=2, "
        "instances each, memory_limit 1GB",
    ]


def test_a_new_path_of_a_check_is_noted_but_not_shown() -> None:
    def with_path(path: str) -> ClusterRules:
        web = f'<program name="web"><liveness http="http://localhost/{path}"/></program>'
        return parsed(f'<application name="shop">{web}</application>')

    (line,) = changes(with_path("health"), with_path("helth"))
    assert line.endswith("(the path or the credentials of the URL have changed)")
    assert "helth" not in line


def test_self_fence_of_an_application_is_shown_as_its_programs_get_it() -> None:
    def with_fence(value: str) -> ClusterRules:
        fence = f"<self_fence>{value}</self_fence>" if value else ""
        return parsed(f'<application name="a"><failover>together</failover>{fence}</application>')

    steps = [with_fence(value) for value in ("auto", "", "0", "suspend")]
    assert [next(changes(old, new), "") for old, new in pairwise(steps)] == [
        "~ application a: self_fence auto -> suspend",
        "~ application a: self_fence suspend -> 0",
        "~ application a: self_fence 0 -> suspend (explicit)",
    ]
