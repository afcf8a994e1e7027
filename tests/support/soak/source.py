"""Runs an agent's publisher and journal on synthetic process changes.

Usage: source.py PORT DIRECTORY JOURNAL_BYTES BUFFERS PROCESSES

    JOURNAL_BYTES  the size of the journal, or 0 for none
    BUFFERS        the queue length per client, or 0 for the default. Any other value also
                   limits the kernel's send buffer to `SOCKET_BYTES`.

It reads `change COUNT [PER_S]` from stdin and responds with the number of the last change.
"""

from __future__ import annotations

import asyncio
import os
import socket
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from supvisors.core.protocol.outputs import Publish
from supvisors.daemon.log import Log
from supvisors.daemon.mapped_position import MappedPosition
from supvisors.domain.model import ProcessEvent, ProcessFacts, ProcessState, ProcessStatus
from supvisors.journal import Journal, JournalLimits
from supvisors.publisher import HOST, Port, port
from supvisors.publisher.service import EventService

#: The incarnation of the simulated supervisord.
BOOT: Final = "00000000000000b1"
ADDRESS: Final = "alpha"
CURSOR: Final = "tap.cursor"
LIVES: Final = "lives"
#: The number of changes in one iteration of the event loop.
BATCH: Final = 100
#: The size of a limited socket buffer. By default Linux grows these buffers to many megabytes, and
#: they could hold a whole flood. A buffer below one segment (64 KiB on loopback) would stall TCP.
SOCKET_BYTES: Final = 200_000
_STATES: Final = (ProcessState.RUNNING, ProcessState.FATAL, ProcessState.STOPPED)


def state_of(number: int, process: int, processes: int) -> ProcessState:
    """Return a process's state after change `number`, which affects `number % processes`."""
    last = number - (number - process) % processes
    return _STATES[last * 7 // 3 % len(_STATES)] if last > 0 else ProcessState.STOPPED


def states_at(number: int, processes: int) -> Mapping[str, str]:
    """Return the state names of all processes after change `number`."""
    return {f"g:p{n}": state_of(number, n, processes).name for n in range(processes)}


class Source:
    """Generates process changes, and publishes the event and status that an agent would."""

    def __init__(self, events: EventService, directory: Path, processes: int) -> None:
        self._events = events
        self._processes = processes
        self._cursor = MappedPosition(str(directory / CURSOR))
        _, self.number = self._cursor.read() or (BOOT, 0)
        with (directory / LIVES).open("a") as lives:
            lives.write(f"{self.number}\n")
        for process in range(processes):
            self._publish(process, None)

    def change(self) -> None:
        self.number += 1
        self._publish(self.number % self._processes, (ADDRESS, BOOT, self.number))
        self._cursor.write(BOOT, self.number)

    def _publish(self, process: int, source: tuple[str, str, int] | None) -> None:
        name = f"p{process}"
        state = state_of(self.number, process, self._processes)
        facts = ProcessFacts(exit_code=1)
        if source is not None:
            event = ProcessEvent("g", name, state, True, self.number, 0, ADDRESS)
            self._events.publish(Publish(event, source, facts))
        status = ProcessStatus("g", name, state, True, self.number)
        self._events.publish(Publish(status, None, facts))


async def flow(source: Source, count: int, per_s: float) -> None:
    """Generate `count` changes, at most `per_s` per second unless that is 0."""
    began = time.monotonic()
    for done in range(1, count + 1):
        source.change()
        if per_s:
            await asyncio.sleep(max(0.0, began + done / per_s - time.monotonic()))
        elif done % BATCH == 0:
            await asyncio.sleep(0)


async def serve(port_number: int, directory: Path, bytes_max: int, processes: int) -> None:
    log = Log()
    journal = None
    if bytes_max:
        deliver = asyncio.get_running_loop().call_soon_threadsafe
        journal = Journal(str(directory), JournalLimits(bytes_max, 7), log, deliver)
    events = EventService([Port(HOST, port_number)], journal, None, log)
    source = Source(events, directory, processes)
    respond(source.number)
    while words := (await asyncio.to_thread(sys.stdin.readline)).split():
        await flow(source, int(words[1]), float(words[2]) if words[2:] else 0.0)
        respond(source.number)
    events.close()


def respond(line: object) -> None:
    print(line, file=sys.__stdout__, flush=True)


def limit_queues(messages_max: int) -> None:
    """Make the publisher drop messages soon after a client has stopped reading."""
    listen = vars(port)["_listen"]

    def listen_with_small_buffer(host: str, port_number: int) -> socket.socket:
        listener: socket.socket = listen(host, port_number)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, SOCKET_BYTES)
        return listener

    vars(port).update(MESSAGES_MAX=messages_max, _listen=listen_with_small_buffer)


def main(port_number: str, directory: str, bytes_max: str, buffers: str, processes: str) -> None:
    sys.stdout = sys.stderr  # log lines must not be read as responses
    if int(buffers):
        limit_queues(int(buffers))
    asyncio.run(serve(int(port_number), Path(directory), int(bytes_max), int(processes)))


if __name__ == "__main__":
    os.environ.pop("SUPVISORS_TRACE", None)
    main(*sys.argv[1:])
