"""The words of `site` for all hosts: how many are asked at a time, and in which order."""

from __future__ import annotations

import json
import threading
from pathlib import Path
from typing import Any

import pytest
import typer

from supvisors.cli.commands.fleet import reread, update
from supvisors.cli.errors import CommandError
from supvisors.cli.remote.all_hosts import AT_A_TIME, for_each
from tests.cli.stub import Stub, refused, serving

Capture = pytest.CaptureFixture[str]
READING = {"added": [], "changed": ["shop"], "removed": [], "notes": []}
DONE = {"done": ["shop"], "waiting": [], "problem": "", "starting": [], "failed": []}


def site(names: list[str], **answers: Any) -> Stub:
    """Return hosts on which one group has changed, and whose updates are done at once."""
    usual = {
        "get_all_addresses_info": [{"address_name": n, "statename": "RUNNING"} for n in names],
        "reread_configuration": lambda name: {**READING, "digest": name},
        "get_update": lambda name: {**DONE, "digest": name},
    }
    return Stub(**{**usual, **answers})


def begun(stub: Stub) -> list[str]:
    return [call[1] for call in stub.asked if call[0] == "update_groups"]


def test_a_thousand_hosts_take_a_few_lines(tmp_path: Path, capsys: Capture) -> None:
    def read(name: str) -> object:
        if name in ("h7", "h900"):
            raise refused("FAILED", f"{name} is SILENT: nobody can be asked")
        return {**READING, "added": ["mail"] if name == "h500" else [], "digest": name}

    with serving(site([f"h{n}" for n in range(1000)], reread_configuration=read), tmp_path) as conf:
        assert reread(conf=conf) == 1
    assert capsys.readouterr().out.splitlines() == [
        "h0, h1, h2, h3, h4, h5, h6, h8 and 989 more:",
        "  changed: shop",
        "h500:",
        "  changed: shop",
        "  added: mail",
        "h7, h900:",
        "  failed: it is SILENT: nobody can be asked",
    ]


def test_so_many_hosts_are_asked_at_a_time_and_no_more() -> None:
    together = threading.Barrier(AT_A_TIME)

    def ask(_name: str) -> int:
        together.wait(60)
        return threading.get_ident()

    assert len(set(for_each([str(n) for n in range(4 * AT_A_TIME)], ask).values())) == AT_A_TIME


def test_a_failure_ends_it_after_the_hosts_that_have_begun(tmp_path: Path, capsys: Capture) -> None:
    def look(name: str) -> object:
        return {**DONE, "digest": name, "failed": ["shop:web is FATAL"] if name == "c" else []}

    stub = site(list("abcdef"), get_update=look)
    with serving(stub, tmp_path) as conf, pytest.raises(CommandError, match="on c, and has not"):
        update(rolling=2, yes=True, as_json=True, conf=conf)
    said = json.loads(capsys.readouterr().out)
    assert (said["updated"], said["left"]) == (["a", "b", "d"], ["e", "f"])
    assert said["failed"] == {"c": "shop:web is FATAL"}
    assert [sorted(begun(stub)[:2]), sorted(begun(stub)[2:])] == [["a", "b"], ["c", "d"]]


@pytest.mark.parametrize(
    ("answers", "words"),
    [
        ({"get_plans": [{"application_name": "shop"}]}, "still waits for shop;"),
        ({"get_update": {**DONE, "digest": "a", "starting": ["shop:web"]}}, "waits for shop:web"),
        ({"get_update": refused("FAILED", "a is SILENT")}, "waits for an answer (a is SILENT)"),
        ({"get_update": {**DONE, "digest": ""}}, "its supervisord was reloaded"),
    ],
)
def test_a_host_that_is_not_done_holds_up_the_next(
    answers: dict[str, Any], words: str, tmp_path: Path, capsys: Capture
) -> None:
    stub = site(["a", "b"], **answers)
    with serving(stub, tmp_path) as conf, pytest.raises(CommandError):
        update(timeout_s=0, yes=True, conf=conf)
    assert words in capsys.readouterr().out
    assert begun(stub) == ["a"]


def test_nothing_is_done_unasked(tmp_path: Path) -> None:
    stub = site(["a"])
    with serving(stub, tmp_path) as conf:
        with pytest.raises(typer.BadParameter, match="--yes"):
            update(conf=conf)
        with pytest.raises(CommandError, match="no address is named b"):
            update(without=["b"], yes=True, conf=conf)
    assert begun(stub) == []


def test_an_absent_host_is_not_asked(tmp_path: Path, capsys: Capture) -> None:
    states = [{"address_name": "a", "statename": "SILENT"}]
    stub = site([], get_all_addresses_info=states, get_status={"absent": ["a"]})
    with serving(stub, tmp_path) as conf:
        assert update(conf=conf) == 0
    assert capsys.readouterr().out == "a:\n  absent, so not asked\n"
