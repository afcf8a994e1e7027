"""The permit guard's signals, with real processes."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import psutil

from supvisors.supervision.permits.programs import SuspendedPrograms
from tests.support.live.harness import wait_for


@contextmanager
def guarded(
    script: str, directory: Path
) -> Iterator[tuple[SuspendedPrograms, list[psutil.Process]]]:
    """Run a script that prints a line when it is ready, and yield it first among its processes."""
    lifeline, writer = os.pipe()
    programs = SuspendedPrograms(lifeline)
    command = ["sh", "-c", script]
    with subprocess.Popen(command, cwd=directory, stdout=subprocess.PIPE, process_group=0) as main:
        assert main.stdout is not None
        main.stdout.readline()
        family = [psutil.Process(main.pid), *psutil.Process(main.pid).children(recursive=True)]
        programs.update({main.pid: signal.SIGSTOP}, ())
        try:
            yield programs, family
        finally:
            programs.suspend()
            programs.close()
            programs.resume()
            main.kill()
            os.close(lifeline)
            os.close(writer)


def wait_until(family: list[psutil.Process], *statuses: str) -> None:
    def status_of(process: psutil.Process) -> str:
        try:
            return process.status()
        except psutil.NoSuchProcess:
            return psutil.STATUS_ZOMBIE

    wait_for(lambda: all(status_of(each) in statuses for each in family), lambda: str(family))


def test_a_child_in_its_own_session_is_suspended_and_continued_too(tmp_path: Path) -> None:
    with guarded("setsid sh -c 'echo; exec sleep 600' & wait", tmp_path) as (programs, family):
        assert len(family) == 2
        programs.suspend()
        wait_until(family, psutil.STATUS_STOPPED)
        programs.resume()
        wait_until(family, psutil.STATUS_SLEEPING)


def test_a_suspended_program_is_killed_without_running_its_handler(tmp_path: Path) -> None:
    script = "trap 'touch handled' TERM; setsid sh -c 'echo; exec sleep 600' & wait"
    with guarded(script, tmp_path) as (programs, family):
        programs.suspend()
        wait_until(family, psutil.STATUS_STOPPED)
        family[0].terminate()
        programs.update({family[0].pid: signal.SIGSTOP}, [family[0].pid])
        wait_until(family, psutil.STATUS_ZOMBIE)
    assert not (tmp_path / "handled").exists()


def test_a_container_client_behind_a_wrapper_is_told_to_stop(tmp_path: Path) -> None:
    shutil.copy("/bin/sh", tmp_path / "docker")
    os.mkfifo(tmp_path / "never")
    client = "trap 'echo > stopped; exit' TERM; echo; read line <> never"
    with guarded(f'./docker -c "{client}"; touch continued', tmp_path) as (programs, family):
        programs.suspend()
        wait_until(family, psutil.STATUS_STOPPED)
        programs.close()
        wait_until(family, psutil.STATUS_ZOMBIE)
    assert (tmp_path / "stopped").exists()
    assert not (tmp_path / "continued").exists()
