"""The steps of the demo: an ordered start, a failover, and the return of the failed host.

The user may send any command to the cluster during the tour. If that makes the failover step
fail, the tour reports the failure and ends.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import select
import sys
from collections.abc import Callable, Sequence
from http.client import HTTPConnection
from typing import Final

from supvisors.api.results import StatusBody
from supvisors.cli.demo.hosts import SupervisordHost
from supvisors.client.commands import CommandFailed, Commands
from supvisors.supervision import event_marker

POLL_S: Final = 0.2
USER_POLL_S: Final = 0.5
#: How long the tour waits for the cluster to reach an expected state.
STEP_TIMEOUT_S: Final = 60.0
#: Without a terminal, how long the first step waits for a browser, in pauses between steps.
BROWSER_WAIT_PAUSES: Final = 1.5
WEB_SERVERS: Final = ("web_1", "web_2")


def _running_hosts(status: StatusBody, name: str) -> list[str]:
    running = (each for each in status["processes"] if each["statename"] == "RUNNING")
    return next((each["addresses"] for each in running if each["process_name"] == name), [])


def _database_hosts(status: StatusBody) -> set[str]:
    """Return the hosts on which the database has a process, whether it is ready or not."""
    return {each["address"] for each in status["health"] if each["process_name"] == "database"}


def _has_browser(host: SupervisordHost) -> bool:
    """Return whether the web UI of a host is open in a browser."""
    with contextlib.closing(HTTPConnection("127.0.0.1", host.http_port, timeout=5)) as connection:
        connection.request("GET", "/metrics")
        return b'readers{kind="websocket"} 0' not in connection.getresponse().read()


def _is_interactive() -> bool:
    """Return whether a user sees the demo's output on a terminal, and can press Enter there."""
    if sys.stdin is None or not sys.stdin.isatty() or not sys.stdout.isatty():
        return False

    try:
        # After `supvisors demo &`, a read from the terminal would suspend the demo.
        return os.tcgetpgrp(sys.stdin.fileno()) == os.getpgrp()
    except OSError:
        return True  # a terminal without job control


def _has_pressed_enter() -> bool:
    """Consume a line of the terminal's input without blocking, and return whether there was one."""
    readable, _, _ = select.select([sys.stdin], [], [], 0)
    if readable:
        with contextlib.suppress(OSError):  # the terminal was closed
            os.read(sys.stdin.fileno(), 4096)
    return bool(readable)


def _is_stable(status: StatusBody) -> bool:
    """Return whether the cluster is in OPERATION, all hosts run, and nothing starts or stops."""
    states = {each["statename"] for each in (status["supvisors"], *status["addresses"])}
    return states == {"OPERATION", "RUNNING"} and not status["plans"]


