"""Runs the processes that the setup commands inspect."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from tests.support.live import harness
from tests.support.live.harness import wait_for

NOBODY_ID = 65534


@contextmanager
def running(command: list[str], **options: Any) -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(command, stdin=subprocess.PIPE, **options) as process:
        try:
            wait_for(lambda: harness.command_line(process.pid) == command)
            yield process
        finally:
            process.kill()
