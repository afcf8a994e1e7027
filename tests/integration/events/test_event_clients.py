"""Synchronised clients of a real agent: agent kills, journal replay and remote access.

The reference is the agent's journal and the process states of supervisord.
"""

from __future__ import annotations

import functools
import json
import os
import signal
import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path

import pytest
import zmq

from supvisors.keys import KeyKind, KeyStore
from tests.support.cli.harness import check_one_line, run
from tests.support.live.event_programs import PROGRAMS, is_stopped, section
from tests.support.live.harness import LiveHost, free_port, wait_for
from tests.support.publisher.synchronised import Client


@pytest.fixture
def clients() -> Iterator[list[Client]]:
    clients: list[Client] = []
    yield clients
    for client in clients:
        client.close()


def agrees(host: LiveHost, client: Client) -> bool:
    mirror = {name: state.name for name, state in client.states().items()}
    truth = host.states()
    return mirror == {name: truth[name] for name in mirror} and len(mirror) >= len(truth) - 1


def have_last(host: LiveHost, client: Client) -> bool:
    """Return whether a client has received the last event in the journal."""
    with closing(sqlite3.connect(host.directory / "state" / "journal" / "events.db")) as db:
        ((last,),) = db.execute("SELECT max(number) FROM high").fetchall()
    return bool(client.events) and client.events[-1][2] == last


def has_more_than(client: Client, count: int) -> bool:
    return len(client.events) > count


def reading(client: Client, condition: Callable[[], object]) -> Callable[[], object]:
    def is_so() -> object:
        client.read()
        return condition()

    return is_so


def test_synchronised_clients_miss_no_event_when_the_agent_is_killed(
    host: LiveHost, clients: list[Client]
) -> None:
    """Three kills of the agent while programs come and go; then a client that was away."""
    host.write(PROGRAMS, section(host))
    host.start()
    client = Client(host.event_port)
    clients.append(client)
    wait_for(reading(client, lambda: client.has_joined), "a snapshot")
    host.ctl("start", "flip:*")
    for _ in range(3):
        wait_for(
            reading(client, functools.partial(has_more_than, client, len(client.events) + 40)),
            "events",
        )
        killed = wait_for(host.agent_pid, host.log)
        os.kill(killed, signal.SIGKILL)
        # events that were on their way may come before supervisord has seen that end
        wait_for(lambda: host.agent_pid() != killed, host.log)  # noqa: B023
    cursor = client.sync.cursor
    had = len(client.events)
    host.wait_ready()
    away = Client(host.event_port, cursor)
    clients.append(away)
    wait_for(lambda: is_stopped(host), "an end of all")
    for one in (client, away):
        wait_for(reading(one, functools.partial(agrees, host, one)), "it agrees with supervisord")
    wait_for(
        reading(client, reading(away, lambda: have_last(host, client) and have_last(host, away))),
        "both clients have the last event",
    )
    assert client.events[had:] == away.events
    assert client.gaps == away.gaps == []
    assert client.missed == away.missed == [], "supervisord numbers its events without gaps"
    numbers = [number for _, _, number in client.events]
    assert numbers == sorted(set(numbers)), "each once, in order"


def test_remote_client_receives_events_only_while_its_key_is_authorised(host: LiveHost) -> None:
    host.write(PROGRAMS, section(host, "event_host = 127.0.0.9"))
    store = KeyStore(str(host.directory / "state"))
    server = store.init()
    public, secret = zmq.curve_keypair()
    store.add("viewer", public.decode(), KeyKind.CLIENT)
    host.start()
    context: zmq.Context[zmq.Socket[bytes]] = zmq.Context()
    socket = context.socket(zmq.SUB)
    socket.curve_publickey = public
    socket.curve_secretkey = secret
    socket.curve_serverkey = server.encode()
    socket.subscribe(b"")
    socket.connect(f"tcp://127.0.0.9:{host.event_port}")
    try:
        wait_for(lambda: socket.poll(100), "an address status")
        store.remove("viewer", KeyKind.CLIENT)
        wait_for(
            lambda: "client keys reloaded clients=0 removed=1" in host.agent_log(),
            "the key is revoked",
        )
        while socket.poll(100):  # what was on its way
            socket.recv_multipart()
        host.ctl("start", "flip:*")
        assert not socket.poll(500)
        store.add("viewer", public.decode(), KeyKind.CLIENT)
        wait_for(lambda: socket.poll(100), "the client reconnects automatically")
    finally:
        socket.close()
        context.term()


