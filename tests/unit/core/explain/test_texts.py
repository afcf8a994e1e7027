"""Every state, reason and cause has a text."""

from __future__ import annotations

import re

import pytest

from supvisors.core.explain import cause_texts, hints, host_texts, status_texts, stays, texts
from supvisors.core.protocol.records import Cause, CauseKind, DesiredState
from supvisors.core.reconciler.model import (
    Cluster,
    Host,
    HostState,
    Reason,
    Slot,
    SlotOutcome,
    State,
    Status,
)
from supvisors.domain.rules import ProcessRule, RunningFailureStrategy
from supvisors.domain.runs import CauseCode, ProcessCause
from tests.simulation.golden.steps import STEPS_MAX, step
from tests.support.core.dump import read_dump
from tests.support.tree import ROOT

CASES = ROOT / "tests/simulation/golden/cases"
STUCK = (State.FAILED, State.UNSCHEDULABLE, State.BLOCKED)
UP = Host(HostState.REPORTING, "1", accepts_starts=True)


def slot(rule: ProcessRule, *candidates: str) -> Slot:
    return Slot("shop:web", "", rule, DesiredState("shop:web"), candidates)


def test_every_state_and_reason_has_an_explanation_text() -> None:
    assert {state for state, _ in status_texts.TEXTS} == set(State)
    assert {reason for _, reason in status_texts.TEXTS} == set(Reason)


def test_every_explanation_is_one_sentence() -> None:
    assert [text for text, _ in status_texts.TEXTS.values() if ". " in text] == []


@pytest.mark.slow
def test_every_status_in_the_golden_cases_is_explained() -> None:
    paths = sorted(CASES.glob("*.txt"))
    assert paths
    for path in paths:
        text = path.read_text().partition("--- expected ---")[0]
        dump = read_dump(text[text.index("[cluster]") :])
        for _ in range(STEPS_MAX):
            results, following = step(dump)
            for outcome in (each for result in results for each in result.outcomes):
                assert (outcome.status.state, outcome.status.reason) in status_texts.TEXTS, (
                    path.name
                )
                reason = texts.explain(dump.cluster, outcome)
                assert reason, path.name
                status_text = reason.removesuffix(f". {stays.outlook(dump.cluster, outcome)}")
                assert ". " not in status_text, "a reason is one sentence, apart from its outlook"
                hint = hints.hint(dump.cluster, outcome)
                assert hint or outcome.status.state not in STUCK, path.name
            if following == dump:
                break
            dump = following


@pytest.mark.parametrize("kind", [kind for kind in CauseKind if kind])
def test_only_commands_are_attributed_to_an_operator(kind: CauseKind) -> None:
    text = cause_texts.describe(Cause(5, kind, subject="shop:web", address="beta", strategy="STOP"))
    is_command = list(CauseKind).index(kind) <= list(CauseKind).index(CauseKind.MANUAL_STOP)
    assert text
    assert text.startswith("an operator") == is_command
    is_operator = cause_texts.process_cause(Cause(5, kind)).code is CauseCode.OPERATOR
    assert is_operator == (is_command and kind is not CauseKind.CLUSTER_END)


def test_description_of_a_command_names_its_request_id_and_operator() -> None:
    cause = Cause(5, CauseKind.START_APPLICATION, "alpha#3", "ann", "shop")
    assert cause_texts.process_cause(cause) == ProcessCause(
        CauseCode.OPERATOR, "an operator (ann) started shop", "start_application request alpha#3"
    )


@pytest.mark.parametrize("request_id", ["", "alpha#3"])
@pytest.mark.parametrize("kind", [kind for kind in CauseKind if kind])
def test_only_the_details_name_a_strategy_or_a_request(kind: CauseKind, request_id: str) -> None:
    cause = Cause(5, kind, request_id, subject="shop:web", address="beta", strategy="INFANTICIDE")
    sentence = cause_texts.describe(cause, "shop:web", "gamma")
    assert not re.search("[A-Z]{2}|[#_]", sentence)
    found = cause_texts.process_cause(cause, "shop:web", "gamma")
    assert found.text == sentence
    assert request_id in found.details
    assert re.search("INFANTICIDE|RESTART_|STOP|autorestart|self_fence", found.details)


