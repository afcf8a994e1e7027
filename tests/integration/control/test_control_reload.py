"""A program that may run on only one host starts again after each reload of that host."""

from __future__ import annotations

from pathlib import Path
from typing import Final
from xmlrpc.client import Fault

import pytest

from tests.support.live.harness import LiveHost, wait_for
from tests.support.live.managed import managed, pid_of, programs, wait_copies
from tests.support.runner.scale import LIVE_SCALE

pytestmark = pytest.mark.slow

RULES: Final = """
<root>
  <application name="app">
    <start_sequence>1</start_sequence>
    <program name="only">
      <addresses>gamma</addresses>
      <start_sequence>1</start_sequence>
      <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
    </program>
  </application>
</root>
"""
TIMES: Final = 10 * LIVE_SCALE


@pytest.mark.long("live-long")
def test_pinned_program_runs_again_after_each_reload_of_its_host(tmp_path: Path) -> None:
    with managed(tmp_path, RULES, written=programs({"app": ("only",)})) as hosts:
        hosts.start()
        wait_copies(hosts, "app:only", ["gamma"])
        gamma = hosts.by_name["gamma"]
        for _ in range(TIMES):
            before = pid_of(hosts, "app:only", "gamma")
            gamma.ctl("reload")
            wait_for(lambda pid=before: runs_again(gamma, pid), hosts.logs)  # type: ignore[misc]
            hosts.wait_consistent()
        wait_copies(hosts, "app:only", ["gamma"])


def runs_again(gamma: LiveHost, before: int) -> bool:
    """Return whether the program is running with a new PID."""
    try:
        info = gamma.info("app:only")
    except (OSError, Fault):  # supervisord is reloading
        return False
    return bool(info["statename"] == "RUNNING" and info["pid"] != before)
