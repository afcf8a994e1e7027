"""ZMTP 3.0 subscribers receive all published messages and nothing else, over a long connection.

They do not answer ZMTP heartbeats, and would pass them to the application as messages.
"""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from supvisors import wire
from supvisors.utils import PROCESS_EVENT_HEADER, PROCESS_STATUS_HEADER
from tests.support.live.harness import wait_for
from tests.support.runner.scale import SOAK_SCALE
from tests.support.soak.processes import TIMEOUT_S, Source
from tests.support.tree import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.also_in("soak")]

PEERS = ROOT / "tests/support/soak/peers"
BUILT = ROOT / "build" / "peers"
#: The program, and its words before those that all have.
PROGRAMS: dict[str, list[Path | str]] = {
    "raw": [sys.executable, PEERS / "zmtp30.py"],
    "libzmq 4.1": [sys.executable, PEERS / "libzmq41.py", BUILT / "libzmq41.so"],
    "go-zeromq": [BUILT / "gozeromq"],
}
#: Longer than any interval of heartbeats that was ever used here; and two minutes.
SECONDS = 30 * SOAK_SCALE or 12
CHANGES_PER_S = 100


#: What each topic gives.
HEADERS = {"": {PROCESS_EVENT_HEADER, PROCESS_STATUS_HEADER}, "event": {PROCESS_EVENT_HEADER}}


class Peer:
    """A subscriber in a process of its own."""

    def __init__(self, name: str, port: int, topic: str, path: Path) -> None:
        self._path = path
        words = [*map(str, PROGRAMS[name]), str(port), topic]
        with path.open("wb") as output:
            self._process = subprocess.Popen(words, stdout=output)

    def messages(self) -> list[list[str]]:
        """What it was handed until now: the frames of each message."""
        lines = self._path.read_text().split("\n")[:-1]
        return [json.loads(line) for line in lines]

    def is_running(self) -> bool:
        return self._process.poll() is None

    def end(self) -> None:
        self._process.kill()
        self._process.wait()


def numbers(messages: list[list[str]]) -> list[int]:
    """The numbers of the changes whose events are there: their dates, here."""
    return [json.loads(frames[1])["now"] for frames in messages if frames[0] == "event"]


@dataclass
class Flow:
    """Changes that were published while all peers listened."""

    first: int
    last: int
    peers: dict[tuple[str, str], Peer]


@pytest.fixture(scope="module")
def flow(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Flow]:
    """Publish for as long as it takes, to all peers at once."""
    directory = tmp_path_factory.mktemp("peers")
    source = Source(directory / "source", journal_bytes=0, processes=10)
    peers: dict[tuple[str, str], Peer] = {}
    try:
        source.start()
        for name in filter(is_built, PROGRAMS):
            for topic in HEADERS:
                path = directory / f"{name} {topic}"
                peers[name, topic] = Peer(name, source.port, topic, path)
        for peer in peers.values():
            while not peer.messages():
                source.change(1)
        first = source.number() + 1
        source.change(SECONDS * CHANGES_PER_S, CHANGES_PER_S)
        yield Flow(first, source.number(), peers)
    finally:
        for peer in peers.values():
            peer.end()
        source.kill()


def is_built(name: str) -> bool:
    return Path(PROGRAMS[name][-1]).exists()


@pytest.mark.parametrize("topic", HEADERS)
@pytest.mark.parametrize(
    "name",
    [
        "raw",
        pytest.param(
            "libzmq 4.1", marks=[pytest.mark.long("soak"), pytest.mark.needs("libzmq-4.1")]
        ),
        pytest.param("go-zeromq", marks=pytest.mark.needs("go-zeromq")),
    ],
)
def test_zmtp_30_subscriber_receives_every_event_and_no_other_frames(
    flow: Flow, name: str, topic: str
) -> None:
    peer = flow.peers[name, topic]
    wait_for(
        lambda: flow.last in numbers(peer.messages()[-10:]) or not peer.is_running(),
        "it hears the last event",
        TIMEOUT_S,
    )
    assert peer.is_running(), "its connection was cut"
    messages = peer.messages()
    assert {frames[0] for frames in messages} == HEADERS[topic]
    for frames in messages:
        wire.decode([frame.encode("latin-1") for frame in frames])
    heard = numbers(messages)
    assert heard[heard.index(flow.first) :] == list(range(flow.first, flow.last + 1))
