"""The commands that install Supvisors or NATS work for a user with sudo on an empty Debian host."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.debian.hosts import MARKS, Host, debian_hosts
from tests.support.debian.install_page import PAGE, REMOVE_UV, UV, UV_NEW, UV_TAKE_OVER
from tests.support.debian.pages import copy_checkout, run_page, sections, steps
from tests.support.tree import ROOT

pytestmark = MARKS

DEBIAN = "Install the Debian package"
EXISTING = "Install into the environment of your supervisord"
NATS = "Run a NATS server with systemd"
NATS_PAGE = sections((ROOT / "docs" / "large-clusters.md").read_text())
UPGRADE = "Upgrade"
REMOVE_DEBIAN = "Remove the Debian package"


@pytest.fixture
def host(tmp_path: Path) -> Iterator[Host]:
    """An empty host on which the user admin has a copy of this checkout."""
    with debian_hosts(tmp_path, ["alpha"]) as hosts:
        copy_checkout(hosts["alpha"])
        yield hosts["alpha"]


def follow(host: Host, title: str) -> None:
    run_page(host, PAGE[title], user="admin", directory="checkout")


def test_every_section_with_commands_has_a_test() -> None:
    titles = {title for title, text in PAGE.items() if steps(text)}
    with_uv = {UV, UV_TAKE_OVER, UV_NEW, REMOVE_UV}
    assert titles == {DEBIAN, EXISTING, UPGRADE, REMOVE_DEBIAN, *with_uv}
    assert {title for title, text in NATS_PAGE.items() if steps(text)} == {NATS}


def test_a_normal_user_builds_installs_and_removes_the_package(host: Host) -> None:
    follow(host, DEBIAN)
    host.wait_for("supvisors status --check")
    assert host.run("find /usr/lib/supvisors/ ! -user root") == ""
    follow(host, UPGRADE)
    follow(host, REMOVE_DEBIAN)
    host.run("systemctl restart supervisor")
    host.wait_for("supervisorctl pid")


def test_pip_adds_supvisors_to_a_running_supervisord(host: Host) -> None:
    host.run("apt install -y python3-venv; python3 -m venv /opt/supervisor")
    host.run("/opt/supervisor/bin/pip install supervisor", online=True)
    host.run("/opt/supervisor/bin/echo_supervisord_conf > /etc/supervisord.conf")
    host.run("/opt/supervisor/bin/supervisord -c /etc/supervisord.conf")
    pid = host.wait_for("/opt/supervisor/bin/supervisorctl pid")
    follow(host, EXISTING)
    host.wait_for("/opt/supervisor/bin/supvisors status --check")
    assert host.run("/opt/supervisor/bin/supervisorctl pid") == pid


def test_systemd_unit_runs_and_reloads_a_nats_server(host: Host) -> None:
    server = Path(sys.executable).with_name("nats-server")
    host.write("/usr/local/bin/nats-server", server.read_bytes())
    host.run("chmod +x /usr/local/bin/nats-server")
    host.write("/etc/nats/nats-server.conf", "jetstream { store_dir: /var/lib/nats }\n")
    run_page(host, NATS_PAGE[NATS], user="admin", directory="checkout")
    assert host.run("systemd-analyze verify /etc/systemd/system/nats-server.service") == ""
    host.wait_for("journalctl --unit nats-server | grep 'Server is ready'")
    host.run("test -d /var/lib/nats/jetstream; pgrep -u nats nats-server")
    host.run("systemctl reload nats-server")
    host.wait_for("journalctl --unit nats-server | grep 'Reloaded server configuration'")
