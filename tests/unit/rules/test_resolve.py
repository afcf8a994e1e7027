"""References, aliases, inheritance, and `required` without a start sequence."""

from __future__ import annotations

import pytest

from supvisors.domain.rules import ProcessRule, RunningFailureStrategy, StartingFailureStrategy
from tests.support.rules.harness import FILE, book, in_application, in_program, warnings

R = RunningFailureStrategy
S = StartingFailureStrategy
MODELS = """
<root><model name="server"><required>true</required><start_sequence>1</start_sequence>
<expected_loading>20</expected_loading><instances>each</instances></model>
<model name="big"><expected_loading>50</expected_loading><reference>server</reference></model>
<application name="shop">{}</application></root>
"""


def program(elements: str) -> ProcessRule:
    text = MODELS.format(f'<program name="web">{elements}</program>')
    return book(text).process("shop", "web")


def test_program_inherits_the_values_of_the_model_that_it_references() -> None:
    assert program("<reference>server</reference>") == ProcessRule(
        required=True, start_sequence=1, expected_loading=20, single=False
    )


@pytest.mark.parametrize("order", [1, -1])
def test_program_elements_override_the_referenced_model_in_any_order(order: int) -> None:
    elements = [
        "<reference>server</reference>",
        "<loading>5</loading>",
        "<instances>one</instances>",
    ]
    assert program("".join(elements[::order])) == ProcessRule(
        required=True, start_sequence=1, expected_loading=5
    )


def test_a_model_overrides_the_model_that_it_references() -> None:
    assert program("<reference>big</reference>").expected_loading == 50
    assert program("<reference>big</reference>").required


def test_a_model_may_be_defined_after_its_use() -> None:
    text = (
        '<root><application name="shop"><program name="web"><reference>m</reference></program>'
        '</application><model name="m"><loading>7</loading></model></root>'
    )
    assert book(text).process("shop", "web").expected_loading == 7


def test_an_alias_expands_to_its_hosts_without_duplicates() -> None:
    text = (
        '<root><application name="shop"><program name="web"><addresses>beta, disks</addresses>'
        '</program></application><alias name="disks">gamma, beta, alpha</alias></root>'
    )
    assert book(text).process("shop", "web").addresses == ("beta", "gamma", "alpha")


APPLICATION = (
    "<starting_failure_strategy>STOP</starting_failure_strategy>"
    "<running_failure_strategy>STOP_APPLICATION</running_failure_strategy>"
)


def test_a_program_has_the_strategies_of_its_application() -> None:
    rules = book(in_application(f'{APPLICATION}<program name="web"/>'))
    for name in ("web", "without a rule"):
        rule = rules.process("shop", name)
        assert (rule.starting_failure_strategy, rule.running_failure_strategy) == (
            S.STOP,
            R.STOP_APPLICATION,
        )


def test_a_program_strategy_overrides_the_application_even_with_continue() -> None:
    own = "<running_failure_strategy>CONTINUE</running_failure_strategy>"
    rules = book(in_application(f'{APPLICATION}<program name="web">{own}</program>'))
    assert rules.process("shop", "web").running_failure_strategy is R.CONTINUE
    assert rules.process("shop", "web").starting_failure_strategy is S.STOP


def test_a_model_strategy_overrides_the_application() -> None:
    text = MODELS.format(f'{APPLICATION}<program name="web"><reference>x</reference></program>')
    own = "<running_failure_strategy>CONTINUE</running_failure_strategy>"
    text = text.replace("<root>", f'<root><model name="x">{own}</model>')
    assert book(text).process("shop", "web").running_failure_strategy is R.CONTINUE


REQUIRED = (
    "application shop, program web, required = 'true': this element is ignored, because a "
    "program without a start_sequence is not started with its application. Add a start_sequence "
    "above 0, or remove <required>."
)


@pytest.mark.parametrize("rank", ["", "<start_sequence>0</start_sequence>"])
def test_required_without_a_start_sequence_is_ignored_with_a_warning(rank: str) -> None:
    text = in_program(f"<loading>1</loading>{rank}\n<required>true</required>")
    assert warnings(text) == [f"{FILE}:5: {REQUIRED}"]
    assert book(text).process("shop", "web") == ProcessRule(expected_loading=1)


def test_warning_about_required_inherited_from_a_model_names_the_line_of_the_program() -> None:
    text = (
        '<root><model name="m"><required>true</required></model>\n'
        '<application name="shop"><program name="web"><reference>m</reference></program>'
        "</application></root>"
    )
    assert warnings(text) == [f"{FILE}:2: {REQUIRED}"]


def test_unreferenced_model_causes_no_warning() -> None:
    assert warnings('<root><model name="m"><required>true</required></model></root>') == []
