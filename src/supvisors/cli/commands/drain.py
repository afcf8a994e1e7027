"""`supvisors drain` and `undrain`."""

from __future__ import annotations

from supvisors.cli.command_table import top_level
from supvisors.cli.remote import server
from supvisors.cli.remote.boot_check import warn_if_unbootable
from supvisors.cli.remote.invoke import print_result, requested, with_progress
from supvisors.cli.remote.names import (
    addresses_argument,
    json_option,
    no_wait_option,
)
from supvisors.cli.remote.planned_move import confirm_move, print_new_hosts
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.show.progress import waiting_for
from supvisors.cli.show.question import yes_option
from supvisors.domain.name_lists import names_are


@top_level("Manage hosts", 20)
@addresses_argument
@no_wait_option
@yes_option
@json_option
@conf_option
def drain(
    addresses: tuple[str, ...],
    no_wait: bool = False,
    yes: bool = False,
    as_json: bool = False,
    conf: str | None = None,
) -> None:
    """Move programs off a host, for example before maintenance.

    Programs that have rules are stopped on the host and then started on another. A colocated
    application moves as a whole. Programs without rules are not affected.

    A scheduled job finishes its run first, and its colocated application moves after that.

    Several hosts are drained together, so no program moves from one of them to another.

    A program of which each host runs its own copy stays. The command lists what still runs there.

    Any other program keeps running on the host if no other host can run it, or if it is disabled or
    paused. The command then exits with status 1.

    A program that cannot start on any other host returns. The command then exits with status 1
    too, and the host must not be switched off.

    It warns if self-fenced applications would stop once the drained hosts are switched off, or if
    an error in the host's configuration would keep it from starting again.

    Supvisors moves no files. An init job can fetch them from SUPVISORS_PREVIOUS_HOST.

    If a program would start on an outdated or unfit host, the command asks for confirmation.
    Without a terminal it then fails, unless you pass --yes.

    Supvisors places no programs on the host until you run 'supvisors undrain HOST', even after a
    restart.
    """
    agent = server.connect(conf)
    addresses = tuple(dict.fromkeys(addresses))
    for address in addresses:
        warn_if_unbootable(agent, address)

    names = ", ".join(addresses)
    planned = confirm_move(agent, lambda: agent.plan_drain(names), yes=yes)
    with_progress(agent, lambda: agent.drain(names, wait=not no_wait), f"drain of {names}")
    if not (no_wait or as_json):
        print_new_hosts(agent, planned, left=addresses)

    done = f"{names_are(addresses)} drained, until 'supvisors undrain {' '.join(addresses)}'"
    print_result("drain", True, requested(f"drain of {names}") if no_wait else done, as_json)


@top_level("Manage hosts", 30)
@addresses_argument
@json_option
@conf_option
def undrain(addresses: tuple[str, ...], as_json: bool = False, conf: str | None = None) -> None:
    """Allow programs to start on a drained host again."""
    addresses = tuple(dict.fromkeys(addresses))
    with waiting_for("the cluster to store the change"):
        server.connect(conf).undrain(",".join(addresses))
    print_result("undrain", True, f"{names_are(addresses)} no longer drained", as_json)
