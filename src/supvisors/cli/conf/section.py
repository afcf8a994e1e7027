"""What is wrong in `[supvisors]`, and in the files that it names.

Invariants: a mistake in one option hides none in another one, nor in the rules file.
"""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Iterator, Sequence, Set
from dataclasses import dataclass
from typing import Final

from supvisors.cli.conf.places import problem_at, value_of
from supvisors.cli.conf.self_fence import self_fence_errors
from supvisors.cli.conf.supervisor_conf import ConfReading
from supvisors.config import ConfigError, ConfigProblem, Settings, locate_in_files, parse_settings
from supvisors.plugin.config_hook import SECTION, user_problem
from supvisors.rules import ClusterRules, against, load_rules
from supvisors.shared.releases import stable_path
from supvisors.shared.state_dir import other_owner
from supvisors.storage import directory_check
from supvisors.storage.credentials import nats_problems
from supvisors.storage.roster_file import (
    first_roster,
    overruled,
    saved_directors,
    saved_roster,
    with_directors,
    with_roster,
)
from supvisors.system.file_limit import hard_limit, too_many_addresses
from supvisors.system.host_facts import host_facts

#: What the entries of an `address_list` are called, as far as a wrong one says it.
_NAMES: Final = re.compile(r"(?:^|,)\s*<?([\w.-]+)")


@dataclass(frozen=True, slots=True)
class SectionFindings:
    """What was found.

    Attributes:
        settings: None when there is a mistake.
        event_port: None when that is the mistake.
        lacks_keys: agents talk to each other without keys.
        rules: None when there is no rules file, or it has a mistake.
    """

    settings: Settings | None
    event_port: int | None
    faults: tuple[ConfigProblem, ...]
    warnings: tuple[ConfigProblem, ...]
    lacks_keys: bool = False
    rules: ClusterRules | None = None


@dataclass(frozen=True, slots=True)
class RulesFindings:
    """What was found in a rules file, whose lines faults and warnings name.

    Attributes:
        rules: None when there is a mistake.
    """

    rules: ClusterRules | None
    faults: tuple[ConfigProblem, ...]
    warnings: tuple[ConfigProblem, ...]


def examine_section(reading: ConfReading) -> SectionFindings:
    """Return all that there is to say, whatever is wrong."""
    faults: list[ConfigProblem] = []
    wrong: set[str] = set()
    settings: Settings | None = None
    try:
        settings, told_besides = settings_of(reading)
        sound: Settings | None = settings
    except ConfigError as error:
        faults += error.mistakes
        told_besides = error.warnings
        sound, wrong = _sound_part(reading, error)
    if sound is None:
        return SectionFindings(None, None, tuple(faults), told_besides)
    where = locate_in_files(*reading.files)
    state_dir = directory_check.examine(sound, where)
    log_faults = (
        *_missing_log_directory(reading, sound),
        *directory_check.examine_logfile(sound, where),
    )
    ruled = RulesFindings(None, (), ())
    if sound.rules_file is not None:
        ruled = _ruled(sound.rules_file, reading, _names(reading, sound, wrong), settings)
    # a supervisord that runs as root raises the hard limit to its `minfds`
    limit = max(hard_limit(), reading.minfds)
    has_keys = state_dir.keys is not None or bool(state_dir.faults)
    count = len(sound.known)
    uses_nats = bool(sound.servers)
    faults += too_many_addresses(count, limit, where, has_keys=has_keys, uses_nats=uses_nats)
    faults += nats_problems(sound, where) if uses_nats else ()
    return SectionFindings(
        settings,
        None if "event_port" in wrong else sound.event_port,
        (*faults, *log_faults, *state_dir.faults, *_other_owner(reading, sound), *ruled.faults),
        (*told_besides, *state_dir.warnings, *_moving_state_dir(reading, sound), *ruled.warnings),
        count > 1 and not has_keys and not uses_nats,
        ruled.rules,
    )


def examine_rules(file: str, reading: ConfReading | None) -> RulesFindings:
    """Return all that there is to say of a rules file.

    Args:
        reading: the configuration whose addresses and programs it has to fit, None to look at the
            file alone.
    """
    if reading is None or reading.parser is None:
        return _ruled(file, None, None)
    wrong: set[str] = set()
    settings: Settings | None = None
    try:
        settings = settings_of(reading)[0]
        sound: Settings | None = settings
    except ConfigError as error:
        sound, wrong = _sound_part(reading, error)
    names = _names(reading, sound, wrong) if sound is not None else None
    return _ruled(file, reading, names, settings)


