"""The contract of both stores, and the voters. The agents are simulated, and JetStream is real."""

from __future__ import annotations

import asyncio
import zlib
from collections.abc import Iterator

import pytest

from supvisors.bus.nats.connection import NatsConnection, NatsIdentity, NatsOptions
from supvisors.bus.nats.jetstream import api_request
from supvisors.bus.nats.member_connection import Subscriber
from supvisors.bus.nats.subjects import Subjects, api
from supvisors.bus.nats.table_stream import TableStream
from supvisors.core.protocol.inputs import (
    RecoverQuorum,
    TableStreamLost,
    TableStreamRead,
    TableStreamWritten,
)
from supvisors.core.protocol.outputs import SaveTable, SendTableMessage, TableStreamOutput
from supvisors.core.protocol.records import ApplicationRecord, HostRecord
from supvisors.core.replication.quorum import Quorum
from supvisors.daemon.log import Log
from supvisors.domain.model import Topology
from tests.support.live.nats_setup import servers
from tests.support.sim.faults import NAMES, Fault
from tests.support.sim.invariant import InvariantError
from tests.support.sim.storage import Stream
from tests.support.sim.table_world import FIRST, SECOND, TableWorld, has


class RealStream(Stream):
    """The product's JetStream client. Simulated time stands still while it works."""

    def __init__(self, url: str) -> None:
        self.loop = asyncio.new_event_loop()
        self._subjects = Subjects("supvisors")
        self.connection = self.loop.run_until_complete(self._connect(url))
        self.client = TableStream(self.connection, self._subjects)

    async def _connect(self, url: str) -> NatsConnection:
        identity = NatsIdentity("alpha", "1", self._subjects.claim("a"), self._subjects.inbox("a"))
        options = NatsOptions([url], "supvisors", inactivity_s=600.0)
        is_up = asyncio.Event()
        nothing = Subscriber(list, print)
        made = NatsConnection(options, identity, nothing, None, lambda _: is_up.set(), print, Log())
        await asyncio.wait_for(is_up.wait(), 20.0)
        return made

    def perform(self, operation: TableStreamOutput) -> TableStreamRead | TableStreamWritten:
        return self.loop.run_until_complete(self.client.perform(operation))

    def purge(self) -> None:
        subject = api("DELETE", self._subjects.table_stream)
        self.loop.run_until_complete(api_request(self.connection, subject, b""))


@pytest.fixture(scope="module")
def server_url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with servers(tmp_path_factory.mktemp("table"), 1) as started:
        yield started.urls[0]


@pytest.fixture
def stream(server_url: str) -> Iterator[RealStream]:
    made = RealStream(server_url)
    yield made
    made.purge()
    made.connection.close()
    made.loop.run_until_complete(made.connection.closed())
    made.loop.close()


@pytest.fixture(params=["replicated", pytest.param("jetstream", marks=pytest.mark.slow)])
def cluster(request: pytest.FixtureRequest) -> TableWorld:
    is_nats = request.param == "jetstream"
    return TableWorld(stream=request.getfixturevalue("stream") if is_nats else None)


# --- both stores ---------------------------------------------------------------------------


def test_commit_takes_one_round_trip_and_reaches_every_director(cluster: TableWorld) -> None:
    began_s = cluster.scheduler.now_s
    cluster.commit(FIRST)
    assert cluster.scheduler.now_s - began_s < 0.03
    cluster.pass_time(0.1)
    for agent in map(cluster.agent, cluster.hosts):
        assert has(agent, FIRST)
        assert agent.core.table.is_current


def test_idle_cluster_sends_and_writes_nothing(cluster: TableWorld) -> None:
    cluster.outputs.clear()
    cluster.pass_time(5.0)
    kinds = SendTableMessage | SaveTable | TableStreamOutput
    assert not [output for output in cluster.outputs if isinstance(output, kinds)]


def test_table_and_epoch_survive_a_cluster_power_cut_even_if_the_master_never_returns(
    cluster: TableWorld,
) -> None:
    cluster.commit(FIRST)
    old = cluster.master
    epoch = old.view.epoch
    cluster.cut_power(*cluster.hosts)
    cluster.start(*(name for name in cluster.hosts if name != old.host.address))
    assert has(cluster.master, FIRST)
    assert cluster.master.view.epoch > epoch


def test_deposed_master_commits_nothing(cluster: TableWorld) -> None:
    old = cluster.master
    old.host.freeze()
    cluster.wait(lambda: len(cluster.masters()) == 2)
    (new,) = (agent for agent in cluster.masters() if agent is not old)
    cluster.commit(SECOND, at=new)
    old.core.table.write(FIRST)
    old.host.thaw()
    cluster.pass_time(10.0)
    for agent in map(cluster.agent, cluster.hosts):
        assert has(agent, SECOND)
        assert not has(agent, FIRST)


