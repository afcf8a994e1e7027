"""A mesh works up to its limit of open files, and a larger one is rejected with an explanation."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.support.live.cluster import EVERY_S
from tests.support.live.harness import LiveHost, descriptors, wait_for
from tests.support.live.mesh import peers_of, running, write_mesh
from tests.support.messages import phrase

pytestmark = pytest.mark.needs("open-files")

FILE_LIMIT_ERROR = (
    "171 hosts need 1488 open files, but the agent's limit is 1024, which is enough for 113"
)


def check(host: LiveHost) -> subprocess.CompletedProcess[str]:
    command = [*host.prefix, sys.executable, "-m", "supvisors.cli", "check", str(host.conf)]
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)


@pytest.mark.long("live-long")  # its 180 cores need more than one idle processor
def test_mesh_of_180_hosts_works_beyond_the_default_file_and_socket_limits(host: LiveHost) -> None:
    write_mesh(host, 180, files=4096)
    done = check(host)
    assert (done.returncode, "up to 300 hosts" in done.stdout) == (0, True), done.stdout
    with peers_of(host):
        host.start(ready=False)
        pid = wait_for(host.agent_pid)
        host.wait_ready()
        wait_for(lambda: running(host) == 180, host.agent_log, every_s=5 * EVERY_S)
        wait_for(lambda: len(descriptors(pid)) < 6 * 180 + 40, lambda: str(len(descriptors(pid))))
        assert host.agent_pid() == pid


def test_address_list_beyond_the_file_limit_is_rejected_with_the_maximum_size(
    host: LiveHost,
) -> None:
    write_mesh(host, 171, files=1024)
    done = check(host)
    assert (done.returncode, FILE_LIMIT_ERROR in done.stdout) == (1, True), done.stdout
    host.start(ready=False)
    reported = host.wait_state("supvisors", "FATAL")["spawnerr"]
    assert FILE_LIMIT_ERROR in reported
    assert "set minfds = 1488 in [supervisord]" in reported
    host.conf.write_text(host.conf.read_text().replace("nodaemon", "minfds = 1488\nnodaemon"))
    assert phrase("open files", "daemon/file_limit.py") not in check(host).stdout
