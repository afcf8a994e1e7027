"""Tests `TapLink` against a fake tap server.

The core must receive a snapshot first and then every record once and in order, across
reconnections. Each command either gets one result or fails. A missing tap, a version mismatch or a
dead parent process must be reported instead of causing a hang.
"""

from __future__ import annotations

import asyncio
import json
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable
from dataclasses import replace
from pathlib import Path

import pytest

from supvisors.agent.supervisord.tap_frames import TAP_VERSION, DoneFrame
from supvisors.agent.supervisord.tap_link import RECONNECT_DELAY_S, TapError
from supvisors.core.protocol.inputs import (
    GroupRemoved,
    ProcessChanged,
    ProcessListLoaded,
    SupervisordLeaving,
    TapRecord,
)
from supvisors.daemon.tasks import READ_SLICE_S
from supvisors.domain.model import ProcessState
from supvisors.domain.runs import GroupRule, Instruction, Instructions, ProcessCause
from supvisors.supervision.run_json import instructions_from_json
from tests.support.agent.tapserver import (
    BOOT,
    Agent,
    Tap,
    async_test,
    event,
    hello,
    linked,
    snapshot,
    tap_and_agent,
)


@pytest.fixture
def path(tmp_path: Path) -> str:
    return str(tmp_path / "tap.sock")


# --- opening -------------------------------------------------------------------------------


@async_test
async def test_open_makes_two_connections_and_returns_the_hello_frame(path: str) -> None:
    async with tap_and_agent(path) as (tap, agent):
        (stream, commands), greeting = await asyncio.gather(tap.both(), agent.link.open())
        assert stream.opening == {"open": "stream", "v": TAP_VERSION, "after": None}
        assert commands.opening == {"open": "commands", "v": TAP_VERSION}
        assert (greeting.boot, greeting.identifier) == (BOOT, "alpha")
        assert greeting.options == {"event_port": "60002"}


@async_test
async def test_open_requests_the_records_after_the_cursor(path: str) -> None:
    async with tap_and_agent(path) as (tap, agent):
        agent.cursor.write(BOOT, 41)
        (stream, _), _ = await asyncio.gather(tap.both(), agent.link.open())
        assert stream.opening["after"] == [BOOT, 41]


@async_test
async def test_open_fails_immediately_without_a_tap_socket(path: str) -> None:
    with pytest.raises(TapError, match=r"no response from supervisord at .*tap\.sock"):
        await Agent(path).link.open()


