"""The sd_notify socket of one process."""

from __future__ import annotations

import re
import socket
from contextlib import closing
from itertools import count
from pathlib import Path

import pytest

from supvisors import plugin
from supvisors.plugin.control.notify_socket import Notifications, NotifySocket
from supvisors.plugin.guard import Guard


def test_reads_at_most_16_datagrams_per_loop_iteration(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)  # the path of a socket must be short
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        pings = count(1)

        def send_next() -> float:
            """Keep the socket readable, and return the number of datagrams that were read."""
            if (number := next(pings)) < 100:
                sender.send(b"WATCHDOG=1")
            return number

        with closing(NotifySocket(Guard(), 1, send_next, lambda _: None, lambda: None)) as notify:
            notify.open(".", None, {})
            sender.connect(next(tmp_path.iterdir()).name)
            sender.send(b"WATCHDOG=1")
            for total in (16, 32):
                notify.writable()
                notify.handle_read_event()
                notify.handle_read_event()
                assert notify.received.pinged_s == total


@pytest.mark.parametrize("name", ["READY", "WATCHDOG", "WATCHDOG_USEC", "EXTEND_TIMEOUT_USEC"])
@pytest.mark.parametrize("value", ["", "-1", "1.5", "nan", "9" * 4000], ids=lambda text: text[:4])
def test_invalid_value_is_recorded_and_has_no_other_effect(name: str, value: str) -> None:
    received = Notifications(30)
    received.apply(name, value, 100.0)
    assert received == Notifications(30, invalid=name)


def test_the_plugin_has_no_late_imports_that_an_upgrade_could_replace() -> None:
    late = re.compile(r"^ +(from|import) supvisors\b", re.MULTILINE)
    files = Path(plugin.__file__).parent.rglob("*.py")
    assert [file.name for file in files if late.search(file.read_text(encoding="utf-8"))] == []
