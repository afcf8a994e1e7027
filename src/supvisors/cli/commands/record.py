"""`supvisors record`: what clients are told, into a file.

Invariants: what was told before it ends, however it ends, is in the file. No other file is removed
but that one, wherever its path leads meanwhile.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Annotated, Final, TextIO

import typer

from supvisors.cli.conf.conf_file import ConfOption
from supvisors.cli.conf.event_port import (
    HostOption,
    KeyOption,
    PortOption,
    SecondsOption,
    ServerKeyOption,
    curve_of,
    port_of,
    tell,
)
from supvisors.cli.errors import CommandError
from supvisors.cli.remote.reachability import EventPortProbe
from supvisors.cli.show.streaming import entered, streaming
from supvisors.client import Status, connect
from supvisors.config import EVENT_HOST
from supvisors.recording.format import Recorder, RecordingEntry

_NEW: Final = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC


def record(
    file: Annotated[
        str, typer.Argument(metavar="FILE", help="The file to create. It must not exist.")
    ],
    host: HostOption = EVENT_HOST,
    port: PortOption = None,
    server_key: ServerKeyOption = None,
    key: KeyOption = None,
    count: Annotated[
        int | None, typer.Option(metavar="N", min=1, help="Exit after N events of any kind.")
    ] = None,
    seconds: SecondsOption = None,
    conf: ConfOption = None,
) -> int:
    """Record the published events in a file.

    The file starts with the current state of the cluster, followed by every change with its
    timestamp, as one JSON object per line. Use 'supvisors replay' to publish it again.

    The exit status is 0 after --count, --seconds, Ctrl-C or SIGTERM. If the command cannot connect
    to the event port, it prints the reason and exits with status 1.
    """
    event_port = port or port_of(conf)
    curve = curve_of(server_key, key)
    written = 0
    hearing = EventPortProbe(host, event_port, curve)

    async def write(stream: TextIO) -> None:
        nonlocal written
        recorder = Recorder(stream)
        async with entered(connect(host, event_port, curve=curve), hearing) as events:
            now_ms = time.time_ns() // 1_000_000
            for body, facts in events.cluster.statuses():
                recorder.write(RecordingEntry(0, Status(body, facts, now_ms)))
            began_s = time.monotonic()
            async for event in events:
                recorder.write(
                    RecordingEntry(max(1, int((time.monotonic() - began_s) * 1000)), event)
                )
                written += 1
                if written == count:
                    return

    try:
        with _made(file, hearing) as stream:
            status = streaming(partial(write, stream), seconds, hearing)
    except ValueError as error:
        problem = f"cannot subscribe to {host}: {error}"
        raise CommandError(problem, "correct --host or the keys") from error
    if hearing.is_there:
        tell(f"recorded {written} events in {file}")
    return status


@contextmanager
def _made(file: str, hearing: EventPortProbe) -> Iterator[TextIO]:
    """Make a file, and close it in the end; without anything heard it is removed.

    Raises:
        CommandError: it cannot be made, or not be written on.
    """
    directory, name = os.path.split(file)
    place = -1
    try:
        place = os.open(directory or ".", os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        made = os.open(name, _NEW, 0o666, dir_fd=place)
    except OSError as error:
        if place >= 0:
            os.close(place)
        raise CommandError(
            f"cannot create {file} ({error.strerror})", "choose another path"
        ) from None
    try:
        with open(made, "w", encoding="utf-8", buffering=1) as stream:
            yield stream
    except OSError as error:
        problem = f"cannot write {file} ({error.strerror})"
        raise CommandError(problem, "free some disk space and record again") from error
    finally:
        if not hearing.is_there:
            with suppress(FileNotFoundError):
                os.unlink(name, dir_fd=place)
        os.close(place)
