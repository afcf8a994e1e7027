"""A synchronised client that saves each event together with its cursor, in one write.

Usage: reader.py KIND PORT FILE BUFFERS

    KIND     `stream` for the asyncio client, or `thread` for the client with callbacks
    BUFFERS  the queue length of its socket, or 0 for the default. Any other value also limits the
             kernel's receive buffer.

It reads the commands `sleep`, `wake` and `state` from stdin, and exits when stdin is closed. It
responds to `sleep` and `state` with a line on stdout.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import os
import sys
import threading
from collections.abc import Generator, Mapping
from typing import Any

import zmq

from supvisors.client import eventsocket
from supvisors.client.stream import EventStream, connect
from supvisors.client.subscriber import SupvisorsEventInterface
from supvisors.domain.model import ProcessStatus
from supvisors.wire.sync.cluster import Cluster
from supvisors.wire.sync.outputs import Event, Gap, Missed
from tests.support.soak.source import SOCKET_BYTES


class File:
    """The file of saved events. Opening it removes a line that a kill has left incomplete."""

    def __init__(self, path: str) -> None:
        self._fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
        data = os.pread(self._fd, os.fstat(self._fd).st_size, 0)
        whole = data[: data.rfind(b"\n") + 1]
        os.ftruncate(self._fd, len(whole))
        cursors = [json.loads(line).get("cursor") for line in whole.splitlines()[-1:]]
        self.cursor: str | None = cursors[0] if cursors else None

    def save(self, cursor: str | None, **what: Any) -> None:
        os.write(self._fd, json.dumps({**what, "cursor": cursor}).encode() + b"\n")


def state_of(processes: Mapping[str, ProcessStatus]) -> str:
    """Return the response to the command `state`."""
    return json.dumps({name: status.state.name for name, status in processes.items()})


def respond(line: str) -> None:
    print(line, flush=True)


# --- the client of asyncio --------------------------------------------------------------------


async def follow(port: int, file: File) -> None:
    async with connect(port=port, cursor=file.cursor) as stream:
        file.save(stream.cursor, joined=True)
        saving = asyncio.create_task(save_all(stream, file))
        with contextlib.closing(commands()) as words:

            def run_command() -> None:
                match next(words, "end"):
                    case "sleep":  # blocks the event loop, as a slow consumer would
                        respond("asleep")
                        while next(words, "wake") != "wake":
                            pass
                    case "state":
                        respond(state_of(stream.cluster.processes))
                    case _:
                        saving.cancel()

            loop = asyncio.get_running_loop()
            loop.add_reader(sys.stdin.fileno(), run_command)
            with contextlib.suppress(asyncio.CancelledError):
                await saving
            loop.remove_reader(sys.stdin.fileno())


async def save_all(stream: EventStream, file: File) -> None:
    async for output in stream:
        match output:
            case Event(_, source):
                file.save(stream.cursor, id=source)
            case Gap(header, first, last):
                file.save(stream.cursor, gap=[header, first, last])
            case Missed(address, boot, first, last):
                file.save(stream.cursor, missed=[address, boot, first, last])


def commands() -> Generator[str, None, None]:
    """Yield the lines of stdin without reading ahead, so that stdin stays readable for the next."""
    line = b""
    while character := os.read(sys.stdin.fileno(), 1):
        if character == b"\n":
            yield line.decode()
            line = b""
        else:
            line += character


# --- the client with methods ------------------------------------------------------------------


class Saver(SupvisorsEventInterface):
    """Saves events. No callback may print, because stdout carries the responses."""

    def __init__(self, context: zmq.Context[Any], port: int, file: File) -> None:
        self.awake = threading.Event()
        self.awake.set()
        self._file = file
        logger = logging.Logger("reader")
        super().__init__(context, port, logger, synchronised=True, cursor=file.cursor)

    def on_snapshot(self, cluster: Cluster) -> None:
        self._file.save(self.cursor, joined=True)

    def on_stale(self) -> None:
        self.awake.wait()

    def on_current(self) -> None:
        self.awake.wait()

    def on_lost(self, data: dict[str, Any]) -> None:
        self.awake.wait()

    def on_survived(self, data: dict[str, Any]) -> None:
        self.awake.wait()

    def on_supvisors_status(self, data: dict[str, Any]) -> None:
        self.awake.wait()

    def on_address_status(self, data: dict[str, Any]) -> None:
        self.awake.wait()

    def on_application_status(self, data: dict[str, Any]) -> None:
        self.awake.wait()

    def on_process_status(self, data: dict[str, Any]) -> None:
        self.awake.wait()

    def on_removed(self, application: str, process: str) -> None:
        self.awake.wait()

    def on_process_event(self, data: dict[str, Any]) -> None:
        self.awake.wait()
        self._file.save(self.cursor, id=self.event_id)

    def on_gap(self, header: str, first: int, last: int) -> None:
        self.awake.wait()
        self._file.save(self.cursor, gap=[header, first, last])

    def on_missed(self, address: str, boot: str, first: int, last: int) -> None:
        self.awake.wait()
        self._file.save(self.cursor, missed=[address, boot, first, last])


def listen(port: int, file: File) -> None:
    context: zmq.Context[Any] = zmq.Context()
    saver = Saver(context, port, file)
    saver.start()
    for word in commands():
        match word:
            case "sleep":
                saver.awake.clear()
                respond("asleep")
            case "wake":
                saver.awake.set()
            case "state":
                respond(state_of(dict(saver.cluster.processes)))
    saver.awake.set()
    saver.stop()
    context.term()


def main(kind: str, port: str, path: str, buffers: str) -> None:
    if int(buffers):
        eventsocket.SOCKET_OPTIONS[zmq.RCVHWM] = int(buffers)
        eventsocket.SOCKET_OPTIONS[zmq.RCVBUF] = SOCKET_BYTES
    file = File(path)
    if kind == "stream":
        asyncio.run(follow(int(port), file))
    else:
        listen(int(port), file)


if __name__ == "__main__":
    main(*sys.argv[1:])
