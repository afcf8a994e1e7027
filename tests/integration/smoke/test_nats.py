"""A program fails over in a cluster that communicates through a real NATS server."""

from __future__ import annotations

from pathlib import Path

from tests.support.live.managed import programs, wait_copies
from tests.support.live.topologies import DIRECTORS, in_topology

RULES = """<root><application name="shop">
  <start_sequence>1</start_sequence>
  <running_failure_strategy>RESTART_PROCESS</running_failure_strategy>
  <program name="web"><start_sequence>1</start_sequence><addresses>far,beta</addresses></program>
</application></root>"""


def test_program_of_a_dead_member_fails_over_to_a_director(tmp_path: Path) -> None:
    rules = tmp_path / "rules.xml"
    rules.write_text(RULES)
    written = programs({"shop": ("web",), "station": ("radio",)})
    with in_topology(tmp_path, "nats", written, f"rules_file = {rules}") as hosts:
        hosts.start()
        wait_copies(hosts, "shop:web", ["far"], "far")
        hosts.cause_events("far", observers=DIRECTORS)

        hosts.kill_host("far")

        wait_copies(hosts, "shop:web", ["beta"], *DIRECTORS)
