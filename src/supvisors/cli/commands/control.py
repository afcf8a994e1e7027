"""`supvisors start`, `stop`, `restart` and `move`."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import AbstractContextManager
from functools import partial
from typing import Annotated, Final

import typer

from supvisors.base.plain_text import printable
from supvisors.cli.errors import print_error
from supvisors.cli.remote import all_hosts, server
from supvisors.cli.remote.invoke import PLANS, STATUS, print_result, requested, send_command
from supvisors.cli.remote.names import (
    AddressArgument,
    AddressOption,
    AnyOption,
    JsonOption,
    NameArgument,
    NoWaitOption,
    StartAllOption,
    StopAllOption,
    as_namespec,
    is_process,
    namespec_of,
    plan_involves,
)
from supvisors.cli.remote.outcome import Facts, await_running, await_stopped
from supvisors.cli.remote.own_agent import control_agent, is_own_agent
from supvisors.cli.remote.targets import check_selection, connected, expand, is_application, resolve
from supvisors.cli.setup.conf_option import ConfOption
from supvisors.cli.show.question import YesOption, ask_user
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import Server
from supvisors.domain.model import StartingStrategy

LOCAL: Final = StartingStrategy.LOCAL.name
_GET_RULES_METHOD: Final = "get_process_rules"
_METHODS: Final = {
    "start": ("start_on_host", "start_process", "start_application"),
    "restart": ("restart_on_host", "restart_process", "restart_application"),
}

StrategyOption = Annotated[
    str,
    typer.Option(
        metavar="STRATEGY",
        show_default=False,
        help="How to choose the host: CONFIG (0) takes the first suitable host that the rules "
        "file lists for the program. LESS_LOADED (1) takes the least loaded host, and "
        "MOST_LOADED (2) the most loaded. A host's load is the total expected_loading of its "
        "programs. LOCAL (3) takes this host. LESS_LOADED_NODE (4) and MOST_LOADED_NODE (5) first "
        "compare machines, which can have several hosts. The default is the configured "
        "starting_strategy.",
        autocompletion=lambda: [strategy.name for strategy in StartingStrategy],
    ),
]
HereOption = Annotated[
    bool,
    typer.Option(
        "--here",
        help="Start a process on this host, regardless of the rules and of copies on other hosts. "
        "This works without a master. For an application and with --any, it means --strategy "
        "LOCAL.",
    ),
]
ArgsOption = Annotated[
    str,
    typer.Option(
        "--args",
        metavar="ARGUMENTS",
        show_default=False,
        help="Append these arguments to the program's command line, until it is stopped.",
    ),
]


def start(
    name: NameArgument = "",
    is_all: StartAllOption = False,
    pattern: AnyOption = None,
    strategy: StrategyOption = "",
    extra_args: ArgsOption = "",
    here: HereOption = False,
    address: AddressOption = None,
    no_wait: NoWaitOption = False,
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> None:
    """Start programs or applications.

    Each program starts on the host that its rule and the strategy select. The programs of an
    application start in the order of their start_sequence. With 'group:*', or if the rules define
    no order, all programs of the group start at once. A program without rules is started on one
    host only.

    The command waits until the programs are running, and also succeeds if they were already
    running. If a program fails to start, it prints the reason and exits with status 1.

    With --address, the program starts on that host. The command fails if the host is drained or
    unsuitable, or if the program may run only once and already runs elsewhere.

    With --all, the applications start in the order of their start_sequence, including those that
    were stopped. Programs that are running are not restarted.
    """
    check_selection(name, {"--all": is_all, "--any": pattern is not None})
    check_placement(strategy, address, here=here, is_all=is_all, is_any=pattern is not None)
    if is_all and extra_args:
        raise typer.BadParameter("--all cannot be combined with --args")
    if is_all:
        _send_to_all(conf, "restart_sequence", "start", "started", no_wait, as_json)
    elif pattern is not None:
        _start_any(conf, [LOCAL if here else strategy, pattern, extra_args], no_wait, as_json)
    elif is_own_agent(name) and address is None and not (strategy or extra_args):
        control_agent("start", conf, wait=not no_wait, as_json=as_json)
    else:
        _start_named(
            conf, name, strategy, extra_args, address, here=here, no_wait=no_wait, as_json=as_json
        )


def check_placement(
    strategy: str, address: str | None, *, here: bool, is_all: bool, is_any: bool
) -> None:
    """Raise a usage error if the options of a start contradict each other about its host."""
    if is_all and (here or strategy or address is not None):
        raise typer.BadParameter("--all cannot be combined with --address, --here or --strategy")
    if is_any and address is not None:
        raise typer.BadParameter("--any cannot be combined with --address")
    if address is not None and (here or strategy):
        raise typer.BadParameter("--address cannot be combined with --here or --strategy")
    if here and strategy:
        raise typer.BadParameter("--here cannot be combined with --strategy")


def _send_to_all(
    conf: str | None, method: str, action: str, participle: str, no_wait: bool, as_json: bool
) -> None:
    """Start or stop all applications, show the progress, and print the result."""
    supervisord = server.find_server(conf)
    send_command(supervisord, method, [], plan_filter=bool, wait=not no_wait, as_json=as_json)
    text = f"all applications are {participle}"
    print_result(
        method, True, requested(f"{action} of all applications") if no_wait else text, as_json
    )


def _start_any(conf: str | None, params: Sequence[object], no_wait: bool, as_json: bool) -> None:
    method = "start_any_process"
    name = send_command(
        server.find_server(conf),
        method,
        params,
        plan_filter=lambda _plan: False,  # the process is not known before the response
        wait=not no_wait,
        as_json=as_json,
    )
    text = requested(f"start of {name}") if no_wait else f"{name} is started"
    print_result(method, name, printable(text), as_json)


def _start_named(
    conf: str | None,
    name: str,
    strategy: str,
    extra_args: str,
    address: str | None,
    *,
    here: bool,
    no_wait: bool,
    as_json: bool,
) -> None:
    with _connected(conf, name, address) as supervisord:
        if here and not extra_args and is_application(supervisord, name):
            strategy = LOCAL
            here = False
        target = _resolve_target(
            supervisord, name, _process_option(address, extra_args) or ("--here" if here else "")
        )
        method, params = _select_method("start", target, strategy, extra_args, address)
        if here:
            method = "start_args"
            params = [target, extra_args]
        is_started = True
        try:
            _send(supervisord, name, method, params, wait=not no_wait, as_json=as_json)
        except CommandError as error:
            if error.fault != "ALREADY_STARTED":
                raise
            if extra_args:
                restart = f"restart {name} --address {address}" if address else f"restart {name}"
                hint = f"to apply --args, use 'supvisors {restart}'"
                raise CommandError(str(error), hint) from error
            is_started = False
        if is_started and no_wait:
            text = requested(
                f"start of {name}{_on_host_suffix(address)}", STATUS if here else PLANS
            )
        else:
            text = _check_start(
                supervisord,
                name,
                target,
                address,
                here=here,
                is_started=is_started,
                wait=not no_wait,
            )
    print_result(method, True, text, as_json)


def _check_start(
    supervisord: Server,
    name: str,
    target: str,
    address: str | None,
    *,
    here: bool,
    is_started: bool,
    wait: bool,
) -> str:
    """Check that the processes are running after a start command; return the message to print."""
    namespec = as_namespec(target)
    rules = server.call_rpc(supervisord, _GET_RULES_METHOD, namespec)
    if not is_process(target):
        rules = [rule for rule in rules if rule["start_sequence"] > 0 and not rule["wait_exit"]]
    names = set(map(namespec_of, rules))
    host = server.call_rpc(supervisord, "get_summary")["address"] if here else address or ""
    facts = await_running(supervisord, namespec, names, host=host, wait=wait, is_started=is_started)
    if not host and not any(rule["managed"] for rule in rules):
        _note_idle_hosts(name, facts)
    # With --here, the fault means that at least one process of a group was running.
    if is_started or (here and len(names) > 1):
        return f"{name} is started{' here' if here else _on_host_suffix(address)}"
    if any(each["statename"] in ("STARTING", "BACKOFF") for each in facts):
        return f"{name} is already starting; 'supvisors status' shows the progress"
    return f"{name} is already running on {all_hosts.names(_hosts_in_states(facts, 'RUNNING'))}"


def _note_idle_hosts(name: str, facts: Facts) -> None:
    """Point out that a program without rules is started on one host, and not on all."""
    running = _hosts_in_states(facts, "RUNNING")
    idle = [
        host
        for host in _hosts_in_states(facts, "STOPPED", "EXITED", "FATAL")
        if host not in running
    ]
    if running and idle:
        print_error(
            f"note: {name} is not running on {all_hosts.names(idle)}. The program is not listed "
            "in the rules file, so 'supvisors start' starts it on one host only. Run 'supvisors "
            f"start {name} --address HOST' for each other host that should run it"
        )


def _hosts_in_states(facts: Facts, *states: str) -> list[str]:
    return list(dict.fromkeys(each["address"] for each in facts if each["statename"] in states))


def stop(
    name: NameArgument = "",
    is_all: StopAllOption = False,
    yes: YesOption = False,
    address: AddressOption = None,
    no_wait: NoWaitOption = False,
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> None:
    """Stop programs or applications.

    The programs stop on every host where they run. An application stops in the order of its
    stop_sequence. A program that has rules then stays stopped, even after a host failure or a
    restart, until you start it. The command also succeeds if the programs were already
    stopped.

    With --address, only the copy on that host stops, and the other copies keep running.

    The name 'supvisors' refers to the Supvisors agent, which is stopped on this host only.

    With --all, the applications stop in the order of their stop_sequence, after a confirmation.
    Programs without rules keep running.
    """
    check_selection(name, {"--all": is_all})
    if is_all:
        _stop_all(conf, address, yes=yes, no_wait=no_wait, as_json=as_json)
    elif is_own_agent(name) and address is None:
        control_agent("stop", conf, wait=not no_wait, as_json=as_json)
    else:
        _stop_named(conf, name, address, no_wait=no_wait, as_json=as_json)


def _stop_named(
    conf: str | None, name: str, address: str | None, *, no_wait: bool, as_json: bool
) -> None:
    with _connected(conf, name, address) as supervisord:
        if address is None:
            target = resolve(supervisord, name, to_stop=True)
            method = "stop_process" if is_process(target) else "stop_application"
        else:
            target = _resolve_target(supervisord, name, "--address")
            method = "stop_on_host"
        params = [target] if address is None else [target, address]
        text = f"{name} is stopped{_on_host_suffix(address)}"
        if no_wait:
            shown_by = STATUS if is_process(target) else PLANS
            text = requested(f"stop of {name}{_on_host_suffix(address)}", shown_by)
        try:
            _send(supervisord, name, method, params, wait=not no_wait, as_json=as_json)
        except CommandError as error:
            if error.fault != "NOT_RUNNING":
                raise
            facts = await_stopped(
                supervisord, as_namespec(target), wait=not no_wait, host=address or ""
            )
            if not _hosts_in_states(facts, "STOPPING"):
                text = f"{name} is already stopped{_on_host_suffix(address)}"
            text += _unknown_copies(facts)
            if address is not None:
                text += _other_copies(supervisord, target)
        else:
            if address is not None and (state := _host_state(supervisord, address)) != "RUNNING":
                text = f"{name} will stay stopped on {address} when that {state} host returns"
    print_result(method, True, text, as_json)


def _stop_all(
    conf: str | None, address: str | None, *, yes: bool, no_wait: bool, as_json: bool
) -> None:
    if address is not None:
        raise typer.BadParameter("--all cannot be combined with --address")
    if not yes:
        ask_user("All applications in the rules will be stopped on all hosts, and stay stopped.")
    _send_to_all(conf, "stop_all_applications", "stop", "stopped", no_wait, as_json)


def _unknown_copies(facts: Facts) -> str:
    unknown = _hosts_in_states(facts, "UNKNOWN")
    return f", but its state on {all_hosts.names(unknown)} is unknown" if unknown else ""


def _other_copies(supervisord: Server, target: str) -> str:
    others = _hosts_in_states(server.call_rpc(supervisord, "get_process_facts", target), "RUNNING")
    return f"; it keeps running on {all_hosts.names(others)}" if others else ""


def _host_state(supervisord: Server, address: str) -> str:
    return str(server.call_rpc(supervisord, "get_address_info", address)["statename"])


def restart(
    name: NameArgument,
    strategy: StrategyOption = "",
    extra_args: ArgsOption = "",
    address: AddressOption = None,
    rolling: Annotated[
        int | None,
        typer.Option(
            metavar="K",
            min=1,
            show_default=False,
            help="Restart the running processes K at a time, and abort if one fails to start.",
        ),
    ] = None,
    no_wait: NoWaitOption = False,
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> None:
    """Restart programs or applications.

    The programs are stopped and then started again. A program that runs on several hosts is
    restarted on all of them. Use --rolling to keep the other copies running in the meantime, or
    --address to restart only the copy on one host.
    """
    if address is not None and (strategy or rolling is not None):
        raise typer.BadParameter("--address cannot be combined with --strategy or --rolling")
    if rolling is not None and (strategy or extra_args):
        raise typer.BadParameter("--rolling cannot be combined with --strategy or --args")
    if is_own_agent(name) and address is None and not (strategy or extra_args):
        control_agent("restart", conf, wait=not no_wait, as_json=as_json)
        return
    namespec = as_namespec(name)
    with _connected(conf, name, address) as supervisord:
        if rolling is None:
            target = _resolve_target(supervisord, name, _process_option(address, extra_args))
            if address is None:
                _check_stop_order(supervisord, name, target)
            method, params = _select_method("restart", target, strategy, extra_args, address)
        else:
            method = "rolling_restart"
            params = [namespec, rolling]
        _send(supervisord, name, method, params, wait=not no_wait, as_json=as_json)
        may_have_idle_hosts = not no_wait and address is None
        if may_have_idle_hosts and not any(
            r["managed"] for r in server.call_rpc(supervisord, _GET_RULES_METHOD, namespec)
        ):
            _note_idle_hosts(name, server.call_rpc(supervisord, "get_process_facts", namespec))
    on_host = _on_host_suffix(address)
    text = requested(f"restart of {name}{on_host}") if no_wait else f"{name} is restarted{on_host}"
    print_result(method, True, text, as_json)


def move(
    name: NameArgument,
    host: AddressArgument,
    no_wait: NoWaitOption = False,
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> None:
    """Move a program to another host.

    The program is stopped, and then started on HOST. Its rule must allow only one copy. If you name
    a group, its running programs move one at a time. A program that waits for a host that is shut
    down can be moved too.

    Nothing is stopped if HOST is unknown, drained or unsuitable. If the program fails to start on
    HOST, it starts on another host that its rule allows, and the command exits with status 1. A
    moved program still fails over according to its rule.
    """
    with _connected(conf, name, host) as supervisord:
        params = [as_namespec(name), host]
        _send(supervisord, name, "move_process", params, wait=not no_wait, as_json=as_json)
    text = requested(f"move of {name} to {host}") if no_wait else f"{name} is running on {host}"
    print_result("move_process", True, text, as_json)


def _connected(conf: str | None, name: str, host: str | None) -> AbstractContextManager[Server]:
    return connected(conf, programs=[name], hosts=[] if host is None else [host])


def _send(
    supervisord: Server,
    name: str,
    method: str,
    params: Sequence[object],
    *,
    wait: bool,
    as_json: bool,
) -> None:
    """Call an RPC method, and show the progress of the starts and stops that affect `name`."""
    send_command(
        supervisord,
        method,
        params,
        plan_filter=partial(plan_involves, name),
        wait=wait,
        as_json=as_json,
    )


def _on_host_suffix(address: str | None) -> str:
    return "" if address is None else f" on {address}"


def _process_option(address: str | None, extra_args: str) -> str:
    """Return the name of a given option that is valid for processes but not for applications.

    The result is `--address`, `--args`, or '' if neither option was given.
    """
    if address is not None:
        return "--address"
    return "--args" if extra_args else ""


def _check_stop_order(supervisord: Server, name: str, target: str) -> None:
    """Raise `CommandError` if restarting an application would ignore its stop order.

    This happens if its rules have a stop order but no start order, so that `name` was resolved to
    the `target` `name:*`, which stops all processes at once.
    """
    if is_process(name) or not is_process(target):
        return
    if (
        len(
            {
                rule["stop_sequence"]
                for rule in server.call_rpc(supervisord, _GET_RULES_METHOD, target)
            }
        )
        > 1
    ):
        raise CommandError(
            f"the rules give {name} a stop order but no start order, so it was not restarted",
            f"run 'supvisors stop {name}' and 'supvisors start {name}', or restart '{name}:*' to "
            "ignore the order",
        )


def _resolve_target(supervisord: Server, name: str, process_option: str) -> str:
    """Return the application name or the namespec to send to the agent for a name that was typed.

    This is used for a start, a restart, and a stop on one host.

    Args:
        process_option: a given option that applies only to processes, such as `--args`, or ''.
    """
    target = resolve(supervisord, name)
    if not process_option or is_process(target):
        return target
    processes = expand(supervisord, name)
    if len(processes) > 1:
        raise typer.BadParameter(
            f"{process_option} applies to processes, and {name} is an application with a start "
            f"order. Name one process, or use '{name}:*' for all of them at once"
        )
    return processes[0]


def _select_method(
    action: str, target: str, strategy: str, extra_args: str, address: str | None
) -> tuple[str, Sequence[object]]:
    """Return the agent's RPC method and its parameters for a start or restart of `target`."""
    on_host, of_process, of_application = _METHODS[action]
    if address is not None:
        return on_host, [target, address, extra_args]
    if is_process(target):
        return of_process, [strategy, target, extra_args]
    return of_application, [strategy, target]
