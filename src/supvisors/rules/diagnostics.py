"""Collects errors and warnings about a rules file."""

from __future__ import annotations

import difflib
import re
from collections.abc import Iterable
from typing import Final

from supvisors.config import ConfigProblem
from supvisors.domain.runs import hide_url_secrets


class Line(int):
    """A line number that also identifies its file, because rules can come from several files."""

    file: str

    @classmethod
    def in_file(cls, file: str, number: int) -> Line:
        line = cls(number)
        line.file = file
        return line


class OptionLine(Line):
    """A line in Supervisor's configuration. Messages about it use the syntax of that file."""


#: How to rewrite the XML examples and terms in a message about an `OptionLine`.
_AS_OPTIONS: Final = (
    (r'<header name="(\w+)">(.*?)</header>', r"header='\1: \2'"),
    (r"<(\w+)>([^<]*)</\1>", r"\1 = \2"),
    (r"<(\w+) (.*?)/>", r"\1 = \2"),
    ("<application>", "[group:…]"),
    (r"<(\w+)>", r"\1"),
    (r"\belement(s?)\b", r"option\1"),
)


def file_of(line: int, default: str) -> str:
    """Return the file of a `Line`, or `default` for a plain number."""
    return line.file if isinstance(line, Line) else default


def in_file_order(problems: Iterable[ConfigProblem]) -> tuple[ConfigProblem, ...]:
    """Return errors or warnings sorted by file and line."""
    return tuple(sorted(problems, key=lambda problem: (problem.file, problem.line or 0)))


class Diagnostics:
    """The errors (`problems`) and `warnings` found in a set of rules.

    Args:
        file: the file for messages whose line is not a `Line`.
    """

    def __init__(self, file: str) -> None:
        self._file = file
        self.problems: list[ConfigProblem] = []
        self.warnings: list[ConfigProblem] = []

    def add_error(self, line: int, path: str, problem: str, hint: str, value: str = "") -> None:
        """Record an error. `path` identifies the element; see `join`."""
        self.problems.append(self.make_problem(line, path, problem, hint, value))

    def add_warning(self, line: int, path: str, problem: str, hint: str, value: str = "") -> None:
        """Record a warning. `path` identifies the element; see `join`."""
        self.warnings.append(self.make_problem(line, path, problem, hint, value))

    def make_problem(
        self, line: int, path: str, problem: str, hint: str, value: str = ""
    ) -> ConfigProblem:
        """Return a message in the syntax of the file that has the line, without recording it."""
        value = hide_url_secrets(value)
        if isinstance(line, OptionLine):
            # A line that is indented by accident, such as `environment`, continues the value.
            value = re.sub(r"(?s)(\n\w+\s*=).*", r"\1 …", value)
            for xml, option in _AS_OPTIONS:
                problem = re.sub(xml, option, problem)
                hint = re.sub(xml, option, hint)
        return ConfigProblem(file_of(line, self._file), int(line), path, value, problem, hint, "")


def join(*parts: str) -> str:
    """Return the path of an element: `application shop, program web, start_sequence`."""
    return ", ".join(filter(None, parts))


def name_hint(name: str, known: Iterable[str], what: str) -> str:
    """Return a hint for an unknown name: the closest known name, or else all known names.

    Args:
        what: a plural noun for the names, such as "models".
    """
    names = list(known)
    near = difflib.get_close_matches(name, names, n=1)
    if near:
        return f"If you meant {near[0]}, correct the spelling"
    return f"Use one of the {what}: {', '.join(names)}" if names else f"No {what} are defined"
