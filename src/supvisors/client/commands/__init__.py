"""Sends Supvisors commands from Python, through supervisord or the HTTP server.

Both transports return the same results and faults, and neither retries a call. This package does
not require the `http` extra. See docs/client-libraries.md for an example.
"""

from __future__ import annotations

import asyncio
import os
import ssl
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from importlib.util import find_spec
from typing import Final, Self, TypeVar

from supvisors.api.control_socket import UNAVAILABLE
from supvisors.client.commands.transports import CommandFailed, HttpClient
from supvisors.client.methods import AsyncCommandMethods, CommandMethods

__all__ = ["CommandFailed", "Commands"]

#: The maximum number of concurrent calls. Further calls wait for a free thread.
CALLS_AT_A_TIME: Final = 32

_T = TypeVar("_T")


class Commands(AsyncCommandMethods):
    """An asyncio client with one method for each command.

    Use it as `async with Commands(conf_or_url) as cluster`. Every method raises `CommandFailed` if
    the command is rejected or fails. Cancelling a call does not cancel the command in the cluster.

    Args:
        target: the URL of the HTTP server, or the path of a supervisord.conf. With None, the file
            is searched in the same locations as by supervisorctl.
        token: the access token for the HTTP server.
        tls: an SSL context, for a server whose certificate the system does not trust.

    Raises:
        ValueError: a token is given without a URL.
        CommandFailed: the configuration cannot be read, or Supervisor is not installed to read it.
    """

    def __init__(
        self,
        target: str | os.PathLike[str] | None = None,
        *,
        token: str | None = None,
        tls: ssl.SSLContext | None = None,
    ) -> None:
        if isinstance(target, str) and target.startswith(("http://", "https://")):
            self._client: CommandMethods = HttpClient(target, token, tls)
        elif token is not None:
            raise ValueError(
                "token requires the URL of the HTTP server. Hint: pass a URL or omit token"
            )
        else:
            self._client = _xml_rpc_client(None if target is None else os.fspath(target))
        self._threads = ThreadPoolExecutor(CALLS_AT_A_TIME, "supvisors-commands")

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_error: object) -> None:
        self._threads.shutdown(wait=False, cancel_futures=True)

    async def _run(self, call: Callable[[CommandMethods], _T]) -> _T:
        return await asyncio.get_running_loop().run_in_executor(self._threads, call, self._client)


def _xml_rpc_client(conf: str | None) -> CommandMethods:
    if find_spec("supervisor") is None:
        raise CommandFailed(
            UNAVAILABLE,
            "cannot read supervisord's configuration, because Supervisor is not installed. "
            "Hint: pass the URL of the HTTP server, or run 'pip install supervisor'",
        )

    # Imported here, so that the HTTP transport works without Supervisor.
    from supvisors.client.commands.xml_rpc import XmlRpcClient

    return XmlRpcClient(conf)
