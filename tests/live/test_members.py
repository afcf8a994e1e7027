"""A member shows the whole site through a director, in a star and on a hub.

Clients, the journals of all hosts and the logs of the supervisords judge; no core is asked.
"""

from __future__ import annotations

import asyncio
import json
import re
import signal
import sqlite3
import subprocess
import sys
from collections.abc import Iterable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any, Final
from xmlrpc.client import Fault

import pytest

from supvisors.api.roles import Role
from supvisors.client import Event, connect
from supvisors.storage.tokens import TokenStore, new_token
from tests.clients.followers import Follower, Followers
from tests.clients.test_three_live import commands_of_all
from tests.live.cluster import EVERY_S, LONG, Cluster, now, pause
from tests.live.harness import wait_for
from tests.live.hub import on_hub, servers, wait_lease
from tests.live.managed import managed, programs, told, wait_copies
from tests.ports import free_port
from tests.soak.processes import Id, Reader
from tests.web.harness import Caller

pytestmark = pytest.mark.slow

DIRECTORS: Final = ("d1", "d2", "d3")
RULES: Final = """
<root>
  <application name="shop">
    <start_sequence>1</start_sequence>
    <program name="db"><addresses>far</addresses><start_sequence>1</start_sequence></program>
  </application>
</root>
"""
#: Each makes three events in a tenth of a second, for as long as it is not stopped.
FLIPS: Final = f"""
[program:flip]
command = sleep 0.1
process_name = %(process_num)d
numprocs = {40 if LONG else 5}
autostart = false
autorestart = true
startsecs = 0
stdout_logfile = NONE
stderr_logfile = NONE
"""


