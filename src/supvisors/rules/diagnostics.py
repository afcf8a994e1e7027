"""Collects errors and warnings about a rules file."""

from __future__ import annotations

import difflib
from collections.abc import Iterable

from supvisors.config import ConfigProblem


class Diagnostics:
    """The errors (`problems`) and `warnings` found in one file."""

    def __init__(self, file: str) -> None:
        self._file = file
        self.problems: list[ConfigProblem] = []
        self.warnings: list[ConfigProblem] = []

    def add_error(self, line: int, path: str, problem: str, hint: str, value: str = "") -> None:
        """Record an error. `path` identifies the element; see `join`."""
        self.problems.append(ConfigProblem(self._file, line, path, value, problem, hint, ""))

    def add_warning(self, line: int, path: str, problem: str, hint: str, value: str = "") -> None:
        """Record a warning. `path` identifies the element; see `join`."""
        self.warnings.append(ConfigProblem(self._file, line, path, value, problem, hint, ""))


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
