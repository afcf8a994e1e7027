"""Print the state of the cluster and then every change, until you press Ctrl-C.

Usage: follow_cluster.py PORT [CURSOR_FILE]

Each line is a JSON object. PORT is the event_port option in the [supvisors] section. With
CURSOR_FILE, the program first replays the events since its last run, even if that run was killed.
The cursor is saved after an event is printed, so the last event may be printed twice.
"""

import asyncio
import json
import sys
from dataclasses import asdict
from pathlib import Path
from typing import Any

from supvisors.client import (
    Cluster,
    Current,
    Event,
    EventStream,
    Gap,
    Lost,
    Missed,
    Stale,
    Status,
    StreamEvent,
    Survived,
    Vanished,
    connect,
)
from supvisors.wire import body_as_dict, header_of


def print_line(line: dict[str, Any]) -> None:
    """Print one JSON object and flush it."""
    print(json.dumps(line, ensure_ascii=False), flush=True)


def print_state(cluster: Cluster) -> None:
    """Print a "joined" line, followed by every status in the cluster."""
    print_line({"joined": True})
    for body, _facts in cluster.statuses():
        print_line({"header": header_of(body), "body": body_as_dict(body)})


def print_item(item: StreamEvent) -> None:
    """Print an item of the stream in the same format as the Java and C++ examples."""
    match item:
        case Status(body, facts, t):
            known = {"facts": facts and asdict(facts), "t": t}
            print_line({"status": header_of(body), "body": body_as_dict(body), **known})
        case Event(body, source, facts, t):
            known = {"facts": facts and asdict(facts), "t": t}
            print_line({"event": body_as_dict(body), "id": source, **known})
        case Lost(body, source, facts, t):
            known = {"facts": facts and asdict(facts), "t": t}
            print_line({"lost": body_as_dict(body), "id": source, **known})
        case Survived(body, source, facts, t):
            known = {"facts": facts and asdict(facts), "t": t}
            print_line({"survived": body_as_dict(body), "id": source, **known})
        case Stale() | Current():
            print_line({item.header: True})
        case Vanished(application, process):
            print_line({"removed": {"application": application, "process": process}})
        case Gap(header, first, last):
            print_line({"gap": [header, first, last]})
        case Missed(address, boot, first, last):
            missed = {"address": address, "boot": boot, "first": first, "last": last}
            print_line({"missed": missed})


def save_cursor(stream: EventStream, file: Path | None) -> None:
    """Replace the file atomically, so that it is complete even if the program is killed."""
    if file is not None and stream.cursor is not None:
        new = file.with_name(f"{file.name}.new")
        new.write_text(stream.cursor)
        new.replace(file)


async def follow(port: int, file: Path | None) -> None:
    """Print each change, and save the cursor after each event."""
    cursor = file.read_text() if file is not None and file.exists() else None
    async with connect(port=port, cursor=cursor) as stream:
        print_state(stream.cluster)
        save_cursor(stream, file)
        async for item in stream:
            print_item(item)
            if isinstance(item, Event | Lost | Survived | Gap | Missed):
                save_cursor(stream, file)


try:
    asyncio.run(follow(int(sys.argv[1]), Path(sys.argv[2]) if len(sys.argv) > 2 else None))
except KeyboardInterrupt:
    pass
