"""`supvisors rules check` reports each error with its line, without a running supervisord."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest

from tests.support.cli.harness import BASE, check_one_line, run, write
from tests.support.live.managed import RULES
from tests.support.messages import assert_mentions

PROGRAMS = "[program:web]\ncommand = sleep 1\n[program:db]\ncommand = sleep 1\nautostart = false\n"
ADDRESSES = "[supvisors]\naddress_list = <alpha>localhost:65001, <beta>localhost:65011\n"
TEXT = """<root>
  <application name="db"><program name="db">
    <addresses>beta</addresses>
    <start_sequence>{}</start_sequence>
  </program></application>
</root>
"""


def test_a_rules_file_can_be_checked_without_a_configuration(tmp_path: Path) -> None:
    """Without a configuration, any host or program name is accepted."""
    done = run("rules", "check", write(tmp_path, TEXT.format(1), "rules.xml"))
    assert done.returncode == 0, done.stderr
    assert "rules.xml: " in done.stdout
    assert done.stdout.startswith("OK: ")
    assert done.stdout.endswith(": checked without a supervisord.conf (applications: db)\n")


def test_every_error_is_reported_with_its_line_number(tmp_path: Path) -> None:
    text = TEXT.format("soon").replace("</program>", "<colour>red</colour></program>")
    rules = write(tmp_path, text, "rules.xml")
    done = run("rules", "check", rules)
    assert done.returncode == 1
    first, second, last = done.stdout.splitlines()
    assert first.startswith(f"error: {rules}:4: ")
    assert "start_sequence = 'soon': " in first
    assert first.endswith(".")
    assert second.startswith(f"error: {rules}:5: ")
    assert "colour" in second
    assert last == f"{rules}: 2 errors"


def test_rules_are_checked_against_the_given_configuration(tmp_path: Path) -> None:
    rules = write(tmp_path, TEXT.format(1), "rules.xml")
    conf = write(tmp_path, f"{BASE}{PROGRAMS}{ADDRESSES}")
    done = run("rules", "check", rules, "-c", conf)
    assert (done.returncode, done.stderr) == (0, "")
    assert f": checked against {conf} (applications: db)" in done.stdout

    rules.write_text(TEXT.format(1).replace("beta", "gamma"))
    done = run("rules", "check", rules, "-c", conf)
    assert done.returncode == 1
    assert f"{rules}:3: " in done.stdout
    assert "gamma is not a host of this cluster" in done.stdout

    rules.write_text(TEXT.format(1).replace('program name="db"', 'program name="dbx"'))
    done = run("rules", "check", rules, "-c", conf)
    assert done.returncode == 0
    assert "warning: " in done.stdout
    assert_mentions(done.stdout, "no process", "group db")


def test_a_configuration_error_does_not_hide_errors_in_the_rules(tmp_path: Path) -> None:
    rules = write(tmp_path, TEXT.format("soon"), "rules.xml")
    conf = write(tmp_path, f"{BASE}{PROGRAMS}{ADDRESSES}event_port = sixty\n")
    done = run("rules", "check", rules, "-c", conf)
    assert done.returncode == 1
    assert "start_sequence = 'soon'" in done.stdout
    assert "event_port" not in done.stdout  # 'supvisors check' reports that error


def test_json_output_includes_the_rules_digest(tmp_path: Path) -> None:
    rules = tmp_path / "rules.xml"
    shutil.copy(RULES, rules)
    done = run("rules", "check", rules, "--json")
    result = json.loads(done.stdout)
    assert (done.returncode, result["ok"], result["findings"], result["conf"]) == (
        0,
        True,
        [],
        None,
    )
    assert len(result["digest"]) == 12
    rules.write_text("<root>")
    done = run("rules", "check", rules, "--json")
    result = json.loads(done.stdout)
    assert (done.returncode, result["ok"], result["digest"]) == (1, False, None)
    assert result["findings"][0]["severity"] == "fault"


@pytest.mark.parametrize("name", ["none.xml", "."])
def test_a_path_that_is_not_a_file_is_rejected(name: str, tmp_path: Path) -> None:
    done = run("rules", "check", tmp_path / name)
    check_one_line(done, 1, "is not a file", "path of a rules file")