@pytest.fixture(
    scope="module", params=["star", pytest.param("hub", marks=pytest.mark.long("live-long"))]
)
def site(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[tuple[Cluster, Caller]]:
    """Three directors, the console `desk` with its door, and the member `far`."""
    directory = tmp_path_factory.mktemp("members")
    names = ", ".join(DIRECTORS)
    with servers(directory, 1, started=request.param == "hub") as hub:
        lines = on_hub(hub, names) if hub.processes else f"cluster = star\ndirectors = {names}"
        written = programs({"shop": ("db",)}) + FLIPS
        options = f"{lines}\nconsoles = desk"
        everybody = (*DIRECTORS, "desk", "far")
        with managed(directory, RULES, options, written, names=everybody) as hosts:
            port = free_port()
            hosts.write("desk", everybody, f"{hosts.options}\nhttp_port = {port}")
            token, record = new_token("ann", Role.OPERATE, 0)
            TokenStore(str(directory / "desk/state")).add(record)
            hosts.start()
            wait_copies(hosts, "shop:db", ["far"])
            if hub.processes:
                wait_lease(hosts, "far")
            yield hosts, Caller(port, token)


def through(hosts: Cluster, member: str) -> str:
    return str(hosts.status(member)["cluster"]["through"])


def own_events(hosts: Cluster) -> set[Id]:
    """Return the events that each host has in its own journal, of itself."""
    found: set[Id] = set()
    for name in hosts.names:
        path = hosts.directory / name / "state/journal/events.db"
        with closing(sqlite3.connect(path)) as database:
            ids = (json.loads(row)["id"] for (row,) in database.execute("SELECT record FROM event"))
            found |= {(address, boot, number) for address, boot, number in ids if address == name}
    return found


def of_far(ids: Iterable[Id]) -> list[int]:
    return [number for address, _, number in ids if address == "far"]


def replayed(port: int) -> list[Any]:
    async def replay() -> list[Any]:
        async with connect(port=port, since=0.0) as stream:
            return [each async for each in stream.history()]

    return asyncio.run(asyncio.wait_for(replay(), 60))


def foreign_followers(port: int, directory: Path) -> Followers:
    """Return the Java and C++ clients."""
    commands = commands_of_all()
    commands.pop("python", None)
    return Followers(Follower(name, words, port, directory) for name, words in commands.items())


def test_status_and_clients_of_a_member_have_the_whole_site(site: tuple[Cluster, Caller]) -> None:
    hosts, door = site
    shown = hosts.wait_true()  # every host's client and status, against all supervisords
    assert set(shown["addresses"]) == set(hosts.names)
    words = [sys.executable, "-m", "supvisors.cli", "status", "-c", str(hosts.sites["far"].conf)]
    line = subprocess.check_output(words, text=True, timeout=60).splitlines()[1]
    hub = r"; server nats://127\.0\.0\.1:\d+; "
    hub += r"master lease held by d\d, token \d+, renewed \d+\.\d s ago"
    role = r"this host is a member in (star|NATS) mode"
    assert re.fullmatch(rf"{role}; status from d\d({hub})?; directors d1, d2, d3", line)
    assert ("NATS mode" in line) == ("lease held" in line)
    door.wait_ready()
    with door.stream() as messages:
        first = json.dumps(next(each for each in messages if "far" in str(each)))
    assert all(name in first for name in hosts.names)
    board = door.get("board").json
    assert (board["address"], board["master"]) == ("desk", shown["master"])


def test_a_console_orders_and_a_plain_member_only_asks(site: tuple[Cluster, Caller]) -> None:
    hosts, door = site
    far = hosts.sites["far"]
    with pytest.raises(
        Fault, match=r"far is not allowed to send commands to other hosts.*'consoles' option"
    ):
        far.rpc().supvisors.stop_application("shop", True)
    assert far.rpc().supvisors.tail_process("shop:db", "", "stdout", 100) == ""  # its own
    assert door.post("applications/shop/stop").status == 200
    wait_copies(hosts, "shop:db", [])
    assert "(ann by http at desk)" in json.dumps(far.rpc().supvisors.why("shop:db"))
    hosts.sites["desk"].rpc().supvisors.disable("shop:db")
    # the member has to know it by itself: its supervisord refuses without any director
    saved = hosts.directory / "far/state/instructions.json"

    def is_disabled() -> bool:
        (instructions,) = json.loads(saved.read_text())["instructions"]
        return any(each["is_disabled"] for each in instructions["programs"])

    wait_for(is_disabled, hosts.logs)
    hosts.status("far")  # an answer of the agent comes behind what it has told its supervisord
    with pytest.raises(Fault, match="shop:db is disabled"):
        far.rpc().supervisor.startProcess("shop:db")
    desk = hosts.sites["desk"].rpc().supvisors
    desk.enable("shop:db")
    wait_for(lambda: not is_disabled(), hosts.logs)
    with pytest.raises(Fault, match="shop:db is stopped in the whole cluster"):
        far.rpc().supervisor.startProcess("shop:db")
    desk.start_application(0, "shop", True)
    wait_copies(hosts, "shop:db", ["far"])


def test_a_stop_by_supervisorctl_at_a_member_holds_for_the_site(
    site: tuple[Cluster, Caller],
) -> None:
    hosts, _ = site
    far = hosts.sites["far"]

    def update() -> None:
        text = far.conf.read_text()
        group = "[group:shop]\n"
        other = f"{group}priority = 7\n"
        far.conf.write_text(text.replace(*((other, group) if other in text else (group, other))))
        assert "shop: updated process group" in far.ctl("update")

    def held() -> list[list[str]]:
        said = (hosts.status(name)["intents"] for name in DIRECTORS)
        return [[each["name"] for each in one if each["wanted"] == "stopped"] for one in said]

    update()  # its stop is nobody's wish
    wait_copies(hosts, "shop:db", ["far"])
    far.ctl("stop", "shop:db")
    wait_for(lambda: held() == [["shop:db"]] * 3, hosts.logs)
    update()
    pause(3)  # the master would start it at its next tick
    assert (far.states()["shop:db"], held()) == ("STOPPED", [["shop:db"]] * 3)
    far.ctl("start", "shop:db")
    wait_for(lambda: held() == [[]] * 3, hosts.logs)
    wait_copies(hosts, "shop:db", ["far"])


@pytest.mark.needs("java", "cpp")
def test_no_event_is_lost_when_the_director_of_a_member_is_killed(
    site: tuple[Cluster, Caller], tmp_path: Path
) -> None:
    hosts, _ = site
    reader = Reader("stream", hosts.sites["desk"].event_port, tmp_path / "told")
    foreign = foreign_followers(hosts.sites["desk"].event_port, tmp_path)
    reader.start()
    try:
        foreign.start()
        flips = hosts.sites["far"].rpc().supervisor
        told = reader.told
        flips.startProcessGroup("flip", False)
        for _ in range(2):
            count = len(told.ids) + 50
            director = through(hosts, "desk")
            reader.wait(lambda: len(told.ids) >= count, "the flood is heard")  # noqa: B023
            hosts.signal_agent(director, signal.SIGKILL)
            count = len(told.ids) + 400  # more than can have been on their way
            reader.wait(lambda: len(told.ids) >= count, "it goes on")  # noqa: B023
        hosts.sites["far"].stop_restarting_group("flip")
        hosts.wait_true()
        reader.wait(lambda: max(of_far(told.ids)) == max(of_far(own_events(hosts))), "all came")
        numbers = of_far(told.ids)
        foreign.wait(lambda: all(of_far(t.ids)[-1:] == numbers[-1:] for t in foreign.told()), "all")
    finally:
        reader.kill()
        foreign.kill()
    assert numbers == list(range(numbers[0], numbers[-1] + 1))
    for each in foreign.told():
        assert (of_far(each.ids), each.missed) == (numbers, [])
    assert (told.gaps, told.other_gaps) == ([], 0)
    spawned = len(re.findall(r"spawned: '\d+' with pid", hosts.sites["far"].log()))
    plain = hosts.heard["desk"].bodies("event", group="flip", state=10)
    assert len(plain) == spawned  # a client of dialect 1 has each start too, once


def test_since_at_a_member_equals_the_journals_of_all_hosts(site: tuple[Cluster, Caller]) -> None:
    hosts, _ = site
    hosts.wait_true()
    lacking: set[Id] = set()

    def is_equal() -> bool:
        told = replayed(hosts.sites["far"].event_port)
        assert all(isinstance(each, Event) for each in told), told
        ids = [tuple(each.id) for each in told]
        assert len(ids) == len(set(ids))
        lacking.clear()
        begun = {address: number for address, _, number in reversed(ids)}
        assert max(begun.values()) < 10, begun  # a director may have met a host a moment late
        since = {each for each in own_events(hosts) if each[2] >= begun.get(each[0], 10)}
        lacking.update(since.symmetric_difference(ids))
        return not lacking

    wait_for(is_equal, lambda: str(sorted(lacking)), every_s=0.5)


def test_a_member_that_cannot_keep_its_checkpoints_says_so(site: tuple[Cluster, Caller]) -> None:
    hosts, _ = site
    far = hosts.sites["far"]
    (file,) = wait_for(lambda: list(far.directory.rglob("checkpoints.json")), hosts.logs)
    file.unlink()
    file.mkdir()

    def warns() -> bool:
        far.ctl("restart", "ntp")  # only news makes a checkpoint
        return any(str(file.name) in line for line in hosts.status("d1")["warnings"])

    try:
        wait_for(warns, hosts.logs, every_s=1.0)
    finally:
        file.rmdir()


def check_last_known(hosts: Cluster, door: Caller, since: float) -> None:
    """Check that every interface of desk shows shop:db as running on a silent host."""
    desk = hosts.sites["desk"]
    hosts.wait_address("far", "SILENT", "desk", since=since)
    wait_for(lambda: door.get("addresses").status == 200, hosts.logs, every_s=EVERY_S)
    states = {each["address_name"]: each["statename"] for each in door.get("addresses").json}
    assert states == {**dict.fromkeys(hosts.names, "SILENT"), "desk": "RUNNING"}
    for db in (door.get("processes/shop:db").json[0], desk.rpc().supvisors.why("shop:db")):
        assert (db["statename"], db["addresses"]) == ("RUNNING", ["far"])
    assert door.get("applications/shop").json["statename"] == "RUNNING"
    series = (
        b'supvisors_address_state{address="far",state="SILENT"} 1.0',
        b'supvisors_processes{application="shop",state="RUNNING"} 1.0',
    )
    wait_for(lambda: all(each in door.get("/metrics").body for each in series), hosts.logs)


def test_without_a_director_a_member_shows_the_last_known_state_and_why(
    site: tuple[Cluster, Caller],
) -> None:
    hosts, door = site
    far = hosts.sites["far"]
    pid = hosts.sites["far"].info("shop:db")["pid"]
    hosts.wait_true()
    began = now()
    for name in DIRECTORS:
        hosts.sites[name].rpc().supervisor.stopProcess("supvisors")
    wait_for(lambda: through(hosts, "far") == "", hosts.logs, every_s=EVERY_S)
    assert hosts.status("far")["warnings"][0].startswith(
        "this host cannot reach any director (d1, d2, d3), so the status is current only for far"
    )
    with pytest.raises(Fault, match="desk cannot reach any director"):
        hosts.sites["desk"].rpc().supvisors.stop_application("shop", True)

    check_last_known(hosts, door, began)
    saved = hosts.directory / "desk/state/last_known.json"
    wait_for(lambda: saved.exists() and "far" in saved.read_text(), hosts.logs)
    restarted = now()
    hosts.signal_agent("desk", signal.SIGKILL)
    check_last_known(hosts, door, restarted)
    heard = len(hosts.heard["far"].bodies("event", name="ntp"))
    far.rpc().supervisor.stopProcess("ntp")
    hosts.heard["far"].wait("event", heard + 2, name="ntp")
    for name in DIRECTORS:
        hosts.sites[name].rpc().supervisor.startProcess("supvisors", False)
    hosts.wait_operation()
    hosts.wait_true()
    hosts.heard["desk"].wait("event", name="ntp", address="far", state=0)  # late, and not lost
    assert far.info("shop:db")["pid"] == pid
    bodies = [b for h in ("process", "application") for _, b in told(hosts, "desk", h, began)]
    assert {b["statename"] for b in bodies if b["application_name"] == "shop"} == {"RUNNING"}
    wait_for(lambda: "far" not in saved.read_text(), hosts.logs)
    hosts.sites["desk"].rpc().supvisors.stop_application("shop", True)  # the new master is obeyed
    wait_copies(hosts, "shop:db", [])
