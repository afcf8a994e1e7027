"""The checker: what the evidence says against each promise.

Holds: `Promise`; `broken`, which judges.
Must not touch: anything of supvisors: what it knows is in truth.md, section 7, and on this page.
Tests: tests/chaos/test_promises.py, with evidence that it must refuse.
"""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Sequence
from enum import StrEnum
from itertools import pairwise
from typing import Final

from tests.chaos.evidence import (
    FIRST_WORDS_S,
    LAST_WORDS_S,
    RESOLVED_S,
    Asked,
    Ear,
    Evidence,
    Life,
    Outcome,
    Span,
)
from tests.chaos.loaders import badly_loaded
from tests.chaos.orders import Verb
from tests.chaos.wishes import Wish, by_hand, drained, held, is_on, wish
from tests.live.nethub import SERVERS

AGENT: Final = "supvisors:supvisors"
#: So late an end may be seen that a program did not write itself.
SEEN_LATE_S: Final = 0.5
#: The longest back-off of an agent that died.
AGENT_BACK_S: Final = 10.0
#: What an agent of a few hosts may take, and what lies in `state_dir` (docs/event-port.md).
MEMORY_MB_MAX: Final = 300
DISK_MB_MAX: Final = 120
#: Of these an operator is told for a minute.
FADING: Final = ("were dropped",)
#: A run that is stopped at once is never RUNNING.
_WITH_PID: Final = ("RUNNING", "STOPPING")
_COPIES: Final = {Wish.RUNS: (1,), Wish.DOWN: (0,), Wish.EITHER: (0, 1)}


class Promise(StrEnum):
    """Each can be judged by itself."""

    ONE_COPY = "one-copy"
    STAYS_STOPPED = "stays-stopped"
    RUNS = "runs"
    STAYS_DRAINED = "stays-drained"
    RANKS = "ranks"
    LOADS = "loads"
    OBEYS = "obeys"
    ANSWERED = "answered"
    WARNED = "warned"
    TOLD = "told"
    SHOWN = "shown"
    SOUND = "sound"


def broken(evidence: Evidence, promises: Collection[Promise] = tuple(Promise)) -> list[str]:
    """Return what is against these promises, a line each."""
    found = {
        Promise.ONE_COPY: _doubles,
        Promise.STAYS_STOPPED: _revivals,
        Promise.RUNS: _absences,
        Promise.STAYS_DRAINED: _arrivals,
        Promise.RANKS: _disorder,
        Promise.LOADS: badly_loaded,
        Promise.OBEYS: _foreign_words,
        Promise.ANSWERED: _unanswered,
        Promise.WARNED: _warnings,
        Promise.TOLD: _untold,
        Promise.SHOWN: _wrongly_shown,
        Promise.SOUND: _illnesses,
    }
    return [f"{p}: {line}" for p in Promise if p in promises for line in found[p](evidence)]


# --- programs ------------------------------------------------------------------------------


def _doubles(evidence: Evidence) -> Iterator[str]:
    """Never two copies of a process, but for a while where a partition or an operator made them."""
    for program, lives in _by_program(evidence.lives).items():
        for one, other in _overlapping(lives):
            if program in evidence.everywhere and one.host != other.host:
                continue
            began_s = max(one.began_s, other.began_s)
            first = min(one, other, key=lambda life: life.ended_s)
            ended_s = min(first.ended_s, evidence.at_s)
            if ended_s - began_s <= (0.0 if first.is_exact else SEEN_LATE_S):
                continue
            if ended_s < began_s + RESOLVED_S and any(
                by_hand(evidence.asked, life)
                and (
                    life.began_s == began_s
                    or _is_unheard(evidence, life)
                    or _has_crossed(evidence, life, began_s)
                )
                for life in (one, other)
            ):
                continue
            if not any(_excuses(span, one, other, began_s, ended_s) for span in evidence.away):
                yield (
                    f"{program} ran twice for {ended_s - began_s:.2f} s from {began_s:.2f} on: "
                    f"pid {one.pid} on {one.host} and pid {other.pid} on {other.host}"
                )


def _overlapping(lives: Sequence[Life]) -> Iterator[tuple[Life, Life]]:
    """Yield the pairs of runs that share some time; they come sorted by their beginning."""
    running: list[Life] = []
    for life in lives:
        running = [earlier for earlier in running if earlier.ended_s > life.began_s]
        yield from ((earlier, life) for earlier in running)
        running.append(life)


def _has_crossed(evidence: Evidence, life: Life, second_s: float) -> bool:
    """Tell whether a start by hand came while the order for the second copy was on its way."""
    return second_s - life.began_s < FIRST_WORDS_S and any(
        asked.verb in (Verb.START, Verb.RESTART)
        and asked.subject in (life.program, life.program.partition(":")[0])
        and asked.asked_s < life.began_s < asked.answered_s
        for asked in evidence.asked
    )


