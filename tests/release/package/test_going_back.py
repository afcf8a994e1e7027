"""The guide "Go back to plain Supervisor" works as written on the tutorial's cluster."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest

from tests.support.debian.hosts import MARKS, Host
from tests.support.debian.install_page import GOING_BACK
from tests.support.debian.pages import follow_guide, run_page, sections, steps, three_empty_hosts
from tests.support.debian.tutorial import TUTORIAL, deploy_shop, hosts_running
from tests.support.live.netns import NETWORK

pytestmark = MARKS

GUIDE = sections(GOING_BACK.replace("192.0.2", NETWORK))
SERVICES = ("redis-server .*", ".*/gunicorn .* shop", "python3 .*shop.py work")
LOG = "/var/log/supervisor/supervisord.log"


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[Mapping[str, Host]]:
    """Three hosts with the shop, which has run only on alpha."""
    parts = sections(TUTORIAL)
    *set_up, _ = (text for title, text in parts.items() if title[0].isdigit())
    with three_empty_hosts(tmp_path, "dist") as hosts:
        follow_guide(hosts["alpha"], "".join(set_up))
        deploy_shop(hosts["alpha"], parts["Put your own program under failover"])
        assert hosts_running(hosts, SERVICES[0]) == ["alpha"]
        yield hosts


def assert_shop_has_run_only_on_alpha(hosts: Mapping[str, Host]) -> None:
    hosts["gamma"].wait_for(f"curl -sS http://{NETWORK}.50:8000/ | grep alpha")
    for command in SERVICES:
        assert hosts_running(hosts, command) == ["alpha"]
    for name in "beta", "gamma":
        assert hosts[name].attempt(f"grep -E \"spawned: '(redis|worker|report)'\" {LOG}")[0] == 1
        assert f"{NETWORK}.50" not in hosts[name].run("ip address")
    assert "spawned: 'report'" not in hosts["alpha"].run(f"cat {LOG}")


def test_one_of_three_hosts_leaves_and_the_shop_keeps_running(hosts: Mapping[str, Host]) -> None:
    alpha = hosts["alpha"]
    pid = alpha.run("supervisorctl pid shop:redis")
    for step in steps(GUIDE["Take one host out"]):
        alpha.run(step.script)

    assert_shop_has_run_only_on_alpha(hosts)
    assert alpha.run("supervisorctl pid shop:redis") == pid
    assert "supvisors" not in hosts["gamma"].run("ps -eww -o args")
    alpha.wait_for("supvisors status --check")


def test_the_cluster_is_dissolved_and_one_host_serves_the_shop(hosts: Mapping[str, Host]) -> None:
    alpha = hosts["alpha"]
    run_page(alpha, "".join(text for title, text in GUIDE.items() if title[0].isdigit()))

    assert_shop_has_run_only_on_alpha(hosts)
    for host in hosts.values():
        assert "supvisors" not in host.run("ps -eww -o args; ls /etc/supervisor/conf.d")

    alpha.run(alpha.run("cut -d ' ' -f 7- /etc/cron.d/shop"))
    alpha.wait_for("grep 'orders shipped' /var/log/supervisor/shop-report.log")
