"""The option `cluster`: roles, the list that a member needs, and what is refused with its line."""

from __future__ import annotations

import pytest

from supvisors.config import ConfigError, digests
from supvisors.model import Topology
from tests.config.test_settings import LINES, parse

HUB = {"cluster": "nats://n1, NATS://[::1]:4333", "directors": "d1, d2, d3"}
LIST = "d1, d2, d3, m1, m2"


def test_without_it_everybody_knows_everybody() -> None:
    settings, _ = parse({"address_list": LIST, "directors": "d1"}, identifier="m1")
    assert (settings.topology, settings.is_member) == (Topology.MESH, False)
    assert settings.known == settings.addresses


def test_a_member_of_a_star_knows_itself_and_the_directors() -> None:
    settings, _ = parse({**HUB, "cluster": "star", "address_list": LIST}, identifier="m2")
    assert [entry.name for entry in settings.known] == ["d1", "d2", "d3", "m2"]
    assert settings.rule_names is None


@pytest.mark.parametrize(("identifier", "name"), [("m7", "m7"), ("supervisor", "alpha")])
def test_a_host_on_a_hub_needs_no_list(identifier: str, name: str) -> None:
    settings, _ = parse(HUB, identifier=identifier)
    assert settings.servers == ("nats://n1:4222", "nats://[::1]:4333")
    assert (settings.local.name, settings.local.host, settings.is_member) == (name, "alpha", True)
    assert {entry.name for entry in settings.known} == {name, "d1", "d2", "d3"}


def test_member_and_director_agree_on_their_options_whatever_their_lists() -> None:
    member, _ = parse(HUB, identifier="m1")
    director, _ = parse({**HUB, "address_list": f"{LIST}, m3, m4, m5"}, identifier="d1")
    assert digests(member)[1] == digests(director)[1]


@pytest.mark.parametrize(
    ("options", "option", "words"),
    [
        (
            {**HUB, "cluster": "redis://n1"},
            "cluster",
            "unknown URL scheme 'redis'. Use mesh,",
        ),
        ({**HUB, "cluster": "n1:4222"}, "cluster", "not mesh, star or a server URL"),
        ({**HUB, "cluster": "nats://n1:port"}, "cluster", "invalid host or port"),
        ({**HUB, "cluster": "nats://me:secret@n1"}, "cluster", "use cluster_credentials"),
        ({**HUB, "cluster": "nats://n1,tls://n2"}, "cluster", "cannot be mixed"),
        (
            {"cluster": "nats://n1"},
            "cluster",
            "is required when the cluster option is 'star' or lists NATS servers. List three",
        ),
        ({"cluster": "star"}, "cluster", "the directors option is not set"),
        ({**HUB, "directors": "d1, d2"}, "directors", "2 directors are listed, but"),
        ({**HUB, "directors": "d1,2,3,4,5,6,7,8,9"}, "directors", "odd number up to 7"),
        ({**HUB, "address_list": "d1, d2"}, "directors", "d3 is not in address_list"),
        ({**HUB, "cluster_name": "Plant 7"}, "cluster_name", "1 to 32 characters from a-z"),
        ({**HUB, "cluster_cert": "/a.pem"}, "cluster_cert", "both cluster_cert and cluster_key"),
        ({"cluster_credentials": "/a.nk"}, "cluster_credentials", "lists no NATS servers"),
        ({"consoles": "m1"}, "consoles", "this cluster is a mesh"),
    ],
)
def test_a_refusal_names_line_option_value_and_cure(
    options: dict[str, str], option: str, words: str
) -> None:
    with pytest.raises(ConfigError) as raised:
        parse(options, identifier="d1")
    (mistake,) = raised.value.mistakes
    assert f":{LINES[option]}: [supvisors] {option} = '{options[option]}': " in str(mistake)
    assert words in str(mistake)
