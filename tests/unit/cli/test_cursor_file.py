"""`supvisors events --cursor-file` against the publisher and the journal of an agent."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from supvisors.domain.model import ProcessState
from supvisors.wire.sync.watermarks import Cursor
from tests.support.cli.harness import TIMEOUT_S, check_one_line, run, start, wait_until_full
from tests.support.client.agent_publisher import AgentPublisher
from tests.support.client.fixtures import make_agent
from tests.support.live.harness import wait_for
from tests.support.messages import assert_mentions

pytestmark = pytest.mark.slow  # each test runs the command
__all__ = ["make_agent"]

RUNNING = ProcessState.RUNNING
MakeAgent = Callable[..., AgentPublisher]


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "events.cursor"


def command(agent: AgentPublisher, file: Path, *options: str) -> list[str]:
    port = str(agent.port)
    return ["events", "event", "--json", "--port", port, "--cursor-file", str(file), *options]


@contextmanager
def started(*arguments: str, stdout: int = subprocess.PIPE) -> Iterator[subprocess.Popen[Any]]:
    with start(*arguments, stdout=stdout) as process:
        try:
            yield process
        finally:
            process.kill()


def numbers(output: str) -> list[int]:
    return [json.loads(line)["source"][2] for line in output.splitlines()]


def test_kill_before_the_first_line_loses_no_event(make_agent: MakeAgent, file: Path) -> None:
    agent = make_agent()
    agent.change(RUNNING)
    with started(*command(agent, file)):
        wait_for(file.exists)
    agent.change(RUNNING)
    assert numbers(run(*command(agent, file, "--count", "1")).stdout) == [2]


def test_kill_in_a_replay_repeats_at_most_one_line(make_agent: MakeAgent, file: Path) -> None:
    agent = make_agent()
    agent.flood(500, processes=5)  # more lines than a pipe holds
    arguments = command(agent, file, "--since", "1h")
    with started(*arguments) as process:
        assert process.stdout is not None
        output = "".join(process.stdout.readline() for _ in range(20))
        process.kill()
        before = numbers(output + process.stdout.read())

    after = numbers(run(*arguments).stdout)
    assert after[0] in (before[-1], before[-1] + 1)
    assert list(dict.fromkeys(before + after)) == list(range(1, 501))
    assert run(*arguments).stdout == ""


def test_stop_with_a_blocked_output_loses_no_event(make_agent: MakeAgent, file: Path) -> None:
    agent = make_agent()
    agent.flood(500, processes=5)
    arguments = command(agent, file, "--since", "1h")
    with started(*arguments) as process:
        assert process.stdout is not None
        wait_until_full(process.stdout.fileno())
        process.terminate()
        assert process.wait(TIMEOUT_S) == 0
        before = numbers(process.stdout.read())
    assert before + numbers(run(*arguments).stdout) == list(range(1, 501))


def test_line_that_cannot_be_written_is_printed_again(make_agent: MakeAgent, file: Path) -> None:
    agent = make_agent()
    agent.change(RUNNING)
    arguments = command(agent, file, "--since", "1h")
    with open("/dev/full", "w") as full, started(*arguments, stdout=full.fileno()) as process:
        assert process.wait(TIMEOUT_S) != 0
    assert numbers(run(*arguments).stdout) == [1]


def test_position_advances_past_filtered_events(make_agent: MakeAgent, file: Path) -> None:
    agent = make_agent()
    with started(*command(agent, file, "--application", "db")):
        wait_for(file.exists)
        agent.change(RUNNING)
        wait_for(lambda: Cursor.decode(file.read_text()).seq == 1, file.read_text)


def test_damaged_cursor_file_is_rejected_and_kept(make_agent: MakeAgent, file: Path) -> None:
    file.write_text("{")
    check_one_line(run(*command(make_agent(), file)), 1, str(file), "damaged", "delete the file")
    assert file.read_text() == "{"


def test_unreadable_cursor_file_is_rejected(make_agent: MakeAgent, file: Path) -> None:
    file.mkdir()
    check_one_line(run(*command(make_agent(), file)), 1, "cannot read", "not a regular file")


def test_unwritable_cursor_file_is_rejected_before_any_line(
    make_agent: MakeAgent, tmp_path: Path
) -> None:
    agent = make_agent()
    agent.change(RUNNING)
    file = tmp_path / "missing" / "events.cursor"
    done = run(*command(agent, file, "--since", "1h"))
    check_one_line(done, 1, f"cannot write the cursor file {file}", "No such file", "Hint: ")


def test_cursor_file_needs_the_header_event(file: Path) -> None:
    done = run("events", "process", "--cursor-file", file)
    assert done.returncode == 2
    assert "add 'event'" in done.stderr


@pytest.mark.parametrize("options", [(), ("--since", "1h", "--follow")])
def test_agent_without_a_journal_causes_a_notice_and_the_log_continues(
    make_agent: MakeAgent, file: Path, options: tuple[str, ...]
) -> None:
    agent = make_agent(journal=False)
    with started(*command(agent, file, "--count", "1", *options)) as process:

        def has_printed_an_event() -> bool:
            agent.change(RUNNING)
            return process.poll() is not None

        wait_for(has_printed_an_event)
        stdout, stderr = process.communicate(timeout=TIMEOUT_S)
    headers = [json.loads(line)["header"] for line in stdout.splitlines()]
    assert headers == (["gap", "event"] if options else ["event"])
    (notice,) = (line for line in stderr.splitlines() if "no journal" in line)
    assert_mentions(notice, str(file), "journal_max_mb")
    assert not file.exists()
