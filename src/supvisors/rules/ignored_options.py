"""Finds the options in Supervisor's files that look like rules, but have no effect.

Supervisor ignores unknown options. `cluster update` rejects these, and `status` and `check` warn.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Final

from supvisors.config import ConfigError, ConfigProblem
from supvisors.domain.sections import (
    CHECK_OPTIONS,
    EVERYDAY_NAMES,
    GROUP_OPTIONS,
    HOST_OPTIONS,
    LOG_TIMESTAMPS,
    PROGRAM_OPTIONS,
    RULE_OPTIONS,
    GroupSections,
    Section,
    UnreadOption,
    is_like_cron,
    may_be_other_word,
    similar_option,
)
from supvisors.rules import NO_XML, parse_files
from supvisors.rules.checks import CHECK_ELEMENTS
from supvisors.rules.diagnostics import name_hint
from supvisors.rules.table import APPLICATION_ELEMENTS, PROGRAM_ELEMENTS

_KINDS: Final = {row.name: row.kind for row in (*APPLICATION_ELEMENTS, *PROGRAM_ELEMENTS)}
#: Almost any word is a valid value of these options.
_TAKE_NAMES: Final = ("addresses", "apart", "identifiers", "reference", "requires")
_NEED_NO_FAILOVER: Final = CHECK_OPTIONS | HOST_OPTIONS | {"failover", "schedule"}


def ignored_options(
    unread: Iterable[UnreadOption], groups: GroupSections
) -> Iterator[ConfigProblem]:
    """Yield a problem for each option of one host that is misspelled, misplaced or ineffective."""
    yield from filter(None, map(unread_problem, unread))
    for name, sections in groups.items():
        yield from _ineffective(name, sections)


def unread_problem(option: UnreadOption) -> ConfigProblem | None:
    """Return why an option is not read, or None if it may belong to another plugin or a command."""

    def problem(text: str, hint: str) -> ConfigProblem:
        return ConfigProblem(option.file, option.line, option.name, "", text, hint, option.header)

    if option.continues:
        text = f"this line is indented, so Supervisor reads it as a part of {option.continues}"
        hint = "Remove the indent, or join the line to the one above if it belongs there"
        return problem(text, hint) if _is_indented_by_accident(option) else None

    if option.name == LOG_TIMESTAMPS:
        return problem("this value is not a boolean", "Use true or false")

    is_group = option.header.startswith("group:")
    if option.name not in RULE_OPTIONS:
        if not _is_misspelled(option):
            return None
        hint = f"If you meant {similar_option(option.name)}, correct the spelling"
        return problem("this option is unknown", hint)

    if is_group and option.name not in GROUP_OPTIONS:
        return problem("this option has no effect in a group", "Move it to a [program:…] section")

    # A program without a group may have all options, and they are read if it has `failover`.
    if option.name == "failover" or (option.has_failover and option.name not in PROGRAM_OPTIONS):
        text = "this option has no effect in a program that belongs to a group"
        return problem(text, "Move it to the [group:…] section")

    hint = "Set failover in [group:…], or in the section of a program without a group"
    return problem("this option has no effect, because its application has no failover", hint)


def _is_misspelled(option: UnreadOption) -> bool:
    """Return whether an unknown option is meant to be the rule option with a similar name."""
    if option.name in EVERYDAY_NAMES:
        return False

    # Another plugin may read `scheduler = celery`, so the value decides.
    return not may_be_other_word(option.name) or _suits(similar_option(option.name), option)


def _is_indented_by_accident(option: UnreadOption) -> bool:
    """Return whether a line is no argument such as `schedule=cosine` of a long command."""
    return (option.has_failover or option.name in _NEED_NO_FAILOVER) and _suits(option.name, option)


def _suits(intended: str, option: UnreadOption) -> bool:
    """Return whether an unread option has a value that one of our options could have."""
    if intended == "schedule":
        return is_like_cron(option.value)
    if intended in CHECK_ELEMENTS:
        return "=" in option.value or "://" in option.value
    if intended in _TAKE_NAMES and not option.has_failover:
        return False
    if intended not in _KINDS:
        return True  # `floating_address` resembles no ordinary word

    try:
        _KINDS[intended].read(option.value.strip())
    except ValueError:
        return False
    return True


def _ineffective(name: str, sections: tuple[Section, ...]) -> tuple[ConfigProblem, ...]:
    """Return the options that other options of a group cancel, such as a check of an init job."""
    if not sections:
        return ()
    try:
        return parse_files(NO_XML, None, sections={name: sections})[1]
    except ConfigError:
        return ()  # the validation of the cluster's rules reports it, or knows the missing model


# --- entries of `requires` -----------------------------------------------------------------


def unknown_requirements(
    group: str, sections: tuple[Section, ...], exists: Callable[[str], bool]
) -> Iterator[ConfigProblem]:
    """Yield a problem for each entry of `requires` that names no process of its own group.

    Args:
        exists: returns whether another host has the process with a namespec, or whether the
            cluster has the application with a name.
    """
    for section in sections:
        for entry in _entries(section):
            if not _is_unknown(entry, group, sections, exists):
                continue
            prefix = entry.partition(":")[0]
            hint = name_hint(entry, (f"{prefix}:{name}" for name in sections[0].kinds), "processes")
            line = section.options["requires"][1]
            text = f"no host has such a process in {group}"
            if ":" not in entry:
                text = f"{entry} is a process, but an entry without a colon names an application"
                hint = f"Write :{entry} instead"
            yield ConfigProblem(section.file, line, "requires", entry, text, hint, section.header)


def without_unknown_requirements(
    group: str, sections: tuple[Section, ...], exists: Callable[[str], bool]
) -> tuple[Section, ...]:
    """Return a group's sections without the entries that `unknown_requirements` reports."""
    result = []
    for section in sections:
        entries = _entries(section)
        known = [each for each in entries if not _is_unknown(each, group, sections, exists)]
        options = dict(section.options)
        if known != entries:
            _, line = options.pop("requires")
            if known:
                options["requires"] = ", ".join(known), line
        result.append(section._replace(options=options))
    return tuple(result)


def _entries(section: Section) -> list[str]:
    value, _ = section.options.get("requires", ("", 0))
    return [entry.strip() for entry in value.split(",")]


def _is_unknown(
    entry: str, group: str, sections: tuple[Section, ...], exists: Callable[[str], bool]
) -> bool:
    # For example, `redis` was written instead of `:redis`.
    if ":" not in entry:
        return entry in sections[0].kinds and not exists(entry)

    # Another application may be deployed later, and its dependents wait for that.
    prefix, _, name = entry.partition(":")
    if prefix not in ("", group) or not name:
        return False
    return name not in sections[0].kinds and not exists(f"{group}:{name}")
