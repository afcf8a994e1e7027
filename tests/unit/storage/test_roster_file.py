"""Tests that a roster that has changed takes precedence over `address_list`."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from supvisors.config import HostFacts, Settings, parse_settings
from supvisors.core.protocol.messages import RosterEntry
from supvisors.domain.rules import ExtraArgs
from supvisors.storage.record_file import ROSTER, StateFile
from supvisors.storage.roster_file import (
    ignored_address_warnings,
    initial_roster,
    saved_roster,
    with_roster,
)

#: Beta was removed, and delta added.
CHANGED = (
    RosterEntry("alpha", 0, "alpha", 65001, stamp=1),
    RosterEntry("beta", 1, "beta", 65001, stamp=7, removed=True),
    RosterEntry("gamma", 2, "gamma", 65001, stamp=1),
    RosterEntry("delta", 3, "192.0.2.4", 7001, "key", stamp=8),
)


def where(_option: str) -> tuple[str, int]:
    return "supervisord.conf", 7


def settings(address_list: str = "alpha, beta, gamma", at: str = "alpha", **more: str) -> Settings:
    options = {"address_list": address_list, **more}
    return parse_settings(options, {}, where=where, identifier=at, host=HostFacts((at,), ()))[0]


def names(found: Settings) -> list[str]:
    return [entry.name for entry in found.addresses]


def test_roster_defaults_to_address_list_without_a_file(tmp_path: Path) -> None:
    begun = settings(state_dir=str(tmp_path))
    roster = initial_roster(begun, saved_roster(begun))
    assert [(e.name, e.slot, e.stamp) for e in roster] == [
        (name, slot, 0) for slot, name in enumerate(names(begun))
    ]
    assert with_roster(begun, roster) is begun
    assert list(ignored_address_warnings(begun, roster, where)) == []


def test_roster_file_determines_the_hosts_and_their_order(tmp_path: Path) -> None:
    StateFile(str(tmp_path), ROSTER).save(CHANGED[::-1])
    begun = settings(state_dir=str(tmp_path))
    roster = initial_roster(begun, saved_roster(begun))
    assert roster == CHANGED
    found = with_roster(begun, roster)
    assert [str(entry) for entry in found.addresses[1:]] == ["gamma:65001", "<delta>192.0.2.4:7001"]
    assert found.rule_names == ["alpha", "gamma", "delta", "beta"]
    assert list(ignored_address_warnings(begun, roster, where)) == []


def test_nats_mode_keeps_the_hosts_and_endpoints_of_an_earlier_address_list() -> None:
    saved = initial_roster(settings("<alpha>192.0.2.1, <beta>192.0.2.2:7001, gamma"), ())
    options = {"cluster": "nats://n1", "directors": "alpha, beta, omega"}
    facts = HostFacts(("alpha",), ())
    moved, _ = parse_settings(options, {}, where=where, identifier="alpha", host=facts)
    found = with_roster(moved, initial_roster(moved, saved))
    assert [str(entry) for entry in found.addresses[1:]] == [
        "<beta>192.0.2.2:7001",
        "gamma:65001",
        "omega:65001",
    ]


def test_an_edited_address_list_applies_while_the_roster_has_never_changed() -> None:
    edited = settings("alpha, gamma, omega")
    assert with_roster(edited, initial_roster(edited, initial_roster(settings(), ()))) is edited


def test_reading_a_damaged_roster_file_returns_nothing_and_leaves_the_file_in_place(
    tmp_path: Path,
) -> None:
    (tmp_path / "roster.json").write_text("{")
    assert saved_roster(settings(state_dir=str(tmp_path))) == ()
    assert (tmp_path / "roster.json").exists()


def test_removed_host_keeps_its_own_address_in_the_settings() -> None:
    begun = settings(at="beta")
    found = with_roster(begun, initial_roster(begun, CHANGED))
    assert (found.local in found.addresses, found.removed) == (True, ("beta",))


def test_host_only_in_address_list_is_not_a_member_but_is_valid_in_rules() -> None:
    begun = settings("alpha, beta, gamma, omega")
    roster = initial_roster(begun, CHANGED)
    found = with_roster(with_roster(begun, roster), roster)
    assert "omega" not in names(found)
    assert "omega" in (found.rule_names or ())
    (warning,) = ignored_address_warnings(begun, roster, where)
    assert "'supvisors cluster add omega omega:65001 KEY'" in str(warning)


def test_readded_host_is_no_longer_listed_as_removed() -> None:
    back = tuple(replace(entry, removed=False) for entry in CHANGED)
    assert with_roster(with_roster(settings(), CHANGED), back).removed == ()


def test_this_host_and_the_directors_are_always_known() -> None:
    begun = settings("alpha, omega, psi, chi", at="omega", directors="psi")
    added = initial_roster(begun, CHANGED)[len(CHANGED) :]
    assert [(entry.name, entry.slot) for entry in added] == [("omega", 4), ("psi", 5)]


def test_member_roster_has_only_the_directors_and_the_member_itself() -> None:
    member = settings(at="gamma", cluster="star", directors="alpha")
    assert [entry.name for entry in initial_roster(member, CHANGED)] == ["alpha", "gamma"]


def test_extra_arguments_are_restricted_when_a_single_host_cluster_grows() -> None:
    alone = settings("alpha")
    assert alone.extra_args is ExtraArgs.ALL
    assert with_roster(alone, CHANGED).extra_args is ExtraArgs.LOCAL
