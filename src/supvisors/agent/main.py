"""The process of the agent, from its environment to its exit status.

Exit statuses: 0 told to end; 1 supervisord gone; 3 cannot start; 70 an error of ours.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import sys

from supvisors.agent.agent import EXIT_GONE, Agent
from supvisors.agent.input_trace import TRACE_VARIABLE, InputTrace
from supvisors.agent.startup import StartupError
from supvisors.agent.tap_link import TapError
from supvisors.shared import run_directory
from supvisors.system.log import Log
from supvisors.system.mapped_position import MappedPosition
from supvisors.system.time_slice import shorten_time_slice

TAP_VARIABLE = "SUPVISORS_TAP"
EXIT_REFUSED = 3
EXIT_ERROR = 70
#: Not an exit status: the process replaces itself, whatever the program's `autorestart` says.
_RESTART = -1


def main() -> int:
    """Run the agent until it is told to end; return its exit status."""
    log = Log()
    tap = os.environ.get(TAP_VARIABLE)
    if not tap:
        log.write(
            "critical",
            "the agent must be started by supervisord, not by hand. Hint: see the README for how "
            "to configure it",
        )
        return EXIT_GONE
    for number in (signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2):
        signal.signal(number, signal.SIG_IGN)  # 'supervisorctl signal … all' means the others
    shorten_time_slice()
    status = asyncio.run(_run(tap, log))
    if status == _RESTART:
        sys.stdout.flush()
        os.execv(sys.executable, [sys.executable, *sys.orig_argv[1:]])
    return status


async def _run(tap: str, log: Log) -> int:
    end: asyncio.Future[int] = asyncio.get_running_loop().create_future()
    _end_on_errors(end, log)
    cursor = os.path.join(os.path.dirname(tap), run_directory.CURSOR_NAME)
    asyncio.get_running_loop().add_signal_handler(signal.SIGUSR2, log.reopen)
    trace = InputTrace(os.environ[TRACE_VARIABLE]) if os.environ.get(TRACE_VARIABLE) else None
    try:
        position = MappedPosition(run_directory.locate(cursor))
        if trace is not None and (last := trace.last_record()) is not None:
            position.write(*last)
        agent = Agent(tap, position, trace, log, end)
        await agent.serve(os.environ.get(run_directory.CONTROL_SOCKET_VARIABLE))
    except (OSError, TapError) as error:
        log.write(
            "critical", "cannot connect to the Supvisors plugin in supervisord", [("why", error)]
        )
        return EXIT_GONE
    except StartupError as refusal:
        reason = (
            "cannot start yet, retrying"
            if refusal.is_temporary
            else "invalid configuration, exiting"
        )
        log.write("critical", reason, [("why", refusal)])
        return EXIT_REFUSED
    status = await end
    await agent.close()
    if status == EXIT_GONE:
        with contextlib.suppress(FileNotFoundError):
            run_directory.remove(os.path.dirname(run_directory.locate(tap)))
    return _RESTART if agent.restarts else status


def _end_on_errors(end: asyncio.Future[int], log: Log) -> None:
    """Let any exception in a callback end the agent: what it knows may be wrong then."""

    def failed(_loop: asyncio.AbstractEventLoop, context: dict[str, object]) -> None:
        error = context.get("exception")
        if not isinstance(error, BaseException):
            log.write("error", "error in the event loop", [("message", context.get("message"))])
            return
        try:
            raise error
        except BaseException:
            log.exception("the agent is exiting because of an internal error; please report it")
        if not end.done():
            end.set_result(EXIT_ERROR)

    asyncio.get_running_loop().set_exception_handler(failed)
