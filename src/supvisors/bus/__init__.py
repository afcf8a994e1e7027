"""Between agents: the contract that every transport keeps."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Protocol

from supvisors.core.inputs import (
    BusFact,
    LeaseResult,
    NatsLink,
    PeerSnapshot,
    StreamRecord,
    TableStreamResult,
)
from supvisors.core.messages import (
    Call,
    CallResult,
    Heartbeat,
    HostSets,
    NameMessage,
    Past,
    PastWanted,
    TableMessage,
)
from supvisors.core.records import Machine


class StoreError(Exception):
    """The servers of a hub did not keep or give something; the text says why, for operators."""


class Interest(Enum):
    """The broadcasts that an agent hears, by its role."""

    #: in a mesh: all beats and all records
    ALL = "all"
    #: the same; and it beats a second time, in the short form for members
    DIRECTOR = "director"
    #: those short beats alone
    MEMBER = "member"


class PeerLists(Protocol):
    """The agent's source of snapshots, asked when a peer fetches."""

    def __call__(self, address: str, had: HostSets | None = None, /) -> PeerSnapshot | None:
        """Return what is known of an address at this instant, None when that is nothing yet.

        Args:
            had: as the asker gave it to `Bus.fetch`.
        """


class Recall(Protocol):
    """The agent's source of past events, asked when a peer has missed some."""

    def __call__(self, wanted: PastWanted, answer: Callable[[Past], None]) -> None:
        """Have `answer` called with what is held of it: on the loop, at once or later, or never."""


class NameGuard(Protocol):
    """The agent's decisions about machines that use the same name."""

    @property
    def machine(self) -> Machine | None:
        """This machine, or None while it is not known."""

    @property
    def is_suspended(self) -> bool:
        """Whether our name belongs to another machine, so that only verdicts are delivered."""

    def admits(self, name: str, machine: Machine, /) -> bool:
        """Return whether the heartbeats of a machine count as those of the peer with this name."""


@dataclass(frozen=True, slots=True)
class _NoGuard:
    machine: Machine | None = None
    is_suspended: bool = False

    def admits(self, _name: str, _machine: Machine, /) -> bool:
        return True


#: Admits every machine.
NO_GUARD: NameGuard = _NoGuard()


def recall_nothing(wanted: PastWanted, answer: Callable[[Past], None]) -> None:
    """Answer that nothing is held."""
    answer(Past(wanted.number, wanted.address))


#: Takes an answer as JSON.
Answered = Callable[[bytes], None]
#: Takes a peer, its request as JSON, and the way to answer it: at once or later, or never.
Serve = Callable[[str, bytes, Answered], None]


def serve_nothing(_peer: str, _request: bytes, _answer: Answered) -> None:
    """Answer no request."""


NatsFact = NatsLink | LeaseResult | TableStreamResult


def _ignore(_fact: NatsFact) -> None:
    """Have nothing to do with a hub."""


@dataclass(frozen=True, slots=True)
class LocalAgent:
    """The agent that a transport serves.

    Attributes:
        incarnation: identity of this life of the agent.
        lists: asked when a peer fetches.
        take: gets the facts, on the loop; when it returns, `lists` knows of the fact.
        recall: asked when a peer wants events of the past.
        serve: asked when a peer makes a `request`.
        handle_nats: gets the facts of an engine with a hub, on the loop.
        directors: the hosts that may change the assignment table; empty for all hosts.
    """

    incarnation: str
    lists: PeerLists
    take: Callable[[BusFact], None]
    recall: Recall = recall_nothing
    serve: Serve = serve_nothing
    handle_nats: Callable[[NatsFact], None] = _ignore
    interest: Interest = Interest.ALL
    directors: Sequence[str] = ()
    names: NameGuard = NO_GUARD


class Bus(Protocol):
    """One agent's end of the bus."""

    @property
    def counts(self) -> Mapping[tuple[str, str], int]:
        """Counts of dropped messages, by peer ('' for a stranger) and reason."""

    @property
    def version_errors(self) -> Mapping[str, str]:
        """An error message for each peer whose latest message had an incompatible bus version."""

    @property
    def bytes_max(self) -> int:
        """Length of the longest beat or record that leaves; a longer one is dropped and counted."""

    def tick(self, heartbeat: Heartbeat) -> None:
        """Tell every peer that we live; with it goes the number of our last record."""

    def record(self, record: StreamRecord) -> None:
        """Append a record to our stream."""

    def fetch(
        self,
        address: str,
        boot: str,
        whole: bool,
        via: str | None = None,
        had: HostSets | None = None,
    ) -> None:
        """Ask for the records after the last one that was told, or for the list.

        The list comes when `whole` is wanted, when nothing of this agent was told yet, or when
        the records are not kept any more. No answer at all may come: the core asks again.
        When `whole` is wanted of a stream that is followed, its records wait for the list.
        Through a third host come its list and records, with the boot that it knows, but no
        ticks; what it has later has to be asked for again.

        Args:
            address: the owner of the stream.
            boot: identity of its agent.
            via: the peer to ask, when it is not the owner of the stream.
            had: the hosts that the list may leave out; the asked agent's `PeerLists` gets it.
        """

    def ask_past(self, address: str, wanted: PastWanted) -> None:
        """Ask a peer for events of the past: `PastReceived`, or no answer at all."""

    def call(self, address: str, call: Call) -> None:
        """Bring a call to a peer, or lose it: `CallReceived` there, as often as it is brought."""

    def answer(self, address: str, answer: CallResult) -> None:
        """Bring the outcome of a call to the peer whose call it was: `CallResultReceived` there."""

    def send_table(self, address: str | None, message: TableMessage) -> None:
        """Deliver a message of any length or lose it. None addresses all peers except members."""

    def send_name_message(self, address: str, message: NameMessage) -> None:
        """Deliver a claim or a verdict, or lose it.

        A verdict also goes to the connection from which the claim came, because the claimant need
        not be the machine that the transport connects to.
        """

    def request(self, address: str, request: bytes, answered: Answered) -> None:
        """Bring JSON to the `serve` of a peer; `answered` is called once, or never."""

    def set_directors(self, names: Sequence[str]) -> None:
        """Replace `LocalAgent.directors`."""

    def cut(self, address: str) -> None:
        """Take nothing from a peer and answer nothing that it asks, until `join`.

        The peer may still hear our broadcasts, fences included: a transport need not be able to
        choose its listeners. After `join` nothing of its stream is told before its list was fetched
        anew.
        """

    def join(self, address: str) -> None:
        """Make the link to a peer anew."""

    def close(self) -> None:
        """Begin to let go of everything; a good-bye that was ticked before still leaves."""

    async def closed(self) -> None:
        """Return when that has left, or after half a second; the loop may end then."""
