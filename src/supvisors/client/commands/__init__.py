"""The commands of Supvisors for Python programs, through supervisord or through the HTTP door.

Must not touch: the libraries of the door; a client needs none of them.
Invariants: both ways give the same results and the same faults; no call is repeated by itself.
Tests: tests/web/test_python_client.py. For users: docs/python-client.md.
"""

from __future__ import annotations

import asyncio
import os
import ssl
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Final, Self

from supvisors.api.table import SPECS
from supvisors.client.commands.methods import CommandMethods
from supvisors.client.commands.transports import CommandFailed, over_http, over_xmlrpc

__all__ = ["CommandFailed", "Commands"]

#: Further calls wait for a thread.
CALLS_AT_A_TIME: Final = 32


class Commands(CommandMethods):
    """`async with Commands(conf_or_url) as site`: one method for each command.

    Every method raises `CommandFailed` when the command is refused or fails. A cancelled call does
    not take its order back.

    Args:
        target: the URL of a door, or the path of a supervisord.conf; None for supervisorctl's.
        token: for a door.
        tls: for a door whose certificate the system does not trust.

    Raises:
        ValueError: a token is given without a URL.
        CommandFailed: the configuration cannot be read.
    """

    def __init__(
        self,
        target: str | os.PathLike[str] | None = None,
        *,
        token: str | None = None,
        tls: ssl.SSLContext | None = None,
    ) -> None:
        if isinstance(target, str) and target.startswith(("http://", "https://")):
            self._send = over_http(target, token, tls)
        elif token is not None:
            raise ValueError("a token is for the HTTP door: give its URL, or leave the token out")
        else:
            self._send = over_xmlrpc(None if target is None else os.fspath(target))
        self._threads = ThreadPoolExecutor(CALLS_AT_A_TIME, "supvisors-commands")

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_error: object) -> None:
        self._threads.shutdown(wait=False, cancel_futures=True)

    async def _call(self, name: str, *params: Any) -> Any:
        loop = asyncio.get_running_loop()
        return await loop.run_in_executor(self._threads, self._send, SPECS[name], params)
