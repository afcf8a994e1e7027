"""A mesh works up to its limit of files, and says so in words beyond it."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.live.cluster import EVERY_S
from tests.live.harness import Site, descriptors, wait_for
from tests.live.mesh import peers_of, running, write_mesh

pytestmark = pytest.mark.needs("open-files")

REFUSAL = "171 hosts need 1488 open files, but the agent's limit is 1024, which is enough for 113"


def check(site: Site) -> subprocess.CompletedProcess[str]:
    command = [*site.prefix, sys.executable, "-m", "supvisors.cli", "check", str(site.conf)]
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)


@pytest.mark.long("live-long")  # its 180 cores need more than one idle processor
def test_more_peers_than_the_soft_limit_and_the_sockets_of_zeromq_allow(site: Site) -> None:
    write_mesh(site, 180, files=4096)
    done = check(site)
    assert (done.returncode, "up to 300 hosts" in done.stdout) == (0, True), done.stdout
    with peers_of(site):
        site.start(ready=False)
        pid = wait_for(site.agent_pid)
        site.wait_ready()
        wait_for(lambda: running(site) == 180, site.agent_log, every_s=5 * EVERY_S)
        wait_for(lambda: len(descriptors(pid)) < 6 * 180 + 40, lambda: str(len(descriptors(pid))))
        assert site.agent_pid() == pid


def test_a_list_that_does_not_fit_is_refused_with_the_number_that_does(site: Site) -> None:
    write_mesh(site, 171, files=1024)
    done = check(site)
    assert (done.returncode, REFUSAL in done.stdout) == (1, True), done.stdout
    site.start(ready=False)
    told = site.wait_state("supvisors", "FATAL")["spawnerr"]
    assert REFUSAL in told
    assert "set minfds = 1488 in [supervisord]" in told
    site.conf.write_text(site.conf.read_text().replace("nodaemon", "minfds = 1488\nnodaemon"))
    assert "open files" not in check(site).stdout
