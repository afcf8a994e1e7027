"""What was found wrong so far in one reading of a rules file."""

from __future__ import annotations

import difflib
from collections.abc import Iterable

from supvisors.config import ConfigProblem


class Diagnostics:
    """All that is to be said about one file."""

    def __init__(self, file: str) -> None:
        self._file = file
        self.mistakes: list[ConfigProblem] = []
        self.warnings: list[ConfigProblem] = []

    def refuse(self, line: int, path: str, problem: str, hint: str, value: str = "") -> None:
        """Note a mistake; `path` names the element, from the outermost one inwards."""
        self.mistakes.append(ConfigProblem(self._file, line, path, value, problem, hint, ""))

    def warn(self, line: int, path: str, problem: str, hint: str, value: str = "") -> None:
        """Note what an operator should look at."""
        self.warnings.append(ConfigProblem(self._file, line, path, value, problem, hint, ""))


def join(*parts: str) -> str:
    """Return the path of an element: `application shop, program web, start_sequence`."""
    return ", ".join(filter(None, parts))


def name_hint(name: str, known: Iterable[str], what: str) -> str:
    """Return what to write instead of a name that is not known.

    Args:
        what: what the names are, in the plural.
    """
    names = list(known)
    near = difflib.get_close_matches(name, names, n=1)
    if near:
        return f"If you meant {near[0]}, correct the spelling"
    return f"Use one of the {what}: {', '.join(names)}" if names else f"No {what} are defined"
