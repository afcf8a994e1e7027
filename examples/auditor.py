"""Write each process event of the cluster once to an SQLite database.

Usage: auditor.py DATABASE [PORT]

An event and the cursor that follows it are stored in one transaction. The auditor can therefore be
killed at any moment, and continue on any host that reaches the database.
"""

import asyncio
import sqlite3
import sys

from supvisors.client import Event, Gap, Lost, Missed, Survived, connect

SCHEMA = """
CREATE TABLE IF NOT EXISTS events (id, time, host, process, state, cause, previous_host, reason);
CREATE TABLE IF NOT EXISTS lost_with_host (time, host, process);
CREATE TABLE IF NOT EXISTS survived (time, host, process);
CREATE TABLE IF NOT EXISTS gaps (host, count, description);
CREATE TABLE IF NOT EXISTS position (key PRIMARY KEY, cursor);
"""


def insert(database: sqlite3.Connection, item: Event | Lost | Survived | Gap | Missed) -> None:
    """Add the row for one item of the stream."""
    row: tuple[object, ...]
    match item:
        case Event(body=body, id=(host, boot, number), facts=facts):
            why = (facts.cause, facts.previous_address, facts.reason) if facts else ("", "", "")
            name = f"{body.group}:{body.name}"
            row = (f"{host}/{boot}/{number}", body.now_s, host, name, body.state.name, *why)
            database.execute("INSERT INTO events VALUES (?, ?, ?, ?, ?, ?, ?, ?)", row)
        case Lost(body=body):
            row = (body.now_s, body.address, f"{body.group}:{body.name}")
            database.execute("INSERT INTO lost_with_host VALUES (?, ?, ?)", row)
        case Survived(body=body):
            row = (body.now_s, body.address, f"{body.group}:{body.name}")
            database.execute("INSERT INTO survived VALUES (?, ?, ?)", row)
        case Missed(address=host, first=first, last=last):
            row = (host, last - first + 1, repr(item))
            database.execute("INSERT INTO gaps VALUES (?, ?, ?)", row)
        case Gap():
            database.execute("INSERT INTO gaps VALUES (NULL, NULL, ?)", (repr(item),))


async def audit(database: sqlite3.Connection, port: int) -> None:
    """Continue after the stored cursor, or else begin with the oldest event of the journal."""
    database.executescript(SCHEMA)
    (cursor,) = database.execute("SELECT cursor FROM position").fetchone() or (None,)
    since = None if cursor else 0
    async with connect(port=port, headers=["event"], cursor=cursor, since=since) as stream:
        async for item in stream:
            if isinstance(item, Event | Lost | Survived | Gap | Missed):
                with database:
                    insert(database, item)
                    database.execute("REPLACE INTO position VALUES (1, ?)", (stream.cursor,))


if __name__ == "__main__":
    asyncio.run(
        audit(sqlite3.connect(sys.argv[1]), int(sys.argv[2]) if len(sys.argv) > 2 else 65002)
    )
