"""Tests how a director acquires, renews and releases the master lease in a fake NATS bucket."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from supvisors.core.cluster.lease import CONFIRM_S, HOLD_S, RENEW_S, TTL_S, Lease
from supvisors.core.protocol.inputs import (
    AgentLeaving,
    Input,
    LeaseResult,
    LocalTick,
    MasterRequest,
    Wake,
)
from supvisors.core.protocol.messages import LeaseValue, Vote
from supvisors.core.protocol.outputs import (
    LeaseOutput,
    ReadLease,
    RunLocal,
    SendCall,
    SendHeartbeat,
    WriteLease,
)
from supvisors.domain.model import Topology
from tests.support.core.commands import command_for
from tests.support.core.roles import Key, director
from tests.support.core.stage import LOCAL, of, shared_of

OTHER = LeaseValue("beta", "b", 7)
#: Performs or fails an operation, and returns its result, or None for no response.
Fate = Callable[[Key, LeaseOutput], LeaseResult | None]


def applied_and_failed(key: Key, operation: LeaseOutput) -> LeaseResult:
    key.perform(operation)
    return LeaseResult(operation.number, "failed")


def applied_in_silence(key: Key, operation: LeaseOutput) -> None:
    key.perform(operation)


def failed(_key: Key, operation: LeaseOutput) -> LeaseResult:
    return LeaseResult(operation.number, "failed")


def silence(_key: Key, _operation: LeaseOutput) -> None:
    return None


class Bench:
    """Drives a `Lease` against a fake bucket, waking it at each of its deadlines.

    Attributes:
        fates: how the next writes are handled, one entry each. `fate` handles all other operations.
        writes: each write, with the time at which it was sent.
        terms: each change of the held token, with its time. None means that no lease is held.
    """

    def __init__(self, key: Key | None = None, rank: int = 0, epoch: int = 0) -> None:
        self.shared = shared_of("beta")
        self.lease = Lease(self.shared, "1", rank)
        self.key = key or Key()
        self.may_hold = True
        self.epoch = epoch
        self.fate: Fate = Key.perform
        self.fates: list[Fate] = []
        self.writes: list[tuple[float, WriteLease]] = []
        self.terms: list[tuple[float, int | None]] = []

    @property
    def now(self) -> float:
        return self.shared.clock.now

    @property
    def tokens(self) -> list[int | None]:
        return [token for _, token in self.terms]

    def run(self, seconds: float) -> Bench:
        until_s = self.now + seconds
        for _ in range(1000):
            self.lease.advance(may_hold=self.may_hold, epoch=self.epoch)
            token = self.lease.held.epoch if self.lease.held is not None else None
            if token != (self.terms[-1][1] if self.terms else None):
                self.terms.append((self.now, token))
            if self.perform():
                continue
            assert self.lease.due_s is not None
            self.shared.clock.advance(min(until_s, max(self.now, self.lease.due_s)))
            if self.now == until_s:
                return self
        raise AssertionError("the lease wants to be woken for ever")

    def perform(self) -> bool:
        operations = [
            o for o in self.shared.outbox.drain() if isinstance(o, ReadLease | WriteLease)
        ]
        for operation in operations:
            fate = self.fate
            if isinstance(operation, WriteLease):
                self.writes.append((self.now, operation))
                fate = self.fates.pop(0) if self.fates else fate
            if (result := fate(self.key, operation)) is not None:
                self.lease.handle_result(result)
        return bool(operations)


def holder() -> Bench:
    """Return a lease that is held with token 1 and was renewed at `CONFIRM_S`."""
    bench = Bench().run(1.0)
    assert bench.terms == [(CONFIRM_S, 1)]
    return bench


@pytest.mark.parametrize(
    ("key", "rank", "epoch", "taken_s", "token"),
    [
        pytest.param(Key(), 0, 0, 0.0, 1, id="a new site"),
        pytest.param(Key(), 2, 0, 0.4, 1, id="the third director"),
        pytest.param(Key(9, LeaseValue("", "", 7)), 0, 0, 0.0, 8, id="resigned"),
        pytest.param(Key(9, OTHER), 0, 0, TTL_S, 8, id="not renewed"),
        pytest.param(Key(9, LeaseValue(LOCAL, "0", 7)), 0, 0, TTL_S, 8, id="of the agent before"),
        pytest.param(Key(), 0, 7, TTL_S, 8, id="no key, and an epoch is known"),
        pytest.param(Key(1, OTHER), 0, 20, TTL_S, 21, id="a token below the epoch"),
    ],
)
def test_free_or_expired_lease_is_acquired_and_then_confirmed(
    key: Key, rank: int, epoch: int, taken_s: float, token: int
) -> None:
    bench = Bench(key, rank, epoch).run(30.0)
    assert [at_s for at_s, _ in bench.writes[:2]] == pytest.approx([taken_s, taken_s + CONFIRM_S])
    assert bench.terms == [(bench.writes[1][0], token)]


def test_lease_that_its_holder_renews_is_never_taken_over() -> None:
    bench = Bench(Key(9, OTHER))
    for _ in range(10):
        bench.run(TTL_S - 1.0).key.revision += 1
    assert bench.writes == []


def _is_overtaken(key: Key, operation: LeaseOutput) -> LeaseResult:
    key.revision = key.revision + 1
    key.value = OTHER
    return key.perform(operation)


@pytest.mark.parametrize("before", [0, 1], ids=["the taking write", "the confirming write"])
def test_lease_is_not_acquired_if_a_write_is_refused(before: int) -> None:
    bench = Bench()
    bench.fates = [*[Key.perform] * before, _is_overtaken]
    assert bench.run(TTL_S - 1.0).terms == []
    assert bench.key.value == OTHER


def test_a_refused_renewal_ends_the_lease_at_once() -> None:
    bench = holder()
    bench.fates = [_is_overtaken]
    assert bench.run(5.0).terms[1:] == [(CONFIRM_S + RENEW_S, None)]


@pytest.mark.parametrize("fate", [applied_and_failed, applied_in_silence, failed, silence])
@pytest.mark.parametrize("before", [0, 1, 2], ids=["taking", "confirming", "renewing"])
def test_lease_survives_one_write_with_an_unknown_outcome(fate: Fate, before: int) -> None:
    bench = Bench()
    bench.fates = [*[Key.perform] * before, fate]
    assert bench.run(30.0).tokens == [1]
    assert bench.terms[0][0] < 3.5


@pytest.mark.parametrize("fate", [applied_and_failed, applied_in_silence, failed, silence])
def test_holder_steps_down_before_the_lease_can_expire_for_others(fate: Fate) -> None:
    bench = holder()
    bench.fates = [fate] * 200  # reads go on
    assert bench.run(30.0).terms[1:] == [(CONFIRM_S + HOLD_S, None)]
    assert HOLD_S * 1.4 < TTL_S


def test_lease_duration_is_measured_from_when_the_write_was_sent() -> None:
    bench = holder()
    bench.fate = silence
    sent_s, write = bench.run(RENEW_S).writes[-1]
    bench.lease.handle_result(bench.key.perform(write))
    assert bench.now > sent_s
    assert bench.run(30.0).terms[1:] == [(sent_s + HOLD_S, None)]


def test_late_response_does_not_renew_the_lease() -> None:
    bench = holder()
    bench.fates = [silence]
    bench.fate = silence
    _, write = bench.run(5.0).writes[-1]
    bench.lease.handle_result(bench.key.perform(write))
    assert bench.run(30.0).terms[1:] == [(CONFIRM_S + HOLD_S, None)]


@pytest.mark.parametrize("stale", [OTHER, LeaseValue("", "", 7), LeaseValue(LOCAL, "1", 6)])
def test_stale_read_does_not_lead_to_acquiring_the_lease(stale: LeaseValue) -> None:
    def reads_the_past(key: Key, operation: LeaseOutput) -> LeaseResult:
        return (Key(8, stale) if isinstance(operation, ReadLease) else key).perform(operation)

    bench = Bench(Key(9, OTHER))
    bench.fate = lambda key, operation: (
        reads_the_past(key, operation) if len(bench.writes) < 5 else None
    )
    assert bench.run(30.0).terms == []
    assert bench.writes != []
    assert bench.key == Key(9, OTHER)


def test_holder_reacquires_its_own_lease_immediately_after_an_outage() -> None:
    bench = holder()
    bench.fate = failed
    back_s = bench.run(60.0).now
    bench.fate = Key.perform
    assert bench.run(30.0).tokens == [1, None, 2]
    assert bench.terms[-1][0] < back_s + 0.5


@pytest.mark.parametrize(
    "recreated",
    [Key(), Key(1, LeaseValue("beta", "b", 1))],
    ids=["recreated bucket", "revision lower than known"],
)
def test_recreated_nats_bucket_ends_the_lease_and_the_fencing_token_still_increases(
    recreated: Key,
) -> None:
    bench = Bench(Key(90, LeaseValue("", "", 7))).run(1.0)
    bench.key = recreated
    assert bench.run(30.0).tokens == [8, None, 9]
    (_, (ended_s, _), (taken_s, _)) = bench.terms
    assert ended_s == CONFIRM_S + RENEW_S
    assert taken_s >= ended_s + TTL_S


@pytest.mark.parametrize(
    ("before", "after"),
    [(Key(), Key()), (Key(2, OTHER), Key(2, LeaseValue("gamma", "c", 8)))],
    ids=["missing again", "the same revision"],
)
def test_suspended_director_waits_a_full_ttl_on_a_recreated_bucket(before: Key, after: Key) -> None:
    bench = Bench(before, epoch=7).run(1.0)
    bench.key = after
    bench.shared.clock.advance(100.0)
    assert bench.run(30.0).writes[0][0] >= 100.0 + TTL_S


def test_lease_holder_raises_its_fencing_token_above_the_highest_known_epoch() -> None:
    bench = holder()
    bench.epoch = 40
    assert bench.run(1.0).tokens == [1, None, 41]


def test_ineligible_director_releases_the_lease_and_does_not_reacquire_it() -> None:
    bench = holder()
    bench.may_hold = False
    assert bench.run(30.0).terms[1:] == [(1.0, None)]
    assert bench.key == Key(3, LeaseValue("", "", 1))


def test_agent_releases_the_lease_when_it_exits() -> None:
    stage = director(Topology.NATS)
    outputs = stage.core.handle(stage.now, AgentLeaving())
    (write,) = of(WriteLease, outputs)
    assert (write.revision, write.value) == (stage.key.revision, LeaseValue("", "", 1))
    (notice,) = (sent.heartbeat for sent in of(SendHeartbeat, outputs))
    assert (notice.leads, notice.vote) == (False, Vote(1, LOCAL, "1"))


@pytest.mark.parametrize(("boot", "next_holder"), [("1", LOCAL), ("a later agent", "beta")])
def test_leave_notice_of_the_holder_frees_a_lease_whose_release_has_failed(
    boot: str, next_holder: str
) -> None:
    stage = director(Topology.NATS)
    stage.key.revision += 1
    stage.key.value = LeaseValue("beta", boot, 7)
    stage.seconds(4)
    beta = stage.peers["beta"]
    beta.heartbeats = False
    vote = Vote(7, "beta", "1")
    stage.handle_input(beta.ticked(round(1000 * stage.now), vote=vote, leaving="agent", grace_s=15))
    stage.seconds(2)
    assert stage.key.value.holder == next_holder


def test_resign_does_nothing_unless_the_lease_is_held() -> None:
    bench = Bench(Key(9, OTHER)).run(1.0)
    bench.lease.resign()
    assert not bench.perform()


@pytest.mark.parametrize(
    "first",
    [Wake(), LocalTick(LOCAL, 1, 1), MasterRequest(2, command_for("shutdown"))],
    ids=["wake", "tick", "request"],
)
def test_holder_that_was_frozen_past_its_lease_sends_no_commands(first: Input) -> None:
    stage = director(Topology.NATS)
    stage.handle_input(MasterRequest(1, command_for("shutdown")))
    while not of(SendCall, stage.seconds(1)):
        assert stage.now < 20
    stage.key.value, stage.key.revision = OTHER, stage.key.revision + 1
    stage.now = stage.core._lease.renewed_s + HOLD_S  # type: ignore[union-attr]
    # A command that is waiting for its response must not be retried either.
    for pending in stage.core._coordinator.calls._pending.values():
        pending.deadline_s = stage.now + 1.0
    outputs = stage.handle_input(first)
    assert of(SendCall, outputs) + of(RunLocal, outputs) == []
    assert not any(sent.heartbeat.leads for sent in of(SendHeartbeat, outputs))
    assert stage.core.view().master is None


def test_deposed_holder_does_not_overwrite_the_same_revision_in_a_new_bucket() -> None:
    bench = Bench().run(1.0)
    assert bench.lease.held is not None
    bench.key.value = OTHER  # the revision happens to be the one that was written last
    bench.epoch = OTHER.token
    bench.run(TTL_S / 2)
    assert bench.key.value == OTHER
    assert bench.lease.held is None
