"""`supvisors scale`."""

from __future__ import annotations

from functools import partial

import click

from supvisors.cli.command_table import top_level
from supvisors.cli.commands.programs import run_and_report
from supvisors.cli.remote.names import json_option, no_wait_option
from supvisors.cli.remote.server import connect
from supvisors.cli.setup.conf_option import conf_option


@top_level("Control programs", 45)
@click.argument("name", metavar="GROUP:PROGRAM", help="A program with numprocs.")
@click.argument("count", metavar="N", help="The count, from 0 to numprocs.")
@no_wait_option
@json_option
@conf_option
def scale(
    name: str, count: str, no_wait: bool = False, as_json: bool = False, conf: str | None = None
) -> None:
    """Set how many processes of a program run.

    The first N processes run and the others stop. None is restarted, and a stopped application
    stays stopped. The count is stored until you change it.
    """
    if not count.isdecimal():
        raise click.BadParameter(f"{count} is not a count. Hint: give the new total without a sign")
    agent = connect(conf)
    call = partial(agent.scale, name, int(count), wait=not no_wait)
    run_and_report(agent, call, "scaling", name.partition(":")[0], as_json)
