#!/usr/bin/python3 -IS
"""The service that each system keeps running. SIGUSR1 makes it hang.

One loop responds to the client over UDP and to health checks over HTTP. The imports are few,
because the start time is part of every outage.
"""

import select
import signal
import socket
import time

PORT = 8000


def main() -> None:
    """Serve until the process is killed."""
    identity = f"{socket.gethostname()} {time.monotonic()}"
    signal.signal(signal.SIGUSR1, lambda *_: signal.pause())
    udp = socket.socket(type=socket.SOCK_DGRAM)
    udp.bind(("", PORT))
    tcp = socket.create_server(("", PORT))
    while True:
        ready, _, _ = select.select([udp, tcp], [], [])
        try:
            if udp in ready:
                _, client = udp.recvfrom(1)
                udp.sendto(f"{identity} {time.monotonic()}".encode(), client)
            if tcp in ready:
                with tcp.accept()[0] as connection:
                    connection.settimeout(1)
                    connection.recv(4096)
                    connection.send(b"HTTP/1.0 200 OK\r\n\r\n")
        except OSError:
            pass


if __name__ == "__main__":
    main()
