"""The configurations to measure. Plain Supervisor gets the same file, and ignores the rules."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

#: By shape, the number of programs in a group.
GROUP_SIZES: Final = {"fives": 5, "fifties": 50, "singles": 1}
#: The first argument of each worker, by which the benchmark counts them.
WORKER: Final = "sleep"
#: The variable with a host's loopback address. A standby must not find the port of a server taken.
ADDRESS: Final = "BENCH_ADDRESS"

_SERVER: Final = (
    "import os, socket, sys; "
    f"server = socket.create_server((os.getenv('{ADDRESS}', ''), int(sys.argv[1]))); "
    "[client.close() for client, _ in iter(server.accept, None)]"
)


@dataclass(frozen=True)
class Shape:
    """Applications under `failover`.

    In a group, workers require a server that has `tcp` checks. A single program is a worker under
    `spread`.

    Attributes:
        ports: one for the server of each group.
    """

    group_size: int
    group_count: int
    ports: Sequence[int]

    @property
    def workers(self) -> int:
        return self.group_count * max(1, self.group_size - 1)

    @property
    def worker(self) -> str:
        """The namespec of one worker of the application `app0`."""
        return "app0:app0" if self.group_size == 1 else "app0:worker0_1"

    def text(self, release: int = 0) -> str:
        """Return the sections. The `release` changes the workers of the first application."""
        return "".join(self._group(n, release if n == 0 else 0) for n in range(self.group_count))

    def _group(self, number: int, release: int) -> str:
        work = f"command = {WORKER} {100_000 + release}\nredirect_stderr = true\n"
        if self.group_size == 1:
            return f"[program:app{number}]\n{work}failover = spread\n"

        server = f"server{number}"
        port = self.ports[number]
        check = f"tcp=%(ENV_{ADDRESS})s:{port}"
        workers = [f"worker{number}_{index}" for index in range(1, self.group_size)]
        return (
            f"[group:app{number}]\nprograms = {server},{','.join(workers)}\nfailover = together\n"
            f'[program:{server}]\ncommand = {sys.executable} -IS -c "{_SERVER}" {port}\n'
            f"readiness = {check}\nliveness = {check}\nredirect_stderr = true\n"
        ) + "".join(f"[program:{name}]\n{work}requires = :{server}\n" for name in workers)
