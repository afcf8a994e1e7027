"""`supvisors debug record` and `supvisors debug replay`: clients receive what was recorded."""

from __future__ import annotations

import asyncio
import json
import logging
import queue
import signal
import socket
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
import zmq

from supvisors.cli.commands.record import record
from supvisors.cli.recording.format import Recorder, RecordingEntry, read
from supvisors.client import Event, Gap, Status, Vanished, connect
from supvisors.client.subscriber import SupvisorsEventInterface
from supvisors.domain.model import ApplicationState, ApplicationStatus, ProcessState, ProcessStatus
from tests.support.cli.harness import BASE, COMMAND, TIMEOUT_S, check_one_line, run, start, write
from tests.support.client.agent_publisher import AgentPublisher
from tests.support.client.fixtures import make_agent
from tests.support.client.harness import BODIES
from tests.support.intruder import between_calls, common_directory, run_as_nobody
from tests.support.ports import free_port

pytestmark = pytest.mark.slow  # each test runs the commands
__all__ = ["make_agent"]

RUNNING = ProcessState.RUNNING
STOPPED = ProcessState.STOPPED
MakeSite = Callable[..., AgentPublisher]


@contextmanager
def running(*args: str | Path) -> Iterator[Any]:
    process = start(*args)
    try:
        yield process
    finally:
        if process.poll() is None:
            process.terminate()  # lets the command clean up
        process.communicate(timeout=TIMEOUT_S)


def wait_for_text(path: Path, text: str) -> None:
    while not path.exists() or text not in path.read_text():
        pass


def test_state_and_changes_are_recorded_until_ctrl_c(make_agent: MakeSite, tmp_path: Path) -> None:
    agent = make_agent()
    file = tmp_path / "day.jsonl"
    agent.publish(BODIES["supvisors"])
    agent.change(RUNNING)
    with running("debug", "record", file, "--port", str(agent.port)) as process:
        wait_for_text(file, "nginx")
        agent.change(STOPPED)
        wait_for_text(file, '"application","body":{"application_name":"web","statecode":0')
        process.send_signal(signal.SIGINT)
        _, stderr = process.communicate(timeout=TIMEOUT_S)
    assert process.returncode == 0
    assert "3 events" in stderr
    with file.open(encoding="utf-8") as stream:
        moments = list(read(stream))
    assert [(m.at_ms > 0, m.item.header) for m in moments] == [
        (False, "supvisors"),
        (False, "application"),
        (False, "process"),
        (True, "event"),
        (True, "process"),
        (True, "application"),
    ]


def test_record_reads_the_port_from_the_configuration_and_never_overwrites(
    make_agent: MakeSite, tmp_path: Path
) -> None:
    agent = make_agent()
    file = tmp_path / "day.jsonl"
    conf = write(tmp_path, f"{BASE}[supvisors]\nevent_port = {agent.port}\n")
    with running("debug", "record", file, "-c", conf, "--count", "1") as process:
        while process.poll() is None:
            agent.change(RUNNING)
    assert process.returncode == 0
    check_one_line(run("debug", "record", file, "-c", conf), 1, str(file), "File exists")


@pytest.mark.needs("root")
def test_cleanup_after_a_failed_recording_does_not_follow_a_swapped_directory() -> None:
    """Another user replaces their directory with a symbolic link to a directory of root."""
    with common_directory() as common:
        vault = common / "vault"
        vault.mkdir()
        (vault / "day.jsonl").write_text("root's")
        run_as_nobody(f"mkdir -m 777 {common}/his")
        his = common / "his"
        was = common / "was"
        in_time = f"test -e {his}/day.jsonl -a ! -e {was}"
        with between_calls(f"{in_time} && mv {his} {was} && ln -s {vault} {his}"):
            record(str(his / "day.jsonl"), port=free_port(), seconds=0.01)
        assert was.exists(), "he was in time"
        assert (vault / "day.jsonl").read_text() == "root's"
        assert list(was.iterdir()) == []


