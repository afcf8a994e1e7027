"""`supvisors check` rejects the configurations in which `self_fence` cannot keep its guarantee."""

from __future__ import annotations

from pathlib import Path

import pytest

from supvisors.cli.setup import supervisor_conf
from supvisors.cli.setup.section import examine_rules, examine_section
from supvisors.core.cluster.lease import TTL_S
from supvisors.rules.self_fence import MASTER_LEASE_S
from tests.support.cli.harness import BASE, write

RULES = """<root><application name="db">
  <self_fence>{}</self_fence><program name="db"/>
</application></root>"""


@pytest.mark.parametrize(
    ("seconds", "host_count", "options", "autostart", "error"),
    [
        (7, 3, "", False, ""),
        (6, 3, "", False, "a change of master, which takes 7 s"),
        (7, 3, "tick_period = 2", False, "at least 14"),
        (2, 3, "tick_period = 0.25", False, ""),
        (2, 3, "tick_period = 0.3", False, "at least 3,"),
        ("auto", 3, "tick_period = 2", False, ""),
        ("auto", 2, "quorum = 1", False, "Set quorum = 2"),
        ("auto", 2, "", False, ""),
        ("auto", 3, "directors = alpha, beta", False, "Name a third director"),
        ("auto", 3, "", True, "Set autostart = false"),
        (-1, 3, "", False, "Use suspend, auto or a whole number"),
        (16, 3, "quorum = 1", False, "the quorum is 1 of 3 directors"),
        (16, 2, "quorum = 1", False, "Set quorum = 2"),
        (16, 2, "", False, ""),
        (16, 2, "quorum = 2", False, ""),
        (16, 1, "", False, ""),
        (16, 3, "", True, "Set autostart = false"),
        (0, 2, "", True, ""),
    ],
)
def test_unsafe_self_fence_is_an_error(
    tmp_path: Path, seconds: int | str, host_count: int, options: str, autostart: bool, error: str
) -> None:
    rules = write(tmp_path, RULES.format(seconds), "rules.xml")
    hosts = ["<alpha>localhost:65001", "<beta>localhost:65011", "<gamma>localhost:65021"]
    conf = write(
        tmp_path,
        f"{BASE}[program:db]\ncommand = sleep 1\nautostart = {autostart}\n[supvisors]\n"
        f"address_list = {', '.join(hosts[:host_count])}\nrules_file = {rules}\n{options}\n",
    )
    reading = supervisor_conf.read(str(conf))
    for found in (examine_section(reading), examine_rules(str(rules), reading)):
        assert [error in str(each) for each in found.faults] == ([True] if error else [])


def test_master_lease_duration_used_by_check_equals_the_real_lease_ttl() -> None:
    assert MASTER_LEASE_S == TTL_S
