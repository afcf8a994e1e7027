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
WARNING: Final = 'supvisors_warnings_by_code{code="%s"}'
CLUSTER: Final = 'supvisors_cluster_health{status="Degraded"}'
STANDBYS: Final = 'supvisors_application_standbys{application="shop"}'
PAUSED: Final = 'supvisors_application_paused{application="shop"}'
JOB: Final = 'supvisors_job_failed{process="shop:report"}'
#: One sample a minute, in promtool's notation. It includes the effects of one failover.
HEALTHY: Final = {
    "supvisors_agent_up": "1x5 0 1x5",
    "supvisors_is_master": "1x5 0 1x5",
    SILENT: "0x5 1 0x5",
    DOWN: "0x5 1 0x5",
    DEGRADED: "0x6 1 0x4",
    "supvisors_process_restarts_total": "0x5 1x6",
    "supvisors_journal_lost_total": "0x12",
    CLUSTER: "0x5 1 0x5",
    STANDBYS: "2x5 0 2x5",
}
FAULTS: Final = {
    "SupvisorsAgentDown": {"supvisors_agent_up": "0x12"},
    "SupvisorsNotOneMaster": {"supvisors_is_master": "0x12"},
    "SupvisorsHostLost": {SILENT: "1x12"},
    "SupvisorsApplicationFailed": {DOWN: "1x12"},
    "SupvisorsApplicationDegraded": {DEGRADED: "1x12"},
    "SupvisorsCrashLoop": {"supvisors_process_restarts_total": "0+1x12"},
    "SupvisorsJournalLosesEvents": {"supvisors_journal_lost_total": "0x8 7x3"},
    "SupvisorsSupervisordStalled": {
        WARNING % "supervisord_not_responding": "1x12",
        CLUSTER: "1x12",
    },
    "SupvisorsHookFailing": {WARNING % "hook_failing": "1x12"},
    "SupvisorsJobFailed": {JOB: "1x12"},
    "SupvisorsDeploymentFailed": {WARNING % "update_failed": "1x12"},
    "SupvisorsNoStandby": {
        STANDBYS: "0x12",
        'supvisors_application_unready_host{application="shop"}': "1x12",
    },
    "SupvisorsPauseForgotten": {PAUSED: "1x250", DOWN: "1x250", JOB: "1x250", CLUSTER: "1x250"},
    "SupvisorsWarning": {WARNING % "clock_skew": "1x12"},
    "SupvisorsClusterUnhealthy": {CLUSTER: "1x12"},
}


def in_job(job: str, series: str) -> str:
    name, _, labels = series.removesuffix("}").partition("{")
    return f'{name}{{job="{job}",{labels}}}'


def test_every_sample_alert_is_tested_and_has_a_severity() -> None:
    assert re.findall(r"alert: (\w+)", ALERTS.read_text()) == list(FAULTS)
    assert len(re.findall(r"severity: (?:critical|warning)", ALERTS.read_text())) == len(FAULTS)


@pytest.mark.needs("prometheus")
@pytest.mark.parametrize("name", FAULTS)
def test_each_alert_fires_for_its_fault_and_not_for_a_failover(tmp_path: Path, name: str) -> None:
    """Another cluster, in which the same application is paused, changes nothing."""
    minutes = 250 if PAUSED in FAULTS[name] else 12
    series = {in_job("supvisors-live", k): v for k, v in (HEALTHY | FAULTS[name]).items()}
    series |= {in_job("supvisors-test", k): v for k, v in (HEALTHY | {PAUSED: "1x12"}).items()}
    expected = {FIRED % "alertname, job": [f'{{alertname="{name}",job="supvisors-live"}}']}
    check_queries(tmp_path, series, expected, minutes)


@pytest.mark.needs("prometheus")
@pytest.mark.parametrize("is_off", [0, 1])
def test_silent_host_fires_alerts_unless_it_is_off_on_purpose(tmp_path: Path, is_off: int) -> None:
    series = {
        in_job("supvisors", SILENT): "0 1x11",
        'up{job="supvisors",instance="b"}': "1 0x11",
        'supvisors_info{job="supvisors",address="beta",instance="b"}': "1 stale",
        'supvisors_address_off{job="supvisors",address="beta",instance="a"}': f"0 {is_off}x11",
    }
    fired = ['{alertname="SupvisorsAgentDown"}', '{alertname="SupvisorsHostLost"}']
    check_queries(tmp_path, HEALTHY | series, {FIRED % "alertname": [] if is_off else fired})
