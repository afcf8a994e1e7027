"""One cluster goes through all documented topology changes while its programs keep running.

The supervisords' logs are the reference, both for the programs and for the events of the clients.
"""

from __future__ import annotations

import asyncio
import re
import threading
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any, Final
from xmlrpc.client import Fault

import pytest

from supvisors.bus.nats.server_conf import Role
from supvisors.cli.demo.servers import NatsServers
from supvisors.client import Event, Missed, connect
from supvisors.domain.model import ProcessState
from tests.support.cli.harness import run
from tests.support.live.cluster import LiveCluster, pause
from tests.support.live.harness import BASE, wait_for
from tests.support.live.managed import managed, programs
from tests.support.live.nats_admin import replace_server, wait_replicated
from tests.support.live.nats_setup import CLUSTER_NAME, servers
from tests.support.messages import internal_errors

pytestmark = [pytest.mark.slow, pytest.mark.long("live-long")]

FIRST_DIRECTORS: Final = ("d1", "d2", "d3")
LAST_DIRECTORS: Final = ("m1", "m2", "m3")
#: This host is never a director, and its agent is often late.
LATE: Final = "m4"
MEMBERS: Final = (*LAST_DIRECTORS, LATE)
NAMES: Final = (*FIRST_DIRECTORS, *MEMBERS)
POLL_S: Final = 1.0
#: Longer than `synchro_timeout` and the failure detection together.
LATE_S: Final = 25.0

SERVICES: Final = tuple(f"service{number:02}" for number in range(20))
#: They run at first. One is stopped with `supvisors stop`, the other with `supervisorctl stop`.
STOPPED: Final = ("stopped_by_command", "stopped_by_hand")
#: Every program would start elsewhere if its host seemed lost.
RULES: Final = """
<root>
  <application name="work">
    <start_sequence>1</start_sequence>
    <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
    {}
  </application>
</root>
""".format(
    "".join(
        f'<program name="{name}"><start_sequence>1</start_sequence>'
        "<expected_loading>4</expected_loading></program>"
        for name in (*SERVICES, *STOPPED)
    )
)
#: The unmanaged program `pulse` causes events on each host, even while the agents are stopped.
PROGRAMS: Final = f"""{programs({"work": (*SERVICES, *STOPPED)})}
[program:pulse]
command = sleep 3
autostart = false
autorestart = true
startsecs = 0
"""
OPTIONS: Final = "starting_strategy = LESS_LOADED\nlogfile = %(here)s/agent.log"


class Client:
    """The Python client, connected to one host for the rest of the test."""

    def __init__(self, port: int) -> None:
        self.events: list[Event] = []
        self.missed: list[Missed] = []
        self.has_joined = False
        self._loop = asyncio.new_event_loop()
        self._task = self._loop.create_task(self._listen(port))
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def _run(self) -> None:
        with suppress(asyncio.CancelledError):
            self._loop.run_until_complete(self._task)

    async def _listen(self, port: int) -> None:
        async with connect(port=port) as stream:
            self.has_joined = True
            async for item in stream:
                if isinstance(item, Event):
                    self.events.append(item)
                elif isinstance(item, Missed):
                    self.missed.append(item)

    def close(self) -> None:
        self._loop.call_soon_threadsafe(self._task.cancel)
        self._thread.join()
        self._loop.close()


