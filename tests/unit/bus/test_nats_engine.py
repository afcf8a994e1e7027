"""The NATS engine against real servers: the connection, the lease and misconfigured servers."""

from __future__ import annotations

import json
import signal
import socket
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import closing, suppress
from functools import partial
from pathlib import Path

import msgspec
import pytest

from supvisors.bus.codec import RESPONSE_BYTES_MAX, RelayReply
from supvisors.bus.nats import jetstream
from supvisors.bus.nats.server_errors import WARNINGS_MAX, NatsWarnings
from supvisors.bus.nats.subjects import api, name_of, token_of
from supvisors.bus.nats.transport import PART
from supvisors.cli.demo.servers import NatsServers, ServerEndpoint
from supvisors.core.protocol.inputs import HeartbeatReceived, NatsLink
from supvisors.core.protocol.messages import LeaseValue
from supvisors.domain.notice import Notice
from tests.support.bus.drivers import CODEC
from tests.support.bus.nats_hosts import NatsHost, NatsHosts
from tests.support.bus.raw_user import RawUser
from tests.support.journal.harness import RecordingLog
from tests.support.live.nats_setup import servers
from tests.support.ports import free_port
from tests.support.runner.requirements import OLD_NATS_SERVER

pytestmark = pytest.mark.slow  # most tests wait for servers


@pytest.fixture
def nats_servers(tmp_path: Path) -> Iterator[NatsServers]:
    """Give one server that does not run yet."""
    with servers(tmp_path, 1, started=False) as made:
        yield made


def wait_for_heartbeat(hosts: NatsHosts, receiver: NatsHost, sender: NatsHost) -> None:
    heartbeats = partial(receiver.of, HeartbeatReceived, sender.name)
    count = len(heartbeats())
    hosts.until(lambda: len(heartbeats()) > count, sender.tick)


# --- the link --------------------------------------------------------------------------------


def test_hosts_start_without_a_server_and_reconnect_after_each_outage(
    hosts: NatsHosts, nats_servers: NatsServers
) -> None:
    alpha, member = (hosts.start(name, nats_servers.urls) for name in ("alpha", "m"))
    hosts.wait_for_warning(
        alpha, "refused. Hint: start the server", "this host keeps running on its own"
    )
    assert hosts.lease(alpha).outcome == "failed"
    member.tick(leads=True)
    for count in (1, 2):
        nats_servers.start()
        wait_for_heartbeat(hosts, alpha, member)
        wait_for_heartbeat(hosts, member, alpha)
        assert alpha.shown("no NATS server") == []
        nats_servers.kill()
        hosts.until(lambda: not alpha.engine.server and not member.engine.server)
        assert [link.is_up for link in alpha.links] == [True, False] * count
    assert alpha.links[0] == NatsLink(True, nats_servers.urls[0])
    assert not any(tick.heartbeat.leads for tick in alpha.of(HeartbeatReceived, "m")), "old news"


def test_frozen_server_is_detected_before_the_peer_timeout_expires(
    hosts: NatsHosts, nats_servers: NatsServers
) -> None:
    nats_servers.start()
    alpha = hosts.up("alpha", nats_servers.urls, inactivity_s=5)
    nats_servers.processes[0].send_signal(signal.SIGSTOP)
    for _ in range(20):  # more than the sockets hold
        alpha.request("beta", b'"%b"' % (b"x" * 1_000_000), print)
    timed_out: list[bool] = []
    hosts.loop.call_later(5, timed_out.append, True)
    hosts.until(lambda: not alpha.engine.server)
    assert (alpha.links[-1], timed_out) == (NatsLink(False, "the server stopped responding"), [])
    nats_servers.processes[0].send_signal(signal.SIGCONT)
    hosts.until(lambda: alpha.engine.server)


def test_reports_a_server_name_that_does_not_resolve(hosts: NatsHosts) -> None:
    # The C library rejects a leading hyphen without a DNS query.
    hosts.wait_for_warning(hosts.start("alpha", ["nats://-nats.invalid:4222"]), "does not resolve")


@pytest.mark.parametrize(
    ("greeting", "cause"),
    [
        (b"SSH-2.0-OpenSSH\r\n", "is not a NATS server"),
        (b"INFO []\r\n", "is not a NATS server"),
        (b"", "timed out waiting for the NATS server"),
    ],
    ids=["ssh", "nonsense", "mute"],
)
def test_reports_a_port_that_is_not_a_nats_server(
    greeting: bytes, cause: str, hosts: NatsHosts
) -> None:
    def greet() -> None:
        with suppress(OSError), listener.accept()[0] as accepted:
            accepted.sendall(greeting)
            accepted.recv(1)

    with socket.create_server(("127.0.0.1", port := free_port())) as listener:
        threading.Thread(target=greet, daemon=True).start()
        hosts.wait_for_warning(hosts.start("m", [f"nats://127.0.0.1:{port}"]), cause, "port")


