"""The kernel kills the processes under a fence guard, whatever happens to the guard itself."""

from __future__ import annotations

import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Final

import psutil
import pytest

from supvisors.plugin.control.fence_guards import FenceGuard
from supvisors.supervision import fence_guard
from supvisors.supervision.fence_guard import Message, now_s, renew_guards, socket_prefix
from tests.support.live.harness import TIMEOUT_S, alive, wait_for
from tests.support.runner.requirements import postgresql_directory

PERMIT_S: Final = 2
NAMESPEC: Final = "shop:db"
SOCKET: Final = f"{socket_prefix('boot')}1"


class Guarded:
    """A real guard, in whose plugin's place the test starts processes and sends renewals."""

    def __init__(self, stack: ExitStack, permit_s: int) -> None:
        self._stack = stack
        self.directory = stack.enter_context(tempfile.TemporaryDirectory(dir="/tmp"))
        self.began_s = now_s()
        self.guard = FenceGuard(permit_s, self.began_s, f"{self.directory}/{SOCKET}", os.geteuid())
        stack.callback(os.waitpid, self.guard.pid, 0)
        stack.callback(self.guard.close, Message.STOPPING)
        stack.callback(os.kill, self.guard.pid, signal.SIGKILL)

    def start(self, *command: str, stop_signal: int = signal.SIGCONT) -> subprocess.Popen[bytes]:
        """Start a process. By default its stop signal has no effect."""
        self.guard.register(NAMESPEC)
        process = subprocess.Popen(
            command or ("sleep", "600"),
            cwd="/",
            preexec_fn=lambda: self.guard.add_this_process(NAMESPEC, stop_signal),
        )
        self._stack.enter_context(process)
        self._stack.callback(process.kill)
        return process

    def renew_until(self, condition: Callable[[], object], what: str) -> None:
        def renew_and_check() -> object:
            renew_guards(self.directory, "boot", now_s())
            return condition()

        wait_for(renew_and_check, what)


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as entered:
        yield entered


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGSTOP])
def test_process_is_killed_after_its_permit_if_the_guard_is_terminated_or_frozen(
    stack: ExitStack, number: int
) -> None:
    guarded = Guarded(stack, PERMIT_S)
    process = guarded.start()
    os.kill(guarded.guard.pid, number)
    assert process.wait(TIMEOUT_S) == -signal.SIGKILL
    assert now_s() > guarded.began_s + PERMIT_S


def test_killed_guard_kills_its_process_and_accepts_no_other(stack: ExitStack) -> None:
    guarded = Guarded(stack, 3600)
    process = guarded.start()
    os.kill(guarded.guard.pid, signal.SIGKILL)
    assert process.wait(TIMEOUT_S) == -signal.SIGKILL
    wait_for(lambda: not alive(guarded.guard.pid), "the guard has exited")
    with pytest.raises(subprocess.SubprocessError):
        guarded.start()


def test_descendant_is_killed_although_the_leader_of_its_group_has_exited(stack: ExitStack) -> None:
    guarded = Guarded(stack, PERMIT_S)
    os.kill(guarded.guard.pid, signal.SIGSTOP)  # it must not see the leader
    shell = psutil.Process(guarded.start("bash", "-c", "set -m; true | sleep 600 & wait").pid)

    def is_only_sleep_left() -> bool:
        with suppress(psutil.NoSuchProcess):  # `true` has exited since it was listed
            return [each.name() for each in shell.children()] == ["sleep"]
        return False

    wait_for(is_only_sleep_left, "only it is left")
    (child,) = shell.children()
    stack.callback(kill, child)
    os.kill(guarded.guard.pid, signal.SIGCONT)
    wait_for(lambda: not alive(child.pid), "it is killed")


def test_guard_sends_the_stop_signal_if_supervisord_does_not(stack: ExitStack) -> None:
    guarded = Guarded(stack, 6)
    assert guarded.start(stop_signal=signal.SIGUSR1).wait(TIMEOUT_S) == -signal.SIGUSR1


def test_agent_can_renew_but_not_release_the_guard(stack: ExitStack) -> None:
    guarded = Guarded(stack, PERMIT_S)
    process = guarded.start()
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as agent:
        agent.sendto(Message.RELEASE.encode(), f"{guarded.directory}/{SOCKET}")
    guarded.renew_until(lambda: now_s() > guarded.began_s + 1.5 * PERMIT_S, "the permit is over")
    assert process.poll() is None
    assert process.wait(TIMEOUT_S) == -signal.SIGKILL


def test_renewal_that_arrives_after_the_expiry_has_no_effect(stack: ExitStack) -> None:
    guarded = Guarded(stack, PERMIT_S)
    process = guarded.start()
    guarded.guard.send(Message.RENEW.encode(now_s() + 3600, now_s() + 3600))
    assert process.wait(TIMEOUT_S) == -signal.SIGKILL


