"""Without keys, a peer that disconnects during the handshake does not crash the agent."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.support.tree import ROOT

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("then", ["answer", "close"])
def test_pending_zap_request_does_not_crash_the_next_connection(then: str) -> None:
    command = [sys.executable, "-m", "tests.unit.bus.late_zap_reply", then]
    root = ROOT
    ended = subprocess.run(command, cwd=root, capture_output=True, timeout=100, check=False)
    assert ended.returncode == 0, ended.stderr
