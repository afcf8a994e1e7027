"""The blocking HTTP transport for commands, and the parts that it shares with `xml_rpc.py`.

A token is sent only to the given URL. Redirects are not followed, and no proxy is used.
"""

from __future__ import annotations

import json
import ssl
import warnings
from collections.abc import Sequence
from contextlib import closing
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from typing import Any, Final
from urllib.parse import quote, urlencode, urlsplit

from supvisors.api.control_socket import UNAVAILABLE
from supvisors.api.table import SPECS, CommandSpec
from supvisors.client.methods import CommandMethods

#: Longer than the times for which the server waits for its agent, for a query and for an action.
QUERY_TIMEOUT_S: Final = 30.0
ACTION_TIMEOUT_S: Final = 630.0


class CommandFailed(Exception):  # noqa: N818 - published name of the Python client
    """A command was rejected or has failed. The message gives the cause and the fix.

    Attributes:
        fault: the name of the error, such as `BAD_NAME`. After `NO_ANSWER`, the command may or may
            not have been executed.
    """

    def __init__(self, fault: str, text: str) -> None:
        super().__init__(text)
        self.fault = fault


class HttpClient(CommandMethods):
    """Sends commands to the HTTP server at `url`."""

    def __init__(self, url: str, token: str | None, tls: ssl.SSLContext | None) -> None:
        self._url = urlsplit(url)
        self._tls = tls
        self._headers = {"Accept": "application/json", "Content-Type": "application/json"}
        if token is not None:
            self._headers["Authorization"] = f"Bearer {token.strip()}"

    def _connect(self, timeout_s: float) -> HTTPConnection:
        if self._url.scheme == "https":
            return HTTPSConnection(self._url.netloc, timeout=timeout_s, context=self._tls)
        return HTTPConnection(self._url.netloc, timeout=timeout_s)

    def _call(self, name: str, *params: Any, is_slow: bool = False) -> Any:
        spec = SPECS[name]
        path, body = _request(spec, params)
        fault = UNAVAILABLE
        try:
            with closing(self._connect(call_timeout_s(spec))) as connection:
                connection.connect()
                fault = "NO_ANSWER"
                connection.request(
                    spec.method, self._url.path.rstrip("/") + path, body, self._headers
                )
                with connection.getresponse() as response:
                    status = response.status
                    response_body = json.load(response)
        except (OSError, HTTPException, ValueError) as error:
            text = (
                f"no valid response from {self._url.geturl()} ({error}). "
                "Hint: check the URL and the HTTP server"
            )
            raise CommandFailed(fault, text) from error
        return _result(spec, status, response_body)


def warn(text: str) -> None:
    """Pass a warning of the server on to the calling program."""
    warnings.warn(text, RuntimeWarning, stacklevel=2)


def call_timeout_s(spec: CommandSpec) -> float:
    """Return how long to wait for the response to a command."""
    return ACTION_TIMEOUT_S if spec.is_mutating else QUERY_TIMEOUT_S


def _request(spec: CommandSpec, params: Sequence[Any]) -> tuple[str, bytes | None]:
    """Return the URL path and the JSON body (None for a GET) of a command's HTTP request."""
    if not spec.route:
        text = (
            f"{spec.name} is not available over HTTP. "
            "Hint: pass a supervisord.conf instead of a URL"
        )
        raise CommandFailed("FAILED", text)
    pairs = list(zip(spec.parameters, params, strict=True))
    path = spec.path.format(**{p.name: quote(v, "") for p, v in pairs if spec.is_in_path(p)})
    others = {each.name: value for each, value in pairs if not spec.is_in_path(each)}
    return (
        (path, json.dumps(others).encode())
        if spec.is_mutating
        else (f"{path}?{urlencode(others)}", None)
    )


def _result(spec: CommandSpec, status: int, response_body: Any) -> Any:
    match response_body:
        case {"fault": str(fault), "detail": str(detail)}:
            raise CommandFailed(fault, detail)
        case {"saved": False, "detail": str(detail)}:
            warn(detail)
    if status not in (200, 202):
        text = (
            f"the response (HTTP status {status}) did not come from Supvisors. Hint: check the URL"
        )
        raise CommandFailed("NO_ANSWER", text)
    return (
        response_body.get("result", response_body.get("detail"))
        if spec.is_mutating
        else response_body
    )
