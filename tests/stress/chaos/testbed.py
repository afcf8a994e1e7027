"""A cluster of real hosts: injects faults into it, and collects its history for the checker."""

from __future__ import annotations

import itertools
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import partial
from pathlib import Path
from typing import Final

from supvisors.bus.flood_limit import MUTE_MAX_S, MUTE_MIN_S
from supvisors.cli.demo.servers import NatsServers
from tests.stress.chaos import recorder
from tests.stress.chaos.checks import DISK_MB_MAX
from tests.stress.chaos.faults import NETWORK_KINDS, Kind, LastingFault, PlannedFault
from tests.stress.chaos.host import UNAVAILABLE, Host, freeze, send
from tests.stress.chaos.operators import Operators
from tests.stress.chaos.processes import ProcessMonitor
from tests.stress.chaos.program import LOG_NAME
from tests.stress.chaos.runs import add_runs
from tests.stress.chaos.workload import CONCILIATION, DEADLINES, RULES, configuration, rules_with
from tests.support.checker.history import (
    Breakdown,
    Fault,
    FaultKind,
    History,
    HostLoss,
    RulesChange,
)
from tests.support.disks import Disk, mounted_disk
from tests.support.live.clones import CLONE, booted_clone, wait_for_rejection
from tests.support.live.cluster import LiveCluster, pause
from tests.support.live.harness import wait_for
from tests.support.live.nats_flooder import allowed_subjects, flood
from tests.support.live.nats_setup import CLUSTER_NAME
from tests.support.live.netkeys import NAMES, make_keys
from tests.support.live.netns import INTERNAL_PORT, Net, net_cluster
from tests.support.live.netns_nats import SERVERS, are_routed, net_servers
from tests.support.tree import ROOT

#: The name of the member that `hostile.py` plays.
HOSTILE: Final = "mallory"
OPTIONS: Final = f"""\
conciliation_strategy = {CONCILIATION.name}
starting_strategy = LESS_LOADED
rules_file = %(here)s/rules.xml
logfile = %(here)s/agent.log
"""
PACKET_LOSS: Final = 0.15
JITTER_S: Final = 0.3
#: A NATS lease that is older has missed a renewal.
_LEASE_AGE_MS: Final = 3500
_PRIORITY_BOOST: Final = 10
#: The size of each host's `state_dir`. It is above the limit, so that the check of that can fail.
_DISK_MB: Final = DISK_MB_MAX + 8
#: Other faults can delay a promotion or a demotion until they are all over.
_ROLE_TIMEOUT_S: Final = 120.0


class Engine(StrEnum):
    """The topology. In a star and with NATS, three hosts are directors, and all are consoles."""

    MESH = "mesh"
    STAR = "star"
    NATS = "nats"


@dataclass(frozen=True)
class Layout:
    """The shape of a cluster.

    Attributes:
        is_hostile: an additional member has a valid key and sends arbitrary messages.
    """

    hosts: tuple[str, ...] = NAMES
    engine: Engine = Engine.MESH
    is_hostile: bool = False

    @property
    def directors(self) -> tuple[str, ...]:
        if self.engine is Engine.MESH:
            return self.hosts if self.is_hostile else ()
        return self.hosts[:3]

    @property
    def options(self) -> str:
        """The lines of `[supvisors]`, except those that `net_servers` adds."""
        directors = f"directors = {', '.join(self.directors)}\n"
        consoles = f"consoles = {', '.join(self.hosts)}\n"
        if self.is_hostile:
            return f"{OPTIONS}{directors}synchro_timeout = 5\n"
        if self.engine is Engine.STAR:
            return f"{OPTIONS}{directors}{consoles}cluster = star\n"
        return OPTIONS + consoles if self.engine is Engine.NATS else OPTIONS


