"""One chaos storm for each fault of a host's disk, files, port and address, and for a clone."""

from __future__ import annotations

import tempfile
from pathlib import Path

import pytest

from tests.stress.chaos.commands import PlannedCommand, RpcAction
from tests.stress.chaos.faults import Kind, PlannedFault
from tests.stress.chaos.storm import Storm, running_cluster
from tests.stress.chaos.testbed import Layout


@pytest.mark.long("live-long")
@pytest.mark.needs("netns", "mount")
@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    "kind",
    [Kind.DISK_FULL, Kind.TEMP_FILES_CLEANED, Kind.PORT_TAKEN, Kind.LATE_ADDRESS, Kind.CLONED],
)
def test_the_cluster_recovers_from_a_host_fault_without_an_operator(kind: Kind) -> None:
    # Without its IP address, beta cannot pass a command on to the other hosts.
    asked = "alpha" if kind is Kind.LATE_ADDRESS else "beta"
    storm = Storm(
        seed=1,
        number=0,
        faults=[PlannedFault(0.0, 8.0, kind, "beta")],
        commands=[PlannedCommand(RpcAction.STOP_PROCESS, asked, "web:front1", at_s=4.0)],
        calm_commands=[PlannedCommand(RpcAction.ROLLING_RESTART, "beta", "web:*", at_a_time=2)],
    )
    with (
        tempfile.TemporaryDirectory(prefix="sv-") as directory,
        running_cluster(Path(directory), Layout(("alpha", "beta", "gamma"))) as runner,
    ):
        assert runner.prepare().failures == []
        verdict = runner.run(storm)
        assert verdict.failures == [], "\n".join(runner.testbed.operators.transcript)
