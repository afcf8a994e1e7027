"""Runs a cluster on loopback, with a supervisord, an agent and an event client per host."""

from __future__ import annotations

import os
import shutil
import signal
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any
from xmlrpc.client import Fault

import psutil

from tests.support.live.harness import (
    BASE,
    TIMEOUT_S,
    LiveHost,
    ReceivedEvents,
    listen,
    wait_for,
    wait_program,
)
from tests.support.ports import internal_port
from tests.support.runner.scale import LIVE_SCALE

HOST = "127.0.0.1"

#: The interval for polling the hosts, which all share this machine's CPU.
EVERY_S = 0.1

#: Set by `make live-long`. Tests then use the full documented durations.
LONG = LIVE_SCALE > 0

#: Shorter timeouts, for tests that do not depend on the defaults.
QUICK = "inactivity_ticks = 3\nsynchro_timeout = 5"
QUICK_LIMIT_S = 3.0
#: The default inactivity timeout.
LIMIT_S = 5.0

PROGRAMS = """
[group:station]
programs = camera, radio

[program:camera]
command = sleep 1000
startsecs = 0

[program:radio]
command = sleep 1000
startsecs = 0
autostart = false
"""


class LiveCluster:
    """Several hosts, each with a client that records its events.

    Args:
        names: the address names.
        options: further lines of `[supvisors]`, the same for all hosts.
        orders: the `address_list` of each host for which it differs from `names`.

    Attributes:
        by_name: the hosts.
        received: the messages that the client of each host has received.
        places: the `HOST:PORT` of each address.
    """

    def __init__(
        self,
        directory: Path,
        stack: ExitStack,
        names: Sequence[str] = ("alpha", "beta", "gamma"),
        options: str = "",
        programs: str = PROGRAMS,
        orders: dict[str, Sequence[str]] | None = None,
    ) -> None:
        self.names = tuple(names)
        self.directory = directory
        self.options = options
        self.programs = programs
        self.by_name: dict[str, LiveHost] = {}
        self.received: dict[str, ReceivedEvents] = {}
        self.places = {name: self._place(name) for name in names}
        for name in names:
            (directory / name).mkdir()
            self.by_name[name] = self._host(name)
            self.write(name, (orders or {}).get(name, names))
            self.received[name] = stack.enter_context(self._listen(name))

    def _place(self, name: str) -> str:
        """Return host and port of an address."""
        return f"{HOST}:{internal_port()}"

    def _host(self, name: str) -> LiveHost:
        return LiveHost(self.directory / name)

    def _listen(self, name: str) -> AbstractContextManager[ReceivedEvents]:
        return listen(self.by_name[name].event_port)

    def write(self, name: str, order: Sequence[str], options: str | None = None) -> None:
        """Write the configuration of one host.

        Args:
            order: the names in its `address_list`.
            options: further lines of `[supvisors]`, by default those of the cluster.
        """
        host = self.by_name[name]
        entries = ", ".join(f"<{each}>{self.places[each]}" for each in order)
        lines = self.options if options is None else options
        host.write(
            self.programs,
            f"address_list = {entries}\nevent_port = {host.event_port}\n{lines}",
            BASE.replace("identifier = alpha", f"identifier = {name}"),
        )

    def separate_nodes(self) -> None:
        """Give each host its own loopback address, so that it counts as a machine of its own."""
        for number, name in enumerate(self.names, 1):
            self.places[name] = f"127.0.0.{number}:{self.port(name)}"
        for name in self.names:
            self.write(name, self.names)

    def port(self, name: str) -> int:
        """Return the `internal_port` of an address."""
        return int(self.places[name].rpartition(":")[2])

    def others(self, *names: str) -> list[str]:
        """Return all hosts but these."""
        return [name for name in self.names if name not in names]

    # --- lifecycle -------------------------------------------------------------------------

    def start(self, *names: str) -> None:
        """Start these hosts, or all, at once, and wait until each shows OPERATION."""
        for name in names or self.names:
            self.by_name[name].launch()
        self.wait_operation(*names)
        wait_for(lambda: self._are_connected(names or self.names), self.logs, every_s=EVERY_S)

    def _are_connected(self, names: Sequence[str]) -> bool:
        """Return whether all these hosts have connected to each other.

        OPERATION does not imply this: a host can follow the master before it reaches a third host.
        Their clients must show it too, or a late CHECKING would look like the loss of a host.
        """
        return len(names) == 1 or not any(
            state in ("UNKNOWN", "CHECKING")
            for name in names
            for address in self.status(name)["addresses"]
            if address["address_name"] in names
            for state in (address["statename"], *self.states_of(address["address_name"], name)[-1:])
        )

    def kill_host(self, *names: str) -> None:
        """Kill hosts as a power cut does, so that neither supervisord nor the agent can react."""
        by_name = [self.by_name[name] for name in names]
        # A child has no environment during its `exec`, so `processes` can miss it. If it survived,
        # the next supervisord would adopt it.
        pids = {pid for host in by_name for pid in host.processes() if pid != host.pid}
        for host in by_name:
            with suppress(ProcessLookupError):
                os.kill(host.pid, signal.SIGSTOP)
        for pid in pids.union(*(host.children() for host in by_name)):
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        for host in by_name:
            host.kill()
            host.end_processes()
            for path in host.tmpdir.iterdir():  # a reboot clears the temporary directory
                shutil.rmtree(path)

    def signal_host(self, name: str, number: signal.Signals) -> None:
        """Send a signal to supervisord and agent of a host."""
        self.signal_supervisord(name, number)
        self.signal_agent(name, number)

    def signal_supervisord(self, name: str, number: signal.Signals) -> None:
        os.kill(self.by_name[name].pid, number)

    def signal_agent(self, name: str, number: signal.Signals) -> None:
        processes = self.by_name[name].processes()
        candidates = [pid for pid, argv in processes.items() if "supvisors.agent" in argv]

        # The agent forks for slow queries, and such a child has the same command line.
        agents = []
        for pid in candidates:
            with suppress(psutil.NoSuchProcess):
                if psutil.Process(pid).ppid() not in candidates:
                    agents.append(pid)
        (agent,) = agents
        os.kill(agent, number)

    def cause_events(
        self, name: str, timeout_s: float = TIMEOUT_S, observers: Sequence[str] | None = None
    ) -> dict[str, float]:
        """Start and stop `station:radio` on a host, and wait until clients receive both events.

        Args:
            observers: the hosts whose clients must receive the events, by default all.

        Returns:
            for each observer, the time from the command to the RUNNING event, in seconds.
        """
        begin = now()
        supervisor = self.by_name[name].rpc().supervisor
        supervisor.startProcess("station:radio", False)
        # A SIGTERM before the `exec` would be lost.
        pid = self.by_name[name].wait_state("station:radio", "RUNNING")["pid"]
        wait_program(pid, "sleep")
        supervisor.stopProcess("station:radio")

        def states(observer: str) -> dict[int, float]:
            received = self.received[observer]
            return {
                body["state"]: at - begin
                for at, (header, body) in zip(
                    list(received.times), list(received.messages), strict=False
                )
                if at >= begin
                and header == "event"
                and (body["name"], body["address"]) == ("radio", name)
            }

        chosen = self.names if observers is None else observers
        for observer in chosen:
            wait_for(
                lambda observer=observer: states(observer).keys() >= {20, 0},  # type: ignore[misc]
                lambda: f"{observer} receives the radio events of {name}\n{self.logs()}",  # noqa: B023
                timeout_s,
                0.02,
            )
        return {observer: states(observer)[20] for observer in chosen}

    def clean(self) -> list[str]:
        """Stop all hosts in parallel, and return their leftover processes and files."""
        for host in self.by_name.values():
            for pid in host.processes():
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGCONT)
        with ThreadPoolExecutor(len(self.by_name)) as pool:
            return [
                line for left in pool.map(LiveHost.clean, self.by_name.values()) for line in left
            ]

    # --- queries ---------------------------------------------------------------------------

    def warnings_with(self, name: str, code: str) -> list[str]:
        """Return the texts of the warnings on a host that have a code."""
        status = self.status(name)
        pairs = zip(status["warnings"], status["warning_details"], strict=True)
        return [text for text, details in pairs if details["code"] == code]

    def status(self, name: str) -> dict[str, Any]:
        """Return the result of `get_status` on a host."""
        found: dict[str, Any] = self.by_name[name].rpc().supvisors.get_status()
        return found

    def shows(self, name: str) -> dict[str, Any]:
        """Return the parts of a host's status on which all agents must agree."""
        status = self.status(name)
        return {
            "supvisors": status["supvisors"],
            "master": status["master"],
            "addresses": {a["address_name"]: a["statename"] for a in status["addresses"]},
            "applications": status["applications"],
            "processes": [p for p in status["processes"] if p["process_name"] != "supvisors"],
        }

    def wait_operation(self, *names: str) -> None:
        """Wait until these hosts, or all, and their clients show the state OPERATION."""
        for name in names or self.names:
            wait_for(lambda name=name: self._operates(name), self.logs, every_s=EVERY_S)  # type: ignore[misc]

    def _operates(self, name: str) -> bool:
        try:
            state = self.status(name)["supvisors"]["statename"]
        except (OSError, Fault):  # the host is still starting
            return False
        return {state, *self.supvisors_states(name)[-1:]} == {"OPERATION"}  # its client lags behind

    def wait_address(
        self,
        subject: str,
        state: str,
        *observers: str,
        since: float = 0.0,
        timeout_s: float = TIMEOUT_S,
    ) -> dict[str, float]:
        """Wait until the observers' clients have received a state of the address `subject`.

        Args:
            observers: by default all other hosts.
            since: a monotonic time. Earlier messages are ignored.

        Returns:
            for each observer, the monotonic time at which the state arrived, in seconds.
        """
        found: dict[str, float] = {}

        def received(name: str) -> bool:
            received = self.received[name]
            for at, (header, body) in zip(
                list(received.times), list(received.messages), strict=False
            ):
                is_address = at >= since and header == "address"
                if is_address and (body["address_name"], body["statename"]) == (subject, state):
                    found[name] = at
                    return True
            return False

        for name in observers or [n for n in self.names if n != subject]:
            wait_for(
                lambda name=name: received(name),  # type: ignore[misc]
                lambda: f"{subject} {state}\n{self.logs()}",
                timeout_s,
                0.02,
            )
        return found

    def wait_agreement(self, *names: str, timeout_s: float = TIMEOUT_S) -> dict[str, Any]:
        """Wait until these hosts, or all, show the same status, and return it."""
        chosen = names or self.names

        def alike() -> dict[str, Any] | None:
            shown = [self.shows(name) for name in chosen]
            return shown[0] if all(each == shown[0] for each in shown) else None

        found = wait_for(alike, lambda: "\n".join(str(self.shows(n)) for n in chosen), timeout_s)
        assert found is not None
        return found

    def states_of(self, subject: str, observer: str, since: float = 0.0) -> list[str]:
        """Return the states of an address that a host's client received, without repetitions.

        Args:
            since: a monotonic time. Earlier messages are ignored.
        """
        return [
            body["statename"]
            for body in self._received_since(observer, "address", since)
            if body["address_name"] == subject
        ]

    def supvisors_states(self, observer: str, since: float = 0.0) -> list[str]:
        """Return the Supvisors states that a host's client received, without repetitions."""
        return [body["statename"] for body in self._received_since(observer, "supvisors", since)]

    def lost_since(self, since: float, *observers: str) -> list[str]:
        """Return one line for each address state other than RUNNING received since a time.

        Args:
            observers: the hosts whose clients are checked, by default all.
        """
        return [
            f"{observer} reports {body['address_name']} as {body['statename']}"
            for observer in observers or self.names
            for body in self._received_since(observer, "address", since)
            if body["statename"] != "RUNNING"
        ]

    def _received_since(self, observer: str, header: str, since: float) -> list[dict[str, Any]]:
        """Return the bodies with this header, in order, except those that repeat a state."""
        received = self.received[observer]
        found = []
        last: dict[str | None, str] = {}
        for at, (name, body) in zip(list(received.times), list(received.messages), strict=False):
            if name == header and at >= since:
                subject = body.get("address_name")
                if last.get(subject) != body["statename"]:
                    last[subject] = body["statename"]
                    found.append(body)
        return found

    def actual_processes(self, *names: str) -> dict[str, tuple[list[str], set[str]]]:
        """Return the hosts and states of each process, as these hosts' supervisords report them.

        The keys are namespecs. The agent's own process is left out.
        """
        found: dict[str, tuple[list[str], set[str]]] = {}
        for name in names or self.names:
            for namespec, state in self.by_name[name].states().items():
                if namespec != "supvisors:supvisors":
                    where, states = found.setdefault(namespec, ([], set()))
                    states.add(state)
                    if state in ("STARTING", "RUNNING", "BACKOFF", "STOPPING"):
                        where.append(name)
        return found

    def differences(self, *names: str) -> list[str]:
        """Return how the status or the client of these hosts differs from the supervisords."""
        chosen = names or self.names
        actual_processes = self.actual_processes(*chosen)
        found = []
        for name in chosen:
            shown = {
                f"{body['application_name']}:{body['process_name']}": body
                for body in self.shows(name)["processes"]
            }
            if shown.keys() != actual_processes.keys():
                found.append(f"{name} shows {sorted(shown)} instead of {sorted(actual_processes)}")
                continue
            for namespec, (where, states) in actual_processes.items():
                body = shown[namespec]
                is_state = body["statename"] == "RUNNING" if where else body["statename"] in states
                if body["addresses"] != where or not is_state:
                    found.append(f"{name} shows {body}, and it is {states} at {where}")
                if self._folded(name).get(namespec) != body:
                    found.append(f"{name}'s client received {self._folded(name).get(namespec)}")
        return found

    def _folded(self, name: str) -> dict[str, dict[str, Any]]:
        return {
            f"{body['application_name']}:{body['process_name']}": body
            for body in self.received[name].bodies("process")
        }

    def wait_consistent(self, *names: str, timeout_s: float = TIMEOUT_S) -> dict[str, Any]:
        """Wait until these hosts, or all, agree with each other and with the supervisords.

        Return their common status.
        """
        self.wait_agreement(*names, timeout_s=timeout_s)
        wait_for(
            lambda: not self.differences(*names),
            lambda: "\n".join(self.differences(*names)),
            timeout_s,
            EVERY_S,
        )
        return self.wait_agreement(*names, timeout_s=timeout_s)

    def logs(self) -> str:
        """Return the logs of all agents."""
        return "\n".join(f"--- {name}\n{host.agent_log()}" for name, host in self.by_name.items())


@contextmanager
def cluster(directory: Path, **options: Any) -> Iterator[LiveCluster]:
    """Create a cluster without starting it, and check afterwards that it left nothing behind."""
    with ExitStack() as stack:
        made = LiveCluster(directory, stack, **options)
        try:
            yield made
        finally:
            left = made.clean()
        assert not left, left


def now() -> float:
    """Return the current time on the clock of `ReceivedEvents.times`."""
    return time.monotonic()


def pause(duration_s: float) -> None:
    """Sleep. Use this only where the duration itself is part of the test."""
    threading.Event().wait(duration_s)
