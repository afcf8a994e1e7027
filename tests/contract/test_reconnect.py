"""Without keys, a peer that hangs up in the handshake does not end the agent that calls it."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("then", ["answer", "close"])
def test_the_question_about_one_connection_does_not_meet_the_next(then: str) -> None:
    command = [sys.executable, "-m", "tests.contract.late_answer", then]
    root = Path(__file__).parents[2]
    ended = subprocess.run(command, cwd=root, capture_output=True, timeout=100, check=False)
    assert ended.returncode == 0, ended.stderr
