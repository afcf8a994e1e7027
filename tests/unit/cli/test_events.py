"""`supvisors events` against a real publisher."""

from __future__ import annotations

import json
import os
import pty
import select
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict
from pathlib import Path
from typing import Any

import pytest

from supvisors.cli.remote.reachability import HINT_DELAY_S
from supvisors.domain.model import Body, ProcessEvent, ProcessFacts
from supvisors.publisher import HOST, port
from supvisors.publisher.request_queue import PendingRequest
from supvisors.wire import HEADERS, body_as_dict
from supvisors.wire.requests import TOPICS, SnapshotRequest
from tests.support.cli.harness import (
    BASE,
    TIMEOUT_S,
    check_one_line,
    run,
    start,
    wait_until_full,
    write,
)
from tests.support.client.agent_publisher import AgentPublisher
from tests.support.client.harness import BODIES
from tests.support.ports import free_port
from tests.support.publisher.harness import PublisherHarness, publisher_harness

pytestmark = pytest.mark.slow  # each test runs the command


class Publisher(AgentPublisher):
    """Numbers the events that it publishes, and exposes the state of its client."""

    def start(self) -> None:
        super().start()
        self.has_sent_snapshot = threading.Event()
        send = self._events._publisher._send_snapshot

        def send_snapshot(pending: PendingRequest, request: SnapshotRequest) -> None:
            send(pending, request)
            self.has_sent_snapshot.set()

        self._events._publisher._send_snapshot = send_snapshot  # type: ignore[method-assign]

    def emit(self, body: Body) -> None:
        is_event = isinstance(body, ProcessEvent)
        self._number += is_event
        self.publish(body, ("alpha", "b1", self._number) if is_event else None)

    def send(self, *frames: bytes) -> None:
        self._call(lambda: self._events._publisher.ports[0].send(frames))

    def topics(self) -> set[str]:
        """Return the headers to which a client has subscribed."""
        return {each for each in HEADERS if self._events._publisher.ports[0].wants(TOPICS[each])}


@pytest.fixture
def publisher(tmp_path: Path) -> Iterator[Publisher]:
    publisher = Publisher(free_port(), tmp_path)
    yield publisher
    publisher.stop()


@contextmanager
def listening(
    publisher: Publisher, *args: str, stdout: int | None = None
) -> Iterator[subprocess.Popen[Any]]:
    """Run `supvisors events` and wait until it has subscribed. Kill it afterwards if necessary."""
    port = ["--port", str(publisher.port)] if "-c" not in args else []
    process = start("events", *args, *port, stdout=subprocess.PIPE if stdout is None else stdout)
    try:
        assert publisher.has_sent_snapshot.wait(TIMEOUT_S)
        yield process
    finally:
        if process.poll() is None:
            process.kill()
        process.communicate(timeout=TIMEOUT_S)


def wait_for_exit(process: subprocess.Popen[Any]) -> tuple[list[str], str]:
    """Wait for the command to exit successfully, and return its output lines and stderr."""
    stdout, stderr = process.communicate(timeout=TIMEOUT_S)
    assert process.returncode == 0, stderr
    return stdout.splitlines(), stderr


def publish_all(publisher: Publisher) -> None:
    for body in BODIES.values():
        publisher.emit(body)


def test_json_output_has_one_object_per_line(publisher: Publisher) -> None:
    with listening(publisher, "--json", "--count", "7") as process:
        publish_all(publisher)
        lines, stderr = wait_for_exit(process)
    facts = asdict(ProcessFacts())
    details: dict[str, dict[str, object]] = {
        "event": {"source": ["alpha", "b1", 1], "facts": facts},
        "process": {"facts": facts},
    }
    now_ms = pytest.approx(time.time() * 1000, abs=TIMEOUT_S * 1000)
    assert [json.loads(line) for line in lines] == [
        {"header": header, "body": body_as_dict(body), "t": now_ms, **details.get(header, {})}
        for header, body in BODIES.items()
    ]
    assert [list(json.loads(line)["body"]) for line in lines] == [
        list(body_as_dict(body)) for body in BODIES.values()
    ]
    assert stderr == ""


def test_each_line_is_flushed_immediately(publisher: Publisher) -> None:
    with listening(publisher, "--json") as process:
        assert process.stdout is not None
        for header, body in BODIES.items():
            publisher.emit(body)
            assert json.loads(process.stdout.readline())["header"] == header


def test_json_is_utf_8_in_every_locale(publisher: Publisher, monkeypatch: Any) -> None:
    monkeypatch.setenv("PYTHONIOENCODING", "ascii")
    with listening(publisher, "process", "--json", "--count", "1") as process:
        publisher.emit(BODIES["process"])
        stdout, _ = process.communicate(timeout=TIMEOUT_S)
    assert "bêta" in stdout


