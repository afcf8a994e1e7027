"""`supvisors check`: reports the errors in a supervisord.conf."""

from __future__ import annotations

import inspect
import json
from collections.abc import Sequence

import click
from rich.console import Console
from rich.text import Text

from supvisors.cli.command_table import top_level
from supvisors.cli.errors import FAILURE, SUCCESS, concealed
from supvisors.cli.parsing import PATH
from supvisors.cli.setup import supervisor_conf
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.setup.config_checks import (
    ConfFindings,
    Finding,
    Severity,
    examine,
    optional_advice,
)
from supvisors.cli.setup.interpreter import Suitability
from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.cli.show.console import EventConsole
from supvisors.client import conf_file
from supvisors.config import EVENT_HOST, OPTIONS
from supvisors.config.http import HTTP_OPTIONS

STYLES = {Severity.ERROR: "bold red", Severity.WARNING: "yellow", Severity.INFO: "cyan"}


@top_level("Set up", 30)
@click.argument("file", type=PATH, metavar="CONF", help="The supervisord.conf to check.")
@conf_option
@click.option("--json", "as_json", is_flag=True, help="Print the result as a JSON object.")
def check(file: str | None = None, conf: str | None = None, as_json: bool = False) -> int:
    """Check a supervisord.conf for errors.

    Reads CONF and the files that it includes in the same way as supervisord, and prints one line
    for each error, warning or note. Each line gives the location, the problem and the fix. Without
    CONF, the command searches the same locations as supervisorctl.

    It also verifies that the Python interpreter of the running or installed supervisord can import
    Supvisors. Otherwise supervisord would exit on its next start or reload.

    Further lines list the managed programs that would not move to another host if theirs
    were lost, with the reason and the fix. These lines are not errors.

    The exit status is 1 if there are errors, and 0 otherwise. The command starts no program and
    does not affect a running cluster.
    """
    if file is not None and conf is not None:
        raise click.BadParameter("give the file either as CONF or with -c CONF, not both")
    reading = supervisor_conf.read(conf_file.find(file if file is not None else conf))
    examination = examine(reading)
    if as_json:
        print(json.dumps(_as_dict(reading, examination), indent=2))
    else:
        _print_lines(reading, examination)
    return SUCCESS if examination.is_valid else FAILURE


def _option_lines() -> str:
    """Return the help text that lists the `[supvisors]` options, marked to prevent rewrapping."""
    options = (*OPTIONS, *HTTP_OPTIONS)
    width = max(len(option.name) for option in options)
    lines = [f"  {option.name:{width}}  {option.help}" for option in options]
    return "\n".join(["\b", "Options of the [supvisors] section (all are optional):", *lines])


check.__doc__ = f"{inspect.cleandoc(check.__doc__ or '')}\n\n{_option_lines()}"


def _as_dict(reading: ParsedConf, examination: ConfFindings) -> dict[str, object]:
    """Return the output for `--json`. `summary` is None if the configuration has errors."""
    settings = examination.settings
    return {
        "file": reading.file,
        "included": list(reading.files[1:]),
        "ok": examination.is_valid,
        "interpreter": str(examination.interpreter),
        "findings": findings_as_json(examination.findings),
        "advice": list(map(str, optional_advice(reading, settings))),
        "no_failover": [
            {"processes": list(gap.processes), "reason": str(gap.reason)}
            for gap in examination.failover_gaps
        ],
        "summary": {
            "address": settings.local.name,
            "addresses": [entry.name for entry in settings.addresses],
            "managed": list(examination.managed),
            "event_host": EVENT_HOST,
            "event_port": settings.event_port,
            "programs": {group: list(names) for group, names in reading.processes.items()},
        }
        if settings is not None and examination.is_valid
        else None,
    }


def _print_lines(reading: ParsedConf, examination: ConfFindings) -> None:
    console = print_findings(examination.findings)
    settings = examination.settings
    if settings is None or not examination.is_valid:
        console.print(Text(f"{reading.file}: {summarize_findings(examination.findings)}", "bold"))
        return
    for line in examination.moves:
        console.print(Text(concealed(line)))
    groups = ", ".join(reading.processes) or "none"
    programs = sum(map(len, reading.processes.values()))
    console.print(
        Text.assemble(
            ("OK", "bold green")
            if examination.interpreter is Suitability.SUITABLE
            else (
                "Valid, but supervisord was not verified to be able to load Supvisors",
                "bold yellow",
            ),
            f": {reading.file}: host {settings.local.name}, events on "
            f"{EVENT_HOST}:{settings.event_port}, {_plural(programs, 'program')} (applications: "
            f"{groups})",
        )
    )


def print_findings(findings: Sequence[Finding]) -> Console:
    """Print each error, warning or note on a line, and return the console for further output."""
    console = EventConsole()
    for finding in findings:
        console.print(
            Text.assemble(
                (f"{finding.severity.label}: ", STYLES[finding.severity]),
                concealed(str(finding.problem)),
            )
        )
    return console


def findings_as_json(findings: Sequence[Finding]) -> list[dict[str, object]]:
    """Return each error, warning or note as a dict with its severity, location, text and fix."""
    return [
        {
            "severity": str(finding.severity),
            "file": finding.problem.file,
            "line": finding.problem.line,
            "option": finding.problem.option,
            "value": concealed(finding.problem.value),
            "problem": concealed(finding.problem.problem),
            "hint": concealed(finding.problem.hint),
            "section": finding.problem.section,
            "prevents_start": finding.prevents_start,
        }
        for finding in findings
    ]


def summarize_findings(findings: Sequence[Finding]) -> str:
    """Return the number of findings of each severity, such as `2 errors, 1 warning`."""
    severities = [finding.severity for finding in findings]
    counts = [(severities.count(severity), severity) for severity in Severity]
    return ", ".join(_plural(count, severity.label) for count, severity in counts if count)


def _plural(count: int, noun: str) -> str:
    return f"{count} {noun}{'' if count == 1 else 's'}"
