"""Starting, stopping and reconnecting an event interface, without leaking resources."""

from __future__ import annotations

import gc
import os
import signal
import threading
import weakref
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any

import pytest
import zmq

from supvisors.domain.model import ApplicationState, ApplicationStatus
from tests.support.client.fixtures import Listen
from tests.support.client.harness import BODIES, TIMEOUT_S, Publisher, Recorder
from tests.support.live.harness import wait_for
from tests.support.ports import free_port

LONG_BODY = ApplicationStatus("n" * 2_000, ApplicationState.RUNNING)


def ends(interface: Recorder) -> bool:
    interface.join(TIMEOUT_S)
    return not interface.is_alive()


@contextmanager
def ctrl_c_heeded() -> Iterator[None]:
    """Enable SIGINT, which a shell disables when it runs the tests in the background."""
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, before)


class Patient(Recorder):
    """Sleeps until it is woken."""

    _Poll_timeout = int(TIMEOUT_S * 10_000)


def test_stop_wakes_the_client_thread_and_waits_for_it_to_exit(
    listen: Listen, publisher: Publisher
) -> None:
    interface = listen(publisher.port, "", kind=Patient)
    publisher.next_subscription()
    interface.stop()
    assert not interface.is_alive()


def test_the_socket_is_closed_when_stop_returns(listen: Listen, publisher: Publisher) -> None:
    """The publisher receives an unsubscription when the last subscriber disconnects."""
    interface = listen(publisher.port, "event")
    assert publisher.next_subscription() == b"\x01event"
    interface.stop()
    assert publisher.next_subscription() == b"\x00event"


def test_stop_can_be_called_repeatedly_and_from_several_threads(
    listen: Listen, publisher: Publisher
) -> None:
    interface = listen(publisher.port, "")
    publisher.next_subscription()
    threads = [threading.Thread(target=interface.stop) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(TIMEOUT_S)
        assert not thread.is_alive()
    interface.stop()
    assert not interface.is_alive()


def test_stop_can_be_called_from_a_callback(listen: Listen, publisher: Publisher) -> None:
    class Leaver(Recorder):
        def on_process_event(self, data: dict[str, Any]) -> None:
            self.stop()
            super().on_process_event(data)

    interface = listen(publisher.port, "", kind=Leaver)
    publisher.next_subscription()
    publisher.publish(BODIES["event"])
    publisher.publish(BODIES["event"])
    assert interface.next_call()[0] == "event"
    assert ends(interface)
    assert interface.calls.empty()
    assert interface.callback_errors == 0


def test_stop_waits_for_the_client_thread_even_after_ctrl_c_interrupted_a_join(
    listen: Listen, publisher: Publisher
) -> None:
    """A thread that still prints while the interpreter ends would make it abort."""
    joining = threading.Event()
    finished = threading.Event()

    class Slow(Recorder):
        def on_process_event(self, data: dict[str, Any]) -> None:
            joining.wait(TIMEOUT_S)
            signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGINT)
            self.stop_event.wait(TIMEOUT_S)
            finished.wait(0.1)
            finished.set()

    interface = listen(publisher.port, "", kind=Slow)
    publisher.next_subscription()
    publisher.publish(BODIES["event"])

    def join() -> None:
        joining.set()
        interface.join()

    with ctrl_c_heeded(), pytest.raises(KeyboardInterrupt):
        join()
    interface.stop()
    assert finished.is_set()


def test_join_notices_a_ctrl_c_that_did_not_interrupt_its_wait(
    listen: Listen, publisher: Publisher
) -> None:
    """This happens when the signal arrives just before the wait or, as here, in another thread."""
    interface = listen(publisher.port, "")
    publisher.next_subscription()

    def interrupt_this_thread() -> None:
        signal.pthread_kill(threading.get_ident(), signal.SIGINT)

    # The delay lets `join` start waiting. If it is too short, the test passes trivially.
    ctrl_c = threading.Timer(0.2, interrupt_this_thread)
    rescue = threading.Timer(TIMEOUT_S, interface.stop_event.set)

    def join() -> None:
        ctrl_c.start()
        interface.join()

    rescue.start()
    with ctrl_c_heeded(), pytest.raises(KeyboardInterrupt):
        join()
    rescue.cancel()
    assert not interface.stop_event.is_set()


def test_setting_stop_event_ends_the_client_thread_without_a_call_to_stop(
    listen: Listen, publisher: Publisher
) -> None:
    interface = listen(publisher.port, "")
    publisher.next_subscription()
    interface.stop_event.set()
    assert ends(interface)


def test_a_thread_stopped_before_its_start_exits_immediately(context: zmq.Context[Any]) -> None:
    interface = Recorder(context, 60002)
    interface.stop()
    interface.start()
    assert ends(interface)


def test_subscribing_after_stop_is_harmless(listen: Listen, publisher: Publisher) -> None:
    interface = listen(publisher.port, "")
    publisher.next_subscription()
    interface.stop()
    interface.subscribe_all()
    interface.subscriber.wake()
    interface.stop()


def test_client_thread_is_not_a_daemon_even_if_a_daemon_thread_created_it(
    context: zmq.Context[Any],
) -> None:
    made = []
    daemon = threading.Thread(target=lambda: made.append(Recorder(context, 60002)), daemon=True)
    daemon.start()
    daemon.join(TIMEOUT_S)
    assert [interface.daemon for interface in made] == [False]


