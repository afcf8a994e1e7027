"""`supvisors what-if`: previews the starts and stops that a command or a failure would cause."""

from __future__ import annotations

import click

from supvisors.api.results import DryRunBody
from supvisors.cli.command_group import command_group
from supvisors.cli.command_table import top_level
from supvisors.cli.commands.programs import (
    args_option,
    check_start_selection,
    check_stop_selection,
    here_option,
    rolling_option,
    strategy_option,
)
from supvisors.cli.errors import suppress_broken_pipe
from supvisors.cli.remote.names import (
    address_argument,
    address_option,
    addresses_argument,
    any_option,
    as_namespec,
    json_option,
    keep_option,
    name_argument,
    start_all_option,
    stop_all_option,
)
from supvisors.cli.remote.options import naming_options
from supvisors.cli.remote.server import connect
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.show.health import others_text, ready_text
from supvisors.cli.show.tables import open_console, print_table
from supvisors.domain.rules import StartingStrategy
from supvisors.text.plain_text import json_text, printable


@top_level("Troubleshoot", 40)
@command_group
def what_if() -> None:
    """Preview the effect of a command or of a host failure.

    This is a dry run that changes nothing. It assumes that every start and stop succeeds.
    """


@what_if.subcommand()
@name_argument
@start_all_option
@any_option
@strategy_option
@args_option
@here_option
@address_option
@json_option
@conf_option
def start(
    name: str = "",
    is_all: bool = False,
    pattern: str | None = None,
    strategy: str = "",
    extra_args: str = "",
    here: bool = False,
    address: str | None = None,
    as_json: bool = False,
    conf: str | None = None,
) -> None:
    """Show where and in which order programs would start."""
    check_start_selection(name, is_all, pattern, strategy, extra_args, here, address)
    agent = connect(conf)
    if is_all:
        found = agent.plan_start_all()
    elif pattern is not None:
        strategy = StartingStrategy.LOCAL.name if here else strategy
        found = agent.plan_start_any(pattern, strategy=strategy, args=extra_args)
    else:
        with naming_options(address=address, args=extra_args, here=here, strategy=strategy):
            found = agent.plan_start(
                name, strategy=strategy, address=address or "", args=extra_args, here=here
            )
    _show(found, as_json)


@what_if.subcommand()
@name_argument
@stop_all_option
@address_option
@json_option
@conf_option
def stop(
    name: str = "",
    is_all: bool = False,
    address: str | None = None,
    as_json: bool = False,
    conf: str | None = None,
) -> None:
    """Show in which order programs would stop."""
    check_stop_selection(name, is_all, address)
    agent = connect(conf)
    with naming_options(address=address):
        found = agent.plan_stop_all() if is_all else agent.plan_stop(name, address=address or "")
    _show(found, as_json)


@what_if.subcommand()
@name_argument
@strategy_option
@args_option
@rolling_option
@address_option
@json_option
@conf_option
def restart(
    name: str,
    strategy: str = "",
    extra_args: str = "",
    rolling: int | None = None,
    address: str | None = None,
    as_json: bool = False,
    conf: str | None = None,
) -> None:
    """Show the stops and starts that a restart would cause."""
    with naming_options(address=address, args=extra_args, rolling=rolling, strategy=strategy):
        found = connect(conf).plan_restart(
            name, strategy=strategy, address=address or "", args=extra_args, rolling=rolling or 0
        )
    _show(found, as_json)


@what_if.subcommand()
@name_argument
@address_argument
@json_option
@conf_option
def move(name: str, address: str, as_json: bool = False, conf: str | None = None) -> None:
    """Show the stops and starts that a move would cause."""
    _show(connect(conf).plan_on_host(as_namespec(name), "move", address), as_json)


@what_if.subcommand()
@click.argument("strategy", metavar="STRATEGY|NAME", help="See 'supvisors conciliate'.")
@keep_option
@json_option
@conf_option
def conciliate(
    strategy: str, keep: str | None = None, as_json: bool = False, conf: str | None = None
) -> None:
    """Show which copies 'supvisors conciliate' would stop."""
    if keep is None:
        _show(connect(conf).plan_conciliate(strategy=strategy), as_json)
    else:
        _show(connect(conf).plan_on_host(as_namespec(strategy), "keep", keep), as_json)


@what_if.subcommand()
@addresses_argument
@json_option
@conf_option
def drain(addresses: tuple[str, ...], as_json: bool = False, conf: str | None = None) -> None:
    """Show where the programs of some hosts would move."""
    _show(connect(conf).plan_drain(",".join(addresses)), as_json)


@what_if.subcommand()
@address_argument
@json_option
@conf_option
def loss(address: str, as_json: bool = False, conf: str | None = None) -> None:
    """Show which programs would fail over if a host lost power."""
    _show(connect(conf).plan_loss(address), as_json)


def _show(found: DryRunBody, as_json: bool) -> None:
    rows = [(str(o["step"]), o["verb"], o["namespec"], o["address"]) for o in found["steps"]]
    lines = [] if rows else ["nothing would be started or stopped"]
    lines += [f"not running afterwards: {', '.join(found['down'])}"] if found["down"] else []
    if reduced := found.get("reduced"):
        lines.append(f"one copy fewer afterwards: {', '.join(reduced)}")
    lines += [f"problem: {text}" for text in found["problems"]]
    lines += [f"warning: {text}" for text in found.get("risks", ())]
    lines += [f"warning: {text}" for text in found.get("warnings", ())]
    lines += [f"note: {text}" for text in found["notes"]]
    for name, body in found.get("standbys", {}).items():
        lines.append(f"ready standbys of {name}: {ready_text(body, len(body['ready']))}")
        if others := others_text(body, len(body["others"])):
            lines.append(f"  {others}")
    with suppress_broken_pipe():
        if as_json:
            print(json_text(found, indent=2))
            return
        print_table(open_console(), ("STEP", "ACTION", "PROCESS", "HOST"), rows, is_first=True)
        for line in lines:
            print(printable(line))
