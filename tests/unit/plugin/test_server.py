"""The tap server, tested over a real unix socket with a loop like supervisord's.

A reader receives each record once and in order, or a report of the lost range. No client can block
the loop, make it spin or exhaust memory, and only the agent may connect.
"""

from __future__ import annotations

import contextlib
import json
import os
import socket
import stat
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from supvisors.plugin.tap.ring import TAP_VERSION
from supvisors.plugin.tap.server import CHUNK_BYTES, CONNECTIONS_MAX, LINE_BYTES_MAX, OUT_BYTES_MAX
from tests.support.messages import assert_mentions
from tests.support.plugin.tapserver import BOOT, SOCKET_BYTES_MAX, Reader, Tap, open_tap, shape

#: Logged when a process other than the agent connects.
ONLY_THE_AGENT = "only the agent"


@pytest.fixture
def tap(tmp_path: Path) -> Iterator[Tap]:
    with open_tap(tmp_path) as tap:
        yield tap


# --- the stream ----------------------------------------------------------------------------


def test_new_reader_gets_the_buffered_records_and_then_live_ones(tap: Tap) -> None:
    tap.append(2)
    peer = tap.stream()
    frames = tap.read_all(peer)
    assert shape(frames) == ["hello", (0, 2, None), 1, 2]
    assert frames[0] == {"type": "hello", "boot": BOOT}
    assert frames[1]["processes"] == tap.source.listed
    tap.append(2)
    assert shape(tap.read_all(peer)) == [3, 4]


