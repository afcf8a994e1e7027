"""A webhook receiver on the client's machine, and the checks of the alerts that it receives."""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from socketserver import TCPServer
from typing import Any, NamedTuple

from tests.release.drill.measures import GAP_S_MAX, Observations

SHOP_ALARM = "alarm:shop"
#: A longer outage needs an alarm. It includes the time to detect a lost host, and an election.
SILENT_OUTAGE_S_MAX = 12.0


class Message(NamedTuple):
    """One request of the hook, with the monotonic time of its arrival."""

    time_s: float
    sender: str
    alert: str
    state: str
    text: str

    @property
    def is_end(self) -> bool:
        return self.state in ("HEALTHY", "CLEARED")


def open_alerts(messages: Iterable[Message]) -> list[str]:
    """Return the alerts whose last message is not their end."""
    latest = {each.alert: each for each in messages}
    return [alert for alert, message in latest.items() if not message.is_end]


def needless_alerts(messages: Iterable[Message]) -> list[str]:
    """Return the alerts beyond one for a host and one for the shop."""
    others = {each.alert for each in messages} - {SHOP_ALARM}
    hosts = [alert for alert in others if alert.startswith("warnings:unavailable:host:")]
    return sorted(others - set(hosts[:1]))


def alert_failures(
    messages: Sequence[Message], seen: Observations, *, must_alert: bool, is_paused: bool
) -> Iterator[str]:
    """Yield what is wrong with the messages of one event."""
    alarms = [each for each in messages if each.alert == SHOP_ALARM]
    if is_paused and messages:
        yield f"an alert during a pause: {messages[0].text}"

    if must_alert and all(each.is_end for each in messages):
        yield "no alert"
    is_long = seen.outage_s() > SILENT_OUTAGE_S_MAX
    if is_long and not is_paused and all(each.is_end for each in alarms):
        yield f"no alarm for an outage of {seen.outage_s():.0f} s"

    for end in (each for each in alarms if each.is_end):
        if all(abs(time_s - end.time_s) > GAP_S_MAX for time_s in seen.responses_s):
            yield f"the alarm ended during an outage, after {end.time_s - seen.begin_s:.0f} s"


class Pager(ThreadingHTTPServer):
    """Records the messages of a hook. Create it in the network namespace that has `ip`."""

    def __init__(self, ip: str) -> None:
        super().__init__((ip, 0), _Handler)
        self.messages: list[Message] = []
        url = f"http://{ip}:{self.server_address[1]}/"
        self.section = f"[supvisors_hook:pager]\non = alarm, warnings\nurl = {url}\n"

    def server_bind(self) -> None:
        """Bind without looking up a host name, because the namespace has no DNS."""
        TCPServer.server_bind(self)

    def since(self, begin_s: float) -> list[Message]:
        return [each for each in self.messages if each.time_s >= begin_s]

    def save(self, file: Path, begin_s: float) -> None:
        """Write the messages since `begin_s`, one on each line."""
        with file.open("w") as log:
            for time_s, *facts in self.since(begin_s):
                print(f"{time_s - begin_s:5.1f} s", *facts, file=log)

    @contextmanager
    def running(self) -> Iterator[None]:
        """Receive messages until the context ends."""
        threading.Thread(target=self.serve_forever).start()
        try:
            yield
        finally:
            self.shutdown()
            self.server_close()


class _Handler(BaseHTTPRequestHandler):
    server: Pager

    def do_POST(self) -> None:
        with suppress(OSError, ValueError):  # the sender has lost its power or its network
            body = json.loads(self.rfile.read(int(self.headers["content-length"])))
            facts = body["alert"], body["state"], body["text"]
            self.server.messages.append(Message(time.monotonic(), self.client_address[0], *facts))
            self.send_response(200)
            self.end_headers()

    def log_message(self, *_: Any) -> None:
        pass
