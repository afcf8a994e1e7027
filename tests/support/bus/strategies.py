"""Hypothesis strategies that generate every valid envelope."""

from __future__ import annotations

from dataclasses import replace
from typing import Any, Final, Literal, TypeVar, get_args, get_type_hints

from hypothesis import strategies as st

from supvisors.bus.codec import (
    CallEnvelope,
    CallResultEnvelope,
    ClaimEnvelope,
    DecisionEnvelope,
    Envelope,
    HeartbeatEnvelope,
    HistoryReply,
    HistoryRequest,
    NothingYet,
    RecordEnvelope,
    RecordsReply,
    SnapshotReply,
    StreamRequest,
    TablePart,
)
from supvisors.bus.validation import CODE_MAX
from supvisors.core.operators.command import Command
from supvisors.core.operators.decoding import COMMANDS
from supvisors.core.protocol.inputs import (
    GroupAdded,
    GroupRemoved,
    GroupsReset,
    PeerSnapshot,
    ProcessChanged,
    ReportsChanged,
    StreamRecord,
    SupervisordLeaving,
)
from supvisors.core.protocol.limits import NUMBER_MAX, PUBLISHED_MAX
from supvisors.core.protocol.messages import (
    Backup,
    Call,
    CallResult,
    ClusterStop,
    Digests,
    EventHistory,
    Fence,
    Heartbeat,
    HistoryQuery,
    HostLost,
    HostRecovered,
    Location,
    NameClaim,
    NameDecision,
    NameResponse,
    PublishedEvent,
    RosterEntry,
    RpcAction,
    Vote,
)
from supvisors.core.protocol.records import (
    Cause,
    CauseKind,
    Deployment,
    DesiredState,
    Machine,
    RulesRecord,
)
from supvisors.domain.model import PID_STATES, ExitFacts, ProcessEvent, ProcessState, SupvisorsState
from supvisors.domain.process_info import ProcessInfo, Timing
from supvisors.domain.rules import ConciliationStrategy
from supvisors.domain.runs import (
    CONCLUDED_PHASES,
    SELF_FENCE_MAX_S,
    CauseCode,
    Origin,
    Phase,
    ProcessCause,
    ProgramReport,
    Run,
    RunCommand,
)

T = TypeVar("T")
Reported = TypeVar("Reported", ProcessInfo, ProcessChanged)

_counts: Final = st.integers(0, NUMBER_MAX)
_published: Final = st.integers(0, PUBLISHED_MAX)
_codes: Final = st.integers(0, CODE_MAX)
_texts: Final = st.text(max_size=8)
_words: Final = st.text(min_size=1, max_size=8)
#: Valid names of groups and processes.
_names: Final = _words.map(lambda word: word.replace(":", "."))
_states: Final = st.sampled_from(ProcessState)
_modes: Final[st.SearchStrategy[Literal["shutdown", "reload"]]] = st.sampled_from(
    ["shutdown", "reload"]
)
_actions: Final[st.SearchStrategy[RpcAction]] = st.sampled_from(get_args(RpcAction))
_leavings: Final[st.SearchStrategy[Literal["agent", "supervisord"] | None]] = st.sampled_from(
    ["agent", "supervisord", None]
)


def _few(of: st.SearchStrategy[T]) -> st.SearchStrategy[tuple[T, ...]]:
    return st.lists(of, max_size=3).map(tuple)


def _consistent(reported: Reported) -> Reported:
    """Make the value consistent: only an exit can be unexpected."""
    is_exit = reported.state is ProcessState.EXITED
    return replace(reported, expected=reported.expected or not is_exit)


_exits = st.none() | st.builds(
    ExitFacts, st.none() | _codes, st.none() | _codes, st.none() | _published, _texts
)
_process_causes = st.builds(
    ProcessCause, st.sampled_from(CauseCode), _texts, _texts, st.just("") | _words
)
_timings = st.builds(Timing, _counts, _counts, _counts)
_processes = _few(
    st.builds(
        ProcessInfo,
        _names,
        _names,
        _states,
        st.booleans(),
        _codes,
        _counts,
        _exits,
        _process_causes,
        _published,
        st.booleans(),
        _timings,
    ).map(_consistent)
)
_namespecs = st.builds("{}:{}".format, _names, _names)
_commands = st.builds(RunCommand, _words, _counts, _counts, _counts)
_runs = st.builds(
    Run,
    _words,
    _counts,
    st.sampled_from(Origin),
    _counts,
    _counts,
    st.sampled_from([phase for phase in Phase if phase not in CONCLUDED_PHASES]),
    st.just(True),
    st.booleans(),
    _counts,
    _texts,
)
_reports = _few(st.builds(ProgramReport, _namespecs, _counts, st.none() | _runs))
_lost = st.builds(HostLost, _words, _texts, _counts, _counts, _processes, st.booleans())
_changes = st.builds(
    ProcessChanged,
    _words,
    _words,
    _published,
    _counts,
    _names,
    _names,
    _states,
    st.booleans(),
    _codes,
    _exits,
    _process_causes,
    _published,
    st.booleans(),
    _published,
).map(_consistent)
_causes = st.builds(
    Cause, _counts, st.sampled_from(CauseKind), _texts, at_a_time=_counts, arguments=_texts
)
_endings = st.builds(
    ClusterStop, st.sampled_from(["restart", "shutdown"]), st.builds(Cause, _counts, request=_words)
)
_machines = st.builds(
    Machine, _words, st.sampled_from(["", "10.0.0.1", "fd00::1"]), st.just(65001), st.just("aa:01")
)
_decisions = st.sampled_from(get_args(NameDecision))
_heartbeats = st.builds(
    Heartbeat,
    number=_counts,
    state=st.sampled_from(SupvisorsState),
    leads=st.booleans(),
    vote=st.none() | st.builds(Vote, _counts, _words, _words),
    followed_epoch=_counts,
    unknown=_few(_words),
    ready=st.booleans(),
    reachable=_few(_words),
    running=_few(_words),
    fences=_few(st.builds(Fence, _words, _counts, st.booleans(), _texts)),
    digests=st.builds(Digests, _texts, _texts, _texts),
    leaving=_leavings,
    grace_s=_counts,
    ending=st.none() | _endings,
    table_batch=_counts,
    permit_s=st.integers(0, SELF_FENCE_MAX_S),
    machine=st.none() | _machines,
)


