"""Runs hosts in separate network namespaces, connected by a simulated network.

Each namespace has a TUN device, and a thread forwards the packets between them. A test can
therefore set reachability, delay and loss per direction, with a fixed random seed. This needs no
bridge, firewall or `netem`, which not every kernel has.
"""

from __future__ import annotations

import ctypes
import fcntl
import heapq
import itertools
import os
import random
import selectors
import shutil
import struct
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any, TypeVar

from tests.support.live.cluster import LiveCluster
from tests.support.live.harness import LiveHost, ReceivedEvents, listen

T = TypeVar("T")

TUN_PATH = Path("/dev/net/tun")
NETWORK = "10.77.0"
#: Every host has all ports to itself, so these are the defaults.
INTERNAL_PORT = 65001
EVENT_PORT = 65002
PACKET_BYTES_MAX = 2000

_TUNSETIFF = 0x400454CA
_IFF_TUN = 0x0001
_IFF_NO_PI = 0x1000
_CLONE_NEWNET = 0x40000000
_TCP = 6
_nets = itertools.count()  # separate from `_packets`, to keep device names short
_packets = itertools.count()


def _ip(*arguments: str) -> None:
    subprocess.run(["ip", *arguments], check=True, capture_output=True, timeout=120)


class Net:
    """Network namespaces and the simulated network between them.

    Attributes:
        cut: pairs (from, to) between which all packets are dropped.
        mute: triples (from, to, port). Packets sent from this TCP port are dropped.
        delay_s: the delay of every packet.
        delays_s: an additional delay for each pair (from, to).
        jitters_s: the maximum additional random delay for each pair, which reorders packets.
        loss: the fraction of packets that are dropped, from 0 to 1.
        losses: the same for each pair.
    """

    DEVICE_TYPE = _IFF_TUN

    def __init__(self, names: Sequence[str], seed: int = 1) -> None:
        number = next(_nets)
        self.names = tuple(names)
        self.cut: set[tuple[str, str]] = set()
        self.mute: set[tuple[str, str, int]] = set()
        self.delay_s = 0.0
        self.loss = 0.0
        self.delays_s: dict[tuple[str, str], float] = {}
        self.jitters_s: dict[tuple[str, str], float] = {}
        self.losses: dict[tuple[str, str], float] = {}
        self._random = random.Random(seed)
        self._spaces = {n: f"sv{os.getpid()}-{number}-{n}" for n in self.names}
        self._devices = {n: f"sv{os.getpid()}x{number}{i}" for i, n in enumerate(self.names)}
        self._fds: dict[str, int] = {}
        self._by_ip = {_packed(self.ip(name)): name for name in self.names}
        self._late: list[tuple[float, int, str, bytes]] = []
        self._selector = selectors.DefaultSelector()
        self._wakes, self._waker = os.pipe()
        self._selector.register(self._wakes, selectors.EVENT_READ)
        self._ended = False
        self._thread = threading.Thread(target=self._carry)

    def ip(self, name: str) -> str:
        """Return the IP address of a host."""
        return f"{NETWORK}.{self.names.index(name) + 1}"

    def space(self, name: str) -> str:
        """Return the namespace of a host."""
        return self._spaces[name]

    def open(self, *without: str) -> None:
        """Create the namespaces. The hosts in `without` get no interface until `attach`."""
        for name in self.names:
            _ip("netns", "add", self._spaces[name])
            _ip("-n", self._spaces[name], "link", "set", "lo", "up")
            if name not in without:
                self.attach(name)
        self._thread.start()

    def attach(self, name: str) -> None:
        """Give a host its interface."""
        fd = os.open(TUN_PATH, os.O_RDWR | os.O_NONBLOCK)
        device = self._devices[name]
        space = self._spaces[name]
        flags = self.DEVICE_TYPE | _IFF_NO_PI
        fcntl.ioctl(fd, _TUNSETIFF, struct.pack("16sH", device.encode(), flags))
        self._fds[name] = fd
        _ip("link", "set", device, "netns", space)
        self.add_address(name)
        _ip("-n", space, "link", "set", device, "up")
        self._selector.register(fd, selectors.EVENT_READ, name)
        os.write(self._waker, b".")

    def add_address(self, name: str, network: str = NETWORK) -> None:
        """Assign a host's IP address to its interface, or its address in a further subnet."""
        self._change_address(name, "add", network)

    def remove_address(self, name: str) -> None:
        """Take a host's IP address away, as it is before DHCP has assigned one."""
        self._change_address(name, "del")

    def _change_address(self, name: str, action: str, network: str = NETWORK) -> None:
        address = f"{self.ip(name).replace(NETWORK, network)}/24"
        _ip("-n", self._spaces[name], "address", action, address, "dev", self._devices[name])

    def close(self) -> None:
        """Stop forwarding packets and delete the namespaces."""
        self._ended = True
        os.write(self._waker, b".")
        if self._thread.ident is not None:
            self._thread.join()
        self._selector.close()
        for fd in (*self._fds.values(), self._wakes, self._waker):
            os.close(fd)
        for space in self._spaces.values():
            with suppress(subprocess.CalledProcessError):  # it was never created
                _ip("netns", "del", space)

    def inside(self, name: str, call: Callable[[], T]) -> T:
        """Call a function in a host's namespace, on a temporary thread, and return its result.

        Threads that the function starts, such as those of ZeroMQ, stay in the namespace.
        """
        found: list[T] = []

        def run() -> None:
            libc = ctypes.CDLL(None, use_errno=True)
            with open(f"/var/run/netns/{self._spaces[name]}", "rb") as space:
                if libc.setns(space.fileno(), _CLONE_NEWNET) != 0:
                    raise OSError(ctypes.get_errno(), f"setns {name}")
            found.append(call())

        thread = threading.Thread(target=run)
        thread.start()
        thread.join()
        (result,) = found
        return result

    # --- partitions ------------------------------------------------------------------------

    def partition(self, *sides: Sequence[str]) -> None:
        """Drop all packets between hosts on different sides."""
        side = {name: number for number, names in enumerate(sides) for name in names}
        self.cut = {
            (one, other)
            for one, other in itertools.permutations(self.names, 2)
            if side[one] != side[other]
        }

    def heal(self) -> None:
        """Remove all partitions."""
        self.cut = set()
        self.mute = set()

    # --- forwarding ------------------------------------------------------------------------

    def _carry(self) -> None:
        while not self._ended:
            wait_s = self._late[0][0] - time.monotonic() if self._late else None
            for key, _ in self._selector.select(wait_s if wait_s is None else max(0.0, wait_s)):
                if key.data is None:
                    os.read(self._wakes, 100)
                else:
                    self._take(key.data, key.fd)
            while self._late and self._late[0][0] <= time.monotonic():
                _, _, name, packet = heapq.heappop(self._late)
                self._give(name, packet)

    def _take(self, sender: str, fd: int) -> None:
        for _ in range(100):
            try:
                packet = os.read(fd, PACKET_BYTES_MAX)
            except OSError:  # no more packets
                return
            receiver = self._by_ip.get(packet[16:20]) if packet[0] >> 4 == 4 else None
            if receiver is None or not self._passes(sender, receiver, packet):
                continue
            pair = (sender, receiver)
            delay_s = self.delay_s + self.delays_s.get(pair, 0.0)
            delay_s += self._random.random() * self.jitters_s.get(pair, 0.0)
            if delay_s:
                due = time.monotonic() + delay_s
                heapq.heappush(self._late, (due, next(_packets), receiver, packet))
            else:
                self._give(receiver, packet)

    def _passes(self, sender: str, receiver: str, packet: bytes) -> bool:
        loss = max(self.loss, self.losses.get((sender, receiver), 0.0))
        if (sender, receiver) in self.cut or (loss and self._random.random() < loss):
            return False
        start = (packet[0] & 15) * 4
        port = int.from_bytes(packet[start : start + 2]) if packet[9] == _TCP else 0
        return (sender, receiver, port) not in self.mute

    def _give(self, name: str, packet: bytes) -> None:
        with suppress(OSError, KeyError):  # its queue is full, or its interface is not there
            os.write(self._fds[name], packet)