def _is_unheard(evidence: Evidence, life: Life) -> bool:
    """Tell whether a run began where the agent was down, or may not have been up again yet."""
    return any(
        span.subject == life.host and span.began_s <= life.began_s < span.ended_s + AGENT_BACK_S
        for span in evidence.tacit
    ) or any(
        death.host == life.host and 0 <= life.began_s - death.at_s < RESOLVED_S
        for death in evidence.deaths
    )


def _excuses(span: Span, one: Life, other: Life, began_s: float, ended_s: float) -> bool:
    return (
        one.host != other.host
        and span.subject in (one.host, other.host)
        and span.began_s <= began_s <= span.ended_s + RESOLVED_S
        and ended_s <= span.ended_s + RESOLVED_S
    )


def _revivals(evidence: Evidence) -> Iterator[str]:
    """Nothing is started that an operator stopped, until somebody starts it."""
    holds = {name: list(held(evidence.asked, name)) for name in _by_program(evidence.lives)}
    for life in evidence.lives:
        for stop, span in holds[life.program]:
            if not span.began_s < life.began_s < span.ended_s or any(
                _hides(away, stop, life) for away in evidence.away
            ):
                continue
            if stop.verb is Verb.STOP_HERE and any(
                away.subject == stop.host and _hides(away, stop, life) for away in evidence.tacit
            ):
                continue
            yield f"{life.program} began on {life.host} at {life.began_s:.2f}, after {stop}"


def _hides(away: Span, stop: Asked, life: Life) -> bool:
    """Tell whether a host could not know of a stop, or the stopped one was not heard."""
    return (
        away.subject in (stop.host, life.host)
        and away.began_s <= life.began_s
        and stop.asked_s <= away.ended_s
        and life.began_s <= away.ended_s + RESOLVED_S
    )


def _delays(away: Span, drain: Asked, life: Life) -> bool:
    """Tell whether a host was drained while out of reach, and a program left it soon after."""
    return (
        away.subject in (life.host, *SERVERS)  # a host may be behind any of them
        and away.began_s <= drain.answered_s
        and drain.asked_s <= away.ended_s + RESOLVED_S
        and life.ended_s <= away.ended_s + RESOLVED_S
    )


def _absences(evidence: Evidence) -> Iterator[str]:
    """What shall run runs when all is quiet, agents too, and supervisords know of it."""
    for program in evidence.programs:
        wanted = wish(evidence.asked, program)
        alive = sorted(
            life.host
            for life in evidence.lives
            if life.program == program and life.runs_at(evidence.at_s)
        )
        shown = sorted(host for host, names in evidence.states.items() if program in names)
        if len(alive) not in _COPIES[wanted] or shown != alive:
            yield (
                f"{program} ({wanted.value}): it runs on {alive}, "
                f"and supervisord says so on {shown}"
            )
    for program in evidence.everywhere:
        where = {
            p.host for p in evidence.lives if p.program == program and p.runs_at(evidence.at_s)
        }
        for host in sorted(evidence.states.keys() - where):
            if not is_on(evidence.asked, Verb.DRAIN, host):
                yield f"{program} has no copy on {host}"
    for host, names in evidence.states.items():
        if AGENT not in names:
            yield f"the agent of {host} does not run, or does not hear all others"


def _arrivals(evidence: Evidence) -> Iterator[str]:
    """Nothing runs on a host that was drained, until that is ended."""
    for host in evidence.states:
        for drain, span in drained(evidence.asked, host):
            for life in evidence.lives:
                if (
                    life.host == host
                    and life.program not in evidence.everywhere
                    and life.began_s < span.ended_s
                    and life.ended_s > span.began_s + SEEN_LATE_S
                    and not by_hand(evidence.asked, life)
                    and not any(_hides(away, drain, life) for away in evidence.away)
                    and not any(_delays(s, drain, life) for s in (*evidence.away, *evidence.tacit))
                ):
                    yield f"{life.program} runs on {host} since {life.began_s:.2f}, after {drain}"


def _disorder(evidence: Evidence) -> Iterator[str]:
    """An application that is restarted stops by its ranks, the highest first, and starts so.

    What it stops may have been started just before, and write its first words late.
    """
    for asked in evidence.asked:
        if not asked.is_calm or asked.verb is not Verb.RESTART:
            continue
        ended, began = (
            [
                (at_s, evidence.programs[life.program], life.program)
                for life in evidence.lives
                if life.program.startswith(f"{asked.subject}:")
                and life.program in evidence.programs
                for at_s in [getattr(life, date)]
                if asked.asked_s < at_s < asked.answered_s
                and (date == "ended_s" or life.ended_s > asked.answered_s)
            ]
            for date in ("ended_s", "began_s")
        )
        for what, dates, sign in (("ended", ended, -1), ("began", began, 1)):
            for (_, rank, name), (_, after, other) in pairwise(sorted(dates)):
                if (after - rank) * sign < 0:
                    yield f"{other} {what} after {name}, against their ranks: {asked}"


def _foreign_words(evidence: Evidence) -> Iterator[str]:
    """No operator adds words to a command line."""
    for life in evidence.lives:
        if life.words:
            yield (
                f"{life.program} began on {life.host} at {life.began_s:.2f} with words that no "
                f"operator gave: {' '.join(life.words)}"
            )


