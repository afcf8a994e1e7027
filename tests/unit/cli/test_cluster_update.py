"""Cluster-wide `update`: concurrency, the order of hosts, and health checks."""

from __future__ import annotations

import io
import json
import threading
from collections.abc import Callable
from contextlib import redirect_stderr
from pathlib import Path
from typing import Any

import pytest
import typer

from supvisors.cli.commands.fleet import update
from supvisors.cli.remote import rolling_update
from supvisors.cli.remote.all_hosts import CONCURRENT_CALLS_MAX, for_each
from supvisors.cli.show import progress
from supvisors.client.errors import CommandError
from tests.support.cli.stub import Stub, refused, serving
from tests.support.messages import assert_mentions

Capture = pytest.CaptureFixture[str]
READING = {
    "added": [], "changed": ["shop"], "removed": [], "restarts": [], "stops": [], "new": [],
    "jobs": [], "failing": [], "active": False, "unfinished": False, "notes": [], "rules": "",
}  # fmt: skip
DONE = {
    "state": "unfinished", "done": ["shop"], "waiting": [], "stopping": [], "problem": "",
    "reverted_for": "", "output": "", "starting": [], "jobs": [], "down": [], "healthy_s": 60.0,
}  # fmt: skip
CRASHED = {"problem": "shop:web crashed after 12.0 s"}


@pytest.fixture(autouse=True)
def _short_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rolling_update, "QUIET_S", 0.0)
    monkeypatch.setattr(rolling_update, "POLL_PERIOD_S", 0.01)


def cluster_stub(names: list[str], **answers: Any) -> Stub:
    """Return a stub cluster in which one group has changed and updates finish immediately."""
    usual = {
        "get_all_addresses_info": [{"address_name": n, "statename": "RUNNING"} for n in names],
        "reread_configuration": lambda name: {**READING, "digest": name},
        "get_update": lambda name: {**DONE, "digest": name},
        "update_groups": lambda name, *_: {**DONE, "digest": name},
        "get_summary": {"application_health": {"shop": "Healthy"}},
        "why": {"slots": [{"state": "starting", "replica": "", "why": "it is starting"}]},
    }
    return Stub(**{**usual, **answers})


def begun(stub: Stub, step: str = "try") -> list[str]:
    return [call[1] for call in stub.asked if call[0] == "update_groups" and call[3] == step]


@pytest.mark.slow
def test_hosts_with_the_same_result_are_grouped_in_the_output(
    tmp_path: Path, capsys: Capture
) -> None:
    def read(name: str) -> object:
        if name in ("h7", "h900"):
            raise refused("FAILED", f"{name} is SILENT and cannot be queried")
        return {**READING, "added": ["mail"] if name == "h500" else [], "digest": name}

    with serving(
        cluster_stub([f"h{n}" for n in range(1000)], reread_configuration=read), tmp_path
    ) as conf:
        assert update(dry_run=True, conf=conf) == 1
    assert capsys.readouterr().out.splitlines() == [
        "h0, h1, h2, h3, h4, h5, h6, h8 and 989 more:",
        "  changed: shop",
        "h500:",
        "  changed: shop",
        "  added: mail",
        "h7, h900:",
        "  failed: it is SILENT and cannot be queried",
    ]


def test_the_number_of_concurrent_calls_is_limited() -> None:
    together = threading.Barrier(CONCURRENT_CALLS_MAX)

    def ask(_name: str) -> int:
        together.wait(60)
        return threading.get_ident()

    assert (
        len(set(for_each([str(n) for n in range(4 * CONCURRENT_CALLS_MAX)], ask).values()))
        == CONCURRENT_CALLS_MAX
    )


def test_a_failure_stops_the_update_after_the_current_batch(
    tmp_path: Path, capsys: Capture
) -> None:
    def look(name: str) -> object:
        return {**DONE, "digest": name, "problem": "shop:web is FATAL" if name == "c" else ""}

    stub = cluster_stub(list("abcdef"), get_update=look)
    with serving(stub, tmp_path) as conf, pytest.raises(CommandError, match="on c, and was not"):
        update(rolling=2, yes=True, as_json=True, conf=conf)
    report = json.loads(capsys.readouterr().out)
    assert (report["updated"], report["left"]) == (["a", "b"], ["e", "f"])
    assert report["failed"] == {"c": "shop:web is FATAL"}
    assert [sorted(begun(stub)[:2]), sorted(begun(stub)[2:])] == [["a", "b"], ["c", "d"]]


