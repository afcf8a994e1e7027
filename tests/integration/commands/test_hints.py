"""The commands that hints suggest succeed."""

from __future__ import annotations

import re
from pathlib import Path
from xmlrpc.client import Fault

import pytest

from tests.support.cli.harness import run
from tests.support.live.harness import LiveHost, wait_for

RULES = """<root><application name="shop">
  <program name="merged"/><program name="mistyped"/><program name="mute"/><program name="piped"/>
</application></root>"""
PROGRAMS = """
[group:shop]
programs = merged, mistyped, mute, piped

[program:merged]
command = sh -c "echo out of paper >&2; exit 3"
redirect_stderr = true
autostart = false
startsecs = 1000
startretries = 0

[program:mute]
command = false
stdout_logfile = NONE
stderr_logfile = NONE
autostart = false
startsecs = 1000
startretries = 0

[program:piped]
command = false
redirect_stderr = true
stdout_logfile = /dev/null
stdout_logfile_maxbytes = 0
autostart = false
startsecs = 1000
startretries = 0

[program:mistyped]
command = /no/such/program
stderr_logfile = %(here)s/mistyped.log
autostart = false
startretries = 0
"""


def test_a_failed_start_suggests_tail_only_if_it_shows_the_error(
    host: LiveHost, tmp_path: Path
) -> None:
    (rules := tmp_path / "hints.xml").write_text(RULES)
    host.write(PROGRAMS)
    host.start()
    wait_for(lambda: run("rules", "apply", rules, "--yes", "-c", host.conf).returncode == 0)

    failed = run("start", "shop:merged", "-c", host.conf)
    (command,) = re.findall(r"'supvisors (tail .*?)'", failed.stderr)
    shown = run(*command.split(), "-c", host.conf)
    assert (shown.returncode, shown.stdout) == (0, "out of paper\n"), shown.stderr
    with pytest.raises(Fault, match="'NO_FILE: shop:merged has redirect_stderr") as no_stderr:
        host.rpc().supvisors.tail_process("shop:merged", "", "stderr", 100)
    assert "stderr_logfile" not in no_stderr.value.faultString

    for action in ("start", "why"):
        done = run(action, "shop:mistyped", "-c", host.conf)
        assert "supvisors tail" not in done.stdout + done.stderr
        assert "supvisors cluster update" in done.stdout + done.stderr
        assert "(can't find command" in done.stdout + done.stderr

        for name in ("shop:mute", "shop:piped"):
            done = run(action, name, "-c", host.conf)
            assert "supvisors tail" not in done.stdout + done.stderr
            assert "set stdout_logfile" in done.stdout + done.stderr
