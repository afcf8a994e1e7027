"""Which statistics `top` requests, and which of them it may show."""

from __future__ import annotations

import threading
from contextlib import closing
from typing import Any

import pytest

from supvisors.cli.top import usage
from supvisors.cli.top.port_reader import now_s
from supvisors.cli.top.text import size_text
from supvisors.client.methods import CommandMethods
from tests.support.live.harness import wait_for


def test_only_needed_hosts_are_polled_and_outdated_figures_are_not_shown(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    asked: list[str] = []

    class Agent(CommandMethods):
        def _call(self, _name: str, *params: Any, is_slow: bool = False) -> Any:
            asked.extend(params)
            return [{"namespec": "shop:db", "cpu_percent": 1.0, "memory_bytes": 2}]

    started_s = now_s()
    with closing(usage.UsageReader(Agent)) as reader:
        wait_for(lambda: reader.process("shop:db", "beta", started_s, is_shown=True), "a figure")
    assert set(asked) == {"beta"}
    assert reader.process("shop:db", "gamma", started_s, is_shown=True) is None, "it has moved"
    assert reader.process("shop:db", "beta", now_s() + 1, is_shown=True) is None, "it restarted"
    monkeypatch.setattr(usage, "now_s", lambda: now_s() + usage.SHOWN_AGE_MAX_S + 1)
    assert reader.process("shop:db", "beta", started_s, is_shown=True) is None
    assert reader.process("shop:db", "beta", started_s, is_shown=False) is not None


def test_sorting_measures_twenty_hosts_at_a_time() -> None:
    hosts = [f"host{number}" for number in range(20)]
    measuring = threading.Barrier(len(hosts))

    class Agent(CommandMethods):
        def _call(self, _name: str, *params: Any, is_slow: bool = False) -> Any:
            measuring.wait()
            return {"cpu_percent": 1.0}

    with closing(usage.UsageReader(Agent)) as reader:
        wait_for(lambda: None not in [reader.host(h, is_shown=False) for h in hosts], "all figures")


def test_a_size_fits_its_column() -> None:
    sizes = (0, 9_960, 999_400, 999_600, 48_000_000, 2_500_000_000_000)
    texts = ["0.0 kB", "10 kB", "999 kB", "1.0 MB", "48 MB", "2.5 TB"]
    assert [*map(size_text, sizes)] == texts
