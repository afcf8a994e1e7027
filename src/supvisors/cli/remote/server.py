"""Asking the agent of one host, through its supervisord.

Invariants: supervisord is found as supervisorctl finds it, and where `[supervisorctl]` is
missing, by its own HTTP servers; whatever goes wrong is a `CommandError` with the cure, also
when supervisord hangs. Calls of several threads do not disturb each other.
"""

from __future__ import annotations

import os
import re
import socket
from collections.abc import Callable
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException, HTTPResponse
from typing import Any, Final
from xml.parsers.expat import ExpatError
from xmlrpc.client import Fault, ProtocolError, ServerProxy

from supervisor.datatypes import inet_address
from supervisor.options import normalize_path
from supervisor.xmlrpc import (
    Faults,
    SupervisorTransport,
    UnixStreamHTTPConnection,
    getFaultDescription,
)

from supvisors.cli.conf import conf_file
from supvisors.cli.errors import CommandError, complain
from supvisors.shared.expansion import expand
from supvisors.shared.plain_text import in_xml

#: Above what the plugin gives its agent to answer, so that its words are heard and not ours.
ANSWER_TIMEOUT_S: Final = 15.0
#: The same for what waits for processes.
WAIT_TIMEOUT_S: Final = 620.0
#: What supervisorctl assumes.
DEFAULT_URL: Final = "http://localhost:9001"
UNAUTHORIZED: Final = 401
#: How the HTTP server of supervisord calls itself.
SOFTWARE: Final = "Medusa"
_FAULT_NAME: Final = re.compile(r"[A-Z_]+: ")


@dataclass(frozen=True)
class Server:
    """Where a supervisord is reached.

    Attributes:
        url: `unix:///path` or `http://host:port`.
        file: the configuration that says so.
        caller: the name that causes and history show, '' for none. Only a unix socket takes it.
    """

    url: str
    username: str | None
    password: str | None
    file: str
    caller: str = ""


class _UnixConnection(UnixStreamHTTPConnection):  # type: ignore[misc]
    """Supervisor's connection, with a time limit and the name of the caller."""

    caller = ""

    def putrequest(self, *args: Any, **kwargs: Any) -> None:
        super().putrequest(*args, **kwargs)
        if self.caller:
            self.putheader("From", self.caller)

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.socketfile)


class _Transport(SupervisorTransport):  # type: ignore[misc]
    """Supervisor's transport, with a time limit for every step of a call."""

    def __init__(self, server: Server, timeout_s: float) -> None:
        super().__init__(server.username, server.password, server.url)
        self._response: HTTPResponse | None = None
        original: Callable[[], HTTPConnection] = vars(self)["_get_connection"]

        def get_connection() -> HTTPConnection:
            connection = original()
            if isinstance(connection, UnixStreamHTTPConnection):
                connection, file = _UnixConnection("localhost"), connection.socketfile
                connection.socketfile = file
                connection.caller = server.caller
            connection.timeout = timeout_s
            connection.response_class = self._begin_response  # type: ignore[assignment]
            return connection

        self._get_connection: Callable[[], HTTPConnection] = get_connection

    def _begin_response(self, *args: Any, **kwargs: Any) -> HTTPResponse:
        self._response = HTTPResponse(*args, **kwargs)
        return self._response

    def reached_supervisord(self) -> bool:
        """Tell whether it was a supervisord that answered, however it did."""
        if self._response is None or self._response.headers is None:  # it has not said so much
            return False
        return self._response.headers.get("Server", "").startswith(SOFTWARE)

    def close(self) -> None:
        super().close()
        if self._response is not None:
            self._response.close()


def call(conf: str | None, method: str, *params: object) -> Any:
    """Call `supvisors.METHOD` at the supervisord of a configuration; return its result.

    Args:
        conf: the configuration, None for the one that supervisorctl would take.

    Raises:
        CommandError: there is no answer, or it is a fault.
    """
    return ask(find_server(conf), method, *params)


def find_server(conf: str | None) -> Server:
    """Return where the supervisord of a configuration is reached.

    Args:
        conf: the configuration, None for the one that supervisorctl would take.

    Raises:
        CommandError: there is no configuration, or it does not say.
    """
    file = conf_file.find(conf)
    return server_of(file, conf_file.parse(file) or _parse_past_faults(file))


def _parse_past_faults(file: str) -> Any:
    # they load the plugin, and only a configuration with a fault needs them
    from supvisors.cli.conf import supervisor_conf, supervisor_errors

    reading = supervisor_conf.read(file)
    if reading.parser is None:
        raise CommandError(str(supervisor_errors.as_problems(reading.complaints[0], reading)[0]))
    return reading.parser