class Testbed:
    """The hosts of a cluster, their network, their operators and their NATS servers.

    Args:
        net: None for hosts on loopback, which cannot have network faults.
        disks: for each host whose disk can be filled, the file system of its `state_dir`.
    """

    __test__ = False

    def __init__(
        self,
        cluster: LiveCluster,
        layout: Layout,
        monitor: ProcessMonitor,
        net: Net | None = None,
        servers: NatsServers | None = None,
        *,
        disks: Mapping[str, Disk] | None = None,
    ) -> None:
        self.layout = layout
        self.directory = cluster.directory
        self.hosts = {name: Host(cluster, name) for name in layout.hosts}
        self.monitor = monitor
        self.operators = Operators(cluster.by_name, monitor)
        self._net = net
        self._servers = servers
        self._disks = disks or {}
        self._configuration = configuration(layout.hosts, layout.directors)
        self._lock = threading.Lock()
        self._faults: list[Fault] = []
        self._breakdowns: list[Breakdown] = []
        self._rules_changes: list[RulesChange] = []
        #: the actions that end the lasting faults
        self._repairs: list[Callable[[], None]] = []
        self._broken_links: dict[PlannedFault, set[tuple[str, str]]] = {}
        self._flooded_s = 0.0
        self._director_changes: list[tuple[float, tuple[str, ...]]] = []
        self._losses: list[HostLoss] = []
        self._seen_losses: set[tuple[str, str, int]] = set()
        self._losses_read_s = dict.fromkeys(self._configuration.voters, time.monotonic())

    @property
    def net(self) -> Net:
        assert self._net is not None, "hosts on loopback have no network of their own"
        return self._net

    @property
    def live_hosts(self) -> list[str]:
        return [name for name, host in self.hosts.items() if not host.is_off]

    def boot(self) -> None:
        self._on_all_hosts(Host.boot)

    # --- observation -----------------------------------------------------------------------

    def history(self) -> History:
        """Return everything that has happened so far. No host may be frozen during the call."""
        for name in self._losses_read_s:
            with suppress(*UNAVAILABLE):
                self._read_losses(self.hosts[name])
        hosts = self.hosts.values()
        faults = [*self._faults, *(fault for host in hosts for fault in host.faults())]
        breakdowns = [*self._breakdowns, *(each for host in hosts for each in host.breakdowns)]
        history = History(
            self._configuration,
            commands=self.operators.commands(),
            faults=sorted(map(replace, faults), key=lambda fault: fault.start_s),
            clock_offsets=sorted(setting for host in hosts for setting in host.clock.settings),
            director_changes=list(self._director_changes),
            losses=sorted(self._losses, key=lambda loss: loss.at_s),
            breakdowns=sorted(map(replace, breakdowns), key=lambda each: each.start_s),
            rules_changes=list(self._rules_changes),
        )
        processes = self.monitor.processes()
        for host in hosts:
            add_runs(history, host.name, recorder.read(host.supervisord.directory), processes)
        return history

    def _read_losses(self, host: Host) -> None:
        """Add the losses in a director's history. A follower's copy covers for a dead master."""
        since_s = self._losses_read_s[host.name]
        now_s = time.monotonic()
        window_s = int(now_s - since_s + host.clock.range_s) + 10
        for entry in host.supervisord.rpc().supvisors.get_history(window_s):
            key = (host.name, entry["who"], entry["date_ms"])
            if entry["kind"] == "loss" and key not in self._seen_losses:
                self._seen_losses.add(key)
                at_s = host.clock.to_monotonic_s(entry["date_ms"] / 1000, since_s)
                if entry["who"] in self.hosts:
                    self._losses.append(HostLoss(entry["who"], at_s))
        self._losses_read_s[host.name] = now_s

    def is_network_whole(self) -> bool:
        """Return whether the NATS servers, if any, are connected and renew the lease."""
        if self._servers is None:
            return True
        director = next(name for name in self.layout.directors if name in self.live_hosts)
        with suppress(*UNAVAILABLE):
            status = self.hosts[director].supervisord.rpc().supvisors.get_status()
            age_ms = status["cluster"].get("lease", {}).get("age_ms", 0)
            return age_ms <= _LEASE_AGE_MS and are_routed(self._servers)
        return False

    def save_sockets(self) -> None:
        """Save each host's TCP connections and their queues, which the logs do not show."""
        for name, host in self.hosts.items():
            command = ("ip", "netns", "exec", self.net.space(name), "ss", "-tanpo")
            with (host.supervisord.directory / "sockets").open("wb") as file:
                subprocess.run(command, stdout=file, check=False)

    # --- faults ----------------------------------------------------------------------------

    def inject(self, fault: PlannedFault) -> None:
        """Inject a fault, and return when it is over."""
        if fault.kind in NETWORK_KINDS:
            self._break_links(fault)
        elif fault.kind is Kind.FLOOD:
            self._flood(fault)
        elif fault.kind is Kind.ROLE_CHANGED:
            self._change_role(fault)
        elif fault.host in SERVERS:
            self._break_server(fault)
        else:
            self._break_host(self.hosts[fault.host], fault)

    def begin(self, fault: LastingFault) -> None:
        """Inject a fault that lasts until `repair` is called. An outage is over on return."""
        program = fault.program
        if fault.kind is Kind.RULES_APPLIED:
            self._kill(program)
            pause(2 * DEADLINES.message_s)  # until the master has acted on the crash
            self._apply_rules(program, rules_with(program, fault.strategy))
            self._repairs.append(partial(self._apply_rules, program, RULES))
        elif fault.kind is Kind.SICK_HOST:
            hosts = [each.host for each in self.monitor.alive() if each.program == program]
            self._repairs.append(self._break_program(fault, hosts or self.live_hosts[:1]))
        elif fault.kind is Kind.OUTAGE:
            repair = self._break_program(fault, self.layout.hosts)
            pause(fault.duration_s)
            repair()
        else:
            host = self.hosts[fault.host]
            if fault.kind is Kind.STAYS_SHUT_DOWN:
                host.shut_down(as_systemd=True)
            else:
                host.power_off()
            self._repairs.append(host.boot)

    def repair(self) -> None:
        """End the lasting faults in their order, so hosts that are off miss a change of rules."""
        while self._repairs:
            self._repairs.pop(0)()

    @contextmanager
    def hostile_member(self, seed: int) -> Iterator[None]:
        """Run the hostile member, if the layout has one."""
        if not self.layout.is_hostile:
            yield
            return
        inside = ("ip", "netns", "exec", self.net.space(HOSTILE))
        state_dir = str(self.directory / "keys" / HOSTILE / "state")
        members = [f"{name}={self.net.ip(name)}" for name in (HOSTILE, *self.hosts)]
        command = [
            *inside,
            sys.executable,
            "-m",
            "tests.stress.chaos.hostile",
            state_dir,
            str(seed),
        ]
        with subprocess.Popen([*command, *members], cwd=ROOT) as process:
            try:
                wait_for(self._sees_hostile_member, "the hostile member joins", every_s=0.2)
                yield
                assert process.poll() is None, "the hostile member exited by itself"
            finally:
                process.kill()

    @contextmanager
    def clone(self, faults: Sequence[PlannedFault]) -> Iterator[None]:
        """Run a clone of the first host that has the fault CLONED, if there is one.

        It boots before the other faults begin, because it could rightly succeed an original that is
        unreachable at that time.
        """
        name = next((fault.host for fault in faults if fault.kind is Kind.CLONED), None)
        if name is None:
            yield
            return
        directory = self.directory / CLONE
        shutil.rmtree(directory, ignore_errors=True)  # of an earlier storm
        with booted_clone(self.hosts[name].supervisord, self.net, directory) as clone:
            wait_for_rejection(clone, self.net.ip(name), self.net.ip(CLONE))
            yield
        assert not (directory / LOG_NAME).exists(), f"a program was started on the clone of {name}"

    def _sees_hostile_member(self) -> bool:
        supvisors = self.hosts[self.layout.hosts[0]].supervisord.rpc().supvisors
        return supvisors.get_address_info(HOSTILE)["statename"] in ("CHECKING", "RUNNING")

    def _break_host(self, host: Host, fault: PlannedFault) -> None:
        def kill_programs(_: float) -> None:
            pids = [each.pid for each in self.monitor.alive() if each.host == host.name]
            send(pids, signal.SIGKILL)

        def restart_all_agents(_: float) -> None:
            self._on_all_hosts(lambda each: each.stop_agent(0))

        injectors: dict[Kind, Callable[[float], None]] = {
            Kind.POWER_CUT: host.cut_power,
            Kind.REBOOT: host.reboot,
            Kind.SYSTEMD_REBOOT: partial(host.reboot, as_systemd=True),
            Kind.FROZEN: host.freeze,
            Kind.SUPERVISORD_KILLED: host.kill_supervisord,
            Kind.RELOAD: lambda _: host.reload(),
            Kind.AGENT_STOPPED: host.stop_agent,
            Kind.AGENT_KILLED: host.kill_agent,
            Kind.AGENT_MISCONFIGURED: host.misconfigure_agent,
            Kind.ALL_AGENTS_RESTARTED: restart_all_agents,
            Kind.PROGRAMS_KILLED: kill_programs,
            Kind.STARTS_FAIL: host.fail_starts,
            Kind.UPDATE: lambda _: host.update(),
            Kind.GROUPS_REMOVED: host.remove_groups,
            Kind.RULES_CHANGED: host.change_rules,
            Kind.CLOCK_STEP: lambda _: host.clock.set(fault.ahead_s),
            Kind.DISK_FULL: lambda duration_s: host.fill_disk(self._disks[host.name], duration_s),
            Kind.TEMP_FILES_CLEANED: host.clean_temporary_files,
            Kind.PORT_TAKEN: lambda duration_s: host.take_port(self.net, duration_s),
            Kind.CLONED: host.stop_agent,  # `clone` has started the clone
            Kind.LATE_ADDRESS: lambda duration_s: host.delay_address(self.net, duration_s),
        }
        injectors[fault.kind](fault.duration_s)

    def _kill(self, program: str) -> None:
        send([each.pid for each in self.monitor.alive() if each.program == program], signal.SIGKILL)

    def _break_program(self, fault: LastingFault, hosts: Sequence[str]) -> Callable[[], None]:
        """Make a program fail on some hosts, and return the action that ends this."""
        breakdown = Breakdown(fault.program, tuple(hosts), time.monotonic())
        self._breakdowns.append(breakdown)
        for name in hosts:
            self.hosts[name].break_program(fault.program, fault.fails_after_s)
        self._kill(fault.program)

        def repair() -> None:
            for name in hosts:
                self.hosts[name].repair_program(fault.program)
            breakdown.end_s = time.monotonic()

        return repair

    def _apply_rules(self, program: str, text: str) -> None:
        """Run `rules apply` with rules that differ from the active ones only for one program."""
        rule = configuration(self.layout.hosts, text=text).programs[program]
        self._rules_changes.append(RulesChange(time.monotonic(), {program: rule}))
        try:
            self.hosts[self.live_hosts[-1]].supervisord.rpc().supvisors.apply_rules(text)
        except UNAVAILABLE as error:
            raise AssertionError(f"rules apply failed in a settled cluster: {error}") from error

    def _flood(self, fault: PlannedFault) -> None:
        """Flood with a member's credential, and wait until the directors receive from it again."""
        with self._unreachable([fault.host]):
            with self._flooder(fault.host):
                pause(fault.duration_s)
            # The mutes double, so the last one is no longer than all that came before it.
            self._flooded_s += fault.duration_s
            muted_s = min(self._flooded_s + MUTE_MIN_S, MUTE_MAX_S)
            self._flooded_s += muted_s
            pause(muted_s)

    @contextmanager
    def _flooder(self, member: str) -> Iterator[None]:
        inside = ("ip", "netns", "exec", self.net.space(member))
        if self._servers is not None:
            subjects = allowed_subjects(CLUSTER_NAME, member, self.layout.directors)
            with flood(self._servers.urls[0], self._servers.seed_of(member), subjects, inside):
                yield
            return
        state_dir = str(self.directory / "keys" / member / "state")
        directors = [f"{name}={self.net.ip(name)}" for name in self.layout.directors]
        command = [
            *inside,
            sys.executable,
            "-m",
            "tests.stress.chaos.star_flooder",
            state_dir,
            *directors,
        ]
        with subprocess.Popen(command, cwd=ROOT) as process:
            try:
                yield
                assert process.poll() is None, "the flood has ended by itself"
            finally:
                process.kill()

    def _change_role(self, fault: PlannedFault) -> None:
        host = self.hosts[fault.host]
        is_director = host.name in self.layout.directors
        host.change_role(partial(self._set_role, host.name, is_director=not is_director))
        pause(fault.duration_s)
        host.change_role(partial(self._set_role, host.name, is_director=is_director))

    def _set_role(self, name: str, *, is_director: bool) -> None:
        """Repeat a command at one host after another, until all hosts show the new role.

        Other faults can have the command rejected, or interrupt it with an unknown outcome.
        """
        callers = itertools.cycle(self.hosts.values())
        role = "director" if is_director else "member"

        def shows_role(host: Host) -> bool:
            with suppress(*UNAVAILABLE):
                cluster = host.supervisord.rpc().supvisors.get_status()["cluster"]
                is_listed = name in cluster["directors"]
                return is_listed == is_director and (host.name != name or cluster["role"] == role)
            return False

        def has_changed() -> bool:
            with suppress(*UNAVAILABLE):
                supvisors = next(callers).supervisord.rpc().supvisors
                (supvisors.promote if is_director else supvisors.demote)(name)
            return all(map(shows_role, self.hosts.values()))

        with self._lock:
            changes = self._director_changes
            directors = {*(changes[-1][1] if changes else self.layout.directors)} ^ {name}
            changes.append((time.monotonic(), tuple(sorted(directors))))
        wait_for(has_changed, f"all hosts show {name} as a {role}", _ROLE_TIMEOUT_S, every_s=0.5)

    def _break_server(self, fault: PlannedFault) -> None:
        assert self._servers is not None
        index = SERVERS.index(fault.host)
        with self._unreachable(self.layout.hosts):  # any host may be connected to this server
            if fault.kind is Kind.FROZEN:
                freeze([self._servers.processes[index].pid], fault.duration_s)
            else:
                self._servers.kill(index)
                pause(fault.duration_s)
                self._servers.start(index)

    def _break_links(self, fault: PlannedFault) -> None:
        peers = [fault.peer] if fault.peer else [n for n in self.net.names if n != fault.host]
        links = set()
        if fault.kind is not Kind.NO_INBOUND:
            links |= {(fault.host, peer) for peer in peers}
        if fault.kind is not Kind.NO_OUTBOUND:
            links |= {(peer, fault.host) for peer in peers}
        ends = [name for name in (fault.host, fault.peer) if name]
        with self._unreachable(self.layout.hosts if fault.host in SERVERS else ends):
            self._set_links(fault, links)
            pause(fault.duration_s)
            self._set_links(fault, set())

    def _set_links(self, fault: PlannedFault, links: set[tuple[str, str]]) -> None:
        def affected_by(*kinds: Kind) -> set[tuple[str, str]]:
            broken = self._broken_links.items()
            return {link for each, links in broken if each.kind in kinds for link in links}

        with self._lock:
            self._broken_links[fault] = links
            self.net.losses = dict.fromkeys(affected_by(Kind.PACKET_LOSS), PACKET_LOSS)
            self.net.jitters_s = dict.fromkeys(affected_by(Kind.JITTER), JITTER_S)
            self.net.cut = affected_by(*NETWORK_KINDS - {Kind.PACKET_LOSS, Kind.JITTER})

    @contextmanager
    def _unreachable(self, hosts: Sequence[str]) -> Iterator[None]:
        fault = Fault(FaultKind.UNREACHABLE, tuple(hosts), time.monotonic())
        self._faults.append(fault)
        yield
        fault.end_s = time.monotonic()

    def _on_all_hosts(self, action: Callable[[Host], None]) -> None:
        with ThreadPoolExecutor(len(self.hosts)) as pool:
            list(pool.map(action, self.hosts.values()))


