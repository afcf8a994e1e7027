"""`supvisors rules check`: reports the errors in a rules file before any host loads it."""

from __future__ import annotations

# `supvisors rules show` loads this module too, and reads no configuration.
__lazy_modules__ = [
    "supvisors.cli.commands.check",
    "supvisors.cli.setup",
    "supvisors.cli.setup.config_checks",
    "supvisors.cli.setup.section",
]

import json
from collections.abc import Sequence
from pathlib import Path

import click
from rich.text import Text

from supvisors.cli.commands.check import findings_as_json, print_findings, summarize_findings
from supvisors.cli.errors import FAILURE, SUCCESS, suppress_broken_pipe
from supvisors.cli.parsing import PATH
from supvisors.cli.setup import supervisor_conf
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.setup.config_checks import Finding, Severity
from supvisors.cli.setup.section import examine_rules
from supvisors.client import conf_file
from supvisors.client.errors import CommandError


@click.argument(
    "files",
    nargs=-1,
    type=PATH,
    metavar="FILE",
    help="The rules file to check, or several that form one set.",
)
@click.option("--json", "as_json", is_flag=True, help="Print the result as a JSON object.")
@conf_option
def check_rules(files: Sequence[str], as_json: bool = False, conf: str | None = None) -> int:
    """Check a rules file for errors. This does not need a running supervisord.

    Prints one line for each error or warning, with the location, the problem and the fix. The rules
    are also compared with the hosts and programs in CONF, or in the supervisord.conf that
    supervisorctl would use. If there is no such file, only the rules themselves are checked.

    The exit status is 1 if there are errors, and 0 otherwise.
    """
    for path in files:
        if not Path(path).is_file():
            raise CommandError(
                f"{path} does not exist or is not a file", "give the path of a rules file"
            )
    first, *more = sorted(set(files))
    file = ", ".join((first, *more))
    conf_path = conf_file.find(conf) if conf is not None else conf_file.find_default()
    reading = supervisor_conf.read(conf_path) if conf_path is not None else None
    found = examine_rules(first, reading, *more)
    findings = [Finding(Severity.ERROR, problem) for problem in found.faults]
    findings += [Finding(Severity.WARNING, problem) for problem in found.warnings]
    digest = found.rules.digest if found.rules is not None else None
    with suppress_broken_pipe():
        if as_json:
            result = {"file": file, "conf": conf_path, "ok": digest is not None, "digest": digest}
            print(json.dumps({**result, "findings": findings_as_json(findings)}, indent=2))
            return SUCCESS if digest is not None else FAILURE
        console = print_findings(findings)
        if found.rules is None:
            console.print(Text(f"{file}: {summarize_findings(findings)}", "bold"))
            return FAILURE
        names = ", ".join(each.name for each in found.rules.declared) or "none"
        against = (
            f"checked against {conf_path}"
            if conf_path is not None
            else "checked without a supervisord.conf"
        )
        text = f": {file}: {against} (applications: {names})"
        console.print(Text.assemble(("OK", "bold green"), text))
    return SUCCESS