def test_reports_a_connection_to_the_route_port_of_a_server(
    hosts: NatsHosts, tmp_path: Path
) -> None:
    with servers(tmp_path, 2, started=False) as nats_servers:
        nats_servers.start(0)
        url = f"nats://127.0.0.1:{nats_servers.places[0].route_port}"
        hosts.wait_for_warning(
            hosts.start("m", [url]),
            "the port for connections between NATS servers",
            "use the client port",
        )


def test_second_agent_with_the_same_name_waits_until_the_first_exits(
    hosts: NatsHosts, nats_url: str
) -> None:
    alpha = hosts.up("alpha", [nats_url])
    first = hosts.up("m", [nats_url])
    later = hosts.start("m", [nats_url], "b2")
    here = socket.gethostname()
    hosts.until(lambda: later.shown("already uses the name"), later.tick)
    hosts.wait_for_warning(
        later,
        f"an agent on {here} already uses the name m",
        f"agent on {here} has been disconnected",
    )
    hosts.wait_for_warning(
        first, f"an agent on {here} also tried to use the name m", "a different identifier"
    )
    later.tick()
    wait_for_heartbeat(hosts, alpha, first)
    assert {tick.incarnation for tick in alpha.of(HeartbeatReceived, "m")} == {"b1"}
    assert (later.links, len(first.links)) == ([], 1)
    first.close()
    hosts.until(lambda: later.engine.server)
    hosts.until(lambda: alpha.of(HeartbeatReceived, "m")[-1].incarnation == "b2", later.tick)
    assert later.shown("already uses the name") == []


# --- lengths, names, floods ------------------------------------------------------------------


def test_responses_may_exceed_max_payload_but_requests_may_not(
    hosts: NatsHosts, nats_servers: NatsServers
) -> None:
    nats_servers.configure("max_payload: 4096")
    nats_servers.start()
    alpha = hosts.up("alpha", nats_servers.urls)
    beta = hosts.up("beta", nats_servers.urls)
    assert alpha.bus.bytes_max == 4096
    answers: list[bytes] = []
    alpha.request("beta", b'"%b"' % (b"x" * 4096), print)
    hosts.wait_for_warning(
        alpha, "exceeds the NATS server's max_payload of 4096", "raise max_payload"
    )
    assert alpha.bus.counts == {("alpha", "larger than the NATS server's max_payload"): 1}
    alpha.request("beta", b"0", answers.append)
    hosts.until(lambda: beta.requests)
    long = json.dumps(list(range(50_000))).encode()
    beta.run(partial(beta.requests[0][2], long))
    hosts.until(lambda: answers == [long])
    assert len(alpha.links) == len(beta.links) == 1


