"""Collects the rule options of the groups with `failover`, and adds their floating addresses.

An error in these options must not stop supervisord, so only the agent validates them.
"""

from __future__ import annotations

import functools
import ipaddress
import re
import shlex
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Final

from supervisor.options import ProcessGroupConfig, ServerOptions, UnhosedConfigParser

from supvisors.domain.sections import ADDRESS_PROCESS, RULE_OPTIONS, Section
from supvisors.files.reading import opened
from supvisors.plugin.config.program_kind import kind_of

ADDRESS_SECTION: Final = f"program:{ADDRESS_PROCESS}"
_EXPANSION: Final = re.compile(r"%\((\w+)\)[^a-zA-Z]*[a-zA-Z]")
_HEADER_OR_OPTION: Final = re.compile(r"\s*(?:\[([^]]+)\]|(\w+)\s*[=:])")


def sections_of(group_config: ProcessGroupConfig | None) -> tuple[Section, ...]:
    """Return the sections with rules that belong to a group's configuration, if any."""
    return getattr(group_config, "supvisors_sections", ())


def attach_sections(
    options: ServerOptions,
    parser: UnhosedConfigParser,
    groups: Iterable[ProcessGroupConfig],
    python: Sequence[str],
) -> None:
    """Store the result of `sections_of` in the group configurations that Supervisor has parsed.

    Args:
        python: the command of the interpreter that runs `supvisors-ip`.
    """
    lines_of = functools.cache(_line_numbers)

    def read(header: str, group: str) -> Section:
        file = parser.section_to_file.get(header) or str(options.configfile)
        lines = lines_of(file)
        line = lines.get((header, ""), 0)
        known = {**options.environ_expansions, "group_name": group}
        known["program_name"] = header.partition(":")[2].strip()
        written = {
            name: (_expand(value, known), lines.get((header, name), line))
            for name, value in parser.items(header)
            if name in RULE_OPTIONS
        }
        if header.startswith("group:"):
            return Section(header, _valid(file), line, written)
        template = parser.get(header, "process_name", fallback="%(program_name)s")
        return Section(header, _valid(file), line, written, *_process_of(_expand(template, known)))

    headers = {each.replace(" ", ""): each for each in parser.sections()}
    for group in groups:
        members = dict.fromkeys(each.supvisors_section for each in group.process_configs)
        own = headers.get(f"group:{group.name}") or next(iter(members), "")
        if not parser.has_option(own, "failover"):
            continue
        first, *others = (read(header, group.name) for header in dict.fromkeys((own, *members)))
        value, _ = first.options.get("floating_address", ("", 0))
        with suppress(ValueError, IndexError):
            ipaddress.ip_interface(value.split()[0])
            _add_address(options, group, [*python, "-m", "supvisors.floating_ip", *value.split()])
        first = first._replace(kinds={each.name: kind_of(each) for each in group.process_configs})
        group.supvisors_sections = first, *(each for each in others if each.options)


def _add_address(options: ServerOptions, group: ProcessGroupConfig, command: list[str]) -> None:
    is_taken = any(each.name == ADDRESS_PROCESS for each in group.process_configs)
    if type(group) is ProcessGroupConfig and not is_taken:
        parser = UnhosedConfigParser()
        line = shlex.join(command).replace("%", "%%")
        parser[ADDRESS_SECTION] = {"command": line, "autorestart": "true", "autostart": "false"}
        group.process_configs += options.processes_from_section(parser, ADDRESS_SECTION, group.name)


def _expand(value: str, known: Mapping[str, str]) -> str:
    """Expand the known names. Others, such as the `%(process_num)d` of a check, are kept."""
    return _valid(_EXPANSION.sub(lambda found: known.get(found[1], found[0]), value))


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
