"""Steps and queries that the tests of the orchestration share."""

from __future__ import annotations

from typing import Any

from supvisors.core.protocol.inputs import MasterRequest
from supvisors.core.protocol.messages import Backup
from supvisors.domain.model import ExitFacts
from supvisors.domain.model import ProcessState as S
from tests.support.core.commands import command_for
from tests.support.core.managed import ManagedCluster


def restore(cluster: ManagedCluster, **content: Any) -> list[str]:
    """Restore a backup, and return the starts and stops that follow."""
    cluster.handle_input(
        MasterRequest(99, command_for("restore", backup=Backup(1, 2, **content)), wait=False)
    )
    return cluster.run_for(3)


def failure_of(cluster: ManagedCluster, request: int) -> str:
    response = cluster.response(request)
    assert response is not None
    assert response.fault
    return response.text


def succeed(cluster: ManagedCluster, action: str, *names: str, count: int = 0) -> list[str]:
    request = cluster.ask_master(action, *names, count=count)
    done = cluster.run_for(1)
    response = cluster.response(request)
    assert response is not None
    assert not response.fault, response
    return sorted(done)


def crash(
    cluster: ManagedCluster,
    name: str,
    address: str,
    run_s: float,
    times: int = 1,
    expected: bool = False,
) -> None:
    facts = ExitFacts(code=int(not expected), run_time_ms=int(run_s * 1000))
    for _ in range(times):
        cluster.report_states(
            name, address, S.EXITED, expected=expected, again=True, exit_facts=facts
        )
        cluster.report_states(name, address, S.STARTING, S.RUNNING)
