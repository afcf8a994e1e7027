"""Single attempts of `exec` checks, with real commands."""

from __future__ import annotations

import asyncio
import os
import pwd
import signal
import socket
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import closing
from pathlib import Path

import psutil
import pytest

from supvisors.agent.checks import launcher
from supvisors.agent.checks.commands import CommandProbe
from supvisors.agent.checks.probes import AttemptError
from tests.support.disks import hanging, swallowing
from tests.support.live.harness import alive, wait_for

NOBODY = pwd.getpwnam("nobody")
STAT_IN_THREAD = (
    f"{sys.executable} -Sc "
    "'import os, sys, threading; threading.Thread(target=os.stat, args=sys.argv[1:]).start()'"
)


@pytest.fixture
def commands() -> Iterator[CommandProbe]:
    with closing(CommandProbe()) as commands:
        yield commands


@pytest.fixture
def public() -> Iterator[Path]:
    """A directory that every user can enter."""
    with tempfile.TemporaryDirectory() as name:
        os.chmod(name, 0o755)
        yield Path(name)


async def attempt(
    commands: CommandProbe,
    argv: Sequence[str],
    *,
    directory: Path | str = "/usr",
    uid: int = 0,
    path: str = "/usr/bin:/bin",
    timeout_s: float = 10,
) -> tuple[str, str]:
    """Return the failure and the output of one attempt."""
    output = bytearray()
    try:
        async with asyncio.timeout(timeout_s):
            failure = await commands.probe(
                "check",
                argv,
                variables={"PATH": path},
                directory=str(directory),
                uid=uid,
                output=output,
            )
    except TimeoutError:
        failure = "timeout"
    return failure, output.decode()


def run_script(commands: CommandProbe, script: str, uid: int = 0) -> tuple[str, str]:
    return asyncio.run(attempt(commands, ["bash", "-c", script], uid=uid))


def launcher_process() -> psutil.Process:
    children = (each for each in psutil.Process().children() if each.status() != "zombie")
    (found,) = (each for each in children if launcher.__file__ in each.cmdline())
    return found


def test_exit_of_a_command_kills_the_other_process_groups_of_its_session(
    commands: CommandProbe,
) -> None:
    failure, output = run_script(commands, "set -m; sleep 1000 & echo $!; exit 3")
    assert failure == "exit code 3"
    wait_for(lambda: not alive(int(output)), "the forked process is killed")


@pytest.mark.parametrize("is_closed", [False, True], ids=["cancelled", "agent exits"])
def test_ending_many_commands_at_once_kills_all_their_sessions(
    commands: CommandProbe, tmp_path: Path, is_closed: bool
) -> None:
    files = [tmp_path / str(number) for number in range(5)]
    script = 'set -m; sleep 1000 & echo $$ $! > "$0.new"; mv "$0.new" "$0"; wait'

    async def start_and_end() -> None:
        attempts = (attempt(commands, ["bash", "-c", script, str(each)]) for each in files)
        probes = asyncio.gather(*attempts, return_exceptions=True)
        await asyncio.to_thread(wait_for, lambda: all(file.exists() for file in files))
        leaders, forked = zip(*(file.read_text().split() for file in files), strict=True)

        if is_closed:
            commands.close()
        else:
            probes.cancel()
            await asyncio.to_thread(wait_for, lambda: not launcher_process().children())  # reaped
        await asyncio.wait([probes])
        wait_for(lambda: not any(alive(int(pid)) for pid in (*leaders, *forked)))

    asyncio.run(start_and_end())


def test_only_the_end_of_a_long_output_is_kept(commands: CommandProbe) -> None:
    failure, output = run_script(commands, "seq 50000; exit 3")
    assert (failure, len(output), output.split()[-1]) == ("exit code 3", 200, "50000")


def test_command_gets_default_signals_and_only_the_standard_streams(commands: CommandProbe) -> None:
    assert run_script(commands, "kill -PIPE $$")[0] == f"killed by signal {signal.SIGPIPE}"
    assert run_script(commands, "ls /proc/$$/fd; cat") == ("", "0\n1\n2\n")


@pytest.mark.parametrize(
    ("argv", "directory", "why"),
    [
        (["mistyped"], "/", "no such file or directory"),
        (["/etc/passwd"], "/", "permission denied"),
        (["true", "\0"], "/", "invalid argument"),
        (["true"], "/missing", "the program's directory: no such file or directory"),
    ],
)
def test_a_command_that_cannot_be_executed_is_no_result(
    commands: CommandProbe, argv: list[str], directory: str, why: str
) -> None:
    with pytest.raises(AttemptError, match=rf"cannot execute the command \({why}\)"):
        asyncio.run(attempt(commands, argv, directory=directory))


def test_exit_code_127_is_a_failure_of_the_check(commands: CommandProbe) -> None:
    assert run_script(commands, "exit 127")[0] == "exit code 127"


