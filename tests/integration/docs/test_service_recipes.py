"""Clients find a moving service through the HAProxy, nginx and DNS recipes of the manual.

Only the network and the directories of the page are replaced. `ssh` runs its command locally.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from xmlrpc.client import Fault

import pytest

from tests.support.debian.pages import sections
from tests.support.live.harness import wait_for
from tests.support.live.managed import copies, programs
from tests.support.live.netkeys import make_keys
from tests.support.live.netns import NETWORK, NetCluster, net_cluster
from tests.support.runner.requirements import PEERS
from tests.support.tree import ROOT
from tests.support.web.harness import Caller, running, succeed, tool

NAMES = ("alpha", "beta", "gamma")
SERVERS = ("haproxy", "nginx", "dnsmasq")
RULES = '<root><application name="shop"><failover>together</failover></application></root>'
WEB = f"{sys.executable} -m http.server 8000 --directory %(here)s"
NGINX = """daemon off; master_process off; user root; pid nginx.pid; events {}
http {
    access_log off; client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp;
    uwsgi_temp_path tmp; scgi_temp_path tmp;
    include shop.conf;
}"""


def install_recipes(directory: Path) -> str:
    """Write the files that the page shows, and return the section of its hook."""
    page = (ROOT / "docs/address-and-fencing.md").read_text().replace("192.0.2", NETWORK)
    parts = sections(re.sub("/var(?=/lib)|/usr/local(?=/bin)", str(directory), page))
    text = parts["HAProxy"] + parts["nginx"] + parts["DNS"]
    *blocks, hook = re.findall(r"^```\w+\n(.*?)^```$", text, re.M | re.S)
    names = ("haproxy.cfg", "shop.conf", "dnsmasq.conf", "bin/shop-dns")
    files = dict(zip(names, blocks, strict=True))
    files |= {"nginx.conf": NGINX, "bin/ssh": '#!/bin/sh\nshift 3\nexec "$@"', "rules.xml": RULES}
    for folder in "bin", "lib/shop-dns":
        (directory / folder).mkdir(parents=True)
    for name, content in files.items():
        (directory / name).write_text(content)
        (directory / name).chmod(0o755)
    return str(hook)


@contextmanager
def running_servers(cluster: NetCluster) -> Iterator[None]:
    """Run each of the three servers in the network namespace of its name."""
    directory = cluster.directory
    libraries = ":".join(map(str, (PEERS / "frontends").glob("**/lib/*-linux-gnu")))
    options = {
        "haproxy": f"-db -n 100 -f {directory}/haproxy.cfg",
        "nginx": f"-p {directory} -c nginx.conf -e stderr",
        "dnsmasq": f"--no-daemon --no-resolv --conf-file={directory}/dnsmasq.conf",
    }
    with ExitStack() as stack:
        for name, words in options.items():
            command = ["ip", "netns", "exec", cluster.net.space(name), tool(name), *words.split()]
            stack.enter_context(running(command, directory / name, LD_LIBRARY_PATH=libraries))
        yield


def response_through(cluster: NetCluster, server: str) -> str:
    """Request the page that names the service's host, and return it or the error."""
    ip = cluster.net.ip(server)
    curl = "curl -sS --noproxy '*' --max-time 5"
    script = f"{curl} --resolve shop.example.org:80:{ip} http://shop.example.org/"
    if server == "dnsmasq":  # `ip netns exec` makes the mount private
        resolver = cluster.directory / "resolv.conf"
        resolver.write_text(f"nameserver {ip}\n")
        script = f"mount --bind {resolver} /etc/resolv.conf && {curl} http://shop.example.org:8000/"
    command = ["ip", "netns", "exec", cluster.net.space("client"), "sh", "-c", script]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return done.stdout + done.stderr


def wait_for_responses(cluster: NetCluster, *candidates: str) -> str:
    """Wait until all recipes lead to the one candidate that runs the service, and return it."""
    seen: dict[str, set[str]] = {}

    def responding_host() -> str:
        hosts = copies(cluster, "shop:web", *candidates)
        if len(hosts) != 1:
            return ""
        for server in SERVERS:  # one request for each backend, so that none succeeds by chance
            seen[server] = {response_through(cluster, server) for _ in NAMES}
            if seen[server] != set(hosts):
                return ""
        records = (cluster.directory / "lib/shop-dns/shop").read_text()
        return hosts[0] if records == f"{cluster.net.ip(hosts[0])} shop.example.org\n" else ""

    return wait_for(responding_host, lambda: f"{seen}\n{cluster.logs()}", every_s=1)


def master_of(cluster: NetCluster) -> str:
    return str(wait_for(lambda: cluster.wait_agreement()["master"], cluster.logs, every_s=1))


def move_to(cluster: NetCluster, name: str) -> None:
    def has_moved() -> bool:
        with suppress(Fault):  # the cluster is still starting, or resolving a conflict
            cluster.by_name[name].rpc().supvisors.restart_application("LOCAL", "shop")
            return copies(cluster, "shop:web") == [name]
        return False

    wait_for(has_moved, cluster.logs, every_s=1)
    wait_for_responses(cluster, name)


@pytest.mark.needs("netns", "curl", *SERVERS)
def test_clients_follow_the_service_through_a_partition_and_the_loss_of_the_master(
    tmp_path: Path,
) -> None:
    hook = install_recipes(tmp_path)
    with (
        net_cluster(
            tmp_path,
            make_keys(tmp_path / "keys", NAMES),
            NAMES,
            guests=(*SERVERS, "client"),
            options=f"rules_file = {tmp_path}/rules.xml\nhttp_port = 65080\nsynchro_timeout = 100",
            programs=f"{programs({'shop': ['web']}, {'web': WEB})}\n{hook}",
        ) as cluster,
        running_servers(cluster),
    ):
        net = cluster.net
        for name, host in cluster.by_name.items():
            (host.directory / "index.html").write_text(name)
            host.environment["PATH"] = f"{tmp_path}/bin:{os.environ['PATH']}"
        cluster.start()
        for name in NAMES:
            net.inside(name, Caller(65080).wait_ready)

        def disconnect(name: str) -> None:
            net.partition([name], [each for each in net.names if each != name])

        follower = cluster.others(master_of(cluster))[0]
        move_to(cluster, follower)
        disconnect(follower)
        wait_for_responses(cluster, *cluster.others(follower))
        net.heal()
        wait_for_responses(cluster, *NAMES)

        master = master_of(cluster)
        move_to(cluster, master)
        disconnect(master)
        cluster.kill_host(master)
        wait_for_responses(cluster, *cluster.others(master))


def test_dns_script_ignores_test_messages_and_late_messages(tmp_path: Path) -> None:
    install_recipes(tmp_path)
    for message in (
        "process 2030-01-01T10:00:05+00:00 192.0.2.1, 2001:db8::2",
        "process 2030-01-01T10:00:04+00:00 192.0.2.3",
        "test 2030-01-01T10:00:06+00:00 192.0.2.3",
        "process 2030-01-01T10:00:07+00:00 ",
    ):
        succeed(tmp_path / "bin/shop-dns", input=f"{message}\n")
        records = (tmp_path / "lib/shop-dns/shop").read_text()
        assert records == "192.0.2.1 shop.example.org\n2001:db8::2 shop.example.org\n"