def test_events_and_record_commands_connect_remotely_with_keys(
    host: LiveHost, tmp_path: Path
) -> None:
    """Use only the command line, with the output of the `keys` subcommands."""
    host.write(PROGRAMS, section(host, "event_host = 127.0.0.9"))
    conf = ("-c", str(host.conf))
    file = tmp_path / "viewer.key"
    recording = tmp_path / "day.jsonl"
    assert run("keys", "init", *conf).returncode == 0
    server_key = run("keys", "show", *conf).stdout.strip()
    public = run("keys", "client", "make", str(file)).stdout.strip()
    assert run("keys", "client", "add", "viewer", public, *conf).returncode == 0
    host.start()
    there = ("--connect", "127.0.0.9", "--port", str(host.event_port))
    keys = ("--server-key", server_key, "--key", str(file))
    one = ("--json", "--count", "1")
    done = run("events", "address", *there, *keys, *one)
    assert json.loads(done.stdout)["header"] == "address", done.stderr
    host.ctl("start", "flip:0")
    done = run("events", "--since", "1h", "--application", "flip", *there, *keys, *one)
    assert json.loads(done.stdout)["body"]["group"] == "flip", done.stderr
    done = run("debug", "record", str(recording), *there, *keys, "--count", "1")
    assert '"header":"address"' in recording.read_text(), done.stderr
    check_one_line(run("events", *there, "--key", str(file)), 1, "--key needs --server-key")
    check_one_line(
        run("events", *there, "--key", str(tmp_path / "none"), "--server-key", server_key),
        1,
        "No such file",
        "supvisors keys client make",
    )
    check_one_line(
        run(
            "debug",
            "record",
            str(tmp_path / "new"),
            *there,
            "--key",
            str(file),
            "--server-key",
            "short",
        ),
        1,
        "40 characters",
        "supvisors keys show",
    )


def test_events_command_explains_why_it_cannot_connect(host: LiveHost, tmp_path: Path) -> None:
    """Each cause has its own message and a non-zero exit status."""
    host.write(PROGRAMS, section(host, "event_host = 127.0.0.9"))
    server_key = KeyStore(str(host.directory / "state")).init()
    file = tmp_path / "viewer.key"
    public = run("keys", "client", "make", str(file)).stdout.strip()
    host.start()

    def why(*arguments: str) -> str:
        places = ("--connect", "127.0.0.9", "--port", str(host.event_port), "--key", str(file))
        done = run("events", *places, "--server-key", server_key, *arguments, "--seconds", "0.5")
        check_one_line(done, 1)
        return done.stderr

    assert "cannot resolve the host name 'nowhere.invalid'" in why("--connect", "nowhere.invalid")
    assert "nothing is listening on 127.0.0.9:" in why("--port", str(free_port()))
    assert "does not match --server-key" in why("--server-key", zmq.curve_keypair()[0].decode())
    assert f"supvisors keys client add NAME '{public}'" in why()
    assert f"supvisors keys client add NAME '{public}'" in why("--since", "1h")
    done = run("keys", "client", "add", "viewer", public, "-c", str(host.conf))
    assert done.returncode == 0, done.stderr
    there = ("--connect", "127.0.0.9", "--port", str(host.event_port))
    keys = ("--server-key", server_key, "--key", str(file))
    done = run("events", "address", *there, *keys, "--count", "1", "--json")
    assert json.loads(done.stdout)["header"] == "address", done.stderr


def test_event_host_without_keys_is_rejected_with_a_hint(host: LiveHost) -> None:
    host.write(PROGRAMS, section(host, "event_host = 127.0.0.9"))
    host.start(ready=False)
    wait_for(lambda: "supvisors keys init" in host.log(), "the hint")


def test_journal_is_stored_in_state_dir(host: LiveHost, tmp_path: Path) -> None:
    host.write(PROGRAMS, section(host))
    host.start()
    assert (host.directory / "state" / "journal" / "events.db").exists()
