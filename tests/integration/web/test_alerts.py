"""The sample alerts fire for their fault only, as Prometheus evaluates them.

`tests/integration/health/test_alarms.py` evaluates them with the metrics of a real cluster.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

import pytest

from tests.support.web.alerts import ALERTS, FIRED, check_queries

DOWN: Final = 'supvisors_application_health{application="shop",status="Down"}'
DEGRADED: Final = 'supvisors_application_health{application="shop",status="Degraded"}'
SILENT: Final = 'supvisors_address_state{address="beta",state="SILENT"}'
#: One sample a minute, in promtool's notation. It includes the effects of one failover.
HEALTHY: Final = {
    "supvisors_agent_up": "1x5 0 1x5",
    "supvisors_is_master": "1x5 0 1x5",
    SILENT: "0x5 1 0x5",
    DOWN: "0x5 1 0x5",
    DEGRADED: "0x6 1 0x4",
    "supvisors_process_restarts_total": "0x5 1x6",
    "supvisors_journal_lost_total": "0x12",
}
FAULTS: Final = {
    "SupvisorsAgentDown": {"supvisors_agent_up": "0x12"},
    "SupvisorsNotOneMaster": {"supvisors_is_master": "0x12"},
    "SupvisorsHostLost": {SILENT: "1x12"},
    "SupvisorsApplicationFailed": {DOWN: "1x12"},
    "SupvisorsApplicationDegraded": {DEGRADED: "1x12"},
    "SupvisorsCrashLoop": {"supvisors_process_restarts_total": "0+1x12"},
    "SupvisorsJournalLosesEvents": {"supvisors_journal_lost_total": "0x8 7x3"},
}


def test_every_sample_alert_is_tested() -> None:
    assert re.findall(r"alert: (\w+)", ALERTS.read_text()) == list(FAULTS)


@pytest.mark.needs("prometheus")
@pytest.mark.parametrize("name", FAULTS)
def test_each_alert_fires_for_its_fault_and_not_for_a_failover(tmp_path: Path, name: str) -> None:
    expected = {FIRED % "alertname": [f'{{alertname="{name}"}}']}
    check_queries(tmp_path, HEALTHY | FAULTS[name], expected)


@pytest.mark.needs("prometheus")
@pytest.mark.parametrize("is_off", [0, 1])
def test_silent_host_fires_alerts_unless_it_is_off_on_purpose(tmp_path: Path, is_off: int) -> None:
    series = {
        SILENT: "0 1x11",
        'up{job="supvisors",instance="b"}': "1 0x11",
        'supvisors_info{address="beta",instance="b"}': "1 stale",
        'supvisors_address_off{address="beta",instance="a"}': f"0 {is_off}x11",
    }
    fired = ['{alertname="SupvisorsAgentDown"}', '{alertname="SupvisorsHostLost"}']
    check_queries(tmp_path, HEALTHY | series, {FIRED % "alertname": [] if is_off else fired})
