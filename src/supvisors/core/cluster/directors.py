"""Implements the `directors` option: the hosts that can become master and send commands.

A host that is not a director reports on itself and on the peers that it can reach. Its commands,
fences, reports of lost hosts, desired state and claims of mastership are ignored.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from enum import Enum

from supvisors.core.outbox import Outbox
from supvisors.core.protocol.inputs import (
    CallReceived,
    HeartbeatReceived,
    HistoryReceived,
    Input,
    MasterRequest,
    SnapshotReceived,
    StreamRecordReceived,
    TableMessageReceived,
    Wake,
)
from supvisors.core.protocol.messages import (
    CallResult,
    EventHistory,
    Heartbeat,
    HostLost,
    HostRecovered,
    TableFetch,
)
from supvisors.core.protocol.outputs import CompleteRequest, SendCallResult
from supvisors.core.protocol.records import DesiredState, DirectorRecord
from supvisors.domain.model import Topology


class Standing(Enum):
    """A host's status in the cluster, which decides whether its requests are served."""

    ADMITTED = "admitted"
    #: It has not joined yet, or the director may have missed its removal or its fence.
    UNCONFIRMED = "unconfirmed"
    FENCED = "fenced"
    REMOVED = "removed"


class Directors:
    """Tracks which hosts are directors, and filters input from other hosts.

    The list comes from the `directors` option until a promotion or demotion overrides it.

    Args:
        names: the directors; empty if every host is one.
        local: the name of this host.
        core: the option `core`, which restricts voting and mastership to some directors of a mesh.
            The other directors keep their right to send commands.

    Attributes:
        has_members: the other hosts are members, which know only themselves and the directors.
        is_member: this agent runs as a member. It has to restart to change its role.
        record: the latest promotion or demotion, or None if there has been none.
        consoles: the members from which operators may send commands.
    """

    def __init__(
        self,
        names: Iterable[str],
        local: str,
        outbox: Outbox,
        topology: Topology = Topology.MESH,
        consoles: Iterable[str] = (),
        core: Iterable[str] = (),
    ) -> None:
        self.names = tuple(names)
        self.consoles = frozenset(consoles)
        self.core = tuple(core)
        self.has_members = topology is not Topology.MESH
        self.is_member = self.has_members and local not in self.names
        self._local = local
        self._outbox = outbox
        self.record: DirectorRecord | None = None

    def adopt(self, record: DirectorRecord) -> None:
        """Replace the list of directors with that of `record`."""
        self.record = record
        self.names = record.names

    @property
    def stamp(self) -> int:
        """When the list of directors last changed, in POSIX ns; 0 if never."""
        return self.record.stamp if self.record is not None else 0

    @property
    def names_text(self) -> str:
        """The directors, separated by commas, or '' if every host is one."""
        return ", ".join(self.names)

    @property
    def voters(self) -> tuple[str, ...]:
        """The directors that may vote and become master; empty if every host may."""
        return self.core or self.names

    def may_lead(self, address: str) -> bool:
        """Return whether a host may vote and become master."""
        return not self.voters or address in self.voters

    def includes(self, address: str) -> bool:
        """Return whether a host is a director. Without `core`, every director can become master."""
        return not self.names or address in self.names

    def is_trusted(self, address: str) -> bool:
        """Return whether operators may send commands to the whole cluster from this host.

        That is true of directors and of those in the option `consoles`. A manual start on such a
        host changes the desired state.
        """
        return self.includes(address) or address in self.consoles

    def may_send(self, received: TableMessageReceived) -> bool:
        """Return whether to accept a peer's message about replicating the assignment table.

        Only directors may send these messages, except that in a mesh any host may fetch the table.
        A member accepts none.
        """
        is_fetch = isinstance(received.message, TableFetch) and not self.has_members
        return not self.is_member and (is_fetch or self.includes(received.address))

    def filter(self, input_: Input) -> Input:
        """Return an input message without the parts that its sender is not authorized to send.

        If nothing remains, return the empty input `Wake`. An unauthorized request gets an error
        response.
        """
        if not self.names:
            return input_

        match input_:
            case MasterRequest(request=request) if not self.includes(self._local):
                text = (
                    f"{self._local} is not a director (a host listed in the 'directors' option), "
                    "so it cannot send commands to other hosts. Hint: "
                    f"run the command on one of {self.names_text}"
                )
                self._outbox.emit(CompleteRequest(request, "FAILED", text))
                return Wake()

            case CallReceived(address=address, call=call) if not self.includes(address):
                why = (
                    f"{self._local} accepts commands only from the directors ({self.names_text}), "
                    "the hosts listed in the 'directors' option"
                )
                self._outbox.emit(SendCallResult(address, CallResult(call.call_id, "FAILED", why)))
                return Wake()

            case StreamRecordReceived(
                address=address, record=HostLost() | HostRecovered() | DesiredState()
            ):
                return input_ if self.includes(address) else Wake()

            case HeartbeatReceived(address=address, heartbeat=heartbeat) if not self.includes(
                address
            ):
                if _reports_on_others(address, heartbeat):
                    return replace(input_, heartbeat=_without_other_hosts(address, heartbeat))

            case SnapshotReceived(address=address, peer_list=filtered) if not self.includes(
                address
            ):
                filtered = replace(filtered, lost=(), silent=(), left_out=None, roster=())
                filtered = replace(filtered, desired=(), locations=(), timestamp=0, rules=None)
                return replace(input_, peer_list=filtered)

            case HistoryReceived(address=address, past=past) if not self._may_report_on(
                address, past.address
            ):
                return replace(input_, past=EventHistory(past.number, past.address))
        return input_

    def _may_report_on(self, sender: str, address: str) -> bool:
        return sender in (address, self._local) or self.includes(sender)


def _reports_on_others(address: str, heartbeat: Heartbeat) -> bool:
    """Return whether a heartbeat has fields reserved for directors.

    This check avoids the cost of copying every heartbeat in `_without_other_hosts`.
    """
    if (
        heartbeat.leads
        or heartbeat.fences
        or heartbeat.away
        or heartbeat.ended
        or heartbeat.unknown
        or heartbeat.ending is not None
    ):
        return True
    if heartbeat.peers is not None and (heartbeat.peers.silent or heartbeat.peers.unknown):
        return True
    return bool(heartbeat.absences) and any(each.address != address for each in heartbeat.absences)


def _without_other_hosts(address: str, heartbeat: Heartbeat) -> Heartbeat:
    """Return a heartbeat without the fields reserved for directors."""
    absences = tuple(each for each in heartbeat.absences if each.address == address)
    peers = replace(heartbeat.peers, silent="", unknown="") if heartbeat.peers is not None else None
    filtered = replace(heartbeat, leads=False, fences=(), away=(), unknown=(), ending=None)
    ended = tuple(each for each in heartbeat.ended if each[0] == address)
    return replace(filtered, absences=absences, peers=peers, ended=ended)