def test_invalid_parts_of_a_response_are_dropped(hosts: NatsHosts, nats_url: str) -> None:
    alpha = hosts.up("alpha", [nats_url])
    beta = hosts.puppet("beta", nats_url)

    def send(place: str, part: bytes) -> None:
        headers = f"NATS/1.0\r\n{PART}: {place}\r\n\r\n".encode()
        beta.user.publish(hosts.subjects.response("alpha", "beta"), part, headers=headers)

    answers: list[bytes] = []
    alpha.request("beta", b"0", answers.append)
    whole = CODEC.encode(RelayReply(1, msgspec.Raw(b"7")))
    half = b"x" * (RESPONSE_BYTES_MAX // 2 + 1)
    for place, part in [("5 9", b"x"), ("", b""), ("0 0", half), (f"{len(half)} 0", half)]:
        send(place, part)
    send(f"0 {len(whole)}", whole[:9])
    send(f"9 {len(whole)}", whole[9:])
    hosts.until(lambda: answers == [b"7"])
    assert alpha.bus.counts == {("beta", "late response"): 3}


@pytest.mark.parametrize("name", ["a.b", "*", ">", "a b", "a\tb", "%2E", "é", "::1", "$SYS"])
def test_any_host_name_is_encoded_as_one_subject_token(name: str) -> None:
    assert not set(token_of(name)) & set(".*> \t$")
    assert name_of(token_of(name)) == name


def test_director_accepts_a_dotted_host_name_and_drops_invalid_names(
    hosts: NatsHosts, nats_url: str
) -> None:
    alpha = hosts.up("alpha", [nats_url])
    tokens = [token_of(name) for name in ("*", ">", "a b", "x" * 300)] + ["*", "%41", "%", "\xff"]
    for token in tokens:
        hosts.puppet("omega", nats_url).user.publish(hosts.subjects.broadcast(token, "beat"), b"{}")
    hosts.until(lambda: sum(alpha.bus.counts.values()) == len(tokens))
    assert {peer for peer, _ in alpha.bus.counts} == {""}
    dotted = hosts.up("web.example.org", [nats_url])
    wait_for_heartbeat(hosts, alpha, dotted)
    dotted.request("alpha", b"0", print)
    hosts.until(lambda: [asked[0] for asked in alpha.requests] == [dotted.name])


def test_oversized_and_invalid_messages_are_dropped_and_counted(
    hosts: NatsHosts, nats_url: str
) -> None:
    alpha = hosts.up("alpha", [nats_url])
    beta = hosts.puppet("beta", nats_url)
    subjects = hosts.subjects
    for subject in (subjects.request("alpha", "beta"), subjects.broadcast("beta", "rec")):
        beta.user.publish(subject, b"x" * 10_000_000)
    for _ in range(10_000):
        beta.broadcast(b"x")
    beta.tick()
    hosts.until(lambda: alpha.of(HeartbeatReceived))
    assert alpha.bus.counts == {
        ("beta", "message too long"): 2,
        ("beta", "invalid message format"): 10_000,
    }
    assert len(alpha.logged("dropped")) == 1 + 5
    assert len(alpha.links) == 1


# --- the lease -------------------------------------------------------------------------------


def test_exactly_one_of_concurrent_lease_writes_succeeds(hosts: NatsHosts, tmp_path: Path) -> None:
    hosts.directors = [f"d{index}" for index in range(8)]
    with servers(tmp_path) as nats_servers:
        for url in nats_servers.urls:
            RawUser(url).close()
        writers = [hosts.start(name, nats_servers.urls) for name in hosts.directors]
        for writer in writers:
            hosts.read(writer)
        assert writers[0].engine.shared_warnings() == []
        revision = 0
        rounds = 0
        while rounds < 200:
            outcomes, winners = race(hosts, writers, revision, rounds)
            assert outcomes["done"] <= 1
            now = hosts.read(writers[rounds % 8])
            if not outcomes["failed"]:  # otherwise a response was lost under load
                assert outcomes == {"done": 1, "refused": 7}
                assert now.value == LeaseValue(winners[0], "b1", rounds)
                assert now.revision > revision
                rounds += 1
            revision = now.revision


def race(
    hosts: NatsHosts, writers: list[NatsHost], revision: int, token: int
) -> tuple[Counter[str], list[str]]:
    """Let all write at one revision; return the outcomes, and who has won."""
    begun: dict[NatsHost, int] = {}
    hosts.run(lambda: begun.update({writer: writer.begin(revision, token) for writer in writers}))
    hosts.until(lambda: all(writer.result(number) for writer, number in begun.items()))
    outcomes = {w.name: result.outcome for w in writers if (result := w.result(begun[w]))}
    return Counter(outcomes.values()), [name for name in outcomes if outcomes[name] == "done"]


def test_lease_write_started_just_before_close_is_stored(hosts: NatsHosts, nats_url: str) -> None:
    alpha = hosts.up("alpha", [nats_url])
    beta = hosts.up("beta", [nats_url])
    hosts.read(alpha)
    revision = hosts.lease(alpha, 0).revision

    def resign() -> None:
        alpha.begin(revision, token=7)
        alpha.engine.close()

    hosts.run(resign)
    hosts.end(alpha, lambda: True)
    hosts.until(lambda: hosts.read(beta).value == LeaseValue("alpha", "b1", 7))


def test_warns_about_missing_replicas_with_one_server(hosts: NatsHosts, nats_url: str) -> None:
    alpha = hosts.up("alpha", [nats_url])
    hosts.wait_for_warning(alpha, "the master lease has 1 of 3 replicas", "run three NATS servers")
    hosts.wait_for_warning(alpha, "_ev has 1 of 3 replicas", "_ev --replicas 3")
    assert hosts.lease(alpha, 0).outcome == "done"
    assert alpha.shown("without a credential")
    assert alpha.shown("not encrypted")


def test_warns_about_missing_replicas_with_two_servers(hosts: NatsHosts, tmp_path: Path) -> None:
    with servers(tmp_path, 2) as nats_servers:
        alpha = hosts.up("alpha", nats_servers.urls)
        hosts.wait_for_warning(
            alpha, "the master lease has 2 of 3 replicas", "run three NATS servers"
        )


@pytest.mark.slow
@pytest.mark.parametrize("is_leader", [True, False])
def test_warns_about_a_failed_server_until_it_returns(
    hosts: NatsHosts, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_leader: bool
) -> None:
    monkeypatch.setattr(jetstream, "CHECK_PERIOD_S", 0.1)
    monkeypatch.setattr(jetstream, "CHECK_STALE_S", 0.1)
    monkeypatch.setattr(jetstream, "STALE_S", 1.0)
    with servers(tmp_path, 3) as nats_servers:
        alpha = hosts.up("alpha", nats_servers.urls)
        hosts.read(alpha)
        logs = [(nats_servers.directory / f"n{index}.log").read_text() for index in range(3)]
        index = ["stream leader for '$G > KV_" in log for log in logs].index(is_leader)
        nats_servers.kill(index)
        stale = "no current copy"
        hosts.until(lambda: alpha.shown(f"n{index} has {stale} of the master lease"))
        nats_servers.start(index)
        hosts.until(lambda: not alpha.shown(stale))
        assert alpha.logged(stale)


def test_new_warning_is_shown_after_a_full_warning_list_shrinks() -> None:
    warnings = NatsWarnings(RecordingLog())
    for number in range(WARNINGS_MAX + 1):
        warnings.set(Notice(str(number), f"trouble {number}"))
    assert warnings.current()[-1].code == "nats_more"
    warnings.clear("0")
    warnings.set(Notice("last", "the last one"))
    assert warnings.current()[-1].code == "last"


def test_in_memory_bucket_disables_the_lease_until_it_is_deleted(
    hosts: NatsHosts, nats_url: str
) -> None:
    stream = hosts.subjects.lease_stream
    operator = hosts.puppet("omega", nats_url).user
    config = {"name": stream, "subjects": [hosts.subjects.key(">")], "storage": "memory"}
    operator.request(api("CREATE", stream), config)
    alpha = hosts.up("alpha", [nats_url])
    hosts.wait_for_warning(alpha, "is stored in memory", "no master. Hint: delete the bucket")
    assert hosts.lease(alpha, 0).outcome == "failed"
    operator.request(api("DELETE", stream), None)
    assert hosts.read(alpha).value is None
    assert alpha.shown("is stored in memory") == []


def test_bucket_that_accepts_any_key_is_used_with_a_warning(
    hosts: NatsHosts, nats_url: str
) -> None:
    stream = hosts.subjects.lease_stream
    with closing(RawUser(nats_url)) as operator:
        config = {"name": stream, "subjects": [hosts.subjects.key(">")]}
        operator.request(api("CREATE", stream), config)
    alpha = hosts.up("alpha", [nats_url])
    hosts.wait_for_warning(
        alpha, "cannot become master could corrupt the master lease", "delete the bucket"
    )
    assert hosts.lease(alpha, 0).outcome == "done"


def test_deleted_bucket_is_recreated_and_reported(hosts: NatsHosts, nats_url: str) -> None:
    alpha = hosts.up("alpha", [nats_url])
    beta = hosts.up("beta", [nats_url])
    for host in (alpha, beta):
        hosts.read(host)
    revision = hosts.lease(alpha, 0).revision
    hosts.puppet("omega", nats_url).user.request(api("DELETE", hosts.subjects.lease_stream), None)
    assert hosts.read(beta).value is None
    assert hosts.lease(alpha, revision).outcome != "done"
    assert hosts.lease(beta, 0).outcome == "done"
    hosts.until(lambda: hosts.read(alpha).value == LeaseValue("beta", "b1", 1))
    for host in (alpha, beta):
        hosts.wait_for_warning(host, "deleted or recreated", "the master steps down")


def test_server_without_jetstream_is_reported_and_still_carries_heartbeats(
    hosts: NatsHosts, nats_servers: NatsServers, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(jetstream, "PATIENCE_S", 0.0)
    nats_servers.configure("", has_jetstream=False)
    nats_servers.start()
    alpha = hosts.up("alpha", nats_servers.urls)
    member = hosts.up("m", nats_servers.urls)
    hosts.wait_for_warning(
        alpha, "the NATS servers cannot store the master lease", "jetstream { store_dir: DIR }"
    )
    assert hosts.lease(alpha).outcome == "failed"
    wait_for_heartbeat(hosts, alpha, member)


@pytest.mark.needs("old-nats-server")
def test_outdated_server_carries_heartbeats_but_no_lease(hosts: NatsHosts, tmp_path: Path) -> None:
    nats_servers = NatsServers(
        tmp_path, [ServerEndpoint(free_port(), free_port())], str(OLD_NATS_SERVER)
    )
    nats_servers.start()
    try:
        alpha = hosts.up("alpha", nats_servers.urls)
        member = hosts.up("m", nats_servers.urls)
        hosts.wait_for_warning(
            alpha, "the server runs NATS 2.", "no master. Hint: upgrade that server to 2.11"
        )
        assert hosts.lease(alpha, 0).outcome == "failed"
        wait_for_heartbeat(hosts, alpha, member)
    finally:
        nats_servers.kill()
