"""Errors for unwritable output, and escaping of control characters on a terminal."""

from __future__ import annotations

import os
import pty
import re
import subprocess
from pathlib import Path

import pytest

from supvisors.plugin.rpc.forwarding import marshallable
from tests.support.cli.harness import BASE, COMMAND, TIMEOUT_S, check_one_line, write
from tests.support.cli.status import STATUS
from tests.support.cli.stub import Stub, refused, running_on_beta, serving

pytestmark = pytest.mark.slow  # each test runs the command


def shell(words: str, redirection: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        ["sh", "-c", f'exec "$@" {words} {redirection}', "sh", *COMMAND],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )


FULL = "cannot write to standard output (No space left on device). Hint: free some disk space"
CLOSED = "standard output is closed. Hint: to discard the output, use '> /dev/null'"


@pytest.mark.parametrize(
    ("redirection", "message"),
    [
        ("> /dev/full", FULL),
        (">&-", CLOSED),
        ("1< /dev/null", "cannot write to standard output (Bad file descriptor)"),
    ],
)
@pytest.mark.parametrize("words", ["status", "status --json", "stop web:db", "--version"])
def test_unwritable_stdout_is_reported_with_its_cause(
    words: str, redirection: str, message: str, tmp_path: Path
) -> None:
    with serving(Stub(get_status=marshallable(STATUS)), tmp_path) as conf:
        done = shell(words if words == "--version" else f"{words} -c {conf}", redirection)
    assert done.returncode == 1
    assert done.stderr.startswith(f"supvisors: {message}")
    assert done.stderr.count("\n") == 1


def test_no_request_is_sent_when_stdout_is_closed(tmp_path: Path) -> None:
    stub = Stub()
    with serving(stub, tmp_path) as conf:
        shell(f"stop web:db -c {conf}", ">&-")
    assert stub.asked == []


def test_commands_work_with_stdin_and_stderr_closed() -> None:
    assert shell("--version", "0<&- 2>&-").stdout.startswith("supvisors ")
    done = shell("nonsense", "2>&-")
    assert (done.returncode, done.stdout) == (2, "")


def on_a_full_disk(*words: str) -> subprocess.CompletedProcess[str]:
    """Run a command that may write no file; there is no usable temporary directory either."""
    return subprocess.run(
        ["sh", "-c", 'ulimit -f 0; exec "$@"', "sh", *COMMAND, *words],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )


def test_status_works_on_a_full_disk(tmp_path: Path) -> None:
    with serving(Stub(get_status=marshallable(STATUS)), tmp_path) as conf:
        done = on_a_full_disk("status", "-c", conf)
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.startswith("station is down.")


def test_a_command_that_writes_files_reports_a_full_disk() -> None:
    done = on_a_full_disk("demo", "--seconds", "1")
    check_one_line(done, 1, "(File too large). Hint: free some disk space")


def on_terminal(*words: str) -> str:
    """Run a command on a terminal and return its output without rich's own escape sequences."""
    ours, its = pty.openpty()
    try:
        subprocess.run(
            [*COMMAND, *words],
            stdin=its,
            stdout=its,
            stderr=its,
            env={**os.environ, "TERM": "xterm"},
            timeout=TIMEOUT_S,
            check=False,
        )
        shown = os.read(ours, 64 * 1024).decode()
    finally:
        os.close(its)
        os.close(ours)
    assert "\x1b[" in shown or words[0] != "check", "it has colours"
    return re.sub(r"\x1b\[[?0-9;]*[a-zA-Z]", "", shown)


#: Clears the screen.
CLEAR = "\x9b2J"
CLEARS = "\N{REPLACEMENT CHARACTER}2J"


def test_control_characters_from_any_source_are_escaped_on_a_terminal(tmp_path: Path) -> None:
    conf = write(tmp_path, f"{BASE}[supvisors]\n\x1b]0;owned\x07 = {CLEAR}\n", "bad.conf")
    shown = on_terminal("check", str(conf))
    assert "␛]0;owned␇" in shown
    answers = {
        "get_process_facts": running_on_beta,
        "tail_process": f"a\tb\n{CLEAR}",
        "apply_rules": {
            "source": CLEAR,
            "changes": [CLEAR],
            "moves": [CLEAR],
            "warnings": [],
            "digest": "",
            "previous_digest": "",
        },
        "stop_programs": refused("FAILED", CLEAR),
    }
    with serving(Stub(**answers), tmp_path) as asked:
        for words in ("tail web:db", "rules apply --dry-run", "stop web:db"):
            message = on_terminal(*words.split(), "-c", asked)
            assert CLEARS in message
            shown += message
    assert "a\tb\r\n" in shown
    assert re.sub(r"[\t\r\n]", "", shown).isprintable()
