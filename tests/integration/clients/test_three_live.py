"""Synchronised clients in three languages at once, while clients and agents are killed.

They run against a real agent, and against a flood of events. A supervisord cannot start processes
fast enough for a flood, so `tests/support/soak/source.py` provides it: an agent's publisher and
journal in their own process, fed by a synthetic tap.
"""

from __future__ import annotations

import json
import os
import signal
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Final

import pytest

from supvisors.utils import PROCESS_EVENT_HEADER, PROCESS_STATUS_HEADER
from tests.support.client.followers import FollowerLog, Followers
from tests.support.client.languages import Make, make, wait_for_events
from tests.support.live.event_programs import PROGRAMS, is_stopped, section
from tests.support.live.harness import LiveHost, wait_for
from tests.support.soak.processes import Source

__all__ = ["make"]

pytestmark = [pytest.mark.slow, pytest.mark.needs("java", "cpp"), pytest.mark.also_in("soak")]

#: Messages that the publisher lets wait for one client.
BUFFERS: Final = 100
#: A journal size that is far too small for the events of a flood.
JOURNAL_BYTES: Final = 600_000
FLOOD: Final = 6_000
#: Numbers of changes, tried in turn until the socket buffers overflow. The first is usually enough,
#: but Linux can grow the receive buffer of a client that has read quickly to 32 MB.
OVERFLOWS: Final = (12_000, 48_000, 192_000)
#: An event rate that the clients can keep up with.
FLOW_PER_S: Final = 1_000


# --- a real agent -----------------------------------------------------------------------------


@pytest.fixture
def host(tmp_path: Path) -> Iterator[LiveHost]:
    host = LiveHost(tmp_path)
    try:
        yield host
    finally:
        host.clean()


def journal(host: LiveHost) -> list[tuple[str, str, int]]:
    """The events of `flip` that the agent has kept."""
    with closing(sqlite3.connect(host.directory / "state" / "journal" / "events.db")) as db:
        rows = db.execute("SELECT record FROM event ORDER BY seq").fetchall()
    records = [json.loads(record) for (record,) in rows]
    return [tuple(record["id"]) for record in records if record["body"]["group"] == "flip"]


def shown(host: LiveHost) -> dict[str, str]:
    """Return the state name of every process by namespec, according to the agent."""
    infos = host.rpc().supvisors.get_all_process_info()
    return {f"{i['application_name']}:{i['process_name']}": i["statename"] for i in infos}


def test_clients_recover_all_events_when_the_agent_is_killed(host: LiveHost, make: Make) -> None:
    host.write(PROGRAMS, section(host))
    host.start()
    followers = make(host.event_port)
    followers.start()
    host.ctl("start", "flip:*")
    wait_for_events(followers, 40)
    os.kill(wait_for(host.agent_pid, host.log), signal.SIGKILL)
    wait_for_events(followers, 40)
    followers.kill()
    os.kill(wait_for(host.agent_pid, host.log), signal.SIGKILL)
    host.wait_ready()
    followers.start()
    wait_for_events(followers, 40)
    wait_for(lambda: is_stopped(host), "all programs stop")

    def flips() -> list[list[tuple[str, str, int]]]:
        return [
            [
                source
                for source, name in zip(received.ids, received.names, strict=True)
                if "flip:" in name
            ]
            for received in followers.received()
        ]

    followers.wait(
        lambda: all(held == journal(host) for held in flips()),
        "each holds each event, once, in its order",
    )
    truth = {name: state for name, state in host.states().items() if name.startswith("flip:")}
    followers.wait(
        lambda: all(
            truth.items() <= received.states().items() for received in followers.received()
        ),
        "each agrees with supervisord",
    )
    python, java, cpp = followers.received()
    followers.wait(lambda: python.state == java.state == cpp.state, "the same final state")
    assert [received.gaps for received in followers.received()] == [[], [], []]


def missed_after_start(host: LiveHost, followers: Followers) -> list[list[int]]:
    """Start supervisord, and return each client's missed numbers once it has the new events."""
    logs = followers.received()
    count = logs[0].names.count("mark:mark") + 4
    host.start()
    host.rpc().supervisor.startProcess("mark")
    host.rpc().supervisor.stopProcess("mark")
    followers.wait(lambda: all(log.names.count("mark:mark") == count for log in logs), "a run")
    return [[number for *_, number in log.missed] for log in logs]