def test_a_launcher_that_has_died_is_replaced_and_leaves_no_command(
    commands: CommandProbe, tmp_path: Path
) -> None:
    run_script(commands, "exit 0")
    first = launcher_process()
    with pytest.raises(AttemptError, match="launcher"):
        run_script(commands, f"sleep 999 & echo $$ $! > {tmp_path}/pids; kill -KILL $PPID; wait")
    wait_for(lambda: not any(alive(int(pid)) for pid in (tmp_path / "pids").read_text().split()))
    wait_for(lambda: first.status() == "zombie")
    assert run_script(commands, "true")[0] == ""


@pytest.mark.needs("root")
def test_command_runs_as_the_user_of_the_program_without_our_environment(
    commands: CommandProbe,
) -> None:
    script = "id -u; id -G; pwd; tr '\\0' '\\n' < /proc/$$/environ | cut -d= -f1"
    _, output = run_script(commands, script, NOBODY.pw_uid)
    assert output.split() == [str(NOBODY.pw_uid), str(NOBODY.pw_gid), "/usr", "PATH"]


@pytest.mark.needs("root")
def test_command_cannot_enter_a_directory_that_its_user_cannot_reach(
    commands: CommandProbe, public: Path
) -> None:
    (public / "private").mkdir(0o700)
    (public / "private/project").mkdir(0o755)
    (public / "current").symlink_to("private/project")
    with pytest.raises(AttemptError, match="directory: permission denied"):
        asyncio.run(attempt(commands, ["ls"], directory=public / "current", uid=NOBODY.pw_uid))


@pytest.mark.needs("root")
def test_without_a_directory_the_command_inherits_ours_even_if_it_is_private(
    commands: CommandProbe, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    tmp_path.chmod(0o700)
    monkeypatch.chdir(tmp_path)
    argv = ["readlink", "/proc/self/cwd"]
    result = asyncio.run(attempt(commands, argv, directory="", uid=NOBODY.pw_uid))
    assert result == ("", f"{tmp_path}\n")


@pytest.mark.slow
@pytest.mark.needs("root", "fuse")
@pytest.mark.parametrize("place", ["directory", "path"])
def test_a_file_system_that_hangs_is_a_timeout(
    commands: CommandProbe, tmp_path: Path, place: str
) -> None:
    directory, path = (tmp_path, "/bin") if place == "directory" else ("/", str(tmp_path))
    with hanging(tmp_path):
        probe = attempt(commands, ["true"], directory=directory, path=path, timeout_s=0.3)
        assert asyncio.run(probe)[0] == "timeout"
        assert run_script(commands, "true")[0] == ""


@pytest.mark.slow
@pytest.mark.needs("root", "fuse")
def test_a_child_that_is_stopped_before_exec_holds_nothing_and_delays_no_other_check(
    commands: CommandProbe, public: Path
) -> None:
    def child_of_nobody() -> psutil.Process | None:
        children = psutil.Process().children(recursive=True)
        return next((each for each in children if each.uids().real == NOBODY.pw_uid), None)

    async def stop_and_cancel() -> None:
        with hanging(public):
            hung = asyncio.create_task(
                attempt(commands, ["true"], directory=public, uid=NOBODY.pw_uid)
            )
            child = await asyncio.to_thread(wait_for, child_of_nobody)
            assert child is not None
            child.suspend()
        await asyncio.to_thread(wait_for, lambda: child.status() == "stopped")

        descriptors = Path(f"/proc/{child.pid}/fd")
        assert sorted(os.listdir(descriptors)) == ["0", "1", "2", "3"]
        assert await attempt(commands, ["echo", "other"]) == ("", "other\n")
        hung.cancel()
        await asyncio.to_thread(wait_for, lambda: not child.is_running())

    with socket.socket() as port:
        port.set_inheritable(True)
        asyncio.run(stop_and_cancel())


@pytest.mark.slow
@pytest.mark.needs("root", "fuse")
@pytest.mark.parametrize(
    "script",
    ['exec stat "$0/file"', 'stat "$0/file"; true', f'{STAT_IN_THREAD} "$0/file"; true'],
    ids=["command", "its child", "a thread of its child"],
)
def test_a_process_that_cannot_be_killed_does_not_lead_to_more_of_them(
    commands: CommandProbe, tmp_path: Path, script: str
) -> None:
    mount, starts = tmp_path / "mount", tmp_path / "starts"
    mount.mkdir()
    argv = ["sh", "-c", f'echo >> "$1"; {script}', str(mount), str(starts)]

    async def repeat() -> None:
        with swallowing(mount) as has_swallowed:
            first = asyncio.create_task(attempt(commands, argv))
            await asyncio.to_thread(wait_for, has_swallowed)
            first.cancel()
            for _ in range(3):
                assert (await attempt(commands, argv, timeout_s=0.1))[0] == "timeout"
            assert starts.read_text() == "\n"

        (mount / "file").touch()
        assert (await attempt(commands, argv))[0] == ""

    asyncio.run(repeat())
