"""Writing and reading recording files."""

from __future__ import annotations

import io

import pytest

from supvisors.cli.recording.format import InvalidRecordingError, Recorder, RecordingEntry, read
from supvisors.domain.model import ProcessEvent, ProcessFacts, ProcessState
from supvisors.wire.sync.outputs import Event, Gap, Missed, Status, Vanished
from tests.support.client.harness import BODIES

EVENT = ProcessEvent("web", "bêta", ProcessState.EXITED, False, 1, 0, "alpha")
MOMENTS = [
    *(RecordingEntry(0, Status(body, None, 5)) for name, body in BODIES.items() if name != "event"),
    RecordingEntry(3, Status(BODIES["process"], ProcessFacts(restarts=2), 6)),
    RecordingEntry(7, Event(EVENT, ("alpha", "b1", 9), ProcessFacts(exit_code=3, reason="why"), 8)),
    RecordingEntry(7, Event(EVENT, ("alpha", "b1", 10), None, 8)),
    RecordingEntry(8, Vanished("web", "nginx")),
    RecordingEntry(9, Vanished("web", "")),
    RecordingEntry(10, Gap("event", 3, 0)),
    RecordingEntry(10, Missed("alpha", "b1", 3, 4)),
]


def recorded() -> str:
    file = io.StringIO()
    recorder = Recorder(file)
    for moment in MOMENTS:
        recorder.write(moment)
    return file.getvalue()


def test_a_recording_round_trips() -> None:
    assert list(read(io.StringIO(recorded()))) == MOMENTS
    assert recorded().count("\n") == len(MOMENTS) + 1


def test_a_truncated_last_line_is_ignored() -> None:
    assert list(read(io.StringIO(recorded()[:-5]))) == MOMENTS[:-1]


@pytest.mark.parametrize(
    ("text", "where"),
    [
        ("", "line 1"),
        ("{}\n", "line 1"),
        ('{"supvisors_recording":2}\n', "line 1"),
        ('{"supvisors_recording":1}\nnonsense\n', "line 2"),
        ('{"supvisors_recording":1}\n[]\n', "line 2"),
        ('{"supvisors_recording":1}\n{"at_ms":1}\n', "line 2"),
        ('{"supvisors_recording":1}\n{"at_ms":1,"header":"x","body":{},"t":1}\n', "line 2"),
        ('{"supvisors_recording":1}\n{"at_ms":1,"removed":["a"]}\n', "line 2"),
    ],
)
def test_an_invalid_recording_is_rejected_with_its_location(text: str, where: str) -> None:
    with pytest.raises(InvalidRecordingError, match=where):
        list(read(io.StringIO(text)))
