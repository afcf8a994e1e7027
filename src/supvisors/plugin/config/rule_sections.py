"""Collects the rule options of the groups with `failover`, and the health checks of all programs.

It also adds the floating addresses. An error in these options must not stop supervisord, so
only the agent validates them.
"""

from __future__ import annotations

import functools
import ipaddress
import itertools
import re
import shlex
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Final

from supervisor.datatypes import FALSY_STRINGS, TRUTHY_STRINGS
from supervisor.options import ProcessConfig, ProcessGroupConfig, ServerOptions, UnhosedConfigParser

from supvisors.domain.runs import LoadedRules
from supvisors.domain.sections import (
    ADDRESS_PROCESS,
    ADDRESS_SECTION,
    CHECK_OPTIONS,
    GROUP_OPTIONS,
    HIDDEN_TEXT,
    HOST_OPTIONS,
    LOG_TIMESTAMPS,
    NO_LOADED_CHECKS,
    PROGRAM_OPTIONS,
    RULE_OPTIONS,
    LoadedChecks,
    Section,
    UnreadOption,
    indented_options,
    similar_option,
    written_values,
)
from supvisors.files.reading import opened
from supvisors.plugin.config.expanded_options import ExpandedOptions
from supvisors.plugin.config.program_kind import kind_of
from supvisors.plugin.config.section_names import fixed_names, variable_names
from supvisors.plugin.config.shared_checks import shared_check
from supvisors.plugin.config.spellings import in_rule_spelling
from supvisors.plugin.config.start_mode import set_start_modes
from supvisors.text.expansion import expand_known

#: This limits the size of a message to the agent.
UNREAD_OPTIONS_MAX: Final = 1000
_EXPANSION: Final = re.compile(r"%\((\w+)\)[^a-zA-Z]*[a-zA-Z]")
_COMMAND_NAME: Final = re.compile(r"""(?<!\S)exec=["']?([^\s"']+)""")
_HEADER_OR_OPTION: Final = re.compile(r"\s*(?:\[([^]]+)\]|([\w.-]+)\s*[=:])")


def sections_of(group_config: ProcessGroupConfig | None) -> tuple[Section, ...]:
    """Return the sections with rules that belong to a group's configuration, if any."""
    return getattr(group_config, "supvisors_sections", ())


def checks_of(config: ProcessConfig) -> LoadedChecks:
    """Return the health checks in the section that defines a process."""
    return getattr(config, "supvisors_loaded_checks", NO_LOADED_CHECKS)


def check_commands_of(config: ProcessConfig) -> dict[str, ExpandedOptions]:
    """Return the `[supvisors_check:NAME]` sections that the checks of a process name, by NAME.

    They are those that were read together with the process, so they belong to its release.
    """
    return getattr(config, "supvisors_check_commands", {})


def loaded_rules_of(config: ProcessConfig) -> LoadedRules | None:
    """Return the options that the master needs, or None if only the cluster's rules apply."""
    return getattr(config, "supvisors_loaded_rules", None)


def check_sections_of(group_config: ProcessGroupConfig) -> tuple[Section, ...]:
    """Return the sections of a group that have health checks, without their other options."""
    found = (checks_of(config).section for config in group_config.process_configs)
    return tuple({section.header: section for section in found if section.options}.values())


def rule_values(group_config: ProcessGroupConfig) -> dict[tuple[str, str], str]:
    """Return the values of all rule options of a group, which Supervisor does not compare.

    They include the options of the `[supvisors_check:NAME]` sections that its checks name.
    """
    values = written_values((*sections_of(group_config), *check_sections_of(group_config)))
    for config in group_config.process_configs:
        for name, section in check_commands_of(config).items():
            values |= {(f"exec={name}", option): text for option, text in section.options.items()}
    return values


