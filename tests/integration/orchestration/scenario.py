"""Runs a fault scenario on real supervisords and checks the outcome.

The checks use only the records that the programs write (see `program.py`), the process table and
the results of operators' commands. The agents are queried only to wait for preconditions.

The `wait*` and `assert_*` methods raise `AssertionError`. The `check*` methods are for a scenario's
final check: they raise `WrongOutcomeError`, which `tests/support/expected_failures.toml` may allow.
"""

from __future__ import annotations

import os
import shutil
import signal
import sys
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final, Literal, NamedTuple
from xmlrpc.client import Fault

from tests.support.expected_failures import WrongOutcomeError
from tests.support.live.cluster import EVERY_S, LiveCluster, cluster, now, pause
from tests.support.live.harness import TIMEOUT_S, alive, wait_for
from tests.support.live.managed import wait_copies
from tests.support.live.netkeys import make_keys
from tests.support.live.netns import NetCluster, net_cluster

HERE: Final = Path(__file__).parent
THREE_HOSTS: Final = ("alpha", "beta", "gamma")

#: How long a working cluster may take to act. Its longest internal delay here is 5 s.
REACTION_S: Final = 15.0
#: How long a state must last to count as stable.
STABLE_S: Final = 3.0

Event = Literal["started", "stopping", "exited", "duplicate"]


@dataclass(frozen=True)
class Program:
    """A program that every host has in its configuration, and its rule.

    Attributes:
        kind: a `server` runs until it is stopped, and a `job` exits with 0. An `init job` is a
            job with the rules `wait_exit` and `required`.
        autorestart: Supervisor's option, or None for its default.
        has_wrapper: it runs as the child of a shell, with `stopasgroup`.
        leaves_group: it runs as the child of a shell, in a process group of its own.
        within_s: above 0, the deadline of a readiness check that fails after `hold_readiness`.
    """

    namespec: str
    addresses: str = "*"
    start_sequence: int = 1
    kind: Literal["server", "job", "init job"] = "server"
    failure_strategy: str = "RESTART_PROCESS"
    autorestart: bool | None = False
    has_wrapper: bool = False
    self_fence_s: int = 0
    stop_wait_s: int = 600
    instances: Literal["one", "each"] = "one"
    is_required: bool = False
    within_s: int = 0
    requires: str = ""
    restart_limit: int | None = None
    leaves_group: bool = False

    @property
    def application(self) -> str:
        return self.namespec.partition(":")[0]

    @property
    def name(self) -> str:
        return self.namespec.partition(":")[2]

    def rule(self) -> str:
        """Return the program's element of the rules file."""
        is_init_job = str(self.kind == "init job").lower()
        is_required = str(self.is_required or self.kind == "init job").lower()
        readiness = f'<readiness exec="ready" within="{self.within_s}"/>' if self.within_s else ""
        requires = f"<requires>{self.requires}</requires>" if self.requires else ""
        limit = self.restart_limit
        restarts = "" if limit is None else f"<restart_limit>{limit}</restart_limit>"
        return f"""
            <program name="{self.name}">
              <addresses>{self.addresses}</addresses>
              <instances>{self.instances}</instances>
              <start_sequence>{self.start_sequence}</start_sequence>
              <running_failure_strategy>{self.failure_strategy}</running_failure_strategy>
              <wait_exit>{is_init_job}</wait_exit>
              <required>{is_required}</required>
              <self_fence>{self.self_fence_s}</self_fence>
              {readiness}{requires}{restarts}
            </program>"""

    def section(self, directory: Path) -> str:
        """Return the program's section of `supervisord.conf`."""
        kind = "server" if self.kind == "server" else "job"
        command = f"{sys.executable} -IS {HERE / 'program.py'} {directory} %(ENV_HOST)s {kind}"
        if self.has_wrapper:
            command = f"sh -c '{command}; true'\nstopasgroup = true"
        if self.leaves_group:
            command = f"sh -c 'setsid {command}; true'"
        autorestart = "" if self.autorestart is None else f"autorestart = {self.autorestart}\n"
        return (
            f"[program:{self.name}]\ncommand = {command}\n"
            f"autostart = false\n{autorestart}"
            f"startsecs = 0\nstopwaitsecs = {self.stop_wait_s}\n"
        )


