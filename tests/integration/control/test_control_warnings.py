"""Each problem causes a warning on all three hosts, which clears when the problem is fixed."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cli.harness import run
from tests.support.live.cluster import LiveCluster
from tests.support.live.harness import wait_for
from tests.support.live.managed import crash, managed, programs, wait_copies

pytestmark = pytest.mark.slow

RULES = """
<root><application name="shop"><start_sequence>1</start_sequence>
<program name="database"><required>true</required><start_sequence>1</start_sequence></program>
<program name="web"><required>true</required><start_sequence>2</start_sequence></program>
</application></root>
"""


def wait_warned(hosts: LiveCluster, *fragments: str, of: tuple[str, ...] = ()) -> None:
    """Wait until these hosts, or all, have one warning for each text and no other warning."""

    def reported(name: str) -> list[str]:
        return sorted(hosts.status(name)["warnings"])

    def is_so() -> bool:
        return all(
            len(warnings) == len(fragments)
            and all(
                fragment in warning for warning, fragment in zip(warnings, fragments, strict=True)
            )
            for warnings in map(reported, of or hosts.names)
        )

    wait_for(is_so, lambda: f"{[reported(name) for name in of or hosts.names]}\n{hosts.logs()}")


def test_warnings_appear_on_all_hosts_and_clear_with_their_cause(tmp_path: Path) -> None:
    written = programs({"shop": ("database", "web")}, lines={"web": "autorestart = false"})
    with managed(tmp_path, RULES, written=written) as hosts:
        hosts.start()
        alpha = hosts.by_name["alpha"]
        beta = hosts.by_name["beta"]
        wait_copies(hosts, "shop:web", ["alpha"])
        wait_warned(hosts)
        hosts.wait_consistent()
        done = run("status", "--check", "-c", alpha.conf)
        assert (done.returncode, done.stdout, done.stderr) == (0, "OK: no warnings\n", "")

        beta.rpc().supervisor.startProcess("shop:database")
        wait_warned(hosts, "shop:database has been running on alpha and beta for ")
        crash(hosts, "shop:web", "alpha")
        wait_warned(hosts, "shop:database has been running on", "shop:web is EXITED for ")
        done = run("status", "--check", "shop:web", "-c", beta.conf)
        assert (done.returncode, done.stderr) == (1, "")
        assert "signal 9" in done.stdout
        assert "'supvisors start shop:web'" in done.stdout

        beta.rpc().supervisor.stopProcess("shop:database")
        assert run("start", "shop:web", "-c", beta.conf).returncode == 0
        wait_warned(hosts)
        hosts.wait_consistent()

        check_silent_host_warnings(hosts)


def check_silent_host_warnings(hosts: LiveCluster) -> None:
    """Check that a silent host causes a warning until it returns or is marked as absent."""
    hosts.kill_host("gamma")
    wait_warned(hosts, "gamma", of=("alpha", "beta"))
    hosts.start("gamma")
    wait_warned(hosts)
    hosts.wait_consistent()
    hosts.by_name["gamma"].stop()
    wait_warned(hosts, "gamma is SILENT: its supervisord was shut down", of=("alpha", "beta"))
    assert run("absent", "gamma", "-c", hosts.by_name["alpha"].conf).returncode == 0
    wait_warned(hosts, of=("alpha", "beta"))
