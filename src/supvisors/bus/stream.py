"""Both ends of a stream of records, without the network between them.

Invariants: what an inbox tells of one stream `(address, agent boot)` is a list, then the
records after it in order and once; a hole is told once, before what follows it; a boot that
was left never comes back; both ends are bounded.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from typing import Final

from supvisors.core.inputs import (
    BusFact,
    HeartbeatReceived,
    PeerSnapshot,
    SnapshotReceived,
    StreamGap,
    StreamRecord,
    StreamRecordReceived,
)
from supvisors.core.messages import Heartbeat

#: Records of our own that a peer can fetch; before them it gets the list.
OUTBOX_RECORDS_MAX: Final = 2000
#: Records of a peer that a third host can fetch here.
INBOX_RECORDS_MAX: Final = 200
#: The same at a director of members: as many of each of a thousand would double its memory.
MEMBER_RECORDS_MAX: Final = 20
#: Records that wait for an earlier one or for the list.
EARLY_RECORDS_MAX: Final = 500
#: Boots of dead agents that are remembered for each peer.
LEFT_MAX: Final = 8
#: Requests under way for one peer; the core asks again before it has as many.
ASKS_MAX: Final = 8
#: Beats in a row that a boot needs which we never met and which speaks from the past.
DOUBTS: Final = 3


class _Ring:
    """The last records of a stream, and the number of the last one."""

    def __init__(self, size: int) -> None:
        self.seq = 0
        self._records: deque[StreamRecord] = deque(maxlen=size)

    def restart(self, seq: int) -> None:
        self.seq = seq
        self._records.clear()

    def append(self, record: StreamRecord) -> None:
        self.seq += 1
        self._records.append(record)

    def after(self, seq: int) -> tuple[StreamRecord, ...] | None:
        """Return the records after `seq`, None when one of them is gone."""
        count = self.seq - seq
        if count > len(self._records):
            return None
        return tuple(self._records)[-count:] if count > 0 else ()


class StreamOutbox:
    """Our stream: numbers our records from 1 and keeps the last ones.

    Args:
        boot: identity of our agent.
        size: how many records are kept.
    """

    def __init__(self, boot: str, size: int = OUTBOX_RECORDS_MAX) -> None:
        self.boot = boot
        self._ring = _Ring(size)

    @property
    def seq(self) -> int:
        """Number of the last record, 0 before the first."""
        return self._ring.seq

    def append(self, record: StreamRecord) -> int:
        """Take a record; return its number."""
        self._ring.append(record)
        return self._ring.seq

    def after(self, boot: str, seq: int) -> tuple[StreamRecord, ...] | None:
        """Return the records after `seq`, None when they are gone or the boot is not ours."""
        return self._ring.after(seq) if boot == self.boot else None


class StreamInbox:
    """The receiving end for one peer: its heartbeats, and the stream of its agent.

    Args:
        address: the peer.
        dropped: told a reason for each message that changes nothing.
        size: how many told records are kept for a third host.
        early_max: how many records may wait for an earlier one.
    """

    def __init__(
        self,
        address: str,
        dropped: Callable[[str], None],
        size: int = INBOX_RECORDS_MAX,
        early_max: int = EARLY_RECORDS_MAX,
    ) -> None:
        self.address = address
        self.boot = ""
        self._dropped = dropped
        self._early_max = early_max
        self._left: deque[str] = deque(maxlen=LEFT_MAX)
        #: The boot is known from the peer itself, not from a third host alone.
        self._is_first_hand = False
        self._beat_number = -1
        self._sent_ms = 0
        self._doubt = ("", -1, 0)  # boot, number of its last beat, how many beats
        self._delivered = _Ring(size)
        self._asks: dict[int, str] = {}
        self.forget()

    def forget(self) -> None:
        """Follow nothing until the list was fetched again. Boots that were left stay known."""
        self._is_listed = False
        self._awaits_list = False
        self._delivered.restart(0)
        self._early: dict[int, StreamRecord] = {}
        self._known_seq = 0  # the highest number that we heard of
        self._missed_after: int | None = None  # where the hole is that was told last
        self._asks.clear()

    # --- what the peer says by itself ------------------------------------------------------

    def tick(
        self, boot: str, last_seq: int, sent_ms: int, heartbeat: Heartbeat, local_ms: int
    ) -> list[BusFact]:
        """Take a beat, whose agent had told `last_seq` records; return the facts."""
        if boot != self.boot:
            if not self._accept_successor(boot, sent_ms, heartbeat.number):
                return []
            if self._is_first_hand:
                self._left.append(self.boot)
            self._follow(boot)
        elif heartbeat.number <= self._beat_number:
            self._dropped("late heartbeat")
            return []
        self._is_first_hand = True
        self._doubt = ("", -1, 0)
        self._beat_number = heartbeat.number
        self._sent_ms = sent_ms
        self._known_seq = max(self._known_seq, last_seq)
        return [
            HeartbeatReceived(self.address, sent_ms, local_ms, boot, heartbeat),
            *self._settle(),
        ]

    def _accept_successor(self, boot: str, sent_ms: int, number: int) -> bool:
        """Tell whether the agent that says it is `boot` follows the one that we know.

        A late beat of a dead agent that we never met would make us leave the living one for
        ever. It gives itself away by its date. As a clock may have been set back, dates decide
        only until such a boot has beaten alone for some time.

        An agent that outlived its supervisord may still beat when its successor has begun, and be
        taken for the later one. So a boot that was left counts again when it goes on alone.
        """
        is_later = sent_ms > self._sent_ms
        is_left = boot in self._left
        if is_left and not is_later:
            self._dropped("sent before the agent restarted")
            return False
        if not is_left and (is_later or not self._is_first_hand):
            return True
        doubtful, last, count = self._doubt
        if boot != doubtful:
            last = -1
            count = 0
        if number > last:
            self._doubt = (boot, number, count + 1)
        if self._doubt[2] >= DOUBTS:
            if is_left:
                self._left.remove(boot)
            return True
        self._dropped("sent before the agent restarted" if is_left else "unconfirmed agent restart")
        return False

    def _follow(self, boot: str) -> None:
        asks = dict(self._asks)  # the answers may be those of the new agent
        self.forget()
        self._asks = asks
        self.boot = boot
        self._beat_number = -1
        self._is_first_hand = False

    def record(self, boot: str, seq: int, record: StreamRecord) -> list[BusFact]:
        """Take a record of the stream; return the facts."""
        if boot != self.boot:
            self._dropped(
                "sent before the agent restarted"
                if boot in self._left
                else "from an unknown agent process"
            )
            return []
        if seq in self._early or (self._is_listed and seq <= self._delivered.seq):
            self._dropped("duplicate")
            return []
        self._known_seq = max(self._known_seq, seq)
        if len(self._early) < self._early_max or seq == self._delivered.seq + 1:
            self._early[seq] = record
        else:
            self._dropped(
                "too many messages were waiting for an earlier message that has not arrived"
            )
        return self._settle()

    # --- fetches ---------------------------------------------------------------------------

    def ask(self, number: int, peer: str, boot: str, whole: bool) -> int | None:
        """Note that `peer` is being asked; return after which record, None for the list.

        When the list of a stream that we follow is wanted, its records wait for it.
        """
        follows = self._is_listed and boot == self.boot
        self._awaits_list = follows and whole
        while len(self._asks) >= ASKS_MAX:
            del self._asks[next(iter(self._asks))]
        self._asks[number] = peer
        return self._delivered.seq if follows and not whole else None

    def no_answer(self, number: int, peer: str) -> list[BusFact]:
        """Take the answer that there is nothing to answer with yet."""
        if self._close_request(number, peer):
            self._awaits_list = False
        return self._settle()

    def take_snapshot(
        self, number: int, peer: str, boot: str, seq: int, peer_list: PeerSnapshot
    ) -> list[BusFact]:
        """Take a list that is true at record `seq`, told by `peer`; return the facts."""
        if not self._close_request(number, peer):
            return []
        if boot != self.boot:
            if peer == self.address or boot in self._left:
                self._dropped(
                    "sent before the agent restarted"
                    if boot in self._left
                    else "from an unknown agent process"
                )
                return []
            self._follow(boot)
        self._awaits_list = False
        if self._is_listed and seq < self._delivered.seq:
            self._dropped("late response")
            return self._settle()
        advances = not self._is_listed or seq > self._delivered.seq
        held = self._deliver(up_to=seq) if self._is_listed else []  # no list has the end of a plan
        self._is_listed = True
        self._missed_after = None
        self._delivered.restart(seq)
        self._let_go(keeps_later=advances)
        return [*held, SnapshotReceived(self.address, boot, peer_list), *self._settle()]

    def take_records(
        self, number: int, peer: str, boot: str, after: int, records: Sequence[StreamRecord]
    ) -> list[BusFact]:
        """Take the records after `after`, told by `peer`; return the facts."""
        if not self._close_request(number, peer):
            return []
        if boot != self.boot or not self._is_listed or after > self._delivered.seq:
            self._dropped("late response")
            return []
        fresh = records[self._delivered.seq - after :]
        self._early.update(enumerate(fresh, self._delivered.seq + 1))
        self._missed_after = None
        self._let_go(keeps_later=bool(fresh))
        return self._settle()

    def after(self, boot: str, seq: int) -> tuple[StreamRecord, ...] | None:
        """Return the told records after `seq`, for a third host; None when we cannot."""
        return self._delivered.after(seq) if self._is_listed and boot == self.boot else None

    @property
    def listed_seq(self) -> int | None:
        """Number of the record up to which all was told, None when nothing was."""
        return self._delivered.seq if self._is_listed else None

    def _close_request(self, number: int, peer: str) -> bool:
        if self._asks.get(number) != peer:
            self._dropped("late response")
            return False
        for older in [ask for ask in self._asks if ask <= number]:
            del self._asks[older]
        return True

    # --- what follows from it --------------------------------------------------------------

    def _let_go(self, keeps_later: bool) -> None:
        """Drop what an answer made void.

        Without an advance the peer does not have what it announced. Then the next tick shall
        show the hole again, and not this answer: it would be asked without a pause.
        """
        delivered = self._delivered.seq
        self._early = {s: r for s, r in self._early.items() if keeps_later and s > delivered}
        self._known_seq = max(self._early, default=delivered)

    def _deliver(self, up_to: int) -> list[BusFact]:
        """Tell the records that follow without a hole, as far as a number."""
        facts: list[BusFact] = []
        while (seq := self._delivered.seq + 1) <= up_to and seq in self._early:
            self._delivered.append(record := self._early.pop(seq))
            facts.append(StreamRecordReceived(self.address, self.boot, record))
        return facts

    def _settle(self) -> list[BusFact]:
        """Tell the records whose turn it is, and a hole that was not told yet."""
        if not self._is_listed or self._awaits_list:
            return []
        facts = self._deliver(up_to=self._delivered.seq + len(self._early))
        delivered = self._delivered.seq
        if self._known_seq > delivered and self._missed_after != delivered:
            self._missed_after = delivered
            facts.append(StreamGap(self.address, self.boot))
        return facts