@pytest.mark.slow
def test_large_batch_is_committed_and_fetched_whole(
    cluster: TableWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("supvisors.bus.nats.table_stream.PART_BYTES_MAX", 20_000)
    records = [ApplicationRecord(f"application{n}", n * 7919) for n in range(6_000)]
    old = cluster.master
    late = next(name for name in cluster.hosts if name != old.host.address)
    cluster.cut_power(late)
    for host in cluster.hosts.values():
        host.disk.is_full = cluster.plan.topology is Topology.NATS  # only JetStream has the batch
    cluster.commit(*records)
    cluster.cut_power(*cluster.hosts)
    cluster.start(*(name for name in cluster.hosts if name != old.host.address))
    assert has(cluster.master, *records)
    cluster.wait(lambda: has(cluster.agent(late), records[0]))
    assert has(cluster.agent(late), *records)


# --- JetStream -----------------------------------------------------------------------------


@pytest.mark.slow
def test_deleted_stream_is_restored_by_the_master(stream: RealStream) -> None:
    cluster = TableWorld(stream=stream)
    cluster.commit(FIRST)
    assert not stream.loop.run_until_complete(stream.client.is_lost())
    stream.purge()
    assert stream.loop.run_until_complete(stream.client.is_lost())
    cluster.master.handle_input(TableStreamLost())
    cluster.pass_time(2.0)
    assert all("table_restored" in cluster.codes(name) for name in cluster.hosts)
    cluster.cut_power(*cluster.hosts)
    cluster.hosts["gamma"].disk.erase(is_noticed=False)
    cluster.start("gamma")
    assert has(cluster.master, FIRST), "one director is enough"


@pytest.mark.slow
def test_nats_master_commits_again_after_every_copy_of_the_table_is_lost() -> None:
    cluster = TableWorld(stream=Stream())
    cluster.commit(FIRST)
    cluster.pass_time(1.0)
    lose_every_table(cluster)
    cluster.commit(SECOND)
    assert has(cluster.master, SECOND)


@pytest.mark.slow
def test_deleted_stream_is_restored_from_the_newest_copy(stream: RealStream) -> None:
    cluster = TableWorld(stream=stream)
    cluster.hosts["alpha"].disk.is_full = True
    cluster.hosts["beta"].disk.is_full = True
    cluster.commit(FIRST)
    cluster.pass_time(1.0)
    cluster.cut_power(*cluster.hosts)
    stream.purge()
    cluster.start(*cluster.hosts)
    assert cluster.master.host.address != "gamma"
    assert has(cluster.master, FIRST)


@pytest.mark.slow
def test_stream_of_a_newer_format_is_left_unchanged(
    stream: RealStream, monkeypatch: pytest.MonkeyPatch
) -> None:
    def message_count() -> int:
        request = api_request(stream.connection, api("INFO", "sv_supvisors_table"), b"")
        return stream.loop.run_until_complete(request).state.messages

    def encode_newer(_batch: object) -> bytes:
        return zlib.compress(b'{"format": 99}')

    cluster = TableWorld(stream=stream)
    with monkeypatch.context() as patch:
        patch.setattr("supvisors.bus.nats.table_stream.encode_batch", encode_newer)
        cluster.commit(FIRST)
    cluster.cut_power(*cluster.hosts)
    before = message_count()
    cluster.start(*cluster.hosts)
    cluster.pass_time(2.0)
    cluster.wait(lambda: "it has format 99" in cluster.warnings("alpha"))
    cluster.pass_time(5.0)
    assert (cluster.masters(), message_count()) == ([], before)


@pytest.mark.slow
def test_long_stream_is_replaced_by_a_snapshot(
    stream: RealStream, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("supvisors.core.replication.streamed.STREAM_LENGTH_MAX", 3)
    cluster = TableWorld(stream=stream)
    records = [ApplicationRecord(f"application{n}") for n in range(7)]
    for record in records:
        cluster.commit(record)
    info = stream.loop.run_until_complete(
        api_request(stream.connection, api("INFO", "sv_supvisors_table"), b"")
    )
    assert info.state.messages <= 3
    cluster.cut_power(*cluster.hosts)
    cluster.hosts["gamma"].disk.erase(is_noticed=False)
    cluster.start("gamma")
    assert has(cluster.master, *records)


# --- disks and voters ----------------------------------------------------------------------


@pytest.mark.slow
def test_master_that_briefly_lost_its_quorum_commits_again() -> None:
    cluster = TableWorld()
    master = cluster.master
    name = master.host.address
    inbound = [(other, name) for other in cluster.hosts if other != name]
    outbound = [(name, other) for other, _ in inbound]
    cluster.conditions.cut(inbound)
    cluster.pass_time(3.5)
    cluster.conditions.cut(outbound)  # the followers do not learn that it steps down
    cluster.wait(lambda: not master.core.table.is_writable)
    cluster.conditions.restore(inbound)
    cluster.pass_time(1.5)
    cluster.conditions.restore(outbound)
    cluster.commit(FIRST)


def test_full_disks_stop_commits_only_on_a_majority() -> None:
    cluster = TableWorld()
    cluster.hosts["alpha"].disk.is_full = True
    cluster.commit(FIRST)
    cluster.hosts["beta"].disk.is_full = True
    master = cluster.write(SECOND)
    cluster.pass_time(5.0)
    assert not has(master, SECOND)
    assert "have not: alpha, beta" in cluster.warnings("gamma")
    cluster.hosts["beta"].disk.is_full = False
    cluster.wait(lambda: has(master, SECOND))
    assert master.core.table.problem is None


@pytest.mark.slow
@pytest.mark.parametrize("is_noticed", [False, True])
def test_voter_that_lost_its_disk_counts_only_after_it_has_the_table(is_noticed: bool) -> None:
    cluster = TableWorld()
    cluster.cut_power("gamma")
    cluster.commit(FIRST)
    cluster.cut_power("alpha", "beta")
    cluster.hosts["beta"].disk.erase(is_noticed=is_noticed)
    cluster.start("beta", "gamma")
    cluster.pass_time(30.0)
    assert cluster.masters() == []
    assert "table_not_committed" in cluster.codes("gamma")
    cluster.start("alpha")
    assert has(cluster.master, FIRST)
    cluster.pass_time(5.0)
    cluster.cut_power("alpha")
    assert has(cluster.master, FIRST)


@pytest.mark.slow
def test_cluster_continues_with_the_last_surviving_table_once_all_directors_respond() -> None:
    cluster = TableWorld()
    cluster.commit(FIRST)
    cluster.pass_time(1.0)
    cluster.cut_power("beta", "gamma")
    for name in ("beta", "gamma"):
        cluster.hosts[name].disk.erase(is_noticed=True)
    cluster.start("beta", "gamma")
    cluster.write(SECOND)
    cluster.wait(lambda: "table_incomplete" in cluster.codes("alpha"))
    assert has(cluster.master, FIRST)


def lose_every_table(cluster: TableWorld) -> None:
    cluster.cut_power(*cluster.hosts)
    cluster.nats.table = Stream()
    for host in cluster.hosts.values():
        host.disk.erase(is_noticed=True)
    cluster.start(*cluster.hosts)
    cluster.pass_time(2.0)


@pytest.mark.slow
@pytest.mark.parametrize(("count", "uses_nats"), [(2, False), (3, False), (3, True)])
def test_master_does_not_act_without_the_table_until_an_operator_accepts_that(
    count: int, uses_nats: bool
) -> None:
    cluster = TableWorld(count, Stream() if uses_nats else None)
    assert not cluster.master.core.table.is_incomplete, "a new cluster starts by itself"
    lose_every_table(cluster)
    cluster.wait(lambda: all("table_incomplete" in cluster.codes(name) for name in cluster.hosts))

    # The hosts now have a table again, so only its mark shows the loss to the next master.
    cluster.pass_time(2.0)
    cluster.cut_power(*cluster.hosts)
    cluster.start(*cluster.hosts)
    cluster.pass_time(20.0)
    assert "table_incomplete" in cluster.codes("beta")
    assert not [record for record in cluster.master.core.table if isinstance(record, HostRecord)]

    cluster.operators._send("beta", None, "recover_quorum")
    cluster.wait(lambda: not any("table_incomplete" in cluster.codes(n) for n in cluster.hosts))
    cluster.wait(lambda: any(isinstance(each, HostRecord) for each in cluster.master.core.table))


@pytest.mark.slow
def test_one_recovery_is_enough_if_the_last_host_has_also_lost_its_table() -> None:
    cluster = TableWorld()
    cluster.cut_power(*cluster.hosts)
    cluster.hosts["gamma"].disk.erase(is_noticed=True)
    cluster.start("gamma")
    cluster.pass_time(2.0)
    cluster.wait(lambda: cluster.agent("gamma").view.needs_recovery)
    cluster.agent("gamma").handle_input(RecoverQuorum())
    assert not cluster.master.core.table.is_incomplete


@pytest.mark.slow
@pytest.mark.parametrize("order", [NAMES, NAMES[::-1]], ids=["master first", "master last"])
def test_voters_follow_orderly_shutdowns_down_to_three_and_back(order: tuple[str, ...]) -> None:
    cluster = TableWorld(5)
    for name in order[:3]:
        cluster.shut_down(name)
        cluster.commit(ApplicationRecord(name))
    assert set(cluster.master.view.voters) == set(order[2:])
    cluster.start(*order[:3])
    cluster.wait(lambda: cluster.master.view.voters == NAMES)
    cluster.pass_time(3.0)
    cluster.cut_power(order[-1])
    assert has(cluster.master, *map(ApplicationRecord, order[:3]))


@pytest.mark.slow
@pytest.mark.parametrize("count", [3, 4, 5])
def test_cluster_restarts_without_the_host_that_was_shut_down_last(count: int) -> None:
    cluster = TableWorld(count)
    cluster.commit(FIRST)
    for name in NAMES[:count]:
        cluster.shut_down(name)
    cluster.start(*NAMES[: count - 1])
    assert has(cluster.master, FIRST)


def test_last_running_host_has_no_master_until_an_operator_recovers() -> None:
    cluster = TableWorld()
    cluster.shut_down("alpha")
    cluster.shut_down("beta")
    assert cluster.masters() == []
    assert "'supvisors cluster recover'" in cluster.warnings("gamma")
    cluster.agent("gamma").handle_input(RecoverQuorum())
    cluster.commit(FIRST)
    assert cluster.master.view.voters == ("gamma",)


@pytest.mark.slow
def test_voters_that_an_older_version_reduced_to_one_grow_again(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = TableWorld()
    with monkeypatch.context() as patch:
        patch.setattr("supvisors.core.replication.quorum.VOTERS_MIN", 1)
        for name in NAMES[:3]:
            cluster.shut_down(name)
    cluster.start("beta")
    cluster.pass_time(20.0)
    assert "'supvisors cluster recover'" in cluster.warnings("beta")
    cluster.start("gamma")
    cluster.wait(lambda: cluster.master.view.voters == NAMES[:3])
    cluster.commit(FIRST)


def test_one_host_of_two_continues_after_the_other_is_shut_down() -> None:
    cluster = TableWorld(2)
    cluster.shut_down("alpha")
    cluster.commit(FIRST)


@pytest.mark.slow
def test_cluster_shutdown_leaves_the_voters_unchanged() -> None:
    cluster = TableWorld(5)
    cluster.operators._send("alpha", None, "shutdown")
    for host in cluster.hosts.values():
        host.abandoned = True
    cluster.wait(lambda: all(host.supervisord is None for host in cluster.hosts.values()))
    for name in NAMES[2:]:
        cluster.hosts[name].abandoned = False
        cluster.start(name)
    cluster.pass_time(2.0)
    assert cluster.agent("omega").view.voters == NAMES
    cluster.commit(FIRST)


@pytest.mark.slow
def test_recovery_restores_service_and_outranks_a_lost_host_that_returns() -> None:
    cluster = TableWorld(5)
    cluster.hosts["omega"].disk.is_full = True
    cluster.commit(FIRST)
    cluster.pass_time(1.0)
    cluster.cut_power(*NAMES)
    cluster.hosts["omega"].disk.is_full = False
    cluster.start("delta", "omega")
    cluster.pass_time(20.0)
    assert cluster.masters() == []
    assert cluster.agent("omega").view.needs_recovery
    cluster.agent("omega").handle_input(RecoverQuorum())
    assert has(cluster.master, FIRST)
    cluster.commit(SECOND)
    cluster.start("alpha")
    cluster.pass_time(5.0)
    assert has(cluster.agent("alpha"), FIRST, SECOND)
    assert cluster.master.view.voters == ("alpha", "delta", "omega")


def test_with_quorum_one_both_sides_commit_and_the_surviving_masters_table_wins() -> None:
    cluster = TableWorld(2, quorum=1)
    cluster.inject(Fault(cluster.scheduler.now_s, "partition", ("alpha",), 15.0))
    cluster.wait(lambda: len(cluster.masters()) == 2)
    cluster.commit(FIRST, at=cluster.agent("alpha"))
    cluster.commit(SECOND, at=cluster.agent("beta"))
    cluster.pass_time(25.0)
    assert cluster.master.host.address == "alpha"
    for agent in map(cluster.agent, cluster.hosts):
        assert has(agent, FIRST)
        assert not has(agent, SECOND)


def test_simulator_detects_a_commit_without_a_quorum(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = TableWorld()
    with monkeypatch.context() as patch:
        patch.setattr(Quorum, "is_reached", lambda _self, hosts: bool(hosts))
        cluster.inject(Fault(cluster.scheduler.now_s, "partition", ("alpha",), 30.0))
        cluster.durability.write()
        cluster.wait(lambda: bool(cluster.durability.committed))
    with pytest.raises(InvariantError, match="committed record"):
        cluster.pass_time(20.0)
