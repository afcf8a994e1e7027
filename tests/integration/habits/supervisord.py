"""One supervisord with the programs of all habits, either plain or with `failover`."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from tests.support.live.harness import BASE, LiveHost, alive, wait_for
from tests.support.ports import free_port

#: A command must end long before this `stopwaitsecs`, unless it waits for the whole time.
LONG_STOP_S: Final = 100
COMMAND_TIMEOUT_S: Final = 60

_PLUGIN: Final = re.compile(r"\[rpcinterface:supvisors\]\n.*\n")
#: Each program records its PID with this, and then runs the rest of its command line.
_RECORD: Final = 'echo $$ >> "$SUPERVISOR_PROCESS_NAME.pids"; exec "$@"'


class Supervisord:
    """Runs sections in which `RUN` records a start, and `FAILOVER` stands for that option."""

    def __init__(self, directory: Path, sections: str, *, is_plain: bool) -> None:
        self.host = LiveHost(directory)
        self.port = free_port()
        self._is_plain = is_plain
        self._inet_port = free_port()
        self.file("record").write_text(_RECORD)
        self.host.environment |= {
            "CTL": f"{sys.executable} -m supervisor.supervisorctl -c {self.host.conf}",
            "INET_URL": f"http://127.0.0.1:{self._inet_port}",
            "PORT": "9",
        }
        self.write(sections)

    def write(self, sections: str) -> None:
        self.sections = sections
        words = {
            "RUN": "sh record",
            "PYTHON": f"{sys.executable} -I -S",
            "FAILOVER": "" if self._is_plain else "failover = together",
            "FREE_PORT": str(self.port),
        }
        text = re.sub(rf"\b({'|'.join(words)})\b", lambda word: words[word[0]], sections)
        base = f"{_PLUGIN.sub('', BASE) if self._is_plain else BASE}\n[inet_http_server]\n"
        options = f"address_list = alpha\nevent_port = {self.host.event_port}\n"
        self.host.write(
            text,
            f"{options}state_dir = %(here)s/state",
            f"{base}port = 127.0.0.1:{self._inet_port}",
        )

    def file(self, name: str) -> Path:
        return self.host.directory / name

    def lines(self, name: str, count: int = 1) -> list[str]:
        """Wait until a file has at least `count` lines, and return them all."""

        def read() -> list[str]:
            return self.file(name).read_text().splitlines() if self.file(name).exists() else []

        wait_for(lambda: len(read()) >= count, lambda: f"{name}: {read()}\n{self.host.log()}")
        return read()

    def starts(self, name: str, count: int = 1) -> list[int]:
        """Wait for `count` starts of a process, and return the PIDs of all."""
        return list(map(int, self.lines(f"{name}.pids", count)))

    def running(self, namespec: str, count: int = 1) -> list[bool]:
        """Wait until a process is RUNNING after `count` starts; return which of all are alive."""
        name = namespec.rpartition(":")[2]
        self.starts(name, count)
        self.host.wait_state(namespec, "RUNNING")
        return list(map(alive, self.starts(name)))

    def ctl(self, *arguments: str) -> tuple[int, list[str]]:
        """Run supervisorctl, and return its exit status and its sorted lines."""
        done = self.host.run_ctl(*arguments, timeout_s=COMMAND_TIMEOUT_S)
        return done.returncode, sorted(done.stdout.splitlines())


@contextmanager
def running_supervisord(
    directory: Path, sections: Iterable[str], files: dict[str, str], *, is_plain: bool
) -> Iterator[Supervisord]:
    supervisord = Supervisord(directory, "\n".join(sections), is_plain=is_plain)
    for name, text in files.items():
        supervisord.file(name).write_text(text)
    try:
        supervisord.host.start(ready=not is_plain)
        yield supervisord
    finally:
        supervisord.host.clean()
