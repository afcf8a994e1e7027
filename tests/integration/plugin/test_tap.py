"""The tap delivers every change in supervisord to its reader once and in order.

There are two checks. The record numbers across all successive readers are 1, 2, 3, ... without a
gap or a duplicate, and replaying the records gives the state that supervisord reports.
"""

from __future__ import annotations

import os
import signal
from typing import Any

import pytest

from supvisors.domain.model import ProcessState
from tests.support.live.harness import LiveHost, wait_for
from tests.support.live.probe import CHANGED, Probe, replayed

RUNNING = ProcessState.RUNNING
STOPPED = ProcessState.STOPPED

SLEEPER = """
    [program:sleeper]
    command = sleep 1000
    startsecs = 0
"""

MANY = """
    [program:many]
    process_name = %(process_num)03d
    numprocs = {count}
    command = sleep 1000
    startsecs = 0
    autostart = false
    redirect_stderr = true
    stdout_logfile = NONE
"""


def states(processes: dict[str, dict[str, Any]]) -> dict[str, str]:
    return {namespec: ProcessState(p["state"]).name for namespec, p in processes.items()}


def facts(processes: dict[str, dict[str, Any]]) -> dict[str, list[Any]]:
    return {namespec: [p[key] for key in CHANGED] for namespec, p in processes.items()}


def wait_reported(probe: Probe, count: int) -> None:
    """Wait until the reader has received `count` records."""
    wait_for(lambda: len(probe.inputs.numbered()) >= count, f"{count} records are received")


def wait_settled(host: LiveHost) -> None:
    """Wait until the last burst is over, because a stopping process cannot be started."""
    wait_for(lambda: set(host.states().values()) <= {"RUNNING", "STOPPED"}, host.log)


def assert_complete(probe: Probe) -> None:
    """Check that the records have no gap or duplicate, and reproduce supervisord's state."""
    wait_for(
        lambda: states(replayed(probe.inputs.lines())) == probe.host.states(),
        lambda: f"{states(replayed(probe.inputs.lines()))} is not {probe.host.states()}",
    )
    numbers = [record["seq"] for record in probe.inputs.numbered()]
    assert numbers == list(range(1, len(numbers) + 1))
    events = [record["number"] for record in probe.inputs.lines("ProcessChanged")]
    assert events == list(range(1, len(events) + 1))


def assert_lists_fit(probe: Probe) -> None:
    """Check that each later snapshot matches the records that were received before it."""
    lines = probe.inputs.lines()
    for index, line in enumerate(lines):
        if line["input"] == "ProcessListLoaded" and line["lost"] is None and line["seq"] > 0:
            before = [earlier for earlier in lines[:index] if "seq" in earlier]
            assert before[-1]["seq"] == line["seq"]
            assert facts(replayed([line])) == facts(replayed(before))


def test_reader_receives_a_snapshot_and_then_every_record(host: LiveHost, probe: Probe) -> None:
    host.write(SLEEPER + MANY.format(count=1))
    host.start()
    probe.inputs.wait("ProcessChanged", name="sleeper", state=RUNNING)
    assert probe.do("stop", namespec="sleeper") == ("", "")
    probe.inputs.wait("ProcessChanged", name="sleeper", state=STOPPED)

    hello, loaded, *_ = probe.inputs.lines()
    assert (hello["input"], hello["identifier"], hello["supervisord_pid"]) == (
        "HelloFrame",
        "alpha",
        host.pid,
    )
    # The first reader receives all records from the beginning, including its own start.
    assert (loaded["input"], loaded["seq"], loaded["lost"]) == ("ProcessListLoaded", 0, None)
    assert states(replayed([loaded])) == {
        "many:000": "STOPPED",
        "sleeper:sleeper": "STOPPED",
        "supvisors:supvisors": "STOPPED",
    }
    assert probe.inputs.states("sleeper") == [10, 20, 40, 0]
    assert {record["boot"] for record in probe.inputs.numbered()} == {hello["boot"]}
    assert_complete(probe)


