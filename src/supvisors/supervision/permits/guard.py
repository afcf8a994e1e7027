"""The process of the permit guard, which works while the agent is down or supervisord hangs.

`plugin/control/permit_guard.py` starts it with the descriptors of `Descriptor`. The plugin sends it
the programs, and the agent the `PermitConfig`, both as JSON. If the guard dies, the kernel suspends
the programs, and a timer kills a guard that misses its deadline. The plugin then starts another,
which continues from the memory of this one.
"""

from __future__ import annotations

import json
import math
import os
import pickle
import select
import socket
import struct
import sys
from collections.abc import Callable
from contextlib import suppress
from enum import IntEnum
from typing import Any, Final

from supvisors.domain.permits import BACKSTOP_FACTOR, PermitConfig
from supvisors.supervision.fence_guard import create_timer, now_s, prepare_process, send_renewal
from supvisors.supervision.permits.holder import PermitHolder
from supvisors.supervision.permits.issuer import PermitIssuer
from supvisors.supervision.permits.messages import Answer, Request
from supvisors.supervision.permits.network import Endpoints, Network
from supvisors.supervision.permits.programs import SuspendedPrograms
from supvisors.supervision.permits.standing_file import StandingFile

MESSAGE_BYTES_MAX: Final = 256 * 1024
#: The search for descendants takes at most this share of a core, however many programs there are.
_SCAN_SHARE: Final = 0.002
_SCAN_PERIOD_S: Final = 1.0
#: How soon the guard of a dead supervisord notices that its programs are gone or were adopted.
_ORPHAN_POLL_S: Final = 0.1
_AGENT_TIMEOUT_S: Final = 0.05
_RENEWAL_SPACING_S: Final = 0.05


class Descriptor(IntEnum):
    """The descriptors with which a guard starts. Standard error is that of supervisord."""

    #: A packet socket to the plugin.
    PLUGIN = 0
    #: The listening socket to which the agent connects.
    LISTENER = 3
    #: See `SuspendedPrograms`.
    LIFELINE = 4
    #: A file in memory that the plugin passes to each guard of its supervisord.
    MEMORY = 5


class _AgentLink:
    """The agent's connection, on which each line is a JSON object. A new one replaces it."""

    def __init__(self, agent_uid: int) -> None:
        self.listener = socket.socket(fileno=Descriptor.LISTENER)
        self.connection: socket.socket | None = None
        self._uids = {agent_uid, os.geteuid()}
        self._received = b""

    def accept(self) -> None:
        with suppress(OSError):
            connection, _ = self.listener.accept()
            credentials = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12)
            if struct.unpack("iII", credentials)[1] not in self._uids:
                connection.close()
                return
            self._close()
            connection.settimeout(_AGENT_TIMEOUT_S)
            self.connection = connection

    def read(self) -> list[dict[str, Any]]:
        data = b""
        with suppress(OSError):
            data = self.connection.recv(MESSAGE_BYTES_MAX) if self.connection else b""
        if not data:
            self._close()
        *lines, self._received = (self._received + data).split(b"\n")
        return list(map(json.loads, lines))

    def send(self, content: dict[str, Any]) -> None:
        try:
            if self.connection is not None:
                self.connection.sendall(json.dumps(content).encode() + b"\n")
        except OSError:  # the agent is frozen, and connects again when it continues
            self._close()

    def _close(self) -> None:
        if self.connection is not None:
            self.connection.close()
        self.connection = None
        self._received = b""


class _Renewals:
    """Passes the permit on to the programs that `self_fence` stops instead of suspending them."""

    def __init__(self) -> None:
        self._since_s = 0.0
        #: The last renewal that the plugin has taken, and the highest age of the permit since.
        self._delivered_s = 0.0
        self._age_s = 0.0

    def renew(self, since_s: float, fence_guards: list[str], plugin: socket.socket) -> None:
        if since_s < self._since_s + _RENEWAL_SPACING_S:
            return
        send_renewal(fence_guards, since_s)
        self._age_s = max(self._age_s, now_s() - self._since_s)
        self._since_s = since_s

        # The socket of a supervisord that hangs fills up. The next renewal then stands for the
        # dropped ones, and arrives as late as the latest of them would have.
        if _send(plugin, [since_s, self._delivered_s + self._age_s]):
            self._delivered_s = since_s
            self._age_s = 0.0


