"""The engine on NATS against real servers: its link, its lease, and what bad servers get."""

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

from supvisors.bus.codec import ANSWER_BYTES_MAX, RelayReply
from supvisors.bus.nats import jetstream
from supvisors.bus.nats.server_errors import WARNINGS_MAX, NatsWarnings
from supvisors.bus.nats.subjects import api, name_of, token_of
from supvisors.bus.nats.transport import PART
from supvisors.cli.demo.servers import NatsServers, ServerPlace
from supvisors.core.inputs import HeartbeatReceived, NatsLink
from supvisors.core.messages import LeaseValue
from tests.contract.drivers import CODEC
from tests.contract.hub_hosts import HubHost, HubHosts
from tests.contract.raw_user import RawUser
from tests.journal.harness import Heard
from tests.live.hub import servers
from tests.ports import free_port
from tests.runner.requirements import OLD_NATS_SERVER

pytestmark = pytest.mark.slow  # most tests wait for servers


@pytest.fixture
def hub(tmp_path: Path) -> Iterator[NatsServers]:
    """Give one server that does not run yet."""
    with servers(tmp_path, 1, started=False) as made:
        yield made


def hears(hosts: HubHosts, hearer: HubHost, speaker: HubHost) -> None:
    heartbeats = partial(hearer.of, HeartbeatReceived, speaker.name)
    count = len(heartbeats())
    hosts.until(lambda: len(heartbeats()) > count, speaker.tick)


# --- the link --------------------------------------------------------------------------------


def test_hosts_start_without_a_server_and_find_it_again_and_again(
    hosts: HubHosts, hub: NatsServers
) -> None:
    alpha, member = (hosts.start(name, hub.urls) for name in ("alpha", "m"))
    hosts.told(alpha, "refused. Hint: start the server", "this host keeps running on its own")
    assert hosts.lease(alpha).outcome == "failed"
    member.tick(leads=True)
    for count in (1, 2):
        hub.start()
        hears(hosts, alpha, member)
        hears(hosts, member, alpha)
        assert alpha.shown("no NATS server") == []
        hub.kill()
        hosts.until(lambda: not alpha.engine.server and not member.engine.server)
        assert [link.is_up for link in alpha.links] == [True, False] * count
    assert alpha.links[0] == NatsLink(True, hub.urls[0])
    assert not any(tick.heartbeat.leads for tick in alpha.of(HeartbeatReceived, "m")), "old news"


def test_a_frozen_server_is_given_up_before_any_peer_could_be_judged(
    hosts: HubHosts, hub: NatsServers
) -> None:
    hub.start()
    alpha = hosts.up("alpha", hub.urls, inactivity_s=5)
    hub.processes[0].send_signal(signal.SIGSTOP)
    for _ in range(20):  # more than the sockets hold
        alpha.request("beta", b'"%b"' % (b"x" * 1_000_000), print)
    judged: list[bool] = []
    hosts.loop.call_later(5, judged.append, True)
    hosts.until(lambda: not alpha.engine.server)
    assert (alpha.links[-1], judged) == (NatsLink(False, "the server stopped responding"), [])
    hub.processes[0].send_signal(signal.SIGCONT)
    hosts.until(lambda: alpha.engine.server)


def test_reports_a_server_name_that_does_not_resolve(hosts: HubHosts) -> None:
    # The C library rejects a leading hyphen without a DNS query.
    hosts.told(hosts.start("alpha", ["nats://-nats.invalid:4222"]), "does not resolve")


@pytest.mark.parametrize(
    ("greeting", "cause"),
    [
        (b"SSH-2.0-OpenSSH\r\n", "is not a NATS server"),
        (b"INFO []\r\n", "is not a NATS server"),
        (b"", "timed out waiting for the NATS server"),
    ],
    ids=["ssh", "nonsense", "mute"],
)
def test_a_wrong_port_is_told(greeting: bytes, cause: str, hosts: HubHosts) -> None:
    def greet() -> None:
        with suppress(OSError), listener.accept()[0] as accepted:
            accepted.sendall(greeting)
            accepted.recv(1)

    with socket.create_server(("127.0.0.1", port := free_port())) as listener:
        threading.Thread(target=greet, daemon=True).start()
        hosts.told(hosts.start("m", [f"nats://127.0.0.1:{port}"]), cause, "port")


