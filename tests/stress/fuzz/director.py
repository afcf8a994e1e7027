"""Fuzzes three real directors with the field values of a member's messages.

Each director has a supervisord, an agent and an HTTP server. None of these may exit or log an
internal error, and all their interfaces must keep working. The followers show whether the
master passes on values that they reject. At the end all start again from their state files.

The hosts run in real time, so a seed does not reproduce a run exactly. A failure prints the latest
changed fields and the agents' errors.
"""

from __future__ import annotations

import asyncio
import random
import re
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from datetime import timedelta
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote, urlencode
from xmlrpc.client import Fault

from supvisors.api.table import ROUTED, CommandSpec
from supvisors.client import connect
from supvisors.config import parse_settings
from supvisors.daemon.host_facts import host_facts
from supvisors.daemon.log import Log
from supvisors.text.plain_text import in_xml, printable_lines
from tests.stress.fuzz.forger import Forger, ForgingCodec
from tests.stress.fuzz.target import FuzzTarget
from tests.support.cli.harness import run
from tests.support.live.cluster import QUICK
from tests.support.live.harness import TIMEOUT_S, LiveHost, wait_for
from tests.support.live.managed import everywhere, managed, programs, wait_copies
from tests.support.live.nats_setup import servers
from tests.support.ports import free_port
from tests.support.web.harness import Caller

DIRECTORS: Final = ("d1", "d2", "d3")
MEMBER: Final = "m1"
#: The member has no part in `own`, so commands for that application must always succeed.
RULES: Final = """<root>
  <application name="shop">
    <start_sequence>1</start_sequence>
    <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
    <program name="db"><addresses>m1, d1</addresses><start_sequence>1</start_sequence></program>
    <program name="web"><start_sequence>2</start_sequence><required>true</required></program>
    <program pattern="x"><addresses>m1</addresses><start_sequence>1</start_sequence></program>
  </application>
  <application name="own">
    <program name="job"><addresses>d2</addresses><start_sequence>1</start_sequence></program>
  </application>
</root>"""
NAMESPECS: Final = ("shop:db", "shop:web", "shop:x1", "ntp:ntp")
#: The inputs between two changes of the heartbeat, two checks, and two restarts of the member.
HEARTBEAT_INPUTS: Final = 15
CHECK_INPUTS: Final = 300
RESTART_INPUTS: Final = 150
PAUSE_S: Final = 0.005
#: How long a new member may take to join. Earlier values can have locked it out for a while.
JOIN_S: Final = 5.0
#: How many randomly chosen queries one check makes.
QUERY_COUNT: Final = 10
#: The queries that the director answers itself. The others would wait for the member's response.
QUERIES: Final = tuple(
    spec
    for spec in ROUTED.values()
    if spec.route.startswith("GET")
    and not re.search("statistics|versions|update|tail|output|hooks", spec.route)
)
COMMANDS: Final = (
    *("status", "status --json", "why shop", "why shop:db", "why shop:web", "history"),
    *("status --conflicts", "status --plans", "debug dump", "status --availability"),
)
_INTERNAL_ERROR: Final = re.compile("Traceback|internal error")


