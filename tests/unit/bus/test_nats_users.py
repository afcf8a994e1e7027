"""The operator, reader and system users, against a real NATS server."""

from __future__ import annotations

import asyncio
import json
import re
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import nats
import pytest

from supvisors.bus.nats.server_conf import READER_API_PREFIX, Role
from supvisors.bus.nats.subjects import api
from supvisors.cli.demo.servers import NatsServers
from supvisors.core.protocol.inputs import TableStreamRead
from supvisors.core.protocol.messages import Version
from supvisors.core.protocol.outputs import ReadTableStream
from tests.support.bus.nats_hosts import DIRECTORS, NatsHost, NatsHosts
from tests.support.bus.raw_user import RawUser
from tests.support.live.harness import TIMEOUT_S
from tests.support.live.nats_admin import connect, request
from tests.support.live.nats_setup import servers

pytestmark = pytest.mark.slow  # each test has a server


@pytest.fixture
def nats_servers(tmp_path: Path, hosts: NatsHosts) -> Iterator[NatsServers]:
    with servers(tmp_path, 1, started=False) as made:
        made.configure(made.users(hosts.subjects.cluster_name, (*DIRECTORS, "m"), DIRECTORS))
        made.start()
        yield made


def director(hosts: NatsHosts, nats_servers: NatsServers) -> NatsHost:
    return hosts.up("alpha", nats_servers.urls, credentials=str(nats_servers.seed_of("alpha")))


def store_event(hosts: NatsHosts, nats_servers: NatsServers, number: int) -> None:
    subject = hosts.subjects.event("m", "b1")
    inbox = f"{hosts.subjects.inbox('m')}.x"
    with closing(RawUser(nats_servers.urls[0], nats_servers.seed_of("m"))) as member:
        hosts.until(lambda: b"seq" in member.request(subject, number, inbox))


def add_consumer(hosts: NatsHosts, nats_servers: NatsServers) -> None:
    stream = hosts.subjects.event_stream
    body = {"stream_name": stream, "config": {"durable_name": "audit", "ack_policy": "explicit"}}
    subject = f"$JS.API.CONSUMER.CREATE.{stream}.audit"
    hosts.until(lambda: "config" in request(nats_servers, Role.OPERATOR, subject, body))


def test_a_reader_can_subscribe_get_and_consume_events(
    hosts: NatsHosts, nats_servers: NatsServers
) -> None:
    subjects = hosts.subjects
    director(hosts, nats_servers)
    with closing(connect(nats_servers, Role.READER)) as reader:
        reader.subscribe(subjects.all_events)
        for number in (1, 2):
            store_event(hosts, nats_servers, number)
        hosts.until(lambda: (subjects.event("m", "b1"), b"2") in reader.received, reader.pump)
    add_consumer(hosts, nats_servers)

    async def read() -> None:
        client = await nats.connect(
            nats_servers.urls, nkeys_seed=str(nats_servers.seed_of(Role.READER))
        )
        async with client, asyncio.timeout(TIMEOUT_S):
            stream = client.jetstream(prefix=READER_API_PREFIX)
            assert (await stream.get_msg(subjects.event_stream, 1)).data == b"1"
            count = (await stream.stream_info(subjects.event_stream)).state.messages
            consumer = await stream.pull_subscribe_bind("audit", subjects.event_stream)
            messages = await consumer.fetch(count, TIMEOUT_S)
            assert {message.data for message in messages} == {b"1", b"2"}
            for message in messages:
                await message.ack_sync(TIMEOUT_S)
            assert (await consumer.consumer_info()).num_ack_pending == 0

    asyncio.run(read())


def test_a_reader_is_denied_everything_else(hosts: NatsHosts, nats_servers: NatsServers) -> None:
    subjects = hosts.subjects
    private = subjects.lease_stream, subjects.table_stream
    changes = "STREAM.UPDATE", "STREAM.DELETE", "STREAM.PURGE", "STREAM.MSG.DELETE"
    calls = [
        *(f"{call}.{subjects.event_stream}" for call in (*changes, "CONSUMER.CREATE")),
        *(f"CONSUMER.{call}.{subjects.event_stream}.audit" for call in ("CREATE", "DELETE")),
        *(f"STREAM.{call}.{stream}" for call in ("INFO", "MSG.GET") for stream in private),
        "STREAM.LIST",
        "SERVER.REMOVE",
    ]
    publications = [
        *(f"{prefix}.{call}" for prefix in ("$JS.API", READER_API_PREFIX) for call in calls),
        subjects.event("m", "b1"),
        subjects.broadcast("m", "beat"),
        subjects.key("master"),
        "$SYS.REQ.SERVER.PING",
    ]
    subscriptions = [
        ">",
        subjects.broadcast("*", "*"),
        subjects.key(">"),
        subjects.table("*"),
        "$JS.>",
    ]
    with closing(connect(nats_servers, Role.READER)) as reader:
        for subject in publications:
            reader.publish(subject, b"{}")
        reader.subscribe(*subscriptions)
    assert [error.split('"')[1] for error in reader.errors] == publications + subscriptions


