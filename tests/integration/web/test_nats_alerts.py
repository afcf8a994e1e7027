"""The sample alerts for NATS mode fire for their fault only, as Prometheus evaluates them.

`tests/integration/nats/test_nats_operations.py` checks the metrics themselves against real servers.
"""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Final

import pytest

from supvisors.web.routes.metrics import METRICS
from tests.support.tree import ROOT
from tests.support.web.harness import succeed, tool

ALERTS: Final = ROOT / "examples/http/nats-alerts.yml"
#: One sample a minute, in promtool's notation. It includes the effects of one server restart.
HEALTHY: Final = {
    "connected": "1x5 0 1x5",
    "disconnects_total": "0x5 1x6",
    "lease_age_seconds": "2x5 12 2x5",
    "lease_token": "1x5 2x6",
    "stream_replicas": "3x5 2 2 3x4",
    "stream_lag_events": "0x5 4 1 0x4",
    "stream_lost_total": "0x12",
}
FAULTS: Final = {
    "SupvisorsNatsDisconnected": {"connected": "0x12", "stream_lag_events": "0+9x12"},
    "SupvisorsNatsConnectionUnstable": {"disconnects_total": "0+1x12"},
    "SupvisorsLeaseNotRenewed": {"lease_age_seconds": "2+60x12"},
    "SupvisorsLeaseUnstable": {"lease_token": "1+1x12"},
    "SupvisorsNatsReplicaMissing": {"stream_replicas": "2x12"},
    "SupvisorsNatsStreamLag": {"stream_lag_events": "4x12"},
    "SupvisorsNatsStreamLosesEvents": {"stream_lost_total": "0x8 7x3"},
}


def scenario(changes: dict[str, str], fired: list[str]) -> dict[str, object]:
    series = [
        {"series": f'supvisors_nats_{name}{{instance="d1"}}', "values": values}
        for name, values in {**HEALTHY, **changes}.items()
    ]
    check = {
        "expr": 'max by (alertname) (max_over_time(ALERTS{alertstate="firing"}[15m]))',
        "eval_time": "12m",
        "exp_samples": [{"labels": f'{{alertname="{name}"}}', "value": 1} for name in fired],
    }
    return {"interval": "1m", "input_series": series, "promql_expr_test": [check]}


def test_every_alert_is_tested_documented_and_uses_existing_metrics() -> None:
    text = ALERTS.read_text()
    assert re.findall(r"alert: (\w+)", text) == list(FAULTS)
    assert set(re.findall(r"supvisors_(\w+)", text)) <= METRICS.keys()
    page = (ROOT / "docs/large-clusters.md").read_text()
    assert [name for name in FAULTS if f"`{name}`" not in page] == []


@pytest.mark.needs("prometheus")
def test_each_alert_fires_for_its_fault_and_not_for_a_server_restart(tmp_path: Path) -> None:
    scenarios = [scenario({}, []), *(scenario(each, [name]) for name, each in FAULTS.items())]
    file = tmp_path / "test.yml"
    file.write_text(json.dumps({"rule_files": [str(ALERTS)], "tests": scenarios}))
    succeed(tool("promtool"), "test", "rules", str(file))
