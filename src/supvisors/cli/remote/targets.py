"""Resolves the name of a program or an application, in the same way for every command.

`group:name` is one process, and `group:*` is every process of a group. A name without a colon is
a whole group too, which includes a plain `[program:name]`. If the rules give that group a start
order, starts and stops follow it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager

import typer

from supvisors.cli.remote import server
from supvisors.cli.remote.names import as_namespec, check_names, is_process, namespec_of
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import Server


def resolve(supervisord: Server, name: str, *, to_stop: bool = False) -> str:
    """Return the name to send to the agent: an application name, `group:name` or `group:*`.

    A group name is kept as an application name only if the rules define the order in which its
    programs start (or stop, with `to_stop`). Otherwise it becomes `group:*`.

    Raises:
        CommandError: the name is unknown, or the agent is unavailable.
    """
    if is_process(name):
        return name
    rules = server.call_rpc(supervisord, "get_process_rules", as_namespec(name))
    is_ordered = any(rule["managed"] and (to_stop or rule["start_sequence"] > 0) for rule in rules)
    return name if is_ordered else as_namespec(name)


def check_selection(name: str, alternatives: Mapping[str, bool]) -> None:
    """Raise a usage error unless there is either a name or exactly one option that replaces it.

    Args:
        alternatives: for each such option, whether it was given.
    """
    given = [each for each, is_given in {"NAME": bool(name), **alternatives}.items() if is_given]
    if not given:
        raise typer.BadParameter(f"NAME is missing; give it, or {' or '.join(alternatives)}")
    if len(given) > 1:
        raise typer.BadParameter(f"{given[1]} cannot be combined with {given[0]}")


def is_application(supervisord: Server, name: str) -> bool:
    """Return whether a name is an application in the rules, and not a plain program."""
    if is_process(name):
        return False
    rules = server.call_rpc(supervisord, "get_process_rules", as_namespec(name))
    is_managed = any(rule["managed"] for rule in rules)
    return is_managed and expand(supervisord, name) != [f"{name}:{name}"]


def expand(supervisord: Server, name: str) -> list[str]:
    """Return the namespec of each process that a name refers to.

    Raises:
        CommandError: the group is unknown, or the agent is unavailable.
    """
    namespec = as_namespec(name)
    if not namespec.endswith(":*"):
        return [namespec]
    return [
        namespec_of(body) for body in server.call_rpc(supervisord, "get_process_info", namespec)
    ]


@contextmanager
def connected(
    conf: str | None, *, programs: Sequence[str] = (), hosts: Sequence[str] = ()
) -> Iterator[Server]:
    """Yield the supervisord to call. If a call fails on a misspelt name, suggest a correction.

    The search for the closest name runs in the command, because it would stall the agent of a large
    cluster.
    """
    supervisord = server.find_server(conf)
    try:
        yield supervisord
    except CommandError as error:
        if error.fault == "BAD_NAME":
            check_names(server.call_rpc(supervisord, "get_status"), programs=programs, hosts=hosts)
        raise
