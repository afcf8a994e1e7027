"""With `self_fence`, a floating address follows its service and is never on two hosts.

A client that reaches all hosts, also in a partition, sends 20 ARP requests per second.
"""

from __future__ import annotations

import os
import signal
import socket
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path
from xmlrpc.client import Fault

import pytest

from supvisors.floating_ip import LIFETIME_S
from tests.support.live.cluster import now, pause
from tests.support.live.harness import wait_for
from tests.support.live.lan import CLIENT, Lan
from tests.support.live.netkeys import make_keys
from tests.support.live.netns import NETWORK, NetCluster
from tests.support.runner.scale import LIVE_SCALE

pytestmark = pytest.mark.needs("netns")

NAMES = ("alpha", "beta", "gamma")
ADDRESS = f"{NETWORK}.50"
OPTIONS = "inactivity_ticks = 3\nrules_file = %(here)s/rules.xml"
RULES = """<root><application name="shop">
<failover>together</failover><self_fence>12</self_fence><addresses>{}</addresses>
<move_after>0</move_after>
</application></root>"""
SERVER = """import socket
server = socket.create_server(("", 8000))
while True:
    server.accept()[0].send(b"{name}")
"""
PROGRAMS = f"""
[group:shop]
programs = web, ip
[program:web]
command = {sys.executable} -IS %(here)s/server.py
stopwaitsecs = 2
[program:ip]
command = {Path(sys.executable).with_name("supvisors-ip")} {ADDRESS}
stopwaitsecs = 2
"""


class Shop:
    """Three hosts with the service, and its client.

    Attributes:
        responses: for each ARP request, the hosts that responded.
    """

    def __init__(self, directory: Path, stack: ExitStack, addresses: str) -> None:
        self.responses: list[set[str]] = [set()]
        self.lan = Lan((CLIENT, *NAMES))
        stack.callback(self.lan.close)
        self.lan.open()
        keys = make_keys(directory / "keys", NAMES)
        self.hosts = NetCluster(self.lan, keys, directory, stack, NAMES, OPTIONS, PROGRAMS)
        stack.callback(self.hosts.clean)
        self._ended = threading.Event()
        pool = stack.enter_context(ThreadPoolExecutor(1))
        stack.callback(pool.submit(self.lan.inside, CLIENT, self._watch).result)
        stack.callback(self._ended.set)
        for name, host in self.hosts.by_name.items():
            (host.directory / "rules.xml").write_text(RULES.format(addresses))
            (host.directory / "server.py").write_text(SERVER.format(name=name))
            host.launch()

    def _watch(self) -> None:
        with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as link:
            link.bind(("eth0", 0x806))
            while not self._ended.is_set():
                self.responses.append(self.lan.responders(link, ADDRESS, len(self.responses)))

    def _request(self) -> str:
        with suppress(OSError), socket.create_connection((ADDRESS, 8000), 1) as connection:
            return connection.recv(99).decode()
        return ""

    def _wait(self, condition: Callable[[], str], what: str) -> str:
        return wait_for(condition, lambda: f"{what}\n{self.hosts.logs()}", 180, every_s=0.3)

    def wait_served(self, *names: str) -> str:
        """Wait until the client gets a response from one of these hosts; return that host."""

        def server() -> str:
            name = self.lan.inside(CLIENT, self._request)
            return name if name in names and name in self.responses[-1] else ""

        return self._wait(server, f"one of {names} responds")

    def wait_settled(self) -> str:
        """Wait until all hosts show the service on the only host that responds; return it."""

        def home() -> str:
            name = self.lan.inside(CLIENT, self._request)
            with suppress(OSError, Fault):
                apis = [host.rpc().supvisors for host in self.hosts.by_name.values()]
                infos = [info for api in apis for info in api.get_process_info("shop:*")]
                shown = {(info["statename"], *info["addresses"]) for info in infos}
                if shown == {("RUNNING", name)} and self.responses[-1] == {name}:
                    return name
            return ""

        return self._wait(home, "the service runs once")

    def signal(self, name: str, number: signal.Signals) -> None:
        for pid in self.hosts.by_name[name].processes():
            with suppress(ProcessLookupError):
                os.kill(pid, number)


# Each function begins a fault, and yields until the service has moved to another host.


def partition(shop: Shop, name: str) -> Iterator[None]:
    shop.lan.separate(name, *shop.hosts.others(name))
    yield


