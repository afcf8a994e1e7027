"""The errors and warnings about `requires`, and about other elements that depend on each other."""

from __future__ import annotations

import pytest

from supvisors.rules import lint_rules
from supvisors.rules.validation import validate_rules
from tests.support.rules.harness import book, errors_of, in_application, in_program


def element(tag: str, name: str, sequence: int, requires: str = "", inner: str = "") -> str:
    requires = f"<requires>{requires}</requires>" if requires else ""
    start = f"<start_sequence>{sequence}</start_sequence>"
    return f'<{tag} name="{name}">{start}{requires}{inner}</{tag}>\n'


def program(name: str, sequence: int = 1, requires: str = "", inner: str = "") -> str:
    return element("program", name, sequence, requires, inner)


def application(name: str, *programs: str, sequence: int = 1, requires: str = "") -> str:
    return element("application", name, sequence, requires, "".join(programs))


def root(*applications: str) -> str:
    return f"<root>{''.join(applications)}</root>"


def test_entries_of_an_application_are_added_to_each_process() -> None:
    rules = book(root(application("shop", program("web", 1, "mail, store"), requires="store, dns")))
    assert rules.process("shop", "web").requires == ("mail", "store", "dns")
    assert rules.process("shop", "other").requires == ("store", "dns")


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (application("a", program("x", 1, ":y"), program("y", 1, "a:x")), ["cycle", ":y", "a:x"]),
        (application("a", program("x", 1, "a")), ["cycle: a -> a"]),
        (application("a", program("x"), requires=":x"), ["cycle: :x -> :x", "other programs"]),
        (application("a", requires="b") + application("b", requires="a"), ["a -> b"]),
        (
            application("a", program("x", 1, "b")) + application("b", program("y", 1, "a:x")),
            ["cycle", "a:x -> b"],
        ),
        (
            '<application pattern="a"><program pattern="w"><requires>:w1</requires></program>'
            "</application>",
            ["cycle: :w1 -> :w1"],
        ),
        (
            application("a", program("x", 3, ":y"), program("y", 7)),
            ["requires = ':y'", "start_sequence 7", "start_sequence 3"],
        ),
        (
            application("a", program("x", 1, "b:y"), sequence=4) + application("b", sequence=6),
            ["requires = 'b:y'", "start_sequence 6", "start_sequence 4"],
        ),
        (
            application("a", program("x"), requires="b") + application("b", sequence=2),
            ["application a, requires = 'b'", "start_sequence 2"],
        ),
    ],
)
def test_entry_that_can_never_be_met_is_an_error(text: str, words: list[str]) -> None:
    (error,) = errors_of(root(text))
    assert [word for word in words if word not in error] == []


@pytest.mark.parametrize(
    "text",
    [
        application("a", program("x", 1, ":y, unmanaged"), program("y", 1)),
        application("a", program("tool", 0, "a, b"), program("y", 5))
        + application("b", sequence=2),
        # Only the required process stands for the application.
        application("a", program("x", 1, "b"))
        + application("b", program("y", 1, "", "<required>1</required>"), program("z", 1, "a")),
    ],
)
def test_entry_that_can_be_met_is_accepted(text: str) -> None:
    assert book(root(text)).is_managed("a")


def test_error_has_the_line_of_the_model_that_sets_the_entry() -> None:
    shop = application("a", program("x", 1, "", "<reference>m</reference>"))
    (error,) = errors_of(root(shop, '\n<model name="m"><requires>:x</requires></model>'))
    assert error.startswith("4: application a, program x, requires = ':x'")


def test_after_is_rejected_with_the_alternatives() -> None:
    (error,) = errors_of(in_program("<after>db</after>"))
    assert "<requires>" in error
    assert "<start_sequence>" in error


def test_each_in_a_colocated_application_is_an_error() -> None:
    each = program("web", 1, "", "<instances>each</instances>")
    (error,) = errors_of(in_application(f"<distribution>SINGLE_NODE</distribution>\n{each}"))
    assert error.startswith("4: application shop, program web, instances = 'each'")
    assert "distribution of the application is SINGLE_NODE" in error


def test_entries_and_operands_that_this_host_lacks_are_warnings() -> None:
    formula = "<operational_status>'w.*' and 'bd'</operational_status>"
    web = program("web", 1, ":db, :bd, mail, mail:queue, mail:qeue, stor")
    rules = book(root(application("shop", formula, web)))
    processes = {"shop": ["web", "db"], "mail": ["queue"]}
    found = (
        *validate_rules(rules, None, processes).warnings,
        *lint_rules(rules, processes, {}, None),
    )
    assert [warning.value for warning in found] == [":bd", "mail:qeue", "stor", "'w.*' and 'bd'"]


def test_name_of_a_sibling_is_an_error_unless_an_application_has_that_name_too() -> None:
    shop = application("shop", program("web", 1, "db, mail, ntp"), program("db", 1))
    rules = book(root(shop, application("mail", program("queue", 1))))
    found = validate_rules(rules, None, {"shop": ["web", "mail", "ntp"], "ntp": ["ntp"]})
    assert [(error.value, error.hint) for error in found.problems] == [("db", "Write :db instead")]


def crossed(inner: str) -> str:
    """Return two applications whose first program requires the second program of the other."""
    return root(
        application("a", program("x", 1, "b:y", inner), program("y", 2)),
        application("b", program("x", 1, "a:y", inner), program("y", 2)),
    )


def test_deadlock_of_entries_and_start_sequences_is_an_error() -> None:
    (error,) = errors_of(crossed("<required>true</required>"))
    assert all(each in error for each in ("requires a:y", "requires b:y", "after"))


def test_crossed_entries_are_valid_if_later_programs_need_not_wait() -> None:
    assert book(crossed("")).process("a", "x").requires == ("b:y",)
