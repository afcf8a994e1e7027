"""Property tests that compare the core with a reference model and with its own messages."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from supvisors.core import ClusterView, Core, CoreOptions
from supvisors.core.protocol.inputs import (
    Input,
    LocalTick,
    ProcessChanged,
    ProcessListLoaded,
    Started,
    TapRecord,
    Wake,
)
from supvisors.core.protocol.outputs import Output
from supvisors.core.state.address import Address
from supvisors.core.state.address_table import AddressTable
from supvisors.core.state.process import LostHostState, Process
from supvisors.domain.model import (
    AddressState,
    AddressStatus,
    ApplicationState,
    ApplicationStatus,
    ExitFacts,
    ProcessEvent,
    ProcessState,
    ProcessStatus,
)
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import ProcessRule
from tests.support.core import reference_model
from tests.support.core.fixed_rules import FixedRules
from tests.support.core.taps import PATIENT, Tap, as_received, bodies, started

pytestmark = pytest.mark.slow

S = ProcessState
ADDRESSES = ("alpha", "beta", "gamma")
KEYS = [(group, name) for group in ("shop", "office") for name in ("a", "b", "c")]

# --- histories -------------------------------------------------------------------------------

#: Takes the taps, gives the next input.
Move = Callable[[list[Tap]], Input]

#: Few timestamps, so that they collide; some fall within the same second.
dates_ns = st.sampled_from([0, 1, 999_999_999, 1_000_000_000, 1_000_000_001, 2_500_000_000])
states = st.sampled_from(ProcessState)
exits = st.none() | st.builds(
    ExitFacts, code=st.none() | st.integers(0, 2), signal=st.sampled_from([None, 9])
)
rules_of_a_process = st.builds(
    ProcessRule,
    required=st.booleans(),
    start_sequence=st.integers(-1, 2),
    expected_loading=st.sampled_from([0, 10, 60]),
    single=st.booleans(),
)
rule_books = st.dictionaries(st.sampled_from([f"{g}:{n}" for g, n in KEYS]), rules_of_a_process)


@st.composite
def infos(draw: st.DrawFn, group: str | None = None) -> ProcessInfo:
    key = draw(st.sampled_from([key for key in KEYS if group in (None, key[0])]))
    state = draw(states)
    spawned = state in (S.STARTING, S.RUNNING, S.STOPPING)
    return ProcessInfo(
        *key,
        state,
        draw(st.booleans()) or state is not S.EXITED,
        draw(st.integers(1, 9)) if spawned else 0,
        draw(dates_ns),
        draw(exits),
    )


def lists(group: str | None = None) -> st.SearchStrategy[list[ProcessInfo]]:
    return st.lists(infos(group), max_size=6, unique_by=lambda info: (info.group, info.name))


@st.composite
def changes(draw: st.DrawFn) -> Move:
    index = draw(st.integers(0, 2))
    info = draw(infos())
    pid = draw(st.integers(0, 9))
    return lambda taps: taps[index % len(taps)].change(
        info.group,
        info.name,
        info.state,
        wall_ns=info.event_ns,
        pid=pid,
        expected=info.expected,
        exit_facts=info.exit,
    )


@st.composite
def group_moves(draw: st.DrawFn) -> Move:
    index = draw(st.integers(0, 2))
    group = draw(st.sampled_from(["shop", "office"]))
    added = draw(lists(group))
    removed = draw(st.booleans())
    if removed:
        return lambda taps: taps[index % len(taps)].remove(group)
    return lambda taps: taps[index % len(taps)].add(group, added)


@st.composite
def list_moves(draw: st.DrawFn) -> Move:
    """Generate a reset or a new snapshot, possibly after lost records or a reboot."""
    index = draw(st.integers(0, 2))
    listed = draw(lists())
    kind = draw(st.sampled_from(["reset", "lost", "same"]))
    boot = draw(st.sampled_from("ab"))

    def move(taps: list[Tap]) -> Input:
        tap = taps[index % len(taps)]
        if kind == "same":
            return tap.loaded()
        reset = tap.reset(listed)
        if kind == "reset":
            return reset
        tap.boot = boot
        return tap.loaded(lost=(reset.seq, reset.seq))

    return move


@st.composite
def other_moves(draw: st.DrawFn) -> Move:
    index = draw(st.integers(0, 2))
    kind = draw(st.sampled_from(["beat", "wake", "stranger"]))
    ms = draw(st.integers(1, 3)) * 1_000
    if kind == "wake":
        return lambda taps: Wake()
    if kind == "stranger":
        return lambda taps: LocalTick("omega", ms, ms)
    return lambda taps: taps[index % len(taps)].heartbeat(ms)


moves = st.lists(changes() | changes() | group_moves() | list_moves() | other_moves(), max_size=25)


@dataclass
class Step:
    """One input, its outputs, and the views before and after it."""

    input_: Input
    outputs: list[Output]
    before: ClusterView
    after: ClusterView


class TapWithoutRuns(Tap):
    """Reports no runs, so that the reconciler adds nothing to the statuses that are tested here."""

    def track(self, info: ProcessInfo) -> None:
        pass


@dataclass
class History:
    """A random sequence of inputs for a core with one to three addresses."""

    taps: list[Tap]
    rules: dict[str, ProcessRule]
    moves: list[Move]
    tick_first: bool

    def new_core(self) -> Core:
        names = [tap.address for tap in self.taps]
        return Core(names, "alpha", CoreOptions(PATIENT), rules=FixedRules(self.rules))

    def inputs(self) -> Iterator[Input]:
        yield Started()
        for tap in self.taps:
            first = (tap.heartbeat(0), tap.loaded())
            yield from first if self.tick_first or tap.address != "alpha" else reversed(first)
        for move in self.moves:
            yield move(self.taps)

    def steps(self) -> Iterator[Step]:
        core = self.new_core()
        now = 0.0
        for input_ in self.inputs():
            now += 2.0
            before = core.view()
            outputs = core.handle(now, as_received("alpha", input_))
            yield Step(input_, outputs, before, core.view())

    def last_view(self) -> ClusterView:
        return list(self.steps())[-1].after


@st.composite
def histories(draw: st.DrawFn) -> History:
    taps: list[Tap] = []
    for address in ADDRESSES[: draw(st.integers(1, 3))]:
        known = {(info.group, info.name): info for info in draw(lists())}
        taps.append(TapWithoutRuns(address, "a", draw(st.integers(0, 5)), known=known))
    return History(taps, draw(rule_books), draw(moves), draw(st.booleans()))


# --- comparison with the reference model -----------------------------------------------------


@given(histories())
def test_incremental_statuses_match_the_reference_model(history: History) -> None:
    loaded = set()
    for step in history.steps():
        if isinstance(step.input_, ProcessListLoaded):
            loaded.add(step.input_.address)
        known = [tap if tap.address in loaded else Tap(tap.address) for tap in history.taps]
        processes = [reference_model.process_status(key, known) for key in sorted(KEYS)]
        expected = [status for status in processes if status is not None]
        applications = sorted({status.application_name for status in expected})

        assert list(step.after.processes) == expected
        assert list(step.after.applications) == [
            reference_model.application_status(name, expected, history.rules)
            for name in applications
        ]
        if step.after.addresses:
            assert [status.loading for status in step.after.addresses] == [
                reference_model.loading(tap, history.rules) for tap in known
            ]


LISTED = tuple(AddressTable(ADDRESSES, "alpha"))


@given(
    st.lists(st.tuples(st.sampled_from(LISTED), st.none() | infos("shop")), max_size=12),
    st.permutations(LISTED),
    st.dictionaries(
        st.sampled_from(LISTED), st.builds(LostHostState, st.just(S.FATAL), dates_ns), max_size=2
    ),
)
def test_merged_state_depends_only_on_the_last_report_of_each_host(
    reported: list[tuple[Address, ProcessInfo | None]],
    order: list[Address],
    forced: dict[Address, LostHostState],
) -> None:
    """Neither earlier reports nor the order of the hosts may affect the result."""
    as_received, last_only = (Process("shop", "web", forced=forced) for _ in range(2))
    for address, info in reported:
        as_received.put(address, info)
    last = dict(reported)
    for address in order:
        if address in last:
            last_only.put(address, last[address])
    assert as_received.present == last_only.present
    assert (as_received.newest_ns, as_received.newest) == (last_only.newest_ns, last_only.newest)
    if as_received.infos:
        assert as_received.body() == last_only.body()


@given(histories(), st.permutations(range(3)))
def test_view_does_not_depend_on_the_order_in_which_hosts_report(
    history: History, order: list[int]
) -> None:
    inputs = list(history.inputs())
    by_address = sorted(
        (
            reported
            for reported in inputs
            if isinstance(reported, LocalTick | ProcessListLoaded | TapRecord)
        ),
        key=lambda reported: (
            order[ADDRESSES.index(reported.address)] if reported.address in ADDRESSES else 9
        ),
    )
    views = []
    for reported in (inputs[1:], by_address):
        core = history.new_core()
        core.handle(0.0, Started())
        for input_ in reported:
            core.handle(0.0, as_received("alpha", input_))
        views.append(core.view())
    assert views[0].processes == views[1].processes
    assert views[0].applications == views[1].applications
    assert views[0].infos == views[1].infos
    assert views[0].conflicts == views[1].conflicts


@given(histories())
def test_snapshot_gives_the_same_view_as_replaying_its_records(history: History) -> None:
    replayed = history.last_view()
    core = started(*history.taps, rules=history.rules)
    loaded = core.view()
    assert loaded.processes == replayed.processes
    assert loaded.applications == replayed.applications
    assert loaded.infos == replayed.infos
    for tap in history.taps:
        assert bodies(core.handle(9.0, as_received("alpha", tap.loaded()))) == []


# --- published messages ----------------------------------------------------------------------


@given(histories())
def test_published_messages_reconstruct_the_view(history: History) -> None:
    client = reference_model.Folded()
    for step in history.steps():
        for body in bodies(step.outputs):
            client.fold(body)
        view = step.after
        assert client.supvisors == view.supvisors
        assert tuple(client.addresses.values()) == view.addresses
        processes = {(p.application_name, p.process_name): p for p in view.processes}
        for key, published in client.processes.items():
            removed = ProcessStatus(*key, S.UNKNOWN, True, published.last_event_time_s, ())
            assert published == processes.get(key, removed)
        applications = {a.application_name: a for a in view.applications}
        for name, known in client.applications.items():
            assert known == applications.get(
                name, ApplicationStatus(name, ApplicationState.STOPPED)
            )
        assert processes.keys() <= client.processes.keys()
        assert applications.keys() <= client.applications.keys()


def remember_only(client: reference_model.Folded, view: ClusterView) -> None:
    """Forget removed objects, because they are published as new if they return."""
    processes = {(p.application_name, p.process_name) for p in view.processes}
    applications = {a.application_name for a in view.applications}
    client.processes = {k: v for k, v in client.processes.items() if k in processes}
    client.applications = {k: v for k, v in client.applications.items() if k in applications}


@given(histories())
def test_nothing_is_published_twice_unchanged(history: History) -> None:
    client = reference_model.Folded()
    for step in history.steps():
        remember_only(client, step.before)
        for body in bodies(step.outputs):
            last = client.last(body)
            if isinstance(body, AddressStatus) and isinstance(last, AddressStatus):
                moved = (body.state, body.loading) != (last.state, last.loading)
                assert moved or isinstance(step.input_, Wake)
            elif not isinstance(body, ProcessEvent):
                assert body != last
            client.fold(body)


@given(histories())
def test_each_status_is_published_at_most_once_per_input(history: History) -> None:
    for step in history.steps():
        published = [
            (body.application_name, getattr(body, "process_name", None))
            for body in bodies(step.outputs)
            if isinstance(body, ProcessStatus | ApplicationStatus)
        ]
        assert len(published) == len(set(published))


ORDER = [ProcessEvent, ProcessStatus, ApplicationStatus, AddressStatus]


@given(histories())
def test_outputs_are_ordered_as_event_process_application_address(history: History) -> None:
    known: Counter[str] = Counter()
    for step in history.steps():
        kinds = [type(body) for body in bodies(step.outputs) if type(body) in ORDER]
        assert kinds == sorted(kinds, key=ORDER.index)
        change = step.input_
        if isinstance(change, ProcessListLoaded):
            known[change.address] += 1
        if isinstance(change, ProcessChanged):
            # After a peer's second snapshot, its event may wait for older events to be fetched.
            may_wait = change.address != "alpha" and known[change.address] > 1
            assert kinds.count(ProcessEvent) == 1 or may_wait
            assert len(kinds) == len(set(kinds))
        else:
            assert ProcessEvent not in kinds


@given(histories())
def test_address_is_running_after_a_heartbeat_and_a_snapshot(history: History) -> None:
    ticked_hosts = set()
    loaded = set()
    for step in history.steps():
        if isinstance(step.input_, LocalTick):
            ticked_hosts.add(step.input_.address)
        if isinstance(step.input_, ProcessListLoaded):
            loaded.add(step.input_.address)
        for status in step.after.addresses:
            running = status.address_name in ticked_hosts & loaded
            assert (status.state is AddressState.RUNNING) == running


# --- invalid inputs --------------------------------------------------------------------------


@given(histories(), st.sampled_from([-1, 1, 2]))
def test_skipped_or_repeated_local_record_raises_and_changes_nothing(
    history: History, shift: int
) -> None:
    core = history.new_core()
    for input_ in history.inputs():
        core.handle(0.0, as_received("alpha", input_))
    for tap in history.taps[:1]:  # the bus detects gaps in the streams of peers
        for record in (tap.change("shop", "a", S.RUNNING), tap.remove("shop")):
            view = core.view()
            with pytest.raises(AssertionError):
                core.handle(0.0, replace(record, seq=record.seq + shift))
            with pytest.raises(AssertionError):
                core.handle(0.0, replace(record, boot="neither"))
            assert core.view() == view
            core.handle(0.0, record)
