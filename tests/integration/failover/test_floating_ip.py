"""`supvisors-ip` by itself, on real interfaces in network namespaces."""

from __future__ import annotations

import json
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack
from ipaddress import ip_network
from pathlib import Path

import pytest

from supvisors.agent.network.address_probe import is_answered
from supvisors.cli.setup import supervisor_conf
from supvisors.cli.setup.section import settings_of
from supvisors.core.protocol.messages import RosterEntry
from supvisors.daemon.host_addresses import owners_of
from supvisors.daemon.host_facts import source_address
from supvisors.floating_ip import LIFETIME_S
from supvisors.storage.record_file import ROSTER, StateFile
from tests.support.cli.harness import BASE, write
from tests.support.live.harness import wait_for
from tests.support.live.lan import CLIENT, Lan

pytestmark = pytest.mark.needs("netns")

PROGRAM = str(Path(sys.executable).with_name("supvisors-ip"))


class Host:
    """A host with the address that ends in 1. The floating address ends in 50."""

    def __init__(self, stack: ExitStack, stem: str, prefix: int) -> None:
        self._stack = stack
        self.stem = stem
        self.prefix = prefix
        self.floating = f"{stem}50"
        self.lan = Lan((CLIENT, "alpha"))
        stack.callback(self.lan.close)
        self.lan.open()
        self.configure(f"{stem}1/{prefix} dev eth0")
        for name in self.lan.names:
            self.wait_link(name)

    def wait_link(self, name: str) -> None:
        def state() -> object:
            return json.loads(self.lan.run(name, "link show eth0"))[0]["operstate"]

        wait_for(lambda: state() == "UP", "the link is up")

    def configure(self, arguments: str) -> None:
        self.lan.run("alpha", f"address replace {arguments} {'nodad' * (':' in self.stem)}")

    def lifetimes(self, address: str = "") -> list[int]:
        """Return the remaining lifetime of each entry of an address, by default the floating."""
        links = json.loads(self.lan.run("alpha", "address show"))
        entries = [each for link in links for each in link["addr_info"]]
        return [e["valid_life_time"] for e in entries if e["local"] == (address or self.floating)]

    def spawn(self, *argv: str) -> subprocess.Popen[str]:
        command = ["ip", "netns", "exec", self.lan.space("alpha"), *argv]
        process = subprocess.Popen(command, stderr=subprocess.PIPE, text=True)
        self._stack.callback(self._stack.enter_context(process).kill)
        return process

    def hold(self, *arguments: str) -> subprocess.Popen[str]:
        process = self.spawn(PROGRAM, *(arguments or [self.floating]))
        self.wait_announced()
        return process

    def wait_announced(self) -> None:
        """Make the client's cache point to another machine, and wait until that is corrected."""
        entry = f"{self.floating} dev eth0"
        self.lan.run(CLIENT, f"neighbour replace {entry} lladdr 2:0:0:0:0:ff nud reachable")
        wait_for(
            lambda: self.lan.mac("alpha") in self.lan.run(CLIENT, f"neighbour show {entry}"),
            "the client's cache is updated",
        )


@pytest.fixture(params=["ipv4", pytest.param("ipv6", marks=pytest.mark.needs("ipv6"))])
def host(request: pytest.FixtureRequest) -> Iterator[Host]:
    stem, prefix = ("192.0.2.", 24) if request.param == "ipv4" else ("2001:db8::", 64)
    with ExitStack() as stack:
        yield Host(stack, stem, prefix)


def error_of(process: subprocess.Popen[str]) -> str:
    error = process.communicate(timeout=60)[1]
    assert process.returncode == 1
    assert "Hint: " in error
    return error


def test_address_is_renewed_and_announced_until_the_program_stops(host: Host) -> None:
    process = host.hold()
    for _ in range(LIFETIME_S + 2):
        host.wait_announced()
    assert host.lifetimes()
    process.terminate()
    assert process.wait() == 0
    assert not host.lifetimes()


def test_address_outlasts_the_signals_of_a_reload_under_supervisor(host: Host) -> None:
    process = host.spawn("env", "SUPERVISOR_ENABLED=1", PROGRAM, host.floating)
    host.wait_announced()
    for number in (signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2):
        process.send_signal(number)
    with pytest.raises(subprocess.TimeoutExpired):
        process.wait(0.5)
    assert host.lifetimes()


def test_address_is_removed_during_a_suspension_and_returns_after_it(host: Host) -> None:
    process = host.spawn("env", "SUPERVISOR_ENABLED=1", PROGRAM, host.floating)
    host.wait_announced()
    process.send_signal(signal.SIGTSTP)
    wait_for(lambda: not host.lifetimes(), "the address is removed")
    process.send_signal(signal.SIGCONT)
    wait_for(host.lifetimes, "the address is back")
    process.send_signal(signal.SIGTSTP)
    process.terminate()
    assert process.wait() == 0


def test_address_with_a_prefix_is_neither_a_source_nor_the_primary_address(host: Host) -> None:
    own = f"{host.stem}1"
    process = host.hold(f"{host.floating}/{host.prefix}", "eth0")
    host.lan.run("alpha", f"address del {own}/{host.prefix} dev eth0")
    host.configure(f"{own}/{host.prefix} dev eth0")
    host.wait_announced()
    assert host.lan.inside("alpha", lambda: source_address(f"{host.stem}51")) == own
    process.terminate()
    assert process.wait() == 0
    assert host.lifetimes(own)


