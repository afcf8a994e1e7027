"""Certificates that are created and renewed as the manual describes, on real servers."""

from __future__ import annotations

import json
import subprocess
import urllib.error
import urllib.request
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from supvisors.bus.nats.server_conf import account
from supvisors.cli.demo.servers import NatsServers
from tests.support.bus.nats_hosts import DIRECTORS, NatsHost, NatsHosts
from tests.support.live.harness import TIMEOUT_S, wait_for
from tests.support.live.nats_admin import PAGE, POLL_S, Authority, documented, use_tls
from tests.support.live.nats_setup import servers
from tests.support.ports import free_port

pytestmark = [pytest.mark.slow, pytest.mark.needs("openssl")]


@pytest.fixture
def nats_servers(tmp_path: Path) -> Iterator[NatsServers]:
    with servers(tmp_path, 1, started=False) as made:
        yield made


def assert_reported(hosts: NatsHosts, host: NatsHost, message: str, hint: str) -> None:
    # Not `wait_for_warning`: a rejected client may see the closed connection first, and so log more
    # than once.
    hosts.until(lambda: host.shown(message))
    assert hint in host.shown(message)[0]
    assert host.logged(message)
    assert f"`{message}`" in PAGE.read_text()


def test_an_expired_server_certificate_is_reported_until_it_is_renewed(
    hosts: NatsHosts, nats_servers: NatsServers
) -> None:
    authority = use_tls(nats_servers)
    nats_servers.start()
    early = hosts.up("alpha", nats_servers.urls, ca=authority.ca)
    authority.issue("localhost", days=0)
    nats_servers.reload()
    check = documented("-checkend").replace("n1.pem", "localhost.pem").split()
    assert subprocess.run(check, cwd=authority.directory, check=False).returncode == 1

    def is_expired() -> bool:
        verify = ["openssl", "verify", "-CAfile", "ca.pem", "localhost.pem"]
        return subprocess.run(verify, cwd=authority.directory, check=False).returncode != 0

    wait_for(is_expired, every_s=POLL_S)
    wait_for(lambda: "Reloaded server" in (nats_servers.directory / "n0.log").read_text())
    late = hosts.start("beta", nats_servers.urls, ca=authority.ca)
    message = "the server's TLS certificate or the certificate of its CA has expired"
    assert_reported(hosts, late, message, "renew the certificate and reload the server")
    authority.issue("localhost")
    nats_servers.reload()
    hosts.until(lambda: late.engine.server)
    assert len(early.links) == 1
    subprocess.run(check, cwd=authority.directory, check=True)


def test_an_untrusted_server_is_reported_until_its_ca_is_added(
    hosts: NatsHosts, nats_servers: NatsServers, tmp_path: Path
) -> None:
    authority = use_tls(nats_servers)
    nats_servers.start()
    trusted = Path(Authority(tmp_path / "old").ca)
    host = hosts.start("m", nats_servers.urls, ca=str(trusted))
    assert_reported(hosts, host, "its certificate is not trusted", "set cluster_ca")
    trusted.write_text(trusted.read_text() + Path(authority.ca).read_text())
    hosts.until(lambda: host.engine.server)


def test_a_ca_without_key_usage_is_reported_until_it_is_issued_again(
    hosts: NatsHosts, nats_servers: NatsServers
) -> None:
    def issue_ca(options: str) -> None:
        command = f'openssl req -x509 -key ca.key -subj "/CN=plant7 NATS CA" -out ca.pem {options}'
        subprocess.run(command, shell=True, cwd=authority.directory, check=True)

    authority = use_tls(nats_servers)
    nats_servers.start()
    issue_ca("")
    host = hosts.start("m", nats_servers.urls, ca=authority.ca)
    assert_reported(hosts, host, "does not follow RFC 5280", "keyUsage=critical,keyCertSign")
    assert "key usage extension" in host.shown("RFC 5280")[0]
    issue_ca("-addext keyUsage=critical,keyCertSign")
    hosts.until(lambda: host.engine.server)


def test_a_certificate_for_another_name_is_reported(
    hosts: NatsHosts, nats_servers: NatsServers
) -> None:
    authority = use_tls(nats_servers)
    nats_servers.start()
    host = hosts.start(
        "m", [nats_servers.urls[0].replace("localhost", "127.0.0.1")], ca=authority.ca
    )
    assert_reported(hosts, host, "the server's TLS certificate is for another name", "'cluster'")


