"""`supvisors init`: add Supvisors to a Supervisor configuration, as the first host of a cluster."""

from __future__ import annotations

import json
import os
import signal
import sys
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, redirect_stdout
from typing import Final

import click

from supvisors.cli.command_table import top_level
from supvisors.cli.commands.setup_options import (
    example_option,
    name_option,
    parse_host_port,
    reload_option,
    web_option,
)
from supvisors.cli.remote import activate
from supvisors.cli.remote.names import json_option
from supvisors.cli.setup.conf_option import Web, conf_option
from supvisors.cli.setup.file_change import FileChange, content_of
from supvisors.cli.setup.host_setup import HostSetup
from supvisors.cli.setup.key_target import KeyTarget
from supvisors.cli.setup.marked_block import INIT, JOIN
from supvisors.cli.setup.section import examine_rules
from supvisors.cli.setup.supervisor_conf import ParsedConf
from supvisors.cli.setup.web_setup import web_or_default
from supvisors.cli.show.question import yes_option
from supvisors.client.errors import CommandError
from supvisors.client.shell_command import shell_command
from supvisors.config import AddressEntry, Settings, leaves_loopback, locate_in_files
from supvisors.config.addresslist import UNNAMED, is_name
from supvisors.daemon.host_facts import reachable_address
from supvisors.rules import find_files
from supvisors.storage.directory_check import LOST_KEY_HINT
from supvisors.storage.record_file import ROSTER

_NAMES_SHOWN_MAX: Final = 5


@top_level("Set up", 20)
@example_option
@reload_option
@web_option
@name_option
@click.option(
    "--at",
    "host_port",
    metavar="HOST[:PORT]",
    help="The network address at which other hosts reach this one. The default is the IP "
    "address of the interface with the default route, and port 65001.",
)
@click.option("--dry-run", is_flag=True, help="Show the changes in full, but do not make them.")
@yes_option
@json_option
@conf_option
def init(
    example: bool = False,
    reload: bool = False,
    web: Web | None = None,
    name: str | None = None,
    host_port: str | None = None,
    dry_run: bool = False,
    yes: bool = False,
    as_json: bool = False,
    conf: str | None = None,
) -> None:
    """Set up Supvisors on the first host of a cluster.

    This command adds Supvisors to your Supervisor configuration, or creates a configuration if
    there is none. It also creates this host's key, and enables the web UI. It shows the changes
    and asks before it makes them. Running it again is safe.

    Your existing programs stay under supervisord's control until you add 'failover' to them.
    Do not run this command on the other hosts: add them with 'supvisors cluster invite'.
    """
    with redirect_stdout(sys.stderr if as_json else sys.stdout):
        result = _set_up(
            HostSetup(conf),
            name,
            host_port,
            example=example,
            reload=reload,
            web=web,
            dry_run=dry_run,
            yes=yes,
        )
    if as_json:
        print(json.dumps({"command": "init", "result": result}))


def _set_up(
    setup: HostSetup,
    name: str | None,
    host_port: str | None,
    *,
    example: bool,
    reload: bool,
    web: Web | None,
    dry_run: bool,
    yes: bool,
) -> dict[str, object]:
    """Show the planned changes, apply them unless `dry_run`, and return the `--json` output."""
    changes, target = _plan(setup, name, host_port, web, example=example)
    with target.open() as store:
        needs_key = not store.has_own() and not setup.has_block(JOIN)
    has_work = bool(changes) or needs_key
    was_running = activate.is_agent_running(setup.file)
    needs_reload = has_work or not was_running
    pid = setup.check_interpreter(reload=reload) if needs_reload else 0
    if reload := reload and needs_reload:
        activate.check_reload(setup.planned, pid)
    setup.check_ports(target.settings.event_port, target.settings.local, reload=reload)
    if has_work:
        _show_changes(changes, target, setup.private_files, needs_key=needs_key, in_full=dry_run)
    else:
        print(f"Supvisors is already set up in {setup.block_file}. No file needs to change.")
    if reload:
        print(f"Reload supervisord. {activate.RELOAD_WARNING}")
    result: dict[str, object] = {
        "files": [change.file for change in changes],
        "new_key": needs_key,
        "reload": reload,
    }
    if dry_run:
        print("Nothing was changed, because of --dry-run.")
        return result
    if not yes and (has_work or reload):
        _confirm()
    if has_work:
        _apply(setup, changes, target, needs_key=needs_key)
    if reload:
        activate.reload_and_wait(setup.planned, pid, lambda status: not status["plans"])
        print(f"Supvisors is running on {target.settings.local.name}.")
    step = activate.activation_step(setup.file, pid) if needs_reload and not reload else ""
    _print_advice(
        setup, target, step, is_new=example or not was_running, example=example, reload=reload
    )
    return result


