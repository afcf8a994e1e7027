"""Finding supervisord from a configuration, and the errors when it cannot be reached."""

from __future__ import annotations

import errno
import socket
import socketserver
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from supvisors.cli.remote.server import connect, find_server
from supvisors.client.errors import CommandError
from supvisors.client.supervisord import AgentClient, Server, unreachable
from tests.support.cli.harness import BASE, SERVER, SUPERVISORD, check_one_line, run, write
from tests.support.messages import phrase
from tests.support.ports import free_port

CTL = "[supervisorctl]\nserverurl = unix://%(here)s/ctl.sock\nusername = me\npassword = secret\n"
INET = "[inet_http_server]\nport = *:9009\nusername = you\npassword = word\n"


def found(directory: Path, text: str) -> Server:
    return find_server(str(write(directory, text)))


# --- where it is ---------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("text", "url", "username", "password"),
    [
        (f"{BASE}{CTL}", "unix://{here}/ctl.sock", "me", "secret"),
        (f"{BASE}{INET}{CTL}", "unix://{here}/ctl.sock", "me", "secret"),
        (f"{BASE}[supervisorctl]\n", "http://localhost:9001", None, None),
        (
            f"{BASE}[supervisorctl]\nserverurl = http://%(ENV_HERE)s:9002\n",
            "http://host:9002",
            None,
            None,
        ),
        (BASE, "unix://{here}/supervisor.sock", None, None),
        (f"{INET}{BASE}", "unix://{here}/supervisor.sock", None, None),
        (f"{SUPERVISORD}{INET}", "http://127.0.0.1:9009", "you", "word"),
        (
            f"{SUPERVISORD}[inet_http_server]\nport = 10.1.2.3:9009\n",
            "http://10.1.2.3:9009",
            None,
            None,
        ),
    ],
)
def test_the_server_is_found_the_same_way_as_by_supervisorctl(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    text: str,
    url: str,
    username: str | None,
    password: str | None,
) -> None:
    monkeypatch.setenv("HERE", "host")
    conf = tmp_path / "supervisord.conf"
    expected = Server(url.format(here=tmp_path), username, password, str(conf))
    assert found(tmp_path, text) == expected


def test_a_server_section_in_an_included_file_is_used(tmp_path: Path) -> None:
    write(tmp_path, SERVER, "more/server.conf")
    server = found(tmp_path, f"{SUPERVISORD}[include]\nfiles = more/*.conf\n")
    assert server.url == f"unix://{tmp_path}/more/supervisor.sock"


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (SUPERVISORD, ["has no [supervisorctl]", "[unix_http_server]"]),
        (f"{BASE}[supervisorctl]\nserverurl = https://x\n", ["'https://x'", "unix:///path"]),
        (f"{BASE}[supervisorctl]\npassword = %(nobody)s\n", ["[supervisorctl]", "nobody"]),
        (f"{SUPERVISORD}[unix_http_server]\n", ["[unix_http_server]", "'file' is missing"]),
        (f"{SUPERVISORD}[inet_http_server]\n", ["[inet_http_server]", "'port' is missing"]),
        (f"{SUPERVISORD}[inet_http_server]\nport = x\n", ["[inet_http_server]", "'x"]),
    ],
)
def test_a_configuration_without_a_usable_server_url_is_reported(
    tmp_path: Path, text: str, words: list[str]
) -> None:
    with pytest.raises(CommandError) as caught:
        found(tmp_path, text)
    for word in ("supervisord.conf", *words):
        assert word in str(caught.value)
    assert "PATH" not in str(caught.value), "it shows the environment"


def test_an_unparsable_configuration_is_reported(tmp_path: Path) -> None:
    conf = write(tmp_path, "no configuration")
    with pytest.raises(CommandError, match=r"supervisord\.conf"):
        connect(str(conf)).get_status()


# --- when it does not answer ---------------------------------------------------------------


def why(url: str, timeout_s: float = 10.0) -> str:
    with pytest.raises(CommandError) as caught:
        AgentClient(Server(url, None, None, "some.conf"), print, timeout_s).get_status()
    assert socket.getdefaulttimeout() is None
    return str(caught.value)


@contextmanager
def listening(answer: bytes) -> Iterator[str]:
    """Respond to every request with the same bytes, and yield the server's URL."""

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            self.request.recv(65536)
            self.request.sendall(answer)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield f"http://127.0.0.1:{server.server_address[1]}"
        finally:
            server.shutdown()
            thread.join()


