"""Checks that a host's configuration has the commands and log files that its health checks need."""

from __future__ import annotations

from collections.abc import Iterator

from supvisors.cli.conf.places import problem_at
from supvisors.cli.conf.supervisor_conf import ParsedConf
from supvisors.config import ConfigProblem
from supvisors.model import Check, CheckKind, namespec
from supvisors.plugin.config_hook import CHECK_PREFIX, check_command
from supvisors.rules import ClusterRules
from supvisors.rules.diagnostics import Diagnostics, join


def health_check_errors(reading: ParsedConf, rules: ClusterRules) -> list[ConfigProblem]:
    """Return an error for each check of a local program that could never run, once per rule."""
    found: dict[tuple[int, str], tuple[str, str, str]] = {}
    for group, names in reading.processes.items():
        managed = rules.application_of(group)
        for name in names:
            rule = rules.process(group, name)
            program = managed.program_of(name) if managed is not None else None
            if program is None or rule.wait_exit:
                continue
            for element, check in (("readiness", rule.readiness), ("liveness", rule.liveness)):
                if check and (problem := _problem(reading, namespec(group, name), check)):
                    path = join(join(program.path, element), check.kind)
                    line = program.lines.get(element, program.line)
                    found.setdefault((line, path), (*problem, check.target))
    diagnostics = Diagnostics(rules.file)
    for (line, path), (text, hint, value) in found.items():
        diagnostics.add_error(line, path, text, hint, value)
    return list(diagnostics.problems)


def _problem(reading: ParsedConf, process: str, check: Check) -> tuple[str, str] | None:
    if check.kind is CheckKind.LOG and process in reading.without_log_file:
        return (
            f"{process} has no log file on this host, so its log check can never pass",
            "Set its stdout_logfile to a regular file, or use another type of check",
        )
    if check.kind is CheckKind.EXEC and (problem := check_command(reading.checks, check.target)[1]):
        return (
            f"{process} cannot be checked on this host: {problem}",
            f"Define it in [{CHECK_PREFIX}{check.target}], as in: command = /usr/bin/pg_isready",
        )
    return None


def ignored_check_options(reading: ParsedConf) -> Iterator[ConfigProblem]:
    """Yield a warning for each unknown option in a `[supvisors_check:NAME]` section."""
    hint = "Remove it. The only option is command; period and timeout belong in the rules"
    for name, section in reading.checks.items():
        for option in (each for each in section.options if each != "command"):
            problem = "this unknown option is ignored"
            yield problem_at(reading, CHECK_PREFIX + name, option, problem, hint)
