"""Five real hosts in network namespaces, and what is done to them.

Holds: `Hosts`, which begins and mends each kind of fault; `RULES` and the programs.
Must not touch: what an agent decides.
"""

from __future__ import annotations

import itertools
import os
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from enum import StrEnum
from http.client import HTTPException
from pathlib import Path
from typing import Final
from xmlrpc.client import Fault as Refusal

from supvisors.cli.demo.servers import NatsServers
from tests.chaos import diary
from tests.chaos.evidence import Asked, Death, Span
from tests.chaos.faults import AWAY, RENEWS, TACIT, Fault, Kind
from tests.chaos.orders import Verb
from tests.chaos.sound import Logs
from tests.chaos.watch import Watch
from tests.live.harness import Site, wait_for
from tests.live.nethub import SERVERS, are_routed, net_servers
from tests.live.netkeys import NAMES
from tests.live.netns import EVENT_PORT, INTERNAL_PORT, NetCluster, net_cluster

#: What an operator has stopped before each storm.
HELD: Final = "desk:idle"
#: All programs that run once, with their rank.
PROGRAMS: Final = {
    "shop:database": 1,
    "shop:queue": 2,
    "shop:web": 3,
    "desk:report": 1,
    HELD: 1,
    "data:serve": 2,
}
#: Programs of rank 1 that end by themselves, each with the one of its application that needs it.
LOADERS: Final = {"data:load": "data:serve"}
#: How long they take.
LOADS_S: Final = 3.0
#: The program of which every host has a copy.
EVERYWHERE: Final = "probe:probe"

OPTIONS: Final = """\
conciliation_strategy = SENICIDE
starting_strategy = LESS_LOADED
rules_file = %(here)s/rules.xml
logfile = %(here)s/agent.log
"""
#: The host of `hostile.py`, where there is one: a member that must not order anything.
GUEST: Final = "mallory"
_HOSTILE_OPTIONS: Final = f"""\
directors = {", ".join(NAMES)}
quorum = {len(NAMES) // 2 + 1}
synchro_timeout = 5
"""
#: Where there are members, operators give orders at them too.
_DIRECTORS: Final = NAMES[:3]
_CONSOLES: Final = f"consoles = {', '.join(NAMES[3:])}\n"
#: Between two kills of an agent, in s.
_PAUSE_S: Final = 0.3
#: Share of the packets of a line that are lost, and how late they are at the most.
LOSS: Final = 0.15
LATE_S: Final = 0.3
#: An update takes no longer, also where its supervisord is frozen meanwhile.
UPDATE_S: Final = 30.0

_ALL: Final = (*PROGRAMS, *LOADERS, EVERYWHERE)

#: What a supervisord that is going or coming may answer.
AWRY: Final = (OSError, HTTPException, Refusal, ValueError)


class Engine(StrEnum):
    """How the hosts reach each other. In a star and on NATS two of them are members."""

    MESH = "mesh"
    STAR = "star"
    NATS = "nats"


_ENGINE_OPTIONS: Final = {
    Engine.MESH: "",
    Engine.STAR: f"{_CONSOLES}cluster = star\ndirectors = {', '.join(_DIRECTORS)}\n",
    Engine.NATS: _CONSOLES,
}


def _groups() -> dict[str, list[str]]:
    groups: dict[str, list[str]] = {}
    for group, _, name in (namespec.partition(":") for namespec in _ALL):
        groups.setdefault(group, []).append(name)
    return groups


def _rules(loading: int = 10) -> str:
    """Return a rules file by which all start by themselves, and move when their host is lost.

    Args:
        loading: of each program, so that they spread over the hosts.
    """
    rank = "<start_sequence>{}</start_sequence>"
    load = f"<expected_loading>{loading}</expected_loading>"
    lines = ["<root>"]
    for group, names in _groups().items():
        lines += [f'<application name="{group}">', rank.format(1)]
        lines += ["<running_failure_strategy>RESTART_PROCESS</running_failure_strategy>"]
        for name in names:
            own = rank.format(PROGRAMS.get(f"{group}:{name}", 1))
            own += "<instances>each</instances>" if f"{group}:{name}" == EVERYWHERE else ""
            if f"{group}:{name}" in LOADERS:
                own += "<required>true</required><wait_exit>true</wait_exit>"
            lines += [f'<program name="{name}">{own}{load}</program>']
        lines += ["</application>"]
    return "\n".join([*lines, "</root>"])


