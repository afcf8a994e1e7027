"""Superlance's `httpok` behaves under failover as docs/health-checks.md describes."""

from __future__ import annotations

import re
import shlex
import subprocess
from pathlib import Path

from tests.support.docs.shell import BIN
from tests.support.live.harness import TIMEOUT_S, LiveHost, serving
from tests.support.ports import free_port
from tests.support.tree import ROOT

(COMMAND,) = re.findall(r"command = (httpok .*)", (ROOT / "docs/health-checks.md").read_text())
SHOP = "[group:shop]\nprograms = web\nfailover = together\n[program:web]\ncommand = sleep 1000\n"


def mail_after_one_tick(host: LiveHost, command: str) -> str:
    """Run `httpok` against a closed port until its input ends, and return the mail that it sent."""
    mail = host.directory / "mail"
    mail.write_text("")
    program, *arguments = shlex.split(command.replace("8000", str(free_port())))
    done = subprocess.run(
        [BIN / program, "-s", f"/bin/cat > {mail}", *arguments],
        env={"SUPERVISOR_SERVER_URL": f"unix://{host.directory}/supervisor.sock"},
        input="eventname:TICK_60 len:0\n",
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )
    assert "RESULT 2\nOK" in done.stdout, done.stderr
    return mail.read_text()


def test_documented_httpok_acts_only_where_the_program_runs(tmp_path: Path) -> None:
    with serving(tmp_path, SHOP) as host:
        host.wait_state("shop:web", "RUNNING")
        assert not mail_after_one_tick(host, COMMAND.replace("-p web", "-p shop:web"))
        assert "shop:web restarted" in mail_after_one_tick(host, COMMAND)

        host.ctl("stop", "shop:web")
        assert not mail_after_one_tick(host, COMMAND)
        assert mail_after_one_tick(host, COMMAND.replace(" -E", ""))
