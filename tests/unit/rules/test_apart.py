"""The element `apart`."""

from __future__ import annotations

import pytest

from tests.support.rules.harness import book, errors_of, in_application


@pytest.mark.parametrize(
    ("application", "program", "fix"),
    [
        ("<failover>together</failover>", "", "use <failover>spread</failover>"),
        ("<distribution>SINGLE_INSTANCE</distribution>", "", "<distribution>"),
        (
            "<failover>spread</failover><distribution>SINGLE_NODE</distribution>",
            "",
            "<distribution>",
        ),
        ("", "<instances>each</instances>", "<instances>"),
    ],
)
def test_apart_is_rejected_where_programs_must_share_a_machine(
    application: str, program: str, fix: str
) -> None:
    text = f'{application}<program name="db">{program}\n<apart>db</apart></program>'
    (error,) = errors_of(in_application(text))
    assert error.startswith("4:")
    assert f"Remove <apart> or {fix}" in error


def test_apart_applies_to_every_process_of_a_pattern() -> None:
    text = '<failover>spread</failover><program pattern="db_"><apart>db</apart></program>'
    rules = book(in_application(text))
    assert [rules.process("shop", name).apart for name in ("db_0", "db_1", "web")] == [
        "db",
        "db",
        "",
    ]