class _Guard:
    def __init__(self, state_dir: str, agent_uid: int) -> None:
        self._plugin: socket.socket | None = socket.socket(fileno=Descriptor.PLUGIN)
        self._agent = _AgentLink(agent_uid)
        self._network = Network()
        self._programs = SuspendedPrograms(Descriptor.LIFELINE)
        self._kill_at: Callable[[float], None] = lambda _time_s: None
        with suppress(ImportError, OSError):  # without ctypes, only a starved guard is a risk
            self._kill_at = create_timer()

        standing = StandingFile(state_dir, agent_uid)
        self._issuer = PermitIssuer(now_s(), standing.load(), standing.store)
        self._holder = PermitHolder()
        self._renewals = _Renewals()
        self._config = PermitConfig()
        self._endpoints = Endpoints()

        #: The plugin's last message.
        self._wanted: dict[str, Any] = {}
        self._is_reported_suspended: bool | None = None
        self._next_scan_s = 0.0
        self._remembered: object = None
        self._recall()

    def run(self) -> None:
        """Return when supervisord exits, or when a dead one's programs need no guard any more."""
        while not self._is_finished():
            self._enforce_permit()
            self._renew_fence_guards()
            self._ask()
            if now_s() >= self._next_scan_s:
                self._scan()
            self._remember()
            self._wait()

        self._programs.close()

    def _ask(self) -> None:
        for request in self._holder.requests(now_s()):
            self._network.ask(request)

    def _is_finished(self) -> bool:
        if self._plugin is None:
            self._programs.scan()
            owner = _read(self._wanted.get("owner_path", ""))
            return not self._programs or owner != self._wanted.get("owner")
        return bool(self._wanted.get("is_last")) and now_s() >= self._issuer.may_exit_s

    def _enforce_permit(self) -> None:
        expires_s = self._holder.expires_s()
        has_expired = now_s() >= expires_s
        if has_expired and not self._programs.is_suspended:
            self._programs.suspend()
        elif not has_expired and self._programs.is_suspended:
            self._programs.resume()
            self._follow_programs()

        needs_backstop = self._programs and not has_expired and expires_s < math.inf
        backstop_s = expires_s + (BACKSTOP_FACTOR - 1) * self._config.permit_s
        self._kill_at(backstop_s if needs_backstop else 0)

        # A supervisord that hangs gets the state at a later attempt.
        is_news = has_expired != self._is_reported_suspended
        if is_news and self._plugin is not None and _send(self._plugin, has_expired):
            self._is_reported_suspended = has_expired

    def _renew_fence_guards(self) -> None:
        if self._plugin is not None and (paths := self._wanted.get("fence_guards")):
            since_s = self._holder.renewal_s(now_s(), has_agent=self._agent.connection is not None)
            self._renewals.renew(since_s, paths, self._plugin)

    def _scan(self) -> None:
        began_s = now_s()
        self._programs.scan()
        self._next_scan_s = began_s + max(_SCAN_PERIOD_S, (now_s() - began_s) / _SCAN_SHARE)
        self._remember(is_changed=True)

    def _wait(self) -> None:
        dues_s = [self._holder.next_request_s, self._next_scan_s]
        if not self._programs.is_suspended:
            dues_s.append(self._holder.expires_s())
        if self._wanted.get("is_last"):
            dues_s.append(self._issuer.may_exit_s)
        if self._plugin is None:
            dues_s.append(now_s() + _ORPHAN_POLL_S)

        # `select` would fail for a socket that was opened after the pipes of many programs.
        links = self._plugin, self._agent.listener, self._agent.connection
        sockets = {each.fileno(): each for each in (*self._network.sockets, *links) if each}
        poller = select.poll()
        for descriptor in sockets:
            poller.register(descriptor, select.POLLIN)

        for descriptor, _ in poller.poll(1000 * max(0.0, min(dues_s) - now_s())):
            self._read(sockets[descriptor])

    def _read(self, sock: socket.socket) -> None:
        if sock is self._plugin:
            self._read_plugin(sock)
        elif sock is self._agent.listener:
            self._agent.accept()
        elif sock is self._agent.connection:
            for line in self._agent.read():
                self._serve_agent(line)
        else:
            self._read_datagrams(sock)

    def _read_datagrams(self, sock: socket.socket) -> None:
        for message, source in self._network.receive(sock):
            if isinstance(message, Answer):
                self._holder.receive(message, now_s())
            elif not isinstance(message, Request):
                self._holder.ask_soon()
            elif answer := self._issuer.answer(message, now_s()):
                self._network.reply(answer, source)

    # --- the plugin and the agent ----------------------------------------------------------

    def _read_plugin(self, plugin: socket.socket) -> None:
        data = b""
        with suppress(ConnectionError):
            data = plugin.recv(MESSAGE_BYTES_MAX)
        if not data:
            self._plugin = None
            if self._programs.is_suspended:
                self._programs.close()
            return

        self._wanted = json.loads(data)
        self._wanted["owner"] = _read(self._wanted["owner_path"])
        self._follow_programs()
        self._remember(is_changed=True)

        if stop_s := self._wanted["shutdown_s"]:
            self._holder.shut_down(stop_s, now_s())
            for farewell in self._issuer.shut_down(now_s()):
                self._network.reply(farewell)

        # After a reload, the next guard still relies on a standing permit.
        if self._wanted.get("is_last"):
            self._holder.finish()
            self._ask()

    def _follow_programs(self) -> None:
        if self._wanted:
            self._programs.update(dict(self._wanted["programs"]), self._wanted["doomed"])

    def _serve_agent(self, line: dict[str, Any]) -> None:
        if "config" in line:
            self._configure(PermitConfig(**line["config"]), Endpoints(**line["endpoints"]))
            self._remember(is_changed=True)
        elif "promise" in line:
            end_s = self._issuer.promise(line["promise"])
            left = "" if end_s is None else repr(end_s - now_s())
            self._agent.send({"type": "promise", "id": line["id"], "left": left})
        else:
            self._network.listen()
            self._agent.send(
                {
                    "type": "status",
                    "is_protected": self._holder.is_armed or not self._holder.needs_permit,
                    "silent": self._holder.silent(now_s()),
                    "relayed": self._holder.relayed(now_s()),
                    "exempt": sorted(self._holder.exempt),
                    "problem": self._network.problem,
                }
            )

    def _configure(self, config: PermitConfig, endpoints: Endpoints) -> None:
        self._config = config
        self._endpoints = endpoints
        self._issuer.configure(config)
        self._holder.configure(config, now_s())
        self._network.configure(endpoints, config.secrets)

    # --- from one guard to the next --------------------------------------------------------

    def _remember(self, *, is_changed: bool = False) -> None:
        """Save what the next guard needs. A lost acknowledgement only shortens its permit."""
        essentials = self._holder.is_armed, self._holder.has_standing_permit
        if is_changed or essentials != self._remembered:
            self._remembered = essentials
            state = self._holder, self._config, self._endpoints, self._programs.members()
            with suppress(OSError):  # a full file system must not end this guard
                os.pwrite(Descriptor.MEMORY, pickle.dumps(state), 0)

    def _recall(self) -> None:
        data = os.pread(Descriptor.MEMORY, os.fstat(Descriptor.MEMORY).st_size, 0)
        if data:
            os.ftruncate(Descriptor.MEMORY, 0)  # a memory that crashes this guard spares the next
            self._holder, config, endpoints, members = pickle.loads(data)
            self._configure(config, endpoints)
            self._programs.restore(members)
            self._remember(is_changed=True)


def _send(plugin: socket.socket, content: object) -> bool:
    try:
        plugin.send(json.dumps(content).encode(), socket.MSG_DONTWAIT)
    except OSError:
        return False
    return True


def _read(path: str) -> bytes:
    with suppress(OSError), open(path, "rb") as stream:
        return stream.read()
    return b""


def main() -> None:
    """Run the guard. The arguments are `state_dir` and the agent's user ID."""
    prepare_process(first_unused=max(Descriptor) + 1)
    _Guard(sys.argv[1], int(sys.argv[2])).run()
