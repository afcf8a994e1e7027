"""The code that shop.conf runs: a web application, a worker and a report, which share Redis."""

import socket
import sys
from collections.abc import Callable

from redis import Redis  # type: ignore[import-not-found, unused-ignore]

store = Redis("127.0.0.1")


def application(environ: dict[str, str], start_response: Callable[..., object]) -> list[bytes]:
    """Queue an order, unless this is a health check, and respond with the host's name."""
    if environ["PATH_INFO"] != "/health":
        store.rpush("orders", environ["PATH_INFO"])
    start_response("200 OK", [("Content-Type", "text/plain")])
    return [f"{socket.gethostname()}\n".encode()]


def work() -> None:
    """Count each order that arrives in the queue."""
    while store.blpop(["orders"]):
        print("shipped order", store.incr("shipped"), flush=True)


def report() -> None:
    """Print the number of orders so far."""
    print("orders shipped:", int(store.get("shipped") or 0))


if __name__ == "__main__":
    {"work": work, "report": report}[sys.argv[1]]()
