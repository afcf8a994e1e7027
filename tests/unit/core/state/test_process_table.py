"""Tests how the states of a process on several hosts are merged (semantics, section 5)."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.protocol.inputs import ProcessChanged
from supvisors.core.rulebook import NO_RULES
from supvisors.core.state.address_table import AddressTable
from supvisors.core.state.process import LostHostState, Process, info_after
from supvisors.core.state.process_table import ProcessTable
from supvisors.domain.model import ExitFacts, ProcessState, ProcessStatus
from supvisors.domain.process_info import ProcessInfo
from supvisors.domain.rules import ProcessRule
from tests.support.core.fixed_rules import FixedRules

ADDRESSES = AddressTable(("alpha", "beta", "gamma"), "alpha")
ALPHA, BETA, _ = ADDRESSES
S = ProcessState


def info(
    state: str, event_ns: int = 0, expected: bool = True, group: str = "shop", name: str = "web"
) -> ProcessInfo:
    return ProcessInfo(group, name, ProcessState[state], expected, event_ns=event_ns)


def known(*infos: ProcessInfo | None, managed: bool = False, single: bool = True) -> Process:
    """Return a process with one info per address, None where it is not known."""
    process = Process("shop", "web", ProcessRule(single=single), managed)
    for address, each in zip(ADDRESSES, infos, strict=False):
        process.put(address, each)
    return process


def in_states(*states: str | None, managed: bool = True, single: bool = True) -> Process:
    infos = [info(state) if state is not None else None for state in states]
    return known(*infos, managed=managed, single=single)


def merged(process: Process) -> tuple[str, bool]:
    body = process.body()
    return body.state.name, body.expected_exit


#: states on alpha, beta, gamma -> merged state, addresses, conflict
PRESENT = [
    (("RUNNING", None, None), "RUNNING", ["alpha"], False),
    (("STARTING", "STOPPED", None), "STARTING", ["alpha"], False),
    (("FATAL", "BACKOFF", "EXITED"), "BACKOFF", ["beta"], False),
    (("STOPPING", None, "STOPPED"), "STOPPING", ["alpha"], False),
    (("STOPPING", "STOPPING", None), "STOPPING", ["alpha", "beta"], False),
    (("STOPPING", "RUNNING", None), "RUNNING", ["alpha", "beta"], False),
    (("STOPPING", "STARTING", None), "STARTING", ["alpha", "beta"], False),
    (("RUNNING", "RUNNING", None), "RUNNING", ["alpha", "beta"], True),
    (("BACKOFF", None, "RUNNING"), "RUNNING", ["alpha", "gamma"], True),
    (("STARTING", "BACKOFF", None), "BACKOFF", ["alpha", "beta"], True),
    (("STARTING", "STARTING", "STOPPING"), "STARTING", ["alpha", "beta", "gamma"], True),
    (("STARTING", "BACKOFF", "RUNNING"), "RUNNING", ["alpha", "beta", "gamma"], True),
    (("UNKNOWN", "STOPPED", None), "STOPPED", [], False),
]


@pytest.mark.parametrize(("states", "state", "addresses", "conflict"), PRESENT)
def test_merged_state_comes_from_the_hosts_where_the_process_is_present(
    states: tuple[str | None, ...], state: str, addresses: list[str], conflict: bool
) -> None:
    process = in_states(*states)
    body = process.body()
    assert (body.state.name, list(body.addresses)) == (state, addresses)
    assert process.in_conflict == conflict


@pytest.mark.parametrize(
    ("managed", "single", "conflict"),
    [(True, True, True), (True, False, False), (False, True, False), (False, False, False)],
)
def test_only_a_managed_single_process_is_in_conflict(
    managed: bool, single: bool, conflict: bool
) -> None:
    process = in_states("RUNNING", "RUNNING", managed=managed, single=single)
    assert process.in_conflict == conflict


@pytest.mark.parametrize(
    ("alpha_ns", "beta_ns", "state"),
    # for equal timestamps, the list order decides
    [(5, 4, "EXITED"), (4, 5, "STOPPED"), (5, 5, "STOPPED")],
)
def test_newest_report_decides_the_state_of_a_process_that_runs_nowhere(
    alpha_ns: int, beta_ns: int, state: str
) -> None:
    process = known(info("EXITED", alpha_ns, expected=False), info("STOPPED", beta_ns))
    assert merged(process) == (state, state != "EXITED")


def test_last_report_of_a_host_replaces_the_previous_one_whatever_its_timestamp() -> None:
    process = known(info("FATAL", 9), info("STOPPED", 5))
    process.put(ALPHA, info("EXITED", 4))  # the clock of alpha was set back
    assert merged(process) == ("STOPPED", True)
    assert process.body().last_event_time_s == 0
    process.put(BETA, None)
    assert merged(process) == ("EXITED", True)


@pytest.mark.parametrize(
    ("beta", "state"),
    [
        (None, "FATAL"),
        (info("STOPPED", 8), "FATAL"),
        (info("STOPPED", 10), "STOPPED"),
        (info("RUNNING", 1), "RUNNING"),
    ],
)
def test_a_forced_state_holds_until_a_newer_event(beta: ProcessInfo | None, state: str) -> None:
    process = known(info("UNKNOWN", 5))
    process.forced = {ALPHA: LostHostState(S.FATAL, 9)}
    process.put(BETA, beta)
    assert merged(process) == (state, True)


def test_report_from_a_lost_host_clears_the_forced_state() -> None:
    processes = ProcessTable(ADDRESSES, NO_RULES)
    processes.replace(ALPHA, [info("RUNNING", 5)])
    processes.lose(ALPHA, LOST_NS)
    (process,) = processes.replace(ALPHA, [info("UNKNOWN", 5)])
    assert process.body().state is S.UNKNOWN


def test_host_loss_and_process_removal_give_the_same_state_in_either_order() -> None:
    """The state derived from a loss applies as soon as the process runs on no host."""
    first = ProcessTable(ADDRESSES, NO_RULES)
    second = ProcessTable(ADDRESSES, NO_RULES)
    for processes in (first, second):
        processes.replace(ALPHA, [info("RUNNING", 5)])
        processes.replace(BETA, [info("RUNNING", 6)])
    first.lose(ALPHA, LOST_NS)
    first.replace(BETA, [])
    second.replace(BETA, [])
    second.lose(ALPHA, LOST_NS)
    assert [p.body() for p in first] == [p.body() for p in second]
    assert [p.body().state for p in first] == [S.FATAL]


def test_last_event_is_the_newest_of_all_addresses_in_whole_seconds() -> None:
    process = known(info("STOPPED", 8_999_999_999), info("STOPPED", 7_000_000_000))
    assert process.body() == ProcessStatus("shop", "web", S.STOPPED, True, 8, ())


# --- changes ---------------------------------------------------------------------------------


def change(state: str, pid: int = 0, exit_facts: ExitFacts | None = None) -> ProcessChanged:
    return ProcessChanged(
        "alpha", "boot", 1, 9, "shop", "web", ProcessState[state], pid=pid, exit=exit_facts
    )


@pytest.mark.parametrize("state", list(ProcessState))
def test_pid_is_kept_only_while_the_process_is_starting_running_or_stopping(
    state: ProcessState,
) -> None:
    spawned = state in (S.STARTING, S.RUNNING, S.STOPPING)
    assert info_after(change(state.name, pid=12), None).pid == (12 if spawned else 0)


def test_snapshot_pid_is_dropped_for_an_exited_process() -> None:
    processes = ProcessTable(ADDRESSES, NO_RULES)
    processes.replace(ALPHA, [replace(info("EXITED"), pid=12)])
    assert [process.infos[ALPHA].pid for process in processes] == [0]


def test_exit_details_are_kept_until_the_next_exit() -> None:
    first = ExitFacts(code=1)
    second = ExitFacts(signal=9)
    ended = info_after(change("EXITED", exit_facts=first), None)
    again = info_after(change("STARTING", pid=5), ended)
    assert (ended.exit, again.exit) == (first, first)
    assert info_after(change("BACKOFF", exit_facts=second), again).exit == second


@pytest.mark.parametrize("state", list(ProcessState))
def test_only_an_exit_can_be_unexpected(state: ProcessState) -> None:
    unexpected = replace(change(state.name), expected=False)
    assert info_after(unexpected, None).expected == (state is not S.EXITED)


# --- lists -----------------------------------------------------------------------------------


def names(touched: list[Process]) -> list[str]:
    return [f"{process.group}:{process.name}" for process in touched]


def test_replacing_a_hosts_process_list_returns_only_the_changed_processes() -> None:
    processes = ProcessTable(ADDRESSES, NO_RULES)
    web, db, log = (info("STOPPED", name=name) for name in ("web", "db", "log"))
    assert names(processes.replace(ALPHA, [web, db])) == ["shop:web", "shop:db"]
    assert names(processes.replace(ALPHA, [web, db])) == []
    running = replace(db, state=S.RUNNING)
    assert names(processes.replace(ALPHA, [running, log])) == ["shop:db", "shop:log", "shop:web"]


def test_replacing_one_group_leaves_the_other_groups_unchanged() -> None:
    processes = ProcessTable(ADDRESSES, NO_RULES)
    processes.replace(ALPHA, [info("STOPPED"), info("STOPPED", group="office")])
    assert names(processes.replace(ALPHA, [], "shop")) == ["shop:web"]
    assert names(processes.replace(ALPHA, [], "nobody")) == []


def test_replacing_one_hosts_process_list_keeps_the_state_from_other_hosts() -> None:
    processes = ProcessTable(ADDRESSES, NO_RULES)
    processes.replace(ALPHA, [info("STOPPED", 1_000_000_000)])
    processes.replace(BETA, [info("RUNNING", 2_000_000_000)])
    (process,) = processes.replace(BETA, [])
    assert processes.refresh(process) == ProcessStatus("shop", "web", S.STOPPED, True, 1, ())
    assert [p.name for p in processes] == ["web"]


def test_process_removed_from_all_hosts_is_unknown_and_then_forgotten() -> None:
    processes = ProcessTable(ADDRESSES, NO_RULES)
    (process,) = processes.replace(ALPHA, [info("EXITED", 3_000_000_000, expected=False)])
    processes.refresh(process)
    (process,) = processes.replace(ALPHA, [])
    assert processes.refresh(process) == ProcessStatus("shop", "web", S.UNKNOWN, True, 3, ())
    assert list(processes) == []


# --- loading ---------------------------------------------------------------------------------


@pytest.mark.parametrize("state", list(ProcessState))
def test_process_adds_to_the_loading_of_its_host_while_it_is_present(state: ProcessState) -> None:
    processes = ProcessTable(ADDRESSES, FixedRules({"shop:web": ProcessRule(expected_loading=30)}))
    processes.replace(BETA, [info(state.name)])
    present = state in (S.STARTING, S.RUNNING, S.BACKOFF, S.STOPPING)
    assert [processes.loading(address) for address in ADDRESSES] == [0, 30 if present else 0, 0]
    processes.replace(BETA, [])
    assert processes.loading(BETA) == 0


def test_loading_is_capped_at_100_without_losing_the_true_sum() -> None:
    rule = ProcessRule(expected_loading=60)
    processes = ProcessTable(ADDRESSES, FixedRules({"shop:web": rule, "shop:db": rule}))
    processes.replace(ALPHA, [info("RUNNING", name="web"), info("RUNNING", name="db")])
    assert processes.loading(ALPHA) == 100
    processes.replace(ALPHA, [info("RUNNING", name="web")])
    assert processes.loading(ALPHA) == 60


# --- host lost -------------------------------------------------------------------------------

LOST_NS = 100

#: state on alpha, which is lost, and on beta -> merged state, info of alpha
LOST = [
    ("RUNNING", None, "FATAL", "UNKNOWN"),
    ("STARTING", None, "FATAL", "UNKNOWN"),
    ("BACKOFF", None, "FATAL", "UNKNOWN"),
    ("STOPPING", None, "STOPPED", "UNKNOWN"),
    ("RUNNING", "STOPPED", "FATAL", "UNKNOWN"),
    ("RUNNING", "RUNNING", "RUNNING", "UNKNOWN"),
    ("RUNNING", "STOPPING", "STOPPING", "UNKNOWN"),
    ("STOPPED", None, "STOPPED", "STOPPED"),
    ("EXITED", None, "EXITED", "EXITED"),
    ("FATAL", None, "FATAL", "FATAL"),
]


@pytest.mark.parametrize(("alpha", "beta", "state", "alpha_after"), LOST)
def test_host_loss_changes_only_the_processes_that_were_present_there(
    alpha: str, beta: str | None, state: str, alpha_after: str
) -> None:
    processes = ProcessTable(ADDRESSES, FixedRules({"shop:web": ProcessRule(expected_loading=10)}))
    spawned = alpha in ("STARTING", "RUNNING", "STOPPING")
    processes.replace(ALPHA, [replace(info(alpha, 5), pid=12 if spawned else 0)])
    if beta is not None:
        processes.replace(BETA, [info(beta, 6)])

    touched = processes.lose(ALPHA, LOST_NS)

    (process,) = processes
    assert touched == ([process] if alpha_after == "UNKNOWN" else [])
    assert (process.infos[ALPHA].state.name, process.infos[ALPHA].pid) == (alpha_after, 0)
    assert process.body().state.name == state
    assert "alpha" not in process.body().addresses
    assert processes.loading(ALPHA) == 0


def test_newer_event_replaces_the_state_derived_from_a_host_loss() -> None:
    processes = ProcessTable(ADDRESSES, NO_RULES)
    processes.replace(ALPHA, [info("RUNNING", 5)])
    processes.lose(ALPHA, LOST_NS)
    (process,) = processes
    assert process.body().state is S.FATAL

    for state, event_ns in (("RUNNING", LOST_NS + 1), ("STOPPED", LOST_NS + 2)):
        processes.replace(BETA, [info(state, event_ns)])
        assert process.body().state.name == state


def test_process_is_fatal_when_both_of_its_hosts_are_lost() -> None:
    processes = ProcessTable(ADDRESSES, NO_RULES)
    processes.replace(ALPHA, [info("RUNNING", 5)])
    processes.replace(BETA, [info("RUNNING", 6)])
    processes.lose(ALPHA, LOST_NS)
    processes.lose(BETA, LOST_NS + 1)
    (process,) = processes
    assert process.body() == ProcessStatus("shop", "web", S.FATAL, True, 0, ())
