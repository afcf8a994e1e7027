"""Runs the agent process: reads its environment, starts the event loop and returns a status.

The exit status is 0 after a stop signal, 1 if supervisord has died or cannot be reached, 3 if the
agent cannot start with its configuration, and 70 after an internal error.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import sys

from supvisors.agent.agent import EXIT_GONE
from supvisors.agent.factory import start_agent
from supvisors.agent.input_trace import TRACE_VARIABLE, InputTrace
from supvisors.agent.machine.time_slice import shorten_time_slice
from supvisors.agent.startup import StartupError
from supvisors.agent.supervisord.tap_link import TapError
from supvisors.daemon.log import Log
from supvisors.daemon.mapped_position import MappedPosition
from supvisors.supervision import run_directory

EXIT_REFUSED = 3
EXIT_ERROR = 70
#: Not an exit status: the process re-executes itself, regardless of the `autorestart` option.
_RESTART = -1


def main() -> int:
    """Run the agent until it stops, and return its exit status."""
    log = Log()
    tap = os.environ.get(run_directory.TAP_VARIABLE)
    if not tap:
        log.write(
            "critical",
            "the agent must be started by supervisord, not by hand. Hint: see the README for how "
            "to configure it",
        )
        return EXIT_GONE

    for number in (signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2):
        signal.signal(number, signal.SIG_IGN)  # survive 'supervisorctl signal … all'
    shorten_time_slice()

    status = asyncio.run(_run(tap, log))
    if status == _RESTART:
        sys.stdout.flush()
        os.execv(sys.executable, [sys.executable, *sys.orig_argv[1:]])
    return status


async def _run(tap: str, log: Log) -> int:
    exit_status: asyncio.Future[int] = asyncio.get_running_loop().create_future()
    _exit_on_errors(exit_status, log)
    cursor = os.path.join(os.path.dirname(tap), run_directory.CURSOR_NAME)
    asyncio.get_running_loop().add_signal_handler(signal.SIGUSR2, log.reopen)
    trace = InputTrace(os.environ[TRACE_VARIABLE]) if os.environ.get(TRACE_VARIABLE) else None

    try:
        position = MappedPosition(run_directory.locate(cursor))
        if trace is not None and (last := trace.last_record()) is not None:
            position.write(*last)
        agent = await start_agent(
            tap_path=tap,
            position=position,
            control_socket_path=os.environ.get(run_directory.CONTROL_SOCKET_VARIABLE),
            trace=trace,
            log=log,
            exit_status=exit_status,
        )
    except (OSError, TapError) as error:
        log.write(
            "critical", "cannot connect to the Supvisors plugin in supervisord", [("why", error)]
        )
        return EXIT_GONE
    except StartupError as error:
        reason = (
            "cannot start yet, retrying" if error.is_temporary else "invalid configuration, exiting"
        )
        log.write("critical", reason, [("why", error)])
        return EXIT_REFUSED

    status = await exit_status
    await agent.close()
    if status == EXIT_GONE:
        with contextlib.suppress(FileNotFoundError):
            run_directory.remove(os.path.dirname(run_directory.locate(tap)))
    return _RESTART if agent.restarts else status


def _exit_on_errors(exit_status: asyncio.Future[int], log: Log) -> None:
    """Make the agent exit on any exception in a callback, because its state may be inconsistent."""

    def handle_exception(_loop: asyncio.AbstractEventLoop, context: dict[str, object]) -> None:
        error = context.get("exception")
        if not isinstance(error, BaseException):
            log.write("error", "error in the event loop", [("message", context.get("message"))])
            return
        try:
            raise error
        except BaseException:
            log.exception("the agent is exiting because of an internal error; please report it")
        if not exit_status.done():
            exit_status.set_result(EXIT_ERROR)

    asyncio.get_running_loop().set_exception_handler(handle_exception)