class DemoTour:
    """Runs the steps of the demo and describes each one to the user.

    Args:
        client: a client of the first host. The tour never kills that host.
        announce: prints a sentence for the user.
        pause_s: the pause before each step.
        has_web_ui: the user watches in the web UI, so the descriptions include where to look.
    """

    def __init__(
        self,
        hosts: Sequence[SupervisordHost],
        client: Commands,
        announce: Callable[[str], None],
        pause_s: float,
        *,
        has_web_ui: bool,
    ) -> None:
        self._hosts = hosts
        self._client = client
        self._announce = announce
        self._pause_s = pause_s
        self._has_web_ui = has_web_ui

    async def wait_until(self, condition: Callable[[StatusBody], object]) -> StatusBody:
        """Poll the cluster's status until it meets a condition, and return it.

        Raises:
            TimeoutError: the condition was not met within `STEP_TIMEOUT_S`.
        """
        async with asyncio.timeout(STEP_TIMEOUT_S):
            while True:
                with contextlib.suppress(CommandFailed):  # the server is still starting
                    if condition(status := await self._client.get_status()):
                        return status
                await asyncio.sleep(POLL_S)

    async def run(self) -> None:
        """Run each step once. With a single host, leave out the failover."""
        start = self._follow_database(WEB_SERVERS)
        if _is_interactive():
            await start
            pause_s = await self._wait_for_user()
        else:
            pause_s, _ = await asyncio.gather(self._first_pause_s(), start)

        if len(self._hosts) > 1:
            try:
                await self.wait_until(_is_stable)
                await asyncio.sleep(pause_s)
                await self._failover(await self.wait_until(_is_stable))
            except OSError as error:
                why = str(error) or "the cluster did not reach the expected state in time"
                self._announce(f"the demo skips a step: {why}")

        await self._announce_health("Healthy")
        self._describe(
            "all demo steps are done; the hosts keep running until you press Ctrl-C",
            "start office:printer to see a program fail",
        )

    async def _wait_for_user(self) -> float:
        """Wait for a browser or for Enter, and return the pause before the first step."""
        if not await self._is_watched():
            request = "open the link above, or press Enter," if self._has_web_ui else "press Enter"
            self._announce(f"the demo is ready: {request} to continue")

        while not await self._is_watched():
            if not _is_interactive() or _has_pressed_enter():
                return 0
            await asyncio.sleep(USER_POLL_S)

        if len(self._hosts) > 1:
            self._announce("in a moment a host will fail, so keep the Overview open")
        return self._pause_s

    async def _is_watched(self) -> bool:
        try:
            return self._has_web_ui and await asyncio.to_thread(_has_browser, self._hosts[0])
        except OSError:
            return False  # the user has restarted the HTTP server

    async def _first_pause_s(self) -> float:
        """Wait for a browser; return the pause before the first step, or 0 if none was opened."""
        first = self._hosts[0]
        # `TimeoutError` is an `OSError`. A user who comes later finds all steps in the timeline.
        with contextlib.suppress(OSError):
            async with asyncio.timeout(BROWSER_WAIT_PAUSES * self._pause_s):
                while self._has_web_ui and not await asyncio.to_thread(_has_browser, first):
                    await asyncio.sleep(1)
            return self._pause_s
        return 0

    async def _announce_health(self, health: str) -> None:
        """Announce a health status once the cluster has it. The user's commands may prevent it."""
        with contextlib.suppress(TimeoutError):
            await self.wait_until(lambda now: now["cluster_health"] == health)
            self._announce(f"the cluster is {health}")

    def _describe(self, action: str, web_ui_hint: str) -> None:
        self._announce(f"{action}: {web_ui_hint}" if self._has_web_ui else action)

    async def _follow_database(self, web_servers: Sequence[str], lost: str = "") -> None:
        """Describe the start of the database, and of the web servers that wait for it.

        The description ends early on a timeout, because the user may have stopped these programs.

        Args:
            lost: the host that the demo has killed, whose last report is out of date.
        """
        names = " and ".join(f"shop:{name}" for name in web_servers)
        with contextlib.suppress(TimeoutError):
            status = await self.wait_until(lambda now: _database_hosts(now) - {lost})
            where = min(_database_hosts(status) - {lost})
            if lost:
                self._describe(f"shop:database now runs on {where}", "click it to see why")
            else:
                self._announce(f"shop:database has started on {where}")
            if not web_servers:
                return
            self._announce(f"{names} cannot start until the database passes its readiness check")
            await self.wait_until(
                lambda now: all(set(_running_hosts(now, name)) - {lost} for name in web_servers)
            )
            self._announce(f"the database is ready, so Supvisors has started {names}")

    async def _failover(self, status: StatusBody) -> None:
        database_hosts = _running_hosts(status, "database")
        lost = next(
            (host for host in self._hosts[1:] if host.name in database_hosts), self._hosts[1]
        )
        self._announce(f"the cluster is {status['cluster_health']}")
        self._describe(f"the demo kills {lost.name} and all its programs", "look at the Overview")
        lost.kill()
        await self._announce_health("Degraded")
        lost_servers = [name for name in WEB_SERVERS if lost.name in _running_hosts(status, name)]
        await self._follow_database(lost_servers, lost.name)
        await asyncio.sleep(2 * self._pause_s)
        self._announce(f"the demo brings {lost.name} back")
        # After a kill, the timeline normally shows a gap, because events may have been lost.
        # None were lost here: the demo killed the host while nothing was starting or stopping.
        with contextlib.suppress(FileNotFoundError):  # the user had shut the host down
            event_marker.mark_complete(str(lost.state_dir))
        lost.start()
