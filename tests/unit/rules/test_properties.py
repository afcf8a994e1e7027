"""Any input gives rules or a `ConfigError`, and the schema accepts what the parser accepts."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from supvisors.rules.diagnostics import Diagnostics
from supvisors.rules.reader import read
from supvisors.rules.resolve import resolve
from supvisors.rules.rule_set import combine
from tests.support.rules.harness import ADDRESSES, FILE, check

words = st.sampled_from(
    "true false one each 0 1 2 -1 100 101 alpha beta gamma * # , STOP ABORT CONTINUE CONFIG "
    "RESTART_PROCESS small disks x 2GB :web shop:web SINGLE_NODE 'web' not never".split()
)
tags = st.sampled_from(
    "root application program model alias addresses instances required start_sequence "
    "stop_sequence wait_exit expected_loading loading starting_strategy reference "
    "starting_failure_strategy running_failure_strategy colour identifiers programs pattern "
    "restart_limit apart move_after "
    "distributed distribution requires memory_limit operational_status readiness liveness".split()
)
attributes = st.dictionaries(
    st.sampled_from(["name", "pattern", "colour", "exec", "tcp", "period"]),
    st.sampled_from(["shop", "small", "disks", "web", "web:1", "", "alpha", "80"]),
    max_size=2,
)


def element(tag: str, attributes: dict[str, str], inner: str) -> str:
    written = "".join(f' {name}="{value}"' for name, value in attributes.items())
    return f"<{tag}{written}>{inner}</{tag}>"


leaves = st.builds(element, tags, st.just({}), st.lists(words, max_size=3).map(" ".join))
programs = st.builds(
    element,
    st.sampled_from(["program", "program", "model", "application"]),
    attributes,
    st.lists(leaves, max_size=4).map("".join),
)
applications = st.builds(
    element, tags, attributes, st.lists(st.one_of(leaves, programs), max_size=4).map("".join)
)
#: Files that are nearly right.
files = st.lists(st.one_of(applications, programs), max_size=4).map(
    lambda inner: f"<root>{''.join(inner)}</root>"
)


@given(st.binary())
def test_arbitrary_bytes_give_rules_or_a_config_error(data: bytes) -> None:
    check(data)


@pytest.mark.slow
@given(st.text())
def test_arbitrary_root_content_gives_rules_or_a_config_error(text: str) -> None:
    check(f"<root>{text}</root>".encode("utf-8", "surrogatepass"))


@pytest.mark.slow
@given(files)
def test_a_generated_file_gives_rules_or_a_config_error(text: str) -> None:
    check(text.encode())


@pytest.mark.slow
@given(files, st.integers(0), st.binary(max_size=4))
def test_a_corrupted_file_gives_rules_or_a_config_error(text: str, at: int, damage: bytes) -> None:
    data = text.encode()
    at %= len(data)
    check(data[:at] + damage + data[at + 1 :])


@pytest.mark.slow
@given(files)
def test_the_schema_accepts_every_file_that_the_parser_accepts(text: str) -> None:
    """This ensures that users never see the schema validator's less helpful messages."""
    diagnostics = Diagnostics(FILE)
    document = combine({FILE: text.encode()}, ADDRESSES, None, diagnostics)
    resolve(read(document.root, ADDRESSES, diagnostics), FILE, diagnostics)
    if not diagnostics.problems:
        assert document.schema_errors == ()
