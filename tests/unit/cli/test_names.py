"""Names on the command line: what they mean, and how a shell completes them."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from supvisors.cli.remote.names import is_process, matches_name, plan_involves, rejoin_colons
from tests.support.cli.harness import BASE, completed, write
from tests.support.cli.stub import Stub, refused, serving

STATUS: Any = {
    "addresses": [{"address_name": "alpha"}, {"address_name": "beta"}],
    "applications": [{"application_name": "web"}, {"application_name": "cron"}],
    "processes": [
        {"application_name": "web", "process_name": "db"},
        {"application_name": "web", "process_name": "front"},
        {"application_name": "cron", "process_name": "cron"},
    ],
}


def test_a_name_with_a_colon_refers_to_processes() -> None:
    assert [is_process(name) for name in ("web", "web:db", "web:*")] == [False, True, True]


@pytest.mark.parametrize(
    ("name", "namespec", "expected"),
    [
        ("web", "web:db", True),
        ("web:*", "web:db", True),
        ("web:", "web:db", True),
        ("web:db", "web:db", True),
        ("web:db", "web:front", False),
        ("web", "webs:db", False),
        ("web:*", "webs:db", False),
    ],
)
def test_matches_name_selects_the_processes_of_a_name(
    name: str, namespec: str, expected: bool
) -> None:
    assert matches_name(name, namespec) is expected


@pytest.mark.parametrize(
    ("plan", "expected"),
    [
        ({"application_name": "web", "active": [], "waiting": []}, True),
        ({"application_name": "", "active": ["web:db"], "waiting": []}, True),
        ({"application_name": "", "active": [], "waiting": ["web:db"]}, True),
        ({"application_name": "cron", "active": ["cron:cron"], "waiting": []}, False),
    ],
)
def test_plan_involves_returns_whether_a_plan_affects_the_given_name(
    plan: Any, expected: bool
) -> None:
    assert plan_involves("web", plan) is expected


@pytest.mark.parametrize(
    ("words", "joined", "prefix"),
    [
        (["supvisors", "start", "we"], ["supvisors", "start", "we"], ""),
        (["supvisors", "start", "web", ":"], ["supvisors", "start", ""], "web:"),
        (["supvisors", "start", "web", ":", "d"], ["supvisors", "start", "d"], "web:"),
        (
            ["supvisors", "start", "web", ":", "db", "--j"],
            ["supvisors", "start", "web:db", "--j"],
            "",
        ),
        (["supvisors", "start", ""], ["supvisors", "start", ""], ""),
    ],
)
def test_words_that_bash_splits_at_colons_are_rejoined(
    words: list[str], joined: list[str], prefix: str
) -> None:
    environment = {"COMP_WORDS": "\n".join(words), "COMP_CWORD": str(len(words) - 1)}
    rejoin_colons(environment)
    assert environment["COMP_WORDS"].split("\n") == joined
    assert environment["COMP_CWORD"] == str(len(joined) - 1)
    assert environment.get("_SUPVISORS_COMPLETE_PREFIX", "") == prefix


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "expected"),
    [
        (["drain", "-c", "CONF", "a"], ["alpha"]),
        (["-c", "CONF", "drain", "a"], ["alpha"]),
        (["-c", "CONF", "what-if", "loss", "b"], ["beta"]),
        (["what-if", "-c", "CONF", "loss", "b"], ["beta"]),
        (["fence", "-c", "CONF", ""], ["alpha", "beta"]),
        (["start", "-c", "CONF", "we"], ["web", "web:db", "web:front"]),
        (["start", "-c", "CONF", "web", ":"], ["db", "front"]),
        (["why", "-c", "CONF", "web", ":", "f"], ["front"]),
        (["rules", "show", "-c", "CONF", "c"], ["cron", "cron:cron"]),
        (["status", "-c", "CONF", "--host", "=", "b"], ["beta"]),
        (["conciliate", "S"], ["SENICIDE", "STOP"]),
        (["start", "--strategy", "L"], ["LESS_LOADED", "LOCAL", "LESS_LOADED_NODE"]),
        (["cluster", "re"], ["remove", "replace", "restore", "restart", "recover"]),
    ],
)
def test_names_are_completed(words: list[str], expected: list[str], tmp_path: Path) -> None:
    with serving(Stub(get_status=STATUS), tmp_path) as conf:
        assert completed(*(conf if word == "CONF" else word for word in words)) == expected


@pytest.mark.slow
def test_completion_is_empty_when_the_agent_is_unreachable(tmp_path: Path) -> None:
    assert completed("start", "-c", str(write(tmp_path, BASE)), "w") == []
    with serving(Stub(get_status=refused("FAILED", "no agent")), tmp_path) as conf:
        assert completed("start", "-c", conf, "w") == []
