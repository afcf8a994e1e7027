"""The snippet of the specification, run as a program of its own, to the letter."""

from __future__ import annotations

import json
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from supvisors import wire
from tests.support.client.harness import BODIES, Publisher
from tests.support.client.program import HEED_CTRL_C, Program, running

pytestmark = pytest.mark.slow

#: Specification of the event interface, section "Python Client". Only `port` is ours to give.
SNIPPET = """\
from supvisors.client.subscriber import *

# create the subscriber thread
subscriber = SupvisorsEventInterface(zmq.Context.instance(), port, create_logger())
# subscribe to all messages
subscriber.subscribe_all()
# start the thread
subscriber.start()
"""

#: `atexit` callbacks run in reverse order, so this one runs after the client's.
LAST_WORD = """\
import atexit, threading
atexit.register(lambda: print("threads at the end:", threading.active_count()))
"""


@contextmanager
def running_snippet(publisher: Publisher, more: str = "") -> Iterator[Program]:
    script = f"{HEED_CTRL_C}{LAST_WORD}port = {publisher.port}\n{SNIPPET}{more}"
    with running(sys.executable, "-X", "utf8", "-c", script) as program:
        assert publisher.next_subscription() == b"\x01"
        yield program


@pytest.fixture
def snippet(publisher: Publisher) -> Iterator[Program]:
    with running_snippet(publisher) as program:
        yield program


def test_snippet_prints_every_message_once_after_its_main_thread_ends(
    publisher: Publisher, snippet: Program
) -> None:
    for _ in range(2):
        for header, body in BODIES.items():
            publisher.publish(body)
            printed_header, text = snippet.next_line().split(" ", 1)
            assert printed_header == header
            assert json.loads(text) == wire.body_as_dict(body)
    snippet.wait_until_idle()
    snippet.interrupt()
    assert "{" not in snippet.errors, "a terminal shows that too"


def ends_in_good_order(publisher: Publisher, program: Program) -> int:
    """Send Ctrl-C, check for a clean shutdown, and return the exit status."""
    publisher.publish(BODIES["event"])
    program.next_line()
    program.wait_until_idle()
    status = program.interrupt()
    assert program.next_line() == "threads at the end: 1\n"
    assert publisher.next_subscription() == b"\x00"
    return status


def test_ctrl_c_stops_the_snippet_cleanly(publisher: Publisher, snippet: Program) -> None:
    # The main thread has already ended, so the exit status depends on the Python version.
    assert ends_in_good_order(publisher, snippet) in (0, -signal.SIGINT)


def test_ctrl_c_stops_the_snippet_while_its_main_thread_runs(publisher: Publisher) -> None:
    """One Ctrl-C is enough, although Python interrupts only the main thread."""
    with running_snippet(publisher, "threading.Event().wait()\n") as program:
        assert ends_in_good_order(publisher, program) == -signal.SIGINT


DIES = """\
import sys
sys.excepthook = lambda *error: print("the main thread dies", flush=True)
raise KeyError
"""


def test_an_exception_in_the_main_thread_does_not_stop_the_listener(publisher: Publisher) -> None:
    with running_snippet(publisher, DIES) as program:
        assert program.next_line() == "the main thread dies\n"
        for _ in range(100):  # each message makes the thread check whether to stop
            publisher.publish(BODIES["event"])
            assert program.next_line().startswith("event ")
        ends_in_good_order(publisher, program)