def test_text_output_escapes_characters_that_the_locale_cannot_encode(
    publisher: Publisher, monkeypatch: Any
) -> None:
    monkeypatch.setenv("PYTHONIOENCODING", "ascii")
    with listening(publisher, "process", "--count", "1") as process:
        publisher.emit(BODIES["process"])
        lines, _ = wait_for_exit(process)
    assert lines[0].endswith(r"RUNNING   on alpha, b\xeata")


def test_text_output_has_one_readable_line_per_event(publisher: Publisher) -> None:
    with listening(publisher, "--count", "7") as process:
        publish_all(publisher)
        lines, _ = wait_for_exit(process)
    assert [line.split()[1] for line in lines] == list(HEADERS)
    assert [line.partition(" ")[2] for line in lines[-3:]] == [
        " event        web:nginx                 RUNNING   on alpha, pid 42",
        " health       web:nginx                 LATE      on alpha: connection refused",
        " alarm        web                       DOWN",
    ]
    assert not any("\x1b" in line for line in lines)


def test_output_to_a_terminal_is_coloured(publisher: Publisher, monkeypatch: Any) -> None:
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.delenv("NO_COLOR", raising=False)
    ours, theirs = pty.openpty()
    try:
        with listening(publisher, "event", "--count", "1", stdout=theirs) as process:
            publisher.emit(BODIES["event"])
            ended_at = time.monotonic() + TIMEOUT_S
            shown = b""
            while b"pid 42" not in shown and time.monotonic() < ended_at:
                shown += os.read(ours, 4096)
            assert process.wait(TIMEOUT_S) == 0
    finally:
        os.close(ours)
        os.close(theirs)
    assert b"\x1b[32mRUNNING" in shown


@pytest.mark.parametrize("header", HEADERS)
def test_only_the_requested_header_is_subscribed_and_shown(
    publisher: Publisher, header: str
) -> None:
    process = start("events", header, "--json", "--count", "1", "--port", str(publisher.port))
    try:
        assert publisher.has_sent_snapshot.wait(TIMEOUT_S)
        assert publisher.topics() == {header}
        publish_all(publisher)
        lines, stderr = wait_for_exit(process)
    finally:
        process.kill()
        process.communicate(timeout=TIMEOUT_S)
    assert [json.loads(line)["header"] for line in lines] == [header]
    assert stderr == ""


def test_several_headers_can_be_requested(publisher: Publisher) -> None:
    wanted = ["process", "event"]
    with listening(publisher, *wanted, "--json", "--count", "2") as process:
        publish_all(publisher)
        lines, _ = wait_for_exit(process)
    assert [json.loads(line)["header"] for line in lines] == wanted


def test_malformed_messages_are_counted_and_reported(publisher: Publisher) -> None:
    with listening(publisher, "--json", "--count", "1") as process:
        publisher.send(TOPICS["event"], b"{")
        publisher.send(TOPICS["event"], b"{}", b"third")
        publisher.emit(BODIES["event"])
        lines, stderr = wait_for_exit(process)
    assert len(lines) == 1
    assert "malformed messages were skipped (2 so far)" in stderr


def test_exits_after_the_time_given_by_seconds(publisher: Publisher) -> None:
    began = time.monotonic()
    done = run("events", "--port", str(publisher.port), "--seconds", "0.5")
    assert (done.returncode, done.stdout) == (0, "")
    assert time.monotonic() - began >= 0.5


@pytest.mark.parametrize("seconds", ["inf", "1e300"])
def test_extreme_values_of_seconds_are_accepted(publisher: Publisher, seconds: str) -> None:
    with listening(publisher, "--seconds", seconds, "--count", "1") as process:
        publisher.emit(BODIES["event"])
        assert len(wait_for_exit(process)[0]) == 1


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_an_interrupt_signal_exits_with_status_0(
    publisher: Publisher, number: signal.Signals
) -> None:
    with listening(publisher) as process:
        process.send_signal(number)
        assert wait_for_exit(process) == ([], "")


@pytest.fixture
def ignored_ctrl_c() -> Iterator[None]:
    """Ignore SIGINT. Children inherit this, like the background jobs of a shell."""
    before = signal.signal(signal.SIGINT, signal.SIG_IGN)
    yield
    signal.signal(signal.SIGINT, before)


@pytest.mark.usefixtures("ignored_ctrl_c")
def test_ctrl_c_works_when_the_parent_ignores_sigint(publisher: Publisher) -> None:
    with listening(publisher) as process:
        process.send_signal(signal.SIGINT)
        assert wait_for_exit(process) == ([], "")


