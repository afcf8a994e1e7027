"""The two ways of a command: HTTP, and XML-RPC as the command line takes it.

Must not touch: the event loop; each call blocks.
Invariants: a token goes to the given URL alone, through no redirect and no proxy.
Tests: tests/web/test_python_client.py.
"""

from __future__ import annotations

import json
import ssl
import warnings
from collections.abc import Callable, Sequence
from contextlib import closing
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from typing import Any, Final
from urllib.parse import quote, urlencode, urlsplit
from xmlrpc.client import Fault

from supvisors.api.desk import UNAVAILABLE
from supvisors.api.table import CommandSpec

#: Above the times that a server gives its agent: for a question, and for an order.
QUESTION_TIMEOUT_S: Final = 30.0
ORDER_TIMEOUT_S: Final = 630.0
#: XML-RPC has no null, and sends '' for these facts.
_NULLABLE: Final = ("exit_code", "signal", "run_time_ms")

Send = Callable[[CommandSpec, Sequence[Any]], Any]


class CommandFailed(Exception):  # noqa: N818 - published name of the Python client
    """A command was refused or has failed; the text tells why, and the cure.

    Attributes:
        fault: its name, such as `BAD_NAME`. After `NO_ANSWER` an order may have been done.
    """

    def __init__(self, fault: str, text: str) -> None:
        super().__init__(text)
        self.fault = fault


def over_http(url: str, token: str | None, tls: ssl.SSLContext | None) -> Send:
    """Return the way through a door."""
    parts = urlsplit(url)
    headers = {"Accept": "application/json", "Content-Type": "application/json"}
    headers |= {"Authorization": f"Bearer {token.strip()}"} if token is not None else {}

    def connect(timeout_s: float) -> HTTPConnection:
        if parts.scheme == "https":
            return HTTPSConnection(parts.netloc, timeout=timeout_s, context=tls)
        return HTTPConnection(parts.netloc, timeout=timeout_s)

    def send(spec: CommandSpec, params: Sequence[Any]) -> Any:
        path, body = _request(spec, params)
        fault = UNAVAILABLE
        try:
            with closing(connect(_timeout_s(spec))) as connection:
                connection.connect()
                fault = "NO_ANSWER"
                connection.request(spec.method, parts.path.rstrip("/") + path, body, headers)
                with connection.getresponse() as response:
                    status, answer = response.status, json.load(response)
        except (OSError, HTTPException, ValueError) as error:
            raise CommandFailed(fault, f"no door answers at {url} ({error})") from error
        return _result(spec, status, answer)

    return send


def over_xmlrpc(conf: str | None) -> Send:
    """Return the way through the supervisord of a configuration."""
    from supervisor.xmlrpc import getFaultDescription

    from supvisors.cli.errors import CommandError
    from supvisors.cli.remote import server

    try:
        where = server.find_server(conf)
    except CommandError as error:
        raise CommandFailed(UNAVAILABLE, str(error)) from error

    def send(spec: CommandSpec, params: Sequence[Any]) -> Any:
        pairs = zip(spec.parameters, params, strict=True)
        sent = [str(value) if each.name == "offset" else value for each, value in pairs]
        try:
            result = server.ask(where, spec.name, *sent, timeout_s=_timeout_s(spec), warn=_warn)
        except CommandError as error:
            cause = error.__cause__
            is_unsent = isinstance(
                cause, FileNotFoundError | ConnectionRefusedError | PermissionError
            )
            fault = UNAVAILABLE if is_unsent else "NO_ANSWER"
            fault = getFaultDescription(cause.faultCode) if isinstance(cause, Fault) else fault
            raise CommandFailed(fault, str(error)) from error
        if spec.name == "get_process_facts":
            return [each | {key: None for key in _NULLABLE if each[key] == ""} for each in result]
        return result

    return send


def _warn(text: str) -> None:
    warnings.warn(text, RuntimeWarning, stacklevel=2)


def _timeout_s(spec: CommandSpec) -> float:
    return ORDER_TIMEOUT_S if spec.acts else QUESTION_TIMEOUT_S


def _request(spec: CommandSpec, params: Sequence[Any]) -> tuple[str, bytes | None]:
    """Return the path with its query, and the body."""
    if not spec.route:
        raise CommandFailed("FAILED", f"{spec.name} has no route: give a supervisord.conf")
    pairs = list(zip(spec.parameters, params, strict=True))
    path = spec.path.format(**{p.name: quote(v, "") for p, v in pairs if spec.is_in_path(p)})
    others = {each.name: value for each, value in pairs if not spec.is_in_path(each)}
    return (
        (path, json.dumps(others).encode()) if spec.acts else (f"{path}?{urlencode(others)}", None)
    )


def _result(spec: CommandSpec, status: int, answer: Any) -> Any:
    match answer:
        case {"fault": str(fault), "detail": str(detail)}:
            raise CommandFailed(fault, detail)
        case {"saved": False, "detail": str(detail)}:
            _warn(detail)
    if status not in (200, 202):
        raise CommandFailed("NO_ANSWER", f"HTTP status {status} of another server: check the URL")
    return answer.get("result", answer.get("detail")) if spec.acts else answer