class Director(FuzzTarget):
    """Makes the member send one message per step, in a star."""

    def __init__(self, rng: random.Random, directory: Path) -> None:
        super().__init__(rng, directory)
        self._count = 0
        self._codec = ForgingCodec(rng, [*DIRECTORS, MEMBER, *NAMESPECS, "shop", "db", "web"])
        self.last_input = self._codec.sent
        with ExitStack() as stack:
            self._start_directors(stack)
            self._runner = stack.enter_context(asyncio.Runner())
            self._runner.run(self._start_member())
            self._stack = stack.pop_all()

    def _cluster(self, stack: ExitStack) -> str:
        """Return the value of the option `cluster`."""
        return "star"

    def _start_directors(self, stack: ExitStack) -> None:
        options = f"{QUICK}\ncluster = {self._cluster(stack)}\ndirectors = {', '.join(DIRECTORS)}"
        written = programs({"shop": ("db", "web"), "own": ("job",)})
        names = (*DIRECTORS, MEMBER)
        hosts = stack.enter_context(managed(self.directory, RULES, options, written, names=names))
        self._hosts = hosts
        self._http = {name: Caller(free_port()) for name in DIRECTORS}
        for name, http in self._http.items():
            logs = "logfile = %(here)s/agent.log"
            hosts.write(
                name,
                names,
                f"{hosts.options}\n{logs}\nhttp_port = {http.port}\nhttp_anonymous = watch",
            )
        own = dict(line.split(" = ") for line in options.splitlines())
        own["address_list"] = ", ".join(f"<{name}>{hosts.places[name]}" for name in names)
        self._settings, _ = parse_settings(
            own, {}, where=lambda _: ("", 0), identifier=MEMBER, host=host_facts()
        )
        self._launch()

    def _launch(self) -> None:
        self._hosts.start(*DIRECTORS)
        for http in self._http.values():
            http.wait_ready()
        self._pids = self._own_pids()

    def _own_pids(self) -> list[int]:
        """Return the process IDs of the agents and the HTTP servers."""
        return [
            info["pid"]
            for name in DIRECTORS
            for info in self._hosts.by_name[name].rpc().supervisor.getAllProcessInfo()
            if info["group"].startswith("supvisors")
        ]

    async def _start_member(self) -> None:
        log = Log()
        log.set_level("critical")
        self._codec.change_heartbeats(0)
        self._codec.snapshot_count = 0
        self._member = Forger(self._settings, self._codec, self.rng, NAMESPECS, log)
        deadline_s = time.monotonic() + JOIN_S
        while self._codec.snapshot_count < len(DIRECTORS) and time.monotonic() < deadline_s:
            await asyncio.sleep(0.05)

    def try_input(self) -> str:
        return self._runner.run(self._step())

    async def _step(self) -> str:
        self._count += 1
        if self._count % HEARTBEAT_INPUTS == 0:
            self._codec.change_heartbeats(self.rng.choice((0, 10, 30, 100)))
            self._member.send_heartbeat()
        outcome = self._member.act()
        await asyncio.sleep(PAUSE_S)
        if self._count % CHECK_INPUTS == 0:
            name = self.rng.choice(DIRECTORS)
            await asyncio.to_thread(self._check, name, random.Random(self.rng.random()))
            info = self._hosts.by_name[name].rpc().supvisors.get_address_info(MEMBER)
            outcome = f"check, with the member {info['statename']}"
        if self._count % RESTART_INPUTS == 0:
            await self._member.power_off()
            if self.rng.random() < 0.1:  # long enough for probes, and to be declared lost
                await asyncio.sleep(8)
            await self._start_member()
        return outcome

    def finish(self) -> None:
        self._runner.run(self._member.power_off())
        self._check_command()
        self._check_agents()
        with ThreadPoolExecutor(len(DIRECTORS)) as pool:
            list(pool.map(LiveHost.stop, everywhere(self._hosts, *DIRECTORS)))
        self._check_logs()
        self._launch()
        self._check_command()
        self._check(self._hosts.status("d1")["master"], self.rng)

    def close(self) -> None:
        with self._stack:
            if not self._member.is_dead:
                self._runner.run(self._member.power_off())

    # --- checks ----------------------------------------------------------------------------

    def _check_command(self) -> None:
        """Check that the directors can still commit and execute a command."""
        supvisors = self._hosts.by_name["d1"].rpc().supvisors

        def has_restarted() -> bool:
            self._check_agents()
            with suppress(Fault):  # there may be no master yet
                return bool(supvisors.restart_application("", "own"))
            return False

        wait_for(has_restarted, lambda: str(supvisors.get_warnings()), every_s=0.5)
        wait_copies(self._hosts, "own:job", ["d2"], *DIRECTORS)

    def _check(self, name: str, rng: random.Random) -> None:
        try:
            self._check_interfaces(name, rng)
        finally:  # a crash is the more useful report
            self._check_agents()

    def _check_agents(self) -> None:
        self._check_logs()
        assert self._own_pids() == self._pids, "an agent or an HTTP server has exited"

    def _check_logs(self) -> None:
        for name in DIRECTORS:
            host = self._hosts.by_name[name]
            logs = (host.directory / "agent.log", *host.directory.glob("supvisors*-std*"))
            text = "\n".join((host.log(), *(path.read_text() for path in logs)))
            found = _INTERNAL_ERROR.search(text)
            assert found is None, f"{name}: {text[found.start() :][:6000]}"
            for other in DIRECTORS:
                rejected = re.search(f"dropped peer={other} .*(invalid|future).*", text)
                assert rejected is None, f"{name}: {rejected[0]}"

    def _check_interfaces(self, name: str, rng: random.Random) -> None:
        host = self._hosts.by_name[name]
        http = self._http[name]
        shown = http.get("status").json["processes"]
        for spec in rng.sample(QUERIES, QUERY_COUNT):
            values = _arguments(spec, rng.choice(shown))
            if all(in_xml(str(value)) == str(value) for value in values.values()):
                with suppress(Fault):  # the response must be valid XML, even if it is an error
                    getattr(host.rpc().supvisors, spec.name)(*values.values())
            path = spec.path.format_map({k: quote(str(v), "") for k, v in values.items()})
            query = {p.name: values[p.name] for p in spec.parameters if not spec.is_in_path(p)}
            response = http.get(f"{path}?{urlencode(query)}")
            assert response.status != 500, f"{path}: {response}"
        for path in ("/metrics", "history"):
            assert http.get(path).status == 200, path
        for command in ("status", rng.choice(COMMANDS)):
            done = run(*command.split(), "-c", host.conf)
            assert done.returncode == 0 or done.stdout, f"{command}: {done.stderr}"
            assert "Traceback" not in done.stderr, f"{command}: {done.stderr}"
            assert printable_lines(done.stdout) == done.stdout, f"{command}: {done.stdout!r}"
        asyncio.run(asyncio.wait_for(_read_events(host.event_port), TIMEOUT_S))


class NatsDirector(Director):
    """The same in NATS mode."""

    def _cluster(self, stack: ExitStack) -> str:
        return ",".join(stack.enter_context(servers(self.directory, 1)).urls)


def _arguments(spec: CommandSpec, process: dict[str, Any]) -> dict[str, Any]:
    """Return the arguments of a query about a process, its application or the member."""
    group = process["application_name"]
    is_about_host = re.search("addresses|drain", spec.route)
    given = {
        "name": MEMBER if is_about_host else group,
        "namespec": f"{group}:{process['process_name']}",
        "names": MEMBER,
        "address": MEMBER,
        "action": "stop",
    }
    return {
        p.name: given.get(p.name, p.kind() if p.default is None else p.default)
        for p in spec.parameters
    }


async def _read_events(port: int) -> None:
    """Read a snapshot and the recent journal with the Python client, which validates them."""
    async with connect(port=port, since=timedelta(seconds=10)) as stream:
        async for _ in stream.history():
            pass
        assert not stream.refused, "the client has rejected a message"
