"""Tests that a console's command runs once and gets a response even if a message is lost."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from supvisors.agent.relay import member
from supvisors.agent.relay.member import MemberCommands
from supvisors.agent.relay.service import CACHED_RESPONSES_MAX, CommandCache
from supvisors.agent.serving.command_runner import Invocation
from supvisors.api.results import ClusterBody
from supvisors.api.roles import Role
from supvisors.bus import ResponseCallback
from tests.support.agent.relay import RelayCluster, run_scenario
from tests.support.journal.harness import until

DONE = {"result": True, "fault": "", "text": ""}


class Console:
    """The command handler of the console `desk`, whose first request or response is lost."""

    def __init__(self, cluster: RelayCluster, loses: str) -> None:
        self.director = cluster.sources["d1"]
        self._loses = loses
        self.answers: list[dict[str, object]] = []
        self.local_calls: list[Invocation] = []
        self.commands = MemberCommands(
            cluster.follower,
            address="desk",
            request=self._request,
            directors=cluster.directors,
            run=self.local_calls.append,
            runs_here=lambda name: name == "a:here",
            is_application=lambda _name: False,
            local_status=lambda: (
                (),
                (),
                ClusterBody(
                    topology="star", host="m", role="member", server="", through="", directors=[]
                ),
            ),
            stream=str,
            is_removed=lambda: False,
        )
        self.commands.run(Invocation(1, "stop_application", ["shop", True], self._answer))
        assert not self.local_calls

    def _answer(self, **fields: object) -> None:
        self.answers.append(fields)

    def _request(self, _name: str, request: bytes, answered: ResponseCallback) -> None:
        loses = self._loses
        self._loses = ""
        if loses != "request":
            way = (lambda _data: None) if loses == "answer" else answered
            self.director.relay.serve("desk", request, way)


@pytest.fixture(autouse=True)
def _retry_at_every_poll(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(member, "AWAIT_S", 0)


@pytest.mark.parametrize("polls_meanwhile", [0, 3])
def test_lost_response_is_fetched_again_without_repeating_the_command(
    tmp_path: Path, polls_meanwhile: int
) -> None:
    async def scenario(cluster: RelayCluster) -> None:
        console = Console(cluster, "answer")
        await until(lambda: console.director.calls)
        for _ in range(polls_meanwhile):
            console.commands.poll()
        assert console.answers == []
        console.director.calls[0].reply(result=True)
        console.commands.poll()
        await asyncio.sleep(0)
        assert (console.answers, len(console.director.calls)) == ([DONE], 1)

    run_scenario(scenario, tmp_path)


@pytest.mark.parametrize(("role", "shown"), [(Role.WATCH, ""), (Role.VIEW, "--password x")])
def test_console_shows_extra_arguments_only_to_callers_with_the_view_role(
    tmp_path: Path, role: Role, shown: str
) -> None:
    async def scenario(cluster: RelayCluster) -> None:
        console = Console(cluster, "")
        results = list[object]()

        def send(**fields: object) -> None:
            results.append(fields["result"])

        console.commands.run(Invocation(2, "why", ["shop:db"], send, role=role))
        await until(lambda: len(console.director.calls) == 2)
        (why,) = (call for call in console.director.calls if call.method == "why")
        assert why.role is role
        why.reply(result={"arguments": "--password x"})
        assert results == [{"arguments": shown}]

    run_scenario(scenario, tmp_path)


@pytest.mark.parametrize("is_restarted", [False, True])
def test_command_unknown_to_the_director_fails_and_is_not_repeated(
    tmp_path: Path, is_restarted: bool
) -> None:
    async def scenario(cluster: RelayCluster) -> None:
        console = Console(cluster, "" if is_restarted else "request")
        director = console.director
        if is_restarted:
            await until(lambda: director.calls)
            director.relay.close()
            director.relay = director.new_relay()
        console.commands.poll()
        (answer,) = console.answers
        assert answer["fault"] == "FAILED"
        assert "may or may not" in str(answer["text"])
        assert len(director.calls) == is_restarted

    run_scenario(scenario, tmp_path)


def test_cache_keeps_only_the_latest_responses_and_separates_members() -> None:
    cache = CommandCache()
    answers = list[bytes]()
    cache.begin("desk", "long", answers.append)
    for number in range(CACHED_RESPONSES_MAX + 1):
        cache.begin("desk", str(number), answers.append)(b"done")
    asked = [("desk", "long"), ("desk", "0"), ("desk", "1"), ("other", "1"), ("other", "long")]
    assert [cache.await_response(*each, answers.append) for each in asked] == [
        True,
        False,
        True,
        False,
        False,
    ]


def test_member_runs_only_the_commands_that_the_table_routes_to_it(tmp_path: Path) -> None:
    cases = [
        ("get_hooks", [], True),
        ("get_status", [], False),
        ("get_versions", ["desk"], True),
        ("get_versions", ["d1"], False),
        ("get_address_info", ["desk"], False),
        ("change_log_level", ["info", ""], True),
        ("change_log_level", ["info", "d1"], False),
        ("tail_process", ["a:here", ""], True),
        ("tail_process", ["a:here", "d1"], False),
        ("tail_process", ["a:away", ""], False),
    ]

    async def scenario(cluster: RelayCluster) -> None:
        console = Console(cluster, "")
        for method, params, is_local in cases:
            call = Invocation(2, method, params, console._answer)
            console.commands.run(call)
            assert (call in console.local_calls) == is_local, call

    run_scenario(scenario, tmp_path)