class Run(NamedTuple):
    """One execution of a program."""

    host: str
    pid: int


class Scenario:
    """A cluster with self-recording programs, the faults to inject into it, and the checks.

    Attributes:
        hosts: the cluster, available after `start`.
        background: runs operators' commands that block.
    """

    hosts: LiveCluster

    def __init__(self, directory: Path, stack: ExitStack) -> None:
        self._directory = directory
        self._stack = stack
        self._log = directory / "runs.log"
        self._log.touch()
        self._connected: Sequence[str] = ()
        # Entered before the cluster, whose shutdown ends any command that is still blocked.
        self.background = stack.enter_context(ThreadPoolExecutor(1))

    def start(
        self,
        *programs: Program,
        names: Sequence[str] = THREE_HOSTS,
        application_sequence: int = 1,
        synchro_timeout_s: int = int(TIMEOUT_S),
        inactivity_ticks: int = 3,
        namespaces: bool = False,
        plugin: str = "slow_spawn",
        options: str = "",
    ) -> None:
        """Configure and boot all hosts, and wait until they have a master.

        Args:
            application_sequence: the start sequence of all applications.
            synchro_timeout_s: long by default, so that a slow boot does not change the placement.
            inactivity_ticks: the option of that name, which determines when a host counts as lost.
            namespaces: give each host a network namespace, which `disconnect` requires.
            plugin: the module of this directory that every supervisord loads.
            options: further lines of `[supvisors]`.
        """
        rules = ""
        sections = f"[rpcinterface:{plugin}]\nsupervisor.rpcinterface_factory = {plugin}:install\n"
        if any(program.within_s for program in programs):
            test = f"test ! -e {self._directory}/$SUPVISORS_PROCESS.unready"
            sections += f"[supvisors_check:ready]\ncommand = sh -c '{test}'\n"
        for application in dict.fromkeys(program.application for program in programs):
            members = [program for program in programs if program.application == application]
            rules += (
                f'<application name="{application}">'
                f"<start_sequence>{application_sequence}</start_sequence>"
                f"{''.join(program.rule() for program in members)}</application>"
            )
            sections += f"[group:{application}]\nprograms = {','.join(p.name for p in members)}\n"
            sections += "".join(program.section(self._directory) for program in members)
        options += (
            f"\ninactivity_ticks = {inactivity_ticks}\nsynchro_timeout = {synchro_timeout_s}\n"
            "rules_file = %(here)s/rules.xml"
        )
        if namespaces:
            keys = make_keys(self._directory / "keys", names)
            self.hosts = self._stack.enter_context(
                net_cluster(self._directory, keys, names, options=options, programs=sections)
            )
        else:
            options += "\nstate_dir = %(here)s/state"
            self.hosts = self._stack.enter_context(
                cluster(self._directory, names=names, options=options, programs=sections)
            )
        self._stack.callback(self._release_all)
        for name, host in self.hosts.by_name.items():
            host.environment["HOST"] = name
            (host.directory / "rules.xml").write_text(f"<root>{rules}</root>")
            shutil.copy(HERE / f"{plugin}.py", host.module_path(f"{plugin}.py"))
        self.boot(*names)
        self.wait_master()

    # --- what the programs did -------------------------------------------------------------

    def recorded(self, event: Event, namespec: str) -> list[Run]:
        """Return the runs of a program that have recorded an event, oldest first."""
        records = (line.split() for line in self._log.read_text().splitlines())
        return [Run(each[2], int(each[3])) for each in records if each[:2] == [event, namespec]]

    def starts(self, namespec: str) -> int:
        """Return how often a program has started, on all hosts together."""
        return len(self.recorded("started", namespec))

    def running_on(self, namespec: str) -> list[str]:
        """Return the host of each live copy of a program."""
        runs = dict.fromkeys(self.recorded("started", namespec))
        return [run.host for run in runs if self._is_alive(run)]

    def _is_alive(self, run: Run) -> bool:
        """Check the command line too, because a long scenario outlasts the range of the PIDs."""
        try:
            arguments = Path(f"/proc/{run.pid}/cmdline").read_text(errors="replace").split("\0")
        except OSError:
            return False
        return str(self._directory) in arguments and run.host in arguments and alive(run.pid)

    # --- commands and faults ---------------------------------------------------------------

    def supvisors(self, name: str) -> Any:
        """Return the `supvisors` XML-RPC namespace of a host."""
        return self.hosts.by_name[name].rpc().supvisors

    def supervisor(self, name: str) -> Any:
        """Return the `supervisor` XML-RPC namespace of a host, which `supervisorctl` uses."""
        return self.hosts.by_name[name].rpc().supervisor

    def hold(self, namespec: str) -> None:
        """Keep a job from finishing, or a server from completing its stop, until `release`."""
        (self._directory / f"{namespec}.hold").touch()

    def release(self, namespec: str) -> None:
        (self._directory / f"{namespec}.hold").unlink()

    def hold_readiness(self, namespec: str) -> None:
        """Make the readiness check of a program fail on all hosts, until `release_readiness`."""
        (self._directory / f"{namespec}.unready").touch()

    def release_readiness(self, namespec: str) -> None:
        (self._directory / f"{namespec}.unready").unlink()

    def _release_all(self) -> None:
        for file in (*self._directory.glob("*.hold"), *self._directory.glob("*/*.hold-spawn")):
            file.unlink()

    def crash(self, namespec: str) -> None:
        """Kill the latest run of a program."""
        os.kill(self.recorded("started", namespec)[-1].pid, signal.SIGKILL)

    def boot(self, *names: str) -> None:
        for name in names:
            self.hosts.by_name[name].launch()

    def reboot(self, name: str) -> None:
        """Shut a host's supervisord down with SIGTERM, and start it again."""
        self.hosts.by_name[name].stop()
        self.boot(name)

    def stop_agents(self, *names: str) -> None:
        """Stop the agents of these hosts, or of all hosts, at the same time."""
        with ThreadPoolExecutor() as pool:
            supervisors = map(self.supervisor, names or self.hosts.names)
            list(pool.map(lambda supervisor: supervisor.stopProcess("supvisors"), supervisors))

    def start_agents(self, *names: str) -> None:
        """Start the agents of these hosts, or of all hosts."""
        for name in names or self.hosts.names:
            self.supervisor(name).startProcess("supvisors", False)

    def restart_agents(self, *names: str) -> None:
        """Restart the agents of these hosts, or of all hosts, so that all are down together."""
        self.stop_agents(*names)
        self.start_agents(*names)

    @contextmanager
    def without_permit(self, name: str) -> Iterator[None]:
        """Stop all agents, and freeze the permit guards that acknowledge a host."""
        guards = [self.hosts.by_name[each].permit_guard for each in self.hosts.others(name)]
        self.stop_agents()
        for pid in guards:
            os.kill(pid, signal.SIGSTOP)
        try:
            yield
        finally:
            for pid in guards:
                os.kill(pid, signal.SIGCONT)
        self.start_agents()
        self.wait_master()

    def disconnect(self, name: str) -> None:
        """Drop all packets between one host and the others."""
        assert isinstance(self.hosts, NetCluster), "start the scenario with namespaces=True"
        self.hosts.net.partition([name], self.hosts.others(name))

    def reconnect(self) -> None:
        assert isinstance(self.hosts, NetCluster), "start the scenario with namespaces=True"
        self.hosts.net.heal()

    # --- preconditions ---------------------------------------------------------------------

    def wait(self, condition: Callable[[], object], what: str) -> None:
        wait_for(condition, lambda: f"{what}\n{self._report()}", every_s=EVERY_S)

    def wait_master(self, *names: str) -> str:
        """Wait until these hosts, or all, see each other and agree on a master. Return its name.

        Later waits and checks treat these hosts as the connected ones.
        """
        self._connected = names or self.hosts.names
        return wait_for(
            self._common_master,
            lambda: f"{self._connected} agree on a master\n{self._report()}",
            every_s=2 * EVERY_S,
        )

    def _common_master(self) -> str:
        masters: set[str] = set()
        for name in self._connected:
            try:
                status = self.hosts.status(name)
            except (OSError, Fault):  # supervisord or the agent is still starting
                return ""
            states = {each["address_name"]: each["statename"] for each in status["addresses"]}
            if any(states[other] != "RUNNING" for other in self._connected):
                return ""
            masters.add(status["master"])
        return masters.pop() if len(masters) == 1 and masters <= {*self._connected} else ""

    def wait_silent(self, name: str) -> None:
        """Wait until the other hosts show a host as SILENT and have a master."""
        others = self.hosts.others(name)
        self.wait(
            lambda: all(
                self.supvisors(other).get_address_info(name)["statename"] == "SILENT"
                for other in others
            ),
            f"{name} is SILENT",
        )
        self.wait_master(*others)

    def wait_running(self, namespec: str) -> str:
        """Wait until exactly one copy runs and the connected hosts know it. Return its host."""
        self.wait(lambda: len(self.running_on(namespec)) == 1, f"{namespec} runs once")
        (host,) = self.running_on(namespec)
        wait_copies(self.hosts, namespec, [host], *self._connected)
        return host

    def wait_shown(self, namespec: str, state: str, *names: str) -> None:
        """Wait until the agents of these hosts, or of all hosts, show a process in a state."""
        self.wait(
            lambda: all(
                self.supvisors(name).get_process_info(namespec)[0]["statename"] == state
                for name in names or self.hosts.names
            ),
            f"{namespec} is shown as {state}",
        )

    def wait_health(self, namespec: str, *states: str) -> None:
        """Wait until the connected hosts show these health states, one for each live copy."""

        def shown(name: str) -> list[str]:
            return sorted(
                each["statename"]
                for each in self.hosts.status(name)["health"]
                if f"{each['application_name']}:{each['process_name']}" == namespec
            )

        self.wait(
            lambda: all(shown(name) == sorted(states) for name in self._connected),
            f"{namespec} is {states}",
        )

    def wait_recorded(self, event: Event, namespec: str, count: int = 1) -> None:
        self.wait(
            lambda: len(self.recorded(event, namespec)) >= count,
            f"{namespec} records '{event}' {count} times",
        )

    def assert_never(
        self, is_wrong: Callable[[], object], expected: str, duration_s: float = STABLE_S
    ) -> None:
        """Raise `AssertionError` if a condition becomes true within `duration_s`."""
        assert not self._happens(is_wrong, duration_s), f"expected: {expected}\n{self._report()}"

    # --- final checks ----------------------------------------------------------------------

    def check(self, is_correct: bool, expected: str) -> None:
        """Raise `WrongOutcomeError` unless the outcome is correct."""
        if not is_correct:
            raise WrongOutcomeError(f"expected: {expected}\n{self._report()}")

    def check_never(
        self, is_wrong: Callable[[], object], expected: str, duration_s: float = REACTION_S
    ) -> None:
        """Raise `WrongOutcomeError` if a condition becomes true within `duration_s`."""
        self.check(not self._happens(is_wrong, duration_s), expected)

    def check_eventually(self, is_correct: Callable[[], object], expected: str) -> None:
        """Raise `WrongOutcomeError` unless a condition becomes true in time and stays true."""
        self.check(self._happens(is_correct, REACTION_S), expected)
        self.check_never(lambda: not is_correct(), expected, STABLE_S)

    def _happens(self, condition: Callable[[], object], duration_s: float) -> bool:
        """Return whether a condition becomes true while the cluster works for `duration_s`.

        Each second counts only after every connected agent has responded and named the master.
        An overloaded machine therefore gets more time, and a broken cluster fails the test.
        """
        for _ in range(round(duration_s)):
            self.wait_master(*self._connected)
            end_s = now() + 1
            while now() < end_s:
                if condition():
                    return True
                pause(EVERY_S)
        return False

    def _report(self) -> str:
        return f"--- runs.log\n{self._log.read_text()}{self.hosts.logs()}"
