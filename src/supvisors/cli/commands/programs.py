"""`supvisors start`, `stop`, `restart` and `signal`."""

from __future__ import annotations

from contextlib import nullcontext
from functools import partial

import click

from supvisors.api.results import ControlBody, PlanBody
from supvisors.api.table import HEALTHY_TIME_S
from supvisors.cli.command_table import top_level
from supvisors.cli.errors import print_error
from supvisors.cli.parsing import complete_from
from supvisors.cli.remote.failure_output import showing_failure_output
from supvisors.cli.remote.invoke import print_result, requested, with_progress
from supvisors.cli.remote.names import (
    address_option,
    any_option,
    expand,
    json_option,
    name_argument,
    no_wait_option,
    plan_involves,
    start_all_option,
    stop_all_option,
)
from supvisors.cli.remote.options import naming_options
from supvisors.cli.remote.own_agent import control_agent, is_own_agent
from supvisors.cli.remote.server import connect
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.show.question import ask_user, yes_option
from supvisors.client.supervisord import AgentClient
from supvisors.domain.rules import StartingStrategy
from supvisors.text.plain_text import printable
from supvisors.text.signal_names import signal_name

strategy_option = click.option(
    "--strategy",
    metavar="STRATEGY",
    help="How to choose the host: CONFIG (0) takes the first suitable host that the rules "
    "file lists for the program. LESS_LOADED (1) takes the least loaded host, and "
    "MOST_LOADED (2) the most loaded. A host's load is the total expected_loading of its "
    "programs. LOCAL (3) takes this host. LESS_LOADED_NODE (4) and MOST_LOADED_NODE (5) first "
    "compare machines, which can have several hosts. The default is the configured "
    "starting_strategy.",
    shell_complete=complete_from([strategy.name for strategy in StartingStrategy]),
)
here_option = click.option(
    "--here",
    is_flag=True,
    help="Start a process on this host, regardless of the rules and of copies on other hosts. "
    "This works without a master. For an application and with --any, it means --strategy "
    "LOCAL.",
)
args_option = click.option(
    "--args",
    "extra_args",
    metavar="ARGUMENTS",
    help="Append these arguments to the program's command line, until it is stopped.",
)
rolling_option = click.option(
    "--rolling",
    type=click.IntRange(min=1),
    metavar="K",
    help="Restart the running processes K at a time, and abort if one fails.",
)
healthy_time_option = click.option(
    "--healthy-time",
    "healthy_time_s",
    type=click.IntRange(min=0),
    metavar="SECONDS",
    help="How long the new processes must run without a failure before a rolling update or "
    "restart continues.",
)


@top_level("Control programs", 10, several=True)
@name_argument
@start_all_option
@any_option
@strategy_option
@args_option
@here_option
@address_option
@no_wait_option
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
    no_wait: bool = False,
    as_json: bool = False,
    conf: str | None = None,
) -> None:
    """Start programs or applications.

    Each program starts on the host that its rule and the strategy select. The programs of an
    application start in the order of their start_sequence. With 'group:*', or if the rules define
    no order, all programs of the group start at once. A program without rules is started on one
    host only. Several names start one after another, each after those that it requires.

    The command waits until the programs are running, and also succeeds if they were already
    running. If a program fails to start, it prints the end of its output and the reason, and exits
    with status 1.

    With --host, the program starts on that host. The command fails if the host is drained or
    unsuitable, or if the program may run only once and already runs elsewhere.

    With --all, the applications start in the order of their start_sequence, including those that
    were stopped. Programs that are running are not restarted.
    """
    check_start_selection(name, is_all, pattern, strategy, extra_args, here, address)
    agent = connect(conf)
    wait = not no_wait
    if is_all:
        with_progress(agent, lambda: agent.restart_sequence(wait=wait), "start of all applications")
        text = "all applications are started" if wait else requested("start of all applications")
        print_result("restart_sequence", True, text, as_json)
    elif pattern is not None:
        strategy = StartingStrategy.LOCAL.name if here else strategy
        start_any = partial(
            agent.start_any_process, pattern, strategy=strategy, args=extra_args, wait=wait
        )
        # The process, and therefore its plan, is not known before the response.
        name = with_progress(agent, start_any, f"start of {pattern}", lambda _plan: False)
        text = f"{name} is started" if wait else requested(f"start of {name}")
        print_result("start_any_process", name, text, as_json)
    elif is_own_agent(name) and not (address or strategy or extra_args):
        control_agent("start", agent, wait=wait, as_json=as_json)
    else:
        call = partial(
            agent.start_programs,
            name,
            strategy=strategy,
            address=address or "",
            args=extra_args,
            here=here,
            wait=wait,
        )
        with naming_options(address=address, args=extra_args, here=here, strategy=strategy):
            run_and_report(agent, call, "start", name, as_json)


