"""The element `restart_limit`."""

from __future__ import annotations

import pytest

from supvisors.rules.changes import changes
from tests.support.rules.harness import FILE, book, errors_of, in_application, in_program, warnings

RESTARTS = "<running_failure_strategy>RESTART_PROCESS</running_failure_strategy>"
CONTINUES = "<running_failure_strategy>CONTINUE</running_failure_strategy>"
LIMIT = "<restart_limit>3</restart_limit>"


def test_a_program_takes_its_limit_from_itself_then_its_model_then_its_application() -> None:
    text = f"""<root><model name="once"><restart_limit>1</restart_limit></model>
      <application name="shop">{RESTARTS}{LIMIT}
        <program name="own"><reference>once</reference><restart_limit>0</restart_limit></program>
        <program name="modelled"><reference>once</reference></program>
        <program name="listed"/>
        <program name="job">{CONTINUES}</program>
      </application></root>"""
    names = ("own", "modelled", "listed", "unlisted", "job")
    assert [book(text).process("shop", name).restart_limit for name in names] == [0, 1, 3, 3, None]
    assert warnings(text) == []


def test_an_invalid_limit_is_reported_with_its_line_and_the_allowed_values() -> None:
    (error,) = errors_of(in_program(f"{RESTARTS}\n<restart_limit>-1</restart_limit>"))
    assert error.startswith("5: ")
    assert "from 0 to 1000, for example: <restart_limit>5</restart_limit>" in error


@pytest.mark.parametrize(
    ("text", "line"),
    [
        (in_program(LIMIT), 4),
        (in_application(f'{LIMIT}<program name="web"/>'), 3),
        (in_application(f'{RESTARTS}\n<program name="web">{CONTINUES}{LIMIT}</program>'), 4),
    ],
    ids=["program", "application", "overridden strategy"],
)
def test_a_limit_without_a_restarting_strategy_is_ignored_with_a_warning(
    text: str, line: int
) -> None:
    (warning,) = warnings(text)
    assert warning.startswith(f"{FILE}:{line}: ")
    assert "no effect" in warning
    assert book(text).process("shop", "web").restart_limit is None


def test_an_application_limit_that_one_program_uses_causes_no_warning() -> None:
    text = in_application(f'{LIMIT}<program name="web">{RESTARTS}</program><program name="job"/>')
    assert warnings(text) == []


def test_a_limit_of_zero_changes_the_digest_and_appears_in_the_preview() -> None:
    old = book(in_program(RESTARTS))
    new = book(in_program(f"{RESTARTS}<restart_limit>0</restart_limit>"))
    assert new.digest != old.digest
    assert list(changes(old, new)) == ["~ program shop:web: restart_limit none -> 0"]
