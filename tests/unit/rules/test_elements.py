"""Every rule element and its values, and agreement between the parser and the XML schema."""

from __future__ import annotations

import re
from typing import Any

import pytest

from supvisors.domain.rules import (
    ApplicationRule,
    Distribution,
    ExtraArgs,
    ProcessRule,
    RunningFailureStrategy,
    StartingFailureStrategy,
    StartingStrategy,
)
from supvisors.rules.document import parse_root, schema_errors
from supvisors.rules.table import ADDRESS_LIST, APPLICATION_ELEMENTS, PROGRAM_ELEMENTS
from tests.support.rules.harness import FILE, book, errors_of, in_application, in_program

#: element, text, field of the rule, value
OF_A_PROGRAM = [
    ("addresses", "beta", "addresses", ("beta",)),
    ("addresses", " gamma ,\n alpha ", "addresses", ("gamma", "alpha")),
    ("addresses", "*", "addresses", ("*",)),
    ("addresses", " # ", "addresses", ("#",)),
    ("identifiers", "beta", "addresses", ("beta",)),
    ("wait_exit", "1", "wait_exit", True),
    ("instances", "one", "single", True),
    ("instances", "each", "single", False),
    ("required", "false", "required", False),
    ("start_sequence", "3", "start_sequence", 3),
    ("start_sequence", "-1", "start_sequence", -1),
    ("start_sequence", "+0000000000012", "start_sequence", 12),
    ("start_sequence", "9999", "start_sequence", 9999),
    ("stop_sequence", "0", "stop_sequence", 0),
    ("stop_sequence", "-9999", "stop_sequence", -9999),
    ("wait_exit", "true", "wait_exit", True),
    ("wait_exit", " false\n", "wait_exit", False),
    ("expected_loading", "0", "expected_loading", 0),
    ("expected_loading", "100", "expected_loading", 100),
    ("loading", "25", "expected_loading", 25),
    *[
        ("starting_failure_strategy", each.name, "starting_failure_strategy", each)
        for each in StartingFailureStrategy
    ],
    *[
        ("running_failure_strategy", each.name, "running_failure_strategy", each)
        for each in RunningFailureStrategy
    ],
    *[("extra_args", each.value, "extra_args", each) for each in ExtraArgs],
    ("self_fence", "3600", "self_fence", 3600),
    ("timezone", "Europe/Paris", "timezone", "Europe/Paris"),
    ("apart", "db", "apart", "db"),
    ("memory_limit", "512MB", "memory_limit_bytes", 512 * 1024**2),
    ("memory_limit", "2GB", "memory_limit_bytes", 2 * 1024**3),
    ("requires", "store,\n mail:queue , :init,store", "requires", ("store", "mail:queue", ":init")),
]
OF_AN_APPLICATION = [
    ("start_sequence", "2", "start_sequence", 2),
    ("stop_sequence", "1", "stop_sequence", 1),
    *[("starting_strategy", each.name, "starting_strategy", each) for each in StartingStrategy],
    ("starting_failure_strategy", "STOP", "starting_failure_strategy", "STOP"),
    ("running_failure_strategy", "RESTART_PROCESS", "running_failure_strategy", "RESTART_PROCESS"),
    ("restart_limit", "0", "restart_limit", 0),
    ("restart_limit", "1000", "restart_limit", 1000),
    ("self_fence", "30", "self_fence", 30),
    *[("distribution", each.name, "distribution", each) for each in Distribution],
    ("operational_status", "'db' or 'web'", "operational_status", "'db' or 'web'"),
    ("distributed", "false", "distribution", Distribution.SINGLE_INSTANCE),
    ("distributed", "1", "distribution", Distribution.ALL_INSTANCES),
    ("requires", "store", "requires", ("store",)),
    ("move_after", "0", "move_after", 0),
    ("move_after", "86400", "move_after", 86400),
    ("move_after", "never", "move_after", None),
]

#: Invalid values for each element.
BAD = {
    "addresses": ["", ",", "#alpha", "alpha beta", "alpha\u3000beta", "**"],
    "instances": ["", "ONE", "two", "one one"],
    "required": ["", "TRUE", "yes", "2"],
    "start_sequence": [
        "",
        "1.0",
        "one",
        "1 2",
        "10000",
        "-10000",
        "\u0661",
        "0x1",
        "1" * 30,
        "--1",
    ],
    "stop_sequence": ["", "last", "99999"],
    "wait_exit": ["", "00", "True"],
    "expected_loading": ["", "-1", "101", "10%"],
    "loading": ["", "-1", "101", "10%"],
    "starting_strategy": ["", "config", "RANDOM"],
    "starting_failure_strategy": ["", "Stop", "RESTART_PROCESS"],
    "running_failure_strategy": ["", "ABORT", "RESTART PROCESS"],
    "extra_args": ["", "ALL", "remote"],
    "restart_limit": ["", "-1", "1001", "none", "2.5"],
    "self_fence": ["", "-1", "3601", "30s"],
    "identifiers": ["", "alpha beta"],
    "failover": ["", "true", "TOGETHER"],
    "move_after": ["", "-1", "86401", "Never", "5min"],
    "distributed": ["", "no"],
    "distribution": ["", "single_node", "true"],
    "operational_status": [""],
    "schedule": ["", "daily", "* * * *", "0 * * * * *"],
    "timezone": ["", "Central Europe"],
    "apart": ["", "a b", "shop:db"],
    "memory_limit": ["", "512", "0MB", "1.5GB", "2gb", "2 GB", "100KB", "-1MB"],
    "requires": ["", "store,", "a b", "a:", "a:b:c", "shop:*", ":"],
    "reference": ["", "small", "two words", "a:b"],
}