def test_address_does_not_wait_for_duplicate_address_detection(host: Host) -> None:
    host.hold()
    links = json.loads(host.lan.run("alpha", f"address show tentative to {host.floating}"))
    assert not [each for link in links for each in link["addr_info"] if each]


def test_restart_after_sigkill_takes_over_the_address(host: Host) -> None:
    killed = host.hold()
    killed.kill()
    killed.wait()
    host.hold().kill()
    wait_for(lambda: not host.lifetimes(), "the address expires")


def test_frozen_program_loses_the_address_and_does_not_take_it_back(host: Host) -> None:
    process = host.hold()
    process.send_signal(signal.SIGSTOP)
    wait_for(lambda: not host.lifetimes(), "the address expires")
    process.send_signal(signal.SIGCONT)
    assert "expired" in error_of(process)
    assert not host.lifetimes()


def test_each_renewal_resets_the_watchdog(host: Host, tmp_path: Path) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
        notify.bind(str(tmp_path / "n"))
        notify.settimeout(60)
        host.spawn("env", f"NOTIFY_SOCKET={tmp_path / 'n'}", PROGRAM, host.floating)
        for _ in range(2):
            assert notify.recv(99).split() == [b"READY=1", b"WATCHDOG=1"]
    for _ in range(2):  # the loss of the socket does not end the program
        host.wait_announced()


def test_removed_address_is_restored(host: Host) -> None:
    process = host.hold()
    host.lan.run("alpha", f"address del {ip_network(host.floating)} dev eth0")
    wait_for(lambda: host.lifetimes() or process.poll())
    assert process.poll() is None


def test_address_outlasts_a_restart_of_the_interface(host: Host) -> None:
    process = host.hold()
    host.lan.run("alpha", "link set eth0 down", "address flush dev eth0")
    wait_for(lambda: host.lifetimes() or process.poll())
    assert process.poll() is None
    host.lan.run("alpha", "link set eth0 up")
    host.wait_announced()


def test_program_fails_after_ten_seconds_without_a_carrier(host: Host) -> None:
    process = host.hold()
    began_s = time.monotonic()
    host.lan.run(CLIENT, "link set dev alpha down")
    assert "no carrier" in error_of(process)
    assert time.monotonic() - began_s >= 10
    assert "no carrier" in error_of(host.spawn(PROGRAM, host.floating))
    assert not host.lifetimes()


@pytest.mark.parametrize("options", ["eth0", "lo", "eth0 valid_lft 900 preferred_lft 0"])
def test_own_address_of_the_host_is_rejected_and_kept(host: Host, options: str) -> None:
    host.configure(f"{host.floating} dev {options}")
    assert "already configured" in error_of(host.spawn(PROGRAM, host.floating, "eth0"))
    assert [each > LIFETIME_S for each in host.lifetimes()] == [True]


def test_address_that_becomes_permanent_is_kept(host: Host) -> None:
    process = host.hold()
    host.configure(f"{host.floating}/{host.prefix} dev eth0")
    assert "already configured" in error_of(process)
    assert [each > LIFETIME_S for each in host.lifetimes()] == [True]


def test_bad_input_and_missing_capabilities_are_explained(host: Host) -> None:
    subnet = ip_network(f"{host.stem}0/{host.prefix}")
    for arguments, cause in {
        "192.0.2.500": "not an IP address",
        f"{host.floating}/200": "not an IP address",
        "ff02::1 eth0": "multicast",
        str(subnet[0]): "network or broadcast",
        f"{subnet[-1]} eth0": "network or broadcast",
        "198.51.100.7": "subnet of no interface",
        f"{host.floating} eth9": "no interface eth9",
    }.items():
        assert cause in error_of(host.spawn(PROGRAM, *arguments.split()))
    for capability in ("net_admin", "net_raw"):
        limits = (f"--bounding-set=-{capability}", "--inh-caps=-all")
        process = host.spawn("setpriv", *limits, PROGRAM, host.floating)
        assert capability.upper() in error_of(process)
    assert not host.lifetimes()


def test_address_of_another_host_of_the_cluster_is_not_taken(host: Host, tmp_path: Path) -> None:
    StateFile(str(tmp_path), ROSTER).save((RosterEntry("beta", 1, host.floating),))
    process = host.spawn("env", f"SUPVISORS_STATE_DIR={tmp_path}", PROGRAM, host.floating)
    assert "address of the host beta" in error_of(process)
    assert not host.lifetimes()


def test_only_a_permanent_address_belongs_to_this_host(host: Host, tmp_path: Path) -> None:
    host.hold()
    own = f"{host.stem}1"
    settings, _ = settings_of(supervisor_conf.read(str(write(tmp_path, BASE))))
    owners = host.lan.inside("alpha", lambda: owners_of([own, host.floating], settings))
    assert owners == {own: settings.local.name}


def test_probe_finds_an_address_only_while_another_machine_has_it(host: Host) -> None:
    def is_taken() -> bool:
        return host.lan.inside("alpha", lambda: is_answered(host.floating))

    assert not is_taken()
    options = "nodad" if ":" in host.stem else ""
    host.lan.run(CLIENT, f"address add {host.floating}/{host.prefix} dev eth0 {options}")
    wait_for(is_taken, "the client answers")
