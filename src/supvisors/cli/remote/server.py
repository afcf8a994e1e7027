"""Calls the local supervisord on behalf of a command.

This module adds two things to `supvisors.client.supervisord`: warnings are printed on standard
error, and a configuration that cannot be parsed is reported with the line at fault.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import Any, TypeVar

from supvisors.cli.errors import print_error
from supvisors.client import conf_file, supervisord
from supvisors.client.errors import CommandError
from supvisors.client.server_url import is_url
from supvisors.client.supervisord import ANSWER_TIMEOUT_S, AgentClient, Server, server_of

_T = TypeVar("_T")


def connect(conf: str | None, *, caller: str = "") -> AgentClient:
    """Return a client for the agent of a configuration file or URL; see `find_server`.

    Args:
        caller: the user name that the cluster records with the commands, if any.
    """
    return AgentClient(replace(find_server(conf), caller=caller), print_error)


def call_supervisor(
    server: Server, method: str, *params: object, timeout_s: float = ANSWER_TIMEOUT_S
) -> Any:
    """Call one of supervisord's own methods, such as `getPID`; raise `CommandError` on failure."""
    return supervisord.call(
        server, f"supervisor.{method}", *params, timeout_s=timeout_s, warn=print_error
    )


def query_listed(query: Callable[[str], _T], names: Sequence[str]) -> list[_T]:
    """Call a query for each name that the agent has listed, and return the results.

    A name that it does not find, such as one that XML-RPC has altered, only causes a warning.

    Raises:
        CommandError: a call failed, or no name was found.
    """
    found = []
    for name in names:
        try:
            found.append(query(name))
        except CommandError as error:
            if error.fault != "BAD_NAME" or (name == names[-1] and not found):
                raise
            print_error(str(error))
    return found


@contextmanager
def sending_file() -> Iterator[None]:
    """Report a file that the agent rejects as a failure, not as an error in the command line."""
    try:
        yield
    except CommandError as error:
        raise CommandError(str(error)) from error


def find_server(conf: str | None) -> Server:
    """Return the URL and credentials of the supervisord of a configuration file.

    Args:
        conf: the path of the file, None to search where supervisorctl does, or a URL.

    Raises:
        CommandError: the file is missing or invalid, or does not specify a server.
    """
    if conf is not None and is_url(conf):
        return supervisord.server_at(conf)
    file = conf_file.find(conf)
    if parser := conf_file.parse(file):
        with suppress(CommandError):
            if _may_exist(found := server_of(file, parser)):
                return found
    # The file may need supervisord's variables or directory. These modules are slow to import.
    from supvisors.cli.setup import supervisor_conf, supervisor_errors

    reading = supervisor_conf.read(file)
    if reading.parser is None:
        raise CommandError(str(supervisor_errors.as_problems(reading.errors[0], reading)[0]))
    if reading.daemon is not None and not _may_exist(reading.client()):
        # Until its first reload, a relative socket is where supervisord was started.
        start = replace(reading.daemon, directory=reading.daemon.environment.get("PWD", ""))
        if _may_exist(found := replace(reading, daemon=start).client()):
            return found
    return reading.client()


def _may_exist(server: Server) -> bool:
    return server.url.startswith("http") or os.path.exists(server.url.removeprefix("unix://"))
