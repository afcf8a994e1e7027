"""Calls the agent of one host through the XML-RPC interface of its supervisord.

The server is taken from `[supervisorctl]`, or from the HTTP server sections if that is missing.
Every failure, including a timeout, raises a `CommandError` with a hint. All functions are
thread-safe.
"""

from __future__ import annotations

import os
import re
import socket
from collections.abc import Callable
from dataclasses import dataclass, replace
from http.client import HTTPConnection, HTTPException, HTTPResponse
from typing import Any, Final
from urllib.parse import urlsplit
from xml.parsers.expat import ExpatError
from xmlrpc.client import MAXINT, Fault, ProtocolError, ServerProxy

from supervisor.datatypes import inet_address
from supervisor.options import normalize_path
from supervisor.xmlrpc import (
    Faults,
    SupervisorTransport,
    UnixStreamHTTPConnection,
    getFaultDescription,
)

from supvisors.client import conf_file
from supvisors.client.errors import CommandError
from supvisors.client.methods import CommandMethods
from supvisors.client.server_url import is_url
from supvisors.text.expansion import expand
from supvisors.text.plain_text import in_xml

#: Longer than the plugin waits for its agent, so that the user sees the plugin's error.
ANSWER_TIMEOUT_S: Final = 15.0
#: The same margin, for calls that wait for processes to start or stop.
WAIT_TIMEOUT_S: Final = 620.0
#: The default URL of supervisorctl.
DEFAULT_URL: Final = "http://localhost:9001"
UNAUTHORIZED: Final = 401
#: The start of the `Server` header that supervisord sends.
SOFTWARE: Final = "Medusa"
#: XML-RPC has no null, and sends '' for these facts.
_NULLABLE: Final = ("exit_code", "signal", "run_time_ms")
_FAULT_NAME: Final = re.compile(r"[A-Z_]+: ")


@dataclass(frozen=True)
class Server:
    """The URL and credentials of a supervisord.

    Attributes:
        url: `unix:///path` or `http://host:port`.
        file: the configuration file that the URL came from, or '' if the user gave the URL.
        caller: the user name to record in the history, or ''. It is only sent over a Unix socket.
    """

    url: str
    username: str | None
    password: str | None
    file: str
    caller: str = ""

    @property
    def url_origin(self) -> str:
        """Where the user can correct the URL, for messages."""
        return f"serverurl in {self.file}" if self.file else "the URL"


@dataclass(frozen=True, eq=False, repr=False)
class AgentClient(CommandMethods):
    """Calls the agent of a supervisord. Every method raises `CommandError` if the call fails.

    Attributes:
        warn: receives the message if a command was applied but not saved.
        timeout_s: the timeout of each call, or None for one that suits the command.
    """

    server: Server
    warn: Callable[[str], None]
    timeout_s: float | None = None

    def with_timeout(self, timeout_s: float) -> AgentClient:
        """Return a client for the same agent with another timeout."""
        return replace(self, timeout_s=timeout_s)

    def _call(self, name: str, *params: Any, is_slow: bool = False) -> Any:
        # The integers of XML-RPC have only 32 bits, so the agent accepts a log offset as text.
        values = (str(p) if isinstance(p, int) and abs(p) > MAXINT else p for p in params)
        timeout_s = self.timeout_s or (WAIT_TIMEOUT_S if is_slow else ANSWER_TIMEOUT_S)
        result = call(self.server, name, *values, timeout_s=timeout_s, warn=self.warn)
        if name == "get_process_facts":
            return [each | {key: None for key in _NULLABLE if each[key] == ""} for each in result]
        return result


class _UnixConnection(UnixStreamHTTPConnection):
    """Supervisor's Unix socket connection, with a timeout and the caller's name."""

    caller = ""

    def putrequest(self, *args: Any, **kwargs: Any) -> None:
        super().putrequest(*args, **kwargs)
        if self.caller:
            self.putheader("From", self.caller)

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.socketfile)


