"""The spellings of classic Supvisors, sets of several files, and `supvisors migrate --rules`."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from supvisors.cli.commands.migrate import migrate
from supvisors.config import ConfigError
from supvisors.rules import lint_rules, parse_files, parse_rules, read_configured_files
from supvisors.rules.migrate import migrate_rules
from tests.support.messages import assert_mentions
from tests.support.rules.harness import ADDRESSES, FILE, book, errors_of, in_program, warnings
from tests.support.settings import parse

CLASSIC = """\
<?xml version="1.0" encoding="UTF-8"?>
<!-- Zürich -->
<root>
  <application name="shop">
    <distributed>0</distributed>
    <identifiers>alpha, beta</identifiers>
    <programs>
      <!-- first -->
      <program name="db">
        <start_sequence>1</start_sequence>
        <required>1<!-- always --></required>
      </program>
    </programs>
    <pattern name="web_"/>
  </application>
</root>
"""
CURRENT = """\
<?xml version="1.0" encoding="UTF-8"?>
<!-- Zürich -->
<root>
  <application name="shop">
    <distribution>SINGLE_INSTANCE</distribution>
    <addresses>alpha, beta</addresses>
    <!-- first -->
    <program name="db">
      <start_sequence>1</start_sequence>
      <required>true<!-- always --></required>
    </program>
    <program pattern="web_"/>
  </application>
