"""The invariants of membership, epochs and events: each one rejects a core that breaks it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

import pytest

from supvisors.core import Core, CoreOptions
from supvisors.core.protocol.inputs import HeartbeatReceived, Input, SnapshotReceived
from supvisors.core.protocol.messages import Vote
from supvisors.core.protocol.outputs import Output, Publish, SendHeartbeat
from supvisors.core.view import Statuses
from supvisors.domain.model import (
    AddressState,
    ProcessEvent,
    ProcessState,
    ProcessStatus,
    SupvisorsStatus,
)
from tests.support.sim.generator import UNMANAGED, random_world
from tests.support.sim.invariant import InvariantError


class DropsProcessChanges(Core):
    """Changes of processes are not published."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        return [o for o in super().handle(now, input_) if not _is_of(o, ProcessStatus)]


class RepeatsEvents(Core):
    """Events are published twice."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        outputs = super().handle(now, input_)
        return [again for o in outputs for again in [o] * (1 + _is_of(o, ProcessEvent))]


class RepeatsState(Core):
    """The Supvisors state is published twice."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        outputs = super().handle(now, input_)
        return [again for o in outputs for again in [o] * (1 + _is_of(o, SupvisorsStatus))]


class TimesOutEarly(Core):
    """Declares a peer dead after two heartbeats."""

    def __init__(self, names: Sequence[str], local: str, options: CoreOptions, **rest: Any) -> None:
        limits = replace(options.limits, inactivity_ticks=2)
        super().__init__(names, local, replace(options, limits=limits), **rest)


class IgnoresSnapshots(Core):
    """Ignores the process snapshots of its peers."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        return [] if isinstance(input_, SnapshotReceived) else super().handle(now, input_)


class ClaimsMastership(Core):
    """Claims to be the master regardless of the votes."""

    def __init__(self, names: Sequence[str], local: str, options: CoreOptions, **rest: Any) -> None:
        super().__init__(names, local, options, **rest)
        self._mine = Vote(99, local, rest["incarnation"])

    def handle(self, now: float, input_: Input) -> list[Output]:
        outputs = super().handle(now, input_)
        return [_with_vote(o, self._mine) for o in outputs]

    def statuses(self) -> Statuses:
        return super().statuses()._replace(master=self._mine.address)


class LowersEpoch(Core):
    """Its epochs decrease."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        outputs = super().handle(now, input_)
        return [_falling(o) for o in outputs]


class FollowsWrongMaster(Core):
    """Follows a different master than it votes for."""

    def statuses(self) -> Statuses:
        statuses = super().statuses()
        return statuses._replace(master="omega") if statuses.master is not None else statuses


class FollowsWrongEpoch(Core):
    """Follows its master in an epoch that the master does not have."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        return [_belated(o) for o in super().handle(now, input_)]


class TrustsIsolatedPeer(Core):
    """Stops every process in the cluster on a heartbeat from an isolated address."""

    def handle(self, now: float, input_: Input) -> list[Output]:
        states = {a.address_name: a.state for a in self.addresses()}
        outputs = super().handle(now, input_)
        is_heartbeat = isinstance(input_, HeartbeatReceived)
        if is_heartbeat and states[getattr(input_, "address", "")] is AddressState.ISOLATED:
            outputs.append(Publish(ProcessStatus("shop", "web", ProcessState.STOPPED)))
        return outputs


def _is_of(output: Output, kind: type[object]) -> bool:
    return isinstance(output, Publish) and isinstance(output.body, kind)


def _with_vote(output: Output, vote: Vote) -> Output:
    return (
        SendHeartbeat(replace(output.heartbeat, vote=vote))
        if isinstance(output, SendHeartbeat)
        else output
    )


def _falling(output: Output) -> Output:
    if not isinstance(output, SendHeartbeat) or output.heartbeat.vote is None:
        return output
    vote = replace(output.heartbeat.vote, epoch=10_000 - output.heartbeat.number)
    return SendHeartbeat(replace(output.heartbeat, vote=vote))


def _belated(output: Output) -> Output:
    if (
        not isinstance(output, SendHeartbeat)
        or output.heartbeat.vote is None
        or not output.heartbeat.follows
    ):
        return output
    vote = replace(output.heartbeat.vote, epoch=output.heartbeat.vote.epoch - 1)
    return SendHeartbeat(replace(output.heartbeat, vote=vote))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("make_core", "rule"),
    [
        (DropsProcessChanges, "published messages add up to the view"),
        (RepeatsEvents, "events come in order and once"),
        (RepeatsState, "nothing is repeated"),
        (TimesOutEarly, "no false death"),
        (IgnoresSnapshots, "convergence"),
        (ClaimsMastership, "a settled view has one master"),
        (FollowsWrongEpoch, "a settled view has one master"),
        (LowersEpoch, "epochs only rise"),
        (FollowsWrongMaster, "an agent follows only the master that it votes for"),
        (TrustsIsolatedPeer, "an isolated address changes nothing"),
    ],
)
def test_invariant_checks_detect_a_deliberately_broken_core(
    make_core: type[Core], rule: str
) -> None:
    assert rule in broken_rules(make_core)  # up to the first seed that finds it


def broken_rules(make_core: type[Core]) -> Iterator[str]:
    """Yield up to two different invariants that the first seeds violate."""
    rules = set()
    for seed in range(1, 25):
        try:
            random_world(UNMANAGED, seed, make_core=make_core).run()
        except InvariantError as broken:
            yield broken.rule
            rules.add(broken.rule)
            if len(rules) > 1:
                break
