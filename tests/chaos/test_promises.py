"""The checker refuses what it must: evidence that is made up, one fault each."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

import pytest

from tests.chaos.evidence import (
    LAST_WORDS_S,
    RESOLVED_S,
    Asked,
    Cost,
    Death,
    Ear,
    Evidence,
    Happening,
    Life,
    Outcome,
    Span,
)
from tests.chaos.orders import Verb
from tests.chaos.promises import AGENT, SEEN_LATE_S, Promise, broken

DB: Final = "shop:database"
WEB: Final = "shop:web"
END_S: Final = 200.0
#: It ran on alpha, was stopped there, and runs on beta.
FIRST: Final = Life("alpha", DB, 11, 10.0, 50.0, is_exact=True)
SECOND: Final = Life("beta", DB, 22, 51.0)


def told(life: Life, number: int, state: str = "RUNNING") -> Happening:
    return Happening(life.host, f"{life.host}-boot", number, life.program, state, life.pid)


def right() -> Evidence:
    """Nothing is wrong with it."""
    states_of_first = enumerate(("STARTING", "RUNNING", "STOPPING", "STOPPED"), 1)
    happenings = [*(told(FIRST, number, state) for number, state in states_of_first)]
    happenings.append(told(SECOND, 1))
    ear = Ear("client", 0.0, happenings, shown={DB: ("beta",)})
    states: dict[str, set[str]] = {"alpha": {AGENT}, "beta": {AGENT, DB}}
    return Evidence(END_S, [FIRST, SECOND], programs={DB: 1}, states=states, ears=[ear])


def test_nothing_is_said_of_what_is_right() -> None:
    assert broken(right()) == []


def _lives(*lives: Life, away: Sequence[Span] = ()) -> Callable[[Evidence], Evidence]:
    return lambda evidence: replace(evidence, lives=list(lives), away=list(away))


def _ear(change: Callable[[Ear], object]) -> Callable[[Evidence], Evidence]:
    def changed(evidence: Evidence) -> Evidence:
        change(evidence.ears[0])
        return evidence

    return changed


def _lose_one_and_tell_another(ear: Ear) -> None:
    ear.happenings.pop()
    ear.missed.add(("alpha", "alpha-boot", 9))


def _asked(*asked: Asked, away: Sequence[Span] = ()) -> Callable[[Evidence], Evidence]:
    return lambda evidence: replace(evidence, asked=list(asked), away=list(away))


def order(
    verb: Verb,
    asked_s: float,
    outcome: Outcome = Outcome.DONE,
    subject: str = DB,
    host: str = "gamma",
) -> Asked:
    """An order that was answered half a second later."""
    return Asked(host, verb, subject, asked_s, asked_s + 0.5, outcome)


LONG_AGO: Final = Span("alpha", 1.0, 50.0 - RESOLVED_S)
LATE: Final = replace(FIRST, ended_s=52.0)
WRONG: Final = {
    "two for a moment": (_lives(replace(FIRST, ended_s=51.01), SECOND), Promise.ONE_COPY),
    "two to the end": (_lives(replace(FIRST, ended_s=1e9), SECOND), Promise.ONE_COPY),
    "two, and an operator had started a third": (
        lambda evidence: replace(
            evidence, lives=[LATE, SECOND], asked=[order(Verb.START_HERE, 50.8)]
        ),
        Promise.ONE_COPY,
    ),
    "two to the end, though an operator had started the second": (
        lambda evidence: replace(
            evidence,
            lives=[replace(FIRST, ended_s=1e9), SECOND],
            asked=[order(Verb.START_HERE, 50.8, host="beta")],
        ),
        Promise.ONE_COPY,
    ),
    "the second was ordered after an operator had started the first": (
        lambda evidence: replace(
            evidence,
            lives=[replace(LATE, began_s=50.7), SECOND],
            asked=[order(Verb.START_HERE, 50.6, host="alpha"), order(Verb.START, 50.8)],
        ),
        Promise.ONE_COPY,
    ),
    "two on one host": (_lives(LATE, replace(SECOND, host="alpha")), Promise.ONE_COPY),
    "two, and a third host was away": (
        _lives(LATE, SECOND, away=[Span("gamma", 40.0, 60.0)]),
        Promise.ONE_COPY,
    ),
    "two long after the host was back": (_lives(LATE, SECOND, away=[LONG_AGO]), Promise.ONE_COPY),
    "two before the host was away": (
        _lives(LATE, SECOND, away=[Span("alpha", 51.5, 60.0)]),
        Promise.ONE_COPY,
    ),
    "started though an operator stopped it": (
        _asked(order(Verb.STOP, 50.0), order(Verb.START, 52.0)),
        Promise.STAYS_STOPPED,
    ),
    "started though an operator stopped it, and a third host was away": (
        _asked(order(Verb.STOP, 50.0), order(Verb.START, 52.0), away=[Span("delta", 40.0, 60.0)]),
        Promise.STAYS_STOPPED,
    ),
    "started though its supervisord stopped it, and the agent of another was down": (
        lambda evidence: replace(
            evidence,
            asked=[order(Verb.STOP_HERE, 50.0, host="alpha"), order(Verb.START, 52.0)],
            tacit=[Span("beta", 40.0, 50.9)],
        ),
        Promise.STAYS_STOPPED,
    ),
    "started though an operator stopped it elsewhere, where the agent was down": (
        lambda evidence: replace(
            evidence,
            asked=[order(Verb.STOP, 50.0, host="alpha"), order(Verb.START, 52.0)],
            tacit=[Span("alpha", 40.0, 50.9)],
        ),
        Promise.STAYS_STOPPED,
    ),
    "started though it is disabled": (
        _asked(order(Verb.DISABLE, 50.0), order(Verb.START, 52.0)),
        Promise.STAYS_STOPPED,
    ),
    "started on a drained host": (
        _asked(order(Verb.DRAIN, 49.0, subject="beta")),
        Promise.STAYS_DRAINED,
    ),
    "left on a drained host": (
        _asked(order(Verb.DRAIN, 60.0, subject="beta")),
        Promise.STAYS_DRAINED,
    ),
    "left on a host that was drained while it was away": (
        lambda evidence: replace(
            evidence,
            asked=[order(Verb.DRAIN, 60.0, subject="beta")],
            away=[Span("beta", 59.0, 61.0)],
        ),
        Promise.STAYS_DRAINED,
    ),
    "a copy lacks": (
        lambda evidence: replace(evidence, everywhere=["probe:probe"]),
        Promise.RUNS,
    ),
    "a warning stays": (
        lambda evidence: replace(evidence, warnings={"alpha": ["beta has other rules"]}),
        Promise.WARNED,
    ),
    "refused for nothing": (
        _asked(replace(order(Verb.START, 60.0, Outcome.FAILED), is_calm=True)),
        Promise.ANSWERED,
    ),
    "it runs though an operator stopped it": (_asked(order(Verb.STOP, 60.0)), Promise.RUNS),
    "no answer": (
        _asked(replace(order(Verb.START, 60.0), answered_s=math.inf, outcome=Outcome.FAILED)),
        Promise.ANSWERED,
    ),
    "with words that no operator gave": (
        _lives(FIRST, replace(SECOND, words=("--mine",))),
        Promise.OBEYS,
    ),
    "an error of ours": (
        lambda evidence: replace(evidence, errors=["alpha: an error of ours ends this agent"]),
        Promise.SOUND,
    ),
    "more memory than is stated": (
        lambda evidence: replace(evidence, costs=[Cost("alpha", 1260, 1)]),
        Promise.SOUND,
    ),
    "it runs nowhere": (_lives(FIRST, replace(SECOND, ended_s=100.0)), Promise.RUNS),
    "supervisord does not know": (
        lambda evidence: replace(evidence, states={"alpha": {AGENT, DB}, "beta": {AGENT}}),
        Promise.RUNS,
    ),
    "an agent did not come back": (
        lambda evidence: replace(evidence, states={"alpha": set(), "beta": {AGENT, DB}}),
        Promise.RUNS,
    ),
    "a hole": (_ear(lambda ear: ear.happenings.pop(2)), Promise.TOLD),
    "twice": (_ear(lambda ear: ear.happenings.append(ear.happenings[-1])), Promise.TOLD),
    "a run untold": (_ear(lambda ear: ear.happenings.pop()), Promise.TOLD),
    "a run that was none": (
        _ear(lambda ear: ear.happenings.append(told(replace(SECOND, pid=23), 2))),
        Promise.TOLD,
    ),
    "another host's were missed": (
        _ear(_lose_one_and_tell_another),
        Promise.TOLD,
    ),
    "shown where it was": (_ear(lambda ear: ear.shown.update({DB: ("alpha",)})), Promise.SHOWN),
}


@pytest.mark.parametrize("name", WRONG)
def test_what_is_wrong_is_found(name: str) -> None:
    change, promise = WRONG[name]
    evidence = change(right())
    assert broken(evidence, [promise])
    others = [each for each in Promise if each is not promise]
    assert len(broken(evidence)) == len(broken(evidence, [promise])) + len(broken(evidence, others))


def _told_of_a_hole(ear: Ear) -> None:
    ear.happenings += [told(SECOND, 5)]
    ear.missed |= {("beta", "beta-boot", number) for number in (2, 3, 4)}


def _told_of_a_moment(ear: Ear) -> None:
    run = told(replace(SECOND, pid=23), 2)
    ear.happenings += [run, replace(run, number=3, state="STOPPED", pid=0, ran_s=0.05)]


EXCUSED: Final = {
    "it ended before it could write": _ear(_told_of_a_moment),
    "it ended with its host before it could write": lambda evidence: replace(
        _ear(lambda ear: ear.happenings.append(told(replace(SECOND, pid=23), 2)))(evidence),
        deaths=[Death("beta", 60.0)],
    ),
    "an operator started the second": lambda evidence: replace(
        evidence, lives=[LATE, SECOND], asked=[order(Verb.START_HERE, 50.8, host="beta")]
    ),
    "an operator started the first while the second was ordered": lambda evidence: replace(
        evidence,
        lives=[replace(LATE, began_s=50.8), SECOND],
        asked=[order(Verb.START, 50.6), order(Verb.START_HERE, 50.7, host="alpha")],
    ),
    "an operator started the first on a host that had just come back": lambda evidence: replace(
        evidence,
        lives=[replace(LATE, began_s=45.0), SECOND],
        asked=[order(Verb.START_HERE, 44.9, host="alpha")],
        deaths=[Death("alpha", 44.0)],
    ),
    "an operator started the first on a host whose agent was down": lambda evidence: replace(
        evidence,
        lives=[replace(LATE, began_s=45.0), SECOND],
        asked=[order(Verb.START_HERE, 44.9, host="alpha")],
        tacit=[Span("alpha", 40.0, 44.0)],
    ),
    "it was drained while it was away, and left soon after": lambda evidence: replace(
        evidence,
        asked=[order(Verb.DRAIN, 40.0, subject="alpha")],
        away=[Span("alpha", 39.0, 45.0)],
    ),
    "it was drained while its agent was down, and left soon after": lambda evidence: replace(
        evidence,
        asked=[order(Verb.DRAIN, 40.0, subject="alpha")],
        tacit=[Span("alpha", 39.0, 45.0)],
    ),
    "an operator started it on a drained host": _asked(
        order(Verb.DRAIN, 49.0, subject="beta"), order(Verb.START_HERE, 50.8, host="beta")
    ),
    "started after it was stopped": _asked(order(Verb.STOP, 45.0), order(Verb.START, 50.9)),
    "the stop was said where nobody heard it": _asked(
        order(Verb.STOP, 50.0), order(Verb.START, 52.0), away=[Span("gamma", 40.0, 51.5)]
    ),
    "its supervisord stopped it while its agent was down": lambda evidence: replace(
        evidence,
        asked=[order(Verb.STOP_HERE, 50.0, host="alpha"), order(Verb.START, 52.0)],
        tacit=[Span("alpha", 40.0, 50.9)],
    ),
    "started after it was enabled": _asked(order(Verb.DISABLE, 45.0), order(Verb.ENABLE, 50.0)),
    "the host is drained no more": _asked(
        order(Verb.DRAIN, 49.0, subject="beta"), order(Verb.UNDRAIN, 50.0, subject="beta")
    ),
    "the stop failed": _asked(order(Verb.STOP, 60.0, Outcome.FAILED)),
    "the host was away": _lives(LATE, SECOND, away=[Span("alpha", 40.0, 51.5)]),
    "its end was seen late": _lives(
        replace(FIRST, ended_s=51.0 + SEEN_LATE_S / 2, is_exact=False), SECOND
    ),
    "the hole was told": _ear(_told_of_a_hole),
}


@pytest.mark.parametrize("name", EXCUSED)
def test_what_has_a_reason_is_no_finding(name: str) -> None:
    assert broken(EXCUSED[name](right())) == []


@pytest.mark.parametrize(("before_s", "is_excused"), [(0.1, True), (LAST_WORDS_S, False)])
def test_last_words_may_be_lost(before_s: float, is_excused: bool) -> None:
    """What began just before the death of a supervisord may have reached nobody."""
    evidence = right()
    evidence.ears[0].happenings = [h for h in evidence.ears[0].happenings if h.host == "beta"]
    evidence.deaths.append(Death("alpha", FIRST.began_s + before_s))
    assert (broken(evidence) == []) is is_excused


@pytest.mark.parametrize(
    ("ends_s", "begins_s", "count"),
    [
        ((60.2, 60.1), (60.3, 60.4), 0),
        ((60.1, 60.2), (60.3, 60.4), 1),
        ((60.1, 60.2), (60.4, 60.3), 2),
    ],
)
def test_a_restart_keeps_to_the_ranks(
    ends_s: tuple[float, float], begins_s: tuple[float, float], count: int
) -> None:
    evidence = right()
    evidence.programs = {DB: 1, WEB: 2}
    evidence.lives = [
        life
        for program, end_s, begin_s in zip((DB, WEB), ends_s, begins_s, strict=True)
        for life in (Life("beta", program, 1, 1.0, end_s), Life("beta", program, 2, begin_s))
    ]
    evidence.asked = [replace(order(Verb.RESTART, 60.0, subject="shop"), is_calm=True)]
    assert len(broken(evidence, [Promise.RANKS])) == count


def test_what_a_restart_stops_may_have_begun_just_before() -> None:
    evidence = right()
    evidence.programs = {DB: 1, WEB: 2}
    evidence.lives = [
        *(Life("beta", DB, 1, 1.0, 60.2), Life("beta", DB, 2, 60.3)),
        *(Life("beta", WEB, 1, 60.05, 60.1), Life("beta", WEB, 2, 60.4)),
    ]
    evidence.asked = [replace(order(Verb.RESTART, 60.0, subject="shop"), is_calm=True)]
    assert broken(evidence, [Promise.RANKS]) == []
