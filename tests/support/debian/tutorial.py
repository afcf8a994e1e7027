"""The tutorial's text and its shop, on the private Debian hosts."""

from __future__ import annotations

from collections.abc import Mapping

from tests.support.debian.hosts import Host
from tests.support.debian.pages import run_page
from tests.support.docs.pages import chapter
from tests.support.live.netns import NETWORK
from tests.support.tree import ROOT

TUTORIAL = chapter("tutorial.md", "Three hosts").replace("192.0.2", NETWORK)


def hosts_running(hosts: Mapping[str, Host], command: str) -> list[str]:
    """Return the hosts with a process whose whole command line matches a pattern."""
    return [name for name, host in hosts.items() if not host.attempt(f"pgrep -xf '{command}'")[0]]


def deploy_shop(alpha: Host, section: str) -> None:
    """Copy the example's files to alpha, and follow the section that deploys them."""
    for file in "examples/shop.conf", "examples/shop.py":
        alpha.write(file, (ROOT / file).read_text().replace("192.0.2", NETWORK))
    run_page(alpha, section)
    assert "warning" not in alpha.run("supvisors check")
