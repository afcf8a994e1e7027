"""`supvisors demo` prints real events and its own steps, and always cleans up."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import suppress
from itertools import pairwise
from pathlib import Path

import pytest
from websockets.sync.client import connect

from supvisors.bus.nats.server_conf import Role
from supvisors.config import BUS_PORT_OFFSETS
from tests.support.live.harness import TIMEOUT_S, alive, wait_for
from tests.support.messages import phrase

#: Environment variable by which the processes of a demo are found.
MARK = "SUPVISORS_DEMO_TEST"
#: The process status matches too, because the event may be published before the demo subscribes.
LOADED = r"(event|process) +shop:loader +EXITED"


class Demo:
    """A running demo with its own directory for temporary files."""

    def __init__(
        self,
        directory: Path,
        *options: str,
        stdin: int = subprocess.DEVNULL,
        stdout: int | None = None,
        has_page: bool = False,
    ) -> None:
        options += () if has_page else ("--no-page",)
        self.output = directory / "output"
        # The path is short because Unix socket paths have a length limit.
        self.tmpdir = Path(tempfile.mkdtemp(prefix="sv-"))
        with self.output.open("w") as output:
            self.process = subprocess.Popen(
                [sys.executable, "-m", "supvisors.cli", "demo", *options],
                stdout=output if stdout is None else stdout,
                stderr=output,
                stdin=stdin,
                env={**os.environ, "TMPDIR": str(self.tmpdir), MARK: str(self.tmpdir)},
            )

    def text(self) -> str:
        return self.output.read_text()

    def wait_text(self, *words: str) -> None:
        wait_for(lambda: all(re.search(word, self.text()) for word in words), self.text)

    def has(self, word: str) -> bool:
        return re.search(word, self.text(), re.M) is not None

    def check_order(self, *patterns: str) -> None:
        """Assert that the output matches these patterns, one after the other."""
        position = 0
        for pattern in patterns:
            found = re.compile(pattern).search(self.text(), position)
            assert found, f"{pattern} in its place\n{self.text()}"
            position = found.end()

    def frozen(self) -> list[int]:
        """Return which of its processes are stopped by SIGSTOP."""
        return [pid for pid in self.descendants() if _state(pid) == "T"]

    def descendants(self) -> list[int]:
        """Return the PIDs of the demo and of all processes that it started, including orphans."""
        mark = f"{MARK}={self.tmpdir}".encode()
        found = []
        for path in Path("/proc").glob("[0-9]*/environ"):
            try:
                if mark in path.read_bytes().split(b"\0"):
                    found.append(int(path.parent.name))
            except OSError:
                continue
        return [pid for pid in found if alive(pid)]

    def check_ends_soon(self) -> None:
        """Check that it ends at once, and leaves nothing."""
        began = time.monotonic()
        assert self.process.wait(TIMEOUT_S) == 0, self.text()
        assert time.monotonic() - began < 10, "no process needed its stopwaitsecs"
        self.check_nothing_left()

    def check_nothing_left(self) -> None:
        wait_for(lambda: not self.descendants(), lambda: str(self.descendants()))
        wait_for(lambda: not list(self.tmpdir.iterdir()), lambda: str(list(self.tmpdir.rglob("*"))))


def _state(pid: int) -> str:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
    except OSError:
        return ""


@pytest.fixture
def demos() -> Iterator[list[Demo]]:
    """Ends the demos of a test by their ids, whatever happened."""
    started: list[Demo] = []
    yield started
    for demo in started:
        while pids := demo.descendants():  # a listed process can start another one
            for pid in pids:
                with suppress(ProcessLookupError):  # it may have exited with its parent
                    os.kill(pid, signal.SIGKILL)
        demo.process.wait()
        shutil.rmtree(demo.tmpdir)


def test_demo_shows_all_kinds_of_programs_and_exits_after_its_time_limit(
    tmp_path: Path, demos: list[Demo]
) -> None:
    began = time.monotonic()
    demo = Demo(tmp_path, "--addresses", "1", "--seconds", "24", "--pause", "0")
    demos.append(demo)
    assert demo.process.wait(TIMEOUT_S) == 0, demo.text()
    assert time.monotonic() - began >= 24

    for shown in (
        r"supvisors .*INITIALIZATION",
        r"supvisors .*OPERATION",
        r"address +alpha +RUNNING",
        r"process +station:camera +RUNNING",
        r"process +office:printer +STOPPED",
        r">>> +the cluster is Healthy",
        LOADED,
        r"event +office:reports +RUNNING",
        r"application +station +RUNNING",
    ):
        assert re.search(shown, demo.text(), re.M), f"{shown}\n{demo.text()}"
    kills = phrase("the demo kills", "cli/demo/tour.py")
    assert kills not in demo.text(), "the only host must not be killed"
    assert "Traceback" not in demo.text()
    demo.check_nothing_left()


def test_demo_prints_the_events_of_a_failover_and_ends_with_the_recovery(
    tmp_path: Path, demos: list[Demo]
) -> None:
    demo = Demo(tmp_path, "--pause", "0.5")
    demos.append(demo)
    wait_for(lambda: demo.has("all demo steps are done"), demo.text, timeout_s=150)
    in_order = (
        r">>> +shop:web_1 and shop:web_2 cannot start until the database passes",
        r">>> +the database is ready, so Supvisors has started shop:web_1 and shop:web_2",
        r">>> +the cluster is Healthy",
        r">>> +the demo kills beta",
        r"address +beta +SILENT",
        r">>> +shop:database now runs on gamma",
        r">>> +shop:web_2 cannot start until the database passes",
        r">>> +the database is ready, so Supvisors has started shop:web_2",
        r">>> +the demo brings beta back",
        r"address +beta +RUNNING",
    )
    last_steps = re.findall(r">>> +(.*)", demo.text())[-3:-1]
    assert last_steps == ["the demo brings beta back", "the cluster is Healthy"]
    assert not demo.has("CONCILIATION")
    demo.check_order("the demo kills beta", "the cluster is Degraded", "now runs on gamma")
    demo.check_order(*in_order)
    demo.check_order(r"supvisors .*OPERATION", "the demo kills beta")
    demo.check_order(LOADED, r"health +shop:database +WAITING")
    for host in ("beta", "gamma"):
        demo.check_order(
            rf"health +shop:database +WAITING +on {host}",
            rf"health +shop:database +READY +on {host}",
            rf"event +shop:web_2 +STARTING +on {host}",
        )
    # a program on all hosts is shown with all, and without the lost one
    assert demo.has(r"process +station:camera +RUNNING +on alpha, beta, gamma$")
    assert demo.has(r"process +station:camera +RUNNING +on alpha, gamma$")
    assert demo.has(r"process +shop:database +FATAL")
    for text in ("skips a step", "click it", "look at"):
        assert not demo.has(phrase(text, "cli/demo/tour.py"))
    assert demo.has(LOADED)

    pids = demo.descendants()
    demo.process.send_signal(signal.SIGINT)
    demo.check_ends_soon()
    assert len(pids) > 10
    assert "Traceback" not in demo.text()


def test_demo_without_a_browser_shows_the_failover_within_30_s_of_its_link(
    tmp_path: Path, demos: list[Demo]
) -> None:
    demo = Demo(tmp_path, has_page=True)
    demos.append(demo)
    demo.wait_text("sign-in link")  # the time until then depends on the machine's load
    wait_for(lambda: demo.has("shop:database now runs on gamma"), demo.text, timeout_s=30)
    demo.check_order("the cluster is Healthy", "the demo kills beta", "the cluster is Degraded")


@pytest.mark.parametrize("user_action", ["enter", "browser"])
def test_demo_on_a_terminal_waits_for_the_user_before_it_kills_a_host(
    user_action: str, tmp_path: Path, demos: list[Demo]
) -> None:
    user_fd, demo_fd = os.openpty()
    os.set_blocking(user_fd, False)
    options = "--hosts", "2", "--pause", "0"
    demos.append(Demo(tmp_path, *options, stdin=demo_fd, stdout=demo_fd, has_page=True))
    os.close(demo_fd)
    received = bytearray()

    with open(user_fd, "r+b", buffering=0) as terminal:

        def screen() -> str:
            received.extend(terminal.read(65536) or b"")
            return received.decode(errors="replace")

        wait_for(lambda: "the demo is ready" in screen(), screen)
        time.sleep(3)
        assert "the demo kills" not in screen()

        if user_action == "enter":
            terminal.write(b"\n")
            wait_for(lambda: "the demo kills" in screen(), screen)
        else:
            (port,) = re.findall(r"http://127.0.0.1:(\d+)", screen())
            with connect(f"ws://127.0.0.1:{port}/api/v1/live", proxy=None) as browser:
                browser.send('{"anonymous": true}')
                browser.send('{"id": 1, "watch": {}}')
                wait_for(lambda: "the demo kills" in screen(), screen)


def test_demo_in_nats_mode_starts_a_member_and_cleans_up_when_killed(
    tmp_path: Path, demos: list[Demo]
) -> None:
    demo = Demo(tmp_path, "--cluster", "--addresses", "2")
    demos.append(demo)
    demo.wait_text("Directors.*: alpha. Members: beta.", "OPERATION", r"address +beta +RUNNING")
    (users,) = demo.tmpdir.glob("*/nats/n0.conf")
    assert users.read_text().count("nkey:") == 2 + len(Role), "one user per host and per role"
    demo.process.kill()
    demo.check_nothing_left()


@pytest.mark.long("live-long")
def test_demo_gives_each_host_its_own_ports(tmp_path: Path, demos: list[Demo]) -> None:
    demo = Demo(tmp_path, "--addresses", "5")
    demos.append(demo)
    demo.wait_text("Ctrl-C ends")
    confs = sorted(demo.tmpdir.glob("*/*/supervisord.conf"))
    assert len(confs) == 5
    texts = [conf.read_text() for conf in confs]
    lists = {re.search(r"^address_list = (.*)$", text, re.M)[1] for text in texts}  # type: ignore[index]
    assert len(lists) == 1, "one list for all hosts"
    internal = [int(port) for port in re.findall(r":(\d+)", lists.pop())]
    assert len(internal) == 5
    assert all(abs(a - b) >= 5 for a, b in pairwise(sorted(internal)))
    events = [int(re.search(r"event_port = (\d+)", text)[1]) for text in texts]  # type: ignore[index]
    used = {port + offset for port in internal for offset in BUS_PORT_OFFSETS}
    assert len(set(events) - used) == 5
    demo.process.send_signal(signal.SIGINT)
    demo.check_ends_soon()


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_demo_exits_and_cleans_up_on_a_signal(
    tmp_path: Path, demos: list[Demo], number: signal.Signals
) -> None:
    demo = Demo(tmp_path, "--addresses", "1")
    demos.append(demo)
    demo.wait_text("OPERATION")
    assert len(demo.descendants()) > 3
    demo.process.send_signal(number)
    demo.check_ends_soon()
    assert "processes and files have been removed" in demo.text()
    assert "Traceback" not in demo.text()


@pytest.mark.parametrize("ending", [signal.SIGINT, signal.SIGKILL])
@pytest.mark.long("live-long")
def test_demo_cleans_up_while_a_host_is_frozen(
    tmp_path: Path, demos: list[Demo], ending: signal.Signals
) -> None:
    demo = Demo(tmp_path, "--addresses", "2")
    demos.append(demo)
    demo.wait_text("OPERATION")
    (pid_file,) = demo.tmpdir.glob("*/beta/supervisord.pid")
    os.kill(int(pid_file.read_text()), signal.SIGSTOP)
    wait_for(lambda: demo.frozen(), demo.text)
    demo.process.send_signal(ending)
    if ending is signal.SIGINT:
        demo.check_ends_soon()
    demo.check_nothing_left()


def test_demo_cleans_up_when_killed(tmp_path: Path, demos: list[Demo]) -> None:
    demo = Demo(tmp_path, "--addresses", "1")
    demos.append(demo)
    demo.wait_text("OPERATION")
    demo.process.kill()
    demo.check_nothing_left()


def test_demo_cleans_up_when_its_output_pipe_is_closed(tmp_path: Path, demos: list[Demo]) -> None:
    """As after `supvisors demo | head`."""
    read_end, write_end = os.pipe()
    demo = Demo(tmp_path, "--addresses", "1", stdout=write_end)
    demos.append(demo)
    os.close(write_end)
    assert os.read(read_end, 100).startswith(b"Supvisors demo")
    os.close(read_end)
    assert demo.process.wait(TIMEOUT_S) == 0, demo.text()
    assert demo.text() == ""
    demo.check_nothing_left()


@pytest.mark.long("live-long")
def test_demo_cleans_up_when_its_time_limit_expires_during_a_step(
    tmp_path: Path, demos: list[Demo]
) -> None:
    """The limit expires while the demo starts hosts, kills one, or waits."""
    for seconds in ("1", "2.5", "5"):
        demo = Demo(tmp_path, "--addresses", "3", "--seconds", seconds)
        demos.append(demo)
        assert demo.process.wait(TIMEOUT_S) == 0, demo.text()
        assert "Traceback" not in demo.text()
        demo.check_nothing_left()