@pytest.mark.parametrize("form", [["--json"], []])
def test_ctrl_c_exits_while_blocked_on_a_full_output_pipe(
    publisher: Publisher, form: list[str]
) -> None:
    with listening(publisher, *form) as process:
        assert process.stdout is not None
        for _ in range(3000):  # more than a pipe holds, so that it waits in a write
            publisher.emit(BODIES["event"])
        wait_until_full(process.stdout.fileno())
        process.send_signal(signal.SIGINT)
        assert process.wait(TIMEOUT_S) == 0
        assert process.stderr is not None
        assert process.stderr.read() == ""


@pytest.mark.parametrize("form", [["--json"], []])
def test_exits_quietly_when_the_output_pipe_is_closed_while_idle(
    publisher: Publisher, form: list[str]
) -> None:
    """Nothing is written after the pipe is closed, so the command must poll the pipe itself."""
    with listening(publisher, *form) as process:
        assert process.stdout is not None
        publisher.emit(BODIES["event"])
        assert process.stdout.readline()
        process.stdout.close()
        assert process.wait(TIMEOUT_S) == 0
        assert process.stderr is not None
        assert process.stderr.read() == ""


@pytest.mark.parametrize("form", [["--json"], []])
def test_exits_quietly_when_the_output_pipe_is_closed_during_a_write(
    publisher: Publisher, form: list[str]
) -> None:
    with listening(publisher, *form) as process:
        assert process.stdout is not None
        for _ in range(3000):  # more than a pipe holds, so that it waits in a write
            publisher.emit(BODIES["event"])
        wait_until_full(process.stdout.fileno())
        process.stdout.close()
        assert process.wait(TIMEOUT_S) == 0
        assert process.stderr is not None
        assert process.stderr.read() == ""


def test_the_port_comes_from_the_configuration(publisher: Publisher, tmp_path: Path) -> None:
    conf = write(tmp_path, f"{BASE}[include]\nfiles = *.inc\n")
    write(tmp_path, f"[supvisors]\nevent_port = {publisher.port}\naddress_list = x\n", "a.inc")
    with listening(publisher, "-c", str(conf), "--count", "1") as process:
        publisher.emit(BODIES["event"])
        assert len(wait_for_exit(process)[0]) == 1


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("[supvisors]\nevent_port = x\n", ["event_port = 'x': not a whole number", "Use a port"]),
        ("[supvisors]\nevent_port = %(x)s\n", ["event_port = '%(x)s'", "Use a port"]),
        ("nonsense\n", ["supervisord.conf:1: the line 'nonsense'"]),
    ],
)
def test_a_configuration_without_a_usable_port_gives_a_one_line_error(
    text: str, words: list[str], tmp_path: Path
) -> None:
    check_one_line(run("events", "-c", write(tmp_path, text)), 1, *words)


def test_the_port_option_overrides_the_configuration(publisher: Publisher, tmp_path: Path) -> None:
    conf = write(tmp_path, f"{BASE}[supvisors]\nevent_port = none\n")
    process = start("events", "-c", conf, "--port", str(publisher.port), "--count", "1")
    try:
        assert publisher.has_sent_snapshot.wait(TIMEOUT_S)
        publisher.emit(BODIES["event"])
        assert len(wait_for_exit(process)[0]) == 1
    finally:
        process.kill()
        process.communicate(timeout=TIMEOUT_S)


def test_warns_and_uses_the_default_port_when_the_configuration_is_unreadable(
    tmp_path: Path,
) -> None:
    write(tmp_path, "nonsense\n")
    done = run("events", "--seconds", "0", cwd=tmp_path)
    assert "supervisord.conf:1: the line 'nonsense'" in done.stderr
    assert "Listening on the default port, 65002." in done.stderr


@pytest.mark.parametrize("seconds", ["0", str(HINT_DELAY_S + 0.2)])
def test_fails_when_nothing_listens_on_the_port(seconds: str) -> None:
    with socket.socket() as sock:
        sock.bind(("127.0.0.1", 0))
        port = sock.getsockname()[1]
        done = run("events", "--port", str(port), "--seconds", seconds)
    check_one_line(done, 1, f"nothing is listening on 127.0.0.1:{port}. Hint: check that the agent")


def test_prints_a_notice_when_connected_but_no_event_arrives(publisher: Publisher) -> None:
    with listening(publisher) as process:
        assert process.stderr is not None
        stderr = process.stderr.readline()
        process.send_signal(signal.SIGINT)
        assert wait_for_exit(process) == ([], "")
    assert stderr == (
        f"supvisors: connected to 127.0.0.1:{publisher.port}; no matching event has arrived yet\n"
    )