</root>
"""
OLD = """<root><model name="last"><stop_sequence>2</stop_sequence></model>
<application name="shop"><start_sequence>1</start_sequence>
<program name="db"><start_sequence>1</start_sequence><reference>last</reference></program>
<program name="cache"><stop_sequence>1</stop_sequence></program>
<pattern name="web"><start_sequence>2</start_sequence></pattern></application></root>"""


def test_classic_and_current_spellings_have_the_same_digest() -> None:
    assert book(CLASSIC).digest == book(CURRENT).digest


def test_migrate_keeps_the_comments_and_the_layout(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "rules.xml"
    file.write_text(CLASSIC)
    assert migrate(rules=str(file)) == 0
    assert capsys.readouterr().out == CURRENT
    assert file.read_text() == CLASSIC


def test_pattern_element_with_a_stop_sequence_is_an_error() -> None:
    (error,) = errors_of(OLD)
    assert error.startswith("1: model last, stop_sequence = '2'")
    assert f"supvisors migrate --rules {FILE}" in error


@pytest.mark.parametrize(
    ("has_pattern", "is_lowest_first", "expected"),
    [(True, False, [0, 0, -1, -2]), (False, True, [0, 0, -1, -2]), (False, False, [0, 2, 1, 2])],
)
def test_migrate_reverses_only_old_stop_sequences(
    has_pattern: bool, is_lowest_first: bool, expected: list[int]
) -> None:
    text = OLD if has_pattern else OLD.replace("pattern", "program")
    result = migrate_rules(text.encode(), FILE, None, is_lowest_first=is_lowest_first)
    rules = book(result.text.decode())
    ranks = [rules.process("shop", name).stop_rank for name in ("other", "web", "cache", "db")]
    assert ranks == expected


def with_alias(elements: str) -> str:
    alias = '<root><alias name="front">beta, console</alias>'
    return in_program(elements).replace("<root>", alias)


def test_unknown_identifier_is_a_label_even_through_an_alias() -> None:
    text = with_alias("<identifiers>#, gpu, front</identifiers>")
    assert book(text).process("shop", "web").addresses == ("#", "@gpu", "beta", "@console")
    assert ["treated as a label" in warning for warning in warnings(text)] == [True, True]
    assert parse_rules(book(text).text, FILE, None)[0].digest == book(text).digest


def test_unknown_name_in_addresses_stays_an_error_next_to_identifiers() -> None:
    model = '<model name="m"><identifiers>front</identifiers></model></root>'
    (error,) = errors_of(with_alias("<addresses>front</addresses>").replace("</root>", model))
    assert "console is not a host" in error


LENIENT = """<root><alias name="front desk">beta</alias><alias name="all">front desk, alpha</alias>
<model name="big one"><identifiers>all</identifiers></model>
<application name="shop"><programs><program name="db"><reference>big one</reference></program>
<program name="web"><reference/></program>
<program name="mail"><reference>big</reference></program></programs></application></root>"""


def test_classic_file_can_have_spaces_in_names_and_references_to_no_model() -> None:
    rules = book(LENIENT)
    addresses = [rules.process("shop", name).addresses for name in ("db", "web", "mail")]
    assert addresses == [("beta", "alpha"), ("*",), ("*",)]
    empty, unknown = warnings(LENIENT)
    assert f"{FILE}:4: application shop, program web, reference" in empty
    assert "'big'" in unknown
    assert "big_one" in unknown
    assert parse_rules(rules.text, FILE, None)[0].digest == rules.digest
    current = LENIENT.replace("identifiers", "addresses").replace("<programs>", "")
    assert len(errors_of(current.replace("</programs>", ""))) == 6


def test_migrate_removes_an_unknown_reference_only_if_it_knows_all_files() -> None:
    settings = parse({"address_list": "alpha, beta"})[0]
    migrated = migrate_rules(LENIENT.encode(), FILE, settings, is_lowest_first=False)
    assert book(migrated.text.decode()).digest == book(LENIENT).digest
    alone = migrate_rules(LENIENT.encode(), FILE, None, is_lowest_first=False)
    assert b"<reference>big</reference>" in alone.text


def test_host_and_port_name_an_entry_of_supvisors_list() -> None:
    aliases = (("10.0.0.1:9001", ("alpha",)), ("node2", ("beta",)))
    settings = replace(parse({})[0], host_aliases=aliases)
    text = in_program("<identifiers>Node2, 10.0.0.1:9001</identifiers>")
    rules, found = parse_files({FILE: text.encode()}, ADDRESSES, settings)
    assert not found
    assert rules.digest == book(in_program("<addresses>beta, alpha</addresses>")).digest
    assert parse_rules(rules.text, FILE, None)[0].digest == rules.digest


def test_an_invalid_list_of_identifiers_is_reported_as_it_is_written() -> None:
    (error,) = errors_of(in_program("<identifiers>gpu, alpha beta</identifiers>"))
    assert_mentions(error, "identifiers = 'gpu, alpha beta'", "comma")


def test_a_misplaced_element_in_programs_is_named_and_hides_no_error() -> None:
    misplaced, invalid = errors_of(
        '<root><application name="shop"><programs>\n<start_sequence>1</start_sequence>\n'
        '<program name="db"><required>yes</required></program></programs></application></root>'
    )
    assert misplaced.startswith("2: application shop, programs, start_sequence = '1'")
    assert invalid.startswith("3: application shop, program db, required = 'yes'")


HOSTS = "<alpha>192.0.2.1, <beta>192.0.2.2, <gamma>192.0.2.3"
NATS = "nats://127.0.0.1:4222"


def parse_on_beta(options: dict[str, str]) -> tuple[tuple[str, ...], list[str]]:
    """Return the addresses and the warnings for `gamma, gpu` on a host that is no director."""
    settings = parse({**options, "directors": "alpha"}, identifier="beta")[0]
    data = in_program("<identifiers>gamma, gpu</identifiers>").encode()
    rules, found = parse_files({FILE: data}, settings.rule_names, settings)
    return rules.process("shop", "web").addresses, [each.problem for each in found]


@pytest.mark.parametrize(
    "options",
    [{"cluster": "star", "address_list": HOSTS}, {"cluster": NATS, "supvisors_list": HOSTS}],
)
def test_a_member_that_lists_all_hosts_treats_an_unknown_identifier_as_a_label(
    options: dict[str, str],
) -> None:
    assert parse_on_beta(options)[0] == ("gamma", "@gpu")


def test_a_member_that_does_not_list_all_hosts_warns_about_unknown_identifiers() -> None:
    addresses, found = parse_on_beta({"cluster": "star", "address_list": HOSTS.rpartition(",")[0]})
    assert addresses == ("gamma", "gpu")
    assert ["treated as a host" in each for each in found] == [True, True]


# --- several files -------------------------------------------------------------------------


def rules_file(application: str, host: str = "", loading: int = 0) -> bytes:
    shared = (
        f'<alias name="here">{host}</alias><model name="m"><loading>{loading}</loading></model>'
    )
    return (
        f'<root>{shared if host else ""}\n<application name="{application}"><program name="x">'
        "<reference>m</reference><addresses>here</addresses></program></application></root>"
    ).encode()


def test_models_and_aliases_are_looked_up_in_the_referring_file_first() -> None:
    files = {
        "a.xml": rules_file("a", "alpha", 10),
        "b.xml": rules_file("b", "beta", 20),
        "c.xml": rules_file("c"),
    }
    rules, found = parse_files(files, ADDRESSES)
    chosen = [rules.process(name, "x") for name in "abc"]
    assert [(*rule.addresses, rule.expected_loading) for rule in chosen] == [
        ("alpha", 10),
        ("beta", 20),
        ("beta", 20),
    ]
    assert [(each.file, each.option) for each in found] == [
        ("a.xml", "model m"),
        ("a.xml", "alias here"),
    ]
    assert "call this one here~1" in found[1].problem
    assert parse_rules(rules.text, FILE, None)[0].digest == rules.digest
    assert [(each.file, each.line) for each in lint_rules(rules, {"a": ["x"]}, {}, None)] == [
        ("b.xml", 2),
        ("c.xml", 2),
    ]


def test_application_in_two_files_is_an_error() -> None:
    with pytest.raises(ConfigError) as caught:
        parse_files({"a.xml": rules_file("shop", "beta"), "b.xml": rules_file("shop")}, ADDRESSES)
    (problem,) = caught.value.problems
    assert_mentions(problem, "b.xml:2: application shop: ", "twice", "a.xml, line 2")


def test_a_file_that_is_not_xml_hides_no_error_in_the_other_files() -> None:
    invalid = rules_file("b").replace(b"<reference>", b"<required>yes</required><reference>")
    with pytest.raises(ConfigError) as caught:
        parse_files({"a.xml": rules_file("a", "alpha")[:-1], "b.xml": invalid}, ADDRESSES)
    found = [(each.file, each.value) for each in caught.value.problems]
    assert found == [("a.xml", ""), ("b.xml", "yes")], "a.xml defines the model and the alias"


def test_each_glob_must_match_a_file(tmp_path: Path) -> None:
    for name in ("b.xml", "a.xml"):
        (tmp_path / name).write_text(name)

    def read(globs: str) -> list[bytes]:
        settings = parse({"rules_files": globs})[0]
        return list(read_configured_files(settings, lambda _: ("conf", 7)).values())

    assert read(f"{tmp_path}/b.xml\n{tmp_path}/*.xml") == [b"a.xml", b"b.xml"]
    with pytest.raises(ConfigError, match=r"conf:7: .* rules_files = '.*/x\*': .*glob"):
        read(f"{tmp_path}/*.xml {tmp_path}/x*")


def test_rules_file_and_rules_files_exclude_each_other() -> None:
    with pytest.raises(ConfigError, match="rules_file is also set"):
        parse({"rules_file": "/a.xml", "rules_files": "/b.xml"})
