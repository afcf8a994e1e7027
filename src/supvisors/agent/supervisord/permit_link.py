"""The agent's connection to the permit guard of its host; see `supervision/permits/guard.py`."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

import msgspec

from supvisors.agent.supervisord.tap_frames import HelloFrame
from supvisors.bus.endpoint import Resolver
from supvisors.config import PROBE_PORT_OFFSET, Settings
from supvisors.core.protocol.inputs import LocalResult
from supvisors.core.protocol.outputs import ConfigurePermits, RunLocal
from supvisors.daemon.tasks import start_task
from supvisors.domain.notice import Notice
from supvisors.domain.permits import PERMIT_MARGIN
from supvisors.supervision.liveness_probe import ProbeEndpoint
from supvisors.supervision.permits.network import Endpoints
from supvisors.supervision.process_tree import peer_ids

RECONNECT_S: Final = 0.1
GONE_RETRY_S: Final = 1.0
#: How long the exchange may take to begin before the host is reported as unprotected.
PROTECTION_GRACE_S: Final = 30.0
#: How often the name of a director that does not answer is looked up again.
LOOKUP_PERIOD_S: Final = 30.0
_RISK: Final = "its programs are not suspended if it is cut off, and may then run twice"


class _Promise(msgspec.Struct, tag="promise"):
    id: str
    left: str


class GuardStatus(msgspec.Struct, tag="status", frozen=True):
    """The guard's state at the last tick; see `PermitHolder`."""

    is_protected: bool = False
    silent: tuple[str, ...] = ()
    relayed: tuple[str, ...] = ()
    exempt: tuple[str, ...] = ()
    problem: str = ""


_DECODER: Final = msgspec.json.Decoder(_Promise | GuardStatus)