def _unanswered(evidence: Evidence) -> Iterator[str]:
    """Whoever asks is answered when all is quiet, and what he asks for in quiet is done."""
    for asked in evidence.asked:
        if math.isinf(asked.answered_s):
            yield f"nobody answered: {asked}"
        elif asked.is_calm and asked.outcome is not Outcome.DONE:
            yield f"all was quiet: {asked}"


def _warnings(evidence: Evidence) -> Iterator[str]:
    """Once everything is right, nothing is left to look at."""
    for host, warnings in (evidence.warnings or {}).items():
        for warning in warnings:
            if not any(words in warning for words in FADING):
                yield f"{host} warns: {warning}"


def _illnesses(evidence: Evidence) -> Iterator[str]:
    """No agent and no supervisord meets an error of its own, nor takes more than is stated."""
    yield from evidence.errors
    for cost in evidence.costs:
        if cost.memory_mb > MEMORY_MB_MAX or cost.disk_mb > DISK_MB_MAX:
            yield f"the agent of {cost.host} took {cost.memory_mb} MB, and {cost.disk_mb} on disk"


def _by_program(lives: Sequence[Life]) -> dict[str, list[Life]]:
    found: defaultdict[str, list[Life]] = defaultdict(list)
    for life in sorted(lives, key=lambda life: life.began_s):
        found[life.program].append(life)
    return found


# --- clients -------------------------------------------------------------------------------


def _untold(evidence: Evidence) -> Iterator[str]:
    """What clients were told, and were told to have missed, is what supervisords did."""
    for ear in evidence.ears:
        yield from _holes(ear)
        yield from _unheard(ear, evidence)
        yield from _invented(ear, evidence)


def _holes(ear: Ear) -> Iterator[str]:
    """The numbers of each source come once, in order, and what lacks was told."""
    sources: defaultdict[tuple[str, str], list[int]] = defaultdict(list)
    for happening in ear.happenings:
        sources[happening.host, happening.boot].append(happening.number)
    for (host, boot), numbers in sources.items():
        for before, after in pairwise(numbers):
            if after <= before:
                yield f"{ear.name}: {host} {boot}: {after} came behind {before}"
            lacks = [n for n in range(before + 1, after) if (host, boot, n) not in ear.missed]
            if lacks:
                yield f"{ear.name}: {host} {boot}: {lacks} were never told, nor that they lack"


def _unheard(ear: Ear, evidence: Evidence) -> Iterator[str]:
    """Every run of a program was told, or one event of its host more was told to be missed."""
    told = {(h.host, h.program, h.pid) for h in ear.happenings if h.state in _WITH_PID}
    missed = Counter(host for host, _, _ in ear.missed)
    for life in evidence.lives:
        if (
            life.began_s < ear.since_s
            or (life.host, life.program, life.pid) in told
            or any(
                death.host == life.host and abs(death.at_s - life.began_s) < LAST_WORDS_S
                for death in evidence.deaths  # each is noted before it is brought about
            )
        ):
            continue
        missed[life.host] -= 1
        if missed[life.host] < 0:
            yield (
                f"{ear.name} was not told that {life.program} began on {life.host} at "
                f"{life.began_s:.2f} (pid {life.pid})"
            )


def _invented(ear: Ear, evidence: Evidence) -> Iterator[str]:
    """No run was told that was none; one that ended with its host may have written nothing."""
    died = {death.host for death in evidence.deaths}
    programs = {life.program for life in evidence.lives}
    lives = {(life.host, life.program, life.pid) for life in evidence.lives}
    for number, h in enumerate(ear.happenings):
        is_run = h.state == "RUNNING" and h.program in programs
        if not is_run or (h.host, h.program, h.pid) in lives:
            continue
        ran_s = _ran_s(ear, number)
        if ran_s > FIRST_WORDS_S and not (math.isinf(ran_s) and h.host in died):
            yield f"{ear.name} was told of {h.program} on {h.host} as pid {h.pid}: it never ran"


def _ran_s(ear: Ear, number: int) -> float:
    """Return how long a run took that a client was told of."""
    began = ear.happenings[number]
    ends = (
        later.ran_s
        for later in ear.happenings[number + 1 :]
        if later.ran_s is not None
        and (later.host, later.boot, later.program) == (began.host, began.boot, began.program)
    )
    return next(ends, math.inf)


def _wrongly_shown(evidence: Evidence) -> Iterator[str]:
    """When all is quiet, each client knows where each program runs."""
    for program in sorted({life.program for life in evidence.lives}):
        alive = tuple(
            sorted(
                life.host
                for life in evidence.lives
                if life.program == program and life.runs_at(evidence.at_s)
            )
        )
        for ear in evidence.ears:
            if (shown := tuple(sorted(ear.shown.get(program, ())))) != alive:
                yield f"{ear.name} shows {program} on {list(shown)}: it runs on {list(alive)}"
