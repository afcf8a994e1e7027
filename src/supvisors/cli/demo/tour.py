"""The things that the demo does while somebody looks at its page.

Invariants: the visitor may give any order meanwhile. A scene that fails by that is left out in
words, and never ends the demo.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Sequence
from http.client import HTTPConnection
from typing import Final
from xmlrpc.client import Fault

from supvisors.api.results import StatusBody
from supvisors.cli.demo.hosts import SupervisordHost
from supvisors.cli.demo.script import STEP_TIMEOUT_S
from supvisors.client.commands import CommandFailed, Commands

#: The name under which the demo gives its orders.
COLLEAGUE: Final = "ann"
POLL_S: Final = 0.2
#: The first scene waits so many pauses for a browser.
PAUSES_FOR_A_VISITOR: Final = 10


def _places(status: StatusBody, name: str) -> list[str]:
    running = (each for each in status["processes"] if each["statename"] == "RUNNING")
    return next((each["addresses"] for each in running if each["process_name"] == name), [])


def _has_visitor(host: SupervisordHost) -> bool:
    with contextlib.closing(HTTPConnection("127.0.0.1", host.http_port, timeout=5)) as door:
        door.request("GET", "/metrics")
        return b'readers{kind="websocket"} 0' not in door.getresponse().read()


def _is_calm(status: StatusBody) -> bool:
    states = {each["statename"] for each in (status["supvisors"], *status["addresses"])}
    return states == {"OPERATION", "RUNNING"} and not status["plans"]


class DemoTour:
    """The scenes.

    Args:
        site: the door of the first host, which is left alone.
        tell: takes a sentence for the visitor.
        pause_s: the time to look, before each thing that is done.
    """

    def __init__(
        self,
        hosts: Sequence[SupervisordHost],
        site: Commands,
        tell: Callable[[str], None],
        pause_s: float,
    ) -> None:
        self._hosts = hosts
        self._site = site
        self._tell = tell
        self._pause_s = pause_s

    async def until(self, holds: Callable[[StatusBody], object]) -> StatusBody:
        """Return the first status of which something holds; raise `TimeoutError`."""
        async with asyncio.timeout(STEP_TIMEOUT_S):
            while True:
                with contextlib.suppress(CommandFailed):  # the door starts, or restarts
                    if holds(status := await self._site.get_status()):
                        return status
                await asyncio.sleep(POLL_S)

    async def play(self) -> None:
        """Play each scene once."""
        with contextlib.suppress(OSError):  # nobody comes: the timeline will have it all
            async with asyncio.timeout(PAUSES_FOR_A_VISITOR * self._pause_s):
                while not await asyncio.to_thread(_has_visitor, self._hosts[0]):
                    await asyncio.sleep(1)
        scenes = [self._stop, self._failover, self._conflict]
        for scene in scenes if len(self._hosts) > 1 else scenes[:1]:
            try:
                await self.until(_is_calm)
                await asyncio.sleep(self._pause_s)
                await scene(await self.until(_is_calm))
            except (CommandFailed, Fault, OSError) as error:
                why = str(error) or "the cluster did not reach the expected state in time"
                self._tell(f"the demo skips a step: {why}")
        self._tell(
            "all demo steps are done; the hosts keep running, so try the buttons in the web UI"
        )

    async def _stop(self, _status: StatusBody) -> None:
        await self._site.stop_process("office:reports")
        self._tell(f"the user {COLLEAGUE} has stopped office:reports: click it under Processes")

    async def _failover(self, status: StatusBody) -> None:
        homes = _places(status, "database")
        lost = next((host for host in self._hosts[1:] if host.name in homes), self._hosts[1])
        self._tell(f"the demo kills {lost.name} and all its programs: look at the Overview")
        lost.kill()
        with contextlib.suppress(TimeoutError):  # it may have been stopped; the host returns anyway
            status = await self.until(lambda now: set(_places(now, "database")) - {lost.name})
            where = ", ".join(_places(status, "database"))
            self._tell(f"shop:database now runs on {where}: click it to see why")
        await asyncio.sleep(2 * self._pause_s)
        self._tell(f"the demo brings {lost.name} back")
        lost.start()

    async def _conflict(self, status: StatusBody) -> None:
        other = min(self._hosts, key=lambda host: host.name in _places(status, "web_1"))
        await asyncio.to_thread(other.supervisor.startProcess, "shop:web_1")
        await self.until(lambda now: now["supvisors"]["statename"] == "CONCILIATION")
        self._tell(
            f"a second copy of shop:web_1 was started manually on {other.name}: look at Conflicts"
        )
        await asyncio.sleep(2 * self._pause_s)
        await self._site.conciliate(strategy="INFANTICIDE")
        await self.until(_is_calm)
        self._tell(
            f"the user {COLLEAGUE} has resolved the conflict by keeping the oldest copy: look at "
            "the Timeline"
        )
