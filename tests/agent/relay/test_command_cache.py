"""An order at a console has an answer and is done once, whichever message the bus loses."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from supvisors.agent.command_runner import Invocation
from supvisors.agent.relay import member
from supvisors.agent.relay.command_cache import ANSWERS_MAX, CommandCache
from supvisors.agent.relay.member import MemberCommands, MemberServices
from supvisors.api.roles import Role
from supvisors.bus import Answered
from tests.agent.relay.test_relay import Site, play
from tests.journal.test_outbox import until

DONE = {"result": True, "fault": "", "text": ""}


class Console:
    """The commands of the member `desk`, whose first request or first answer is lost."""

    def __init__(self, site: Site, loses: str) -> None:
        self.director = site.sources["d1"]
        self._loses = loses
        self.answers: list[dict[str, object]] = []
        services = MemberServices(
            "desk",
            self._request,
            site.directors,
            lambda call: pytest.fail(f"{call} is for a director"),
            lambda _name: False,
            lambda: ((), (), {}),
            str,
            lambda: False,
        )
        self.commands = MemberCommands(site.follower, services)
        self.commands.run(Invocation(1, "stop_application", ["shop", True], self._answer))

    def _answer(self, **fields: object) -> None:
        self.answers.append(fields)

    def _request(self, _name: str, request: bytes, answered: Answered) -> None:
        loses = self._loses
        self._loses = ""
        if loses != "request":
            way = (lambda _data: None) if loses == "answer" else answered
            self.director.relay.serve("desk", request, way)


@pytest.fixture(autouse=True)
def _ask_at_every_beat(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(member, "AWAIT_S", 0)


@pytest.mark.parametrize("beats_meanwhile", [0, 3])
def test_a_lost_answer_is_had_again(tmp_path: Path, beats_meanwhile: int) -> None:
    async def story(site: Site) -> None:
        console = Console(site, "answer")
        await until(lambda: console.director.calls)
        for _ in range(beats_meanwhile):
            console.commands.look()
        assert console.answers == []
        console.director.calls[0].reply(result=True)
        console.commands.look()
        await asyncio.sleep(0)
        assert (console.answers, len(console.director.calls)) == ([DONE], 1)

    play(story, tmp_path)


@pytest.mark.parametrize(("role", "shown"), [(Role.WATCH, ""), (Role.VIEW, "--password x")])
def test_a_console_shows_extra_arguments_only_to_the_role_view(
    tmp_path: Path, role: Role, shown: str
) -> None:
    async def story(site: Site) -> None:
        console = Console(site, "")
        results = list[object]()

        def send(**fields: object) -> None:
            results.append(fields["result"])

        console.commands.run(Invocation(2, "why", ["shop:db"], send, role=role))
        await until(lambda: len(console.director.calls) == 2)
        (why,) = (call for call in console.director.calls if call.method == "why")
        why.reply(result={"arguments": "--password x"})
        assert results == [{"arguments": shown}]

    play(story, tmp_path)


@pytest.mark.parametrize("is_restarted", [False, True])
def test_an_order_that_the_director_does_not_know_fails_and_is_not_repeated(
    tmp_path: Path, is_restarted: bool
) -> None:
    async def story(site: Site) -> None:
        console = Console(site, "" if is_restarted else "request")
        director = console.director
        if is_restarted:
            await until(lambda: director.calls)
            director.relay.close()
            director.relay = director.new_relay()
        console.commands.look()
        (answer,) = console.answers
        assert "the command may or may not have been executed" in str(answer["text"])
        assert len(director.calls) == is_restarted

    play(story, tmp_path)


def test_a_member_gets_no_answer_of_another_and_only_its_last_ones() -> None:
    orders = CommandCache()
    answers = list[bytes]()
    orders.begin("desk", "long", answers.append)
    for number in range(ANSWERS_MAX + 1):
        orders.begin("desk", str(number), answers.append)(b"done")
    asked = [("desk", "long"), ("desk", "0"), ("desk", "1"), ("other", "1"), ("other", "long")]
    assert [orders.ask(*each, answers.append) for each in asked] == [
        True,
        False,
        True,
        False,
        False,
    ]
