"""The examination of the definitions that an update would load, on real supervisords."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.live.cluster import QUICK
from tests.support.live.managed import managed, wait_copies

pytestmark = pytest.mark.slow

BEFORE = """
[group:shop]
programs = web, unchanged
failover = together
addresses = alpha
[program:web]
command = sleep 1000
startsecs = 0
[program:unchanged]
command = /missing
autostart = false
"""
AFTER = """
[group:shop]
programs = web, unchanged, added
failover = together
addresses = alpha
floating_address = 198.51.100.1/24
[program:web]
command = sleep 1000
directory = %(here)s/release
[program:unchanged]
command = /missing
autostart = false
[program:added]
command = /missing
[program:plain]
command = /missing
autostart = false

[program:own_path]
command = tool
environment = PATH="%(here)s/bin"
stdout_logfile = /dev/stdout
stdout_logfile_maxbytes = 0
stderr_logfile = NONE
[program:script]
command = sh ./tool
directory = %(here)s/bin
stdout_logfile = %(here)s/script.log
stderr_logfile = syslog
[fcgi-program:fcgi]
command = sleep 1000
socket = unix://%(here)s/fcgi.sock
[eventlistener:listener]
command = sleep 1000
events = TICK_60
"""
#: Makes the examination hang at the directory /hanging, in supervisord and so in its child.
HANGING = """
import os, time
is_directory = os.path.isdir
os.path.isdir = lambda path: time.sleep(600) if path == "/hanging" else is_directory(path)
"""


def replace_programs(conf: str | Path, programs: str) -> None:
    Path(conf).write_text(Path(conf).read_text().replace(BEFORE, programs))


def test_preview_reports_the_defects_of_new_definitions_only(tmp_path: Path) -> None:
    with managed(tmp_path, "<root/>", QUICK, BEFORE) as hosts:
        hosts.start()
        wait_copies(hosts, "shop:web", ["alpha"])
        for name, host in hosts.by_name.items():
            here = Path(host.conf).parent
            (here / "bin").mkdir()
            (here / "bin" / "tool").touch(mode=0o755)
            if name == "alpha":
                (here / "release").mkdir()
            replace_programs(host.conf, AFTER)

        preview = hosts.by_name["gamma"].rpc().supvisors.preview_deployment("", "")

        missing = {"shop:added": "executable", "plain:plain": "executable"}
        assert preview["problems"] == {}
        assert preview["hosts"]["alpha"]["defects"] == missing
        assert preview["hosts"]["beta"]["defects"] == {**missing, "shop:web": "directory"}


def test_reread_reports_an_examination_that_hangs(tmp_path: Path) -> None:
    with managed(tmp_path, "<root/>", QUICK, BEFORE) as hosts:
        beta = hosts.by_name["beta"]
        beta.module_path("sitecustomize.py").write_text(HANGING)
        hosts.start()
        wait_copies(hosts, "shop:web", ["alpha"])
        added = "[program:new]\ncommand = sleep 1000\ndirectory = /hanging\n"
        replace_programs(beta.conf, BEFORE + added)

        found = hosts.by_name["gamma"].rpc().supvisors.reread_configuration("beta")

        assert found["defects"] == {"new:new": "timeout"}
