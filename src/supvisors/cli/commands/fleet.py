"""`supvisors cluster update`, `versions` and `check`, which run on every host.

An update first shows the pending changes of all hosts, and changes nothing unless all of them have
responded. The exit status is 1 if a host does not respond.
"""

from __future__ import annotations

import json
import shlex
import sys
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import asdict
from typing import Annotated, Final, TypeVar

import typer

from supvisors.api.results import CheckBody, RereadBody, RulesBody, VersionsBody
from supvisors.api.table import HEALTHY_TIME_S
from supvisors.cli.commands.control import HealthyTimeOption
from supvisors.cli.errors import FAILURE, SUCCESS, suppress_broken_pipe
from supvisors.cli.remote import all_hosts, server
from supvisors.cli.remote.all_hosts import HostResponses
from supvisors.cli.remote.names import JsonOption
from supvisors.cli.remote.rolling_update import (
    Outcome,
    Rollout,
    has_changes,
    update_rules,
    wait_for_stops,
)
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
_KINDS: Final = ("removed", "changed", "added", "stops", "restarts", "new")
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
    healthy_time_s: HealthyTimeOption = HEALTHY_TIME_S,
    no_revert: Annotated[
        bool, typer.Option("--no-revert", help="Keep the new definitions if they fail.")
    ] = False,
    dry_run: DryRunOption = False,
    yes: YesOption = False,
    as_json: JsonOption = False,
    conf: ConfOption = None,
) -> int:
    """Load changed configuration files on each host in turn, and revert them if they fail.

    Each supervisord rereads its configuration. The command shows which processes will restart, and
    asks for confirmation. Unchanged programs keep running. Nothing changes if a host does not
    respond or has an invalid configuration.

    The hosts that run a changed program are updated first, and the standbys last. If a changed
    program fails within --healthy-time, or later during the command, the updated hosts return to
    their previous definitions. Your files, code and data are never changed. Repeat the command to
    complete an update that was interrupted.
    """
    agent = server.connect(conf)
    responses = _reread(agent, only or (), without or (), 0 if dry_run else timeout_s)
    readings = responses.results
    rule_lines = [] if responses.problems else _rule_lines(update_rules(agent, readings, "preview"))
    if dry_run or not as_json:
        _print_preview(responses, rule_lines, as_json=as_json)
    if dry_run:
        return FAILURE if responses.problems else SUCCESS
    outcome = Outcome(left=[name for name in readings if has_changes(readings[name])])

    def log(line: str) -> None:
        if not as_json:
            with suppress_broken_pipe():
                print(printable(line), flush=True)

    try:
        _confirm(responses, asks=bool(outcome.left or rule_lines) and not yes, as_json=as_json)
        with waiting_for("the hosts to update") as show:
            rollout = Rollout(agent, readings, outcome, timeout_s, show, log)
            rollout.run(at_a_time=rolling, healthy_time_s=healthy_time_s, reverts=not no_revert)
    except KeyboardInterrupt:
        raise CommandError("the update was interrupted", "repeat it to complete it") from None
    finally:
        if as_json:
            _print_json({**responses.as_json(), "rules": rule_lines, **asdict(outcome)})
    if outcome.failed or outcome.down:
        raise _update_error(outcome)
    _suggest_spreading(agent, [] if as_json else list(readings.values()))
    return SUCCESS


def _reread(
    agent: AgentClient, only: Sequence[str], without: Sequence[str], timeout_s: int
) -> HostResponses[RereadBody]:
    """Return the changes of all hosts. What has interrupted an earlier update is no obstacle."""
    responses = all_hosts.call_all_hosts(agent, AgentClient.reread_configuration, only, without)
    if not responses.problems:
        return responses
    hosts = agent.get_all_addresses_info()
    silent = {each["address_name"] for each in hosts if each["statename"] == "SILENT"}
    with waiting_for("the stops of an earlier update"):
        has_waited = wait_for_stops(agent, responses.problems.keys() - silent, timeout_s)
    if has_waited:
        return _reread(agent, only, without, 0)
    if any(each["unfinished"] for each in responses.results.values()):
        # Such a host loads its files when it boots, or else it warns about the unfinished update.
        for name in sorted(silent.intersection(responses.problems).difference(only)):
            print(printable(f"skipping {name}: {responses.problems.pop(name)}"), file=sys.stderr)
    return responses


def _print_preview(
    responses: HostResponses[RereadBody], rule_lines: list[str], *, as_json: bool
) -> None:
    if as_json:
        _print_json({**responses.as_json(), "rules": rule_lines})
        return
    _show(responses, as_json, _print_pending_changes)
    with suppress_broken_pipe():
        all_hosts.print_grouped({"rules": rule_lines} if rule_lines else {})


def _confirm(responses: HostResponses[RereadBody], *, asks: bool, as_json: bool) -> None:
    if responses.problems:
        raise CommandError(
            f"nothing was updated due to errors on {all_hosts.names(list(responses.problems))}",
            f"fix them, or skip a host with --without {next(iter(responses.problems))}",
        )
    if asks and as_json:
        raise typer.BadParameter("--json cannot ask for confirmation. Hint: pass --yes")
    if asks:
        ask_user("These changes will be applied.")


def _suggest_spreading(agent: AgentClient, readings: list[RereadBody]) -> None:
    """Name the command that spreads a new group, which starts on the first host that adds it."""
    added = Counter(group for each in readings for group in each["added"])
    for group in (name for name in added if added[name] > 1):
        with suppress(CommandError), suppress_broken_pipe():  # the update has succeeded
            is_spread = agent.get_application_rules(group)["failover"] == "spread"
            if is_spread and len(agent.get_process_info(f"{group}:*")) > 1:
                command = f"restart {shlex.quote(group)} --rolling 1 --strategy LESS_LOADED"
                print(printable(f"to spread {group} over the hosts, run: supvisors {command}"))


def _update_error(outcome: Outcome) -> CommandError:
    facts = [f"the update failed on {all_hosts.names(list(outcome.failed))}"]
    fix = "fix the cause or restore the files, and run 'supvisors cluster update' again"
    if not outcome.failed:
        facts = [f"the update left {', '.join(outcome.down)} down"]
        fix = f"run 'supvisors why {outcome.down[0]}'"
    if outcome.reverted:
        facts.append(f"was reverted on {all_hosts.names(outcome.reverted)}")
        fix = (
            "your files, code and data were not reverted, so a restart of supervisord would load "
            "the failed release. Restore or correct the files, and then repeat the update"
        )
    if outcome.left:
        facts.append(f"was not started on {all_hosts.names(outcome.left)}")
    return CommandError(", and ".join(facts), fix)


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


def _rule_lines(rules: RulesBody | None) -> list[str]:
    if rules is None or not rules["changes"]:
        return []
    return [*rules["changes"], *rules["moves"], *(f"warning: {w}" for w in rules["warnings"])]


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
