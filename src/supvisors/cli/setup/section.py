"""Checks the `[supvisors]` section, and the files and directories that it refers to.

An invalid option does not hide errors in other options or in the rules file, so that one run
reports all of them.
"""

from __future__ import annotations

import base64
import os
import re
import zlib
from collections.abc import Iterator, Mapping, Sequence, Set
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from supvisors.cli.setup.floating_ip import floating_ip_errors, floating_ip_warnings
from supvisors.cli.setup.health_checks import (
    check_command_warnings,
    health_check_errors,
    skipped_check_errors,
)
from supvisors.cli.setup.places import problem_at, value_of
from supvisors.cli.setup.rule_options import ignored_option_warnings
from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.config import ConfigError, ConfigProblem, Settings, locate_in_files, parse_settings
from supvisors.daemon.file_limit import hard_limit, too_many_addresses
from supvisors.daemon.host_facts import host_facts
from supvisors.domain.notice import wait_exit_missing
from supvisors.domain.sections import NO_SECTIONS, GroupSections
from supvisors.files.releases import stable_path
from supvisors.plugin.config.config_hook import SECTION, user_problem
from supvisors.plugin.config.program_kind import kind_of
from supvisors.rules import (
    NO_XML,
    ClusterRules,
    lint_rules,
    parse_files,
    read_configured_files,
    read_file,
)
from supvisors.rules.diagnostics import in_file_order
from supvisors.rules.table import BYTES_MAX
from supvisors.rules.validation import validate_rules
from supvisors.storage import directory_check
from supvisors.storage.credentials import nats_problems
from supvisors.storage.record_file import RULES, StateFile
from supvisors.storage.roster_file import (
    ignored_address_warnings,
    initial_roster,
    saved_directors,
    saved_roster,
    with_directors,
    with_roster,
)
from supvisors.supervision.state_dir import other_owner

#: Extracts the host names from an `address_list`, even if it is invalid.
_HOST_NAMES: Final = re.compile(r"(?:^|,)\s*<?([\w.-]+)")


@dataclass(frozen=True, slots=True)
class SectionFindings:
    """The result of checking the `[supvisors]` section.

    Attributes:
        settings: None if any option is invalid.
        event_port: None if that option is invalid.
        lacks_keys: the agents communicate without keys.
        rules: None if there is no rules file, or if it is invalid.
        rule_faults: the errors in rules that the agent can start without. They are not in `faults`.
    """

    settings: Settings | None
    event_port: int | None
    faults: tuple[ConfigProblem, ...]
    warnings: tuple[ConfigProblem, ...]
    lacks_keys: bool = False
    rules: ClusterRules | None = None
    rule_faults: tuple[ConfigProblem, ...] = ()


@dataclass(frozen=True, slots=True)
class RulesFindings:
    """The result of checking a rules file.

    Attributes:
        rules: None if there are errors.
    """

    rules: ClusterRules | None
    faults: tuple[ConfigProblem, ...]
    warnings: tuple[ConfigProblem, ...]


def examine_section(reading: ParsedConf) -> SectionFindings:
    """Check the `[supvisors]` section, `state_dir`, the log file and the rules file."""
    faults: list[ConfigProblem] = []
    invalid: set[str] = set()
    settings: Settings | None = None
    try:
        settings, warnings = settings_of(reading)
        usable: Settings | None = settings
    except ConfigError as error:
        faults += error.problems
        warnings = error.warnings
        usable, invalid = _settings_without_invalid_options(reading, error)
    if usable is None:
        return SectionFindings(None, None, tuple(faults), warnings)
    where = locate_in_files(*reading.files)
    state_dir = directory_check.inspect_state_dir(usable, where)
    log_faults = (
        *_missing_log_directory(reading, usable),
        *directory_check.check_logfile(usable, where),
    )
    rules_findings = _examine_all_rules(
        reading, settings, usable, _host_names(reading, usable, invalid)
    )
    # A supervisord that runs as root raises the hard limit of open files to `minfds`.
    limit = max(hard_limit(), reading.minfds)
    has_keys = state_dir.keys is not None or bool(state_dir.faults)
    count = len(usable.known)
    uses_nats = bool(usable.servers)
    faults += too_many_addresses(count, limit, where, has_keys=has_keys, uses_nats=uses_nats)
    faults += nats_problems(usable, where) if uses_nats else ()
    faults += _unreachable_quorum(reading, usable)
    needs_rules = usable.has_rules_files and stored_rules(usable.state_dir, NO_SECTIONS) is None
    return SectionFindings(
        settings,
        None if "event_port" in invalid else usable.event_port,
        (
            *faults,
            *log_faults,
            *state_dir.faults,
            *_other_owner(reading, usable),
            *(rules_findings.faults if needs_rules else ()),
        ),
        (
            *warnings,
            *state_dir.warnings,
            *_moving_state_dir(reading, usable),
            *rules_findings.warnings,
            *ignored_option_warnings(reading),
        ),
        count > 1 and not has_keys and not uses_nats,
        rules_findings.rules,
        (*(() if needs_rules else rules_findings.faults), *floating_ip_errors(reading, usable)),
    )


