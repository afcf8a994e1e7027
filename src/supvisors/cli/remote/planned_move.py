"""Examines the hosts that a drain or a move would use, and asks before using an unready one."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Collection
from contextlib import suppress
from typing import Final

from supvisors.api.results import DryRunBody
from supvisors.cli.errors import suppress_broken_pipe
from supvisors.cli.show.causes import application_of
from supvisors.cli.show.progress import waiting_for
from supvisors.cli.show.question import ask_user
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import AgentClient
from supvisors.domain.name_lists import listed
from supvisors.domain.patterns import OWN_GROUPS
from supvisors.text.plain_text import printable

#: The limit for all examinations. A host gives up on a file system that hangs after 10 s.
TIMEOUT_S: Final = 15.0
POLL_PERIOD_S: Final = 0.1


def confirm_move(agent: AgentClient, preview: Callable[[], DryRunBody], *, yes: bool) -> set[str]:
    """Return if the programs would start on ready hosts, or if the operator accepts the others.

    Returns:
        the namespecs of the processes that are expected to move.

    Raises:
        CommandError: the operator declined, or there is no terminal on which to ask.
    """
    try:
        plan = _examined_preview(agent, preview)
    except CommandError:
        return set()  # the command itself reports why it is rejected

    _confirm(plan, yes=yes)
    return {step["namespec"] for step in plan["steps"] if step["verb"] == "start"}


def print_new_hosts(agent: AgentClient, moved: Collection[str], left: Collection[str] = ()) -> None:
    """Print where the applications of some processes run, and what stays on the hosts in `left`."""
    hosts: dict[str, set[str]] = {application_of(name): set() for name in sorted(moved)}
    staying: dict[str, list[str]] = {host: [] for host in left}
    with suppress(CommandError):  # the move has succeeded anyway
        for process in agent.get_all_process_info():
            application = process["application_name"]
            if application in hosts:
                hosts[application].update(set(process["addresses"]) - staying.keys())
            for host in staying.keys() & process["addresses"]:
                if application not in OWN_GROUPS:
                    staying[host].append(f"{application}:{process['process_name']}")

    with suppress_broken_pipe():
        for application, names in hosts.items():
            if names:
                print(printable(f"{application} now runs on {listed(sorted(names))}"))
        if left and any(hosts.values()):
            print(printable(f"local data stays on {listed(left)}, unless an init job fetches it"))
        for host, processes in staying.items():
            if processes:
                print(printable(f"still running on {host}: {listed(processes)}"))


def _confirm(plan: DryRunBody, *, yes: bool) -> None:
    for warning in plan.get("warnings", ()):
        print(f"warning: {printable(warning)}", file=sys.stderr)

    # A smaller standby has fewer workers.
    if down := plan["down"]:
        print(f"warning: {printable(listed(down))} would not run afterwards", file=sys.stderr)

    if not (risks := plan.get("risks")):
        return
    text = printable("; ".join(risks))
    if yes:
        print(f"warning: {text}", file=sys.stderr)
    elif sys.stdin.isatty():
        ask_user(f"{text}.")
    else:
        raise CommandError(
            f"nothing was changed, because {text}. Hint: see 'supvisors status' for the repair, or "
            "pass --yes to continue anyway"
        )


def _examined_preview(agent: AgentClient, preview: Callable[[], DryRunBody]) -> DryRunBody:
    """Return a preview whose hosts have just examined their programs."""
    deadline_s = time.monotonic() + TIMEOUT_S
    examined: set[str] = set()
    while True:
        # A host that turns out to be unfit gives way to another, which is examined in turn.
        plan = preview()
        hosts = {step["address"] for step in plan["steps"] if step["verb"] == "start"} - examined
        if not hosts or time.monotonic() >= deadline_s:
            return plan

        examined |= hosts
        with waiting_for("the standbys to examine their programs"):
            while hosts and time.monotonic() < deadline_s:
                hosts = {host for host in sorted(hosts) if _is_examining(agent, host)}
                time.sleep(POLL_PERIOD_S)  # the last pause lets the reports arrive


def _is_examining(agent: AgentClient, host: str) -> bool:
    with suppress(CommandError):  # for example, the host has just been lost
        return not agent.examine_host(host)["is_finished"]
    return False
