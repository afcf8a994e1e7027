"""`interruptible` turns termination signals into a readable file descriptor."""

from __future__ import annotations

import os
import select
import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from supvisors.cli.show.interrupt import Interrupt, interruptible
from tests.support.cli.harness import TIMEOUT_S

#: A signal that no other test uses.
NUMBER = signal.SIGUSR1


@pytest.fixture(autouse=True)
def _as_before() -> Iterator[None]:
    before = signal.getsignal(NUMBER)
    yield
    signal.signal(NUMBER, before)


def becomes_readable(interrupt: Interrupt) -> bool:
    """Return whether the interrupt becomes readable within a generous timeout."""
    ready, _, _ = select.select([interrupt], [], [], TIMEOUT_S)
    return ready == [interrupt]


def test_interrupt_is_not_set_without_a_signal() -> None:
    with interruptible(NUMBER) as interrupt:
        assert not interrupt.is_set


def test_interrupt_stays_readable_after_a_signal() -> None:
    with interruptible(NUMBER) as interrupt:
        os.kill(os.getpid(), NUMBER)
        assert becomes_readable(interrupt)
        assert interrupt.is_set
        assert becomes_readable(interrupt), "it is not used up"


def test_a_signal_wakes_a_blocked_select() -> None:
    with interruptible(NUMBER) as interrupt:
        later = threading.Timer(0.05, os.kill, (os.getpid(), NUMBER))
        later.start()
        assert becomes_readable(interrupt)
        later.join()


@pytest.mark.parametrize("number", [signal.SIGUSR1, signal.SIGUSR2])
def test_any_of_the_registered_signals_sets_the_interrupt(number: signal.Signals) -> None:
    before = signal.getsignal(signal.SIGUSR2)
    try:
        with interruptible(signal.SIGUSR1, signal.SIGUSR2) as interrupt:
            os.kill(os.getpid(), number)
            assert becomes_readable(interrupt)
    finally:
        signal.signal(signal.SIGUSR2, before)


def test_thousands_of_signals_do_not_block_the_handler() -> None:
    with interruptible(NUMBER) as interrupt:
        for _ in range(5000):
            os.kill(os.getpid(), NUMBER)
        assert interrupt.is_set


def test_a_previously_ignored_signal_sets_the_interrupt() -> None:
    signal.signal(NUMBER, signal.SIG_IGN)
    with interruptible(NUMBER) as interrupt:
        os.kill(os.getpid(), NUMBER)
        assert becomes_readable(interrupt)


def test_leaving_the_context_ignores_signals_and_leaks_nothing() -> None:
    descriptors = sorted(os.listdir("/proc/self/fd"))
    threads = threading.active_count()
    with interruptible(NUMBER):
        os.kill(os.getpid(), NUMBER)
    os.kill(os.getpid(), NUMBER)
    assert sorted(os.listdir("/proc/self/fd")) == descriptors
    assert threading.active_count() == threads


def test_writable_output_is_not_redirected_after_a_signal() -> None:
    outputs = [os.readlink(f"/proc/self/fd/{output}") for output in (1, 2)]
    with interruptible(NUMBER) as interrupt:
        os.kill(os.getpid(), NUMBER)
        assert becomes_readable(interrupt)
    assert [os.readlink(f"/proc/self/fd/{output}") for output in (1, 2)] == outputs


@contextmanager
def unread_output() -> Iterator[None]:
    """Redirect standard output to a pipe that is never read."""
    reader, writer = os.pipe()
    kept = os.dup(1)
    os.dup2(writer, 1)
    try:
        yield
    finally:
        os.dup2(kept, 1)
        for descriptor in (reader, writer, kept):
            os.close(descriptor)


@pytest.mark.slow
@pytest.mark.parametrize("when", ["before the write", "in the write"])
def test_a_signal_unblocks_a_write_to_a_full_pipe(when: str) -> None:
    is_set = threading.Timer(0.1, os.kill, (os.getpid(), NUMBER))
    with (
        unread_output(),
        interruptible(NUMBER) as interrupt,
        open(1, "wb", closefd=False) as output,
    ):
        is_set.start()
        if when == "before the write":
            is_set.join()
        output.write(bytes(2**20))  # more than a pipe holds
        is_set.join()
        assert interrupt.is_set