def _names(reading: ConfReading, sound: Settings, wrong: Set[str]) -> list[str] | None:
    """Return the names of the addresses, as far as a wrong `address_list` says them."""
    if "address_list" in wrong:
        return _NAMES.findall(reading.collected.options["address_list"])
    return sound.rule_names


def settings_of(reading: ConfReading) -> tuple[Settings, tuple[ConfigProblem, ...]]:
    """Return the settings of a configuration, and what the operator should be warned of.

    Raises:
        ConfigError: with every mistake.
    """
    return _parse(reading, frozenset())


def _parse(reading: ConfReading, left_out: Set[str]) -> tuple[Settings, tuple[ConfigProblem, ...]]:
    """Return the settings, with the defaults of some options."""
    collected = reading.collected
    problems = dict(collected.problems)
    # As root, since whoever checks a file need not be who runs supervisord.
    problem = user_problem(collected.options.get("user", "").strip(), "root")
    if problem:
        problems.setdefault("user", problem)
    where = locate_in_files(*reading.files)
    settings, warnings = parse_settings(
        {name: value for name, value in collected.in_force.items() if name not in left_out},
        {name: why for name, why in problems.items() if name not in left_out},
        where=where,
        identifier=reading.identifier,
        host=host_facts(),
    )
    settings = with_directors(settings, saved_directors(settings))
    roster = first_roster(settings, saved_roster(settings))
    return with_roster(settings, roster), (*warnings, *overruled(settings, roster, where))


def _sound_part(reading: ConfReading, error: ConfigError) -> tuple[Settings | None, set[str]]:
    """Return the settings without their mistakes, and the options that have some.

    The other findings are then reported in the same round.
    """
    wrong: set[str] = set()
    while new := {mistake.option for mistake in error.mistakes} - wrong:
        wrong |= new
        try:
            return _parse(reading, wrong)[0], wrong
        except ConfigError as further:
            error = further
    return None, wrong


def _other_owner(reading: ConfReading, settings: Settings) -> Iterator[ConfigProblem]:
    if settings.state_dir and (found := other_owner(settings.state_dir, reading.instance)):
        yield problem_at(reading, SECTION, "state_dir", *found, settings.state_dir)


def _moving_state_dir(reading: ConfReading, settings: Settings) -> Iterator[ConfigProblem]:
    """Yield a warning if moving a symbolic link would give the agent an empty `state_dir`."""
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


def _missing_log_directory(reading: ConfReading, settings: Settings) -> Iterator[ConfigProblem]:
    if settings.logfile and not os.path.isdir(os.path.dirname(settings.logfile)):
        problem = f"the directory {os.path.dirname(settings.logfile)} does not exist"
        hint = "Create the directory, or correct the path"
        yield problem_at(reading, SECTION, "logfile", problem, hint, settings.logfile)


def _ruled(
    file: str,
    reading: ConfReading | None,
    names: Sequence[str] | None,
    settings: Settings | None = None,
) -> RulesFindings:
    """Return what a rules file says, and what is wrong there.

    Args:
        names: of the addresses, None when they are not known.
        settings: None if they are unknown or invalid.
    """
    where = locate_in_files(*(reading.files if reading is not None else ()))
    try:
        rules, warnings = load_rules(file, names, where)
    except ConfigError as error:
        return RulesFindings(None, error.mistakes, error.warnings)
    if reading is None:
        return RulesFindings(rules, (), warnings)
    missed = against(rules, reading.processes, len(names) if names is not None else sys.maxsize)
    errors = self_fence_errors(rules, settings) if settings is not None else ()
    errors += tuple(_autostarted_without_lease(reading, rules))
    warnings = (*warnings, *missed, *_autostarted(reading, rules))
    return RulesFindings(None if errors else rules, errors, warnings)


def _autostarted_without_lease(
    reading: ConfReading, rules: ClusterRules
) -> Iterator[ConfigProblem]:
    for (section, group), names in reading.autostarted.items():
        if any(rules.process(group, name).self_fence for name in names):
            value = value_of(reading, section, "autostart")
            problem = (
                "this program has self_fence in the rules, but a new supervisord would start it "
                "before it has received them"
            )
            option = "autostart" if value else ""
            yield problem_at(reading, section, option, problem, "Set autostart = false", value)


def _autostarted(reading: ConfReading, rules: ClusterRules) -> Iterator[ConfigProblem]:
    for section, group in reading.autostarted:
        if rules.is_managed(group):
            value = value_of(reading, section, "autostart")
            problem = (
                f"the rules file manages {group}, but supervisord also starts this program "
                "itself, on every host and regardless of the start sequence"
            )
            option = "autostart" if value else ""
            yield problem_at(reading, section, option, problem, "Set autostart = false", value)