class Lifecycle:
    """The cluster, the steps of its administrator, and the checks."""

    def __init__(self, hosts: LiveCluster, nats_servers: NatsServers, stack: ExitStack) -> None:
        self.hosts = hosts
        self.nats_servers = nats_servers
        self._stack = stack
        self.names: Sequence[str] = FIRST_DIRECTORS
        self.clients: dict[str, Client] = {}
        #: By client and host, how many runs of `pulse` had begun before the client connected.
        self._earlier_pulses: dict[tuple[str, str], int] = {}
        self._nkeys = ""

    # --- the administrator's steps ---------------------------------------------------------

    def supvisors(self, at: str, *arguments: str, stdin: str = "") -> str:
        result = run(*arguments, "-c", self.hosts.by_name[at].conf, stdin=stdin)
        assert result.returncode == 0, (
            f"{arguments}: {result.stdout}{result.stderr}\n{self.recent_logs()}"
        )
        return result.stdout

    def distribute_keys(self, *new_hosts: str) -> None:
        for name in new_hosts:
            self.supvisors(name, "keys", "init")
        keys = "".join(self._collect(name, "keys", "export") for name in self.names)
        for name in self.names:
            self.supvisors(name, "keys", "import", "-", stdin=keys)

    def _collect(self, name: str, *arguments: str) -> str:
        lines = self.supvisors(name, *arguments).splitlines()
        return "".join(f"from={name} {line}\n" for line in lines)

    def configure_nats(self, directors: Sequence[str]) -> None:
        """Write a section without `address_list` on every host."""
        for name, host in self.hosts.by_name.items():
            lines = (
                self.hosts.options,
                f"event_port = {host.event_port}",
                f"internal_port = {self.hosts.port(name)}",
                f"cluster = {','.join(self.nats_servers.urls)}",
                "cluster_credentials = %(here)s/nats.nk",
                f"directors = {', '.join(directors)}",
            )
            base = BASE.replace("identifier = alpha", f"identifier = {name}")
            host.write(PROGRAMS, "\n".join(lines), base)

    def create_credentials(self) -> None:
        self._nkeys = "".join(self._collect(name, "keys", "nats", "--init") for name in NAMES)
        users = (
            word for role in Role for word in (f"--{role}", str(self.nats_servers.seed_of(role)))
        )
        self._nkeys += self.supvisors("d1", "keys", "nats", *users)

    def install_users(self, at: str, *options: str) -> None:
        """Generate the users of the NATS servers, and reload the servers that are running."""
        logs = [
            self.nats_servers.directory / f"{self.nats_servers.names[index]}.log"
            for index in self.nats_servers.processes
        ]

        def reloads() -> list[int]:
            return [log.read_text().count("Reloaded server configuration") for log in logs]

        expected = [count + 1 for count in reloads()]
        self.nats_servers.configure(
            self.supvisors(at, "keys", "nats", *options, "-", stdin=self._nkeys)
        )
        self.nats_servers.reload()
        wait_for(lambda: reloads() == expected, "the servers reload", every_s=0.1)

    def stop_agents(self, *names: str) -> None:
        for name in names:
            self.hosts.by_name[name].rpc().supervisor.stopProcess("supvisors")

    def start_agents(self, *names: str) -> None:
        for name in names:
            supervisor = self.hosts.by_name[name].rpc().supervisor
            supervisor.reloadConfig()
            supervisor.startProcess("supvisors", False)

    def listen_at(self, name: str) -> None:
        client = Client(self.hosts.by_name[name].event_port)
        self._stack.callback(client.close)
        wait_for(lambda: client.has_joined, self.recent_logs)
        self.clients[name] = client
        for host in NAMES:
            self._earlier_pulses[name, host] = len(self._pulses(host))

    def start_pulses(self, *names: str) -> None:
        for name in names:
            self.hosts.by_name[name].rpc().supervisor.startProcess("pulse", False)

    # --- observations ----------------------------------------------------------------------

    def recent_logs(self) -> str:
        """Return the latest lines of all agents' logs in chronological order."""
        logs = {name: self.hosts.directory / name / "agent.log" for name in self.names}
        lines = [
            f"{line[:200]} [{name}]"
            for name, log in logs.items()
            if log.exists()
            for line in log.read_text().splitlines()
        ]
        return "\n".join(sorted(lines)[-100:])

    def running(self) -> dict[str, tuple[str, int]]:
        """Return host and PID of each managed program that runs, and check that none runs twice."""
        found = [
            (info["name"], (name, info["pid"]))
            for name in self.names
            for info in self.hosts.by_name[name].rpc().supervisor.getAllProcessInfo()
            if info["group"] == "work" and info["pid"]
        ]
        assert len(found) == len(dict(found)), f"{sorted(found)}\n{self.recent_logs()}"
        return dict(found)

    def _starts(self) -> list[tuple[str, str]]:
        logs = {name: host.log() for name, host in self.hosts.by_name.items()}
        pattern = r"spawned: '(?:service|stopped_by).*"
        return [(name, line) for name, log in logs.items() for line in re.findall(pattern, log)]

    @contextmanager
    def untouched(self) -> Iterator[None]:
        """Check that no managed program starts or ends meanwhile, and that no event is lost."""
        before = self.running(), self._starts()
        assert sorted(before[0]) == list(SERVICES)
        yield
        self.check_events()
        assert (self.running(), self._starts()) == before, self.recent_logs()

    def status(self, name: str) -> dict[str, Any]:
        try:
            return self.hosts.status(name)
        except (OSError, Fault):  # the agent is starting
            return {}

    def wait_operation(self, directors: Sequence[str], *, without: str = "") -> None:
        """Wait until all hosts follow one of these directors, and show the true state."""
        names = [name for name in self.names if name != without]

        def shown(name: str) -> object:
            status = self.status(name)
            return status and (
                status["supvisors"]["statename"],
                status["master"],
                {each["address_name"]: each["statename"] for each in status["addresses"]},
                {
                    each["process_name"]: each["addresses"]
                    for each in status["processes"]
                    if each["application_name"] == "work" and each["addresses"]
                },
            )

        def is_operating() -> bool:
            master = self.status(directors[0]).get("master")
            states = {name: "SILENT" if name == without else "RUNNING" for name in self.names}
            places = {program: [host] for program, (host, _) in self.running().items()}
            expected = "OPERATION", master, states, places
            return master in directors and all(shown(name) == expected for name in names)

        wait_for(
            is_operating, lambda: f"{[*map(shown, names)]}\n{self.recent_logs()}", every_s=POLL_S
        )

    def _pulses(self, name: str) -> list[int]:
        log = self.hosts.by_name[name].log()
        return [int(pid) for pid in re.findall(r"spawned: 'pulse' with pid (\d+)", log)]

    def check_events(self) -> None:
        """Check that each client has received all events of every host, once and in order."""
        pulses = {host: self._pulses(host) for host in self.names}
        for name, client in self.clients.items():
            for host, pids in pulses.items():
                self._check_client(name, client, host, pids[self._earlier_pulses[name, host] :])

    def _check_client(self, name: str, client: Client, host: str, pids: list[int]) -> None:
        def events() -> list[Event]:
            return [event for event in list(client.events) if event.id[0] == host]

        def received() -> set[int]:
            bodies = (event.body for event in events())
            return {body.pid for body in bodies if body.state is ProcessState.RUNNING}

        wait_for(
            lambda: client.missed or received() >= set(pids[-1:]),
            lambda: f"the client at {name} receives the events of {host}\n{self.recent_logs()}",
            every_s=0.1,
        )
        assert client.missed == [], f"at {name}\n{self.recent_logs()}"
        assert received() >= set(pids), f"events of {host} at {name}"
        numbers = [event.id[2] for event in events()]
        assert numbers == [numbers[0] + step for step in range(len(numbers))], f"{host} at {name}"