def attach_sections(
    options: ServerOptions,
    parser: UnhosedConfigParser,
    groups: Iterable[ProcessGroupConfig],
    python: Sequence[str],
) -> list[UnreadOption]:
    """Store the results of `sections_of` and `checks_of` in the groups that Supervisor has parsed.

    Args:
        python: the command of the interpreter that runs `supvisors-ip`.

    Returns:
        the options that look like rules, but are in none of these sections.
    """
    reader = _SectionReader(options, parser)
    headers = {each.replace(" ", ""): each for each in parser.sections()}
    with_processes: set[str] = set()
    for group in groups:
        members = dict.fromkeys(each.supvisors_section for each in group.process_configs)
        with_processes.update(members)
        own = headers.get(f"group:{group.name}") or next(iter(members), "")
        set_start_modes(parser, group, own)
        has_failover = has_failover_option(parser, own)
        checks = {each: reader.read_checks(each, group.name, has_failover) for each in members}
        for config in group.process_configs:
            config.supvisors_loaded_checks = checks[config.supvisors_section]
            config.supvisors_check_commands = _named_commands(options, checks_of(config))
        if not has_failover:
            continue

        first = reader.read(own, group.name, RULE_OPTIONS if own in members else GROUP_OPTIONS)
        others = [reader.read(each, group.name, PROGRAM_OPTIONS) for each in members if each != own]
        if "failover" not in first.options:
            first.options["failover"] = "spread", first.options["schedule"][1]

        value, _ = first.options.get("floating_address", ("", 0))
        with suppress(ValueError, IndexError):
            ipaddress.ip_interface(value.split()[0])
            _add_address(options, group, [*python, "-m", "supvisors.floating_ip", *value.split()])
        first = first._replace(kinds={each.name: kind_of(each) for each in group.process_configs})
        group.supvisors_sections = first, *(each for each in others if each.options)
        _attach_loaded_rules(group)

    return list(itertools.islice(reader.unread_options(with_processes), UNREAD_OPTIONS_MAX))


def has_failover_option(parser: UnhosedConfigParser, own_header: str) -> bool:
    """Return whether the section of a group, or of a program without one, gives it `failover`."""
    is_lone_job = own_header.startswith("program:") and parser.has_option(own_header, "schedule")
    return parser.has_option(own_header, "failover") or is_lone_job


def _named_commands(options: ServerOptions, checks: LoadedChecks) -> dict[str, ExpandedOptions]:
    names = _COMMAND_NAME.findall(" ".join(checks.values.values()))
    sections = options.supvisors_checks
    return {name: sections[name] for name in names if name in sections}


def _attach_loaded_rules(group: ProcessGroupConfig) -> None:
    sections = sections_of(group)
    by_header = {section.header: section.options for section in sections}
    shared, _ = sections[0].options.get("requires", ("", 0))

    for config in group.process_configs:
        options = by_header.get(config.supvisors_section, {})
        values = {name: " ".join(value.split()) for name, (value, _) in options.items()}
        if "reference" in values:
            continue  # a model in the XML rules may have further options

        written = (each.strip() for each in f"{shared},{values.get('requires', '')}".split(","))
        entries = {group.name + each if each.startswith(":") else each for each in written if each}
        config.supvisors_loaded_rules = LoadedRules(
            tuple(sorted(entries)), values.get("schedule", ""), values.get("timezone", "UTC")
        )


