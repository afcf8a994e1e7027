"""A write that hangs does not block its caller."""

from __future__ import annotations

import os
import threading
from functools import partial
from pathlib import Path

from supvisors.daemon.disk_worker import DiskWorker
from supvisors.daemon.log import Log
from tests.support.live.harness import wait_for


def test_operations_behind_a_hanging_one_run_later_and_in_order() -> None:
    worker = DiskWorker("test")
    disk, finished = threading.Event(), threading.Event()
    written: list[int] = []
    worker.run(disk.wait)
    for number in range(1000):
        worker.run(partial(written.append, number))
    worker.run(finished.set)
    worker.close()
    assert worker.is_behind
    disk.set()
    assert finished.wait(30)
    assert written == list(range(1000))


def test_periodic_operation_is_skipped_only_while_the_disk_hangs() -> None:
    worker = DiskWorker("test")
    disk, skipped, resumed = (threading.Event() for _ in range(3))
    worker.run(disk.wait)
    worker.refresh(skipped.set)
    disk.set()
    wait_for(lambda: not worker.is_behind)
    worker.refresh(resumed.set)
    worker.close()
    assert resumed.wait(30)
    assert not skipped.is_set()


def test_log_file_that_hangs_does_not_block_the_caller(tmp_path: Path) -> None:
    path = tmp_path / "log"
    os.mkfifo(path)
    with open(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb") as reader:
        log = Log()
        log.to_file(str(path), 0, 0)
        log.use_threads()
        log.write("info", "x" * 100_000)  # more than a pipe holds
        log.write("info", "last")
        log.close()
        os.set_blocking(reader.fileno(), True)
        assert reader.read().endswith(b"info last\n")
