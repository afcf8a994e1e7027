"""One real host, and the faults that affect only its own processes and files."""

from __future__ import annotations

import os
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final
from xmlrpc.client import Fault as RpcFault

from supervisor.xmlrpc import Faults

from supvisors.client.errors import CommandError
from supvisors.client.supervisord import AgentClient, Server
from tests.stress.chaos import clocks, recorder
from tests.stress.chaos.health import agent_pids, runtime_directories
from tests.stress.chaos.operators import CONNECTION_ERRORS
from tests.stress.chaos.program import BROKEN_NAME
from tests.stress.chaos.workload import PROGRAMS, RULES, supervisor_sections
from tests.support.checker.history import NEVER, Breakdown, Fault, FaultKind
from tests.support.disks import Disk
from tests.support.live.cluster import LiveCluster, pause
from tests.support.live.harness import alive, wait_for
from tests.support.live.netns import Net
from tests.support.tree import ROOT

#: What a call raises while supervisord or its agent is not available.
UNAVAILABLE: Final = (*CONNECTION_ERRORS, RpcFault)
_AGENT: Final = "supvisors"
_KILL_INTERVAL_S: Final = 0.3
#: `supervisorctl update` waits forever if a program is started again before it has seen the stop.
_UPDATE_TIMEOUT_S: Final = 30.0


