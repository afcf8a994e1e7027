"""The event port: subscriptions and bytes of clients.

The promise: they cost their own connection, and a client beside them hears everything, once and in
order.
"""

from __future__ import annotations

import random
import socket
from pathlib import Path
from typing import Final

import zmq

from supvisors.publisher import HOST
from supvisors.publisher.zmtp import MESSAGE_BYTES_MAX
from supvisors.wire import encode
from supvisors.wire.requests import BEAT, TOPICS, ReplayRequest, SnapshotRequest
from tests.fuzz.door import HttpServer, bend
from tests.publisher.harness import BODIES, Stage
from tests.soak.peers import zmtp30

TOPICS_ASKED: Final = (
    *(b"", b"event", b"proc", BEAT, *TOPICS.values()),
    SnapshotRequest("c1", 0, ("process", "event")).topic,
    ReplayRequest("c1", 1, "*", since_ms=5).topic,
    ReplayRequest("c1", 7, "j1", after=5).topic,
)
#: The last that a client asks for: then all before it was heard.
LAST: Final = b"last"


class Clients(HttpServer):
    """See the card."""

    def __init__(self, chance: random.Random, directory: Path) -> None:
        super().__init__(chance, directory)
        self._stage = Stage()
        self._good = self._stage.client(b"")
        self._stage.until_wanted(*(encode(body)[0] for body in BODIES))

    def turn(self) -> str:
        word = self._topics() if self.chance.random() < 0.7 else self._bytes()
        for body in BODIES:
            self._stage.publish(body)
        heard = [tuple(self._good.recv_multipart()) for _ in BODIES]
        assert heard == [encode(body) for body in BODIES]
        self._stage.until(lambda: len(self._stage.port._connections) == 1)
        if self.chance.random() < 0.01:
            self._stage.publisher.heartbeat()
        return word

    def _topics(self) -> str:
        """Let a client of ZeroMQ subscribe, take back, and say what is neither."""
        chance = self.chance
        it = self._stage
        asked = []
        for _ in range(chance.choice((1, 2, 5, 20))):
            topic = chance.choice(TOPICS_ASKED)
            topic = bend(topic, TOPICS_ASKED[1:], chance) if chance.random() < 0.5 else topic
            mark = chance.choice((b"\x01", b"\x01", b"\x01", b"\x00"))
            asked.append((mark + topic)[: MESSAGE_BYTES_MAX // 2])
        if chance.random() < 0.1:
            asked.append(chance.randbytes(5))
        self.given = asked
        cuts = sum(it.port.cut_counts.values())
        client = it.client(kind=zmq.XSUB)
        for message in (*asked, b"\x01" + LAST):
            client.send(message)
        it.until(lambda: it.holds(LAST) or sum(it.port.cut_counts.values()) > cuts)
        client.close()
        return "cut" if sum(it.port.cut_counts.values()) > cuts else "heard"

    def _bytes(self) -> str:
        """Let a client speak ZMTP, more or less."""
        chance = self.chance
        topics = [zmtp30.frame(b"\x01" + topic) for topic in TOPICS_ASKED]
        said = [zmtp30.GREETING, zmtp30.frame(zmtp30.READY, zmtp30.COMMAND), *topics]
        place = chance.randrange(len(said))
        said[place] = bend(said[place], said, chance)
        self.given = said
        with socket.create_connection((HOST, self._stage.port_number)) as raw:
            raw.sendall(b"".join(said))
            for _ in range(3):
                self._stage.turn()
        return "bytes"

    def close(self) -> None:
        self._stage.close()