def test_a_reader_cannot_direct_responses_to_hosts_or_into_the_stream(
    hosts: NatsHosts, nats_servers: NatsServers
) -> None:
    subjects = hosts.subjects
    stream = subjects.event_stream
    director(hosts, nats_servers)
    store_event(hosts, nats_servers, 1)
    add_consumer(hosts, nats_servers)
    before = request(nats_servers, Role.OPERATOR, api("INFO", stream))["state"]["messages"]
    with (
        closing(RawUser(nats_servers.urls[0], nats_servers.seed_of("beta"))) as beta,
        closing(connect(nats_servers, Role.READER)) as reader,
    ):
        beta.subscribe(subjects.broadcast("*", "*"))
        get = f"{READER_API_PREFIX}.STREAM.MSG.GET.{stream}"
        for reply in (subjects.broadcast("m", "beat"), subjects.event("m", "b1")):
            reader.publish(get, b'{"seq": 1}', reply)
            reader.publish(f"{READER_API_PREFIX}.CONSUMER.MSG.NEXT.{stream}.audit", b"1", reply)
        hosts.until(lambda: b"message" in reader.request(get, {"seq": 1}, "_INBOX.x"))
        assert (
            request(nats_servers, Role.OPERATOR, api("INFO", stream))["state"]["messages"] == before
        )
        beta.settle()
    assert beta.received == []


@pytest.mark.parametrize(
    ("kind", "storage", "warning"),
    [
        ("lease", "memory", "is stored in memory"),
        ("lease", "file", "accepts any key name"),
        ("events", "memory", "is stored in memory"),
        ("table", "memory", "is not stored on the disks"),
    ],
)
def test_operator_may_delete_the_misconfigured_stream_or_bucket_named_in_a_warning(
    hosts: NatsHosts, nats_servers: NatsServers, kind: str, storage: str, warning: str
) -> None:
    subjects = hosts.subjects
    stream, subject = {
        "lease": (subjects.lease_stream, subjects.key(">")),
        "events": (subjects.event_stream, subjects.event("*", "*")),
        "table": (subjects.table_stream, subjects.table("x")),
    }[kind]
    config = {"name": stream, "subjects": [subject], "storage": storage}
    hosts.until(
        lambda: "config" in request(nats_servers, Role.OPERATOR, api("CREATE", stream), config)
    )
    alpha = director(hosts, nats_servers)

    def read_table() -> None:
        alpha.nats_facts.clear()
        hosts.run(lambda: alpha.engine.table_stream(ReadTableStream(1, Version(0, 0))))
        hosts.until(lambda: any(isinstance(fact, TableStreamRead) for fact in alpha.nats_facts))

    hosts.until(lambda: alpha.shown(warning), read_table)
    command = re.search(
        r"'nats (kv del|stream rm) (\S+)' as the NATS operator", str(alpha.shown(warning)[0])
    )
    assert command is not None
    named = f"KV_{command[2]}" if command[1] == "kv del" else command[2]
    request(nats_servers, Role.OPERATOR, api("DELETE", named))
    hosts.read(alpha)  # a director that finds no lease checks the streams at once
    hosts.until(lambda: not alpha.shown(warning), read_table)


def test_the_operator_can_change_the_limits_of_the_event_stream(
    hosts: NatsHosts, nats_servers: NatsServers
) -> None:
    stream = hosts.subjects.event_stream
    director(hosts, nats_servers)
    store_event(hosts, nats_servers, 1)
    config = request(nats_servers, Role.OPERATOR, api("INFO", stream))["config"]
    changed = request(
        nats_servers, Role.OPERATOR, api("UPDATE", stream), {**config, "max_bytes": 2**20}
    )
    assert changed["config"]["max_bytes"] == 2**20


def test_the_operator_can_neither_act_as_a_host_nor_listen_to_one(
    hosts: NatsHosts, nats_servers: NatsServers
) -> None:
    subjects = hosts.subjects
    with closing(connect(nats_servers, Role.OPERATOR)) as operator:
        operator.publish(subjects.request("m", "alpha"), b"")
        operator.subscribe(subjects.broadcast("*", "*"))
    assert len(operator.errors) == 2


def test_a_reload_adds_the_system_user_without_disconnecting_hosts(
    hosts: NatsHosts, tmp_path: Path
) -> None:
    with servers(tmp_path, 1, started=False) as nats_servers:
        users = nats_servers.users(hosts.subjects.cluster_name, DIRECTORS, DIRECTORS)
        nats_servers.configure(re.sub(rf" *# (?:{'|'.join(Role)}) .*\n.*\n", "", users))
        nats_servers.start()
        alpha = director(hosts, nats_servers)
        with closing(connect(nats_servers, Role.SYSTEM)) as unknown:
            assert unknown.errors == ["-ERR 'Authorization Violation'"]
        nats_servers.configure(users)
        nats_servers.reload()
        hosts.until(
            lambda: (
                '"alpha"'
                in json.dumps(request(nats_servers, Role.SYSTEM, "$SYS.REQ.SERVER.PING.CONNZ"))
            )
        )
        assert hosts.read(alpha).outcome == "done"
        assert len(alpha.links) == 1
