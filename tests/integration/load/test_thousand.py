"""`make thousand` distinguishes a failure of the cluster from a machine that is too slow."""

from __future__ import annotations

import math
from typing import Any

import pytest

from bench import thousand
from bench.goals import Goal
from tests.support.live.large_cluster import LargeCluster

pytestmark = [pytest.mark.long("live-long"), pytest.mark.needs("openssl")]


def test_thousand_fails_if_a_launch_times_out_without_overload(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(thousand, "TIMEOUT_S", 0)
    monkeypatch.setattr(thousand, "OVERLOAD_SHARE", math.inf)
    assert thousand.main(["launches", "--launches=1", "--hosts=16"]) == 1
    assert "\n- launches: 4 hosts:" in capsys.readouterr().out


def test_thousand_continues_with_the_size_that_the_machine_can_simulate(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    wait_all = LargeCluster.wait_all

    def wait_only_for_16(cluster: LargeCluster, shows: Any, timeout_s: float) -> None:
        wait_all(cluster, shows, timeout_s if cluster.shape.size == 16 else 0)

    monkeypatch.setattr(LargeCluster, "wait_all", wait_only_for_16)
    for name in "STARVED_S", "IDLE_S", "SETTLE_S":
        monkeypatch.setattr(thousand, name, 0.5)
    monkeypatch.setattr(thousand, "OVERLOAD_SHARE", 0)
    assert thousand.main(["starved", "--hosts=32"]) == 0
    assert "cannot simulate 32 hosts. It reached 16 in 'starved'." in capsys.readouterr().out


def test_thousand_fails_if_a_failover_is_too_slow(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(thousand, "REPEATS", 1)
    monkeypatch.setattr(thousand, "FAILOVER_GOAL", Goal("failover", -math.inf))
    assert thousand.main(["failover", "--hosts=16"]) == 1
    assert "Missed 1 of 1 goals.\n- failover: measured" in capsys.readouterr().out