@pytest.fixture
def recording(tmp_path: Path) -> Path:
    """A recording of a process that appears, changes 200 times and is removed."""
    event = BODIES["event"]
    file = tmp_path / "recording.jsonl"
    with file.open("w", encoding="utf-8") as stream:
        recorder = Recorder(stream)
        recorder.write(RecordingEntry(0, Status(BODIES["supvisors"], None, 1)))
        recorder.write(RecordingEntry(0, Status(BODIES["address"], None, 1)))
        for number in range(1, 201):
            at_ms = 5 * number
            state = (RUNNING, STOPPED)[number % 2]
            status = ProcessStatus("web", "nginx", state, True, number)
            recorder.write(RecordingEntry(at_ms, Event(event, ("alpha", "b1", number), None, 1)))  # type: ignore[arg-type]
            recorder.write(RecordingEntry(at_ms, Status(status, None, 1)))
        last = ProcessStatus("web", "nginx", ProcessState.UNKNOWN)
        recorder.write(RecordingEntry(2000, Status(last, None, 1)))
        recorder.write(RecordingEntry(2000, Vanished("web", "nginx")))
        recorder.write(RecordingEntry(2000, Vanished("db", "")))
        recorder.write(RecordingEntry(2000, Gap("event", 1, 2)))
        running_web = ApplicationStatus("web", ApplicationState.RUNNING)
        recorder.write(RecordingEntry(2000, Status(running_web, None, 1)))
    return file


FAULTS = ["--drop", "0.1", "--duplicate", "0.1", "--reorder", "0.1", "--seed", "7"]


@pytest.mark.parametrize("faults", [[], FAULTS], ids=["clean", "faulty"])
def test_a_synchronised_client_receives_every_replayed_event(
    recording: Path, faults: list[str]
) -> None:
    """All 200 events arrive in order and the state is correct, even with network faults."""
    port = free_port()

    async def scenario() -> list[int]:
        held = []
        async with connect(port=port) as stream:
            async for notification in stream:
                if isinstance(notification, Event):
                    held.append(notification.id[2])
                cluster = stream.cluster
                if len(held) == 200 and "web" in cluster.applications:
                    assert "web:nginx" not in cluster.processes or faults
                    while "web:nginx" in cluster.processes:
                        await anext(stream)
                    return held
        raise AssertionError("the stream ended")

    with running(
        "debug", "replay", recording, "--port", str(port), "--speed", "4", "--stay", "60", *faults
    ):
        held = asyncio.run(asyncio.wait_for(scenario(), TIMEOUT_S))
    assert held == list(range(1, 201))


def test_a_dialect_1_client_receives_the_replayed_statuses_in_order(recording: Path) -> None:
    port = free_port()
    timestamps: queue.SimpleQueue[int] = queue.SimpleQueue()

    class Listener(SupvisorsEventInterface):
        def on_process_status(self, data: dict[str, Any]) -> None:
            timestamps.put(data["last_event_time"])

    context: zmq.Context[Any] = zmq.Context()
    listener = Listener(context, port, logging.Logger("test"))
    listener.subscribe_process_status()
    listener.start()
    try:
        done = run(
            "debug", "replay", recording, "--port", str(port), "--speed", "100", "--stay", "0.5"
        )
        assert done.returncode == 0, done.stderr
        received = [timestamps.get(timeout=TIMEOUT_S) for _ in range(201)]
        assert received == [*range(1, 201), 0]
    finally:
        listener.stop()
        context.term()


def test_record_reports_a_full_disk(make_agent: MakeSite, tmp_path: Path) -> None:
    """A file size limit simulates the full disk."""
    agent = make_agent()
    file = tmp_path / "day.jsonl"
    for number in range(20):
        agent.change(RUNNING, f"{number}{'x' * 100}")
    words = ("debug", "record", str(file), "--port", str(agent.port), "--seconds", "20")
    done = subprocess.run(
        ["sh", "-c", 'ulimit -f 1; exec "$@"', "sh", *COMMAND, *words],
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )
    check_one_line(done, 1, f"{file} (File too large). Hint: free some disk space")


def test_replay_reports_an_invalid_file_a_missing_file_and_a_busy_port(
    tmp_path: Path, recording: Path
) -> None:
    nonsense = write(tmp_path, "nonsense\n", "x")
    port = str(free_port())
    check_one_line(run("debug", "replay", nonsense, "--port", port), 1, str(nonsense), "line 1")
    check_one_line(
        run("debug", "replay", tmp_path / "none", "--port", port),
        1,
        "none",
        "supvisors debug record",
    )
    with socket.create_server(("127.0.0.1", 0)) as server:
        taken = server.getsockname()[1]
        done = run("debug", "replay", recording, "--port", str(taken))
    assert done.returncode == 1
    assert f"port {taken} is in use" in done.stderr


def test_lines_of_a_recording_are_json(recording: Path) -> None:
    lines = [json.loads(line) for line in recording.read_text().splitlines()]
    assert lines[0] == {"supvisors_recording": 1}
