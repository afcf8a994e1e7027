"""Starts an application, and reports the results of its health checks."""

from __future__ import annotations

from supvisors.domain.rules import ProcessRule
from supvisors.domain.runs import CheckOutcome
from tests.support.core.executing import ExecutingCluster

#: A host names the check in its report.
REASON = "readiness tcp 127.0.0.1:5432 has not passed within 60 s: connection refused"


def checked(cluster: ExecutingCluster, name: str, host: str, outcome: CheckOutcome) -> None:
    """Report the result of a check, as the agent of a host does."""
    tap = cluster.nodes[host].tap
    run = tap.runs.run(name)
    assert run is not None
    tap.runs.health.record_check(name, run.execution_id, outcome, REASON)
    record = tap.changed_reports()
    assert record is not None
    cluster.handle_input(host, record)
    cluster.seconds(1)


def started(**rules: ProcessRule) -> ExecutingCluster:
    named = {f"shop:{name}": rule for name, rule in rules.items()}
    cluster = ExecutingCluster("alpha", "beta", "gamma", rules=named)
    cluster.seconds(2)
    return cluster
