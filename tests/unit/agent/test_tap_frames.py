"""Tests that the agent decodes the plugin's tap frames into the matching core inputs.

A property test also checks that rewinding a snapshot by its records restores every earlier process
list.
"""

from __future__ import annotations

import copy
import json
from dataclasses import replace
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from supvisors.agent.supervisord.tap_frames import (
    TAP_VERSION,
    CallFrame,
    DoneFrame,
    HelloFrame,
    Record,
    SnapshotFrame,
    decode_command,
    decode_stream,
    loaded,
    record_input,
    rewind,
)
from supvisors.core.protocol.inputs import (
    GroupAdded,
    GroupRemoved,
    GroupsReset,
    ProcessChanged,
    ProcessListLoaded,
    SupervisordLeaving,
    TapRecord,
)
from supvisors.domain.model import ExitFacts, ProcessState
from supvisors.domain.process_info import ProcessInfo, Timing
from supvisors.domain.runs import ProcessCause
from supvisors.plugin.tap import ring as plugin

BOOT = "0123456789abcdef"
EXIT = {"code": 3, "signal": None, "run_time_ms": 12, "spawn_error": ""}
RUNNING = {
    "group": "g",
    "name": "n",
    "state": 20,
    "expected": True,
    "pid": 7,
    "event_ns": 9,
    "exit": EXIT,
    "cause": ProcessCause(text="a rule"),
    "restarts": 2,
    "again": False,
    "timing": [5, 6, 7],
}
RUNNING_INFO = ProcessInfo(
    "g",
    "n",
    ProcessState.RUNNING,
    True,
    7,
    9,
    ExitFacts(3, None, 12, ""),
    ProcessCause(text="a rule"),
    2,
    timing=Timing(startsecs=5, startretries=6, stopwaitsecs=7),
)


def read(kind: str, seq: int = 5, **content: Any) -> Any:
    """Encode a frame with the plugin and return it as the agent decodes it."""
    return decode_stream(plugin.frame({"type": kind, "seq": seq, **content}))


# --- one frame -----------------------------------------------------------------------------


def test_plugin_and_agent_use_the_same_tap_version() -> None:
    assert plugin.TAP_VERSION == TAP_VERSION


def test_hello_frame_is_decoded_with_all_fields() -> None:
    content = {
        "v": TAP_VERSION,
        "boot": BOOT,
        "supervisord_pid": 8,
        "identifier": "alpha",
        "file": "a.conf",
        "options": {"event_port": "60002"},
        "problems": {},
        "pid_table_path": "a.pid.programs",
        "instance": "{}",
        "probe_secret": "5e",
        "conf": "supervisord.conf",
        "plugin": "0.1.0",
        "supervisor": "4.3.0",
        "python": "3.11.2",
        "classic": {
            "plugin_file": "b.conf",
            "plugin_options": ("event_port",),
            "repeated": (),
            "http_host": "",
            "http_port": 9001,
            "directory": "/srv",
        },
        "permit_socket": "supvisors-permits-0a",
        "is_guard_started": True,
        "takes_changes": True,
    }
    hello = decode_stream(plugin.frame({"type": "hello", **content}))
    assert isinstance(hello, HelloFrame)
    assert msgspec.to_builtins(hello) == {"type": "hello", **content}


def event(**changed: Any) -> dict[str, Any]:
    content: dict[str, Any] = {
        "number": 4,
        "wall_ns": 11,
        "mono_ns": 12,
        "group": "g",
        "name": "n",
        "state": 20,
        "expected": True,
        "pid": 7,
        "exit": None,
        "cause": ProcessCause(text="a rule"),
        "restarts": 2,
        "again": False,
        "was": [10, True, 7, 9, None, ProcessCause(text="a request"), 1, True],
    }
    return {**content, **changed}


@pytest.mark.parametrize("state", list(ProcessState))
def test_event_in_any_state_becomes_a_process_change_input(state: ProcessState) -> None:
    record = read("event", **event(state=int(state)))
    assert record_input("alpha", BOOT, record) == ProcessChanged(
        "alpha",
        BOOT,
        5,
        11,
        "g",
        "n",
        state,
        True,
        7,
        None,
        ProcessCause(text="a rule"),
        2,
        again=False,
        number=4,
    )