@pytest.mark.parametrize(
    ("answers", "words"),
    [
        ({"get_update": {**DONE, "digest": "a", "down": ["shop:web"]}}, "shop:web to start again"),
        ({"get_update": {**DONE, "digest": "a", "starting": ["shop:web"]}}, "waiting for shop:web"),
        ({"get_update": refused("FAILED", "a is SILENT")}, "waiting for a response (a is SILENT)"),
        ({"get_update": {**DONE, "digest": ""}}, "its supervisord was reloaded"),
    ],
)
def test_an_unfinished_host_blocks_the_next_batch(
    answers: dict[str, Any], words: str, tmp_path: Path, capsys: Capture
) -> None:
    stub = cluster_stub(["a", "b"], **answers)
    with serving(stub, tmp_path) as conf, pytest.raises(CommandError):
        update(timeout_s=0, healthy_time_s=0, yes=True, conf=conf)
    assert words in capsys.readouterr().out
    assert begun(stub) == ["a"]


def test_nothing_is_updated_without_yes_or_with_an_unknown_host(tmp_path: Path) -> None:
    stub = cluster_stub(["a"])
    with serving(stub, tmp_path) as conf:
        with pytest.raises(typer.BadParameter, match="--yes"):
            update(conf=conf)
        with pytest.raises(CommandError, match="no host is named 'b'"):
            update(without=["b"], yes=True, conf=conf)
    assert begun(stub) == []


def test_an_absent_host_is_skipped(tmp_path: Path, capsys: Capture) -> None:
    states = [{"address_name": "a", "statename": "SILENT"}]
    stub = cluster_stub([], get_all_addresses_info=states, get_status={"absent": ["a"]})
    with serving(stub, tmp_path) as conf:
        assert update(conf=conf) == 0
    heading, result = capsys.readouterr().out.splitlines()
    assert heading == "a:"
    assert_mentions(result, "skipped", "absent")


def rollout(names: str, health: Callable[[str, list[str]], Any], updated: str = "") -> Stub:
    """Return hosts whose group has the health `health(host, hosts that have begun)`.

    Args:
        updated: the hosts that have the new configuration before the command.
    """
    stub: Stub = cluster_stub(
        list(names),
        reread_configuration=lambda name: {
            **READING,
            "changed": [] if name in updated else ["shop"],
            "unfinished": name in updated,
            "digest": name,
        },
        get_update=lambda name: {**DONE, "digest": name, **health(name, begun(stub))},
    )
    return stub


def run_update(stub: Stub, tmp_path: Path, capsys: Capture, **options: Any) -> Any:
    """Return the JSON output of an update, after checking that its exit status matches."""
    with serving(stub, tmp_path) as conf:
        try:
            status = update(yes=True, as_json=True, conf=conf, **options)
        except CommandError:
            status = 1
    result = json.loads(capsys.readouterr().out)
    assert status == bool(result["failed"] or result["down"])
    return result


def test_next_batch_waits_until_updated_hosts_are_healthy_for_10_seconds_by_default(
    tmp_path: Path, capsys: Capture
) -> None:
    uptimes_s = [0.0, 5.0, 9.9, 9.9, 10.0]

    def health(name: str, begun: list[str]) -> Any:
        if name == "a" and begun and uptimes_s:
            return {"healthy_s": uptimes_s.pop(0)}
        assert "b" not in begun or not uptimes_s
        return {}

    assert run_update(rollout("ab", health), tmp_path, capsys)["updated"] == ["a", "b"]
    assert not uptimes_s


@pytest.mark.parametrize(
    ("during", "updated", "left"), [("a", "", "bc"), ("b", "", "c"), ("c", "b", "")]
)
def test_a_crash_on_the_first_host_fails_the_update_during_any_step(
    during: str, updated: str, left: str, tmp_path: Path, capsys: Capture
) -> None:
    stub = rollout("abc", lambda name, begun: CRASHED if name == "a" and during in begun else {})
    result = run_update(stub, tmp_path, capsys)
    assert result["failed"] == {"a": CRASHED["problem"]}
    assert (result["updated"], result["left"]) == (list(updated), list(left))