class _SectionReader:
    """Reads rule options with their locations, and remembers which ones it has read."""

    def __init__(self, options: ServerOptions, parser: UnhosedConfigParser) -> None:
        self._options = options
        self._parser = parser
        self._lines_of = functools.cache(_line_numbers)
        self._read_names: dict[str, frozenset[str]] = {}

    def read(self, header: str, group: str, names: frozenset[str]) -> Section:
        """Return a section for the cluster's rules, with its options that have one of the names."""
        self._read_names[header] = names
        return self._shared(self._section(header, group, names), group)

    def read_checks(self, header: str, group: str, has_failover: bool) -> LoadedChecks:
        """Return the health checks in a program's section."""
        # `reference` names a model in the XML rules, which may have further checks.
        is_complete = has_failover and not self._parser.has_option(header, "reference")
        if not any(self._parser.has_option(header, name) for name in CHECK_OPTIONS):
            return LoadedChecks(is_complete=is_complete)

        section = self._section(header, group, CHECK_OPTIONS)
        readiness, _ = self._shared(section, group).options.get("readiness", ("", 0))
        return LoadedChecks(section, is_complete, has_private_readiness=HIDDEN_TEXT in readiness)

    def _shared(self, section: Section, group: str) -> Section:
        """Return a section without the texts that its checks take from the environment."""
        options = dict(section.options)
        for name in options.keys() & {"readiness", "liveness"}:
            expanded, line = options[name]
            fixed = fixed_names(self._options, self._parser, section.header, group)
            written = _expand(self._parser.get(section.header, name), fixed)
            options[name] = shared_check(expanded, written), line
        return section._replace(options=options)

    def _section(self, header: str, group: str, names: frozenset[str]) -> Section:
        source = self._options, self._parser, header, group
        known = fixed_names(*source) | variable_names(*source)
        written = {
            name: (in_rule_spelling(name, _expand(value, known)), self._line(header, name))
            for name, value in self._parser.items(header)
            if name in names
        }

        section = Section(header, _valid(self._file(header)), self._line(header, ""), written)
        if header.startswith("group:"):
            return section
        template = self._parser.get(header, "process_name", fallback="%(program_name)s")
        portable = {name: known[name] for name in known.keys() - {"host_node_name", "numprocs"}}
        process, is_pattern = _process_of(_expand(template, portable))
        return section._replace(process=process, is_pattern=is_pattern)

    def unread_options(self, with_processes: Collection[str]) -> Iterator[UnreadOption]:
        """Yield the options that `read` has not returned, if their names resemble rule options.

        Args:
            with_processes: the headers of the sections that define a process. A program that is
                switched off with `numprocs = 0` may keep its options.
        """
        for header in self._parser.sections():
            if not header.startswith("group:") and header not in with_processes:
                continue
            for name, value in self._parser.items(header):
                for indented, text in indented_options(name, value):
                    if indented in RULE_OPTIONS | HOST_OPTIONS:
                        yield self._unread(header, indented, text)._replace(continues=name)

                is_check = name in CHECK_OPTIONS and not header.startswith("group:")
                if is_check or name in self._read_names.get(header, ()):
                    continue
                is_invalid = name == LOG_TIMESTAMPS and not self._is_boolean(header, value)
                if name in RULE_OPTIONS or similar_option(name) or is_invalid:
                    yield self._unread(header, name, value)

    def _is_boolean(self, header: str, value: str) -> bool:
        variables = variable_names(self._options, self._parser, header, "")
        return _expand(value, variables).lower() in TRUTHY_STRINGS + FALSY_STRINGS

    def _unread(self, header: str, name: str, value: str) -> UnreadOption:
        return UnreadOption(
            header,
            _valid(self._file(header)),
            self._line(header, name),
            name,
            in_rule_spelling(name, _expand(value, self._options.environ_expansions)),
            has_failover=header in self._read_names,
        )

    def _file(self, header: str) -> str:
        return self._parser.section_to_file.get(header) or str(self._options.configfile)

    def _line(self, header: str, name: str) -> int:
        lines = self._lines_of(self._file(header))
        return lines.get((header, name)) or lines.get((header, ""), 0)


def _add_address(options: ServerOptions, group: ProcessGroupConfig, command: list[str]) -> None:
    is_taken = any(each.name == ADDRESS_PROCESS for each in group.process_configs)
    if type(group) is ProcessGroupConfig and not is_taken:
        parser = UnhosedConfigParser()
        line = shlex.join(command).replace("%", "%%")
        parser[ADDRESS_SECTION] = {"command": line, "autorestart": "true", "autostart": "false"}
        group.process_configs += options.processes_from_section(parser, ADDRESS_SECTION, group.name)


def _expand(value: str, known: Mapping[str, object]) -> str:
    return _valid(expand_known(value, known))


def _valid(text: str) -> str:
    """Replace the bytes of a path or a variable that are not UTF-8, which JSON cannot carry."""
    return text.encode(errors="replace").decode()


def _process_of(name: str) -> tuple[str, bool]:
    """Return `process` and `is_pattern`, which must not depend on `numprocs` or on the host."""
    first, *rest = _EXPANSION.split(name)
    if not rest:
        return name, False
    pattern = re.escape(first)
    for variable, text in zip(rest[::2], rest[1::2], strict=True):
        pattern += ("[0-9]+" if variable == "process_num" else ".+") + re.escape(text)
    return f"^{pattern}$", True


def _line_numbers(file: str) -> dict[tuple[str, str], int]:
    """Return the line of each option by section and name. The name '' stands for the header."""
    numbers = {}
    header = ""
    with suppress(OSError), opened(file) as stream:
        for number, line in enumerate(stream.read().decode(errors="replace").split("\n"), 1):
            if found := _HEADER_OR_OPTION.match(line):
                header = found[1] or header
                numbers[header, (found[2] or "").lower()] = number
    return numbers
