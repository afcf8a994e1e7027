"""Blocking transports for commands: HTTP, and XML-RPC through supervisord.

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
from xmlrpc.client import Fault

from supervisor.xmlrpc import getFaultDescription

from supvisors.api.control_socket import UNAVAILABLE
from supvisors.api.table import SPECS, CommandSpec
from supvisors.client import conf_file, supervisord
from supvisors.client.errors import CommandError
from supvisors.client.methods import CommandMethods
from supvisors.client.server_url import is_url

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
            with closing(self._connect(_timeout_s(spec))) as connection:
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


class XmlRpcClient(CommandMethods):
    """Sends commands to the supervisord of a configuration file."""

    def __init__(self, conf: str | None) -> None:
        try:
            if conf is None or not is_url(conf):
                conf = conf_file.find(conf, option="the parameter 'target'")
            self._agent = supervisord.AgentClient(supervisord.find_server(conf), _warn)
        except CommandError as error:
            raise CommandFailed(UNAVAILABLE, str(error)) from error

    def _call(self, name: str, *params: Any, is_slow: bool = False) -> Any:
        try:
            return self._agent.with_timeout(_timeout_s(SPECS[name]))._call(name, *params)
        except CommandError as error:
            cause = error.__cause__
            is_unsent = isinstance(
                cause, FileNotFoundError | ConnectionRefusedError | PermissionError
            )
            fault = UNAVAILABLE if is_unsent else "NO_ANSWER"
            fault = getFaultDescription(cause.faultCode) if isinstance(cause, Fault) else fault
            raise CommandFailed(fault, str(error)) from error


def _warn(text: str) -> None:
    warnings.warn(text, RuntimeWarning, stacklevel=2)


def _timeout_s(spec: CommandSpec) -> float:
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
            _warn(detail)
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