class _Transport(SupervisorTransport):
    """Supervisor's transport, with a timeout for every step of a call."""

    def __init__(self, server: Server, timeout_s: float) -> None:
        super().__init__(server.username, server.password, server.url)
        self._response: HTTPResponse | None = None
        original: Callable[[], HTTPConnection] = vars(self)["_get_connection"]

        def get_connection() -> HTTPConnection:
            connection = original()
            if isinstance(connection, UnixStreamHTTPConnection):
                file = connection.socketfile
                connection = _UnixConnection("localhost")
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
        """Return whether the response, valid or not, came from a supervisord."""
        if self._response is None or self._response.headers is None:  # no headers were received
            return False
        return self._response.headers.get("Server", "").startswith(SOFTWARE)

    def close(self) -> None:
        super().close()
        if self._response is not None:
            self._response.close()


def find_server(conf: str | None) -> Server:
    """Return the URL and credentials of the supervisord of a configuration file.

    Args:
        conf: the path of the file, None to search where supervisorctl does, or a URL.

    Raises:
        CommandError: the file is missing or invalid, or does not specify a server.
    """
    if conf is not None and is_url(conf):
        return server_at(conf)
    file = conf_file.find(conf)
    parser = conf_file.parse(file) or conf_file.parse_without_validation(file)
    if parser is None:
        raise CommandError(f"{file} cannot be parsed", f"run 'supvisors check -c {file}'")
    return server_of(file, parser)


def server_at(url: str) -> Server:
    """Return the supervisord at a URL, with the credentials from the environment.

    Raises:
        CommandError: the URL is invalid, or contains credentials.
    """
    if url.startswith("unix://"):
        url = f"unix://{normalize_path(url.removeprefix('unix://'))}"
    elif "@" in url:
        hint = "remove them, and set SUPVISORS_USERNAME and SUPVISORS_PASSWORD in the environment"
        raise CommandError("the URL must not contain credentials", hint)
    elif not _has_host_and_valid_port(url):
        raise CommandError(f"{url!r} is not a valid URL", "write it as http://HOST:PORT")
    username = os.environ.get("SUPVISORS_USERNAME")
    password = os.environ.get("SUPVISORS_PASSWORD")
    if username is None and password is None:
        return Server(url, None, None, "")
    return Server(url, username or "", password or "", "")


def _has_host_and_valid_port(url: str) -> bool:
    try:
        parts = urlsplit(url)
        return bool(parts.hostname) and parts.port != 0
    except ValueError:
        return False


