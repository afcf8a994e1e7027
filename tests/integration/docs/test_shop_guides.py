"""The guides about the example shop work as written, and print the output that they show.

The scenes share one cluster to save time. They form one test, so that they run in order and on one
pytest worker. Each begins with the shop on alpha, and the reader's commands run on gamma.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

import pytest

from tests.support.debian.hosts import Host
from tests.support.debian.pages import follow_guide, steps
from tests.support.docs.pages import BLOCK, SHOP_GUIDES, read
from tests.support.docs.shop import SHOP_URL, UPDATE, guide, shop_hosts
from tests.support.tree import ROOT

pytestmark = [pytest.mark.needs("netns", "mmdebstrap", "debian-12"), pytest.mark.timeout(1800)]


class Reader:
    """Follows sections of the guides, and observes the shop without asking Supvisors.

    Attributes:
        remaining: the sections with commands that have not run yet, by their titles.
    """

    def __init__(self, hosts: Mapping[str, Host]) -> None:
        self.alpha, self.beta, self.gamma = hosts.values()
        self.remaining = {
            title: text
            for part in SHOP_GUIDES
            for title, text in guide(part).items()
            if steps(text)
        }

    def follow(self, title: str, host: Host | None = None) -> None:
        follow_guide(host or self.gamma, self.remaining.pop(title))

    def expect_shop_on(self, name: str) -> None:
        self.gamma.wait_for(f"curl --silent --max-time 1 {SHOP_URL}health | grep {name}")
        self.gamma.wait_for(
            f"ssh {name} supervisorctl status shop:web shop:worker | grep -c RUNNING | grep 2"
        )

    def move_back(self) -> None:
        self.gamma.wait_for("supvisors status --check")
        self.gamma.run("supvisors move shop alpha")
        self.expect_shop_on("alpha")

    def pid(self, program: str) -> str:
        return self.alpha.run(f"supervisorctl pid shop:{program}")


def set_up(reader: Reader) -> None:
    reader.follow("Put an application under failover")
    reader.expect_shop_on("alpha")
    reader.follow("Check that a failover would work")
    reader.follow("Monitor with a command")
    reader.follow("Changing programs and options")


def crash_programs(reader: Reader) -> None:
    web = reader.pid("web")
    reader.follow("The worker crashes")
    assert reader.pid("web") == web

    reader.follow("The web server crashes")
    reader.expect_shop_on("beta")
    reader.move_back()


def cut_power(reader: Reader) -> None:
    reader.alpha.power_off()
    reader.expect_shop_on("beta")
    reader.follow("A host dies")

    reader.alpha.power_on()
    reader.alpha.wait_until_booted()
    reader.gamma.wait_for("supvisors status --check")
    reader.expect_shop_on("beta")
    reader.move_back()


def split_network(reader: Reader) -> None:
    reader.alpha.net.partition(["alpha"], ["beta", "gamma"])
    reader.expect_shop_on("beta")
    reader.alpha.run("pgrep -r T -u redis && pgrep -r T gunicorn")
    reader.alpha.run("! pgrep -r R,S,D -u redis && ! pgrep -r R,S,D gunicorn")
    reader.follow("The network splits")
    reader.follow("What happens when a host is disconnected", reader.alpha)

    reader.alpha.net.heal()
    reader.alpha.wait_for("! pgrep -u redis && ! pgrep gunicorn")
    reader.move_back()


def operate(reader: Reader) -> None:
    reader.follow("Reboot a host")
    web = reader.pid("web")
    reader.follow("Work on the network")
    reader.follow("You stop Redis")
    reader.expect_shop_on("alpha")
    assert reader.pid("web") == web

    reader.follow("Ansible and other tools")
    reader.follow("Scripts that call supervisorctl", reader.alpha)
    reader.expect_shop_on("alpha")
    assert reader.pid("web") != web


def run_jobs(reader: Reader) -> None:
    page = guide(read("scheduled-jobs.md"))
    report = dict(BLOCK.findall(page["Add a job"]))["ini"]
    assert report in (ROOT / "examples/shop.conf").read_text()
    reader.follow("Add a job")
    reader.follow("Suspend a job")

    backup = dict(BLOCK.findall(page["Convert a crontab line"]))["ini"]
    reader.gamma.write("/etc/supervisor/conf.d/backup.conf", backup)
    reader.gamma.run(f"{UPDATE}; supvisors start backup")
    reader.gamma.wait_for("tar -tf /var/tmp/shop-????-??-??.tgz shop/shop.py")


def spread_workers(reader: Reader) -> None:
    hosts = (reader.alpha, reader.beta, reader.gamma)

    def counts() -> list[int]:
        return [host.attempt("supervisorctl status mailer:")[1].count("RUNNING") for host in hosts]

    conf = dict(BLOCK.findall(reader.remaining["Spread workers"]))["ini"]
    for host in hosts:
        host.write("/etc/supervisor/conf.d/mailer.conf", conf.replace("/srv/shop/mailer", "cat"))
    reader.gamma.run(UPDATE)
    assert counts() == [6, 0, 0]

    reader.follow("Spread workers")
    assert max(counts()) <= 3

    reader.follow("Change the number of workers")
    assert sum(counts()) == 3


def freeze_web_server(reader: Reader) -> None:
    redis = reader.pid("redis")
    web = reader.pid("web")
    reader.follow("When the web server hangs")
    reader.expect_shop_on("alpha")
    assert reader.pid("web") != web
    assert reader.pid("redis") == redis


def test_shop_behaves_as_the_guides_show(tmp_path: Path) -> None:
    with shop_hosts(tmp_path) as hosts:
        reader = Reader(hosts)
        set_up(reader)
        crash_programs(reader)
        cut_power(reader)
        split_network(reader)
        operate(reader)
        run_jobs(reader)
        spread_workers(reader)
        freeze_web_server(reader)

    assert list(reader.remaining) == []
