"""`supvisors migrate`: prints a configuration of classic Supvisors in the current spelling."""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

import click

from supvisors.cli.command_table import top_level
from supvisors.cli.errors import FAILURE, SUCCESS
from supvisors.cli.parsing import PATH
from supvisors.cli.remote.names import json_option
from supvisors.cli.setup import supervisor_conf
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.setup.config_checks import Severity, examine
from supvisors.cli.setup.places import value_of
from supvisors.cli.setup.section import configured_settings
from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.cli.setup.supervisor_errors import as_problems
from supvisors.client import conf_file
from supvisors.client.errors import CommandError
from supvisors.config import (
    BUS_PORT_OFFSETS,
    ConfigError,
    Settings,
    leaves_loopback,
    locate_in_files,
)
from supvisors.config.addresslist import find_local
from supvisors.config.classic import Translation
from supvisors.config.problem import PLUGIN_SECTION, SECTION
from supvisors.daemon.host_facts import host_facts
from supvisors.rules import combine_files, find_files, read_file
from supvisors.rules.migrate import migrate_rules

DIFFERENCES: Final = (
    "'disable' does not stop a process.",
    "RESTART_PROCESS also applies to a crash.",
    "Starts require a quorum.",
    "The loading limit of 100 applies to each supervisord, not to each machine.",
    "Equally long pattern matches are resolved alphabetically.",
)


@top_level("Set up", 50)
@click.argument("file", type=PATH, metavar="CONF", help="The supervisord.conf to convert.")
@click.option("--rules", type=PATH, metavar="FILE", help="Convert this rules file instead.")
@click.option(
    "--lowest-first",
    "is_lowest_first",
    is_flag=True,
    help="The rules are for release 0.8 or older: reverse their stop sequences.",
)
@conf_option
@json_option
def migrate(
    file: str | None = None,
    rules: str | None = None,
    is_lowest_first: bool = False,
    conf: str | None = None,
    as_json: bool = False,
) -> int:
    """Convert a configuration of classic Supvisors.

    Prints the [supvisors] section that is equivalent to the options in CONF, with the current
    option names and every port. The remaining manual steps and the differences in behaviour go to
    standard error. The command never writes a file.

    Run it on the host that uses CONF, in the directory from which supervisord is started. The exit
    status is 1 if the section is incomplete because an option is invalid.

    With --rules, it prints that file in the current spelling, with its comments. If the file has a
    <pattern> element, its stop sequences are reversed. Also give CONF to replace host:port entries
    with host names, and to mark the other unknown identifiers as labels.
    """
    if file is not None and conf is not None:
        raise click.BadParameter("give the file either as CONF or with -c CONF, not both")
    if rules is not None:
        return _migrate_rules(rules, file or conf, is_lowest_first=is_lowest_first, as_json=as_json)
    if is_lowest_first:
        raise click.BadParameter("--lowest-first applies only to --rules FILE")
    return _migrate_conf(conf_file.find(file if file is not None else conf), as_json=as_json)


def _migrate_rules(file: str, conf: str | None, *, is_lowest_first: bool, as_json: bool) -> int:
    try:
        settings = configured_settings(_read_conf(conf_file.find(conf)))[0] if conf else None
        data = read_file(file)
        paths = find_files(settings) if settings is not None and settings.rules_files else ()
        others = {path: read_file(path) for path in paths if not os.path.samefile(path, file)}
        result = migrate_rules(data, file, settings, is_lowest_first=is_lowest_first, others=others)
    except OSError as error:
        problem = f"cannot read {error.filename} ({error.strerror})"
        raise CommandError(problem, "give the path of a rules file") from error
    except ConfigError as error:
        raise CommandError(str(error)) from error
    notes = [f"warning: {warning}" for warning in result.warnings]
    if result.is_reversed:
        notes.append("The stop sequences were negated, because the highest now stops first.")
    if result.has_unchecked_hosts:
        notes.append(
            "<addresses> accepts only known names. Write each stereotype as @NAME, or run this "
            "command with the path of supervisord.conf, which does that for you."
        )
    if as_json:
        body = {"rules": result.text.decode(), "reversed": result.is_reversed, "notes": notes}
        print(json.dumps({"ok": True, **body}, indent=2))
    else:
        # The file must be UTF-8, whatever the encoding of the terminal.
        sys.stdout.buffer.write(result.text)
        for note in notes:
            print(note, file=sys.stderr)
    return SUCCESS


