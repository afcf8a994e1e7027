"""The texts of docs/deploy.md, with gunicorn and nginx on three private Debian hosts."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.release.drill.observer import status_of
from tests.support.debian.checkout import form_cluster, recipes_root
from tests.support.debian.hosts import Host, debian_hosts
from tests.support.debian.pages import run_page, sections, steps
from tests.support.docs.pages import BLOCK
from tests.support.live.harness import wait_for
from tests.support.tree import ROOT

pytestmark = [pytest.mark.needs("netns", "mmdebstrap", "debian-12"), pytest.mark.timeout(1800)]

#: The default would add 40 s of waiting. `make drill-deploy` uses it.
PAGE = re.sub(
    r"update --yes|--rolling 1", r"\g<0> --healthy-time 1", (ROOT / "docs/deploy.md").read_text()
)
_, SETUP, NEW_CODE, CHANGE, FAILURE, _, _, REPLICAS, ROLLING = sections(PAGE).values()
PROXY = sections((ROOT / "docs/service-address.md").read_text())["nginx"]
#: The reader's application. It responds with its host and release.
RELEASES = """
systemctl stop --no-block postgresql redis-server tomcat10
for release in 1 2; do
mkdir -p /srv/shop/releases/$release
cat >/srv/shop/releases/$release/wsgi.py <<END
def application(environ, start_response):
    start_response("200 OK", [])
    return [b"$HOSTNAME $release"]
END
done
ln -s releases/1 /srv/shop/current
"""


@pytest.fixture
def hosts(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Mapping[str, Host]]:
    directory = tmp_path_factory.mktemp("deploy")
    with debian_hosts(directory, ("alpha", "beta", "gamma"), root=recipes_root()) as hosts:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda host: host.run(RELEASES), hosts.values()))
        form_cluster(hosts)
        for language, text in BLOCK.findall(SETUP):
            for host in hosts.values() if language != "sh" else ():
                host.write(text.split()[1], text)
        gamma = hosts["gamma"]
        ((_, proxy),) = BLOCK.findall(PROXY)
        for number, name in enumerate(hosts, 1):
            proxy = proxy.replace(f"192.0.2.{number}", name)
        gamma.write("/etc/nginx/conf.d/shop.conf", proxy)
        gamma.run("systemctl reload nginx")
        yield hosts


def test_guide_deploys_and_rolls_back_code_and_definitions(hosts: Mapping[str, Host]) -> None:
    alpha, _, gamma = hosts.values()

    def responses() -> set[str]:
        curl = r"curl -s -w '\n' -H 'Host: shop.example.org' '127.0.0.1/?[1-12]'"
        return set(gamma.run(curl).splitlines())

    def expect(*expected: str) -> None:
        wait_for(lambda: responses() == set(expected), lambda: f"{expected}, not {responses()}")

    def warnings() -> set[str]:
        return {each["code"] for each in status_of(gamma)["warning_details"]}

    def command_line() -> str:
        return alpha.run("ps -ww -o args= $(supervisorctl pid shop)")

    run_page(gamma, SETUP)
    expect("alpha 1")

    alpha.wait_for("supervisorctl status shop | grep RUNNING")
    pid = alpha.run("supervisorctl pid shop")
    for step, response in zip(steps(NEW_CODE), ("alpha 2", "alpha 1"), strict=True):
        gamma.run(step.script)
        expect(response)
    assert alpha.run("supervisorctl pid shop") == pid

    run_page(gamma, CHANGE)
    changed = command_line()
    assert "--workers 3" in changed

    breakage, repair = FAILURE.split("until you restore them")
    run_page(gamma, breakage)
    assert command_line() == changed
    expect("alpha 1")
    wait_for(lambda: "update_failed" in warnings(), "a warning about the revert")
    run_page(gamma, repair)

    run_page(gamma, REPLICAS)
    expect("alpha 1", "beta 1", "gamma 1")
    run_page(gamma, ROLLING)
    expect("alpha 2", "beta 2", "gamma 2")
    wait_for(lambda: not warnings(), lambda: f"the end of {warnings()}")
