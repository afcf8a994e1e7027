"""`supvisors check` gives the reasons against a failover that lie outside the rules file.

tests/integration/rules/test_rules_examples.py compares the reasons in the rules with real hosts.
"""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.support.cli.harness import BASE, run, write

RULES = """<root><application name="web"><start_sequence>1</start_sequence>
<program name="web"><start_sequence>1</start_sequence>{strategy}</program></application></root>"""
RESTART = "<running_failure_strategy>RESTART_PROCESS</running_failure_strategy>"
TWO = "address_list = <alpha>127.0.0.1:15001, <beta>127.0.0.1:15011"


def configure(directory: Path, options: str, strategy: str, autostart: bool = False) -> Path:
    write(directory, RULES.format(strategy=strategy), "rules.xml")
    section = f"[supvisors]\nrules_file = %(here)s/rules.xml\n{options}\n"
    return write(directory, f"{BASE}{section}[program:web]\ncommand = a\nautostart = {autostart}\n")


@pytest.mark.parametrize(
    ("options", "autostart", "reasons"),
    [
        (TWO, False, []),
        (TWO, True, ["autostart"]),
        ("", False, ["single_host"]),
        (f"{TWO}\nquorum = 2", False, ["quorum"]),
        (f"{TWO}\ndirectors = alpha", False, ["single_director"]),
    ],
)
def test_check_lists_the_configuration_settings_that_prevent_a_failover(
    tmp_path: Path, options: str, autostart: bool, reasons: list[str]
) -> None:
    result = json.loads(
        run("check", "--json", configure(tmp_path, options, RESTART, autostart)).stdout
    )
    assert result["ok"]
    assert result["no_failover"] == [{"processes": ["web:web"], "reason": r} for r in reasons]


def test_prints_the_rule_the_reason_and_the_fix_and_still_succeeds(tmp_path: Path) -> None:
    done = run("check", configure(tmp_path, TWO, ""))
    assert done.returncode == 0
    (line,) = (line for line in done.stdout.splitlines() if "fail over" in line)
    for fact in ("rules.xml:2", "web:web", "CONTINUE", "RESTART_PROCESS"):
        assert fact in line
