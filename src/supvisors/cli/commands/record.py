"""`supvisors debug record`: writes the published events to a file.

The file is line-buffered, so it has every event received so far even if the command is killed. If
the event port cannot be reached, the file is removed again. The removal uses a descriptor of the
directory, so a directory that is swapped in the meantime cannot redirect it to another file.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Final, TextIO

import click

from supvisors.cli.errors import print_notice
from supvisors.cli.parsing import PATH
from supvisors.cli.recording.format import Recorder, RecordingEntry
from supvisors.cli.remote.reachability import EventPortProbe
from supvisors.cli.setup.conf_option import conf_option
from supvisors.cli.setup.event_port import (
    configured_event_port,
    curve_keys_of,
    host_option,
    key_option,
    port_option,
    seconds_option,
    server_key_option,
)
from supvisors.cli.show.event_stream import print_freshness
from supvisors.cli.show.streaming import open_stream, streaming
from supvisors.client import Current, Stale, Status, connect
from supvisors.client.errors import CommandError
from supvisors.config import EVENT_HOST
from supvisors.daemon.clock import wall_clock_ms

_CREATE_FLAGS: Final = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC


@click.argument("file", type=PATH, metavar="FILE", help="The file to create. It must not exist.")
@host_option
@port_option
@server_key_option
@key_option
@click.option(
    "--count", type=click.IntRange(min=1), metavar="N", help="Exit after N events of any kind."
)
@seconds_option
@conf_option
def record(
    file: str,
    host: str = EVENT_HOST,
    port: int | None = None,
    server_key: str | None = None,
    key: str | None = None,
    count: int | None = None,
    seconds: float | None = None,
    conf: str | None = None,
) -> int:
    """Record the published events in a file.

    The file starts with the current state of the cluster, followed by every change with its
    timestamp, as one JSON object per line. Use 'supvisors debug replay' to publish it again.

    The exit status is 0 after --count, --seconds, Ctrl-C or SIGTERM. If the command cannot connect
    to the event port, it prints the reason and exits with status 1.
    """
    event_port = port or configured_event_port(conf)
    curve = curve_keys_of(server_key, key)
    written = 0
    probe = EventPortProbe(host, event_port, curve)

    async def write(stream: TextIO) -> None:
        nonlocal written
        recorder = Recorder(stream)
        async with open_stream(connect(host, event_port, curve=curve), probe) as events:
            now_ms = wall_clock_ms()
            for body, facts in events.cluster.statuses():
                recorder.write(RecordingEntry(0, Status(body, facts, now_ms)))
            started_s = time.monotonic()
            async for event in events:
                if isinstance(event, Stale | Current):
                    print_freshness(event)
                    continue
                recorder.write(
                    RecordingEntry(max(1, int((time.monotonic() - started_s) * 1000)), event)
                )
                written += 1
                if written == count:
                    return

    try:
        with _new_recording_file(file, probe) as stream:
            status = streaming(partial(write, stream), seconds, probe)
    except ValueError as error:
        problem = f"cannot subscribe to {host}: {error}"
        raise CommandError(problem, "correct --host or the keys") from error
    if probe.is_reachable:
        print_notice(f"recorded {written} events in {file}")
    return status


@contextmanager
def _new_recording_file(file: str, probe: EventPortProbe) -> Iterator[TextIO]:
    """Create a file and yield it. Remove it afterwards if the event port was never reached.

    Raises:
        CommandError: the file cannot be created or written.
    """
    directory, name = os.path.split(file)
    directory_fd = -1
    try:
        directory_fd = os.open(directory or ".", os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        file_fd = os.open(name, _CREATE_FLAGS, 0o666, dir_fd=directory_fd)
    except OSError as error:
        if directory_fd >= 0:
            os.close(directory_fd)
        raise CommandError(
            f"cannot create {file} ({error.strerror})", "choose another path"
        ) from None
    try:
        with open(file_fd, "w", encoding="utf-8", buffering=1) as stream:
            yield stream
    except OSError as error:
        problem = f"cannot write {file} ({error.strerror})"
        raise CommandError(problem, "free some disk space and record again") from error
    finally:
        if not probe.is_reachable:
            with suppress(FileNotFoundError):
                os.unlink(name, dir_fd=directory_fd)
        os.close(directory_fd)
