"""The file format of recordings: one JSON object per line.

An incomplete last line, which a killed writer can leave, is ignored.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import dataclass
from typing import IO, Any, Final

import msgspec

from supvisors import wire
from supvisors.domain.model import ProcessEvent, ProcessFacts
from supvisors.wire import WireError
from supvisors.wire.dialect2 import check_facts
from supvisors.wire.sync.outputs import (
    Event,
    Gap,
    Lost,
    Missed,
    ProcessRecord,
    Status,
    Survived,
    Vanished,
    kind_of_record,
)

#: The first line of a file. Files with any other version are rejected.
FORMAT: Final = {"supvisors_recording": 1}

RecordedItem = Status | ProcessRecord | Vanished | Gap | Missed


class InvalidRecordingError(Exception):
    """The file is not a recording, or is damaged. The message gives the line number."""


@dataclass(frozen=True, slots=True)
class RecordingEntry:
    """A recorded notification, with its time in ms since the start of the recording."""

    at_ms: int
    item: RecordedItem


class Recorder:
    """Writes a recording to a UTF-8 text file, which the caller opens and closes."""

    def __init__(self, file: IO[str]) -> None:
        self._file = file
        self._write(FORMAT)

    def write(self, entry: RecordingEntry) -> None:
        """Append an entry to the recording as one line of JSON."""
        self._write({"at_ms": entry.at_ms, **_as_json(entry.item)})

    def _write(self, value: dict[str, Any]) -> None:
        text = json.dumps(value, ensure_ascii=False, separators=(",", ":"))
        self._file.write(f"{text.encode('utf-8', 'backslashreplace').decode()}\n")


def read(file: IO[str]) -> Iterator[RecordingEntry]:
    """Yield the entries of a recording in order.

    Raises:
        InvalidRecordingError: the file is not a recording, or a line is invalid.
    """
    number = 0
    for number, text in enumerate(file, 1):
        if not text.endswith("\n"):
            return
        try:
            line = json.loads(text)
            if number == 1:
                _check(line)
            else:
                yield RecordingEntry(int(line["at_ms"]), _parse_item(line))
        except (ValueError, KeyError, TypeError, WireError, msgspec.ValidationError) as error:
            raise InvalidRecordingError(f"line {number}: {error}") from error
    if number == 0:
        raise InvalidRecordingError("line 1: the recording is empty")


def _check(line: object) -> None:
    if line != FORMAT:
        raise ValueError("not a recording, or recorded by an incompatible version")


def _as_json(item: RecordedItem) -> dict[str, Any]:
    match item:
        case Status(body, facts, t):
            return {"t": t, **_body(body, facts)}
        case Event() | Lost() | Survived():
            return {"t": item.t, "id": item.id, **_body(item.body, item.facts)}
        case Vanished(application, process):
            return {"removed": [application, process]}
        case Gap(header, first, last):
            return {"gap": [header, first, last]}
        case Missed(address, boot, first, last):
            return {"missed": [address, boot, first, last]}


def _body(body: Any, facts: ProcessFacts | None) -> dict[str, Any]:
    item = {"header": wire.header_of(body), "body": wire.body_as_dict(body)}
    return item if facts is None else {**item, "facts": msgspec.to_builtins(facts)}


def _parse_item(line: dict[str, Any]) -> RecordedItem:
    if "removed" in line:
        return Vanished(*line["removed"])
    if "gap" in line:
        return Gap(*line["gap"])
    if "missed" in line:
        return Missed(*line["missed"])
    body = wire.decode((line["header"].encode(), msgspec.json.encode(line["body"])))
    facts = msgspec.convert(line.get("facts"), ProcessFacts | None)
    check_facts(facts)
    if line["header"] == "event":
        address, boot, number = line["id"]
        assert isinstance(body, ProcessEvent)
        kind = kind_of_record(str(address), body)
        return kind(body, (str(address), str(boot), int(number)), facts, int(line["t"]))
    return Status(body, facts, int(line["t"]))
