"""Tests the text format of the input of `reconcile()`. The golden files cover its round trip."""

from __future__ import annotations

import pytest

from supvisors.agent.dump import Dump, write_dump
from supvisors.core.protocol.records import ApplicationRecord, Cause, CauseKind, DesiredState
from supvisors.core.reconciler.model import Application, Cluster, Host, Slot
from supvisors.domain.rules import ApplicationRule, ProcessRule
from tests.support.core.dump import DumpError, read_dump


def dump_of(desired: DesiredState, host: str = "alpha") -> Dump:
    rules = ProcessRule(addresses=(host,)), ProcessRule(addresses=("#",))
    slots = tuple(Slot(desired.name, "", rule, desired, (host,)) for rule in rules)
    applications = (
        Application(ApplicationRecord("shop"), ApplicationRule(), slots),
        Application(ApplicationRecord("empty"), ApplicationRule(), ()),
    )
    return Dump(Cluster({host: Host()}), applications)


@pytest.mark.parametrize("name", ["10.0.0.1", 'a"b\\c\n', "é\x7f\U0001f600"])
def test_unusual_names_survive_a_round_trip(name: str) -> None:
    dump = dump_of(DesiredState(name, start=Cause(2**62, CauseKind.START, operator=name)), name)
    assert read_dump(write_dump(dump)) == dump


def test_an_empty_cluster_survives_a_round_trip() -> None:
    assert read_dump(write_dump(Dump(Cluster({})))) == Dump(Cluster({}))


def test_a_dump_omits_extra_arguments() -> None:
    cause = Cause(5, CauseKind.START, arguments="--password hunter2")
    assert "hunter2" not in write_dump(dump_of(DesiredState("db", start=cause, arguments=cause)))


@pytest.mark.parametrize("text", ["[cluster", "[cluster]\nhosts = 1", "applications = [1]"])
def test_an_invalid_dump_is_rejected(text: str) -> None:
    with pytest.raises(DumpError, match="Hint:"):
        read_dump(text)


@pytest.mark.parametrize("name", ["a\u2028b", "\u202e", "\x85", "\uffff", "\U000e0001"])
def test_a_dump_escapes_characters_that_are_not_printable(name: str) -> None:
    dump = Dump(Cluster({name: Host()}), ())
    text = write_dump(dump)
    assert text.replace("\n", "").isprintable()
    assert read_dump(text) == dump