def _print_advice(
    setup: HostSetup, target: KeyTarget, step: str, *, is_new: bool, example: bool, reload: bool
) -> None:
    """Print what to do next. Most of the advice would be wrong for a host that already works."""
    if step and not is_new:
        print(f"Next, {activate.update_step(setup.file)}. Your programs keep running.")
    if is_new:
        _print_next_steps(setup, target, step, example=example)

    # This comes last, because signing in works only after supervisord has loaded the changes.
    activate.announce_web(setup.planned, setup.conf_option, wait=reload)


def _plan(
    setup: HostSetup, name: str | None, host_port: str | None, web: Web | None, *, example: bool
) -> tuple[list[FileChange], KeyTarget]:
    is_set_up = setup.has_block(INIT) or setup.has_block(JOIN)
    options, target = (_existing_host if is_set_up else _new_host)(setup, name, host_port)
    _check_rules_file(target.settings)
    _check_web_is_not_reduced(setup, web)
    web = (web or Web.OFF) if is_set_up else web_or_default(web)
    block = JOIN if setup.has_block(JOIN) else INIT
    changes = setup.plan(block, options, rules=None, example=example, web=web)
    if not is_set_up and os.path.exists(setup.rules_file):
        _check_rules(setup.rules_file, setup.planned)
    return changes, target


def _check_web_is_not_reduced(setup: HostSetup, web: Web | None) -> None:
    option = "http_port" if web is Web.OFF else "http_host"
    if web in (Web.OFF, Web.LOOPBACK) and option in setup.reading.collected.options:
        problem = f"--web {web} does not remove the existing {option}, so no file was changed"
        raise CommandError(problem, f"edit the http_ options in {setup.block_file}")


def _new_host(
    setup: HostSetup, name: str | None, host_port: str | None
) -> tuple[dict[str, str], KeyTarget]:
    """Return the `[supvisors]` options of a cluster that has only this host, and its key store."""
    if setup.has_section:
        file, line = locate_in_files(*setup.reading.files)("")
        raise CommandError(
            f"{file}:{line} already has a hand-written [supvisors] section, so no file was changed",
            "run 'supvisors check' to verify it, or remove the section and run this command again",
        )
    name = name or setup.default_name
    if not is_name(name) or name == UNNAMED:
        problem = f"{name!r} cannot be the name of this host"
        fix = f"give --name with letters, digits, '.', '_' or '-', other than {UNNAMED!r}"
        raise CommandError(problem, fix)
    host, port = parse_host_port(host_port)
    host = host or reachable_address()
    setup.check_own_address(name, host)
    options = {
        "address_list": str(AddressEntry(name, host)),
        **({"internal_port": str(port)} if port else {}),
        **setup.local_options(port),
        **({"rules_file": setup.rules_file} if os.path.exists(setup.rules_file) else {}),
        "require_keys": "true",
    }
    target = setup.key_target(options)
    _check_no_old_cluster(target)
    return options, target


def _existing_host(
    setup: HostSetup, name: str | None, host_port: str | None
) -> tuple[dict[str, str], KeyTarget]:
    """Check the arguments against a host that is already set up.

    Returns:
        The options to add, which are always `{}`, and the host's settings and key store.

    Raises:
        CommandError: `name` or `host_port` differs from the existing configuration, or the host
            has lost its key.
    """
    target = setup.key_target({})
    local = target.settings.local
    host, port = parse_host_port(host_port)
    if AddressEntry(name or local.name, host.lower() or local.host, port or local.port) != local:
        raise CommandError(
            f"this host is already set up as {local}, and init does not change that",
            f"edit address_list in {setup.block_file}",
        )
    with target.open() as store:
        has_key = store.has_own()
    if target.settings.require_keys and not has_key:
        raise CommandError(
            f"this host has lost its key in {target.store.directory}, and with a new one it could "
            "form a second cluster, so no file was changed",
            LOST_KEY_HINT[0].lower() + LOST_KEY_HINT[1:],
        )
    return {}, target


def _check_no_old_cluster(target: KeyTarget) -> None:
    directory = target.settings.state_dir or ""
    if os.path.exists(os.path.join(directory, ROSTER.file_name)):
        raise CommandError(
            f"{directory} still lists the hosts of an earlier cluster, so no file was changed",
            "remove that directory to start a new cluster, then run this command again",
        )


