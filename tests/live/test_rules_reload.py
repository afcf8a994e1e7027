"""Every host has a rules file of its own: a reload is one act for all of them."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Final
from xmlrpc.client import Fault

import pytest

from tests.live.cluster import QUICK, Cluster, cluster
from tests.live.harness import wait_for
from tests.live.managed import programs

pytestmark = pytest.mark.slow

RULES: Final = """<root>
  <application name="station">
    <program name="radio"><expected_loading>{}</expected_loading></program>
  </application>
</root>
"""
OPTIONS: Final = f"{QUICK}\nrules_file = %(here)s/rules.xml"


def write(hosts: Cluster, loading: str, *names: str) -> None:
    """Let these hosts, or all, have a file with this loading of the radio."""
    for name in names or hosts.names:
        (hosts.directory / name / "rules.xml").write_text(RULES.format(loading))


def in_force(hosts: Cluster, names: Sequence[str] = ()) -> list[int]:
    """Return which loading these hosts, or all, have in force."""
    return [
        hosts.sites[name].rpc().supvisors.get_process_rules("station:radio")[0]["expected_loading"]
        for name in names or hosts.names
    ]


def reload(hosts: Cluster, name: str) -> str:
    """Have the rules read anew, at a host; return what is said."""
    try:
        return str(hosts.sites[name].rpc().supvisors.reload_rules())
    except Fault as fault:
        return str(fault.faultString)


def digests(hosts: Cluster, name: str) -> dict[str, str]:
    """Return the digests of the rules as a host shows them."""
    found: dict[str, str] = hosts.status(name)["rules"]
    return found


def test_all_or_none(tmp_path: Path) -> None:
    written = programs({"station": ("radio",)})
    with cluster(tmp_path, options=OPTIONS, programs=written) as hosts:
        write(hosts, "1")
        hosts.start()
        wait_for(lambda: len(digests(hosts, "beta")) == 3, hosts.logs)
        (first,) = set(digests(hosts, "beta").values())

        write(hosts, "2", "gamma")
        said = reload(hosts, "gamma")
        assert "alpha, beta have a different rules file from gamma" in said
        assert f"alpha: {first} (unchanged)" in said
        assert in_force(hosts) == [1, 1, 1]

        write(hosts, "2")
        write(hosts, "two", "gamma")
        said = reload(hosts, "beta")
        assert "the rules were not reloaded: gamma: invalid rules: " in said
        assert "'two'" in said
        assert in_force(hosts) == [1, 1, 1]
        assert set(digests(hosts, "alpha").values()) == {first}

        write(hosts, "2")
        said = reload(hosts, "beta")
        (second,) = set(digests(hosts, "alpha").values()) - {first}
        assert said.splitlines() == [f"{name}: applied ({second})" for name in hosts.names]
        assert in_force(hosts) == [2, 2, 2]
        hosts.wait_true()
        a_host_that_is_away(hosts)
        hosts.wait_true()


def a_host_that_is_away(hosts: Cluster) -> None:
    """It keeps nobody from other rules; when it is back, a warning tells that it has the old."""
    hosts.kill_host("gamma")
    hosts.wait_address("gamma", "SILENT", "alpha", "beta")
    write(hosts, "3", "alpha", "beta")
    assert "gamma: skipped because it is SILENT" in reload(hosts, "beta")
    assert in_force(hosts, ("alpha", "beta")) == [3, 3]

    def told(name: str) -> bool:
        return any("uses different rules" in each for each in hosts.status(name)["warnings"])

    hosts.start("gamma")
    wait_for(lambda: told("alpha") and told("gamma"), hosts.logs)
    write(hosts, "3")
    assert "gamma: applied" in reload(hosts, "gamma")
    assert in_force(hosts) == [3, 3, 3]
    wait_for(lambda: not told("alpha") and not told("gamma"), hosts.logs)
