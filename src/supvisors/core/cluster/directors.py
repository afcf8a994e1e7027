"""The option `directors`: the addresses that may lead and give orders to other hosts.

Invariants: a host that is not a director reports on itself and on the peers that it can reach. Its
commands, fences, reports of lost hosts, desired state and claims of mastership are ignored.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from enum import Enum

from supvisors.core.inputs import (
    CallReceived,
    HeartbeatReceived,
    Input,
    MasterRequest,
    PastReceived,
    SnapshotReceived,
    StreamRecordReceived,
    TableMessageReceived,
    Wake,
)
from supvisors.core.messages import (
    CallResult,
    Heartbeat,
    HostLost,
    HostRecovered,
    Past,
    TableFetch,
)
from supvisors.core.outbox import Outbox
from supvisors.core.outputs import CompleteRequest, SendCallResult
from supvisors.core.records import DesiredState, DirectorRecord
from supvisors.model import Topology


class Standing(Enum):
    """Whether a director serves the requests of a member."""

    ADMITTED = "admitted"
    #: It has not joined yet, or the director may have missed its removal or its fence.
    UNCONFIRMED = "unconfirmed"
    FENCED = "fenced"
    REMOVED = "removed"


class Directors:
    """The addresses that the option names, or the record that overrides it.

    Args:
        names: none for every address.
        local: the address whose agent this is.

    Attributes:
        has_members: the other addresses are members, which know only themselves and the directors.
        is_member: this agent runs as one of those. It restarts to change that.
        record: the latest promotion or demotion, or None if there has been none.
        consoles: the members whose operators give orders.
    """

    def __init__(
        self,
        names: Iterable[str],
        local: str,
        outbox: Outbox,
        topology: Topology = Topology.MESH,
        consoles: Iterable[str] = (),
    ) -> None:
        self.names = tuple(names)
        self.consoles = frozenset(consoles)
        self.has_members = topology is not Topology.MESH
        self.is_member = self.has_members and local not in self.names
        self._local = local
        self._outbox = outbox
        self.record: DirectorRecord | None = None

    def adopt(self, record: DirectorRecord) -> None:
        """Use the directors of a record from now on."""
        self.record = record
        self.names = record.names

    @property
    def stamp(self) -> int:
        """The stamp of the record, or 0 without one."""
        return self.record.stamp if self.record is not None else 0

    @property
    def words(self) -> str:
        """Their names, for operators; '' when every address is one."""
        return ", ".join(self.names)

    def may(self, address: str) -> bool:
        """Tell whether an address may lead and give orders."""
        return not self.names or address in self.names

    def is_trusted(self, address: str) -> bool:
        """Return whether a manual start on a host changes the desired state."""
        return self.may(address) or address in self.consoles

    def may_send(self, received: TableMessageReceived) -> bool:
        """Return whether a table message counts. In a mesh, every host may fetch the table."""
        is_fetch = isinstance(received.message, TableFetch) and not self.has_members
        return not self.is_member and (is_fetch or self.may(received.address))

    def filter(self, input_: Input) -> Input:
        """Return the part of what happens that counts; only time passes where nothing does.

        A request that does not count is answered with a refusal.
        """
        if not self.names:
            return input_
        match input_:
            case MasterRequest(request=request) if not self.may(self._local):
                text = (
                    f"{self._local} is not a director (a host listed in the 'directors' option), "
                    "so it cannot send commands to other hosts. Hint: "
                    f"run the command on one of {self.words}"
                )
                self._outbox.emit(CompleteRequest(request, "FAILED", text))
                return Wake()
            case CallReceived(address=address, call=call) if not self.may(address):
                why = (
                    f"{self._local} accepts commands only from the directors ({self.words}), the "
                    "hosts listed in the 'directors' option"
                )
                self._outbox.emit(SendCallResult(address, CallResult(call.call_id, "FAILED", why)))
                return Wake()
            case StreamRecordReceived(
                address=address, record=HostLost() | HostRecovered() | DesiredState()
            ):
                return input_ if self.may(address) else Wake()
            case HeartbeatReceived(address=address, heartbeat=heartbeat) if not self.may(address):
                if _tells_of_others(address, heartbeat):
                    return replace(input_, heartbeat=_of_itself(address, heartbeat))
            case SnapshotReceived(address=address, peer_list=said) if not self.may(address):
                said = replace(said, lost=(), silent=(), left_out=None, roster=())
                said = replace(said, desired=(), locations=(), timestamp=0, rules=None)
                return replace(input_, peer_list=said)
            case PastReceived(address=address, past=past) if not self._tells_of(
                address, past.address
            ):
                return replace(input_, past=Past(past.number, past.address))
        return input_

    def _tells_of(self, teller: str, address: str) -> bool:
        return teller in (address, self._local) or self.may(teller)


def _tells_of_others(address: str, heartbeat: Heartbeat) -> bool:
    """Tell whether `_of_itself` would change a beat: its copies cost more than all else of it."""
    if (
        heartbeat.leads
        or heartbeat.fences
        or heartbeat.away
        or heartbeat.unknown
        or heartbeat.ending is not None
    ):
        return True
    if heartbeat.peers is not None and (heartbeat.peers.silent or heartbeat.peers.unknown):
        return True
    return bool(heartbeat.absences) and any(each.address != address for each in heartbeat.absences)


def _of_itself(address: str, heartbeat: Heartbeat) -> Heartbeat:
    """Return what a beat says of its own address."""
    absences = tuple(each for each in heartbeat.absences if each.address == address)
    peers = replace(heartbeat.peers, silent="", unknown="") if heartbeat.peers is not None else None
    said = replace(heartbeat, leads=False, fences=(), away=(), unknown=(), ending=None)
    return replace(said, absences=absences, peers=peers)