def stored_rules(state_dir: str | None, sections: GroupSections) -> ClusterRules | None:
    """Return this host's copy of the stored XML rules with `sections`, or None if that fails."""
    if not state_dir:
        return None
    for record in StateFile(state_dir, RULES).peek():
        with suppress(ConfigError, ValueError, zlib.error):
            text = zlib.decompressobj().decompress(base64.b64decode(record.data), BYTES_MAX + 1)
            return parse_files({record.file: text}, None, None, sections=sections)[0]
    return None


def _examine_all_rules(
    reading: ParsedConf, settings: Settings | None, usable: Settings, names: list[str] | None
) -> RulesFindings:
    """Check the rules files, and the rule options in Supervisor's sections."""
    stored = stored_rules(usable.state_dir, reading.rule_sections)
    try:
        files = read_configured_files(usable, locate_in_files(*reading.files))
    except ConfigError as error:
        return RulesFindings(None, error.problems, ())
    if files or reading.rule_sections:
        sections = reading.rule_sections
        return check_rules_files(
            files or NO_XML, reading, names, settings, usable, stored, sections
        )
    rules = stored or ClusterRules()
    warnings = (*check_command_warnings(reading, rules), *floating_ip_warnings(reading, rules))
    return RulesFindings(None, tuple(skipped_check_errors(reading, rules)), warnings)


def examine_rules(file: str, reading: ParsedConf | None, *more: str) -> RulesFindings:
    """Check a rules file, or with `more` a set of files.

    Args:
        reading: the configuration whose hosts and programs the rules must match, or None to check
            only the file itself.
    """
    files = {}
    for path in (file, *more):
        try:
            files[path] = read_file(path)
        except OSError as error:
            problem = f"cannot read the rules file ({error.strerror})"
            hint = "Check the path and the permissions"
            return RulesFindings(None, (ConfigProblem.in_file(path, None, problem, hint),), ())
    if reading is None or reading.parser is None:
        return check_rules_files(files, None, None)
    invalid: set[str] = set()
    settings: Settings | None = None
    try:
        settings = settings_of(reading)[0]
        usable: Settings | None = settings
    except ConfigError as error:
        usable, invalid = _settings_without_invalid_options(reading, error)
    names = _host_names(reading, usable, invalid) if usable is not None else None
    return check_rules_files(files, reading, names, settings, usable)


def _host_names(reading: ParsedConf, usable: Settings, invalid: Set[str]) -> list[str] | None:
    """Return the host names that rules may use. An invalid `address_list` is parsed leniently."""
    if "supvisors_list" in invalid:
        return None
    if "address_list" in invalid:
        return _HOST_NAMES.findall(reading.collected.options["address_list"])
    return usable.rule_names


def settings_of(reading: ParsedConf) -> tuple[Settings, tuple[ConfigProblem, ...]]:
    """Return the settings of a configuration, and the warnings about them.

    Raises:
        ConfigError: some options are invalid. The exception lists all of them.
    """
    return _parse(reading, frozenset())


def configured_settings(
    reading: ParsedConf, left_out: Set[str] = frozenset()
) -> tuple[Settings, tuple[ConfigProblem, ...]]:
    """Like `settings_of`, but without the changes that are saved in `state_dir`.

    The options in `left_out` get their defaults.
    """
    collected = reading.collected
    problems = dict(collected.problems)
    # Assume that supervisord runs as root, because another user may be running this check.
    problem = user_problem(collected.options.get("user", "").strip(), "root")
    if problem:
        problems.setdefault("user", problem)
    return parse_settings(
        {name: value for name, value in collected.effective.items() if name not in left_out},
        {name: why for name, why in problems.items() if name not in left_out},
        where=locate_in_files(*reading.files),
        identifier=reading.identifier,
        host=host_facts(),
        classic=reading.classic,
    )


def _parse(reading: ParsedConf, left_out: Set[str]) -> tuple[Settings, tuple[ConfigProblem, ...]]:
    """Return the settings and warnings, using the defaults for the options in `left_out`."""
    settings, warnings = configured_settings(reading, left_out)
    where = locate_in_files(*reading.files)
    settings = with_directors(settings, saved_directors(settings))
    roster = initial_roster(settings, saved_roster(settings))
    return with_roster(settings, roster), (
        *warnings,
        *ignored_address_warnings(settings, roster, where),
    )


def _settings_without_invalid_options(
    reading: ParsedConf, error: ConfigError
) -> tuple[Settings | None, set[str]]:
    """Return settings with defaults for the invalid options, and the names of those options.

    This lets the remaining checks run despite the errors. The settings are None if the defaults do
    not make the configuration valid.
    """
    invalid: set[str] = set()
    while new := {problem.option for problem in error.problems} - invalid:
        invalid |= new
        try:
            return _parse(reading, invalid)[0], invalid
        except ConfigError as further:
            error = further
    return None, invalid


def _other_owner(reading: ParsedConf, settings: Settings) -> Iterator[ConfigProblem]:
    if settings.state_dir and (found := other_owner(settings.state_dir, reading.instance)):
        yield problem_at(reading, SECTION, "state_dir", *found, settings.state_dir)


