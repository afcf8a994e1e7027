"""Checks the options of the HTTP server and of the notification hooks.

When root runs the check, files are read with the permissions of the agent's user, because the HTTP
server will run as that user.
"""

from __future__ import annotations

import errno
from collections.abc import Iterator

from supvisors.cli.setup.owner import acting_as, owner_of
from supvisors.cli.setup.places import problem_at, value_of
from supvisors.cli.setup.ports import port_in_use_warnings
from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.config import ConfigError, ConfigProblem, Settings
from supvisors.config.table import HTTP_PREFIX
from supvisors.plugin.config.config_hook import HOOK_PREFIX, SECTION
from supvisors.web import startup


def check_http_server(
    reading: ParsedConf, settings: Settings | None
) -> tuple[list[ConfigProblem], list[ConfigProblem]]:
    """Return the errors and the warnings about the HTTP options and the hook sections.

    Args:
        settings: the agent's settings, or None if they are invalid.
    """
    owner = owner_of(settings) if settings is not None and settings.user else None
    with acting_as(owner):
        section, hooks = startup.read_sections(reading.http_sections)
    faults = [problem for problems in hooks.broken.values() for problem in problems]
    warnings = list(_ineffective_settings(reading, settings))
    try:
        http = startup.read_http(section)
        startup.find_user(section, http)
        with acting_as(owner):
            startup.load_tls(section, http)
        if http.port is not None:
            startup.open_port(section, http).close()
    except ConfigError as error:
        is_port_error = error.problems[0].option == "http_port"
        error_number = getattr(error.__cause__, "errno", None) if is_port_error else None
        if error_number == errno.EADDRINUSE:
            warnings += port_in_use_warnings(
                reading, SECTION, "http_port", http.host, http.port or 0
            )
        elif error_number != errno.EACCES:  # supervisord may be run by another user
            faults += error.problems
    return faults, warnings


def _ineffective_settings(
    reading: ParsedConf, settings: Settings | None
) -> Iterator[ConfigProblem]:
    options = [name for name in reading.collected.options if name.startswith(HTTP_PREFIX)]
    hooks = [name for name in reading.http_sections if name != SECTION]
    if "http_port" not in options:
        problem = "this has no effect because the Supvisors HTTP server is not enabled"
        hint = f"Set http_port in [{SECTION}]"
        for section, option in [*((SECTION, o) for o in options), *((h, "") for h in hooks)]:
            yield problem_at(
                reading, section, option, problem, hint, value_of(reading, section, option)
            )
    elif hooks and settings is not None and not (settings.state_dir and settings.journal_max_mb):
        problem = (
            "the event journal is disabled, so notification hooks miss events that occur while the "
            "HTTP server is down"
        )
        yield problem_at(
            reading, hooks[0], "", problem, "Set state_dir, and set journal_max_mb to more than 0"
        )
    for section in reading.parser.sections():
        kind = section.partition(":")[0].lower()
        if kind.startswith("sup") and "hook" in kind and section not in hooks:
            hint = f"If this is a hook, rename the section to [{HOOK_PREFIX}NAME]"
            yield problem_at(reading, section, "", "this unknown section is ignored", hint)
