"""The configuration digests that hosts compare to detect differences."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from supvisors.config import (
    ConciliationStrategy,
    HostFacts,
    Settings,
    StartingStrategy,
    digests,
    parse_settings,
    shared_options,
)

THREE = "<a>localhost:7001, <b>localhost:7011, c"


def settings(identifier: str = "a", **options: str) -> Settings:
    found, _ = parse_settings(
        {"address_list": THREE, "internal_port": "7001", **options},
        {},
        where=lambda option: ("", None),
        identifier=identifier,
        host=HostFacts(("host",), ()),
    )
    return found


def test_digests_are_short_hex_strings() -> None:
    addresses, others = digests(settings())
    assert re.fullmatch(r"[0-9a-f]{12}\.[0-9a-f]{12}", addresses)
    assert re.fullmatch(r"[0-9a-f]{12}", others)


def test_digests_are_stable_across_releases() -> None:
    """Hosts of different releases compare them."""
    addresses = "1962b130b096.ea7fb08b7a2d"
    assert digests(settings(conciliation_strategy="USER")) == (addresses, "2084a2793c35")
    assert digests(settings()) == (addresses, "b5020da053da")


def test_shared_options_are_listed_as_text() -> None:
    assert shared_options(settings(auto_fence="true", tick_period="2", quorum="2")) == (
        "auto_fence = true",
        "tick_period = 2",
        "inactivity_ticks = 5",
        "synchro_timeout = 15",
        "quorum = 2",
        "starting_strategy = CONFIG",
        "conciliation_strategy = not set",
    )


def test_all_hosts_with_the_same_configuration_have_equal_digests() -> None:
    assert digests(settings("a")) == digests(settings("b")) == digests(settings("c"))


def test_core_must_be_the_same_on_all_hosts_but_labels_can_differ() -> None:
    assert digests(settings(core="a")) != digests(settings(core="b"))
    assert digests(settings(labels="gpu")) == digests(settings())


def test_internal_port_is_the_default_for_entries_without_a_port() -> None:
    """The default is the same on every host, whichever port that host uses."""
    assert settings("b").internal_port == 7011
    assert [entry.port for entry in settings("b").addresses] == [7001, 7011, 7001]


def test_host_order_changes_only_the_order_digest() -> None:
    other = settings(address_list="<b>localhost:7011, c, <a>localhost:7001")
    names, order = digests(settings())[0].split(".")
    other_names, other_order = digests(other)[0].split(".")
    assert names == other_names
    assert order != other_order
    assert digests(other)[1] == digests(settings())[1]


@pytest.mark.parametrize(
    "addresses",
    [
        "<a>localhost:7001, <b>localhost:7011",
        "<a>localhost:7001, <b>localhost:7011, <c>d",
        "<a>localhost:7001, <b>localhost:7021, c",
        "<a>localhost:7001, <b>localhost:7011, <d>c",
    ],
)
def test_different_hosts_change_the_names_digest(addresses: str) -> None:
    names, _ = digests(settings())[0].split(".")
    other_names, _ = digests(settings(address_list=addresses, quorum="1"))[0].split(".")
    assert names != other_names


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("auto_fence", True),
        ("tick_period_s", 2),
        ("inactivity_ticks", 6),
        ("synchro_timeout_s", 16),
        ("quorum", 1),
        ("starting_strategy", StartingStrategy.LESS_LOADED),
        ("conciliation_strategy", ConciliationStrategy.STOP),
    ],
)
def test_a_shared_option_changes_only_the_options_digest(name: str, value: object) -> None:
    changed = replace(settings(), **{name: value})  # type: ignore[arg-type]
    assert digests(changed)[1] != digests(settings())[1]
    assert digests(changed)[0] == digests(settings())[0]


def test_host_specific_options_do_not_change_the_digests() -> None:
    changed = replace(
        settings(), event_port=1, state_dir="/x", logfile="/y", loglevel="debug", user="nobody"
    )
    assert digests(changed) == digests(settings())


def test_the_spelling_of_tick_period_does_not_change_the_digest() -> None:
    assert digests(settings(tick_period="1.0")) == digests(settings())
