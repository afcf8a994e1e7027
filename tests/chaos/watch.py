"""Reads the diaries of the programs and sees when those end that are killed.

Holds: `Watch`.
Must not touch: supervisords, agents.
"""

from __future__ import annotations

import os
import select
import threading
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from tests.chaos.evidence import Life

#: From look to look at the diaries, in s; the end of a process wakes it at once.
LOOK_S: Final = 0.02


class Watch:
    """Every run of every program of some hosts.

    Args:
        diaries: for each host the file in which its programs write.
    """

    def __init__(self, diaries: Mapping[str, Path]) -> None:
        self._diaries = diaries
        self._positions = dict.fromkeys(diaries, 0)
        self._lives: dict[tuple[str, int, float], Life] = {}
        self._running: dict[tuple[str, int], tuple[str, int, float]] = {}
        self._fds: dict[int, tuple[str, int]] = {}
        self._poll = select.poll()
        self._lock = threading.Lock()
        self._is_over = False
        self._thread = threading.Thread(target=self._run)

    def __enter__(self) -> Watch:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._is_over = True
        self._thread.join()
        for fd in self._fds:
            os.close(fd)

    def lives(self) -> list[Life]:
        """Return all runs up to now, in the order in which they began."""
        with self._lock:
            self._look()
            return sorted(self._lives.values(), key=lambda life: life.began_s)

    def running(self, host: str) -> list[Life]:
        """Return what runs on a host now."""
        return [
            life for life in self.lives() if life.host == host and life.runs_at(time.monotonic())
        ]

    def _run(self) -> None:
        while not self._is_over:
            ended = self._poll.poll(LOOK_S * 1000)
            with self._lock:
                now_s = time.monotonic()
                self._look()  # first: it may have written its end itself
                for fd, _ in ended:
                    self._end_of(fd, now_s)

    def _look(self) -> None:
        for host, file in self._diaries.items():
            with suppress(FileNotFoundError), file.open("rb") as diary:
                diary.seek(self._positions[host])
                data = diary.read()
                self._positions[host] += len(data)
                for line in data.decode().splitlines():
                    self._take(host, line)

    def _take(self, host: str, line: str) -> None:
        what, program, pid_text, at_text, *words = line.split()
        pid, at_s = int(pid_text), float(at_text)
        if what == "begins":
            key = (host, pid, at_s)
            self._lives[key] = Life(host, program, pid, at_s, words=tuple(words))
            self._running[host, pid] = key
            self._attend(host, pid)
        elif keys := [key for key in self._lives if key[:2] == (host, pid)]:
            self._running[host, pid] = keys[-1]  # it may have been gone when its beginning was read
            self._ends(host, pid, at_s, is_exact=True, is_done=what == "done")

    def _attend(self, host: str, pid: int) -> None:
        try:
            fd = os.pidfd_open(pid)
        except ProcessLookupError:
            self._ends(host, pid, time.monotonic(), is_exact=False)
            return
        self._fds[fd] = (host, pid)
        self._poll.register(fd, select.POLLIN)

    def _end_of(self, fd: int, at_s: float) -> None:
        self._poll.unregister(fd)
        os.close(fd)
        host, pid = self._fds.pop(fd)
        if (host, pid) in self._running:
            self._ends(host, pid, at_s, is_exact=False)

    def _ends(
        self, host: str, pid: int, at_s: float, *, is_exact: bool, is_done: bool = False
    ) -> None:
        key = self._running.pop((host, pid))
        life = self._lives[key]
        self._lives[key] = replace(life, ended_s=at_s, is_exact=is_exact, is_done=is_done)