class PermitLink:
    """Configures the guard, and passes the master's requests for promises on to it.

    Args:
        endpoint: returns that of this host's liveness probe, whose secret and port the guard uses.
    """

    def __init__(
        self,
        hello: HelloFrame,
        settings: Callable[[], Settings],
        endpoint: Callable[[], ProbeEndpoint],
        handle_input: Callable[[LocalResult], None],
    ) -> None:
        self.status = GuardStatus()
        self._hello = hello
        self._settings = settings
        self._endpoint = endpoint
        self._handle_input = handle_input
        self._loop = asyncio.get_running_loop()
        self._resolver = Resolver()

        self._wanted: ConfigurePermits | None = None
        self._task: asyncio.Task[None] | None = None
        self._writer: asyncio.StreamWriter | None = None
        #: Since when no guard can have been running, because its socket is gone.
        self._gone_s: float | None = None
        self._protected_s = self._loop.time()
        #: By host string, its IP addresses, and when they were last looked up.
        self._ips: dict[str, Sequence[str]] = {}
        self._looked_up_s: dict[str, float] = {}

    def configure(self, wanted: ConfigurePermits) -> None:
        self._wanted = wanted

        # A guard that an earlier agent has configured must also learn that it is no longer needed.
        is_due = wanted.config.directors or wanted.config.secrets or self._hello.is_guard_started
        if self._task is None and self._hello.permit_socket and is_due:
            self._protected_s = self._loop.time()
            self._task = start_task(self._stay_connected())
        self._look_up(wanted.config.directors)
        self._send_config()

    def promise(self, call: RunLocal) -> None:
        """Report in how many seconds the last acknowledgement of the host `call.argument` ends."""
        if self._writer is not None:
            self._send({"promise": call.argument, "id": call.call_id})
        elif self._gone_s is not None and self._wanted is not None:
            end_s = self._gone_s + PERMIT_MARGIN * self._wanted.config.permit_s
            self._loop.call_soon(self._answer, call.call_id, repr(end_s - self._loop.time()))
        else:
            self._loop.call_soon(self._answer, call.call_id, "")

    def poll(self) -> None:
        """Ask for the guard's status. Call this at each tick."""
        self._send({})
        self._look_up((*self.status.silent, *self.status.relayed))
        if self.status.is_protected or self._wanted is None or not self._wanted.has_master:
            self._protected_s = self._loop.time()

    def warnings(self) -> Iterator[Notice]:
        """Yield a warning if this host's programs could run twice, or if it needs a relay."""
        if self._wanted is None or self._wanted.config.needed == 0:
            return
        name = self._wanted.config.name

        if not self._hello.permit_socket:
            title = f"the supervisord of {name} has no permit guard, so {_RISK}"
            yield Notice("permit_guard_missing", title, "restart that supervisord")
        elif self.status.problem:
            title = f"the permit guard of {name} cannot listen on {self.status.problem}"
            yield Notice("permit_port_unusable", title, "stop the program that uses this port")
        elif self.status.exempt or self._loop.time() >= self._protected_s + PROTECTION_GRACE_S:
            silent = ", ".join(self.status.exempt or self.status.silent) or "the directors"
            yield Notice(
                "permits_blocked",
                f"{name} gets no acknowledgements from {silent}, so {_RISK}",
                f"allow UDP between the hosts on the port of the liveness probe "
                f"({self._endpoint()[2]} here), and upgrade and restart every supervisord",
            )
        elif self.status.relayed:
            yield Notice(
                "permits_relayed",
                f"{name} gets the acknowledgements of {', '.join(self.status.relayed)} only "
                "through another director",
                f"repair the link between these hosts, and allow UDP on the port of the liveness "
                f"probe ({self._endpoint()[2]} here)",
            )

    def close(self) -> None:
        if self._task is not None:
            self._task.cancel()

    # --- the connection --------------------------------------------------------------------

    async def _stay_connected(self) -> None:
        while True:
            with suppress(OSError):
                await self._serve_connection()
            await asyncio.sleep(RECONNECT_S if self._gone_s is None else GONE_RETRY_S)

    async def _serve_connection(self) -> None:
        try:
            reader, writer = await asyncio.open_unix_connection(f"\0{self._hello.permit_socket}")
        except ConnectionRefusedError:  # supervisord has died, or is reloading
            self._gone_s = self._gone_s or self._loop.time()
            return

        try:
            # Any user can take the name once supervisord and its guard are gone.
            pid, _ = peer_ids(writer.get_extra_info("socket"))
            if pid == self._hello.supervisord_pid:
                self._gone_s = None
                self._writer = writer
                self._send_config()
                await self._read(reader)
        finally:
            self._writer = None
            writer.close()

    async def _read(self, reader: asyncio.StreamReader) -> None:
        with suppress(OSError):
            while (line := await reader.readline()).endswith(b"\n"):
                match _DECODER.decode(line):
                    case _Promise(call_id, left):
                        self._answer(call_id, left)
                    case status:
                        self.status = status

    def _answer(self, call_id: str, left: str) -> None:
        self._handle_input(LocalResult(call_id, "" if left else "FAILED", result=left))

    def _send(self, content: dict[str, object]) -> None:
        if self._writer is not None and not self._writer.is_closing():
            self._writer.write(msgspec.json.encode(content) + b"\n")

    # --- where the directors are -----------------------------------------------------------

    def _send_config(self) -> None:
        if self._wanted is None or self._writer is None:
            return

        # A name may not resolve, and a reported address may be behind NAT, so the guard tries both.
        found: dict[str, set[tuple[str, int]]] = {n: set() for n in self._wanted.config.directors}
        for name, ip, port in self._wanted.reported:
            found[name].add((ip, port + PROBE_PORT_OFFSET))
        for entry in self._settings().known:
            if entry.name in found and entry.port is not None:
                port = entry.port + PROBE_PORT_OFFSET
                found[entry.name].update((ip, port) for ip in self._ips.get(entry.host, ()))

        endpoints = Endpoints(*self._endpoint(), {n: sorted(each) for n, each in found.items()})
        self._send({"config": self._wanted.config, "endpoints": endpoints})

    def _look_up(self, directors: Sequence[str]) -> None:
        now_s = self._loop.time()
        for entry in self._settings().known if directors else ():
            is_due = now_s >= self._looked_up_s.get(entry.host, -math.inf) + LOOKUP_PERIOD_S
            if is_due and entry.name in directors:
                self._looked_up_s[entry.host] = now_s
                self._resolver.find(entry.host, partial(self._on_resolved, entry.host))

    def _on_resolved(self, host: str, ips: Sequence[str] | OSError) -> None:
        if not isinstance(ips, OSError) and ips != self._ips.get(host):
            self._ips[host] = ips
            self._send_config()