def test_clients_report_a_loss_only_if_supervisord_ended_without_its_agent(
    host: LiveHost, make: Make
) -> None:
    program = "[program:mark]\ncommand = sleep 1000\nautostart = false\nstartsecs = 0\n"
    listener = "[eventlistener:memmon]\ncommand = cat\nevents = TICK_60\n"
    host.write(program + listener, section(host))
    host.start()
    followers = make(host.event_port)
    followers.start()

    agent = host.agent_pid()
    host.rpc().supervisor.restart()
    wait_for(lambda: agent not in host.processes(), "the reload")
    host.wait_ready()
    host.stop()
    assert missed_after_start(host, followers) == [[]] * 3

    host.kill()
    wait_for(lambda: not host.processes(), "the agent exits")
    assert missed_after_start(host, followers) == [[1]] * 3

    host.rpc().supervisor.stopProcess("supvisors")
    host.stop()
    assert missed_after_start(host, followers) == [[1, 1]] * 3

    host.rpc().supervisor.stopProcess("supvisors")
    host.rpc().supervisor.startProcess("supvisors")
    host.wait_ready()
    host.stop()
    assert missed_after_start(host, followers) == [[1, 1]] * 3


def test_clients_report_the_same_gaps_without_a_journal(host: LiveHost, make: Make) -> None:
    """The agent is killed while nothing happens; what happens then is lost for all of them."""
    host.write(PROGRAMS, section(host, "journal_max_mb = 0"))
    host.start()
    followers = make(host.event_port)
    followers.start()
    host.ctl("start", "flip:*")
    wait_for_events(followers, 40)
    wait_for(lambda: is_stopped(host), "all programs stop")

    def agree() -> bool:
        truth = {name: state for name, state in host.states().items() if "flip:" in name}
        python, java, cpp = followers.received()
        return truth.items() <= python.states().items() and python.state == java.state == cpp.state

    followers.wait(agree, "the same state")
    followers.send(signal.SIGSTOP)  # otherwise a client that reconnects later misses more
    os.kill(wait_for(host.agent_pid, host.log), signal.SIGKILL)
    host.ctl("start", "flip:*")
    wait_for(lambda: is_stopped(host), "all programs stop")
    host.wait_state("supvisors", "RUNNING")
    host.wait_ready()
    wait_for(lambda: shown(host) == host.states(), "the agent reports the final states")
    followers.send(signal.SIGCONT)
    followers.wait(lambda: all(received.lost for received in followers.received()), "gaps")
    followers.wait(agree, "the same final state")
    python, java, cpp = followers.received()
    assert python.gaps == java.gaps == cpp.gaps


# --- a flood ----------------------------------------------------------------------------------


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    """Where the publisher of the flood keeps its journal."""
    return tmp_path / "source"


@pytest.fixture
def source(directory: Path) -> Iterator[Source]:
    source = Source(directory, JOURNAL_BYTES, BUFFERS)
    try:
        source.start()
        yield source
    finally:
        source.kill()


def check_all_accounted_for(source: Source, followers: Followers) -> None:
    """Wait until every published event has been received or reported as lost."""
    last = source.number()
    followers.wait(
        lambda: all(received.last == last for received in followers.received()),
        f"{last} is held or reported",
    )
    for received in followers.received():
        assert received.numbers == sorted(set(received.numbers)), "each once, in order"
        assert sorted(received.numbers + received.lost) == list(range(1, last + 1)), (
            followers.summary()
        )
    followers.wait(
        lambda: all(
            sorted(received.numbers + [number for *_, number in received.missed])
            == list(range(1, last + 1))
            for received in followers.received()
        ),
        "what was lost is missed, by its numbers at its source",
    )


def check_state(source: Source, followers: Followers) -> None:
    followers.wait(
        lambda: all(received.states() == source.states() for received in followers.received()),
        "the state is the right one",
    )
    python, java, cpp = followers.received()
    followers.wait(lambda: python.state == java.state == cpp.state, "the same timestamps")


def wait_settled(source: Source, directory: Path) -> None:
    """Wait until the journal has written everything and evicted the excess."""
    with closing(sqlite3.connect(directory / "journal" / "events.db")) as db:

        def value_of(statement: str) -> int:
            ((value,),) = db.execute(statement).fetchall()
            return int(value)

        def is_settled() -> bool:
            pages = value_of("PRAGMA page_count") - value_of("PRAGMA freelist_count")
            used = pages * value_of("PRAGMA page_size")
            written = value_of("SELECT max(number) FROM high")
            return written == source.number() and used <= JOURNAL_BYTES

        wait_for(is_settled, "the journal settles", every_s=0.1)


