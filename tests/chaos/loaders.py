"""What the evidence says against loaders: programs that end by themselves, whose work others need.

Holds: `badly_loaded`.
Must not touch: anything of supvisors. A loader runs once for each start of its application, and to
its end, whatever host or master is lost; and what needs its work begins after that.
Tests: tests/chaos/test_loaders.py.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final

from tests.chaos.evidence import LAST_WORDS_S, RESOLVED_S, Asked, Evidence, Life, Outcome, Span
from tests.chaos.orders import Verb

_STARTS: Final = (Verb.START, Verb.RESTART)
_STOPS: Final = (Verb.STOP, Verb.STOP_HERE)


def badly_loaded(evidence: Evidence) -> Iterator[str]:
    """Yield what is against the promise, a line each."""
    for loader, program in evidence.loaders.items():
        loads = [life for life in evidence.lives if life.program == loader]
        yield from _too_early(evidence, loads, program)
        for load, again in pairwise(loads):
            if load.is_done and not _has_cause(evidence, load, again):
                yield (
                    f"{loader} ran again on {again.host} at {again.began_s:.2f}: it was done on "
                    f"{load.host} at {load.ended_s:.2f}, and nobody started {_group(loader)} since"
                )
        if loads and loads[-1].runs_at(evidence.at_s):
            yield f"{loader} is at work on {loads[-1].host} since {loads[-1].began_s:.2f}"


def _too_early(evidence: Evidence, loads: Sequence[Life], program: str) -> Iterator[str]:
    """Yield which runs of a program found no work of its loader."""
    for life in evidence.lives:
        if life.program != program:
            continue
        load = next((load for load in reversed(loads) if load.began_s < life.began_s), None)
        if load is None:
            yield f"{program} began on {life.host} at {life.began_s:.2f}, and its loader never did"
        elif not (load.is_done and load.ended_s <= life.began_s) and not (
            _is_wanted(evidence.asked, load, life) or _is_away(evidence.away, load, life)
        ):
            yield (
                f"{program} began on {life.host} at {life.began_s:.2f}, and its loader was not "
                f"done: on {load.host} from {load.began_s:.2f} to {load.ended_s:.2f}"
            )


def _is_wanted(asked: Sequence[Asked], load: Life, life: Life) -> bool:
    """Tell whether an operator stopped a loader, or started by itself what needs it."""
    for one in asked:
        is_since = one.answered_s > load.began_s and one.asked_s < life.began_s
        if one.outcome is Outcome.NOTHING or not is_since:
            continue
        if one.subject == life.program and one.verb not in _STOPS:
            return True
        if one.subject == _group(load.program) and one.verb in _STOPS:
            return True
    return False


def _has_cause(evidence: Evidence, load: Life, again: Life) -> bool:
    """Tell whether a loader may run again.

    An operator may have started its application since, a supervisord may have been told of it anew,
    or nobody may know that it was done: no exit code is known of an orphan.
    """
    starts = [
        one
        for one in evidence.asked
        if one.subject in (load.program, _group(load.program))
        and one.verb in _STARTS
        and one.outcome is not Outcome.NOTHING
        and one.asked_s < again.began_s
        and one.answered_s > load.began_s
    ]
    return (
        len(starts) > 1
        or any(one.asked_s > load.began_s for one in starts)
        or _is_away(evidence.away, load, again)
        or any(
            span.began_s < again.began_s and span.ended_s + RESOLVED_S > load.began_s
            for span in evidence.renewed
        )
        or any(
            death.host == load.host and load.began_s <= death.at_s < load.ended_s + LAST_WORDS_S
            for death in evidence.deaths
        )
    )


def _is_away(away: Sequence[Span], load: Life, later: Life) -> bool:
    """Tell whether one of two hosts was out of reach between two runs."""
    return any(
        span.subject in (load.host, later.host)
        and span.began_s < later.began_s
        and span.ended_s + RESOLVED_S > load.began_s
        for span in away
    )


def _group(program: str) -> str:
    return program.partition(":")[0]
