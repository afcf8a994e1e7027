"""`examples/readiness/` with a real Redis and a real nginx: the web server waits for its database.

Scripts on the PATH give the example's commands private ports and directories. The script for
nginx first records whether Redis answers PING. To hold Redis back, its data file is a FIFO: Redis
then accepts connections, but answers none until the test has written the data.
"""

from __future__ import annotations

import os
import socket
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import pytest

from tests.support.cli.harness import run
from tests.support.live.cluster import EVERY_S, LiveCluster, pause
from tests.support.live.harness import TIMEOUT_S, wait_for
from tests.support.live.managed import crash, managed, wait_copies
from tests.support.ports import free_port
from tests.support.runner.requirements import PEERS, find_program
from tests.support.tree import ROOT

pytestmark = pytest.mark.needs("redis", "nginx")

EXAMPLE: Final = ROOT / "examples" / "readiness"
#: A Redis data file without keys: the header, the end marker and a checksum that is not verified.
EMPTY_DATA: Final = b"REDIS0009\xff" + bytes(8)
#: How long a wrong start has to show up. It is longer than one attempt of the readiness check.
HOLD_S: Final = 3.0
NGINX_CONF: Final = """
master_process off;
pid nginx.pid;
events {{}}
http {{
    access_log off;
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi;
    scgi_temp_path scgi;
    server {{ listen 127.0.0.1:{port}; return 200; }}
}}
"""


@dataclass(frozen=True)
class Shop:
    """The running example. All hosts use the same Redis port, as they would a floating address."""

    hosts: LiveCluster
    redis_port: int

    def web_records(self) -> list[str]:
        """Return `started` for each start of the web server, followed by the response to PING."""
        return (self.hosts.directory / "web.log").read_text().split()

    def wait_loading(self, host: str) -> None:
        """Wait until the Redis of a host is RUNNING and accepts connections."""
        self.hosts.by_name[host].wait_state("store:redis", "RUNNING")

        def accepts() -> bool:
            with socket.socket() as client:
                return client.connect_ex(("127.0.0.1", self.redis_port)) == 0

        wait_for(accepts, self.hosts.logs, every_s=EVERY_S)

    def finish_loading(self) -> None:
        (self.hosts.directory / "dump.rdb").write_bytes(EMPTY_DATA)

    def wait_web_ready(self) -> None:
        def is_ready() -> bool:
            health = self.hosts.status("gamma")["health"]
            return ("web", "READY") in [
                (each["process_name"], each["statename"]) for each in health
            ]

        wait_for(is_ready, self.hosts.logs, every_s=EVERY_S)


def write_scripts(directory: Path, redis_port: int) -> None:
    libraries = ":".join(map(str, PEERS.glob("redis/usr/lib/*-linux-*")))
    redis_options = f"--dir {directory} --bind 127.0.0.1 --save '' --set-proc-title no"
    scripts = {
        "redis-server": f"exec {find_program('redis-server')} --port {redis_port} {redis_options}",
        "redis-cli": f'exec {find_program("redis-cli")} -p {redis_port} "$@"',
        "nginx": (
            f"{{ echo started; timeout {TIMEOUT_S} redis-cli ping; }} >>{directory}/web.log 2>&1\n"
            f'exec {find_program("nginx")} -p {directory} -c nginx.conf -e stderr "$@"'
        ),
    }
    (directory / "bin").mkdir()
    for name, script in scripts.items():
        path = directory / "bin" / name
        path.write_text(f"#!/bin/sh\nexport LD_LIBRARY_PATH={libraries}\n{script}\n")
        path.chmod(0o755)


@pytest.fixture
def shop(tmp_path: Path) -> Iterator[Shop]:
    redis_port = free_port()
    web_port = free_port()
    write_scripts(tmp_path, redis_port)
    (tmp_path / "nginx.conf").write_text(NGINX_CONF.format(port=web_port))
    (tmp_path / "web.log").touch()
    os.mkfifo(tmp_path / "dump.rdb")
    rules = (EXAMPLE / "shop.xml").read_text().replace(":80/", f":{web_port}/")
    options = f"inactivity_ticks = 3\nsynchro_timeout = {TIMEOUT_S:.0f}"
    programs = (EXAMPLE / "shop.conf").read_text().replace("/var/log/supervisor", "%(here)s")
    with managed(tmp_path, rules, options, programs) as hosts:
        for host in hosts.by_name.values():
            host.environment["PATH"] = f"{tmp_path / 'bin'}:{os.environ['PATH']}"
            host.launch()
        wait_for(lambda: all(host.responds() for host in hosts.by_name.values()), hosts.logs)
        yield Shop(hosts, redis_port)


@pytest.mark.parametrize(
    "moment", ["while Redis loads", pytest.param("at once", marks=pytest.mark.long("live-long"))]
)
def test_web_server_never_starts_before_redis_is_ready(shop: Shop, moment: str) -> None:
    hosts = shop.hosts
    shop.wait_loading("alpha")
    assert shop.web_records() == []
    shop.finish_loading()
    shop.wait_web_ready()
    wait_copies(hosts, "shop:web", ["gamma"])
    assert shop.web_records() == ["started", "PONG"]

    hosts.kill_host("alpha")
    if moment == "while Redis loads":
        shop.wait_loading("beta")
    crash(hosts, "shop:web", "gamma")
    shop.wait_loading("beta")
    wait_for(
        lambda: (
            "shop:web requires store:redis"
            in run("why", "shop:web", "-c", hosts.by_name["gamma"].conf).stdout
            or len(shop.web_records()) > 2
        ),
        hosts.logs,
        every_s=5 * EVERY_S,
    )
    pause(HOLD_S)
    assert shop.web_records() == ["started", "PONG"]

    shop.finish_loading()
    shop.wait_web_ready()
    assert shop.web_records() == ["started", "PONG"] * 2