def power_cut(shop: Shop, name: str) -> Iterator[None]:
    shop.lan.run(CLIENT, f"link set dev {name} nomaster")
    shop.hosts.kill_host(name)
    yield
    shop.hosts.by_name[name].launch()


def paused_processes(shop: Shop, name: str) -> Iterator[None]:
    shop.signal(name, signal.SIGSTOP)
    yield
    shop.signal(name, signal.SIGCONT)


def paused_machine(shop: Shop, name: str) -> Iterator[None]:
    """Restore the address after the pause, because it would not expire in a paused kernel."""
    shop.lan.run(CLIENT, f"link set dev {name} nomaster")
    shop.signal(name, signal.SIGSTOP)
    yield
    shop.lan.heal()
    shop.lan.run(name, f"address add {ADDRESS} dev eth0 valid_lft {LIFETIME_S} preferred_lft 0")
    shop.signal(name, signal.SIGCONT)


def killed_supervisord(shop: Shop, name: str) -> Iterator[None]:
    shop.hosts.by_name[name].kill()
    yield
    shop.hosts.by_name[name].launch()


def lost_carrier(shop: Shop, name: str) -> Iterator[None]:
    """Move the agents' traffic to a second interface, so that the host stays in the cluster."""
    lan = shop.lan
    peer = f"peer name eth1 netns {lan.space(name)}"
    lan.run(CLIENT, f"link add spare type veth {peer}", "link set spare master eth0 up")
    routes = (f"route add {lan.ip(other)} dev eth1" for other in shop.hosts.others(name))
    lan.run(CLIENT, f"link set dev {name} down")
    lan.run(name, f"link set eth1 address {lan.mac(name)} up", *routes)
    yield
    lan.run(CLIENT, "link delete spare")


def run_faults(
    directory: Path, *faults: Callable[[Shop, str], Iterator[None]], addresses: str = "*"
) -> None:
    with ExitStack() as stack:
        shop = Shop(directory, stack, addresses)
        checked = 0
        for fault in faults:
            name = shop.wait_settled()
            role = "master" if shop.hosts.status(name)["master"] == name else "follower"
            began_s = now()
            for _ in fault(shop, name):
                shop.wait_served(*shop.hosts.others(name))
                print(f"{fault.__name__} of {name} ({role}): moved after {now() - began_s:.1f} s")
                assert max(map(len, shop.responses[checked:])) == 1
            shop.lan.heal()
            shop.wait_settled()
            responses = shop.responses[checked:]
            checked += len(responses)
            doubles = sum(len(each) > 1 for each in responses)
            print(f"  two hosts responded to {doubles} of {len(responses)} requests")
            # An overdue stop may use SIGKILL, after which the address has to expire.
            assert doubles <= (20 * (LIFETIME_S + 2) if fault is paused_machine else 0)


def test_address_moves_without_overlap_after_a_partition_and_a_lost_carrier(tmp_path: Path) -> None:
    run_faults(tmp_path, partition, lost_carrier)


def test_paused_address_outlasts_a_switch_that_is_off(tmp_path: Path) -> None:
    with ExitStack() as stack:
        shop = Shop(tmp_path, stack, "*")
        home = shop.wait_settled()
        rpc = shop.hosts.by_name[home].rpc
        pid = rpc().supervisor.getProcessInfo("shop:ip")["pid"]
        rpc().supvisors.pause()

        shop.lan.run(CLIENT, *(f"link set dev {name} down" for name in NAMES))
        pause(15.0)  # longer than both its `self_fence` and its wait for a carrier
        shop.lan.heal()

        assert shop.wait_settled() == home
        assert rpc().supervisor.getProcessInfo("shop:ip")["pid"] == pid


@pytest.mark.long("live-long")
def test_address_moves_without_overlap_when_supervisord_is_killed(tmp_path: Path) -> None:
    run_faults(tmp_path, killed_supervisord)


@pytest.mark.long("live-long")
@pytest.mark.timeout(600 * LIVE_SCALE)
@pytest.mark.parametrize("addresses", ["alpha,beta", "gamma,beta"], ids=["master", "follower"])
def test_address_moves_without_overlap_in_repeated_faults(tmp_path: Path, addresses: str) -> None:
    faults = (partition, paused_processes, power_cut, partition, paused_machine)
    run_faults(tmp_path, *faults * LIVE_SCALE, addresses=addresses)
