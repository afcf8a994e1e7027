"""A director gets an intent that it has missed, though the writer is gone."""

from __future__ import annotations

from dataclasses import replace

import pytest

from supvisors.core.inputs import StreamRecordReceived
from supvisors.core.messages import Intent
from supvisors.core.outputs import FetchStream, SendHeartbeat
from tests.core.linked import WALL_MS, Linked
from tests.core.stage import of

NAMES = "alpha", "beta", "gamma", "delta", "epsilon"
STOP = Intent("process", "shop:web", "stopped", WALL_MS * 10**6, "alpha", "by hand")


def tell(site: Linked, intent: Intent, *hearers: str) -> None:
    """Let the record of a writer reach only some hosts."""
    for name in hearers:
        site.turn(name, StreamRecordReceived(intent.by, site.nodes[intent.by].boot, intent))


def fetches(site: Linked) -> int:
    """Return how many lists were asked for since the last call."""
    count = sum(len(of(FetchStream, node.outputs)) for node in site.nodes.values())
    for node in site.nodes.values():
        node.outputs.clear()
    return count


@pytest.mark.parametrize("is_star", [False, True])
def test_the_last_word_of_a_writer_spreads_from_its_only_hearer(is_star: bool) -> None:
    site = Linked(*NAMES, directors=NAMES[:3] if is_star else (), is_star=is_star)
    tell(site, STOP, "beta")
    site.nodes["alpha"].is_up = False

    site.seconds(30)

    for name in NAMES[1:3] if is_star else NAMES[1:]:
        assert STOP in site.view(name).intents, name
    fetches(site)
    site.seconds(20)
    assert fetches(site) == 0


@pytest.mark.parametrize(("has", "lacks"), [("beta", "gamma"), ("gamma", "beta")])
def test_it_is_found_while_other_intents_keep_coming(has: str, lacks: str) -> None:
    site = Linked(*NAMES[:3])
    site.nodes["alpha"].asks = False
    tell(site, STOP, has)
    for count in range(15):
        tell(site, replace(STOP, name="lab:probe", stamp=STOP.stamp + count**2), has, lacks)
        site.seconds(1)
    assert STOP in site.view(lacks).intents


def test_an_intent_that_is_on_its_way_costs_no_list() -> None:
    site = Linked(*NAMES[:3])
    fetches(site)
    site.turn("alpha", StreamRecordReceived("beta", site.nodes["beta"].boot, STOP))
    tell(site, STOP, "beta")
    site.seconds(1)
    tell(site, STOP, "gamma")
    site.seconds(10)
    assert fetches(site) == 0


def test_a_peer_that_stays_behind_is_asked_once() -> None:
    site = Linked("alpha", "beta")
    site.nodes["beta"].asks = False
    fetches(site)
    site.turn("alpha", StreamRecordReceived("beta", site.nodes["beta"].boot, STOP))
    site.seconds(20)
    assert len(of(FetchStream, site.nodes["alpha"].outputs)) == 1


def test_an_intent_causes_no_beat() -> None:
    site = Linked("alpha", "beta")
    fetches(site)
    site.now += 0.5
    tell(site, STOP, "beta")
    assert of(SendHeartbeat, site.nodes["beta"].outputs) == []
