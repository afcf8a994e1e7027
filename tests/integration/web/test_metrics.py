"""The metrics are correct, and Prometheus' own tools accept them."""

from __future__ import annotations

import os
import sys

import pytest
from prometheus_client.parser import text_string_to_metric_families

from tests.support.live.harness import wait_for
from tests.support.web.harness import Host, succeed, tool
from tests.support.web.synthetic import synthetic


@pytest.mark.needs("prometheus")
def test_metrics_reflect_process_restarts_failures_and_exit_codes(host: Host) -> None:
    metric = host.anonymous.metric
    host.alice.post("processes/crash/start")
    os.kill(host.pid("camera"), 9)
    wait_for(lambda: metric("process_restarts_total", application="camera", process="camera") == 1)
    wait_for(lambda: metric("processes", application="crash", state="FATAL") == 1)
    assert metric("process_last_exit_code", application="crash", process="crash") == 3
    assert metric("process_up", application="crash", process="crash") == 0
    assert metric("address_state", address="alpha", state="RUNNING") == metric("is_master") == 1
    assert metric("journal_bytes")
    agent = {"application": "supvisors", "process": "supvisors"}
    assert 0 < (metric("process_cpu_seconds_total", **agent) or 0) < 600
    assert 10**6 < (metric("process_memory_bytes", **agent) or 0) < 10**9
    succeed(
        tool("promtool"), "check", "metrics", input=host.anonymous.get("/metrics").body.decode()
    )


@pytest.mark.needs("prometheus")
def test_metrics_and_snapshot_cover_ten_thousand_processes() -> None:
    with synthetic() as agent:
        agent.fill(10_000)
        agent.start_http_server()
        text = wait_for(
            lambda: (t := agent.caller.get("/metrics").body.decode()) * ("agent_up 1" in t)
        )
        with agent.caller.stream() as messages:
            assert len(next(messages)["data"]["process"]) == 10_000
    families = {each.name: each.samples for each in text_string_to_metric_families(text)}
    for name in ("supvisors_process_up", "supvisors_processes"):
        assert sum(sample.value for sample in families[name]) == 10_000
    succeed(tool("promtool"), "check", "metrics", input=text)


def test_metrics_recover_if_the_first_scrape_has_no_descriptor_to_import_its_library() -> None:
    program = """
import resource
from supvisors.web.routes.metrics import exposition

limits = resource.getrlimit(resource.RLIMIT_NOFILE)
resource.setrlimit(resource.RLIMIT_NOFILE, (0, limits[1]))
try:
    exposition([])
except OSError:
    resource.setrlimit(resource.RLIMIT_NOFILE, limits)
    print(exposition([("agent_up", 1)]).decode())
"""
    assert "supvisors_agent_up 1" in succeed(sys.executable, "-c", program)