@pytest.mark.parametrize(("element", "text", "field", "value"), OF_A_PROGRAM)
def test_a_program_element_sets_its_rule_field(
    element: str, text: str, field: str, value: Any
) -> None:
    rules = book(in_program(f"<{element}>{text}</{element}>"))
    assert rules.process("shop", "web") == ProcessRule(**{field: value})
    assert rules.process("shop", "db") == ProcessRule()


@pytest.mark.parametrize(("element", "text", "field", "value"), OF_AN_APPLICATION)
def test_an_application_element_sets_its_rule_field(
    element: str, text: str, field: str, value: Any
) -> None:
    rules = book(in_application(f"<{element}>{text}</{element}>"))
    assert rules.application("shop") == ApplicationRule(**{field: value})
    assert rules.application("office") == ApplicationRule()


def test_required_is_applied_with_a_start_sequence() -> None:
    text = in_program("<start_sequence>1</start_sequence><required>true</required>")
    assert book(text).process("shop", "web") == ProcessRule(required=True, start_sequence=1)


@pytest.mark.parametrize(
    "row", [*PROGRAM_ELEMENTS, *APPLICATION_ELEMENTS], ids=lambda row: row.name
)
def test_every_element_has_valid_and_invalid_test_cases(row: Any) -> None:
    assert row.name in BAD
    known = {element for element, *_ in (*OF_A_PROGRAM, *OF_AN_APPLICATION)}
    assert row.name in known | {"reference", "failover", "schedule"}  # these set several fields


@pytest.mark.parametrize(
    "row", [*PROGRAM_ELEMENTS, *APPLICATION_ELEMENTS, ADDRESS_LIST], ids=lambda r: r.name
)
def test_every_hint_shows_a_valid_example_value(row: Any) -> None:
    match = re.search(rf"<{row.name}>(.*)</{row.name}>$", row.hint)
    assert match is not None
    assert row.kind.read(match[1]) is not None


@pytest.mark.parametrize(
    ("element", "text"), [(element, text) for element, texts in BAD.items() for text in texts]
)
def test_parser_and_schema_reject_the_same_values(element: str, text: str) -> None:
    """Each element is in a valid position, so only its value can be rejected."""
    wrap = in_application if element in {row.name for row in APPLICATION_ELEMENTS} else in_program
    root = parse_root(wrap(f"<{element}>{text}</{element}>").encode(), FILE)
    rows = {row.name: row for row in (*APPLICATION_ELEMENTS, *PROGRAM_ELEMENTS)}
    if text not in ("alpha\u3000beta", "small"):  # unknown names, which other tests are about
        with pytest.raises(ValueError, match=r"\w"):
            rows[element].kind.read(text.strip(" \t\r\n"))
    if text != "alpha\u3000beta":
        assert schema_errors(root) != ()


@pytest.mark.parametrize(
    ("failover", "problem"),
    [("", "needs failover"), ("<failover>togther</failover>", "not an allowed value")],
)
def test_job_with_missing_or_mistyped_failover_has_one_error(failover: str, problem: str) -> None:
    job = '<program name="report"><schedule>0 4 * * *</schedule></program>'
    (error,) = errors_of(in_application(failover + job))
    assert problem in error


def test_stop_sequence_defaults_to_start_sequence() -> None:
    elements = "<start_sequence>3</start_sequence>"
    assert book(in_program(elements)).process("shop", "web").stop_rank == 3
    assert book(in_application(elements)).application("shop").stop_rank == 3
    elements += "<stop_sequence>0</stop_sequence>"
    assert book(in_program(elements)).process("shop", "web").stop_rank == 0
    assert book(in_application(elements)).application("shop").stop_rank == 0


def test_an_empty_rules_file_gives_the_default_rules() -> None:
    rules = book("<root/>")
    assert not rules.is_managed("shop")
    assert rules.application("shop") == ApplicationRule()
    assert rules.process("shop", "web") == ProcessRule()


def test_comments_and_the_schema_location_are_ignored() -> None:
    rules = book(
        '<?xml version="1.0" encoding="UTF-8"?>\n<!-- a --><?x y?>\n'
        '<root xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" '
        'xsi:noNamespaceSchemaLocation="rules.xsd"><!-- b -->'
        '<application name="shop"><start_sequence>1<!-- c -->2</start_sequence></application>'
        "</root>"
    )
    assert rules.application("shop").start_sequence == 12