def test_new_reader_resumes_where_the_previous_one_stopped(host: LiveHost, probe: Probe) -> None:
    host.write(SLEEPER)
    host.start()
    probe.inputs.wait("ProcessChanged", name="sleeper", state=RUNNING)
    os.kill(host.agent_pid(), signal.SIGKILL)
    # The tap has no reader at this moment.
    host.rpc().supervisor.stopProcess("sleeper")
    probe.inputs.wait("ProcessListLoaded", 2)
    probe.inputs.wait("ProcessChanged", name="sleeper", state=STOPPED)
    assert_complete(probe)
    assert_lists_fit(probe)


def test_reader_killed_before_saving_its_cursor_receives_no_duplicate(
    host: LiveHost, probe: Probe
) -> None:
    host.write(SLEEPER)
    host.start()
    probe.inputs.wait("ProcessChanged", name="sleeper", state=RUNNING)
    host.wait_state("supvisors", "RUNNING")  # so that it is started again at once
    probe.schedule_fault("die", after=1)
    host.rpc().supervisor.stopProcess("sleeper")
    probe.inputs.wait("ProcessListLoaded", 2)
    assert_complete(probe)
    assert_lists_fit(probe)


def test_stream_resumes_after_a_disconnect_during_a_burst(host: LiveHost, probe: Probe) -> None:
    host.write(MANY.format(count=60))
    host.start()
    probe.schedule_fault("cut", after=50)
    host.rpc().supervisor.startProcessGroup("many", False)
    probe.inputs.wait("ProcessChanged", 60, group="many", state=RUNNING)
    probe.inputs.wait("ProcessListLoaded", 2)
    assert_complete(probe)
    assert_lists_fit(probe)
    assert len(probe.inputs.lines("HelloFrame")) == 1, "the reader lived on"


@pytest.mark.long("live-long")
def test_five_agent_kills_during_bursts_lose_and_duplicate_no_record(
    host: LiveHost, probe: Probe
) -> None:
    host.write(MANY.format(count=300))
    host.start()
    for burst in range(1, 6):
        host.wait_state("supvisors", "RUNNING")  # so that it is started again at once
        wait_settled(host)
        begun = len(probe.inputs.numbered())
        group = host.rpc().supervisor
        (group.startProcessGroup if burst % 2 else group.stopProcessGroup)("many", False)
        wait_reported(probe, begun + 40)
        os.kill(host.agent_pid(), signal.SIGKILL)
        probe.inputs.wait("ProcessListLoaded", burst + 1)
    wait_for(
        lambda: len(probe.inputs.lines("ProcessChanged", group="many", state=RUNNING)) == 900,
        "the last burst is received",
    )
    assert_complete(probe)
    assert_lists_fit(probe)
    assert list(host.states().values()).count("RUNNING") >= 300


SMALL_RING = """
from supvisors import plugin
from supvisors.plugin.tap.ring import RecordRing

plugin._assembly._tap.ring = RecordRing(40)

def make_rpcinterface(supervisord):
    return object()
"""


WITH_SMALL_RING = """
    [rpcinterface:small_ring]
    supervisor.rpcinterface_factory = small_ring:make_rpcinterface
"""


@pytest.fixture
def small_ring(host: LiveHost) -> None:
    """Lets the tap keep 40 records only."""
    host.module_path("small_ring.py").write_text(SMALL_RING)


def test_reader_receives_the_lost_range_after_a_ring_buffer_overflow(
    host: LiveHost, small_ring: None, probe: Probe
) -> None:
    host.write(WITH_SMALL_RING + MANY.format(count=30))
    host.start()
    host.rpc().supervisor.stopProcess("supvisors")
    stood_at = probe.inputs.numbered()[-1]["seq"]
    host.rpc().supervisor.startProcessGroup("many", False)
    host.rpc().supervisor.startProcess("supvisors")

    loaded = probe.inputs.wait("ProcessListLoaded", 2)
    first, last = loaded["lost"]
    assert first == stood_at + 1
    assert loaded["seq"] == last
    wait_for(lambda: states(replayed(probe.inputs.lines())) == host.states(), "it knows all again")
    numbers = [record["seq"] for record in probe.inputs.numbered()]
    kept = [number for number in range(1, numbers[-1] + 1) if not first <= number <= last]
    assert numbers == kept


