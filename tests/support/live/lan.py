"""Connects network namespaces by Ethernet, for tests that need ARP or neighbour discovery."""

from __future__ import annotations

import socket
import struct
import subprocess
from contextlib import suppress
from typing import Final

from tests.support.live.cluster import pause
from tests.support.live.netns import NETWORK, Net

#: The namespace that has the bridge. It must be the first of the names.
CLIENT: Final = "client"


class Lan(Net):
    """Each host has the interface eth0, and the bridge has a port with the name of the host."""

    def run(self, name: str, *commands: str) -> str:
        """Run commands of `ip` on a host, and return their output as JSON."""
        argv = ["ip", "-json", "-n", self.space(name), "-batch", "-"]
        return subprocess.check_output(argv, input="\n".join(commands), text=True)

    def mac(self, name: str) -> str:
        return f"02:00:00:00:00:{self.names.index(name):02x}"

    def attach(self, name: str) -> None:
        device = f"eth0 address {self.mac(name)}"
        if name == CLIENT:
            self.run(CLIENT, f"link add {device} type bridge mcast_snooping 0")
        else:
            self.run(
                CLIENT,
                f"link add name {name} type veth peer name {device} netns {self.space(name)}",
                f"link set dev {name} master eth0 up",
            )
        self.run(name, f"address add {self.ip(name)}/24 dev eth0", "link set eth0 up")

    def separate(self, name: str, *others: str) -> None:
        """Drop the packets between a host and other hosts. The client still reaches all of them."""
        for other in others:
            for one, peer in ((name, other), (other, name)):
                self.run(one, f"neighbour replace {self.ip(peer)} lladdr 2:0:0:0:0:ff dev eth0")

    def heal(self) -> None:
        for name in self.names[1:]:
            self.run(name, "neighbour flush dev eth0 nud permanent")
            self.run(CLIENT, f"link set dev {name} master eth0 up")

    def responders(self, link: socket.socket, address: str, number: int) -> set[str]:
        """Broadcast an ARP request on the client's packet socket; return the hosts that respond.

        Args:
            number: selects the sender's IP address, which identifies the responses to this request.
        """
        sender = socket.inet_aton(f"{NETWORK}.{100 + number % 150}")
        mac = bytes.fromhex(self.mac(CLIENT).replace(":", ""))
        request = struct.pack("!HHBBH6s4s6x", 1, 0x800, 6, 4, 1, mac, sender)
        link.sendto(request + socket.inet_aton(address), ("eth0", 0x806, 0, 0, b"\xff" * 6))
        pause(0.05)
        found = set()
        with suppress(BlockingIOError):
            while packet := link.recv(99, socket.MSG_DONTWAIT):
                if packet[7] == 2 and packet[24:28] == sender:
                    found.add(self.names[packet[13]])
        return found
