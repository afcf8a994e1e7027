"""A client that sends requests at a fixed rate, even if the responses are slow."""

from __future__ import annotations

import http.client
import itertools
import threading
import time
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from typing import NamedTuple

from tests.release.drill.cluster import wait_until
from tests.release.drill.observer import CLIENT, SERVICE_IP
from tests.support.live.netns import Net

RATE_PER_S = 50
TIMEOUT_S = 10


class Response(NamedTuple):
    """A correct response: when it arrived, and the host and release that sent it."""

    time_s: float
    host: str
    code: str
    definition: str


def request(port: int) -> Response | None:
    """Send one order, without a retry. Return None unless the response has its receipt."""
    order = uuid.uuid4().hex
    connection = http.client.HTTPConnection(SERVICE_IP, port, timeout=TIMEOUT_S)
    with closing(connection), suppress(OSError, http.client.HTTPException):
        connection.request("GET", f"/?{order}")
        words = connection.getresponse().read().decode().split()
        if words[:2] == ["stored", order]:
            return Response(time.monotonic(), *words[2:])
    return None


class Traffic:
    """The requests of one deployment. The counts are complete when `running` has ended."""

    def __init__(self) -> None:
        self.sent = 0
        self.responses: list[Response] = []
        self._pending: set[object] = set()

    def failed(self) -> int:
        return self.sent - len(self.responses)

    def outage_s(self) -> float:
        """Return the longest time between two correct responses."""
        pairs = itertools.pairwise(sorted(each.time_s for each in self.responses))
        return max((later - earlier for earlier, later in pairs), default=0.0)

    def expect(self, **values: set[str]) -> None:
        """Wait for RATE_PER_S new responses in a row whose fields have exactly these values."""
        begin = len(self.responses)

        def latest() -> dict[str, set[str]]:
            responses = self.responses[-RATE_PER_S:]
            return {field: {getattr(each, field) for each in responses} for field in values}

        wait_until(
            lambda: len(self.responses) >= begin + RATE_PER_S and latest() == values,
            lambda: f"new responses with {values}; the last ones had {latest()}",
        )

    def wait_until_caught_up(self) -> None:
        """Wait until the requests that have queued up have been answered."""
        wait_until(lambda: len(self._pending) <= RATE_PER_S // 10, "the end of the backlog")

    @contextmanager
    def running(self, net: Net, port: int) -> Iterator[None]:
        """Send requests from a second before the context until the service responds after it."""
        stopped = threading.Event()

        def send_one() -> None:
            token = object()
            self._pending.add(token)
            if response := request(port):
                self.responses.append(response)
            self._pending.remove(token)

        def send_all() -> None:
            begin_s = time.monotonic()
            with ThreadPoolExecutor(RATE_PER_S * TIMEOUT_S) as pool:
                while not stopped.wait(begin_s + self.sent / RATE_PER_S - time.monotonic()):
                    self.sent += 1
                    pool.submit(send_one)

        wait_until(lambda: net.inside(CLIENT, lambda: request(port)), "a first response")
        thread = threading.Thread(target=net.inside, args=(CLIENT, send_all))
        thread.start()
        try:
            self.expect()
            yield
            self.expect()
        finally:
            stopped.set()
            thread.join()