def test_explains_a_server_name_that_does_not_resolve() -> None:
    error = socket.gaierror(socket.EAI_NONAME, "Name or service not known")
    text = str(unreachable(error, Server("http://nowhere:9001", None, None, "some.conf")))
    assert "http://nowhere:9001 does not resolve" in text


@pytest.fixture
def supervisord_on_path(monkeypatch: pytest.MonkeyPatch) -> None:
    """Without this, hints would name supervisord with its directory."""
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=":")


@pytest.mark.usefixtures("supervisord_on_path")
def test_suggests_starting_supervisord_when_nothing_listens(tmp_path: Path) -> None:
    for url in (f"unix://{tmp_path}/no.sock", f"http://127.0.0.1:{free_port()}"):
        assert why(url).startswith(f"cannot connect to supervisord at {url} (")
        assert why(url).endswith(
            "start its service, or run 'supervisord -c some.conf' if it has none"
        )


def test_explains_a_socket_without_access_permission() -> None:
    """The error is simulated because root can open any socket."""
    error = PermissionError(errno.EACCES, "Permission denied")
    message = str(unreachable(error, Server("unix:///a.sock", None, None, "some.conf")))
    assert message.startswith("cannot open unix:///a.sock (Permission denied). Hint: run as")


def test_reports_a_server_that_does_not_respond_in_time() -> None:
    with socket.socket() as sock:
        sock.bind(("127.0.0.1", 0))
        sock.listen()
        url = f"http://127.0.0.1:{sock.getsockname()[1]}"
        assert f"supervisord at {url} did not respond within 0.1 s" in why(url, timeout_s=0.1)


@pytest.mark.parametrize(
    ("answer", "words"),
    [
        (b"hello\r\n\r\n", "is not a supervisord"),
        (b"HTTP/1.0 200 OK\r\n\r\n<html><p></html>", "is not a supervisord"),
        (b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n", "HTTP status 404 Not Found"),
        (b"", "supervisord"),
        (
            b"HTTP/1.1 500 Internal Server Error\r\nServer: nginx\r\n\r\n",
            "correct serverurl in some.conf",
        ),
    ],
)
def test_reports_a_server_that_is_not_a_supervisord(answer: bytes, words: str) -> None:
    with listening(answer) as url:
        message = why(url)
    assert words in message
    assert url in message
    assert "some.conf" in message


MEDUSA = b"Server: Medusa/1.12\r\nContent-Type: text/xml\r\n"


@pytest.mark.parametrize(
    ("answer", "words"),
    [
        (b"HTTP/1.1 200 OK\r\n" + MEDUSA + b"Content-Length: 5\r\n\r\n<?xml", "invalid response"),
        (b"HTTP/1.1 200 OK\r\n" + MEDUSA + b"Content-Length: 99\r\n\r\n<a>", "invalid response"),
        (b"HTTP/1.1 200 OK\r\n" + MEDUSA + b"Content-Length: 3\r\n\r\n<a\xc3", "invalid response"),
        (b"HTTP/1.1 500 Internal Server Error\r\n" + MEDUSA + b"\r\n", "check its log"),
    ],
)
def test_broken_response_from_supervisord_is_not_reported_as_a_wrong_server_url(
    answer: bytes, words: str
) -> None:
    with listening(answer) as url:
        message = why(url)
    assert f"supervisord at {url}" in message
    assert words in message
    assert "serverurl" not in message
    assert phrase("not a supervisord", "client/supervisord.py") not in message


@pytest.mark.parametrize("name", ["a\x1bb", "\x00", "\udce9t\udce9"])
def test_a_name_with_invalid_characters_is_rejected_before_connecting(name: str) -> None:
    server = Server("unix:///nobody.sock", None, None, "some.conf")
    with pytest.raises(CommandError, match=r"control character or invalid Unicode\. Hint: remove"):
        AgentClient(server, print).why(name)


# --- the commands --------------------------------------------------------------------------


@pytest.mark.slow
@pytest.mark.parametrize(
    "command",
    [
        ["status"],
        ["fence", "beta"],
        ["unfence", "beta"],
        ["absent", "beta"],
        ["start", "web"],
        ["stop", "web:db", "--no-wait"],
        ["rules", "show"],
        ["cluster", "shutdown", "--yes"],
    ],
)
@pytest.mark.usefixtures("supervisord_on_path")
def test_every_command_reports_a_missing_supervisord_in_one_line(
    command: list[str], tmp_path: Path
) -> None:
    conf = write(tmp_path, BASE)
    check_one_line(
        run(*command, "-c", conf), 1, "cannot connect to supervisord", f"'supervisord -c {conf}'"
    )
