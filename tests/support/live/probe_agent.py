"""A stub agent that records what the tap sends and runs the commands of a test.

`Probe` in `probe.py` installs it, and supervisord starts it as the plugin's own
`[program:supvisors]`. It uses the real `TapLink`, cursor and trace, so the trace contains what the
core would receive.

Each line on standard input is a JSON object. `{"do": action, ...}` runs a plugin action and records
the result. `{"instructions": ...}` is passed to the plugin. `{"order": name}` injects a fault. The
faults `cut` and `die` happen after `after` more records, and their scheduling is recorded too.

If `[supvisors]` has the option `refuse`, the stub reports its value as a startup error.
"""

from __future__ import annotations

import asyncio
import json
import os
import signal
import sys
from typing import Any

import msgspec

from supvisors.agent.input_trace import TRACE_VARIABLE, InputTrace
from supvisors.agent.supervisord.tap_frames import CallFrame
from supvisors.agent.supervisord.tap_link import TapLink
from supvisors.daemon.log import Log
from supvisors.daemon.mapped_position import MappedPosition
from supvisors.domain.runs import Instructions

HEARTBEAT_PERIOD_S = 1.0
LAST_RECORDS_TIMEOUT_S = 1.0
STOPPING = 40


class FaultScheduled(msgspec.Struct):
    """Confirms that a fault is scheduled. Only later records count towards its `after`."""

    order: str


class Probe:
    """The connections and the trace of one run of the stub."""

    def __init__(self, tap: str) -> None:
        self._loop = asyncio.get_running_loop()
        self.end = self._loop.create_future()
        self._trace = InputTrace(os.environ[TRACE_VARIABLE])
        cursor = MappedPosition(os.path.join(os.path.dirname(tap), "cursor"))
        last = self._trace.last_record()
        if last is not None:
            cursor.write(*last)
        self._link = TapLink(tap, cursor, Log(), self._called, self._gone)
        self._tasks: set[asyncio.Task[None]] = set()
        self._fault = ""
        self._fault_due_in = 0

    async def serve(self) -> int:
        """Record inputs until stopped, or report a startup error. Return the exit status."""
        hello = await self._link.open()
        self._record(hello)
        if (error := hello.options.get("refuse")) is not None:
            self._link.report_startup_error(error)
            await asyncio.sleep(0)
            return 3
        self._link.report_ready()
        self._loop.add_signal_handler(signal.SIGTERM, self._on_sigterm)
        self._loop.add_reader(0, self._from_stdin)
        self._link.start("alpha", self._from_tap)
        self._heartbeat()
        await self.end
        self._link.close()
        return 0

    def _record(self, record: Any) -> None:
        self._trace.write(self._loop.time(), record)

    def _heartbeat(self) -> None:
        self._link.send_heartbeat()
        self._loop.call_later(HEARTBEAT_PERIOD_S, self._heartbeat)

    def _from_tap(self, record: Any) -> None:
        self._record(record)
        self._inject_due_fault()
        own = getattr(record, "pid", 0) == os.getpid() and record.state == STOPPING
        if own and not self.end.done():
            self.end.set_result(None)

    def _inject_due_fault(self) -> None:
        self._fault_due_in -= 1
        if self._fault_due_in != 0:
            return
        if self._fault == "cut":
            self._link._transports[0].abort()
        elif self._fault == "die":  # the record is in the trace, but not yet in the cursor
            os.kill(os.getpid(), signal.SIGKILL)

    def _on_sigterm(self) -> None:
        # Keep reading, to receive all records up to this process's own STOPPING.
        self._loop.call_later(LAST_RECORDS_TIMEOUT_S, self.end.cancel)

    def _gone(self) -> None:
        self.end.set_result(None)

    def _called(self, call: CallFrame) -> None:
        match call.method:
            case "get_master_address":
                return  # no response, to test the caller's timeout
            case "get_supvisors_state":
                self._link.respond(call.id, result={"statename": "OPERATION"})
            case "get_application_info":
                self._link.respond(call.id, fault="NO_SUCH_FAULT", text="of no known code")
            case _:
                self._link.respond(
                    call.id, result=[call.method, *map(msgspec.json.decode, call.params)]
                )

    def _from_stdin(self) -> None:
        for line in os.read(0, 65536).splitlines():
            command = json.loads(line)
            stream: Any = self._link._transports[0]
            match command:
                case {"order": "stop reading"}:
                    stream.pause_reading()
                    stream.resume_reading = lambda: None  # the link calls it after each backlog
                case {"order": "read again"}:
                    vars(stream).pop("resume_reading", None)
                    stream.resume_reading()
                case {"instructions": instructions}:
                    self._link.instruct(msgspec.convert(instructions, Instructions))
                case {"order": str(order), "after": int(records)}:
                    self._fault = order
                    self._fault_due_in = records
                    self._record(FaultScheduled(order))
                case _:
                    task = self._loop.create_task(self._perform(command))
                    self._tasks.add(task)
                    task.add_done_callback(self._tasks.discard)

    async def _perform(self, command: dict[str, Any]) -> None:
        self._record(await self._link.do(command.pop("do"), **command))


async def run() -> int:
    return await Probe(os.environ["SUPVISORS_TAP"]).serve()


if __name__ == "__main__":
    sys.exit(asyncio.run(run()))
