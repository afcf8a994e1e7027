"""`supvisors cluster versions` and `check`, which run on every host.

The exit status is 1 if a host does not respond.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Sequence
from typing import Final, TypeVar

import click

from supvisors.api.results import CheckBody, VersionsBody
from supvisors.cli.errors import FAILURE, SUCCESS, suppress_broken_pipe
from supvisors.cli.remote import all_hosts, server
from supvisors.cli.remote.all_hosts import HostResponses
from supvisors.cli.remote.names import json_option
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.show.tables import open_console, print_table
from supvisors.client.supervisord import AgentClient

only_argument = click.argument(
    "only", nargs=-1, metavar="HOST", help="The hosts to include. The default is all."
)
without_option = click.option(
    "--without", multiple=True, metavar="HOST", help="Skip the named host. Can be repeated."
)
_T = TypeVar("_T")
_TITLES: Final = ("PACKAGE", "AGENT", "PLUGIN", "SUPERVISORD", "PYTHON", "RESTART", "HOSTS")


@only_argument
@without_option
@json_option
@conf_option
def versions(
    only: Sequence[str] = (),
    without: Sequence[str] = (),
    as_json: bool = False,
    conf: str | None = None,
) -> int:
    """Show the installed and the running versions on each host.

    PACKAGE is the installed version of Supvisors. AGENT and PLUGIN are the versions that are
    running, and RESTART names the component to restart after an upgrade. Restarting the agent does
    not affect your programs. A new plugin is loaded only when supervisord is restarted; a reload is
    not enough.
    """
    responses = all_hosts.call_all_hosts(
        server.connect(conf), AgentClient.get_versions, only, without
    )
    return _show(responses, as_json, _print_versions)


@only_argument
@without_option
@json_option
@conf_option
def check(
    only: Sequence[str] = (),
    without: Sequence[str] = (),
    as_json: bool = False,
    conf: str | None = None,
) -> int:
    """Run 'supvisors check' on each host.

    Each host checks its own configuration, without affecting the running programs. The exit status
    is 0 if all hosts respond and none reports an error.
    """
    agent = server.connect(conf)
    responses = all_hosts.call_all_hosts(agent, AgentClient.check_configuration, only, without)
    status = _show(responses, as_json, _print_checks)
    return status if all(result["ok"] for result in responses.results.values()) else FAILURE


def _show(
    responses: HostResponses[_T], as_json: bool, show: Callable[[dict[str, _T]], None]
) -> int:
    if as_json:
        print_json(responses.as_json())
    else:
        with suppress_broken_pipe():
            show(responses.results)
            all_hosts.print_missing(responses)
    return FAILURE if responses.problems else SUCCESS


def print_json(body: dict[str, object]) -> None:
    """Print the result of `--json` as one line."""
    with suppress_broken_pipe():
        print(json.dumps(body))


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
