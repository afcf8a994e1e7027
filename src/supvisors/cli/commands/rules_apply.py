"""`supvisors rules apply`: installs a rules file on all hosts."""

from __future__ import annotations

# `supvisors rules show` loads this module too, and reads no configuration.
__lazy_modules__ = [
    "supvisors.cli.setup",
    "supvisors.cli.setup.health_checks",
    "supvisors.cli.setup.section",
    "supvisors.cli.setup.supervisor_conf",
    "supvisors.config",
    "supvisors.rules",
]

import contextlib
import os
from collections.abc import Sequence
from typing import Final

import click

from supvisors.api.results import RulesBody
from supvisors.cli.errors import print_notice
from supvisors.cli.parsing import PATH
from supvisors.cli.remote import all_hosts, server
from supvisors.cli.remote.invoke import print_result
from supvisors.cli.remote.names import json_option
from supvisors.cli.setup import supervisor_conf
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.setup.health_checks import check_command_warnings
from supvisors.cli.setup.section import check_rules_files, settings_of
from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.cli.show.progress import waiting_for
from supvisors.cli.show.question import ask_user, dry_run_option, yes_option
from supvisors.client import conf_file
from supvisors.client.errors import CommandError
from supvisors.client.server_url import is_url
from supvisors.config import ConfigError
from supvisors.rules import find_files, read_file
from supvisors.text.plain_text import in_xml, printable

_OUTCOMES: Final = {
    "applied": "applied on {hosts}",
    "pending": "not confirmed yet by {hosts}. Hint: check with 'supvisors status'",
    "away": "not RUNNING, and updated on return: {hosts}",
}


@click.argument(
    "files",
    nargs=-1,
    type=PATH,
    metavar="FILE",
    help="The rules file to install, or several that form one set. "
    "The default is the configured rules_file or rules_files.",
)
@dry_run_option
@yes_option
@json_option
@conf_option
def apply_rules(
    files: Sequence[str] = (),
    dry_run: bool = False,
    yes: bool = False,
    as_json: bool = False,
    conf: str | None = None,
) -> None:
    """Install a rules file on all hosts.

    The command validates the file, shows how it differs from the active rules, and asks for
    confirmation. The cluster then stores the rules, and uses them instead of each host's
    rules_file. Hosts that join or return later get them too. Running programs keep running.

    Without FILE, the agent reads its own files, and rejects them if they are older than the active
    rules. A console (a member that may send commands) uses the files of a director.
    """
    reading = _local_conf(conf)
    text = ""
    name = ""
    if files:
        paths = sorted(set(map(os.path.abspath, files)))
        text = _read_valid(sorted(set(files), key=os.path.abspath), reading)
        name = paths[0] if len(paths) == 1 else f"the combination of {', '.join(paths)}"
    elif reading is not None:
        _check_configured_files(reading)
    agent = server.connect(conf)
    if as_json and not (yes or dry_run):
        raise click.BadParameter("--json cannot ask for confirmation. Hint: pass --yes")
    if dry_run or not as_json:
        with server.sending_file(), waiting_for("the comparison with the active rules"):
            preview = agent.apply_rules(text, file=name, dry_run=True)
        print_result("apply_rules", preview, _preview(preview), as_json)
    if dry_run:
        return
    if not yes:
        ask_user("All hosts will use these rules.")
    with server.sending_file(), waiting_for("the hosts to confirm the rules"):
        result = agent.apply_rules(text, file=name)
    print_result("apply_rules", result, _outcome(result), as_json)


def _local_conf(conf: str | None) -> ParsedConf | None:
    """Return the configuration of the supervisord that is called, or None if `conf` is a URL."""
    if conf is not None and is_url(conf):
        return None
    reading = supervisor_conf.read(conf_file.find(conf))
    return reading if reading.parser is not None else None


def _check_configured_files(reading: ParsedConf) -> None:
    """Raise the errors that depend on supervisord.conf, which the agent cannot find."""
    with contextlib.suppress(ConfigError):  # the agent still has the previous options
        settings = settings_of(reading)[0]
        files = [] if settings.is_member else find_files(settings)
        if files and all(os.access(file, os.R_OK) for file in files):
            _read_valid(files, reading)


def _read_valid(files: list[str], reading: ParsedConf | None) -> str:
    """Return rules files as one text, or raise `CommandError` if `rules check` rejects them.

    The hosts and the options are left to the agent, which knows the ones that are in use.
    """
    try:
        found = check_rules_files({file: read_file(file) for file in files}, reading, None)
    except OSError as error:
        raise CommandError(
            f"cannot read {error.filename} ({error.strerror})", "give the path of a rules file"
        ) from error
    if found.rules is None:
        invalid = ConfigError(found.faults)
        raise CommandError(f"the rules were not changed, because they are invalid: {invalid}")
    if reading:
        for warning in check_command_warnings(reading, found.rules):
            print_notice(f"warning: {warning}")
    return in_xml(found.rules.text.decode())  # XML-RPC cannot carry all characters of a comment


def _preview(body: RulesBody) -> str:
    lines = [f"rules from {body['source']}:", *(body["changes"] or ["no rule changes"])]
    lines += body["moves"]
    lines += (f"warning: {warning}" for warning in body["warnings"])
    return "\n".join(map(printable, lines))


def _outcome(body: RulesBody) -> str:
    lines = []
    for outcome, text in _OUTCOMES.items():
        if hosts := [name for name, each in body["hosts"].items() if each == outcome]:
            lines.append(printable(text.format(hosts=all_hosts.names(hosts))))
    return "\n".join(lines)