def _check_rules_file(settings: Settings) -> None:
    """Raise `CommandError` if the host has a `rules_file` that is missing or invalid."""
    file = settings.rules_file
    if file is None:
        return
    if content_of(file) is None:
        hint = "copy it from another host of the cluster, or remove the option rules_file"
        raise CommandError(f"the rules file {file} is missing", hint)
    _check_rules(file, None)


def _without_options(setup: HostSetup) -> list[str]:
    """Return the existing groups that do not have the option `failover`."""
    return [name for name in setup.reading.processes if name not in setup.reading.rule_sections]


def _check_rules(file: str, reading: ParsedConf | None) -> None:
    found = examine_rules(file, reading)
    if found.rules is None:
        problem = "the existing rules file has errors, so no file was changed"
        raise CommandError(f"{problem}: {' '.join(map(str, found.faults))}")


def _show_changes(
    changes: Sequence[FileChange],
    target: KeyTarget,
    private_files: Iterable[str],
    *,
    needs_key: bool,
    in_full: bool,
) -> None:
    """Print the planned changes. Without `in_full`, print only the lines that load Supvisors."""
    rules_file = target.settings.rules_file
    if rules_file is not None:
        print(f"Use the existing rules in {rules_file}")
    if needs_key:
        print(f"Create this host's key in {target.store.directory}")
    for file in private_files:
        print(f"{'Use the existing' if os.path.exists(file) else 'Create'} {file}")
    for change in changes:
        loads_plugin = change is changes[-1] and INIT.is_in(change.after)
        is_shown = in_full or loads_plugin or change.before is not None
        action = "Create" if change.before is None else "Add to"
        print(f"{action} {change.file}{':' if is_shown else ''}")
        if is_shown:
            text = "\n".join(change.added_lines()).strip("\n")
            print(*(f"    {line}".rstrip() for line in text.split("\n")), sep="\n")


def _confirm() -> None:
    if not sys.stdin.isatty():
        problem = "cannot ask for confirmation without a terminal, so nothing was changed"
        raise CommandError(problem, "add --yes to make these changes")
    if not click.confirm("Make these changes?"):
        raise CommandError("nothing was changed")


def _apply(
    setup: HostSetup, changes: Sequence[FileChange], target: KeyTarget, *, needs_key: bool
) -> None:
    """Create the key and write the files. Undo all of it after an error or a signal."""
    with _interruptible(), ExitStack() as undo:
        target.prepare(setup.private_files, undo)
        if needs_key:
            with target.open() as store:
                store.init()
        for change in changes:
            undo.callback(change.revert)
            change.apply()
        undo.pop_all()


@contextmanager
def _interruptible() -> Iterator[None]:
    """Interrupt the `with` block on SIGINT, SIGTERM or SIGHUP, and then raise `CommandError`."""
    numbers = (signal.SIGTERM, signal.SIGHUP)
    previous = {number: signal.signal(number, signal.default_int_handler) for number in numbers}
    try:
        yield
    except KeyboardInterrupt:
        problem = "interrupted, so the configuration was left as it was"
        raise CommandError(problem, "run this command again") from None
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)


def _print_next_steps(setup: HostSetup, target: KeyTarget, step: str, *, example: bool) -> None:
    settings = target.settings
    update = f"{shell_command('supvisors')} cluster update{setup.conf_option}"
    print()
    files = find_files(settings)
    rules = examine_rules(files[0], None, *files[1:]).rules if files else None
    unmanaged = [g for g in _without_options(setup) if rules is None or not rules.is_managed(g)]
    if unmanaged:
        names = ", ".join(unmanaged[:_NAMES_SHOWN_MAX])
        if len(unmanaged) > _NAMES_SHOWN_MAX:
            names += ", ..."
        print(f"Supvisors does not start, stop or move your existing programs ({names}).")
        print("If several hosts start the same program, each keeps running its own copy.")
        print("To run one copy with failover, add 'failover = together' to its group or program")
        print(f"on every host, and run '{update}'.")
    if example:
        how = "its marked lines from " if setup.example_file == setup.file else ""
        print(f"To remove the example later, delete {how}{setup.example_file}")
        print(f"on every host, and run '{update}'.")
    if not leaves_loopback(settings.local):
        print(f"Other machines cannot reach {settings.local.host}, the address of this host.")
        print(
            f"Before hosts on other machines can join, correct address_list in {setup.block_file}."
        )
    invite = f"{shell_command('supvisors')} cluster invite{setup.conf_option}"
    if step:
        print(f"Next, {step}")
    print(f"{'Then' if step else 'Next'}, add each further host. With only two, nothing fails over")
    print("automatically, so add a third as a witness. It needs no programs:")
    example_option = " --example" if example else ""
    print(f"    {invite} | ssh HOST supvisors cluster join -{example_option} --reload")
