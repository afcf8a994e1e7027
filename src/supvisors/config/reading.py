"""Reads the options of one section by a table, and collects all mistakes."""

from __future__ import annotations

import difflib
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from supvisors.config.locate import Where
from supvisors.config.problem import SECTION, ConfigProblem
from supvisors.config.table import Option


class SectionReading:
    """One reading of the options, with what was found wrong so far."""

    def __init__(
        self,
        table: Sequence[Option],
        options: Mapping[str, str],
        problems: Mapping[str, str],
        where: Where,
        section: str = SECTION,
    ) -> None:
        self._table = {option.name: option for option in table}
        self._section = section
        self._options = options
        self._problems = problems
        self._where = where
        self.mistakes: list[ConfigProblem] = []
        self.warnings: list[ConfigProblem] = []

    def values(self) -> dict[str, Any]:
        """Return field -> value, the default where there is a mistake."""
        values = {}
        for option in self._table.values():
            value = self._read(option)
            values[option.field or option.name] = value
        for name in self._options:
            if name not in self._table:
                self._refuse_unknown(name)
        return values

    def is_wrong(self, *names: str) -> bool:
        return any(mistake.option in names for mistake in self.mistakes)

    def is_written(self, name: str) -> bool:
        return name in self._options

    def refuse(self, name: str, problem: str, hint: str, *, is_temporary: bool = False) -> None:
        self.mistakes.append(replace(self._mistake(name, problem, hint), is_temporary=is_temporary))

    def warn(self, name: str, problem: str, hint: str) -> None:
        self.warnings.append(self._mistake(name, problem, hint))

    def sorted_problems(self) -> tuple[ConfigProblem, ...]:
        order = [*self._table, *self._options]
        return tuple(sorted(self.mistakes, key=lambda mistake: order.index(mistake.option)))

    def _read(self, option: Option) -> Any:
        problem = self._problems.get(option.name)
        if problem is not None:
            self.refuse(option.name, problem, option.hint)
            return option.default
        text = self._options.get(option.name)
        if text is None:
            return option.default
        try:
            return option.kind.read(text.strip())
        except ValueError as error:
            problem = str(error) if text.strip() else "the value is empty"
            self.refuse(option.name, problem, option.hint)
            return option.default

    def _refuse_unknown(self, name: str) -> None:
        near = difflib.get_close_matches(name, self._table, n=1, cutoff=0.65)
        known = ", ".join(self._table)
        hint = (
            f"If you meant {near[0]}, correct the name"
            if near
            else f"Remove it; the valid options are {known}"
        )
        self.refuse(name, "unknown option", hint)

    def _mistake(self, name: str, problem: str, hint: str) -> ConfigProblem:
        file, line = self._where(name)
        return ConfigProblem(
            file, line, name, self._options.get(name, ""), problem, hint, self._section
        )
