"""The output of `cluster update`, given the preview and the records of a deployment."""

from __future__ import annotations

import io
import json
import threading
from contextlib import redirect_stderr
from pathlib import Path
from typing import Any

import click
import pytest

from supvisors.cli.commands.update import update
from supvisors.cli.remote import deployment
from supvisors.cli.remote.all_hosts import CONCURRENT_CALLS_MAX, for_each
from supvisors.cli.show import progress
from supvisors.client.errors import CommandError
from tests.support.cli.stub import Stub, refused, serving
from tests.support.messages import assert_mentions

Capture = pytest.CaptureFixture[str]
READING = {
    "added": [], "changed": ["shop"], "removed": [], "restarts": [], "stops": [], "new": [],
    "rechecks": [], "failing": [], "notes": [], "rules": "", "definitions": {"shop": ["a", "b"]},
    "defects": {}, "changed_options": {},
}  # fmt: skip


@pytest.fixture(autouse=True)
def _short_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(deployment, "POLL_PERIOD_S", 0.01)


def preview(hosts: dict[str, Any], **fields: Any) -> dict[str, Any]:
    usual = {"problems": {}, "skipped": {}, "rules": [], "digest": "d", "running": 0}
    return {"hosts": hosts, "relation": "follows", "refusals": [], **usual, **fields}


def step(host: str, state: str, detail: str = "", failure: str = "") -> dict[str, str]:
    return {"address_name": host, "state": state, "detail": detail, "failure": failure}


def record(state: str, *steps: dict[str, str]) -> dict[str, Any]:
    return {
        "state": state,
        "has_ended": state not in ("running", "reverting"),
        "summary": f"update 7 is {state}",
        "hosts": list(steps),
        "waiting_for": "",
        "overdue": False,
        "untested": [],
        "unchecked": [],
        "still_failing": [],
    }


def cluster_stub(**answers: Any) -> Stub:
    usual = {
        "preview_deployment": preview({"a": READING}),
        "begin_deployment": 7,
        "get_summary": {"warnings": [], "warning_details": []},
    }
    return Stub(**{**usual, **answers})


def test_hosts_with_the_same_result_are_grouped_in_the_output(
    tmp_path: Path, capsys: Capture
) -> None:
    problems = {name: f"{name} is SILENT and cannot be queried" for name in ("h7", "h90")}
    hosts = {f"h{n}": READING for n in range(100) if f"h{n}" not in problems}
    hosts["h50"] = {**READING, "added": ["mail"]}
    shown = preview(hosts, problems=problems, skipped={"old": "the host is marked as absent"})

    with serving(cluster_stub(preview_deployment=shown), tmp_path) as conf:
        assert update(dry_run=True, conf=conf) == 1

    assert capsys.readouterr().out.splitlines() == [
        "h0, h1, h2, h3, h4, h5, h6, h8 and 89 more:",
        "  changed: shop",
        "h50:",
        "  changed: shop",
        "  added: mail",
        "h7, h90:",
        "  failed: it is SILENT and cannot be queried",
        "old:",
        "  skipped, because the host is marked as absent",
    ]


def test_the_number_of_concurrent_calls_is_limited() -> None:
    together = threading.Barrier(CONCURRENT_CALLS_MAX)

    def call(_name: str) -> int:
        together.wait(60)
        return threading.get_ident()

    threads = for_each([str(n) for n in range(4 * CONCURRENT_CALLS_MAX)], call).values()
    assert len(set(threads)) == CONCURRENT_CALLS_MAX


def test_nothing_is_updated_without_yes_or_with_an_error_on_a_host(tmp_path: Path) -> None:
    stub = cluster_stub()
    with serving(stub, tmp_path) as conf:
        with pytest.raises(click.BadParameter, match="--yes"):
            update(conf=conf)

        stub.answers["preview_deployment"] = preview({"a": READING}, problems={"b": "invalid"})
        with pytest.raises(CommandError, match="--without b"):
            update(yes=True, conf=conf)

    assert [call[0] for call in stub.requests] == ["preview_deployment"] * 2


def test_invalid_files_are_not_taken_for_those_of_the_running_update(tmp_path: Path) -> None:
    shown = preview({}, problems={"a": "invalid"}, relation="attaches", running=7)
    stub = cluster_stub(preview_deployment=shown)
    with serving(stub, tmp_path) as conf, pytest.raises(CommandError, match="errors on a"):
        update(yes=True, conf=conf)


def test_the_json_result_lists_the_hosts_of_a_failure(tmp_path: Path, capsys: Capture) -> None:
    steps = step("a", "passed"), step("b", "failed", failure="it crashed"), step("c", "pending")
    stub = cluster_stub(get_deployment=record("failed", *steps), get_failure_output="KeyError")

    with serving(stub, tmp_path) as conf, pytest.raises(CommandError, match="not loaded on c"):
        update(rolling=2, no_revert=True, yes=True, as_json=True, conf=conf)

    result = json.loads(capsys.readouterr().out)
    assert (result["updated"], result["left"]) == (["a"], ["c"])
    assert (result["failed"], result["output"]) == ({"b": "it crashed"}, {"b": "KeyError"})
    assert stub.requests[-1] == ("begin_deployment", "", "", 2, 0, 10, False, "d")


def test_the_command_outlasts_a_restart_of_its_agent(tmp_path: Path, capsys: Capture) -> None:
    def get_deployment(_number: int) -> object:
        if errors:
            raise errors.pop()
        return record("succeeded", step("a", "confirmed"))

    errors = [refused("FAILED", "the agent is not connected")] * 3
    with serving(cluster_stub(get_deployment=get_deployment), tmp_path) as conf:
        assert update(yes=True, conf=conf) == 0

    assert_mentions(capsys.readouterr().out, "a: updated", "update 7 is succeeded")


def test_update_shows_what_each_host_is_waiting_for(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(progress, "QUIET_S", 0)
    errors = io.StringIO()

    def get_deployment(_number: int) -> object:
        if "a: waiting for shop:web to stop\n" in errors.getvalue():
            return record("succeeded", step("a", "confirmed"))
        return record("running", step("a", "loading", "shop:web to stop"))

    stub = cluster_stub(get_deployment=get_deployment)
    with serving(stub, tmp_path) as conf, redirect_stderr(errors):
        assert update(yes=True, as_json=True, conf=conf) == 0
