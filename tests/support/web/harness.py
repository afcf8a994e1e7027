"""A real host with an HTTP server, and HTTP clients that do not use our client library."""

from __future__ import annotations

import http.client
import json
import os
import socket
import ssl
import subprocess
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from xmlrpc.client import Fault

from prometheus_client.parser import text_string_to_metric_families

from supvisors.api.roles import Role
from supvisors.storage.tokens import TokenStore, new_token
from tests.support.live.harness import TIMEOUT_S, LiveHost, wait_for
from tests.support.ports import free_port
from tests.support.runner.requirements import find_program

HTTP_PROGRAM = "supvisors_http"
#: `stopsignal`: a SIGTERM that comes before a program is executed would be lost.
PROGRAMS = """
[program:camera]
command = sh -c 'echo hello; exec sleep 1000'
startsecs = 0
stopsignal = KILL

[program:radio]
command = sleep 1000
startsecs = 0
autostart = false
stopsignal = KILL

[program:crash]
command = sh -c 'exit 3'
startsecs = 1000
startretries = 0
autostart = false
"""


@dataclass(frozen=True)
class Response:
    """The status, headers and body of an HTTP response."""

    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def json(self) -> Any:
        return json.loads(self.body)

    def assert_error(self, status: int, *fragments: str) -> None:
        """Assert that this is an RFC 9457 error with this status and these texts in `detail`."""
        assert self.status == status, self.body
        assert self.headers["content-type"] == "application/problem+json"
        assert self.json["status"] == status
        assert self.json["type"] == f"/errors/{self.json['fault']}"
        for fragment in fragments:
            assert fragment in self.json["detail"], self.body


@dataclass(frozen=True)
class Caller:
    """An HTTP client. Paths without a leading slash are relative to /api/v1/."""

    port: int
    token: str | None = None
    tls: ssl.SSLContext | None = None
    source: str = "127.0.0.1"

    @property
    def url(self) -> str:
        return f"http{'s' if self.tls else ''}://127.0.0.1:{self.port}"

    @contextmanager
    def open(
        self, method: str, path: str, body: bytes | None, headers: Mapping[str, str]
    ) -> Iterator[http.client.HTTPResponse]:
        options: dict[str, Any] = {"timeout": TIMEOUT_S, "source_address": (self.source, 0)}
        connection = http.client.HTTPConnection("127.0.0.1", self.port, **options)
        if self.tls is not None:
            connection = http.client.HTTPSConnection(
                "127.0.0.1", self.port, context=self.tls, **options
            )
        sent = {name.replace("_", "-"): value for name, value in headers.items()}
        sent |= {"Authorization": f"Bearer {self.token}"} if self.token is not None else {}
        with closing(connection):
            connection.request(method, path if path[0] == "/" else f"/api/v1/{path}", body, sent)
            with connection.getresponse() as response:
                yield response

    def call(
        self, method: str, path: str, body: bytes | None = None, /, **headers: str
    ) -> Response:
        with self.open(method, path, body, headers) as response:
            is_endless = response.headers["x-accel-buffering"] is not None
            data = response.readline() if is_endless else response.read()
            return Response(response.status, response.headers, data)

    def get(self, path: str, /, **headers: str) -> Response:
        return self.call("GET", path, **headers)

    def post(self, path: str, body: object = None, /, **headers: str) -> Response:
        data = body if isinstance(body, bytes) else json.dumps(body or {}).encode()
        return self.call("POST", path, data, Content_Type="application/json", **headers)

    @contextmanager
    def stream(self, path: str = "events", /, **headers: str) -> Iterator[Iterator[Any]]:
        with self.open(
            "GET", path, None, {"Accept": "application/x-ndjson", **headers}
        ) as response:
            assert response.status == 200, response.read()
            yield map(json.loads, response)

    def status_of(self, path: str) -> int:
        """Return the status code of a GET request, or 0 if the connection fails."""
        with suppress(OSError, http.client.HTTPException):
            return self.get(path).status
        return 0

    def wait_ready(self) -> None:
        wait_for(lambda: self.status_of("/readyz") == 200, "the HTTP server is ready", every_s=0.05)

    def metric(self, name: str, **labels: str) -> float | None:
        families = text_string_to_metric_families(self.get("/metrics").body.decode())
        samples = (sample for family in families for sample in family.samples)
        wanted = (f"supvisors_{name}", labels)
        return next((s.value for s in samples if (s.name, s.labels) == wanted), None)

    def connect(self) -> socket.socket:
        return socket.create_connection(("127.0.0.1", self.port), TIMEOUT_S)


