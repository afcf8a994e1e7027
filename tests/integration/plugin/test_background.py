"""The search for a launcher's daemons, with real processes."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from typing import Final

import pytest

from supvisors.plugin.control import background
from supvisors.plugin.control.background import (
    LAUNCH_NS,
    LAUNCH_VARIABLE,
    Background,
    launch_id,
)
from supvisors.supervision.fence_guard import now_s
from supvisors.supervision.pid_table import PidEntry
from supvisors.supervision.process_tree import ProcessTree

#: No process can have this PID, so the launcher has exited.
LAUNCHER: Final = PidEntry("shop", "launcher", 2**22 + 1, 0)


@pytest.fixture
def daemon() -> Iterator[int]:
    variables = {LAUNCH_VARIABLE: launch_id(os.getpid(), LAUNCHER.pid), "PATH": os.defpath}
    command = ["setsid", "--fork", "sh", "-c", "echo $$; read line"]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, env=variables, stdin=pipe, stdout=pipe) as parent:
        assert parent.stdout is not None
        parent.wait()
        yield int(parent.stdout.readline())
        parent.communicate()  # this ends the daemon, and waits for that


def test_daemon_is_found_although_several_quick_searches_have_missed_it(
    request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(background, "CONFIRM_S", 3600)  # this test may be slow on a busy machine
    scans = [ProcessTree()]
    workers = Background(LAUNCHER, lambda: scans[-1], "", launched_ns=int(now_s() * 1e9))
    daemon = request.getfixturevalue("daemon")
    assert not workers.search()
    assert all(workers.follow() for _ in range(5))

    scans.append(ProcessTree())
    assert workers.follow()
    assert workers.groups == {daemon}


@pytest.mark.parametrize(
    ("has_completed", "is_late", "is_worker"),
    [(False, False, True), (True, True, True), (False, True, False)],
)
def test_later_daemon_of_a_server_is_no_worker(
    daemon: int, has_completed: bool, is_late: bool, is_worker: bool
) -> None:
    launched_ns = max(1, int(now_s() * 1e9) - (2 * LAUNCH_NS if is_late else LAUNCH_NS // 2))
    workers = Background(
        LAUNCHER, ProcessTree, "", launched_ns=launched_ns, has_completed=has_completed
    )
    assert [each.pid for each in workers.search()] == [daemon] * is_worker