def test_the_port_for_other_servers_is_a_wrong_port(hosts: HubHosts, tmp_path: Path) -> None:
    with servers(tmp_path, 2, started=False) as hub:
        hub.start(0)
        url = f"nats://127.0.0.1:{hub.places[0].route_port}"
        hosts.told(
            hosts.start("m", [url]),
            "the port for connections between NATS servers",
            "use the client port",
        )


def test_the_later_of_two_agents_of_one_name_waits_until_the_first_ends(
    hosts: HubHosts, hub_url: str
) -> None:
    alpha = hosts.up("alpha", [hub_url])
    first = hosts.up("m", [hub_url])
    later = hosts.start("m", [hub_url], "b2")
    here = socket.gethostname()
    hosts.until(lambda: later.shown("already uses the name"), later.tick)
    hosts.told(
        later,
        f"an agent on {here} already uses the name m",
        f"agent on {here} has been disconnected",
    )
    hosts.told(first, f"an agent on {here} also tried to use the name m", "a different identifier")
    later.tick()
    hears(hosts, alpha, first)
    assert {tick.incarnation for tick in alpha.of(HeartbeatReceived, "m")} == {"b1"}
    assert (later.links, len(first.links)) == ([], 1)
    first.close()
    hosts.until(lambda: later.engine.server)
    hosts.until(lambda: alpha.of(HeartbeatReceived, "m")[-1].incarnation == "b2", later.tick)
    assert later.shown("already uses the name") == []


# --- lengths, names, floods ------------------------------------------------------------------


def test_only_an_answer_may_be_longer_than_the_server_takes(
    hosts: HubHosts, hub: NatsServers
) -> None:
    hub.configure("max_payload: 4096")
    hub.start()
    alpha = hosts.up("alpha", hub.urls)
    beta = hosts.up("beta", hub.urls)
    assert alpha.bus.bytes_max == 4096
    answers: list[bytes] = []
    alpha.request("beta", b'"%b"' % (b"x" * 4096), print)
    hosts.told(alpha, "exceeds the NATS server's max_payload of 4096", "raise max_payload")
    assert alpha.bus.counts == {("alpha", "larger than the NATS server's max_payload"): 1}
    alpha.request("beta", b"0", answers.append)
    hosts.until(lambda: beta.requests)
    long = json.dumps(list(range(50_000))).encode()
    beta.run(partial(beta.requests[0][2], long))
    hosts.until(lambda: answers == [long])
    assert len(alpha.links) == len(beta.links) == 1