@contextmanager
def _raised_priority() -> Iterator[None]:
    """Give new threads and processes precedence over other tests.

    A host that gets no processor time has a fault that the history does not contain.
    """
    niceness = os.getpriority(os.PRIO_PROCESS, 0)
    with suppress(PermissionError):
        os.setpriority(os.PRIO_PROCESS, 0, niceness - _PRIORITY_BOOST)
    try:
        yield
    finally:
        os.setpriority(os.PRIO_PROCESS, 0, niceness)


@contextmanager
def _own_disk(state_dir: Path) -> Iterator[Disk]:
    """Move a directory to a file system of its own, and back afterwards for inspection."""
    saved = state_dir.rename(state_dir.with_suffix(".saved"))
    with mounted_disk(state_dir, _DISK_MB) as disk:
        shutil.copytree(saved, state_dir, dirs_exist_ok=True)
        try:
            yield disk
        finally:
            disk.repair()
            shutil.copytree(state_dir, saved, dirs_exist_ok=True)
    saved.replace(state_dir)


@contextmanager
def testbed_in_namespaces(directory: Path, layout: Layout) -> Iterator[Testbed]:
    """Boot a cluster in which each host has its own network namespace, and remove it afterwards."""
    members = (*layout.hosts, HOSTILE) if layout.is_hostile else layout.hosts
    guests = SERVERS if layout.engine is Engine.NATS else members[len(layout.hosts) :]
    guests = (*guests, CLONE)
    keys = directory / "keys"
    keys.mkdir()
    make_keys(keys, members)
    with ExitStack() as stack:
        stack.enter_context(_raised_priority())
        monitor = stack.enter_context(ProcessMonitor({n: directory / n for n in layout.hosts}))
        cluster = stack.enter_context(
            net_cluster(
                directory, keys, layout.hosts, guests=guests, options=layout.options, programs=""
            )
        )
        servers = None
        if layout.engine is Engine.NATS:
            servers = stack.enter_context(
                net_servers(cluster, layout.directors, may_direct=layout.hosts)
            )
        if layout.is_hostile:
            cluster.places[HOSTILE] = f"{cluster.net.ip(HOSTILE)}:{INTERNAL_PORT}"
            for name in layout.hosts:
                cluster.write(name, members)
        disks = {}
        for name, supervisord in cluster.by_name.items():
            disks[name] = stack.enter_context(_own_disk(supervisord.directory / "state"))
            event_host = f"[supvisors]\nevent_host = {cluster.net.ip(name)}\n"
            supervisord.conf.write_text(
                supervisord.conf.read_text().replace("[supvisors]\n", event_host)
            )
        testbed = Testbed(cluster, layout, monitor, cluster.net, servers, disks=disks)
        try:
            testbed.boot()
            yield testbed
        finally:  # after a violation, an orderly shutdown may hang or leave processes behind
            cluster.kill_host(*layout.hosts)
