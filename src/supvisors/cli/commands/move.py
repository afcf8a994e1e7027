"""`supvisors move`."""

from __future__ import annotations

from functools import partial

from supvisors.cli.command_table import top_level
from supvisors.cli.commands.programs import involves
from supvisors.cli.remote.invoke import print_result, requested, with_progress
from supvisors.cli.remote.names import (
    address_argument,
    as_namespec,
    json_option,
    name_argument,
    no_wait_option,
)
from supvisors.cli.remote.planned_move import confirm_move
from supvisors.cli.remote.server import connect
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.show.question import yes_option


@top_level("Control programs", 40)
@name_argument
@address_argument
@no_wait_option
@yes_option
@json_option
@conf_option
def move(
    name: str,
    address: str,
    no_wait: bool = False,
    yes: bool = False,
    as_json: bool = False,
    conf: str | None = None,
) -> None:
    """Move a program to another host.

    The program is stopped, and then started on HOST. Its rule must allow only one copy. If you name
    a group, its running programs move one at a time, or together if it is colocated. A program that
    waits for a host that is shut down can be moved too.

    Nothing is stopped if HOST is unknown, drained or unsuitable. If the program fails to start on
    HOST, it starts on another host that its rule allows, and the command exits with status 1. A
    moved program still fails over according to its rule.

    If HOST is outdated or unfit, the command asks for confirmation. Without a terminal it then
    fails, unless you pass --yes.
    """
    agent = connect(conf)
    confirm_move(agent, partial(agent.plan_on_host, as_namespec(name), "move", address), yes=yes)
    call = partial(agent.move_process, as_namespec(name), address, wait=not no_wait)
    with_progress(agent, call, f"move of {name} to {address}", partial(involves, agent, name))
    text = (
        requested(f"move of {name} to {address}") if no_wait else f"{name} is running on {address}"
    )
    print_result("move_process", True, text, as_json)
