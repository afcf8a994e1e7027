"""Table messages on the bus: their size, their senders and their values."""

from __future__ import annotations

import pytest

from supvisors.bus.codec import REQUEST_BYTES_MAX, STREAM_BYTES_MAX, Codec
from supvisors.bus.table_channel import TableChannel
from supvisors.core.protocol.inputs import TableMessageReceived
from supvisors.core.protocol.limits import NAME_LENGTH_MAX, NUMBER_MAX
from supvisors.core.protocol.messages import (
    NO_VERSION,
    Batch,
    TableFetch,
    TableMessage,
    TableProbe,
    TableState,
    TableUpdate,
    Version,
    Vote,
)
from supvisors.core.protocol.records import (
    ApplicationRecord,
    Assignment,
    Cause,
    DesiredState,
    RunRecord,
    TableRecord,
    VoterRecord,
)

EPOCH = Vote(1, "alpha", "1")


def deliver(sender: str, message: TableMessage) -> tuple[list[object], list[str]]:
    """Return what arrives if the parts come in reverse order, and the senders of dropped ones."""
    dropped: list[str] = []
    channel = TableChannel(["alpha"], lambda peer, _reason: dropped.append(peer))
    parts = channel.split(message, STREAM_BYTES_MAX)
    assert all(len(Codec().encode(part)) <= REQUEST_BYTES_MAX for part in parts)
    return [
        fact for part in reversed(parts) for fact in channel.handle_part(sender, part, 0)
    ], dropped


@pytest.mark.slow
def test_batch_of_30000_records_arrives_whole() -> None:
    records = (Assignment(f"shop:p{n}", "", RunRecord("beta", "boot", n)) for n in range(30_000))
    update = TableUpdate(EPOCH, Batch(None, Version(1, 1), tuple(records)))
    assert deliver("alpha", update) == ([TableMessageReceived("alpha", update)], [])


def test_member_may_send_only_fetch_messages() -> None:
    fetch = TableFetch(EPOCH, NO_VERSION)
    assert deliver("beta", fetch) == ([TableMessageReceived("beta", fetch)], [])
    for message in (TableProbe(EPOCH), TableState(EPOCH), TableUpdate(EPOCH, Batch())):
        assert deliver("beta", message) == ([], ["beta"])


@pytest.mark.parametrize(
    "message",
    [
        TableProbe(Vote(2**62, "alpha", "1")),
        TableState(EPOCH, Version(1, -1)),
        TableUpdate(EPOCH, Batch(records=(VoterRecord(()),))),
        TableUpdate(EPOCH, Batch(records=(Assignment("a:b", "", RunRecord("beta", "1", -1)),))),
    ],
)
def test_invalid_message_is_dropped_and_counted(message: TableMessage) -> None:
    assert deliver("alpha", message) == ([], ["alpha"])


@pytest.mark.parametrize(
    "record",
    [
        DesiredState("a:b", stop=Cause(NUMBER_MAX)),
        Assignment("a:b", "", RunRecord("beta", "1", 1, generation=NUMBER_MAX)),
        Assignment("a:b", "", RunRecord("beta", "1", 1), halted_at=NUMBER_MAX),
        ApplicationRecord("a", round=NUMBER_MAX),
    ],
)
def test_record_with_a_number_too_high_to_be_superseded_is_dropped(record: TableRecord) -> None:
    assert deliver("alpha", TableUpdate(EPOCH, Batch(records=(record,)))) == ([], ["alpha"])


def test_assignment_with_the_longest_allowed_process_name_is_delivered() -> None:
    namespec = f"{'g' * NAME_LENGTH_MAX}:{'p' * NAME_LENGTH_MAX}"
    update = TableUpdate(EPOCH, Batch(records=(Assignment(namespec, "", RunRecord("m", "1", 1)),)))
    assert deliver("alpha", update) == ([TableMessageReceived("alpha", update)], [])
