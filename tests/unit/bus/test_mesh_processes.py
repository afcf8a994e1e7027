"""The ZeroMQ transport between real processes, with a frozen peer or a network that starts late."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from supvisors.bus import token_bucket
from supvisors.core.protocol.inputs import (
    GroupsReset,
    HeartbeatReceived,
    SnapshotReceived,
    StreamRecordReceived,
)
from supvisors.core.protocol.limits import NAME_LENGTH_MAX
from supvisors.domain.model import ProcessState
from supvisors.domain.process_info import ProcessInfo
from tests.support.bus.drivers import TIMEOUT_S, Agent, MeshDriver, make_snapshot
from tests.support.ports import internal_port

pytestmark = pytest.mark.slow

PROGRAM = Path(__file__).with_name("mesh_program.py")
RECORDS = 6000
RECORD_BYTES = 20_000
#: Instead of 0.5 s, which a busy machine may take for anything.
LINGER_MS = 20_000


@contextmanager
def running(output: Path, *command: object) -> Iterator[subprocess.Popen[bytes]]:
    with output.open("wb") as file:
        process = subprocess.Popen([*map(str, command)], stdout=file, stderr=file)
        try:
            yield process
        finally:
            process.kill()
            process.wait(TIMEOUT_S)


def resident_bytes() -> int:
    return int(Path("/proc/self/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")


@pytest.fixture
def driver() -> Iterator[MeshDriver]:
    driver = MeshDriver()
    yield driver
    driver.close()


def test_frozen_peer_neither_blocks_the_sender_nor_exhausts_its_memory(
    driver: MeshDriver, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(token_bucket, "BYTES_PER_S", 10**12)  # gamma receives the whole flood
    monkeypatch.setattr("supvisors.bus.zmq.transport.LINGER_MS", LINGER_MS)
    alpha = driver.agent("alpha")
    gamma = driver.agent("gamma")
    alpha.lists["alpha"] = make_snapshot(0)
    ends = [driver.ends[name] for name in ("beta", "alpha", "gamma")]
    words = [word for end in ends for word in (end.name, end.port)]
    with running(tmp_path / "beta", sys.executable, PROGRAM, *words) as beta:
        driver.until(
            lambda: alpha.of(HeartbeatReceived, "beta") and gamma.of(HeartbeatReceived, "beta")
        )
        driver.until(lambda: b"heard alpha" in (tmp_path / "beta").read_bytes(), alpha.tick)
        driver.until(lambda: gamma.of(HeartbeatReceived, "alpha"), alpha.tick)
        driver.until(
            lambda: gamma.of(SnapshotReceived, "alpha"), lambda: gamma.fetch("alpha", "b1")
        )
        beta.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, beta.pid, os.WSTOPPED | os.WNOWAIT)
        _flood(driver, alpha, gamma)
        count = len(alpha.of(HeartbeatReceived, "beta"))
        beta.send_signal(signal.SIGCONT)
        driver.until(lambda: len(alpha.of(HeartbeatReceived, "beta")) > count + 3)
        # A snapshot replaces the records that were dropped meanwhile; then records follow again.
        output = tmp_path / "beta"
        driver.until(lambda: b"got alpha" in output.read_bytes(), lambda: goes_on(alpha))
        beta.send_signal(signal.SIGSTOP)
        alpha.send_records(
            *(long_record(),) * 500
        )  # more than the kernel buffers for a frozen peer
        alpha.tick(leaving="agent")
        before_s = time.monotonic()
        alpha.close()
        gamma.close()
        assert time.monotonic() - before_s < LINGER_MS / 2000
        beta.send_signal(signal.SIGCONT)
        driver.until(lambda: b"bye alpha" in output.read_bytes())


def long_record() -> GroupsReset:
    info = ProcessInfo("g", "n" * NAME_LENGTH_MAX, ProcessState.RUNNING)
    return GroupsReset("alpha", "tap", 1, (info,) * (RECORD_BYTES // NAME_LENGTH_MAX))


def goes_on(alpha: Agent) -> None:
    alpha.record(1)
    alpha.tick()


def _flood(driver: MeshDriver, alpha: Agent, gamma: Agent) -> None:
    """Send far more than can be queued for beta; gamma receives all of it in time."""
    before = resident_bytes()
    for _ in range(RECORDS // 100):
        alpha.send_records(*(long_record(),) * 100)
        driver.until(lambda: len(gamma.of(StreamRecordReceived, "alpha")) == 100)
        gamma.facts.clear()
    assert resident_bytes() - before < RECORDS * RECORD_BYTES * 2 / 3


NETWORK = """
ip link set lo up && ip addr del 127.0.0.1/8 dev lo
"$@" alpha {0} beta {1} > alpha & a=$!
"$@" beta {1} alpha {0} > beta & b=$!
trap 'kill $a $b; wait' EXIT
read word
ip addr add 127.0.0.1/8 dev lo
read word
"""


@pytest.mark.needs("user-namespaces")
def test_bind_is_retried_until_the_network_is_up(tmp_path: Path) -> None:
    """In a network of its own, whose only address comes when both agents run."""
    shell = ["unshare", "--user", "--map-root-user", "--net", "sh", "-c"]
    script = NETWORK.format(internal_port(), internal_port())
    command = [*shell, script, "sh", sys.executable, str(PROGRAM)]
    process = subprocess.Popen(command, stdin=subprocess.PIPE, cwd=tmp_path)
    assert process.stdin is not None
    try:
        for name in ("alpha", "beta"):
            _wait_for(tmp_path / name, b"cannot listen for other hosts", count=2)
        process.stdin.write(b"on\n")
        process.stdin.flush()
        for name, other in (("alpha", b"beta"), ("beta", b"alpha")):
            _wait_for(tmp_path / name, b"now listening", count=2)
            _wait_for(tmp_path / name, b"heard " + other)
            assert (tmp_path / name).read_bytes().count(b"cannot listen for other hosts") == 2
    finally:
        process.stdin.close()
        process.wait(TIMEOUT_S)


def _wait_for(path: Path, words: bytes, count: int = 1) -> None:
    end_s = time.monotonic() + TIMEOUT_S
    while not path.exists() or path.read_bytes().count(words) < count:
        assert time.monotonic() < end_s, f"{path.name} does not contain {words!r}"
        time.sleep(0.01)