def test_parts_that_make_no_answer_are_dropped(hosts: HubHosts, hub_url: str) -> None:
    alpha = hosts.up("alpha", [hub_url])
    beta = hosts.puppet("beta", hub_url)

    def send(place: str, part: bytes) -> None:
        headers = f"NATS/1.0\r\n{PART}: {place}\r\n\r\n".encode()
        beta.user.publish(hosts.subjects.answer("alpha", "beta"), part, headers=headers)

    answers: list[bytes] = []
    alpha.request("beta", b"0", answers.append)
    whole = CODEC.encode(RelayReply(1, msgspec.Raw(b"7")))
    half = b"x" * (ANSWER_BYTES_MAX // 2 + 1)
    for place, part in [("5 9", b"x"), ("", b""), ("0 0", half), (f"{len(half)} 0", half)]:
        send(place, part)
    send(f"0 {len(whole)}", whole[:9])
    send(f"9 {len(whole)}", whole[9:])
    hosts.until(lambda: answers == [b"7"])
    assert alpha.bus.counts == {("beta", "late response"): 3}


@pytest.mark.parametrize("name", ["a.b", "*", ">", "a b", "a\tb", "%2E", "é", "::1", "$SYS"])
def test_every_name_is_one_token(name: str) -> None:
    assert not set(token_of(name)) & set(".*> \t$")
    assert name_of(token_of(name)) == name


def test_a_director_hears_a_name_with_dots_and_none_that_is_no_name(
    hosts: HubHosts, hub_url: str
) -> None:
    alpha = hosts.up("alpha", [hub_url])
    tokens = [token_of(name) for name in ("*", ">", "a b", "x" * 300)] + ["*", "%41", "%", "\xff"]
    for token in tokens:
        hosts.puppet("omega", hub_url).user.publish(hosts.subjects.say(token, "beat"), b"{}")
    hosts.until(lambda: sum(alpha.bus.counts.values()) == len(tokens))
    assert {peer for peer, _ in alpha.bus.counts} == {""}
    dotted = hosts.up("web.example.org", [hub_url])
    hears(hosts, alpha, dotted)
    dotted.request("alpha", b"0", print)
    hosts.until(lambda: [asked[0] for asked in alpha.requests] == [dotted.name])


def test_ten_megabytes_and_floods_are_dropped_and_counted(hosts: HubHosts, hub_url: str) -> None:
    alpha = hosts.up("alpha", [hub_url])
    beta = hosts.puppet("beta", hub_url)
    subjects = hosts.subjects
    for subject in (subjects.ask("alpha", "beta"), subjects.say("beta", "rec")):
        beta.user.publish(subject, b"x" * 10_000_000)
    for _ in range(10_000):
        beta.tell(b"x")
    beta.tick()
    hosts.until(lambda: alpha.of(HeartbeatReceived))
    assert alpha.bus.counts == {
        ("beta", "message too long"): 2,
        ("beta", "invalid message format"): 10_000,
    }
    assert len(alpha.logged("dropped")) == 1 + 5
    assert len(alpha.links) == 1


# --- the lease -------------------------------------------------------------------------------


def test_each_of_200_rounds_of_8_writers_has_one_winner(hosts: HubHosts, tmp_path: Path) -> None:
    hosts.directors = [f"d{index}" for index in range(8)]
    with servers(tmp_path) as hub:
        for url in hub.urls:
            RawUser(url).close()
        writers = [hosts.start(name, hub.urls) for name in hosts.directors]
        for writer in writers:
            hosts.read(writer)
        assert writers[0].engine.troubles() == []
        revision = 0
        rounds = 0
        while rounds < 200:
            outcomes, winners = race(hosts, writers, revision, rounds)
            assert outcomes["done"] <= 1
            now = hosts.read(writers[rounds % 8])
            if not outcomes["failed"]:  # else a busy machine has lost an answer
                assert outcomes == {"done": 1, "refused": 7}
                assert now.value == LeaseValue(winners[0], "b1", rounds)
                assert now.revision > revision
                rounds += 1
            revision = now.revision


def race(
    hosts: HubHosts, writers: list[HubHost], revision: int, token: int
) -> tuple[Counter[str], list[str]]:
    """Let all write at one revision; return the outcomes, and who has won."""
    begun: dict[HubHost, int] = {}
    hosts.run(lambda: begun.update({writer: writer.begin(revision, token) for writer in writers}))
    hosts.until(lambda: all(writer.result(number) for writer, number in begun.items()))
    outcomes = {w.name: result.outcome for w in writers if (result := w.result(begun[w]))}
    return Counter(outcomes.values()), [name for name in outcomes if outcomes[name] == "done"]


def test_a_write_that_is_begun_with_the_close_still_leaves(hosts: HubHosts, hub_url: str) -> None:
    alpha = hosts.up("alpha", [hub_url])
    beta = hosts.up("beta", [hub_url])
    hosts.read(alpha)
    revision = hosts.lease(alpha, 0).revision

    def resign() -> None:
        alpha.begin(revision, token=7)
        alpha.engine.close()

    hosts.run(resign)
    hosts.end(alpha, lambda: True)
    hosts.until(lambda: hosts.read(beta).value == LeaseValue("alpha", "b1", 7))


def test_one_replica_is_warned_of(hosts: HubHosts, hub_url: str) -> None:
    alpha = hosts.up("alpha", [hub_url])
    hosts.told(alpha, "the master lease has 1 of 3 replicas", "run three NATS servers")
    hosts.told(alpha, "_ev has 1 of 3 replicas", "_ev --replicas 3")
    assert hosts.lease(alpha, 0).outcome == "done"
    assert alpha.shown("without a credential")
    assert alpha.shown("not encrypted")


def test_two_servers_are_warned_of(hosts: HubHosts, tmp_path: Path) -> None:
    with servers(tmp_path, 2) as hub:
        alpha = hosts.up("alpha", hub.urls)
        hosts.told(alpha, "the master lease has 2 of 3 replicas", "run three NATS servers")


@pytest.mark.slow
@pytest.mark.parametrize("is_leader", [True, False])
def test_a_server_that_is_gone_is_named_until_it_is_back(
    hosts: HubHosts, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_leader: bool
) -> None:
    monkeypatch.setattr(jetstream, "CHECK_PERIOD_S", 0.1)
    monkeypatch.setattr(jetstream, "CHECK_STALE_S", 0.1)
    monkeypatch.setattr(jetstream, "STALE_S", 1.0)
    with servers(tmp_path, 3) as hub:
        alpha = hosts.up("alpha", hub.urls)
        hosts.read(alpha)
        logs = [(hub.directory / f"n{index}.log").read_text() for index in range(3)]
        index = ["stream leader for '$G > KV_" in log for log in logs].index(is_leader)
        hub.kill(index)
        hosts.until(
            lambda: alpha.shown(f"the NATS server n{index} has no current copy of the master lease")
        )
        hub.start(index)
        hosts.until(lambda: not alpha.shown("no current copy"))
        assert alpha.logged("no current copy")


def test_a_trouble_too_many_is_shown_when_another_one_ends() -> None:
    troubles = NatsWarnings(Heard())
    for number in range(WARNINGS_MAX + 1):
        troubles.say(str(number), f"trouble {number}")
    assert "further NATS problems are not shown" in troubles.lines()[-1]
    troubles.end("0")
    troubles.say("last", "the last one")
    assert "the last one" in troubles.lines()


def test_a_bucket_in_memory_is_no_lease_until_it_is_deleted(hosts: HubHosts, hub_url: str) -> None:
    stream = hosts.subjects.lease_stream
    operator = hosts.puppet("omega", hub_url).user
    config = {"name": stream, "subjects": [hosts.subjects.key(">")], "storage": "memory"}
    operator.request(api("CREATE", stream), config)
    alpha = hosts.up("alpha", [hub_url])
    hosts.told(alpha, "is stored in memory", "no master. Hint: delete the bucket")
    assert hosts.lease(alpha, 0).outcome == "failed"
    operator.request(api("DELETE", stream), None)
    assert hosts.read(alpha).value is None
    assert alpha.shown("is stored in memory") == []


def test_a_bucket_of_an_operator_serves_with_a_warning(hosts: HubHosts, hub_url: str) -> None:
    stream = hosts.subjects.lease_stream
    with closing(RawUser(hub_url)) as operator:
        config = {"name": stream, "subjects": [hosts.subjects.key(">")]}
        operator.request(api("CREATE", stream), config)
    alpha = hosts.up("alpha", [hub_url])
    hosts.told(alpha, "cannot become master could corrupt the master lease", "delete the bucket")
    assert hosts.lease(alpha, 0).outcome == "done"


def test_a_bucket_that_is_deleted_is_made_anew_and_told(hosts: HubHosts, hub_url: str) -> None:
    alpha = hosts.up("alpha", [hub_url])
    beta = hosts.up("beta", [hub_url])
    for host in (alpha, beta):
        hosts.read(host)
    revision = hosts.lease(alpha, 0).revision
    hosts.puppet("omega", hub_url).user.request(api("DELETE", hosts.subjects.lease_stream), None)
    assert hosts.read(beta).value is None
    assert hosts.lease(alpha, revision).outcome != "done"
    assert hosts.lease(beta, 0).outcome == "done"
    hosts.until(lambda: hosts.read(alpha).value == LeaseValue("beta", "b1", 1))
    for host in (alpha, beta):
        hosts.told(host, "deleted or recreated", "the master steps down")


def test_a_server_without_jetstream_carries_beats_and_is_told(
    hosts: HubHosts, hub: NatsServers, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(jetstream, "PATIENCE_S", 0.0)
    hub.configure("", has_jetstream=False)
    hub.start()
    alpha = hosts.up("alpha", hub.urls)
    member = hosts.up("m", hub.urls)
    hosts.told(
        alpha, "the NATS servers cannot store the master lease", "jetstream { store_dir: DIR }"
    )
    assert hosts.lease(alpha).outcome == "failed"
    hears(hosts, alpha, member)


@pytest.mark.needs("old-nats-server")
def test_an_old_server_carries_beats_and_gives_no_lease(hosts: HubHosts, tmp_path: Path) -> None:
    hub = NatsServers(tmp_path, [ServerPlace(free_port(), free_port())], str(OLD_NATS_SERVER))
    hub.start()
    try:
        alpha = hosts.up("alpha", hub.urls)
        member = hosts.up("m", hub.urls)
        hosts.told(alpha, "the server runs NATS 2.", "no master. Hint: upgrade that server to 2.11")
        assert hosts.lease(alpha, 0).outcome == "failed"
        hears(hosts, alpha, member)
    finally:
        hub.kill()
