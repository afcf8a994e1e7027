"""`supvisors cluster update`, `versions` and `check`, which run on every host.

An update first shows the pending changes of all hosts, and changes nothing unless all of them have
responded. The exit status is 1 if a host does not respond.
"""

from __future__ import annotations

import json
import shlex
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Annotated, Final, TypeVar

import typer

from supvisors.api.results import CheckBody, RereadBody, VersionsBody
from supvisors.cli.errors import FAILURE, SUCCESS, suppress_broken_pipe
from supvisors.cli.remote import all_hosts, server
from supvisors.cli.remote.all_hosts import HostResponses
from supvisors.cli.remote.names import JsonOption
from supvisors.cli.remote.rolling_update import has_changes, update_in_batches
from supvisors.cli.setup.conf_option import ConfOption
from supvisors.cli.show.progress import waiting_for
from supvisors.cli.show.question import DryRunOption, YesOption, ask_user
from supvisors.cli.show.tables import open_console, print_table
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import AgentClient
from supvisors.text.plain_text import printable

OnlyArgument = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="[HOST]...", show_default=False, help="The hosts to include. The default is all."
    ),
]
WithoutOption = Annotated[
    list[str] | None,
    typer.Option("--without", metavar="HOST", help="Skip the named host. Can be repeated."),
]
_T = TypeVar("_T")
_KINDS: Final = ("removed", "changed", "added")
_TITLES: Final = ("PACKAGE", "AGENT", "PLUGIN", "SUPERVISORD", "PYTHON", "RESTART", "HOSTS")


