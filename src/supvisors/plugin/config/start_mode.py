"""Recognises the programs that must not start with their application, by their own sections.

The result belongs to the loaded definition, so it does not depend on the cluster's stored rules.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from supervisor.datatypes import RestartUnconditionally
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
    programs = [c for c in group.process_configs if kind_of(c) is not ProgramKind.FLOATING_ADDRESS]
    jobs = [each for each in programs if _has_schedule(parser, each.supvisors_section)]
    others = [each for each in programs if not _has_schedule(parser, each.supvisors_section)]
    has_server = _has_evident_server(parser, own_header, others)

    # A schedule in the group's section is a mistake, which must neither start a group of jobs as
    # services nor keep a web server down.
    if _has_schedule(parser, own_header) and not has_server:
        jobs = programs
        others = []

    for config in jobs:
        config.environment = {**config.environment, JOB_VARIABLE: "1"}
        config.supvisors_start_mode = StartMode.SCHEDULED

    # If all have `autostart = false`, that only keeps every host from starting its own copy. A job
    # without that option counts, as `backup` beside `restore`, but must not switch off a server.
    deciding = others if has_server else programs
    if not any(config.autostart for config in deciding):
        return

    for config in others:
        if not config.autostart:
            config.supvisors_start_mode = StartMode.BY_COMMAND


def _has_evident_server(
    parser: UnhosedConfigParser, own_header: str, programs: Iterable[ProcessConfig]
) -> bool:
    """Return whether a group has options that only a long-running program would need."""
    if parser.has_option(own_header, "floating_address"):
        return True

    for config in programs:
        section = config.supvisors_section
        has_check = any(parser.has_option(section, name) for name in ("readiness", "liveness"))
        if has_check or config.autorestart is RestartUnconditionally:
            return True
    return False


def _has_schedule(parser: UnhosedConfigParser, header: str) -> bool:
    if not header.startswith(("group:", "program:", "fcgi-program:")):
        return False
    return any(is_schedule(name, value) for name, value in parser.items(header))