def test_added_removed_and_resized_groups_are_reported(host: LiveHost, probe: Probe) -> None:
    host.write(MANY.format(count=3))
    host.start()
    host.write(MANY.format(count=3) + SLEEPER)
    host.ctl("update")
    added = probe.inputs.wait("GroupAdded", group="sleeper")
    assert [process["name"] for process in added["processes"]] == ["sleeper"]
    probe.inputs.wait("ProcessChanged", name="sleeper", state=RUNNING)
    assert_complete(probe)

    host.write(MANY.format(count=2))
    host.ctl("update")
    probe.inputs.wait("GroupRemoved", group="sleeper")
    probe.inputs.wait("GroupRemoved", group="many")
    added = probe.inputs.wait("GroupAdded", group="many")
    assert [process["name"] for process in added["processes"]] == ["000", "001"]
    assert_complete(probe)
    assert "many:002" not in replayed(probe.inputs.lines())


def test_supervisorctl_update_keeps_the_time_of_the_last_event(
    host: LiveHost, probe: Probe
) -> None:
    host.write(SLEEPER)
    host.start()
    probe.inputs.wait("ProcessChanged", name="sleeper", state=RUNNING)
    host.write(SLEEPER.replace("1000", "2000"))
    host.ctl("update")

    stopped = probe.inputs.wait("ProcessChanged", name="sleeper", state=STOPPED)
    (replacement,) = probe.inputs.wait("GroupAdded", group="sleeper")["processes"]
    assert replacement["event_ns"] == stopped["wall_ns"]


def test_shutdown_is_reported_before_the_runs_that_it_ends(host: LiveHost, probe: Probe) -> None:
    host.write("[program:flapping]\ncommand = true\nstartsecs = 0\nautorestart = true")
    host.start()
    probe.inputs.wait("ProcessChanged", name="flapping", state=ProcessState.EXITED)
    host.rpc().supervisor.shutdown()
    assert host.wait_ended() == 0
    ends = [line for line in probe.inputs.numbered() if "supervisord_exited" in str(line)]
    assert probe.inputs.wait("SupervisordLeaving")["seq"] < ends[0]["seq"]


def test_shutdown_during_a_reload_is_reported(host: LiveHost, probe: Probe) -> None:
    host.write(f"{SLEEPER}    stopsignal = CONT\n    stopwaitsecs = 600")
    host.start()
    pid = host.wait_state("sleeper", "RUNNING")["pid"]
    host.rpc().supervisor.restart()
    try:
        probe.inputs.wait("SupervisordLeaving", mode="reload")
        os.kill(host.pid, signal.SIGTERM)
        probe.inputs.wait("SupervisordLeaving", mode="shutdown")
    finally:
        os.kill(pid, signal.SIGKILL)
    assert host.wait_ended() == 0


def test_reload_is_reported_as_a_leave_notice_and_a_group_reset(
    host: LiveHost, probe: Probe
) -> None:
    host.write(SLEEPER)
    host.start()
    probe.inputs.wait("ProcessChanged", name="sleeper", state=RUNNING)
    host.write(MANY.format(count=2))
    host.rpc().supervisor.restart()
    leaving = probe.inputs.wait("SupervisordLeaving")
    reset = probe.inputs.wait("GroupsReset")
    assert leaving["mode"] == "reload"
    assert leaving["seq"] < reset["seq"]
    assert {process["group"] for process in reset["processes"]} == {"many", "supvisors"}
    host.wait_ready()
    assert_complete(probe)
    assert_lists_fit(probe)
    assert probe.inputs.states("sleeper") == [10, 20, 40, 0]