@pytest.fixture
def lifecycle(tmp_path: Path) -> Iterator[Lifecycle]:
    with (
        servers(tmp_path, started=False) as nats_servers,
        managed(tmp_path, RULES, OPTIONS, PROGRAMS, names=NAMES) as hosts,
        ExitStack() as stack,
    ):
        yield Lifecycle(hosts, nats_servers, stack)
        assert not any(internal_errors(log.read_text()) for log in tmp_path.glob("*/agent.log")), (
            hosts.logs()
        )


def begin_as_a_mesh(lifecycle: Lifecycle) -> None:
    for name in FIRST_DIRECTORS:
        lifecycle.hosts.write(name, FIRST_DIRECTORS)
    lifecycle.distribute_keys(*FIRST_DIRECTORS)
    lifecycle.hosts.start(*FIRST_DIRECTORS)
    lifecycle.wait_operation(FIRST_DIRECTORS)
    lifecycle.listen_at("d1")
    lifecycle.start_pulses(*FIRST_DIRECTORS)
    lifecycle.supvisors("d2", "stop", "work:stopped_by_command")
    host, _ = lifecycle.running()["stopped_by_hand"]
    lifecycle.hosts.by_name[host].rpc().supervisor.stopProcess("work:stopped_by_hand")


def move_to_a_star(lifecycle: Lifecycle) -> None:
    lifecycle.stop_agents(*FIRST_DIRECTORS)
    options = f"{lifecycle.hosts.options}\ncluster = star\ndirectors = {', '.join(FIRST_DIRECTORS)}"
    for name in NAMES:
        lifecycle.hosts.write(name, (*FIRST_DIRECTORS, name) if name in MEMBERS else NAMES, options)
    lifecycle.names = NAMES
    lifecycle.distribute_keys(*MEMBERS)
    for name in MEMBERS:
        lifecycle.hosts.by_name[name].start(ready=False)
    lifecycle.start_agents(*FIRST_DIRECTORS)
    lifecycle.wait_operation(FIRST_DIRECTORS)
    lifecycle.listen_at("m1")
    lifecycle.listen_at(LATE)
    lifecycle.start_pulses(*MEMBERS)


