"""A flood of events with small buffers, while readers pause and both sides are killed.

The publisher and journal are the agent's, and the readers use the real client library. The events
are synthetic, because supervisord cannot start processes fast enough. Each event must be either
received or reported as a gap, and the final state must be correct.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.support.live.harness import wait_for
from tests.support.runner.scale import SOAK_SCALE
from tests.support.soak.processes import TIMEOUT_S, Reader, Source

pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(600 * (1 + SOAK_SCALE)),
    pytest.mark.also_in("soak"),
]

UPDATES = 50_000 * SOAK_SCALE or 20_000
PROCESSES = 500
#: The length of the publisher's and the client's message queues.
BUFFERS = 100
LARGE = 500_000_000
SMALL = 1_000_000
NONE = 0
#: Floods with kills at random moments, and their size.
RUNS = 10 * SOAK_SCALE or 1
RUN_UPDATES = 5_000

MakeSource = Callable[[int], Source]
MakeReader = Callable[[str, Source], Reader]


@pytest.fixture
def make_source(tmp_path: Path) -> Iterator[MakeSource]:
    made: list[Source] = []

    def make(journal_bytes: int) -> Source:
        made.append(Source(tmp_path / f"s{len(made)}", journal_bytes, BUFFERS, PROCESSES))
        return made[-1]

    yield make
    for source in made:
        source.kill()


@pytest.fixture
def make_reader(tmp_path: Path) -> Iterator[MakeReader]:
    made: list[Reader] = []

    def make(kind: str, source: Source) -> Reader:
        made.append(Reader(kind, source.port, tmp_path / f"r{len(made)}", BUFFERS))
        return made[-1]

    yield make
    for reader in made:
        reader.kill()


def kill_in_a_burst(source: Source, count: int) -> None:
    """Begin that many changes, kill the publisher after half of them, start it again."""
    half = source.number() + count // 2
    source.begin(count)
    wait_for(lambda: source.number() >= half, f"change {half}", TIMEOUT_S)
    source.kill()
    source.start()


def check_state(source: Source, reader: Reader) -> None:
    wait_for(lambda: reader.states() == source.states(), "its state is the right one", TIMEOUT_S)


def check_events(source: Source, reader: Reader) -> None:
    """With a journal the numbers of gaps are those of the journal: here, those of the changes."""
    last = source.number()
    saved = reader.saved
    reader.wait(lambda: saved.last == last, f"{last} is held or reported")
    held = [number for _, _, number in saved.ids]
    assert held == sorted(set(held)), "each once, in order"
    reported = [number for first, end in saved.gaps for number in range(first, end + 1)]
    assert sorted(held + reported) == list(range(1, last + 1)), "each once, and nothing else"
    print(f"{last} published, {len(held)} held, {len(reported)} reported")


@pytest.mark.parametrize(
    ("journal_bytes", "kind"),
    [
        pytest.param(SMALL, "stream", id="small-stream"),
        pytest.param(LARGE, "thread", id="large-thread"),
        pytest.param(SMALL, "thread", id="small-thread", marks=pytest.mark.long("soak")),
        pytest.param(LARGE, "stream", id="large-stream", marks=pytest.mark.long("soak")),
    ],
)
def test_paused_reader_accounts_for_every_event_after_both_sides_are_killed(
    kind: str, journal_bytes: int, make_source: MakeSource, make_reader: MakeReader
) -> None:
    source = make_source(journal_bytes)
    source.start()
    reader = make_reader(kind, source)
    reader.start()
    source.change(10)
    reader.wait(lambda: reader.saved.count == 10, "events arrive")
    reader.pause()
    kill_in_a_burst(source, UPDATES // 2)
    reader.resume()
    had = reader.saved.count
    reader.wait(lambda: reader.saved.count > had + 100, "it catches up")
    reader.kill()
    source.change(UPDATES // 4)
    reader.start()
    reader.pause()
    source.change(UPDATES - source.number())
    reader.resume()
    check_events(source, reader)
    check_state(source, reader)
    # A replay can deliver the last event before a heartbeat reveals the missed statuses.
    reader.wait(lambda: reader.saved.other_gaps, "the missed statuses are reported")
    assert bool(reader.saved.gaps) is (journal_bytes == SMALL), "only a small journal loses events"


def test_missed_events_are_reported_as_gaps_without_a_journal(
    make_source: MakeSource, make_reader: MakeReader
) -> None:
    """The publisher is killed too, so the number of its last event is unknown."""
    source = make_source(NONE)
    source.start()
    reader = make_reader("stream", source)
    reader.start()
    reader.pause()
    kill_in_a_burst(source, UPDATES // 2)
    source.change(UPDATES - source.number())
    reader.resume()
    check_state(source, reader)
    last = source.number()
    reader.wait(
        lambda: missed(source, reader) <= reported(source, reader), "all missed events are reported"
    )
    held = {number for _, _, number in reader.saved.ids}
    twice = held & reported(source, reader)
    assert twice <= {source.lives()[1] + 1}, "only the first event after the restart may repeat"
    assert len(held) < last, "something was missed"
    assert len(reader.saved.ids) == len(held)


def missed(source: Source, reader: Reader) -> set[int]:
    return set(range(1, source.number() + 1)) - {number for _, _, number in reader.saved.ids}


def reported(source: Source, reader: Reader) -> set[int]:
    """Return the changes that the gaps cover. Numbering restarts with the publisher."""
    lives = [*source.lives(), source.number()]
    found: set[int] = set()
    life = 0
    for first, last in reader.saved.gaps:
        if last:
            found.update(range(lives[life] + first, lives[life] + last + 1))
        else:
            life += 1
            found.update(range(lives[life - 1] + first, lives[life] + 1))
    return found


@pytest.mark.parametrize("run", range(RUNS))
def test_every_event_is_received_or_reported_after_random_kills(
    run: int, make_source: MakeSource, make_reader: MakeReader
) -> None:
    chance = random.Random(run)
    source = make_source(chance.choice([LARGE, LARGE, SMALL]))
    reader = make_reader(chance.choice(["stream", "thread"]), source)
    source.start()
    reader.start()
    while source.number() < RUN_UPDATES:
        match chance.choice(["source", "reader", "both", "sleep"]):
            case "source":
                kill_in_a_burst(source, chance.randrange(100, 1500))
            case "reader":
                source.begin(count := chance.randrange(10, 1000))
                had = reader.saved.count + chance.randrange(count // 2)
                reader.wait(lambda had=had: reader.saved.count > had, "events arrive")  # type: ignore[misc]
                reader.kill()
                source.end()
                reader.start()
            case "both":
                source.begin(chance.randrange(1000))
                reader.kill()
                source.kill()
                source.start()
                reader.start()
            case "sleep":
                reader.pause()
                source.change(chance.randrange(1500))
                reader.resume()
    source.change(1)  # repeats the last change if a kill came before its position was saved
    check_events(source, reader)
    check_state(source, reader)