def ask(
    server: Server,
    method: str,
    *params: object,
    timeout_s: float = ANSWER_TIMEOUT_S,
    warn: Callable[[str], None] = complain,
) -> Any:
    """Call `supvisors.METHOD` at a server, or a method of another namespace; return its result.

    Args:
        warn: receives the message if the command was applied but not saved.

    Raises:
        CommandError: there is no answer within `timeout_s`, or it is a fault; or a parameter has
            characters that cannot be sent.
    """
    method = method if "." in method else f"supvisors.{method}"
    for param in params:
        if isinstance(param, str) and in_xml(param) != param:
            problem = f"{in_xml(param)!r} contains a control character or invalid Unicode"
            raise CommandError(problem, "remove the character, because XML-RPC cannot transmit it")
    transport = _Transport(server, timeout_s)
    try:
        proxy = ServerProxy("http://127.0.0.1", transport=transport)
        try:
            return _whole(getattr(proxy, method)(*params))
        finally:
            transport.close()
    except Fault as fault:
        if fault.faultCode == Faults.SUCCESS:
            warn(str(_as_error(fault, method, server)))
            return True
        raise _as_error(fault, method, server) from fault
    except ProtocolError as error:
        raise _refused(error, server, transport) from error
    except TimeoutError as error:
        problem = f"supervisord at {server.url} did not respond within {timeout_s:g} s"
        hint = "check whether it hangs or is suspended (state T in 'ps')"
        raise CommandError(problem, hint) from error
    except OSError as error:
        raise unreachable(error, server) from error
    except (ValueError, HTTPException, ExpatError) as error:
        raise _unreadable(error, server, transport) from error


def server_of(file: str, parser: Any) -> Server:
    """Return where the supervisord of a configuration is reached.

    Args:
        parser: Supervisor's, which has read that file.

    Raises:
        CommandError: the configuration does not say, or names no address of a server.
    """
    sections = parser.sections()
    ways = ("supervisorctl", "unix_http_server", "inet_http_server")
    found = [section for way in ways for section in sections if section.partition(":")[0] == way]
    if not found:
        raise CommandError(
            f"{file} has no [supervisorctl], [unix_http_server] or [inet_http_server] section",
            "add [unix_http_server] with a line such as: file = %(here)s/supervisor.sock",
        )
    section = found[0]
    names = {**parser.expansions, "here": os.path.dirname(os.path.abspath(file))}

    def get(option: str) -> str | None:
        text: str | None = parser.get(section, option, fallback=None)
        return None if text is None else expand(text, names, option)

    try:
        return Server(_url(section, get), get("username"), get("password"), file)
    except ValueError as error:
        raise CommandError(f"{file}: [{section}]: {error}", "correct this section") from error


def _url(section: str, get: Callable[[str], str | None]) -> str:
    if section == "supervisorctl":
        url = get("serverurl") or DEFAULT_URL
        if not url.startswith(("unix://", "http://")):
            raise ValueError(f"serverurl = {url!r} is neither unix:///path nor http://host:port")
        is_unix = url.startswith("unix://")
        return f"unix://{normalize_path(url.removeprefix('unix://'))}" if is_unix else url
    if section.startswith("unix"):
        file = get("file")
        if file is None:
            raise ValueError("the option 'file' is missing")
        return f"unix://{normalize_path(file.strip())}"
    port = get("port")
    if port is None:
        raise ValueError("the option 'port' is missing")
    host, number = inet_address(port)
    return f"http://{host or '127.0.0.1'}:{number}"


def _whole(value: Any) -> Any:
    """Return `value` with its whole doubles as integers, which XML-RPC has for 32 bits only."""
    if isinstance(value, dict):
        return {key: _whole(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_whole(item) for item in value]
    return int(value) if isinstance(value, float) and value.is_integer() else value


def _as_error(fault: Fault, method: str, server: Server) -> CommandError:
    text = _FAULT_NAME.sub("", str(fault.faultString), count=1)
    if fault.faultCode == Faults.UNKNOWN_METHOD:
        return CommandError(
            f"supervisord at {server.url} does not provide {method}, because the Supvisors "
            "plugin is not loaded or is an older version",
            f"run 'supvisors check -c {server.file}', then restart supervisord",
        )
    if fault.faultCode == Faults.SHUTDOWN_STATE and text == "SHUTDOWN_STATE":  # no words of ours
        return CommandError(
            f"supervisord at {server.url} is stopping or reloading", "try again later"
        )
    return CommandError(text, fault=getFaultDescription(fault.faultCode))


def _refused(error: ProtocolError, server: Server, transport: _Transport) -> CommandError:
    if error.errcode == UNAUTHORIZED:
        return CommandError(
            f"supervisord at {server.url} rejected the username and password from {server.file}",
            "copy them from [unix_http_server] or [inet_http_server] to [supervisorctl]",
        )
    problem = f"{server.url} responded with HTTP status {error.errcode} {error.errmsg}"
    if transport.reached_supervisord():
        return CommandError(f"supervisord at {problem}", "check its log")
    hint = f"correct serverurl in {server.file}, or check the log of supervisord"
    return CommandError(f"the server at {problem}", hint)


def _unreadable(error: Exception, server: Server, transport: _Transport) -> CommandError:
    if transport.reached_supervisord():
        return CommandError(
            f"supervisord at {server.url} sent an invalid response ({error})",
            "restart supervisord if you have upgraded Supvisors; otherwise please report a bug",
        )
    problem = f"the server at {server.url} is not a supervisord ({error})"
    return CommandError(problem, f"correct serverurl in {server.file}")


def unreachable(error: OSError, server: Server) -> CommandError:
    """Return what is said when a server cannot be connected to."""
    why = error.strerror or str(error)
    if isinstance(error, PermissionError):
        hint = "run as the user of supervisord, or set chmod and chown in [unix_http_server]"
        return CommandError(f"cannot open {server.url} ({why})", hint)
    if isinstance(error, socket.gaierror):
        problem = f"the host name in {server.url} does not resolve ({why})"
        return CommandError(problem, f"add it to DNS or /etc/hosts, or correct {server.file}")
    problem = f"cannot connect to supervisord at {server.url} ({why})"
    return CommandError(problem, f"start it with 'supervisord -c {server.file}'")