def _packed(ip: str) -> bytes:
    return bytes(map(int, ip.split(".")))


class NetCluster(LiveCluster):
    """A cluster whose hosts run in network namespaces and authenticate with keys.

    Args:
        keys: the directory that `make_keys` returned.
    """

    def __init__(self, net: Net, keys: Path, *arguments: Any, **options: Any) -> None:
        self.net = net
        self._keys = keys
        super().__init__(*arguments, **options)

    def _place(self, name: str) -> str:
        return f"{self.net.ip(name)}:{INTERNAL_PORT}"

    def _host(self, name: str) -> LiveHost:
        host = LiveHost(self.directory / name, EVENT_PORT)
        host.prefix = ("ip", "netns", "exec", self.net.space(name))
        shutil.copytree(self._keys / name / "state", host.directory / "state")
        return host

    def _listen(self, name: str) -> AbstractContextManager[ReceivedEvents]:
        return listen(EVENT_PORT, lambda make: self.net.inside(name, make))

    def write(self, name: str, order: Sequence[str], options: str | None = None) -> None:
        lines = self.options if options is None else options
        super().write(name, order, f"{lines}\nstate_dir = %(here)s/state")


@contextmanager
def net_cluster(
    directory: Path,
    keys: Path,
    names: Sequence[str],
    without: Sequence[str] = (),
    guests: Sequence[str] = (),
    **options: Any,
) -> Iterator[NetCluster]:
    """Create hosts in namespaces, and check afterwards that they left nothing behind.

    Args:
        keys: the directory that `make_keys` returned.
        without: hosts that have no network interface yet.
        guests: further namespaces on the same network, for example for NATS servers.
    """
    net = Net((*names, *guests))
    with ExitStack() as stack:
        stack.callback(net.close)
        net.open(*without)
        made = NetCluster(net, keys, directory, stack, names=names, **options)
        try:
            yield made
        finally:
            left = made.clean()
        assert not left, left