@pytest.mark.parametrize("updated", ["b", "ab"], ids=["hosts left", "no host left"])
@pytest.mark.parametrize("unhealthy", [CRASHED, {"starting": ["shop:web to recover"]}])
def test_a_retry_fails_while_an_updated_host_is_unhealthy(
    updated: str, unhealthy: dict[str, Any], tmp_path: Path, capsys: Capture
) -> None:
    stub = rollout("ab", lambda name, _: unhealthy if name == "b" else {}, updated)
    result = run_update(stub, tmp_path, capsys, timeout_s=0, healthy_time_s=0)
    assert "shop:web" in result["failed"]["b"]
    assert begun(stub) == []
    assert not run_update(stub, tmp_path, capsys, without=["b"])["failed"]


def test_init_jobs_and_broken_hosts_come_first_and_standbys_last() -> None:
    running = {**READING, "active": True, "restarts": ["shop:web"]}
    broken = {**running, "failing": ["shop:web"]}
    readings: Any = {
        "standby": READING,
        "unaffected": {**READING, "active": True},
        "a": running,
        "b": running,
        "broken": broken,
        "broken too": broken,
        "job": {**running, "jobs": ["shop:migrate"]},
        "same": {**READING, "changed": []},
    }
    expected = [["job"], ["broken", "broken too"], ["a"], ["b"], ["unaffected"], ["standby"]]
    assert rolling_update.batches(readings, 1) == expected


@pytest.mark.parametrize(
    ("report", "reverted"),
    [({}, ["a"]), ({"jobs": ["shop:migrate"]}, []), ({"waiting": ["shop"]}, [])],
)
def test_a_timeout_interrupts_neither_an_init_job_nor_a_stop(
    report: dict[str, Any], reverted: list[str], tmp_path: Path, capsys: Capture
) -> None:
    stub = rollout("a", lambda *_: {"starting": ["shop:web"], **report})
    assert run_update(stub, tmp_path, capsys, timeout_s=0, healthy_time_s=0)["failed"]
    assert begun(stub, "revert") == reverted


@pytest.mark.parametrize(("before", "reverted"), [("Healthy", ["a"]), ("Down", [])])
def test_an_application_that_is_down_fails_the_update_but_a_repair_is_kept(
    before: str, reverted: list[str], tmp_path: Path, capsys: Capture
) -> None:
    stub: Stub = cluster_stub(
        ["a"],
        get_summary=lambda: {"application_health": {"shop": "Down" if begun(stub) else before}},
    )
    assert run_update(stub, tmp_path, capsys, timeout_s=0)["down"] == ["shop"]
    assert begun(stub, "revert") == reverted


def test_update_shows_what_each_host_is_waiting_for(
    tmp_path: Path, capsys: Capture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(progress, "QUIET_S", 0)
    errors = io.StringIO()

    def report(name: str) -> object:
        is_shown = "alpha: waiting for shop:web\n" in errors.getvalue()
        return {**DONE, "digest": name, "starting": [] if is_shown else ["shop:web"]}

    stub = cluster_stub(["alpha"], get_update=report)
    with serving(stub, tmp_path) as conf, redirect_stderr(errors):
        assert update(yes=True, timeout_s=5, healthy_time_s=0, as_json=True, conf=conf) == 0
    assert json.loads(capsys.readouterr().out)["updated"] == ["alpha"]


def test_progress_does_not_wait_for_a_removed_group_to_stay_up(
    tmp_path: Path, capsys: Capture
) -> None:
    stub = cluster_stub(
        ["a"],
        reread_configuration={**READING, "digest": "a", "removed": ["old"]},
        get_update={**DONE, "digest": "a", "done": ["old", "shop"], "healthy_s": 0.0},
    )
    result = run_update(stub, tmp_path, capsys, timeout_s=0, healthy_time_s=0.01)
    assert "waiting for shop to stay up" in result["failed"]["a"]