def call(
    server: Server,
    method: str,
    *params: object,
    timeout_s: float = ANSWER_TIMEOUT_S,
    warn: Callable[[str], None],
) -> Any:
    """Call an XML-RPC method and return its result.

    Args:
        method: the method name. Without a dot, it is in the `supvisors` namespace.
        warn: receives the message if the command was applied but not saved.

    Raises:
        CommandError: the call timed out or failed, or a parameter has characters that XML-RPC
            cannot transmit.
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
            return _restore_integers(getattr(proxy, method)(*params))
        finally:
            transport.close()
    except Fault as fault:
        if fault.faultCode == Faults.SUCCESS:
            warn(str(_fault_error(fault, method, server)))
            return True
        raise _fault_error(fault, method, server) from fault
    except ProtocolError as error:
        raise _http_error(error, server, transport) from error
    except TimeoutError as error:
        problem = f"supervisord at {server.url} did not respond within {timeout_s:g} s"
        hint = "check whether it hangs or is suspended (state T in 'ps')"
        raise CommandError(problem, hint) from error
    except OSError as error:
        raise unreachable(error, server) from error
    except (ValueError, HTTPException, ExpatError) as error:
        raise _invalid_response_error(error, server, transport) from error


def server_of(file: str, parser: Any) -> Server:
    """Return the URL and credentials of the supervisord in a parsed configuration.

    Args:
        parser: Supervisor's parser, which has read `file`.

    Raises:
        CommandError: the configuration has no server section, or that section is invalid.
    """
    sections = parser.sections()
    kinds = ("supervisorctl", "unix_http_server", "inet_http_server")
    found = [section for kind in kinds for section in sections if section.partition(":")[0] == kind]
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


def _restore_integers(value: Any) -> Any:
    """Convert whole floats to integers. XML-RPC sends integers beyond 32 bits as floats."""
    if isinstance(value, dict):
        return {key: _restore_integers(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_restore_integers(item) for item in value]
    return int(value) if isinstance(value, float) and value.is_integer() else value


def _fault_error(fault: Fault, method: str, server: Server) -> CommandError:
    text = _FAULT_NAME.sub("", str(fault.faultString), count=1)
    # Supervisor sends only the fault's name if a method has another number of parameters.
    if fault.faultCode == Faults.UNKNOWN_METHOD or fault.faultString == "INCORRECT_PARAMETERS":
        return CommandError(
            f"supervisord at {server.url} does not provide {method}, because the Supvisors "
            "plugin is not loaded or is an older version",
            f"run 'supvisors check -c {server.file or 'CONF'}', then restart supervisord",
        )
    # raised by Supervisor
    if fault.faultCode == Faults.SHUTDOWN_STATE and text == "SHUTDOWN_STATE":
        return CommandError(
            f"supervisord at {server.url} is stopping or reloading", "try again later"
        )
    return CommandError(text, fault=getFaultDescription(fault.faultCode))


def _http_error(error: ProtocolError, server: Server, transport: _Transport) -> CommandError:
    if error.errcode == UNAUTHORIZED and not server.file:
        return CommandError(
            f"supervisord at {server.url} requires a valid username and password",
            "set SUPVISORS_USERNAME and SUPVISORS_PASSWORD in the environment to the values in its "
            "[inet_http_server] or [unix_http_server]",
        )
    if error.errcode == UNAUTHORIZED:
        return CommandError(
            f"supervisord at {server.url} rejected the username and password from {server.file}",
            "copy them from [unix_http_server] or [inet_http_server] to [supervisorctl]",
        )
    problem = f"{server.url} responded with HTTP status {error.errcode} {error.errmsg}"
    if transport.reached_supervisord():
        return CommandError(f"supervisord at {problem}", "check its log")
    hint = f"correct {server.url_origin}, or check the log of supervisord"
    return CommandError(f"the server at {problem}", hint)


def _invalid_response_error(
    error: Exception, server: Server, transport: _Transport
) -> CommandError:
    if transport.reached_supervisord():
        return CommandError(
            f"supervisord at {server.url} sent an invalid response ({error})",
            "restart supervisord if you have upgraded Supvisors; otherwise please report a bug",
        )
    problem = f"the server at {server.url} is not a supervisord ({error})"
    return CommandError(problem, f"correct {server.url_origin}")


def unreachable(error: OSError, server: Server) -> CommandError:
    """Return the error to report for a failed connection."""
    why = error.strerror or str(error)
    if isinstance(error, PermissionError):
        hint = "run as the user of supervisord, or set chmod and chown in [unix_http_server]"
        return CommandError(f"cannot open {server.url} ({why})", hint)
    if isinstance(error, socket.gaierror):
        problem = f"the host name in {server.url} does not resolve ({why})"
        return CommandError(
            problem, f"add it to DNS or /etc/hosts, or correct {server.file or 'the URL'}"
        )
    problem = f"cannot connect to supervisord at {server.url} ({why})"
    if not server.file:
        return CommandError(problem, "check the URL, and that supervisord is running there")
    from supvisors.client.shell_command import shell_command  # only errors need it

    start = shell_command("supervisord", "-c", server.file)
    hint = f"start its service, or run '{start}' if it has none"
    return CommandError(problem, hint)
