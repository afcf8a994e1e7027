"""Formats the inputs and outputs of the core briefly, for traces."""

from __future__ import annotations

from dataclasses import asdict

from supvisors.core.protocol.inputs import (
    GroupAdded,
    GroupsReset,
    HeartbeatReceived,
    HistoryReceived,
    LocalTick,
    PeerSnapshot,
    ProcessChanged,
    ProcessListLoaded,
    SnapshotReceived,
    Started,
    StreamRecordReceived,
)
from supvisors.core.protocol.messages import EventHistory, Fence, Heartbeat, HostLost, Vote
from supvisors.core.protocol.outputs import (
    AppendRecord,
    EventGap,
    FetchHistory,
    LogEntry,
    PersistFences,
    Publish,
    SendHeartbeat,
)
from supvisors.domain.model import (
    AddressStatus,
    ApplicationStatus,
    HealthStatus,
    ProcessEvent,
    ProcessStatus,
    SupvisorsStatus,
)
from supvisors.domain.process_info import ProcessInfo


def short(value: object) -> str:
    """Return an input, an output or a part of one as a few words."""
    if isinstance(value, HistoryReceived):
        return f"{value.address} tells {short(value.past)}"
    return _input(value) or _output(value) or _message(value) or _body(value) or repr(value)


def _input(value: object) -> str:
    match value:
        case Started(fences):
            return f"Started{_fences(fences)}"
        case LocalTick():
            return "Tick"
        case HeartbeatReceived():
            return f"Heartbeat {value.address}.{value.incarnation[-4:]} {short(value.heartbeat)}"
        case StreamRecordReceived():
            return f"Received {value.address}.{value.incarnation[-4:]} {short(value.record)}"
        case SnapshotReceived():
            return f"Snapshot {value.address}.{value.incarnation[-4:]} {short(value.peer_list)}"
        case ProcessListLoaded():
            lost = f" lost={value.lost}" if value.lost else ""
            return f"Loaded #{value.seq}.{value.boot[-4:]}{lost} {_infos(value.processes)}"
        case ProcessChanged():
            name = f"{value.group}:{value.name}"
            return f"#{value.seq}.{value.boot[-4:]} {name} {value.state.name}"
        case GroupAdded():
            return f"#{value.seq} added {value.group} {_infos(value.processes)}"
        case GroupsReset():
            return f"#{value.seq} reset {_infos(value.processes)}"
    return ""


def _output(value: object) -> str:
    match value:
        case Publish(body, source):
            return f"pub {short(body)}{f' #{source[2]}' if source else ''}"
        case FetchHistory(peer, wanted):
            return f"ask {peer} for {wanted.address}.{wanted.boot[-4:]} after {wanted.after}"
        case EventGap():
            return f"gap {value.address}.{value.boot[-4:]} {value.first} to {value.last}"
        case LogEntry():
            facts = " ".join(f"{name}={fact}" for name, fact in value.facts)
            return f"{value.level}: {value.reason} | {facts}"
        case PersistFences(fences):
            return f"Persist{_fences(fences)}"
        case SendHeartbeat(heartbeat):
            return f"Send {short(heartbeat)}"
        case AppendRecord(record):
            return f"Record {short(record)}"
    return ""


def _message(value: object) -> str:
    match value:
        case EventHistory():
            numbers = ",".join(str(event.number) for event in value.events)
            return f"past of {value.address}: {value.incarnations} {numbers}"
        case Heartbeat():
            parts = [f"{value.state.name[:4]}{' leads' * value.leads}{' ready' * value.ready}"]
            sets = asdict(value.peers) if value.peers else {"reachable": _names(value.reachable)}
            parts += (f"{name}={text}" for name, text in sets.items() if text)
            parts.append(f"vote={short(value.vote)}{_fences(value.fences)}")
            leaving = f" leaving={value.leaving}/{value.grace_s}s" if value.leaving else ""
            return f"beat{value.number} {' '.join(parts)}{leaving}"
        case Vote():
            return f"{value.epoch}/{value.address}.{value.boot[-4:]}"
        case HostLost():
            who = f"{value.address}.{value.boot[-4:]}"
            return f"lost {who} beat={value.beat} {_infos(value.processes)}{' left' * value.left}"
        case PeerSnapshot():
            lost = ", ".join(map(short, value.lost))
            return f"#{value.tap_seq}.{value.tap_boot[-4:]} {_infos(value.processes)} [{lost}]"
        case ProcessInfo():
            return f"{value.namespec}={value.state.name}"
    return ""


def _body(value: object) -> str:
    match value:
        case SupvisorsStatus(state):
            return f"supvisors {state.name}"
        case AddressStatus():
            return f"address {value.address_name} {value.state.name}"
        case ApplicationStatus():
            failures = f"{' major' * value.major_failure}{' minor' * value.minor_failure}"
            return f"application {value.application_name} {value.state.name}{failures}"
        case ProcessStatus():
            name = f"{value.application_name}:{value.process_name}"
            return f"process {name} {value.state.name} on {_names(value.addresses)}"
        case ProcessEvent():
            return f"event {value.group}:{value.name} {value.state.name} from {value.address}"
        case HealthStatus():
            return f"health {value.namespec} {value.state.name} on {value.address}"
    return ""


def _names(names: tuple[str, ...]) -> str:
    return f"[{','.join(names)}]"


def _infos(infos: tuple[ProcessInfo, ...]) -> str:
    return f"({' '.join(map(short, infos))})"


def _fences(fences: tuple[Fence, ...]) -> str:
    parts = [f"{f.address}@{f.generation}{'!' if f.fenced else '-'}{f.by}" for f in fences]
    return f" fences={','.join(parts)}" if parts else ""
