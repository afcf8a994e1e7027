"""Splits the messages about the assignment table into parts that fit the bus, and joins them."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Final

from supvisors.bus.codec import REQUEST_BYTES_MAX, TablePart
from supvisors.bus.validation import InvalidValueError, check_table_message
from supvisors.core.operators.decoding import decode_command
from supvisors.core.protocol.inputs import BusInput, TableMessageReceived
from supvisors.core.protocol.messages import TableFetch, TableMessage
from supvisors.storage.table_format import TableFormatError, decode_message, encode_message

#: The room that an envelope needs around its data.
ENVELOPE_BYTES: Final = 256
#: The longest message, after compression.
MESSAGE_BYTES_MAX: Final = 16 * 1024 * 1024
#: The incomplete messages that are kept. The core repeats a request whose response is dropped.
INCOMPLETE_MAX: Final = 4
#: The limit of the JSON from a host that is not a director, which may only fetch the table.
FETCH_BYTES_MAX: Final = 8192


class TableChannel:
    """Splits outgoing table messages, and reassembles and validates incoming ones.

    Args:
        directors: the hosts that may send any table message; empty for all hosts.
        drop: is called with the peer and the reason for each dropped message.
    """

    def __init__(self, directors: Collection[str], drop: Callable[[str, str], None]) -> None:
        self._directors = directors
        self._drop = drop
        self._count = 0
        self._incomplete: dict[tuple[str, int, int], dict[int, bytes]] = {}

    def set_directors(self, directors: Collection[str]) -> None:
        """Accept all table messages from these hosts from now on."""
        self._directors = directors

    def split(self, message: TableMessage, bytes_max: int) -> list[TablePart]:
        """Return the parts of a message, each of which is at most `bytes_max` long when encoded."""
        data = encode_message(message)
        size = (min(bytes_max, REQUEST_BYTES_MAX) - ENVELOPE_BYTES) * 3 // 4  # base64
        starts = range(0, len(data), size)
        self._count += 1
        return [
            TablePart(self._count, index, len(starts), data[start : start + size])
            for index, start in enumerate(starts)
        ]

    def handle_part(self, peer: str, part: TablePart, wall_ns: int) -> list[BusInput]:
        """Return the message that this part completes, if there is one and it is valid."""
        try:
            if not self._directors or peer in self._directors:
                data = self._join(peer, part)
                if data is None:
                    return []
                message = decode_message(data, decode_command)
            else:
                message = _decode_fetch(part)
            check_table_message(message, wall_ns)
        except _NotDirectorError:
            self._drop(peer, "only directors may change the assignment table")
        except (TableFormatError, InvalidValueError):
            self._drop(peer, "invalid value")
        else:
            return [TableMessageReceived(peer, message)]
        return []

    def _join(self, peer: str, part: TablePart) -> bytes | None:
        key = peer, part.number, part.count
        parts = self._incomplete.pop(key, {})
        parts[part.index] = part.data
        if len(parts) == part.count:
            return b"".join(parts[index] for index in range(part.count))
        if sum(map(len, parts.values())) > MESSAGE_BYTES_MAX:
            raise InvalidValueError("the message is too long")
        self._incomplete[key] = parts
        if len(self._incomplete) > INCOMPLETE_MAX:
            del self._incomplete[next(iter(self._incomplete))]
        return None


class _NotDirectorError(Exception):
    """A host that is not a director sent a message other than a fetch."""


def _decode_fetch(part: TablePart) -> TableFetch:
    try:
        message = decode_message(part.data, decode_command, FETCH_BYTES_MAX)
    except TableFormatError:
        raise _NotDirectorError from None
    if not isinstance(message, TableFetch):
        raise _NotDirectorError
    return message