def _read_conf(file: str) -> ParsedConf:
    reading = supervisor_conf.read(file)
    if reading.parser is None:
        raise CommandError(str(as_problems(reading.errors[0], reading)[0]))
    return reading


def _migrate_conf(file: str, *, as_json: bool) -> int:
    reading = _read_conf(file)
    try:
        settings: Settings | None = configured_settings(reading)[0]
    except ConfigError:
        settings = None
    options = _current_options(reading, settings)
    steps = list(_manual_steps(reading, settings))
    if as_json:
        result = {"options": options, "steps": steps, "differences": DIFFERENCES}
        print(json.dumps({"ok": settings is not None, **result}, indent=2))
    else:
        print(f"[{SECTION}]", *(f"{name} = {text}" for name, text in options.items()), sep="\n")
        for title, lines in (
            ("Remaining steps", steps),
            ("Differences from classic Supvisors (docs/classic-supvisors.md has all)", DIFFERENCES),
        ):
            print(f"\n{title}:", *(f"- {line}" for line in lines), sep="\n", file=sys.stderr)
    return SUCCESS if settings is not None else FAILURE


def _current_options(reading: ParsedConf, settings: Settings | None) -> dict[str, str]:
    """Return the options as they must be written in `[supvisors]`, with the ports first."""
    collected = reading.collected
    options = Translation(
        collected.options,
        collected.problems,
        where=locate_in_files(*reading.files),
        identifier=reading.identifier,
        host=host_facts(),
        context=reading.classic,
    ).options
    current = {}
    if settings is not None:
        if "address_list" in options:
            current["address_list"] = ", ".join(entry.as_option for entry in settings.addresses)
        current["internal_port"] = str(settings.internal_port)
        current["event_port"] = str(settings.event_port)
    for name, value in options.items():
        written = value_of(reading, SECTION, name) or value_of(reading, PLUGIN_SECTION, name)
        keeps_variables = "%(" in written and value == collected.options[name]
        text = written if keeps_variables else value.replace("%", "%%")
        current.setdefault(name, text.replace("\n", " ").strip())
    return current


def _rules_need_classic_list(settings: Settings) -> bool:
    """Return whether the rules name a host in a way that only `supvisors_list` defines."""
    try:
        files = {path: read_file(path) for path in find_files(settings)}
        texts = {
            combine_files(files, settings.rule_names, each)
            for each in (settings, replace(settings, host_aliases=()))
            if files
        }
    except (ConfigError, OSError):
        return False  # reported as a step of its own
    return len(texts) > 1


def _manual_steps(reading: ParsedConf, settings: Settings | None) -> Iterator[str]:
    context = reading.classic
    if settings is None:
        yield (
            "First fix the errors below, and run this command again. Until then the section and "
            "these steps are incomplete."
        )
    elif _rules_need_classic_list(settings):
        yield (
            "First replace each rules file with the output of 'supvisors migrate --rules FILE "
            f"{reading.file}'. The rules name hosts as host or host:port, which only "
            "supvisors_list resolves."
        )
    if reading.parser.has_section(SECTION):
        yield f"Replace [{SECTION}] in {reading.collected.file} with the printed section."
    else:
        yield f"Add the printed section to {reading.file}."
    if moved := (*context.plugin_options, *context.repeated):
        yield f"Remove these options from [{PLUGIN_SECTION}]: {', '.join(moved)}."
    if settings is not None and (settings.local,) != find_local(
        settings.addresses, reading.identifier, settings.internal_port, host_facts()
    ):
        yield f"Set identifier = {settings.local.name} in [supervisord], to select this host."
    if settings is not None and len(settings.addresses) > 1 and leaves_loopback(settings.local):
        ports = ", ".join(str(settings.internal_port + offset) for offset in BUS_PORT_OFFSETS)
        yield f"Allow the other hosts to connect to the TCP ports {ports}."
    for finding in examine(reading).findings:
        if finding.severity is not Severity.INFO or finding.problem.is_note:
            yield f"{finding.severity.label}: {finding.problem}"
