"""A signal for an application, or for all programs, spares a floating address."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cli.harness import run
from tests.support.live.cluster import QUICK
from tests.support.live.harness import wait_for
from tests.support.live.managed import managed

pytestmark = pytest.mark.slow

#: The address program is recognised by the name of its executable.
PROGRAMS = """
[group:shop]
programs = web, ip
[program:web]
command = sh -c 'trap "" WINCH; exec sleep 1000'
startsecs = 0
[program:ip]
command = sh %(here)s/../supvisors-ip 192.0.2.50
startsecs = 0
"""


def test_only_a_signal_that_names_the_address_reaches_it(tmp_path: Path) -> None:
    (tmp_path / "supvisors-ip").write_text("exec sleep 1000\n")
    with managed(tmp_path, "<root/>", QUICK, PROGRAMS, names=("alpha",)) as hosts:
        hosts.start()
        alpha = hosts.by_name["alpha"]
        wait_for(lambda: alpha.rpc().supvisors.get_process_info("shop:ip")[0]["addresses"])

        for name in ("shop", "shop:", "shop:*"):
            sent = run("signal", "WINCH", name, "-c", alpha.conf).stdout
            assert "shop:web" in sent
            assert "shop:ip" not in sent
        assert "shop:ip" in run("signal", "WINCH", "shop:ip", "-c", alpha.conf).stdout

        supervisor = alpha.rpc().supervisor
        assert [each["name"] for each in supervisor.signalProcessGroup("shop", "WINCH")] == ["web"]
        assert "ip" not in [each["name"] for each in supervisor.signalAllProcesses("WINCH")]
        assert supervisor.signalProcess("shop:ip", "WINCH")