def _moving_state_dir(reading: ParsedConf, settings: Settings) -> Iterator[ConfigProblem]:
    """Yield a warning if `state_dir` depends on a symbolic link that a deployment may change."""
    if settings.state_dir is None:
        return
    if "state_dir" in reading.collected.options:
        link = stable_path(os.path.join(settings.state_dir, "any")).link
        cause = f"this directory is inside the target of the symbolic link {link}" if link else ""
    else:
        conf = os.path.abspath(reading.file)
        stable = stable_path(conf)
        may_move = not stable.link and stable.path != conf
        link = os.path.dirname(conf)
        cause = f"the default directory depends on a symbolic link in {link}" if may_move else ""
    if cause:
        problem = (
            f"{cause}, so the keys and the record of stopped programs are lost when the link "
            "changes"
        )
        fix = "Set state_dir to a directory that stays the same across deployments"
        yield problem_at(reading, SECTION, "state_dir", problem, fix, settings.state_dir)


def _unreachable_quorum(reading: ParsedConf, settings: Settings) -> Iterator[ConfigProblem]:
    count = len(settings.addresses)
    if not settings.quorum_follows and not settings.voters and settings.quorum > count:
        problem = f"the quorum is larger than the number of hosts, which is {count}"
        hint = f"Use a number up to {count}, for example: quorum = {count // 2 + 1}"
        yield problem_at(reading, SECTION, "quorum", problem, hint, str(settings.quorum))


def _missing_log_directory(reading: ParsedConf, settings: Settings) -> Iterator[ConfigProblem]:
    directory = os.path.dirname(settings.logfile or "")
    if settings.logfile and directory != settings.state_dir and not os.path.isdir(directory):
        problem = f"the directory {directory} does not exist"
        hint = "Create the directory, or correct the path"
        yield problem_at(reading, SECTION, "logfile", problem, hint, settings.logfile)


def check_rules_files(
    files: Mapping[str, bytes],
    reading: ParsedConf | None,
    names: Sequence[str] | None,
    settings: Settings | None = None,
    usable: Settings | None = None,
    stored: ClusterRules | None = None,
    sections: GroupSections = NO_SECTIONS,
) -> RulesFindings:
    """Parse and check the contents of rules files.

    Args:
        names: the host names, or None if they are unknown.
        settings: None if they are unknown or invalid.
        usable: the settings with defaults for the invalid options.
        stored: the rules that override these files, which are outdated on most hosts.
    """
    try:
        rules, warnings = parse_files(
            files,
            names,
            usable,
            lambda valid: health_check_errors(reading, valid) if reading else (),
            sections,
        )
    except ConfigError as error:
        return RulesFindings(None, error.problems, error.warnings)
    found = validate_rules(rules, settings, reading.processes if reading else {})
    errors = tuple(found.problems)
    if reading is not None:
        mismatches = lint_rules(rules, reading.processes, reading.indexes, names)
        errors += (
            *_autostarted_without_permit(reading, rules),
            *health_check_errors(reading, rules),
            *skipped_check_errors(reading, stored or rules),
            *_unclear_requirements(reading, rules),
        )
        warnings += in_file_order((*mismatches, *found.warnings))
        warnings += (
            *_autostarted(reading, rules),
            *check_command_warnings(reading, stored or rules),
        )
        warnings += tuple(floating_ip_warnings(reading, stored or rules))
    return RulesFindings(None if errors else rules, errors, warnings)


def _unclear_requirements(reading: ParsedConf, rules: ClusterRules) -> Iterator[ConfigProblem]:
    for namespec, config in reading.configs.items():
        group, _, name = namespec.partition(":")
        if rules.process(group, name).needs_wait_exit(kind_of(config)):
            warning = wait_exit_missing(namespec)
            hint = warning.hint[0].upper() + warning.hint[1:]
            yield problem_at(reading, reading.sections[namespec], "", warning.title, hint)


def _autostarted_without_permit(
    reading: ParsedConf, rules: ClusterRules
) -> Iterator[ConfigProblem]:
    for (section, group), names in reading.autostarted.items():
        is_fenced = any(rules.process(group, name).self_fence for name in names)
        if is_fenced and not rules.application(group).failover:
            value = value_of(reading, section, "autostart")
            problem = (
                "this program has self_fence in the rules, but a new supervisord would start it "
                "before it has received them"
            )
            option = "autostart" if value else ""
            yield problem_at(reading, section, option, problem, "Set autostart = false", value)


def _autostarted(reading: ParsedConf, rules: ClusterRules) -> Iterator[ConfigProblem]:
    for section, group in reading.autostarted:
        if rules.is_managed(group) and not rules.application(group).failover:
            value = value_of(reading, section, "autostart")
            problem = (
                f"the rules file manages {group}, but supervisord also starts this program "
                "itself, on every host and regardless of the start sequence"
            )
            option = "autostart" if value else ""
            yield problem_at(reading, section, option, problem, "Set autostart = false", value)
