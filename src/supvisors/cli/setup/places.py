"""Looks up the value and the location of an option in a parsed configuration."""

from __future__ import annotations

from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.config import ConfigProblem, locate_in_files


def problem_at(
    reading: ParsedConf, section: str, option: str, problem: str, hint: str, value: str = ""
) -> ConfigProblem:
    """Return a `ConfigProblem` with the file and line of `option`, or of `section` if it is ''."""
    file, line = locate_in_files(*reading.files, section=section)(option)
    return ConfigProblem(file, line, option, value, problem, hint, section)


def value_of(reading: ParsedConf, section: str, option: str) -> str:
    """Return the unexpanded value of an option, or '' if it is not set."""
    if reading.parser is None or not reading.parser.has_option(section, option):
        return ""
    return str(reading.parser.get(section, option))
