"""Reads the health checks of one section, which apply on its host whatever the cluster's rules."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Any, Final

from supvisors.config import ConfigProblem
from supvisors.domain.rules import Check, ProcessRule
from supvisors.domain.sections import CHECK_OPTIONS, LoadedChecks, Section
from supvisors.rules.diagnostics import Diagnostics

#: The field of `ProcessRule` for each of the `CHECK_OPTIONS`.
_FIELDS: Final = {
    "readiness": "readiness",
    "liveness": "liveness",
    "memory_limit": "memory_limit_bytes",
}
_NO_CHECKS: Final = ProcessRule()


def with_section_checks(rule: ProcessRule, checks: LoadedChecks) -> ProcessRule:
    """Return a rule with the checks of a loaded section. An invalid check counts as none."""
    valid, _ = _read(checks.section)
    fields = {
        field: valid.get(option, getattr(_NO_CHECKS, field))
        for option, field in _FIELDS.items()
        if checks.decides(option)
    }
    return replace(rule, **fields)


def check_errors(sections: Iterable[Section]) -> Iterator[ConfigProblem]:
    """Yield the errors in the health checks of some sections."""
    for section in sections:
        yield from _read(section)[1]


def longest_within_s(sections: Iterable[Section]) -> int:
    """Return the longest time that a check of some sections allows for a start, or 0."""
    values = (value for section in sections for value in _read(section)[0].values())
    return max((each.within_s for each in values if isinstance(each, Check)), default=0)


def without_invalid_checks(section: Section) -> Section:
    """Return a section without the checks for which `check_errors` has an error."""
    valid, _ = _read(section)
    invalid = CHECK_OPTIONS.difference(valid)
    options = {name: each for name, each in section.options.items() if name not in invalid}
    return section._replace(options=options)


def _read(section: Section) -> tuple[dict[str, Any], list[ConfigProblem]]:
    """Return the value of each valid check by option, and the errors of the others."""
    values: dict[str, Any] = {}
    errors: list[ConfigProblem] = []
    for option in sorted(CHECK_OPTIONS.intersection(section.options)):
        # Imported here, so that an agent without rules does not load the XML parser.
        from supvisors.rules.reader import read_program
        from supvisors.rules.sections import option_elements

        diagnostics = Diagnostics(section.file)
        alone = section._replace(options={option: section.options[option]})
        elements = tuple(option_elements(alone, diagnostics))
        found = read_program(elements, f"[{section.header}]", diagnostics)
        if diagnostics.problems:
            errors += diagnostics.problems
        else:
            values.update(found)
    return values, errors