class Host:
    """A supervisord with the recorder and the workload, which is not started yet.

    A method that injects a fault returns when the fault is over. Several may run at once.

    Args:
        cluster: has written the host's configuration, without programs.

    Attributes:
        deaths_s: when supervisord was killed or shut down, and so lost its undelivered events.
        breakdowns: the periods in which no program could start.
    """

    def __init__(self, cluster: LiveCluster, name: str) -> None:
        self.name = name
        self.supervisord = cluster.by_name[name]
        self.clock = clocks.WallClock(self.supervisord.directory)
        self.deaths_s: list[float] = []
        self.breakdowns: list[Breakdown] = []
        self._cluster = cluster
        self._lock = threading.RLock()
        #: two faults of the disk, the port or the address would undo each other
        self._resource_lock = threading.Lock()
        self._outage = Fault(FaultKind.HOST_DOWN, (name,), 0.0)
        self._faults = [self._outage]
        #: the number of faults that keep supervisord down; the first boot counts as one
        self._outages = 1
        self._options = self.supervisord.conf.read_text()
        self._is_misconfigured = False
        self._has_groups = True
        self._revision = 0
        self.supervisord.environment["PYTHONPATH"] = f"{ROOT}{os.pathsep}{clocks.HOOK_DIRECTORY}"
        self.supervisord.environment[clocks.VARIABLE] = str(self.clock.file)
        self._write_configuration()
        self._write_rules(RULES)

    @property
    def is_off(self) -> bool:
        return self._outages > 0

    def faults(self) -> list[Fault]:
        """Return the faults so far. A host without supervisord and agent is also unreachable."""
        faults = list(self._faults)
        return faults + [
            Fault(FaultKind.UNREACHABLE, one.hosts, max(one.start_s, other.start_s), one.end_s)
            for one in faults
            for other in faults
            if (one.kind, other.kind) == (FaultKind.ORPHANED, FaultKind.AGENT_DOWN)
            and max(one.start_s, other.start_s) < min(one.end_s, other.end_s)
        ]

    def boot(self) -> None:
        """Start supervisord, unless another fault keeps it down, and wait for the agent."""
        with self._lock:
            self._outages -= 1
            if self._outages:
                return
            self._outage.end_s = time.monotonic()
            booting = Fault(FaultKind.AGENT_DOWN, (self.name,), self._outage.end_s)
            self._faults.append(booting)
            self.supervisord.launch()
        self._wait_for_agent()
        booting.end_s = time.monotonic()

    # --- the whole host --------------------------------------------------------------------

    def power_off(self) -> None:
        """Kill all processes at once. The host stays down until `boot` is called."""
        with self._lock:
            self._outages += 1
            self._kill_everything()

    def cut_power(self, duration_s: float) -> None:
        self.power_off()
        pause(duration_s)
        self.boot()

    def shut_down(self, *, as_systemd: bool) -> None:
        """Shut down in order. The host stays down until `boot` is called.

        Args:
            as_systemd: send SIGTERM to all processes, as the default `KillMode` does.
        """
        with self._lock:
            self._outages += 1
        with self._recorded(FaultKind.AGENT_DOWN):
            with self._lock:
                if as_systemd and alive(pid := self.supervisord.pid):
                    send([pid, *self.supervisord.processes().keys() - {pid}], signal.SIGTERM)
            # A supervisord that is reloading forgets the signal, so it is repeated.
            wait_for(self._has_shut_down, f"{self.name} shuts down", every_s=0.3)
            self._kill_everything()

    def reboot(self, duration_s: float, *, as_systemd: bool = False) -> None:
        self.shut_down(as_systemd=as_systemd)
        pause(duration_s)
        self.boot()

    def freeze(self, duration_s: float) -> None:
        with self._recorded(FaultKind.UNREACHABLE):
            freeze(list(self.supervisord.processes()), duration_s)

    def kill_supervisord(self, duration_s: float) -> None:
        with self._lock:
            self._outages += 1
            if alive(self.supervisord.pid):
                self.deaths_s.append(time.monotonic())
                self.supervisord.kill()
                self._begin_outage(FaultKind.ORPHANED, recorder.Event.KILLED)
        pause(duration_s)
        self.boot()

    def reload(self) -> None:
        def boots() -> int:
            records = recorder.read(self.supervisord.directory)
            return sum(record.event is recorder.Event.BOOTED for record in records)

        with self._agent_down():
            before = boots()
            self._retry(lambda supervisor: supervisor.restart())
            wait_for(lambda: boots() > before, f"{self.name} reloads", every_s=0.2)

    def _has_shut_down(self) -> bool:
        if not alive(self.supervisord.pid):
            return True
        send([self.supervisord.pid], signal.SIGTERM)
        return False

    def _kill_everything(self) -> None:
        with self._lock:
            if self._outage.kind is FaultKind.HOST_DOWN and self._outage.end_s == NEVER:
                return
            self.deaths_s.append(time.monotonic())
            self._cluster.kill_host(self.name)
            self._begin_outage(FaultKind.HOST_DOWN, recorder.Event.POWER_CUT)

    def _begin_outage(self, kind: FaultKind, event: recorder.Event) -> None:
        at_s = recorder.append(self.supervisord.directory, event).at_s
        self._outage.end_s = min(self._outage.end_s, at_s)
        self._outage = Fault(kind, (self.name,), at_s)
        self._faults.append(self._outage)

    # --- the agent -------------------------------------------------------------------------

    def stop_agent(self, duration_s: float) -> None:
        with self._agent_down():
            self._stop_agent()
            pause(duration_s)
            self._start_agent()

    def kill_agent(self, duration_s: float) -> None:
        with self._recorded(FaultKind.AGENT_DOWN):
            until_s = time.monotonic() + duration_s
            while time.monotonic() < until_s:
                send(agent_pids(self.supervisord), signal.SIGKILL)
                pause(_KILL_INTERVAL_S)
            self._wait_for_agent()

    def misconfigure_agent(self, duration_s: float) -> None:
        """Restart the agent with an invalid option, and again after the option is corrected."""
        with self._agent_down():
            for is_misconfigured in (True, False):
                self._is_misconfigured = is_misconfigured
                self._write_configuration()
                self._retry(lambda supervisor: supervisor.reloadConfig())
                self._stop_agent()
                self._start_agent()
                pause(duration_s if is_misconfigured else 0)

    def change_role(self, command: Callable[[], None]) -> None:
        """Run a promotion or a demotion of this host, for which its agent restarts."""
        with self._recorded(FaultKind.AGENT_DOWN):
            command()

    def _stop_agent(self) -> None:
        self._retry(lambda supervisor: supervisor.stopProcess(_AGENT), Faults.NOT_RUNNING)

    def _start_agent(self) -> None:
        self._retry(lambda rpc: rpc.startProcess(_AGENT, False), Faults.ALREADY_STARTED)

    def _wait_for_agent(self) -> None:
        def responds() -> bool:
            with suppress(*UNAVAILABLE):
                return bool(self.supervisord.rpc().supvisors.get_supvisors_state())
            return False

        wait_for(responds, f"the agent of {self.name} responds", every_s=0.2)

    @contextmanager
    def _agent_down(self) -> Iterator[None]:
        """Record a fault from the time that supervisord responds until the agent does again."""
        self._retry(lambda supervisor: supervisor.getState())
        with self._recorded(FaultKind.AGENT_DOWN):
            yield
            self._wait_for_agent()

    # --- resources of the machine ----------------------------------------------------------
    #
    # Each of these faults lasts until the host reports it, which proves that it had an effect.
    # The fault then only removes the cause. It starts no process to help the host recover.

    def fill_disk(self, disk: Disk, duration_s: float) -> None:
        """Start the agent on a full disk. After it has recovered, fill the disk under it."""
        journal = str(disk.path / "journal")
        url = f"unix://{self.supervisord.directory}/supervisor.sock"
        server = Server(url, None, None, str(self.supervisord.conf), caller="chaos")

        def fails_to_write() -> bool:
            disk.fill()
            with suppress(CommandError):  # it is rejected, but the journal records the attempt
                AgentClient(server, print).undrain("no-such-host")
            return journal in self._problems()

        with self._resource_lock:
            with self._agent_down():
                self._stop_agent()
                disk.fill()
                self._start_agent()
            for _ in range(2):
                wait_for(fails_to_write, f"{self.name} reports its full disk", every_s=0.3)
                pause(duration_s / 2)
                disk.repair()
                self._wait_for_recovery(journal)

    def clean_temporary_files(self, duration_s: float) -> None:
        """Delete the runtime directory and all temporary files, and later restart the agent."""

        def has_deleted_a_socket() -> bool:
            with self._lock:
                directories = {
                    *self.supervisord.tmpdir.iterdir(),
                    *runtime_directories(self.supervisord),
                }
                paths = [path for directory in directories for path in directory.glob("*")]
                had_socket = any(path.is_socket() for path in paths)
                for directory in directories:
                    shutil.rmtree(directory, ignore_errors=True)
                return had_socket

        wait_for(has_deleted_a_socket, f"{self.name} has a socket to delete", every_s=0.2)
        pause(duration_s)
        self.stop_agent(0)

    def take_port(self, net: Net, duration_s: float) -> None:
        """Start the agent while another process listens on its event port."""
        port = self.supervisord.event_port

        def is_taken() -> bool:  # another fault may start the agent in between
            self._stop_agent()
            with suppress(OSError):
                listener.bind(("127.0.0.1", port))
                listener.listen()
                return True
            return False

        with (
            self._resource_lock,
            self._agent_down(),
            net.inside(self.name, socket.socket) as listener,
        ):
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            wait_for(is_taken, f"the event port of {self.name} is free", every_s=0.2)
            self._start_agent()
            self._wait_for_report(f"127.0.0.1:{port}")
            pause(duration_s)
            listener.close()
            self._wait_for_recovery(f"127.0.0.1:{port}")

    def delay_address(self, net: Net, duration_s: float) -> None:
        """Cut the power, and boot while the IP address is not assigned yet."""
        event_host = f"{net.ip(self.name)}:{self.supervisord.event_port}"
        with self._resource_lock:
            with self._recorded(FaultKind.UNREACHABLE):
                self.power_off()
                net.remove_address(self.name)
                self.boot()
                self._wait_for_report(event_host)
                pause(duration_s)
                net.add_address(self.name)
            self._wait_for_recovery(event_host)

    def _problems(self) -> str:
        """Return the warnings of this host, or the reason why it has none to give."""
        try:
            return "\n".join(self.supervisord.rpc().supvisors.get_warnings())
        except UNAVAILABLE as error:
            return str(error)

    def _wait_for_report(self, subject: str) -> None:
        what = f"{self.name} reports a problem with {subject}"
        wait_for(lambda: subject in self._problems(), what, every_s=0.3)

    def _wait_for_recovery(self, subject: str) -> None:
        what = f"{self.name} no longer reports a problem with {subject}"
        wait_for(lambda: subject not in self._problems(), what, every_s=0.3)

    # --- programs and files ----------------------------------------------------------------

    def fail_starts(self, duration_s: float) -> None:
        marker = self.supervisord.directory / BROKEN_NAME
        start_s = time.monotonic()
        marker.touch()
        pause(duration_s)
        marker.unlink(missing_ok=True)
        end_s = time.monotonic()
        self.breakdowns += [Breakdown(name, (self.name,), start_s, end_s) for name in PROGRAMS]

    def break_program(self, program: str, fails_after_s: float) -> None:
        """Make each new process of a program fail, until `repair_program` is called."""
        self._replace(self.supervisord.directory / f"{BROKEN_NAME}-{program}", str(fails_after_s))

    def repair_program(self, program: str) -> None:
        (self.supervisord.directory / f"{BROKEN_NAME}-{program}").unlink()

    def update(self) -> None:
        self._revision += 1
        self._update()

    def remove_groups(self, duration_s: float) -> None:
        self._has_groups = False
        self._update()
        pause(duration_s)
        self._has_groups = True
        self._update()

    def change_rules(self, duration_s: float) -> None:
        """Change the rules file in a way that does not affect which starts and stops are valid."""
        self._write_rules(RULES.replace("<expected_loading>5<", "<expected_loading>6<"))
        pause(duration_s)
        self._write_rules(RULES)

    def _update(self) -> None:
        """Run `supervisorctl update` until it succeeds. It fails if a program starts meanwhile."""

        def succeeds() -> bool:
            with suppress(subprocess.TimeoutExpired):
                return (
                    self.supervisord.run_ctl("update", timeout_s=_UPDATE_TIMEOUT_S).returncode == 0
                )
            return False

        self._write_configuration()
        wait_for(succeeds, f"supervisorctl update succeeds on {self.name}", every_s=0.5)

    def _write_configuration(self) -> None:
        with self._lock:
            text = self._options
            if self._is_misconfigured:
                text = text.replace(
                    f"event_port = {self.supervisord.event_port}", "event_port = sixty"
                )
            groups = supervisor_sections(sys.executable, self._revision) if self._has_groups else ""
            self._replace(self.supervisord.conf, f"{text}{recorder.SECTION}{groups}\n")

    def _write_rules(self, rules: str) -> None:
        self._replace(self.supervisord.directory / "rules.xml", rules)

    def _replace(self, path: Path, text: str) -> None:
        """Write a file atomically, because another fault may start its reader at any time."""
        with self._lock:
            draft = path.with_suffix(".new")
            draft.write_text(text)
            draft.replace(path)

    # --- helpers ---------------------------------------------------------------------------

    @contextmanager
    def _recorded(self, kind: FaultKind) -> Iterator[None]:
        fault = Fault(kind, (self.name,), time.monotonic())
        self._faults.append(fault)
        yield
        fault.end_s = time.monotonic()

    def _retry(self, call: Callable[[Any], object], accepted_code: int | None = None) -> None:
        """Call Supervisor's XML-RPC interface until it succeeds or returns the accepted fault."""

        def succeeds() -> bool:
            try:
                call(self.supervisord.rpc().supervisor)
            except RpcFault as fault:
                return fault.faultCode == accepted_code
            except CONNECTION_ERRORS:
                return False
            return True

        wait_for(succeeds, f"supervisord on {self.name} accepts a call", every_s=0.2)


def send(pids: Iterable[int], number: signal.Signals) -> None:
    """Send a signal to those of the processes that still exist."""
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, number)


def freeze(pids: list[int], duration_s: float) -> None:
    send(pids, signal.SIGSTOP)
    pause(duration_s)
    send(pids, signal.SIGCONT)