def _programs() -> str:
    """Return the programs, the same on every host; they write in its diary."""
    lines = []
    for group, names in _groups().items():
        lines += [f"[group:{group}]", f"programs = {', '.join(names)}"]
        for name in names:
            words = (
                sys.executable,
                "-S",
                "-E",
                diary.__file__,
                "%(here)s/diary",
                f"{group}:{name}",
                str(LOADS_S if f"{group}:{name}" in LOADERS else 0),
            )
            lines += [f"[program:{name}]", f"command = {' '.join(words)}"]
            lines += ["autostart = false", "startsecs = 0", "stopwaitsecs = 10"]
    return "\n".join(lines)


class Hosts:
    """The hosts, with notes of what was done to them.

    Args:
        guest: begins the program of a hostile member from a seed, None where there is none.
        servers: of the hub, None without one.

    Attributes:
        away: spans in which a host was out of reach.
        tacit: spans in which a host could tell nobody what it did.
        deaths: of supervisords that could tell nobody.
        half_done: what updates have stopped that did not come to their end.
        renewed: spans in which a supervisord was told of its programs anew.
    """

    def __init__(
        self,
        cluster: NetCluster,
        watch: Watch,
        guest: Callable[[int], subprocess.Popen[bytes]] | None = None,
        servers: NatsServers | None = None,
    ) -> None:
        self.cluster, self.watch = cluster, watch
        self.logs = Logs({name: site.directory for name, site in cluster.sites.items()})
        self._guest, self._servers = guest, servers
        self.away: list[Span] = []
        self.tacit: list[Span] = []
        self.deaths: list[Death] = []
        self.half_done: list[Asked] = []
        self.renewed: list[Span] = []
        self._spoilt: dict[Fault, set[tuple[str, str]]] = {}
        self._lock = threading.Lock()
        self._updates = itertools.count(11)

    def do(self, fault: Fault) -> None:
        """Bring a fault about, let it last, and mend it."""
        began_s = time.monotonic()
        mend = getattr(self, f"_{fault.kind.name.lower()}")(fault)
        threading.Event().wait(fault.lasts_s - (time.monotonic() - began_s))
        mend()
        span = Span(fault.host, began_s, time.monotonic())
        if fault.kind in AWAY:
            self.away.append(span)
        if fault.kind in TACIT:
            self.tacit.append(span)
        if fault.kind in RENEWS:
            self.renewed.append(span)

    @contextmanager
    def disturbed(self, seed: int) -> Iterator[None]:
        """Let the hostile member live meanwhile, where there is one."""
        if self._guest is None:
            yield
            return
        process = self._guest(seed)
        try:
            yield
            assert process.poll() is None, "it ended by itself"
        finally:
            process.kill()
            process.wait()

    def is_hub_whole(self) -> bool:
        """Tell whether every server, if there are any, has a sound route to each other one."""
        return self._servers is None or are_routed(self._servers)

    def note_sockets(self) -> None:
        """Write down who is connected to whom, and what waits there: logs do not tell it."""
        for name, site in self.cluster.sites.items():
            words = ("ip", "netns", "exec", self.cluster.net.space(name), "ss", "-tanpo")
            with (site.directory / "sockets").open("wb") as file:
                subprocess.run(words, stdout=file, check=False)

    # --- whole hosts -----------------------------------------------------------------------

    def _power_cut(self, fault: Fault) -> Callable[[], None]:
        if (servers := self._servers) is not None and fault.host in SERVERS:
            servers.kill(SERVERS.index(fault.host))
            return lambda: servers.start(SERVERS.index(fault.host))
        self.deaths.append(Death(fault.host, time.monotonic()))
        self.cluster.kill_host(fault.host)
        return self._site(fault).launch

    def _frozen(self, fault: Fault) -> Callable[[], None]:
        if self._servers is not None and fault.host in SERVERS:
            pids = [self._servers.processes[SERVERS.index(fault.host)].pid]
        else:
            pids = list(self._site(fault).processes())
        _send(pids, signal.SIGSTOP)
        return lambda: _send(pids, signal.SIGCONT)

    def _supervisord_killed(self, fault: Fault) -> Callable[[], None]:
        self.deaths.append(Death(fault.host, time.monotonic()))
        self._site(fault).kill()
        return self._site(fault).launch

    def _reloaded(self, fault: Fault) -> Callable[[], None]:
        _insist(lambda: self._site(fault).rpc().supervisor.restart())
        return _nothing

    # --- network ---------------------------------------------------------------------------

    def _unplugged(self, fault: Fault) -> Callable[[], None]:
        return self._spoil(fault, self._into(fault) | self._out_of(fault))

    def _deaf(self, fault: Fault) -> Callable[[], None]:
        return self._spoil(fault, self._into(fault))

    def _mute(self, fault: Fault) -> Callable[[], None]:
        return self._spoil(fault, self._out_of(fault))

    def _apart(self, fault: Fault) -> Callable[[], None]:
        return self._spoil(fault, {(fault.host, fault.peer), (fault.peer, fault.host)})

    _lossy = _late = _unplugged

    def _into(self, fault: Fault) -> set[tuple[str, str]]:
        return {(other, fault.host) for other in self.cluster.net.names if other != fault.host}

    def _out_of(self, fault: Fault) -> set[tuple[str, str]]:
        return {(host, other) for other, host in self._into(fault)}

    def _spoil(self, fault: Fault, pairs: set[tuple[str, str]]) -> Callable[[], None]:
        """Let a fault have some lines; several faults overlap."""

        def apply(pairs: set[tuple[str, str]]) -> None:
            with self._lock:
                self._spoilt[fault] = pairs
                lossy, late = self._lines(Kind.LOSSY), self._lines(Kind.LATE)
                net = self.cluster.net
                net.losses, net.jitters_s = dict.fromkeys(lossy, LOSS), dict.fromkeys(late, LATE_S)
                net.cut = self._lines(Kind.UNPLUGGED, Kind.DEAF, Kind.MUTE, Kind.APART)

        apply(pairs)
        return lambda: apply(set())

    def _lines(self, *kinds: Kind) -> set[tuple[str, str]]:
        spoilt = (pairs for fault, pairs in self._spoilt.items() if fault.kind in kinds)
        return set[tuple[str, str]]().union(*spoilt)

    # --- agents and programs ---------------------------------------------------------------

    def _agent_stopped(self, fault: Fault) -> Callable[[], None]:
        supervisor = self._site(fault).rpc().supervisor
        _insist(lambda: supervisor.stopProcess("supvisors"))
        return lambda: _insist(lambda: supervisor.startProcess("supvisors"))

    def _agent_killed(self, fault: Fault) -> Callable[[], None]:
        until_s = time.monotonic() + fault.lasts_s
        while time.monotonic() < until_s:
            with suppress(*AWRY):
                if pid := self._site(fault).agent_pid():
                    os.kill(pid, signal.SIGKILL)
            threading.Event().wait(_PAUSE_S)
        return _nothing

    def _agent_refused(self, fault: Fault) -> Callable[[], None]:
        """Make a mistake in its options, and what the documentation says after a change."""
        site = self._site(fault)
        right = f"event_port = {EVENT_PORT}"

        def write(old: str, new: str) -> None:
            site.conf.write_text(site.conf.read_text().replace(old, new))
            site.ctl("reread")
            site.ctl("restart", "supvisors")

        write(right, "event_port = sixty")
        return lambda: write("event_port = sixty", right)

    def _updated(self, fault: Fault) -> Callable[[], None]:
        patience = f"stopwaitsecs = {next(self._updates)}"
        self._update(fault, lambda text: re.sub("stopwaitsecs = .*", patience, text))
        return _nothing

    def _removed(self, fault: Fault) -> Callable[[], None]:
        groups = f"[group:{self._site(fault).conf.read_text().partition('[group:')[2]}"
        self._update(fault, lambda text: text.removesuffix(groups))
        return lambda: self._update(fault, lambda text: text + groups)

    def _rules_changed(self, fault: Fault) -> Callable[[], None]:
        """Change its rules file; an operator may have all of them reloaded meanwhile."""

        def write(rules: str) -> None:
            (self._site(fault).directory / "rules.xml").write_text(rules)

        write(_rules(loading=20))
        return lambda: write(_rules())

    def _update(self, fault: Fault, change: Callable[[str], str]) -> None:
        """Change the configuration of a host, and let its supervisord follow.

        Where a program was started while its group was being stopped, supervisorctl gives up, and
        leaves stopped what it has stopped: then its operator has to say what he wants.
        """
        site = self._site(fault)
        site.conf.write_text(change(site.conf.read_text()))
        while not _is_updated(site):
            now_s = time.monotonic()
            for group in _groups():
                half = Asked(
                    fault.host, Verb.STOP_HERE, group, now_s, now_s, words="update gave up"
                )
                self.half_done.append(half)

    def _crashed(self, fault: Fault) -> Callable[[], None]:
        _send([life.pid for life in self.watch.running(fault.host)], signal.SIGKILL)
        return _nothing

    def _site(self, fault: Fault) -> Site:
        return self.cluster.sites[fault.host]