def update(
    only: OnlyArgument = None,
    without: WithoutOption = None,
    rolling: Annotated[
        int, typer.Option("--rolling", metavar="K", min=1, help="Update K hosts at a time.")
    ] = 1,
    timeout_s: Annotated[
        int,
        typer.Option(
            "--timeout",
            metavar="SECONDS",
            min=1,
            help="How long to wait for each host to update. --healthy-time is added to this limit.",
        ),
    ] = 300,
    healthy_time_s: Annotated[
        int,
        typer.Option(
            "--healthy-time",
            metavar="SECONDS",
            min=0,
            help="How long the updated programs must run without a failure before the update "
            "continues.",
        ),
    ] = 10,
    dry_run: DryRunOption = False,
    yes: YesOption = False,
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> int:
    """Run 'supervisorctl update' on each host in turn.

    Each supervisord rereads its configuration. The command shows the added, changed and removed
    groups, and asks for confirmation. It changes nothing if a host does not respond or has an
    invalid configuration.

    A host is finished when its updated programs have run for --healthy-time without a failure. All
    updated hosts are checked again before each step and at the end, and the first failure stops the
    update. If you repeat the command, it continues with the remaining hosts only when the updated
    ones are healthy.
    """
    agent = server.connect(conf)
    responses = all_hosts.call_all_hosts(
        agent, AgentClient.reread_configuration, only or (), without or ()
    )
    if dry_run:
        return _show(responses, as_json, _print_pending_changes)
    pending = [name for name, reading in responses.results.items() if has_changes(reading)]
    outcomes: dict[str, str] = {}
    if not as_json:
        _show(responses, as_json, _print_pending_changes)
    try:
        if responses.problems:
            raise CommandError(
                f"nothing was updated due to errors on {all_hosts.names(list(responses.problems))}",
                f"fix them, or skip a host with --without {next(iter(responses.problems))}",
            )
        if pending and not yes:
            if as_json:
                raise typer.BadParameter("--json cannot ask for confirmation. Hint: pass --yes")
            ask_user(
                f"Removed and changed groups will be stopped on {_host_count_text(len(pending))}."
            )
        with waiting_for("the hosts to update") as show:
            for name, failure in update_in_batches(
                agent,
                responses.results,
                at_a_time=rolling,
                timeout_s=timeout_s,
                healthy_time_s=healthy_time_s,
                show=show,
            ):
                outcomes[name] = failure
                if not as_json:
                    with suppress_broken_pipe():
                        print(
                            printable(f"{name}: {f'failed: {failure}' if failure else 'updated'}")
                        )
    finally:
        left = [name for name in pending if name not in outcomes]
        failed = {name: failure for name, failure in outcomes.items() if failure}
        if as_json:
            updated = [name for name in outcomes if name not in failed]
            _print_json({**responses.as_json(), "updated": updated, "failed": failed, "left": left})
    if failed:
        raise _update_error(list(failed), left)
    _suggest_spreading(agent, [] if as_json else list(responses.results.values()))
    return SUCCESS


def _suggest_spreading(agent: AgentClient, readings: list[RereadBody]) -> None:
    """Name the command that spreads a new group, which starts on the first host that adds it."""
    added = Counter(group for each in readings for group in each["added"])
    for group in (name for name in added if added[name] > 1):
        with suppress(CommandError), suppress_broken_pipe():  # the update has succeeded
            is_spread = agent.get_application_rules(group)["failover"] == "spread"
            if is_spread and len(agent.get_process_info(f"{group}:*")) > 1:
                command = f"restart {shlex.quote(group)} --rolling 1 --strategy LESS_LOADED"
                print(printable(f"to spread {group} over the hosts, run: supvisors {command}"))


def _update_error(failed: list[str], left: list[str]) -> CommandError:
    rest = f", and was not started on {all_hosts.names(left)}" if left else ""
    problem = f"the update failed on {all_hosts.names(failed)}{rest}"
    fix = "fix or revert the change and run 'supvisors cluster update' again"
    return CommandError(problem, f"{fix}, or skip a host with --without {failed[0]}")


def versions(
    only: OnlyArgument = None,
    without: WithoutOption = None,
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> int:
    """Show the installed and the running versions on each host.

    PACKAGE is the installed version of Supvisors. AGENT and PLUGIN are the versions that are
    running, and RESTART names the component to restart after an upgrade. Restarting the agent does
    not affect your programs. A new plugin is loaded only when supervisord is restarted; a reload is
    not enough.
    """
    responses = all_hosts.call_all_hosts(
        server.connect(conf), AgentClient.get_versions, only or (), without or ()
    )
    return _show(responses, as_json, _print_versions)


def check(
    only: OnlyArgument = None,
    without: WithoutOption = None,
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> int:
    """Run 'supvisors check' on each host.

    Each host checks its own configuration, without affecting the running programs. The exit status
    is 0 if all hosts respond and none reports an error.
    """
    agent = server.connect(conf)
    responses = all_hosts.call_all_hosts(
        agent, AgentClient.check_configuration, only or (), without or ()
    )
    status = _show(responses, as_json, _print_checks)
    return status if all(result["ok"] for result in responses.results.values()) else FAILURE


def _show(
    responses: HostResponses[_T], as_json: bool, show: Callable[[dict[str, _T]], None]
) -> int:
    if as_json:
        _print_json(responses.as_json())
    else:
        with suppress_broken_pipe():
            show(responses.results)
            all_hosts.print_missing(responses)
    return FAILURE if responses.problems else SUCCESS


def _print_json(body: dict[str, object]) -> None:
    with suppress_broken_pipe():
        print(json.dumps(body))


def _print_pending_changes(results: dict[str, RereadBody]) -> None:
    all_hosts.print_grouped({name: _change_lines(changes) for name, changes in results.items()})


def _change_lines(changes: RereadBody) -> Iterator[str]:
    lines = [f"{kind}: {', '.join(changes[kind])}" for kind in _KINDS if changes[kind]]
    yield from lines or ["no group to update"]
    yield from changes["notes"]


def _print_checks(results: dict[str, CheckBody]) -> None:
    all_hosts.print_grouped({name: _check_lines(found) for name, found in results.items()})


def _check_lines(found: CheckBody) -> Iterator[str]:
    for each in found["findings"]:
        yield f"{'error' if each['severity'] == 'fault' else each['severity']}: {each['text']}"
    if found["ok"]:
        yield "OK"


def _print_versions(results: dict[str, VersionsBody]) -> None:
    groups = all_hosts.grouped({name: _version_cells(result) for name, result in results.items()})
    rows = [(*cells, all_hosts.names(hosts)) for cells, hosts in groups.items()]
    print_table(open_console(), _TITLES, rows, is_first=True)


def _version_cells(result: VersionsBody) -> tuple[str, ...]:
    supervisord = result["supervisord"] or "?"
    installed = result["supervisor_package"]
    if installed not in ("", supervisord):
        supervisord += f" ({installed} installed)"
    ours = (result["package"] or "?", result["agent"], result["plugin"])
    return (*ours, supervisord, result["python"] or "?", result["restart"] or "-")


def _host_count_text(count: int) -> str:
    return f"{count} host{'' if count == 1 else 's'}"
