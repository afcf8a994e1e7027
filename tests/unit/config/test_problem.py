"""Formatting of configuration errors."""

from __future__ import annotations

import pytest

from supvisors.config import ConfigError, ConfigProblem


@pytest.mark.parametrize(
    ("problem", "line"),
    [
        (
            ConfigProblem("/etc/s.conf", 3, "event_port", "x", "not a number", "Write 65002"),
            "/etc/s.conf:3: [supvisors] event_port = 'x': not a number. Write 65002.",
        ),
        (
            ConfigProblem("/etc/s.conf", None, "event_port", "", "has no value", "Write 65002"),
            "/etc/s.conf: [supvisors] event_port: has no value. Write 65002.",
        ),
        (
            ConfigProblem("/etc/s.conf", 3, "", "", "nobody reads it", "Remove it", "supvisor"),
            "/etc/s.conf:3: [supvisor]: nobody reads it. Remove it.",
        ),
        (
            ConfigProblem("/etc/s.conf", 3, "", "", "is no line", "Remove it", ""),
            "/etc/s.conf:3: is no line. Remove it.",
        ),
        (
            ConfigProblem("s.conf", 3, "user", "a\nb", "two\nlines\r\n here", "Write\none"),
            "s.conf:3: [supvisors] user = 'a\\nb': two lines here. Write one.",
        ),
        (
            ConfigProblem("s.conf", 3, "\x1b[2J", "", "there is no such option", "Remove it"),
            "s.conf:3: [supvisors] ␛[2J: there is no such option. Remove it.",
        ),
    ],
)
def test_a_problem_is_formatted_as_one_line(problem: ConfigProblem, line: str) -> None:
    assert str(problem) == line


def test_a_config_error_lists_all_its_problems() -> None:
    first = ConfigProblem("s.conf", 1, "a", "x", "bad", "Mend it")
    second = ConfigProblem("s.conf", 2, "b", "y", "bad", "Mend it")
    error = ConfigError((first, second))
    assert str(first) in str(error)
    assert str(second) in str(error)
