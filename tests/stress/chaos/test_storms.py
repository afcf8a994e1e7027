"""A failover and one fixed storm on five real hosts, with a hostile sixth member.

`make chaos` generates random storms.
"""

from __future__ import annotations

import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from tests.stress.chaos.commands import PlannedCommand, RpcAction
from tests.stress.chaos.faults import Kind, PlannedFault
from tests.stress.chaos.storm import Runner, Storm, running_cluster
from tests.stress.chaos.testbed import Layout, Testbed
from tests.support.checker.history import NEVER, Run
from tests.support.live.harness import wait_for

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900), pytest.mark.needs("netns", "mount")]

STORM: Final = Storm(
    seed=1,
    number=0,
    faults=[
        PlannedFault(0.0, 6.0, Kind.JITTER, "gamma"),
        PlannedFault(2.0, 1.0, Kind.AGENT_STOPPED, "delta"),
    ],
    commands=[],
    calm_commands=[PlannedCommand(RpcAction.ROLLING_RESTART, "beta", "web:*", at_a_time=2)],
)


@pytest.fixture
def runner() -> Iterator[Runner]:
    # The path must be short, because the path of a Unix socket has at most 107 characters.
    with (
        tempfile.TemporaryDirectory(prefix="sv-") as directory,
        running_cluster(Path(directory), Layout(is_hostile=True)) as made,
    ):
        yield made


def running(testbed: Testbed) -> list[Run]:
    runs = testbed.history().runs
    return [
        run for run in runs if run.program == "web:front1" and run.running_s < run.end_s == NEVER
    ]


@pytest.mark.long("live-long")
def test_a_failover_and_a_storm_with_a_hostile_member_violate_no_property(runner: Runner) -> None:
    testbed = runner.testbed
    assert runner.prepare().failures == []
    # With only `web` running, the power cut has the same effect wherever programs were placed.
    runner.issue(
        [
            PlannedCommand(RpcAction.STOP_APPLICATION, "alpha", application, operator=operator)
            for operator, application in enumerate(("shop", "billing", "batch"))
        ]
    )

    (lost,) = running(testbed)
    testbed.hosts[lost.host].power_off()
    (replacement,) = wait_for(lambda: running(testbed), "the program moves", every_s=0.3)
    testbed.hosts[lost.host].boot()
    verdict = runner.run(STORM)

    assert verdict.failures == [], "\n".join(testbed.operators.transcript)
    assert any(
        loss.host == lost.host and lost.start_s < loss.at_s < replacement.start_s
        for loss in verdict.history.losses
    )