@top_level("Control programs", 20, several=True)
@name_argument
@stop_all_option
@yes_option
@address_option
@no_wait_option
@json_option
@conf_option
def stop(
    name: str = "",
    is_all: bool = False,
    yes: bool = False,
    address: str | None = None,
    no_wait: bool = False,
    as_json: bool = False,
    conf: str | None = None,
) -> None:
    """Stop programs or applications.

    The programs stop on every host where they run. An application stops in the order of its
    stop_sequence. A program that has rules then stays stopped, even after a host failure or a
    restart, until you start it. The command also succeeds if the programs were already
    stopped.

    With --host, only the copy on that host stops, and the other copies keep running.

    The name 'supvisors' refers to the Supvisors agent, which is stopped on this host only.

    With --all, the applications stop in the order of their stop_sequence, after a confirmation.
    Programs without rules keep running.
    """
    check_stop_selection(name, is_all, address)
    agent = connect(conf)
    wait = not no_wait
    if is_all:
        if not yes:
            ask_user(
                "All applications in the rules will be stopped on all hosts, and stay stopped."
            )
        with_progress(
            agent, lambda: agent.stop_all_applications(wait=wait), "stop of all applications"
        )
        text = "all applications are stopped" if wait else requested("stop of all applications")
        print_result("stop_all_applications", True, text, as_json)
    elif is_own_agent(name) and not address:
        control_agent("stop", agent, wait=wait, as_json=as_json)
    else:
        call = partial(agent.stop_programs, name, address=address or "", wait=wait)
        with naming_options(address=address):
            run_and_report(agent, call, "stop", name, as_json)


@top_level("Control programs", 30, several=True)
@name_argument
@strategy_option
@args_option
@address_option
@rolling_option
@healthy_time_option
@no_wait_option
@json_option
@conf_option
def restart(
    name: str,
    strategy: str = "",
    extra_args: str = "",
    address: str | None = None,
    rolling: int | None = None,
    healthy_time_s: int = HEALTHY_TIME_S,
    no_wait: bool = False,
    as_json: bool = False,
    conf: str | None = None,
) -> None:
    """Restart programs or applications.

    The programs are stopped and then started again. A program that runs on several hosts is
    restarted on all of them. Use --rolling to keep the other copies running in the meantime, or
    --host to restart only the copy on one host.
    """
    agent = connect(conf)
    if is_own_agent(name) and not (address or strategy or extra_args):
        control_agent("restart", agent, wait=not no_wait, as_json=as_json)
        return
    call = partial(
        agent.restart_programs,
        name,
        strategy=strategy,
        address=address or "",
        args=extra_args,
        rolling=rolling or 0,
        healthy_time=healthy_time_s,
        wait=not no_wait,
    )
    with naming_options(address=address, args=extra_args, rolling=rolling, strategy=strategy):
        run_and_report(agent, call, "restart", name, as_json)


@top_level("Control programs", 35)
@click.argument("given", metavar="SIGNAL", help="A name like HUP, or a number.")
@name_argument
@address_option
@json_option
@conf_option
def signal(
    given: str,
    name: str,
    address: str | None = None,
    as_json: bool = False,
    conf: str | None = None,
) -> None:
    """Send a signal to all copies of a program.

    Child processes do not receive the signal, and a floating address receives it only if you name
    its process. If a copy cannot be reached, the others still receive it, and the command exits
    with status 1.
    """
    try:
        known = signal_name(given)
    except ValueError as error:
        raise click.BadParameter(str(error)) from None
    outcome = connect(conf).signal_programs(name, known, address=address or "")
    print_result("signal_programs", True, printable(outcome["message"]), as_json)


def involves(agent: AgentClient, name: str, plan: PlanBody) -> bool:
    """Return whether a plan concerns a name, or one of its processes."""
    return plan_involves(name, plan) or any(plan_involves(n, plan) for n in expand(agent, [name]))


def run_and_report(
    agent: AgentClient, call: partial[ControlBody], action: str, name: str, as_json: bool
) -> None:
    """Make a call while its progress is shown, and print its notes and its result."""
    with nullcontext() if action == "stop" else showing_failure_output(agent, name):
        outcome = with_progress(agent, call, f"{action} of {name}", partial(involves, agent, name))
    for note in outcome["notes"]:
        print_error(f"note: {note}")
    print_result(call.func.__name__, True, printable(outcome["message"]), as_json)


def check_start_selection(
    name: str,
    is_all: bool,
    pattern: str | None,
    strategy: str,
    extra_args: str,
    here: bool,
    address: str | None,
) -> None:
    """Raise a usage error unless the options of a start fit exactly one command of the API."""
    _check_one_of({"NAME": name != "", "--all": is_all, "--any": pattern is not None})
    if is_all and (address or extra_args or here or strategy):
        raise click.BadParameter(
            "--all cannot be combined with --host, --args, --here or --strategy"
        )
    if pattern is not None and address:
        raise click.BadParameter("--any cannot be combined with --host")
    if pattern is not None and here and strategy:
        raise click.BadParameter("--here cannot be combined with --strategy")


def check_stop_selection(name: str, is_all: bool, address: str | None) -> None:
    """Raise a usage error unless the options of a stop fit exactly one command of the API."""
    _check_one_of({"NAME": name != "", "--all": is_all})
    if is_all and address:
        raise click.BadParameter("--all cannot be combined with --host")


def _check_one_of(choices: dict[str, bool]) -> None:
    given = [each for each, is_given in choices.items() if is_given]
    if not given:
        first, *others = choices
        raise click.BadParameter(f"{first} is missing; give it, or {' or '.join(others)}")
    if len(given) > 1:
        raise click.BadParameter(f"{given[1]} cannot be combined with {given[0]}")
