"""Warns about rule options that have no effect, because Supervisor ignores unknown options."""

from __future__ import annotations

from collections.abc import Iterator

from supvisors.cli.setup.places import problem_at
from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.config import ConfigProblem
from supvisors.domain.sections import RULE_OPTIONS
from supvisors.text.unknown_names import intended_name


def ignored_option_warnings(reading: ParsedConf) -> Iterator[ConfigProblem]:
    """Yield a warning for each misspelled rule option, and each in a group without `failover`."""
    used = {each.header for sections in reading.rule_sections.values() for each in sections}
    headers = reading.parser.sections() if reading.parser and not reading.errors else ()
    for header in (each for each in headers if each.startswith(("group:", "program:"))):
        for option in reading.parser.options(header):
            if option in RULE_OPTIONS and header not in used:
                problem = "this option is ignored, because its group has no failover option"
                hint = "Set failover in [group:…], or in the section of a program without a group"
                yield problem_at(reading, header, option, problem, hint)
            elif intended := intended_name(option, RULE_OPTIONS):
                hint = f"If you meant {intended}, correct the spelling"
                yield problem_at(reading, header, option, "this option is unknown", hint)
