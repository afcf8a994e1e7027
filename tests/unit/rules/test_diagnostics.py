"""Errors in a rules file are reported with line, element, value, cause and fix."""

from __future__ import annotations

import pytest

from supvisors.config import ConfigError
from supvisors.domain.patterns import HINT
from supvisors.rules import parse_rules, read_configured_files
from tests.support.rules.harness import ADDRESSES, errors_of, in_application, in_program
from tests.support.settings import parse

PROGRAM = "application shop, program web"
RANK = "Use a whole number from -9999 to 9999, for example: <start_sequence>1</start_sequence>."
PROGRAM_ELEMENTS = (
    "addresses, identifiers, instances, required, start_sequence, stop_sequence, wait_exit, "
    "expected_loading, loading, starting_failure_strategy, running_failure_strategy, "
    "restart_limit, extra_args, self_fence, memory_limit, requires, apart, schedule, timezone, "
    "reference, "
    "readiness, liveness"
)
ADDRESSES_HINT = (
    "Use hosts, aliases or @labels separated by commas, or * for all hosts; add either # or @ to "
    "select one of them by index, for example: <addresses>alpha, beta</addresses>."
)

#: Each rules file, with all its expected errors.
INVALID_RULES = {
    # values
    in_program("<start_sequence>first</start_sequence>"): [
        f"4: {PROGRAM}, start_sequence = 'first': not a whole number. {RANK}"
    ],
    in_program("<start_sequence>12345</start_sequence>"): [
        f"4: {PROGRAM}, start_sequence = '12345': not in the range from -9999 to 9999. {RANK}"
    ],
    in_program("<start_sequence/>"): [f"4: {PROGRAM}, start_sequence: the value is empty. {RANK}"],
    in_application("\n<starting_strategy>BEST</starting_strategy>"): [
        "4: application shop, starting_strategy = 'BEST': not an allowed value. Use CONFIG, "
        "LESS_LOADED, MOST_LOADED, LOCAL, LESS_LOADED_NODE or MOST_LOADED_NODE, for example: "
        "<starting_strategy>LESS_LOADED</starting_strategy>."
    ],
    in_program("<addresses>, ,</addresses>"): [
        f"4: {PROGRAM}, addresses = ', ,': the list has no entry. {ADDRESSES_HINT}"
    ],
    in_program("<addresses>#, alpha, @</addresses>"): [
        f"4: {PROGRAM}, addresses = '#, alpha, @': # and @ cannot be used in the same list. "
        f"{ADDRESSES_HINT}"
    ],
    in_program("<addresses>alpha*</addresses>"): [
        f"4: {PROGRAM}, addresses = 'alpha*': * and # cannot be part of a name. {ADDRESSES_HINT}"
    ],
    in_program("<addresses>alpha beta</addresses>"): [
        f"4: {PROGRAM}, addresses = 'alpha beta': a comma is missing between two names. "
        f"{ADDRESSES_HINT}"
    ],
    # names
    in_program("<addresses>alpha, north, gama</addresses>"): [
        f"4: {PROGRAM}, addresses = 'alpha, north, gama': north is not a host of this cluster. "
        "Use one of the known names: alpha, beta, gamma.",
        f"4: {PROGRAM}, addresses = 'alpha, north, gama': gama is not a host of this cluster. If "
        "you meant gamma, correct the spelling.",
    ],
    '<root><alias name="disks">alpha, bet</alias>\n<alias name="x">disks</alias></root>': [
        "1: alias disks = 'alpha, bet': bet is not a host of this cluster or an alias. If you "
        "meant beta, correct the spelling.",
    ],
    '<root><alias name="a">b</alias>\n<alias name="b">alpha, c</alias><alias name="c">a</alias>\n'
    '<alias name="d">d, a</alias></root>': [
        "1: alias a = 'b': these aliases form a cycle: a -> b -> c -> a. Remove b from this alias.",
        "3: alias d = 'd, a': these aliases form a cycle: d -> d. Remove d from this alias.",
    ],
    '<root><alias name="a">@, beta</alias><model name="m"><addresses>#, a</addresses></model>'
    "</root>": [
        "1: model m, addresses = '#, a': # and @ cannot be used in the same list. Remove one of "
        "them, from this list or from the aliases that it uses."
    ],
    '<root><alias name="@a">beta</alias></root>': [
        "1: alias @a: *, #, @ and names that begin with @ have a meaning of their own. Rename the "
        "alias."
    ],
    '<root><alias name="alpha">beta</alias></root>': [
        "1: alias alpha: a host already has this name. Rename the alias."
    ],
    '<root><alias name="disks">beta</alias><application name="a"><program name="b">'
    "<addresses>disk</addresses></program></application></root>": [
        "1: application a, program b, addresses = 'disk': disk is not a host of this cluster or "
        "an alias. If you meant disks, correct the spelling."
    ],
    "<root><application/>\n<model/>\n<alias>alpha</alias></root>": [
        "1: application: the name or pattern attribute is missing. Use this form: <application "
        'name="…">.',
        '2: model: the name attribute is missing. Use this form: <model name="…">.',
        '3: alias: the name attribute is missing. Use this form: <alias name="…">.',
    ],
    in_application("<program/>"): [
        "3: application shop, program: the name or pattern attribute is missing. Use this "
        'form: <program name="…">.'
    ],
    in_application('<program name="web" pattern="w"/>'): [
        f"3: {PROGRAM}: name and pattern cannot be used together. Use this form: "
        '<program name="…">.'
    ],
    in_application('<program name="shop:web"/><program pattern="(a+)+"/>'): [
        "3: application shop, program, name = 'shop:web': not a valid name. Use a name without "
        "spaces, colons or slashes.",
        "3: application shop, program, pattern = '(a+)+': matching could be too slow, because the "
        f"regular expression has a repeated group. {HINT}.",
    ],
    '<root><application name="supvisors"/></root>': [
        "1: application supvisors: this group is the Supvisors agent, which rules cannot "
        "manage. Remove this rule."
    ],
    # places
    "<rules/>": ["1: <rules>: the top-level element must be <root>. Rename it."],
    '<root colour="red"><application name="shop" nmae="x"/></root>': [
        "1: root, colour: this attribute is not allowed here. Remove it.",
        "1: application shop, nmae = 'x': this attribute is not allowed here. If you meant "
        "name, correct the spelling.",
    ],
    "<root>\n<aplication/>\n<program/></root>": [
        "2: aplication: this element is not allowed here. If you meant application, correct the "
        "spelling.",
        "3: program: this element is not allowed here. Use one of the allowed elements: "
        "application, model, alias.",
    ],
    in_program("<colour>red</colour>\n<required>true<b/></required>"): [
        f"4: {PROGRAM}, colour: this element is not allowed here. Use one of the allowed "
        f"elements: {PROGRAM_ELEMENTS}.",
        f"5: {PROGRAM}, required, b: this element is not allowed here. Remove it.",
    ],
    in_program('<required to="x">false</required>'): [
        f"4: {PROGRAM}, required, to: this attribute is not allowed here. Remove it."
    ],
    in_program("<starting_strategy>CONFIG</starting_strategy>"): [
        f"4: {PROGRAM}, starting_strategy = 'CONFIG': this element is not allowed here. If you "
        "meant starting_failure_strategy, correct the spelling."
    ],
    in_program("<failover>spread</failover>"): [
        f"4: {PROGRAM}, failover = 'spread': this element is not allowed here. Put it directly "
        "inside <application>."
    ],
    '<root><application name="shop" failover="spread"/></root>': [
        "1: application shop, failover = 'spread': this attribute is not allowed here. Write it "
        "as an element: <failover>...</failover>."
    ],
    in_application("words"): [
        "2: application shop = 'words': text is not allowed between elements. Remove it."
    ],
    # duplicates
    '<root><application name="a"/>\n<application name="a"/></root>': [
        "2: application a: this is defined twice (first on line 1). Remove one of them."
    ],
    '<root><model name="a"/>\n<model name="a"/></root>': [
        "2: model a: this is defined twice (first on line 1). Remove one of them."
    ],
    '<root><alias name="a">beta</alias>\n<alias name="a">beta</alias></root>': [
        "2: alias a: this is defined twice. Remove one of them."
    ],
    in_application('<program name="web"/>\n<program pattern="web"/>\n<program name="web"/>'): [
        f"5: {PROGRAM}: this is defined twice (first on line 3). Remove one of them."
    ],
    in_application('<program pattern="web"/>\n<program pattern="web"/>'): [
        "4: application shop, program pattern web: this is defined twice (first on line 3). "
        "Remove one of them."
    ],
    in_program("<wait_exit>true</wait_exit>\n<wait_exit>true</wait_exit>"): [
        f"5: {PROGRAM}, wait_exit: this is defined twice (first on line 4). Remove one of them."
    ],
    in_program("<expected_loading>1</expected_loading>\n<loading>1</loading>"): [
        f"5: {PROGRAM}, loading: this is defined twice (first on line 4). Remove one of them."
    ],
    # references
    in_program("<reference>small</reference>"): [
        f"4: {PROGRAM}, reference = 'small': no <model> element has this name. No models are "
        "defined."
    ],
    '<root><model name="small"/><model name="x">\n<reference>smal</reference></model></root>': [
        "2: model x, reference = 'smal': no <model> element has this name. If you meant small, "
        "correct "
        "the spelling."
    ],
    '<root><model name="a"><reference>b</reference></model>\n'
    '<model name="b"><reference>a</reference></model>\n'
    '<model name="c"><reference>b</reference></model>\n'
    '<model name="d"><reference>d</reference></model></root>': [
        "1: model a, reference = 'b': the <reference> elements form a cycle that leads back to "
        "this "
        "<model>. Remove one of the references.",
        "2: model b, reference = 'a': the <reference> elements form a cycle that leads back to "
        "this "
        "<model>. Remove one of the references.",
        "4: model d, reference = 'd': the <reference> elements form a cycle that leads back to "
        "this "
        "<model>. Remove one of the references.",
    ],
}