def _is_updated(site: Site) -> bool:
    try:
        return "STILL_RUNNING" not in site.ctl("update", timeout_s=UPDATE_S)
    except subprocess.TimeoutExpired:  # it waits for ever where it has not seen the program stopped
        return False


def _nothing() -> None:
    """Mend what mends itself."""


def _send(pids: list[int], number: signal.Signals) -> None:
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, number)


def _insist(call: Callable[[], object]) -> None:
    """Ask a supervisord that may be busy with the last fault until it has done it."""

    def done() -> bool:
        try:
            call()
        except Refusal as refusal:  # it is so already
            return refusal.faultString.startswith(("ALREADY_STARTED", "NOT_RUNNING"))
        except AWRY:
            return False
        return True

    wait_for(done, "supervisord does what it is asked for", every_s=0.1)


@contextmanager
def chaos_hosts(
    directory: Path, keys: Path, engine: Engine, *, is_hostile: bool = False
) -> Iterator[Hosts]:
    """Start the hosts.

    Args:
        keys: made by `tests/live/netkeys.py`, for `GUEST` too where there is one.
        is_hostile: one of the members is `hostile.py`.
    """
    guests, options = ((GUEST,), OPTIONS + _HOSTILE_OPTIONS) if is_hostile else ((), OPTIONS)
    is_hub, options = engine is Engine.NATS, options + _ENGINE_OPTIONS[engine]
    spaces = SERVERS if is_hub else guests
    with (
        Watch({name: directory / name / "diary" for name in NAMES}) as watch,
        net_cluster(
            *(directory, keys, NAMES), guests=spaces, options=options, programs=_programs()
        ) as cluster,
        net_servers(cluster, _DIRECTORS) if is_hub else nullcontext() as servers,
    ):
        net, members = cluster.net, (*NAMES, *guests)
        cluster.places.update({guest: f"{net.ip(guest)}:{INTERNAL_PORT}" for guest in guests})
        for name, site in cluster.sites.items():
            if guests:
                cluster.write(name, members)
            (site.directory / "rules.xml").write_text(_rules())

        def guest(seed: int) -> subprocess.Popen[bytes]:
            words = [f"{name}={net.ip(name)}" for name in (GUEST, *NAMES)]
            inside = ["ip", "netns", "exec", net.space(GUEST), sys.executable, "-m"]
            program = [*inside, "tests.chaos.hostile", str(keys / GUEST / "state"), str(seed)]
            return subprocess.Popen([*program, *words], cwd=Path(__file__).parents[2])

        cluster.start()
        try:
            yield Hosts(cluster, watch, guest if is_hostile else None, servers)
        finally:  # as a power cut does: what a finding left running is no finding of the end
            for name in NAMES:
                cluster.kill_host(name)