_desired = st.builds(
    DesiredState, _words, st.just("") | _words, _causes, _causes, arguments=_causes
)
_locations = st.builds(Location, _words, _words, _counts)


def _request(action: str) -> st.SearchStrategy[Command]:
    """Generate valid commands with an action."""
    kind = COMMANDS[action]
    is_one = "names" in kind.__struct_fields__ and get_args(get_type_hints(kind)["names"]) == (str,)
    values: dict[str, st.SearchStrategy[Any]] = {
        "names": st.lists(_words, min_size=1, max_size=1 if is_one else 3).map(tuple),
        "strategy": st.sampled_from(
            ConciliationStrategy if action == "conciliate" else ["", "CONFIG", "LESS_LOADED"]
        ),
        "extra_args": _texts,
        "at_a_time": _counts,
        "by": _texts,
        "address": _words,
        "operator": _texts,
        "backup": st.just(Backup(1, 2)),
        "rules": st.just(RulesRecord(data="x", digest="1d")),
        "deployment": st.just(Deployment(1, 1)),
    }
    if action == "add_address":
        values |= {
            "names": st.just(("beta",)),
            "entry": st.just(RosterEntry("beta", 1, "beta", 65001)),
        }
    return st.builds(
        kind, **{key: each for key, each in values.items() if key in kind.__struct_fields__}
    )


_requests = st.sampled_from(sorted(COMMANDS)).flatmap(_request)


def _call(action: RpcAction) -> st.SearchStrategy[Call]:
    """Generate calls for an action, with a request or a master if the action needs one."""
    is_led = action in (
        "restart",
        "shutdown",
        "confirm",
        "renew",
        "promise",
        "self_fence",
        "deploy",
    )
    needs_run = action in ("cancel", "self_fence")
    has_run = action in ("start", "stop")
    votes = st.builds(Vote, _counts, _words, _words)
    return st.builds(
        Call,
        _words,
        st.just(action),
        _namespecs,
        _words if is_led else _texts,
        votes if is_led else st.none() | votes,
        _words,
        _counts,
        _counts,
        _process_causes,
        _requests if action == "request" else st.none(),
        _few(_desired),
        _commands if needs_run else st.none() | _commands if has_run else st.none(),
    )


_calls = _actions.flatmap(_call)


def records() -> st.SearchStrategy[StreamRecord]:
    """Generate any valid record of a host's stream."""
    return st.one_of(
        _changes,
        st.builds(ReportsChanged, _words, _words, _published, _reports),
        st.builds(GroupAdded, _words, _words, _published, _names, _processes),
        st.builds(GroupRemoved, _words, _words, _published, _names, _reports),
        st.builds(GroupsReset, _words, _words, _published, _processes, _reports),
        st.builds(SupervisordLeaving, _words, _words, _published, _modes),
        _lost,
        st.builds(HostRecovered, _words),
        _desired,
    )


@st.composite
def _pasts(draw: st.DrawFn) -> EventHistory:
    address = draw(_words)
    events = []
    for number in sorted(draw(st.sets(st.integers(1, PUBLISHED_MAX), max_size=3))):
        changed = draw(_changes)
        body = ProcessEvent(
            changed.group,
            changed.name,
            changed.state,
            changed.expected,
            draw(_published),
            changed.pid if changed.state in PID_STATES else 0,
            address,
        )
        events.append(
            PublishedEvent(number, body, changed.exit, changed.restarts, changed.cause.text)
        )
    incarnations = _few(st.tuples(_words, _published))
    return EventHistory(draw(_counts), address, draw(incarnations), tuple(events))


def envelopes() -> st.SearchStrategy[Envelope]:
    """Generate any valid envelope."""
    lists = st.builds(
        PeerSnapshot,
        _texts,
        _published,
        _processes,
        _few(_lost),
        _few(_changes),
        _few(_desired),
        _published,
        locations=_few(_locations),
        timestamp=_counts,
    )
    return st.one_of(
        st.builds(HeartbeatEnvelope, _words, _counts, _published, _heartbeats),
        st.builds(RecordEnvelope, _words, st.integers(1, NUMBER_MAX), records()),
        st.builds(StreamRequest, _counts, _words, _texts, st.none() | _counts),
        st.builds(RecordsReply, _counts, _words, _words, _counts, _few(records())),
        st.builds(SnapshotReply, _counts, _words, _words, _counts, lists),
        st.builds(NothingYet, _counts, _words),
        st.builds(CallEnvelope, _calls),
        st.builds(TablePart, _counts, st.integers(0, 2), st.just(3), st.binary(max_size=8)),
        st.builds(HistoryRequest, st.builds(HistoryQuery, _counts, _words, _words, _counts)),
        st.builds(ClaimEnvelope, st.builds(NameClaim, _machines, st.booleans())),
        st.builds(DecisionEnvelope, st.builds(NameResponse, _decisions, _machines, _machines)),
        st.builds(HistoryReply, _pasts()),
        st.builds(CallResultEnvelope, st.builds(CallResult, _words, _texts, _texts, _texts)),
    )