@pytest.mark.parametrize(
    ("started_on", "sentence"),
    [
        ("gamma", "moved from beta, which stopped responding"),
        ("beta", "restarted after host beta stopped responding"),
        ("", "host beta stopped responding"),
    ],
)
def test_only_a_start_on_another_host_is_called_a_move(started_on: str, sentence: str) -> None:
    cause = Cause(kind=CauseKind.HOST_LOST, subject="shop:web", address="beta")
    assert cause_texts.describe(cause, "shop:web", started_on) == sentence


@pytest.mark.parametrize(
    ("strategy", "because", "words"),
    [
        (RunningFailureStrategy.CONTINUE, "it has no failover rule", "CONTINUE (the default)"),
        (
            RunningFailureStrategy.STOP_APPLICATION,
            "a failure stops its application",
            "STOP_APPLICATION",
        ),
    ],
)
def test_explanation_of_a_lost_program_names_its_failure_strategy(
    strategy: RunningFailureStrategy, because: str, words: str
) -> None:
    status = Status(State.FAILED, Reason.HOST_LOST, "beta")
    outcome = SlotOutcome(slot(ProcessRule(running_failure_strategy=strategy)), status, status)
    assert texts.explain(Cluster({}), outcome) == (
        f"its host beta was lost, and it is not moved because {because}"
    )
    assert texts.status_details(outcome, None) == f"running_failure_strategy is {words}"


@pytest.mark.parametrize(("hosts", "can_move"), [(("beta",), False), (("beta", "gamma"), True)])
def test_hint_for_a_lost_program_offers_a_start_only_if_another_host_is_allowed(
    hosts: tuple[str, ...], can_move: bool
) -> None:
    status = Status(State.FAILED, Reason.HOST_LOST, "beta")
    outcome = SlotOutcome(slot(ProcessRule(), *hosts), status, status)
    hint = hints.hint(Cluster({"beta": Host(), "gamma": UP}), outcome)
    assert "bring beta back" in hint
    assert ("supvisors start" in hint) == can_move


@pytest.mark.parametrize("reason", [Reason.CRASHED, Reason.BACK_OFF, Reason.NOT_READY])
@pytest.mark.parametrize("state", HostState)
def test_hint_suggests_tail_only_if_the_host_reports(reason: Reason, state: HostState) -> None:
    status = Status(State.FAILED, reason, "beta")
    replica = Slot("shop:web", "beta", ProcessRule(), DesiredState("shop:web"), ("beta",))
    hint = hints.hint(Cluster({"beta": Host(state)}), SlotOutcome(replica, status, status))
    assert ("supvisors tail" in hint) == (state is HostState.REPORTING)


def test_unschedulable_message_gives_the_reason_for_each_host() -> None:
    hosts = {
        "a": UP,
        "b": Host(),
        "c": Host(HostState.REPORTING, "1", accepts_starts=True, drain=Cause(5)),
        "d": UP,
        "e": Host(HostState.REPORTING, "1", accepts_starts=True, loading=70),
        "f": UP,
    }
    rule = ProcessRule(expected_loading=40, addresses=tuple("bcdef"))
    assert host_texts.no_host(Cluster(hosts), slot(rule, *"bcef"), ["f"]) == (
        "no host can run it: a is not among the addresses in its rule; b is not running; "
        "c is drained; "
        "d does not have the program; "
        "e has reserved 70 % of its capacity, and 40 % more is needed; "
        "f failed to run it"
    )


def test_unschedulable_message_lists_only_some_hosts_of_a_large_cluster() -> None:
    hosts = {f"h{number}": Host() for number in range(1000)}
    text = host_texts.no_host(Cluster(hosts), slot(ProcessRule(), *hosts))
    assert text.endswith("h9 is not running; and 990 more")