def drain_onto_the_members(lifecycle: Lifecycle) -> None:
    before = lifecycle.running()
    lifecycle.supvisors("d2", "drain", "d1")
    lifecycle.supvisors("d2", "undrain", "d1")
    lifecycle.wait_operation(FIRST_DIRECTORS)
    after = lifecycle.running()
    moved = {program for program in before if after[program] != before[program]}
    assert moved == {program for program, (host, _) in before.items() if host == "d1"}
    assert {after[program][0] for program in moved} == set(MEMBERS)


def move_to_nats(lifecycle: Lifecycle) -> None:
    lifecycle.configure_nats(FIRST_DIRECTORS)
    lifecycle.create_credentials()
    lifecycle.install_users("d1")
    lifecycle.nats_servers.start()
    lifecycle.stop_agents(*MEMBERS, *FIRST_DIRECTORS)
    lifecycle.start_agents(*FIRST_DIRECTORS, *LAST_DIRECTORS)
    lifecycle.wait_operation(FIRST_DIRECTORS, without=LATE)


def restart_all_directors_while_an_agent_is_stopped(lifecycle: Lifecycle) -> None:
    lifecycle.stop_agents(*FIRST_DIRECTORS)
    lifecycle.start_agents(*FIRST_DIRECTORS)
    lifecycle.wait_operation(FIRST_DIRECTORS, without=LATE)
    for name in FIRST_DIRECTORS:
        processes = lifecycle.status(name)["processes"]
        (unmanaged,) = (each for each in processes if each["process_name"] == "ntp")
        assert LATE in unmanaged["addresses"]
    lifecycle.start_agents(LATE)
    lifecycle.wait_operation(FIRST_DIRECTORS)


def replace_every_director(lifecycle: Lifecycle) -> None:
    for old, new in zip(FIRST_DIRECTORS, LAST_DIRECTORS, strict=True):
        lifecycle.install_users(old, "--director", new)
        lifecycle.supvisors(old, "cluster", "promote", new)
        lifecycle.supvisors(new, "cluster", "demote", old)
    lifecycle.wait_operation(LAST_DIRECTORS)
    lifecycle.install_users("m1")
    lifecycle.wait_operation(LAST_DIRECTORS)
    assert sorted(lifecycle.status(LATE)["cluster"]["directors"]) == list(LAST_DIRECTORS)


def replace_a_nats_server(lifecycle: Lifecycle) -> None:
    wait_replicated(lifecycle.nats_servers, CLUSTER_NAME)
    replace_server(lifecycle.nats_servers, 0, CLUSTER_NAME)
    lifecycle.wait_operation(LAST_DIRECTORS)


def move_back_to_a_mesh(lifecycle: Lifecycle) -> None:
    lifecycle.stop_agents(LATE, *FIRST_DIRECTORS, *LAST_DIRECTORS)
    for name in NAMES:
        lifecycle.hosts.write(name, NAMES)
    lifecycle.distribute_keys()
    # These hosts are a majority, and three of them were the voters of the first mesh.
    lifecycle.start_agents(LATE, *FIRST_DIRECTORS)
    pause(LATE_S)
    lifecycle.start_agents(*LAST_DIRECTORS)
    lifecycle.wait_operation(NAMES)
    lifecycle.nats_servers.kill()


def test_topology_and_director_changes_restart_no_program_and_lose_no_event(
    lifecycle: Lifecycle,
) -> None:
    begin_as_a_mesh(lifecycle)
    with lifecycle.untouched():
        move_to_a_star(lifecycle)
    drain_onto_the_members(lifecycle)
    with lifecycle.untouched():
        move_to_nats(lifecycle)
        restart_all_directors_while_an_agent_is_stopped(lifecycle)
    for stage in (replace_every_director, replace_a_nats_server, move_back_to_a_mesh):
        with lifecycle.untouched():
            stage(lifecycle)

    # The last mesh is a working cluster: it has nothing to report, and it fails over.
    wait_for(
        lambda: not any(lifecycle.status(name)["warnings"] for name in NAMES),
        lambda: str([lifecycle.status(name)["warnings"] for name in NAMES]),
        every_s=POLL_S,
    )
    lifecycle.hosts.kill_host("m2")
    lifecycle.names = lifecycle.hosts.others("m2")
    wait_for(
        lambda: sorted(lifecycle.running()) == list(SERVICES), lifecycle.recent_logs, every_s=POLL_S
    )
