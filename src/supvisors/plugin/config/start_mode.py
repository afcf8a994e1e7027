"""Recognises the programs that must not start with their application, by their own sections.

The result belongs to the loaded definition, so it does not depend on the cluster's stored rules.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from supervisor.options import ProcessConfig, ProcessGroupConfig, UnhosedConfigParser

from supvisors.domain.runs import ProgramKind, StartMode
from supvisors.domain.sections import is_schedule
from supvisors.plugin.config.program_kind import kind_of

#: Marks a job. Supervisor compares the environment but no rule options, so this variable makes an
#: update replace a service that has become a job, and the reverse.
JOB_VARIABLE: Final = "SUPVISORS_JOB"


def is_job(config: ProcessConfig) -> bool:
    """Return whether a program's section had a schedule when it was loaded, even an invalid one."""
    return JOB_VARIABLE in (config.environment or {})


def start_mode_of(config: ProcessConfig) -> StartMode:
    """Return the mode that `set_start_modes` has found for a program."""
    return getattr(config, "supvisors_start_mode", StartMode.AUTOMATIC)


def set_start_modes(
    parser: UnhosedConfigParser, group: ProcessGroupConfig, own_header: str
) -> None:
    """Store the results of `is_job` and `start_mode_of` in the programs of a group.

    Args:
        own_header: the group's section, or that of its only program.
    """
    others = []
    for config in group.process_configs:
        if _has_schedule(parser, (own_header, config.supvisors_section)):
            config.environment = {**config.environment, JOB_VARIABLE: "1"}
            config.supvisors_start_mode = StartMode.SCHEDULED
        elif kind_of(config) is not ProgramKind.FLOATING_ADDRESS:
            others.append(config)

    # If all have `autostart = false`, that only keeps every host from starting its own copy.
    if not any(config.autostart for config in others):
        return

    for config in others:
        if not config.autostart:
            config.supvisors_start_mode = StartMode.BY_COMMAND


def _has_schedule(parser: UnhosedConfigParser, headers: Iterable[str]) -> bool:
    return any(
        is_schedule(name, value)
        for header in headers
        if header.startswith(("group:", "program:", "fcgi-program:"))
        for name, value in parser.items(header)
    )