@pytest.mark.parametrize(("text", "message"), INVALID_RULES.items())
def test_each_invalid_rule_gives_the_expected_message(text: str, message: list[str]) -> None:
    assert errors_of(text) == message


def test_all_errors_are_reported_together_in_file_order() -> None:
    text = in_application(
        "<stop_sequence>x</stop_sequence>\n"
        '<program name="web"><required>maybe</required>\n<colour/></program>\n'
        '<program pattern="w"><addresses>delta</addresses></program>'
    )
    assert [message.partition(":")[0] for message in errors_of(text)] == ["3", "4", "5", "6"]


def test_control_characters_in_a_value_are_escaped() -> None:
    (message,) = errors_of(in_program("<required>\x9b2J</required>"))
    assert r"required = '\x9b2J'" in message
    text = '<root><application name="\x9b2J"><program/></application></root>'
    assert all("\x9b" not in line for line in errors_of(text))


def test_errors_do_not_hide_the_warnings() -> None:
    text = in_program("<required>true</required><stop_sequence>x</stop_sequence>")
    with pytest.raises(ConfigError) as caught:
        parse_rules(text.encode(), "f", ADDRESSES)
    assert [warning.option for warning in caught.value.warnings] == [f"{PROGRAM}, required"]


def test_an_unreadable_rules_file_is_reported_at_the_rules_file_option(tmp_path: object) -> None:
    for path, words in [
        (f"{tmp_path}/none.xml", "No such file or directory"),
        (f"{tmp_path}", "Is a directory"),
    ]:
        with pytest.raises(ConfigError) as caught:
            read_configured_files(parse({"rules_file": path})[0], lambda option: ("conf", 7))
        (problem,) = caught.value.problems
        assert (problem.file, problem.line) == ("conf", 7)
        assert (problem.option, problem.value) == ("rules_file", path)
        assert words in problem.problem
