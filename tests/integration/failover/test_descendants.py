"""The same processes of a program end with it, whether its supervisord works, hangs or has died."""

from __future__ import annotations

import os
import signal
import sys
from pathlib import Path
from typing import Final, NamedTuple

import pytest

from tests.support.live.cluster import QUICK, LiveCluster
from tests.support.live.harness import alive, wait_for
from tests.support.live.managed import managed, wait_copies

#: It has a child in its own process group, and one in another session, as PostgreSQL has.
PROGRAM: Final = """
for kind in group session; do
  [ $kind = session ] && prefix=setsid
  $prefix "$1" ../child $SUPERVISOR_PROCESS_NAME.$kind &
done
echo ready
exec sleep 600
"""
#: It records the stop signal and ignores it, so that it also needs SIGKILL.
CHILD: Final = """
import os, pathlib, signal, sys, time
signal.signal(signal.SIGUSR1, lambda *_: pathlib.Path(f"{os.getpid()}.signalled").touch())
with open(sys.argv[1], "a") as pids:
    print(os.getpid(), file=pids)
time.sleep(600)
"""


class Row(NamedTuple):
    """The options of a program, and the children that end after a crash of its main process."""

    options: str
    ended: set[str]


TABLE: Final = {
    "service": Row("", {"group", "session"}),
    "checked": Row("readiness = log=ready", {"group", "session"}),
    "fenced": Row("self_fence = 600", {"group", "session"}),
}


def section(name: str, row: Row) -> str:
    return (
        f"[program:{name}]\ncommand = sh ../program {sys.executable}\ndirectory = %(here)s\n"
        "stopsignal = USR1\nstopwaitsecs = 3\nautorestart = true\n"
        f"failover = together\naddresses = alpha, beta\n{row.options}\n"
    )


def children(hosts: LiveCluster, name: str, kind: str) -> list[int]:
    """Return the PIDs of all children of one kind so far, the first one on alpha first."""
    files = (host.directory / f"{name}.{kind}" for host in hosts.by_name.values())
    return [int(pid) for file in files if file.exists() for pid in file.read_text().split()]


def check_children(hosts: LiveCluster, name: str) -> None:
    """Wait for the replacement of a program, and compare its old children with the table."""
    old = {kind: children(hosts, name, kind)[0] for kind in ("group", "session")}
    expected = TABLE[name].ended

    def ended() -> set[str]:
        return {kind for kind, pid in old.items() if not alive(pid)}

    wait_for(lambda: len(children(hosts, name, "group")) > 1, hosts.logs)

    # Only `autorestart` on the same host may overtake them, as under plain Supervisor.
    if not (hosts.by_name["beta"].directory / f"{name}.group").exists():
        wait_for(lambda: ended() >= expected, hosts.logs)
    assert ended() == expected, name

    directory = hosts.by_name["alpha"].directory
    signalled = {kind for kind, pid in old.items() if (directory / f"{pid}.signalled").exists()}
    assert signalled == expected, name


@pytest.mark.parametrize(
    "fault", [signal.SIGCONT, signal.SIGSTOP, signal.SIGKILL], ids=["working", "stalled", "dead"]
)
def test_crash_ends_the_same_children_whatever_the_state_of_supervisord(
    tmp_path: Path, fault: signal.Signals
) -> None:
    (tmp_path / "program").write_text(PROGRAM)
    (tmp_path / "child").write_text(CHILD)
    sections = "".join(section(name, row) for name, row in TABLE.items())

    with managed(tmp_path, "<root/>", QUICK, sections, names=("alpha", "beta", "gamma")) as hosts:
        hosts.start()
        alpha = hosts.by_name["alpha"]
        for name in TABLE:
            wait_copies(hosts, f"{name}:{name}", ["alpha"])
        wait_for(lambda: all(children(hosts, n, k) for n in TABLE for k in ("group", "session")))
        main_pids = [alpha.info(name)["pid"] for name in TABLE]

        # The suspension keeps a supervisord that is about to die from seeing the crashes.
        hosts.signal_supervisord("alpha", signal.SIGSTOP)
        for pid in main_pids:
            os.kill(pid, signal.SIGKILL)
        hosts.signal_supervisord("alpha", fault)

        try:
            for name in TABLE:
                check_children(hosts, name)
        finally:
            hosts.kill_host(*hosts.names)