@async_test
async def test_open_waits_for_a_supervisord_that_is_busy_for_longer_than_a_stall(
    path: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with tap_and_agent(path) as (tap, agent):
        opening = asyncio.ensure_future(agent.link.open())
        await tap.commands()
        with monkeypatch.context() as patch:
            patch.setattr(asyncio.get_running_loop(), "time", lambda: time.monotonic() + 11)
            await asyncio.sleep(0.01)
        await tap.stream()
        assert (await opening).boot == BOOT


async def cut_first(tap: Tap) -> None:
    (await tap.opened["stream"].get()).disconnect()


async def cut_both(tap: Tap) -> None:
    (await tap.opened["stream"].get()).disconnect()
    (await tap.commands()).disconnect()


async def cut_commands(tap: Tap) -> None:
    (await tap.commands()).disconnect()


@pytest.mark.parametrize("disconnect", [cut_first, cut_both, cut_commands])
@async_test
async def test_open_fails_immediately_if_the_tap_disconnects(
    path: str, disconnect: Callable[[Tap], Awaitable[None]]
) -> None:
    """This is how the plugin rejects a connection, so waiting for a timeout would not help."""

    async with tap_and_agent(path) as (tap, agent):
        opening = asyncio.ensure_future(agent.link.open())
        await disconnect(tap)
        with pytest.raises(TapError, match="no response from supervisord"):
            await asyncio.wait_for(opening, 5)


@async_test
async def test_immediate_disconnect_causes_no_unhandled_exception(path: str) -> None:
    async with tap_and_agent(path) as (tap, agent):
        tap.close()
        server = await asyncio.start_unix_server(lambda _r, w: w.transport.abort(), path)
        for _ in range(50):
            with pytest.raises(TapError):
                await agent.link.open()
        server.close()


@async_test
async def test_version_mismatch_is_rejected_with_a_hint(path: str) -> None:
    async with tap_and_agent(path) as (tap, agent):
        served = asyncio.ensure_future(tap.stream(v=TAP_VERSION + 1))
        with pytest.raises(TapError, match="restart supervisord to complete the upgrade"):
            await agent.link.open()
        assert await (await served).ended(), "and nothing stays open"


@async_test
async def test_plugin_that_closes_the_connection_unanswered_gives_a_hint(path: str) -> None:
    """A plugin does this if the agent has another version of their protocol."""
    async with tap_and_agent(path) as (tap, agent):
        opening = asyncio.ensure_future(agent.link.open())
        (await tap.opened["stream"].get()).disconnect()
        with pytest.raises(TapError, match="another version of Supvisors, restart supervisord"):
            await opening


# --- list and records ----------------------------------------------------------------------


@async_test
async def test_core_receives_the_snapshot_and_then_the_records(path: str) -> None:
    async with linked(path, snapshot(0)) as (_, agent, stream, _):
        stream.send_frames(event(1), {"type": "removed", "seq": 2, "group": "g", "was": []})
        stream.send_frames({"type": "stopping", "seq": 3, "mode": "shutdown"})
        assert await agent.wait_for_inputs(4) == [("list", 0, None), 1, 2, 3]
        assert agent.received[1:] == [
            ProcessChanged(
                *("alpha", BOOT, 1, 10, "g", "n", ProcessState.RUNNING, True, 7, None),
                ProcessCause(text="a test"),
                number=1,
            ),
            GroupRemoved("alpha", BOOT, 2, "g"),
            SupervisordLeaving("alpha", BOOT, 3, "shutdown"),
        ]
        assert agent.cursor.read() == (BOOT, 3)


@async_test
async def test_frames_are_buffered_until_the_link_is_started(path: str) -> None:
    async with tap_and_agent(path) as (tap, agent):
        frames = snapshot(2), event(1), event(2)
        stream, _ = (await asyncio.gather(tap.both(*frames), agent.link.open()))[0]
        stream.send_frames(event(3))
        await asyncio.sleep(0.05)
        assert agent.received == []
        assert agent.cursor.read() is None
        agent.start()
        assert await agent.wait_for_inputs(4) == [("list", 0, None), 1, 2, 3]


@async_test
async def test_missed_records_follow_a_rewound_snapshot(path: str) -> None:
    async with linked(path, snapshot(3, after=1), event(2, 10, 0)) as (_, agent, stream, _):
        await asyncio.sleep(0.05)
        assert agent.received == [], "the list needs all of them"
        stream.send_frames(event(3, 20, 10), event(4, 40, 20))
        assert await agent.wait_for_inputs(4) == [("list", 1, None), 2, 3, 4]
        [before] = agent.received[0].processes  # type: ignore[union-attr]
        assert before.state is ProcessState.STOPPED


@async_test
async def test_agent_sends_heartbeats_while_it_handles_many_missed_records(path: str) -> None:
    missed = map(event, range(2, 301))
    async with linked(path, snapshot(300, after=1), *missed) as (_, agent, _, commands):
        await agent.wait_for_inputs(300)
        agent.link.report_ready()
        assert await commands.line() == {"type": "beat"}


@async_test
async def test_snapshot_reports_the_range_of_lost_records(path: str) -> None:
    frames = snapshot(9, after=2, lost=[3, 7]), event(8), event(9)
    async with linked(path, *frames) as (_, agent, _, _):
        assert await agent.wait_for_inputs(3) == [("list", 7, (3, 7)), 8, 9]


@async_test
async def test_reader_that_fell_behind_receives_a_new_snapshot(path: str) -> None:
    async with linked(path, snapshot(0), event(1)) as (_, agent, stream, _):
        stream.send_frames(snapshot(9, after=1, lost=[2, 8]), event(9), event(10))
        expected = [("list", 0, None), 1, ("list", 8, (2, 8)), 9, 10]
        assert await agent.wait_for_inputs(5) == expected


@async_test
async def test_fragmented_frames_are_reassembled(path: str) -> None:
    async with linked(path) as (_, agent, stream, _):
        for byte in b"".join(json.dumps(f).encode() + b"\n" for f in (snapshot(1), event(1))):
            stream.send(bytes([byte]))
            await asyncio.sleep(0)
        assert await agent.wait_for_inputs(2) == [("list", 0, None), 1]


@async_test
async def test_cursor_advances_only_after_a_record_was_handled(path: str) -> None:
    async with tap_and_agent(path) as (tap, agent):
        stood_at = []

        def take(input_: ProcessListLoaded | TapRecord) -> None:
            stood_at.append(agent.cursor.read())
            agent.received.append(input_)

        frames = snapshot(2), event(1), event(2)
        await asyncio.gather(tap.both(*frames), agent.link.open())
        agent.link.start("alpha", take)
        await agent.wait_for_inputs(3)
        assert stood_at == [None, (BOOT, 0), (BOOT, 1)]
        assert agent.cursor.read() == (BOOT, 2)


# --- a lost connection ---------------------------------------------------------------------


@pytest.mark.parametrize("which", [0, 1])
@async_test
async def test_a_lost_connection_is_opened_again_with_the_cursor(path: str, which: int) -> None:
    async with linked(path, snapshot(1), event(1)) as (tap, agent, *connections):
        await agent.wait_for_inputs(2)
        connections[which].disconnect()
        stream, _ = await tap.both(snapshot(3, after=1), event(2), event(3))
        assert stream.opening["after"] == [BOOT, 1]
        expected = [("list", 0, None), 1, ("list", 1, None), 2, 3]
        assert await agent.wait_for_inputs(5) == expected
        assert await connections[1 - which].ended(), "both are renewed together"


@async_test
async def test_disconnect_in_mid_line_neither_loses_nor_duplicates_records(path: str) -> None:
    async with linked(path, snapshot(0), event(1)) as (tap, agent, stream, _):
        await agent.wait_for_inputs(2)
        line = json.dumps(event(2)).encode()
        stream.send(line[: len(line) // 2])
        await asyncio.sleep(0.01)
        stream.disconnect()
        again, _ = await tap.both(snapshot(2, after=1))
        again.send(line + b"\n")
        assert await agent.wait_for_inputs(4) == [("list", 0, None), 1, ("list", 1, None), 2]


@async_test
async def test_disconnect_during_catch_up_restarts_from_the_snapshot(path: str) -> None:
    async with linked(path, snapshot(3), event(1), event(2)) as (tap, agent, stream, _):
        await asyncio.sleep(0.01)
        stream.disconnect()
        again, _ = await tap.both(snapshot(3), event(1), event(2), event(3))
        assert again.opening["after"] is None, "none of them was handled"
        assert await agent.wait_for_inputs(4) == [("list", 0, None), 1, 2, 3]


@async_test
async def test_disconnect_before_the_link_is_started_duplicates_nothing(path: str) -> None:
    async with tap_and_agent(path) as (tap, agent):
        frames = snapshot(1), event(1)
        stream, _ = (await asyncio.gather(tap.both(*frames), agent.link.open()))[0]
        await asyncio.sleep(0.01)
        stream.disconnect()
        await tap.both(*frames)
        await asyncio.sleep(0.01)
        agent.start()
        assert await agent.wait_for_inputs(2) == [("list", 0, None), 1]


@async_test
async def test_link_reconnects_until_the_tap_is_back(path: str) -> None:
    async with linked(path, snapshot(0)) as (tap, agent, stream, _):
        await agent.wait_for_inputs(1)
        tap.close()
        stream.disconnect()
        await asyncio.sleep(0.3)
        await tap.open()
        await tap.both(snapshot(0))
        assert await agent.wait_for_inputs(2) == [("list", 0, None)] * 2
        assert not agent.gone


@async_test
async def test_link_retries_if_the_connection_is_lost_while_reconnecting(path: str) -> None:
    async with linked(path, snapshot(0)) as (tap, agent, stream, _):
        await agent.wait_for_inputs(1)
        stream.disconnect()
        for _ in range(3):
            again, _ = await tap.both()  # closed right after the hello frame
            again.disconnect()
        stream, commands = await tap.both(snapshot(0))
        assert await agent.wait_for_inputs(2) == [("list", 0, None)] * 2
        stream.send_frames(event(1))
        await agent.wait_for_inputs(3)
        agent.link.send_heartbeat()
        assert await commands.line() == {"type": "beat"}
        assert tap.opened["stream"].empty(), "one pair of connections is enough"


@async_test
async def test_reconnects_are_delayed_if_the_tap_keeps_disconnecting(path: str) -> None:
    async with linked(path) as (tap, _, stream, _):
        began = asyncio.get_running_loop().time()
        for _ in range(5):
            stream.disconnect()
            stream, _ = await tap.both()
        assert asyncio.get_running_loop().time() - began >= 5 * RECONNECT_DELAY_S


@async_test
async def test_closed_link_does_not_reconnect(path: str) -> None:
    async with linked(path, snapshot(0)) as (tap, agent, stream, commands):
        await agent.wait_for_inputs(1)
        agent.link.close()
        assert await stream.ended()
        assert await commands.ended()
        await asyncio.sleep(0.15)
        assert tap.opened["stream"].empty()
        assert not agent.gone
        agent.link.send_heartbeat()  # sending after close must not raise


# --- commands, calls and status messages ---------------------------------------------------


@async_test
async def test_heartbeats_status_and_responses_reach_the_tap(path: str) -> None:
    async with linked(path) as (_, agent, _, commands):
        agent.link.send_heartbeat()
        agent.link.report_ready()
        agent.link.report_startup_error("event_port = x: no port")
        agent.link.respond(5, result=[1, {"a": None}])
        agent.link.respond(6, fault="BAD_NAME", text="x")
        assert [await commands.line() for _ in range(5)] == [
            {"type": "beat"},
            {"type": "serves"},
            {"type": "refused", "text": "event_port = x: no port"},
            {"type": "answer", "id": 5, "result": [1, {"a": None}]},
            {"type": "answer", "id": 6, "fault": "BAD_NAME", "text": "x"},
        ]


@async_test
async def test_results_are_matched_to_commands_in_any_order(path: str) -> None:
    async with linked(path) as (_, agent, _, commands):
        first = asyncio.ensure_future(agent.link.do("start", namespec="g:n", extra_args="-v"))
        second = asyncio.ensure_future(agent.link.do("stop", namespec="g:n"))
        lines = [await commands.line(), await commands.line()]
        ids = [line.pop("id") for line in lines]
        assert lines == [
            {"do": "start", "namespec": "g:n", "extra_args": "-v"},
            {"do": "stop", "namespec": "g:n"},
        ]
        commands.send_frames({"type": "done", "id": 999})
        commands.send_frames({"type": "done", "id": ids[1]})
        commands.send_frames({"type": "done", "id": ids[0], "fault": "FAILED", "text": "no"})
        assert await second == DoneFrame(ids[1])
        assert await first == DoneFrame(ids[0], "FAILED", "no")


@pytest.mark.parametrize(
    ("fault", "sent", "expected"),
    [
        ("NO_FILE", "NO_FILE: can't find command 'web'", "can't find command 'web'"),
        ("ALREADY_STARTED", "ALREADY_STARTED: g:n", "g:n: already started"),
        ("SHUTDOWN_STATE", "SHUTDOWN_STATE", "supervisord is stopping or reloading"),
        ("NO_FILE", "NO_FILE", "no file"),
    ],
)
@async_test
async def test_the_text_of_a_fault_does_not_begin_with_its_name(
    path: str, fault: str, sent: str, expected: str
) -> None:
    async with linked(path) as (_, agent, _, commands):
        start = asyncio.ensure_future(agent.link.do("start", namespec="g:n"))
        number = (await commands.line())["id"]
        commands.send_frames({"type": "done", "id": number, "fault": fault, "text": sent})
        assert await start == DoneFrame(number, fault, expected)


@async_test
async def test_command_fails_without_a_retry_when_the_connection_is_lost(path: str) -> None:
    async with linked(path) as (tap, agent, _, commands):
        command_task = asyncio.ensure_future(agent.link.do("start", namespec="g:n"))
        await commands.line()
        commands.disconnect()
        with pytest.raises(TapError, match="lost"):
            await command_task
        _, again = await tap.both()
        agent.link.send_heartbeat()
        await agent.until(lambda: True)
        assert await again.line() == {"type": "beat"}


@async_test
async def test_command_is_rejected_without_a_connection(path: str) -> None:
    with pytest.raises(TapError, match="not connected"):
        await Agent(path).link.do("stop", namespec="g:n")


@async_test
async def test_result_of_a_cancelled_command_is_ignored(path: str) -> None:
    async with linked(path, snapshot(0)) as (_, agent, stream, commands):
        command_task = asyncio.ensure_future(agent.link.do("stop", namespec="g:n"))
        line = await commands.line()
        command_task.cancel()
        commands.send_frames({"type": "done", "id": line["id"]})
        other = asyncio.ensure_future(agent.link.do("stop", namespec="g:n"))
        line = await commands.line()
        commands.send_frames({"type": "done", "id": line["id"]})
        assert await other == DoneFrame(line["id"])
        stream.send_frames(event(1))
        assert await agent.wait_for_inputs(2) == [("list", 0, None), 1]


@async_test
async def test_calls_are_buffered_until_the_link_is_started(path: str) -> None:
    async with tap_and_agent(path) as (tap, agent):
        (_, commands), _ = await asyncio.gather(tap.both(), agent.link.open())
        commands.send_frames({"type": "call", "id": 1, "method": "early", "params": ["a", 1]})
        await asyncio.sleep(0.01)
        assert agent.calls == []
        agent.start()
        commands.send_frames({"type": "call", "id": 2, "method": "late", "params": []})
        await agent.until(lambda: len(agent.calls) == 2)
        assert [(call.id, call.method) for call in agent.calls] == [(1, "early"), (2, "late")]
        assert [bytes(param) for param in agent.calls[0].params] == [b'"a"', b"1"]


@async_test
async def test_a_record_does_not_wait_for_the_calls_that_came_before_it(path: str) -> None:
    async with tap_and_agent(path) as (tap, agent):
        (stream, commands), _ = await asyncio.gather(tap.both(), agent.link.open())
        calls_before: list[int] = []
        agent.link.start("alpha", lambda _: calls_before.append(len(agent.calls)))
        stream.send_frames(snapshot(0))
        await agent.until(lambda: len(calls_before) == 1)
        for number in range(50):
            commands.send_frames({"type": "call", "id": number, "method": "any", "params": []})
        stream.send_frames(event(1))
        await agent.until(lambda: len(agent.calls) == 50)
        assert calls_before[1] < 10
        assert [call.id for call in agent.calls] == list(range(50))


@async_test
async def test_burst_of_records_does_not_delay_timers_and_precedes_a_disconnect(path: str) -> None:
    """The agent's heartbeats come from a timer, so a long delay would cause a failover."""
    async with tap_and_agent(path) as (tap, agent):
        (stream, commands), _ = await asyncio.gather(tap.both(snapshot(0)), agent.link.open())
        handled_before_timer: list[int] = []

        def handle_slowly(input_: ProcessListLoaded | TapRecord) -> None:
            if input_.seq == 1:
                commands.disconnect()
                loop = asyncio.get_running_loop()
                loop.call_later(0, lambda: handled_before_timer.append(len(agent.received)))
            time.sleep(READ_SLICE_S / 2)
            agent.received.append(input_)

        agent.link.start("alpha", handle_slowly)
        stream.send_frames(*map(event, range(1, 51)))
        assert await agent.wait_for_inputs(51) == [("list", 0, None), *range(1, 51)]
        assert handled_before_timer[0] < 10


# --- supervisord is gone -------------------------------------------------------------------

#: A parent process that exits when its stdin closes, and the agent that is its child.
PARENT = """
import subprocess, sys
subprocess.Popen([sys.executable, "-c", sys.argv[1], sys.argv[2]], stdin=subprocess.DEVNULL)
sys.stdin.read()
"""
CHILD = """
import asyncio, sys
from supvisors.daemon.mapped_position import MappedPosition
from supvisors.agent.supervisord.tap_link import TapLink
from supvisors.daemon.log import Log
async def main():
    gone = asyncio.get_running_loop().create_future()
    position = MappedPosition(sys.argv[1] + ".cursor")
    link = TapLink(sys.argv[1], position, Log(), print, lambda: gone.set_result(None))
    await link.open()
    await gone
    print("gone")
asyncio.run(main())
"""


def end(parent: subprocess.Popen[str]) -> None:
    assert parent.stdin is not None
    parent.stdin.close()
    parent.wait()


@pytest.mark.slow
@async_test
async def test_link_reports_when_its_parent_process_has_exited(path: str) -> None:
    async with tap_and_agent(path) as (tap, _):
        command = [sys.executable, "-c", PARENT, CHILD, path]
        parent = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        stream, _ = await tap.both()
        await asyncio.to_thread(end, parent)
        tap.close()
        stream.disconnect()
        assert parent.stdout is not None
        words = await asyncio.to_thread(parent.stdout.read)  # until the child exits
        assert words.split()[-1] == "gone"
        parent.stdout.close()
        await tap.open()


@async_test
async def test_only_the_latest_instructions_are_sent_and_precede_the_next_command(
    path: str,
) -> None:
    async with tap_and_agent(path) as (tap, agent):
        (_, commands), _ = await asyncio.gather(tap.both(), agent.link.open())
        for timestamp in range(1, 501):
            agent.link.instruct(Instructions(timestamp))
        agent.link.send_heartbeat()
        assert (await commands.line())["instructions"]["timestamp"] == 500
        assert await commands.line() == {"type": "beat"}
        agent.link.instruct(Instructions(501))
        assert (await commands.line())["instructions"]["timestamp"] == 501


@async_test
async def test_plugin_that_takes_changes_gets_only_the_changed_programs(path: str) -> None:
    db, web = Instruction("shop:db"), Instruction("shop:web")
    first = Instructions(1, programs=(db, web), group_rules=(GroupRule("shop", True, False),))
    second = replace(first, timestamp=2, programs=(db, replace(web, is_disabled=True)))

    async with tap_and_agent(path) as (tap, agent):
        opening = asyncio.ensure_future(agent.link.open())
        (await tap.opened["stream"].get()).send_frames(hello() | {"takes_changes": True})
        commands, _ = await asyncio.gather(tap.commands(), opening)

        lines = []
        for each in (first, second, replace(second, programs=(db,))):
            agent.link.instruct(each)
            lines.append(await commands.line())

    assert [each["type"] for each in lines] == ["instructions", "changes", "instructions"]
    changes = instructions_from_json(lines[1]["instructions"])
    assert [each.namespec for each in changes.programs] == ["shop:web"]
    assert first.with_changes(changes) == second
