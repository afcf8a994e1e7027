"""The work of `supvisors cluster remove`: the preview, the confirmation and the removal."""

from __future__ import annotations

import json
import sys
from collections.abc import Sequence
from datetime import timedelta

import click

from supvisors.api.results import RemovalBody
from supvisors.cli.errors import print_error, suppress_broken_pipe
from supvisors.cli.show.progress import waiting_for
from supvisors.cli.show.question import ask_user
from supvisors.cli.show.streaming import as_duration
from supvisors.cli.show.tables import open_console, print_table
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import AgentClient
from supvisors.domain.name_lists import names_are


def remove_hosts(
    agent: AgentClient,
    names: Sequence[str],
    older_than: str | None,
    *,
    dry_run: bool,
    yes: bool,
    as_json: bool,
) -> None:
    """Remove the named hosts, or all dead hosts if none is named."""
    hosts = _removable_hosts(agent, names, older_than)
    chosen = [host["address_name"] for host in hosts]

    if not as_json and (dry_run or not names):
        _print_hosts(hosts)
    at_risk = [host for host in hosts if host["unconfirmed"]]
    for host in at_risk:
        print_error(
            f"warning: {', '.join(host['unconfirmed'])} may still be running on "
            f"{host['address_name']}, which was lost, and the cluster cannot stop programs on a "
            "removed host. Hint: make sure that the host is switched off"
        )

    removes = bool(chosen) and not dry_run
    if removes:
        if not yes and _needs_confirmation(are_named=bool(names), is_risky=bool(at_risk)):
            ask_user(f"{', '.join(chosen)} will be removed from the cluster.")
        with waiting_for(f"the removal of {', '.join(chosen)}"):
            agent.remove_addresses(",".join(chosen), only_dead=not names)

    with suppress_broken_pipe():
        if as_json:
            print(json.dumps({"command": "remove_address", "result": removes, "hosts": hosts}))
        else:
            print(_summary(chosen, dry_run=dry_run))


def _removable_hosts(
    agent: AgentClient, names: Sequence[str], older_than: str | None
) -> list[RemovalBody]:
    """Return the hosts to remove. Raise `CommandError` if one of them cannot be removed."""
    silent_s = _seconds(older_than)
    hosts = agent.preview_removal(names=",".join(names))
    if not names:
        hosts = [host for host in hosts if _is_selected(host, silent_s)]

    for host in hosts:
        if problem := host["problem"]:
            raise CommandError(f"{problem}. No host was removed" if len(hosts) > 1 else problem)
    return hosts


def _needs_confirmation(*, are_named: bool, is_risky: bool) -> bool:
    # The command has chosen the hosts, so the operator has not seen them yet.
    if not are_named:
        return True

    # A script that names its hosts has already confirmed them.
    return is_risky and sys.stdin.isatty()


def _seconds(text: str | None) -> float:
    duration = as_duration(text) if text is not None else timedelta()
    if duration is None:
        raise click.BadParameter(f"{text!r} is not a valid duration. Use 90s, 30m, 2h or 7d")
    return duration.total_seconds()


def _is_selected(host: RemovalBody, silent_s: float) -> bool:
    """Return whether `cluster remove --dead` should remove this host.

    The reason for skipping a host is printed, except for a dead host that has been silent for less
    than `silent_s` seconds.
    """
    if host["dead"] and host["silent_s"] < silent_s:
        return False
    problem = host["problem"]
    if not problem and not host["dead"]:
        problem = "it is fenced, or it may be alive. Hint: to remove it anyway, give its name"
    if problem:
        print_error(f"skipping {host['address_name']}: {problem}")
    return not problem


def _print_hosts(hosts: Sequence[RemovalBody]) -> None:
    rows = (
        (
            host["address_name"],
            str(timedelta(seconds=host["silent_s"])),
            ", ".join(host["unconfirmed"]),
        )
        for host in hosts
    )
    with suppress_broken_pipe():
        print_table(open_console(), ("HOST", "SILENT FOR", "RAN WHEN LOST"), rows, is_first=True)


def _summary(names: Sequence[str], *, dry_run: bool) -> str:
    if not names:
        return "there is no dead host to remove"
    if dry_run:
        return f"{', '.join(names)} would be removed from the cluster"
    return f"{names_are(names, 'was', 'were')} removed from the cluster"
