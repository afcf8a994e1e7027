"""`supvisors check` reports the health checks that could never run on a host."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from supvisors.cli.setup import supervisor_conf
from supvisors.cli.setup.section import examine_section
from tests.support.cli.harness import BASE, write

EXEC = '<liveness exec="ping"/>'
LOG = '<readiness log="up"/>'
SECTION = "[supvisors_check:ping]\n"


@pytest.mark.parametrize(
    ("check", "lines", "error", "warning"),
    [
        (EXEC, "", "the section [supvisors_check:ping] is missing", ""),
        (EXEC, SECTION, "the option command is missing", ""),
        (EXEC, f"{SECTION}command = echo 'a", "invalid quoting", ""),
        (EXEC, f"{SECTION}command = echo %(nothing)s", "%(nothing)s is not defined", ""),
        (EXEC, f"{SECTION}command = %(here)s/ping", "", "its command is missing"),
        (EXEC, f"{SECTION}command = true && false", "", "without a shell"),
        (EXEC, f"directory = /usr\n{SECTION}command = bin/env", "", ""),
        (EXEC, f"environment = PATH=/\n{SECTION}command = true", "", "its command is missing"),
        (EXEC, f"command = gosu www-data server\n{SECTION}command = true", "", "more rights"),
        (EXEC, f"user = nobody\n{SECTION}command = true", "", ""),
        pytest.param(
            EXEC,
            f"user = nobody\n{SECTION}command = true\n[supvisors]\nuser = daemon",
            "",
            "more rights",
            marks=pytest.mark.needs("root"),
        ),
        (EXEC, f"{SECTION}command = true\ntimeout = 3", "", "timeout: this unknown option"),
        (LOG, "stdout_logfile = NONE\nstderr_logfile = NONE", "", ""),
    ],
)
def test_check_without_its_command_is_one_error(
    tmp_path: Path, check: str, lines: str, error: str, warning: str
) -> None:
    text = f'<root><application name="db">\n<program pattern="db">{check}</program>'
    rules = write(tmp_path, f"{text}</application></root>", "rules.xml")
    conf = write(
        tmp_path,
        f"{BASE}[supvisors]\nrules_file = {rules}\n[program:db]\ncommand = sleep 1\n"
        f"autostart = false\nnumprocs = 2\nprocess_name = db%(process_num)d\n{lines}\n",
    )
    found = examine_section(supervisor_conf.read(str(conf)))
    located = [(each.file, each.line, error in str(each)) for each in found.faults]
    assert located == ([(str(rules), 2, True)] if error else [])
    assert not warning or warning in str(list(map(str, found.warnings)))


def test_missing_command_is_reported_at_its_line_together_with_invalid_rules(
    tmp_path: Path,
) -> None:
    lines = (
        '<root><application name="db"><program name="db">',
        '<readiness tcp="99999"/>',
        f"{EXEC}</program></application>",
        '<application pattern="(a+)+"><program pattern="("/></application></root>',
    )
    rules = write(tmp_path, "\n".join(lines), "rules.xml")
    programs = "[program:db]\ncommand = sleep 1\n[program:other]\ncommand = sleep 1\n"
    conf = write(tmp_path, f"{BASE}[supvisors]\nrules_file = {rules}\n{programs}")
    errors = examine_section(supervisor_conf.read(str(conf))).faults
    assert [each.line for each in errors] == [2, 3, 4, 4]
    assert "[supvisors_check:ping] is missing" in str(errors[1])


@pytest.mark.needs("root")
@pytest.mark.parametrize(
    ("lines", "is_skipped"),
    [
        ("command = true", False),
        ("command = true\n[program:web]\ncommand = true\nuser = nobody", True),
        ("command = sh -c 'exec %(here)s/script'", True),
        ("command = sh -c script", True),
        ("command = sh %(here)s/shared", True),
        ("command = sh %(here)s/script\nallow_root = true", False),
    ],
)
def test_check_as_root_needs_allow_root_if_another_user_is_involved(
    tmp_path: Path, lines: str, is_skipped: bool
) -> None:
    shutil.chown(write(tmp_path, "", "script"), "nobody")
    shutil.chown(write(tmp_path, "", "shared"), group=65534)
    (tmp_path / "script").chmod(0o755)
    (tmp_path / "shared").chmod(0o664)
    rule = f'<failover>together</failover><program name="db">{EXEC}</program>'
    text = f'<root><application name="db">{rule}</application></root>'
    options = f"[supvisors]\nrules_file = {write(tmp_path, text, 'rules.xml')}\n"
    program = "[program:db]\ncommand = sleep 1\ndirectory = /\n"
    program += f'environment = PATH="{tmp_path}:/usr/bin:/bin"\n'
    conf = write(tmp_path, f"{BASE}{options}{program}{SECTION}{lines}\n")
    found = examine_section(supervisor_conf.read(str(conf)))
    errors = [*found.faults, *found.rule_faults]
    assert ["allow_root = true" in each.hint for each in errors] == [True] * is_skipped
