"""The synchronised Java client with a real agent, while each of them is restarted."""

from __future__ import annotations

import signal
import sys

import pytest

from tests.support.client.absence import assert_no_event_is_missed
from tests.support.client.java import FOLLOW_CLUSTER, jar
from tests.support.live.harness import LiveHost

pytestmark = [pytest.mark.slow, pytest.mark.needs("java")]

#: A shell that starts tests in the background leaves Ctrl-C ignored, and Java heeds that.
HEED_CTRL_C = (
    "import os, signal, sys; signal.signal(signal.SIGINT, signal.SIG_DFL);"
    "os.execvp(sys.argv[1], sys.argv[1:])"
)
#: The exit status of the JVM after Ctrl-C.
INTERRUPTED = 128 + signal.SIGINT


def test_java_client_misses_no_event_across_restarts(camera_host: LiveHost) -> None:
    java = ("java", "-cp", str(jar()), FOLLOW_CLUSTER)
    assert_no_event_is_missed(camera_host, (sys.executable, "-c", HEED_CTRL_C, *java), INTERRUPTED)
