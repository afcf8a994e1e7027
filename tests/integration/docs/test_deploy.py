"""The texts of docs/deploy.md, with the example shop and nginx on three private Debian hosts."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

import pytest

from tests.release.drill.observer import status_of
from tests.support.debian.hosts import Host
from tests.support.debian.pages import run_page, steps
from tests.support.docs.pages import BLOCK, read
from tests.support.docs.shop import SHOP_URL, UPDATE, guide, shop_hosts
from tests.support.live.harness import wait_for

pytestmark = [pytest.mark.needs("netns", "mmdebstrap", "debian-12"), pytest.mark.timeout(1800)]

GUIDE = guide(read("deploy.md"))
RELEASE = GUIDE["Deploy a release"]
FAILURE = GUIDE["When a release fails"]
RELOAD = GUIDE["Reload without a restart"]
REPLICAS = GUIDE["Run replicas behind a proxy"]
PROXY = guide(read("address-and-fencing.md"))["nginx"]
#: The reader's releases respond with their host and number. The second has no web application.
RELEASES = """
cd /srv/shop
for release in 1 2 3; do
mkdir -p releases/$release
sed "s/gethostname()}/& $release/" shop.py >releases/$release/shop.py
sed "s/store.rpush.*/pass/" releases/$release/shop.py >releases/$release/catalog.py
done
sed -i "s/def application/def aplication/" releases/2/shop.py
"""
SHOP = f"curl -s '{SHOP_URL}?[1-12]'"
CATALOG = "curl -s -H 'Host: shop.example.org' '127.0.0.1/?[1-12]'"


@pytest.fixture
def hosts(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Mapping[str, Host]]:
    with shop_hosts(tmp_path_factory.mktemp("deploy")) as hosts:
        for host in hosts.values():
            host.run(RELEASES)
        gamma = hosts["gamma"]
        gamma.run(UPDATE)

        ((_, proxy),) = BLOCK.findall(PROXY)
        for number, name in enumerate(hosts, 1):
            proxy = proxy.replace(f"192.0.2.{number}:8000", f"{name}:8001")
        gamma.write("/etc/nginx/conf.d/shop.conf", proxy)
        gamma.run("systemctl reload nginx")
        yield hosts


def expect(client: Host, curl: str, *expected: str) -> None:
    def responses() -> set[str]:
        return set(client.run(curl).splitlines())

    wait_for(lambda: responses() == set(expected), lambda: f"{expected}, not {responses()}")


@pytest.mark.long("live-long")
def test_guide_deploys_and_rolls_back_code_and_definitions(hosts: Mapping[str, Host]) -> None:
    alpha, _, gamma = hosts.values()

    def warnings() -> set[str]:
        return {each["code"] for each in status_of(gamma)["warning_details"]}

    redis = alpha.run("supervisorctl pid shop:redis")
    run_page(gamma, RELEASE)
    expect(gamma, SHOP, "alpha 1")

    breakage, repair = FAILURE.split("until you restore them")
    run_page(gamma, breakage)
    expect(gamma, SHOP, "alpha 1")
    wait_for(lambda: "update_failed" in warnings(), "a warning about the revert")
    run_page(gamma, repair)

    link, *reloads = steps(RELOAD)
    gamma.run(link.script)
    web = alpha.run("supervisorctl pid shop:web")
    for step, response in zip(reloads, ("alpha 3", "alpha 1"), strict=True):
        gamma.run(step.script)
        expect(gamma, SHOP, response)
    assert alpha.run("supervisorctl pid shop:web") == web
    assert alpha.run("supervisorctl pid shop:redis") == redis

    conf = dict(BLOCK.findall(REPLICAS))["ini"]
    for host in hosts.values():
        host.write(conf.split()[1], conf)
    add, update, restart = steps(REPLICAS)
    gamma.run(add.script)
    expect(gamma, CATALOG, "alpha 1", "beta 1", "gamma 1")
    gamma.run(update.script)
    expect(gamma, CATALOG, "alpha 3", "beta 3", "gamma 3")

    for host in hosts.values():
        host.run("sed -i 's/} 3/} 3.1/' /srv/shop/releases/3/catalog.py")
    gamma.run(restart.script)
    expect(gamma, CATALOG, "alpha 3.1", "beta 3.1", "gamma 3.1")
    wait_for(lambda: not warnings(), lambda: f"the end of {warnings()}")