def test_first_record_is_sent_immediately_and_the_rest_of_a_burst_is_batched(
    tap: Tap, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("supvisors.plugin.tap.server.SEND_SPACING_S", 3600)
    peer = tap.stream()
    tap.read_all(peer)
    for first in (1, 4):
        for _ in range(3):
            tap.append()
            tap.listener.send_newest()
        assert shape(peer.read()) == [first]
        assert shape(tap.read_all(peer)) == [first + 1, first + 2]


def test_reader_gets_a_snapshot_when_there_are_no_records(tap: Tap) -> None:
    assert shape(tap.read_all(tap.stream())) == ["hello", (0, 0, None)]


@pytest.mark.parametrize(
    ("after", "expected"),
    [
        ([BOOT, 3], [(3, 5, None), 4, 5]),
        ([BOOT, 5], [(5, 5, None)]),
        ([BOOT, 0], [(0, 5, None), 1, 2, 3, 4, 5]),
        (["another boot 123", 3], [(0, 5, None), 1, 2, 3, 4, 5]),
        ([BOOT, 6], [(0, 5, None), 1, 2, 3, 4, 5]),
        ([BOOT, -1], [(0, 5, None), 1, 2, 3, 4, 5]),
        (None, [(0, 5, None), 1, 2, 3, 4, 5]),
    ],
)
def test_reader_resumes_after_a_valid_cursor_and_otherwise_from_the_start(
    tap: Tap, after: object, expected: list[object]
) -> None:
    tap.append(5)
    assert shape(tap.read_all(tap.stream(after))) == ["hello", *expected]


@pytest.mark.parametrize(
    ("after", "snapshot"),
    [
        (None, (0, 25, [1, 15])),
        ([BOOT, 3], (3, 25, [4, 15])),
        ([BOOT, 14], (14, 25, [15, 15])),
        ([BOOT, 15], (15, 25, None)),
    ],
)
def test_snapshot_reports_the_range_of_evicted_records(
    tmp_path: Path, after: object, snapshot: object
) -> None:
    with open_tap(tmp_path, capacity=10) as tap:
        tap.append(25)
        frames = tap.read_all(tap.stream(after))
        assert shape(frames) == ["hello", snapshot, *range(16, 26)]


def test_two_readers_do_not_disturb_each_other(tap: Tap) -> None:
    tap.append(3)
    first = tap.stream([BOOT, 2])
    second = tap.stream()
    assert shape(tap.read_all(first)) == ["hello", (2, 3, None), 3]
    assert shape(tap.read_all(second)) == ["hello", (0, 3, None), 1, 2, 3]


def test_slow_reader_gets_a_new_snapshot_when_the_ring_overflows(tmp_path: Path) -> None:
    with open_tap(tmp_path, capacity=20) as tap:
        peer = tap.stream()
        reader = Reader()
        tap.loop.until_idle()
        for _ in range(100):  # 4 MB, of which the ring holds 0.4 MB
            tap.append(2, fill="x" * 20_000)
            tap.loop.until_idle()
        reader.take(tap.read_all(peer))
        tap.append(1)
        reader.take(tap.read_all(peer))
        assert reader.lost, "the socket holds less than was sent"
        assert sorted(reader.received + reader.lost) == list(range(1, 202))
        assert reader.received[-20:] == list(range(182, 202))


def test_memory_is_bounded_while_the_reader_is_frozen(tmp_path: Path) -> None:
    with open_tap(tmp_path, capacity=20) as tap:
        peer = tap.stream()
        for _ in range(1000):  # 20 MB
            tap.append(1, fill="x" * 20_000)
            tap.loop.run_once()
        tap.loop.until_idle()
        kept = 0
        frames = list[dict[str, Any]]()
        while not any(frame["type"] == "snapshot" and frame["lost"] for frame in frames):
            frames = peer.read(65536)
            kept = peer.bytes_read
            tap.loop.run_once()
        assert kept < SOCKET_BYTES_MAX + 2 * CHUNK_BYTES


def test_a_blocked_reader_does_not_make_the_loop_spin(tap: Tap) -> None:
    tap.stream()
    tap.append(500, fill="x" * 20_000)
    tap.loop.until_idle()
    began = time.monotonic()
    assert tap.loop.run_once(0.1) == 0
    assert time.monotonic() - began >= 0.09


@pytest.mark.slow
@settings(max_examples=60, deadline=None)
@given(
    capacity=st.integers(1, 30),
    steps=st.lists(
        st.one_of(
            st.tuples(st.just("append"), st.integers(1, 40)),
            st.tuples(st.just("read"), st.integers(1, 300_000)),
            st.tuples(st.just("turn"), st.integers(1, 3)),
            st.tuples(st.just("reconnect"), st.just(0)),
        ),
        max_size=25,
    ),
)
def test_every_record_is_received_once_or_reported_as_lost(
    capacity: int, steps: list[tuple[str, int]]
) -> None:
    with tempfile.TemporaryDirectory() as directory, open_tap(Path(directory), capacity) as tap:
        reader = Reader()
        peer = tap.stream()
        for step, size in steps:
            match step:
                case "append":
                    tap.append(size, fill="x" * 5000)
                case "read":
                    reader.take(peer.read(size))
                case "turn":
                    for _ in range(size):
                        tap.loop.run_once()
                case "reconnect":
                    peer.close()
                    peer = tap.stream(reader.cursor)
        reader.take(tap.read_all(peer))
        assert reader.stands_at == tap.source.ring.last
        assert sorted(reader.received + reader.lost) == list(range(1, tap.source.ring.last + 1))


# --- the commands --------------------------------------------------------------------------


def test_command_connection_carries_lines_in_both_directions(tap: Tap) -> None:
    peer = tap.commands()
    peer.send_frames({"type": "beat"}, {"do": "stop", "id": 1})
    tap.loop.until(lambda: len(tap.received) == 2)
    commands, line = tap.received[1]
    assert line == {"do": "stop", "id": 1}
    assert commands.send({"type": "done", "id": 1})
    assert tap.read_all(peer) == [{"type": "done", "id": 1}]


def test_line_received_in_fragments_is_reassembled(tap: Tap) -> None:
    peer = tap.commands()
    for byte in json.dumps({"type": "beat", "text": "é"}).encode() + b"\n":
        assert tap.received == []
        peer.send(bytes([byte]))
        tap.loop.until_idle()
    assert [line for _, line in tap.received] == [{"type": "beat", "text": "é"}]


def test_lines_received_together_with_the_opening_line_are_handled(tap: Tap) -> None:
    peer = tap.connect()
    opening = json.dumps({"open": "commands", "v": TAP_VERSION}).encode()
    peer.send(opening + b'\n{"n": 1}\n{"n"')
    tap.loop.until(lambda: len(tap.received) == 1)
    peer.send(b": 2}\n")
    tap.loop.until(lambda: len(tap.received) == 2)
    assert [line for _, line in tap.received] == [{"n": 1}, {"n": 2}]


@pytest.mark.slow
def test_line_larger_than_the_socket_buffer_is_sent_completely(tap: Tap) -> None:
    peer = tap.commands()
    text = "x" * (6 * 1024 * 1024)
    assert tap.listener.commands is not None
    assert tap.listener.commands.send({"text": text})
    assert tap.read_all(peer) == [{"text": text}]


def test_memory_is_bounded_while_the_agent_does_not_read_its_commands(tap: Tap) -> None:
    peer = tap.commands()
    commands = tap.listener.commands
    sent = 0
    assert commands is not None
    while commands.send({"type": "call", "fill": "x" * 10_000}):
        sent += 1
        assert sent * 10_000 < OUT_BYTES_MAX + SOCKET_BYTES_MAX
    assert len(tap.read_all(peer)) == sent, "what was accepted arrives"
    assert commands.send({"type": "call"}), "and then there is room again"


def test_a_second_connection_replaces_the_first(tap: Tap) -> None:
    first = tap.commands()
    second = tap.commands()
    tap.loop.until(lambda: tap.is_ended(first))
    assert tap.listener.commands is not None
    assert tap.listener.commands.send({"n": 1})
    assert tap.read_all(second) == [{"n": 1}]


def test_send_fails_after_the_agent_disconnects(tap: Tap) -> None:
    peer = tap.commands()
    commands = tap.listener.commands
    assert commands is not None
    peer.close()
    tap.loop.until(lambda: tap.listener.commands is None)
    assert not commands.send({"n": 1})


def test_last_commands_of_a_dead_agent_are_read_although_a_response_fails(tap: Tap) -> None:
    peer = tap.commands()
    peer.send_frames({"do": "stop"})
    peer.close()
    assert tap.listener.commands is not None
    tap.listener.commands.send({"type": "done"})
    tap.loop.until(lambda: tap.listener.commands is None)
    assert [line for _, line in tap.received] == [{"do": "stop"}]


def test_command_is_received_while_the_stream_is_blocked(tap: Tap) -> None:
    tap.stream()
    tap.append(500, fill="x" * 20_000)
    tap.loop.until_idle()
    peer = tap.commands()
    peer.send_frames({"do": "stop"})
    tap.loop.until(lambda: bool(tap.received))


# --- what the other end does wrong ---------------------------------------------------------


@pytest.mark.parametrize(
    "garbage",
    [
        b"no JSON\n",
        b"\xff\xfe\n",
        b"\n",
        b"[]\n",
        b"null\n",
        b"1\n",
        b'"text"\n',
        b"[" * 100_000 + b"\n",
        b'{"open": "stream", "v": 1, "after": 7}\n',
        b'{"open": "stream", "v": 1, "after": ["' + BOOT.encode() + b'", "x"]}\n',
    ],
)
@pytest.mark.parametrize("opened", [False, True])
def test_invalid_line_closes_only_its_own_connection(
    tap: Tap, garbage: bytes, opened: bool
) -> None:
    if opened and b"open" in garbage:
        garbage = b"{} {}\n"
    others = tap.stream()
    peer = tap.commands() if opened else tap.connect()
    peer.send(garbage)
    tap.loop.until(lambda: tap.is_ended(peer))
    assert tap.received == []
    tap.append(1)
    assert shape(tap.read_all(others))[-1] == 1


def test_invalid_line_after_the_opening_line_closes_the_connection(tap: Tap) -> None:
    peer = tap.connect()
    opening = json.dumps({"open": "commands", "v": TAP_VERSION}).encode()
    peer.send(opening + b"\nno JSON\n")
    tap.loop.until(lambda: tap.is_ended(peer))
    assert tap.listener.commands is None


def test_oversized_line_closes_the_connection(tap: Tap) -> None:
    peer = tap.commands()
    chunk = b"x" * CHUNK_BYTES
    sent = 0
    while not tap.is_ended(peer):
        with contextlib.suppress(BrokenPipeError):
            sent += peer.send(chunk)
        assert sent <= LINE_BYTES_MAX + SOCKET_BYTES_MAX
        tap.loop.run_once()
    assert sent >= LINE_BYTES_MAX


@pytest.mark.parametrize("version", [0, TAP_VERSION + 1, "1", None])
def test_client_with_another_tap_version_is_disconnected(tap: Tap, version: object) -> None:
    peer = tap.connect()
    peer.send_frames({"open": "stream", "v": version, "after": None})
    tap.loop.until(lambda: tap.is_ended(peer))
    assert peer.bytes_read == 0


def test_disconnected_client_is_removed_from_the_socket_map(tap: Tap) -> None:
    for peer in [tap.connect(), tap.stream(), tap.commands()]:
        peer.close()
    tap.append(500, fill="x" * 20_000)
    tap.loop.until(lambda: len(tap.loop.socket_map) == 1)
    tap.loop.until_idle()


def test_a_blocked_reader_that_hangs_up_is_forgotten(tap: Tap) -> None:
    peer = tap.stream()
    tap.append(500, fill="x" * 20_000)
    tap.loop.until_idle()
    peer.close()
    tap.loop.until(lambda: len(tap.loop.socket_map) == 1)


CONNECT = """
import socket, sys
sock = socket.socket(socket.AF_UNIX)
sock.connect(sys.argv[1])
sys.exit(len(sock.recv(1)))
"""


def test_process_other_than_the_agent_is_rejected(tap: Tap) -> None:
    command = [sys.executable, "-S", "-c", CONNECT, tap.path]
    with subprocess.Popen(command) as stranger:
        tap.loop.until(lambda: stranger.poll() is not None)
    assert stranger.returncode == 0, "it reads the end of the connection"
    assert tap.listener.refused_connections == 1
    logged = tap.loop.logger.getvalue().decode()
    assert_mentions(logged, "refused", f"process {stranger.pid}:", ONLY_THE_AGENT)


def test_more_connections_than_an_agent_needs_are_refused(tap: Tap) -> None:
    peers = [tap.stream() for _ in range(CONNECTIONS_MAX)]
    for peer in peers:
        assert shape(tap.read_all(peer)) == ["hello", (0, 0, None)]
    one_more = tap.connect()
    tap.loop.until(lambda: tap.is_ended(one_more))
    assert ONLY_THE_AGENT not in tap.loop.logger.getvalue().decode()
    peers[0].close()
    tap.loop.until(lambda: len(tap.loop.socket_map) == CONNECTIONS_MAX)
    assert shape(tap.read_all(tap.stream())) == ["hello", (0, 0, None)]


# --- our own mistakes ----------------------------------------------------------------------


def test_error_while_writing_closes_the_connection_and_the_loop_continues(tap: Tap) -> None:
    tap.source.listed = [{"name": object()}]  # which JSON does not have
    peer = tap.stream()
    tap.loop.until(lambda: tap.is_ended(peer))
    tap.loop.until_idle()
    assert sum(tap.guard.failures.values()) == 1


def test_error_in_a_line_handler_closes_the_connection(tmp_path: Path) -> None:
    """The agent then knows that no result comes, rather than waiting for it for ever."""
    with open_tap(tmp_path) as tap:
        peer = tap.commands()
        tap.received = ()  # type: ignore[assignment]  # which has no `append`
        peer.send_frames({"do": "stop", "id": 1})
        tap.loop.until(lambda: tap.is_ended(peer))
        assert sum(tap.guard.failures.values()) == 1


# --- begin and end -------------------------------------------------------------------------


def test_socket_is_accessible_only_to_its_owner(tap: Tap) -> None:
    directory = os.path.dirname(tap.path)
    assert stat.S_IMODE(os.stat(directory).st_mode) == 0o700
    assert stat.S_IMODE(os.stat(tap.path).st_mode) == 0o600
    assert os.stat(tap.path).st_uid == os.getuid()


def test_a_reload_opens_the_socket_again(tmp_path: Path) -> None:
    with open_tap(tmp_path) as before:
        before.listener.close()
        with open_tap(tmp_path) as after:
            assert shape(after.read_all(after.stream())) == ["hello", (0, 0, None)]


def test_a_socket_that_a_crash_left_is_replaced(tmp_path: Path) -> None:
    (tmp_path / "run").mkdir()
    with contextlib.closing(socket.socket(socket.AF_UNIX)) as left:
        left.bind(str(tmp_path / "run" / "tap.sock"))
    with open_tap(tmp_path) as tap:
        assert shape(tap.read_all(tap.stream())) == ["hello", (0, 0, None)]


def test_failed_bind_raises_and_leaks_no_descriptor(tmp_path: Path) -> None:
    (tmp_path / "run").mkdir()
    (tmp_path / "run" / "tap.sock").mkdir()
    before = len(os.listdir("/proc/self/fd"))
    with pytest.raises(OSError, match=r"tap\.sock"), open_tap(tmp_path):
        pass
    assert len(os.listdir("/proc/self/fd")) == before


def test_close_releases_everything_and_is_idempotent(tap: Tap) -> None:
    peers = [tap.stream(), tap.commands(), tap.connect()]
    tap.loop.until(lambda: len(tap.loop.socket_map) == 4)
    tap.listener.close()
    tap.listener.close()
    assert tap.closed == 1
    assert tap.loop.socket_map == {}
    assert not os.path.exists(tap.path)
    assert all(tap.is_ended(peer) for peer in peers)
    assert tap.listener.commands is None
    assert not tap.listener.readable()
    tap.listener.handle_read_event()  # supervisord may still call it in the turn that closed it
    assert tap.guard.failures == {}
