"""`supvisors check` warns about the rules of a program that runs `supvisors-ip`."""

from __future__ import annotations

import base64
import zlib
from pathlib import Path

import pytest

from supvisors.cli.setup import supervisor_conf
from supvisors.cli.setup.section import examine_section
from supvisors.core.protocol.records import RulesRecord
from supvisors.storage.record_file import RULES, StateFile
from tests.support.cli.harness import BASE, write

XML = '<root><application name="shop">{}</application></root>'
TOGETHER = "<failover>together</failover>"
FENCE = "<self_fence>auto</self_fence>"
UNFENCED = f"{TOGETHER}<self_fence>0</self_fence>"


def suggested(
    directory: Path, rule: str | None, command: str = "supvisors-ip", group: str = "web, ip"
) -> list[str]:
    """Return the elements that the warnings about the program suggest."""
    rules = "" if rule is None else f"rules_file = {write(directory, XML.format(rule), 'r.xml')}"
    conf = write(
        directory,
        f"{BASE}[program:web]\ncommand = sleep 1\n[group:shop]\nprograms = {group}\n"
        f"[program:ip]\ncommand = {command} 192.0.2.50\nprocess_name = address\n"
        f"[supvisors]\nstate_dir = {directory}/state\n{rules}\n",
    )
    warnings = map(str, examine_section(supervisor_conf.read(str(conf))).warnings)
    own = [each for each in warnings if "program:ip" in each and "shop:address" in each]
    hints = {FENCE: "self_fence to auto", TOGETHER: "failover to together"}
    return [element for each in own for element, hint in hints.items() if hint in each]


@pytest.mark.parametrize(
    ("rule", "missing"),
    [
        (TOGETHER + FENCE, []),
        (f"<distribution>SINGLE_NODE</distribution>{FENCE}", []),
        (TOGETHER, []),
        (UNFENCED, [FENCE]),
        (f"<failover>spread</failover>{FENCE}", [TOGETHER]),
        (None, [FENCE, TOGETHER]),
    ],
)
def test_warns_about_missing_elements(tmp_path: Path, rule: str | None, missing: list[str]) -> None:
    assert suggested(tmp_path, rule) == missing


def test_warns_if_the_address_is_alone_in_its_group(tmp_path: Path) -> None:
    assert suggested(tmp_path, TOGETHER + FENCE, group="ip") == [TOGETHER]


def test_program_is_recognised_with_a_path_and_a_wrapper(tmp_path: Path) -> None:
    assert suggested(tmp_path, UNFENCED, "nice /opt/bin/supvisors-ip") == [FENCE]
    assert suggested(tmp_path, UNFENCED, "tail supvisors-ip.log") == []


@pytest.mark.parametrize("rule", ["", None])
def test_stored_rules_override_an_outdated_file(tmp_path: Path, rule: str | None) -> None:
    data = base64.b64encode(zlib.compress(XML.format(UNFENCED).encode())).decode()
    StateFile(str(tmp_path / "state"), RULES).save((RulesRecord(1, data),))
    assert suggested(tmp_path, rule) == [FENCE]


@pytest.mark.parametrize(
    "program",
    [
        "command = sleep 1\nfailover = together\nfloating_address = {}/24",
        "command = supvisors-ip {}",
    ],
)
@pytest.mark.parametrize(("address", "count"), [("198.51.100.2", 1), ("198.51.100.50", 0)])
def test_address_of_a_host_is_an_error(
    tmp_path: Path, program: str, address: str, count: int
) -> None:
    conf = write(
        tmp_path,
        f"{BASE}[program:web]\n{program.format(address)}\n"
        f"[supvisors]\nstate_dir = {tmp_path}/state\n"
        "address_list = <alpha>198.51.100.1, <beta>198.51.100.2, <gamma>198.51.100.3\n",
    )
    errors = examine_section(supervisor_conf.read(str(conf))).rule_faults
    assert ["host beta" in str(each) for each in errors] == [True] * count
