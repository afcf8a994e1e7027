"""Reads `environment_file` and `log_timestamps`, which are no rules and need no `failover`.

Supervisor compares the environment of a program but no unknown option. Each of the two therefore
also sets a variable, so that any update restarts a program that gains or loses it.
"""

from __future__ import annotations

import functools
import os
from collections.abc import Iterable, Mapping
from typing import Final

from supervisor.datatypes import TRUTHY_STRINGS
from supervisor.options import ProcessConfig, ProcessGroupConfig, ServerOptions, UnhosedConfigParser

from supvisors.domain.sections import (
    ADDRESS_SECTION,
    ENVIRONMENT_FILE,
    HOST_OPTIONS,
    LOG_TIMESTAMPS,
)
from supvisors.plugin.config.section_names import fixed_names, variable_names
from supvisors.plugin.environment.program_environment import EnvironmentFile, ProgramEnvironment
from supvisors.text.expansion import ExpansionError, expand, expand_known, with_process_num

FILES_VARIABLE: Final = "SUPVISORS_ENVIRONMENT_FILES"
TIMESTAMPS_VARIABLE: Final = "SUPVISORS_LOG_TIMESTAMPS"


def attach_host_options(
    options: ServerOptions, parser: UnhosedConfigParser, groups: Iterable[ProcessGroupConfig]
) -> None:
    """Store the results of `environment_of` and `has_timestamps` in freshly parsed groups."""
    file_at = functools.cache(functools.partial(EnvironmentFile, options))
    headers = {each.replace(" ", ""): each for each in parser.sections()}

    for group in groups:
        for config in group.process_configs:
            section = config.supvisors_section
            sections = [*filter(None, [headers.get(f"group:{group.name}")]), section]

            if not any(parser.has_option(each, name) for each in sections for name in HOST_OPTIONS):
                continue
            names = _names(options, parser, config, group.name)

            written = (parser.get(each, LOG_TIMESTAMPS, fallback="") for each in reversed(sections))
            if expand_known(next(filter(None, written), ""), names).lower() in TRUTHY_STRINGS:
                config.environment[TIMESTAMPS_VARIABLE] = "1"

            # The floating address runs as root, and has no use for the application's variables.
            sections = [
                each for each in sections if parser.get(each, ENVIRONMENT_FILE, fallback="")
            ]
            if not sections or section == ADDRESS_SECTION:
                continue

            files = {each: file_at(environment_path(parser, each, names)) for each in sections}
            config.environment[FILES_VARIABLE] = ":".join(each.path for each in files.values())
            config.supvisors_environment = ProgramEnvironment(files, config.environment)


def _names(
    options: ServerOptions, parser: UnhosedConfigParser, config: ProcessConfig, group: str
) -> dict[str, object]:
    """Return the names that the `command` of a process can expand."""
    source = options, parser, config.supvisors_section, group
    number = config.supvisors_process_num
    variables = {n: with_process_num(value, number) for n, value in variable_names(*source).items()}
    return {**fixed_names(*source), **variables, "process_num": number}


def environment_path(parser: UnhosedConfigParser, section: str, names: Mapping[str, object]) -> str:
    """Return the expanded `environment_file` of a section, or '' if it has none."""
    written = parser.get(section, ENVIRONMENT_FILE, fallback="").strip()
    try:
        return os.path.expanduser(expand(written, names, ENVIRONMENT_FILE))
    except ExpansionError:
        return written  # no such file exists, and that error shows the name that is not defined


def has_timestamps(config: ProcessConfig) -> bool:
    """Return whether each line in the log files of a process begins with the time."""
    return TIMESTAMPS_VARIABLE in (config.environment or {})
