"""`supvisors pause` and `supvisors resume`."""

from __future__ import annotations

from collections.abc import Sequence

import click

from supvisors.cli.command_table import top_level
from supvisors.cli.remote import server
from supvisors.cli.remote.caller import user_name
from supvisors.cli.remote.invoke import print_result
from supvisors.cli.remote.names import complete_address, complete_name, json_option
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.show.progress import waiting_for
from supvisors.domain.name_lists import names_are

applications_argument = click.argument(
    "applications",
    nargs=-1,
    metavar="APPLICATION",
    help="The default is all applications.",
    shell_complete=complete_name,
)


@top_level("Manage hosts", 32)
@applications_argument
@click.option("--reason", metavar="TEXT", help="Show this text in the status.")
@json_option
@conf_option
def pause(
    applications: Sequence[str] = (),
    reason: str = "",
    as_json: bool = False,
    conf: str | None = None,
) -> None:
    """Keep applications where they are during maintenance.

    A paused application keeps running, and behaves as under plain Supervisor. It does not move or
    fail over, self-fencing does not stop it, and a failed check restarts nothing. Supervisor's
    autorestart works, and so do start, stop and restart. Hooks send nothing about it.

    The command needs a master. When it has returned, you can stop agents, switch off the other
    hosts or interrupt the network. 'supvisors status' warns until you run 'supvisors resume'.
    """
    names = _joined(applications)
    agent = server.connect(conf, caller=user_name())
    with waiting_for("the hosts to apply the pause"):
        agent.pause(applications=names, reason=reason)

    undo = f"supvisors resume {names}".rstrip()
    print_result("pause", True, f"{_subject(applications)} paused, until '{undo}'", as_json)


@top_level("Manage hosts", 34)
@applications_argument
@click.option(
    "--confirm-off",
    metavar="HOST",
    help="Confirm that this host is switched off, so that its programs may fail over.",
    shell_complete=complete_address,
)
@json_option
@conf_option
def resume(
    applications: Sequence[str] = (),
    confirm_off: str = "",
    as_json: bool = False,
    conf: str | None = None,
) -> None:
    """End a pause, so that applications fail over again.

    The command returns when self-fencing is in effect again. Programs that are down are then
    started, and those on drained hosts are moved.

    A self-fenced program whose host cannot be reached may still be running there. It starts
    elsewhere only after --confirm-off, and until then the command exits with status 1.
    """
    agent = server.connect(conf, caller=user_name())
    with waiting_for("the hosts to end the pause"):
        agent.resume(applications=_joined(applications), confirm_off=confirm_off)

    # This is also true if there was no pause.
    text = f"{_subject(applications)} not" if applications else "no application is"
    confirmed = f"{confirm_off} counts as switched off, and " if confirm_off else ""
    print_result("resume", True, f"{confirmed}{text} paused now", as_json)


def _joined(applications: Sequence[str]) -> str:
    # An unset variable in a script must not extend the command to all applications.
    if not all(name.strip() for name in applications):
        raise click.BadParameter("the name of an application is empty")
    return " ".join(applications)


def _subject(applications: Sequence[str]) -> str:
    return names_are(applications) if applications else "all applications are"
