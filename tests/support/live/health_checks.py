"""Runs a host whose programs have health checks."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

from tests.support.live.cluster import LiveCluster
from tests.support.live.harness import LiveHost, wait_for
from tests.support.live.managed import managed
from tests.support.messages import internal_errors

SLEEP: Final = "command = sleep 1000"
#: It ignores SIGTERM, so that a restart stays in STOPPING until the test kills the process.
STUBBORN: Final = "command = env --ignore-signal=TERM sleep 1000\nstopwaitsecs = 300"
#: Fails while the file `NAME.sick` exists, and appends a line to `NAME.tries` when it has decided.
SWITCH: Final = """#!/bin/sh
own="$(dirname "$0")/${SUPVISORS_PROCESS#*:}"
[ ! -e "$own.sick" ]; status=$?
echo "$SUPVISORS_PID $status" >> "$own.tries"
exit $status
"""
#: Sends READY=1 once the file `NAME.go` exists, and WATCHDOG=1 unless the file `NAME.sick` exists.
NOTIFIER: Final = """#!/bin/sh
own="$(dirname "$0")/$SUPERVISOR_PROCESS_NAME"
until [ -e "$own.go" ]; do sleep 0.1; done
"$1" --ready && echo "the barrier was released"
while :; do [ -e "$own.sick" ] || "$1" WATCHDOG=1; sleep 0.5; done
"""
NOTIFY_FLOOD: Final = """
import os, socket
sock = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
sock.connect(os.environ["NOTIFY_SOCKET"])
passed = open(__file__)
while True:
    socket.send_fds(sock, [b"\\xff\\n" * 3000], [passed.fileno()])
    sock.send(b"READY=1")
"""
#: Its child takes 80 MB once the file `memory.sick` exists, and removes the file.
HOG: Final = """
import os, time
sick = os.path.join(os.path.dirname(__file__), "memory.sick")
if os.fork() == 0:
    while not os.path.exists(sick):
        time.sleep(0.1)
    os.unlink(sick)
    held = b"x" * 80_000_000
time.sleep(1000)
"""
COMMANDS: Final = """
[supvisors_check:switch]
allow_root = true
command = %(here)s/switch
[supvisors_check:hang]
allow_root = true
command = sh -c 'echo $$ >> %(here)s/hostile.pids; exec sleep 1000'
[supvisors_check:stuck]
allow_root = true
command = sh -c 'cat /proc/uptime >> %(here)s/stuck.tries; exec sleep 1000'
[supvisors_check:flood]
allow_root = true
command = yes secret
[supvisors_check:fork]
allow_root = true
command = bash -c 'set -m; sleep 1000 & echo $! >> %(here)s/hostile.pids; exit 1'
[supvisors_check:broken]
allow_root = true
command = %(here)s/hog.py
"""
LIVENESS: Final = '<liveness exec="switch" period="1" failures="1" within="1"/>'


class Shop:
    """One host with the application `shop`. Methods take the name of one of its processes."""

    def __init__(self, hosts: LiveCluster) -> None:
        self.hosts = hosts
        self.host: LiveHost = hosts.by_name["alpha"]

    def file(self, name: str) -> Path:
        return self.host.directory / name

    def start(self, *names: str) -> None:
        for name in names:
            self.host.rpc().supervisor.startProcess(f"shop:{name}", False)

    def stop(self, *names: str) -> None:
        for name in names:
            self.host.rpc().supervisor.stopProcess(f"shop:{name}")

    def pid(self, name: str) -> int:
        return int(self.host.info(f"shop:{name}")["pid"])

    def health(self, name: str) -> list[dict[str, Any]]:
        return self.hosts.received["alpha"].bodies("health", process_name=name)

    def states(self, name: str) -> list[str]:
        return [body["statename"] for body in self.health(name)]

    def wait(self, name: str, state: str, reason: str = "") -> None:
        """Wait until the last health message has this state, and `reason` in its reason."""

        def is_reached() -> bool:
            last = self.health(name)[-1:]
            return any(each["statename"] == state and reason in each["reason"] for each in last)

        wait_for(is_reached, lambda: f"{state} {reason}: {self.health(name)}\n{self.hosts.logs()}")

    def wait_restarted(self, name: str, pid: int, reason: str) -> None:
        wait_for(lambda: self.pid(name) not in (0, pid), self.hosts.logs, every_s=0.1)
        wait_for(lambda: "UNHEALTHY" in self.states(name), self.hosts.logs)
        reasons = [each["reason"] for each in self.health(name) if each["statecode"] == 4]
        assert reasons[-1].startswith(reason)
        why = self.host.rpc().supvisors.why
        wait_for(lambda: why(f"shop:{name}")["restarts"], "the restart is counted", every_s=0.1)

    def tries(self, name: str) -> list[str]:
        path = self.file(f"{name}.tries")
        return path.read_text().splitlines() if path.exists() else []

    def wait_tries(self, name: str, count: int) -> None:
        """Wait until the check `switch` has run `count` more times."""
        total = len(self.tries(name)) + count
        wait_for(lambda: len(self.tries(name)) >= total, self.hosts.logs, every_s=0.05)

    def warnings(self) -> str:
        return "\n".join(self.hosts.status("alpha")["warnings"])


@contextmanager
def running_shop(directory: Path, programs: dict[str, tuple[str, str]]) -> Iterator[Shop]:
    """Run a host with these programs, each given by its rule's elements and its options."""
    rules = "".join(f'<program name="{n}">{rule}</program>' for n, (rule, _) in programs.items())
    sections = [f"[group:shop]\nprograms = {', '.join(programs)}", COMMANDS]
    for name, (_, options) in programs.items():
        sections.append(f"[program:{name}]\nautostart = false\nstartsecs = 0\n{options}")
    rules = f'<root><application name="shop">{rules}</application></root>'
    with managed(directory, rules, "", "\n".join(sections), names=("alpha",)) as hosts:
        shop = Shop(hosts)
        for name, text in (("switch", SWITCH), ("notifier", NOTIFIER)):
            shop.file(name).write_text(text)
            shop.file(name).chmod(0o755)
        shop.file("flood.py").write_text(NOTIFY_FLOOD)
        shop.file("hog.py").write_text(HOG)
        hosts.start()
        yield shop
        assert not internal_errors(shop.host.log() + shop.host.agent_log())


def environment(pid: int) -> dict[str, str]:
    entries = Path(f"/proc/{pid}/environ").read_text().split("\0")
    return dict(entry.split("=", 1) for entry in entries if entry)


@contextmanager
def frozen(*pids: int) -> Iterator[None]:
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)
