"""What the web UI says about hosts that it cannot reach, and about the outage that they cause."""

from __future__ import annotations

import re
import signal
import socket
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from playwright.sync_api import BrowserContext, expect

from tests.support.cli.harness import run
from tests.support.live.cluster import pause
from tests.support.live.harness import wait_for
from tests.support.live.managed import wait_copies
from tests.support.live.netkeys import make_keys
from tests.support.live.netns import net_cluster
from tests.support.ui.browser import Tab, finish
from tests.support.ui.shop import OPTIONS, Shop, cable
from tests.support.ui.station import PROGRAMS, started, station

pytestmark = pytest.mark.needs("chromium", "npm")

INIT_JOB_S = 4


@pytest.fixture
def shop(tmp_path: Path) -> Iterator[Shop]:
    with station(tmp_path) as running:
        yield running


def stop_web_in_vain(tab: Tab, shop: Shop) -> None:
    tab.button("Stop process shop:web").click()
    tab.button("Stop shop:web").click()
    expect(tab.command_result("Stop shop:web")).to_contain_text("beta, which cannot be reached")
    finish(tab, "Stop shop:web", "failed")

    done = run("stop", "shop:web", "-c", shop.conf)
    assert done.returncode == 1
    assert "takes effect when that host is back" in " ".join(done.stderr.split())


def test_stop_on_a_frozen_host_is_not_done_and_its_copies_are_last_known(
    context: BrowserContext, shop: Shop
) -> None:
    assert run("pause", "shop", "-c", shop.conf).returncode == 0
    tab = Tab(context, shop.admin, "processes")
    shop.cluster.signal_host("beta", signal.SIGSTOP)
    stop_web_in_vain(tab, shop)
    shop.cluster.signal_host("beta", signal.SIGCONT)
    wait_copies(shop.cluster, "shop:web", [])

    shop.supervisords["beta"].ctl("stop", "supvisors:supvisors")
    tab.go("hosts?show=host:beta")
    camera = tab.detail.get_by_role("row").filter(has_text="camera:camera")
    expect(camera).to_contain_text("? RUNNING, last known")
    camera.get_by_role("button", name="Stop process").click()
    expect(tab.dialog).to_contain_text("Only the copy on this host stops, when beta returns")


@pytest.mark.needs("netns")
def test_stop_on_a_host_that_is_cut_off_applies_when_it_returns(
    context: BrowserContext, tmp_path: Path
) -> None:
    (tmp_path / "keys").mkdir()
    keys = make_keys(tmp_path / "keys")
    names = ("alpha", "beta", "gamma")
    with net_cluster(tmp_path, keys, names, options=OPTIONS, programs=PROGRAMS) as hosts:
        shop = started(hosts)
        assert run("pause", "shop", "-c", shop.conf).returncode == 0
        inside = cable(shop.http_host.port, lambda: hosts.net.inside("gamma", socket.socket))
        with inside as (port, _):
            tab = Tab(context, replace(shop.admin, port=port), "processes")
            hosts.net.partition(["beta"], ["alpha", "gamma"])
            stop_web_in_vain(tab, shop)
        assert shop.places("shop:web") == ["beta"]
        hosts.net.heal()
        wait_copies(hosts, "shop:web", [])


def test_outage_lasts_until_the_init_job_has_let_the_web_server_start(
    context: BrowserContext, shop: Shop
) -> None:
    tab = Tab(context, shop.admin, "timeline?application=shop")
    shop.gate.touch()
    shop.cluster.kill_host("beta")
    killed_s = time.monotonic()
    wait_for(lambda: shop.supervisords["alpha"].info("shop:db")["statename"] == "RUNNING")
    pause(INIT_JOB_S)
    shortest_s = time.monotonic() - killed_s
    shop.gate.unlink()

    # The filter loads only a part of the incident.
    summary = re.compile(r"beta stopped responding; shop.* moved to alpha; .*down for up to (\d+)")
    expect(tab.grid("Timeline")).to_contain_text(summary)
    found = summary.search(tab.grid("Timeline").inner_text())
    assert found is not None
    assert int(found[1]) >= shortest_s

    # The timeline also has the outcome of a command that needs a quorum.
    shop.cluster.kill_host("alpha")
    expect(tab.header).to_contain_text("no master")
    shop.admin.post("addresses/gamma/drain", {})
    tab.go("timeline")
    expect(tab.grid("Timeline")).to_contain_text(re.compile("got an error for drain gamma.*quorum"))


def test_a_killed_supervisord_is_one_incident_with_its_moves(
    context: BrowserContext, shop: Shop
) -> None:
    # Without a program that stays, the agent of that host exits too.
    assert run("stop", "camera", "-c", shop.conf).returncode == 0
    tab = Tab(context, shop.admin, "timeline")
    shop.cluster.signal_supervisord("beta", signal.SIGKILL)
    wait_for(lambda: "beta: has shut down" in run("history", "-v", "-c", shop.conf).stdout)

    summary = re.compile("lost its supervisord; shop moved to alpha")
    expect(tab.main.get_by_role("gridcell", name=re.compile("^beta "))).to_have_text([summary])
    assert "shut down" not in run("history", "-c", shop.conf).stdout
    shop.cluster.kill_host("beta")