def test_a_terminated_context_ends_the_thread(publisher: Publisher) -> None:
    context: zmq.Context[Any] = zmq.Context()
    interface = Recorder(context, publisher.port)
    interface.subscribe_all()
    interface.start()
    publisher.next_subscription()
    context.term()
    assert ends(interface)
    (line,) = interface.log.lines
    assert line.startswith("INFO ")
    assert "ZeroMQ context was terminated" in line


def test_client_reconnects_when_the_publisher_restarts(listen: Listen) -> None:
    first = Publisher()
    interface = listen(first.port, "process", "event")
    subscriptions = {b"\x01process", b"\x01event"}
    assert {first.next_subscription() for _ in range(2)} == subscriptions
    first.publish(BODIES["process"])
    assert interface.next_call()[0] == "process"
    first.close()
    second = Publisher(first.port)
    try:
        assert {second.next_subscription() for _ in range(2)} == subscriptions
        second.publish(BODIES["event"])
        assert interface.next_call()[0] == "event"
    finally:
        second.close()


def test_client_may_start_before_the_publisher(listen: Listen) -> None:
    absent = Publisher()
    absent.close()
    interface = listen(absent.port, "event")
    late = Publisher(absent.port)
    try:
        assert late.next_subscription() == b"\x01event"
        late.publish(BODIES["event"])
        assert interface.next_call()[0] == "event"
    finally:
        late.close()


def test_client_warns_once_for_each_period_without_a_publisher(listen: Listen) -> None:
    port = free_port()
    interface = listen(port, "event")
    lines = interface.log.lines
    wait_for(lambda: lines, "the warning")
    with closing(Publisher(port)) as publisher:
        publisher.next_subscription()
        wait_for(lambda: len(lines) > 1, "the notice of the connection")
    wait_for(lambda: len(lines) > 2, "the second warning")

    warning, connected, repeated = lines
    assert warning.startswith(f"WARNING cannot connect to Supvisors at tcp://127.0.0.1:{port}")
    assert "event_port" in warning
    assert connected.startswith("INFO connected to Supvisors")
    assert repeated == warning


def test_stop_leaks_no_thread_or_file_descriptor(publisher: Publisher) -> None:
    before = set(threading.enumerate()), sorted(os.listdir("/dev/fd"))
    for _ in range(5):
        context: zmq.Context[Any] = zmq.Context()
        interface = Recorder(context, publisher.port)
        interface.subscribe_all()
        interface.start()
        publisher.next_subscription()
        interface.stop()
        publisher.next_subscription()
        context.term()
    after = set(threading.enumerate()), sorted(os.listdir("/dev/fd"))
    assert after == before


def test_a_stopped_interface_can_be_garbage_collected(publisher: Publisher) -> None:
    with zmq.Context() as context:
        interface = Recorder(context, publisher.port)
        interface.start()
        interface.stop()
        trace = weakref.ref(interface)
        del interface
        gc.collect()
        assert trace() is None


def test_stop_returns_immediately_without_a_publisher() -> None:
    absent = Publisher()
    absent.close()
    context: zmq.Context[Any] = zmq.Context()
    interface = Recorder(context, absent.port)
    interface.subscribe_all()
    interface.start()
    interface.stop()
    context.term()


def test_waking_a_busy_thread_never_blocks(listen: Listen, publisher: Publisher) -> None:
    release = threading.Event()

    class Slow(Recorder):
        def on_supvisors_status(self, data: dict[str, Any]) -> None:
            super().on_supvisors_status(data)
            assert release.wait(TIMEOUT_S)

    interface = listen(publisher.port, "supvisors", kind=Slow)
    publisher.next_subscription()
    publisher.publish(BODIES["supvisors"])
    interface.next_call()
    for _ in range(10_000):
        interface.subscriber.wake()
    interface.subscribe_process_event()
    release.set()
    assert publisher.next_subscription() == b"\x01event"


def test_client_thread_does_not_busy_loop_after_a_wake_up(
    listen: Listen, publisher: Publisher
) -> None:
    """A wake-up that stayed pending would keep the thread spinning."""
    spins = threading.Event()

    class CountingEvent(threading.Event):
        looks = 0

        def is_set(self) -> bool:
            self.looks += 1
            if self.looks > 1_000:
                spins.set()
            return super().is_set()

    class Counted(Patient):
        def __init__(self, context: zmq.Context[Any], port: int) -> None:
            super().__init__(context, port)
            self.stop_event = CountingEvent()

    interface = listen(publisher.port, "event", kind=Counted)
    publisher.next_subscription()
    interface.subscribe_process_status()
    assert publisher.next_subscription() == b"\x01process"
    assert not spins.wait(0.2)


@pytest.mark.slow
def test_a_burst_is_buffered_while_a_callback_is_slow(listen: Listen, publisher: Publisher) -> None:
    """Far more than ZeroMQ's default of 1,000 messages, and more than TCP's buffers hold."""
    release = threading.Event()

    class Slow(Recorder):
        def on_supvisors_status(self, data: dict[str, Any]) -> None:
            assert release.wait(TIMEOUT_S)

    interface = listen(publisher.port, "", kind=Slow)
    publisher.next_subscription()
    publisher.publish(BODIES["supvisors"])
    for _ in range(20_000):
        publisher.publish(LONG_BODY)
    release.set()
    for _ in range(20_000):
        assert interface.next_call()[0] == "application"
    assert interface.callback_errors == 0