def test_a_rejected_host_certificate_is_reported_until_it_is_renewed(
    hosts: NatsHosts, nats_servers: NatsServers, tmp_path: Path
) -> None:
    authority = use_tls(nats_servers)
    for_hosts = Authority(tmp_path / "hosts")
    expired = for_hosts.issue("m", days=0)
    block = json.loads(nats_servers.tls["n0"].removeprefix("tls:"))
    nats_servers.tls["n0"] = (
        f"tls: {json.dumps({**block, 'ca_file': for_hosts.ca, 'verify_and_map': True})}"
    )
    nats_servers.configure(
        account(hosts.subjects.cluster_name, {"m": "m", "alpha": "alpha"}, DIRECTORS)
    )
    nats_servers.start()
    foreign = hosts.start("alpha", nats_servers.urls, ca=authority.ca, **authority.issue("alpha"))
    message = "the server does not trust the CA of this host's certificate"
    assert_reported(hosts, foreign, message, "ca_file")
    verify = ["openssl", "verify", "-CAfile", for_hosts.ca, expired["cert"]]
    wait_for(lambda: subprocess.run(verify, check=False).returncode, every_s=POLL_S)
    host = hosts.start("m", nats_servers.urls, ca=authority.ca, **expired)
    message = "the server rejected this host's certificate as expired"
    assert_reported(hosts, host, message, "renew cluster_cert")
    failures = [line for each in (foreign, host) for line in each.logged("no connection")]
    assert all("cluster_cert" in line for line in failures if "closed" in line)
    for_hosts.issue("m")
    hosts.until(lambda: host.engine.server)


def write_documented_configuration(nats_servers: NatsServers, index: int, files: Path) -> str:
    """Give a server the configuration of the setup guide; return the URL of its monitoring port."""
    name = nats_servers.names[index]
    place = nats_servers.places[index]
    monitor = f"127.0.0.1:{free_port()}"
    changes = {
        "server_name: n1": f"server_name: {name}",
        "0.0.0.0:4222": f"127.0.0.1:{place.port}",
        "0.0.0.0:6222": f"127.0.0.1:{place.route_port}",
        "127.0.0.1:8222": monitor,
        "n1:4222": f"localhost:{place.port}",
        **{
            f"n{n}:6222": f"localhost:{each.route_port}"
            for n, each in enumerate(nats_servers.places, 1)
        },
        "/etc/nats/n1": f"{files}/localhost",
        "/etc/nats": str(files),
        "/var/lib/nats": str(nats_servers.directory / name),
    }
    text = documented("server_name")
    for old, new in changes.items():
        assert old in text
        text = text.replace(old, new)
    (nats_servers.directory / f"{name}.conf").write_text(text)
    return f"http://{monitor}"


def monitored(url: str) -> dict[str, Any]:
    """Return the response of a monitoring port, or an empty one unless its status is 200."""
    try:
        with urllib.request.urlopen(url, timeout=TIMEOUT_S) as response:
            body: dict[str, Any] = json.load(response)
    except urllib.error.URLError:
        return {}
    return body


@pytest.mark.long("live-long")
def test_a_server_with_the_documented_configuration_needs_a_certificate_from_the_ca(
    hosts: NatsHosts, tmp_path: Path
) -> None:
    with servers(tmp_path, started=False) as nats_servers:
        authority = use_tls(nats_servers)
        # The intruder trusts the real servers, so only they can reject the connection.
        intruder = Authority(tmp_path / "intruder")
        intruder.issue("localhost")
        Path(intruder.ca).write_text(Path(authority.ca).read_text())
        users = nats_servers.users(hosts.subjects.cluster_name, DIRECTORS, DIRECTORS)
        (nats_servers.directory / "supvisors-users.conf").write_text(users)
        monitors = [
            write_documented_configuration(nats_servers, index, each.directory)
            for index, each in enumerate((authority, authority, intruder))
        ]
        nats_servers.start()
        log = nats_servers.directory / "n0.log"
        wait_for(lambda: log.read_text().count("TLS route handshake error") > 2, every_s=POLL_S)
        wait_for(lambda: monitored(f"{monitors[2]}/varz"), every_s=POLL_S)
        wait_for(lambda: monitored(f"{monitors[0]}/varz").get("remotes") == 1, every_s=POLL_S)
        assert monitored(f"{monitors[2]}/varz")["remotes"] == 0
        assert not monitored(f"{monitors[2]}/healthz")

        monitors[2] = write_documented_configuration(nats_servers, 2, authority.directory)
        nats_servers.kill(2)
        nats_servers.start(2)
        alpha = hosts.up(
            "alpha",
            nats_servers.urls,
            ca=authority.ca,
            credentials=str(nats_servers.seed_of("alpha")),
        )
        hosts.read(alpha)
        for monitor in monitors:
            wait_for(partial(monitored, f"{monitor}/healthz"), every_s=POLL_S)
