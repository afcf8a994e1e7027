"""Warnings for rules that do not match the Supervisor configuration, and the example file."""

from __future__ import annotations

import pytest

from supvisors.domain.model import process_index
from supvisors.rules import lint_rules, parse_rules
from tests.support.messages import assert_mentions
from tests.support.rules.harness import ADDRESSES, FILE, book, in_application
from tests.support.tree import ROOT

EXAMPLE = ROOT / "examples" / "rules.xml"
#: The twenty programs of the cluster that the example describes.
PROGRAMS = {
    "storage": ["database", "loader", "cache", "backup"],
    "ingest": ["receiver", "decoder_0", "decoder_1", "decoder_2", "validator", "replay"],
    "shop": ["pricing", "basket", "web_0", "web_1", "web_2", "web_admin", "mailer"],
    "watch": ["collector", "alarm", "console"],
}
RANK = "<start_sequence>1</start_sequence>"


def lint_warnings(text: str, **processes: list[str]) -> list[str]:
    indexes = {f"{g}:{name}": process_index(name) for g in processes for name in processes[g]}
    found = lint_rules(book(text), processes, indexes, ADDRESSES)
    return [str(problem).removeprefix(f"{FILE}:") for problem in found]


def test_matching_rules_cause_no_warning() -> None:
    text = in_application(
        f'{RANK}<program name="web">{RANK}</program><program pattern="db_">'
        "<addresses>#</addresses></program>"
    )
    assert lint_warnings(text, shop=["web", "db_0", "db_2", "other"], office=["x"]) == []


#: Elements of `shop`, with the warnings expected for the processes web_1, web_2 and db.
MISFITS = {
    '\n<program name="web"/>': [
        "4: application shop, program web: no process of the group shop on this host matches "
        'this rule. To match all its processes, use pattern="^web" instead of name. Ignore this if '
        "it exists only on other hosts."
    ],
    '<program pattern="web"><apart>x</apart></program>': [],
    '<program name="db"><apart>web_1</apart></program>': [
        "3: application shop, program db, apart = 'web_1': no other process of the application "
        "has this value, so it has no effect. Give its partner the same value. Ignore this if it "
        "exists only on other hosts."
    ],
    '\n<program pattern="queue"/>': [
        "4: application shop, program pattern queue: no process of the group shop on this host "
        "matches this rule. Use one of the processes: web_1, web_2, db. Ignore this if it "
        "exists only on other hosts."
    ],
    '<program pattern="web"/>\n<program pattern="web_"/>': [
        "3: application shop, program pattern web: this rule is never used, because every "
        "matching process on this host has a more specific rule. Remove the rule, or correct its "
        "pattern. Ignore this if it applies to processes on other hosts."
    ],
    f"\n{RANK}<program name='db'/>": [
        "2: application shop, start_sequence = '1': none of its programs has a start_sequence, "
        "so none starts automatically. Give its programs a start_sequence above 0, or remove "
        "this element."
    ],
    f'\n<program name="db">{RANK}</program>': [
        "2: application shop: its programs have a start_sequence but the application has none, "
        "so it starts only when an operator starts it. To start it automatically, give the "
        "application a start_sequence above 0."
    ],
}


@pytest.mark.parametrize(("elements", "words"), MISFITS.items())
def test_warns_about_a_rule_that_does_not_fit_the_configuration(
    elements: str, words: list[str]
) -> None:
    assert lint_warnings(in_application(elements), shop=["web_1", "web_2", "db"]) == words


def test_warns_about_a_process_index_beyond_the_address_list() -> None:
    text = in_application('<program pattern="web_"><addresses>@</addresses></program>')
    (warning,) = lint_warnings(text, shop=["web_2", "web_3"])
    assert warning.startswith("3: application shop, program pattern web_, addresses = '@': ")
    assert_mentions(warning, "shop:web_3", "index 3", "#")


def test_warns_once_about_each_colocated_application_that_gets_no_host() -> None:
    text = (
        '<root><application pattern="shop"><distribution>SINGLE_NODE</distribution>'
        "<addresses>@, alpha, beta</addresses></application></root>"
    )
    groups = {name: ["db", "web_7"] for name in ("shop", "shop_2", "shop_3")}
    first, second = lint_warnings(text, **groups)
    assert_mentions(first, "shop gets no host", "_N")
    assert_mentions(second, "shop_3", "index 2")


def test_warns_about_an_application_pattern_that_matches_no_group() -> None:
    text = '<root><application pattern="^sh"/>\n<application pattern="^x"/></root>'
    (warning,) = lint_warnings(text, shop=[])
    assert warning.startswith("2: application pattern ^x: no group")


def test_a_group_with_its_own_rule_is_not_suggested_for_another_rule() -> None:
    text = '<root><application pattern="plant_srv_"/><application pattern="plant_gui_"/></root>'
    (warning,) = lint_warnings(text, plant_srv_1=[])
    assert "plant_srv_1" not in warning
    assert "Correct or remove the rule" in warning


def test_warns_about_an_unknown_application() -> None:
    text = '<root><application name="shop"/>\n<application name="offices"/></root>'
    (warning,) = lint_warnings(text, shop=[], office=[])
    assert_mentions(warning, "2: application offices: ", "no group", "meant office,")


# --- the example -----------------------------------------------------------------------------


def test_the_example_rules_cause_no_warning() -> None:
    rules, warnings = parse_rules(EXAMPLE.read_bytes(), str(EXAMPLE), ADDRESSES)
    assert warnings == ()
    assert lint_rules(rules, PROGRAMS, {}, ADDRESSES) == ()
    assert sum(map(len, PROGRAMS.values())) == 20
    assert list(rules.applications) == list(PROGRAMS)


def test_the_example_rules_match_their_comments() -> None:
    rules, _ = parse_rules(EXAMPLE.read_bytes(), str(EXAMPLE), ADDRESSES)
    database = rules.process("storage", "database")
    assert (database.required, database.expected_loading) == (True, 40)
    assert database.addresses == ("alpha", "beta")
    assert rules.process("storage", "loader").wait_exit
    assert rules.process("ingest", "decoder_1").addresses == ("#",)
    assert not rules.process("watch", "collector").single
    assert rules.process("shop", "web_2").start_sequence == 2
    assert rules.process("shop", "web_admin").start_sequence == 0
    stops = sorted(PROGRAMS, key=lambda name: rules.application(name).stop_rank, reverse=True)
    assert stops == ["shop", "ingest", "storage", "watch"]
