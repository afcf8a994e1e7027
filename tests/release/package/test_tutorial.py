"""The tutorial works word for word on three empty Debian hosts."""

from __future__ import annotations

import time
from collections.abc import Mapping
from pathlib import Path

from tests.support.debian.hosts import MARKS, Host
from tests.support.debian.pages import (
    count_commands,
    example_host,
    follow_guide,
    run_page,
    sections,
    steps,
    three_empty_hosts,
)
from tests.support.debian.tutorial import TUTORIAL, deploy_shop, hosts_running
from tests.support.live.harness import wait_for
from tests.support.live.netns import NETWORK

pytestmark = MARKS

TIME_MAX_S = 600


def assert_failover_after_power_failure(hosts: Mapping[str, Host]) -> None:
    assert example_host(hosts) == "alpha"
    survivors = {name: host for name, host in hosts.items() if name != "alpha"}
    began_s = time.monotonic()
    hosts["alpha"].power_off()
    wait_for(lambda: example_host(survivors), "the failover", every_s=0.5)
    print(f"The application answered {time.monotonic() - began_s:.0f} s after a power failure.")


def assert_shop_stays_on_alpha_when_beta_returns(hosts: Mapping[str, Host]) -> None:
    beta = hosts["beta"]
    wait_for(lambda: not beta.is_on, "the shutdown of beta")
    beta.power_off()
    assert hosts["gamma"].run(f"curl -sS http://{NETWORK}.50:8000/") == "alpha"
    beta.power_on()
    beta.wait_until_booted()
    hosts["alpha"].wait_for("supvisors status --check")
    for command in "redis-server .*", ".*/gunicorn .* shop", "python3 .*shop.py work":
        assert hosts_running(hosts, command) == ["alpha"]
    hosts["gamma"].run("supvisors start shop:report")
    hosts["alpha"].wait_for("grep 'orders shipped: [1-9]' /var/log/supervisor/shop-report.log")


def test_the_tutorial_leads_to_a_failover(tmp_path: Path) -> None:
    parts = sections(TUTORIAL)
    *set_up, kill = (text for title, text in parts.items() if title[0].isdigit())
    later = [text for title, text in parts.items() if not title[0].isdigit() and steps(text)]
    bring_back, own_program, switch_off, clean_up = later
    lines, commands = count_commands("".join([*set_up, kill]))
    assert lines <= 12

    with three_empty_hosts(tmp_path, "dist") as hosts:
        alpha = hosts["alpha"]
        assert all(host.attempt("command -v python3")[0] for host in hosts.values())

        began_s = time.monotonic()
        follow_guide(alpha, "".join(set_up))
        assert example_host(hosts) == "alpha"
        run_page(alpha, kill)
        assert example_host(hosts) == "beta"
        elapsed_s = time.monotonic() - began_s
        print(f"Failover after {lines} command lines ({commands} commands) and {elapsed_s:.0f} s.")
        assert elapsed_s < TIME_MAX_S
        assert hosts["beta"].run("supervisorctl version") == "4.2.5"

        run_page(alpha, bring_back)
        assert example_host(hosts) == "beta"
        deploy_shop(alpha, own_program)
        run_page(alpha, switch_off)
        assert_shop_stays_on_alpha_when_beta_returns(hosts)
        run_page(alpha, clean_up)
        for host in hosts.values():
            host.wait_for("supervisorctl pid")
            assert "supvisors" not in host.run("ps -eww -o args")
            assert f"{NETWORK}.50" not in host.run("ip address")

        # The tutorial kills only the processes. Start again, and let the whole host fail.
        follow_guide(alpha, "".join(set_up))
        assert_failover_after_power_failure(hosts)
