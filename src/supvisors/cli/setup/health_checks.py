"""Checks that a host's configuration has the commands and log files that its health checks need."""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Iterator
from typing import Any, Final

from supvisors.cli.setup.places import problem_at, value_of
from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.config import ConfigProblem
from supvisors.domain.model import namespec
from supvisors.domain.rules import Check, CheckKind, ProcessRule
from supvisors.domain.sections import LoadedChecks
from supvisors.files.root_commands import ROOT_HINT, why_not_as_root
from supvisors.plugin.config.config_hook import CHECK_PREFIX, allows_root, check_command
from supvisors.rules import ClusterRules
from supvisors.rules.diagnostics import Diagnostics, join
from supvisors.rules.section_checks import check_errors, with_section_checks

#: The usual ways in which a command gives up the rights of root.
_CHANGES_USER: Final = re.compile(
    r"\b(su|sudo|runuser|setpriv|setuidgid|chpst|gosu|su-exec)\s|\s--(user|uid)[=\s]"
)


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


def section_check_errors(reading: ParsedConf) -> Iterator[ConfigProblem]:
    """Yield the errors in the checks of programs without `failover`, which are in no rules."""
    for sections in reading.check_sections.values():
        yield from check_errors(sections)

    found: dict[tuple[str, str], tuple[str, str]] = {}
    for process, header in reading.sections.items():
        rule = _with_own_checks(reading, process, ProcessRule())
        for option, check in (("readiness", rule.readiness), ("liveness", rule.liveness)):
            if check and (problem := _problem(reading, process, check)):
                found.setdefault((header, option), problem)
    for (header, option), (text, hint) in found.items():
        yield problem_at(reading, header, option, text, hint)


def _with_own_checks(reading: ParsedConf, process: str, rule: ProcessRule) -> ProcessRule:
    """Return a rule with the checks that a program without `failover` has in its section."""
    for section in reading.check_sections.get(process.partition(":")[0], ()):
        if section.header == reading.sections[process]:
            return with_section_checks(rule, LoadedChecks(section))
    return rule


def _problem(reading: ParsedConf, process: str, check: Check) -> tuple[str, str] | None:
    if check.kind is CheckKind.EXEC and (problem := check_command(reading.checks, check.target)[1]):
        return (
            f"{process} cannot be checked on this host: {problem}",
            f"Add [{CHECK_PREFIX}{check.target}] to Supervisor's configuration, with a line such "
            "as: command = /usr/bin/pg_isready",
        )
    return None


def skipped_check_errors(reading: ParsedConf, rules: ClusterRules) -> Iterator[ConfigProblem]:
    """Yield an error for each command that the agent would refuse to run as root."""
    found: dict[tuple[str, str], str] = {}
    for process, name, argv in _commands(reading, rules):
        if why := _why_skipped(reading, name, argv, reading.configs[process]):
            found.setdefault((name, why), process)
    for (name, why), process in found.items():
        text = f"the check of {process} would be skipped: {why}"
        hint = f"To fix that, {ROOT_HINT.format(name)}"
        yield problem_at(reading, CHECK_PREFIX + name, "command", text, hint)


def _commands(reading: ParsedConf, rules: ClusterRules) -> Iterator[tuple[str, str, list[str]]]:
    """Yield the namespec, the name and the arguments of each valid `exec` check."""
    for process in reading.configs:
        rule = _with_own_checks(reading, process, rules.process(*process.split(":")))
        for check in filter(None, (rule.readiness, rule.liveness)):
            argv, _ = check_command(reading.checks, check.target)
            if check.kind is CheckKind.EXEC and argv:
                yield process, check.target, argv


def _why_skipped(reading: ParsedConf, name: str, argv: list[str], config: Any) -> str:
    is_root = _starts_as_root(reading, config) and not _agent_uid(reading) and os.geteuid() == 0
    if not is_root or allows_root(reading.checks[name]):
        return ""

    has_other_users = any(each.uid for each in reading.configs.values())
    return why_not_as_root(argv, *_places(reading, config), has_other_users=has_other_users)


def _places(reading: ParsedConf, config: Any) -> tuple[str, str]:
    """Return the working directory and the PATH of a program's `ProcessConfig`."""
    inherited = config.options.environ_expansions.get("ENV_PATH", os.defpath)
    start = reading.daemon.directory if reading.daemon else "."
    directory = os.path.join(start, config.directory or "")
    return directory, (config.environment or {}).get("PATH", inherited)


def _agent_uid(reading: ParsedConf) -> int | None:
    agent = reading.configs.get("supvisors:supvisors")
    return agent.uid if agent is not None else None


def _starts_as_root(reading: ParsedConf, config: Any) -> bool:
    return not config.uid and value_of(reading, "supervisord", "user") in ("", "root", "0")


def check_command_warnings(reading: ParsedConf, rules: ClusterRules) -> Iterator[ConfigProblem]:
    """Yield the warnings about `[supvisors_check:NAME]` sections."""
    hint = "Remove it. The options are command and allow_root; all times belong in the rules"
    for name, section in reading.checks.items():
        for option in (each for each in section.options if each not in ("command", "allow_root")):
            problem = "this unknown option is ignored"
            yield problem_at(reading, CHECK_PREFIX + name, option, problem, hint)
    found: dict[tuple[str, str, str], str] = {}
    for process, name, argv in _commands(reading, rules):
        for problem, hint in _command_problems(reading, argv, reading.configs[process]):
            found.setdefault((name, problem, hint), process)
    for (name, problem, hint), process in found.items():
        text = f"the check of {process} {problem}"
        yield problem_at(reading, CHECK_PREFIX + name, "command", text, hint)


def _command_problems(
    reading: ParsedConf, argv: list[str], config: Any
) -> Iterator[tuple[str, str]]:
    """Yield each problem of a command, and its hint, for a program's `ProcessConfig`."""
    if not _is_executable(argv[0], *_places(reading, config)):
        yield (
            "cannot run, because its command is missing or not executable",
            "Install it, or give its absolute path",
        )

    if {"&&", "||", "|", ">"}.intersection(argv):
        yield "runs without a shell, so its operators are plain arguments", "Use sh -c 'COMMAND'"

    # An agent that is not root cannot change to the program's user.
    agent_uid = _agent_uid(reading)
    if agent_uid and config.uid not in (None, 0, agent_uid):
        yield (
            "would run as the agent's user, who has more rights than the program",
            "Run the agent as root, so that it can change to the program's user, or use another "
            "type of check",
        )

    if not _starts_as_root(reading, config):
        return

    # For example, the program's command starts with `gosu`, and that of its check does not.
    if _CHANGES_USER.search(config.command) and not _CHANGES_USER.search(f"{argv[0]} "):
        yield (
            "would run with more rights than the program, whose command changes its user",
            "Set the option user in the program's section instead",
        )


def _is_executable(program: str, directory: str, path: str) -> bool:
    """Return whether a process with this working directory and PATH could execute a program."""
    places = [""] if "/" in program else path.split(os.pathsep)
    return any(shutil.which(os.path.join(directory, place, program)) for place in places)
