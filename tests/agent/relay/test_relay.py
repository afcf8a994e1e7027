"""A member's clients on real event ports, while feeds of directors come, go and lose answers."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest

from supvisors.agent.command_runner import Invocation
from supvisors.agent.relay import checkpoints, feed, follower
from supvisors.agent.relay.checkpoints import CHECKPOINTS_MAX, MARGIN_MS, PERIOD_MS, Checkpoints
from supvisors.agent.relay.follower import OWN, FeedFollower, RelayHost
from supvisors.agent.relay.messages import Follow, RunCommand
from supvisors.agent.relay.mirror import ClusterMirror
from supvisors.agent.relay.service import RelayService, RelayServices
from supvisors.api.control_socket import ClusterSummary, as_json
from supvisors.bus import Answered
from supvisors.core.cluster.directors import Standing
from supvisors.core.messages import Checkpoint
from supvisors.core.outputs import EventOutput, EventsBegin, Publish
from supvisors.core.rulebook import NO_RULES
from supvisors.core.view import ReachableDirector
from supvisors.journal import Journal, JournalLimits, PageRead
from supvisors.model import (
    AddressState,
    AddressStatus,
    ApplicationState,
    ApplicationStatus,
    ProcessEvent,
    ProcessState,
    SupvisorsState,
)
from supvisors.publisher import HOST, Port
from supvisors.publisher.service import EventService
from supvisors.system.clock import wall_clock_ms
from supvisors.system.log import Log
from tests.journal.test_outbox import until
from tests.ports import free_port

TICK_S = 0.05


def event(number: int, boot: str = "b1") -> Publish:
    body = ProcessEvent("shop", "web", ProcessState.RUNNING, True, 1, 7, "far")
    return Publish(body, ("far", boot, number))


def application(name: str, state: ApplicationState = ApplicationState.RUNNING) -> Publish:
    return Publish(ApplicationStatus(name, state))


class Source:
    """The relay of one agent, with a real journal behind it."""

    def __init__(self, name: str, directory: Path) -> None:
        deliver = asyncio.get_running_loop().call_soon_threadsafe
        journal = Journal(str(directory / name), JournalLimits(1 << 24, 1), Log(), deliver)
        self.events = EventService([Port(HOST, free_port())], journal, None, Log())
        self.calls: list[Invocation] = []
        self.name = name
        self.is_partial = name == "m"
        self.standing = Standing.ADMITTED
        self.relay = self.new_relay()

    def new_relay(self) -> RelayService:
        """Return the relay of an agent that has just begun with this journal."""
        services = RelayServices(
            self.events,
            self.calls.append,
            ClusterSummary,
            lambda _note: None,
            lambda: self.is_partial,
            lambda _member: self.standing,
        )
        return RelayService(self.name, ["desk"], 1, services)

    def say(self, *outputs: EventOutput) -> None:
        for output in outputs:
            self.events.publish(output)
            self.relay.take(output)


class Site:
    """Two directors and a member, whose requests the test carries."""

    def __init__(self, directory: Path) -> None:
        self.sources = {name: Source(name or "m", directory) for name in ("d1", "d2", "")}
        self.heard = ["d1"]
        self.told: list[EventOutput] = []
        self.has_clients = True
        self.requests = 0
        self.lose = 0
        host = RelayHost(
            self.directors,
            self._request,
            self.told.append,
            lambda: self.has_clients,
            lambda: False,
            lambda: None,
        )
        self.saved: list[tuple[Checkpoint, ...]] = []
        passed = Checkpoints((), self.saved.append)
        self.mirror = ClusterMirror("m", lambda: NO_RULES, None)
        self.follower = FeedFollower(("m", ["d1", "d2"]), TICK_S, host, passed, self.mirror, Log())
        self.say(EventsBegin("far", "b1", 0), application("shop"))

    def directors(self) -> list[ReachableDirector]:
        now_ms = wall_clock_ms()
        return [
            ReachableDirector(name, name, now_ms, SupvisorsState.OPERATION) for name in self.heard
        ]

    def _request(self, name: str, request: bytes, answered: Answered) -> None:
        def answer(data: bytes) -> None:
            self.lose -= 1
            if self.lose < 0 and name in ("", *self.heard):
                asyncio.get_running_loop().call_soon(answered, data)

        self.requests += 1
        self.sources[name].relay.serve("m", request, answer)

    def say(self, *outputs: EventOutput) -> None:
        for name in ("d1", "d2"):
            self.sources[name].say(*outputs)

    async def follow(self, name: str) -> None:
        self.heard = [name] if name else []
        self.follower.want()
        await until(lambda: self.follower.is_ready and (self.follower.source or OWN).name == name)

    @property
    def numbers(self) -> list[int]:
        return [o.source[2] for o in self.told if isinstance(o, Publish) and o.source is not None]


Story = Callable[[Site], Awaitable[None]]


def play(story: Story, directory: Path) -> None:
    async def run() -> None:
        site = Site(directory)
        try:
            await story(site)
        finally:
            site.follower.close()
            for source in site.sources.values():
                source.relay.close()
                source.events.close()

    asyncio.run(run())


def test_another_director_adds_what_was_missed_and_nothing_twice(tmp_path: Path) -> None:
    async def story(site: Site) -> None:
        await site.follow("d1")
        site.say(*map(event, range(1, 11)))
        await until(lambda: len(site.numbers) == 10)
        site.heard = []
        site.told[:] = []
        site.sources["d2"].say(*map(event, range(11, 601)), event(1, "b2"), application("new"))
        await site.follow("d2")
        assert site.numbers == [*range(11, 601), 1]
        assert site.told[-1] == application("new")  # and `shop` is as it was
        assert application("shop") not in site.told

    play(story, tmp_path)


def test_a_director_whose_agent_has_just_begun_adds_what_was_missed(tmp_path: Path) -> None:
    async def story(site: Site) -> None:
        await site.follow("d1")
        d2 = site.sources["d2"]
        d2.say(event(1), event(2))
        d2.relay.close()
        d2.relay = d2.new_relay()
        await site.follow("d2")
        assert site.numbers == [1, 2]

    play(story, tmp_path)


@pytest.mark.parametrize("last", ["d1", ""])
def test_a_cursor_goes_on_by_its_date_in_the_journal_of_another_director(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, last: str
) -> None:
    monkeypatch.setattr(checkpoints, "MARGIN_MS", 0)

    async def story(site: Site) -> None:
        site.say(*(event(1, f"life-{number}") for number in range(6)))
        d1 = site.sources["d1"].events
        pages = list[PageRead | None]()
        old_ms = wall_clock_ms()
        await until(lambda: wall_clock_ms() > old_ms + 20)
        await until(lambda: all((s.events.own_position or ("", 0))[1] == 6 for s in both(site)))
        await site.follow("d1")
        assert site.follower.safe == d1.own_position
        site.sources["d2"].say(event(2, "life-5"))
        new_ms = wall_clock_ms()
        await until(lambda: wall_clock_ms() > new_ms + 20)
        await site.follow(last)
        cursor = site.follower.safe
        await site.follow("d2")
        site.follower.read(pages.append, 10, after=cursor)
        await until(lambda: pages)
        assert pages[0] is not None
        assert pages[0].gone == 7

    def both(site: Site) -> list[Source]:
        return [site.sources["d1"], site.sources["d2"]]

    play(story, tmp_path)


def test_checkpoints_are_few_outlive_the_agent_and_never_date_a_cursor_late() -> None:
    saved: list[tuple[Checkpoint, ...]] = []
    passed = Checkpoints((), saved.append)
    for second in range(10_000):
        passed.take("j1", second, second * 1000)
    assert (len(saved), len(saved[-1]) <= CHECKPOINTS_MAX) == (10_000_000 // PERIOD_MS, True)
    again = Checkpoints(saved[-1], saved.append)
    ages_ms = {seq: again.age_ms("j1", seq, 10_000_000) or 0 for seq in range(0, 10_000, 7)}
    assert all(age_ms >= (10_000 - seq) * 1000 + MARGIN_MS for seq, age_ms in ages_ms.items())
    assert ages_ms[9996] <= PERIOD_MS + MARGIN_MS
    assert again.age_ms("j2", 5, 10_000_000) is None
    assert again.age_ms("j1", 9996, 1) is None  # the clock was set back


def test_a_director_that_is_behind_repeats_nothing(tmp_path: Path) -> None:
    async def story(site: Site) -> None:
        await site.follow("d1")
        site.sources["d1"].say(event(1), event(2))
        await until(lambda: site.numbers == [1, 2])
        await site.follow("d2")
        site.sources["d2"].say(event(1), event(2), event(3))
        await until(lambda: 3 in site.numbers)
        assert site.numbers == [1, 2, 3]

    play(story, tmp_path)


def test_without_a_director_other_hosts_are_silent_and_no_event_is_lost(tmp_path: Path) -> None:
    async def story(site: Site) -> None:
        far = AddressStatus("far", AddressState.RUNNING, 1, 1, 0)
        site.say(Publish(far))
        await site.follow("d1")
        site.told.clear()
        await site.follow("")
        assert site.told == [Publish(AddressStatus("far", AddressState.SILENT, 1, 1, 0))]
        site.say(event(1), event(2))
        await site.follow("d1")
        assert site.numbers == [1, 2]
        assert Publish(far) in site.told

    play(story, tmp_path)


def test_a_lost_answer_and_a_long_backlog_cost_no_event(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(feed, "BACKLOG_MAX", 50)
    monkeypatch.setattr(follower, "AGAIN_S", follower.LOOK_S)

    async def story(site: Site) -> None:
        await site.follow("d1")
        site.lose = 1
        site.say(event(1))
        await until(lambda: site.numbers == [1])
        site.say(*map(event, range(2, 200)))
        await until(lambda: 199 in site.numbers)
        assert site.numbers == list(range(1, 200))

    play(story, tmp_path)


def test_a_member_without_clients_asks_nothing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(follower, "LINGER_S", 0.1)

    async def story(site: Site) -> None:
        await asyncio.sleep(4 * TICK_S)
        assert site.requests == 0
        await site.follow("d1")
        site.has_clients = False
        await until(lambda: site.follower.source is None)
        requests = site.requests
        await asyncio.sleep(4 * TICK_S)
        assert site.requests == requests
        site.say(event(1))
        site.has_clients = True
        await site.follow("d1")
        site.say(event(2))
        await until(lambda: site.numbers)
        assert site.numbers == [2]  # the next client replays the first one, if it wants it

    play(story, tmp_path)


@pytest.mark.parametrize(
    ("member", "method", "age_ms", "words"),
    [
        ("m", "get_status", 60_000, ""),
        ("m", "stop_application", 0, "m is not allowed to send commands to other hosts"),
        ("m", "tail_process", 0, "add m to the 'consoles' option"),
        ("desk", "stop_application", 0, ""),
        ("desk", "stop_application", 60_000, "timed out before"),
        ("desk", "start_args", 0, "does not accept 'start_args' from hosts that cannot"),
        ("desk", "open_session", 0, "does not accept 'open_session' from hosts that cannot"),
    ],
)
def test_a_member_asks_and_only_a_console_orders(
    tmp_path: Path, member: str, method: str, age_ms: int, words: str
) -> None:
    async def story(site: Site) -> None:
        director = site.sources["d1"]
        answers = list[bytes]()
        request = RunCommand(method, ["shop", True], "ann", wall_clock_ms() - age_ms)
        director.relay.serve(member, as_json(request), answers.append)
        await until(lambda: answers or director.calls)
        assert [call.by for call in director.calls] == [f"ann at {member}"] * (not words)
        assert [words in json.loads(each)["text"] for each in answers] == [True] * bool(words)

    play(story, tmp_path)


@pytest.mark.parametrize("is_queued", [False, True])
@pytest.mark.parametrize(
    ("standing", "words"),
    [
        (Standing.REMOVED, "desk was removed"),
        (Standing.FENCED, "desk is fenced"),
        (Standing.UNCONFIRMED, "has not confirmed"),
    ],
)
def test_a_console_that_is_not_admitted_issues_no_command(
    tmp_path: Path, standing: Standing, words: str, is_queued: bool
) -> None:
    async def story(site: Site) -> None:
        director = site.sources["d1"]
        answers = list[bytes]()
        request = RunCommand("stop_application", ["shop", True], "ann", wall_clock_ms(), "key")
        director.standing = Standing.ADMITTED if is_queued else standing
        director.relay.serve("desk", as_json(request), answers.append)
        director.standing = standing
        await until(lambda: answers or director.calls)
        assert director.calls == []
        assert words in json.loads(answers[0])["text"]

    play(story, tmp_path)


def test_a_removed_member_receives_no_events(tmp_path: Path) -> None:
    async def story(site: Site) -> None:
        director = site.sources["d1"]
        refused = list[bytes]()
        served = list[bytes]()
        director.standing = Standing.REMOVED
        director.relay.serve("gone", as_json(Follow("1", 0)), refused.append)
        director.standing = Standing.ADMITTED
        director.relay.serve("m", as_json(Follow("2", 0)), served.append)
        await until(lambda: served)
        assert refused == []

    play(story, tmp_path)


@pytest.mark.parametrize(("member", "shown"), [("m", ""), ("desk", "--password x")])
def test_a_director_sends_extra_arguments_only_to_a_console(
    tmp_path: Path, member: str, shown: str
) -> None:
    async def story(site: Site) -> None:
        director = site.sources["d1"]
        answers = list[bytes]()
        request = RunCommand("why", ["shop:db"], "ann", wall_clock_ms())
        director.relay.serve(member, as_json(request), answers.append)
        await until(lambda: director.calls)
        director.calls[0].reply(result={"arguments": "--password x"})
        assert json.loads(answers[0])["result"] == {"arguments": shown}

    play(story, tmp_path)
