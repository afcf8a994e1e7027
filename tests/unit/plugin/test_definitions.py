"""The digests of the groups depend on the files, and not on the supervisord that reads them."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

FILE = """
[supervisord]
logfile = %(here)s/supervisord.log
environment = ONE="1", TWO="2", PYTHONPATH="/srv"
[unix_http_server]
file = %(here)s/supervisor.sock
[rpcinterface:supvisors]
supervisor.rpcinterface_factory = supvisors.plugin:make_supvisors_rpcinterface
[supvisors]
http_port = 8080
[supvisors_hook:mail]
command = mail root
[supvisors_check:ping]
command = true

[group:shop]
programs = db, web
failover = together
floating_address = 192.0.2.1/24
[program:db]
command = sleep 1
readiness = exec=ping
[program:web]
command = sleep 1
requires = :db, fcgi, listener
exitcodes = 0, 2
numprocs = 2
process_name = web_%(process_num)d
[fcgi-program:fcgi]
command = sleep 1
socket = unix://%(here)s/fcgi.sock
[eventlistener:listener]
command = sleep 1
events = TICK_5, TICK_60, PROCESS_STATE, PROCESS_LOG
"""
PRINT_DIGESTS = """
import json, sys
from supervisor.options import ServerOptions
options = ServerOptions()
options.configfile = sys.argv[1]
options.process_config(do_usage=False)
print(json.dumps({each.name: each.supvisors_digest for each in options.process_group_configs}))
"""


def digests(conf: Path, boot: int) -> dict[str, str]:
    """Read the file in a new interpreter, with new socket paths and another order of sets."""
    environment = {**os.environ, "PYTHONHASHSEED": str(boot)}
    output = subprocess.check_output([sys.executable, "-c", PRINT_DIGESTS, conf], env=environment)
    return dict(json.loads(output))


def test_reboot_changes_no_digest(tmp_path: Path) -> None:
    conf = tmp_path / "supervisord.conf"
    conf.write_text(FILE)
    first = digests(conf, boot=1)

    assert {*first} == {"supvisors", "supvisors_http", "shop", "fcgi", "listener"}
    assert digests(conf, boot=2) == first


def test_option_of_the_http_server_changes_its_digest(tmp_path: Path) -> None:
    conf = tmp_path / "supervisord.conf"
    conf.write_text(FILE)
    before = digests(conf, boot=1)
    conf.write_text(FILE.replace("8080", "8081"))
    after = digests(conf, boot=1)

    assert [name for name in before if before[name] != after[name]] == ["supvisors_http"]