def test_released_guard_exits_and_kills_nothing(stack: ExitStack) -> None:
    guarded = Guarded(stack, 3600)
    process = guarded.start()
    guarded.guard.close(Message.RELEASE)
    wait_for(lambda: not alive(guarded.guard.pid), "the guard has exited")
    process.terminate()
    assert process.wait(TIMEOUT_S) == -signal.SIGTERM


def test_removed_program_is_spared_and_a_running_one_can_be_added(stack: ExitStack) -> None:
    guarded = Guarded(stack, 3600)
    guard = psutil.Process(guarded.guard.pid)
    removed = guarded.start()
    added = stack.enter_context(subprocess.Popen(["sleep", "600"], process_group=0))
    stack.callback(added.kill)
    guarded.guard.register("shop:web")
    guarded.guard.add_running("shop:web", added.pid, signal.SIGTERM)
    wait_for(lambda: pipes_of(guard) == 2, "both have a pipe")

    guarded.guard.remove(NAMESPEC)
    wait_for(lambda: pipes_of(guard) == 1, "one is removed")
    guard.kill()
    assert added.wait(TIMEOUT_S) == -signal.SIGKILL

    # A failure to add a running program must not kill it either.
    wait_for(lambda: not alive(guard.pid), "the guard has exited")
    guarded.guard.register(NAMESPEC)
    with pytest.raises(ConnectionError):
        guarded.guard.add_running(NAMESPEC, removed.pid, signal.SIGTERM)
    removed.terminate()
    assert removed.wait(TIMEOUT_S) == -signal.SIGTERM


def test_guard_that_cannot_be_armed_gives_the_reason(
    stack: ExitStack, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fence_guard, "__file__", "/missing/fence_guard.py")
    with pytest.raises(OSError, match="No such file"):
        Guarded(stack, PERMIT_S)


@pytest.mark.needs("postgresql", "root")
@pytest.mark.parametrize("number", [0, signal.SIGSTOP, signal.SIGKILL])
def test_busy_backend_of_postgresql_is_killed_although_it_has_its_own_group(
    stack: ExitStack, number: int
) -> None:
    data = stack.enter_context(tempfile.TemporaryDirectory(dir="/tmp"))
    shutil.chown(data, "nobody")

    def command(name: str, *arguments: str) -> list[str]:
        return ["setpriv", "--reuid=nobody", f"{postgresql_directory()}/{name}", *arguments]

    subprocess.run(command("initdb", "--no-sync", "--no-locale", data), check=True, cwd="/")
    guarded = Guarded(stack, PERMIT_S)
    options = "-c", "dynamic_shared_memory_type=mmap", "-k", data, "-h", ""
    server = psutil.Process(guarded.start(*command("postgres", "-D", data, *options)).pid)
    status = Path(data, "postmaster.pid")
    guarded.renew_until(lambda: status.exists() and "ready" in status.read_text(), "it is ready")

    # Unlike an idle backend, one that computes does not notice the death of the server.
    query = command("psql", "-h", data, "postgres", "-c", "DO 'BEGIN LOOP END LOOP; END'")
    stack.callback(stack.enter_context(subprocess.Popen(query, cwd="/")).kill)
    guarded.renew_until(lambda: any("DO" in str(c.cmdline()) for c in server.children()), "it runs")
    children = server.children()
    for child in children:
        stack.callback(kill, child)
        assert os.getpgid(child.pid) != server.pid
    if number:
        descriptor_count = 3 + 2 * (1 + len(children))
        guard = psutil.Process(guarded.guard.pid)
        guarded.renew_until(lambda: guard.num_fds() >= descriptor_count, "all groups have a pipe")
        guard.send_signal(number)
    wait_for(lambda: not any(alive(each.pid) for each in (server, *children)), "all are killed")


def kill(process: psutil.Process) -> None:
    with suppress(psutil.NoSuchProcess):
        process.kill()


def test_child_in_the_group_of_another_programs_daemon_is_killed_alone(stack: ExitStack) -> None:
    with subprocess.Popen(["sleep", "600"], process_group=0) as launcher:
        daemon = stack.enter_context(subprocess.Popen(["sleep", "600"], process_group=launcher.pid))
        stack.callback(daemon.kill)
        launcher.kill()

    guarded = Guarded(stack, 3600)
    script = f"import subprocess; subprocess.run(['sleep', '600'], process_group={launcher.pid})"
    parent = psutil.Process(guarded.start(sys.executable, "-c", script).pid)
    guard = psutil.Process(guarded.guard.pid)
    wait_for(lambda: pipes_of(guard) == 2, "the child has a pipe")
    (child,) = parent.children()
    stack.callback(kill, child)

    guard.kill()
    wait_for(lambda: not alive(child.pid), "the child is killed")
    daemon.terminate()
    assert daemon.wait(TIMEOUT_S) == -signal.SIGTERM


def pipes_of(guard: psutil.Process) -> int:
    """Return the number of a guard's pipes. A scan opens other files for a moment."""
    return sum(each.is_fifo() for each in Path(f"/proc/{guard.pid}/fd").iterdir()) // 2
