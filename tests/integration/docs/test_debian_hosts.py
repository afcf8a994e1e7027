"""The Debian hosts, on which the guides, the drills and the random operator run."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.support.debian.checkout import guides_root
from tests.support.debian.hosts import debian_hosts
from tests.support.live.harness import wait_for

pytestmark = [pytest.mark.needs("netns", "mmdebstrap", "debian-12"), pytest.mark.timeout(1800)]


def test_running_command_does_not_delay_a_shutdown(tmp_path: Path) -> None:
    with (
        ThreadPoolExecutor(1) as colleague,
        debian_hosts(tmp_path, ["alpha"], root=guides_root()) as hosts,
    ):
        host = hosts["alpha"]
        command = colleague.submit(host.attempt, "touch /run/began; sleep 600")
        host.wait_for("test -e /run/began")

        host.attempt("poweroff")

        # systemd would wait 90 s for a process that does not end.
        wait_for(lambda: not host.is_on, "the shutdown", 80)
        assert command.result()[0] != 0
