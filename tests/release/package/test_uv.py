"""The installation with uv in docs/install.md works word for word, and can be undone.

The hosts run Debian, with the unit and file layout of Ubuntu or RHEL.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.support.debian.hosts import MARKS, Host, debian_hosts
from tests.support.debian.install_page import PAGE, REMOVE_UV, UV, UV_NEW, UV_TAKE_OVER
from tests.support.debian.pages import copy_checkout, run_page, steps
from tests.support.debian.uv import install_uv, python_archive

pytestmark = [*MARKS, pytest.mark.needs("micromamba")]

OLD_BIN = "/opt/python/bin"
CONFIGURATION = """
[supervisord]
logfile = /var/log/supervisord.log
pidfile = /run/supervisord.pid
[unix_http_server]
file = {0.socket}
[supervisorctl]
serverurl = unix://{0.socket}
[rpcinterface:supervisor]
supervisor.rpcinterface_factory = supervisor.rpcinterface:make_main_rpcinterface
[include]
files = {0.included}
"""
#: It stops slowly, so a copy that starts too early shows in the order of the log.
WORKER = """
test -e ~admin/runs && stop_s=2 || stop_s=15
trap 'sleep $stop_s; echo exit >> ~admin/runs; exit' TERM
echo "start:$FROM_UNIT" >> ~admin/runs
while sleep 0.2; do :; done
"""
SECTION = "\n[program:worker]\ncommand = sh /srv/worker.sh\nuser = admin\nstopwaitsecs = 100\n"
#: The timeout is shorter than the worker's stop, as the default of 90 s can be for a real program.
UNIT = """
[Service]
Environment=FROM_UNIT=kept
TimeoutStopSec=1
{}
[Install]
WantedBy=multi-user.target
"""


@dataclass(frozen=True)
class Layout:
    """How a distribution sets up Supervisor."""

    unit: str
    conf: str
    included: str
    socket: str
    service: tuple[str, ...]


LAYOUTS = {
    "Ubuntu": Layout(
        "supervisor",
        "/etc/supervisor/supervisord.conf",
        "/etc/supervisor/conf.d/*.conf",
        "/var/run/supervisor.sock",
        (
            f"ExecStart={OLD_BIN}/supervisord -n -c /etc/supervisor/supervisord.conf",
            f"ExecStop={OLD_BIN}/supervisorctl shutdown",
            f"ExecReload={OLD_BIN}/supervisorctl reload",
            "KillMode=process",
        ),
    ),
    "RHEL": Layout(
        "supervisord",
        "/etc/supervisord.conf",
        "/etc/supervisord.d/*.ini",
        "/run/supervisor/supervisor.sock",
        (
            "Type=forking",
            f"ExecStart={OLD_BIN}/supervisord -c /etc/supervisord.conf",
            "RuntimeDirectory=supervisor",
        ),
    ),
}


@pytest.fixture
def host(tmp_path: Path) -> Iterator[Host]:
    """A host with uv and a checkout, but without Python."""
    (minor,) = re.findall(r"--python 3\.(\d+)", PAGE[UV])
    with debian_hosts(tmp_path, ["alpha"]) as hosts:
        host = hosts["alpha"]
        copy_checkout(host)
        install_uv(host, int(minor))
        host.write("/srv/worker.sh", WORKER)
        yield host


def follow(host: Host, title: str) -> None:
    run_page(host, PAGE[title], directory="~admin/checkout")


def start_old_supervisor(host: Host, layout: Layout) -> None:
    host.run("tar -xz -C /opt", stdin=python_archive("3.9"))
    packages = "supervisor==4.2.2 setuptools==80.8.0"
    host.run(f"uv pip install --python {OLD_BIN}/python {packages}", online=True)
    host.run(f"ln -s {OLD_BIN}/supervisor* /usr/bin/")
    host.write(layout.conf, CONFIGURATION.format(layout))
    host.write(layout.included.replace("*", "worker"), SECTION)
    host.write(f"/lib/systemd/system/{layout.unit}.service", UNIT.format("\n".join(layout.service)))
    host.run(f"systemctl enable --now {layout.unit}")


def python_of_supervisord(host: Host) -> str:
    """Wait until the worker runs, and return the executable of its supervisord."""
    host.wait_for("supervisorctl status worker | grep RUNNING")
    return host.run("readlink /proc/$(supervisorctl pid)/exe")


def assert_worker_survives_a_supervisord_crash(host: Host) -> None:
    worker = host.run("supervisorctl pid worker")
    host.run("kill -KILL $(supervisorctl pid)")
    host.wait_for("supervisorctl status worker | grep RUNNING && supvisors status --check")
    assert host.run("supervisorctl pid worker") == worker


@pytest.mark.parametrize("distribution", LAYOUTS)
def test_uv_takes_over_from_python_3_9_and_back_without_running_a_program_twice(
    host: Host, distribution: str
) -> None:
    layout = LAYOUTS[distribution]
    (variables,) = re.findall(rf"^\| {distribution} \| `(.*)` \|$", PAGE[UV_TAKE_OVER], re.M)
    start_old_supervisor(host, layout)
    assert python_of_supervisord(host) == f"{OLD_BIN}/python3.9"
    settings = f"grep -h . {layout.conf} {layout.included}; systemctl cat {layout.unit}"
    before = host.run(settings)

    follow(host, UV)
    status, output = host.attempt("supvisors init --reload --yes")
    assert status != 0
    assert UV in output
    assert host.run(settings) == before
    assert host.run("cat ~admin/runs") == "start:kept"

    for step in steps(PAGE[UV_TAKE_OVER]):
        host.run(f"cd ~admin/checkout; {variables}\n{step.script}")
        assert python_of_supervisord(host).startswith("/opt/supvisors-python/")
    host.wait_for("supvisors status --check")
    assert host.run(f"systemd-analyze verify {layout.unit}.service") == ""
    host.run("supvisors version", user="admin")
    assert "ADDRESS" in host.run("supvisors-ip --help")
    host.wait_for("curl --silent --fail http://127.0.0.1:65080/")
    assert_worker_survives_a_supervisord_crash(host)

    for step in steps(PAGE[REMOVE_UV]):
        host.run(f"{variables}\n{step.script}")
        assert python_of_supervisord(host) == f"{OLD_BIN}/python3.9"
    assert host.run(settings) == before
    assert "supvisors" not in host.run("ps -eww -o args; ls /opt /usr/local/bin /var/lib")
    assert host.run("cat ~admin/runs").split() == ["start:kept", "exit"] * 3 + ["start:kept"]


def test_uv_sets_up_a_host_without_supervisor_and_its_unit_keeps_programs(host: Host) -> None:
    follow(host, UV)
    follow(host, UV_NEW)
    assert host.run("systemd-analyze verify supervisor.service") == ""
    host.wait_for("supvisors status --check")
    host.run("cat >> /etc/supervisor/supervisord.conf", stdin=SECTION.encode())
    host.run("systemctl reload supervisor")
    host.wait_for("supervisorctl status worker | grep RUNNING")
    assert_worker_survives_a_supervisord_crash(host)
    host.run("systemctl stop supervisor")
    assert host.run("cat ~admin/runs").split() == ["start:", "exit"]
