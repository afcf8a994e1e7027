"""The `cluster` option: roles, the address list that a member needs, and errors."""

from __future__ import annotations

import pytest

from supvisors.config import ConfigError, digests
from supvisors.domain.model import Topology
from tests.support.settings import LINES, parse

NATS_OPTIONS = {"cluster": "nats://n1, NATS://[::1]:4333", "directors": "d1, d2, d3"}
LIST = "d1, d2, d3, m1, m2"


def test_the_default_topology_is_a_full_mesh() -> None:
    settings, _ = parse({"address_list": LIST, "directors": "d1"}, identifier="m1")
    assert (settings.topology, settings.is_member) == (Topology.MESH, False)
    assert settings.known == settings.addresses


def test_a_member_of_a_star_knows_itself_and_the_directors() -> None:
    settings, _ = parse({**NATS_OPTIONS, "cluster": "star", "address_list": LIST}, identifier="m2")
    assert [entry.name for entry in settings.known] == ["d1", "d2", "d3", "m2"]
    assert settings.rule_names is None


@pytest.mark.parametrize(("identifier", "name"), [("m7", "m7"), ("supervisor", "alpha")])
def test_a_member_in_nats_mode_needs_no_address_list(identifier: str, name: str) -> None:
    settings, _ = parse(NATS_OPTIONS, identifier=identifier)
    assert settings.servers == ("nats://n1:4222", "nats://[::1]:4333")
    assert (settings.local.name, settings.local.host, settings.is_member) == (name, "alpha", True)
    assert {entry.name for entry in settings.known} == {name, "d1", "d2", "d3"}


def test_member_and_director_have_equal_option_digests_despite_different_address_lists() -> None:
    member, _ = parse(NATS_OPTIONS, identifier="m1")
    director, _ = parse({**NATS_OPTIONS, "address_list": f"{LIST}, m3, m4, m5"}, identifier="d1")
    assert digests(member)[1] == digests(director)[1]


@pytest.mark.parametrize(
    ("options", "option", "words"),
    [
        (
            {**NATS_OPTIONS, "cluster": "redis://n1"},
            "cluster",
            "unknown URL scheme 'redis'. Use mesh,",
        ),
        ({**NATS_OPTIONS, "cluster": "n1:4222"}, "cluster", "not mesh, star or a server URL"),
        ({**NATS_OPTIONS, "cluster": "nats://n1:port"}, "cluster", "invalid host or port"),
        ({**NATS_OPTIONS, "cluster": "nats://me:secret@n1"}, "cluster", "use cluster_credentials"),
        ({**NATS_OPTIONS, "cluster": "nats://n1,tls://n2"}, "cluster", "cannot be mixed"),
        (
            {"cluster": "nats://n1"},
            "cluster",
            "is required when the cluster option is 'star' or lists NATS servers. List three",
        ),
        ({"cluster": "star"}, "cluster", "the directors option is not set"),
        ({**NATS_OPTIONS, "directors": "d1, d2"}, "directors", "2 directors are listed, but"),
        ({**NATS_OPTIONS, "directors": "d1,2,3,4,5,6,7,8,9"}, "directors", "odd number up to 7"),
        ({**NATS_OPTIONS, "address_list": "d1, d2"}, "directors", "d3 is not in address_list"),
        (
            {**NATS_OPTIONS, "cluster_name": "Plant 7"},
            "cluster_name",
            "1 to 32 characters from a-z",
        ),
        (
            {**NATS_OPTIONS, "cluster_cert": "/a.pem"},
            "cluster_cert",
            "both cluster_cert and cluster_key",
        ),
        ({"cluster_credentials": "/a.nk"}, "cluster_credentials", "lists no NATS servers"),
        ({"consoles": "m1"}, "consoles", "this cluster is a mesh"),
    ],
)
def test_an_invalid_cluster_option_is_reported_with_line_value_and_fix(
    options: dict[str, str], option: str, words: str
) -> None:
    with pytest.raises(ConfigError) as raised:
        parse(options, identifier="d1")
    (problem,) = raised.value.problems
    shown = options[option].replace("me:secret@", "…@")
    assert f":{LINES[option]}: [supvisors] {option} = '{shown}': " in str(problem)
    assert words in str(problem)
