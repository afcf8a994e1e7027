"""Configures hooks, and records their messages under a simulated clock."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from supvisors.config.hooks import parse_hook
from supvisors.domain.model import Body, ProcessState, ProcessStatus
from supvisors.web.feed.messages import subject_of
from supvisors.web.hooks.damping import Damper, RecentFailures
from supvisors.web.hooks.notification import Notification
from supvisors.web.hooks.queue import HookBacklog
from supvisors.wire import body_as_dict


def hook(name: str, url: str, *lines: str) -> str:
    return "\n".join([f"[supvisors_hook:{name}]", f"url = {url}/{name}", *lines, ""])


CRASH = ("STARTING", "RUNNING", "EXITED")


class Receiver:
    """One hook, its clock and the messages that it has received."""

    def __init__(self, **options: str) -> None:
        options = {"command": "true", "on": "process", **options}
        self.hook = parse_hook("supvisors_hook:chat", options, {}, lambda _: ("", None))
        self.now_ms = 0
        self.sent: list[Notification] = []
        self.backlog = HookBacklog()
        self.restart_server()

    def restart_server(self) -> None:
        self.backlog = msgspec.json.decode(msgspec.json.encode(self.backlog), type=HookBacklog)
        self._failures = RecentFailures()
        self._damper = Damper(self.hook, self.backlog.repeats, self._failures)

    def report(self, body: Body) -> None:
        subject = subject_of(body)
        text = f"{subject.process} is {subject.state}"
        notification = Notification("id", self.now_ms, subject, text, {"body": body_as_dict(body)})
        self._failures.observe(self.now_ms, body)
        self.sent += filter(None, [self._damper.select(self.now_ms, notification)])

    def change(self, name: str, states: Iterable[str], *, expected: bool = False) -> None:
        for state in states:
            self.report(ProcessStatus("shop", name, ProcessState[state], expected))

    def wait(self, seconds: int) -> None:
        for _ in range(seconds // 10):
            self.now_ms += 10_000
            self.sent += self._damper.settled(self.now_ms)

    def crash(self, times: int, pause_s: int = 30) -> None:
        for _ in range(times):
            self.change("web", CRASH)
            self.wait(pause_s)