@pytest.mark.parametrize(
    ("written", "facts"),
    [
        (EXIT, ExitFacts(3, None, 12, "")),
        ({**EXIT, "code": None, "signal": 9}, ExitFacts(None, 9, 12, "")),
        ({"spawn_error": "no such file"}, ExitFacts(None, None, None, "no such file")),
    ],
)
def test_exit_event_carries_the_exit_details(written: dict[str, Any], facts: ExitFacts) -> None:
    ended = event(state=100, expected=False, pid=0, exit=written, again=True)
    fields = record_input("alpha", BOOT, read("event", **ended))
    assert isinstance(fields, ProcessChanged)
    assert (fields.state, fields.expected, fields.pid) == (ProcessState.EXITED, False, 0)
    assert (fields.exit, fields.again) == (facts, True)


@pytest.mark.parametrize(
    ("kind", "content", "expected"),
    [
        (
            "added",
            {"group": "g", "processes": [RUNNING]},
            GroupAdded("alpha", BOOT, 5, "g", (RUNNING_INFO,)),
        ),
        ("added", {"group": "g", "processes": []}, GroupAdded("alpha", BOOT, 5, "g", ())),
        ("removed", {"group": "g", "was": [RUNNING]}, GroupRemoved("alpha", BOOT, 5, "g")),
        (
            "reset",
            {"was": [], "processes": [RUNNING]},
            GroupsReset("alpha", BOOT, 5, (RUNNING_INFO,)),
        ),
        ("stopping", {"mode": "reload"}, SupervisordLeaving("alpha", BOOT, 5, "reload")),
        ("stopping", {"mode": "shutdown"}, SupervisordLeaving("alpha", BOOT, 5, "shutdown")),
    ],
)
def test_group_and_stopping_records_become_core_inputs(
    kind: str, content: dict[str, Any], expected: TapRecord
) -> None:
    assert record_input("alpha", BOOT, read(kind, **content)) == expected


@pytest.mark.parametrize(
    ("after", "lost", "base_seq"), [(0, None, 0), (3, None, 3), (3, [4, 6], 6)]
)
def test_snapshot_is_rewound_to_the_process_list_before_the_replayed_records(
    after: int, lost: list[int] | None, base_seq: int
) -> None:
    snapshot = read("snapshot", 7, events=4, after=after, lost=lost, processes=[RUNNING])
    assert isinstance(snapshot, SnapshotFrame)
    assert snapshot.base_seq == base_seq
    before = replace(
        RUNNING_INFO,
        state=ProcessState.STARTING,
        exit=None,
        why=ProcessCause(text="a request"),
        restarts=1,
        again=True,
    )
    fields = tuple(lost) if lost else None
    assert loaded("alpha", BOOT, snapshot, [read("event", 7, **event())]) == ProcessListLoaded(
        "alpha",
        BOOT,
        base_seq,
        (before,),
        fields,  # type: ignore[arg-type]
        number=3,
        reports_seq=7,
    )


def test_call_and_result_frames_are_decoded() -> None:
    call = decode_command(
        plugin.frame({"type": "call", "id": 4, "method": "m", "params": ("a", 1)})
    )
    assert isinstance(call, CallFrame)
    assert (call.id, call.method) == (4, "m")
    assert [msgspec.json.decode(param) for param in call.params] == ["a", 1]
    assert decode_command(b'{"type": "done", "id": 2}') == DoneFrame(2, "", "", "")
    fields = plugin.frame({"type": "done", "id": 4, "result": "a line\n"})
    assert decode_command(fields) == DoneFrame(4, "", "", "a line\n")
    refused = plugin.frame({"type": "done", "id": 3, "fault": "BAD_NAME", "text": "x:y"})
    assert decode_command(refused) == DoneFrame(3, "BAD_NAME", "x:y")


@pytest.mark.parametrize(
    "line",
    [
        b"",
        b"garbage",
        b'{"type": "unheard of"}',
        b'{"type": "event", "seq": 1}',
        b'{"type": "snapshot", "seq": "1", "after": 0, "lost": null, "processes": []}',
    ],
)
def test_malformed_frame_raises_a_decode_error(line: bytes) -> None:
    with pytest.raises(msgspec.DecodeError):
        decode_stream(line)


# --- a list and its records ----------------------------------------------------------------


#: The fields of a process that an event replaces, in the order of its `was` list.
WAS = ("state", "expected", "pid", "event_ns", "exit", "cause", "restarts", "again")


