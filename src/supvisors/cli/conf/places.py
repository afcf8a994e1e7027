"""Where a finding about a configuration is written."""

from __future__ import annotations

from supvisors.cli.conf.supervisor_conf import ConfReading
from supvisors.config import ConfigProblem, locate_in_files


def problem_at(
    reading: ConfReading, section: str, option: str, problem: str, hint: str, value: str = ""
) -> ConfigProblem:
    """Return a mistake at the place where an option, or a section without one, is written."""
    file, line = locate_in_files(*reading.files, section=section)(option)
    return ConfigProblem(file, line, option, value, problem, hint, section)


def value_of(reading: ConfReading, section: str, option: str) -> str:
    """Return what is written, '' for nothing."""
    if reading.parser is None or not reading.parser.has_option(section, option):
        return ""
    return str(reading.parser.get(section, option))