def disconnect_after_subscribing(harness: PublisherHarness) -> None:
    """Disconnect the surplus client only after it has subscribed, as the CURVE port may do."""
    for client in list(harness.port._connections.values())[3:]:
        if client.fd in harness.port._registrations._topics:
            harness.port._disconnect(client)
    harness.run_once()


def disconnect_before_subscribing(harness: PublisherHarness, proxy: socket.socket) -> None:
    """Forward a pending connection to the publisher, which closes it before the client sends."""
    if select.select([proxy], [], [], 0)[0]:
        with (
            proxy.accept()[0] as here,
            socket.create_connection((HOST, harness.port_number)) as there,
        ):
            harness.until(lambda: select.select([there], [], [], 0)[0])
            while stderr_text := there.recv(4096):
                with suppress(ConnectionError):  # the command has ended
                    here.sendall(stderr_text)
                harness.until(lambda: select.select([there], [], [], 0)[0])


@pytest.mark.parametrize("is_let_in_first", [True, False])
def test_reports_that_the_publisher_has_too_many_connections(
    monkeypatch: pytest.MonkeyPatch, is_let_in_first: bool
) -> None:
    """This user holds all connection slots, so their newest connection gets no snapshot."""
    if not is_let_in_first:  # otherwise the command and its diagnosis would compete for one slot
        monkeypatch.setattr(port, "CONNECTIONS_MAX", 3)
    monkeypatch.setattr("supvisors.publisher.publisher.Publisher._send_snapshot", lambda *_: None)
    with publisher_harness() as harness, socket.create_server((HOST, 0)) as proxy:
        for _ in range(3):
            harness.client(b"event")
        harness.until(lambda: len(harness.port._connections) == 3)
        number = harness.port_number if is_let_in_first else proxy.getsockname()[1]
        process = start("events", "--port", str(number), "--seconds", str(HINT_DELAY_S + 2))
        while process.poll() is None:
            if is_let_in_first:
                disconnect_after_subscribing(harness)
            else:
                disconnect_before_subscribing(harness, proxy)
            time.sleep(0.05)
        _, stderr_text = process.communicate()
    assert process.returncode == 1, stderr_text
    assert stderr_text.count("\n") == 1
    assert f"127.0.0.1:{number} " in stderr_text
    assert "too many" in stderr_text


def test_recovers_an_event_that_a_restarted_publisher_sent_before_the_reconnection(
    publisher: Publisher,
) -> None:
    with listening(publisher, "--json", "--count", "2") as process:
        publisher.emit(BODIES["event"])
        assert process.stdout is not None
        assert process.stdout.readline()
        process.send_signal(signal.SIGSTOP)
        publisher.stop()
        publisher.start()
        publisher.emit(BODIES["event"])
        process.send_signal(signal.SIGCONT)
        assert len(wait_for_exit(process)[0]) == 1


def test_recovers_an_event_after_the_publisher_has_closed_the_connection(
    publisher: Publisher,
) -> None:
    (served,) = publisher._events._publisher.ports
    assert isinstance(served, port.Port)
    with listening(publisher, "--json", "--count", "2") as process:
        publisher.emit(BODIES["event"])
        assert process.stdout is not None
        assert process.stdout.readline()
        process.send_signal(signal.SIGSTOP)
        publisher._call(lambda: served._disconnect(next(iter(served._connections.values()))))
        publisher.emit(BODIES["event"])
        process.send_signal(signal.SIGCONT)
        assert len(wait_for_exit(process)[0]) == 1


def test_writes_to_a_socket_that_is_shut_down_for_reading(publisher: Publisher) -> None:
    """systemd connects the output of a service to journald in this way."""
    ours, theirs = socket.socketpair()
    theirs.shutdown(socket.SHUT_RD)
    ours.settimeout(TIMEOUT_S)
    with ours, theirs, listening(publisher, "--json", stdout=theirs.fileno()):
        publisher.emit(BODIES["event"])
        assert b"nginx" in ours.recv(4096)


def test_the_host_option_selects_the_host_to_connect_to(publisher: Publisher) -> None:
    there = ("--port", str(publisher.port), "--seconds", "0")
    done = run("events", "--connect", "localhost", *there)
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")
    check_one_line(
        run("events", "--connect", "::1", *there), 1, f"[::1]:{publisher.port}. Hint: check"
    )


def test_an_invalid_host_name_gives_a_one_line_error() -> None:
    check_one_line(
        run("events", "--connect", "a b", "--port", "1"), 1, "a b:1", "correct --connect"
    )