class World:
    """The processes of one supervisord; each change is applied and recorded, as the tap does."""

    def __init__(self) -> None:
        self.ring = plugin.RecordRing()
        self.groups: dict[str, dict[str, dict[str, Any]]] = {}

    def processes(self) -> list[dict[str, Any]]:
        return copy.deepcopy(
            [fields for group in self.groups.values() for fields in group.values()]
        )

    def group(self, name: str) -> list[dict[str, Any]]:
        return copy.deepcopy(list(self.groups[name].values()))

    def make(self, names: list[tuple[str, str]]) -> None:
        for group, name in names:
            self.groups.setdefault(group, {})[name] = {
                **RUNNING,
                "group": group,
                "name": name,
                "state": 0,
                "pid": 0,
                "event_ns": 0,
                "exit": None,
                "cause": ProcessCause(),
                "restarts": 0,
                "timing": [len(name), len(group), self.ring.last],
            }

    def change(
        self, group: str, name: str, state: int, pid: int, exit_facts: dict[str, Any] | None
    ) -> None:
        fields = self.groups.get(group, {}).get(name)
        if fields is None:
            return
        was = [fields[key] for key in WAS]
        fields.update(
            state=state,
            expected=pid != 1,
            pid=pid,
            event_ns=1000 + self.ring.last,
            exit=exit_facts or fields["exit"],
            cause=ProcessCause(text=f"cause {self.ring.last}"),
            restarts=pid,
            again=pid == 2,  # 2 is one of the generated pids
        )
        content = {key: fields[key] for key in ("group", "name", *WAS) if key != "event_ns"}
        times = {"wall_ns": fields["event_ns"], "mono_ns": 1}
        self.ring.append("event", {**content, **times, "exit": exit_facts, "was": was})

    def add(self, group: str, names: list[str]) -> None:
        if group not in self.groups:
            self.make([(group, name) for name in names])
            fields = self.group(group) if group in self.groups else []
            self.ring.append("added", {"group": group, "processes": fields})

    def remove(self, group: str) -> None:
        if group in self.groups:
            was = self.group(group)
            del self.groups[group]
            self.ring.append("removed", {"group": group, "was": was})

    def reset(self, names: list[tuple[str, str]]) -> None:
        was = self.processes()
        self.groups = {}
        self.make(names)
        self.ring.append("reset", {"was": was, "processes": self.processes()})

    def stop(self) -> None:
        self.ring.append("stopping", {"mode": "shutdown"})


GROUPS = st.sampled_from("abc")
NAMES = st.sampled_from("xy")
LISTS = st.lists(st.tuples(GROUPS, NAMES), max_size=5)
EXITS = st.sampled_from([None, EXIT, {"spawn_error": "no such file"}])
STATES = st.sampled_from([int(state) for state in ProcessState])
STEPS = st.lists(
    st.one_of(
        st.tuples(st.just("change"), GROUPS, NAMES, STATES, st.integers(0, 3), EXITS),
        st.tuples(st.just("add"), GROUPS, st.lists(NAMES, max_size=2)),
        st.tuples(st.just("remove"), GROUPS),
        st.tuples(st.just("reset"), LISTS),
        st.tuples(st.just("stop")),
    ),
    max_size=25,
)


def infos(processes: list[dict[str, Any]]) -> list[ProcessInfo]:
    snapshot = read("snapshot", 0, events=0, after=0, lost=None, processes=processes)
    return list(loaded("alpha", BOOT, snapshot, []).processes)


def by_name(processes: list[ProcessInfo]) -> list[ProcessInfo]:
    return sorted(processes, key=lambda info: (info.group, info.name))


@pytest.mark.slow
@given(LISTS, STEPS)
def test_rewinding_a_snapshot_restores_every_earlier_process_list(
    base: list[tuple[str, str]], steps: list[tuple[Any, ...]]
) -> None:
    world = World()
    world.make(base)
    lists = [world.processes()]  # by the number of the last record applied
    for method, *arguments in steps:
        getattr(world, method)(*arguments)
        if world.ring.last == len(lists):
            lists.append(world.processes())
    lines = list(world.ring.from_number(1, 10**9))
    frames = [decode_stream(line) for line in lines]
    records = [frame for frame in frames if isinstance(frame, Record)]
    assert records == frames
    last = infos(lists[-1])
    for seq, processes in enumerate(lists):
        assert by_name(rewind(last, records[seq:])) == by_name(infos(processes))
    assert [json.loads(line)["seq"] for line in lines] == list(range(1, len(lists)))
