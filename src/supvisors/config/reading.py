"""Parses the options of one section according to a table, and collects all errors."""

from __future__ import annotations

import difflib
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from supvisors.config.locate import Where
from supvisors.config.problem import SECTION, ConfigProblem
from supvisors.config.table import Option


class SectionReader:
    """Parses one section, and accumulates its errors (`problems`) and `warnings`.

    Args:
        table: the valid options.
        options: the expanded value of each option that is set.
        expansion_errors: by option, why its `%(...)s` expressions could not be expanded. `options`
            has the unexpanded value of such an option.
        where: returns the file and line of an option.
        section: the section's name, for error messages.
    """

    def __init__(
        self,
        table: Sequence[Option],
        options: Mapping[str, str],
        expansion_errors: Mapping[str, str],
        where: Where,
        section: str = SECTION,
    ) -> None:
        self._table = {option.name: option for option in table}
        self._section = section
        self._options = options
        self._expansion_errors = expansion_errors
        self._where = where
        self.problems: list[ConfigProblem] = []
        self.warnings: list[ConfigProblem] = []

    def values(self) -> dict[str, Any]:
        """Return the parsed values by field name, using the default for an invalid option."""
        values = {}
        for option in self._table.values():
            value = self._read(option)
            values[option.field or option.name] = value
        for name in self._options:
            if name not in self._table:
                self._reject_unknown(name)
        return values

    def has_error(self, *names: str) -> bool:
        return any(problem.option in names for problem in self.problems)

    def is_set(self, name: str) -> bool:
        return name in self._options

    def add_error(self, name: str, problem: str, hint: str, *, is_temporary: bool = False) -> None:
        self.problems.append(
            replace(self._make_problem(name, problem, hint), is_temporary=is_temporary)
        )

    def add_warning(self, name: str, problem: str, hint: str) -> None:
        self.warnings.append(self._make_problem(name, problem, hint))

    def sorted_problems(self) -> tuple[ConfigProblem, ...]:
        order = [*self._table, *self._options, *(problem.option for problem in self.problems)]
        return tuple(sorted(self.problems, key=lambda problem: order.index(problem.option)))

    def _read(self, option: Option) -> Any:
        problem = self._expansion_errors.get(option.name)
        if problem is not None:
            self.add_error(option.name, problem, option.hint)
            return option.default
        text = self._options.get(option.name)
        if text is None:
            return option.default
        try:
            return option.kind.read(text.strip())
        except ValueError as error:
            problem = str(error) if text.strip() else "the value is empty"
            self.add_error(option.name, problem, option.hint)
            return option.default

    def _reject_unknown(self, name: str) -> None:
        near = difflib.get_close_matches(name, self._table, n=1, cutoff=0.65)
        known = ", ".join(self._table)
        hint = (
            f"If you meant {near[0]}, correct the name"
            if near
            else f"Remove it; the valid options are {known}"
        )

        # An invented option, such as `http_password`, may hold a secret.
        self.problems.append(replace(self._make_problem(name, "unknown option", hint), value=""))

    def _make_problem(self, name: str, problem: str, hint: str) -> ConfigProblem:
        file, line = self._where(name)
        return ConfigProblem(
            file, line, name, self._options.get(name, ""), problem, hint, self._section
        )
