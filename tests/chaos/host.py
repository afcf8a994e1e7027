"""One real host, and the faults that affect only its own processes and files."""

from __future__ import annotations

import os
import signal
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

from tests.chaos import clocks, recorder
from tests.chaos.health import agent_pids
from tests.chaos.operators import CONNECTION_ERRORS
from tests.chaos.program import BROKEN_NAME
from tests.chaos.workload import RULES, supervisor_sections
from tests.checker.history import NEVER, Fault, FaultKind
from tests.live.cluster import Cluster, pause
from tests.live.harness import alive, wait_for

ROOT: Final = Path(__file__).parents[2]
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
    """

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.name = name
        self.site = cluster.sites[name]
        self.clock = clocks.WallClock(self.site.directory)
        self.deaths_s: list[float] = []
        self._cluster = cluster
        self._lock = threading.RLock()
        self._outage = Fault(FaultKind.HOST_DOWN, (name,), 0.0)
        self._faults = [self._outage]
        #: the number of faults that keep supervisord down; the first boot counts as one
        self._outages = 1
        self._options = self.site.conf.read_text()
        self._is_misconfigured = False
        self._has_groups = True
        self._revision = 0
        self.site.environment["PYTHONPATH"] = f"{ROOT}{os.pathsep}{clocks.HOOK_DIRECTORY}"
        self.site.environment[clocks.VARIABLE] = str(self.clock.file)
        self._write_configuration()
        self._write_rules(RULES)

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
            self.site.launch()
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

    def reboot(self, duration_s: float) -> None:
        with self._lock:
            self._outages += 1
        with self._recorded(FaultKind.AGENT_DOWN):
            # A supervisord that is reloading forgets the signal, so it is repeated.
            wait_for(self._has_shut_down, f"{self.name} shuts down", every_s=0.3)
            self._kill_everything()
        pause(duration_s)
        self.boot()

    def freeze(self, duration_s: float) -> None:
        with self._recorded(FaultKind.UNREACHABLE):
            freeze(list(self.site.processes()), duration_s)

    def kill_supervisord(self, duration_s: float) -> None:
        with self._lock:
            self._outages += 1
            if alive(self.site.pid):
                self.deaths_s.append(time.monotonic())
                self.site.kill()
                self._begin_outage(FaultKind.ORPHANED, recorder.Event.KILLED)
        pause(duration_s)
        self.boot()

    def reload(self) -> None:
        def boots() -> int:
            records = recorder.read(self.site.directory)
            return sum(record.event is recorder.Event.BOOTED for record in records)

        with self._agent_down():
            before = boots()
            self._retry(lambda supervisor: supervisor.restart())
            wait_for(lambda: boots() > before, f"{self.name} reloads", every_s=0.2)

    def _has_shut_down(self) -> bool:
        if not alive(self.site.pid):
            return True
        send([self.site.pid], signal.SIGTERM)
        return False

    def _kill_everything(self) -> None:
        with self._lock:
            if self._outage.kind is FaultKind.HOST_DOWN and self._outage.end_s == NEVER:
                return
            self.deaths_s.append(time.monotonic())
            self._cluster.kill_host(self.name)
            self._begin_outage(FaultKind.HOST_DOWN, recorder.Event.POWER_CUT)

    def _begin_outage(self, kind: FaultKind, event: recorder.Event) -> None:
        at_s = recorder.append(self.site.directory, event).at_s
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
                send(agent_pids(self.site), signal.SIGKILL)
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

    def _stop_agent(self) -> None:
        self._retry(lambda supervisor: supervisor.stopProcess(_AGENT), Faults.NOT_RUNNING)

    def _start_agent(self) -> None:
        self._retry(lambda rpc: rpc.startProcess(_AGENT, False), Faults.ALREADY_STARTED)

    def _wait_for_agent(self) -> None:
        def responds() -> bool:
            with suppress(*UNAVAILABLE):
                return bool(self.site.rpc().supvisors.get_supvisors_state())
            return False

        wait_for(responds, f"the agent of {self.name} responds", every_s=0.2)

    @contextmanager
    def _agent_down(self) -> Iterator[None]:
        """Record a fault from the time that supervisord responds until the agent does again."""
        self._retry(lambda supervisor: supervisor.getState())
        with self._recorded(FaultKind.AGENT_DOWN):
            yield
            self._wait_for_agent()

    # --- programs and files ----------------------------------------------------------------

    def fail_starts(self, duration_s: float) -> None:
        marker = self.site.directory / BROKEN_NAME
        marker.touch()
        pause(duration_s)
        marker.unlink(missing_ok=True)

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
                return self.site.run_ctl("update", timeout_s=_UPDATE_TIMEOUT_S).returncode == 0
            return False

        self._write_configuration()
        wait_for(succeeds, f"supervisorctl update succeeds on {self.name}", every_s=0.5)

    def _write_configuration(self) -> None:
        with self._lock:
            text = self._options
            if self._is_misconfigured:
                text = text.replace(f"event_port = {self.site.event_port}", "event_port = sixty")
            groups = supervisor_sections(sys.executable, self._revision) if self._has_groups else ""
            self._replace(self.site.conf, f"{text}{recorder.SECTION}{groups}\n")

    def _write_rules(self, rules: str) -> None:
        self._replace(self.site.directory / "rules.xml", rules)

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
                call(self.site.rpc().supervisor)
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