def flood_with_a_kill(source: Source) -> None:
    half = source.number() + FLOOD // 2
    last = source.number() + FLOOD
    source.begin(FLOOD)
    wait_for(lambda: source.number() >= half, f"change {half}")
    source.kill()
    source.start()
    source.change(last - source.number())


def new(lost_before: list[list[int]], followers: Followers) -> list[list[int]]:
    """Return the events that each follower has lost since an earlier point."""
    return [
        received.lost[len(before) :]
        for received, before in zip(followers.received(), lost_before, strict=True)
    ]


def event_gaps(received: FollowerLog) -> list[tuple[str, int, int]]:
    return [gap for gap in received.gaps if gap[0] == PROCESS_EVENT_HEADER]


def check_all(source: Source, followers: Followers) -> None:
    check_all_accounted_for(source, followers)
    check_state(source, followers)
    print(f"{source.number()} published\n{followers.summary()}")


def pause_in_a_flood(source: Source, directory: Path, followers: Followers) -> None:
    """Pause the clients and kill the publisher. The socket buffers decide where a loss begins."""
    followers.send(signal.SIGSTOP)
    flood_with_a_kill(source)
    wait_settled(source, directory)
    followers.send(signal.SIGCONT)
    check_all(source, followers)
    lost = [received.lost for received in followers.received()]
    assert all(each == list(range(each[0], each[-1] + 1)) for each in lost)
    assert len({each[-1] for each in lost}) == 1, "it ends where the journal begins"


def overflow_in_a_pause(source: Source, directory: Path, followers: Followers) -> None:
    """Publish more than the socket buffers hold, so that statuses are dropped as well."""
    expected = [{PROCESS_EVENT_HEADER, PROCESS_STATUS_HEADER}] * 3
    for count in OVERFLOWS:
        followers.send(signal.SIGSTOP)
        source.change(count)
        wait_settled(source, directory)
        followers.send(signal.SIGCONT)
        check_all(source, followers)
        headers = [{header for header, *_ in received.gaps} for received in followers.received()]
        if headers == expected:
            break
    assert headers == expected


def wait_saved(source: Source, followers: Followers) -> None:
    """Publish one change. A client that prints its status has saved the cursor after its event."""
    source.change(1)
    last = source.number()

    def has_status(received: FollowerLog) -> bool:
        return any(body.get("last_event_time") == last for body in received.state.values())

    followers.wait(
        lambda: all(
            received.last == last and has_status(received) for received in followers.received()
        ),
        f"event and status of change {last}",
    )


def be_away_in_a_flood(source: Source, directory: Path, followers: Followers) -> None:
    """Stop all clients at the same event, so that all miss the same events."""
    wait_saved(source, followers)
    lost = [received.lost for received in followers.received()]
    followers.kill()
    first = source.number() + 1
    source.change(FLOOD)
    wait_settled(source, directory)
    followers.start()
    check_all(source, followers)
    python, java, cpp = new(lost, followers)
    assert python == java == cpp == list(range(first, python[-1] + 1))
    python_gap, java_gap, cpp_gap = (event_gaps(received)[-1] for received in followers.received())
    assert python_gap == java_gap == cpp_gap


def be_killed_in_a_flow(source: Source, followers: Followers) -> None:
    """Kill clients while events flow. The journal has the events that they miss."""
    lost = [received.lost for received in followers.received()]
    source.begin(2 * FLOW_PER_S, FLOW_PER_S)
    wait_for_events(followers, FLOW_PER_S // 2)
    followers.kill()
    followers.start()
    source.end()
    check_all(source, followers)
    assert new(lost, followers) == [[], [], []]


@pytest.mark.long("soak")
def test_paused_and_killed_clients_receive_or_report_as_lost_every_event_of_a_flood(
    source: Source, directory: Path, make: Make
) -> None:
    followers = make(source.port)
    followers.start()
    source.change(10)
    check_all(source, followers)
    pause_in_a_flood(source, directory, followers)
    overflow_in_a_pause(source, directory, followers)
    be_away_in_a_flood(source, directory, followers)
    be_killed_in_a_flow(source, followers)
