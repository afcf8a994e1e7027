"""Samples the hosts' process tables, without asking Supervisor or Supvisors."""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from itertools import combinations
from pathlib import Path
from typing import Final, NamedTuple

from tests.release.drill.observer import supervised_pids
from tests.stress.chaos.random_operator.releases import ADDRESSES
from tests.support.debian.hosts import Host

PERIOD_S: Final = 0.2


class Copy(NamedTuple):
    """A process that supervisord has spawned, together with its children."""

    namespec: str
    version: str
    host: str
    process_group: int

    def __str__(self) -> str:
        return f"{self.namespec} (version {self.version}) on {self.host}"


def are_forbidden_together(one: Copy, other: Copy) -> bool:
    """Return whether two hosts hold one address, or a program of the shop runs twice anywhere."""
    if one.host != other.host and one.version in ADDRESSES and one.version == other.version:
        return True
    return one.namespec == other.namespec and one.namespec.startswith("shop")


class ProcessObserver:
    """Records the copies of the operator's programs.

    Attributes:
        started_s: the POSIX time at which each copy was first seen.
        overlaps: the pairs of copies that must not have run together.
    """

    def __init__(self, hosts: Mapping[str, Host]) -> None:
        self.started_s: dict[Copy, float] = {}
        self.overlaps: list[tuple[Copy, Copy]] = []
        self._hosts = hosts
        self._stopped = threading.Event()

    def copies(self) -> set[Copy]:
        """Return the copies that exist now."""
        found = set()
        for name, host in self._hosts.items():
            for pid in supervised_pids(host):
                with suppress(OSError):  # the process has exited
                    if copy := _identify(name, pid):
                        found.add(copy)
        return found

    @contextmanager
    def running(self) -> Iterator[None]:
        """Take samples until the context ends."""
        thread = threading.Thread(target=self._sample)
        thread.start()
        try:
            yield
            assert thread.is_alive(), "the observer has failed"
        finally:
            self._stopped.set()
            thread.join()

    def _sample(self) -> None:
        previous: set[Copy] = set()
        while not self._stopped.wait(PERIOD_S):
            now_s = time.time()
            current = self.copies()
            self.started_s = dict.fromkeys(current, now_s) | self.started_s

            # A sample reads one host after another, so only two samples prove an overlap.
            pairs = combinations(sorted(current & previous), 2)
            self.overlaps += (pair for pair in pairs if are_forbidden_together(*pair))
            previous = current


def _identify(host: str, pid: int) -> Copy | None:
    entries = Path(f"/proc/{pid}/environ").read_text(errors="replace").split("\0")
    variables = dict(entry.split("=", 1) for entry in entries if "=" in entry)
    name = variables.get("SUPERVISOR_PROCESS_NAME")
    version = variables.get("VERSION")
    if name == "floating_address":
        command = Path(f"/proc/{pid}/cmdline").read_text()
        version = next((address for address in ADDRESSES if address in command), None)

    if name is None or version is None:  # a process of Supervisor or Supvisors
        return None
    return Copy(f"{variables['SUPERVISOR_GROUP_NAME']}:{name}", version, host, os.getpgid(pid))
