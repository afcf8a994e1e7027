"""Which programs cannot be suspended, and what `supvisors check` says about suspensions."""

from __future__ import annotations

from pathlib import Path

import pytest

from supvisors.cli.setup import supervisor_conf
from supvisors.cli.setup.config_checks import examine
from supvisors.domain.remote_clients import obstacle_to_suspension
from tests.support.cli.harness import BASE, write
from tests.support.messages import assert_mentions
from tests.support.ports import internal_port


@pytest.mark.parametrize(
    ("command", "obstacle"),
    [
        ("/usr/bin/docker run --rm redis", "docker"),
        ("env -u HOME A=b ssh -N db", "ssh"),
        ("sudo -E -u app podman run redis", "podman"),
        ("sh -c 'exec docker run redis'", "docker"),
        ("bash -o pipefail -ec 'docker rm -f db; cd /srv&&exec docker run db 2>&1'", "docker"),
        ("sh -c 'ssh db true && exec gunicorn shop'", ""),
        ("sudo -u docker gunicorn shop", ""),
        ("sh run.sh docker", ""),
        ("/usr/sbin/sshd -D", ""),
        ("backup --via ssh", ""),
        ("sh -c 'docker \"run'", ""),
        ("", ""),
    ],
)
def test_recognises_a_client_behind_wrappers(command: str, obstacle: str) -> None:
    assert obstacle_to_suspension(command, is_root=True) == obstacle


def test_sudo_is_an_obstacle_if_supervisord_is_not_root() -> None:
    assert obstacle_to_suspension("nice -n 5 sudo -u app gunicorn", is_root=False) == "sudo"


def summary(directory: Path, program: str, count: int = 3, option: str = "") -> str:
    names = ("alpha", "beta", "gamma")[:count]
    hosts = ", ".join(f"<{name}>127.0.0.1:{internal_port()}" for name in names)
    section = f"[supvisors]\naddress_list = {hosts}\nevent_port = {internal_port()}\n{option}"
    text = f"{BASE}{section}\n[program:shop]\nfailover = together\n{program}\n"
    found = examine(supervisor_conf.read(str(write(directory, text))))
    assert found.moves, found.findings
    return " ".join(found.moves)


def test_check_says_that_a_cut_off_host_suspends(tmp_path: Path) -> None:
    assert_mentions(summary(tmp_path, "command = true"), "suspends the programs of shop")


@pytest.mark.parametrize("command", ["true", "env docker run shop"])
def test_check_says_that_a_single_director_needs_a_confirmation(
    tmp_path: Path, command: str
) -> None:
    text = summary(tmp_path, f"command = {command}", 1, "cluster = star\ndirectors = alpha")
    assert_mentions(text, "shop move only after", "--confirm-off", "self_fence = 0")


def test_check_says_that_a_client_gets_auto(tmp_path: Path) -> None:
    text = summary(tmp_path, "command = env docker run shop")
    assert_mentions(text, "shop:shop cannot be suspended", "auto", "10 s")
    assert "suspends the programs" not in text


def test_check_warns_about_an_explicit_suspension_of_a_client(tmp_path: Path) -> None:
    text = summary(tmp_path, "command = env docker run shop\nself_fence = suspend")
    assert_mentions(text, "shop:shop may run twice", "use auto")


@pytest.mark.parametrize(("count", "option"), [(2, ""), (3, "quorum = 1")])
@pytest.mark.parametrize("command", ["true", "env docker run shop"])
def test_check_promises_no_fencing_without_a_majority(
    tmp_path: Path, count: int, option: str, command: str
) -> None:
    assert "suspend" not in summary(tmp_path, f"command = {command}", count, option)
