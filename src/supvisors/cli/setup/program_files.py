"""Checks what the programs need on disk: their commands, environment files and log directories."""

from __future__ import annotations

import functools
import os
import shlex
from collections.abc import Iterator

from supvisors.cli.setup.owner import acting_as
from supvisors.cli.setup.places import problem_at
from supvisors.cli.setup.start_faults import configured_user
from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.config import ConfigProblem
from supvisors.domain.sections import ENVIRONMENT_FILE
from supvisors.plugin.config.config_hook import HOOK_PREFIX
from supvisors.plugin.environment.program_environment import environment_of
from supvisors.plugin.environment.reading import read
from supvisors.plugin.logs.directories import new_directories


def program_faults(reading: ParsedConf) -> list[ConfigProblem]:
    """Return the errors with which supervisord would start, but one of its programs would not."""
    return list(dict.fromkeys([*_invalid_commands(reading), *_invalid_environments(reading)]))


def _invalid_commands(reading: ParsedConf) -> Iterator[ConfigProblem]:
    for namespec, config in reading.configs.items():
        try:
            shlex.split(config.command)
        except ValueError:
            yield problem_at(
                reading,
                reading.sections[namespec],
                "command",
                "a quote is not closed, so the program cannot start",
                "Close it. A ; or # after a space begins a comment, so remove that space",
            )


def _invalid_environments(reading: ParsedConf) -> Iterator[ConfigProblem]:
    environments = filter(None, map(environment_of, reading.configs.values()))
    paths = {(header, file.path) for each in environments for header, file in each.files.items()}
    read_once = functools.cache(read)

    for header, path in sorted(paths):
        if header.startswith(HOOK_PREFIX):
            continue  # the check of the HTTP server reads and reports it

        with acting_as(configured_user(reading) if os.geteuid() == 0 else None):
            content = read_once(path)

        if content.problem:
            hint = content.hint[0].upper() + content.hint[1:]
            yield problem_at(reading, header, ENVIRONMENT_FILE, content.problem, hint)


def new_directory_notes(reading: ParsedConf) -> Iterator[ConfigProblem]:
    """Yield a note for each log directory that supervisord will create."""
    sections = {
        directory: reading.sections[namespec]
        for namespec, config in reading.configs.items()
        for directory in new_directories(config)
    }
    for directory, section in sorted(sections.items()):
        problem = f"the log directory {directory} does not exist, so supervisord will create it"
        hint = "If the program writes files of its own there, create it for the program's user"
        yield problem_at(reading, section, "", problem, hint)
