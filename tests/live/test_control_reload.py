"""A host is reloaded again and again: what runs there alone runs there again each time."""

from __future__ import annotations

from pathlib import Path
from typing import Final
from xmlrpc.client import Fault

import pytest

from tests.live.cluster import LONG
from tests.live.harness import Site, wait_for
from tests.live.managed import managed, pid_of, programs, wait_copies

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
TIMES: Final = 10 if LONG else 3


@pytest.mark.long("live-long")
def test_what_runs_on_one_host_alone_runs_after_each_reload(tmp_path: Path) -> None:
    with managed(tmp_path, RULES, written=programs({"app": ("only",)})) as hosts:
        hosts.start()
        wait_copies(hosts, "app:only", ["gamma"])
        gamma = hosts.sites["gamma"]
        for _ in range(TIMES):
            before = pid_of(hosts, "app:only", "gamma")
            gamma.ctl("reload")
            wait_for(lambda pid=before: runs_anew(gamma, pid), hosts.logs)  # type: ignore[misc]
            hosts.wait_true()
        wait_copies(hosts, "app:only", ["gamma"])


def runs_anew(gamma: Site, before: int) -> bool:
    """Tell whether the program runs again, as a process that was not there before."""
    try:
        info = gamma.info("app:only")
    except (OSError, Fault):  # supervisord ends, or begins
        return False
    return bool(info["statename"] == "RUNNING" and info["pid"] != before)