class Host:
    """A live host that runs the HTTP server."""

    def __init__(self, supervisord: LiveHost) -> None:
        self.supervisord = supervisord
        self.port = free_port()
        self.anonymous = Caller(self.port)
        self.tokens = TokenStore(str(supervisord.directory / "state"))
        self.alice = self.caller("alice", Role.OPERATE)

    def caller(self, name: str, role: Role, expires_s: int = 0) -> Caller:
        """Create a token with this role, and return a client that uses it."""
        token, record = new_token(name, role, expires_s)
        self.tokens.add(record)
        return replace(self.anonymous, token=token)

    def write(self, sections: str = PROGRAMS, options: str = "") -> None:
        self.supervisord.write(
            sections,
            f"address_list = alpha\nevent_port = {self.supervisord.event_port}\n"
            f"state_dir = %(here)s/state\nhttp_port = {self.port}\n"
            f"http_anonymous = watch\n{options}",
        )

    def start(self) -> None:
        self.supervisord.start()
        self.anonymous.wait_ready()

    def pid(self, program: str = HTTP_PROGRAM) -> int:
        return int(wait_for(lambda: self.supervisord.info(program)["pid"], f"{program} runs"))

    def kill(self, program: str = HTTP_PROGRAM) -> None:
        """Kill the HTTP server or the agent, and wait until both serve requests again."""
        pid = self.pid(program)
        os.kill(pid, 9)
        wait_for(lambda: self.pid(program) != pid)
        self.supervisord.wait_ready()
        self.anonymous.wait_ready()

    def spawn(self, program: str) -> None:
        """Have supervisord start a program, which may end before the call does."""
        try:
            self.supervisord.rpc().supervisor.startProcess(program, False)
        except Fault as fault:
            if "SPAWN_ERROR" not in fault.faultString:
                raise

    def cause_events(self) -> None:
        """Cause four events: STARTING, RUNNING, STOPPING, STOPPED."""
        self.supervisord.rpc().supvisors.start_process("", "radio")
        self.supervisord.rpc().supvisors.stop_process("radio")

    def log(self) -> str:
        return "".join(
            path.read_text() for path in self.supervisord.directory.glob(f"{HTTP_PROGRAM}-stdout*")
        )


@contextmanager
def hosted(directory: Path) -> Iterator[Host]:
    """Yield an unstarted host. Afterwards, check for leftover processes and logged tracebacks."""
    host = Host(LiveHost(directory))
    try:
        yield host
    finally:
        left = host.supervisord.clean()
    assert not left
    for log in (host.log(), host.supervisord.agent_log()):
        assert "Traceback" not in log, log


def until(messages: Iterator[Any], event: str, **keys: object) -> list[Any]:
    """Return the messages up to the first one of type `event` whose data has these values."""
    found = []
    end_s = time.monotonic() + TIMEOUT_S
    for message in messages:
        found.append(message)
        data = message["data"]
        if message["event"] == event and (
            not keys or keys.items() <= data.get("body", data).items()
        ):
            return found
        if time.monotonic() > end_s:
            break
    raise AssertionError(f"no {event} {keys}: {found[-10:]}")


def tool(name: str) -> str:
    """Return the path of a third-party program. The test must declare it with `needs`."""
    found = find_program(name)
    assert found, f"{name} was not found: add @pytest.mark.needs to the test"
    return found


def succeed(*arguments: str | Path, **options: Any) -> str:
    """Run a program that has to succeed; return its output."""
    done = subprocess.run(
        arguments, capture_output=True, text=True, timeout=2 * TIMEOUT_S, check=False, **options
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return str(done.stdout)


@contextmanager
def running(arguments: Sequence[str | Path], output: Path, **variables: str) -> Iterator[int]:
    """Run a program and yield its PID. Afterwards, kill it and its children."""
    with output.open("ab") as out, output.with_suffix(".err").open("ab") as err:
        process = subprocess.Popen(
            arguments, stdout=out, stderr=err, env=os.environ | variables, process_group=0
        )
    try:
        yield process.pid
    finally:
        os.killpg(process.pid, 9)
        process.wait()


def make_certificate(directory: Path, name: str = "server") -> ssl.SSLContext:
    """Write NAME.crt and NAME.key; return the context of a client that trusts them."""
    arguments = (
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=server "
        f"-addext subjectAltName=IP:127.0.0.1,DNS:ops.example.org "
        f"-keyout {name}.key -out {name}.crt"
    )
    succeed(tool("openssl"), *arguments.split(), cwd=directory)
    return ssl.create_default_context(cafile=directory / f"{name}.crt")


class Receiver(ThreadingHTTPServer):
    """An HTTP server that receives the requests of hooks.

    `script` maps each path to the statuses of its next responses, where 0 hangs and 1 responds very
    slowly. `responses` holds raw responses, which are sent first. `posts` records the path, headers
    and body of each request.
    """

    def __init__(self, port: int) -> None:
        super().__init__(("127.0.0.1", port), _Handler)
        self.url = f"http://127.0.0.1:{port}"
        self.script: dict[str, list[int]] = {}
        self.responses: list[bytes] = []
        self.posts: list[tuple[str, Any, bytes]] = []
        self.is_over = threading.Event()

    def bodies(self, path: str) -> list[Any]:
        """Return the decoded JSON bodies of the requests to a path, in order."""
        return [json.loads(body) for each, _, body in list(self.posts) if each == path]

    def wait(self, path: str, count: int = 1) -> list[Any]:
        wait_for(
            lambda: len(self.bodies(path)) >= count, lambda: f"{count} at {path}: {self.posts}"
        )
        return self.bodies(path)


class _Handler(BaseHTTPRequestHandler):
    server: Receiver

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["content-length"]))
        if not body:  # its sender was killed
            return
        status = (self.server.script.get(self.path) or [200]).pop(0)
        self.server.posts.append((self.path, self.headers, body))
        with suppress(OSError):
            if self.server.responses:
                self.wfile.write(self.server.responses.pop(0))
                self.rfile.read()  # the client decides when the connection ends
                return
            while status <= 1 and not self.server.is_over.wait(0.2):
                self.wfile.write(b"H" * status)
            self.send_response(status)
            self.send_header("Location", "/elsewhere")
            self.end_headers()

    def log_message(self, *_: Any) -> None:
        pass


@contextmanager
def receiving(port: int | None = None) -> Iterator[Receiver]:
    with Receiver(port or free_port()) as server:
        threading.Thread(target=server.serve_forever, args=[0.1]).start()
        try:
            yield server
        finally:
            server.is_over.set()
            server.shutdown()
