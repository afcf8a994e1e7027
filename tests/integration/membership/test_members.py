"""A member shows the whole cluster through a director, in a star and in NATS mode.

The checks use clients, the journals of all hosts and the supervisords' logs.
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
from supvisors.web.feed.messages import parse_id
from tests.support.cli.harness import run
from tests.support.client.followers import Follower, Followers
from tests.support.client.languages import commands_of_all
from tests.support.live.cluster import EVERY_S, LONG, LiveCluster, now, pause
from tests.support.live.harness import wait_for
from tests.support.live.managed import managed, programs, received_bodies, wait_copies
from tests.support.live.nats_setup import nats_options, servers, wait_lease
from tests.support.messages import assert_mentions
from tests.support.ports import free_port
from tests.support.soak.processes import Id, Reader
from tests.support.web.harness import Caller, until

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
    scope="module", params=["star", pytest.param("nats", marks=pytest.mark.long("live-long"))]
)
def shared_cluster(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[tuple[LiveCluster, Caller]]:
    """Three directors, the console `desk` with an HTTP server, and the member `far`."""
    directory = tmp_path_factory.mktemp("members")
    names = ", ".join(DIRECTORS)
    with servers(directory, 1, started=request.param == "nats") as nats_servers:
        lines = (
            nats_options(nats_servers, names)
            if nats_servers.processes
            else f"cluster = star\ndirectors = {names}"
        )
        written = programs({"shop": ("db",)}) + FLIPS
        options = f"{lines}\nconsoles = desk"
        everybody = (*DIRECTORS, "desk", "far")
        with managed(directory, RULES, options, written, names=everybody) as hosts:
            port = free_port()
            hosts.write(
                "desk", everybody, f"{hosts.options}\nhttp_port = {port}\nhttp_anonymous = watch"
            )
            token, record = new_token("ann", Role.OPERATE, 0)
            TokenStore(str(directory / "desk/state")).add(record)
            hosts.start()
            wait_copies(hosts, "shop:db", ["far"])
            if nats_servers.processes:
                wait_lease(hosts, "far")
            yield hosts, Caller(port, token)


@pytest.fixture
def running(shared_cluster: tuple[LiveCluster, Caller]) -> tuple[LiveCluster, Caller]:
    """The shared cluster with shop:db running, even if a failed test has left it stopped."""
    hosts, _ = shared_cluster
    if hosts.by_name["far"].states()["shop:db"] != "RUNNING":
        director = hosts.by_name["d1"].rpc().supvisors
        director.enable("shop:db")
        director.restart_application(0, "shop", True)
        wait_copies(hosts, "shop:db", ["far"])
    return shared_cluster


def through(hosts: LiveCluster, member: str) -> str:
    return str(hosts.status(member)["cluster"]["through"])


def own_events(hosts: LiveCluster) -> set[Id]:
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
    return Followers(Follower(name, argv, port, directory) for name, argv in commands.items())


@pytest.mark.also_in("live-long")
def test_status_and_clients_of_a_member_show_the_whole_cluster(
    running: tuple[LiveCluster, Caller],
) -> None:
    hosts, http = running
    shown = hosts.wait_consistent()  # every host's client and status, against all supervisords
    assert set(shown["addresses"]) == set(hosts.names)
    argv = [sys.executable, "-m", "supvisors.cli", "status", "-c", str(hosts.by_name["far"].conf)]
    line = subprocess.check_output(argv, text=True, timeout=60).splitlines()[1]
    nats_servers = r"; server nats://127\.0\.0\.1:\d+; "
    nats_servers += r"master lease held by d\d, token \d+, renewed \d+\.\d s ago"
    role = r"this host is a member in (star|NATS) mode"
    assert re.fullmatch(rf"{role}; status from d\d({nats_servers})?; directors d1, d2, d3", line)
    assert ("NATS mode" in line) == ("lease held" in line)
    http.wait_ready()
    with http.stream() as messages:
        first = json.dumps(next(each for each in messages if "far" in str(each)))
    assert all(name in first for name in hosts.names)
    summary = http.get("summary").json
    assert (summary["address"], summary["master"]) == ("desk", shown["master"])

    def health() -> set[tuple[str, str]]:
        bodies = [http.get("summary").json, *map(hosts.status, hosts.names)]
        return {(each["cluster_health"], each["application_health"]["shop"]) for each in bodies}

    wait_for(lambda: health() == {("Healthy", "Healthy")}, hosts.logs)
    wait_for(lambda: http.metric("cluster_health", status="Healthy"), hosts.logs)


def test_console_may_send_commands_but_a_plain_member_may_only_query(
    running: tuple[LiveCluster, Caller],
) -> None:
    hosts, http = running
    far = hosts.by_name["far"]
    with pytest.raises(Fault, match=r"far is not allowed.*'consoles'"):
        far.rpc().supvisors.stop_application("shop", True)
    assert far.rpc().supvisors.tail_process("shop:db", "", "stdout", 100) == ""  # its own
    assert http.post("applications/shop/stop").status == 200
    wait_copies(hosts, "shop:db", [])
    assert "(ann by http at desk)" in json.dumps(far.rpc().supvisors.why("shop:db"))
    hosts.by_name["desk"].rpc().supvisors.disable("shop:db")
    # The member needs its own copy, so that its supervisord rejects a start without any director.
    saved = hosts.directory / "far/state/instructions.json"

    def is_disabled() -> bool:
        (instructions,) = json.loads(saved.read_text())["instructions"]
        return any(each["is_disabled"] for each in instructions["programs"])

    wait_for(is_disabled, hosts.logs)
    hosts.status("far")  # this response follows the agent's instructions to its plugin
    with pytest.raises(Fault, match="shop:db is disabled"):
        far.rpc().supervisor.startProcess("shop:db")
    desk = hosts.by_name["desk"].rpc().supvisors
    desk.enable("shop:db")
    wait_for(lambda: not is_disabled(), hosts.logs)
    hosts.status("far")
    with pytest.raises(Fault, match="shop:db is stopped in the whole cluster"):
        far.rpc().supervisor.startProcess("shop:db")
    desk.start_application(0, "shop", True)
    wait_copies(hosts, "shop:db", ["far"])


@pytest.mark.also_in("live-long")
def test_supervisorctl_stop_on_a_member_applies_to_the_whole_cluster(
    running: tuple[LiveCluster, Caller],
) -> None:
    hosts, _ = running
    far = hosts.by_name["far"]

    def update() -> None:
        text = far.conf.read_text()
        group = "[group:shop]\n"
        other = f"{group}priority = 7\n"
        far.conf.write_text(text.replace(*((other, group) if other in text else (group, other))))
        assert "shop: updated process group" in far.ctl("update")

    def held() -> list[list[str]]:
        output = (hosts.status(name)["intents"] for name in DIRECTORS)
        return [[each["name"] for each in one if each["wanted"] == "stopped"] for one in output]

    update()  # a stop by an update is not a manual stop
    wait_copies(hosts, "shop:db", ["far"])
    far.ctl("stop", "shop:db")
    wait_for(lambda: held() == [["shop:db"]] * 3, hosts.logs)
    update()
    pause(3)  # the master would start it at its next tick
    assert (far.states()["shop:db"], held()) == ("STOPPED", [["shop:db"]] * 3)
    far.ctl("start", "shop:db")
    wait_for(lambda: held() == [[]] * 3, hosts.logs)
    wait_copies(hosts, "shop:db", ["far"])


def test_http_stream_of_a_member_has_live_events_and_resumes_from_the_journal(
    running: tuple[LiveCluster, Caller],
) -> None:
    hosts, http = running
    http.wait_ready()
    with http.stream("events?header=event&process=ntp&address=far") as messages:
        next(messages)
        hosts.by_name["far"].ctl("restart", "ntp")
        stop = until(messages, "event", state=0)[-1]
        until(messages, "event", state=20)
    journal_only = parse_id(stop["id"])._replace(stream="other")
    with http.stream(f"events?header=event&process=ntp&after={journal_only}") as messages:
        resumed = until(messages, "event", state=20)
    assert [each["data"]["body"]["state"] for each in resumed if each["event"] == "event"] == [
        10,
        20,
    ]


@pytest.mark.needs("java", "cpp")
@pytest.mark.saturates
def test_no_event_is_lost_when_the_director_of_a_member_is_killed(
    running: tuple[LiveCluster, Caller], tmp_path: Path
) -> None:
    hosts, _ = running
    reader = Reader("stream", hosts.by_name["desk"].event_port, tmp_path / "told")
    foreign = foreign_followers(hosts.by_name["desk"].event_port, tmp_path)
    reader.start()
    try:
        foreign.start()
        flips = hosts.by_name["far"].rpc().supervisor
        reported = reader.saved
        flips.startProcessGroup("flip", False)
        for _ in range(2):
            count = len(reported.ids) + 50
            director = through(hosts, "desk")
            reader.wait(lambda: len(reported.ids) >= count, "events arrive")  # noqa: B023
            hosts.signal_agent(director, signal.SIGKILL)
            count = len(reported.ids) + 400  # more than can have been on their way
            reader.wait(lambda: len(reported.ids) >= count, "it goes on")  # noqa: B023
        hosts.by_name["far"].stop_restarting_group("flip")
        hosts.wait_consistent()
        reader.wait(lambda: max(of_far(reported.ids)) == max(of_far(own_events(hosts))), "all came")
        numbers = of_far(reported.ids)
        foreign.wait(
            lambda: all(of_far(t.ids)[-1:] == numbers[-1:] for t in foreign.received()), "all"
        )
    finally:
        reader.kill()
        foreign.kill()
    assert numbers == list(range(numbers[0], numbers[-1] + 1))
    for each in foreign.received():
        assert (of_far(each.ids), each.missed) == (numbers, [])
    assert (reported.gaps, reported.other_gaps) == ([], 0)
    spawned = len(re.findall(r"spawned: '\d+' with pid", hosts.by_name["far"].log()))
    hosts.received["desk"].wait("event", spawned, group="flip", state=10)
    # A client of dialect 1 has each start too, once.
    assert len(hosts.received["desk"].bodies("event", group="flip", state=10)) == spawned


def test_history_shows_incidents_on_a_member_and_through_its_http_server(
    running: tuple[LiveCluster, Caller],
) -> None:
    hosts, caller = running
    assert run("restart", "shop", "-c", hosts.by_name["d1"].conf).returncode == 0

    incident = "an operator restarted shop"
    assert incident in run("history", "-c", hosts.by_name["far"].conf).stdout
    assert incident in caller.get("cluster/incidents").body.decode()


def test_history_replay_on_a_member_matches_the_journals_of_all_hosts(
    running: tuple[LiveCluster, Caller],
) -> None:
    hosts, _ = running
    hosts.wait_consistent()
    lacking: set[Id] = set()

    def is_equal() -> bool:
        reported = replayed(hosts.by_name["far"].event_port)
        assert all(isinstance(each, Event) for each in reported), reported
        ids = [tuple(each.id) for each in reported]
        assert len(ids) == len(set(ids))
        lacking.clear()
        begun = {address: number for address, _, number in reversed(ids)}
        assert max(begun.values()) < 10, begun  # a director may have met a host a moment late
        since = {each for each in own_events(hosts) if each[2] >= begun.get(each[0], 10)}
        lacking.update(since.symmetric_difference(ids))
        return not lacking

    wait_for(is_equal, lambda: str(sorted(lacking)), every_s=0.5)


def check_last_known(hosts: LiveCluster, http: Caller, since: float) -> None:
    """Check that every interface of desk shows shop:db as running on a silent host."""
    desk = hosts.by_name["desk"]
    hosts.wait_address("far", "SILENT", "desk", since=since)
    wait_for(lambda: http.get("addresses").status == 200, hosts.logs, every_s=EVERY_S)

    def states() -> dict[str, str]:
        return {each["address_name"]: each["statename"] for each in http.get("addresses").json}

    expected = {**dict.fromkeys(hosts.names, "SILENT"), "desk": "RUNNING"}
    wait_for(lambda: states() == expected, lambda: str(states()), every_s=EVERY_S)
    for db in (http.get("processes/shop:db").json[0], desk.rpc().supvisors.why("shop:db")):
        assert (db["statename"], db["addresses"]) == ("RUNNING", ["far"])
    assert http.get("applications/shop").json["statename"] == "RUNNING"
    series = (
        b'supvisors_cluster_health{status="Down"} 1.0',
        b'supvisors_application_health{application="shop",status="Degraded"} 1.0',
        b'supvisors_address_state{address="far",state="SILENT"} 1.0',
        b'supvisors_processes{application="shop",state="RUNNING"} 1.0',
    )
    wait_for(lambda: all(each in http.get("/metrics").body for each in series), hosts.logs)


def wait_stale(http: Caller) -> None:
    with http.stream() as messages:
        until(messages, "stale")


def test_without_a_director_a_member_shows_the_last_known_state_and_why(
    running: tuple[LiveCluster, Caller],
) -> None:
    hosts, http = running
    far = hosts.by_name["far"]
    pid = hosts.by_name["far"].info("shop:db")["pid"]
    hosts.wait_consistent()
    began = now()
    for name in DIRECTORS:
        hosts.by_name[name].rpc().supervisor.stopProcess("supvisors")
    wait_for(
        lambda: through(hosts, "far") == through(hosts, "desk") == "", hosts.logs, every_s=EVERY_S
    )
    assert_mentions(
        hosts.status("far")["warnings"][0], "cannot reach", "(d1, d2, d3)", "only for far"
    )
    with pytest.raises(Fault, match="desk cannot reach any director"):
        hosts.by_name["desk"].rpc().supvisors.stop_application("shop", True)

    check_last_known(hosts, http, began)
    wait_stale(http)
    saved = hosts.directory / "desk/state/last_known.json"
    wait_for(lambda: saved.exists() and "far" in saved.read_text(), hosts.logs)
    restarted = now()
    hosts.signal_agent("desk", signal.SIGKILL)
    check_last_known(hosts, http, restarted)
    received = len(hosts.received["far"].bodies("event", name="ntp"))
    far.rpc().supervisor.stopProcess("ntp")
    hosts.received["far"].wait("event", received + 2, name="ntp")
    for name in DIRECTORS:
        hosts.by_name[name].rpc().supervisor.startProcess("supvisors", False)
    hosts.wait_operation()
    hosts.wait_consistent()
    hosts.received["desk"].wait("event", name="ntp", address="far", state=0)  # late, and not lost
    assert far.info("shop:db")["pid"] == pid
    bodies = [
        b for h in ("process", "application") for _, b in received_bodies(hosts, "desk", h, began)
    ]
    assert {b["statename"] for b in bodies if b["application_name"] == "shop"} == {"RUNNING"}
    wait_for(lambda: "far" not in saved.read_text(), hosts.logs)
    hosts.by_name["desk"].rpc().supvisors.stop_application("shop", True)  # through the new master
    wait_copies(hosts, "shop:db", [])
